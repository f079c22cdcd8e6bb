/* SPDX-License-Identifier: Apache-2.0
 * What the API records in the audit trail, and the trail's methods and alerts. Everything is [loop]. */
#ifndef KEDGE_API_AUDIT_H
#define KEDGE_API_AUDIT_H

#include "agent/api/requests/methods.h"
#include "features/audit/event.h"
#include "features/metrics/metrics.h"

struct trouble_list;

/* ---- audit_hooks.c ---- */

/* Record the answered request @r, if its method or its outcome calls for that. */
void audit_request(const struct request *r);
/* Record the old and new values of what @c has changed. @event says who did it, and with which outcome. */
void audit_record_values(struct api *api, const struct change *c, struct audit_event event);
/* Does that record a change which this node has logged? */
bool audit_is_applied(const struct request *r);

/* kedge-web's calls that never become requests. */
void audit_http_denied(struct api *api, const struct principal *who, const struct method *m);
void audit_http_invalid(struct api *api, const struct web_call *call);
void audit_http_logout(struct api *api, const struct principal *who);
/* The user that a login names; empty unless there is such a user. */
void audit_login_user(struct api *api, const struct msgpack_object *params, char ret[NAME_BYTES_MAX]);
/* @reply is that of users_login(). @credential is what a successful login has created. */
void audit_http_login(struct api *api, const char *user, const char *source, const char *credential,
		      const struct reply *reply);

/* ---- audit.c ---- */

extern const struct param params_audit_list[];

void method_audit_list(struct api *api, struct request *r);
void method_audit_verify(struct api *api, struct request *r);
void method_audit_search(struct api *api, struct request *r);
void method_audit_check(struct api *api, struct request *r);
void method_audit_copy(struct api *api, struct request *r);

/* 0: there is no audit policy. */
usec_t audit_required_retention(struct api *api);
/* False: there is no recent report of @node. */
bool audit_reach_of(struct api *api, node_id_t node, struct audit_reach *ret);
/* Whether @node has reported that its last delivery to each of the current audit targets succeeded. */
bool audit_is_forwarded(struct api *api, node_id_t node);

void audit_find_alerts(struct trouble_list *l);

#endif

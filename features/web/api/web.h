/* SPDX-License-Identifier: Apache-2.0
 * What the files of HTTP support in kedged share. Everything is [loop]. */
#ifndef KEDGE_API_WEB_H
#define KEDGE_API_WEB_H

#include "agent/api/kinds.h"
#include "features/web/web_link.h"

struct acme;
struct trouble_list;
struct web_gateway;

/* web.c: the method web.show. */
extern const struct result web_show_result;
int method_web_show(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);

/* kinds/web_server.c: append the private key in an object's @stored write-only fields. */
void web_server_key(const struct buf *stored, struct buf *ret);
void web_server_find_alerts(struct trouble_list *l);

/* acme.c: orders certificates. free() it after the loop has ended. */
struct acme *acme_new(struct api *api);
void acme_step(struct acme *a, usec_t now);
void acme_close(struct acme *a);
extern const struct result acme_status_result;
/* Of the web-server @name. */
void acme_pack_status(struct api *api, const char *name, struct pack *p);
void acme_find_alert(struct trouble_list *l, const char *name);

/* web_gateway.c: authenticates and runs the calls of kedge-web. */
struct web_gateway *web_gateway_new(struct api *api, struct ctl *ctl, struct web_link *link);
void web_gateway_call(struct web_gateway *g, const struct web_call *call);
/* The process is gone: discard its uploads and the replies to its calls. */
void web_gateway_reset(struct web_gateway *g);
/* After ctl_free(). NULL is allowed; returns NULL. */
struct web_gateway *web_gateway_free(struct web_gateway *g);

#endif

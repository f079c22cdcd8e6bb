/* SPDX-License-Identifier: Apache-2.0
 * The accounts of local users and of directory users in the cluster state. An account is the stored status of the
 * object @key. Everything is [loop]. */
#ifndef KEDGE_FEATURES_IDENTITY_API_ACCOUNTS_H
#define KEDGE_FEATURES_IDENTITY_API_ACCOUNTS_H

#include "agent/api/requests/methods.h"
#include "features/identity/account.h"

#define ACCOUNT_LOCKED   "the account is locked" /* in the audit trail */
#define ACCOUNT_INACTIVE "the account is inactive"

struct plan;
struct trouble_list;

/* The cluster's login policy, or else the defaults. */
void accounts_policy(struct api *api, struct login_policy_spec *ret);

/* Advance @key to the next object of its kind, starting from an empty name. False: there is none. */
bool accounts_next(struct api *api, struct resource_key *key);
/* As stored. False: the object does not exist, and @ret is zeroed. */
bool accounts_load(struct api *api, struct resource_key key, struct account *ret);
/* Leader only. @c may create the object first. */
void accounts_store(struct api *api, struct resource_key key, const struct account *a, struct change *c);

/* ---- an attempt from the IP address @from, on the node that checks it ---- */

enum account_client accounts_client(struct api *api, struct resource_key key, const char *from);
bool accounts_is_locked(struct api *api, struct resource_key key, const char *from);
bool accounts_is_inactive(struct api *api, struct resource_key key);
/* Count a wrong password or code. True: this has locked the account. */
bool accounts_fail(struct api *api, struct resource_key key, const char *from);
/* Record a login. @user is the name of a directory user, or else empty. */
void accounts_succeed(struct api *api, struct resource_key key, const char *user, const char *from);

/* After the loop has ended. */
void accounts_free(struct api *api);

/* ---- account_changes.c ---- */

int method_user_attempt(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_user_unlock(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
[[nodiscard]] int accounts_unlock(struct api *api, struct resource_key key, struct change *c, struct err *e);
extern const struct param params_user_unlock[];

/* For kind_ops.accompany. */
void accounts_follow_user(const struct plan *plan, struct change *c);
void accounts_follow_policy(const struct plan *plan, struct change *c);

/* In whole seconds; empty for 0 and for USEC_INFINITY. */
void accounts_format_time(usec_t time, char ret[32]);
/* The status. @state is shown unless it is NULL; then the account decides. */
void accounts_pack_status(struct api *api, struct resource_key key, const char *state, struct pack *p);
void accounts_find_alerts(struct trouble_list *l);

#endif

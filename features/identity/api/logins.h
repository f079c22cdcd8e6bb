/* SPDX-License-Identifier: Apache-2.0
 * The server side of `kedge login` (decision 0069). Everything is [loop].
 *
 * A login is a row of the cluster state with the user's identity, and a certificate that names the row. The certificate
 * gives no rights by itself: each request is authorized by the row and by the provider's current rules. */
#ifndef KEDGE_API_LOGINS_H
#define KEDGE_API_LOGINS_H

#include "features/identity/api/identity.h"

#define LOGIN_KIND     "login" /* in the table `resources`, but not a registered kind, so apply cannot write it */
#define LOGIN_ID_BYTES 17
#define LOGINS_MAX     512

struct auth_session;

/* ---- logins.c: the rows ---- */

/* The caller of the login certificate @certificate at the IP address @source. PROTO_E_DENIED: the login has ended or
 * gives no rights. PROTO_E_NO_LEADER: this node has not applied it yet. */
[[nodiscard]] int logins_authenticate(struct api *api, const struct net_identity *certificate, const char *source,
				      struct principal *ret, struct err *e);

/* The same for the @n bytes of @request on @conn. */
enum login_admission logins_admit(struct api *api, struct net_conn *conn, const uint8_t *request, size_t n,
				  struct principal *ret);

/* Is the login revoked or expired, or its provider gone or disabled? Cheap enough for every open connection. */
bool logins_has_ended(struct api *api, const struct net_identity *certificate);

/* Is what @user began at @created older than the provider's lifetime, which may have been lowered since? */
bool logins_is_too_old(struct api *api, const char *user, usec_t created);

/* The user, source and times of the row @id, and its identity. False: there is no such row. */
bool logins_load(struct api *api, const char *id, struct auth_session *ret, struct identity *ret_identity);

/* Log the row @id for @identity, whose principal is @who. The result is {index}. */
void logins_add(struct ctl *ctl, const struct principal *who, const char *id, const struct identity *identity,
		usec_t lifetime, reply_fn done, void *ctx);

/* Where users log in: the addresses of the hosts, this one's first. */
struct login_addresses {
	size_t n;
	char v[NODES_MAX][ADDRESS_BYTES_MAX];
};

void logins_find_addresses(struct api *api, struct login_addresses *ret);

int method_login_list(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);
int method_login_add(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_login_added(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);
void method_login_end(struct api *api, struct request *r);

/* ---- login_exchange.c ---- */

/* One step of POST /v1/session/certificate (docs/internals/wire.md), with audit entries. @done is called like
 * users_login()'s. */
void logins_exchange(struct api *api, struct ctl *ctl, const struct msgpack_object *params, const char *from,
		     reply_fn done, void *ctx);

#endif

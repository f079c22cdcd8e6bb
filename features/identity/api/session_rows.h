/* SPDX-License-Identifier: Apache-2.0
 * Web sessions in the cluster state. A row is named by the digest of the session's secret. Everything is [loop]. */
#ifndef KEDGE_FEATURES_IDENTITY_API_SESSION_ROWS_H
#define KEDGE_FEATURES_IDENTITY_API_SESSION_ROWS_H

#include "agent/api/requests/methods.h"
#include "features/identity/auth/auth.h"

#define SESSION_KIND "web-session" /* not a registered kind, so no user can read or write it */

/* The name of the row of the session whose secret has @digest. */
void session_row_name(const char *digest, char ret[NAME_BYTES_MAX]);
/* Request the row @id for @s, once. In a row, s->expires is by clock_cluster(). */
void session_row_submit(struct api *api, const char *id, const struct auth_session *s, usec_t lifetime);
/* False: there is no such row. ret->identity is NULL or @room. */
bool session_row_load(struct api *api, const char *id, struct auth_session *ret, struct identity *room);

int method_session_add(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_session_delete(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);

#endif

/* SPDX-License-Identifier: Apache-2.0
 * Who is logged in, with the CLI or the web UI, and the revocation of everything that one person holds. [loop] */
#ifndef KEDGE_FEATURES_IDENTITY_API_PEOPLE_H
#define KEDGE_FEATURES_IDENTITY_API_PEOPLE_H

#include "features/identity/api/identity.h"
#include "features/identity/auth/auth.h"

#define PEOPLE_ID_LENGTH 16 /* users see and type this much of a row's name */

/* A CLI login or a web session that has not expired, as the cluster state has it. */
struct presence {
	const char *kind; /* LOGIN_KIND or SESSION_KIND */
	char row[NAME_BYTES_MAX];
	struct auth_session session; /* a login has user, source, created and expires; `identity` is NULL */
	struct identity identity;    /* `provider` is empty for a local user */
	usec_t last_used;
};

/* The caller frees the result. */
struct presence *people_present(struct api *api, size_t *ret_n);

/* Has @s been revoked, or outlasted the lifetime that its provider now allows? */
bool people_session_has_ended(struct api *api, const struct auth_session *s);

/* Add the end of the sessions of the local @user to @c. */
void people_end_sessions(struct api *api, const char *user, struct change *c);
/* The same with the user's tokens, which @effects names. */
void people_end_credentials(struct api *api, const char *user, struct change *c, struct buf *effects);

extern const struct param params_login_revoke[];

int method_login_revoke(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);

#endif

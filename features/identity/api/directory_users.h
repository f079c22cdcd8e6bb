/* SPDX-License-Identifier: Apache-2.0
 * Two-factor login for the users of Active Directory. Everything is [loop]. */
#ifndef KEDGE_FEATURES_IDENTITY_API_DIRECTORY_USERS_H
#define KEDGE_FEATURES_IDENTITY_API_DIRECTORY_USERS_H

#include "features/identity/api/identity.h"
#include "features/identity/api/second_factor.h"

/* Does the login policy require a code from all of them? */
bool directory_users_need_code(struct api *api);

/* For every request. PROTO_E_DENIED, with the field totp: @id needs a second factor, and has not shown its present
 * one. */
[[nodiscard]] int directory_users_admit(struct api *api, const struct identity_provider *p, const struct identity *id,
					struct err *e);

/* @id is NULL if the login has failed; then @detail is for the audit trail. */
typedef void (*directory_users_done)(void *ctx, const struct identity *id, const struct err *e, const char *detail);

/* Complete the login of @id, whose password was right. @offered has the request's code, and the key of a user who
 * enrols. @done is called exactly once, possibly at once. */
void directory_users_login(struct api *api, const struct identity *id, const struct second_factor_claim *offered,
			   const char *from, directory_users_done done, void *ctx);

/* Once per turn. If @now is UINT64_MAX, the enrolments in progress fail. */
void directory_users_step(struct api *api, usec_t now);

int method_directory_user_enrol(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_directory_user_reset(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_directory_user_unlock(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
extern const struct param params_directory_user[];

#endif

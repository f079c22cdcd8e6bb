/* SPDX-License-Identifier: Apache-2.0
 * Accepts each of a user's one-time passwords once. Everything is [loop].
 *
 * A code is refused unless its step is later than the last one that was accepted. This node remembers that step, and
 * with a quorum, the leader checks it and records it in the user's account before the code counts. */
#ifndef KEDGE_FEATURES_IDENTITY_API_SECOND_FACTOR_H
#define KEDGE_FEATURES_IDENTITY_API_SECOND_FACTOR_H

#include "agent/api/requests/methods.h"
#include "features/identity/totp.h"

#define SECOND_FACTOR_PARAM        "totp"   /* also the field of the errors */
#define SECOND_FACTOR_SECRET_PARAM "secret" /* likewise, for a directory user who must enrol */

struct second_factor_claim {
	struct resource_key account;
	char secret[TOTP_SECRET_BYTES_MAX];
	char code[TOTP_CODE_BYTES_MAX]; /* "": none was given */
	uint64_t key, step;             /* of the code, once it is accepted */
};

/* e->code is 0, PROTO_E_INVALID (missing, wrong or used), PROTO_E_TOO_MANY, or PROTO_E_UNREACHABLE as kedged stops. */
typedef void (*second_factor_done)(void *ctx, const struct err *e);

/* Fill in ret->account, and ret->secret, which is "" if it has none. */
void second_factor_load(struct api *api, struct resource_key account, struct second_factor_claim *ret);
/* Fill in ret->code from a request. */
void second_factor_read(const struct msgpack_object *params, struct second_factor_claim *ret);

/* Only for a caller who has proved the password or may change the user. A @claim without a secret is accepted.
 * @done is called exactly once, possibly at once, and after a few seconds at the latest. */
void second_factor_check(struct api *api, const char *user, struct second_factor_claim *claim, second_factor_done done,
			 void *ctx);
/* Turn the error of a check into that of a login from the IP address @from, and count a wrong code towards the
 * lockout. Returns the detail for the audit trail. */
const char *second_factor_refuse(struct api *api, const struct second_factor_claim *claim, const char *from,
				 struct err *e);
/* Does @e ask for a code? If the request had none, that is a step of a login, not its failure. */
bool second_factor_is_wanted(const struct err *e);

/* Once per turn. If @now is UINT64_MAX, the checks in progress fail. */
void second_factor_step(struct api *api, usec_t now);
/* After the loop has ended. */
void second_factor_free(struct api *api);

int method_user_spend_totp(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);

/* ---- totp_methods.c ---- */

/* Pack a new key for the `user` in @params, for a client at @from that has no session yet. */
[[nodiscard]] int second_factor_offer(struct api *api, const struct msgpack_object *params, const char *from,
				      struct pack *p, struct err *e);
void method_user_new_totp(struct api *api, struct request *r);
int method_dry_run_reset_totp(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);
extern const struct param params_user_new_totp[];

#endif

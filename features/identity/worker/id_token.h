/* SPDX-License-Identifier: Apache-2.0
 * Verification of ID tokens (OpenID Connect Core 1.0, section 3.1.3.7). It uses neither the network nor a clock. */
#ifndef KEDGE_WORKER_ID_TOKEN_H
#define KEDGE_WORKER_ID_TOKEN_H

#include "features/identity/worker/oidc.h"

#include <jansson.h>

/* Zero-initialize. The lists have one entry per line. */
struct id_token {
	char user[OIDC_TEXT_BYTES_MAX], subject[OIDC_TEXT_BYTES_MAX], alias[OIDC_TEXT_BYTES_MAX];
	struct buf groups, roles, methods;
	bool lacks_groups, has_overage;
	uint64_t issued_sec, authenticated_sec; /* the latter is 0 without auth_time */
	size_t signed_bytes;                    /* of the token: its header and its payload */
};

/* Verify @token with the JWK set @keys. -ENOKEY: newer keys might help. -EACCES: it is invalid. The text in @e quotes
 * nothing from a token whose signature is wrong. id_token_free() @ret afterwards, also on failure. */
[[nodiscard]] int id_token_verify(const struct oidc_policy *policy, const json_t *keys, struct message_bin token,
				  struct id_token *ret, struct err *e);

/* The part of it that follows the signature check. */
[[nodiscard]] int id_token_read_claims(const struct oidc_policy *policy, const json_t *claims, struct id_token *ret,
				       struct err *e);

/* Take the groups from @userinfo, if that describes the subject of @t (section 5.3.2). */
void id_token_add_userinfo(const struct oidc_policy *policy, const json_t *userinfo, struct id_token *t);

void id_token_free(struct id_token *t);

/* The string member @key; "" if there is none. */
const char *id_token_text(const json_t *object, const char *key);
/* Is @value the string @text, or an array that contains it? */
bool id_token_lists(const json_t *value, const char *text);

#endif

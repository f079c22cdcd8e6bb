/* SPDX-License-Identifier: Apache-2.0
 * The formats of the messages of WORKER_OIDC. */
#include "features/identity/worker/oidc.h"

#define F(kind, field) MESSAGE_FIELD(T, kind, field)
#define TYPE(var, number, ...)                                            \
	static const struct message_field var##_fields[] = {__VA_ARGS__}; \
	const struct message_type var##_type = {number, #var, sizeof(T), ARRAY_LEN(var##_fields), var##_fields}

#define T struct oidc_metadata
TYPE(oidc_metadata, 40, F(STR, authorization_endpoint), F(STR, token_endpoint), F(STR, device_endpoint),
     F(BOOL, uses_basic), F(BOOL, sends_issuer), F(U32, n_keys), F(BIN, keys), F(STR, userinfo_endpoint),
     F(STR, logout_endpoint));
#undef T

#define T struct oidc_input
TYPE(oidc_input, 41, F(U32, operation), F(STR, policy.issuer), F(STR, policy.client_id), F(STR, policy.user_claim),
     F(STR, policy.groups_claim), F(STR, policy.roles_claim), F(STR, policy.mfa_claim), F(STR, policy.nonce),
     F(BOOL, policy.needs_nonce), F(U64, policy.now_sec), F(BIN, ca), F(BIN, secret), F(BIN, metadata),
     F(BOOL, may_refetch), F(BIN, argument), F(BOOL, needs_groups));
#undef T

#define T struct oidc_output
TYPE(oidc_output, 42, F(U32, outcome), F(STR, reason), F(BOOL, has_fetched), F(BIN, metadata), F(BIN, response),
     F(STR, user), F(BIN, groups), F(BIN, roles), F(BIN, methods), F(BOOL, lacks_groups), F(BOOL, has_overage),
     F(U64, issued_sec), F(BIN, signed_part), F(STR, subject), F(STR, alias), F(U64, authenticated_sec),
     F(BIN, id_token));
#undef T

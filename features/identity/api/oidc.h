/* SPDX-License-Identifier: Apache-2.0
 * Logins with OpenID Connect. Everything is [loop]. */
#ifndef KEDGE_API_OIDC_H
#define KEDGE_API_OIDC_H

#include "features/identity/api/identity.h"
#include "features/identity/worker/oidc.h"

/* ---- oidc.c ---- */

struct oidc_request {
	enum oidc_operation op;
	const char *form;     /* OIDC_DEVICE, OIDC_TOKEN; may be NULL. The client, and a device's scopes, are added. */
	const char *id_token; /* OIDC_VERIFY */
	const char *nonce;    /* a token that has a nonce must have this one; may be NULL */
	bool needs_nonce;
	uint64_t max_age_sec; /* of the authentication, by the token's iat and auth_time; 0: any */
};

struct oidc_result {
	struct err error;                      /* 0, PROTO_E_DENIED or PROTO_E_UNREACHABLE */
	const struct msgpack_object *response; /* its strings and integers without tokens, also if denied; or NULL */
	const struct identity *identity;       /* of a valid ID token that was not used before; or NULL */
	struct message_bin id_token;           /* with @identity */
};

typedef void (*oidc_done)(void *ctx, const struct oidc_result *result);

/* @done is called once, later, unless this fails. The caller applies the login limits. PROTO_E_DENIED: no such provider
 * is enabled. PROTO_E_UNREACHABLE: the node is busy. */
[[nodiscard]] int oidc_call(struct api *api, const char *provider, const struct oidc_request *request, oidc_done done,
			    void *ctx, struct err *e);

/* The same for an ID token that a client has obtained itself. Its nonce, if any, must be that of oidc_node_nonce(). */
[[nodiscard]] int oidc_verify_presented(struct api *api, const char *provider, const char *id_token, oidc_done done,
					void *ctx, struct err *e);

/* A nonce that limits an ID token to this node. It is not secret. */
void oidc_node_nonce(const struct api *api, char ret[DIGEST_BYTES_MAX]);

/* ---- oidc_login.c: these respond like users_login() ---- */

/* Is it {provider, id_token} or {ticket, state, authorization_code, iss}? */
bool oidc_is_login(const struct msgpack_object *params);
void oidc_login(struct api *api, const struct msgpack_object *params, const char *from, reply_fn done, void *ctx);

/* The steps before a login, which pack their result into an open map: {providers}, and {url, ticket} for
 * {provider, redirect_uri, reauthenticate}. */
void oidc_list_providers(struct api *api, struct pack *out);
[[nodiscard]] int oidc_authorize(struct api *api, const struct msgpack_object *params, bool is_loopback,
				 struct pack *out, struct err *e);

/* Like oidc_call(), for {ticket, state, authorization_code, iss}. */
[[nodiscard]] int oidc_redeem(struct api *api, const struct msgpack_object *params, oidc_done done, void *ctx,
			      struct err *e);

#endif

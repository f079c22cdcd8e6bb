/* SPDX-License-Identifier: Apache-2.0
 * The input and output of WORKER_OIDC, which talks to an OpenID Connect provider and verifies its ID tokens. */
#ifndef KEDGE_WORKER_OIDC_H
#define KEDGE_WORKER_OIDC_H

#include "proto/proto.h"

#define WORKER_OIDC          "oidc"
#define OIDC_TEXT_BYTES_MAX  256
#define OIDC_URL_BYTES_MAX   1024
#define OIDC_TOKEN_BYTES_MAX (32u << 10)
#define OIDC_SKEW_SEC        120
#define OIDC_AGE_SEC_MAX     900 /* of an ID token at login; Microsoft Entra ID backdates them by five minutes */

enum oidc_operation {
	OIDC_DISCOVER, /* only fetch the metadata */
	OIDC_VERIFY,   /* an ID token */
	OIDC_DEVICE,   /* post a form to the device authorization endpoint */
	OIDC_TOKEN,    /* post a form to the token endpoint, and verify the ID token in the response */
};

/* From the discovery document and the key set. */
struct oidc_metadata {
	char authorization_endpoint[OIDC_URL_BYTES_MAX];
	char token_endpoint[OIDC_URL_BYTES_MAX];
	char device_endpoint[OIDC_URL_BYTES_MAX]; /* "": no device flow */
	bool uses_basic;                          /* for the client secret; otherwise it goes into the form */
	bool sends_issuer;                        /* in authorization responses (RFC 9207) */
	uint32_t n_keys;
	struct message_bin keys;                    /* a JWK set */
	char userinfo_endpoint[OIDC_URL_BYTES_MAX]; /* "": none */
	char logout_endpoint[OIDC_URL_BYTES_MAX];   /* "": none */
};

/* What an ID token must satisfy, and the claims to read from it. */
struct oidc_policy {
	char issuer[OIDC_TEXT_BYTES_MAX], client_id[OIDC_TEXT_BYTES_MAX];
	char user_claim[OIDC_TEXT_BYTES_MAX], groups_claim[OIDC_TEXT_BYTES_MAX];
	char roles_claim[OIDC_TEXT_BYTES_MAX], mfa_claim[OIDC_TEXT_BYTES_MAX];
	char nonce[OIDC_TEXT_BYTES_MAX]; /* a token that has a nonce must have this one */
	bool needs_nonce;
	uint64_t now_sec;
};

/* The content of WORKER_INPUT_FD. */
struct oidc_input {
	uint32_t operation;
	struct oidc_policy policy;
	struct message_bin ca, secret;
	struct message_bin metadata; /* struct oidc_metadata from an earlier run; empty: fetch it */
	bool may_refetch;            /* if no cached key fits the token */
	struct message_bin argument; /* the ID token or the form */
	bool needs_groups;           /* a rule names one */
};

struct oidc_output {
	uint32_t outcome; /* enum oidc_outcome */
	char reason[ANSWER_BYTES_MAX];
	bool has_fetched;            /* or has tried to */
	struct message_bin metadata; /* struct oidc_metadata, if it was fetched */
	struct message_bin response; /* a packed map: the strings and integers of the response, without its tokens */
	/* Of a verified ID token. The lists have one entry per line. */
	char user[OIDC_TEXT_BYTES_MAX];
	struct message_bin groups, roles, methods;
	bool lacks_groups, has_overage;
	uint64_t issued_sec;
	struct message_bin signed_part;
	char subject[OIDC_TEXT_BYTES_MAX], alias[OIDC_TEXT_BYTES_MAX];
	uint64_t authenticated_sec; /* 0: it has no auth_time */
	struct message_bin id_token;
};

enum oidc_outcome { OIDC_UNREACHABLE, OIDC_REFUSED, OIDC_SUCCEEDED };

extern const struct message_type oidc_metadata_type, oidc_input_type, oidc_output_type;

#endif

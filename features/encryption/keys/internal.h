/* SPDX-License-Identifier: Apache-2.0
 * What the files of kedge-keys share. Errors have the codes of features/encryption/keys/keys.h.
 *
 * The process serves one request and cannot be traced or dumped, so it does not wipe its memory. */
#ifndef KEDGE_KEYS_INTERNAL_H
#define KEDGE_KEYS_INTERNAL_H

#include "features/encryption/keys/protocol.h"

#include <jansson.h>

struct task {
	struct keys_request request;
	struct keys_provider provider;
	struct buf ca; /* the content of request.ca_file */
	struct buf output;
};

/* Each performs the request's operation. */
[[nodiscard]] int azure_run(struct task *t, struct err *e);
[[nodiscard]] int pkcs11_run(struct task *t, struct err *e);
[[nodiscard]] int tang_run(struct task *t, struct err *e);
[[nodiscard]] int tpm2_run(struct task *t, struct err *e);
[[nodiscard]] int vault_run(struct task *t, struct err *e);

/* ---- http.c ---- */

#define HTTP_URL_BYTES_MAX 2048

struct http_request {
	char url[HTTP_URL_BYTES_MAX];
	const char *headers[3][2]; /* name and value; those without a value are not sent */
	const json_t *json;        /* the body of a POST */
	const char *form;          /* instead of @json; without either, the request is a GET */
	unsigned timeout_ms;       /* 0: only the caller of kedge-keys limits it */
	long status;               /* set by the call */
};

/* Set the URL of @r to the provider's, followed by a path. */
void http_set_path(const struct task *t, struct http_request *r, const char *fmt, ...) KEDGE_PRINTF(3, 4);

/* Succeeds with any status. @ret is NULL if the response is not JSON. Redirects are not followed, because they would
 * carry credentials to another server. */
[[nodiscard]] int http_send(const struct task *t, struct http_request *r, json_t **ret, struct err *e);

/* The error for a status other than 2xx. @reason is the server's explanation, or NULL. */
int http_error(const struct task *t, long status, const char *reason, struct err *e);

/* The string at a path of keys, which ends with NULL; NULL if there is none. */
const char *json_text_at(const json_t *json, ...) __attribute__((sentinel));

#endif

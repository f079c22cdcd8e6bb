/* SPDX-License-Identifier: Apache-2.0
 * libcurl and OAuth 2.0 for the helpers and the CLI. kedged makes no outside requests, and does not link this. */
#ifndef KEDGE_NET_HTTP_HTTP_H
#define KEDGE_NET_HTTP_HTTP_H

#include "base/base.h"

#include <curl/curl.h>
#include <stdio.h>

/* For programs that link libcurl. */
#define HTTP_SET(curl, option, value) CHECK(curl_easy_setopt(curl, CURLOPT_##option, value) == CURLE_OK)

#define HTTP_INVALID_PROXY "invalid proxy: correct [jobs] proxy in this node's kedge.conf"

struct http_pem {
	const void *p;
	size_t n;
};

struct http_settings {
	const char *protocols;        /* NULL: "http,https" */
	const char *proxy, *no_proxy; /* NULL: from the environment; "": none */
	struct http_pem node_ca;      /* trusted for the server and the proxy, besides the system's directory */
	struct http_pem server_ca;    /* trusted for the server too */
	bool only_server_ca;          /* if there is one, nothing else is trusted for the server */
	long connect_sec, stall_sec;  /* 0: libcurl's default; no limit */
	long timeout_ms;              /* of a whole transfer; 0: no limit */
	char *error; /* CURL_ERROR_SIZE bytes that outlive the handle's use; everything else is copied */
};

/* [any] A handle that follows no redirects and uses no signals. Free it with curl_easy_cleanup(). */
CURL *http_open(const struct http_settings *s);

/* [any] The same for a handle after curl_easy_reset(). */
void http_configure(CURL *curl, const struct http_settings *s);

/* [any] Why a transfer failed. @error is that of the settings. */
const char *http_reason(CURLcode code, const char *error);

/* [any] If so, report HTTP_INVALID_PROXY instead: @reason quotes the setting with its password. */
bool http_blames_proxy(const char *reason);

/* [worker] Write @url to @to, following redirects, with the CAs that the environment names. The program need not link
 * libcurl. -ENOENT: it is not installed. */
[[nodiscard]] int http_download(const char *url, const struct http_settings *s, FILE *to, struct err *e);

/* ---- quote.c ---- */

/* [any] Append a server's explanation to the text of @e: the message of a JSON object, or plain text, as one line. It
 * leaves out @secrets, which end with NULL, their longer words, and whatever looks like a token. */
void http_quote(const void *response, size_t n, const char *const *secrets, struct err *e);

/* ---- oauth2.c ---- */

/* A request to a token endpoint (RFC 6749). Zero-initialize. Each part is terminated, or NULL if unused. */
struct oauth2_request {
	struct buf form;
	struct buf user, password; /* for basic authentication */
};

/* [any] Begin a client credentials grant. @scope may be "". */
void oauth2_grant_client(struct oauth2_request *r, const char *scope);

/* [any] Add the client's credentials. @secret is "" for a public client. */
void oauth2_authenticate(struct oauth2_request *r, const char *client_id, const char *secret, bool uses_basic);

void oauth2_request_free(struct oauth2_request *r);

/* The strings belong to the JSON, and are NULL if absent. */
struct oauth2_response {
	const char *token;
	uint64_t lifetime_sec;
	const char *error, *reason; /* the code; its description, or else the code */
};

struct json_t;

/* [any] @json may be NULL. */
struct oauth2_response oauth2_parse(const struct json_t *json);

#endif

/* SPDX-License-Identifier: Apache-2.0
 * What a task of kedge-worker can use. The error -EINVAL is permanent; any other is worth another attempt. */
#ifndef KEDGE_WORKER_TASK_H
#define KEDGE_WORKER_TASK_H

#include "agent/worker/worker.h"

#include <netinet/in.h>
#include <time.h>

struct worker {
	struct worker_request request;
	struct buf ca; /* the content of settings.ca_file */
};

/* features/NAME/worker/ defines the table NAME_tasks, which ends with an empty row. */
struct worker_task {
	const char *name; /* the kind of a request */
	int (*run)(const struct worker *w, struct err *e);
};

/* Generated from features/CMakeLists.txt; ends with NULL. */
extern const struct worker_task *const registered_tasks[];

/* main.c: rate-limited. It also tells kedged that the worker is alive. */
void worker_progress(uint64_t done, uint64_t total);

/* http.c: pass each byte of @url from the request's offset to @sink once, resuming broken transfers. The caller must
 * verify the content, which may change between requests. */
typedef int (*http_sink)(void *ctx, const void *p, size_t n, struct err *e);
[[nodiscard]] int http_get(const struct worker *w, const char *url, http_sink sink, void *ctx, struct err *e);

/* http.c: one such request for content that nothing else verifies. An HTTPS URL is not redirected to HTTP.
 * @ret_modified may be NULL; it is 0 without Last-Modified. */
[[nodiscard]] int http_get_trusted(const struct worker *w, const char *url, http_sink sink, void *ctx,
				   time_t *ret_modified, struct err *e);

/* IPv4 addresses are mapped to IPv6. */
struct endpoint {
	struct in6_addr address;
	in_port_t port;
};

/* http.c: of a struct sockaddr. */
struct endpoint endpoint_of(const void *address);
/* http.c: unspecified, loopback, link-local, or assigned to this node. */
bool endpoint_is_local(const struct in6_addr *a);

#define HTTP_RESPONSE_BYTES_MAX (64u << 10)

struct http_post {
	const char *url;
	const char *const *headers; /* "Name: value" each, then NULL; may be NULL */
	const void *body;
	size_t body_bytes;
	const char *ca;              /* PEM that is trusted in addition; NULL or "": none */
	const char *ca_setting;      /* where the user sets @ca, for errors; NULL: [jobs] ca-file */
	const char *user, *password; /* for basic authentication; NULL: none */
	struct buf *response; /* receives the body, also of an error, up to HTTP_RESPONSE_BYTES_MAX; may be NULL */
	bool is_get;          /* send a GET without a body instead */
	const char *method;   /* with @is_get: its name, if it is not GET */
	long seconds;         /* the time limit; 0: 30 s */
	long status;          /* set by the call; 0: there was no response */
};

/* http.c: one request. It succeeds with a 2xx status. Redirects are errors, because they would
 * carry credentials to another server. */
[[nodiscard]] int http_post(const struct worker *w, struct http_post *post, struct err *e);

#define OAUTH2_TOKEN_BYTES_MAX (16u << 10)

struct oauth2_client {
	const char *token_url, *id, *secret, *scope;
	const char *refresh_token; /* NULL: the client acts for itself */
};

/* oauth2.c: replace the content of @ret with an access token. */
[[nodiscard]] int oauth2_get_token(const struct worker *w, const struct oauth2_client *client, struct buf *ret,
				   uint64_t *ret_lifetime_sec, struct err *e);
/* oauth2.c: can @text be sent in a header? */
bool oauth2_is_token(const char *text);

/* pace.c: wait until the window is open; and after @n more bytes, as long as the rate requires. Both keep reporting the
 * progress @done. */
void pace_await_window(const struct worker_pace *pace, uint64_t done);
void pace_limit_rate(const struct worker_pace *pace, size_t n, uint64_t done);

/* download.c */
[[nodiscard]] int download_run(const struct worker *w, struct err *e);
[[nodiscard]] int decompress_run(const struct worker *w, struct err *e);

#endif

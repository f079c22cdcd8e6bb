/* SPDX-License-Identifier: Apache-2.0
 * What the files of kedge-web share. The process has one thread, which runs the loop of libwebsockets (lws). */
#ifndef KEDGE_WEB_INTERNAL_H
#define KEDGE_WEB_INTERNAL_H

#include "features/web/input.h"
#include "proto/call.h"

#include <libwebsockets.h>

#define CONNECTIONS_MAX   2048
#define CONNECTIONS_SLACK 128         /* evicted, but not closed yet */
#define HEADER_BYTES_MAX  (33u << 10) /* with the request line, and lws's own overhead */
#define BODY_BYTES_MAX    FRAME_BYTES_MAX
#define LOGIN_BYTES_MAX   (16u << 10) /* an ID token with 200 groups fits */
#define IDLE_TIME (60 * USEC_PER_SEC) /* also for a body, a reply from kedged, and a client that does not read */

#define TYPE_JSON "application/json"

struct conn;
struct request;

struct credential {
	enum web_credential type;
	struct buf secret;
	char host[ADDRESS_BYTES_MAX];
};

/* A handler that outlives its first call. Each function may be NULL. */
struct request_ops {
	void (*input)(struct request *r);   /* r->body has grown */
	void (*drained)(struct request *r); /* the client has caught up */
	void (*tick)(struct request *r, usec_t now);
	void (*end)(struct request *r); /* free r->state */
};

struct request_headers {
	bool is_head;
	bool is_yaml; /* the body */
	bool wants_yaml, wants_events, wants_gzip, wants_continue;
	char if_match[32], if_none_match[128], last_event_id[24], idempotency_key[256];
};

/* It is freed by the main loop or by lws, never inside one of the calls below. */
struct request {
	struct conn *conn;
	const struct route *route;
	char name[NAME_BYTES_MAX]; /* from the path */
	char site[NAME_BYTES_MAX]; /* of the fleet, which serves the calls; "": this cluster */
	struct request_headers headers;
	struct credential credential;
	json_t *params;

	struct buf body; /* also what a WebSocket has received */
	uint64_t expected, received;
	bool is_admitted, is_started;
	bool must_close; /* lws would misread the next request */

	struct buf packed; /* the parameters, for a retry */
	unsigned retries;
	const struct request_ops *ops;
	void *state;
};

/* ---- main.c ---- */

const struct routes *server_routes(void);
/* kedged has sent a new setup. Returns a problem, or NULL. */
const char *server_setup(const struct web_setup *setup);

/* ---- link.c: calls to kedged ---- */

struct call {
	enum web_operation operation;
	const char *method;
	const struct buf *params;
	uint64_t upload;
};

struct link_reply {
	int status; /* HTTP */
	int code;   /* 0 or a PROTO_E_* */
	const char *text;
	struct err_keys keys;
	const struct msgpack_object *result;
};

typedef void (*link_reply_fn)(void *ctx, const struct link_reply *reply);

[[nodiscard]] int link_open(struct lws_vhost *vhost, int control);
int link_callback(struct lws *wsi, enum lws_callback_reasons why, void *user, void *in, size_t n);
/* @done, which may be NULL, is called once unless link_cancel(@ctx) comes first. */
void link_call(const struct credential *who, const struct call *call, link_reply_fn done, void *ctx);
void link_cancel(const void *ctx);
/* Send the queued calls. False: kedged has closed the link. */
bool link_flush(void);
/* Is it an error that a retry can outlast? */
bool reply_is_transient(const struct link_reply *reply);

/* ---- overflow.c ---- */

void overflow_watch(SSL_CTX *context);

/* ---- tls.c ---- */

void tls_configure(SSL_CTX *context);
/* Load the certificates for new connections. Returns a problem, or NULL. */
const char *tls_setup(const struct web_setup *setup);
/* Feed the ClientHello that kedged has read to a new connection. */
bool tls_replay_hello(SSL *ssl, struct message_bin hello);
/* Append the client's verified certificate as DER. False: it sent none. */
bool tls_client_certificate(SSL *ssl, struct buf *ret);

/* ---- conn.c: connections ---- */

int conn_callback(struct lws *wsi, enum lws_callback_reasons why, void *user, void *in, size_t n);
/* Takes over @fd. */
void conn_adopt(struct lws_vhost *vhost, int fd, const struct web_socket *socket);
/* Between two calls of lws_service(): write responses and enforce deadlines. */
void conn_step(struct lws_context *context);

/* Queue the response. @headers is "" or complete lines. A WebSocket or an event stream is closed instead. */
void conn_respond(struct request *r, int status, const char *headers, const char *type, const void *body, size_t n);
/* Stop or resume reading from the client. */
void conn_pause(struct request *r, bool is_paused);
/* Close the connection after @time, unless it is extended again. */
void conn_extend(struct request *r, usec_t time);
/* Invite the body, if the client has asked for that. */
void conn_continue(struct request *r);
/* Release the parsed headers. Afterwards the connection cannot serve another request. */
void conn_drop_headers(struct request *r);

void stream_begin_events(struct request *r);
bool stream_is_open(const struct request *r);
/* Send text or bytes; on a WebSocket, as one message. */
void stream_write(struct request *r, const void *p, size_t n, bool is_binary);
bool stream_is_congested(const struct request *r);
void stream_close(struct request *r, int status, const char *reason);

/* ---- request.c: validation and dispatch ---- */

/* The headers are complete. For an upgrade this only validates; request_start() follows. */
void request_begin(struct request *r, struct lws *wsi, bool is_upgrade);
void request_start(struct request *r);
void request_input(struct request *r, const void *p, size_t n);
void request_free(struct request *r);

/* Respond with an error, or close the stream with it. */
void request_fail(struct request *r, int status, int code, const char *fmt, ...) KEDGE_PRINTF(4, 5);
/* The same for a failed reply. True: it had failed. */
bool request_failed(struct request *r, const struct link_reply *reply);
void request_succeed(struct request *r, int status, const char *headers, const struct msgpack_object *result);
/* Ask kedged whether the caller may use the route. */
void request_authorize(struct request *r, link_reply_fn done);
/* Call @method here, or at the request's site. request_invoke() also frees @params. */
void request_call(struct request *r, const char *method, const struct buf *params, link_reply_fn done);
void request_invoke(struct request *r, const char *method, struct buf *params, link_reply_fn done);

/* ---- the handlers ---- */

void rest_call(struct request *r);
void rest_document(struct request *r);
void rest_session(struct request *r);
void rest_login(struct request *r);
void rest_login_step(struct request *r);
void rest_logout(struct request *r);
void rest_health(struct request *r);

/* ---- compose.c ---- */

void compose_start(struct request *r);
void upload_start(struct request *r);
void support_start(struct request *r);
void console_start(struct request *r);
void feed_start(struct request *r);
void feed_step(usec_t now);

/* Before privileges are dropped. */
void files_open(void);
void files_serve(struct request *r, const char *path);

#endif

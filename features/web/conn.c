/* SPDX-License-Identifier: Apache-2.0
 * Connections: their states and deadlines, and the rules for using lws safely (docs/internals/platform.md).
 *
 *   IDLE -> BUSY -> IDLE                 a request and its response
 *           BUSY -> [DRAINING] -> CLOSING  the last response; an unread body is discarded first
 *           BUSY -> STREAMING -> CLOSING   server-sent events or a WebSocket
 *
 * lws misparses a request with a body that arrives pipelined. A connection therefore closes after a response if any
 * input is buffered, which conn_step() can only find out between two calls of lws_service(). */
#include "features/web/internal.h"

#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>
#include <sys/socket.h>
#include <unistd.h>

#define TICK               (100 * USEC_PER_MS)
#define LINGER             (5 * USEC_PER_SEC)
#define BUFFERED_BYTES_MAX (128U << 20)
#define DRAIN_BYTES_MAX    (8U << 20) /* a longer unwanted body is cut off after LINGER */
#define CLOSE_REASON_MAX   120        /* RFC 6455, 5.5 */
#define CLOSE_CODE_BASE    4000

#define SECURITY_HEADERS                                                                                        \
	"Content-Security-Policy: default-src 'self'; style-src 'self' 'unsafe-inline'; img-src 'self' data:; " \
	"base-uri 'none'; form-action 'self'; frame-ancestors 'none'\r\n"                                       \
	"X-Content-Type-Options: nosniff\r\n"                                                                   \
	"Referrer-Policy: same-origin\r\n"                                                                      \
	"Cross-Origin-Resource-Policy: same-origin\r\n"

enum conn_state { CONN_IDLE, CONN_BUSY, CONN_STREAMING, CONN_DRAINING, CONN_CLOSING, CONN_DEAD };

struct conn {
	TAILQ_ENTRY(conn) all;
	TAILQ_ENTRY(conn) ready; /* while @head is not empty */
	struct lws *wsi;
	enum conn_state state;
	usec_t deadline;
	char host[ADDRESS_BYTES_MAX];
	struct request *request;
	struct buf head, body;                                 /* the queued response, without its blank line */
	size_t unsent;                                         /* at most this much is buffered in lws */
	uint64_t unread;                                       /* of the body */
	bool is_paused, is_websocket, has_completed, is_known; /* known: it has had a successful API request */
};

static TAILQ_HEAD(, conn) conns = TAILQ_HEAD_INITIALIZER(conns); /* the least recently used first */
static TAILQ_HEAD(, conn) ready = TAILQ_HEAD_INITIALIZER(ready);
static size_t n_conns;

static void enter(struct conn *c, enum conn_state state, usec_t time)
{
	c->state = state;
	c->deadline = time == USEC_INFINITY ? time : clock_boottime() + time;
}

/* lws neither writes to a paused HTTP connection nor stops polling a busy one that is not paused. */
static void set_paused(struct conn *c, bool is_paused)
{
	if (c->is_paused != is_paused)
		(void)lws_rx_flow_control(c->wsi, !is_paused);
	c->is_paused = is_paused;
}

static void kill_conn(struct conn *c)
{
	enter(c, CONN_DEAD, LINGER);
	lws_set_timeout(c->wsi, PENDING_TIMEOUT_USER_OK, LWS_TO_KILL_ASYNC);
}

/* Close once everything is written. */
static void close_conn(struct conn *c)
{
	enter(c, CONN_CLOSING, lws_partial_buffered(c->wsi) ? IDLE_TIME : LINGER);
	set_paused(c, false);
	(void)lws_callback_on_writable(c->wsi);
}

static void forget_request(struct conn *c)
{
	if (c->head.len > 0)
		TAILQ_REMOVE(&ready, c, ready);
	buf_free(&c->head);
	buf_free(&c->body);
	request_free(c->request);
	c->request = NULL;
}

/* lws buffers whatever the socket does not accept. */
static void write_parts(struct conn *c, const struct buf *head, const void *p, size_t n, enum lws_write_protocol type)
{
	struct buf all = {0};

	(void)buf_reserve(&all, LWS_PRE + head->len + n);
	all.len = LWS_PRE;
	buf_append(&all, head->data, head->len);
	buf_append(&all, p, n);
	c->unsent = (lws_partial_buffered(c->wsi) ? c->unsent : 0) + all.len;
	if (lws_write(c->wsi, all.data + LWS_PRE, all.len - LWS_PRE, type) < 0)
		kill_conn(c);
	buf_free(&all);
}

/* ---- responses ---- */

static const char *status_text(int status)
{
	static const struct {
		int status;
		const char *text;
	} texts[] = {{200, "OK"},
		     {201, "Created"},
		     {304, "Not Modified"},
		     {400, "Bad Request"},
		     {401, "Unauthorized"},
		     {403, "Forbidden"},
		     {404, "Not Found"},
		     {405, "Method Not Allowed"},
		     {409, "Conflict"},
		     {411, "Length Required"},
		     {412, "Precondition Failed"},
		     {413, "Content Too Large"},
		     {415, "Unsupported Media Type"},
		     {426, "Upgrade Required"},
		     {429, "Too Many Requests"},
		     {501, "Not Implemented"},
		     {503, "Service Unavailable"},
		     {504, "Gateway Timeout"}};

	for (size_t i = 0; i < ARRAY_LEN(texts); i++)
		if (texts[i].status == status)
			return texts[i].text;
	return "Internal Server Error";
}

void conn_respond(struct request *r, int status, const char *headers, const char *type, const void *body, size_t n)
{
	struct conn *c = r->conn;

	link_cancel(r);
	if (c->state == CONN_STREAMING)
		stream_close(r, status, "");
	if (c->state != CONN_BUSY || c->head.len > 0)
		return;
	buf_printf(&c->head, "HTTP/1.1 %d %s\r\n" SECURITY_HEADERS "%sContent-Type: %s\r\nContent-Length: %zu\r\n",
		   status, status_text(status), headers, type, n);
	if (!strstr(headers, "Cache-Control:"))
		buf_printf(&c->head, "Cache-Control: no-store\r\n");
	if (!r->headers.is_head && status != 304)
		buf_append(&c->body, body, n);
	c->is_known |= status < 400 && r->route && !route_is_public(r->route) && r->route->type != ROUTE_LOGOUT;
	TAILQ_INSERT_TAIL(&ready, c, ready);
}

static void send_response(struct conn *c, bool may_continue)
{
	bool keeps = may_continue && c->unread == 0 && !c->request->must_close;

	buf_printf(&c->head, "%s\r\n", keeps ? "" : "Connection: close\r\n");
	if (c->state == CONN_BUSY)
		write_parts(c, &c->head, c->body.data, c->body.len, LWS_WRITE_HTTP_FINAL);
	forget_request(c);
	if (c->state != CONN_BUSY)
		return;
	if (c->unread > 0) /* closing now would reset the connection before the client has read the response */
		enter(c, CONN_DRAINING, c->unread <= DRAIN_BYTES_MAX ? IDLE_TIME : LINGER);
	else if (keeps && lws_http_transaction_completed(c->wsi) == 0)
		enter(c, CONN_IDLE, IDLE_TIME + LINGER);
	else
		close_conn(c);
}

void conn_pause(struct request *r, bool is_paused)
{
	if (r->conn->state == CONN_BUSY || r->conn->state == CONN_STREAMING)
		set_paused(r->conn, is_paused);
}

void conn_extend(struct request *r, usec_t time)
{
	if (r->conn->state == CONN_BUSY)
		enter(r->conn, CONN_BUSY, time);
}

void conn_continue(struct request *r)
{
	static const char line[] = "HTTP/1.1 100 Continue\r\n\r\n";

	if (r->headers.wants_continue && r->received == 0 && r->conn->state == CONN_BUSY)
		write_parts(r->conn, &(struct buf){0}, line, strlen(line), LWS_WRITE_HTTP);
	r->headers.wants_continue = false;
}

/* lws closes a connection that holds its headers for six minutes. */
void conn_drop_headers(struct request *r)
{
	r->must_close = true;
	(void)lws_http_headers_detach(r->conn->wsi);
}

/* ---- streams ---- */

void stream_begin_events(struct request *r)
{
	static const char head[] = "HTTP/1.1 200 OK\r\n" SECURITY_HEADERS "Content-Type: text/event-stream\r\n"
				   "Cache-Control: no-store\r\nConnection: close\r\n\r\nretry: 1000\n\n";

	if (r->conn->state != CONN_BUSY)
		return;
	conn_drop_headers(r);
	lws_set_timeout(r->conn->wsi, NO_PENDING_TIMEOUT, 0);
	enter(r->conn, CONN_STREAMING, USEC_INFINITY);
	stream_write(r, head, strlen(head), false);
}

bool stream_is_open(const struct request *r)
{
	return r->conn->state == CONN_STREAMING;
}

bool stream_is_congested(const struct request *r)
{
	return lws_partial_buffered(r->conn->wsi) != 0;
}

void stream_write(struct request *r, const void *p, size_t n, bool is_binary)
{
	struct conn *c = r->conn;

	if (c->state != CONN_STREAMING)
		return;
	write_parts(c, &(struct buf){0}, p, n,
		    !c->is_websocket ? LWS_WRITE_HTTP
		    : is_binary      ? LWS_WRITE_BINARY
				     : LWS_WRITE_TEXT);
	if (c->state != CONN_STREAMING || !stream_is_congested(r) || c->deadline != USEC_INFINITY)
		return;
	enter(c, CONN_STREAMING, IDLE_TIME);
	if (!c->is_websocket)
		set_paused(c, false);
	(void)lws_callback_on_writable(c->wsi);
}

void stream_close(struct request *r, int status, const char *reason)
{
	struct conn *c = r->conn;
	char text[CLOSE_REASON_MAX];

	link_cancel(r);
	if (c->state != CONN_STREAMING)
		return;
	text_fit(text, sizeof text, reason);
	if (c->is_websocket)
		lws_close_reason(c->wsi, (enum lws_close_status)(CLOSE_CODE_BASE + status), (unsigned char *)text,
				 strlen(text));
	close_conn(c);
}

/* ---- the callbacks of lws ---- */

static void begin_request(struct conn *c, bool is_upgrade)
{
	struct request *r = xcalloc(1, sizeof *r);

	TAILQ_REMOVE(&conns, c, all);
	TAILQ_INSERT_TAIL(&conns, c, all);
	enter(c, CONN_BUSY, IDLE_TIME);
	c->request = r;
	c->has_completed = false;
	r->conn = c;
	memcpy(r->credential.host, c->host, sizeof c->host);
	if (!is_upgrade)
		set_paused(c, true);
	request_begin(r, c->wsi, is_upgrade);
	c->unread = r->expected;
}

/* Anything but a valid WebSocket request ends here: lws would otherwise accept "Upgrade: h2c". */
static int confirm_upgrade(struct conn *c)
{
	begin_request(c, true);
	if (c->head.len == 0)
		return 0;
	buf_printf(&c->head, "Connection: close\r\n\r\n");
	write_parts(c, &c->head, c->body.data, c->body.len, LWS_WRITE_HTTP_FINAL);
	return -1;
}

static int receive_body(struct conn *c, const void *p, size_t n)
{
	if (n > c->unread)
		return -1;
	c->unread -= n;
	if (c->state == CONN_BUSY && c->head.len == 0 && n > 0)
		request_input(c->request, p, n);
	else if (c->state == CONN_DRAINING && c->unread == 0)
		close_conn(c);
	return 0;
}

static int writable(struct conn *c)
{
	if (c->state == CONN_CLOSING)
		return -1;
	if (c->state != CONN_STREAMING || stream_is_congested(c->request))
		return 0;
	c->deadline = USEC_INFINITY;
	if (!c->is_websocket)
		set_paused(c, true);
	if (c->request->ops && c->request->ops->drained)
		c->request->ops->drained(c->request);
	return 0;
}

static int handle_http(struct conn *c, enum lws_callback_reasons why, const void *in, size_t n)
{
	switch (why) {
	case LWS_CALLBACK_HTTP:
		if (c->state != CONN_IDLE)
			return -1;
		begin_request(c, false);
		return 0;
	case LWS_CALLBACK_HTTP_CONFIRM_UPGRADE:
		return c->state == CONN_IDLE ? confirm_upgrade(c) : -1;
	case LWS_CALLBACK_HTTP_BODY:
		return receive_body(c, in, n);
	case LWS_CALLBACK_HTTP_BODY_COMPLETION: /* lws repeats it for as long as pipelined input follows */
		if (c->has_completed)
			return -1;
		c->has_completed = true;
		return 0;
	case LWS_CALLBACK_HTTP_WRITEABLE:
	case LWS_CALLBACK_SERVER_WRITEABLE:
		return writable(c);
	case LWS_CALLBACK_RAW_ADOPT: /* CONNECT, or not HTTP at all */
	case LWS_CALLBACK_RAW_RX:
		return -1;
	default:
		return 0;
	}
}

static int handle(struct conn *c, enum lws_callback_reasons why, const void *in, size_t n)
{
	switch (why) {
	case LWS_CALLBACK_ESTABLISHED:
		if (c->state != CONN_BUSY)
			return -1;
		c->is_websocket = true;
		enter(c, CONN_STREAMING, USEC_INFINITY);
		request_start(c->request);
		return 0;
	case LWS_CALLBACK_RECEIVE:
		if (c->state == CONN_STREAMING)
			request_input(c->request, in, n);
		return 0;
	case LWS_CALLBACK_CLOSED:
	case LWS_CALLBACK_CLOSED_HTTP:
		enter(c, CONN_DEAD, LINGER);
		return 0;
	default:
		return handle_http(c, why, in, n);
	}
}

int conn_callback(struct lws *wsi, enum lws_callback_reasons why, void *user, void *in, size_t n)
{
	struct conn *c;
	int rc;

	if (why == LWS_CALLBACK_OPENSSL_LOAD_EXTRA_SERVER_VERIFY_CERTS)
		tls_configure(user);
	c = wsi ? lws_get_opaque_user_data(wsi) : NULL;
	if (!c || c->wsi != wsi)
		return 0;
	if (why == LWS_CALLBACK_WSI_DESTROY) {
		forget_request(c);
		TAILQ_REMOVE(&conns, c, all);
		n_conns--;
		free(c);
		lws_set_opaque_user_data(wsi, NULL);
		return 0;
	}
	rc = handle(c, why, in, n);
	if (rc < 0)
		enter(c, CONN_DEAD, LINGER);
	return rc;
}

/* ---- the set of connections ---- */

/* The oldest connection that never showed a valid credential makes way, or else the oldest idle one. */
static bool evict(void)
{
	struct conn *victim = NULL;

	for (struct conn *c = TAILQ_FIRST(&conns); c; c = TAILQ_NEXT(c, all)) {
		if (c->state == CONN_DEAD || c->state == CONN_STREAMING || (c->request && c->request->is_admitted))
			continue;
		if (!c->is_known) {
			victim = c;
			break;
		}
		if (!victim && c->state == CONN_IDLE)
			victim = c;
	}
	if (victim)
		kill_conn(victim);
	return victim != NULL;
}

/* The handshake fails without a request, so kedged is shown an empty certificate, which it refuses and records. */
static int verify_cb(int is_valid, X509_STORE_CTX *store)
{
	const SSL *ssl = X509_STORE_CTX_get_ex_data(store, SSL_get_ex_data_X509_STORE_CTX_idx());
	const struct conn *c = SSL_get_app_data(ssl);
	struct credential rejected = {.type = WEB_CERTIFICATE};

	if (!is_valid) {
		memcpy(rejected.host, c->host, sizeof rejected.host);
		link_call(&rejected, &(struct call){.operation = WEB_AUTHORIZE}, NULL, NULL);
	}
	return is_valid;
}

void conn_adopt(struct lws_vhost *vhost, int fd, const struct web_socket *socket)
{
	struct lws *wsi;
	struct conn *c;
	int on = 1;

	if (n_conns >= CONNECTIONS_MAX + CONNECTIONS_SLACK || (n_conns >= CONNECTIONS_MAX && !evict())) {
		(void)close(fd);
		return;
	}
	(void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
	wsi = lws_adopt_socket_vhost(vhost, fd); /* closes it on failure */
	if (!wsi)
		return;
	c = xcalloc(1, sizeof *c);
	c->wsi = wsi;
	memcpy(c->host, socket->host, sizeof c->host);
	enter(c, CONN_IDLE, IDLE_TIME);
	TAILQ_INSERT_TAIL(&conns, c, all);
	n_conns++;
	lws_set_opaque_user_data(wsi, c);
	if (lws_get_ssl(wsi)) {
		CHECK(SSL_set_app_data(lws_get_ssl(wsi), c) == 1);
		SSL_set_verify(lws_get_ssl(wsi), SSL_VERIFY_PEER, verify_cb);
	}
	if (!lws_get_ssl(wsi) || !tls_replay_hello(lws_get_ssl(wsi), socket->hello))
		kill_conn(c);
}

static void tick(struct conn *c, usec_t now)
{
	if (now >= c->deadline) {
		kill_conn(c);
		return;
	}
	if (c->state == CONN_BUSY) /* the timeout of lws would also run while reading is paused */
		lws_set_timeout(c->wsi, NO_PENDING_TIMEOUT, 0);
	if ((c->state == CONN_BUSY || c->state == CONN_STREAMING) && c->head.len == 0 && c->request->ops &&
	    c->request->ops->tick)
		c->request->ops->tick(c->request, now);
}

static size_t buffered(const struct conn *c)
{
	if (c->state == CONN_DEAD)
		return 0;
	return (lws_partial_buffered(c->wsi) ? c->unsent : 0) +
	       (c->request ? c->request->body.len + c->request->packed.len : 0);
}

/* Bounds the memory of slow clients. Those without a valid credential go first, and then the oldest. */
static void shed(void)
{
	size_t total = 0;

	for (const struct conn *c = TAILQ_FIRST(&conns); c; c = TAILQ_NEXT(c, all))
		total += buffered(c);
	for (int spares_known = 1; spares_known >= 0; spares_known--) {
		for (struct conn *c = TAILQ_FIRST(&conns); c && total > BUFFERED_BYTES_MAX; c = TAILQ_NEXT(c, all)) {
			bool is_known =
				c->is_known || c->state == CONN_STREAMING || (c->request && c->request->is_admitted);
			size_t n = buffered(c);

			if (n == 0 || (spares_known && is_known))
				continue;
			total -= n;
			kill_conn(c);
		}
	}
}

static void send_ready(struct lws_context *context)
{
	bool has_input;

	for (struct conn *c = TAILQ_FIRST(&ready); c; c = TAILQ_NEXT(c, ready))
		set_paused(c, false);
	has_input = lws_service_adjust_timeout(context, 1, 0) == 0; /* may run timers, and so close connections */
	while (!TAILQ_EMPTY(&ready))
		send_response(TAILQ_FIRST(&ready), !has_input);
}

struct timer {
	lws_sorted_usec_list_t sul;
	struct lws_context *context;
	bool is_running, is_due;
};

static void timer_cb(lws_sorted_usec_list_t *sul)
{
	struct timer *t = CONTAINER_OF(sul, struct timer, sul);

	t->is_running = false;
	t->is_due = true;
	lws_cancel_service(t->context);
}

void conn_step(struct lws_context *context)
{
	static struct timer timer;

	if (timer.is_due) {
		usec_t now = clock_boottime();

		timer.is_due = false;
		for (struct conn *c = TAILQ_FIRST(&conns); c; c = TAILQ_NEXT(c, all))
			tick(c, now);
		shed();
		feed_step(now);
	}
	if (!TAILQ_EMPTY(&ready))
		send_ready(context);
	if (n_conns > 0 && !timer.is_running) {
		timer.context = context;
		timer.is_running = true;
		lws_sul_schedule(context, 0, &timer.sul, timer_cb, (lws_usec_t)TICK);
	}
}

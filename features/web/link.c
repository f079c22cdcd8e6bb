/* SPDX-License-Identifier: Apache-2.0
 * kedge-web's end of the link to kedged. */
#include "features/web/internal.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define PROTOCOL           "kedged link"
#define DATAGRAMS_PER_TURN 32

struct waiting {
	struct waiting *next;
	uint64_t id;
	link_reply_fn done;
	void *ctx;
};

static struct {
	struct lws_vhost *vhost;
	struct lws *control, *stream;
	struct web_pipe pipe;
	struct web_echo echo;
	struct waiting *waiting; /* the newest first */
	uint64_t ids;
	bool is_closed;
} kedged;

static void send_echo(void)
{
	struct buf b = {0};
	int rc;

	kedged.echo.pid = (uint64_t)getpid();
	message_encode(&web_echo_type, &kedged.echo, &b);
	rc = fdpass_send(lws_get_socket_fd(kedged.control), b.data, b.len, -1);
	kedged.is_closed |= rc < 0 && rc != -EAGAIN;
	buf_free(&b);
}

static struct lws *adopt(int fd)
{
	return lws_adopt_descriptor_vhost(kedged.vhost, LWS_ADOPT_RAW_FILE_DESC, (lws_sock_file_fd_type){.filefd = fd},
					  PROTOCOL, NULL);
}

static void take_datagram(const uint8_t *p, size_t n, int fd)
{
	struct web_socket socket;
	struct web_stream stream;
	struct web_echo echo;

	if (fd >= 0 && message_decode(&web_socket_type, p, n, &socket, NULL) == 0) {
		conn_adopt(kedged.vhost, fd, &socket);
	} else if (fd >= 0 && !kedged.stream && message_decode(&web_stream_type, p, n, &stream, NULL) == 0) {
		kedged.pipe.fd = fd;
		kedged.stream = adopt(fd);
		kedged.is_closed |= !kedged.stream;
	} else if (fd >= 0) {
		(void)close(fd);
	} else if (message_decode(&web_echo_type, p, n, &echo, NULL) == 0) {
		kedged.echo.number = echo.number;
		send_echo();
	}
}

/* -EPROTO is a socket that did not fit under the limit on open files. */
static int read_datagrams(void)
{
	static uint8_t bytes[WEB_DATAGRAM_BYTES_MAX];

	for (unsigned i = 0; i < DATAGRAMS_PER_TURN; i++) {
		size_t n;
		int fd, rc = fdpass_recv_any(lws_get_socket_fd(kedged.control), bytes, sizeof bytes, &n, &fd);

		if (rc < 0)
			return rc == -EAGAIN || rc == -EPROTO ? 0 : rc;
		take_datagram(bytes, n, fd);
	}
	return 0;
}

static int status_of(int code)
{
	switch (code) {
	case PROTO_E_INVALID:
		return 400;
	case PROTO_E_DENIED:
		return 403;
	case PROTO_E_NOT_FOUND:
		return 404;
	case PROTO_E_EXISTS:
	case PROTO_E_CONFLICT:
	case PROTO_E_OLD_REQUEST:
		return 409;
	case PROTO_E_TOO_MANY:
		return 429;
	case PROTO_E_UNKNOWN_METHOD:
		return 501;
	case PROTO_E_NOT_YET:
		return 503;
	case PROTO_E_TIMED_OUT:
		return 504;
	default:
		return call_is_transient(code) ? 503 : 500;
	}
}

bool reply_is_transient(const struct link_reply *reply)
{
	return reply->status == 429 || reply->status == 503 || reply->status == 504;
}

static void deliver(const struct waiting *w, const struct web_reply *msg)
{
	char text[ANSWER_BYTES_MAX + PATH_BYTES_MAX] = "";
	struct link_reply reply = {.status = 200, .text = text};
	struct reply response;
	struct unpack u;

	reply.code = call_open(&u, msg->response.p, msg->response.n, &response);
	reply.result = response.result;
	reply.keys = response.error.keys;
	if (reply.code) {
		reply.status = msg->is_unauthenticated ? 401 : status_of(reply.code);
		if (!unpack_str(unpack_key(response.failure, "text"), text, sizeof text))
			reply.text = proto_error_text(reply.code);
	}
	w->done(w->ctx, &reply);
	unpack_free(&u);
}

static void take_reply(const struct web_reply *msg)
{
	struct waiting **at = &kedged.waiting, *w;

	while (*at && (*at)->id != msg->id)
		at = &(*at)->next;
	w = *at;
	if (!w)
		return;
	*at = w->next;
	deliver(w, msg);
	free(w);
}

static void take_setup(const struct web_setup *setup)
{
	const char *problem = server_setup(setup);

	if (problem)
		log_error(WEB_PROGRAM ": %s", problem);
	text_fit(kedged.echo.problem, sizeof kedged.echo.problem, problem ? problem : "");
	kedged.echo.setup = setup->version;
	send_echo();
}

static int read_stream(void)
{
	struct message_bin frame;
	int rc = web_pipe_fill(&kedged.pipe);

	while (rc == 0 && (rc = web_pipe_next(&kedged.pipe, WEB_REPLY_BYTES_MAX, &frame)) == 0) {
		struct web_reply reply;
		struct web_setup setup;

		if (message_decode(&web_reply_type, frame.p, frame.n, &reply, NULL) == 0)
			take_reply(&reply);
		else if (message_decode(&web_setup_type, frame.p, frame.n, &setup, NULL) == 0)
			take_setup(&setup);
	}
	return rc == -EAGAIN ? 0 : rc;
}

int link_callback(struct lws *wsi, enum lws_callback_reasons why, void *user, void *in, size_t n)
{
	(void)user;
	(void)in;
	(void)n;
	if (why == LWS_CALLBACK_RAW_RX_FILE && !kedged.is_closed)
		kedged.is_closed |= (wsi == kedged.control ? read_datagrams() : read_stream()) < 0;
	else if (why == LWS_CALLBACK_RAW_CLOSE_FILE)
		kedged.is_closed = true;
	return why == LWS_CALLBACK_FILTER_PROTOCOL_CONNECTION ? -1 : 0;
}

int link_open(struct lws_vhost *vhost, int control)
{
	kedged.vhost = vhost;
	kedged.control = adopt(control);
	return kedged.control ? 0 : -EIO;
}

bool link_flush(void)
{
	if (kedged.is_closed || web_pipe_flush(&kedged.pipe) < 0)
		return false;
	if (kedged.pipe.out.len > 0)
		(void)lws_callback_on_writable(kedged.stream);
	return true;
}

void link_call(const struct credential *who, const struct call *call, link_reply_fn done, void *ctx)
{
	struct web_call msg = {.id = ++kedged.ids,
			       .operation = call->operation,
			       .credential = who->type,
			       .secret = {who->secret.data, who->secret.len},
			       .upload = call->upload};

	if (call->params)
		msg.params = (struct message_bin){call->params->data, call->params->len};
	memcpy(msg.host, who->host, sizeof msg.host);
	text_fit(msg.method, sizeof msg.method, call->method ? call->method : "");
	web_pipe_put(&kedged.pipe, &web_call_type, &msg);
	if (done) {
		struct waiting *w = xcalloc(1, sizeof *w);

		*w = (struct waiting){kedged.waiting, msg.id, done, ctx};
		kedged.waiting = w;
	}
}

void link_cancel(const void *ctx)
{
	for (struct waiting **at = &kedged.waiting, *w; (w = *at);) {
		if (w->ctx == ctx) {
			*at = w->next;
			free(w);
		} else {
			at = &w->next;
		}
	}
}

/* SPDX-License-Identifier: Apache-2.0
 * The messages between kedged and kedge-web, and their framing. */
#include "proto/web.h"

#include <arpa/inet.h>
#include <errno.h>
#include <string.h>
#include <sys/socket.h>

#define READ_BYTES (256u << 10)

#define F(kind, field) MESSAGE_FIELD(T, kind, field)
#define TYPE(var, number) \
	const struct message_type var##_type = {number, #var, sizeof(T), ARRAY_LEN(var##_fields), var##_fields}

#define T struct web_stream
static const struct message_field web_stream_fields[] = {F(U32, node)};
TYPE(web_stream, WEB_STREAM);
#undef T

#define T struct web_socket
static const struct message_field web_socket_fields[] = {F(STR, host), F(BIN, hello)};
TYPE(web_socket, WEB_SOCKET);
#undef T

#define T struct web_echo
static const struct message_field web_echo_fields[] = {F(U64, number), F(U64, pid), F(U64, setup), F(STR, problem)};
TYPE(web_echo, WEB_ECHO);
#undef T

#define T struct web_setup
static const struct message_field web_setup_fields[] = {
	F(U64, version),       F(BIN, description), F(BIN, ca),      F(BIN, cert),
	F(BIN, key),           F(BIN, own_cert),    F(BIN, own_key), F(BIN, management_cert),
	F(BIN, management_key)};
TYPE(web_setup, WEB_SETUP);
#undef T

#define T struct web_call
static const struct message_field web_call_fields[] = {F(U64, id),     F(U32, operation), F(U32, credential),
						       F(BIN, secret), F(STR, host),      F(STR, method),
						       F(BIN, params), F(U64, upload)};
TYPE(web_call, WEB_CALL);
#undef T

#define T struct web_reply
static const struct message_field web_reply_fields[] = {F(U64, id), F(BOOL, is_unauthenticated), F(BIN, response)};
TYPE(web_reply, WEB_REPLY);
#undef T

void web_pipe_put(struct web_pipe *p, const struct message_type *type, const void *msg)
{
	size_t at = p->out.len;
	uint32_t length = 0;

	buf_append(&p->out, &length, sizeof length);
	message_encode(type, msg, &p->out);
	length = htonl((uint32_t)(p->out.len - at - sizeof length));
	memcpy(p->out.data + at, &length, sizeof length);
}

/* Moving the rest only once half is used keeps the cost linear. */
static void compact(struct buf *b, size_t *used)
{
	if (*used < b->len - *used)
		return;
	if (*used == b->len)
		buf_free(b);
	else
		buf_consume(b, *used);
	*used = 0;
}

int web_pipe_flush(struct web_pipe *p)
{
	ssize_t n;

	if (p->out.len == 0)
		return 0;
	n = send(p->fd, p->out.data + p->out_used, p->out.len - p->out_used, MSG_DONTWAIT | MSG_NOSIGNAL);
	if (n < 0)
		return errno == EAGAIN || errno == EINTR ? 0 : -errno;
	p->out_used += (size_t)n;
	compact(&p->out, &p->out_used);
	return 0;
}

int web_pipe_fill(struct web_pipe *p)
{
	uint8_t bytes[READ_BYTES];
	ssize_t n = recv(p->fd, bytes, sizeof bytes, MSG_DONTWAIT);

	if (n == 0)
		return -ECONNRESET;
	if (n < 0 && errno != EAGAIN && errno != EINTR)
		return -errno;
	compact(&p->in, &p->in_used);
	if (n > 0)
		buf_append(&p->in, bytes, (size_t)n);
	return 0;
}

int web_pipe_next(struct web_pipe *p, size_t bytes_max, struct message_bin *ret)
{
	size_t left = p->in.len - p->in_used;
	uint32_t length;

	if (left < sizeof length)
		return -EAGAIN;
	memcpy(&length, p->in.data + p->in_used, sizeof length);
	length = ntohl(length);
	if (length > bytes_max)
		return -EMSGSIZE;
	if (left - sizeof length < length)
		return -EAGAIN;
	*ret = (struct message_bin){p->in.data + p->in_used + sizeof length, length};
	p->in_used += sizeof length + length;
	return 0;
}

void web_pipe_free(struct web_pipe *p)
{
	buf_free(&p->in);
	buf_free(&p->out);
	p->in_used = p->out_used = 0;
}

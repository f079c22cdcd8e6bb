/* SPDX-License-Identifier: Apache-2.0
 * A thread relays the bytes of an NBD session between a socket pair and disk.io. */
#include "cli/disk_stream.h"

#include "cli/transfer.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define CALL_MAX    (60 * USEC_PER_SEC)
#define CLOSE_MAX   (5 * USEC_PER_SEC)
#define OPEN_MAX    (90 * USEC_PER_SEC) /* a freeze can take 30 s */
#define IDLE_MS_MAX 32

static void begin(const struct disk_stream *s, struct pack *p, struct buf *params)
{
	ask_begin(p, params);
	if (s->node[0])
		pack_kv_str(p, "node", s->node);
	if (s->id)
		pack_kv_u64(p, "stream", s->id);
}

static int call(struct disk_stream *s, const char *method, struct pack *p, usec_t patience, struct rpc_answer *ret,
		struct err *e)
{
	int rc;

	pack_end(p);
	rpc_free(ret);
	rc = rpc_exchange(s->client, method, p->out, clock_boottime() + patience, ret, e);
	buf_free(p->out);
	return rc;
}

static void forget(struct disk_stream *s)
{
	struct rpc_answer answer = {0};
	struct buf params = {0};
	struct pack p;

	if (!s->id)
		return;
	begin(s, &p, &params);
	(void)call(s, "disk.close", &p, CLOSE_MAX, &answer, NULL); /* it also expires */
	rpc_free(&answer);
	s->id = 0;
}

int disk_stream_check_access(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	struct buf params = {0};
	struct pack p;
	int rc;

	ask_begin(&p, &params);
	pack_kv_u64(&p, "stream", 0); /* no stream has this ID */
	rc = ask_read(args, "disk.close", &p, &answer, e);
	rpc_free(&answer);
	return rc;
}

/* One request towards an open stream. 1: it is ready. */
static int advance(struct disk_stream *s, const char *kind, const char *name, struct err *e)
{
	struct buf params = {0};
	struct pack p;
	int rc;

	begin(s, &p, &params);
	if (s->id) {
		rc = call(s, "disk.status", &p, CALL_MAX, &s->status, e);
		return rc < 0 ? rc : flag_of(s->status.result, "ready");
	}
	pack_kv_str(&p, kind, name);
	pack_kv_bool(&p, "freeze", s->args->freeze);
	rc = call(s, "disk.open", &p, CALL_MAX, &s->status, e);
	if (rc == 0) {
		s->id = number_of(s->status.result, "stream");
		(void)text_of(s->status.result, "node", s->node, sizeof s->node);
	}
	return rc;
}

int disk_stream_open(struct disk_stream *s, const char *kind, const char *name, struct err *e)
{
	usec_t end = clock_boottime() + OPEN_MAX;
	int rc = ask_connect_bulk(s->args, &s->client, e);

	if (rc == 0) /* unless the node gives a reason */
		(void)err_set(e, PROTO_E_TIMED_OUT, "the disks did not become available (kedge volume ls)");
	while (rc == 0 && (rc = advance(s, kind, name, e)) != 1) {
		if (rc == PROTO_E_NOT_YET)
			forget(s);
		if (rc == 0 || rc == PROTO_E_NOT_YET)
			rc = transfer_pause(end, e);
	}
	return rc < 0 ? rc : 0;
}

void disk_stream_close(struct disk_stream *s)
{
	forget(s);
	rpc_free(&s->status);
	s->client = net_client_close(s->client);
}

/* ---- the thread ---- */

/* Sends @pending and delivers the response. 1: data moved; 0: none did; -EPIPE: the session is over. */
static int exchange(struct disk_stream *s, struct buf *pending)
{
	struct rpc_answer answer = {0};
	const uint8_t *data = NULL;
	struct buf params = {0};
	size_t taken, n = 0;
	struct pack p;
	int rc;

	begin(s, &p, &params);
	pack_kv_u64(&p, "disk", s->disk);
	pack_kv_u64(&p, "call", s->calls++);
	pack_key(&p, "input");
	pack_bin(&p, pending->data, pending->len);
	rc = call(s, "disk.io", &p, CALL_MAX, &answer, &s->error);
	taken = number_of(answer.result, "taken");
	(void)unpack_bin(unpack_key(answer.result, "data"), &data, &n);
	buf_consume(pending, taken < pending->len ? taken : pending->len);
	if (rc == 0 && n > 0 && send(s->ends[1], data, n, MSG_NOSIGNAL) != (ssize_t)n)
		rc = -EPIPE;
	if (flag_of(answer.result, "ended"))
		rc = -EPIPE;
	rpc_free(&answer);
	return rc < 0 ? rc : taken > 0 || n > 0;
}

static void *relay_main(void *ctx)
{
	struct disk_stream *s = ctx;
	struct buf pending = {0};
	int rc = 0, idle_ms = 0;

	while (rc >= 0) {
		size_t space = FETCH_CHUNK_BYTES - pending.len;
		struct pollfd local = {.fd = s->ends[1], .events = space ? POLLIN : 0};

		if (poll(&local, 1, idle_ms) > 0) {
			ssize_t n = recv(local.fd, buf_reserve(&pending, space), space, MSG_DONTWAIT);

			if (n <= 0)
				break;
			pending.len += (size_t)n;
		}
		rc = exchange(s, &pending);
		if (rc > 0)
			idle_ms = 0;
		else if (idle_ms < IDLE_MS_MAX)
			idle_ms++;
	}
	(void)shutdown(s->ends[1], SHUT_RDWR);
	buf_free(&pending);
	return NULL;
}

int disk_stream_attach(struct disk_stream *s, size_t disk, struct err *e)
{
	sigset_t all, before;

	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, s->ends) < 0)
		return err_set(e, PROTO_E_INVALID, "create a socket: %s", strerror(errno));
	s->disk = disk;
	s->error = (struct err){0};
	CHECK(sigfillset(&all) == 0 && pthread_sigmask(SIG_BLOCK, &all, &before) == 0);
	CHECK(pthread_create(&s->thread, NULL, relay_main, s) == 0);
	CHECK(pthread_sigmask(SIG_SETMASK, &before, NULL) == 0);
	return s->ends[0];
}

int disk_stream_detach(struct disk_stream *s, int rc, struct err *e)
{
	(void)close(s->ends[0]);
	CHECK(pthread_join(s->thread, NULL) == 0);
	(void)close(s->ends[1]);
	if (rc != PROTO_E_INVALID || s->error.code == 0)
		return rc;
	*e = s->error;
	return e->code;
}

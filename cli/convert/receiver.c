/* SPDX-License-Identifier: Apache-2.0
 * Passes the writes of a source host on to one volume.
 *
 * The host is not trusted with the engine's socket, where it could name any export, and other users of the host can
 * reach the forwarded port. So the handshake ends here, and only the first client that knows the secret is served. A
 * request is answered after the volume has acknowledged it. Any failure closes the connection. When the client
 * disconnects, the volume is flushed on the connection that carried the writes. */
#include "cli/convert/receiver.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define PAYLOAD_MAX  (32u << 20)
#define OPTION_BYTES 1024
#define OPTIONS_MAX  16
#define STEP_MS      50

/* From the specification of the NBD protocol. */
#define GREETING      "NBDMAGICIHAVEOPT\0\3" /* fixed newstyle, without padding */
#define MAGIC_OPTION  0x3e889045565a9ULL
#define MAGIC_REQUEST 0x25609513
#define MAGIC_REPLY   0x67446698
#define UNSUPPORTED   0x80000001
enum { OPTION_GO = 7, REPLY_ACK = 1, REPLY_INFO = 3, FLAG_FUA = 1, REQUEST_BYTES = 28 };
enum { FEATURES = 1 | 4 | 8 | 32 | 64 }; /* flags, flush, FUA, trim, write zeroes */
enum { WRITE = 1, DISCONNECT = 2, FLUSH = 3, TRIM = 4, WRITE_ZEROES = 6 };

struct receiver {
	struct receiver_setup setup;
	pthread_t thread;
	atomic_bool must_stop;
	atomic_int result; /* once it is set, @error no longer changes */
	_Atomic uint64_t position;
	struct err error;
	/* the thread's */
	int client;
	uint64_t written_end; /* the volume is zero from here on */
	uint8_t head[REQUEST_BYTES];
	struct target_request *request; /* whose payload is arriving */
	size_t received;                /* of that, or else of @head */
};

static uint64_t get(const uint8_t *p, size_t n)
{
	uint64_t value = 0;

	while (n-- > 0)
		value = value << 8 | *p++;
	return value;
}

static uint8_t *put(uint8_t *p, uint64_t value, size_t n)
{
	while (n-- > 0)
		*p++ = (uint8_t)(value >> 8 * n);
	return p;
}

static bool send_all(int fd, const void *p, size_t n)
{
	return send(fd, p, n, MSG_NOSIGNAL) == (ssize_t)n;
}

static bool receive_all(int fd, void *ret, size_t n)
{
	return n == 0 || recv(fd, ret, n, MSG_WAITALL) == (ssize_t)n;
}

/* ---- the handshake ---- */

static bool answer_option(int fd, uint64_t option, uint64_t type, uint64_t size)
{
	uint8_t reply[32], *p = put(put(put(reply, MAGIC_OPTION, 8), option, 4), type, 4);

	p = type == REPLY_INFO ? put(put(put(put(p, 12, 4), 0, 2), size, 8), FEATURES, 2) : put(p, 0, 4);
	return send_all(fd, reply, (size_t)(p - reply));
}

static bool negotiate(const struct receiver *r, int fd)
{
	const size_t n = strlen(r->setup.secret);
	uint8_t head[16], data[OPTION_BYTES];

	if (!send_all(fd, GREETING, sizeof GREETING - 1) || !receive_all(fd, head, 4))
		return false;
	for (unsigned i = 0; i < OPTIONS_MAX && receive_all(fd, head, sizeof head); i++) {
		uint64_t option = get(head + 8, 4), length = get(head + 12, 4);

		if (memcmp(head, "IHAVEOPT", 8) != 0 || length > sizeof data || !receive_all(fd, data, length))
			return false;
		if (option == OPTION_GO)
			return length >= 4 + n && get(data, 4) == n && memcmp(data + 4, r->setup.secret, n) == 0 &&
			       answer_option(fd, option, REPLY_INFO, r->setup.size) &&
			       answer_option(fd, option, REPLY_ACK, 0);
		if (!answer_option(fd, option, UNSUPPORTED, 0))
			return false;
	}
	return false;
}

static void await_client(struct receiver *r)
{
	const struct timeval patience = {.tv_sec = 20};

	while (r->client < 0 && !r->must_stop) {
		int fd;

		if (poll(&(struct pollfd){.fd = r->setup.listener, .events = POLLIN}, 1, STEP_MS) <= 0)
			continue;
		fd = accept4(r->setup.listener, NULL, NULL, SOCK_CLOEXEC);
		if (fd < 0)
			continue;
		(void)setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience);
		(void)setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &patience, sizeof patience);
		if (negotiate(r, fd))
			r->client = fd;
		else
			(void)close(fd);
	}
	(void)close(r->setup.listener);
}

/* ---- requests ---- */

static void reply_cb(void *receiver, uint64_t cookie)
{
	const struct receiver *r = receiver;
	uint8_t reply[16];

	(void)put(put(put(reply, MAGIC_REPLY, 4), 0, 4), cookie, 8);
	if (!send_all(r->client, reply, sizeof reply))
		(void)shutdown(r->client, SHUT_RDWR);
}

/* A copy begins by zeroing the whole disk, which a new volume does not need. */
static int submit(struct receiver *r, struct err *e)
{
	struct target_request *q = r->request;

	r->request = NULL;
	r->received = 0;
	if (q->kind != TARGET_FLUSH)
		r->position = q->offset + q->length;
	if (q->kind == TARGET_WRITE && q->offset + q->length > r->written_end)
		r->written_end = q->offset + q->length;
	if (q->kind != TARGET_ZERO || q->offset < r->written_end)
		return target_submit(r->setup.target, q, e);
	reply_cb(r, q->cookie);
	free(q);
	return 0;
}

/* 1: the client disconnects. */
static int read_head(struct receiver *r, struct err *e)
{
	uint64_t type = get(r->head + 6, 2), offset = get(r->head + 16, 8), length = get(r->head + 24, 4);
	bool is_inside = length > 0 && offset <= r->setup.size && length <= r->setup.size - offset;
	struct target_request q = {.offset = offset,
				   .length = length,
				   .is_durable = get(r->head + 4, 2) & FLAG_FUA,
				   .done = reply_cb,
				   .ctx = r,
				   .cookie = get(r->head + 8, 8)};
	bool is_valid = type == FLUSH || type == DISCONNECT ||
			(is_inside && (type == WRITE ? length <= PAYLOAD_MAX : type == TRIM || type == WRITE_ZEROES));

	if (get(r->head, 4) != MAGIC_REQUEST || !is_valid)
		return err_set(e, PROTO_E_INVALID, "the source has sent an invalid NBD request");
	if (type == DISCONNECT)
		return 1;
	q.kind = type == WRITE ? TARGET_WRITE : type == FLUSH ? TARGET_FLUSH : TARGET_ZERO;
	r->request = xrealloc(NULL, sizeof q + (type == WRITE ? length : 0));
	*r->request = q;
	r->received = 0;
	return type == WRITE ? 0 : submit(r, e);
}

/* 1: the client has disconnected. */
static int receive(struct receiver *r, struct err *e)
{
	uint8_t *to = r->request ? r->request->data : r->head;
	size_t wanted = r->request ? r->request->length : sizeof r->head;
	ssize_t n;

	CHECK(r->received < wanted);
	n = recv(r->client, to + r->received, wanted - r->received, MSG_DONTWAIT);
	if (n <= 0) /* a QEMU that exits in order says so first */
		return n < 0 && errno == EAGAIN ? 0
						: err_set(e, PROTO_E_INVALID, "the connection from the source is lost");
	r->received += (size_t)n;
	if (r->received < wanted)
		return 0;
	return r->request ? submit(r, e) : read_head(r, e);
}

static int drain(struct receiver *r, struct err *e)
{
	int rc = 0;

	while (rc == 0 && !target_is_idle(r->setup.target))
		rc = r->must_stop ? -ECANCELED : target_step(r->setup.target, -1, e);
	return rc;
}

static int serve(struct receiver *r, struct err *e)
{
	struct target_request *flush;
	int rc = 0;

	while (rc == 0) {
		rc = r->must_stop ? -ECANCELED : target_step(r->setup.target, r->client, e);
		if (rc > 0)
			rc = receive(r, e);
	}
	if (rc < 0 || (rc = drain(r, e)) < 0)
		return rc;
	flush = xcalloc(1, sizeof *flush);
	flush->kind = TARGET_FLUSH;
	rc = target_submit(r->setup.target, flush, e);
	return rc < 0 ? rc : drain(r, e);
}

static void *receiver_main(void *receiver)
{
	struct receiver *r = receiver;
	int rc;

	await_client(r);
	rc = serve(r, &r->error);
	if (r->client >= 0)
		(void)close(r->client);
	free(r->request);
	r->result = rc < 0 ? rc : 1;
	return NULL;
}

struct receiver *receiver_start(const struct receiver_setup *setup)
{
	struct receiver *r = xcalloc(1, sizeof *r);
	sigset_t all, before;

	r->setup = *setup;
	r->client = -1;
	r->written_end = setup->is_blank ? 0 : setup->size;
	CHECK(sigfillset(&all) == 0 && pthread_sigmask(SIG_BLOCK, &all, &before) == 0);
	CHECK(pthread_create(&r->thread, NULL, receiver_main, r) == 0);
	CHECK(pthread_sigmask(SIG_SETMASK, &before, NULL) == 0);
	return r;
}

struct receiver *receiver_free(struct receiver *r)
{
	if (!r)
		return NULL;
	r->must_stop = true;
	CHECK(pthread_join(r->thread, NULL) == 0);
	free(r);
	return NULL;
}

int receiver_result(struct receiver *r, struct err *e)
{
	int rc = r->result;

	return rc < 0 ? err_set(e, rc, "%s", r->error.text) : rc;
}

uint64_t receiver_position(struct receiver *r)
{
	return r->position;
}

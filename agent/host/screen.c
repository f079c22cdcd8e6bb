/* SPDX-License-Identifier: Apache-2.0
 * The method vm.screen: byte streams to the VNC servers of the guests on this node.
 *
 * Data is read from QEMU only for a waiting request, one piece at a time. A viewer therefore cannot fill the peer link
 * that carries leases, and QEMU skips frames for a slow one. */
#include "agent/host/guests_internal.h"

#include "proto/proto.h"
#include "proto/result.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define STREAMS_MAX     8
#define PIECE_BYTES     (64u << 10)
#define INPUT_BYTES_MAX (16u << 10)
#define WAIT_MS_MAX     5000
#define IDLE_MAX        (30 * USEC_PER_SEC)

struct screen {
	struct screen *next;
	struct guests *guests;
	uint64_t id;
	char vm[NAME_BYTES_MAX];
	int fd; /* -1 until QEMU has accepted the connection */
	uv_poll_t poll;
	uint64_t offset;         /* bytes that were read from QEMU */
	struct request *waiting; /* for the connection or for data */
	usec_t deadline;         /* of @waiting, or for the next request */
};

static void refuse(const struct guests *g, struct request *r, int code, const char *vm, const char *why)
{
	char text[ANSWER_BYTES_MAX];

	(void)snprintf(text, sizeof text, "vm %s: %.300s", vm, why);
	g->answer(r, code, text, NULL);
}

struct output {
	uint64_t stream;
	const void *data;
	size_t n;
};

static void put_data(const void *row, struct result_out *out)
{
	const struct output *o = row;

	result_put_bin(out, o->data, o->n);
}

#define S struct output
static const struct result_key guests_screen_keys[] = {
	{"stream", RESULT_UINT64, FROM(stream)},
	{"data", RESULT_BINARY, .put = put_data, .help = "from the RFB connection, at most 64 KiB"},
	{0},
};
#undef S
const struct result guests_screen_result = {"ScreenOutput", guests_screen_keys};

static void respond(const struct screen *s, struct request *r, const void *data, size_t n)
{
	struct buf result = {0};

	result_encode(&guests_screen_result, &(struct output){s->id, data, n}, &result);
	s->guests->answer(r, 0, "", &result);
	buf_free(&result);
}

static void end_wait(struct screen *s, const void *data, size_t n)
{
	respond(s, s->waiting, data, n);
	s->offset += n;
	s->waiting = NULL;
	s->deadline = clock_boottime() + IDLE_MAX;
	(void)uv_poll_stop(&s->poll);
}

static void closed_cb(uv_handle_t *poll)
{
	struct screen *s = poll->data;

	(void)close(s->fd);
	free(s);
}

static void close_stream(struct screen *s, const char *why)
{
	struct screen **at = &s->guests->screens;

	while (*at != s)
		at = &(*at)->next;
	*at = s->next;
	if (s->waiting)
		refuse(s->guests, s->waiting, PROTO_E_CONFLICT, s->vm, why);
	if (s->fd >= 0)
		uv_close((uv_handle_t *)&s->poll, closed_cb);
	else
		free(s);
}

static void readable_cb(uv_poll_t *poll, int status, int events)
{
	struct screen *s = poll->data;
	uint8_t piece[PIECE_BYTES];
	ssize_t n = status < 0 ? 0 : recv(s->fd, piece, sizeof piece, MSG_DONTWAIT);

	(void)events;
	if (n > 0)
		end_wait(s, piece, (size_t)n);
	else if (n == 0 || errno != EAGAIN)
		close_stream(s, "QEMU closed the screen connection");
}

static struct screen *find(const struct guests *g, uint64_t id)
{
	struct screen *s = g->screens;

	while (s && s->id != id)
		s = s->next;
	return s;
}

static void open_stream(struct guests *g, struct request *r, const struct store_vm *vm)
{
	struct screen *s;
	size_t n = 0;

	for (s = g->screens; s; s = s->next)
		n++;
	if (!g->ops || !g->ops->screen || !guests_is_running(g, vm->spec.name, vm->gen)) {
		refuse(g, r, PROTO_E_CONFLICT, vm->spec.name, "the VM is not running yet, or is frozen");
		return;
	}
	if (n >= STREAMS_MAX) {
		refuse(g, r, PROTO_E_TOO_MANY, vm->spec.name, "its node already serves 8 screens: close one");
		return;
	}
	s = xcalloc(1, sizeof *s);
	*s = (struct screen){.next = g->screens,
			     .guests = g,
			     .id = (random_u64() >> 12) + 1, /* exact as a JSON number */
			     .fd = -1,
			     .waiting = r,
			     .deadline = clock_boottime() + WAIT_MS_MAX * USEC_PER_MS};
	memcpy(s->vm, vm->spec.name, sizeof s->vm);
	g->screens = s;
	g->ops->screen(g->hypervisor, s->vm, s->id);
}

void guests_screen_opened(struct guests *g, const struct hypervisor_event *ev)
{
	struct screen *s = find(g, ev->gen);

	if (ev->code == 0 && s && uv_poll_init(g->wake.loop, &s->poll, ev->fd) == 0) {
		s->fd = ev->fd;
		s->poll.data = s;
		end_wait(s, "", 0);
		return;
	}
	if (ev->code == 0)
		(void)close(ev->fd);
	if (s)
		close_stream(s, ev->text);
}

/* NULL: the stream can go on. */
static const char *exchange(struct screen *s, const struct msgpack_object *params)
{
	const uint8_t *input;
	uint64_t after;
	size_t n;

	if (unpack_u64(unpack_key(params, "after"), &after) && after != s->offset)
		return "screen data was lost: connect again";
	if (!unpack_bin(unpack_key(params, "input"), &input, &n) || n == 0)
		return NULL;
	if (n > INPUT_BYTES_MAX)
		return "screen input is limited to 16 KiB per request";
	return send(s->fd, input, n, MSG_DONTWAIT | MSG_NOSIGNAL) == (ssize_t)n ? NULL : "QEMU is not reading input";
}

void guests_ask_screen(struct guests *g, struct request *r, const struct store_vm *vm,
		       const struct msgpack_object *params)
{
	uint64_t id = 0, wait_ms = 0;
	bool is_closing = false;
	const char *problem;
	struct screen *s;

	(void)unpack_u64(unpack_key(params, "stream"), &id);
	(void)unpack_u64(unpack_key(params, "wait_ms"), &wait_ms);
	(void)unpack_bool(unpack_key(params, "close"), &is_closing);
	if (id == 0) {
		open_stream(g, r, vm);
		return;
	}
	s = find(g, id);
	if (!s || s->fd < 0 || strcmp(s->vm, vm->spec.name) != 0) {
		refuse(g, r, PROTO_E_CONFLICT, vm->spec.name, "the screen connection has ended: connect again");
		return;
	}
	problem = wait_ms && s->waiting ? "another request is already reading the screen" : exchange(s, params);
	if (problem)
		refuse(g, r, PROTO_E_CONFLICT, s->vm, problem);
	else if (is_closing || wait_ms == 0)
		respond(s, r, "", 0);
	if (problem || is_closing) {
		close_stream(s, "the screen connection was closed");
	} else if (wait_ms) {
		s->waiting = r;
		s->deadline = clock_boottime() + (wait_ms < WAIT_MS_MAX ? wait_ms : WAIT_MS_MAX) * USEC_PER_MS;
		CHECK(uv_poll_start(&s->poll, UV_READABLE, readable_cb) == 0);
	}
}

void guests_screens_step(struct guests *g, usec_t now)
{
	for (struct screen *s = g->screens, *next; s; s = next) {
		next = s->next;
		if (now >= s->deadline && s->waiting && s->fd >= 0)
			end_wait(s, "", 0);
		else if (now >= s->deadline)
			close_stream(s, "QEMU did not accept the screen connection in time");
	}
}

void guests_screens_close(struct guests *g)
{
	for (struct screen *s = g->screens, *next; s; s = next) {
		next = s->next;
		close_stream(s, "kedged is stopping on its node");
	}
}

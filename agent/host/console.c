/* SPDX-License-Identifier: Apache-2.0
 * Reading and typing. */
#include "agent/host/console.h"
#include "proto/result.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define PIECE_BYTES (32u << 10) /* of one answer */
#define LAST_BYTES  4096u       /* shown first */
#define WAIT_MAX_MS 5000
#define TYPED_MAX   4096u
#define IDLE        (30 * USEC_PER_SEC) /* after which a socket is closed */

/* Who waits for more. */
struct ask {
	struct ask *next;
	struct request *request;
	char vm[NAME_BYTES_MAX];
	uint64_t after;
	uint32_t node; /* this one; told with the answer, since places differ by node */
	usec_t deadline;
};

/* QEMU's socket of one guest. What the guest says comes here too, and is thrown away: the file has it. */
struct line {
	struct line *next;
	struct console *all;
	char uuid[40];
	uv_pipe_t pipe;
	uv_connect_t connecting;
	bool broken;
	usec_t used;
};

struct typed {
	uv_write_t write;
	char bytes[];
};

struct console {
	uv_loop_t *loop;
	console_answer answer;
	char dir[PATH_BYTES_MAX], old_dir[PATH_BYTES_MAX];
	struct ask *asks;
	struct line *lines;
};

/* ---- reading ---- */

void console_log_path(const struct console *c, const char *vm, char ret[CONSOLE_PATH_BYTES])
{
	(void)snprintf(ret, CONSOLE_PATH_BYTES, "%s/%.63s.log", c->dir, vm);
}

static int open_log(const struct console *c, const char *vm, uint64_t *ret_size)
{
	char path[CONSOLE_PATH_BYTES];
	struct stat st = {0};
	int fd;

	console_log_path(c, vm, path);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd >= 0 && fstat(fd, &st) == 0)
		*ret_size = (uint64_t)st.st_size;
	return fd;
}

/* Whole lines, as far as there are some. */
static uint64_t last_lines(int fd, uint64_t size)
{
	char text[LAST_BYTES];
	uint64_t from = size > sizeof text ? size - sizeof text : 0;
	ssize_t n = pread(fd, text, sizeof text, (off_t)from);
	const char *end = n > 0 && from > 0 ? memchr(text, '\n', (size_t)n) : NULL;

	return end ? from + (uint64_t)(end - text) + 1 : from;
}

struct output {
	uint64_t node, after, modified_ms;
	const uint8_t *data;
	size_t n;
};

static void put_data(const void *row, struct result_out *out)
{
	const struct output *o = row;

	result_put_bin(out, o->data, o->n);
}

#define S struct output
static const struct result_key console_keys[] = {
	{"node", RESULT_INTEGER, FROM(node), .help = "the ID of the responding node, for the next request"},
	{"after", RESULT_INTEGER, FROM(after), .help = "the position for the next request"},
	{"modified_ms", RESULT_INTEGER, FROM(modified_ms), .help = "the time of the last output, since 1970"},
	{"data", RESULT_BINARY, .put = put_data, .help = "at most 32 KiB"},
	{0},
};
#undef S
const struct result console_result = {"ConsoleOutput", console_keys};

static void give(struct console *c, const struct ask *a, int fd)
{
	uint8_t *piece = xcalloc(1, PIECE_BYTES);
	ssize_t n = pread(fd, piece, PIECE_BYTES, (off_t)a->after);
	struct buf result = {0};
	struct stat st = {0};

	if (n < 0)
		n = 0;
	(void)fstat(fd, &st);
	result_encode(&console_result,
		      &(struct output){a->node, a->after + (uint64_t)n,
				       (uint64_t)st.st_mtim.tv_sec * 1000 + (uint64_t)st.st_mtim.tv_nsec / 1000000,
				       piece, (size_t)n},
		      &result);
	c->answer(a->request, 0, "", &result);
	buf_free(&result);
	free(piece);
}

/* True: answered. A file that is shorter than before was trimmed, and begins anew. */
static bool try_answer(struct console *c, struct ask *a, bool at_once)
{
	uint64_t size = 0;
	int fd = open_log(c, a->vm, &size);
	bool done = at_once;

	if (size < a->after)
		a->after = 0;
	done |= size > a->after;
	if (fd < 0 && done && !a->deadline) { /* a reader that waits follows a VM that is still starting here */
		c->answer(a->request, PROTO_E_NOT_FOUND, "this node has no console for the VM", NULL);
	} else if (done) {
		give(c, a, fd);
	}
	if (fd >= 0)
		(void)close(fd);
	return done;
}

/* ---- typing ---- */

static void closed_cb(uv_handle_t *pipe)
{
	free(pipe->data);
}

static void close_line(struct line *line)
{
	struct line **at = &line->all->lines;

	while (*at != line)
		at = &(*at)->next;
	*at = line->next;
	uv_close((uv_handle_t *)&line->pipe, closed_cb);
}

static void room_cb(uv_handle_t *pipe, size_t n, uv_buf_t *ret)
{
	static char rubbish[4096];

	(void)pipe;
	(void)n;
	*ret = uv_buf_init(rubbish, sizeof rubbish);
}

static void said_cb(uv_stream_t *pipe, ssize_t n, const uv_buf_t *buf)
{
	struct line *line = pipe->data;

	(void)buf;
	line->broken |= n < 0;
}

static void connected_cb(uv_connect_t *connecting, int status)
{
	struct line *line = connecting->data;

	if (status == UV_ECANCELED)
		return; /* its memory goes next */
	if (status < 0 || uv_read_start((uv_stream_t *)&line->pipe, room_cb, said_cb) < 0)
		line->broken = true;
}

static struct line *open_line(struct console *c, const char *uuid)
{
	char path[PATH_BYTES_MAX + 48];
	struct line *line;

	for (line = c->lines; line; line = line->next)
		if (!line->broken && strcmp(line->uuid, uuid) == 0)
			return line;
	(void)snprintf(path, sizeof path, "%s/%s.sock", c->dir, uuid);
	if (access(path, F_OK) < 0)
		(void)snprintf(path, sizeof path, "%s/%s.sock", c->old_dir, uuid);
	if (access(path, F_OK) < 0)
		return NULL;
	line = xcalloc(1, sizeof *line);
	line->all = c;
	(void)snprintf(line->uuid, sizeof line->uuid, "%s", uuid);
	CHECK(uv_pipe_init(c->loop, &line->pipe, 0) == 0);
	line->pipe.data = line->connecting.data = line;
	line->next = c->lines;
	c->lines = line;
	uv_pipe_connect(&line->connecting, &line->pipe, path, connected_cb);
	return line;
}

static void typed_cb(uv_write_t *write, int status)
{
	(void)status; /* a line that breaks is seen by its reader */
	free(write->data);
}

static int type(struct console *c, const char *uuid, const uint8_t *p, size_t n, struct err *e)
{
	struct line *line = open_line(c, uuid);
	struct typed *typed;
	uv_buf_t buf;

	if (!line)
		return err_set(e, PROTO_E_CONFLICT,
			       "the console is read-only because an older release started the VM; restart the VM");
	if (n > TYPED_MAX || uv_stream_get_write_queue_size((uv_stream_t *)&line->pipe) > TYPED_MAX)
		return err_set(e, PROTO_E_TOO_MANY, "the guest is not reading console input");
	line->used = clock_boottime();
	typed = xcalloc(1, sizeof *typed + n);
	memcpy(typed->bytes, p, n);
	typed->write.data = typed;
	buf = uv_buf_init(typed->bytes, (unsigned)n);
	if (uv_write(&typed->write, (uv_stream_t *)&line->pipe, &buf, 1, typed_cb) < 0) {
		free(typed);
		line->broken = true;
	}
	return 0;
}

void console_type(struct console *c, const char *uuid, const char *text)
{
	(void)type(c, uuid, (const uint8_t *)text, strlen(text), &(struct err){0});
}

/* ---- requests ---- */

static bool wants_log(const struct msgpack_object *params)
{
	bool log = false;

	return unpack_bool(unpack_key(params, "log"), &log) && log && !unpack_key(params, "input");
}

bool console_find_vm(struct store *store, const char *method, const char *name, const struct msgpack_object *params,
		     struct store_vm *ret)
{
	bool is_pinned = false;
	uint64_t node = 0;

	if (!store_vm(store, name, ret) || ret->is_export)
		return false;
	(void)unpack_bool(unpack_key(params, "pinned"), &is_pinned);
	if ((!ret->owner || is_pinned) && strcmp(method, "vm.console") == 0 && wants_log(params) &&
	    unpack_u64(unpack_key(params, "node"), &node) && node <= NODES_MAX)
		ret->owner = (node_id_t)node;
	return true;
}

/* Where to go on: where the last answer ended, if it came from this node. */
static uint64_t place(const struct console *c, const char *vm, uint32_t node, const struct msgpack_object *params)
{
	uint64_t after, told = 0, size = 0;
	int fd;

	(void)unpack_u64(unpack_key(params, "node"), &told);
	if (told == node && unpack_u64(unpack_key(params, "after"), &after))
		return after;
	if (wants_log(params))
		return 0;
	fd = open_log(c, vm, &size);
	if (fd < 0)
		return 0;
	after = last_lines(fd, size);
	(void)close(fd);
	return after;
}

void console_request(struct console *c, struct request *r, const struct store_vm *vm,
		     const struct msgpack_object *params)
{
	struct ask a = {.request = r, .node = vm->owner}, *kept;
	uint64_t wait_ms = 0;
	const uint8_t *typed;
	struct err e = {0};
	size_t n = 0;
	int rc = 0;

	memcpy(a.vm, vm->spec.name, sizeof a.vm);
	if (unpack_bin(unpack_key(params, "input"), &typed, &n) && n > 0)
		rc = type(c, vm->spec.uuid, typed, n, &e);
	if (rc < 0) {
		c->answer(r, rc, e.text, NULL);
		return;
	}
	(void)unpack_u64(unpack_key(params, "wait_ms"), &wait_ms);
	a.after = place(c, a.vm, a.node, params);
	if (try_answer(c, &a, wait_ms == 0))
		return;
	a.deadline = clock_boottime() + (wait_ms < WAIT_MAX_MS ? wait_ms : WAIT_MAX_MS) * USEC_PER_MS;
	kept = xcalloc(1, sizeof *kept);
	*kept = a;
	kept->next = c->asks;
	c->asks = kept;
}

/* ---- as a whole ---- */

void console_step(struct console *c)
{
	usec_t now = clock_boottime();

	for (struct ask **at = &c->asks, *a = *at; a; a = *at) {
		if (!try_answer(c, a, now >= a->deadline)) {
			at = &a->next;
			continue;
		}
		*at = a->next;
		free(a);
	}
	for (struct line *line = c->lines, *next; line; line = next) {
		next = line->next;
		if (line->broken || now > line->used + IDLE)
			close_line(line);
	}
}

struct console *console_open(uv_loop_t *loop, const char *dir, const char *guest_dir, console_answer answer)
{
	struct console *c = xcalloc(1, sizeof *c);

	c->loop = loop;
	c->answer = answer;
	(void)snprintf(c->dir, sizeof c->dir, "%.900s/console", guest_dir);
	(void)snprintf(c->old_dir, sizeof c->old_dir, "%.900s/console", dir);
	return c;
}

void console_close(struct console *c)
{
	while (c->asks) {
		struct ask *a = c->asks;

		c->asks = a->next;
		c->answer(a->request, PROTO_E_UNREACHABLE, "kedged is stopping on this node", NULL);
		free(a);
	}
	while (c->lines)
		close_line(c->lines);
}

struct console *console_free(struct console *c)
{
	free(c);
	return NULL;
}

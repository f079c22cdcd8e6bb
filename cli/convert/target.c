/* SPDX-License-Identifier: Apache-2.0
 * A thin layer over the asynchronous calls of libnbd. */
#include "cli/convert/target.h"

#include <errno.h>
#include <fcntl.h>
#include <libnbd.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>

#define STEP_MS          50
#define MERGED_BYTES     (1u << 20)
#define FLIGHT_BYTES_MAX (16u << 20)
#define FLIGHT_MAX       64
#define SAMPLES          64
#define SAMPLE_BYTES     (16u << 10)

struct sample {
	uint64_t offset;
	size_t length;
	uint8_t data[SAMPLE_BYTES];
	struct target_request *read; /* in flight */
	bool is_equal;
};

struct target {
	struct nbd_handle *nbd;
	size_t requests, bytes; /* in flight */
	int error;              /* of the first request that failed */
	struct target_request *merged;
	struct sample *samples;
	uint64_t writes; /* from which they were drawn */
};

static size_t bytes_of(const struct target_request *r)
{
	return r->kind == TARGET_WRITE ? r->length : 0;
}

static int complete_cb(void *request, int *error) /* NOLINT(readability-non-const-parameter): libnbd's type */
{
	const struct target_request *r = request;

	if (*error && !r->target->error)
		r->target->error = *error;
	if (!r->target->error && r->done)
		r->done(r->ctx, r->cookie);
	return 1;
}

static void release_cb(void *request)
{
	struct target_request *r = request;

	r->target->requests--;
	r->target->bytes -= bytes_of(r);
	free(r);
}

static int check(struct target *t, struct err *e)
{
	if (!t->error && (nbd_aio_is_dead(t->nbd) || nbd_aio_is_closed(t->nbd)))
		t->error = ENOTCONN;
	return t->error ? err_set(e, PROTO_E_INVALID, "the volume's export has failed: %s", strerror(t->error)) : 0;
}

int target_submit(struct target *t, struct target_request *r, struct err *e)
{
	const nbd_completion_callback completion = {.callback = complete_cb, .user_data = r, .free = release_cb};
	uint32_t flags = r->is_durable ? LIBNBD_CMD_FLAG_FUA : 0;
	int64_t cookie;

	r->target = t;
	t->requests++;
	t->bytes += bytes_of(r);
	if (r->kind == TARGET_WRITE)
		cookie = nbd_aio_pwrite(t->nbd, r->data, r->length, r->offset, completion, flags);
	else if (r->kind == TARGET_READ)
		cookie = nbd_aio_pread(t->nbd, r->data, r->length, r->offset, completion, 0);
	else if (r->kind == TARGET_ZERO)
		cookie = nbd_aio_zero(t->nbd, r->length, r->offset, completion, flags);
	else
		cookie = nbd_aio_flush(t->nbd, completion, 0);
	if (cookie < 0 && !t->error)
		t->error = nbd_get_errno() ? nbd_get_errno() : EIO;
	return check(t, e);
}

static bool is_full(const struct target *t)
{
	return t->requests >= FLIGHT_MAX || t->bytes >= FLIGHT_BYTES_MAX;
}

int target_step(struct target *t, int fd, struct err *e)
{
	unsigned direction = nbd_aio_get_direction(t->nbd);
	struct pollfd fds[] = {{.fd = is_full(t) ? -1 : fd, .events = POLLIN},
			       {.fd = nbd_aio_get_fd(t->nbd),
				.events = (short)((direction & LIBNBD_AIO_DIRECTION_READ ? POLLIN : 0) |
						  (direction & LIBNBD_AIO_DIRECTION_WRITE ? POLLOUT : 0))}};

	if (check(t, e) < 0)
		return PROTO_E_INVALID;
	if (poll(fds, ARRAY_LEN(fds), STEP_MS) > 0 && fds[1].revents && nbd_poll(t->nbd, 0) < 0 && !t->error)
		t->error = ENOTCONN;
	return check(t, e) < 0 ? PROTO_E_INVALID : fds[0].revents != 0;
}

bool target_is_idle(const struct target *t)
{
	return t->requests == 0;
}

static int wait_while(struct target *t, bool (*condition)(const struct target *t), watch_fn watch, struct err *e)
{
	int rc = check(t, e);

	while (rc == 0 && condition(t)) {
		rc = watch(0, e);
		if (rc == 0)
			rc = target_step(t, -1, e);
	}
	return rc;
}

static bool is_connecting(const struct target *t)
{
	return nbd_aio_is_connecting(t->nbd) > 0;
}

static bool is_busy(const struct target *t)
{
	return !target_is_idle(t);
}

int target_open(int fd, const char *volume, watch_fn watch, struct target **ret, struct err *e)
{
	struct target *t = xcalloc(1, sizeof *t);
	int rc;

	t->nbd = nbd_create();
	CHECK(t->nbd && nbd_set_export_name(t->nbd, volume) == 0);
	if (nbd_aio_connect_socket(t->nbd, fcntl(fd, F_DUPFD_CLOEXEC, 0)) < 0)
		t->error = ENOTCONN;
	rc = wait_while(t, is_connecting, watch, e);
	if (rc < 0)
		(void)target_close(t);
	else
		*ret = t;
	return rc;
}

struct target *target_close(struct target *t)
{
	if (!t)
		return NULL;
	nbd_close(t->nbd);
	free(t->merged);
	free(t->samples);
	free(t);
	return NULL;
}

/* Reservoir sampling: each write has the same chance, but the first one always stays. */
static void draw_sample(struct target *t, const struct target_request *r)
{
	uint64_t slot = t->writes < SAMPLES ? t->writes : 1 + random_u64() % t->writes;

	if (t->writes++ == 0)
		t->samples = xcalloc(SAMPLES, sizeof *t->samples);
	if (slot >= SAMPLES)
		return;
	t->samples[slot].offset = r->offset;
	t->samples[slot].length = r->length < SAMPLE_BYTES ? r->length : SAMPLE_BYTES;
	memcpy(t->samples[slot].data, r->data, t->samples[slot].length);
}

static int submit_merged(struct target *t, watch_fn watch, struct err *e)
{
	struct target_request *r = t->merged;
	int rc = wait_while(t, is_full, watch, e);

	if (rc < 0 || !r)
		return rc;
	t->merged = NULL;
	draw_sample(t, r);
	return target_submit(t, xrealloc(r, sizeof *r + r->length), e);
}

int target_write(struct target *t, uint64_t offset, const uint8_t *data, size_t n, watch_fn watch, struct err *e)
{
	const struct target_request *last = t->merged;
	int rc = 0;

	CHECK(n > 0 && n <= MERGED_BYTES);
	if (last && (last->offset + last->length != offset || last->length + n > MERGED_BYTES))
		rc = submit_merged(t, watch, e);
	if (rc < 0)
		return rc;
	if (!t->merged) {
		t->merged = xrealloc(NULL, sizeof *t->merged + MERGED_BYTES);
		*t->merged = (struct target_request){.kind = TARGET_WRITE, .offset = offset};
	}
	memcpy(t->merged->data + t->merged->length, data, n);
	t->merged->length += n;
	return 0;
}

int target_flush(struct target *t, watch_fn watch, struct err *e)
{
	struct target_request *flush;
	int rc = submit_merged(t, watch, e);

	if (rc == 0)
		rc = wait_while(t, is_busy, watch, e);
	if (rc < 0)
		return rc;
	flush = xcalloc(1, sizeof *flush);
	flush->kind = TARGET_FLUSH;
	rc = target_submit(t, flush, e);
	return rc < 0 ? rc : wait_while(t, is_busy, watch, e);
}

static void compare_cb(void *sample, uint64_t)
{
	struct sample *s = sample;

	s->is_equal = memcmp(s->read->data, s->data, s->length) == 0;
}

int target_compare(struct target *t, watch_fn watch, struct err *e)
{
	size_t n = t->writes < SAMPLES ? t->writes : SAMPLES;
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < n; i++) {
		struct sample *s = &t->samples[i];

		s->read = xcalloc(1, sizeof *s->read + s->length);
		*s->read = (struct target_request){
			.kind = TARGET_READ, .offset = s->offset, .length = s->length, .done = compare_cb, .ctx = s};
		rc = target_submit(t, s->read, e);
	}
	if (rc == 0)
		rc = wait_while(t, is_busy, watch, e);
	for (size_t i = 0; rc == 0 && i < n; i++)
		if (!t->samples[i].is_equal)
			rc = err_set(e, PROTO_E_CONFLICT, "the volume differs from what was written at offset %llu",
				     (unsigned long long)t->samples[i].offset);
	return rc;
}

/* SPDX-License-Identifier: Apache-2.0
 * Calls from the service loop into the core's modules. */
#include "agent/service/service.h"

#include <stdlib.h>
#include <uv.h>

struct call {
	void (*function)(void *api, void *arg);
	void *arg;
	uv_sem_t *done;
};

static void call_cb(void *api, const void *head, struct message_bin)
{
	const struct call *call = head;

	call->function(api, call->arg);
	uv_sem_post(call->done);
}

void core_call(const struct core *core, void (*function)(void *api, void *arg), void *arg)
{
	uv_sem_t done;
	const struct call call = {function, arg, &done};

	CHECK(uv_sem_init(&done, 0) == 0);
	bridge_post(core->bridge, BRIDGE_CORE, call_cb, &call, sizeof call, (struct message_bin){0});
	uv_sem_wait(&done);
	uv_sem_destroy(&done);
}

struct query {
	const struct core *core;
	const void *input;
	int result;
	struct err *error;
};

static void adopt_image_cb(void *, void *arg)
{
	const struct query *q = arg;

	images_adopt(q->core->images, q->input);
}

void core_adopt_image(const struct core *core, const char *digest)
{
	core_call(core, adopt_image_cb, &(struct query){core, .input = digest});
}

static void serves_volume_cb(void *, void *arg)
{
	struct query *q = arg;
	const struct store_volume *row = q->input;

	q->result = volumes_serve_one(q->core->volumes, row) && volumes_size(q->core->volumes, row) >= row->size;
}

bool core_serves_volume(const struct core *core, const struct store_volume *row)
{
	struct query q = {core, .input = row};

	core_call(core, serves_volume_cb, &q);
	return q.result;
}

/* ---- marks ---- */

struct marking {
	const struct core *core;
	marks_done done;
	void *ctx;
	struct mark_request request;
	struct mark_result result;
};

static void deliver_mark_cb(void *, const void *head, struct message_bin)
{
	const struct marking *m = head;

	m->done(m->ctx, &m->result);
}

static void marked_cb(void *ctx, const struct mark_result *result)
{
	struct marking *m = ctx;

	m->result = *result;
	bridge_post(m->core->bridge, BRIDGE_SERVICE, deliver_mark_cb, m, sizeof *m, (struct message_bin){0});
	free(m);
}

static void begin_mark_cb(void *, void *arg)
{
	struct marking *m = arg;

	marks_begin(m->core->marks, &m->request, marked_cb, m);
}

void core_begin_mark(const struct core *core, const struct mark_request *request, marks_done done, void *ctx)
{
	struct marking *m = xcalloc(1, sizeof *m);

	*m = (struct marking){core, done, ctx, .request = *request};
	core_call(core, begin_mark_cb, m);
}

static void check_mark_cb(void *, void *arg)
{
	struct query *q = arg;
	const char *why = marks_why_broken(q->core->marks, *(const uint64_t *)q->input);

	q->result = why ? err_set(q->error, q->result, "%s", why) : 0;
}

int core_check_mark(const struct core *core, uint64_t id, int code, struct err *e)
{
	struct query q = {core, &id, code, e};

	core_call(core, check_mark_cb, &q);
	return q.result;
}

struct health_query {
	const struct core *core;
	struct volumes_health *health;
};

static void take_health_cb(void *, void *arg)
{
	struct health_query *q = arg;

	*q->health = volumes_take_health(q->core->volumes);
}

void core_take_volumes_health(const struct core *core, struct volumes_health *ret)
{
	core_call(core, take_health_cb, &(struct health_query){core, ret});
}

static void set_verdict_cb(void *, void *arg)
{
	struct query *q = arg;

	volumes_set_verdict(q->core->volumes, q->input);
}

void core_set_volumes_verdict(const struct core *core, const struct volumes_verdict *verdict)
{
	core_call(core, set_verdict_cb, &(struct query){.core = core, .input = verdict});
}

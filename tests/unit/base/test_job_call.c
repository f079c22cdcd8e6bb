/* SPDX-License-Identifier: Apache-2.0
 * A job's thread waits for the loop and for responses. The test is the loop and the control API. */
#include "agent/job/call.h"

#include <errno.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <uv.h>

#include <cmocka.h>

struct job {
	pthread_t thread;
	struct job_client client;
	_Atomic bool cancel, has_ended;
	int rc;
	uint64_t result;
	struct err error;
};

static uv_loop_t loop;
static struct job_gate *gate;
static struct pending_call call;
static struct {
	unsigned count;
	reply_fn done;
	void *ctx;
} sent;

static void send_cb(const struct caller *caller, const char *, const struct buf *, reply_fn done, void *ctx)
{
	assert_true(caller->is_raw);
	sent.count++;
	sent.done = done;
	sent.ctx = ctx;
}

static void respond(int code, uint64_t result)
{
	struct buf response = {0};
	struct pack p = {.out = &response};

	pack_array(&p);
	pack_u64(&p, 1);
	pack_u64(&p, 0);
	if (code)
		proto_error_pack(&p, code, "why", NULL);
	else
		pack_nil(&p);
	pack_u64(&p, result);
	pack_end(&p);
	sent.done(sent.ctx, &(struct reply){.raw = {response.data, response.len}});
	buf_free(&response);
}

static void *job_cb(void *arg)
{
	const struct msgpack_object *result;
	struct job *j = arg;

	j->rc = job_call(&j->client, "status", NULL, &result, &j->error);
	(void)unpack_u64(result, &j->result);
	j->has_ended = true;
	return NULL;
}

static void start(struct job *j)
{
	*j = (struct job){.client = {gate, {.send = send_cb}, &call, &j->cancel}};
	assert_int_equal(pthread_create(&j->thread, NULL, job_cb, j), 0);
}

/* The loop sleeps until the thread has reached the gate. */
static void serve_arrival(void)
{
	(void)uv_run(&loop, UV_RUN_ONCE);
	job_gate_serve(gate);
}

static int finish(struct job *j)
{
	job_gate_serve(gate);
	assert_int_equal(pthread_join(j->thread, NULL), 0);
	return j->rc;
}

static int set_up(void **)
{
	assert_int_equal(uv_loop_init(&loop), 0);
	gate = job_gate_open(&loop);
	sent.count = 0;
	return 0;
}

static int tear_down(void **)
{
	if (loop.active_handles > 0)
		job_gate_close(gate);
	(void)uv_run(&loop, UV_RUN_DEFAULT);
	job_gate_free(gate);
	pending_call_forget(&call);
	return uv_loop_close(&loop);
}

static void a_request_is_sent_once_and_its_response_returned(void **)
{
	struct job j;

	start(&j);
	serve_arrival();
	job_gate_serve(gate);
	assert_int_equal(sent.count, 1);
	assert_false(j.has_ended);
	respond(0, 42);
	assert_int_equal(finish(&j), 0);
	assert_int_equal(j.result, 42);

	start(&j);
	serve_arrival();
	respond(PROTO_E_NO_LEADER, 43);
	assert_int_equal(finish(&j), PROTO_E_NO_LEADER);
	assert_string_equal(j.error.text, "why");
	assert_int_equal(j.result, 0);
}

static void the_response_to_an_abandoned_request_is_not_taken_for_the_next(void **)
{
	struct job j;

	start(&j);
	serve_arrival();
	j.cancel = true;
	assert_int_equal(finish(&j), -ECANCELED);

	start(&j);
	serve_arrival();
	assert_int_equal(sent.count, 1);
	respond(0, 1);
	job_gate_serve(gate);
	assert_int_equal(sent.count, 2);
	respond(0, 2);
	assert_int_equal(finish(&j), 0);
	assert_int_equal(j.result, 2);
}

static void closing_ends_present_and_later_calls(void **)
{
	struct job j;

	start(&j);
	serve_arrival();
	job_gate_close(gate);
	assert_int_equal(finish(&j), -ECANCELED);
	assert_int_equal(j.error.code, -ECANCELED);

	start(&j);
	assert_int_equal(finish(&j), -ECANCELED);
	assert_int_equal(sent.count, 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(a_request_is_sent_once_and_its_response_returned, set_up, tear_down),
		cmocka_unit_test_setup_teardown(the_response_to_an_abandoned_request_is_not_taken_for_the_next, set_up,
						tear_down),
		cmocka_unit_test_setup_teardown(closing_ends_present_and_later_calls, set_up, tear_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

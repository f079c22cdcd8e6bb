/* SPDX-License-Identifier: Apache-2.0
 * Jobs on a real store with virtual time: back-off, limits, retention and the feature level. */
#include "agent/job/attempt.h"
#include "store/levels.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

static struct store *store;
static usec_t wall;

static int apply(const struct message_type *type, const void *body)
{
	struct store_result result;
	struct buf entry = {0};

	command_begin(&(struct command_head){.wall = wall, .bodies = 1}, &entry);
	message_encode(type, body, &entry);
	assert_int_equal(store_apply(store, store_applied(store) + 1, entry.data, entry.len, &result), 0);
	buf_free(&entry);
	return result.code;
}

static int create(unsigned number)
{
	struct command_job_create c = {.kind = "test", .spec = {(const uint8_t *)"x", 1}};

	(void)snprintf(c.id, sizeof c.id, "%u", number);
	memcpy(c.object, c.id, sizeof c.object);
	return apply(&command_job_create_type, &c);
}

static int update(unsigned number, enum job_action action, uint32_t attempt)
{
	struct command_job_update c = {.action = action, .attempt = attempt};

	(void)snprintf(c.id, sizeof c.id, "%u", number);
	return apply(&command_job_update_type, &c);
}

static const struct job_kind *find_kind(const char *name)
{
	static const struct job_placement placement;
	static const struct job_kind stop = {.only_sends_requests = true}, backup = {.placement = &placement};

	return strcmp(name, "stack-stop") == 0 ? &stop : strcmp(name, "backup") == 0 ? &backup : nullptr;
}

static bool decide(void)
{
	static const struct job_node nodes[NODES_MAX + 1] = {[1] = {.is_available = true},
							     [2] = {.is_available = true, .runs_vms = true}};
	struct command_job_update c;
	struct store_job *jobs;
	size_t n = store_jobs(store, &jobs);
	bool decided = job_decide(jobs, n, nodes, wall, find_kind, &c);

	free(jobs);
	if (decided)
		assert_int_equal(apply(&command_job_update_type, &c), 0);
	return decided;
}

static int setup(void **state)
{
	(void)state;
	wall = JOB_RETENTION;
	assert_int_equal(store_open(":memory:", &store, NULL), 0);
	for (uint32_t level = 2; level <= FEATURE_RESOURCES; level++) {
		assert_int_equal(create(0), PROTO_E_INVALID);
		assert_int_equal(apply(&command_level_type, &(struct command_level){level}), 0);
	}
	return create(0);
}

static int teardown(void **state)
{
	(void)state;
	store = store_close(store);
	return 0;
}

static void retries_then_fails_then_expires(void **state)
{
	static const unsigned pauses[JOB_ATTEMPTS_MAX] = {2, 4, 8, 16, 32, 64, 128, 256, 300, 7 * 86400};
	struct store_job job;
	struct buf spec = {0};

	(void)state;
	for (uint32_t attempt = 1; attempt <= JOB_ATTEMPTS_MAX; attempt++) {
		assert_true(decide());
		assert_int_equal(update(0, JOB_SUCCEED, attempt - 1), PROTO_E_CONFLICT);
		assert_int_equal(update(0, JOB_RETRY, attempt), 0);
		assert_true(store_job(store, "0", &job));
		assert_int_equal(job.node, 1 + attempt % 2);
		wall += pauses[attempt - 1] * USEC_PER_SEC - 1;
		assert_false(decide());
		wall++;
	}
	assert_int_equal(job.state, JOB_FAILED);
	store_job_spec(store, "0", &spec);
	assert_int_equal(spec.len, 0);
	assert_true(decide());
	assert_false(store_job(store, "0", &job));
}

static void clock_set_back(void **state)
{
	(void)state;
	assert_true(decide());
	assert_int_equal(update(0, JOB_RETRY, 1), 0);
	wall /= 2;
	assert_true(decide());
}

static void active_jobs_are_limited(void **state)
{
	(void)state;
	for (unsigned i = 1; i <= JOBS_ACTIVE_MAX; i++)
		assert_int_equal(create(i), i < JOBS_ACTIVE_MAX ? 0 : PROTO_E_TOO_MANY);
	for (unsigned i = 0; i < 2 * JOBS_PER_NODE; i++)
		assert_true(decide());
	assert_false(decide());
	assert_int_equal(update(0, JOB_CANCEL, 0), 0);
	assert_int_equal(update(0, JOB_SUCCEED, 1), PROTO_E_CONFLICT);
	assert_true(decide());
}

static void downloads_do_not_delay_a_stack(void **)
{
	const struct command_job_create stop = {.id = "stop", .kind = "stack-stop", .object = "shop"};
	struct store_job job;

	for (unsigned i = 1; i <= 2 * JOBS_PER_NODE; i++)
		assert_int_equal(create(i), 0);
	while (decide())
		continue;
	assert_int_equal(apply(&command_job_create_type, &stop), 0);
	assert_true(decide());
	assert_true(store_job(store, "stop", &job));
	assert_int_equal(job.state, JOB_RUNNING);
	assert_false(decide());
}

static void the_leader_assigns_no_job_that_has_a_placement(void **)
{
	const struct command_job_create backup = {.id = "b", .kind = "backup", .object = "web"};

	assert_true(decide()); /* the download from setup() */
	assert_int_equal(apply(&command_job_create_type, &backup), 0);
	assert_false(decide());
}

static void history_never_displaces_active_jobs(void **state)
{
	struct store_job job;

	(void)state;
	for (unsigned i = 1; i <= JOBS_MAX; i++) {
		assert_int_equal(create(i), 0);
		assert_int_equal(update(i, JOB_CANCEL, 0), 0);
	}
	assert_true(store_job(store, "0", &job));
	assert_false(store_job(store, "1", &job));
	assert_true(store_job(store, "2", &job));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(retries_then_fails_then_expires, setup, teardown),
		cmocka_unit_test_setup_teardown(clock_set_back, setup, teardown),
		cmocka_unit_test_setup_teardown(active_jobs_are_limited, setup, teardown),
		cmocka_unit_test_setup_teardown(downloads_do_not_delay_a_stack, setup, teardown),
		cmocka_unit_test_setup_teardown(the_leader_assigns_no_job_that_has_a_placement, setup, teardown),
		cmocka_unit_test_setup_teardown(history_never_displaces_active_jobs, setup, teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

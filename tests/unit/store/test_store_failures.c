/* SPDX-License-Identifier: Apache-2.0
 * Which failures of a VM count against its node (L67). */
#include "base/features.h"
#include "store/vms/failures.h"
#include "store/levels.h"
#include "tests/unit/store/store_help.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

static struct fixture f;

static struct store_vm row(void)
{
	struct store_vm vm;

	assert_true(store_vm(f.s, "a", &vm));
	return vm;
}

static void create(uint32_t level)
{
	const struct command_vm_put vm = {.name = "a",
					  .vcpus = 1,
					  .memory_bytes = 64 << 20,
					  .run = true,
					  .machine = "m",
					  .uuid = "00000000-0000-4000-8000-000000000001"};

	f = (struct fixture){0};
	assert_int_equal(store_open(":memory:", &f.s, NULL), 0);
	for (struct command_level l = {2}; l.level <= level; l.level++)
		assert_int_equal(apply(&f, &command_level_type, &l), 0);
	for (struct command_node_add a = {.node = 1}; a.node <= 2; a.node++) {
		(void)snprintf(a.name, sizeof a.name, "n%u", a.node);
		(void)snprintf(a.address, sizeof a.address, "127.0.0.%u:1", a.node);
		assert_int_equal(apply(&f, &command_node_add_type, &a), 0);
	}
	assert_int_equal(apply(&f, &command_vm_put_type, &vm), 0);
}

static void move_to(uint32_t node)
{
	const struct command_move move = {.vm = "a", .to = node, .gen = row().gen, .confirmed = true};

	assert_int_equal(apply(&f, &command_move_type, &move), 0);
}

/* The VM fails repeatedly on node 1, and then runs on node 2. */
static bool blames_at(uint32_t level, enum failure_code code, const char *reason)
{
	struct command_vm_failed failed = {.vm = "a", .is_repeated = true, .code = code};
	char cause[FAILURE_CAUSE_BYTES];
	bool is_blamed;

	create(level);
	move_to(1);
	(void)snprintf(failed.reason, sizeof failed.reason, "%s", reason);
	assert_int_equal(apply(&f, &command_vm_failed_type, &failed), 0);
	assert_int_equal(row().failures.repeatedly, 1);
	move_to(2);
	assert_int_equal(apply(&f, &command_vm_runs_type, &(struct command_vm_runs){.vm = "a", .gen = row().gen}), 0);
	is_blamed = store_failure_cause(f.s, 1, cause);
	assert_int_equal(row().failures.repeatedly, is_blamed); /* otherwise the leader would repeat the command */
	f.s = store_close(f.s);
	return is_blamed;
}

/* An entry without a code can also follow the new level. */
static bool blames_the_node(const char *reason)
{
	bool is_blamed = blames_at(FEATURE_FAILURES, FAILURE_UNCODED, reason);

	assert_int_equal(blames_at(FEATURE_FAILURE_CODES, FAILURE_UNCODED, reason), is_blamed);
	return is_blamed;
}

static void crashes_count(void **)
{
	assert_true(blames_the_node("QEMU exited"));
	assert_true(blames_the_node("QEMU exited immediately"));
	assert_true(blames_the_node("guest watchdog expired (generation 2)"));
}

static void failures_of_the_workload_do_not(void **)
{
	assert_false(blames_the_node("the program exited with status 2"));
	assert_false(blames_the_node("QEMU exited after the guest powered off"));
	assert_false(blames_the_node("health check failed: connection refused (generation 2)"));
}

static void a_code_decides_instead_of_the_text(void **)
{
	assert_true(blames_at(FEATURE_FAILURE_CODES, FAILURE_OTHER, "cannot find the program qemu-system-x86_64"));
	for (enum failure_code code = FAILURE_POWERED_OFF; code <= FAILURE_PROGRAM; code++)
		assert_false(blames_at(FEATURE_FAILURE_CODES, code, "any other words"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(crashes_count),
		cmocka_unit_test(failures_of_the_workload_do_not),
		cmocka_unit_test(a_code_decides_instead_of_the_text),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

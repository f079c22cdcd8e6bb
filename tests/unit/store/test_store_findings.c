/* SPDX-License-Identifier: Apache-2.0
 * The findings of a volume outlive its primary, and protect its replicas (V42). */
#include "store/internal.h"
#include "store/levels.h"
#include "tests/unit/store/store_help.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#define ID "000102030405060708090a0b0c0d0e0f"

static int report(struct fixture *f, uint32_t epoch, struct engine_findings findings)
{
	const struct command_volume_findings c = {.id = ID, .epoch = epoch, .findings = findings};

	return apply(f, &command_volume_findings_type, &c);
}

static void no_replica_is_removed_until_a_scrub_decides(void **)
{
	const struct command_node_add nodes[] = {{.node = 1, .name = "n1", .address = "127.0.0.1:1"},
						 {.node = 2, .name = "n2", .address = "127.0.0.2:1"}};
	const struct command_volume_create c = {.id = ID, .name = "disk", .size = 4096, .replicas = 2, .nodes = {1, 2}};
	const struct body all[] = {{&command_node_add_type, &nodes[0]},
				   {&command_node_add_type, &nodes[1]},
				   {&command_volume_create_type, &c}};
	const struct engine_findings undecided = {.damage.undecided = 1}, decided = {.is_complete = true};
	const struct command_volume_member leave = {.id = ID, .node = 2};
	const struct command_node_remove removal = {.name = "n2"};
	struct fixture f = {0};

	assert_int_equal(store_open(":memory:", &f.s, NULL), 0);
	assert_int_equal(apply_all(&f, all, ARRAY_LEN(all)), 0);
	for (struct command_level l = {2}; l.level <= FEATURE_DISK_HEALTH; l.level++) {
		assert_int_equal(report(&f, 1, undecided), PROTO_E_CONFLICT);
		assert_int_equal(apply(&f, &command_level_type, &l), 0);
	}
	assert_int_equal(report(&f, 1, undecided), 0);
	assert_int_equal(report(&f, 1, (struct engine_findings){0}), 0); /* after a restart */
	assert_int_equal(report(&f, 0, decided), PROTO_E_CONFLICT);      /* from a former primary */
	assert_int_equal(apply(&f, &command_volume_member_type, &leave), PROTO_E_CONFLICT);
	assert_int_equal(apply(&f, &command_node_remove_type, &removal), PROTO_E_CONFLICT);
	assert_int_equal(report(&f, 1, decided), 0);
	assert_int_equal(apply(&f, &command_volume_member_type, &leave), 0);
	assert_int_equal(apply(&f, &command_node_remove_type, &removal), 0);
	f.s = store_close(f.s);
}

static void repairs_are_counted_once(void **)
{
	struct store_findings f = {0};

	assert_true(store_findings_merge(&f, &(struct engine_findings){.counter = 7, .repaired = 2}));
	assert_false(store_findings_merge(&f, &(struct engine_findings){.counter = 7, .repaired = 2}));
	assert_true(store_findings_merge(&f, &(struct engine_findings){.counter = 7, .repaired = 3}));
	assert_true(store_findings_merge(&f, &(struct engine_findings){.counter = 8, .repaired = 1}));
	assert_int_equal(f.repaired, 4);
}

/* The numbers are defined in many headers. */
static void no_two_commands_share_a_number(void **)
{
	for (size_t i = 0; store_command_type(i); i++)
		for (size_t k = 0; k < i; k++)
			assert_int_not_equal(store_command_type(i)->id, store_command_type(k)->id);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(no_replica_is_removed_until_a_scrub_decides),
		cmocka_unit_test(repairs_are_counted_once),
		cmocka_unit_test(no_two_commands_share_a_number),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

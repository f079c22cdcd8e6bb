/* SPDX-License-Identifier: Apache-2.0
 * Which copies the store lets go on (V35): never an older one, and never at the cost of files that are no copy. */
#include "tests/unit/store/store_help.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#define ID "000102030405060708090a0b0c0d0e0f"

enum { REMOVE, ADD };

static struct fixture f;

static uint32_t state_of(uint32_t node)
{
	struct store_volume v;

	assert_true(store_volume_by_id(f.s, ID, &v));
	return store_volume_on(&v, node)->seal.state;
}

static int seal(uint32_t node, uint64_t was, uint64_t name, enum engine_seal state)
{
	const struct command_volume_seal c = {.id = ID, .node = node, .was = was, .seal = name, .state = state};

	return apply(&f, &command_volume_seal_type, &c);
}

static int copied(uint32_t node, uint32_t epoch)
{
	const struct command_volume_seal c = {
		.id = ID, .node = node, .was = node, .seal = node, .state = ENGINE_SEAL_COPIED, .copy_epoch = epoch};

	return apply(&f, &command_volume_seal_type, &c);
}

static void change_second(uint32_t kind, uint32_t epoch)
{
	const struct command_volume_change c = {
		.id = ID, .from = 1, .kind = kind, .epoch = epoch, .node = 2, .incarnation = 22};

	assert_int_equal(apply(&f, &command_volume_change_type, &c), 0);
}

/* Epoch 2: nodes 1 and 2 are in sync, and each seal has its node's number as its name. */
static int set_up(void **)
{
	const struct command_node_add nodes[] = {{.node = 1, .name = "n1", .address = "127.0.0.1:1"},
						 {.node = 2, .name = "n2", .address = "127.0.0.2:1"}};
	const struct command_volume_create c = {.id = ID, .name = "disk", .size = 4096, .replicas = 2, .nodes = {1, 2}};
	const struct command_volume_report r = {.id = ID, .node = 2, .incarnation = 22};
	const struct body all[] = {{&command_node_add_type, &nodes[0]},
				   {&command_node_add_type, &nodes[1]},
				   {&command_volume_create_type, &c},
				   {&command_volume_report_type, &r}};

	f = (struct fixture){0};
	assert_int_equal(store_open(":memory:", &f.s, NULL), 0);
	assert_int_equal(apply_all(&f, all, ARRAY_LEN(all)), 0);
	change_second(ADD, 1);
	for (struct command_level l = {2}; l.level <= COMMAND_SEAL_LEVEL; l.level++) {
		assert_int_equal(seal(1, 0, 1, ENGINE_SEAL_WHOLE), PROTO_E_CONFLICT);
		assert_int_equal(apply(&f, &command_level_type, &l), 0);
	}
	for (uint32_t node = 1; node <= 2; node++)
		assert_int_equal(seal(node, 0, node, ENGINE_SEAL_WHOLE), 0);
	return 0;
}

static int tear_down(void **)
{
	f.s = store_close(f.s);
	return 0;
}

static void copies_go_on_when_all_in_sync_are_copies(void **)
{
	assert_int_equal(copied(1, 2), 0);
	assert_int_equal(state_of(1), ENGINE_SEAL_COPIED);
	assert_int_equal(seal(1, 1, 1, ENGINE_SEAL_ACCEPTED), PROTO_E_CONFLICT);
	assert_int_equal(copied(2, 2), 0);
	assert_int_equal(state_of(1), ENGINE_SEAL_ACCEPTED);
	assert_int_equal(state_of(2), ENGINE_SEAL_ACCEPTED);
}

static void an_older_copy_does_not_go_on_beside_a_newer_one(void **)
{
	assert_int_equal(copied(1, 1), 0);
	assert_int_equal(copied(2, 2), 0);
	assert_int_equal(state_of(1), ENGINE_SEAL_COPIED);
	assert_int_equal(state_of(2), ENGINE_SEAL_ACCEPTED);
}

static void a_later_opening_voids_a_copy(void **)
{
	assert_int_equal(seal(1, 1, 9, ENGINE_SEAL_WHOLE), 0);
	assert_int_equal(seal(1, 0, 1, ENGINE_SEAL_WHOLE), PROTO_E_CONFLICT); /* the first one, late */
	assert_int_equal(seal(1, 9, 1, ENGINE_SEAL_COPIED), PROTO_E_CONFLICT);
	assert_int_equal(copied(1, 2), PROTO_E_CONFLICT);
}

static void a_broken_seal_stays_broken(void **)
{
	assert_int_equal(seal(1, 1, 1, ENGINE_SEAL_BROKEN), 0);
	assert_int_equal(seal(1, 1, 1, ENGINE_SEAL_WHOLE), PROTO_E_CONFLICT);
	assert_int_equal(copied(1, 2), PROTO_E_CONFLICT);
}

static void a_replica_that_was_stale_before_is_not_waited_for(void **)
{
	change_second(REMOVE, 2);
	assert_int_equal(copied(1, 3), 0);
	assert_int_equal(state_of(1), ENGINE_SEAL_ACCEPTED);
}

/* Node 2 was chosen, and lost power before it led. */
static void a_takeover_does_not_hide_the_original(void **)
{
	const struct command_volume_takeover c = {.id = ID, .epoch = 2, .node = 2};

	assert_int_equal(apply(&f, &command_volume_takeover_type, &c), 0);
	assert_int_equal(copied(2, 2), 0);
	assert_int_equal(state_of(2), ENGINE_SEAL_COPIED);
	assert_int_equal(copied(1, 2), 0);
	assert_int_equal(state_of(2), ENGINE_SEAL_ACCEPTED);
	assert_int_equal(state_of(1), ENGINE_SEAL_COPIED); /* it is not in sync */
}

#define T(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		T(copies_go_on_when_all_in_sync_are_copies),
		T(an_older_copy_does_not_go_on_beside_a_newer_one),
		T(a_later_opening_voids_a_copy),
		T(a_broken_seal_stays_broken),
		T(a_replica_that_was_stale_before_is_not_waited_for),
		T(a_takeover_does_not_hide_the_original),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

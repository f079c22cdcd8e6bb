/* SPDX-License-Identifier: Apache-2.0
 * What the replicas of a replaced node become when their disk is imported (V71, V72). */
#include "store/volumes/absent.h"
#include "store/levels.h"
#include "tests/unit/store/store_help.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#define ID "000102030405060708090a0b0c0d0e0f"

enum { REMOVE, ADD };
enum { INCARNATION = 10, SPARE = 3 };

static struct fixture f;

static struct store_volume row(void)
{
	struct store_volume v;

	assert_true(store_volume_by_id(f.s, ID, &v));
	return v;
}

/* A letter for each of nodes 1 to 5: Primary, in Sync, Kept, Out of sync, or being set Aside. */
static const char *states(void)
{
	static char text[6];
	const struct store_volume v = row();

	memset(text, '-', sizeof text - 1);
	for (const struct store_replica *m = v.members; m < v.members + v.n_members; m++)
		text[m->node - 1] = "OSPKA"[m->in_sync + (m->node == v.primary) + 3 * store_replica_is_kept(m) +
					    4 * (m->leaving && m->reported == STORE_SET_ASIDE)];
	return text;
}

static struct command_node_add machine(uint32_t number, uint32_t name)
{
	struct command_node_add c = {.node = number};

	(void)snprintf(c.name, sizeof c.name, "n%u", name);
	(void)snprintf(c.address, sizeof c.address, "127.0.0.%u:1", number);
	return c;
}

static int replace(uint32_t old, uint32_t new)
{
	return apply(&f, &command_node_replace_type, &(struct command_node_replace){machine(new, old)});
}

/* The disk that was in node @disk at first. */
static int import(uint32_t disk, uint32_t node, uint32_t promised)
{
	struct command_volume_import c = {.id = ID, .node = node, .promised_epoch = promised};

	(void)snprintf(c.replica, sizeof c.replica, "%032u", disk);
	return apply(&f, &command_volume_import_type, &c);
}

static void report(uint32_t node, uint64_t incarnation)
{
	struct command_volume_report c = {.id = ID, .node = node, .incarnation = incarnation};

	(void)snprintf(c.replica, sizeof c.replica, "%032u", node);
	assert_int_equal(apply(&f, &command_volume_report_type, &c), 0);
}

static void change_second(uint32_t kind)
{
	const struct command_volume_change c = {
		.id = ID, .from = 1, .kind = kind, .epoch = row().epoch, .node = 2, .incarnation = INCARNATION};

	assert_int_equal(apply(&f, &command_volume_change_type, &c), 0);
}

static void take_over(uint32_t kind, uint32_t node)
{
	const struct command_volume_takeover c = {.id = ID, .kind = kind, .epoch = row().epoch, .node = node};

	assert_int_equal(apply(&f, &command_volume_takeover_type, &c), 0);
}

/* "PS---", in epoch 2. */
static void create(uint32_t level)
{
	const struct command_volume_create c = {.id = ID, .name = "d", .size = 4096, .replicas = 2, .nodes = {1, 2}};

	f = (struct fixture){.s = store_close(f.s)};
	assert_int_equal(store_open(":memory:", &f.s, NULL), 0);
	for (struct command_level l = {2}; l.level <= level; l.level++)
		assert_int_equal(apply(&f, &command_level_type, &l), 0);
	for (uint32_t node = 1; node <= SPARE; node++)
		assert_int_equal(apply(&f, &command_node_add_type, (struct command_node_add[]){machine(node, node)}),
				 0);
	assert_int_equal(apply(&f, &command_volume_create_type, &c), 0);
	report(1, INCARNATION);
	report(2, INCARNATION);
	change_second(ADD);
}

static int set_up(void **)
{
	create(FEATURE_POOL_IMPORT);
	return 0;
}

static int tear_down(void **)
{
	f.s = store_close(f.s);
	return 0;
}

static void only_the_last_replica_continues(void **)
{
	assert_int_equal(replace(2, 4), 0);
	assert_int_equal(apply(&f, &command_node_remove_type, &(struct command_node_remove){"n1"}), PROTO_E_CONFLICT);
	assert_int_equal(replace(1, 5), 0);
	assert_int_equal(import(2, 4, 2), 0);
	assert_string_equal(states(), "---O-");
	assert_int_equal(import(1, 5, 2), 0);
	assert_string_equal(states(), "---OP");
}

static void an_old_image_of_the_last_replica_is_kept(void **)
{
	change_second(REMOVE);
	assert_int_equal(replace(1, 4), 0);
	take_over(VOLUME_FORCE, 2);
	assert_int_equal(replace(2, 5), 0);
	assert_int_equal(import(2, 5, 2), 0);
	assert_int_equal(states()[4], 'K');
}

static void a_force_ends_the_wait(void **)
{
	change_second(REMOVE);
	assert_int_equal(replace(1, 4), 0);
	take_over(VOLUME_FORCE, 2);
	assert_int_equal(replace(2, 5), 0);
	assert_int_equal(import(1, 4, 2), 0);
	assert_int_equal(import(2, 5, row().primary_since), 0);
	assert_string_equal(states(), "---KP");
}

static void a_cold_start_keeps_an_absent_replica(void **)
{
	assert_int_equal(replace(2, 4), 0);
	report(1, INCARNATION + 1);
	take_over(VOLUME_COLD, 1);
	assert_int_equal(import(2, 4, 2), 0);
	assert_string_equal(states(), "P--K-");
}

static void the_kept_mark_outlives_its_node(void **)
{
	change_second(REMOVE);
	report(2, STORE_KEPT);
	assert_int_equal(replace(2, 4), 0);
	assert_int_equal(import(2, 4, 2), 0);
	assert_string_equal(states(), "P--K-");
}

static void unknown_and_later_files_are_kept(void **)
{
	assert_int_equal(replace(2, 4), 0);
	assert_int_equal(import(9, SPARE, 1), 0);
	assert_int_equal(import(2, 4, UINT32_MAX), PROTO_E_INVALID);
	assert_int_equal(import(2, 4, 50), 0);
	assert_string_equal(states(), "P-KK-");
	assert_int_equal(row().epoch, 51);
	assert_int_equal(import(8, SPARE, 1), PROTO_E_CONFLICT);
}

static void a_disk_moves_between_members(void **)
{
	assert_int_equal(import(1, 2, 2), PROTO_E_CONFLICT);
	assert_int_equal(import(1, SPARE, 2), PROTO_E_CONFLICT);
	change_second(REMOVE);
	assert_int_equal(import(1, SPARE, 2), 0);
	assert_string_equal(states(), "AOP--");
}

static void previous_level_is_unchanged(void **)
{
	create(FEATURE_POOL_IMPORT - 1);
	assert_int_equal(replace(2, 4), 0);
	assert_false(store_replica_is_absent(f.s, ID, "00000000000000000000000000000002"));
	assert_int_equal(import(2, 4, 2), PROTO_E_INVALID);
	assert_int_equal(replace(1, 5), PROTO_E_CONFLICT);
}

#define T(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		T(only_the_last_replica_continues), T(an_old_image_of_the_last_replica_is_kept),
		T(a_force_ends_the_wait),           T(a_cold_start_keeps_an_absent_replica),
		T(the_kept_mark_outlives_its_node), T(unknown_and_later_files_are_kept),
		T(a_disk_moves_between_members),    T(previous_level_is_unchanged),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

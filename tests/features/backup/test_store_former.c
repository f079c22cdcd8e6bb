/* SPDX-License-Identifier: Apache-2.0
 * What the store keeps for an absent node: its former copy of the snapshots, and the deleted volumes to erase. */
#include "store/backups/former_copies.h"
#include "store/levels.h"
#include "tests/unit/store/store_help.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#define FIRST  "000102030405060708090a0b0c0d0e0f"
#define SECOND "000102030405060708090a0b0c0d0e10"
#define UUID   "11111111-1111-4111-8111-111111111111"
#define KEY    .key = {.target = BUILTIN_TARGET, .uuid = UUID}

#define APPLY(name, ...) apply(&f, &command_##name##_type, &(struct command_##name){__VA_ARGS__})
#define ACCEPT(...)      assert_int_equal(APPLY(__VA_ARGS__), 0)
#define REFUSE(...)      assert_int_not_equal(APPLY(__VA_ARGS__), 0)
#define OWNER            .uuid = UUID, .gen = row().gen

static struct fixture f;
static const struct snapshot_copy on_n1 = {1, 5}, on_n2 = {2, 5};

static struct store_repository row(void)
{
	struct repository_key key = repository_key(BUILTIN_TARGET, UUID);
	struct store_repository ret;

	(void)store_repository(f.s, &key, &ret);
	return ret;
}

static void claim(void)
{
	ACCEPT(backup_claim, KEY, .vm = "web", .node = 1, .gen = f.index + 1, .version = row().version);
}

static void commit_points(uint32_t points)
{
	ACCEPT(backup_commit, KEY, .gen = row().gen, .revision = row().revision, .points = points, .base = "base");
}

static bool is_obsolete(const struct snapshot_copy *copy)
{
	return store_snapshot_copy_is_obsolete(f.s, UUID, copy);
}

/* One point on both nodes, one level too early. */
static int set_up(void **)
{
	f = (struct fixture){0};
	assert_int_equal(store_open(":memory:", &f.s, NULL), 0);
	ACCEPT(genesis, .cluster = "c", .name = "test");
	ACCEPT(node_add, .node = 1, .name = "n1", .address = "127.0.0.1:7443", .role = "node");
	ACCEPT(node_add, .node = 2, .name = "n2", .address = "127.0.0.2:7443", .role = "node");
	for (uint32_t level = 2; level < FEATURE_ABSENT_COPIES; level++)
		ACCEPT(level, .level = level);
	claim();
	ACCEPT(snapshot_copies, OWNER, .action = SNAPSHOT_SET, .copies = {on_n1, on_n2});
	commit_points(1);
	return 0;
}

static int tear_down(void **)
{
	(void)store_close(f.s);
	return 0;
}

static void go_on_without_n2(void)
{
	REFUSE(snapshot_copies, OWNER, .action = SNAPSHOT_SET_AND_KEEP, .copies = {on_n1});
	ACCEPT(level, .level = FEATURE_ABSENT_COPIES);
	ACCEPT(snapshot_copies, OWNER, .action = SNAPSHOT_SET_AND_KEEP, .copies = {on_n1});
	commit_points(2);
	claim();
}

static void a_former_copy_stays_until_the_owner_discards_it(void **)
{
	go_on_without_n2();
	assert_false(is_obsolete(&on_n2));
	ACCEPT(snapshot_copies, OWNER, .action = SNAPSHOT_SET, .copies = {on_n1, {2, 9}});
	assert_false(is_obsolete(&on_n2));
	REFUSE(snapshot_copies, .uuid = UUID, .gen = row().gen - 1, .action = SNAPSHOT_DISCARD, .copies = {on_n2});
	ACCEPT(snapshot_copies, OWNER, .action = SNAPSHOT_DISCARD, .copies = {on_n2});
	assert_true(is_obsolete(&on_n2));
	REFUSE(snapshot_copies, OWNER, .action = SNAPSHOT_ADOPT, .copies = {on_n2});
}

static void an_adoption_deposes_the_owner_and_can_be_undone(void **)
{
	struct snapshot_copy listed[SNAPSHOT_COPIES_MAX];
	struct store_repository before;

	go_on_without_n2();
	before = row();
	ACCEPT(snapshot_copies, OWNER, .action = SNAPSHOT_ADOPT, .copies = {on_n2});
	assert_int_equal(row().points, 1);
	assert_string_equal(row().base, "");
	assert_int_equal(store_snapshot_copies(f.s, UUID, listed), 1);
	assert_int_equal(listed[0].number, 2);
	REFUSE(backup_commit, KEY, .gen = before.gen, .revision = row().revision, .points = 3);
	assert_false(is_obsolete(&on_n1));
	ACCEPT(snapshot_copies, OWNER, .action = SNAPSHOT_ADOPT, .copies = {on_n1});
	assert_int_equal(row().points, 2);
}

static void removing_the_last_holder_adopts_the_former_copy(void **)
{
	struct former_copy former[FORMER_COPIES_MAX];

	go_on_without_n2();
	ACCEPT(node_remove, .name = "n1");
	assert_int_equal(row().points, 1);
	assert_false(is_obsolete(&on_n2));
	assert_int_equal(store_former_copies(f.s, UUID, former), 0);
}

static void deleting_all_snapshots_includes_the_former_copy(void **)
{
	go_on_without_n2();
	ACCEPT(snapshot_copies, OWNER, .action = SNAPSHOT_DROP);
	assert_true(is_obsolete(&on_n2));
}

static void a_deleted_volume_frees_its_name(void **)
{
	struct store_resource resource;
	struct store_volume v;

	ACCEPT(volume_create, .id = FIRST, .name = "data", .size = 4096, .replicas = 1, .nodes = {2});
	ACCEPT(volume_delete, .name = "data");
	assert_true(store_volume(f.s, "data", &v));
	ACCEPT(level, .level = FEATURE_FREED_NAMES);
	ACCEPT(volume_delete, .name = "data");
	assert_false(store_volume(f.s, "data", &v) || store_resource(f.s, "volume", "data", &resource));

	ACCEPT(volume_create, .id = SECOND, .name = "data", .size = 4096, .replicas = 1, .nodes = {2});
	ACCEPT(volume_delete, .name = "data"); /* the IDs begin alike */
	ACCEPT(volume_create, .id = "ff0102030405060708090a0b0c0d0e0f", .name = "data", .size = 4096, .replicas = 1,
	       .nodes = {1});
	assert_true(store_volume_by_id(f.s, FIRST, &v) && v.deleting);
	assert_string_equal(v.name, "data.deleted-00010203");
	ACCEPT(volume_erased, .id = FIRST, .node = 2);
	ACCEPT(volume_erased, .id = SECOND, .node = 2);
	assert_false(store_volume_by_id(f.s, FIRST, &v) || store_volume_by_id(f.s, SECOND, &v));
	assert_true(store_volume(f.s, "data", &v) && store_resource(f.s, "volume", "data", &resource));
}

#define T(test) cmocka_unit_test_setup_teardown(test, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		T(a_former_copy_stays_until_the_owner_discards_it),
		T(an_adoption_deposes_the_owner_and_can_be_undone),
		T(removing_the_last_holder_adopts_the_former_copy),
		T(deleting_all_snapshots_includes_the_former_copy),
		T(a_deleted_volume_frees_its_name),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

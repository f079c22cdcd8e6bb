/* SPDX-License-Identifier: Apache-2.0
 * The records of deleted VMs wait for their level, stay within their limits, and release what they hold. */
#include "store/vms/deleted.h"
#include "store/internal.h"
#include "store/levels.h"
#include "tests/unit/store/store_help.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#define UUID   "00000000-0000-4000-8000-000000000001"
#define VOLUME "0123456789abcdef0123456789abcdef"

#define APPLY(name, ...) assert_int_equal(apply(&f, &command_##name##_type, &(struct command_##name){__VA_ARGS__}), 0)

static struct fixture f;
static struct deleted_vm vm;

static int set_up(void **)
{
	f = (struct fixture){0};
	assert_int_equal(store_open(":memory:", &f.s, NULL), 0);
	APPLY(node_add, .node = 1, .name = "n1", .address = "a", .role = "node");
	while (store_level(f.s) < FEATURE_UNDELETE - 1)
		APPLY(level, store_level(f.s) + 1);
	APPLY(vm_put, .name = "till", .uuid = UUID, .kernel = "/k");
	APPLY(volume_create, .id = VOLUME, .name = "till.root", .size = 1 << 20, .replicas = 1, .nodes = {1});
	APPLY(disk, .volume = "till.root", .vm = "till");
	APPLY(image_held, .digest = VOLUME VOLUME, .node = 1, .held = true);
	APPLY(vm_files, .vm = "till", .kernel = VOLUME VOLUME);
	return 0;
}

static int tear_down(void **)
{
	f.s = store_close(f.s);
	return 0;
}

static void earlier_levels_record_nothing(void **)
{
	APPLY(vm_delete, "till");
	assert_false(store_deleted_vm(f.s, UUID, &vm));
}

static void the_record_and_the_kernel_last_as_long_as_the_disk(void **)
{
	struct store_file file;

	APPLY(level, FEATURE_UNDELETE);
	APPLY(vm_delete, "till");
	assert_true(store_deleted_vm(f.s, UUID, &vm));
	assert_int_equal(store_deleted_check(f.s, &vm, NULL), 0);
	assert_int_equal(store_files(f.s, &file, 1), 1);
	APPLY(volume_delete, "till.root");
	APPLY(volume_erased, VOLUME, 1);
	assert_false(store_deleted_vm(f.s, UUID, &vm));
	assert_int_equal(store_files(f.s, &file, 1), 0);
}

static void only_snapshots_keep_an_erasure_without_disks(void **state)
{
	for (uint32_t snapshots = ERASES_NO_SNAPSHOTS; snapshots <= ERASES_ALL_SNAPSHOTS; snapshots++) {
		(void)set_up(state);
		APPLY(level, FEATURE_UNDELETE);
		APPLY(vm_delete, "till");
		APPLY(vm_erasure, .uuid = UUID, .volumes = VOLUME, .snapshots = snapshots, .delay = 10);
		APPLY(volume_delete, "till.root");
		APPLY(volume_erased, VOLUME, 1);
		assert_int_equal(store_deleted_vm(f.s, UUID, &vm), snapshots != ERASES_NO_SNAPSHOTS);
		(void)tear_down(state);
	}
}

static void a_standby_does_not_return(void **)
{
	APPLY(level, FEATURE_UNDELETE);
	assert_int_equal(
		sql_run(&f.s->q, "INSERT INTO site_vms(vm, role) VALUES('till', ?)", "u", (uint64_t)SITE_STANDBY), 0);
	APPLY(vm_delete, "till");
	assert_true(store_deleted_vm(f.s, UUID, &vm));
	assert_int_equal(store_deleted_check(f.s, &vm, NULL), PROTO_E_CONFLICT);
}

static void an_erasure_waits_for_its_time_and_for_the_guest(void **)
{
	struct store_vm row;

	APPLY(level, FEATURE_UNDELETE);
	assert_true(store_vm(f.s, "till", &row));
	APPLY(move, .vm = "till", .to = 1, .gen = row.gen);
	APPLY(vm_delete, "till");
	APPLY(vm_erasure, .uuid = UUID, .volumes = VOLUME, .delay = 10);
	vm = (struct deleted_vm){0};
	assert_false(store_deleted_next_due(f.s, WALL + 10, &vm));
	APPLY(move, .vm = "till", .gen = row.gen + 1);
	assert_false(store_deleted_next_due(f.s, WALL + 9, &vm));
	assert_true(store_deleted_next_due(f.s, WALL + 10, &vm) && vm.disks[0].is_to_be_erased);
	APPLY(export, "till.root", 1);
	assert_true(store_deleted_vm(f.s, UUID, &vm) && !vm.disks[0].is_to_be_erased);
}

static void vms_without_disks_give_way(void **)
{
	struct command_vm_put put = {.name = "other"};
	size_t n = 0;

	APPLY(level, FEATURE_UNDELETE);
	APPLY(vm_delete, "till");
	for (unsigned i = 0; i < DELETED_VMS_MAX + 2; i++) {
		(void)snprintf(put.uuid, sizeof put.uuid, "%036u", i);
		assert_int_equal(apply(&f, &command_vm_put_type, &put), 0);
		APPLY(vm_delete, "other");
	}
	for (vm = (struct deleted_vm){0}; store_deleted_next(f.s, NULL, &vm);)
		n++;
	assert_int_equal(n, DELETED_VMS_MAX);
	assert_true(store_deleted_vm(f.s, UUID, &vm) && store_deleted_vm(f.s, put.uuid, &vm));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(earlier_levels_record_nothing, set_up, tear_down),
		cmocka_unit_test_setup_teardown(the_record_and_the_kernel_last_as_long_as_the_disk, set_up, tear_down),
		cmocka_unit_test(only_snapshots_keep_an_erasure_without_disks),
		cmocka_unit_test_setup_teardown(a_standby_does_not_return, set_up, tear_down),
		cmocka_unit_test_setup_teardown(an_erasure_waits_for_its_time_and_for_the_guest, set_up, tear_down),
		cmocka_unit_test_setup_teardown(vms_without_disks_give_way, set_up, tear_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

/* SPDX-License-Identifier: Apache-2.0
 * What a node reads of the store after a change: as much beside a thousand VMs as beside ten. */
#include "agent/node/node_internal.h"
#include "store/database/sql.h"
#include "tests/unit/store/store_help.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#define FEW  10
#define MANY 1000

static struct fixture f;
static struct guard_page page;
static struct node *n;
static uint64_t rows;

bool __real_sql_row(struct sql *q, sqlite3_stmt *stmt);
bool __wrap_sql_row(struct sql *q, sqlite3_stmt *stmt);
void __wrap_consensus_view(struct consensus *c, struct consensus_view *ret);

bool __wrap_sql_row(struct sql *q, sqlite3_stmt *stmt)
{
	rows++;
	return __real_sql_row(q, stmt);
}

/* It follows nobody yet: that is enough to read. */
void __wrap_consensus_view(struct consensus *, struct consensus_view *ret)
{
	*ret = (struct consensus_view){.term = 1, .applied = f.index};
}

static usec_t now_cb(void *)
{
	return USEC_PER_SEC;
}

static void kick_cb(void *)
{
}

static bool up_cb(void *, node_id_t)
{
	return false;
}

static uint64_t rows_of_a_turn(void)
{
	rows = 0;
	node_step(n);
	return rows;
}

/* With a disk each. */
static void add_vms(unsigned from, unsigned to)
{
	for (unsigned i = from; i < to; i++) {
		struct command_volume_create volume = {.size = 1 << 20, .replicas = 1, .nodes = {1}};
		struct command_vm_put vm = {.vcpus = 1, .memory_bytes = 64 << 20, .machine = "m"};
		struct command_disk disk = {.disk = 1};

		(void)snprintf(vm.name, sizeof vm.name, "vm%04u", i);
		(void)snprintf(vm.uuid, sizeof vm.uuid, "00000000-0000-4000-8000-%012u", i);
		(void)snprintf(volume.name, sizeof volume.name, "vm%04u.root", i);
		(void)snprintf(volume.id, sizeof volume.id, "%032u", i);
		memcpy(disk.volume, volume.name, sizeof disk.volume);
		memcpy(disk.vm, vm.name, sizeof disk.vm);
		assert_int_equal(apply(&f, &command_vm_put_type, &vm), 0);
		assert_int_equal(apply(&f, &command_volume_create_type, &volume), 0);
		assert_int_equal(apply(&f, &command_disk_type, &disk), 0);
	}
}

static uint64_t rows_of_changes(void)
{
	struct command_vm_want want = {.name = "vm0003", .run = true};
	struct command_volume_set set = {.name = "vm0003.root", .replicas = 2};
	uint64_t ret;

	(void)rows_of_a_turn();
	assert_int_equal(rows_of_a_turn(), 0);
	assert_int_equal(apply(&f, &command_vm_want_type, &want), 0);
	ret = rows_of_a_turn();
	assert_true(node_find_vm(n, "vm0003")->spec.run);
	assert_int_equal(apply(&f, &command_volume_set_type, &set), 0);
	ret += rows_of_a_turn();
	want.run = false;
	set.replicas = 1;
	assert_int_equal(apply(&f, &command_vm_want_type, &want), 0);
	assert_int_equal(apply(&f, &command_volume_set_type, &set), 0);
	return ret;
}

static void a_change_is_read_and_no_more(void **)
{
	const struct node_env env = {
		.now = now_cb, .page_now = now_cb, .wall = now_cb, .guard_kick = kick_cb, .is_up = up_cb};
	const struct node_config config = {.self = 1, .timing = &timing_lan, .page = &page, .session = 1, .store = f.s};
	uint64_t few;

	n = node_new(&config, &env);
	add_vms(0, FEW);
	few = rows_of_changes();
	assert_in_range(few, 4, 100);
	add_vms(FEW, MANY);
	assert_int_equal(rows_of_changes(), few);
	(void)node_free(n);
}

static int set_up(void **)
{
	struct command_genesis g = {.cluster = "c1", .name = "kedge"};
	struct command_node_add add = {.node = 1, .role = "node", .name = "n1", .address = "127.0.0.1:7443"};

	assert_int_equal(store_open(":memory:", &f.s, NULL), 0);
	rise_to_current(&f);
	assert_int_equal(apply(&f, &command_genesis_type, &g), 0);
	return apply(&f, &command_node_add_type, &add);
}

static int tear_down(void **)
{
	(void)store_close(f.s);
	return 0;
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(a_change_is_read_and_no_more)};

	return cmocka_run_group_tests(tests, set_up, tear_down);
}

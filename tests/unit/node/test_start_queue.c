/* SPDX-License-Identifier: Apache-2.0
 * The order in which a node with two CPUs creates QEMUs. */
#include "agent/node/node_internal.h"
#include "tests/unit/store/store_help.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#define VMS 26 /* a to z; from w on, the priorities rise */

static struct fixture f;
static struct guard_page page;
static struct node *n;
static usec_t now;
static char created[VMS + 1];
static const char *unserved;

static usec_t now_cb(void *)
{
	return now;
}

static void save_cb(void *, uint64_t)
{
}

static void forget_cb(void *, const char *, uint64_t)
{
}

static void slot_cb(void *, size_t)
{
}

static bool serve_cb(void *, const struct store_vm *vm)
{
	return !strstr(unserved, vm->spec.name);
}

static void start_cb(void *, const struct store_vm *vm)
{
	created[strlen(created)] = vm->spec.name[0];
}

static void after(usec_t time)
{
	const struct consensus_view raft = {.term = 1, .applied = f.index};

	now += time;
	atomic_store(&page.deadline, now + USEC_PER_SEC);
	n->n_vms = store_vms(f.s, n->vms, VMS_MAX);
	node_instances_step(n, &raft);
	if (n->saving)
		node_started_saved(n, n->saving_seq);
	node_instances_step(n, &raft);
}

static void place(unsigned i)
{
	struct command_vm_put vm = {.name = {(char)('a' + i)},
				    .vcpus = 1,
				    .memory_bytes = 64 << 20,
				    .run = true,
				    .machine = "m",
				    .priority = i >= 'w' - 'a' ? i : 0};
	struct command_move move = {.vm = {vm.name[0]}, .to = 1};
	struct store_vm row;

	(void)snprintf(vm.uuid, sizeof vm.uuid, "00000000-0000-4000-8000-%012u", i + 1);
	assert_int_equal(apply(&f, &command_vm_put_type, &vm), 0);
	assert_true(store_vm(f.s, vm.name, &row));
	move.gen = row.gen;
	assert_int_equal(apply(&f, &command_move_type, &move), 0);
}

static int set_up(void **)
{
	const struct command_genesis genesis = {.cluster = "c1", .name = "kedge"};
	const struct command_node_add add = {.node = 1, .name = "n1", .address = "127.0.0.1:7443", .role = "node"};
	const struct node_env env = {.now = now_cb,
				     .page_now = now_cb,
				     .guard_watch = slot_cb,
				     .started_save = save_cb,
				     .disks_serve = serve_cb,
				     .vm_forget = forget_cb,
				     .vm_start = start_cb};
	struct node_config config = {.self = 1, .timing = &timing_lan, .page = &page, .session = 1};

	f = (struct fixture){0};
	memset(&page, 0, sizeof page);
	memset(created, 0, sizeof created);
	now = 1000 * USEC_PER_SEC;
	unserved = "";
	assert_int_equal(store_open(":memory:", &f.s, NULL), 0);
	rise_to_current(&f);
	assert_int_equal(apply(&f, &command_genesis_type, &genesis), 0);
	assert_int_equal(apply(&f, &command_node_add_type, &add), 0);
	for (unsigned i = 0; i < VMS; i++)
		place(i);
	config.store = f.s;
	n = node_new(&config, &env);
	n->lease.accepted = true;
	node_set_info(n, &(struct peer_node_info){.cpus = 2});
	return 0;
}

static int tear_down(void **)
{
	n = node_free(n);
	f.s = store_close(f.s);
	return 0;
}

static void fail_start(const char *vm)
{
	node_vm_ended(n, vm, node_find_vm(n, vm)->gen, "no memory");
}

static void one_for_each_cpu_by_priority(void **)
{
	after(0);
	after(USEC_PER_SEC);
	assert_string_equal(created, "yz");
	node_vm_started(n, "z", node_find_vm(n, "z")->gen, 4711, 1);
	after(1);
	assert_string_equal(created, "yzx");
	fail_start("y");
	after(1);
	assert_string_equal(created, "yzxw");
}

static void two_for_each_cpu_among_equals_after_the_first(void **)
{
	unserved = "wxyz";
	after(0);
	after(USEC_PER_SEC);
	after(USEC_PER_SEC);
	assert_string_equal(created, "ab");
	node_vm_started(n, "a", node_find_vm(n, "a")->gen, 4711, 1);
	after(1);
	assert_string_equal(created, "abcde");
}

static void a_late_disk_keeps_its_place_for_a_moment(void **)
{
	unserved = "yz";
	after(0);
	after(100 * USEC_PER_MS);
	assert_string_equal(created, "");
	unserved = "y";
	after(100 * USEC_PER_MS);
	assert_string_equal(created, "z");
	after(200 * USEC_PER_MS);
	after(200 * USEC_PER_MS);
	assert_string_equal(created, "zx");
}

static void hung_starts_do_not_block_the_others(void **)
{
	for (int i = 0; i < 130; i++)
		after(100 * USEC_PER_MS);
	assert_int_equal(strlen(created), VMS);
}

static void a_vm_that_is_stopped_while_it_waits_is_not_created(void **)
{
	const struct command_vm_want stop = {.name = "x"};

	after(0);
	assert_int_equal(apply(&f, &command_vm_want_type, &stop), 0);
	fail_start("z");
	after(1);
	assert_string_equal(created, "yzw");
}

static void it_offers_to_run_vms_as_soon_as_a_drain_ends(void **)
{
	node_set_info(n, &(struct peer_node_info){.cpus = 2, .runs_vms = true});
	node_drain(n, true);
	assert_false(n->info.runs_vms);
	node_drain(n, false);
	assert_true(n->info.runs_vms);
	node_drain(n, true);
	node_set_info(n, &(struct peer_node_info){.cpus = 2});
	node_drain(n, false);
	assert_false(n->info.runs_vms);
}

#define T(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		T(one_for_each_cpu_by_priority),
		T(two_for_each_cpu_among_equals_after_the_first),
		T(a_late_disk_keeps_its_place_for_a_moment),
		T(hung_starts_do_not_block_the_others),
		T(a_vm_that_is_stopped_while_it_waits_is_not_created),
		T(it_offers_to_run_vms_as_soon_as_a_drain_ends),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

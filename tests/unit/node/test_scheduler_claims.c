/* SPDX-License-Identifier: Apache-2.0
 * Where a VM with claims is placed, and when it releases them (L31, L32). */
#include "agent/scheduler/stranded.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#define GIB (1ULL << 30)

static struct scheduler_node nodes[3];
static struct scheduler_disk disks[2];
static struct scheduler_vm vm;
static struct scheduler_view view;

static void add_replica(struct scheduler_disk *d, node_id_t node)
{
	d->replicas[d->n_replicas++] = (struct scheduler_replica){.node = node, .good = true, .in_sync = true};
}

/* A VM on node 1, with its own disk on all nodes, and a claim only there. */
static int set_up(void **)
{
	disks[0] = (struct scheduler_disk){.name = "root", .primary = 1};
	disks[1] = (struct scheduler_disk){.name = "claim", .primary = 1, .is_claim = true};
	for (node_id_t i = 0; i < 3; i++) {
		nodes[i] = (struct scheduler_node){.node = i + 1, .memory_bytes = 4 * GIB, .cpus = 2};
		nodes[i].is_up = nodes[i].can_run = nodes[i].has_engine = true;
		add_replica(&disks[0], i + 1);
	}
	add_replica(&disks[1], 1);
	vm = (struct scheduler_vm){.name = "a", .run = true, .owner = 1, .vcpus = 1, .n_disks = 2, .disks = disks};
	view = (struct scheduler_view){.guests_max = 1, .n_nodes = 3, .nodes = nodes, .n_vms = 1, .vms = &vm};
	return 0;
}

/* -1: there is no move. */
static int planned(void)
{
	struct scheduler_move move;

	return scheduler_plan(&view, &move, 1) ? (int)move.to : -1;
}

static void fail_owner(void)
{
	nodes[0].is_up = nodes[0].can_run = false;
	vm.out = SCHEDULER_LAPSED;
}

static void it_fails_over_with_as_many_claims_as_possible(void **)
{
	assert_true(scheduler_other_could_run(&view, &vm));
	fail_owner();
	assert_int_equal(planned(), 2);
	add_replica(&disks[1], 3);
	assert_int_equal(planned(), 3);
}

static void another_attachment_is_needed(void **)
{
	disks[1].is_claim = false;
	assert_false(scheduler_other_could_run(&view, &vm));
	fail_owner();
	assert_int_equal(planned(), -1);
}

static void it_avoids_the_primary_of_an_unusable_claim(void **)
{
	vm.out = SCHEDULER_STOPPED;
	assert_int_equal(planned(), 1);
	disks[1].replicas[0].broken = true;
	assert_int_equal(planned(), 2);
}

static void it_is_released_only_without_a_place(void **)
{
	fail_owner();
	vm.may_release = true;
	assert_false(scheduler_is_stranded(&view, &vm));
	assert_int_equal(planned(), 2);
	nodes[1].can_run = nodes[2].can_run = false;
	assert_int_equal(planned(), 0);
	vm.may_release = false;
	assert_true(scheduler_is_stranded(&view, &vm));
	assert_int_equal(planned(), -1);
	vm.out = SCHEDULER_IN;
	assert_false(scheduler_is_stranded(&view, &vm));
}

static void only_a_drain_copies_claims_unasked(void **)
{
	struct scheduler_migration m = {.needs_replicas = true};

	assert_non_null(scheduler_migration_refusal(&view, &m, 2));
	nodes[0].is_draining = true;
	assert_null(scheduler_migration_refusal(&view, &m, 2));
	m.has_begun = true;
	assert_non_null(scheduler_migration_refusal(&view, &m, 2));
	m = (struct scheduler_migration){0};
	disks[1].primary = disks[1].replicas[0].node = 3;
	nodes[2].is_up = false;
	assert_non_null(strstr(scheduler_migration_refusal(&view, &m, 2), "claim"));
}

#define T(test) cmocka_unit_test_setup(test, set_up)

int main(void)
{
	const struct CMUnitTest tests[] = {
		T(it_fails_over_with_as_many_claims_as_possible),
		T(another_attachment_is_needed),
		T(it_avoids_the_primary_of_an_unusable_claim),
		T(it_is_released_only_without_a_place),
		T(only_a_drain_copies_claims_unasked),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

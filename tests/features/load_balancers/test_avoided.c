/* SPDX-License-Identifier: Apache-2.0
 * Addresses, VMs, replicas and jobs keep away from the nodes that scheduler_avoids() names, while they can. */
#include "agent/job/leader.h"
#include "features/load_balancers/holder.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#define GIB (1ULL << 30)

static const size_t reasons[] = {
	offsetof(struct scheduler_node, is_in_maintenance), offsetof(struct scheduler_node, is_unreliable),
	offsetof(struct scheduler_node, is_flapping),       offsetof(struct scheduler_node, is_failing),
	offsetof(struct scheduler_node, disk_fails),        offsetof(struct scheduler_node, unsound),
	offsetof(struct scheduler_node, is_away),           offsetof(struct scheduler_node, is_draining)};

static void an_address_leaves_only_an_unreliable_node_for_a_healthy_one(void **)
{
	const struct holder_node busy = {.is_up = true, .held = 9}, avoided = {.is_up = true, .is_avoided = true},
				 unreliable = {.is_up = true, .is_avoided = true, .is_unreliable = true},
				 draining = {.is_up = true, .is_avoided = true, .is_draining = true},
				 failed = {.is_up = true, .has_failed_check = true}, down = {0};
	const struct {
		node_id_t holder;
		struct holder_node first, second;
		node_id_t next;
	} cases[] = {
		{0, avoided, busy, 2},      {0, unreliable, busy, 2},       {0, unreliable, down, 1},
		{0, failed, avoided, 2},    {1, avoided, busy, 1},          {1, unreliable, busy, 0},
		{1, unreliable, down, 1},   {1, unreliable, unreliable, 1}, {1, unreliable, avoided, 1},
		{1, unreliable, failed, 1}, {1, draining, unreliable, 0},   {0, draining, unreliable, 2},
	};
	const char *reason;

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		const struct holder_view view = {
			cases[i].holder, !cases[i].holder, {down, cases[i].first, cases[i].second}};

		assert_int_equal(holder_choose(&view, &reason), cases[i].next);
	}
}

static void check_placements(struct scheduler_node nodes[3], node_id_t expected)
{
	const struct scheduler_disk disk = {
		.primary = 1, .wanted = 2, .n_replicas = 1, .replicas = {{1, .good = true, .in_sync = true}}};
	struct scheduler_vm vm = {.name = "a", .run = true, .owner = 1, .memory_bytes = GIB};
	const struct scheduler_view view = {.guests_max = 8, .n_nodes = 3, .nodes = nodes, .n_vms = 1, .vms = &vm};
	struct scheduler_move move;
	node_id_t node = 0;

	assert_int_equal(scheduler_migration_target(&view, &(struct scheduler_migration){0}), expected);
	assert_int_equal(scheduler_replicas(&view, &disk, &node), SCHEDULER_ADD);
	assert_int_equal(node, expected);
	vm.out = SCHEDULER_LAPSED;
	assert_int_equal(scheduler_plan(&view, &move, 1), 1);
	assert_int_equal(move.to, expected);
}

static void every_reason_turns_every_placement_away(void **)
{
	struct scheduler_node nodes[3];

	for (size_t k = 0; k < ARRAY_LEN(reasons); k++) {
		for (node_id_t i = 0; i < 3; i++)
			nodes[i] = (struct scheduler_node){.node = i + 1,
							   .is_up = true,
							   .can_run = true,
							   .has_engine = true,
							   .replicas = i,
							   .memory_bytes = (16 - i) * GIB,
							   .cpus = 4};
		check_placements(nodes, 2);
		*(bool *)((char *)&nodes[1] + reasons[k]) = true;
		check_placements(nodes, 3);
		nodes[2].is_up = nodes[2].can_run = false;
		if (!nodes[1].is_away && !nodes[1].is_draining)
			check_placements(nodes, 2); /* P6 */
	}
}

static void a_job_takes_an_avoided_node_last(void **)
{
	struct job_node nodes[NODES_MAX + 1] = {[1] = {.is_available = true, .runs_vms = true, .is_avoided = true},
						[2] = {.is_available = true}};
	const struct store_job job = {.state = JOB_PENDING};
	struct command_job_update update;

	assert_true(job_decide(&job, 1, nodes, 0, nullptr, &update) && update.node == 2);
	nodes[2].is_available = false;
	assert_true(job_decide(&job, 1, nodes, 0, nullptr, &update) && update.node == 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(an_address_leaves_only_an_unreliable_node_for_a_healthy_one),
		cmocka_unit_test(every_reason_turns_every_placement_away),
		cmocka_unit_test(a_job_takes_an_avoided_node_last),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

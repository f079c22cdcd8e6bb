/* SPDX-License-Identifier: Apache-2.0
 * Automatic growth and the failover reserve: a table of situations. */
#include "agent/scheduler/reserve.h"
#include "tests/unit/node/placement_world.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#define GIB (1ULL << 30)

static struct reserve_scratch scratch;

/* The last VM is the new one. */
/* clang-format off */
static const struct situation {
	const char *title, *nodes, *vms;
	enum reserve_obstacle expected;
} situations[] = {
	{"within the reserve", "-,-", "till on=1 size=2, a on=2, b", RESERVE_NONE},
	{"beyond it", "-,-", "till on=1 size=2, a on=2 size=2, b", RESERVE_NEEDED},
	{"a member that is not placed yet counts", "-,-", "till on=1 size=2, a size=2, b", RESERVE_NEEDED},
	{"a stopped VM does not", "-,-", "till on=1 size=2, a size=2 stopped, b", RESERVE_NONE},
	{"a third node", "-,-,-", "till on=1 size=2, a on=2 size=2, b", RESERVE_NONE},
	{"a third node without the replicas", "-,-,-", "till on=1 size=2 disk=12, a on=2 size=2 disk=21, b disk=12", RESERVE_NEEDED},
	{"a single node has no reserve", "-", "till on=1 size=3, a", RESERVE_NONE},
	{"but a limit", "-", "till on=1 size=4, a", RESERVE_NO_CAPACITY},
	{"VMs with one replica need none", "-,-", "till on=1 size=3 disk=1, a on=2 size=3 disk=2, b disk=1", RESERVE_NONE},
	{"no N+1 to lose", "-,-", "a on=1, b on=1 size=2, c on=2, d on=2 size=2, e", RESERVE_NONE},
	{"but a more important VM", "-,-", "till on=1 priority=5, b on=1 size=3, c on=2 size=3, d", RESERVE_NEEDED},
	{"a node is down", "-,-,- down", "a on=1 size=3, b on=2 size=3, c", RESERVE_NONE},
	{"a node is drained", "-,- drained", "a on=1 size=3, b", RESERVE_NONE},
	{"a failover is pending", "-,- down", "a on=1 size=2, till on=2 size=2, b priority=5", RESERVE_NO_CAPACITY},
	{"preemptible", "-,-", "till on=1 size=3 priority=5, a on=2 size=3 preemptible, b preemptible", RESERVE_NONE},
	{"it yields to no equal", "-,-", "till on=1 size=3, a on=2 preemptible, b preemptible", RESERVE_NEEDED},
	{"nor to another project", "-,-", "till on=1 size=3 priority=5 project=x, a on=2 preemptible, b preemptible", RESERVE_NEEDED},
	{"anti-affinity is no lack of capacity", "-,-", "a on=1 apart=g, b apart=g", RESERVE_NONE},
};
/* clang-format on */

static enum reserve_obstacle judge_last(struct world *w)
{
	struct scheduler_view before = w->view;
	struct scheduler_vm vms[WORLD_VMS];

	w->vms[before.n_vms - 1].is_new = true;
	before.vms = memcpy(vms, w->vms, sizeof vms);
	before.n_vms--;
	for (size_t i = 0; i < before.n_vms; i++) /* groups are rings */
		if (vms[i].rules.anti_affinity.next == before.n_vms)
			vms[i].rules.anti_affinity.next = vms[before.n_vms].rules.anti_affinity.next;
	return reserve_judge(&before, &w->view, &scratch).obstacle;
}

static void table(void **)
{
	struct world w;

	for (const struct situation *s = situations; s < situations + ARRAY_LEN(situations); s++) {
		world_parse(s->nodes, s->vms, &w);
		if (judge_last(&w) != s->expected)
			fail_msg("%s: got %d", s->title, judge_last(&w));
	}
}

static void a_resize_names_the_failure(void **)
{
	struct reserve_verdict verdict;
	struct world before, after;

	world_parse("-,-", "fixed on=1 size=2 disk=1, a on=2 disk=21", &before);
	world_parse("-,-", "fixed on=1 size=2 disk=1, a on=2 size=2 disk=21", &after);
	assert_int_equal(reserve_judge(&before.view, &after.view, &scratch).obstacle, RESERVE_NONE);
	after.vms[1].memory_bytes += GIB;
	verdict = reserve_judge(&before.view, &after.view, &scratch);
	assert_int_equal(verdict.obstacle, RESERVE_NEEDED);
	assert_int_equal(verdict.failed, 2);
}

/* Its replicas are outdated, or were never created. */
static void the_survivor_is_not_filled_beyond_the_absent_node(void **)
{
	struct world w;

	for (uint64_t gib = 4; gib <= 5; gib++) {
		world_parse("-,- down", "till on=1 size=2 disk=12, a on=1 disk=1, b disk=1", &w);
		w.nodes[1].memory_bytes = gib * GIB;
		w.disks[0].replicas[1].good = w.disks[0].replicas[1].in_sync = false;
		w.disks[1].wanted = w.disks[2].wanted = 2;
		assert_int_equal(judge_last(&w), gib == 4 ? RESERVE_NEEDED : RESERVE_NONE);
	}
}

static void a_resync_or_an_unarmed_failover_frees_no_reserve(void **)
{
	struct world w;

	world_parse("-,-", "till on=1 size=4 disk=12, a disk=2", &w);
	w.disks[0].replicas[1].good = w.disks[0].replicas[1].in_sync = false;
	w.vms[0].is_immovable = true;
	assert_int_equal(judge_last(&w), RESERVE_NEEDED);
}

static void a_sleeping_node_counts_without_a_report(void **)
{
	struct world w;

	world_parse("-,-,- down", "a on=1 size=2 disk=12, b on=2 size=2 disk=21, c disk=12", &w);
	w.nodes[2].memory_bytes = w.nodes[2].cpus = 0;
	assert_int_equal(judge_last(&w), RESERVE_NEEDED);
	w.nodes[2].has_slept = true;
	assert_int_equal(judge_last(&w), RESERVE_NONE);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(table),
		cmocka_unit_test(a_resize_names_the_failure),
		cmocka_unit_test(the_survivor_is_not_filled_beyond_the_absent_node),
		cmocka_unit_test(a_resync_or_an_unarmed_failover_frees_no_reserve),
		cmocka_unit_test(a_sleeping_node_counts_without_a_report),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

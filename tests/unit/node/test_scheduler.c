/* SPDX-License-Identifier: Apache-2.0
 * Placement: by free memory and CPU, only where a guest may run, important ones first, with growing back-off. */
#include "agent/scheduler/disks.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#define GIB (1ULL << 30)

static struct scheduler_node nodes[3];
static struct scheduler_vm vms[2];
static struct scheduler_move moves[4];

static struct scheduler_view view_of(size_t n_vms)
{
	return (struct scheduler_view){
		.now = 1000, .guests_max = SLOTS_MAX, .n_nodes = 3, .nodes = nodes, .n_vms = n_vms, .vms = vms};
}

static int set_up(void **state)
{
	*state = NULL;
	for (size_t i = 0; i < 3; i++)
		nodes[i] = (struct scheduler_node){.node = (node_id_t)i + 1,
						   .is_up = true,
						   .can_run = true,
						   .has_engine = true,
						   .disk_free = GIB,
						   .memory_bytes = 4 * GIB,
						   .cpus = 2};
	for (size_t i = 0; i < 2; i++)
		vms[i] = (struct scheduler_vm){
			.name = i ? "b" : "a", .run = true, .gen = 1, .memory_bytes = GIB, .vcpus = 1, .priority = 100};
	return 0;
}

static void a_vm_goes_where_most_is_free(void **)
{
	struct scheduler_view v = view_of(1);

	nodes[1].memory_bytes = 8 * GIB;
	assert_int_equal(scheduler_plan(&v, moves, 4), 1);
	assert_int_equal(moves[0].to, 2);
	nodes[1].can_run = false;
	assert_int_equal(scheduler_plan(&v, moves, 4), 1);
	assert_int_equal(moves[0].to, 1);
}

static void only_a_drain_for_maintenance_yields(void **)
{
	struct scheduler_view v = view_of(1);

	nodes[0].can_run = nodes[1].can_run = nodes[2].can_run = false;
	assert_int_equal(scheduler_plan_last_resort(&v, moves, 4), 0);
	nodes[2].is_last_resort = true;
	assert_int_equal(scheduler_plan(&v, moves, 4), 0);
	assert_int_equal(scheduler_plan_last_resort(&v, moves, 4), 1);
	assert_int_equal(moves[0].to, 3);
}

static void emulation_is_the_last_choice(void **)
{
	struct scheduler_view v = view_of(1);

	nodes[0].host = scheduler_host_of(&(struct peer_node_info){.memory_bytes = 64 * GIB, .accel = "tcg"});
	nodes[0].memory_bytes = 64 * GIB;
	assert_int_equal(scheduler_plan(&v, moves, 4), 1);
	assert_int_equal(moves[0].to, 2);
	nodes[1].can_run = nodes[2].can_run = false;
	assert_int_equal(scheduler_plan(&v, moves, 4), 1);
	assert_int_equal(moves[0].to, 1);
}

static void overhead_limits_new_vms_and_strands_no_others(void **)
{
	struct scheduler_view v = view_of(2);

	nodes[1].can_run = nodes[2].can_run = false;
	vms[0].owner = 1;
	vms[1].is_new = true;
	vms[1].memory_bytes = 2400ULL << 20;
	assert_int_equal(scheduler_plan(&v, moves, 4), 1);
	vms[1].memory_bytes = 2500ULL << 20; /* fits with either the reserve or the overhead, but not with both */
	assert_int_equal(scheduler_plan(&v, moves, 4), 0);
	vms[1].is_new = false;
	assert_int_equal(scheduler_plan(&v, moves, 4), 1);
}

static void a_replica_goes_where_guests_run_best(void **)
{
	const struct scheduler_disk disk = {
		.primary = 1, .n_replicas = 1, .replicas = {{.node = 1, .good = true, .in_sync = true}}, .wanted = 2};
	struct scheduler_view v = view_of(0);
	node_id_t to = 0;

	nodes[1].host = SCHEDULER_VOTE_ONLY;
	nodes[2].host = SCHEDULER_EMULATED;
	nodes[2].replicas = 9;
	assert_int_equal(scheduler_replicas(&v, &disk, &to), SCHEDULER_ADD);
	assert_int_equal(to, 3);
}

static void two_are_spread(void **)
{
	struct scheduler_view v = view_of(2);

	assert_int_equal(scheduler_plan(&v, moves, 4), 2);
	assert_int_not_equal(moves[0].to, moves[1].to);
}

static void important_ones_first(void **)
{
	struct scheduler_view v = view_of(2);

	nodes[1].can_run = nodes[2].can_run = false;
	vms[0].memory_bytes = vms[1].memory_bytes = 3 * GIB; /* one of them fits */
	vms[1].priority = 900;
	assert_int_equal(scheduler_plan(&v, moves, 4), 1);
	assert_int_equal(moves[0].vm, 1);
}

static void a_card_needs_a_network(void **)
{
	struct scheduler_view v = view_of(1);
	char why[REASON_BYTES_MAX];

	nodes[0].lacks = 1;
	nodes[1].lacks = 3;
	nodes[1].memory_bytes = 8 * GIB;
	vms[0].networks = 1;
	assert_int_equal(scheduler_plan(&v, moves, 4), 1);
	assert_int_equal(moves[0].to, 3);
	vms[0].networks = 2;
	assert_int_equal(scheduler_plan(&v, moves, 4), 1);
	assert_int_not_equal(moves[0].to, 2);
	vms[0].networks = 5;
	nodes[2].lacks = 4;
	assert_int_equal(scheduler_plan(&v, moves, 4), 0);
	scheduler_explain(&v, 0, why);
	assert_string_equal(why, "its networks are not available on any reachable node (see kedge status)");
}

/* Better a guest that nobody hears than none (P6). */
static void a_card_that_is_not_heard(void **)
{
	struct scheduler_view v = view_of(1);

	nodes[0].doubts = nodes[1].doubts = 1;
	nodes[1].memory_bytes = 8 * GIB;
	vms[0].networks = 1;
	assert_int_equal(scheduler_plan(&v, moves, 4), 1);
	assert_int_equal(moves[0].to, 3);
	nodes[2].can_run = false;
	assert_int_equal(scheduler_plan(&v, moves, 4), 1);
	assert_int_equal(moves[0].to, 2);
	nodes[2].can_run = true;
	vms[0].networks = 2;
	assert_int_equal(scheduler_plan(&v, moves, 4), 1);
	assert_int_equal(moves[0].to, 2);
}

/* P2: without proof that the owner is out, nothing moves, however long it is silent. */
static void nothing_moves_without_proof(void **)
{
	struct scheduler_view v = view_of(1);

	vms[0].owner = 1;
	nodes[0].can_run = false;
	v.now = USEC_INFINITY / 2;
	assert_int_equal(scheduler_plan(&v, moves, 4), 0);
	vms[0].out = SCHEDULER_LAPSED;
	assert_int_equal(scheduler_plan(&v, moves, 4), 1);
	assert_int_not_equal(moves[0].to, 1);
	vms[0].busy = true; /* one command at a time */
	assert_int_equal(scheduler_plan(&v, moves, 4), 0);
}

static void what_ended_by_itself_waits(void **)
{
	struct scheduler_view v = view_of(1);
	char why[REASON_BYTES_MAX];

	vms[0].owner = 1;
	vms[0].out = SCHEDULER_STOPPED;
	vms[0].failed = true;
	vms[0].not_before = v.now + 1;
	assert_int_equal(scheduler_plan(&v, moves, 4), 0);
	scheduler_explain(&v, 0, why);
	assert_true(why[0] != '\0');
	v.now++;
	assert_int_equal(scheduler_plan(&v, moves, 4), 1);
	assert_true(moves[0].failed);
	for (uint32_t i = 1; i < 100; i++)
		assert_true(scheduler_backoff(i + 1) >= scheduler_backoff(i));
	assert_true(scheduler_backoff(1) == 0 && scheduler_backoff(100) == 60 * USEC_PER_SEC);
}

static void no_room_is_said(void **)
{
	struct scheduler_view v = view_of(1);
	char why[REASON_BYTES_MAX];

	vms[0].memory_bytes = 4 * GIB; /* the host keeps its share */
	assert_int_equal(scheduler_plan(&v, moves, 4), 0);
	scheduler_explain(&v, 0, why);
	assert_true(why[0] != '\0');
	vms[0].memory_bytes = GIB;
	vms[0].vcpus = 2 * SCHEDULER_VCPUS_PER_CPU + 1;
	assert_int_equal(scheduler_plan(&v, moves, 4), 0);
}

static void who_shall_not_run_goes_to_nobody(void **)
{
	struct scheduler_view v = view_of(1);

	vms[0].owner = 2;
	vms[0].run = false;
	vms[0].out = SCHEDULER_STOPPED;
	assert_int_equal(scheduler_plan(&v, moves, 4), 1);
	assert_int_equal(moves[0].to, 0);
}

/* It could not watch more, and would end them again. */
static void a_node_gets_no_more_than_it_can_watch(void **)
{
	static struct scheduler_vm many[SLOTS_MAX + 2];
	struct scheduler_view v = view_of(0);
	char why[REASON_BYTES_MAX];

	v.n_nodes = 1;
	nodes[0].memory_bytes = 1000 * GIB;
	nodes[0].cpus = 1000;
	v.vms = many;
	v.n_vms = SLOTS_MAX + 1;
	for (size_t i = 0; i < v.n_vms; i++)
		many[i] = vms[0];
	for (size_t i = 0; i + 1 < SLOTS_MAX; i++)
		many[i].owner = 1;
	assert_int_equal(scheduler_plan(&v, moves, 4), 1);
	assert_int_equal(moves[0].vm, SLOTS_MAX - 1);
	many[SLOTS_MAX - 1].owner = 1;
	scheduler_explain(&v, SLOTS_MAX, why);
	assert_non_null(strstr(why, "add a node"));
	many[SLOTS_MAX + 1] = vms[0]; /* a volume that is served without a VM takes no place */
	many[SLOTS_MAX + 1].is_export = true;
	many[SLOTS_MAX + 1].node = 1;
	v.n_vms++;
	assert_int_equal(scheduler_plan(&v, moves, 4), 1);
	assert_int_equal(moves[0].vm, SLOTS_MAX + 1);
}

static struct scheduler_loss loss_of(const struct scheduler_view *view, node_id_t node)
{
	static struct scheduler_forecast before, after;

	scheduler_forecast(view, &before);
	scheduler_forecast_failure(&before, node_set_of(node), &after);
	return scheduler_loss(&before, &after);
}

/* "Any one node may fail" counts only nodes where the VM can have its cards. */
static void what_a_death_would_stop(void **)
{
	struct scheduler_view v = view_of(1);

	vms[0].owner = 1;
	vms[0].networks = 1;
	nodes[1].lacks = 1;
	assert_int_equal(loss_of(&v, 1).fate, SCHEDULER_ALL_GO_ON);
	nodes[2].memory_bytes = GIB / 2;
	assert_int_equal(loss_of(&v, 1).fate, SCHEDULER_NO_ROOM);
	nodes[2].lacks = 1;
	assert_int_equal(loss_of(&v, 1).fate, SCHEDULER_NO_PLACE);
	assert_int_equal(loss_of(&v, 2).fate, SCHEDULER_ALL_GO_ON);
}

static void a_failover_beyond_the_budget_is_not_tolerated(void **)
{
	struct scheduler_view v = view_of(1);

	vms[0].owner = 1;
	nodes[2].is_failing = true;
	assert_int_equal(loss_of(&v, 1).overcommitted, 0);
	vms[0].memory_bytes = scheduler_memory_budget(nodes[1].memory_bytes);
	assert_int_equal(loss_of(&v, 1).vms, 0);
	assert_int_equal(loss_of(&v, 1).overcommitted, 2);
	assert_in_range(loss_of(&v, 1).shortfall_bytes, 64 << 20, 128 << 20);
	nodes[1].is_failing = true;
	assert_int_equal(loss_of(&v, 1).vms, 1);
}

static void other_programs_count_in_predictions_but_prevent_no_start(void **)
{
	struct scheduler_view v = view_of(1);
	uint64_t idle = scheduler_memory_free(&v, 1);

	nodes[1].foreign_bytes = nodes[1].memory_bytes - scheduler_memory_budget(nodes[1].memory_bytes);
	assert_int_equal(scheduler_memory_free(&v, 1), idle); /* the host's reserve covers that much */
	nodes[1].foreign_bytes = UINT64_MAX;
	assert_int_equal(scheduler_memory_free(&v, 1), 0);
	vms[0].owner = 1;
	assert_int_equal(loss_of(&v, 1).overcommitted, 0); /* node 3 takes it */
	nodes[2].can_run = false;
	assert_int_equal(loss_of(&v, 1).overcommitted, 2);

	nodes[0].is_up = nodes[0].can_run = false;
	vms[0].out = SCHEDULER_LAPSED;
	assert_int_equal(scheduler_plan(&v, moves, 4), 1);
	assert_int_equal(moves[0].to, 2);
	vms[0].owner = 0; /* the first start of a standby is a failover too */
	vms[0].out = SCHEDULER_IN;
	vms[0].is_new = true;
	assert_int_equal(scheduler_plan(&v, moves, 4), 1);
	assert_int_equal(moves[0].to, 2);
}

static void a_vm_that_fails_everywhere_visits_every_node(void **)
{
	struct scheduler_view v = view_of(1);

	vms[0].out = SCHEDULER_STOPPED;
	vms[0].failed = vms[0].elsewhere = true;
	vms[0].failed_on = NODE_SET_ALL;
	for (vms[0].owner = 1; vms[0].owner <= 3; vms[0].owner++) {
		assert_int_equal(scheduler_plan(&v, moves, 4), 1);
		assert_int_equal(moves[0].to, vms[0].owner % 3 + 1);
	}
}

static void a_shrunk_vm_keeps_its_space_while_it_runs(void **)
{
	struct scheduler_view v = view_of(2);

	vms[0].owner = 1;
	vms[0].excess_memory_bytes = 2 * GIB;
	nodes[1].can_run = nodes[2].can_run = false;
	assert_int_equal(scheduler_plan(&v, moves, 4), 0);
	assert_true(scheduler_memory_free(&v, 0) < GIB);
	nodes[1].can_run = true;
	nodes[1].memory_bytes = 2 * GIB;
	assert_non_null(scheduler_migration_refusal(&v, &(struct scheduler_migration){.vm = 0}, 2));
	vms[1].run = false;
	assert_int_equal(loss_of(&v, 1).fate, SCHEDULER_ALL_GO_ON); /* with its defined size */
	vms[1].run = true;
	vms[1].owner = 2;
	assert_int_equal(loss_of(&v, 2).fate, SCHEDULER_NO_ROOM);
	vms[0].excess_memory_bytes = 0;
	assert_null(scheduler_migration_refusal(&v, &(struct scheduler_migration){.vm = 1}, 1));
	vms[0].excess_vcpus = 2 * SCHEDULER_VCPUS_PER_CPU - 1;
	assert_non_null(scheduler_migration_refusal(&v, &(struct scheduler_migration){.vm = 1}, 1));
	vms[1].owner = 0;
	nodes[1].can_run = false;
	assert_int_equal(scheduler_plan(&v, moves, 4), 0);
}

static void a_vm_moves_only_to_regain_a_carrier(void **)
{
	struct scheduler_view v = view_of(2);

	vms[0].owner = vms[1].owner = 1;
	vms[0].networks = vms[1].networks = 3;
	vms[1].priority++;
	nodes[0].unplugged = nodes[0].doubts = nodes[1].unplugged = nodes[1].doubts = 1;
	nodes[2].unplugged = nodes[2].doubts = 2;
	assert_int_equal(scheduler_carrier(&v, moves), SCHEDULER_CARRIER_NONE);
	vms[0].out = SCHEDULER_LAPSED;
	assert_int_equal(scheduler_plan(&v, moves, 4), 1); /* P6: it fails over even without a carrier */
	vms[0].out = SCHEDULER_IN;

	nodes[2].unplugged = 0; /* its doubt remains: the last connected node reaches no other */
	assert_int_equal(scheduler_carrier(&v, moves), SCHEDULER_CARRIER_MOVE);
	assert_int_equal(moves[0].vm, 1);
	vms[1].out = SCHEDULER_STOPPED;
	assert_int_equal(scheduler_carrier(&v, moves), SCHEDULER_CARRIER_WAIT);
	assert_int_equal(scheduler_plan(&v, moves, 4), 1);
	assert_int_equal(moves[0].to, 3);
	nodes[2].memory_bytes = GIB / 2;
	assert_int_equal(scheduler_carrier(&v, moves), SCHEDULER_CARRIER_NONE);
}

static void a_vm_that_is_leaving_keeps_its_place(void **)
{
	struct scheduler_view v = view_of(2);

	vms[0].owner = vms[1].owner = 1;
	vms[0].networks = vms[1].networks = 1;
	vms[1].ending = true;
	nodes[0].unplugged = nodes[0].doubts = nodes[1].unplugged = nodes[1].doubts = 1;
	assert_int_equal(scheduler_carrier(&v, moves), SCHEDULER_CARRIER_WAIT);
	assert_int_equal(moves[0].vm, 0);
	nodes[2].memory_bytes = GIB * 3 / 2;
	assert_int_equal(scheduler_carrier(&v, moves), SCHEDULER_CARRIER_NONE);
}

static void replicas_leave_a_failing_disk_only_for_two_healthy_ones(void **)
{
	struct scheduler_node three[3];

	for (size_t i = 0; i < 3; i++)
		three[i] = (struct scheduler_node){.is_up = true, .has_engine = true, .disk_fails = i < 2};
	scheduler_shun_failing_disks(three, 3);
	assert_false(three[0].is_away);
	three[1].disk_fails = false;
	scheduler_shun_failing_disks(three, 3);
	assert_true(three[0].is_away && !three[1].is_away);
}

/* Node 1 has a replica of each disk. What happens to the first one? */
static enum scheduler_replicas fate_of_first(pool_id_t first, pool_id_t second)
{
	struct scheduler_view v = view_of(0);
	struct scheduler_disk disks[2];
	node_id_t node;

	for (size_t i = 0; i < 2; i++)
		disks[i] = (struct scheduler_disk){
			.primary = 2,
			.n_replicas = 2,
			.replicas = {{1, .good = true, .in_sync = true}, {2, .good = true, .in_sync = true}},
			.size = 1,
			.wanted = 2,
			.pool = i ? second : first};
	scheduler_mark_unfit(&v, disks, 2);
	return scheduler_replicas(&v, disks, &node);
}

static void a_failing_or_dead_default_pool_concerns_only_its_own_vms(void **)
{
	const pool_id_t hdd = scheduler_pool_id("hdd");

	for (size_t i = 0; i < 3; i++)
		nodes[i].pools[0] = (struct scheduler_pool){hdd, true, GIB, GIB};
	nodes[0].disk_fails = true;
	scheduler_shun_failing_disks(nodes, 3);
	assert_int_equal(fate_of_first(hdd, hdd), SCHEDULER_KEEP);
	assert_int_equal(fate_of_first(hdd, 0), SCHEDULER_ADD);
	assert_int_equal(fate_of_first(0, hdd), SCHEDULER_ADD);
	nodes[2].lacks_default = true;
	assert_int_equal(fate_of_first(0, 0), SCHEDULER_KEEP);
	assert_true(scheduler_pool(&nodes[2], hdd).exists);
}

int main(void)
{
#define TEST(f) cmocka_unit_test_setup(f, set_up)
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(replicas_leave_a_failing_disk_only_for_two_healthy_ones),
		TEST(a_failing_or_dead_default_pool_concerns_only_its_own_vms),
		TEST(a_vm_that_is_leaving_keeps_its_place),
		TEST(a_vm_goes_where_most_is_free),
		TEST(a_vm_moves_only_to_regain_a_carrier),
		TEST(a_card_needs_a_network),
		TEST(a_card_that_is_not_heard),
		TEST(only_a_drain_for_maintenance_yields),
		TEST(two_are_spread),
		TEST(important_ones_first),
		TEST(nothing_moves_without_proof),
		TEST(what_ended_by_itself_waits),
		TEST(no_room_is_said),
		TEST(emulation_is_the_last_choice),
		TEST(overhead_limits_new_vms_and_strands_no_others),
		TEST(a_replica_goes_where_guests_run_best),
		TEST(who_shall_not_run_goes_to_nobody),
		TEST(a_node_gets_no_more_than_it_can_watch),
		TEST(what_a_death_would_stop),
		TEST(a_failover_beyond_the_budget_is_not_tolerated),
		TEST(other_programs_count_in_predictions_but_prevent_no_start),
		TEST(a_vm_that_fails_everywhere_visits_every_node),
		TEST(a_shrunk_vm_keeps_its_space_while_it_runs),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

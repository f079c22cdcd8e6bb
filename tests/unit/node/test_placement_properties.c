/* SPDX-License-Identifier: Apache-2.0
 * What must hold for placement in random clusters. The checks use the generated rules, not the linked ones. */
#include "tests/unit/node/placement_world.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#define SEEDS 1000
#define STEPS 40

/* The groups 1 and 2 are hard, by node and by zone; 3 is soft. */
static struct {
	unsigned zone, project, with, apart;
} specs[WORLD_VMS];
static unsigned zones[WORLD_NODES + 1];
static struct world w;
static uint64_t random_state;

static unsigned draw(size_t below)
{
	CHECK(below > 0);
	random_state = random_state * 6364136223846793005ULL + 1442695040888963407ULL;
	return (unsigned)((random_state >> 33) % below);
}

static unsigned sometimes(unsigned highest)
{
	return draw(3) == 0 ? 1 + draw(highest) : 0;
}

static void generate_vm(unsigned i, unsigned n_nodes, struct buf *text)
{
	static const char *const modes[] = {"", "", "zones", "soft"};
	unsigned node = draw(n_nodes), size = 1 + draw(2);

	specs[i].zone = sometimes(3);
	specs[i].project = draw(2);
	specs[i].with = sometimes(3);
	specs[i].apart = sometimes(3);
	buf_printf(text, "%svm%u size=%u priority=%u project=%u", i ? "," : "", i, size, draw(3), specs[i].project);
	if (specs[i].zone)
		buf_printf(text, " zone=%u", specs[i].zone);
	if (specs[i].with)
		buf_printf(text, " with=%u %s", specs[i].with, modes[specs[i].with]);
	if (specs[i].apart)
		buf_printf(text, " apart=%u %s", specs[i].apart, modes[specs[i].apart]);
	if (draw(2))
		buf_printf(text, " disk=%u%u %s", node + 1, (node + 1) % n_nodes + 1, draw(2) ? "spread" : "");
	if (draw(3) == 0)
		buf_printf(text, " preemptible");
}

static void generate(unsigned seed)
{
	unsigned n_nodes = 3 + seed % (WORLD_NODES - 2);
	struct buf nodes = {0}, vms = {0};

	random_state = seed;
	for (unsigned i = 1; i <= n_nodes; i++) {
		zones[i] = 1 + draw(3);
		buf_printf(&nodes, "%s%u %s", i > 1 ? "," : "", zones[i], draw(4) ? "" : "flapping");
	}
	for (unsigned i = 0, n = n_nodes * (1 + draw(3)); i < n; i++)
		generate_vm(i, n_nodes, &vms);
	buf_append(&nodes, "", 1);
	buf_append(&vms, "", 1);
	world_parse((char *)nodes.data, (char *)vms.data, &w);
	buf_free(&nodes);
	buf_free(&vms);
}

static bool pair_is_legal(size_t a, node_id_t a_node, size_t b, node_id_t b_node)
{
	unsigned with = specs[a].with == specs[b].with ? specs[a].with : 0;
	unsigned apart = specs[a].apart == specs[b].apart ? specs[a].apart : 0;
	bool same_zone = zones[a_node] == zones[b_node];

	if (specs[a].project != specs[b].project)
		return true;
	return (with != 1 || a_node == b_node) && (with != 2 || same_zone) && (apart != 1 || a_node != b_node) &&
	       (apart != 2 || !same_zone);
}

static bool is_legal(size_t vm, node_id_t node)
{
	uint64_t bytes = w.vms[vm].memory_bytes;

	for (size_t other = 0; other < w.view.n_vms; other++) {
		node_id_t there = other == vm ? 0 : world_node_of(&w, other);

		if (there && !pair_is_legal(vm, node, other, there))
			return false;
		bytes += there == node ? w.vms[other].memory_bytes : 0;
	}
	return bytes >> 30 <= 4 && (!specs[vm].zone || specs[vm].zone == zones[node]);
}

static bool all_are_legal(void)
{
	for (size_t i = 0; i < w.view.n_vms; i++)
		if (world_node_of(&w, i) && !is_legal(i, world_node_of(&w, i)))
			return false;
	return true;
}

static void reboot_or_fail(node_id_t node)
{
	if (w.nodes[node - 1].is_up) {
		world_fail(&w, node);
		return;
	}
	w.nodes[node - 1].is_up = w.nodes[node - 1].can_run = true;
	for (size_t i = 0; i < w.view.n_vms; i++)
		if (w.vms[i].owner == node)
			w.vms[i].out = SCHEDULER_STOPPED;
}

static void disturb(void)
{
	struct scheduler_move move = {.vm = draw(w.view.n_vms)};
	unsigned event = draw(4);

	if (event == 0)
		reboot_or_fail(1 + draw(w.view.n_nodes));
	else if (event == 1)
		world_settle_replicas(&w);
	else if (event == 2 && world_node_of(&w, move.vm))
		w.vms[move.vm].out = SCHEDULER_STOPPED;
	else if (world_node_of(&w, move.vm))
		move.to = scheduler_migration_target(
			&w.view, &(struct scheduler_migration){.vm = move.vm, .needs_replicas = true});
	if (move.to)
		world_apply(&w, &move);
}

static bool has_claimant(size_t victim)
{
	for (size_t i = 0; i < w.view.n_vms; i++)
		if (!world_node_of(&w, i) && specs[i].project == specs[victim].project &&
		    w.vms[i].priority > w.vms[victim].priority)
			return true;
	return false;
}

/* Like the leader, plans again while earlier moves are in flight. */
static void plan_in_flight(bool remembers_targets)
{
	struct scheduler_move moves[MOVES_PER_STEP];
	size_t n = 0;

	for (; n < MOVES_PER_STEP && scheduler_plan(&w.view, &moves[n], 1); n++) {
		w.vms[moves[n].vm].busy = true;
		w.vms[moves[n].vm].bound_for = remembers_targets ? moves[n].to : 0;
		if (moves[n].is_preemption)
			assert_true(w.named[moves[n].vm].own.is_preemptible && has_claimant(moves[n].vm));
	}
	for (size_t i = 0; i < n; i++)
		world_apply(&w, &moves[i]);
}

/* The first seed that breaks a hard rule, or SEEDS. */
static unsigned find_violation(bool remembers_targets)
{
	for (unsigned seed = 0; seed < SEEDS; seed++) {
		generate(seed);
		for (unsigned step = 0; step < STEPS; step++) {
			disturb();
			plan_in_flight(remembers_targets);
			if (!all_are_legal())
				return seed;
		}
		world_settle(&w);
	}
	return SEEDS;
}

static void hard_rules_always_hold(void **)
{
	assert_int_equal(find_violation(true), SEEDS);
	assert_int_not_equal(find_violation(false), SEEDS); /* the positive control */
}

static void generate_settled(unsigned seed)
{
	generate(seed);
	world_settle_replicas(&w);
	world_settle(&w);
}

static void only_hard_rules_keep_a_vm_waiting(void **)
{
	for (unsigned seed = 0; seed < SEEDS; seed++) {
		generate_settled(seed);
		for (size_t i = 0; i < w.view.n_vms; i++)
			for (node_id_t node = 1; node <= w.view.n_nodes && !world_node_of(&w, i); node++)
				if (is_legal(i, node) && scheduler_has_disks(&w.vms[i], node))
					fail_msg("seed %u: vm%zu could run on node %u", seed, i, node);
	}
}

static void replicas_settle_and_are_never_reduced(void **)
{
	for (unsigned seed = 0; seed < SEEDS; seed++) {
		generate_settled(seed);
		world_settle_replicas(&w);
		for (size_t i = 0; i < w.view.n_vms; i++)
			assert_in_range(w.disks[i].n_replicas, w.disks[i].wanted, w.disks[i].wanted + 1);
	}
}

/* Every second disk is in a pool that only some nodes have. Its replicas must not follow the rules to the others. */
static void replicas_stay_in_their_pools(void **)
{
	const pool_id_t hdd = scheduler_pool_id("hdd");
	size_t added = 0;

	for (unsigned seed = 0; seed < SEEDS; seed++) {
		node_set_t allowed[WORLD_VMS] = {0}, before[WORLD_VMS] = {0}, with_pool = 0;

		generate(seed);
		for (size_t i = 0; i < w.view.n_nodes; i++)
			if (draw(2)) {
				w.nodes[i].pools[0] = (struct scheduler_pool){hdd, true, 1 << 30, 1 << 30};
				with_pool |= node_set_of(w.nodes[i].node);
			}
		for (size_t i = 0; i < w.view.n_vms; i++) {
			w.disks[i].pool = i % 2 ? hdd : 0;
			w.disks[i].size = 1;
			for (size_t k = 0; k < w.disks[i].n_replicas; k++)
				before[i] |= node_set_of(w.disks[i].replicas[k].node);
			allowed[i] = i % 2 ? before[i] | with_pool : NODE_SET_ALL;
		}
		for (unsigned step = 0; step < STEPS / 4; step++) {
			disturb();
			world_settle(&w);
		}
		for (size_t i = 0; i < w.view.n_vms; i++) {
			assert_true(w.disks[i].n_replicas >= w.disks[i].wanted);
			for (size_t k = 0; k < w.disks[i].n_replicas; k++) {
				assert_true(allowed[i] & node_set_of(w.disks[i].replicas[k].node));
				added += w.disks[i].pool && !(before[i] & node_set_of(w.disks[i].replicas[k].node));
			}
		}
	}
	assert_true(added > 0);
}

static void first_starts_need_no_timeout(void **)
{
	struct scheduler_move move;

	for (unsigned seed = 0; seed < SEEDS; seed++) {
		generate(seed);
		for (size_t i = 0; i < w.view.n_vms; i++)
			w.vms[i].first_start_since = w.view.now;
		do {
			world_settle(&w);
			world_settle_replicas(&w);
		} while (scheduler_plan(&w.view, &move, 1));
		assert_true(all_are_legal());
		w.view.now += 3600 * USEC_PER_SEC;
		if (scheduler_plan(&w.view, &move, 1))
			fail_msg("seed %u: vm%zu waited for the timeout", seed, move.vm);
	}
}

static void a_forecast_matches_the_failure(void **)
{
	static struct scheduler_forecast before, after;

	for (unsigned seed = 0; seed < SEEDS; seed++) {
		node_id_t failed;

		generate_settled(seed);
		failed = 1 + draw(w.view.n_nodes);
		scheduler_forecast(&w.view, &before);
		scheduler_forecast_failure(&before, node_set_of(failed), &after);
		world_fail(&w, failed);
		world_settle(&w);
		for (size_t i = 0; i < w.view.n_vms; i++)
			if (scheduler_forecast_node(&after, i) != world_node_of(&w, i))
				fail_msg("seed %u: vm%zu is on node %u", seed, i, world_node_of(&w, i));
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(hard_rules_always_hold),
		cmocka_unit_test(only_hard_rules_keep_a_vm_waiting),
		cmocka_unit_test(replicas_settle_and_are_never_reduced),
		cmocka_unit_test(first_starts_need_no_timeout),
		cmocka_unit_test(replicas_stay_in_their_pools),
		cmocka_unit_test(a_forecast_matches_the_failure),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

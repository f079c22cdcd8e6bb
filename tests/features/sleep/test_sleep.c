/* SPDX-License-Identifier: Apache-2.0
 * The decisions about sleep: single situations, and their properties in random clusters with faults. */
#include "features/sleep/decide.h"
#include "tests/unit/node/placement_world.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#ifdef KEDGE_SANITIZED /* these searches are then twenty times slower */
#define SEEDS 15
#else
#define SEEDS 150
#endif
#define VOTERS 7 /* nodes 1 to 3 */
#define MAC    "02:00:00:00:00:01"

static struct world w;
static struct sleep_input in;
static struct balance_volume volumes[WORLD_VMS];
static node_set_t deaf; /* to magic packets */
static unsigned seed, power_offs, wakes, revision;

static unsigned draw(unsigned n)
{
	return (unsigned)rand_r(&seed) % n;
}

static void observe(void)
{
	for (size_t i = 0; i < w.view.n_vms; i++) {
		volumes[i] = (struct balance_volume){.size = w.disks[i].size, .wanted = w.disks[i].wanted};
		for (size_t k = 0; k < w.disks[i].n_replicas; k++)
			volumes[i].holders |= node_set_of(w.disks[i].replicas[k].node);
		volumes[i].in_sync = volumes[i].holders;
	}
}

static void build(const char *nodes, const char *vms)
{
	world_parse(nodes, vms, &w);
	world_settle(&w);
	for (size_t i = 0; i < w.view.n_nodes; i++)
		w.nodes[i].unpromised = w.nodes[i].disk_free;
	world_settle_replicas(&w);
	deaf = 0;
	in = (struct sleep_input){.cluster = {.view = &w.view,
					      .n_volumes = w.view.n_vms,
					      .volumes = volumes,
					      .voters = VOTERS,
					      .threshold = 0.7F,
					      .tolerance = 0.2F},
				  .voters_wanted = 3,
				  .sleep_after = 1};
	for (node_id_t id = 1; id <= w.view.n_nodes; id++)
		in.nodes[id] = (struct sleep_node){.record = {.deadline = 5, .is_proven = true, .macs = MAC},
						   .name = "n",
						   .boot = 1,
						   .is_ready = true,
						   .is_copied = true,
						   .spare_for = 1,
						   .progress = "stuck",
						   .macs = MAC};
	observe();
}

static void set_power(node_id_t id, bool is_on)
{
	static uint64_t boot = 1;

	if (!is_on)
		world_fail(&w, id);
	w.nodes[id - 1].is_up = w.nodes[id - 1].can_run = is_on;
	in.nodes[id].boot = is_on ? ++boot : 0;
	in.nodes[id].is_down = !is_on;
}

/* What the hosts and the scheduler do about the records. */
static void obey(void)
{
	for (node_id_t id = 1; id <= w.view.n_nodes; id++) {
		struct sleep_node *n = &in.nodes[id];

		if (n->record.phase == SLEEP_STOPPING && n->boot == n->record.boot)
			set_power(id, false);
		if (n->record.phase == SLEEP_WAKING && !n->boot && !(deaf & node_set_of(id)))
			set_power(id, true);
		n->stalled++;
		n->is_draining = n->record.phase == SLEEP_DRAINING;
		w.nodes[id - 1].can_run = n->boot && !n->is_draining;
		w.nodes[id - 1].has_slept = n->record.revision > 0;
		w.nodes[id - 1].is_away = store_node_is_vacated(&(struct store_node){.sleep = n->record.phase});
	}
	world_settle(&w);
	world_settle_replicas(&w);
	observe();
}

/* Fails each node for real, without a forecast. */
static bool is_tolerant(void)
{
	static struct world saved;
	bool all_run = true;

	saved = w;
	for (node_id_t id = 1; id <= w.view.n_nodes; id++) {
		world_fail(&w, id);
		world_settle(&w);
		for (size_t i = 0; i < w.view.n_vms; i++)
			all_run &= !w.vms[i].run || world_node_of(&w, i);
		w = saved;
	}
	return all_run;
}

static void check_power_off(node_id_t id)
{
	assert_false(in.cluster.voters & node_set_of(id));
	assert_true(in.nodes[id].record.is_proven);
	for (size_t i = 0; i < w.view.n_vms; i++) {
		assert_int_not_equal(w.vms[i].owner, id);
		assert_false(volumes[i].holders & node_set_of(id));
		assert_true((uint32_t)__builtin_popcountll(volumes[i].holders) >= volumes[i].wanted);
	}
	assert_true(is_tolerant());
	power_offs++;
}

/* Returns the number of changes. */
static unsigned run(unsigned steps)
{
	struct sleep_change c;
	unsigned changes = 0;

	for (obey(); steps > 0; steps--, obey()) {
		if (!sleep_decide(&in, &c))
			continue;
		if (c.record.phase == SLEEP_STOPPING)
			check_power_off(c.node);
		wakes += c.record.phase == SLEEP_WAKING;
		c.record.since = in.wall;
		c.record.revision = ++revision;
		in.nodes[c.node].record = c.record;
		in.nodes[c.node].stalled = 0;
		changes++;
	}
	return changes;
}

static unsigned count(enum sleep_phase phase)
{
	unsigned n = 0;

	for (node_id_t id = 1; id <= w.view.n_nodes; id++)
		n += in.nodes[id].record.phase == phase;
	return n;
}

static void refusals(void **)
{
	static const struct {
		const char *nodes, *vms, *expected;
	} situations[] = {
		{"-,-,-,-", "a on=4 disk=43", "none"},
		{"-,-,-,-", "a on=1 disk=1, b on=2 nodes=2", "none"}, /* no node would save these */
		{"-,-,-,-", "a on=1 size=3, b on=2 size=3, c on=3 size=3", "reserve"},
		{"-,-,-,-", "a on=1 nodes=14", "reserve"},
		{"-,-,-,-", "a on=4 nodes=4", "no other node"},
		{"- full,- full,-,-", "a on=3 disk=34", "no space"},
		/* Its replica would go to node 2, which has the fewest, but no free memory. */
		{"-,-,-,-", "a on=1 disk=14, b on=2 size=4 nodes=2, c stopped disk=13", "reserve"},
		{"-,-,-,-", "a on=1 disk=14, b on=2 size=4 nodes=2, c stopped disk=12", "none"},
		{"-,- drained,- full,-", "a on=1 disk=14", "cannot run"},
		{"-,- drained,- full,-", "a stopped disk=14", "cannot run"},
		{"-,- drained,- full,-", "a on=1 disk=12", "none"},
		{"- drained,-,-,-", "a stopped disk=14", "none"}, /* it keeps as many nodes as it had */
		{"x,y,z,y,x", "a on=1 size=3, b on=5 size=3, c on=2 size=3", "zone"},
		{"x,y,z,y,x", "a on=1 size=3, b on=5 size=3", "none"},
		{"x,y,x,y,x", "a on=1 size=3, b on=5 size=3", "none"}, /* the quorum would be lost too */
	};

	for (size_t i = 0; i < ARRAY_LEN(situations); i++) {
		const char *why;

		build(situations[i].nodes, situations[i].vms);
		why = sleep_refusal(&in, 4) ? sleep_refusal(&in, 4) : "none";
		if (!strstr(why, situations[i].expected))
			fail_msg("%s: %s", situations[i].vms, why);
	}
}

static void a_replica_stays_where_the_networks_are(void **)
{
	build("-,-,-,-", "a on=1 disk=14");
	w.vms[0].networks = w.nodes[1].lacks = w.nodes[2].lacks = NETWORK_BIT(1);
	assert_non_null(sleep_refusal(&in, 4));
	w.nodes[3].lacks = NETWORK_BIT(1);
	assert_null(sleep_refusal(&in, 4));
}

static void build_with_two_asleep(void)
{
	build("-,-,-,-,-", "a on=1 disk=15, b nodes=5 stopped");
	(void)run(20);
	assert_int_equal(count(SLEEP_ASLEEP), 2);
}

static void one_stand_in_for_each_failure(void **)
{
	build_with_two_asleep();
	set_power(2, false);
	assert_int_equal(run(20), 2);
	assert_int_equal(count(SLEEP_ASLEEP), 1);

	build_with_two_asleep();
	deaf = node_set_of(4);
	set_power(2, false);
	(void)run(20);
	assert_int_equal(in.nodes[4].record.phase, SLEEP_MISSING);
	assert_int_equal(in.nodes[5].record.phase, SLEEP_AWAKE);
	set_power(2, true);
	set_power(4, true);
	(void)run(20);
	assert_int_equal(in.nodes[4].record.phase, SLEEP_AWAKE); /* it has lost its proof */
	assert_int_equal(in.nodes[5].record.phase, SLEEP_ASLEEP);
}

static void expect_asleep(unsigned n)
{
	(void)run(20);
	assert_int_equal(count(SLEEP_ASLEEP), n);
	assert_int_equal(run(20), 0);
}

static void maintenance_keeps_others_on_and_its_node_off(void **)
{
	build("-,-,-,-,-", "a on=1");
	w.nodes[1].is_in_maintenance = true;
	expect_asleep(0);
	w.nodes[1].is_in_maintenance = false;
	expect_asleep(2);
	w.nodes[3].is_in_maintenance = true;
	set_power(2, false);
	expect_asleep(1);
	assert_int_equal(in.nodes[4].record.phase, SLEEP_ASLEEP);
}

static void an_old_stand_in_does_not_count(void **)
{
	build("-,-,-,-,-", "a on=1");
	in.nodes[4].record = (struct store_sleep){.stands_in_for = 2};
	expect_asleep(1);
	set_power(2, false);
	expect_asleep(0);
}

/* After an early request to wake it, its host may still be about to power off. */
static void a_waking_node_gets_no_replica(void **)
{
	build("-,- full,- full,-", "a on=1 disk=1");
	w.disks[0].wanted = 2;
	in.nodes[4].record.phase = SLEEP_WAKING;
	obey();
	assert_int_equal(w.disks[0].n_replicas, 1);
	(void)run(1);
	assert_int_equal(w.disks[0].n_replicas, 2);
}

static void a_vm_with_disks_starts_on_a_woken_node(void **)
{
	build("-,-,-,-", "a on=1 size=2, b on=2 size=2, c stopped size=3 disk=14");
	expect_asleep(1);
	assert_int_equal(volumes[2].holders, 3);
	w.vms[2].run = true;
	expect_asleep(0);
	assert_int_equal(world_node_of(&w, 2), 4);
	assert_int_equal(__builtin_popcountll(volumes[2].holders), 2);
}

/* Only node 2 has a replica of VM a besides its owner, and VM b fills it. */
static void wake_reserve_for(const char *vm)
{
	char vms[128];

	(void)snprintf(vms, sizeof vms, "%s, b stopped size=4 nodes=23", vm);
	build("x,y label=fast,y full,x,z", vms);
	expect_asleep(2);
	w.vms[1].run = true;
	(void)run(20);
}

static void a_woken_reserve_gets_replicas(void **)
{
	wake_reserve_for("a on=1 disk=12");
	expect_asleep(1);
	assert_int_equal(volumes[0].holders, node_set_of(1) | node_set_of(4));
	set_power(1, false);
	obey();
	assert_int_equal(world_node_of(&w, 0), 4);

	wake_reserve_for("a on=1 disk=12 prefer=fast"); /* the preference does not bring it back */
	expect_asleep(1);
	assert_int_equal(volumes[0].holders, node_set_of(1) | node_set_of(4));

	wake_reserve_for("a on=1 disk=12 spread");
	assert_int_equal(volumes[0].holders, node_set_of(1) | node_set_of(5));
}

static void the_next_reserve_waits_for_the_copy(void **)
{
	struct sleep_change c;

	wake_reserve_for("a on=1 disk=12");
	w.disks[0].n_replicas = 3;
	w.disks[0].replicas[1] = (struct scheduler_replica){.node = 2, .good = true, .in_sync = true};
	w.disks[0].replicas[2] = (struct scheduler_replica){.node = 4};
	obey();
	assert_int_equal(w.disks[0].n_replicas, 3);
	assert_false(sleep_decide(&in, &c));
	in.voters_wanted = 5;
	assert_true(sleep_decide(&in, &c));
	in.voters_wanted = 3;
	in.wall += SLEEP_COPY_WAIT;
	assert_true(sleep_decide(&in, &c));
}

static void settle_with_node_4_woken(const char *vms, uint64_t space)
{
	build("-,-,- full,-", vms);
	w.nodes[3].has_slept = true;
	w.nodes[3].unpromised = space;
	scheduler_follow_rules(&w.view, w.disks);
}

static void a_reserve_follows_the_real_failover(void **)
{
	settle_with_node_4_woken("a on=1 size=2 disk=124, b on=1 size=2 disk=12, c on=2 size=2, d on=4 size=1", 9);
	assert_false(scheduler_is_named(&w.disks[1], 4));
}

static void a_reserve_is_not_overprovisioned(void **)
{
	settle_with_node_4_woken("a on=1 disk=12, b on=1 disk=12, c on=2 size=4", 1);
	assert_true(scheduler_is_named(&w.disks[0], 4));
	assert_false(scheduler_is_named(&w.disks[1], 4));
}

static void a_job_finishes_first(void **)
{
	build("-,-,-,-", "a on=1");
	in.nodes[4].has_job = true;
	(void)run(20);
	assert_int_equal(in.nodes[4].record.phase, SLEEP_DRAINING);
	in.nodes[4].has_job = false;
	expect_asleep(1);
}

static void demands(void **)
{
	build_with_two_asleep();
	in.load = 2.0F;
	expect_asleep(2);
	in.load = 2.2F;
	expect_asleep(1);
	in.load = 2.0F; /* within the margin */
	expect_asleep(1);
	in.load = 0;
	in.voters_wanted = 5;
	expect_asleep(0);

	build_with_two_asleep();
	in.nodes[5].duty = "an update";
	in.is_shutting_down = true;
	expect_asleep(2);
	in.is_shutting_down = false;
	expect_asleep(1);
	in.sleep_after = 0;
	expect_asleep(0);

	build_with_two_asleep();
	wakes = 0;
	in.wall += SLEEP_TEST_EVERY;
	expect_asleep(2);
	assert_int_equal(wakes, 2);
	w.vms[1].run = true;
	expect_asleep(1);
	assert_int_equal(world_node_of(&w, 1), 5);
}

static void build_random(void)
{
	char nodes[] = "-,-,-,-,-,-,-,-";
	unsigned n_nodes = 4 + draw(5);
	struct buf vms = {0};

	nodes[(2 * n_nodes) - 1] = '\0';
	for (unsigned i = 0, n = 1 + draw(10); i < n; i++) {
		unsigned first = draw(n_nodes), second = (first + 1 + draw(n_nodes - 1)) % n_nodes;

		buf_printf(&vms, "%sv%u size=%u%s", i ? "," : "", i, 1 + draw(2), draw(2) ? " stopped" : "");
		if (draw(2))
			buf_printf(&vms, " disk=%u%u", first + 1, second + 1);
	}
	buf_append(&vms, "", 1);
	build(nodes, (char *)vms.data);
	buf_free(&vms);
	for (node_id_t id = 1; id <= n_nodes; id++) {
		in.nodes[id].record.is_proven = draw(5) > 0;
		deaf |= draw(8) == 0 ? node_set_of(id) : 0;
	}
}

static void disturb(void)
{
	struct scheduler_vm *vm = &w.vms[draw((unsigned)w.view.n_vms)];
	node_id_t id = 1 + draw((unsigned)w.view.n_nodes);

	if (draw(3) > 0) {
		vm->run = !vm->run;
		vm->owner = 0;
		vm->out = SCHEDULER_IN;
		return;
	}
	set_power(id, false);
	(void)run(draw(10));
	set_power(id, true);
}

static void stays_safe_and_settles(void **)
{
	power_offs = wakes = 0;
	for (unsigned i = 1; i <= SEEDS; i++) {
		seed = i;
		build_random();
		for (unsigned round = 0; round < 12; round++) {
			(void)run(draw(10));
			disturb();
		}
		(void)run(60);
		if (run(10) > 0)
			fail_msg("seed %u: nodes keep changing", i);
		if (count(SLEEP_ASLEEP) > 0)
			assert_true(is_tolerant());
	}
	assert_true(power_offs > SEEDS && wakes > SEEDS);
}

/* A sleep that is given up does not bring the replicas back. */
static void an_attempt_costs_no_reserve(void **)
{
	for (unsigned i = 1; i <= 20 * SEEDS; i++) {
		seed = i;
		build_random();
		if (!is_tolerant())
			continue;
		(void)run(30);
		if (!is_tolerant())
			fail_msg("seed %u: the reserve is lost", i);
	}
}

static bool has_idle_woken_node(void)
{
	node_set_t used = 0;

	for (size_t i = 0; i < w.view.n_vms; i++)
		used |= node_set_of(world_node_of(&w, i));
	for (const struct scheduler_node *n = w.nodes; n < w.nodes + w.view.n_nodes; n++)
		if (n->has_slept && n->can_run && !(used & node_set_of(n->node)))
			return true;
	return false;
}

static void no_vm_stays_down_beside_an_idle_woken_node(void **)
{
	for (unsigned i = 1; i <= 2 * SEEDS; i++) {
		node_id_t failed;

		seed = i;
		build_random();
		deaf = 0;
		(void)run(20);
		for (size_t k = 0; k < w.view.n_vms; k++)
			w.vms[k].run = true;
		(void)run(20);
		failed = 1 + draw((unsigned)w.view.n_nodes);
		world_fail(&w, failed);
		world_settle(&w);
		for (size_t k = 0; k < w.view.n_vms; k++)
			if (w.vms[k].owner == failed && has_idle_woken_node())
				fail_msg("seed %u: VM %zu has no reserve", i, k);
	}
}

/* world_settle_replicas() aborts if they keep moving. Nor may they cost a VM the failover that it had. */
static void replicas_settle_under_any_rules(void **)
{
	static const char *const rules[] = {
		"",        "prefer=fast",  "spread",     "with=g soft", "with=g soft prefer=fast",
		"apart=h", "apart=i soft", "priority=5", "preemptible"};
	unsigned moved = 0;

	for (unsigned i = 1; i <= 10 * SEEDS; i++) {
		struct balance_volume before[WORLD_VMS];
		struct buf vms = {0};
		bool was_tolerant;

		seed = i;
		for (unsigned k = 0, n = 3 + draw(8); k < n; k++) {
			unsigned first = draw(4), second = (first + 1 + draw(3)) % 4;

			buf_printf(&vms, "%sv%u size=%u disk=%u%u%s %s", k ? "," : "", k, 1 + draw(3), first + 1,
				   second + 1, draw(4) ? "" : "5", rules[draw(ARRAY_LEN(rules))]);
		}
		buf_append(&vms, "", 1);
		build("x,y label=fast,z label=fast,x,y,z", (char *)vms.data);
		buf_free(&vms);
		was_tolerant = is_tolerant();
		memcpy(before, volumes, sizeof before);
		w.nodes[4].has_slept = w.nodes[5].has_slept = true;
		world_settle_replicas(&w);
		observe();
		if (was_tolerant && !is_tolerant())
			fail_msg("seed %u: the reserve is lost", i);
		for (size_t k = 0; k < w.view.n_vms; k++)
			moved += before[k].holders != volumes[k].holders;
	}
	assert_true(moved > SEEDS);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(refusals),
		cmocka_unit_test(one_stand_in_for_each_failure),
		cmocka_unit_test(maintenance_keeps_others_on_and_its_node_off),
		cmocka_unit_test(an_old_stand_in_does_not_count),
		cmocka_unit_test(a_waking_node_gets_no_replica),
		cmocka_unit_test(a_replica_stays_where_the_networks_are),
		cmocka_unit_test(a_vm_with_disks_starts_on_a_woken_node),
		cmocka_unit_test(a_woken_reserve_gets_replicas),
		cmocka_unit_test(the_next_reserve_waits_for_the_copy),
		cmocka_unit_test(a_reserve_follows_the_real_failover),
		cmocka_unit_test(a_reserve_is_not_overprovisioned),
		cmocka_unit_test(replicas_settle_under_any_rules),
		cmocka_unit_test(a_job_finishes_first),
		cmocka_unit_test(demands),
		cmocka_unit_test(an_attempt_costs_no_reserve),
		cmocka_unit_test(no_vm_stays_down_beside_an_idle_woken_node),
		cmocka_unit_test(stays_safe_and_settles),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

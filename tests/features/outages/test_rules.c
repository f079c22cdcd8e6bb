/* SPDX-License-Identifier: Apache-2.0
 * The record of outages, the choice of evacuations, and what a node concludes about its ports. */
#include "agent/scheduler/scheduler.h"
#include "features/outages/watch.h"
#include "store/cluster/unreliable.h"
#include "store/levels.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#define SEC    ((usec_t)USEC_PER_SEC)
#define PERIOD (600 * SEC)
#define GIB    (1ULL << 30)

static struct store *store;
static usec_t wall;

/* ---- the record ---- */

static void apply(const struct message_type *type, const void *body)
{
	struct store_result r;
	struct buf entry = {0};

	command_begin(&(struct command_head){.wall = wall, .actor = "test", .bodies = 1}, &entry);
	message_encode(type, body, &entry);
	assert_int_equal(store_apply(store, store_applied(store) + 1, entry.data, entry.len, &r), 0);
	assert_int_equal(r.code, 0);
	buf_free(&entry);
}

static void create(uint32_t level)
{
	wall = 1800000000 * SEC;
	store = store_close(store);
	assert_int_equal(store_open(":memory:", &store, NULL), 0);
	for (struct command_level l = {2}; l.level <= level; l.level++)
		apply(&command_level_type, &l);
	apply(&command_node_add_type, &(struct command_node_add){.node = 1, .name = "n1", .address = "127.0.0.1:1"});
}

static struct store_standing standing(void)
{
	static struct store_standing all[NODES_MAX + 1];

	store_standings(store, all);
	return all[1];
}

static bool holds(enum unreliable_cause cause, usec_t at)
{
	const struct store_standing s = standing();

	return store_term_holds(&s.verdicts[cause].term, at);
}

/* Returns the wait afterwards. */
static usec_t outage(uint64_t id, usec_t duration)
{
	struct store_standing s;

	wall += duration + SEC;
	apply(&command_node_outage_type,
	      &(struct command_node_outage){.node = 1, .id = id, .duration = duration, .period = PERIOD, .ports = "p"});
	s = standing();
	return store_outages_wait(&s.outages, wall);
}

static void the_wait_follows_the_longest_outage(void **)
{
	create(FEATURE_TAKEOVER_WAIT);
	assert_int_equal(outage(1, 61 * SEC), 0);
	assert_int_equal(outage(2, 4 * SEC), 10 * SEC);
	assert_int_equal(outage(3, 8 * SEC), 16 * SEC);
	assert_int_equal(outage(4, 3 * SEC), 16 * SEC);
	assert_int_equal(outage(5, 45 * SEC), 60 * SEC);
	wall += PERIOD;
	assert_int_equal(outage(6, 4 * SEC), 10 * SEC);
	assert_false(holds(UNRELIABLE_OUTAGES, wall));
}

static void only_a_recurrence_is_a_verdict(void **)
{
	create(FEATURE_TAKEOVER_WAIT);
	(void)outage(1, 4 * SEC);
	(void)outage(1, 4 * SEC);
	assert_false(holds(UNRELIABLE_OUTAGES, wall));
	(void)outage(2, 4 * SEC);
	assert_true(holds(UNRELIABLE_OUTAGES, wall + PERIOD - 1));
	assert_false(holds(UNRELIABLE_OUTAGES, wall + PERIOD));
	assert_false(holds(UNRELIABLE_OUTAGES, wall - PERIOD));
}

static void causes_are_independent(void **)
{
	create(FEATURE_TAKEOVER_WAIT);
	apply(&command_node_unreliable_type, &(struct command_node_unreliable){1, UNRELIABLE_LINK, PERIOD, "a"});
	apply(&command_node_unreliable_type, &(struct command_node_unreliable){1, UNRELIABLE_SET_ASIDE, PERIOD, "b"});
	apply(&command_node_unreliable_type, &(struct command_node_unreliable){1, UNRELIABLE_LINK, 0, ""});
	assert_false(holds(UNRELIABLE_LINK, wall));
	assert_true(holds(UNRELIABLE_SET_ASIDE, wall));
}

static void taking_back_forgets_everything(void **)
{
	create(FEATURE_TAKEOVER_WAIT);
	(void)outage(1, 20 * SEC);
	(void)outage(2, 20 * SEC);
	apply(&command_node_unreliable_type, &(struct command_node_unreliable){1, UNRELIABLE_SET_ASIDE, 0, ""});
	assert_false(holds(UNRELIABLE_OUTAGES, wall));
	assert_int_equal(outage(2, 20 * SEC), 0);
	assert_int_equal(outage(3, 4 * SEC), 10 * SEC);
	assert_false(holds(UNRELIABLE_OUTAGES, wall));
}

static void nothing_is_recorded_below_the_level(void **)
{
	create(FEATURE_TAKEOVER_WAIT - 1);
	assert_int_equal(outage(1, 4 * SEC), 0);
}

/* ---- evacuation ---- */

static void vms_leave_one_by_one_for_healthy_nodes(void **)
{
	const struct scheduler_migration both[] = {{.vm = 0, .needs_replicas = true},
						   {.vm = 1, .needs_replicas = true}};
	struct scheduler_disk disk = {.primary = 1, .n_replicas = 1, .replicas = {{1, .good = true, .in_sync = true}}};
	struct scheduler_vm vms[] = {{.name = "a", .run = true, .owner = 1, .memory_bytes = GIB, .priority = 1},
				     {.name = "b", .run = true, .owner = 1, .memory_bytes = GIB, .priority = 2}};
	struct scheduler_node nodes[3];
	const struct scheduler_view view = {.guests_max = 8, .n_nodes = 3, .nodes = nodes, .n_vms = 2, .vms = vms};
	struct scheduler_move move;

	for (node_id_t i = 0; i < 3; i++)
		nodes[i] = (struct scheduler_node){
			.node = i + 1, .is_up = true, .can_run = true, .memory_bytes = (16 - i) * GIB, .cpus = 4};
	assert_false(scheduler_evacuate(&view, both, 2, &move));
	nodes[0].is_unreliable = nodes[1].is_unreliable = true;
	assert_true(scheduler_evacuate(&view, both, 2, &move));
	assert_true(move.vm == 1 && move.to == 3);
	vms[1].target = 3;
	assert_false(scheduler_evacuate(&view, both, 1, &move));
	vms[1].target = 0;
	vms[1].disks = &disk;
	vms[1].n_disks = 1;
	assert_true(scheduler_evacuate(&view, both, 2, &move));
	assert_int_equal(move.vm, 0);
	nodes[2].disk_fails = true;
	assert_false(scheduler_evacuate(&view, both, 2, &move));
	assert_int_equal(scheduler_plan(&view, &move, 1), 0);

	nodes[2].disk_fails = false;
	vms[0].owner = 0;
	assert_int_equal(scheduler_plan(&view, &move, 1), 1);
	assert_int_equal(move.to, 3);
	nodes[2].can_run = false;
	assert_int_equal(scheduler_plan(&view, &move, 1), 1); /* P6 */
	assert_true(move.to == 1 || move.to == 2);
}

/* ---- ports ---- */

static const char *sample(struct port_history *h, uint32_t first, uint32_t second, bool has_lease)
{
	static char text[REASON_BYTES_MAX];

	port_history_add(h, &(struct lan_ports){2, {{"eno1", 2, true, first, 0}, {"eno2", 3, true, second, 0}}},
			 has_lease);
	port_history_describe(h, text);
	return text;
}

static void each_loss_belongs_to_one_outage(void **)
{
	struct port_history h = {0};

	assert_string_equal(sample(&h, 1, 7, false), "");
	(void)sample(&h, 1, 7, true);
	(void)sample(&h, 2, 7, true); /* the lease outlives the carrier */
	assert_string_equal(sample(&h, 2, 7, false), "eno1 lost its carrier once (2 since boot)");
	assert_string_equal(sample(&h, 3, 8, false),
			    "eno1 lost its carrier 2 times (3 since boot), eno2 lost its carrier once (8 since boot)");
	(void)sample(&h, 3, 9, true);
	assert_string_equal(sample(&h, 3, 9, false), "eno2 lost its carrier once (9 since boot)");
	(void)sample(&h, 3, 9, true);
	assert_string_equal(sample(&h, 3, 9, false), "");
}

static unsigned resets(struct solitude *s, struct solitude_facts facts, usec_t after, unsigned seconds)
{
	static usec_t now;
	unsigned n = 0;

	while (seconds-- > 0)
		n += solitude_calls_for_reset(s, &facts, after, now += SEC);
	return n;
}

static void a_lonely_idle_node_resets_once(void **)
{
	const struct solitude_facts alone = {.has_members = true};
	struct solitude s = {0};

	assert_int_equal(resets(&s, (struct solitude_facts){0}, 180 * SEC, 999), 0);
	assert_int_equal(resets(&s, (struct solitude_facts){true, .has_lease = true}, 180 * SEC, 999), 0);
	assert_int_equal(resets(&s, alone, 180 * SEC, 180), 0);
	assert_int_equal(resets(&s, alone, 180 * SEC, 999), 1);
	assert_int_equal(resets(&s, (struct solitude_facts){true, .has_peer = true}, 180 * SEC, 999), 0);
	assert_int_equal(resets(&s, (struct solitude_facts){true, .has_running_guest = true}, 180 * SEC, 999), 0);
	assert_int_equal(resets(&s, alone, 0, 999), 0);
	assert_int_equal(resets(&s, alone, 180 * SEC, 1), 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_wait_follows_the_longest_outage),
		cmocka_unit_test(only_a_recurrence_is_a_verdict),
		cmocka_unit_test(causes_are_independent),
		cmocka_unit_test(taking_back_forgets_everything),
		cmocka_unit_test(nothing_is_recorded_below_the_level),
		cmocka_unit_test(vms_leave_one_by_one_for_healthy_nodes),
		cmocka_unit_test(each_loss_belongs_to_one_outage),
		cmocka_unit_test(a_lonely_idle_node_resets_once),
	};
	int failed = cmocka_run_group_tests(tests, NULL, NULL);

	store = store_close(store);
	return failed;
}

/* SPDX-License-Identifier: Apache-2.0
 * The leader and the replicas of one volume over minutes and hours: its real decisions, a real state that takes them,
 * and engines that do at once what the rows say. */
#include "agent/node/node_internal.h"
#include "agent/node/pools.h"
#include "store/rollback.h"
#include "tests/unit/store_help.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#define ID     "000102030405060708090a0b0c0d0e0f"
#define NODES  3
#define STEP   (100 * USEC_PER_MS)
#define MINUTE (60 * USEC_PER_SEC)

static struct fixture f;
static struct node *n;
static usec_t now;
static bool up[NODES + 1], broken[NODES + 1], away[NODES + 1], rebooted[NODES + 1];
static node_id_t failing; /* whose pool is */
static struct buf entries;
static consensus_done done;
static void *done_ctx;
static unsigned n_entries;
static void (*in_flight)(void); /* is applied between the leader's next decision and its entry */

/* ---- what the leader asks of others ---- */

int consensus_propose(struct consensus *c KEDGE_UNUSED, const void *entry, size_t len, consensus_done cb, void *ctx)
{
	assert_null(done); /* there is one volume */
	buf_append(&entries, entry, len);
	done = cb;
	done_ctx = ctx;
	n_entries++;
	return 0;
}

bool consensus_is_idle(const struct consensus *c KEDGE_UNUSED)
{
	return !done;
}

bool node_is_settled(const struct node *node KEDGE_UNUSED)
{
	return !done;
}

bool lease_leader_may_take(const struct lease_leader *l KEDGE_UNUSED, const struct consensus_view *raft KEDGE_UNUSED,
			   node_id_t owner, usec_t at KEDGE_UNUSED)
{
	return !up[owner];
}

bool node_lease_is_fresh(const struct node *node KEDGE_UNUSED, node_id_t id)
{
	return up[id];
}

enum pool_state node_pool_state(const struct node *node KEDGE_UNUSED, node_id_t id, const char *name KEDGE_UNUSED)
{
	return id == failing ? POOL_FAILING : POOL_OK;
}

const struct store_vm *node_find_vm(const struct node *node KEDGE_UNUSED, const char *name KEDGE_UNUSED)
{
	return NULL;
}

void node_leader_propose(struct node *node KEDGE_UNUSED, const struct store_vm *row KEDGE_UNUSED,
			 struct buf *entry KEDGE_UNUSED)
{
}

static usec_t now_cb(void *ctx KEDGE_UNUSED)
{
	return now;
}

static usec_t wall_cb(void *ctx KEDGE_UNUSED)
{
	return WALL;
}

/* ---- the others ---- */

static struct store_volume row(void)
{
	struct store_volume v = {0};

	assert_true(store_volume_by_id(f.s, ID, &v));
	return v;
}

static void report(node_id_t node, uint64_t incarnation)
{
	struct command_volume_report c = {.id = ID, .node = node, .incarnation = incarnation};

	(void)snprintf(c.replica, sizeof c.replica, "%032x", node);
	(void)apply(&f, &command_volume_report_type, &c);
}

/* One thing that its engine, or that of its primary, would do about a member. */
static void go_on(const struct store_volume *v, const struct store_replica *r)
{
	const struct command_volume_erased gone = {.id = ID, .node = r->node};
	const struct store_replica *primary = store_volume_on(v, v->primary);
	struct command_volume_change c = {.id = ID,
					  .from = v->primary,
					  .kind = 1,
					  .epoch = v->epoch,
					  .node = r->node,
					  .incarnation = r->node + 100};

	if (!up[r->node] || broken[r->node])
		return;
	if (r->leaving)
		(void)apply(&f, &command_volume_erased_type, &gone);
	else if (r->reported != r->node + 100 && !node_replica_is_kept(r))
		report(r->node, r->node + 100);
	else if (!r->in_sync && !node_replica_is_kept(r) && up[v->primary] && store_replica_is_good(primary))
		(void)apply(&f, &command_volume_change_type, &c);
}

/* As its agent tells the leader. */
static void tell(node_id_t node)
{
	struct engine_status s = {.id = ID, .broken = broken[node], .incarnation = broken[node] ? 0 : node + 100};
	struct buf *b = &n->leader_nodes[node].volumes;

	s.incarnation += rebooted[node] ? 100 : 0;
	buf_consume(b, b->len);
	if (broken[node])
		memcpy(s.problem, "damaged", 8);
	message_encode(&engine_status_type, &s, b);
	node_volumes_heard(n, node);
}

static void turn(void)
{
	const struct consensus_view raft = {.term = 1};
	struct scheduler_node nodes[NODES];
	struct scheduler_view view = {.now = now, .n_nodes = NODES, .nodes = nodes};
	struct store_result result;

	for (node_id_t i = 1; i <= NODES; i++) {
		nodes[i - 1] = (struct scheduler_node){
			.node = i, .is_up = up[i], .is_away = away[i], .has_engine = true, .disk_free = 1 << 30};
		if (i != failing)
			nodes[i - 1].pools[0] =
				(struct scheduler_pool){scheduler_pool_id("hdd"), true, 1 << 30, 1 << 30};
		if (up[i])
			tell(i);
	}
	node_volumes_refresh(n, n->n_volumes == 0, true);
	node_disks_view(n, &view);
	node_disks_gather(n, &view);
	node_volumes_step(n, &raft, &view);
	if (!done)
		return;
	if (in_flight)
		in_flight();
	in_flight = NULL;
	assert_int_equal(store_apply(f.s, ++f.index, entries.data, entries.len, &result), 0);
	store_commit(f.s);
	buf_consume(&entries, entries.len);
	done(done_ctx, 0, &result);
	done = NULL;
}

static void run(usec_t time)
{
	for (usec_t end = now + time; now < end; now += STEP) {
		struct store_volume v = row();

		for (size_t i = 0; i < v.n_members; i++)
			go_on(&v, &v.members[i]);
		turn();
	}
}

static void want(uint32_t replicas)
{
	const struct command_volume_set c = {.name = "disk", .replicas = replicas};

	assert_int_equal(apply(&f, &command_volume_set_type, &c), 0);
}

static bool is_good_on(node_id_t node)
{
	struct store_volume v = row();
	const struct store_replica *r = store_volume_on(&v, node);

	return r && store_replica_is_good(r);
}

/* ---- cases ---- */

/* In sync on 1, which leads, and 2; 3 has room. */
static int set_up(void **state KEDGE_UNUSED)
{
	const struct command_genesis g = {.cluster = "c1", .name = "kedge"};
	const struct command_volume_create c = {
		.id = ID, .name = "disk", .size = 1 << 20, .replicas = 2, .nodes = {1, 2}};

	f = (struct fixture){0};
	now = MINUTE;
	done = NULL;
	failing = 0;
	assert_int_equal(store_open(":memory:", &f.s, NULL), 0);
	assert_int_equal(apply(&f, &command_genesis_type, &g), 0);
	for (uint32_t i = 1; i <= NODES; i++) {
		struct command_node_add add = {.node = i, .role = "node"};

		(void)snprintf(add.name, sizeof add.name, "n%u", i);
		(void)snprintf(add.address, sizeof add.address, "127.0.0.%u:7443", i);
		assert_int_equal(apply(&f, &command_node_add_type, &add), 0);
		up[i] = true;
		broken[i] = away[i] = rebooted[i] = false;
	}
	assert_int_equal(apply(&f, &command_volume_create_type, &c), 0);
	n = xcalloc(1, sizeof *n);
	n->config.store = f.s;
	n->config.timing = &timing_lan;
	n->env = (struct node_env){.now = now_cb, .page_now = now_cb, .wall = wall_cb};
	n->volumes = xcalloc(VOLUMES_MAX, sizeof *n->volumes);
	n->disk_views = xcalloc(VOLUMES_MAX, sizeof *n->disk_views);
	n->disks = xcalloc(VMS_MAX, sizeof *n->disks);
	run(5 * USEC_PER_SEC);
	assert_true(is_good_on(1) && is_good_on(2));
	n_entries = 0;
	return 0;
}

static int tear_down(void **state KEDGE_UNUSED)
{
	for (node_id_t i = 0; i <= NODES; i++) {
		buf_free(&n->leader_nodes[i].volumes);
		node_told_changed(n, i);
	}
	buf_free(&entries);
	free(n->volumes);
	free(n->disk_views);
	free(n->disks);
	free(n->leader_volumes);
	free(n);
	f.s = store_close(f.s);
	return 0;
}

/* A node that died counts as up until its lease is not fresh any more, and just then fewer replicas are asked for. */
static void fewer_are_wanted_as_the_primary_dies(void **state KEDGE_UNUSED)
{
	want(1);
	run(USEC_PER_SEC);
	up[1] = false;
	run(MINUTE);
	assert_true(is_good_on(2));
	assert_int_equal(row().primary, 2);
	up[1] = true;
	run(MINUTE);
	assert_true(is_good_on(2) && row().n_members == 1);
}

static void the_same_with_long_leases(void **state KEDGE_UNUSED)
{
	n->config.timing = &timing_wan;
	want(1);
	run(timing_wan.fresh);
	up[1] = false;
	run(MINUTE);
	assert_true(is_good_on(2));
}

static void a_damaged_primary_hands_over(void **state KEDGE_UNUSED)
{
	broken[1] = true;
	run(USEC_PER_SEC);
	assert_int_equal(row().primary, 2);
	assert_false(is_good_on(1));
	broken[1] = false; /* made anew */
	run(USEC_PER_SEC);
	assert_true(is_good_on(1));
}

/* Neither is worth less than the other, and the row stays as it is. */
static void both_are_damaged(void **state KEDGE_UNUSED)
{
	broken[1] = broken[2] = true;
	run(MINUTE);
	assert_int_equal(n_entries, 0);
	assert_int_equal(row().primary, 1);
}

/* Somebody's script asks for one replica and for three in turn, for an hour. */
static void what_comes_again_and_again_slows_down(void **state KEDGE_UNUSED)
{
	for (unsigned i = 0; i < 360; i++) {
		want(i % 2 ? 1 : 3);
		run(10 * USEC_PER_SEC);
	}
	assert_in_range(n_entries, 8, 30);
	want(2);
	run(40 * MINUTE);
	assert_true(row().n_members == 2 && is_good_on(1)); /* late, but it comes */
}

/* What FORCE gave up stays where it is, however long its node is away. */
static void what_is_kept_outlives_its_nodes_absence(void **state KEDGE_UNUSED)
{
	const struct command_volume_takeover c = {.id = ID, .kind = VOLUME_FORCE, .epoch = row().epoch + 1, .node = 2};
	const struct command_volume_change out = {.id = ID, .from = 1, .epoch = row().epoch, .node = 2};
	struct store_volume v;

	up[1] = false;
	assert_int_equal(apply(&f, &command_volume_change_type, &out), 0);
	assert_int_equal(apply(&f, &command_volume_takeover_type, &c), 0);
	report(1, NODE_KEPT);
	away[1] = true;
	run(MINUTE);
	assert_true(is_good_on(2) && is_good_on(3));
	up[1] = true;
	away[1] = false;
	run(MINUTE);
	v = row();
	assert_int_equal(v.n_members, 3);
	assert_true(node_replica_is_kept(store_volume_on(&v, 1)));
}

static void run_without_reports(usec_t time)
{
	for (usec_t end = now + time; now < end; now += STEP)
		turn();
}

/* Both replicas lose power. Only the primary returns, and nothing uses the volume. */
static void power_cut(void)
{
	for (struct command_level l = {2}; l.level <= FEATURE_KEPT_REPLICAS; l.level++)
		assert_int_equal(apply(&f, &command_level_type, &l), 0);
	rebooted[1] = rebooted[2] = true;
	up[2] = false;
	report(1, 201);
	run_without_reports(2 * COLD_WAIT);
	assert_int_equal(n_entries, 0);
}

static void unused_volume_waits_for_the_report_of_a_late_node(void **state KEDGE_UNUSED)
{
	power_cut();
	up[2] = true;
	run_without_reports(USEC_PER_SEC);
	assert_int_equal(n_entries, 0);
	report(2, 202);
	run_without_reports(USEC_PER_SEC);
	assert_true(is_good_on(1) && is_good_on(2));
}

static void unused_volume_resumes_after_replace_after(void **state KEDGE_UNUSED)
{
	power_cut();
	away[2] = true;
	run_without_reports(USEC_PER_SEC);
	assert_true(is_good_on(1));
}

/* To start a VM on 2 would put 1 out of sync, and the cold start after their reports would keep it. */
static void no_takeover_before_any_report(void **state KEDGE_UNUSED)
{
	for (struct command_level l = {2}; l.level <= FEATURE_KEPT_REPLICAS; l.level++)
		assert_int_equal(apply(&f, &command_level_type, &l), 0);
	rebooted[1] = true;
	turn();
	assert_int_equal(scheduler_lead(&n->disk_views[0], 2), MEMBER_TAKEOVER);
	rebooted[2] = true;
	turn();
	assert_int_equal(scheduler_lead(&n->disk_views[0], 2), MEMBER_NEVER);
}

#define T(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

static void move_to_pool(void)
{
	for (uint32_t level = store_level(f.s) + 1; level <= FEATURE_POOLS; level++)
		assert_int_equal(apply(&f, &command_level_type, &(struct command_level){level}), 0);
	assert_int_equal(apply(&f, &command_volume_pool_type, &(struct command_volume_pool){"disk", "hdd"}), 0);
	for (node_id_t node = 1; node <= 2; node++) {
		struct command_volume_report c = {.id = ID, .node = node, .incarnation = node + 100, .pool = "hdd"};

		assert_string_equal(row().members[node - 1].pool, "");
		(void)snprintf(c.replica, sizeof c.replica, "%032x", node);
		assert_int_equal(apply(&f, &command_volume_report_type, &c), 0);
	}
	run(MINUTE);
	assert_true(is_good_on(1) && is_good_on(2) && n_entries == 0);
}

static void a_replica_leaves_a_failing_pool(void **state KEDGE_UNUSED)
{
	move_to_pool();
	failing = 2;
	run(MINUTE);
	assert_true(is_good_on(1) && is_good_on(3) && row().n_members == 2);
	assert_string_equal(row().members[1].pool, "hdd");
}

static void a_primary_in_a_failing_pool_keeps_two_others(void **state KEDGE_UNUSED)
{
	move_to_pool();
	failing = 1;
	run(10 * MINUTE);
	assert_true(is_good_on(2) && is_good_on(3) && n_entries <= 3);
}

/* ---- a rolled-back store (V57) ---- */

static void report_epochs(node_id_t node, uint32_t active, uint32_t promised, uint64_t room)
{
	struct command_volume_report c = {.id = ID,
					  .node = node,
					  .incarnation = node + 200,
					  .room = room,
					  .found = {true, active, promised, 0, 0}};

	(void)snprintf(c.replica, sizeof c.replica, "%032x", node);
	assert_int_equal(apply(&f, &command_volume_report_type, &c), 0);
}

static void report_epoch(node_id_t node, uint32_t epoch, uint64_t room)
{
	report_epochs(node, epoch, epoch, room);
}

/* All three were in sync. Node 3 stays away. */
static void restore(void)
{
	move_to_pool();
	want(3);
	run(MINUTE);
	assert_true(is_good_on(3));
	rebooted[1] = rebooted[2] = rebooted[3] = away[3] = true;
	up[3] = false;
}

/* After the cold start, a letter per node: in Sync, Kept, or Out of sync and free to rejoin. */
static const char *cold_start(void)
{
	static char text[NODES + 1];
	struct store_volume v;

	run_without_reports(COLD_WAIT + USEC_PER_SEC);
	v = row();
	assert_int_not_equal(v.cold, 0);
	for (size_t i = 0; i < NODES; i++)
		text[i] = "OSK"[v.members[i].in_sync + 2 * store_replica_is_kept(&v.members[i])];
	return text;
}

/* The growth takes an epoch of its own, once the last replica without room has left. */
static void a_growth_completes_within_the_cold_start(void **state)
{
	for (unsigned has_room = 0; has_room < 8; has_room++) {
		assert_int_equal(tear_down(state) | set_up(state), 0);
		restore();
		assert_int_equal(apply(&f, &command_volume_grow_type, &(struct command_volume_grow){"disk", 2 << 20}),
				 0);
		up[3] = true;
		for (node_id_t node = 1; node <= NODES; node++)
			report_epoch(node, 20 - node, (1 + (has_room >> (node - 1) & 1)) << 20);
		assert_string_equal(cold_start(), "SOO");
		assert_int_equal(row().size, (1 + (has_room & 1)) << 20);
	}
}

static void a_growth_waits_for_a_late_replica(void **state KEDGE_UNUSED)
{
	restore();
	assert_int_equal(apply(&f, &command_volume_grow_type, &(struct command_volume_grow){"disk", 2 << 20}), 0);
	report_epoch(1, 20, 2 << 20);
	report_epoch(2, 20, 2 << 20);
	assert_string_equal(cold_start(), "SOK");
}

static void report_stale(void)
{
	report_epoch(3, 10, 0);
}

static void a_report_that_overtakes_the_cold_start_leaves_no_stale_replica_in_sync(void **state KEDGE_UNUSED)
{
	restore();
	report_epoch(1, 20, 0);
	report_epoch(2, 20, 0);
	in_flight = report_stale;
	assert_string_equal(cold_start(), "SOK");
}

/* The leader's report for a replica that cannot be opened has no epochs. */
static void a_replica_of_unknown_age_is_kept(void **state KEDGE_UNUSED)
{
	restore();
	report_epoch(1, 20, 0);
	report_epoch(2, 20, 0);
	report(3, 999);
	assert_string_equal(cold_start(), "SOK");
}

/* Node 1 was resyncing from node 3. It raises the epoch only while it sees no other member. */
static void a_partial_primary_overwrites_no_replica(void **state KEDGE_UNUSED)
{
	restore();
	report_epochs(1, 15, 20, 0);
	report_epoch(2, 10, 0);
	assert_string_equal(cold_start(), "SKK");
}

static bool reveals_rollback(node_id_t node, uint32_t epoch)
{
	const struct command_volume_report c = {.incarnation = 999, .found = {true, epoch, epoch, 0, 0}};
	const struct store_volume v = row();

	return store_report_reveals_rollback(&v, store_volume_on(&v, node), &c);
}

static void no_member_is_added_until_the_primary_has_raised_the_epoch(void **state KEDGE_UNUSED)
{
	struct command_volume_change bump = {.id = ID, .from = 1, .kind = 2};

	move_to_pool();
	rebooted[1] = rebooted[2] = true;
	report_epochs(1, 15, 20, 0);
	report_epoch(2, 10, 0);
	want(3);
	run_without_reports(MINUTE);
	assert_int_not_equal(row().cold, 0);
	assert_int_equal(row().n_members, 2);
	while ((bump.epoch = row().epoch) < 20)
		assert_int_equal(apply(&f, &command_volume_change_type, &bump), 0);
	run_without_reports(MINUTE);
	assert_int_equal(row().n_members, 3);
	bump.epoch = 20;
	assert_int_equal(apply(&f, &command_volume_change_type, &bump), 0);
	assert_false(reveals_rollback(3, 20));
	assert_true(reveals_rollback(3, 21)); /* it has newer files from a forgotten membership */
}

/* The cold start reuses the epoch in which node 2 was active. */
static void the_cold_start_vouches_for_no_forgotten_epoch(void **state KEDGE_UNUSED)
{
	struct store_volume v;
	uint32_t image;

	restore();
	image = row().epoch;
	report_epoch(1, 20, 0);
	report_epoch(2, image + 1, 0);
	assert_string_equal(cold_start(), "SOK");
	v = row();
	assert_int_equal(store_replica_unproven_epoch(&v.members[1]), image + 1);
	assert_int_equal(v.members[1].reported, 202);
	assert_false(reveals_rollback(2, image + 1)); /* a reboot during its resync */
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		T(unused_volume_waits_for_the_report_of_a_late_node),
		T(no_takeover_before_any_report),
		T(unused_volume_resumes_after_replace_after),
		T(fewer_are_wanted_as_the_primary_dies),
		T(a_replica_leaves_a_failing_pool),
		T(a_primary_in_a_failing_pool_keeps_two_others),
		T(the_same_with_long_leases),
		T(a_damaged_primary_hands_over),
		T(both_are_damaged),
		T(what_comes_again_and_again_slows_down),
		T(what_is_kept_outlives_its_nodes_absence),
		T(a_growth_completes_within_the_cold_start),
		T(a_growth_waits_for_a_late_replica),
		T(a_report_that_overtakes_the_cold_start_leaves_no_stale_replica_in_sync),
		T(a_replica_of_unknown_age_is_kept),
		T(a_partial_primary_overwrites_no_replica),
		T(no_member_is_added_until_the_primary_has_raised_the_epoch),
		T(the_cold_start_vouches_for_no_forgotten_epoch),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

/* SPDX-License-Identifier: Apache-2.0
 * The leader's decisions about a volume whose row is older than its replicas. */
#include "store/volumes/rollback.h"
#include "tests/unit/node/node_volume_fixture.h"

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

static void a_growth_waits_for_a_late_replica(void **)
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

static void a_report_that_overtakes_the_cold_start_leaves_no_stale_replica_in_sync(void **)
{
	restore();
	report_epoch(1, 20, 0);
	report_epoch(2, 20, 0);
	in_flight = report_stale;
	assert_string_equal(cold_start(), "SOK");
}

/* The leader's report for a replica that cannot be opened has no epochs. */
static void a_replica_of_unknown_age_is_kept(void **)
{
	restore();
	report_epoch(1, 20, 0);
	report_epoch(2, 20, 0);
	report(3, 999);
	assert_string_equal(cold_start(), "SOK");
}

/* Node 1 was resyncing from node 3. It raises the epoch only while it sees no other member. */
static void a_partial_primary_overwrites_no_replica(void **)
{
	restore();
	report_epochs(1, 15, 20, 0);
	report_epoch(2, 10, 0);
	assert_string_equal(cold_start(), "SKK");
}

static bool reveals_rollback(node_id_t node, uint32_t epoch)
{
	struct command_volume_report c = {.incarnation = 999, .found = {true, epoch, epoch, 0, 0}};
	const struct store_volume v = row();

	(void)snprintf(c.replica, sizeof c.replica, "%032x", node);
	return store_report_reveals_rollback(&v, store_volume_on(&v, node), &c);
}

static void no_member_is_added_until_the_primary_has_raised_the_epoch(void **)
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
static void the_cold_start_vouches_for_no_forgotten_epoch(void **)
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

/* ---- the same without a reboot (V58) ---- */

static bool awaits_cold(void)
{
	const struct store_volume v = row();

	return store_volume_awaits_cold(&v);
}

static void an_older_replica_does_not_take_over(void **)
{
	uint32_t image;

	move_to_pool();
	image = row().epoch;
	rebooted[1] = true;
	report_epoch(1, image + 1, 0);
	run_without_reports(MINUTE);
	assert_true(awaits_cold());
	assert_int_equal(row().epoch, image);
	rebooted[2] = true;
	report_epoch(2, image, 0);
	run_without_reports(USEC_PER_SEC);
	assert_int_equal(row().cold, image + 1);
	assert_true(is_good_on(1) && !is_good_on(2) && !awaits_cold());
}

static void a_replica_that_the_row_has_passed_is_kept(void **)
{
	struct command_volume_change change = {.id = ID, .from = 1, .node = 2};
	uint32_t image;

	move_to_pool();
	change.epoch = image = row().epoch;
	assert_int_equal(apply(&f, &command_volume_change_type, &change), 0);
	assert_false(reveals_rollback(2, image));
	assert_true(reveals_rollback(2, image + 1));
	assert_false(reveals_rollback(2, image + 2)); /* a cold start decides */
}

static void report_forgotten(node_id_t node, uint32_t epoch)
{
	struct command_volume_report c = {
		.id = ID, .node = node, .incarnation = node + 200, .found = {true, epoch, epoch, 0, 0}};
	const struct store_volume v = row();

	(void)snprintf(c.replica, sizeof c.replica, "%032x", node);
	store_report_forgotten_files(&v, store_volume_on(&v, node), &c);
	assert_int_equal(apply(&f, &command_volume_report_type, &c), 0);
	rebooted[node] = true;
}

/* The start of a VM reuses the epoch in which node 2 wrote last, so the epochs alone prove nothing. */
static void an_overtaken_replica_is_not_overwritten(void **state)
{
	for (unsigned is_removed = 0; is_removed < 2; is_removed++) {
		struct command_volume_takeover start = {.id = ID, .node = 1, .confirmed = true};
		struct command_volume_change remove = {.id = ID, .from = 1, .node = 2};
		struct store_volume v;

		assert_int_equal(tear_down(state) | set_up(state), 0);
		move_to_pool();
		start.epoch = row().epoch;
		remove.epoch = start.epoch + 1;
		assert_int_equal(apply(&f, &command_volume_takeover_type, &start), 0);
		if (is_removed)
			assert_int_equal(apply(&f, &command_volume_change_type, &remove), 0);
		report_forgotten(2, start.epoch + 1);
		assert_int_equal(awaits_cold(), !is_removed);
		if (!is_removed) {
			rebooted[1] = true;
			report_epoch(1, start.epoch + 1, 0);
			run_without_reports(USEC_PER_SEC);
		}
		v = row();
		assert_true(is_good_on(1) && store_replica_is_kept(store_volume_on(&v, 2)));
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		T(a_growth_completes_within_the_cold_start),
		T(a_growth_waits_for_a_late_replica),
		T(a_report_that_overtakes_the_cold_start_leaves_no_stale_replica_in_sync),
		T(a_replica_of_unknown_age_is_kept),
		T(a_partial_primary_overwrites_no_replica),
		T(no_member_is_added_until_the_primary_has_raised_the_epoch),
		T(the_cold_start_vouches_for_no_forgotten_epoch),
		T(an_older_replica_does_not_take_over),
		T(a_replica_that_the_row_has_passed_is_kept),
		T(an_overtaken_replica_is_not_overwritten),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

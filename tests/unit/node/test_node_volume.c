/* SPDX-License-Identifier: Apache-2.0
 * The leader's decisions about the replicas of a volume. */
#include "tests/unit/node/node_volume_fixture.h"

/* A node that died counts as up until its lease is not fresh any more, and just then fewer replicas are asked for. */
static void fewer_are_wanted_as_the_primary_dies(void **)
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

static void the_same_with_long_leases(void **)
{
	n->config.timing = &timing_wan;
	want(1);
	run(timing_wan.fresh);
	up[1] = false;
	run(MINUTE);
	assert_true(is_good_on(2));
}

static void a_damaged_primary_hands_over(void **)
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
static void both_are_damaged(void **)
{
	broken[1] = broken[2] = true;
	run(MINUTE);
	assert_int_equal(n_entries, 0);
	assert_int_equal(row().primary, 1);
}

/* Somebody's script asks for one replica and for three in turn, for an hour. */
static void what_comes_again_and_again_slows_down(void **)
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
static void what_is_kept_outlives_its_nodes_absence(void **)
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

/* Both replicas lose power. Only the primary returns, and nothing uses the volume. */
static void power_cut(void)
{
	rebooted[1] = rebooted[2] = true;
	up[2] = false;
	report(1, 201);
	run_without_reports(2 * COLD_WAIT);
	assert_int_equal(n_entries, 0);
}

static void unused_volume_waits_for_the_report_of_a_late_node(void **)
{
	power_cut();
	up[2] = true;
	run_without_reports(USEC_PER_SEC);
	assert_int_equal(n_entries, 0);
	report(2, 202);
	run_without_reports(USEC_PER_SEC);
	assert_true(is_good_on(1) && is_good_on(2));
}

static void unused_volume_resumes_after_replace_after(void **)
{
	power_cut();
	away[2] = true;
	run_without_reports(USEC_PER_SEC);
	assert_true(is_good_on(1));
}

/* To start a VM on 2 would put 1 out of sync, and the cold start after their reports would keep it. */
static void no_takeover_before_any_report(void **)
{
	rebooted[1] = true;
	turn();
	assert_int_equal(scheduler_lead(&n->disk_views[0], 2), MEMBER_TAKEOVER);
	rebooted[2] = true;
	turn();
	assert_int_equal(scheduler_lead(&n->disk_views[0], 2), MEMBER_NEVER);
}

static void a_replica_leaves_a_failing_pool(void **)
{
	move_to_pool();
	failing = 2;
	run(MINUTE);
	assert_true(is_good_on(1) && is_good_on(3) && row().n_members == 2);
	assert_string_equal(row().members[1].pool, "hdd");
}

static void a_primary_in_a_failing_pool_keeps_two_others(void **)
{
	move_to_pool();
	failing = 1;
	run(10 * MINUTE);
	assert_true(is_good_on(2) && is_good_on(3) && n_entries <= 3);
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
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

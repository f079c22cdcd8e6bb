/* SPDX-License-Identifier: Apache-2.0
 * The decisions of a site shutdown in virtual time, its record in the store, and the watchdog's rule. */
#include "agent/power/internal.h"
#include "agent/power/watchdog.h"
#include "store/levels.h"

#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#define SEC      USEC_PER_SEC
#define OLD_BOOT 11
#define NEW_BOOT 13

static struct power_view view;
static struct store_vm vms[3];
static struct power_change change;

static void set_up(node_id_t node, uint64_t boot)
{
	view.nodes[node] = (struct power_node){.exists = true, .is_up = true, .boot = boot, .applied = 5};
}

static void set_silent(node_id_t node, bool is_down)
{
	view.nodes[node] = (struct power_node){.exists = true, .is_down = is_down};
}

/* Three participants, and a deadline at 100 s. */
static void begin(enum power_state state, size_t n_vms)
{
	view = (struct power_view){.vms = vms, .n_vms = n_vms};
	change.record = (struct store_power){.revision = 5, .state = state, .duration = 100 * SEC};
	for (node_id_t i = 1; i <= 3; i++) {
		set_up(i, OLD_BOOT);
		change.record.boots[i] = OLD_BOOT;
		vms[i - 1] = (struct store_vm){.owner = i, .gen = 7, .spec.priority = 100 * i};
	}
	vms[2].is_export = true;
	vms[2].spec.priority = 0;
}

static bool decide(void)
{
	change.command = (struct command_power){0};
	return power_shutdown_decide(&view, &change);
}

static void expect_state(enum power_state state)
{
	assert_true(decide());
	assert_int_equal(change.record.state, state);
}

static void expect_wave(uint64_t rank, bool hard)
{
	expect_state(POWER_STOPPING);
	assert_true(change.command.ends_vms);
	assert_int_equal(change.command.rank, rank);
	assert_int_equal(change.command.hard, hard);
}

static void test_waves_go_by_priority_and_exports_last(void **)
{
	static const uint64_t ranks[] = {100, 200, POWER_RANK_EXPORT};

	begin(POWER_STOPPING, 3);
	for (size_t i = 0; i < 3; i++) {
		expect_wave(ranks[i], false);
		vms[i].end_gen = vms[i].gen;
		assert_false(decide());
		vms[i].owner = 0;
	}
	expect_state(POWER_STOPPED);
	view.nodes[2].applied = 4;
	assert_false(decide());
	view.nodes[2].applied = 5;
	expect_state(POWER_OFF);
	assert_false(decide());
}

static void test_the_deadline_bounds_everything(void **)
{
	begin(POWER_STOPPING, 3);
	view.nodes[2].applied = 0;
	view.elapsed = 49 * SEC;
	expect_wave(100, false);
	view.elapsed = 50 * SEC;
	expect_wave(POWER_RANK_EXPORT, false);
	view.elapsed = 100 * SEC;
	expect_wave(POWER_RANK_EXPORT, true);
	for (size_t i = 0; i < 3; i++) {
		vms[i].end_gen = vms[i].gen;
		vms[i].end_hard = true;
	}
	assert_false(decide());
	view.elapsed = 110 * SEC;
	expect_state(POWER_STOPPED);
	expect_state(POWER_OFF);
}

static void test_a_late_placement_is_stopped_and_a_dead_owner_ignored(void **)
{
	begin(POWER_STOPPED, 1);
	expect_wave(100, false);
	set_silent(1, true);
	expect_state(POWER_STOPPED);
	expect_state(POWER_OFF);
}

static void test_one_crash_does_not_end_it(void **)
{
	begin(POWER_STOPPED, 0);
	change.record.keep_on = true;
	set_up(1, NEW_BOOT);
	expect_state(POWER_STOPPED);
	assert_int_equal(change.record.boots[1], NEW_BOOT);
	assert_false(decide());
}

static void test_a_power_cut_ends_it_without_the_dead_node(void **)
{
	for (enum power_state at = POWER_STOPPING; at <= POWER_STOPPED; at++) {
		begin(at, 3);
		set_up(1, NEW_BOOT);
		set_up(2, NEW_BOOT);
		set_silent(3, false);
		assert_false(decide());
		set_silent(3, true);
		expect_state(POWER_DONE);
	}
	begin(POWER_OFF, 0);
	set_up(1, NEW_BOOT); /* the others could not power off */
	expect_state(POWER_DONE);
}

static void test_a_witness_takes_no_part(void **)
{
	begin(POWER_STOPPED, 0);
	view.nodes[3] = (struct power_node){.exists = true, .is_witness = true, .is_up = true};
	change.record.boots[2] = change.record.boots[3] = 0;
	set_silent(2, true);
	expect_state(POWER_OFF);
	assert_int_equal(change.record.boots[3], 0);
	set_silent(1, true);
	assert_false(decide());
	set_up(2, NEW_BOOT); /* it was off during the shutdown, and is the only one that returns */
	expect_state(POWER_DONE);
}

static void test_a_request_after_the_return_is_a_new_shutdown(void **)
{
	begin(POWER_OFF, 0);
	assert_true(power_shutdown_is_joinable(&view, &change.record, 1, OLD_BOOT));
	set_silent(1, false); /* the leader has not had its own report yet */
	assert_false(power_shutdown_is_joinable(&view, &change.record, 1, NEW_BOOT));
	set_up(2, NEW_BOOT);
	assert_false(power_shutdown_is_joinable(&view, &change.record, 3, OLD_BOOT));
}

static int apply_body(struct store *s, struct buf *body)
{
	struct store_result result;
	struct buf entry = {0};

	command_begin(&(struct command_head){.wall = 1, .bodies = 1}, &entry);
	buf_append(&entry, body->data, body->len);
	assert_int_equal(store_apply(s, store_applied(s) + 1, entry.data, entry.len, &result), 0);
	buf_free(&entry);
	buf_free(body);
	return result.code;
}

static int apply_change(struct store *s)
{
	struct buf body = {0};

	power_encode(&change, &body);
	return apply_body(s, &body);
}

static void test_the_record_needs_its_level_and_revision(void **)
{
	struct store_power read;
	struct err e = {0};
	struct store *s;

	assert_int_equal(store_open(":memory:", &s, &e), 0);
	change = (struct power_change){.record = {.state = POWER_DRAINING, .is_reboot = true, .node = NODES_MAX}};
	change.record.boots[NODES_MAX] = UINT64_MAX;
	while (store_level(s) < FEATURE_POWER) {
		struct buf body = {0};

		assert_int_equal(apply_change(s), PROTO_E_CONFLICT);
		message_encode(&command_level_type, &(struct command_level){.level = store_level(s) + 1}, &body);
		assert_int_equal(apply_body(s, &body), 0);
	}
	assert_int_equal(apply_change(s), 0);
	assert_int_equal(apply_change(s), PROTO_E_CONFLICT);
	store_power(s, &read);
	assert_int_equal(read.state, POWER_DRAINING);
	assert_true(read.is_reboot && read.node == NODES_MAX && read.boots[NODES_MAX] == UINT64_MAX);
	change.record.revision = read.revision;
	change.record.state = POWER_STATES;
	assert_int_equal(apply_change(s), PROTO_E_INVALID);
	assert_null(store_close(s));
}

static void test_the_watchdog_is_fed_only_while_a_freeze_is_certain(void **)
{
	struct guard_page *page = xcalloc(1, sizeof *page);
	struct guard_slot *slot = guard_slot(page, SLOTS_MAX - 1);
	const usec_t deadline = 100 * SEC, last = deadline - WATCHDOG_LEAD;
	pid_t guest = fork();

	if (guest == 0)
		for (;;)
			(void)pause();
	assert_true(guest > 0);
	atomic_store(&page->deadline, deadline);
	assert_int_equal(watchdog_judge(NULL, deadline), WATCHDOG_SAFE);
	assert_int_equal(watchdog_judge(page, deadline), WATCHDOG_SAFE);
	slot->vm[0] = 'a';
	atomic_store(&slot->pid, (uint64_t)guest);
	atomic_store(&slot->start_time, process_start_time(guest));
	atomic_store(&slot->state, GUARD_RUNNING);
	assert_int_equal(watchdog_judge(page, deadline), WATCHDOG_SAFE); /* no other node may run it */

	atomic_store(&slot->guarded, 1);
	assert_int_equal(watchdog_judge(page, last - SEC), WATCHDOG_SAFE);
	assert_int_equal(watchdog_judge(page, last), WATCHDOG_CLOSING);
	assert_int_equal(watchdog_judge(page, last + 1), WATCHDOG_UNSAFE);
	assert_true(last + WATCHDOG_IN_TIME < deadline + timing_lan.freeze_max);

	assert_int_equal(kill(guest, SIGSTOP), 0); /* as the spare does: the slot does not show it */
	assert_int_equal(waitpid(guest, NULL, WUNTRACED), guest);
	assert_int_equal(watchdog_judge(page, deadline), WATCHDOG_SAFE);
	assert_int_equal(kill(guest, SIGCONT), 0);
	assert_int_equal(waitpid(guest, NULL, WCONTINUED), guest);
	assert_int_equal(watchdog_judge(page, deadline), WATCHDOG_UNSAFE);
	assert_int_equal(kill(guest, SIGKILL), 0);
	assert_int_equal(waitpid(guest, NULL, 0), guest);
	assert_int_equal(watchdog_judge(page, deadline), WATCHDOG_SAFE);
	free(page);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_waves_go_by_priority_and_exports_last),
		cmocka_unit_test(test_the_deadline_bounds_everything),
		cmocka_unit_test(test_a_late_placement_is_stopped_and_a_dead_owner_ignored),
		cmocka_unit_test(test_one_crash_does_not_end_it),
		cmocka_unit_test(test_a_power_cut_ends_it_without_the_dead_node),
		cmocka_unit_test(test_a_witness_takes_no_part),
		cmocka_unit_test(test_a_request_after_the_return_is_a_new_shutdown),
		cmocka_unit_test(test_the_record_needs_its_level_and_revision),
		cmocka_unit_test(test_the_watchdog_is_fed_only_while_a_freeze_is_certain),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

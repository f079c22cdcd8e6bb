/* SPDX-License-Identifier: Apache-2.0
 * Who waits for whom, which clocks stop, and when schedules are due. */
#include "agent/scheduler/holds.h"
#include "base/date.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#define MINUTE (60 * USEC_PER_SEC)
#define HOUR   (60 * MINUTE)
#define WEEK   (168 * HOUR)

static usec_t at(const char *time)
{
	usec_t wall;

	assert_true(date_parse_rfc3339(time, &wall));
	return wall;
}

static bool waits(enum hold_actor actor, enum hold hold)
{
	return hold_obstacle(actor, HOLD_BIT(hold), NULL, 0) == hold;
}

static void no_two_actors_disturb_a_vm(void **)
{
	for (enum hold_actor actor = 0; actor < ACTORS; actor++) {
		assert_int_equal(hold_obstacle(actor, 0, NULL, 0), HOLD_NONE);
		assert_true(waits(actor, HOLD_SITE));
		assert_int_equal(waits(actor, HOLD_PATCH), actor != ACTOR_HOSTS_QUEUE);
		assert_int_equal(waits(actor, HOLD_MIGRATION), actor != ACTOR_HOSTS_QUEUE);
		assert_int_equal(waits(actor, HOLD_HOSTS), actor != ACTOR_RESIZE);
	}
	for (enum hold hold = HOLD_SITE; hold < HOLDS; hold++) {
		assert_int_equal(waits(ACTOR_PATCH, hold), hold != HOLD_DRAINED_OUT);
		assert_int_equal(waits(ACTOR_MOVE, hold), hold != HOLD_DRAINED_OUT);
	}
	assert_true(waits(ACTOR_RESIZE, HOLD_DRAIN));
}

/* Whatever it waits for cannot begin again, and runs out its own clock. */
static void a_queued_update_neither_starves_nor_deadlocks(void **)
{
	const hold_set_t both = HOLD_BIT(HOLD_HOSTS_QUEUED) | HOLD_BIT(HOLD_PATCH);

	assert_int_equal(hold_obstacle(ACTOR_HOSTS_QUEUE, HOLD_BIT(HOLD_PATCH), NULL, 0), HOLD_NONE);
	assert_int_equal(hold_obstacle(ACTOR_HOSTS_DRAIN, both, NULL, 0), HOLD_PATCH);
	assert_true(hold_clock_runs(both | HOLD_BIT(HOLD_DRAIN)) && !hold_interrupts(both | HOLD_BIT(HOLD_DRAIN)));
	assert_true(waits(ACTOR_PATCH, HOLD_HOSTS_QUEUED) && waits(ACTOR_MOVE, HOLD_HOSTS_QUEUED));
	assert_false(waits(ACTOR_HOSTS_DRAIN, HOLD_HOSTS_QUEUED));
}

static void no_clock_runs_while_kedge_keeps_the_guest_down(void **)
{
	for (enum hold hold = HOLD_SITE; hold < HOLDS; hold++) {
		bool interrupts = hold == HOLD_SITE || hold == HOLD_HOSTS;

		assert_int_equal(hold_interrupts(HOLD_BIT(hold)), interrupts);
		assert_int_equal(hold_clock_runs(HOLD_BIT(hold)), !interrupts && hold != HOLD_DRAINED_OUT);
	}
}

static void a_closed_window_is_reported_first(void **)
{
	const usec_t last = at("2027-01-10T04:59:00Z");
	struct calendar window;

	assert_int_equal(calendar_parse_window("Sun 02:00-05:00", &window, NULL), 0);
	assert_int_equal(hold_obstacle(ACTOR_HOSTS_DRAIN, 0, &window, last), HOLD_NONE);
	assert_int_equal(hold_obstacle(ACTOR_HOSTS_DRAIN, HOLD_BIT(HOLD_PATCH), &window, last), HOLD_PATCH);
	assert_int_equal(hold_obstacle(ACTOR_HOSTS_DRAIN, HOLD_BIT(HOLD_PATCH), &window, last + MINUTE), HOLD_WINDOW);
}

static void a_schedule_reports_each_time_once(void **)
{
	const usec_t first = at("2027-01-10T02:00:00Z");
	const struct {
		const char *text;
		usec_t wall;
		enum schedule_event event;
		usec_t due;
	} steps[] = {
		{"Sun 02:00", first - WEEK + MINUTE, SCHEDULE_WAIT, first},
		{"Sun 02:00", first - 1, SCHEDULE_WAIT, first},
		{"Sun 02:00", first, SCHEDULE_DUE, first + WEEK},
		{"Sun 02:00", first - MINUTE, SCHEDULE_WAIT, first + WEEK}, /* the clock is set back */
		{"Sun 02:00", first + MINUTE, SCHEDULE_WAIT, first + WEEK},
		{"Sun 02:00", first + WEEK + HOUR, SCHEDULE_DUE, first + 2 * WEEK},
		{"Sun 02:00", first + 4 * WEEK + HOUR + 1, SCHEDULE_MISSED, first + 5 * WEEK},
		{"Sun 02:00", first - 2 * HOUR, SCHEDULE_WAIT, first}, /* it was weeks ahead */
		{"Sun 01:00", first, SCHEDULE_WAIT, first + WEEK - HOUR},
		{"Sun 01:00 Nowhere/Land", first + 2 * WEEK, SCHEDULE_WAIT, first + WEEK - HOUR},
		{"", first + 2 * WEEK, SCHEDULE_WAIT, 0},
	};
	uint64_t hash = 0, due = 0;

	for (size_t i = 0; i < ARRAY_LEN(steps); i++) {
		assert_int_equal(schedule_step(steps[i].text, steps[i].wall, &hash, &due), steps[i].event);
		assert_int_equal(due, steps[i].due);
	}
	assert_int_equal(hash, 0);
}

/* Berlin's clocks skip 02:30 on one Sunday, and repeat it on another. */
static void a_schedule_follows_the_clocks_of_its_zone(void **)
{
	uint64_t hash = 0, due = 0;
	unsigned runs[3] = {0};

	for (usec_t wall = at("2027-01-01T00:00:00Z"), end = wall + 52 * WEEK; wall < end; wall += 30 * MINUTE)
		runs[schedule_step("Sun 02:30 Europe/Berlin", wall, &hash, &due)]++;
	assert_int_equal(runs[SCHEDULE_DUE], 52);
	assert_int_equal(runs[SCHEDULE_MISSED], 0);
	assert_int_equal(due, at("2028-01-02T01:30:00Z"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(no_two_actors_disturb_a_vm),
		cmocka_unit_test(a_queued_update_neither_starves_nor_deadlocks),
		cmocka_unit_test(no_clock_runs_while_kedge_keeps_the_guest_down),
		cmocka_unit_test(a_closed_window_is_reported_first),
		cmocka_unit_test(a_schedule_reports_each_time_once),
		cmocka_unit_test(a_schedule_follows_the_clocks_of_its_zone),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

/* SPDX-License-Identifier: Apache-2.0
 * The decisions of VM sets: tables, and properties of random histories. */
#include "agent/scheduler/scheduler.h"
#include "features/load_balancers/holder.h"
#include "features/sets/sets.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#define SECOND USEC_PER_SEC
#define HOUR   (3600 * SECOND)

static void test_scaling(void **)
{
	static const struct {
		uint32_t current, measured, scheduled;
		double load, forecast;
		uint32_t count, seconds;
		const char *reason;
		uint32_t unmeasured;
	} cases[] = {
		{0, 0, 0, 0, 0, 2, 0, "definition", 0},
		{9, 9, 0, 9, 0, 8, 0, "maximum", 0},
		{2, 2, 5, 0, 0, 5, 0, "schedule", 0},
		{2, 2, 3, 0, 1.9, 4, 0, "forecast", 0},
		{2, 2, 0, 0, 99, 8, 0, "forecast", 0},
		{2, 2, 0, 1.8, 0, 4, 60, "load is 90%", 0},
		{2, 2, 0, 1.05, 0, 2, 999, "", 0},
		{4, 2, 0, 2, 0, 4, 999, "", 0}, /* two are still booting */
		{6, 6, 0, 1.2, 0, 3, 300, "load is 20%", 0},
		{6, 6, 4, 0, 0, 4, 300, "load is 0%", 0},
		{6, 5, 0, 0, 0, 6, 999, "", 1},
		{6, 2, 0, 0, 0, 2, 300, "load is 0%", 0}, /* four were refused, or wait */
		{6, 6, 0, 0, 3, 6, 999, "", 0},
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct set_demand d = {.current = cases[i].current,
				       .min = 2,
				       .max = 8,
				       .scheduled = cases[i].scheduled,
				       .target_percent = 50,
				       .measured = cases[i].measured,
				       .unmeasured = cases[i].unmeasured,
				       .load = cases[i].load,
				       .forecast = cases[i].forecast,
				       .out_after = 60 * SECOND,
				       .in_after = 300 * SECOND};
		struct set_pressure pressure = {0};
		char reason[REASON_BYTES_MAX] = "";
		uint32_t count;

		while ((count = set_scale(&d, &pressure, reason)) == d.current && d.now < 999 * SECOND)
			d.now += SECOND;
		assert_int_equal(count, cases[i].count);
		assert_int_equal(d.now, cases[i].seconds * SECOND);
		assert_non_null(strstr(reason, cases[i].reason));
	}
}

static void test_overload_needs_busy_members_and_a_way_out(void **)
{
	struct set_demand d = {.max = 3, .target_percent = 50, .measured = 2, .least_load = 0.8};

	assert_true(set_is_overloaded(&d));
	d.measured = 3;
	assert_false(set_is_overloaded(&d));
	d.measured = 2;
	d.least_load = 0.1;
	assert_false(set_is_overloaded(&d));
	d.target_percent = 0;
	assert_false(set_is_overloaded(&d));
}

static void test_a_failover_is_not_held_against_a_member(void **)
{
	struct set_health h = {0};

	for (unsigned i = 1; i <= 11; i++) /* it passes, but never for long enough */
		set_observe(&h, i % 2 ? SET_FAILING : SET_PASSING, 2 * SECOND, i * SECOND);
	assert_int_equal(h.unready_for, 10 * SECOND);
	set_observe(&h, SET_FAILING, 0, HOUR);
	assert_int_equal(h.unready_for, 10 * SECOND);
	set_observe(&h, SET_EXCUSED, 0, HOUR + SECOND);
	assert_int_equal(h.unready_for, 0);
}

struct world {
	struct set_member m[GROUP_VMS_MAX];
	uint32_t n, desired, surge, created, seed;
	bool is_broken;      /* new members fail */
	uint32_t min, limit; /* the members that fit; 0: any number */
};

static uint32_t draw(struct world *w, uint32_t below)
{
	return (uint32_t)rand_r(&w->seed) % below;
}

static void let_time_pass(struct world *w)
{
	struct set_member *m = &w->m[draw(w, w->n)];

	m->crowding = draw(w, 4);
	m->is_drained = m->phase == SET_DRAINING;
	if (m->is_deleted) {
		*m = w->m[--w->n];
	} else if (m->phase == SET_NEW) {
		m->is_ready = !w->is_broken;
		m->is_unhealthy = w->is_broken;
	}
}

/* Checks in every step that capacity and availability stay within their bounds. */
static struct set_step run(struct world *w)
{
	static const enum set_phase phases[] = {
		[SET_PROVE] = SET_PROVEN, [SET_HALT] = SET_HALTED, [SET_DRAIN] = SET_DRAINING};
	struct set_step step;

	for (unsigned i = 0; i < 1000; i++) {
		step = set_next_step(w->m, w->n, w->desired, w->surge);
		if (step.action == SET_CREATE && w->limit && w->n >= w->limit) {
			step = set_step_at_limit(w->m, w->n, w->desired, w->min);
			assert_true(step.action != SET_CREATE || w->n <= w->min);
		}
		if (step.action == SET_DRAIN && w->m[step.member].phase == SET_PROVEN && w->m[step.member].is_ready)
			assert_true(w->limit ? step.ready > w->min && step.ready >= w->limit
					     : step.ready + (w->surge == 0) > w->desired);
		if (step.action == SET_CREATE) {
			w->m[w->n++] = (struct set_member){.number = ++w->created, .is_current = true};
			assert_true(w->n <= w->desired + w->surge);
		} else if (step.action == SET_DELETE) {
			assert_true(w->m[step.member].is_drained);
			w->m[step.member].is_deleted = true;
		} else if (step.action != SET_WAIT) {
			w->m[step.member].phase = phases[step.action];
		}
		if (w->n > 0)
			let_time_pass(w);
	}
	return step;
}

static void disturb(struct world *w)
{
	w->desired = 2 + draw(w, 6);
	for (struct set_member *m = w->m; m < w->m + w->n; m++) {
		m->is_current = m->phase == SET_PROVEN && draw(w, 2);
		m->is_unhealthy = !m->is_current && draw(w, 2);
		m->is_ready = !m->is_unhealthy;
	}
}

static void test_updates_converge_or_halt(void **)
{
	for (uint32_t seed = 0; seed < 300; seed++) {
		struct world w = {.seed = seed, .surge = seed % 3};

		for (int round = 0; round < 3; round++) {
			w.is_broken = false;
			disturb(&w);
			assert_string_equal(run(&w).state, "ready");
			assert_int_equal(w.n, w.desired);
			for (size_t i = 0; i < w.n; i++)
				w.m[i].is_current = false;
			w.is_broken = true;
			assert_string_equal(run(&w).state, "halted");
			assert_int_equal(run(&w).ready, w.desired - (w.surge == 0));
		}
	}
}

static void test_a_limited_set_is_still_updated_and_repaired(void **)
{
	for (uint32_t seed = 0; seed < 200; seed++) {
		struct world w = {.seed = seed, .surge = 1 + seed % 2, .min = 1 + seed / 2 % 3, .limit = 1 + seed % 5};
		uint32_t size = w.limit > w.min ? w.limit : w.min;

		for (int round = 0; round < 3; round++) {
			disturb(&w);
			w.desired = size + seed / 6 % 3;
			assert_string_equal(run(&w).state, w.desired > size ? "limited" : "ready");
			assert_int_equal(w.n, size);
			assert_int_equal(run(&w).updated, size);
		}
	}
}

static void test_a_common_outage_removes_no_proven_member(void **)
{
	struct world w = {.n = 3, .desired = 3, .surge = 1, .is_broken = true};

	for (size_t i = 0; i < 3; i++)
		w.m[i] = (struct set_member){.phase = SET_PROVEN, .is_current = true, .is_unhealthy = true};
	assert_string_equal(run(&w).state, "degraded");
	for (size_t i = 0; i < 3; i++)
		assert_true(w.m[i].number == 0 && w.m[i].phase == SET_PROVEN);
	w.is_broken = false;
	assert_string_equal(run(&w).state, "ready");
}

static void test_a_service_moves_only_if_it_must(void **)
{
	const struct holder_node down = {0}, idle = {.is_up = true}, busy = {.is_up = true, .held = 9};
	const struct holder_node draining = {.is_up = true, .is_draining = true},
				 broken = {.is_up = true, .has_error = true};
	const struct holder_node unverified = {.is_up = true, .is_unverified = true},
				 failed = {.is_up = true, .has_failed_check = true};
	const struct {
		node_id_t holder;
		bool is_free;
		struct holder_node first, second;
		node_id_t next;
	} cases[] = {
		{0, false, idle, idle, 0},
		{0, true, busy, idle, 2},
		{0, true, draining, busy, 2},
		{0, true, broken, down, 0},
		{1, false, busy, idle, 1},
		{1, false, down, idle, 1},
		{1, true, down, idle, 2},
		{1, false, draining, idle, 0},
		{1, false, draining, draining, 1},
		{1, false, broken, idle, 0},
		{1, false, broken, broken, 1},
		{0, true, unverified, busy, 2},
		{0, true, failed, unverified, 2},
		{0, true, failed, down, 1},
		{1, false, failed, idle, 1},
		{1, false, draining, failed, 1},
		{1, false, draining, unverified, 0},
	};
	const char *reason;

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		const struct holder_view view = {
			cases[i].holder, cases[i].is_free, {down, cases[i].first, cases[i].second}};

		assert_int_equal(holder_choose(&view, &reason), cases[i].next);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_scaling),
		cmocka_unit_test(test_a_service_moves_only_if_it_must),
		cmocka_unit_test(test_a_failover_is_not_held_against_a_member),
		cmocka_unit_test(test_updates_converge_or_halt),
		cmocka_unit_test(test_overload_needs_busy_members_and_a_way_out),
		cmocka_unit_test(test_a_limited_set_is_still_updated_and_repaired),
		cmocka_unit_test(test_a_common_outage_removes_no_proven_member),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

/* SPDX-License-Identifier: Apache-2.0
 * Forecasts of generated series, and advice on sizes. */
#include "agent/scheduler/scheduler.h"
#include "features/planning/trend.h"

#include <math.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#define HOURS 840
#define GIB   (1ull << 30)

static float values[HOURS];

/* Open from 8 to 20, except on the seventh day, and growing. */
static double shop(size_t hour)
{
	return 20 + 0.02 * (double)hour + (hour % 24 >= 8 && hour % 24 < 20 && hour / 24 % 7 != 6 ? 30 : 0);
}

static void finds_trend_and_seasons_through_noise_and_gaps(void **)
{
	for (unsigned short seed = 0; seed < 50; seed++) {
		unsigned short random[3] = {1, 2, seed};
		struct trend_errors e;
		double error = 0;
		struct trend t;

		for (size_t i = 0; i < HOURS; i++)
			values[i] = erand48(random) < 0.1 ? NAN : (float)(shop(i) + 10 * erand48(random) - 5);
		assert_true(trend_fit(values, HOURS, &t) && t.is_weekly);
		assert_float_equal(t.slope, 0.02, 0.002);
		for (size_t h = 0; h < TREND_WEEK; h++)
			error += fabs(trend_at(&t, h).expected - shop(HOURS + h)) / TREND_WEEK;
		assert_true(error < 2);
		e = trend_backtest(values, HOURS);
		assert_true(e.forecast < 0.85 * e.baseline && e.within_range > 0.75);
	}
}

static void a_step_is_no_trend(void **)
{
	struct trend t;

	for (size_t i = 0; i < HOURS; i++)
		values[i] = i < 500 ? 8 : 16;
	assert_true(trend_fit(values, HOURS, &t));
	assert_float_equal(trend_at(&t, 700).expected, 16, 1);
	assert_true(trend_at(&t, 700).high > trend_at(&t, 28).high + 1);
}

static void needs_three_days_of_values(void **)
{
	struct trend t;

	for (size_t i = 0; i < HOURS; i++)
		values[i] = i % 2 ? 4 : NAN;
	assert_false(trend_fit(values, 143, &t));
	assert_int_equal(t.hours, 71);
	assert_true(trend_fit(values, 144, &t) && !t.is_weekly);
	assert_float_equal(trend_at(&t, 50).low, 4, 0.001);
	assert_int_equal(trend_backtest(values, 144).hours, 0);
}

static void advises_by_the_busiest_hour(void **)
{
	static const struct {
		size_t hours, peaks;
		struct sizing_hour peak;
		enum sizing_verdict verdict;
		struct vm_size size;
	} cases[] = {
		{23, 23, {4, GIB, 0}, SIZING_UNKNOWN, {4, 8 * GIB}},
		{24, 3, {4, GIB, 0}, SIZING_STARVED, {7, 8 * GIB}},
		{167, 0, {0, 0, 0}, SIZING_UNKNOWN, {4, 8 * GIB}},
		{168, 0, {0, 0, 0}, SIZING_IDLE, {4, 8 * GIB}},
		{168, 1, {0, 7 * GIB, 1e5f}, SIZING_OVERSIZED, {1, 8 * GIB}},
		{168, 1, {3, 1.1f * GIB, 0}, SIZING_OVERSIZED, {4, 2 * GIB}},
		{168, 1, {4, 7 * GIB, 0}, SIZING_FITS, {4, 8 * GIB}},
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct sizing_hour hours[TREND_WEEK] = {0};
		struct sizing_advice advice;

		for (size_t k = 0; k < cases[i].peaks; k++)
			hours[k] = cases[i].peak;
		sizing_advise((struct vm_size){4, 8 * GIB}, hours, cases[i].hours, &advice);
		assert_int_equal(advice.verdict, cases[i].verdict);
		assert_int_equal(advice.size.vcpus, cases[i].size.vcpus);
		assert_int_equal(advice.size.memory_bytes, cases[i].size.memory_bytes);
		sizing_advise(advice.size, hours, cases[i].hours, &advice);
		assert_int_equal(advice.size.vcpus, cases[i].size.vcpus); /* following advice ends it */
	}
}

/* Under any constant load, the size comes to rest within its bounds, and is large enough if they allow that. */
static void automatic_resizing_settles(void **)
{
	unsigned short random[3] = {1, 2, 3};

	for (size_t seed = 0; seed < 500; seed++) {
		struct sizing_input in = {
			.size = {2 + seed % 15, (1 + seed % 8) * GIB}, .min = {2, GIB}, .max = {16, 8 * GIB}};
		float cpus = (float)(20 * erand48(random)), memory = (float)(10 * erand48(random)) * GIB;
		struct sizing_quiet quiet = {0};
		struct sizing_advice advice;

		for (size_t period = 0; period < 100; period++) {
			in.cpus = fminf(cpus, (float)in.size.vcpus);
			in.available_bytes = fmaxf(0, (float)in.size.memory_bytes - memory);
			sizing_scale(&in, &quiet, &advice);
			assert_true(period >= 4 || advice.verdict != SIZING_OVERSIZED);
			assert_true(period < 60 || advice.verdict == SIZING_FITS);
			in.size = advice.size;
		}
		assert_in_range(in.size.vcpus, fminf(16, fmaxf(2, cpus)), fminf(16, 2 + 2.3f * cpus));
		assert_in_range(in.size.memory_bytes, fminf(8 * GIB, fmaxf(GIB, memory)),
				fminf(8 * GIB, GIB + 2.3f * memory));
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(finds_trend_and_seasons_through_noise_and_gaps),
		cmocka_unit_test(a_step_is_no_trend),
		cmocka_unit_test(needs_three_days_of_values),
		cmocka_unit_test(advises_by_the_busiest_hour),
		cmocka_unit_test(automatic_resizing_settles),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

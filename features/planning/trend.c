/* SPDX-License-Identifier: Apache-2.0
 * Fits the trend and the seasons of a series, in time that is linear in its length. */
#include "features/planning/trend.h"

#include <math.h>

#define Z_90          1.645
#define HALF_LIFE     (2.0 * TREND_WEEK) /* of a value's weight in the seasons */
#define BACKTEST_DAYS 7

struct mean {
	double sum, weight;
};

static void add(struct mean *m, double value, double weight)
{
	if (isnan(value))
		return;
	m->sum += value * weight;
	m->weight += weight;
}

static double mean_or(const struct mean *m, double otherwise)
{
	return m->weight > 0 ? m->sum / m->weight : otherwise;
}

static size_t period_of(const struct trend *t)
{
	return t->is_weekly ? TREND_WEEK : TREND_DAY;
}

/* Least squares within each hour of the period, so that neither the season nor gaps appear as a trend. */
static double fit_slope(const float *values, size_t n, size_t period)
{
	struct mean slope = {0};

	for (size_t slot = 0; slot < period; slot++) {
		struct mean time = {0};

		for (size_t i = slot; i < n; i += period)
			add(&time, (double)i, !isnan(values[i]));
		for (size_t i = slot; i < n; i += period) {
			double offset = (double)i - mean_or(&time, 0);

			if (offset != 0)
				add(&slope, values[i] / offset, offset * offset);
		}
	}
	return mean_or(&slope, 0);
}

static double residual(const struct trend *t, const float *values, size_t i)
{
	return values[i] - t->slope * (double)i - t->season[i % TREND_WEEK];
}

/* Add what repeats with @period to the season, to the degree that each period predicts the next. */
static void add_season(struct trend *t, const float *values, size_t period)
{
	struct mean slots[TREND_WEEK] = {0}, square = {0}, change = {0};
	double noise, signal;

	for (size_t i = 0; i < t->n; i++) {
		double r = residual(t, values, i);

		add(&slots[i % period], r, exp2(-(double)(t->n - i) / HALF_LIFE));
		add(&square, r * r, 1);
		if (i >= period)
			add(&change, pow(r - residual(t, values, i - period), 2) / 2, 1);
	}
	noise = period > 1 ? mean_or(&change, 0) : 0;
	signal = mean_or(&square, 0) - noise;
	noise *= (double)period / (double)t->hours;
	for (size_t i = 0; i < TREND_WEEK && signal > 0; i++)
		t->season[i] += mean_or(&slots[i % period], 0) * signal / (signal + noise);
}

static double day_residual(const struct trend *t, const float *values, size_t end)
{
	struct mean day = {0};

	for (size_t i = end - TREND_DAY; i < end; i++)
		add(&day, residual(t, values, i), 1);
	return mean_or(&day, NAN);
}

/* The last day's deviation is kept to the degree that earlier deviations persisted. */
static void fit_level(struct trend *t, const float *values)
{
	struct mean square = {0}, change = {0}, noise = {0};
	double last = NAN, persistence = 0;

	for (size_t end = t->n % TREND_DAY + TREND_DAY; end <= t->n; end += TREND_DAY) {
		double day = day_residual(t, values, end);

		add(&square, day * day, 1);
		add(&change, pow(day - last, 2), 1);
		last = isnan(day) ? last : day;
	}
	if (square.sum > 0)
		persistence = fmax(0, 1 - mean_or(&change, 0) / 2 / mean_or(&square, 0));
	for (size_t i = 0; i < t->n; i++)
		add(&noise, pow(residual(t, values, i), 2), 1);
	t->level = last * persistence;
	t->drift = mean_or(&change, 0) * persistence / TREND_DAY;
	t->noise = mean_or(&noise, 0) * (1 + 2 * (double)period_of(t) / (double)t->hours);
}

static void fit_rest(struct trend *t, const float *values)
{
	for (size_t i = 0; i < TREND_WEEK; i++)
		t->season[i] = 0;
	add_season(t, values, 1);
	add_season(t, values, TREND_DAY);
	if (t->is_weekly)
		add_season(t, values, TREND_WEEK);
	fit_level(t, values);
}

static double slope_variance(const struct trend *t)
{
	return t->drift / (double)t->hours + 12 * t->noise / pow((double)t->hours, 3);
}

bool trend_fit(const float *values, size_t n, struct trend *ret)
{
	*ret = (struct trend){.n = n};
	for (size_t i = 0; i < n; i++)
		ret->hours += !isnan(values[i]);
	if (ret->hours < TREND_HOURS_MIN)
		return false;
	ret->is_weekly = ret->hours / TREND_WEEK >= 2;
	ret->slope = fit_slope(values, n, period_of(ret));
	fit_rest(ret, values);
	/* A slope within two standard errors is dropped: a single step is no trend. */
	if (ret->slope * ret->slope < 4 * slope_variance(ret)) {
		ret->slope = 0;
		fit_rest(ret, values);
	}
	return true;
}

struct trend_value trend_at(const struct trend *t, size_t ahead)
{
	double h = (double)ahead, range = Z_90 * sqrt(t->noise + t->drift * h + slope_variance(t) * h * h);
	double value = t->level + t->slope * ((double)t->n + h) + t->season[(t->n + ahead) % TREND_WEEK];

	return (struct trend_value){fmax(0, value), fmax(0, value - range), fmax(0, value + range)};
}

struct trend_errors trend_backtest(const float *values, size_t n)
{
	struct mean forecast = {0}, baseline = {0}, within = {0};
	struct trend t;

	for (size_t held = TREND_DAY; held / TREND_DAY <= BACKTEST_DAYS && held < n; held += TREND_DAY) {
		size_t origin = n - held, period;

		if (!trend_fit(values, origin, &t))
			break;
		period = t.hours >= TREND_WEEK ? TREND_WEEK : TREND_DAY;
		for (size_t h = 0; h < held; h++) {
			float actual = values[origin + h], repeated = values[origin - period + h % period];
			struct trend_value v = trend_at(&t, h);

			if (isnan(actual) || isnan(repeated))
				continue;
			add(&forecast, fabs(v.expected - actual), 1);
			add(&baseline, fabsf(repeated - actual), 1);
			add(&within, (float)v.low <= actual && actual <= (float)v.high, 1);
		}
	}
	return (struct trend_errors){(size_t)within.weight, mean_or(&forecast, NAN), mean_or(&baseline, NAN),
				     mean_or(&within, NAN)};
}

/* SPDX-License-Identifier: Apache-2.0
 * Forecasts an hourly series from a linear trend and daily and weekly seasons. NaN is a gap. Everything is [any]. */
#ifndef KEDGE_SCHEDULER_TREND_H
#define KEDGE_SCHEDULER_TREND_H

#include "base/base.h"
#include "agent/scheduler/scheduler.h"

#define TREND_HOURS_MIN 72 /* with values */

struct trend {
	size_t hours; /* with values; always set */
	bool is_weekly;
	double slope; /* per hour */

	size_t n; /* the rest is private */
	double season[TREND_WEEK];
	double level;
	double noise, drift; /* variances: of one value, and of the level's change per hour */
};

/* The range is meant to contain 90% of the values. */
struct trend_value {
	double expected, low, high;
};

/* Mean absolute errors; NaN if @hours is 0. The baseline repeats the last week, or the last day of a short series. */
struct trend_errors {
	size_t hours;
	double forecast, baseline;
	double within_range; /* the share of the values */
};

/* False: the history is too short. */
[[nodiscard]] bool trend_fit(const float *values, size_t n, struct trend *ret);

/* @ahead is 0 for the hour that follows the series. Never negative. */
struct trend_value trend_at(const struct trend *t, size_t ahead);

/* Forecast up to a week from each of the last seven days, using only earlier values, and compare. */
struct trend_errors trend_backtest(const float *values, size_t n);

#endif

/* SPDX-License-Identifier: Apache-2.0
 * Answers capacity.forecast from the rows of the cluster, its pools and its backup targets in the history. */
#include "features/planning/internal.h"
#include "features/planning/trend.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define AHEAD_HOURS_MAX 720
#define POOLS_SHOWN     16 /* with backup targets; each takes up to 32 KiB of the response */

struct forecast {
	struct study study;
	uint64_t start_sec;
	size_t n; /* complete hours; the current one follows */
	struct history_point points[HISTORY_POINTS_MAX];
};

static double latest(const struct forecast *f, size_t series)
{
	float value = load_of_cluster(&f->study).values[series];

	for (size_t i = f->n + 1; isnan(value) && i-- > 0;)
		value = f->points[i].values[series];
	return value;
}

struct outlook_row {
	bool is_weekly;
	size_t hours;
	double expected[AHEAD_HOURS_MAX], low[AHEAD_HOURS_MAX], high[AHEAD_HOURS_MAX];
	double per_day, limit_in, limit_earliest_in, error, baseline_error, within_range;
};

#define S struct outlook_row
static const struct result_key outlook_keys[] = {
	{"weekly", RESULT_BOOLEAN, FROM(is_weekly), .help = "the history is long enough for weekly patterns"},
	{"trend_per_day", RESULT_NUMBER | OR_UNKNOWN, FROM(per_day)},
	{"expected", SERIES_VALUES, EACH(expected, hours), .help = "for each coming hour"},
	{"limit_in_hours", RESULT_NUMBER | OR_UNKNOWN, FROM(limit_in)},
	{"high", SERIES_VALUES, EACH(high, hours)},
	{"limit_earliest_in_hours", RESULT_NUMBER | OR_UNKNOWN, FROM(limit_earliest_in)},
	{"low", SERIES_VALUES, EACH(low, hours)},
	{"error", RESULT_NUMBER | OR_UNKNOWN, FROM(error), .help = "the mean over the last week"},
	{"baseline_error", RESULT_NUMBER | OR_UNKNOWN, FROM(baseline_error), .help = "that of repeating the past"},
	{"within_range", RESULT_NUMBER | OR_UNKNOWN, FROM(within_range),
	 .help = "the share of the last week between `low` and `high`"},
	{0},
};
#undef S
static const struct result outlook_result = {"Trend", outlook_keys};

struct resource_row {
	const char *name, *unit, *pool, *target;
	double current, limit;
	float values[HISTORY_POINTS_MAX];
	size_t n;
	bool has_outlook;
	struct trend trend;
	struct outlook_row outlook;
};

#define S struct resource_row
static const struct result_key forecast_keys[] = {
	{"name", RESULT_STRING, FROM(name)},
	{"pool", RESULT_STRING | OR_ABSENT, FROM(pool), .help = "if it is a storage pool"},
	{"target", RESULT_STRING | OR_ABSENT, FROM(target), .help = "if it is a backup target"},
	{"unit", RESULT_STRING, FROM(unit), .values = "count|bytes|ratio"},
	{"current", RESULT_NUMBER | OR_UNKNOWN, FROM(current)},
	{"limit", RESULT_NUMBER | OR_UNKNOWN, FROM(limit)},
	{"history", SERIES_VALUES, EACH(values, n)},
	{"forecast", RESULT_OBJECT, FROM(outlook), KNOWN(has_outlook), .of = &outlook_result},
	{"history_hours", RESULT_INTEGER, FROM(trend.hours)},
	{0},
};
#undef S
static const struct result forecast_result = {"ResourceForecast", forecast_keys};

struct forecast_row {
	uint64_t start_sec, step_sec, hours_min;
};

#define S struct forecast_row
static const struct result_key capacity_forecast_keys[] = {
	{"start", RESULT_INTEGER, FROM(start_sec), .help = "of each history, in Unix time"},
	{"step_sec", RESULT_INTEGER, FROM(step_sec)},
	{"history_hours_min", RESULT_INTEGER, FROM(hours_min), .help = "that a forecast requires"},
	{"resources", RESULT_OBJECT | AS_STREAM, .of = &forecast_result},
	{0},
};
#undef S
const struct result capacity_forecast_result = {"CapacityForecast", capacity_forecast_keys};

/* Returns the first hour at or above @limit, or NaN. */
static double find_limit(const double *curve, size_t hours, double limit)
{
	for (size_t h = 0; h < hours; h++)
		if (curve[h] >= limit)
			return (double)h;
	return NAN;
}

static void fill_outlook(struct resource_row *r)
{
	struct trend_errors errors = trend_backtest(r->values, r->n);
	struct outlook_row *o = &r->outlook;

	for (; o->hours < r->trend.hours && o->hours < AHEAD_HOURS_MAX; o->hours++) {
		struct trend_value v = trend_at(&r->trend, o->hours);

		o->expected[o->hours] = v.expected;
		o->low[o->hours] = v.low;
		o->high[o->hours] = v.high;
	}
	o->is_weekly = r->trend.is_weekly;
	o->per_day = study_round(r->trend.slope * TREND_DAY, 5);
	o->limit_in = find_limit(o->expected, o->hours, r->limit);
	o->limit_earliest_in = find_limit(o->high, o->hours, r->limit);
	o->error = study_round(errors.forecast, 5);
	o->baseline_error = study_round(errors.baseline, 5);
	o->within_range = study_round(errors.within_range, 3);
}

static void pack_row(struct forecast *f, struct resource_row *r)
{
	r->n = f->n;
	r->has_outlook = trend_fit(r->values, r->n, &r->trend);
	if (r->has_outlook)
		fill_outlook(r);
	r->current = study_round(r->current, 4);
	r->limit = study_round(r->limit, 4);
	result_pack(&f->study.out, &forecast_result, r);
}

/* Its limit is the next series. */
static void pack_resource(struct forecast *f, const char *name, const char *unit, size_t series)
{
	struct resource_row row = {name, unit, .current = latest(f, series), .limit = latest(f, series + 1)};

	for (size_t i = 0; i < f->n; i++)
		row.values[i] = f->points[i].values[series];
	pack_row(f, &row);
}

static void pack_pool(struct forecast *f, bool is_target, const struct pool_outlook *pool)
{
	char name[sizeof "target " + NAME_BYTES_MAX];
	struct resource_row row = {name, "ratio", .current = pool->share, .limit = DISK_LIMIT};

	if (f->n > 0)
		pools_read_hours(&f->study, pool->key, f->n, row.values);
	(void)snprintf(name, sizeof name, "%s %s", is_target ? "target" : "pool", pool->name);
	*(is_target ? &row.target : &row.pool) = pool->name;
	pack_row(f, &row);
}

static void forecast_run(struct study *s)
{
	struct forecast *f = (struct forecast *)s;
	const struct forecast_row row = {f->start_sec, HISTORY_COARSE_SEC, TREND_HOURS_MIN};
	size_t n_pools = s->pools.len / sizeof(struct pool_outlook);
	unsigned position = 0;

	(void)result_pack_until(&s->out, &capacity_forecast_result, &row, &position);
	pack_resource(f, "cpu", "count", CLUSTER_CPU);
	pack_resource(f, "memory", "bytes", CLUSTER_MEMORY);
	pack_resource(f, "disk", "ratio", CLUSTER_DISK);
	for (size_t i = 0; i < n_pools && i < POOLS_SHOWN; i++)
		pack_pool(f, false, (struct pool_outlook *)s->pools.data + i);
	for (size_t i = 0; i < s->targets.len / sizeof(struct pool_outlook) && n_pools + i < POOLS_SHOWN; i++)
		pack_pool(f, true, (struct pool_outlook *)s->targets.data + i);
	(void)result_pack_until(&s->out, &capacity_forecast_result, &row, &position);
}

static void read_cb(struct metrics *m, struct request *r, const struct history_range *range,
		    const struct history_point *points)
{
	struct forecast *f = xcalloc(1, sizeof *f);
	size_t first = 0;

	while (first + 1 < range->points && isnan(points[first].values[CLUSTER_MEMORY]))
		first++;
	f->study = (struct study){.run = forecast_run, .request = r};
	f->start_sec = range->start_sec + first * range->step_sec;
	f->n = range->points - first - 1;
	memcpy(f->points, points + first, (f->n + 1) * sizeof *points);
	study_start(m, &f->study);
}

void planning_forecast(struct metrics *m, struct request *r)
{
	queries_read(m, r, history_key("cluster", ""), (uint64_t)HISTORY_POINTS_MAX * HISTORY_COARSE_SEC, read_cb);
}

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

enum curve { EXPECTED, LOW, HIGH };

/* Returns the first hour at or above @limit, or NaN. */
static double pack_curve(struct pack *p, const char *key, const struct trend *t, enum curve curve, double limit)
{
	double reached = NAN;

	pack_key(p, key);
	pack_array(p);
	for (size_t h = 0; h < t->hours && h < AHEAD_HOURS_MAX; h++) {
		struct trend_value v = trend_at(t, h);
		double value = (const double[]){v.expected, v.low, v.high}[curve];

		series_pack_value(p, value);
		if (isnan(reached) && value >= limit)
			reached = (double)h;
	}
	pack_end(p);
	return reached;
}

static void pack_forecast(struct forecast *f, const float *values, const struct trend *t, double limit)
{
	struct trend_errors errors = trend_backtest(values, f->n);
	struct study *s = &f->study;

	pack_map(&s->out);
	pack_kv_bool(&s->out, "weekly", t->is_weekly);
	study_pack(s, "trend_per_day", t->slope * TREND_DAY, 5);
	study_pack(s, "limit_in_hours", pack_curve(&s->out, "expected", t, EXPECTED, limit), 0);
	study_pack(s, "limit_earliest_in_hours", pack_curve(&s->out, "high", t, HIGH, limit), 0);
	(void)pack_curve(&s->out, "low", t, LOW, limit);
	study_pack(s, "error", errors.forecast, 5);
	study_pack(s, "baseline_error", errors.baseline, 5);
	study_pack(s, "within_range", errors.within_range, 3);
	pack_end(&s->out);
}

/* The fields of an open map. */
static void pack_series(struct forecast *f, const float *values, double current, double limit)
{
	struct pack *p = &f->study.out;
	struct trend t;

	study_pack(&f->study, "current", current, 4);
	study_pack(&f->study, "limit", limit, 4);
	pack_key(p, "history");
	pack_array(p);
	for (size_t i = 0; i < f->n; i++)
		series_pack_value(p, values[i]);
	pack_end(p);
	pack_key(p, "forecast");
	if (trend_fit(values, f->n, &t))
		pack_forecast(f, values, &t, limit);
	else
		pack_nil(p);
	pack_kv_u64(p, "history_hours", t.hours);
}

/* Its limit is the next series. */
static void pack_resource(struct forecast *f, const char *name, const char *unit, size_t series)
{
	struct pack *p = &f->study.out;
	float values[HISTORY_POINTS_MAX] = {0};

	for (size_t i = 0; i < f->n; i++)
		values[i] = f->points[i].values[series];
	pack_map(p);
	pack_kv_str(p, "name", name);
	pack_kv_str(p, "unit", unit);
	pack_series(f, values, latest(f, series), latest(f, series + 1));
	pack_end(p);
}

static void pack_pool(struct forecast *f, const char *noun, const struct pool_outlook *pool)
{
	struct pack *p = &f->study.out;
	float values[HISTORY_POINTS_MAX] = {0};
	char name[sizeof "target " + NAME_BYTES_MAX];

	if (f->n > 0)
		pools_read_hours(&f->study, pool->key, f->n, values);
	(void)snprintf(name, sizeof name, "%s %s", noun, pool->name);
	pack_map(p);
	pack_kv_str(p, "name", name);
	pack_kv_str(p, noun, pool->name);
	pack_kv_str(p, "unit", "ratio");
	pack_series(f, values, pool->share, DISK_LIMIT);
	pack_end(p);
}

static void forecast_run(struct study *s)
{
	struct forecast *f = (struct forecast *)s;
	size_t n_pools = s->pools.len / sizeof(struct pool_outlook);

	pack_map(&s->out);
	pack_kv_u64(&s->out, "start", f->start_sec);
	pack_kv_u64(&s->out, "step_sec", HISTORY_COARSE_SEC);
	pack_kv_u64(&s->out, "history_hours_min", TREND_HOURS_MIN);
	pack_key(&s->out, "resources");
	pack_array(&s->out);
	pack_resource(f, "cpu", "count", CLUSTER_CPU);
	pack_resource(f, "memory", "bytes", CLUSTER_MEMORY);
	pack_resource(f, "disk", "ratio", CLUSTER_DISK);
	for (size_t i = 0; i < n_pools && i < POOLS_SHOWN; i++)
		pack_pool(f, "pool", (struct pool_outlook *)s->pools.data + i);
	for (size_t i = 0; i < s->targets.len / sizeof(struct pool_outlook) && n_pools + i < POOLS_SHOWN; i++)
		pack_pool(f, "target", (struct pool_outlook *)s->targets.data + i);
	pack_end(&s->out);
	pack_end(&s->out);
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

/* SPDX-License-Identifier: Apache-2.0
 * Finds the storage and the memory that will run out. In a cluster with several storage pools, each has a row in the
 * history: the used share of its fullest node. So has each backup target that reports its space. */
#include "features/disks/api/pools.h"
#include "features/planning/internal.h"
#include "features/planning/trend.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#define GROWTH_MIN 0.01 /* of the limit, within FILLING_HOURS */

static void add_use(void *ctx, const char *name, float share)
{
	struct buf *all = ctx;
	struct pool_outlook fresh = {.key = history_key("pool", name), .share = share, .full_in_hours = NAN};
	struct pool_outlook *pools = (struct pool_outlook *)all->data;

	for (size_t i = 0; i < all->len / sizeof fresh; i++) {
		if (strcmp(pools[i].name, name) == 0) {
			pools[i].share = fmaxf(pools[i].share, share);
			return;
		}
	}
	text_fit(fresh.name, sizeof fresh.name, name);
	buf_append(all, &fresh, sizeof fresh);
}

static int compare_names(const void *a, const void *b)
{
	return strcmp(((const struct pool_outlook *)a)->name, ((const struct pool_outlook *)b)->name);
}

void pools_take(struct study *s)
{
	pools_visit(s->m->config.api, add_use, &s->pools);
	if (s->m->planning->list_targets)
		s->m->planning->list_targets(s->m->config.api, &s->targets);
}

void pools_complete(struct study *s)
{
	if (s->pools.len == 0)
		return;
	add_use(&s->pools, POOL_DEFAULT, load_of_default_pool(s));
	qsort(s->pools.data, s->pools.len / sizeof(struct pool_outlook), sizeof(struct pool_outlook), compare_names);
}

void pools_read_hours(const struct study *s, uint64_t key, size_t n, float *ret)
{
	struct history_mean *means = load_read_means(s, key, n);

	for (size_t i = 0; i < n; i++)
		ret[i] = history_mean_point(&means[i]).values[0];
	free(means);
}

/* NaN: not within FILLING_HOURS. A series that hardly grows never fills, even if it is above @limit. */
static float hours_until(const float values[HISTORY_POINTS_MAX], float limit, size_t history_min)
{
	struct trend t;

	if (!trend_fit(values, HISTORY_POINTS_MAX, &t) || t.hours < history_min ||
	    !(t.slope * FILLING_HOURS > GROWTH_MIN * limit))
		return NAN;
	for (size_t h = 0; h < t.hours && h < FILLING_HOURS; h++)
		if (trend_at(&t, h).expected >= limit)
			return (float)h;
	return NAN;
}

static float hours_until_full(const struct study *s, uint64_t key)
{
	float values[HISTORY_POINTS_MAX];

	pools_read_hours(s, key, ARRAY_LEN(values), values);
	return hours_until(values, DISK_LIMIT, TREND_HOURS_MIN);
}

/* The memory limit is the last week's highest, because nodes sleep or are missing. A week of history also keeps the
 * first VMs of a new site from looking like a trend. */
static struct filling forecast_cluster(const struct study *s)
{
	struct history_mean *means = load_read_means(s, history_key("cluster", ""), HISTORY_POINTS_MAX);
	float memory[HISTORY_POINTS_MAX], disk[HISTORY_POINTS_MAX];
	float limit = load_of_cluster(s).values[CLUSTER_MEMORY_LIMIT];

	for (size_t i = 0; i < HISTORY_POINTS_MAX; i++) {
		const struct history_point point = history_mean_point(&means[i]);

		memory[i] = point.values[CLUSTER_MEMORY];
		disk[i] = point.values[CLUSTER_DISK];
		if (i >= HISTORY_POINTS_MAX - TREND_WEEK)
			limit = fmaxf(limit, point.values[CLUSTER_MEMORY_LIMIT]);
	}
	free(means);
	return (struct filling){.memory = hours_until(memory, limit, TREND_WEEK) >= 0,
				.only_pool = s->pools.len == 0 && hours_until(disk, DISK_LIMIT, TREND_WEEK) >= 0};
}

/* A forecast is made once per hour, by the leader. */
static float outlook_of(const struct study *s, uint64_t key, const struct buf *earlier)
{
	const struct planning *p = s->m->planning;
	const struct pool_outlook *known = (struct pool_outlook *)earlier->data;

	if (s->view.leader != s->view.self || s->m->history.is_stopping)
		return NAN;
	for (size_t i = 0; i < earlier->len / sizeof *known && p->pools_hour == s->now_sec / HISTORY_COARSE_SEC; i++)
		if (known[i].key == key)
			return known[i].full_in_hours;
	return hours_until_full(s, key);
}

/* @earlier becomes a copy of @all. */
static void observe(const struct study *s, const struct buf *all, struct buf *earlier, struct buf *rows)
{
	struct pool_outlook *pools = (struct pool_outlook *)all->data;

	for (size_t i = 0; i < all->len / sizeof *pools; i++) {
		load_append_row(rows, pools[i].key, pools[i].share);
		pools[i].full_in_hours = outlook_of(s, pools[i].key, earlier);
	}
	earlier->len = 0;
	buf_append(earlier, all->data, all->len);
}

void pools_observe(struct study *s, struct buf *rows)
{
	struct planning *p = s->m->planning;

	observe(s, &s->pools, &p->pools, rows);
	observe(s, &s->targets, &p->targets, rows);
	if (s->view.leader != s->view.self || s->m->history.is_stopping)
		p->filling = (struct filling){0};
	else if (p->pools_hour != s->now_sec / HISTORY_COARSE_SEC)
		p->filling = forecast_cluster(s);
	p->pools_hour = s->view.leader == s->view.self ? s->now_sec / HISTORY_COARSE_SEC : 0;
}

const struct pool_outlook *planning_pool(const struct metrics *m, size_t i)
{
	const struct buf *all = m ? &m->planning->published_pools : NULL;

	return all && i < all->len / sizeof(struct pool_outlook) ? (struct pool_outlook *)all->data + i : NULL;
}

void planning_watch_targets(struct metrics *m, void (*list)(struct api *api, struct buf *ret))
{
	m->planning->list_targets = list;
}

float planning_target_full_in(const struct metrics *m, const char *name)
{
	const struct pool_outlook *all = m ? (struct pool_outlook *)m->planning->published_targets.data : NULL;

	for (size_t i = 0; all && i < m->planning->published_targets.len / sizeof *all; i++)
		if (strcmp(all[i].name, name) == 0)
			return all[i].full_in_hours;
	return NAN;
}

struct filling planning_filling(const struct metrics *m)
{
	return m ? m->planning->published_filling : (struct filling){0};
}

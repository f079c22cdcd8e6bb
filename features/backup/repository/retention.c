/* SPDX-License-Identifier: Apache-2.0
 * Decides which restore points a retention policy keeps. Ages are measured from the newest points, not from the current
 * time, so points do not expire while backups are failing.
 *
 * A point also keeps the longest retention that it has been under (B26): its own, or that of a later point. So each
 * rule's count can only fall from the oldest point to the newest. Wherever it falls, the higher count is applied to the
 * points up to there, as if no later ones existed. Those later points may expire sooner, so they must displace none.
 *
 * Points of earlier releases record no retention. They get that of the next point if a policy took them, and that
 * retention would have left just these points. Otherwise they stay. Each subset of points that fit does so too. */
#include "features/backup/repository/internal.h"

#include <stdlib.h>
#include <time.h>

#define UNPRUNED (2 * 24 * 3600 * USEC_PER_SEC) /* for this long, points may have waited for the daily prune */

enum period { EACH, HOUR, DAY, WEEK, MONTH, YEAR, PERIODS };

static_assert(PERIODS == REPOSITORY_KEEP_RULES, "a period is the index of its count");

/* Returns the number of the hour, day and so on that @p falls in: in local time if @is_local, otherwise in UTC. */
static uint64_t period_of(const struct point_summary *p, enum period period, bool is_local)
{
	long offset = is_local ? p->utc_offset : 0;
	/* Hours ignore the whole hours of the offset, so the hour that repeats when daylight saving time ends is two
	 * periods. */
	time_t seconds = (time_t)(p->time / USEC_PER_SEC) + (period == HOUR ? offset % 3600 : offset);
	struct tm tm = {0};

	(void)gmtime_r(&seconds, &tm);
	/* Adding 3 days makes weeks begin on Monday, because 1970 began on a Thursday. */
	const uint64_t periods[PERIODS] = {
		p->number, seconds / 3600, seconds / 86400, (seconds / 86400 + 3) / 7, tm.tm_year * 12 + tm.tm_mon,
		tm.tm_year};
	return periods[period];
}

/* Returns whether retention applies to @p: Kedge wrote the point, and it has no name. */
static bool is_scheduled(const struct point_summary *p)
{
	return p->number && !p->is_named;
}

/* A restore point's index in the array, and the period (hour, day and so on) that it falls in. */
struct dated {
	uint64_t period;
	size_t index;
};

/* Orders points by their commits, newest first. */
static int by_commit(const void *a, const void *b)
{
	const struct dated *x = a, *y = b;

	return (x->index < y->index) - (x->index > y->index);
}

/* Orders points by their periods, latest first, and then like by_commit(). */
static int by_period(const void *a, const void *b)
{
	const struct dated *x = a, *y = b;

	return x->period == y->period ? by_commit(a, b) : x->period < y->period ? 1 : -1;
}

/* Sets @ret[i] for the newest point in each of the last @count periods. "Last" is applied twice: by the calendar, and
 * by the order of commits. The two differ only if a clock was wrong, and it is unknown which clock that was. Unless
 * @is_local, only points without a time zone are kept. With @skips_extra, extra points are ignored. */
static void keep_periods(const struct point_summary *points, size_t n, enum period period, uint32_t count,
			 bool is_local, bool skips_extra, bool *ret)
{
	struct dated *v = xcalloc(n + 1, sizeof *v);
	size_t all = 0, distinct = 0;

	for (size_t i = 0; i < n; i++)
		if (is_scheduled(&points[i]) && !(skips_extra && points[i].is_extra))
			v[all++] = (struct dated){period_of(&points[i], period, is_local), i};
	qsort(v, all, sizeof *v, by_period);
	for (size_t i = 0; i < all; i++)
		if (distinct == 0 || v[i].period != v[distinct - 1].period)
			v[distinct++] = v[i];
	for (size_t i = 0; i < distinct && i < count; i++)
		ret[v[i].index] |= is_local || !points[v[i].index].has_zone;
	qsort(v, distinct, sizeof *v, by_commit);
	for (size_t i = 0; i < distinct && i < count; i++)
		ret[v[i].index] |= is_local || !points[v[i].index].has_zone;
	free(v);
}

/* Applies one rule by local periods, and again by UTC periods to the points that have no time zone. Both are repeated
 * without the extra points, so that an operator cannot expire points by taking new ones. */
static void keep_rule(const struct point_summary *points, size_t n, enum period period, uint32_t count, bool *ret)
{
	for (int skips_extra = 0; count > 0 && skips_extra < 2; skips_extra++) {
		keep_periods(points, n, period, count, true, skips_extra, ret);
		keep_periods(points, n, period, count, false, skips_extra, ret);
	}
}

void retention_select(const struct point_summary *points, size_t n, const struct repository_keep *keep, bool *ret)
{
	bool has_rule = repository_keep_expires(keep);
	uint64_t newest = UINT64_MAX;

	/* Measure ages from the earliest time of the last three points, so that one point from a clock that was ahead
	 * does not expire the others. */
	for (size_t i = n > 3 ? n - 3 : 0; i < n; i++)
		if (points[i].time < newest)
			newest = points[i].time;
	for (size_t i = 0; i < n; i++) {
		uint64_t own = points[i].time;
		uint64_t age_sec = own < newest ? (newest - own) / USEC_PER_SEC : 0;

		ret[i] = !has_rule || i == n - 1 || !is_scheduled(&points[i]) || age_sec < keep->within_sec;
	}
	for (int period = 0; period < PERIODS; period++)
		keep_rule(points, n, (enum period)period, keep->counts[period], ret);
}

static bool records_retention(const struct point_summary *p)
{
	return p->keeps_all || repository_keep_expires(&p->keep);
}

/* Returns whether a policy has taken any of the @n @points. Only a requested point has a note, which is its job. */
static bool had_policy(const struct point_summary *points, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (!points[i].has_note)
			return true;
	return false;
}

/* Returns whether @keep retains all of the @n @points, apart from the newest ones that no prune may have seen. */
static bool fits(const struct point_summary *points, size_t n, const struct repository_keep *keep)
{
	bool *keeps = xcalloc(n, sizeof *keeps), all = true;
	size_t pruned = n;

	CHECK(n > 0);
	while (pruned > 0 && points[n - 1].time - points[pruned - 1].time < UNPRUNED)
		pruned--;
	retention_select(points, pruned, keep, keeps);
	for (size_t i = 0; i < pruned; i++)
		all &= keeps[i];
	free(keeps);
	return all;
}

void retention_infer(struct point_summary *points, size_t n)
{
	size_t first = 0; /* of the points without a record that precede @i */

	for (size_t i = 0; i < n; i++) {
		if (!records_retention(&points[i]))
			continue;
		if (had_policy(points + first, i - first) && fits(points + first, i - first, &points[i].keep))
			for (; first < i; first++)
				points[first].keep = points[i].keep;
		first = i + 1;
	}
}

void retention_add_earlier(const struct point_summary *points, size_t n, const struct repository_keep *keep, bool *ret)
{
	struct repository_keep longest = *keep;
	bool keeps_all = false;

	for (size_t i = n; i-- > 0;) {
		const struct repository_keep *own = &points[i].keep;

		CHECK(i == 0 || points[i - 1].number <= points[i].number);
		keeps_all |= !repository_keep_expires(own);
		ret[i] |= keeps_all;
		for (int period = 0; period < PERIODS; period++)
			if (own->counts[period] > longest.counts[period]) {
				longest.counts[period] = own->counts[period];
				keep_rule(points, i + 1, (enum period)period, own->counts[period], ret);
			}
	}
}

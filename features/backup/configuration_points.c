/* SPDX-License-Identifier: Apache-2.0
 * Finds the points of the configuration that the points of VMs and volumes need, so that a prune keeps them.
 *
 * A rebuild for some time begins with the newest configuration up to that time. A point of a VM or volume needs that
 * one, and also the next one, because a new VM may have been backed up before the configuration had it. A rebuild
 * reads from all targets, so the points on all of them count. */
#include "features/backup/internal.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define PATIENCE_SEC 10
#define RANGES_MAX   2048 /* so that the request fits into a message */

/* A repository of a VM or volume. */
struct dependent {
	struct backup_source source;
	uint32_t points;
	usec_t newest;
	bool is_unreachable; /* its target has failed */
};

/* A point of the configuration. */
struct configured {
	usec_t time;
	uint64_t number;
	bool is_needed;
};

struct needs {
	struct configured *points; /* sorted by time while they are being marked */
	size_t n_points;
	struct dependent *dependents;
	size_t n_dependents;
	size_t n_listed; /* of the dependent that is being listed */
};

/* Loads the repositories that have points into the struct needs @arg. */
static int dependents_cb(struct task *t, void *arg)
{
	const struct backups_config *config = &t->backups->config;
	struct store_repository *rows = NULL;
	size_t n = store_repositories(config->store, &rows);
	struct needs *needs = arg;

	needs->dependents = xcalloc(n + 1, sizeof *needs->dependents);
	for (const struct store_repository *row = rows; row < rows + n; row++) {
		enum subject_kind kind = subject_kind(row->key.uuid);

		if (row->points == 0 || store_target_is_builtin(row->key.target) ||
		    (kind != SUBJECT_VM && kind != SUBJECT_VOLUME))
			continue;
		needs->dependents[needs->n_dependents++] =
			(struct dependent){.source = backup_source_of(config->store, config->cluster, row),
					   .points = row->points,
					   .newest = row->newest};
	}
	free(rows);
	return 0;
}

/* Returns the position of the configuration's first point after @time. */
static size_t first_after(const struct needs *needs, usec_t time)
{
	size_t low = 0, high = needs->n_points;

	while (low < high) {
		size_t middle = low + (high - low) / 2;

		if (needs->points[middle].time <= time)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

/* Marks what the points between the times @first and @last need. It goes by times, because a clock may have jumped. */
static void mark(struct needs *needs, usec_t first, usec_t last)
{
	size_t start = first_after(needs, first), end = first_after(needs, last);

	for (size_t i = start ? start - 1 : 0; i <= end && i < needs->n_points; i++)
		needs->points[i].is_needed = true;
}

static bool mark_cb(void *ctx, const struct repository_point *point)
{
	struct needs *needs = ctx;

	mark(needs, point->time, point->time);
	needs->n_listed++;
	return false;
}

static bool add_configured_cb(void *points, const struct repository_point *point)
{
	buf_append(points, &(struct configured){.time = point->time, .number = point->number},
		   sizeof(struct configured));
	return false;
}

static int by_number(const void *a, const void *b)
{
	const struct configured *x = a, *y = b;

	return (x->number > y->number) - (x->number < y->number);
}

static int by_time(const void *a, const void *b)
{
	const struct configured *x = a, *y = b;

	return x->time == y->time ? by_number(a, b) : x->time < y->time ? -1 : 1;
}

static void sort(struct needs *needs, int (*compare)(const void *, const void *))
{
	if (needs->n_points > 0)
		qsort(needs->points, needs->n_points, sizeof *needs->points, compare);
}

/* Spares the other repositories on @target the wait for it. */
static void skip_target(struct needs *needs, const char *target)
{
	for (size_t i = 0; i < needs->n_dependents; i++)
		needs->dependents[i].is_unreachable |= strcmp(needs->dependents[i].source.key.target, target) == 0;
}

/* Marks what the points of @d need. If they cannot be listed, they may be of any time up to the newest one. */
static void mark_dependent(struct task *t, struct needs *needs, const struct dependent *d)
{
	struct operation list = {.task = t,
				 .source = &d->source,
				 .request = {.operation = REPOSITORY_LIST, .patience_sec = PATIENCE_SEC},
				 .filter = mark_cb,
				 .filter_ctx = needs};
	int rc;

	needs->n_listed = 0;
	rc = d->points == 1 || d->is_unreachable ? 0 : operation_run(&list);
	if (rc == -EAGAIN)
		skip_target(needs, d->source.key.target);
	if (rc < 0 || needs->n_listed < d->points)
		mark(needs, d->points == 1 ? d->newest : 0, d->newest);
	operation_close(&list);
}

/* Appends the marked points to @ret. Beyond RANGES_MAX, the last range grows, which keeps more than is needed. */
static void append_ranges(const struct needs *needs, struct buf *ret)
{
	struct repository_range range = {0};
	size_t n_ranges = 0;

	for (size_t i = 0; i < needs->n_points; i++) {
		uint64_t number = needs->points[i].number;

		if (!needs->points[i].is_needed)
			continue;
		if (range.first && number > range.last + 1 && ++n_ranges < RANGES_MAX) {
			buf_append(ret, &range, sizeof range);
			range.first = 0;
		}
		range = (struct repository_range){.first = range.first ? range.first : number, .last = number};
	}
	if (range.first)
		buf_append(ret, &range, sizeof range);
}

/* Marks what all points need. Fails only if the task is cancelled, or kedged is stopping. */
static int mark_all(struct task *t, struct needs *needs)
{
	int rc = task_call(t, dependents_cb, needs);

	sort(needs, by_time);
	for (size_t i = 0; rc == 0 && i < needs->n_dependents; i++) {
		mark_dependent(t, needs, &needs->dependents[i]);
		rc = task_sleep(t, 0);
	}
	sort(needs, by_number);
	return rc;
}

void configuration_find_needed(struct task *t, struct buf *ret)
{
	struct buf points = {};
	struct operation list = {.task = t,
				 .request = {.operation = REPOSITORY_LIST, .patience_sec = PATIENCE_SEC},
				 .filter = add_configured_cb,
				 .filter_ctx = &points};
	const struct err kept = t->error;
	int rc = operation_run(&list);
	struct needs needs = {.points = (void *)points.data, .n_points = points.len / sizeof *needs.points};

	operation_close(&list);
	if (rc == 0 && mark_all(t, &needs) == 0)
		append_ranges(&needs, ret);
	else
		buf_append(ret, &(struct repository_range){.last = UINT64_MAX}, sizeof(struct repository_range));
	buf_free(&points);
	free(needs.dependents);
	t->error = kept;
}

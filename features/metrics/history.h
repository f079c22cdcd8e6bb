/* SPDX-License-Identifier: Apache-2.0
 * The history files (docs/internals/disk-format.md): averages per minute for a day, and averages and
 * peaks per hour for 13 months. A peak is the highest average of a minute.
 *
 * Files are only appended to and never synced. Damage loses the affected blocks and nothing else. The functions for one
 * directory must not run concurrently. */
#ifndef KEDGE_METRICS_HISTORY_H
#define KEDGE_METRICS_HISTORY_H

#include "base/base.h"

#define HISTORY_VALUES      7 /* series of one object */
#define HISTORY_POINTS_MAX  1440
#define HISTORY_FINE_SEC    60u
#define HISTORY_COARSE_SEC  3600u
#define HISTORY_OBJECTS_MAX (NODES_MAX + VMS_MAX + VOLUMES_MAX)

/* An object can have records of waits, whose values are shares of the time. So that an idle site writes none, a minute
 * is stored only if a value reaches HISTORY_WAIT_MIN. The other minutes of the object count as 0 in averages. */
#define HISTORY_WAIT_RECORDS ((NODES_MAX + HISTORY_VALUES - 1) / HISTORY_VALUES) /* enough for a value per node */
#define HISTORY_WAIT_MIN     0.05f

struct history {
	char dir[PATH_BYTES_MAX + 16];
	_Atomic bool is_stopping; /* reading and maintenance then return early: kedged must restart within its lease */
};

/* NaN: not known. */
struct history_point {
	float values[HISTORY_VALUES];
};

/* A weighted mean in progress. Zero-initialize. */
struct history_mean {
	float sums[HISTORY_VALUES];
	uint16_t weights[HISTORY_VALUES];
};

struct history_row {
	uint64_t key; /* of the object */
	struct history_mean mean;
};

/* Sorted by key. Zero-initialize, and free() @rows. */
struct history_table {
	struct history_row *rows;
	size_t n;
};

struct history_range {
	uint64_t start_sec;
	uint32_t step_sec, points;
};

/* [any] */
uint64_t history_key(const char *kind, const char *id);
/* Of a further record about the object @key. */
uint64_t history_related_key(uint64_t key, const char *topic);
uint64_t history_waits_key(uint64_t key, size_t record);
/* Extend the mean @waits to all the time that the mean of its @object covers. */
void history_spread_waits(struct history_mean *waits, const struct history_mean *object);
void history_drop_short_waits(struct history_table *t);
void history_mean_add(struct history_mean *mean, const struct history_point *point, unsigned weight);
/* Use @peak for the highest values instead of their mean. */
void history_peak_add(struct history_mean *peak, const struct history_point *point);
struct history_point history_mean_point(const struct history_mean *mean);
/* [any] Add @n rows, in any order, to those of @t with the same key. */
void history_table_add(struct history_table *t, const struct history_row *rows, size_t n);
/* [any] NULL: there is none. */
const struct history_row *history_table_find(const struct history_table *t, uint64_t key);

/* [any] The range that covers the last @range_sec up to @now_sec at the best resolution. */
struct history_range history_range_until(uint64_t now_sec, uint64_t range_sec);
/* [any] The same for the time from @from_sec to the later @to_sec. */
struct history_range history_range_between(uint64_t now_sec, uint64_t from_sec, uint64_t to_sec);
/* [any] Could one of these have returned it? */
bool history_range_is_valid(const struct history_range *range);

/* [worker] Store the minute that begins at @start_sec. */
[[nodiscard]] int history_append(const struct history *h, uint64_t start_sec, const struct history_table *t,
				 struct err *e);

/* [worker] Derive the missing hours before @now_sec from their minutes, and delete the files that are too old. */
[[nodiscard]] int history_maintain(const struct history *h, uint64_t now_sec, struct err *e);

/* [worker] Add what is stored of @key to @means, one for each point of @range. */
void history_read(const struct history *h, uint64_t key, const struct history_range *range, struct history_mean *means);
/* [worker] The same for the peaks. */
void history_read_peaks(const struct history *h, uint64_t key, const struct history_range *range,
			struct history_mean *peaks);

/* [worker] Replace the file @path atomically, without a sync. */
[[nodiscard]] int history_replace_file(const char *path, const struct buf *content, struct err *e);

#endif

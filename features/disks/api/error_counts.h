/* SPDX-License-Identifier: Apache-2.0
 * Counts the bad blocks and failed writes of each pool of this node, and judges all pools by one rule. [any]
 *
 * A count belongs to a disk. It ends after 45 days without an error, or when the pool gets another disk. */
#ifndef KEDGE_FEATURES_DISKS_API_ERROR_COUNTS_H
#define KEDGE_FEATURES_DISKS_API_ERROR_COUNTS_H

#include "agent/host/volumes.h"

struct disk_errors {
	uint64_t count, last_sec; /* Unix time */
};

struct error_count {
	char pool[NAME_BYTES_MAX]; /* "" in the first row, which is the default pool, and in an unused one */
	uint64_t identity;         /* of a named pool's disk, as in struct engine_pool */
	struct disk_errors errors, saved;
	bool is_loaded;
	bool is_replaced; /* the next errors may still be those of the previous disk */
};

struct error_counts {
	struct error_count v[1 + POOLS_MAX];
};

/* Gives a row to each of the @n named @pools that has a disk. */
void error_counts_track(struct error_counts *all, const struct engine_pool *pools, size_t n);

/* [worker] Loads the new rows from the data directory @dir, and saves those that have changed. */
void error_counts_sync(struct error_counts *all, const char *dir);

/* Adds the errors in @health, after it has reset the counts that have expired, or all with @must_clear. */
void error_counts_add(struct error_counts *all, const struct volumes_health *health, bool must_clear, uint64_t now_sec);

struct volumes_verdict error_counts_judge(const struct error_counts *all, uint64_t now_sec);

/* Returns the count of the pool @name, or the sum of all if that is NULL. */
uint64_t error_counts_of(const struct error_counts *all, const char *name);

/* Whether there was an error in the last 24 hours. */
bool disk_errors_are_recent(const struct disk_errors *errors, uint64_t now_sec);

#endif

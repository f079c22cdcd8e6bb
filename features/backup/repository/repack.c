/* SPDX-License-Identifier: Apache-2.0
 * Rewrites partly used packs (B12).
 *
 * The emptiest packs free the most space for the least traffic, so they are chosen first, until the unused data is
 * a small share of the used data. Small packs are merged when there are many. The chosen packs are then rewritten in
 * the order of their age, so that a batch touches few index files. Each batch ends with its own deletion list. It grows
 * or shrinks towards BATCH_TIME, which is how long a backup may have to wait for it. */
#include "features/backup/repository/repack.h"

#include <stdlib.h>

constexpr uint64_t UNUSED_PERCENT_MAX = 15; /* of the used data, over all packs */
constexpr uint64_t USED_PERCENT_MIN = 50;   /* of one pack */
constexpr uint64_t SMALL_PACK_BYTES = 1U << 20;
constexpr size_t SMALL_PACKS_MAX = 16;
constexpr uint64_t BATCH_BYTES_MIN = 32U << 20;
constexpr uint64_t BATCH_BYTES_MAX = 1U << 30;
constexpr usec_t BATCH_TIME = 20 * USEC_PER_SEC;

struct candidate {
	int64_t pack;
	uint64_t used_bytes, bytes;
};

void repack_add(struct repack *plan, int64_t pack, uint64_t used_bytes, uint64_t bytes)
{
	CHECK(used_bytes > 0 && used_bytes <= bytes);
	plan->used_bytes += used_bytes;
	plan->unused_bytes += bytes - used_bytes;
	if (used_bytes < bytes || bytes < SMALL_PACK_BYTES)
		buf_append(&plan->packs, &(struct candidate){pack, used_bytes, bytes}, sizeof(struct candidate));
}

static int by_use(const void *a, const void *b)
{
	const struct candidate *x = a, *y = b;
	double first = (double)x->used_bytes / (double)x->bytes, second = (double)y->used_bytes / (double)y->bytes;

	return (first > second) - (first < second);
}

static int by_age(const void *a, const void *b)
{
	const struct candidate *x = a, *y = b;

	return (x->pack > y->pack) - (x->pack < y->pack);
}

/* Moves the packs to rewrite to the beginning of the plan's array, oldest first, and returns their number. */
static size_t choose(struct repack *plan)
{
	struct candidate *all = ITEMS(struct candidate, &plan->packs);
	size_t n = COUNT(struct candidate, &plan->packs), sparse = 0, chosen;
	uint64_t unused = plan->unused_bytes;

	if (n == 0)
		return 0;
	qsort(all, n, sizeof *all, by_use);
	for (; sparse < n && (unused * 100 > plan->used_bytes * UNUSED_PERCENT_MAX ||
			      all[sparse].used_bytes * 100 < all[sparse].bytes * USED_PERCENT_MIN);
	     sparse++)
		unused -= all[sparse].bytes - all[sparse].used_bytes;
	CHECK(unused * 100 <= plan->used_bytes * UNUSED_PERCENT_MAX);
	chosen = sparse;
	for (size_t i = sparse; i < n; i++)
		if (all[i].bytes < SMALL_PACK_BYTES)
			all[chosen++] = all[i];
	if (chosen - sparse <= SMALL_PACKS_MAX)
		chosen = sparse;
	qsort(all, chosen, sizeof *all, by_age);
	return chosen;
}

/* Returns the size of the batch after one of @bytes that took @duration. */
static uint64_t next_batch_bytes(uint64_t bytes, usec_t duration)
{
	if (duration < BATCH_TIME / 2 && bytes < BATCH_BYTES_MAX)
		return 2 * bytes;
	return duration > BATCH_TIME && bytes > BATCH_BYTES_MIN ? bytes / 2 : bytes;
}

int repack_run(struct repository *r, struct repack *plan, const struct marks *marks, struct err *e)
{
	const size_t n = choose(plan);
	const struct candidate *all = ITEMS(struct candidate, &plan->packs);
	uint64_t limit = r->request.repack_bytes ? r->request.repack_bytes : BATCH_BYTES_MIN;
	struct deletions deletions = {};
	struct buf batch = {};
	size_t done = 0;
	int rc = 0;

	for (size_t i = 0; i < n; i++)
		progress.total += all[i].bytes;
	while (rc == 0 && done < n && (done == 0 || !r->must_yield)) {
		const usec_t began = clock_boottime();
		uint64_t bytes = 0;

		for (batch.len = 0; done < n && bytes < limit; bytes += all[done++].bytes)
			buf_append(&batch, &all[done].pack, sizeof all[done].pack);
		rc = deletions_repack(r, &batch, marks, &deletions, e);
		if (rc == 0)
			rc = deletions_run(r, &deletions, true, e);
		progress.done += bytes;
		if (!r->request.repack_bytes)
			limit = next_batch_bytes(limit, clock_boottime() - began);
	}
	r->result.more |= done < n;
	deletions_free(&deletions);
	buf_free(&batch);
	return rc;
}

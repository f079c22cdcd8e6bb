/* SPDX-License-Identifier: Apache-2.0
 * Decides whether a backup is unusual. That is the case if, on any disk, much of the data is new, the new data hardly
 * compresses, and the change rate is far above the disk's usual rate. Encryption by ransomware has all three signs. */
#include "features/backup/anomaly.h"

#include <stdio.h>

#define PERCENT           100
#define NEW_BYTES_MIN     (16U << 20)
#define SHARE_MIN         (25 * PERCENT)
#define COMPRESSED_MIN    (80 * PERCENT)
#define JUMP_FACTOR       4
#define JUMP              (40 * PERCENT) /* an absolute rise that counts too: a busy disk cannot reach the factor */
#define LEARNING_STEP_MAX (5 * PERCENT)
#define DECAY_DIVISOR     32

static uint16_t share(uint64_t part, uint64_t all)
{
	return all ? (uint16_t)((part < all ? part : all) * 100 * PERCENT / all) : 0;
}

static uint16_t higher(uint16_t a, uint16_t b)
{
	return a > b ? a : b;
}

static uint16_t rate_of(const struct repository_change *d)
{
	return share(d->compressed_bytes, d->data_bytes);
}

static bool is_unusual(const struct repository_change *d, unsigned usual)
{
	return d->new_bytes >= NEW_BYTES_MIN && share(d->new_bytes, d->data_bytes) >= SHARE_MIN &&
	       share(d->compressed_bytes, d->new_bytes) >= COMPRESSED_MIN &&
	       (rate_of(d) >= usual * JUMP_FACTOR || rate_of(d) >= usual + JUMP);
}

/* Returns the rate that this backup contributes to the disk's usual rate. It is capped, so that no single backup, such
 * as the first after an installation, raises the usual rate far enough to hide an attack. */
static uint16_t learned_rate(const struct repository_change *d, unsigned usual)
{
	unsigned limit = (2 * usual) + LEARNING_STEP_MAX;

	return (uint16_t)(rate_of(d) < limit ? rate_of(d) : limit);
}

/* Writes the explanation for the user to w->finding. @i is the position of the unusual disk @d. */
static void describe(struct store_watch *w, usec_t wall, size_t i, const struct repository_change *d)
{
	char time[32];

	clock_format(wall, time, sizeof time);
	(void)snprintf(w->finding, sizeof w->finding,
		       "at %.19sZ, %d%% of the data on disk %zu was new and incompressible (usually %d%%)", time,
		       rate_of(d) / PERCENT, i + 1, w->usual[i] / PERCENT);
}

/* A disk's first backup is not judged, because all of its data is new. During a hold, the usual rates stay as they are,
 * and only another unusual backup makes the caller store @w. A normal backup thus cannot undo a concurrent release of
 * the hold. */
bool anomaly_observe(struct store_watch *w, uint64_t number, usec_t wall, const struct repository_change *disks,
		     size_t n)
{
	size_t known = n < w->n_disks ? n : w->n_disks;

	CHECK(n <= VM_DISKS_MAX);
	for (size_t i = 0; i < known; i++) {
		if (!is_unusual(&disks[i], w->usual[i]))
			continue;
		if (!w->held_before)
			describe(w, wall, i, &disks[i]);
		w->held_before = number;
		w->unusual[i] = higher(w->unusual[i], rate_of(&disks[i]));
	}
	if (w->held_before)
		return w->held_before == number;
	for (size_t i = 0; i < VM_DISKS_MAX; i++) {
		uint16_t faded = (uint16_t)(w->usual[i] * (DECAY_DIVISOR - 1) / DECAY_DIVISOR);

		w->usual[i] = i < known ? higher(faded, learned_rate(&disks[i], w->usual[i])) : 0;
	}
	w->n_disks = (uint32_t)n;
	return n > 0;
}

void anomaly_release(struct store_watch *w, bool is_expected)
{
	for (size_t i = 0; i < VM_DISKS_MAX; i++) {
		w->usual[i] = higher(w->usual[i], is_expected ? w->unusual[i] : 0);
		w->unusual[i] = 0;
	}
	w->held_before = 0;
	w->finding[0] = '\0';
}

/* SPDX-License-Identifier: Apache-2.0
 * Derives latency, the slowest replica and the time at a disk limit from the counters of a volume. */
#include "features/metrics/waits.h"

#include <math.h>

#define AT_LIMIT 0.9

static float per_second(const struct report_volume *r, uint64_t rate_us)
{
	return r->measured >= MEASURED_RATES ? (float)rate_us / RATE_SCALE / USEC_PER_SEC : NAN;
}

float waits_load(const struct report_volume *r)
{
	return per_second(r, r->rates[VOLUME_READ_US] + r->rates[VOLUME_WRITE_US] + r->rates[VOLUME_FLUSH_US]);
}

float waits_latency(const struct report_volume *r)
{
	uint64_t requests = r->rates[VOLUME_READS_DONE] + r->rates[VOLUME_WRITES_DONE] + r->rates[VOLUME_FLUSHES_DONE];

	return requests ? waits_load(r) * RATE_SCALE / (float)requests : NAN;
}

float waits_replica_share(const struct report_volume *r, size_t i)
{
	float load = waits_load(r);

	return per_second(r, r->replicas[i].rate) / (load > 1 ? load : 1);
}

node_id_t waits_slowest_replica(const struct report_volume *r)
{
	size_t slowest = 0;

	for (size_t i = 1; i < REPORT_REPLICAS; i++)
		if (r->replicas[i].rate > r->replicas[slowest].rate)
			slowest = i;
	return waits_replica_share(r, slowest) > 0 ? r->replicas[slowest].node : 0;
}

static bool reaches(uint64_t before, uint64_t now, uint64_t limit, usec_t span)
{
	return limit && now > before &&
	       (double)(now - before) * USEC_PER_SEC >= AT_LIMIT * (double)limit * (double)span;
}

/* The span is that of the engine, because its status can be a second old. */
usec_t waits_at_limit(const struct report_volume *before, const struct report_volume *now, struct disk_limits limits)
{
	const uint64_t *a = before->totals, *b = now->totals;
	usec_t span = before->last_at && now->last_at > before->last_at ? now->last_at - before->last_at : 0;

	if (reaches(a[VOLUME_READS] + a[VOLUME_WRITES], b[VOLUME_READS] + b[VOLUME_WRITES], limits.requests, span) ||
	    reaches(a[VOLUME_BYTES_READ] + a[VOLUME_BYTES_WRITTEN], b[VOLUME_BYTES_READ] + b[VOLUME_BYTES_WRITTEN],
		    limits.bytes, span))
		return span;
	return 0;
}

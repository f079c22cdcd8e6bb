/* SPDX-License-Identifier: Apache-2.0
 * Timing profiles. */
#include "base/timing.h"

#include <string.h>

const struct timing timing_lan = {
	.profile = "lan",
	.election_ms = LAN_ELECTION_MS,
	.heartbeat_ms = LAN_HEARTBEAT_MS,
	.poll = LAN_POLL_MS * USEC_PER_MS,
	.renew = LAN_RENEW_MS * USEC_PER_MS,
	.lease = LAN_LEASE_MS * USEC_PER_MS,
	.freeze_max = LAN_FREEZE_MAX_MS * USEC_PER_MS,
	.takeover = LAN_TAKEOVER_MS * USEC_PER_MS,
	.hear = LAN_HEAR_MS * USEC_PER_MS,
	.hear_outage = LAN_HEAR_OUT_MS * USEC_PER_MS,
	.round_trip = LAN_ROUND_TRIP_MS * USEC_PER_MS,
	.round_every = 20 * USEC_PER_MS,
	.fresh = USEC_PER_SEC,
	.silent_max = 2 * USEC_PER_SEC,
	.drift_ppm = DRIFT_PPM,
};

const struct timing timing_wan = {
	.profile = "wan",
	.election_ms = WAN_ELECTION_MS,
	.heartbeat_ms = WAN_HEARTBEAT_MS,
	.poll = LAN_POLL_MS * USEC_PER_MS,
	.renew = WAN_RENEW_MS * USEC_PER_MS,
	.lease = WAN_LEASE_MS * USEC_PER_MS,
	.freeze_max = LAN_FREEZE_MAX_MS * USEC_PER_MS,
	.takeover = WAN_TAKEOVER_MS * USEC_PER_MS,
	.hear = 6 * USEC_PER_SEC,
	.hear_outage = 15 * USEC_PER_SEC,
	.round_trip = (WAN_RENEW_MS - LAN_POLL_MS) * USEC_PER_MS,
	.round_every = WAN_HEARTBEAT_MS * USEC_PER_MS,
	.fresh = WAN_SILENT_MS * USEC_PER_MS,
	.silent_max = WAN_SILENT_MS * USEC_PER_MS,
	.rounds_overlap = true,
	.drift_ppm = DRIFT_PPM,
};

bool timing_is_safe(const struct timing *t)
{
	usec_t frozen = t->lease + t->freeze_max;

	if (t->takeover < USEC_PER_MS || t->drift_ppm >= 500000)
		return false;
	return (t->takeover - USEC_PER_MS) * (1000000ULL - t->drift_ppm) >= frozen * (1000000ULL + t->drift_ppm);
}

const struct timing *timing_by_name(const char *name)
{
	if (strcmp(name, timing_wan.profile) == 0)
		return &timing_wan;
	return strcmp(name, timing_lan.profile) == 0 ? &timing_lan : NULL;
}

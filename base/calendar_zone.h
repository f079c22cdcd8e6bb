/* SPDX-License-Identifier: Apache-2.0
 * Time zones from tzdata, without the process-wide TZ variable. Any thread may call these. */
#ifndef KEDGE_BASE_CALENDAR_ZONE_H
#define KEDGE_BASE_CALENDAR_ZONE_H

#include "base/types.h"

#define CALENDAR_ZONE_BYTES_MAX 48

struct calendar_zone;

/* The zone with an IANA @name, or NULL if this machine does not have it. Valid until the process exits. Reads a small
 * file at most once an hour for each zone, so that an update of tzdata takes effect. */
const struct calendar_zone *calendar_zone_find(const char *name);

/* Reads the name of this machine's zone; "" if /etc/localtime does not reveal it. */
void calendar_zone_own(char ret[CALENDAR_ZONE_BYTES_MAX]);

/* Parses a TZif file (RFC 8536). NULL if it is invalid; the caller frees the result. */
struct calendar_zone *calendar_zone_parse(const uint8_t *p, size_t n);

/* Local time minus UTC at the Unix time @utc, in seconds. NULL is UTC. */
int32_t calendar_zone_offset(const struct calendar_zone *zone, int64_t utc);

/* Whether two zones have the same offsets in the coming year, as Europe/Berlin and Europe/Paris have. */
bool calendar_zone_equal(const struct calendar_zone *a, const struct calendar_zone *b);

/* The first Unix time at which the zone's clocks show @local or later. */
int64_t calendar_zone_to_utc(const struct calendar_zone *zone, int64_t local);

#endif

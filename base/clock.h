/* SPDX-License-Identifier: Apache-2.0
 * Clocks. Decisions take the time as an argument; only shells read one of these. */
#ifndef KEDGE_BASE_CLOCK_H
#define KEDGE_BASE_CLOCK_H

#include "base/types.h"

/* Clocks that differ by less are taken for right: NTP is on its way, or a message was. */
#define CLOCK_DIFFERS (10 * USEC_PER_SEC)

/* [any] CLOCK_BOOTTIME: counts suspend, never jumps. Comparable between the processes of one boot, never between
 * machines or boots. Whoever sets the time of day may slew it, so that it goes up to CLOCK_SLEW_PERMILLE wrong. */
usec_t clock_boottime(void);

/* [any] The same without that: leases are counted in it. Only comparable within one process. */
usec_t clock_steady(void);

/* adjtimex(2) lets a tick be a tenth longer or shorter; chrony uses 8.3 % of that. */
#define CLOCK_SLEW_PERMILLE 100

/* [any] Wall clock since 1970, for display and for entries the leader stamps. May jump; never decides anything. */
usec_t clock_wall(void);

/* [loop] The same as most voters have it: what entries are stamped with. It begins as clock_wall(), counts elapsed
 * time, and jumps only by clock_correct(). */
usec_t clock_cluster(void);
/* [loop] Correct it by @more. */
void clock_correct(int64_t more);

/* [any] By how much shall a clock be corrected, if it is behind those of @n voters, itself included, by @behind each?
 * By the median; where two halves differ, nobody knows. Sorts @behind. */
int64_t clock_median(int64_t *behind, size_t n);
/* [any] Do the two halves of the sorted @behind differ? */
bool clock_is_split(const int64_t *behind, size_t n);

/* [any] Write @wall as RFC 3339 in UTC, "2026-01-02T03:04:05.678Z", into @ret (at least 32 bytes). */
void clock_format(usec_t wall, char *ret, size_t size);

#endif

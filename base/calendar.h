/* SPDX-License-Identifier: Apache-2.0
 * Schedules and windows in a time zone. Any thread may call these; all times are wall-clock times.
 *
 *   schedule: [DAYS] [at] TIME... [ZONE]    "daily at 02:00, Europe/Berlin", "Mon-Fri 06:00,18:00"
 *   window:   [DAYS] [TIME-TIME] [ZONE]     "22:00-06:00", "Sat,Sun 07:00-24:00 America/Chicago"
 *
 * DAYS is "daily", "monthly" (the first day), or weekdays and ranges of them. A window belongs to the day on which it
 * opens. A time that the clocks repeat is its first occurrence, and one that they skip is the moment of the change. A
 * window that is skipped entirely opens then, for its usual length. */
#ifndef KEDGE_BASE_CALENDAR_H
#define KEDGE_BASE_CALENDAR_H

#include "base/calendar_zone.h"
#include "base/err.h"

#define CALENDAR_BYTES_MAX   128
#define CALENDAR_TIMES_MAX   12
#define CALENDAR_EVERY_DAY   0x7fu
#define CALENDAR_DAY_MINUTES 1440u

/* A plain value. A caller with separate fields for the days or the zone may set them after parsing. */
struct calendar {
	const struct calendar_zone *zone; /* NULL: UTC */
	unsigned days;                    /* bit 0 is Monday */
	bool is_monthly;
	unsigned n_starts, starts[CALENDAR_TIMES_MAX]; /* minutes of the local day */
	unsigned length;                               /* of a window, in minutes; 0 for a schedule */
};

/* -EINVAL: invalid @text, and @ret is every midnight or always open. -ENOENT: this machine lacks the zone, and @ret is
 * in UTC; the state machine must therefore not depend on the result. An empty window is always open. */
int calendar_parse_schedule(const char *text, struct calendar *ret, struct err *e);
int calendar_parse_window(const char *text, struct calendar *ret, struct err *e);

/* The days of "mon", "Monday" or "Fri-Mon"; 0 if @word is invalid. */
unsigned calendar_parse_days(const char *word);

/* The first run or opening after @wall, and the last one at or before it (0 if there was none). */
usec_t calendar_next(const struct calendar *c, usec_t wall);
usec_t calendar_previous(const struct calendar *c, usec_t wall);

bool calendar_is_open(const struct calendar *c, usec_t wall);

/* @wall if the window is open then, or else its next opening. */
usec_t calendar_next_open(const struct calendar *c, usec_t wall);

/* The longest time between two runs, or for which a window stays closed, apart from changes of the clocks. */
usec_t calendar_longest_gap(const struct calendar *c);

#endif

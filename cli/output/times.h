/* SPDX-License-Identifier: Apache-2.0
 * The cluster's times are in UTC. A terminal shows them in the local zone, and commands accept what they show.
 *
 * A time is a date, a time of day or both, with an optional zone; or a duration, which means that long ago. Without a
 * zone, it is local. Other output than a terminal has UTC, so there a command that acts on a date needs its zone. */
#ifndef KEDGE_CLI_TIMES_H
#define KEDGE_CLI_TIMES_H

#include "base/base.h"

#define TIME_BYTES 40

struct args;

/* If @text is a UTC time and the output is a terminal, replace it by the local time with its offset. Returns @text. */
char *time_localize(char *text, size_t size);

/* Whether @given, which may be NULL, is both a time and a valid name, as a date is. */
bool time_may_be_name(const char *given);

/* Refuse the selector of a restore point, which may be NULL, if it is a time whose zone is in doubt. */
[[nodiscard]] int time_check_point(const char *given, struct err *e);

/* @given in UTC, if it is a time; a day or an hour becomes its last minute. Else @given itself, which may be NULL. */
const char *time_in_utc(const char *given, char ret[TIME_BYTES]);

/* For a time to come: a time of day is the next such one, and a duration means that much later. */
[[nodiscard]] int time_read_future(const char *option, const char *given, usec_t *ret, struct err *e);

struct time_period {
	const char *since, *until; /* in UTC; NULL: no bound */
	usec_t since_wall, until_wall;
	char since_text[TIME_BYTES], until_text[TIME_BYTES];
};

/* Read --since and @until_option, and print the period. Two times of day mean the latest such period that has begun. */
[[nodiscard]] int time_read_period(const struct args *args, const char *until_option, struct time_period *ret,
				   struct err *e);

#endif

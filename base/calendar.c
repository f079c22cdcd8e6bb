/* SPDX-License-Identifier: Apache-2.0
 * Parses schedules and windows, and finds their runs. */
#include "base/calendar.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#define DAY_SECONDS 86400
#define MINUTE      (60 * USEC_PER_SEC)
#define SEARCH_DAYS 64 /* more than lie between any two runs */

static int parse_day(const char *text, size_t n)
{
	static const char *const names[] = {"monday", "tuesday",  "wednesday", "thursday",
					    "friday", "saturday", "sunday"};

	for (int day = 0; day < 7; day++)
		if ((n == 3 || n == strlen(names[day])) && strncasecmp(text, names[day], n) == 0)
			return day;
	return -1;
}

unsigned calendar_parse_days(const char *word)
{
	size_t n = strcspn(word, "-");
	int day = parse_day(word, n), last = word[n] ? parse_day(word + n + 1, strlen(word + n + 1)) : day;
	unsigned days = 0;

	if (day < 0 || last < 0)
		return 0;
	for (; day != last; day = (day + 1) % 7)
		days |= 1u << day;
	return days | 1u << last;
}

static bool parse_minute(const char *text, unsigned *ret)
{
	static const char digits[] = "0123456789";

	if (strspn(text, digits) != 2 || text[2] != ':' || strspn(text + 3, digits) != 2 || text[3] > '5')
		return false;
	*ret = (unsigned)((text[0] - '0') * 600 + (text[1] - '0') * 60 + (text[3] - '0') * 10 + (text[4] - '0'));
	return *ret <= CALENDAR_DAY_MINUTES;
}

static bool add_time(struct calendar *c, const char *word)
{
	unsigned start, end;

	if (!parse_minute(word, &start) || start == CALENDAR_DAY_MINUTES || c->n_starts == CALENDAR_TIMES_MAX)
		return false;
	c->starts[c->n_starts++] = start;
	if (!c->length)
		return word[5] == '\0';
	if (c->n_starts > 1 || word[5] != '-' || !parse_minute(word + 6, &end) || word[11] || start == end)
		return false;
	c->length = end > start ? end - start : end + CALENDAR_DAY_MINUTES - start;
	return true;
}

static bool add_word(struct calendar *c, const char *word)
{
	unsigned days = strcasecmp(word, "daily") == 0 ? CALENDAR_EVERY_DAY : calendar_parse_days(word);
	bool is_monthly = strcasecmp(word, "monthly") == 0;

	c->days |= days;
	c->is_monthly |= is_monthly;
	return days || is_monthly || strcasecmp(word, "at") == 0 || add_time(c, word);
}

static int parse(const char *text, unsigned length, struct calendar *ret, struct err *e)
{
	char copy[CALENDAR_BYTES_MAX], *rest, *word;
	struct calendar c = {.length = length};

	*ret = (struct calendar){.days = CALENDAR_EVERY_DAY, .n_starts = 1, .length = length};
	if ((size_t)snprintf(copy, sizeof copy, "%s", text) >= sizeof copy)
		return -EINVAL;
	for (word = strtok_r(copy, " ,", &rest); word && add_word(&c, word);)
		word = strtok_r(NULL, " ,", &rest);
	if (word && (!isalpha((unsigned char)word[0]) || word == copy || strtok_r(NULL, " ,", &rest)))
		return -EINVAL;
	if ((c.is_monthly && c.days) || c.n_starts + length == 0)
		return -EINVAL;
	c.days = c.days ? c.days : CALENDAR_EVERY_DAY;
	c.n_starts += c.n_starts == 0;
	*ret = c;
	if (word && !(ret->zone = calendar_zone_find(word)))
		return err_set(e, -ENOENT, "unknown time zone '%s'; use a name from tzdata, such as Europe/Berlin",
			       word);
	return 0;
}

int calendar_parse_schedule(const char *text, struct calendar *ret, struct err *e)
{
	int rc = parse(text, 0, ret, e);

	return rc != -EINVAL ? rc
			     : err_set(e, rc,
				       "schedule must be days, times and a time zone, such as 'daily at 02:00, "
				       "Europe/Berlin'");
}

int calendar_parse_window(const char *text, struct calendar *ret, struct err *e)
{
	int rc = parse(text, CALENDAR_DAY_MINUTES, ret, e);

	return rc != -EINVAL ? rc
			     : err_set(e, rc,
				       "window must be two different times, such as 22:00-06:00 or 'Mon-Fri "
				       "22:00-06:00 Europe/Berlin'");
}

/* Days count from 1 January 1970, a Thursday, in local time. */
static int64_t day_of(const struct calendar *c, usec_t wall)
{
	int64_t utc = (int64_t)(wall / USEC_PER_SEC);

	return (utc + calendar_zone_offset(c->zone, utc)) / DAY_SECONDS;
}

static unsigned starts_on(const struct calendar *c, int64_t day)
{
	struct tm tm;

	if (c->is_monthly)
		return gmtime_r(&(time_t){day * DAY_SECONDS}, &tm) && tm.tm_mday == 1 ? c->n_starts : 0;
	return c->days >> (day % 7 + 10) % 7 & 1 ? c->n_starts : 0;
}

static usec_t wall_of(const struct calendar *c, int64_t day, unsigned minute)
{
	int64_t utc = calendar_zone_to_utc(c->zone, day * DAY_SECONDS + (int64_t)minute * 60);

	return utc > 0 ? (usec_t)utc * USEC_PER_SEC : 0;
}

usec_t calendar_next(const struct calendar *c, usec_t wall)
{
	int64_t today = day_of(c, wall);
	usec_t next = USEC_INFINITY;

	for (int64_t day = today; day < today + SEARCH_DAYS && next == USEC_INFINITY; day++)
		for (unsigned i = starts_on(c, day); i-- > 0;) {
			usec_t run = wall_of(c, day, c->starts[i]);

			if (run > wall && run < next)
				next = run;
		}
	return next;
}

/* Tomorrow has already begun once if the clocks were put back across midnight. */
usec_t calendar_previous(const struct calendar *c, usec_t wall)
{
	int64_t today = day_of(c, wall);
	usec_t previous = 0;

	for (int64_t day = today + 1; day > today - SEARCH_DAYS && previous == 0; day--)
		for (unsigned i = starts_on(c, day); i-- > 0;) {
			usec_t run = wall_of(c, day, c->starts[i]);

			if (run <= wall && run > previous)
				previous = run;
		}
	return previous;
}

bool calendar_is_open(const struct calendar *c, usec_t wall)
{
	int64_t today = day_of(c, wall);

	for (int64_t day = today - 1; day <= today + 1; day++) {
		usec_t start = wall_of(c, day, c->starts[0]), end = wall_of(c, day, c->starts[0] + c->length);

		if (start && end == start)
			end += c->length * MINUTE;
		if (starts_on(c, day) && start <= wall && wall < end)
			return true;
	}
	return false;
}

usec_t calendar_next_open(const struct calendar *c, usec_t wall)
{
	return calendar_is_open(c, wall) ? wall : calendar_next(c, wall);
}

usec_t calendar_longest_gap(const struct calendar *c)
{
	usec_t day = CALENDAR_DAY_MINUTES * MINUTE, longest = c->is_monthly ? 31 * day : 0;
	struct calendar utc = *c;

	utc.zone = NULL;
	for (usec_t run = calendar_next(&utc, 0), next; run <= 7 * day; run = next) {
		next = calendar_next(&utc, run);
		if (next - run > longest)
			longest = next - run;
	}
	return longest - c->length * MINUTE;
}

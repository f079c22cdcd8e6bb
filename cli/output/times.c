/* SPDX-License-Identifier: Apache-2.0
 * Reads the times that users type, and shows times in the local zone. */
#include "cli/output/times.h"

#include "base/date.h"
#include "cli/command.h"
#include "cli/arguments/size.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <time.h>
#include <unistd.h>

#define FORMS "use 8:00, 'yesterday 22:00', 2026-03-01, '2026-03-01 22:00', 2026-03-01T22:00Z or a duration such as 12h"

/* A time as it was typed. */
struct typed {
	struct tm tm;
	usec_t fraction;
	long offset; /* seconds */
	bool has_date, has_zone, is_month;
	bool could_be_utc; /* a date in digits without a zone, which a script may have taken from UTC output */
	enum { NO_TIME, HOURS, MINUTES, SECONDS, FRACTION } precision;
};

/* ---- showing ---- */

static void format_local(usec_t wall, char *ret, size_t size)
{
	char local[TIME_BYTES];
	struct tm tm;

	tzset();
	if (localtime_r(&(time_t){(time_t)(wall / USEC_PER_SEC)}, &tm) &&
	    strftime(local, sizeof local, DATE_SECOND, &tm))
		(void)snprintf(ret, size, "%.19s%c%02u:%02u", local, tm.tm_gmtoff < 0 ? '-' : '+',
			       (unsigned)labs(tm.tm_gmtoff) / 3600 % 24, (unsigned)labs(tm.tm_gmtoff) / 60 % 60);
}

char *time_localize(char *text, size_t size)
{
	const size_t seconds_end = sizeof "2026-01-01T00:00:00" - 1;
	usec_t wall;

	if (size >= TIME_BYTES && isdigit((unsigned char)text[0]) && strlen(text) > seconds_end &&
	    strcmp(text + seconds_end + strspn(text + seconds_end, ".0123456789"), "Z") == 0 &&
	    date_parse_rfc3339(text, &wall) && isatty(STDOUT_FILENO))
		format_local(wall, text, size);
	return text;
}

/* ---- the grammar: each of these advances *@at past what it has read ---- */

static bool read_number(const char **at, size_t digits_min, size_t digits_max, int max, int *ret)
{
	size_t n = 0;
	int value = 0;

	while (n < digits_max && isdigit((unsigned char)(*at)[n]))
		value = 10 * value + ((*at)[n++] - '0');
	if (n < digits_min || value > max)
		return false;
	*at += n;
	*ret = value;
	return true;
}

static bool skip(const char **at, const char *word)
{
	if (strncasecmp(*at, word, strlen(word)) != 0)
		return false;
	*at += strlen(word);
	return true;
}

static bool read_named_day(const char **at, usec_t now, struct typed *t)
{
	static const char *const days[] = {"yesterday", "today", "tomorrow"};
	struct tm today;

	for (int i = 0; i < (int)ARRAY_LEN(days); i++)
		if (skip(at, days[i]) && localtime_r(&(time_t){(time_t)(now / USEC_PER_SEC)}, &today)) {
			t->tm = (struct tm){
				.tm_year = today.tm_year, .tm_mon = today.tm_mon, .tm_mday = today.tm_mday + i - 1};
			return t->has_date = true;
		}
	return false;
}

/* A month stands for its first day. */
static bool read_date(const char **at, struct typed *t)
{
	int year, month, day = 1;
	const char *p = *at;
	struct tm checked;

	if (!read_number(&p, 4, 4, 9999, &year) || !skip(&p, "-") || !read_number(&p, 1, 2, 12, &month) ||
	    (*p && !(skip(&p, "-") && read_number(&p, 1, 2, 31, &day))))
		return false;
	t->is_month = p - *at <= (int)strlen("2026-03");
	checked = t->tm = (struct tm){.tm_year = year - 1900, .tm_mon = month - 1, .tm_mday = day};
	if (year < 1970 || timegm(&checked) < 0 || checked.tm_mon != month - 1)
		return false;
	*at = p;
	return t->has_date = true;
}

static bool read_time_of_day(const char **at, struct typed *t)
{
	t->precision = HOURS;
	if (!read_number(at, 1, 2, 23, &t->tm.tm_hour))
		return false;
	if (!skip(at, ":"))
		return t->has_date;
	t->precision = MINUTES;
	if (!read_number(at, 2, 2, 59, &t->tm.tm_min))
		return false;
	if (!skip(at, ":"))
		return true;
	t->precision = SECONDS;
	if (!read_number(at, 2, 2, 60, &t->tm.tm_sec))
		return false;
	if (skip(at, "."))
		t->precision = FRACTION;
	for (usec_t unit = USEC_PER_SEC / 10; t->precision == FRACTION && isdigit((unsigned char)**at); unit /= 10)
		t->fraction += unit * (usec_t)(*(*at)++ - '0');
	return true;
}

/* True also if there is none. */
static bool read_zone(const char **at, struct typed *t)
{
	int hours = 0, minutes = 0, sign;

	*at += strspn(*at, " ");
	t->has_zone = **at != '\0';
	if (!t->has_zone || skip(at, "Z") || skip(at, "UTC"))
		return true;
	sign = skip(at, "-") ? -1 : skip(at, "+");
	if (sign == 0 || !read_number(at, 2, 2, 23, &hours))
		return false;
	if ((skip(at, ":") || **at) && !read_number(at, 2, 2, 59, &minutes))
		return false;
	t->offset = sign * (3600L * hours + 60L * minutes);
	return true;
}

static bool parse(const char *given, usec_t now, struct typed *ret)
{
	const char *at = given + strspn(given, " ");

	tzset();
	*ret = (struct typed){0};
	ret->could_be_utc = !read_named_day(&at, now, ret) && read_date(&at, ret);
	at += ret->has_date ? strspn(at, "Tt ") : 0;
	if ((!ret->has_date || isdigit((unsigned char)*at)) && !read_time_of_day(&at, ret))
		return false;
	if (!read_zone(&at, ret))
		return false;
	ret->could_be_utc &= !ret->has_zone;
	return *at == '\0';
}

/* ---- the meaning ---- */

static usec_t resolve(const struct typed *t, struct tm day)
{
	struct tm tm = {.tm_year = day.tm_year,
			.tm_mon = day.tm_mon,
			.tm_mday = day.tm_mday,
			.tm_hour = t->tm.tm_hour,
			.tm_min = t->tm.tm_min,
			.tm_sec = t->tm.tm_sec,
			.tm_isdst = -1};
	time_t at = t->has_zone ? timegm(&tm) - t->offset : mktime(&tm);

	return at > 0 ? (usec_t)at * USEC_PER_SEC + t->fraction : t->fraction;
}

/* A time of day is the last such one up to @anchor, or the first one after it. */
static usec_t wall_of(const struct typed *t, usec_t anchor, bool is_after)
{
	int step = is_after ? 1 : -1;
	struct tm day = t->tm;
	usec_t wall;

	if (t->has_date || !localtime_r(&(time_t){(time_t)(anchor / USEC_PER_SEC)}, &day))
		return resolve(t, day);
	day.tm_mday -= 2 * step; /* the given zone may be on another day */
	do {
		wall = resolve(t, day);
		day.tm_mday += step;
	} while ((wall > anchor) != is_after);
	return wall;
}

static bool parse_duration(const char *given, usec_t *ret)
{
	uint64_t seconds = 0;

	if (strcmp(given, "now") != 0 && (strpbrk(given, "-:") || !duration_parse(given, &seconds)))
		return false;
	*ret = (seconds < UINT32_MAX ? seconds : UINT32_MAX) * USEC_PER_SEC;
	return true;
}

static int refuse(const char *option, const char *given, struct err *e)
{
	return err_set(e, PROTO_E_INVALID, "%s: invalid time '%.40s': " FORMS, option, given);
}

/* The minutes by which the local reading of @t precedes its reading as UTC; 0 if it has only one reading. */
static long minutes_from_utc(const struct typed *t)
{
	struct tm utc = t->tm, local = t->tm;

	local.tm_isdst = -1;
	return t->could_be_utc ? (long)(timegm(&utc) - mktime(&local)) / 60 : 0;
}

/* Only a terminal shows local times, so elsewhere the user may mean either zone. */
static int check_zone(const char *given, const struct typed *t, struct err *e)
{
	long minutes = minutes_from_utc(t);

	if (minutes == 0 || isatty(STDOUT_FILENO))
		return 0;
	return err_set(e, PROTO_E_INVALID,
		       "ambiguous time, because the output is not a terminal: write '%.40s%c%02ld:%02ld' for local "
		       "time, or '%.40sZ' for UTC",
		       given, minutes < 0 ? '-' : '+', labs(minutes) / 60, labs(minutes) % 60, given);
}

/* A day or an hour includes all of its points, so it becomes its last minute. */
static bool parse_point(const char *given, struct typed *ret)
{
	if (!given || !parse(given, clock_wall(), ret) || ret->is_month)
		return false;
	if (ret->precision == NO_TIME)
		ret->tm.tm_hour = 23;
	if (ret->precision < MINUTES) {
		ret->tm.tm_min = 59;
		ret->precision = MINUTES;
	}
	return true;
}

bool time_may_be_name(const char *given)
{
	return parse_point(given, &(struct typed){0}) && name_is_valid(given);
}

int time_check_point(const char *given, struct err *e)
{
	struct typed t;

	return parse_point(given, &t) ? check_zone(given, &t, e) : 0;
}

/* The precision is kept, because a time also stands for its whole minute or second. */
const char *time_in_utc(const char *given, char ret[TIME_BYTES])
{
	struct typed t;
	usec_t wall;

	if (!parse_point(given, &t))
		return given;
	wall = wall_of(&t, clock_wall(), false);
	if (t.precision == FRACTION)
		clock_format(wall, ret, TIME_BYTES);
	else
		(void)date_format(wall, t.precision == MINUTES ? DATE_DAY "T%H:%MZ" : DATE_UTC, ret, TIME_BYTES);
	return ret;
}

int time_read_future(const char *option, const char *given, usec_t *ret, struct err *e)
{
	usec_t now = clock_wall(), later;
	struct typed t;

	if (parse_duration(given, &later)) {
		*ret = now + later;
		return 0;
	}
	if (!parse(given, now, &t))
		return refuse(option, given, e);
	if (check_zone(given, &t, e) < 0)
		return e->code;
	*ret = wall_of(&t, now, true);
	return 0;
}

/* ---- periods ---- */

struct bound {
	const char *given;
	struct typed typed;
	bool is_time_of_day;
	usec_t wall;
};

static int read_bound(const struct args *args, const char *option, usec_t now, struct bound *ret, struct err *e)
{
	usec_t ago;

	*ret = (struct bound){.given = option_value(args, option), .wall = now};
	if (!ret->given)
		return 0;
	if (parse_duration(ret->given, &ago)) {
		ret->wall = ago < now ? now - ago : 0;
		return 0;
	}
	if (!parse(ret->given, now, &ret->typed))
		return refuse(option, ret->given, e);
	ret->is_time_of_day = !ret->typed.has_date;
	ret->wall = wall_of(&ret->typed, now, false);
	return 0;
}

static bool is_exact(const struct bound *b)
{
	return !b->is_time_of_day && minutes_from_utc(&b->typed) == 0;
}

/* A script that gives exact times gets no further output. */
static void print_period(const struct bound *since, const struct bound *until)
{
	char from[TIME_BYTES] = "the beginning", to[TIME_BYTES] = "now";

	if (!isatty(STDERR_FILENO) && !isatty(STDOUT_FILENO) && is_exact(since) && is_exact(until))
		return;
	if (since->given)
		format_local(since->wall, from, sizeof from);
	if (until->given)
		format_local(until->wall, to, sizeof to);
	(void)fprintf(stderr, "kedge: from %s to %s\n", from, to);
}

int time_read_period(const struct args *args, const char *until_option, struct time_period *ret, struct err *e)
{
	usec_t now = clock_wall();
	struct bound since, until;

	if (read_bound(args, "--since", now, &since, e) < 0 || read_bound(args, until_option, now, &until, e) < 0)
		return PROTO_E_INVALID;
	if (since.given && until.is_time_of_day)
		until.wall = wall_of(&until.typed, since.wall, true);
	else if (until.given && since.is_time_of_day)
		since.wall = wall_of(&since.typed, until.wall < now ? until.wall : now, false);
	*ret = (struct time_period){.since_wall = since.wall, .until_wall = until.wall};
	clock_format(since.wall, ret->since_text, TIME_BYTES);
	clock_format(until.wall, ret->until_text, TIME_BYTES);
	ret->since = since.given ? ret->since_text : NULL;
	ret->until = until.given ? ret->until_text : NULL;
	if ((since.given || until.given) && !args->json)
		print_period(&since, &until);
	return 0;
}

/* SPDX-License-Identifier: Apache-2.0
 * Reads TZif files: a table of transitions, and a POSIX rule for the time after the last one. */
#include "base/calendar_zone.h"

#include "base/base.h"

#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define HOUR            3600
#define DAY             ((int64_t)86400)
#define HEADER_BYTES    44
#define FILE_BYTES_MAX  65536
#define TRANSITIONS_MAX 512
#define LETTERS         "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"

/* Week 5 is the last of the month, and weekday 0 is Sunday. */
struct yearly_change {
	int32_t month, week, weekday, second;
};

struct calendar_zone {
	size_t n;
	int64_t at[TRANSITIONS_MAX];
	int32_t offsets[TRANSITIONS_MAX + 1]; /* before the transition of the same index */
	int32_t standard, daylight;
	struct yearly_change start, end; /* month 0: the last offset stays */
};

enum count { UTC_FLAGS, STANDARD_FLAGS, LEAP_SECONDS, TRANSITIONS, TYPES, CHARACTERS };

static bool skip(const char **at, char c)
{
	bool found = **at == c;

	*at += found;
	return found;
}

static bool parse_number(const char **at, int32_t min, int32_t max, int32_t *ret)
{
	size_t n = strspn(*at, "0123456789");

	if (n == 0 || n > 3)
		return false;
	*ret = (int32_t)strtol(*at, NULL, 10);
	*at += n;
	return *ret >= min && *ret <= max;
}

static bool parse_seconds(const char **at, int32_t hours_max, int32_t *ret)
{
	int32_t sign = skip(at, '-') ? -1 : 1, hours, minutes = 0;

	if (!parse_number(at, 0, hours_max, &hours) || (skip(at, ':') && !parse_number(at, 0, 59, &minutes)))
		return false;
	*ret = sign * (hours * HOUR + minutes * 60);
	return true;
}

static void skip_abbreviation(const char **at)
{
	*at += **at == '<' ? strcspn(*at, ">") : strspn(*at, LETTERS);
	(void)skip(at, '>');
}

static bool parse_change(const char **at, struct yearly_change *ret)
{
	ret->second = 2 * HOUR;
	return skip(at, ',') && skip(at, 'M') && parse_number(at, 1, 12, &ret->month) && skip(at, '.') &&
	       parse_number(at, 1, 5, &ret->week) && skip(at, '.') && parse_number(at, 0, 6, &ret->weekday) &&
	       (!skip(at, '/') || parse_seconds(at, 167, &ret->second));
}

/* Such as "CET-1CEST,M3.5.0,M10.5.0/3", whose offsets count westwards. */
static bool parse_rule(const char *at, struct calendar_zone *zone)
{
	int32_t west;

	if (!strchr(at, ','))
		return true;
	skip_abbreviation(&at);
	if (!parse_seconds(&at, 22, &west))
		return false;
	zone->standard = -west;
	west -= HOUR;
	skip_abbreviation(&at);
	if (*at != ',' && !parse_seconds(&at, 23, &west))
		return false;
	zone->daylight = -west;
	return parse_change(&at, &zone->start) && parse_change(&at, &zone->end);
}

static uint64_t big_endian(const uint8_t *p, size_t n)
{
	uint64_t value = 0;

	for (size_t i = 0; i < n; i++)
		value = value << 8 | p[i];
	return value;
}

static uint64_t count(const uint8_t *header, enum count which)
{
	return big_endian(header + 20 + 4 * (size_t)which, 4);
}

/* The length of a header with its data, or 0 unless more follows within @n bytes. */
static size_t block_bytes(const uint8_t *p, size_t n, size_t time_bytes)
{
	uint64_t bytes;

	if (n < HEADER_BYTES || memcmp(p, "TZif", 4) != 0 || count(p, LEAP_SECONDS) > 0)
		return 0;
	bytes = HEADER_BYTES + count(p, TRANSITIONS) * (time_bytes + 1) + count(p, TYPES) * 6 + count(p, CHARACTERS) +
		count(p, STANDARD_FLAGS) + count(p, UTC_FLAGS);
	return bytes < n ? bytes : 0;
}

static bool parse_table(const uint8_t *header, struct calendar_zone *zone)
{
	size_t n = count(header, TRANSITIONS);
	const uint8_t *times = header + HEADER_BYTES, *indexes = times + 8 * n, *types = indexes + n;

	if (n > TRANSITIONS_MAX)
		return false;
	zone->n = n;
	for (size_t i = 0; i < n; i++)
		zone->at[i] = (int64_t)big_endian(times + 8 * i, 8);
	for (size_t i = 0; i <= n; i++) {
		size_t type = i ? indexes[i - 1] : 0;

		if (type >= count(header, TYPES))
			return false;
		zone->offsets[i] = (int32_t)big_endian(types + 6 * type, 4);
		if (zone->offsets[i] <= -DAY || zone->offsets[i] >= DAY)
			return false;
	}
	return true;
}

struct calendar_zone *calendar_zone_parse(const uint8_t *p, size_t n)
{
	size_t old = block_bytes(p, n, 4), table = old ? block_bytes(p + old, n - old, 8) : 0;
	struct calendar_zone *zone;
	char rule[128] = "";

	if (table == 0 || n - old - table >= sizeof rule)
		return NULL;
	memcpy(rule, p + old + table, n - old - table);
	zone = xcalloc(1, sizeof *zone);
	if (parse_table(p + old, zone) && rule[0] == '\n' && parse_rule(rule + 1, zone))
		return zone;
	free(zone);
	return NULL;
}

static int64_t local_time_of(const struct yearly_change *change, int year)
{
	struct tm first = {.tm_year = year, .tm_mon = change->month - 1, .tm_mday = 1};
	struct tm following = {.tm_year = year, .tm_mon = change->month, .tm_mday = 1};
	int64_t day = timegm(&first);

	day += ((change->weekday + 7 - first.tm_wday) % 7 + 7 * (change->week - 1)) * DAY;
	return (day < timegm(&following) ? day : day - 7 * DAY) + change->second;
}

int32_t calendar_zone_offset(const struct calendar_zone *zone, int64_t utc)
{
	int64_t start, end;
	struct tm tm;
	size_t i;

	if (!zone)
		return 0;
	for (i = zone->n; i > 0 && zone->at[i - 1] > utc;)
		i--;
	if (i < zone->n || !zone->start.month || !gmtime_r(&(time_t){utc + zone->standard}, &tm))
		return zone->offsets[i];
	start = local_time_of(&zone->start, tm.tm_year) - zone->standard;
	end = local_time_of(&zone->end, tm.tm_year) - zone->daylight;
	return (start < end ? utc >= start && utc < end : utc >= start || utc < end) ? zone->daylight : zone->standard;
}

int64_t calendar_zone_to_utc(const struct calendar_zone *zone, int64_t local)
{
	int64_t high = local - calendar_zone_offset(zone, local - DAY);
	int64_t low = local - calendar_zone_offset(zone, local + DAY);

	if (high + calendar_zone_offset(zone, high) == local)
		return high;
	while (low < high) { /* the clocks were put forward, perhaps past @local */
		int64_t middle = low + (high - low) / 2;

		if (middle + calendar_zone_offset(zone, middle) >= local)
			high = middle;
		else
			low = middle + 1;
	}
	return low;
}

/* Newest first. A superseded entry stays, because callers may still use its zone. */
static struct cached {
	struct cached *next;
	char name[CALENDAR_ZONE_BYTES_MAX];
	struct calendar_zone *zone;
	usec_t read;
} *cache;
static pthread_mutex_t cache_lock = PTHREAD_MUTEX_INITIALIZER;

static struct cached *load(const char *name, struct cached *entry)
{
	char path[32 + CALENDAR_ZONE_BYTES_MAX];
	struct calendar_zone *zone = NULL;
	struct buf file = {0};

	(void)snprintf(path, sizeof path, "/usr/share/zoneinfo/%s", name);
	if (file_read(path, FILE_BYTES_MAX, &file, NULL) == 0)
		zone = calendar_zone_parse(file.data, file.len);
	buf_free(&file);
	if (zone && (!entry || memcmp((void *)zone, (void *)entry->zone, sizeof *zone) != 0)) {
		entry = xcalloc(1, sizeof *entry);
		*entry = (struct cached){.next = cache, .zone = zone};
		(void)snprintf(entry->name, sizeof entry->name, "%s", name);
		cache = entry;
	} else {
		free(zone);
	}
	if (entry)
		entry->read = clock_steady();
	return entry;
}

bool calendar_zone_equal(const struct calendar_zone *a, const struct calendar_zone *b)
{
	const int64_t now = (int64_t)(clock_wall() / USEC_PER_SEC);

	for (int64_t time = now; a != b && time < now + 366 * DAY; time += DAY)
		if (calendar_zone_offset(a, time) != calendar_zone_offset(b, time))
			return false;
	return true;
}

void calendar_zone_own(char ret[CALENDAR_ZONE_BYTES_MAX])
{
	char path[PATH_BYTES_MAX] = "";
	bool is_missing = readlink("/etc/localtime", path, sizeof path - 1) < 0 && errno == ENOENT;
	const char *name = strstr(path, "zoneinfo/");

	text_fit(ret, CALENDAR_ZONE_BYTES_MAX, name ? name + strlen("zoneinfo/") : is_missing ? "UTC" : "");
}

const struct calendar_zone *calendar_zone_find(const char *name)
{
	static const struct calendar_zone utc;
	size_t n = strspn(name, LETTERS "0123456789/_+-");
	struct cached *entry;

	if (strcmp(name, "UTC") == 0)
		return &utc;
	/* Files in lower case, such as "localtime", differ between nodes. */
	if (name[n] || n >= CALENDAR_ZONE_BYTES_MAX || name[0] < 'A' || name[0] > 'Z' || strstr(name, "//"))
		return NULL;
	CHECK(pthread_mutex_lock(&cache_lock) == 0);
	for (entry = cache; entry && strcmp(entry->name, name) != 0;)
		entry = entry->next;
	if (!entry || clock_steady() - entry->read > HOUR * USEC_PER_SEC)
		entry = load(name, entry);
	CHECK(pthread_mutex_unlock(&cache_lock) == 0);
	return entry ? entry->zone : NULL;
}

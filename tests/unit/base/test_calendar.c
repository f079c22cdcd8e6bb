/* SPDX-License-Identifier: Apache-2.0
 * Schedules and windows across changes of the clocks, and every time zone against the C library. */
#include "base/calendar.h"
#include "base/date.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include <cmocka.h>

#define HOUR (3600 * USEC_PER_SEC)

static usec_t utc(const char *text)
{
	return date_parse(text, "%Y-%m-%d %H:%M");
}

static void every_zone_agrees_with_the_c_library(void **state)
{
	FILE *list = fopen("/usr/share/zoneinfo/zone1970.tab", "re");
	char line[512], name[64];
	time_t zones = 0;

	(void)state;
	assert_non_null(list);
	while (fgets(line, sizeof line, list)) {
		const struct calendar_zone *zone;
		struct tm tm;

		if (line[0] == '#' || sscanf(line, "%*s %*s %63s", name) != 1)
			continue;
		zone = calendar_zone_find(name);
		assert_non_null(zone);
		assert_int_equal(setenv("TZ", name, 1), 0);
		tzset();
		for (time_t t = 1700000000 + 3600 * zones++; t < 2500000000; t += 777777)
			assert_int_equal(calendar_zone_offset(zone, t), localtime_r(&t, &tm)->tm_gmtoff);
	}
	assert_true(zones > 200);
	(void)fclose(list);
}

static void consecutive_runs(void **state)
{
	static const char *const cases[][4] = {
		{"daily at 02:30, Europe/Berlin", "2027-03-27 01:30", "2027-03-28 01:00", "2027-03-29 00:30"},
		{"daily at 02:30, Europe/Berlin", "2027-10-30 00:30", "2027-10-31 00:30", "2027-11-01 01:30"},
		{"02:30 Europe/Berlin", "2040-03-24 01:30", "2040-03-25 01:00", "2040-03-26 00:30"},
		{"12:00 Europe/Berlin", "2027-03-27 11:00", "2027-03-28 10:00", "2027-03-29 10:00"},
		{"12:00 Europe/Berlin", "2027-10-30 10:00", "2027-10-31 11:00", "2027-11-01 11:00"},
		{"Mon-Fri 18:00,06:00", "2027-01-01 06:00", "2027-01-01 18:00", "2027-01-04 06:00"},
		{"sunday 01:00 Asia/Kolkata", "2027-01-02 19:30", "2027-01-09 19:30", "2027-01-16 19:30"},
		{"monthly at 00:00 UTC", "2027-01-01 00:00", "2027-02-01 00:00", "2027-03-01 00:00"},
	};
	struct calendar c;

	(void)state;
	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		assert_int_equal(calendar_parse_schedule(cases[i][0], &c, NULL), 0);
		for (size_t k = 1; k < 3; k++) {
			assert_int_equal(calendar_next(&c, utc(cases[i][k])), utc(cases[i][k + 1]));
			assert_int_equal(calendar_previous(&c, utc(cases[i][k + 1]) - 1), utc(cases[i][k]));
		}
	}
}

static void windows_open_and_close(void **state)
{
	static const struct {
		const char *text, *opens, *closes;
		unsigned gap_hours;
	} cases[] = {
		{"07:00-24:00", "2027-01-01 07:00", "2027-01-02 00:00", 7},
		{"Sat 22:00-06:00 Europe/Berlin", "2027-10-30 20:00", "2027-10-31 05:00", 160},
		{"02:00-03:00 Europe/Berlin", "2027-03-28 01:00", "2027-03-28 02:00", 23},
		{"Sat-Mon", "2027-01-02 00:00", "2027-01-05 00:00", 96},
	};
	struct calendar c;

	(void)state;
	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		usec_t opens = utc(cases[i].opens), closes = utc(cases[i].closes);

		assert_int_equal(calendar_parse_window(cases[i].text, &c, NULL), 0);
		assert_int_equal(calendar_next_open(&c, opens - 1), opens);
		assert_true(calendar_is_open(&c, opens) && calendar_is_open(&c, closes - 1));
		assert_false(calendar_is_open(&c, closes));
		assert_int_equal(calendar_longest_gap(&c), cases[i].gap_hours * HOUR);
	}
	assert_int_equal(calendar_parse_window("", &c, NULL), 0);
	assert_int_equal(calendar_longest_gap(&c), 0);
}

static void invalid_text_is_refused(void **state)
{
	static const char *const texts[] = {"night",
					    "24:00",
					    "02:60",
					    "01:00-01:00",
					    "01:00-24:01",
					    "Mo 02:00",
					    "monthly Mon 02:00",
					    "02:00 UTC UTC",
					    "01:00-02:00 03:00-04:00",
					    "02:00 ../UTC"};
	struct calendar c;

	(void)state;
	for (size_t i = 0; i < ARRAY_LEN(texts); i++) {
		assert_int_equal(calendar_parse_schedule(texts[i], &c, NULL), -EINVAL);
		assert_int_equal(calendar_parse_window(texts[i], &c, NULL), -EINVAL);
	}
	assert_int_equal(calendar_parse_schedule("02:00 Europe/Bonn", &c, NULL), -ENOENT);
	assert_int_equal(calendar_parse_schedule("02:00 localtime", &c, NULL), -ENOENT);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(every_zone_agrees_with_the_c_library),
		cmocka_unit_test(consecutive_runs),
		cmocka_unit_test(windows_open_and_close),
		cmocka_unit_test(invalid_text_is_refused),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

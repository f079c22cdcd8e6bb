/* SPDX-License-Identifier: Apache-2.0
 * What is logged of refusals: the first at once, then a count per minute, whoever knocks how often. */
#include "agent/refusals.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#define MINUTE (60 * USEC_PER_SEC)

static void one_line_per_address_and_minute(void **)
{
	struct refusals r = {0};
	char line[REFUSAL_LINE_MAX];

	assert_true(refusals_add(&r, "192.0.2.1", "no certificate", 5, line));
	assert_string_equal(line, "192.0.2.1: refused: no certificate");
	for (int i = 0; i < 1000; i++)
		assert_false(refusals_add(&r, "192.0.2.1", "no handshake", 6, line));
	assert_true(refusals_add(&r, "192.0.2.2", "no certificate", 7, line));
	assert_false(refusals_due(&r, MINUTE, line));
	assert_true(refusals_due(&r, MINUTE + 5, line));
	assert_string_equal(line, "192.0.2.1: refused 1000 more times in a minute, most recently: no handshake");
	assert_false(refusals_due(&r, MINUTE + 7, line));
	assert_true(refusals_add(&r, "192.0.2.2", "again", MINUTE + 8, line)); /* after a quiet minute: at once */
	assert_false(refusals_add(&r, "192.0.2.1", "again", MINUTE + 8, line));
}

static void many_addresses_share_a_line(void **)
{
	struct refusals r = {0};
	char line[REFUSAL_LINE_MAX], from[32];
	unsigned lines = 0;

	for (int i = 0; i < 1000; i++) {
		(void)snprintf(from, sizeof from, "192.0.%d.%d", i / 250, i % 250);
		lines += refusals_add(&r, from, "no certificate", 5, line);
	}
	assert_int_equal(lines, REFUSAL_ADDRESSES_MAX);
	assert_true(refusals_due(&r, MINUTE + 5, line));
	assert_non_null(strstr(line, "other addresses: refused 968 more times"));
	assert_false(refusals_due(&r, MINUTE + 5, line));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(one_line_per_address_and_minute),
		cmocka_unit_test(many_addresses_share_a_line),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

/* SPDX-License-Identifier: Apache-2.0
 * Codecs, dates and back-off, against known values and independent implementations. */
#include "base/backoff.h"
#include "base/base.h"
#include "base/codec.h"
#include "base/date.h"

#include <mbedtls/base64.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#define BYTES 300

static void encodings_match_others_and_round_trip(void **)
{
	for (size_t n = 0; n <= BYTES; n++) {
		char text[2 * BYTES + 1], hex[sizeof text] = "", base64[sizeof text] = "";
		uint8_t bytes[BYTES] = {0}, back[BYTES];
		struct buf decoded = {0};
		size_t length;

		for (size_t i = 0; i < n; i++) {
			bytes[i] = (uint8_t)(167 * i + n);
			(void)snprintf(hex + 2 * i, 3, "%02x", bytes[i]);
		}
		hex_encode(bytes, n, text);
		assert_string_equal(text, hex);
		assert_true(hex_decode(text, n, back));
		assert_memory_equal(back, bytes, n);
		assert_int_equal(mbedtls_base64_encode((uint8_t *)base64, sizeof base64, &length, bytes, n), 0);
		base64_encode(bytes, n, text);
		assert_string_equal(text, base64);
		assert_true(base64_decode(text, length, &decoded));
		assert_int_equal(decoded.len, n);
		assert_memory_equal(decoded.data, bytes, n);
		buf_free(&decoded);
	}
}

static void invalid_text_changes_nothing(void **)
{
	static const char *const invalid[] = {
		"a", "abc", "AB", "0g", "a===", "====", "a=aa", "aaaaaa a", "aa-_", "aaa\xff"};
	struct buf decoded = {0};
	uint8_t byte = 7;

	for (size_t i = 0; i < ARRAY_LEN(invalid); i++) {
		assert_false(hex_decode(invalid[i], 1, &byte));
		assert_false(base64_decode(invalid[i], strlen(invalid[i]), &decoded));
	}
	assert_false(base64_decode("aa\0a", 4, &decoded));
	assert_true(byte == 7 && decoded.len == 0 && hex_digit('\0') == -1);
	buf_free(&decoded);
}

static void forms_and_hashes_have_known_values(void **)
{
	struct buf form = {0};

	form_add(&form, "a", "x y/~&\xc3\xa4");
	form_add(&form, "b", "");
	assert_string_equal((const char *)form.data, "a=x%20y%2F~%26%C3%A4&b=");
	buf_free(&form);
	assert_int_equal(fnv64(fnv64(FNV64_START, "foo", 3), "bar", 3), 0x85944171f73967e8ULL);
	assert_int_equal(fnv32("foobar", 6), 0xbf9cf968U);
}

static void dates_round_trip_and_must_exist(void **)
{
	char text[32];
	usec_t parsed;

	for (usec_t t = USEC_PER_SEC; t < 5000000000 * USEC_PER_SEC; t += 999983 * USEC_PER_SEC) {
		assert_int_equal(date_format(t, DATE_UTC, text, sizeof text), 20);
		assert_int_equal(date_parse(text, DATE_UTC), t);
	}
	assert_int_equal(date_parse("2024-03", "%Y-%m"), 1709251200 * USEC_PER_SEC);
	assert_int_equal(date_parse("2023-02-29", DATE_DAY), 0);
	assert_int_equal(date_parse("2024-02-29x", DATE_DAY), 0);
	assert_int_equal(date_parse("1969-12-31", DATE_DAY), 0);
	assert_true(date_parse_rfc3339("1970-01-01T02:00:01.250000009+02:00", &parsed));
	assert_int_equal(parsed, 1250000);
	assert_false(date_parse_rfc3339("1970-01-01T02:00:01", &parsed));
}

static void backoff_doubles_without_overflow(void **)
{
	for (uint64_t max = 3; max < 200; max++)
		for (uint64_t n = 0, expected = 3, previous = 0; n < 130; n++) {
			assert_int_equal(backoff_delay(3, max, n), expected);
			assert_int_equal(backoff_next(3, max, previous), expected);
			previous = expected;
			expected = 2 * expected < max ? 2 * expected : max;
		}
	assert_int_equal(backoff_delay(3, UINT64_MAX, 63), UINT64_MAX);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(encodings_match_others_and_round_trip),
		cmocka_unit_test(invalid_text_changes_nothing),
		cmocka_unit_test(forms_and_hashes_have_known_values),
		cmocka_unit_test(dates_round_trip_and_must_exist),
		cmocka_unit_test(backoff_doubles_without_overflow),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

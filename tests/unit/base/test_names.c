/* SPDX-License-Identifier: Apache-2.0
 * Derived names fit, are unique and never change, and long or foreign texts stay readable. */
#include "base/derive.h"
#include "base/mask.h"
#include "net/lan/host_names.h"
#include "proto/unpack.h"
#include "proto/unpack_mask.h"
#include "store/store.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

static void a_name_is_exact_or_ends_in_a_hash(void **)
{
	char a[NAME_BYTES_MAX], b[NAME_BYTES_MAX];

	for (int n = 1; n < 2 * NAME_BYTES_MAX; n++) {
		assert_int_equal(name_derive(a, sizeof a, "%0*d", n, 1), n < NAME_BYTES_MAX);
		assert_int_equal(name_derive(b, sizeof b, "%0*d", n, 2), n < NAME_BYTES_MAX);
		assert_int_equal(strchr(a, '-') == NULL, n < NAME_BYTES_MAX);
		assert_true(name_is_valid(a));
		assert_string_not_equal(a, b);
	}
	name_add_hash(a, 16, "a"); /* FNV-1a gives af63dc4c8601ec8c */
	assert_string_equal(a, "000000-8601ec8c");
	name_add_hash(b, 24, "a");
	assert_string_equal(b, "0000000000-dc4c8601ec8c");
}

static void each_vm_has_a_host_name_of_its_own(void **)
{
	static const struct lan_given given[] = {
		{"DB-1", "shop", "m1", .address = "a1"},   {"db.1", "shop", "m2", .address = "a2"},
		{"db-1", "shop", "m3", .address = "a3"},   {"db-1", "shop", "m4", .address = "a4"},
		{"web_1", "shop", "m5", .address = "a5"},  {"web-1", "back", "m6", .address = "a6"},
		{"ignore", "shop", "m7", .address = "a7"}, {"101", "shop", "m8", .address = "a8"}};
	struct buf dhcp = {0}, hosts = {0};

	host_names_write("shop", given, ARRAY_LEN(given), &dhcp, &hosts);
	assert_string_equal(
		(char *)hosts.data,
		"a8 101\na3 db-1\na4 db-1\na2 db-1-7c672a9fca52\na1 DB-1-e5728e5a4ec1\na7 ignore\na5 web-1\n");
	assert_non_null(strstr((char *)dhcp.data, "m8,a8\nm3,a3,db-1\n"));
	assert_non_null(strstr((char *)dhcp.data, "m7,a7\n"));
	buf_free(&dhcp);
	buf_free(&hosts);
}

static void an_alias_is_shared_but_takes_no_host_name(void **)
{
	static const struct lan_given given[] = {{"a", "shop", "m1", "a1", .aliases = {"DB", "web_app"}},
						 {"db", "shop", "m2", "a2", .aliases = {"web_app"}},
						 {"c", "back", "m3", "a3", .aliases = {"other"}}};
	struct buf dhcp = {0}, hosts = {0};

	host_names_write("shop", given, ARRAY_LEN(given), &dhcp, &hosts);
	assert_string_equal((char *)hosts.data, "a1 a\na2 db\na1 web_app\na2 web_app\n");
	buf_free(&dhcp);
	buf_free(&hosts);
}

static void a_masked_text_is_one_line_of_utf8(void **)
{
	char text[] = "/\xc3\xa4\n \xc3 \xc2\x9b.";

	mask_text(text, "");
	assert_string_equal(text, "/\xc3\xa4? ? ??.");
}

static void a_secret_is_masked_in_each_encoding(void **)
{
	static const struct {
		const char *secret, *quoted;
	} cases[] = {
		{"ab/cd+ef=gh", "ab%2Fcd%2bef%3Dgh"},
		{"ab/cd+ef=gh", "ab%252Fcd%252Bef%253Dgh"},
		{"ab/cd+ef=gh", "ab\\/cd\\u002Bef\\u003dgh"},
		{"long-start/end", "long-start%2Fend"},
		{"a\"b\\c\td", "a\\\"b\\\\c\\td"},
		{"p\xc3\xa4ss", "p\\u00e4ss"},
		{"one two", "one+two"},
		{"100%25", "100%25"},
		{"100%25", "100%2525"},
		{"abc", "YWJj"},
		{"\?\?\?>>>\?\?\?", "Pz8%2FPj4%2BPz8%2F"},
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		char text[80] = "bad %zz \\u12 '";
		size_t start = strlen(text), n = strlen(cases[i].quoted);

		memcpy(text + start, cases[i].quoted, n);
		memcpy(text + start + n, "' %", sizeof "' %");
		mask_secret(text, cases[i].secret);
		assert_memory_equal(text, "bad %zz \\u12 '", start);
		assert_int_equal(strspn(text + start, "*"), n);
		assert_string_equal(text + start + n, "' %");
	}
}

static void only_a_response_has_texts_longer_than_a_frame(void **)
{
	static const uint8_t head[] = {0xdb, 0, 0x80, 0, 0};
	struct unpack_progress request = {.values_max = REQUEST_VALUES_MAX};
	size_t used;

	assert_int_equal(unpack_scan(head, sizeof head, &used), -EAGAIN);
	assert_int_equal(unpack_scan_on(&request, head, sizeof head, &used), -EBADMSG);
}

static void a_cut_character_is_masked_only_in_strings(void **)
{
	uint8_t packed[] = {0x93, 0xcc, 0xa1, 0xc4, 1, 0xc3, 0xa3, 0xc3, 0xa4, 0xc3};

	unpack_mask(packed, sizeof packed);
	assert_memory_equal(packed, "\x93\xcc\xa1\xc4\x01\xc3\xa3\xc3\xa4?", sizeof packed);
}

static void the_disks_of_a_vm_differ_in_their_serial_numbers(void **)
{
	struct disk_name disks[] = {{.volume = "db.postgres-data-volume-1", .vm = "db"},
				    {.volume = "db.postgres-data-volume-2", .vm = "db"},
				    {.volume = "a.data", .vm = "db"},
				    {.volume = "b.data", .vm = "db"}};

	disk_names_derive(disks, ARRAY_LEN(disks));
	for (size_t i = 0; i < ARRAY_LEN(disks); i++)
		for (size_t k = 0; k < i; k++)
			assert_string_not_equal(disks[k].serial, disks[i].serial);
	assert_string_equal(disks[0].serial, "postgres-data-volume");
	assert_string_equal(disks[2].serial, "data");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_name_is_exact_or_ends_in_a_hash),
		cmocka_unit_test(each_vm_has_a_host_name_of_its_own),
		cmocka_unit_test(an_alias_is_shared_but_takes_no_host_name),
		cmocka_unit_test(the_disks_of_a_vm_differ_in_their_serial_numbers),
		cmocka_unit_test(a_masked_text_is_one_line_of_utf8),
		cmocka_unit_test(a_secret_is_masked_in_each_encoding),
		cmocka_unit_test(only_a_response_has_texts_longer_than_a_frame),
		cmocka_unit_test(a_cut_character_is_masked_only_in_strings),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

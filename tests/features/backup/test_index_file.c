/* SPDX-License-Identifier: Apache-2.0
 * The two readers of index files, on printed files and on every change of one byte. */
#include "features/backup/repository/index_file.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

static void print_sample(struct buf *ret)
{
	static const struct blob blobs[] = {
		{.length = SEAL_BYTES},
		{.is_tree = true, .offset = 100, .length = 1000, .plain_length = 1},
		{.offset = INT32_MAX, .length = PLAIN_BYTES_MAX, .plain_length = PLAIN_BYTES_MAX},
	};
	struct index_file f = {.point = 10, .written = 1800000000};

	for (size_t n = 1; n <= ARRAY_LEN(blobs); n += 2) {
		struct index_pack *pack = index_file_add(&f);

		pack->name = id_of(&n, sizeof n);
		buf_append(&pack->blobs, blobs, n * sizeof *blobs);
		for (size_t i = 0; i < n; i++)
			ITEMS(struct blob, &pack->blobs)[i].id = id_of("blob", n + i - 1);
	}
	index_file_print(&f, ret);
	index_file_free(&f);
}

/* Returns whether the scan accepts @text. */
static bool compare_readers(const struct buf *text)
{
	struct buf scanned = {0}, parsed = {0};
	struct index_file f = {0};

	if (!index_file_scan(text, &f)) {
		assert_int_equal(f.packs.len, 0);
		return false;
	}
	index_file_print(&f, &scanned);
	assert_true(index_file_parse(text, &f));
	index_file_print(&f, &parsed);
	assert_int_equal(scanned.len, parsed.len);
	assert_memory_equal(scanned.data, parsed.data, parsed.len);
	index_file_free(&f);
	buf_free(&scanned);
	buf_free(&parsed);
	return true;
}

static void printed_files_need_no_json_parser(void **)
{
	struct buf text = {0}, again = {0};
	struct index_file f = {0};

	print_sample(&text);
	assert_true(index_file_scan(&text, &f));
	assert_int_equal(index_file_blobs(&f), 4);
	index_file_print(&f, &again);
	assert_int_equal(again.len, text.len);
	assert_memory_equal(again.data, text.data, text.len);
	index_file_free(&f);
	buf_free(&text);
	buf_free(&again);
}

static void both_readers_agree_on_changed_files(void **)
{
	struct buf text = {0};
	size_t accepted = 0;

	print_sample(&text);
	for (size_t at = 0; at < text.len; at++) {
		const uint8_t original = text.data[at];

		for (unsigned byte = 0; byte <= UINT8_MAX; byte++) {
			text.data[at] = (uint8_t)byte;
			accepted += compare_readers(&text) && byte != original;
		}
		text.data[at] = original;
		assert_false(compare_readers(&(struct buf){.data = text.data, .len = at}));
	}
	assert_true(accepted > 0);
	buf_free(&text);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(printed_files_need_no_json_parser),
		cmocka_unit_test(both_readers_agree_on_changed_files),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

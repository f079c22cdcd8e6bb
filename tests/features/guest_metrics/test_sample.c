/* SPDX-License-Identifier: Apache-2.0
 * What a guest reports stays bounded and printable. */
#include "features/guest_metrics/sample.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#define MIB (1ULL << 20)

static void add(struct buf *json, const char *mount, const char *type, uint64_t used_mib, uint64_t total_mib)
{
	buf_printf(json, "%s{\"mountpoint\": \"%s\", \"type\": \"%s\", \"used-bytes\": %llu, \"total-bytes\": %llu}",
		   json->len ? "," : "{\"return\": [", mount, type, used_mib * MIB, total_mib * MIB);
}

static struct guest_sample finish(struct buf *json, const struct guest_sample *previous)
{
	struct guest_sample s = {0};

	buf_append(json, "]}", sizeof "]}");
	sample_read_file_systems((const char *)json->data, previous, &s);
	buf_free(json);
	return s;
}

static void fullness_follows_share_and_size(void **)
{
	static const struct {
		uint64_t used, total;
		enum fullness is;
	} steps[] = {{89, 100, FULLNESS_FINE},        {90, 100, FULLNESS_LOW},  {88, 100, FULLNESS_LOW},
		     {98, 100, FULLNESS_FULL},        {86, 100, FULLNESS_FINE}, {990000, 1000000, FULLNESS_LOW},
		     {950000, 1000000, FULLNESS_FINE}};
	struct guest_sample s = {0};

	for (size_t i = 0; i < ARRAY_LEN(steps); i++) {
		struct buf json = {0};

		add(&json, "C:\\\\", "NTFS", steps[i].used, steps[i].total);
		add(&json, "D:\\\\", "CDFS", 600, 600);
		add(&json, "/snap/core", "squashfs", 60, 60);
		s = finish(&json, &s);
		assert_int_equal(s.n_file_systems, 1);
		assert_int_equal(sample_file_system(&s, "C:\\")->fullness, steps[i].is);
	}
}

static void the_fullest_are_kept_and_names_stay_text(void **)
{
	struct guest_sample s;
	struct buf json = {0};

	for (char mount[] = "/a"; mount[1] <= 'z'; mount[1]++)
		add(&json, mount, "ext4", 1, 100);
	add(&json, "/\\u001b[2J\\n\\u009bx", "ext4", 99, 100);
	add(&json, "/lie", "ext4", 101, 100);
	add(&json, "/a", "ext4", 100, 100);
	s = finish(&json, NULL);
	assert_int_equal(s.n_file_systems, SAMPLE_FILE_SYSTEMS_MAX);
	assert_non_null(sample_file_system(&s, "/?[2J???x"));
	assert_null(sample_file_system(&s, "/lie"));
}

static void memory_comes_from_either_source(void **)
{
	struct guest_sample s = {0};

	sample_read_memory("{\"return\": {\"buf-b64\": \"TWVtVG90YWw6IDggawpNZW1BdmFpbGFibGU6IDIgawo=\"}}", &s);
	assert_true(s.memory_bytes == 8192 && s.memory_available_bytes == 2048);
	sample_read_memory("{\"return\": {\"total-bytes\": 9, \"available-bytes\": 10}}", &s);
	assert_int_equal(s.memory_bytes, 0);
	sample_read_memory("{\"return\": {\"total-bytes\": 9, \"available-bytes\": 4}}", &s);
	assert_true(s.memory_bytes == 9 && s.memory_available_bytes == 4);
}

static void a_console_is_shown_as_on_a_terminal(void **)
{
	static const char text[] = "\033[1;31mFAILED\033[0m to mount\r\n\r\n10%\r100%\r\n(initramfs) \033[6n";
	static const char alphabet[] = "\033[0;m\r\n\t\302\233\303\244\377\177 a";
	struct guest_sample s = {0};
	unsigned seed = 1;
	char noise[3000];

	sample_read_console(text, strlen(text), &s);
	assert_string_equal(s.console, "FAILED to mount\n100%\n(initramfs)\n");
	for (size_t n = 0; n < sizeof noise; n += 7) {
		for (size_t i = 0; i < n; i++)
			noise[i] = alphabet[(size_t)rand_r(&seed) % sizeof alphabet];
		sample_read_console(noise, n, &s);
		assert_null(text_mistake(s.console));
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(fullness_follows_share_and_size),
		cmocka_unit_test(the_fullest_are_kept_and_names_stay_text),
		cmocka_unit_test(memory_comes_from_either_source),
		cmocka_unit_test(a_console_is_shown_as_on_a_terminal),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

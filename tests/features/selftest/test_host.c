/* SPDX-License-Identifier: Apache-2.0
 * The checks of file systems and of split-lock detection. */
#include "features/selftest/api/checks.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

static char root[] = "/var/tmp/kedge-selftest-XXXXXX";

static void shell(const char *command)
{
	char line[512];

	(void)snprintf(line, sizeof line, "cd %s && %s", root, command);
	assert_int_equal(system(line), 0); /* NOLINT(cert-env33-c) */
}

/* The result and detail of the first check, or "". */
static const char *said(void (*check)(const char *, struct pack *), const char *directory)
{
	static char text[400];
	char result[16] = "", detail[300] = "";
	struct buf packed = {0};
	struct pack p = {.out = &packed};
	struct unpack u = {0};

	pack_array(&p);
	check(directory, &p);
	pack_end(&p);
	assert_int_equal(unpack_open(&u, packed.data, packed.len), 0);
	if (unpack_count(u.root) > 0)
		assert_true(unpack_str(unpack_key(unpack_at(u.root, 0), "result"), result, sizeof result) &&
			    unpack_str(unpack_key(unpack_at(u.root, 0), "detail"), detail, sizeof detail));
	(void)snprintf(text, sizeof text, "%s%s%s", result, result[0] ? ": " : "", detail);
	unpack_free(&u);
	buf_free(&packed);
	return text;
}

static void an_untested_file_system_is_named(void **)
{
	assert_string_equal(said(check_file_systems, "/dev/shm"), "warning: /dev/shm is on tmpfs, which is untested");
	if (strncmp(said(check_file_systems, root), "ok", 2) != 0)
		skip(); /* as in many containers */
	shell("mkdir volumes pools pools/fast && ln -s /proc pools/slow");
	assert_non_null(strstr(said(check_file_systems, root), "/pools/slow is on an unknown file system"));
}

static void split_locks_warn_unless_they_are_harmless(void **)
{
	static const char *const steps[][2] = {
		{"echo 'flags : sse2 split_lock_detect avx' >cpuinfo", "warning: split-lock detection stalls"},
		{"mkdir -p sys/kernel; echo 1 >sys/kernel/split_lock_mitigate", "warning: split-lock detection stalls"},
		{"echo 'ro split_lock_detect=fatal split_lock_detect=off' >cmdline", "ok"},
		{"echo ro >cmdline; echo 0 >sys/kernel/split_lock_mitigate", "ok"},
		{"echo split_lock_detect=fatal >cmdline", "warning: split-lock detection crashes"},
	};

	shell("echo 'flags : sse2 bus_lock_detect' >cpuinfo");
	assert_string_equal(said(check_split_locks, root), "");
	for (size_t i = 0; i < ARRAY_LEN(steps); i++) {
		shell(steps[i][0]);
		assert_memory_equal(said(check_split_locks, root), steps[i][1], strlen(steps[i][1]));
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(an_untested_file_system_is_named),
					   cmocka_unit_test(split_locks_warn_unless_they_are_harmless)};
	int failures;

	CHECK(mkdtemp(root) != NULL);
	failures = cmocka_run_group_tests(tests, NULL, NULL);
	shell("rm -r \"$PWD\"");
	return failures;
}

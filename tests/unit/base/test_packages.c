/* SPDX-License-Identifier: Apache-2.0
 * Which versions and kernels a scan judges. */
#include "features/policy/policy.h"
#include "features/policy/versions.h"

#include <jansson.h>
#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

static void versions_are_in_the_order_of_dpkg(void **)
{
	static const char *const v[] = {"1.0~rc1-1",      "1.0",    "1.0-1~deb12u1", "1.0-1",  "1.0-1+deb12u9",
					"1.0-1+deb12u10", "1.0a-1", "1.0+dfsg-1",    "1.01-1", "1.2",
					"1:0.1"};

	for (size_t i = 0; i < ARRAY_LEN(v); i++)
		for (size_t k = 0; k < ARRAY_LEN(v); k++)
			assert_int_equal(versions_compare(v[i], v[k]) < 0, i < k);
}

static void only_a_fix_of_the_same_branch_counts(void **)
{
	static const char *const cases[][3] = {{"a", "2-1+deb12u4", "2-1+deb12u3"},
					       {"a", "2-1+deb12u1", "2-1+deb12u1"},
					       {"a", "2-1", "2-1"},
					       {"a", "3-1+deb13u1", "3-1"},
					       {"a", "4-1+deb14u1", "4-1+deb14u1"},
					       {"linux", "6.1.100-1", "6.1.99-1"},
					       {"linux", "6.12.1-1", "6.12.1-1"}};
	char rows[] =
		"a,0,SH F,9,1-1+deb11u7 2-1+deb12u3\na,1,SH F,9,2-1+deb12u2 3-1\nshort\nlinux,2,SH F,9,6.1.99-1\n\n";
	json_t *index = versions_index(rows);

	for (size_t i = 0; i < ARRAY_LEN(cases); i++)
		assert_string_equal(versions_as_listed(index, cases[i][0], cases[i][1]), cases[i][2]);
	json_decref(index);
}

static void the_running_kernel_counts(void **)
{
	static const char status[] =
		"Package: linux-image-6.1.0-3\nStatus: install ok installed\nSource: linux-signed-amd64 "
		"(6.1.3+1)\nVersion: 6.1.3-1\n\n"
		"Package: linux-headers-6.1.0-1\nStatus: install ok installed\nSource: linux\nVersion: 6.1.1-1\n";
	static const char *const cases[][2] = {
		{"Linux version 6.1.0-2 (gcc (Debian 12.2.0-14)) #1 SMP Debian 6.1.2-1 (2023-01-01)\n",
		 "linux (6.1.2-1)"},
		{"Linux version 6.9 (gcc (Debian 12.2.0-14)) #1 SMP\nNAME=My Debian 12\n", "linux (6.1.3-1)"}};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct buf out = {0};

		packages_normalize(cases[i][0], status, NULL, &out);
		assert_non_null(strstr((char *)out.data, cases[i][1]));
		assert_null(strstr((char *)out.data, "\nPackage"));
		buf_free(&out);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(versions_are_in_the_order_of_dpkg),
		cmocka_unit_test(only_a_fix_of_the_same_branch_counts),
		cmocka_unit_test(the_running_kernel_counts),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

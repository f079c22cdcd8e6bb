/* SPDX-License-Identifier: Apache-2.0
 * Which swap areas count as readable, with a directory that stands in for sysfs. */
#include "features/encryption/readable.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#define TITLES "Filename\tType\tSize\tUsed\tPriority\n"

static char root[] = "/tmp/kt-swap-XXXXXX";

/* @script describes the device of the swap file, in its directory. */
static bool is_reported(const char *script)
{
	char command[512], table[256];
	struct readable found = {};

	(void)snprintf(command, sizeof command,
		       "cd %s && rm -rf ./*:* && : >file && d=$(stat -c %%Hd:%%Ld file) && mkdir $d && cd $d && "
		       "dm() { mkdir -p $1/dm; echo $2 >$1/dm/uuid; } && %s",
		       root, script);
	assert_int_equal(system(command), 0);
	(void)snprintf(table, sizeof table, TITLES "/dev/zram0 partition\t4\t0\t100\n%s/file    file\t4\t0\t-2\n",
		       root);
	readable_find_swap(table, root, &found);
	return found.swap[0];
}

static void only_encrypted_devices_are_safe(void **)
{
	assert_true(is_reported("mkdir slaves"));
	assert_true(is_reported("dm . LVM-1; mkdir -p slaves/sda2"));
	assert_true(is_reported("dm . CRYPT-INTEGRITY-1"));
	assert_true(is_reported("dm . LVM-1; dm slaves/dm-0 CRYPT-LUKS2-1; mkdir slaves/sdb"));
	assert_false(is_reported("dm . CRYPT-PLAIN-swap"));
	assert_false(is_reported("dm . LVM-1; dm slaves/dm-0 CRYPT-LUKS2-1"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(only_encrypted_devices_are_safe)};
	char command[64];
	int failed;

	CHECK(mkdtemp(root) != nullptr);
	failed = cmocka_run_group_tests(tests, nullptr, nullptr);
	(void)snprintf(command, sizeof command, "rm -r %s", root);
	return system(command) != 0 || failed;
}

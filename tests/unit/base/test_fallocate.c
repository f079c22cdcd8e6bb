/* SPDX-License-Identifier: Apache-2.0
 * Only a full data disk uses the reserve. */
#include "base/base.h"

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#define MIB ((off_t)1 << 20)

static int allocate(const char *path, off_t bytes)
{
	int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600), error;

	assert_true(fd >= 0);
	error = posix_fallocate(fd, 0, bytes);
	(void)close(fd);
	return error;
}

static void another_file_system_leaves_the_reserve_alone(void **)
{
	struct stat st;

	if (unshare(CLONE_NEWNS) < 0)
		skip();
	assert_int_equal(mount("none", "/", NULL, MS_REC | MS_PRIVATE, NULL), 0);
	assert_int_equal(mount("data", "/mnt", "tmpfs", 0, "size=4m"), 0);
	assert_int_equal(mkdir("/mnt/other", 0700), 0);
	assert_int_equal(mount("other", "/mnt/other", "tmpfs", 0, "size=1m"), 0);
	assert_int_equal(allocate("/mnt/reserve", 3 * MIB), 0);
	room_set_reserve("/mnt/reserve");
	assert_int_equal(allocate("/mnt/other/page", 2 * MIB), ENOSPC);
	assert_int_equal(stat("/mnt/reserve", &st), 0);
	assert_int_equal(st.st_size, 3 * MIB);
	assert_int_equal(allocate("/mnt/segment", 2 * MIB), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(another_file_system_leaves_the_reserve_alone)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

/* SPDX-License-Identifier: Apache-2.0
 * Prepares kedged's table of file descriptors. */
#include "agent/descriptors.h"

#include "base/base.h"

#include <fcntl.h>
#include <sys/resource.h>

#define RESERVED_DESCRIPTORS 20
#define DESCRIPTORS_MAX      65536

/* libuv closes and recreates a pipe of its own in every forked child, by a handler of pthread_atfork(). libvirt's
 * child forks once more after it closed everything and took the lowest descriptors for itself: libuv would then close
 * those. So the lowest are taken for good, and libuv's pipe never lies among them (docs/internals/platform.md). */
static void reserve_low_descriptors(void)
{
	int fd;

	do {
		fd = open("/dev/null", O_RDONLY | O_CLOEXEC);
		CHECK(fd >= 0);
	} while (fd < RESERVED_DESCRIPTORS);
}

/* Each connection takes one. A shell's usual limit is for programs that call select(). */
static void allow_descriptors(void)
{
	struct rlimit limit;

	if (getrlimit(RLIMIT_NOFILE, &limit) == 0 && limit.rlim_cur < DESCRIPTORS_MAX) {
		limit.rlim_cur = limit.rlim_max < DESCRIPTORS_MAX ? limit.rlim_max : DESCRIPTORS_MAX;
		(void)setrlimit(RLIMIT_NOFILE, &limit);
	}
}

void descriptors_prepare(void)
{
	allow_descriptors();
	reserve_low_descriptors();
}

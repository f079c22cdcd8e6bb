/* SPDX-License-Identifier: Apache-2.0
 * The control group of a guest. It is accessed directly: a limit in the domain's definition would migrate with the
 * guest, and prevent its start on a node without that controller. */
#include "hypervisor/scope.h"

#include <ctype.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* Generous, because the kernel kills a guest at the limit. Emulation alone can use 1 GiB for translated code. */
#define OVERHEAD_BYTES (2ULL << 30)
#define OVERHEAD_SHARE 8

/* QEMU's main thread is in the subgroup `emulator`. */
static int open_file(int32_t qemu, const char *name, int flags)
{
	char path[PATH_BYTES_MAX];
	struct buf text = {0};
	const char *group, *end;
	int fd = -1;

	(void)snprintf(path, sizeof path, "/proc/%d/cgroup", (int)qemu);
	if (file_read(path, PATH_BYTES_MAX, &text, NULL) == 0) {
		buf_append(&text, "", 1);
		group = strstr((const char *)text.data, "0::/");
		end = group ? strstr(group, "/emulator\n") : NULL;
		if (end && snprintf(path, sizeof path, "/sys/fs/cgroup%.*s/%s", (int)(end - group - 3), group + 3,
				    name) < (int)sizeof path)
			fd = open(path, flags | O_CLOEXEC);
	}
	buf_free(&text);
	return fd;
}

static void write_number(int32_t qemu, const char *name, uint64_t value)
{
	int fd = open_file(qemu, name, O_WRONLY);

	if (fd < 0)
		return;
	(void)dprintf(fd, "%llu", (unsigned long long)value);
	(void)close(fd);
}

void scope_add(int32_t qemu, int32_t helper)
{
	CHECK(helper > 0); /* 0 would move kedged */
	write_number(qemu, "emulator/cgroup.procs", (uint64_t)helper);
}

void scope_limit_memory(int32_t qemu, uint64_t guest_bytes)
{
	write_number(qemu, "memory.max", guest_bytes + guest_bytes / OVERHEAD_SHARE + OVERHEAD_BYTES);
}

void scope_forbid_swap(int32_t qemu)
{
	write_number(qemu, "memory.swap.max", 0);
}

bool scope_has_cpuset(int32_t qemu)
{
	int fd = open_file(qemu, "vcpu0/cpuset.cpus", O_RDONLY);
	unsigned char first = 0;
	bool ret = fd >= 0 && read(fd, &first, 1) == 1 && isdigit(first);

	if (fd >= 0)
		(void)close(fd);
	return ret;
}

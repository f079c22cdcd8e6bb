/* SPDX-License-Identifier: Apache-2.0
 * Overwrites files with random bytes, because a thin or compressing device would only unmap a block of zeroes. */
#include "base/overwrite.h"

#include "base/base.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/vfs.h>
#include <unistd.h>

constexpr off_t PATTERN_BYTES = 256 << 10;
constexpr int WRITES_PER_STEP = 64; /* guests and the Raft log wait behind each sync */
constexpr off_t BLOCK_BYTES = 4096;

/* Returns the offset at which it has stopped, or a negative errno. */
static off_t write_pattern(int fd)
{
	uint8_t *pattern = xcalloc(1, PATTERN_BYTES);
	off_t end = 0;

	random_bytes(pattern, PATTERN_BYTES);
	for (int i = 0; i < WRITES_PER_STEP && end >= 0; i++) {
		off_t at = lseek(fd, end, SEEK_DATA), n;

		if (at < 0) {
			end = errno == ENXIO ? end : -errno;
			break;
		}
		n = lseek(fd, at, SEEK_HOLE) - at;
		n = n > 0 && n < PATTERN_BYTES ? (n + BLOCK_BYTES - 1) / BLOCK_BYTES * BLOCK_BYTES : PATTERN_BYTES;
		errno = ENOSPC; /* of a short write */
		end = pwrite(fd, pattern, (size_t)n, at) == n ? at + n : -errno;
	}
	free(pattern);
	return end;
}

int overwrite_step(int fd)
{
	off_t first = lseek(fd, 0, SEEK_DATA), end = write_pattern(fd);

	if (end <= 0)
		return (int)end;
	if (fdatasync(fd) < 0 || fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 0, end) < 0)
		return -errno;
	return lseek(fd, 0, SEEK_DATA) == first ? -ENOTSUP : 1; /* a file system that hides holes would never end */
}

enum overwrite_reach overwrite_reach_of(const char *directory)
{
	static const char *const queues[] = {"queue", "../queue"}; /* of a disk, and of a partition */
	enum overwrite_reach reach = OVERWRITE_UNKNOWN;
	struct statfs fs;
	struct stat st;

	if (statfs(directory, &fs) < 0 || stat(directory, &st) < 0)
		return OVERWRITE_UNKNOWN;
	if (fs.f_type == BTRFS_SUPER_MAGIC || fs.f_type == 0x2fc12fc1 /* ZFS */)
		return OVERWRITE_COPY_ON_WRITE;
	if (fs.f_type != EXT4_SUPER_MAGIC && fs.f_type != XFS_SUPER_MAGIC)
		return OVERWRITE_UNKNOWN;
	for (size_t i = 0; i < ARRAY_LEN(queues) && reach == OVERWRITE_UNKNOWN; i++) {
		struct buf text = {0};
		char path[96];

		(void)snprintf(path, sizeof path, "/sys/dev/block/%u:%u/%s/rotational", major(st.st_dev),
			       minor(st.st_dev), queues[i]);
		if (file_read(path, 4096, &text, nullptr) == 0 && text.len > 0)
			reach = text.data[0] == '1' ? OVERWRITE_IN_PLACE : OVERWRITE_FLASH;
		buf_free(&text);
	}
	return reach;
}

/* SPDX-License-Identifier: Apache-2.0
 * A file with the speed of a disk, to put a loop device on: `model-disk BACKING MOUNTPOINT`, both regular files.
 *
 * It serves one request at a time. Writing "MB/s SEEK-us FLUSH-us" to the attribute user.speed sets the cost of a
 * request, where 0 means none. The attribute user.counts has the flushes, seeks, bytes read and bytes written. */
#define FUSE_USE_VERSION 35
#include "base/base.h"

#include <errno.h>
#include <fcntl.h>
#include <fuse.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

#define IDLE_AFTER 500                /* microseconds between requests: the queue was empty */
#define LATE_MAX   (10 * USEC_PER_MS) /* that a busy machine has delayed this process, and that is made up for */

static struct {
	int backing;
	uint64_t bytes_per_us, seek_us, flush_us;
	uint64_t head;
	usec_t due, answered;
	uint64_t flushes, seeks, read, written;
} disk;

static void take_time(usec_t began, usec_t cost)
{
	usec_t now = clock_boottime();

	if (began > disk.answered + IDLE_AFTER || began > disk.due + LATE_MAX)
		disk.due = began;
	disk.due += cost;
	if (disk.due > now)
		(void)usleep((useconds_t)(disk.due - now));
	disk.answered = clock_boottime();
}

/* A short gap passes under the head sooner than a seek ends. */
static int transferred(usec_t began, uint64_t offset, ssize_t n, uint64_t *count)
{
	usec_t cost = offset == disk.head ? 0 : disk.seek_us;

	if (n < 0)
		return -errno;
	if (offset > disk.head && offset - disk.head < disk.seek_us * disk.bytes_per_us)
		cost = (offset - disk.head) / disk.bytes_per_us;
	disk.seeks += offset != disk.head;
	disk.head = offset + (uint64_t)n;
	*count += (uint64_t)n;
	take_time(began, cost + (disk.bytes_per_us ? (uint64_t)n / disk.bytes_per_us : 0));
	return (int)n;
}

static int on_read(const char *, char *p, size_t n, off_t at, struct fuse_file_info *)
{
	usec_t began = clock_boottime();

	return transferred(began, (uint64_t)at, pread(disk.backing, p, n, at), &disk.read);
}

static int on_write(const char *, const char *p, size_t n, off_t at, struct fuse_file_info *)
{
	usec_t began = clock_boottime();

	return transferred(began, (uint64_t)at, pwrite(disk.backing, p, n, at), &disk.written);
}

static int on_fsync(const char *, int, struct fuse_file_info *)
{
	disk.flushes++;
	take_time(clock_boottime(), disk.flush_us);
	return 0;
}

static int on_fallocate(const char *, int, off_t at, off_t n, struct fuse_file_info *)
{
	return fallocate(disk.backing, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, at, n) < 0 ? -errno : 0;
}

static int on_getattr(const char *, struct stat *ret, struct fuse_file_info *)
{
	return fstat(disk.backing, ret) < 0 ? -errno : 0;
}

static int on_setxattr(const char *, const char *name, const char *value, size_t n, int)
{
	char text[64] = "", *rest = text;

	if (strcmp(name, "user.speed") != 0 || n >= sizeof text)
		return -EINVAL;
	memcpy(text, value, n);
	disk.bytes_per_us = strtoull(rest, &rest, 10);
	disk.seek_us = strtoull(rest, &rest, 10);
	disk.flush_us = strtoull(rest, &rest, 10);
	return *rest ? -EINVAL : 0;
}

static int on_getxattr(const char *, const char *name, char *ret, size_t n)
{
	if (strcmp(name, "user.counts") != 0)
		return -ENODATA;
	return snprintf(ret, n, "%" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64, disk.flushes, disk.seeks, disk.read,
			disk.written);
}

static void *on_init(struct fuse_conn_info *, struct fuse_config *config)
{
	config->direct_io = 1;
	config->attr_timeout = 24 * 3600;
	return NULL;
}

int main(int argc, char **argv)
{
	static const struct fuse_operations operations = {.init = on_init,
							  .getattr = on_getattr,
							  .read = on_read,
							  .write = on_write,
							  .fsync = on_fsync,
							  .fallocate = on_fallocate,
							  .setxattr = on_setxattr,
							  .getxattr = on_getxattr};
	char foreground[] = "-f", single[] = "-s", shared[] = "-oallow_other";
	char *options[] = {argv[0], foreground, single, shared, argv[argc - 1], NULL};

	disk.backing = argc == 3 ? open(argv[1], O_RDWR | O_CLOEXEC) : -1;
	if (disk.backing < 0) {
		(void)fprintf(stderr, "usage: model-disk BACKING MOUNTPOINT\n");
		return 2;
	}
	(void)prctl(PR_SET_IO_FLUSHER, 1, 0, 0, 0); /* it must not wait for the write-back that it serves */
	(void)prctl(PR_SET_TIMERSLACK, 1, 0, 0, 0);
	return fuse_main(ARRAY_LEN(options) - 1, options, &operations, NULL);
}

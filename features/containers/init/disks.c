/* SPDX-License-Identifier: Apache-2.0
 * Mounts the container's disks, and lets their file systems grow.
 *
 * A disk is short once less than its reserve is free. The node asks which are, and enlarges them. If a program writes
 * faster than that, the file system is frozen until the disk has grown, so that it waits instead of failing. That
 * happens once for each size and ends after HOLD_SECONDS, because the cluster may have no room.
 *
 * The node also freezes all file systems for a snapshot or a backup. Meanwhile kedge-init only serves the channel, so
 * that no write of its own can block it. It thaws them after HOLD_SECONDS even if the node never asks. */
#include "features/containers/init/channel.h"
#include "features/containers/init/files.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define BLOCK_BYTES        4096
#define EXT4_IOC_RESIZE_FS _IOW('f', 16, uint64_t)
#define DISKS_MAX          16
#define MIB                (1ULL << 20)
#define USUAL_RESERVE      (384 * MIB)
#define ROOMY              (2048 * MIB) /* more than a guest writes in a second */
#define HOLD_SECONDS       30

struct disk {
	const char *serial, *device, *directory, *shown;
	int fd, top;
	uint64_t size, held_size; /* that its file system has, and had when it was last frozen */
	long held_until;          /* 0: it does not wait for its disk to grow */
	bool is_frozen;           /* for the node; a held one is frozen already */
};

static struct disk disks[DISKS_MAX];
static size_t n_disks;
static uint64_t limit;    /* 0: the disks do not grow by themselves */
static long frozen_until; /* 0: the node has not frozen the disks */

static void thaw(struct disk *d)
{
	if (d->held_until)
		(void)ioctl(d->top, FITHAW, 0);
	d->held_until = 0;
}

/* Failing to grow is no reason not to run. */
static void follow_size(struct disk *d)
{
	uint64_t size = 0;

	if (ioctl(d->fd, BLKGETSIZE64, &size) < 0 || size == d->size)
		return;
	thaw(d);
	d->size = size;
	if (ioctl(d->top, EXT4_IOC_RESIZE_FS, &(uint64_t){size / BLOCK_BYTES}) < 0)
		say("cannot grow the file system of %s: %s", d->directory, strerror(errno));
}

const char *disks_mount(const char *serial, const char *shown)
{
	struct disk *d = disks;

	while (d < disks + n_disks && strcmp(d->serial, serial) != 0)
		d++;
	if (d == disks + DISKS_MAX)
		fail("mount more than %d disks", DISKS_MAX);
	if (d == disks + n_disks) {
		*d = (struct disk){serial, devices_find_disk(serial), .directory = text("/disks/%s", serial)};
		if (mkdir(d->directory, 0755) < 0 ||
		    mount_at(d->device, d->directory, "ext4", MS_NOATIME, "discard") < 0)
			fail("mount the ext4 file system of disk '%s'", serial);
		n_disks++;
		d->fd = open(d->device, O_RDONLY | O_CLOEXEC);
		d->top = open(d->directory, O_RDONLY | O_CLOEXEC);
		follow_size(d);
		limit = strtoull(records_find(services->settings, "disk-limit", "0"), NULL, 10);
	}
	if (!d->shown)
		d->shown = shown;
	return d->directory;
}

/* ---- space ---- */

static uint64_t reserve_of(const struct disk *d)
{
	uint64_t usual = d->size / 8 * 3 < USUAL_RESERVE ? d->size / 8 * 3 : USUAL_RESERVE;

	return d->size / 5 > usual ? d->size / 5 : usual;
}

/* The share of free inodes counts if it is smaller. */
static uint64_t free_of(const struct disk *d)
{
	struct statvfs fs;
	uint64_t bytes, by_inodes;

	if (fstatvfs(d->top, &fs) < 0 || fs.f_files == 0)
		return d->size;
	bytes = (uint64_t)fs.f_bavail * fs.f_frsize;
	by_inodes = d->size / fs.f_files * fs.f_ffree;
	return bytes < by_inodes ? bytes : by_inodes;
}

bool disks_step(void)
{
	bool is_tight = false;

	for (struct disk *d = disks; d < disks + n_disks; d++) {
		uint64_t left;

		follow_size(d);
		if (d->held_until && clock_uptime() >= d->held_until)
			thaw(d);
		if (d->size + MIB > limit)
			continue;
		left = free_of(d);
		is_tight |= left < ROOMY;
		if (left >= reserve_of(d) / 2 || d->held_size == d->size)
			continue;
		d->held_size = d->size;
		if (ioctl(d->top, FIFREEZE, 0) == 0)
			d->held_until = clock_uptime() + HOLD_SECONDS;
	}
	return is_tight;
}

/* ---- freezing for the node ---- */

static void end_freeze(void)
{
	for (struct disk *d = disks; d < disks + n_disks; d++) {
		if (d->is_frozen)
			(void)ioctl(d->top, FITHAW, 0);
		d->is_frozen = false;
	}
	frozen_until = 0;
}

bool disks_stay_frozen(void)
{
	if (frozen_until && clock_uptime() >= frozen_until) {
		end_freeze();
		say("the node has not ended its freeze within %d s; thawing the file systems", HOLD_SECONDS);
	}
	return frozen_until != 0;
}

json_t *disks_freeze_status(const json_t *)
{
	return json_string(disks_stay_frozen() ? "frozen" : "thawed");
}

json_t *disks_freeze(const json_t *)
{
	if (disks_stay_frozen())
		return NULL;
	sync(); /* writers continue meanwhile, and then wait only for the rest */
	for (struct disk *d = disks; d < disks + n_disks; d++) {
		d->is_frozen = !d->held_until && ioctl(d->top, FIFREEZE, 0) == 0;
		if (d->is_frozen || d->held_until)
			continue;
		say("cannot freeze the file system of %s: %s", d->directory, strerror(errno));
		end_freeze();
		return NULL;
	}
	frozen_until = clock_uptime() + HOLD_SECONDS;
	return json_integer((json_int_t)n_disks);
}

/* After the time limit, the count is 0, which tells the node that its mark may have come too late. */
json_t *disks_end_freeze(const json_t *)
{
	size_t n = disks_stay_frozen() ? n_disks : 0;

	end_freeze();
	return json_integer((json_int_t)n);
}

/* ---- stopping ---- */

void disks_thaw(void)
{
	end_freeze();
	for (struct disk *d = disks; d < disks + n_disks; d++)
		thaw(d);
}

void disks_close(void)
{
	sync();
	for (const struct disk *d = disks; d < disks + n_disks; d++)
		(void)mount_at(NULL, d->directory, NULL, MS_REMOUNT | MS_RDONLY, NULL);
}

/* ---- reports ---- */

json_t *disks_list_short(const json_t *arguments)
{
	json_t *list = json_array();

	limit = (uint64_t)json_integer_value(json_object_get(arguments, "limit"));
	for (const struct disk *d = disks; d < disks + n_disks; d++)
		if (free_of(d) < reserve_of(d))
			(void)json_array_append_new(
				list, json_pack("{s:s, s:I}", "serial", d->serial, "size", (json_int_t)d->size));
	return list;
}

json_t *disks_describe(const json_t *arguments)
{
	json_t *list = json_array();

	(void)arguments;
	for (const struct disk *d = disks; d < disks + n_disks; d++) {
		struct statvfs fs;
		uint64_t used, total;

		if (fstatvfs(d->top, &fs) < 0)
			continue;
		used = (uint64_t)(fs.f_blocks - fs.f_bfree) * fs.f_frsize;
		total = used + (uint64_t)fs.f_bavail * fs.f_frsize;
		(void)json_array_append_new(list, json_pack("{s:s, s:s, s:s, s:I, s:I, s:[{s:s}]}", "name",
							    d->device + strlen("/dev/"), "mountpoint",
							    d->shown ? d->shown : d->serial, "type", "ext4",
							    "used-bytes", (json_int_t)used, "total-bytes",
							    (json_int_t)total, "disk", "serial", d->serial));
	}
	return list;
}

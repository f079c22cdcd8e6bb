/* SPDX-License-Identifier: Apache-2.0
 * Volumes may have a file system of their own, below the node's folder. */
#include "agent/host/disk_room.h"

#include <stdio.h>
#include <sys/statvfs.h>

#define MARGIN_MAX (512ULL << 20)
#define INODES_MIN 100

/* Btrfs and others without a limit report a total of 0. */
bool disk_room_lacks_inodes(const char *path)
{
	struct statvfs st;

	return statvfs(path, &st) == 0 && st.f_files > 0 && st.f_favail < INODES_MIN;
}

/* A part of the disk is promised to nobody, so that full volumes leave log, state and consoles what they need. */
void disk_room_info(const char *dir, const uint64_t *held, struct peer_node_info *ret)
{
	char path[PATH_BYTES_MAX + 16];
	struct room_size home = {0}, disk;
	uint64_t margin;

	(void)room_look(dir, &home);
	(void)snprintf(path, sizeof path, "%s/volumes", dir);
	if (!room_look(path, &disk))
		disk = home; /* no engine was here yet */
	margin = disk.total / 16 < MARGIN_MAX ? disk.total / 16 : MARGIN_MAX;
	ret->home_free = home.free;
	ret->disk_free = disk.free;
	ret->lacks_inodes = (disk_room_lacks_inodes(dir) ? FILE_SYSTEM_HOME : 0) |
			    (disk_room_lacks_inodes(path) ? FILE_SYSTEM_VOLUMES : 0);
	if (held)
		ret->disk_room = disk.free + *held > margin ? disk.free + *held - margin : 1;
}

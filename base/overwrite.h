/* SPDX-License-Identifier: Apache-2.0
 * Overwrites a file's blocks before it is removed, and determines how much that achieves. Everything is [worker]. */
#ifndef KEDGE_BASE_OVERWRITE_H
#define KEDGE_BASE_OVERWRITE_H

#include "base/types.h"

/* Stored in the nodes' reports. After the first, each achieves less than the one before. */
enum overwrite_reach {
	OVERWRITE_UNKNOWN,
	OVERWRITE_IN_PLACE,      /* a hard disk */
	OVERWRITE_FLASH,         /* the device may keep copies that only its firmware can read */
	OVERWRITE_COPY_ON_WRITE, /* the file system leaves the old blocks in its free space */
	OVERWRITE_REACHES,
};

/* Durably overwrite and release the next few MiB of @fd's data. What is done becomes a hole, so the work resumes after
 * a crash. Returns 1 if more may be left, 0 at the end, or a negative errno. */
[[nodiscard]] int overwrite_step(int fd);

/* Determine what overwriting achieves for files in @directory. */
enum overwrite_reach overwrite_reach_of(const char *directory);

#endif

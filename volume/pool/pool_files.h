/* SPDX-License-Identifier: Apache-2.0
 * The directories of a replica in a pool, before, during and after a move (docs/internals/pools.md).
 *
 * @dir is that of a pool, which has `volumes`. Everything is [worker], and returns 0 or a negative errno. */
#ifndef KEDGE_VOLUME_POOL_FILES_H
#define KEDGE_VOLUME_POOL_FILES_H

#include "proto/proto.h"
#include "volume/replica/format.h"

#include <sys/stat.h>

/* One attempt to move a replica to @pool. */
struct move_name {
	uint64_t number; /* 0: none */
	char pool[NAME_BYTES_MAX];
};

/* The files of a replica that are in use. */
struct live_files {
	struct stat data;
	uint8_t replica[VOLUME_ID_BYTES];
	uint64_t sequence;     /* of its state */
	uint32_t epoch;        /* the latest one that it knows */
	uint32_t branch;       /* of its last FORCE or COLD: earlier files may have writes that it lacks (V70) */
	bool replaces_damaged; /* unreadable files in other pools count as older */
};

/* Before a replica is opened or erased. If the move @at has led here, its copy gets the name of the replica. 1: the
 * replica has left by the move that @at names then. */
[[nodiscard]] int pool_locate(const char *dir, const uint8_t id[VOLUME_ID_BYTES], struct move_name *at);

/* Remove what earlier moves have left in both pools, and make the directory for the copy. Returns its descriptor.
 * -ESTALE, -EBADMSG: see pool_tidy(). */
[[nodiscard]] int pool_stage(const char *from, const char *to, const uint8_t id[VOLUME_ID_BYTES],
			     const struct move_name *move, uint64_t owner, uint32_t branch);

/* The last steps of V56. The copy may be missing because its pool was unmounted. After an error with @ret_is_renamed,
 * only pool_locate() can tell whether the original was given up. */
[[nodiscard]] int pool_check_copy(const char *to, const uint8_t id[VOLUME_ID_BYTES], const struct move_name *move);
[[nodiscard]] int pool_give_up(const char *from, const uint8_t id[VOLUME_ID_BYTES], const struct move_name *move,
			       bool *ret_is_renamed);
[[nodiscard]] int pool_name_copy(const char *to, const uint8_t id[VOLUME_ID_BYTES], const struct move_name *move);

enum pool_tidying {
	TIDY_COPIES = 1,   /* of unfinished moves, and the files of originals that were given up */
	TIDY_FORWARDS = 2, /* the empty directories that lead to another pool */
	TIDY_REPLICA = 4,  /* an outdated replica */
};

/* Does the pool have files of this replica, but other ones than @live, the `data` that is in use? */
bool pool_has_other_files(const char *dir, const uint8_t id[VOLUME_ID_BYTES], const struct stat *live);

/* The same, or the pool is another file system by now. */
bool pool_lacks_files(const char *dir, const uint8_t id[VOLUME_ID_BYTES], const struct stat *live);

/* Is the directory of the volume @id that of @replica? */
bool pool_has_replica(const char *dir, const uint8_t id[VOLUME_ID_BYTES], const uint8_t replica[VOLUME_ID_BYTES]);

/* @live may be NULL. Those files are spared even if two pools are one directory. -ESTALE: nothing was removed, because
 * the pool has newer ones. -EBADMSG: the pool has files that may be newer, or whose label names another
 * @owner. They stay. */
int pool_tidy(const char *dir, const uint8_t id[VOLUME_ID_BYTES], unsigned what, const struct live_files *live,
	      uint64_t owner);

struct pool_probe {
	enum pool_state state; /* POOL_OK, POOL_UNMOUNTED or POOL_DEAD */
	struct room_size room;
	uint64_t identity; /* tells disks apart: the time of the marker, or of the default `volumes` */
};

/* Of the pool in @dir. It blocks while the file system does. */
struct pool_probe pool_probe(const char *dir, const char *name);

/* Tells the directory `volumes` in @dir from a copy of it, and from that of another disk. 0: there is none. */
uint64_t pool_volumes_identity(const char *dir);

#endif

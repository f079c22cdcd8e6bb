/* SPDX-License-Identifier: Apache-2.0
 * The declarations that the source files of kedge-files share. That program reads a guest's files from a backup with
 * libguestfs, which mounts the disks in a temporary VM, its "appliance". */
#ifndef KEDGE_FEATURES_BACKUP_BROWSE_FILES_H
#define KEDGE_FEATURES_BACKUP_BROWSE_FILES_H

#include "features/backup/browse/protocol.h"
#include "proto/proto.h"

/* ---- guestfs.c: the part of the stable ABI of libguestfs.so.0 that Kedge uses; see guestfs(3) ---- */

struct guestfs_h;

struct guestfs_stat {
	int64_t device, inode, mode, links, uid, gid, special, size, block_size, blocks;
	int64_t accessed[2], modified[2], changed[2], spare[6];
};

struct guestfs_stats {
	uint32_t n;
	struct guestfs_stat *v;
};

/* The keys of the optional arguments of guestfs_add_drive_opts(). */
enum { DRIVE_END = -1, DRIVE_READONLY = 0, DRIVE_FORMAT = 1, DRIVE_PROTOCOL = 5, DRIVE_SERVER = 6 };

/* A libguestfs handle, and the functions that were loaded from the library. */
struct guestfs {
	struct guestfs_h *h;
	struct guestfs_h *(*create)(void);
	void (*set_error_handler)(struct guestfs_h *h, void *callback, void *ctx);
	const char *(*last_error)(struct guestfs_h *h);
	int (*last_errno)(struct guestfs_h *h);
	int (*set_backend)(struct guestfs_h *h, const char *backend);
	int (*set_tmpdir)(struct guestfs_h *h, const char *directory);
	int (*set_memsize)(struct guestfs_h *h, int mib);
	int (*add_drive_opts)(struct guestfs_h *h, const char *name, ...);
	int (*launch)(struct guestfs_h *h);
	char **(*list_filesystems)(struct guestfs_h *h);
	int (*mount_ro)(struct guestfs_h *h, const char *device, const char *at);
	int (*umount_all)(struct guestfs_h *h);
	char **(*ls)(struct guestfs_h *h, const char *directory);
	struct guestfs_stat *(*statns)(struct guestfs_h *h, const char *path);
	struct guestfs_stats *(*lstatnslist)(struct guestfs_h *h, const char *directory, char *const *names);
	void (*free_statns)(struct guestfs_stat *st);
	void (*free_statns_list)(struct guestfs_stats *list);
	char *(*pread)(struct guestfs_h *h, const char *path, int count, int64_t offset, size_t *ret_n);
};

/* Loads libguestfs, and creates the handle g->h. -ENOTSUP: the library is not installed. */
[[nodiscard]] int appliance_load(struct guestfs *g, struct err *e);

/* Boots the appliance with this number of @disks, which are served over NBD on @socket. The appliance's writes, such as
 * the replay of a journal, go to temporary files in @directory. */
[[nodiscard]] int appliance_start(const struct guestfs *g, const char *directory, const char *socket, unsigned disks,
				  struct err *e);

/* ---- names.c: a file name may have any bytes, so bytes that are not printable UTF-8 are written as \xHH ---- */

/* Replaces the content of @ret by the escaped form of @name, and returns that as a string. */
const char *names_escape(const char *name, struct buf *ret);
/* Converts each \xHH in @name back to its byte, in place. */
void names_unescape(char *name);

/* ---- tree.c: the file systems of all disks as one directory tree ---- */

struct tree {
	struct guestfs g;
	char **filesystems; /* from libguestfs: device, type, device, type and so on */
	/* The entry of @filesystems for the mounted device, or NULL. Only one is mounted at a time. */
	const char *mounted;
};

/* Answers @request: packs one page of a directory listing, or one chunk of a file, into @p. */
[[nodiscard]] int tree_serve(struct tree *t, struct files_request *request, struct pack *p, struct err *e);

#endif

/* SPDX-License-Identifier: Apache-2.0
 * What the files of kedge-files share. */
#ifndef KEDGE_FEATURES_BACKUP_BROWSE_FILES_H
#define KEDGE_FEATURES_BACKUP_BROWSE_FILES_H

#include "features/backup/browse/protocol.h"
#include "proto/proto.h"

/* ---- guestfs.c: the part of the stable ABI of libguestfs.so.0 that is used; see guestfs(3) ---- */

struct guestfs_h;

struct guestfs_stat {
	int64_t device, inode, mode, links, uid, gid, special, size, block_size, blocks;
	int64_t accessed[2], modified[2], changed[2], spare[6];
};

struct guestfs_stats {
	uint32_t n;
	struct guestfs_stat *v;
};

enum { DRIVE_END = -1, DRIVE_READONLY = 0, DRIVE_FORMAT = 1, DRIVE_PROTOCOL = 5, DRIVE_SERVER = 6 };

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

int appliance_load(struct guestfs *g, struct err *e) KEDGE_MUST_CHECK;

/* Boot it with the disks that are served on @socket. Its writes, such as a journal's replay, go to @directory. */
int appliance_start(const struct guestfs *g, const char *directory, const char *socket, unsigned disks,
		    struct err *e) KEDGE_MUST_CHECK;

/* ---- names.c: a name may be any bytes, so those that are not printable UTF-8 are written as \xHH ---- */

/* Replaces the content of @ret, and returns it as a string. */
const char *names_escape(const char *name, struct buf *ret);
void names_unescape(char *name);

/* ---- tree.c ---- */

struct tree {
	struct guestfs g;
	char **filesystems; /* a device and its type in turn */
	const char *mounted;
};

int tree_serve(struct tree *t, struct files_request *request, struct pack *p, struct err *e) KEDGE_MUST_CHECK;

#endif

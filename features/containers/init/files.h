/* SPDX-License-Identifier: Apache-2.0
 * How kedge-init brings the files from the user's machine onto the container's disks. */
#ifndef KEDGE_CONTAINER_INIT_FILES_H
#define KEDGE_CONTAINER_INIT_FILES_H

#include "features/containers/bundle.h"
#include "features/containers/init/init.h"

/* Unlike the rest of kedge-init's memory, it is freed: a directory can have many files. */
struct listing {
	char *data;
	size_t bytes, n;
	const struct bundle_entry **entries;
	bool overwrites;
};

/* ---- bundle.c ---- */

/* A blank disk, or one for another key, has no lists. */
void bundle_open(const char *device, const char *key_digits);
void bundle_close(void);
/* False: there is no list for @target. */
bool bundle_find(const char *target, struct listing *ret);
void bundle_read_content(const struct bundle_entry *entry, uint64_t at, void *ret, size_t n);
/* Allocate @data. After it has been filled, listing_index() finds the entries. */
void listing_begin(struct listing *l, size_t bytes);
void listing_index(struct listing *l);
const struct bundle_entry *listing_find(const struct listing *l, const char *path);
void listing_free(struct listing *l);

/* ---- inside.c: paths whose symbolic links must not lead out of @top ---- */

/* <sys/mount.h> conflicts with <linux/fs.h> in older C libraries. */
int mount_at(const char *source, const char *path, const char *type, unsigned long flags, const char *options);
int open_below(const char *top, const char *path, uint64_t flags);
/* Create the directory with its parents. Returns a path by which it can be reached from here. */
char *directory_below(const char *top, const char *path);
void mount_below(const char *top, const char *source, const char *path, const char *type, unsigned long flags,
		 const char *options);
void bind_file_below(const char *top, const char *source, const char *path);

/* ---- layer.c ---- */

/* Mount the image in @disk at the service's root, below the layer for its present settings. */
void layer_mount(struct service *s, const char *disk);

/* ---- mounts.c ---- */

/* Mount the volumes, the imported files and the tmpfs of all services. */
void mounts_make(void);
/* Last, because the mounts inside read-only ones need their mount points. */
void mounts_protect(const struct service *s);

/* ---- merge.c ---- */

/* Apply to @directory/data what has changed in the list for @target since the last call. Without such a list, the
 * container takes over whatever is there. */
void merge_files(const char *directory, const char *target, bool is_read_only);

#endif

/* SPDX-License-Identifier: Apache-2.0
 * kedge-layers merges the layers of a container image in memory, and writes the result into an ext4 file system. No
 * name or mode from a layer reaches the host's file system, so it needs no privileges. Every error ends the program. */
#ifndef KEDGE_FEATURES_CONTAINERS_LAYERS_LAYERS_H
#define KEDGE_FEATURES_CONTAINERS_LAYERS_LAYERS_H

#include "base/base.h"

#include <stdio.h>
#include <sys/stat.h>

struct tree_inode {
	mode_t mode;
	uint32_t uid, gid, mtime;
	dev_t device;
	uint64_t size;
	off_t offset; /* of its content in the spool */
	char *target;
	struct buf xattrs; /* of each: the terminated name, a size_t, and the value */
	void *entries;     /* of a directory, for tsearch() */
	struct tree_inode *parent;
	unsigned depth;
	bool is_counted;
	uint32_t number; /* in the file system; 0: not written yet */
};

struct tree_entry {
	const char *name;
	struct tree_inode *inode; /* NULL: deleted */
	unsigned layer;           /* the last one that has it */
};

struct tree {
	struct tree_inode root;
	FILE *spool;
	unsigned layer;
	bool is_data; /* the content of a volume, which has no whiteouts */
	size_t bytes; /* of memory */
};

/* main.c */
[[noreturn]] void layers_fail(const char *what, const char *why);

/* ---- tree.c ---- */

void tree_account(struct tree *t, size_t bytes);
/* @attributes are those of a new inode, or of a directory that exists. @hard_link, if set, names an inode instead. */
void tree_add(struct tree *t, const char *path, const struct tree_inode *attributes, const char *hard_link);
/* Skips deleted entries. */
void tree_each(const struct tree_inode *directory, void (*visit)(void *ctx, struct tree_entry *entry), void *ctx);

/* archive.c */
void layers_read(struct tree *t, const char *path);

/* ext4.c: a new file system in @path with the content of the directory @seed, and the tree in rootfs or data. */
void layers_write(struct tree *t, const char *seed, const char *path);

#endif

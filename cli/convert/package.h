/* SPDX-License-Identifier: Apache-2.0
 * The files of one import: a directory, an OVA, or a VM's directory on a VMware server. Nothing outside can be opened.
 */
#ifndef KEDGE_CONVERT_PACKAGE_H
#define KEDGE_CONVERT_PACKAGE_H

#include "cli/convert/part.h"

#define PACKAGE_NAME_BYTES 512
#define PACKAGE_PATH_BYTES 1024
#define PACKAGE_FILES_MAX  2048

struct package {
	char main[PACKAGE_NAME_BYTES]; /* the descriptor, or the file that the user named */
	bool is_remote;                /* opening a file downloads it */
	watch_fn watch;
	/* private */
	char place[PACKAGE_PATH_BYTES];                                /* precedes a name in its path */
	struct package *(*home)(struct package *p, const char **name); /* optional */
	int (*open)(struct package *p, const char *name, struct part *ret, struct err *e);
	void (*free)(struct package *p);
};

/* The directory that contains the file @path. */
int package_from_directory(const char *path, watch_fn watch, struct package **ret, struct err *e);

/* ova.c: the tar archive @path, which is read in place. Its descriptor may have any format. */
int package_from_ova(const char *path, watch_fn watch, struct package **ret, struct err *e);

/* disk_set.c: files and block devices in any directories. The descriptor is the first one, or else a generated list of
 * their names, one per line. "disk1=PATH" gives a file the name disk1. */
#define PACKAGE_DISK_LIST "kedge.disks"
int package_from_disks(const char *const *paths, size_t n, bool has_descriptor, watch_fn watch, struct package **ret,
		       struct err *e);

/* disk_set.c: one of those paths, taken apart: [diskN=[FORMAT:]]PATH. */
struct package_word {
	char name[PACKAGE_NAME_BYTES]; /* in the package */
	bool is_alias;
	const char *format; /* NULL: none is stated */
	const char *path;
};
struct package_word package_read_word(const char *word);

/* disk_set.c: the same for the directory of a Hyper-V export. */
#define HYPERV_DISKS "Virtual Hard Disks"
int package_from_hyperv(const char *directory, watch_fn watch, struct package **ret, struct err *e);

/* esxi.c: the directory of a VM that is powered off, on ESXi or vCenter. The strings must outlive the package. */
struct esxi_source {
	const char *host; /* with an optional port */
	const char *vm, *user, *password;
	const char *fingerprint; /* the SHA-256 of the server's certificate; NULL: use the system's CAs */
};
int package_from_esxi(const struct esxi_source *source, watch_fn watch, struct package **ret, struct err *e);

/* Refuse an absolute path, a URL, or a path with "..". */
int package_check_name(const char *name, struct err *e);

/* The caller closes @ret. PROTO_E_NOT_FOUND: there is no such file. Messages do not name the file. */
int package_open(struct package *p, const char *name, struct part *ret, struct err *e);
int package_text(struct package *p, const char *name, struct buf *ret, struct err *e);

/* The package in which the references of the file @name are valid. Changes @name to the file's name there. */
struct package *package_home(struct package *p, const char **name);
/* Where the file is, for the user. */
void package_path(struct package *p, const char *name, char ret[PACKAGE_PATH_BYTES]);

/* The name of the descriptor with another @suffix, such as ".mf". */
void package_sibling(const struct package *p, const char *suffix, char ret[PACKAGE_NAME_BYTES]);
bool package_has(struct package *p, const char *name);
bool package_has_suffix(const char *name, const char *suffix);

typedef bool (*package_skip_fn)(const void *ctx, const char *name);

/* manifest.c: verify the files in the manifest that are not skipped. Returns their number, or 0 without a manifest. */
int package_verify(struct package *p, package_skip_fn skips, const void *ctx, struct err *e);

/* manifest.c: append the manifest line of a file. */
int manifest_add(const char *name, const struct part *file, watch_fn watch, struct buf *ret, struct err *e);
void manifest_add_text(const char *name, const struct buf *text, struct buf *ret);

/* NULL is allowed; returns NULL. */
struct package *package_free(struct package *p);

#endif

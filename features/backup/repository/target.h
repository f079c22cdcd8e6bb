/* SPDX-License-Identifier: Apache-2.0
 * Where a repository's files are: a directory, a NAS, an S3 bucket or an Azure container. Everything is [any].
 *
 * Errors: -ENOENT, -EACCES, -ENOSPC, -EBADMSG (a file is too short or too long), -EINVAL (the location is wrong),
 * -EAGAIN (worth repeating), -EIO. */
#ifndef KEDGE_REPOSITORY_TARGET_H
#define KEDGE_REPOSITORY_TARGET_H

#include "features/backup/repository/format.h"

/* Files belong to this user on every node, which a shared file system requires. NFS also maps root to it. */
#define TARGET_USER           65534
#define TARGET_FILE_BYTES_MAX (256u << 20)
#define TARGET_REQUESTS_MAX   32          /* in flight */
#define TARGET_PACK_BYTES     (16u << 20) /* the usual size of a pack with data */

struct target;

/* @name is a path below the listed directory. */
typedef void (*target_found)(void *ctx, const char *name, uint64_t bytes);

/* A total of 0 is unknown. */
struct target_space {
	uint64_t total_bytes, used_bytes, available_bytes;
};

struct target_driver {
	int (*put)(struct target *t, const char *name, const struct buf *content, struct err *e);
	int (*get)(struct target *t, const char *name, uint64_t offset, size_t length, struct buf *ret, struct err *e);
	int (*remove)(struct target *t, const char *name, struct err *e);
	/* With a NULL @directory: the directories directly below the target's path. */
	int (*list)(struct target *t, const char *directory, target_found found, void *ctx, struct err *e);
	/* The rest may be NULL. One attempt each, which changes @ret only if it finds something. */
	void (*measure)(struct target *t, struct target_space *ret);
	/* Look for the file that has just been @deleted, or with NULL for any recycle bin. */
	void (*find_bin)(struct target *t, const char *deleted, struct repository_space *ret);
};

struct target {
	const struct target_driver *driver;
	const struct repository_location *location;
	usec_t patience;
	_Atomic usec_t not_before; /* the server's Retry-After */
	int directory;             /* -1: the path does not exist */
	struct buf versions;       /* with as_of: struct target_version, by name */
	bool has_versions;
	bool has_short_pages; /* one file each */
	bool lists_clusters;  /* as in struct repository_request */
};

/* [main] Needs root for a directory. @creates: create the location's path if it is missing. */
int target_open(struct target *t, const struct repository_location *location, usec_t patience, bool creates,
		struct err *e) KEDGE_MUST_CHECK;
bool target_path_is_valid(const char *path);
int target_directory_open(struct target *t, bool creates, struct err *e) KEDGE_MUST_CHECK;
int target_nas_open(struct target *t, bool creates, struct err *e) KEDGE_MUST_CHECK;
int target_http_open(struct target *t, struct err *e) KEDGE_MUST_CHECK;

/* From the fields of statvfs(). Under a quota, a server may report more free space than it has in total. */
struct target_space target_space_of(uint64_t blocks, uint64_t free_blocks, uint64_t available_blocks,
				    uint64_t block_bytes);

/* Packs leave space for the index files that a collection must write before it can delete anything. */
bool target_pack_fits(size_t bytes, const struct target_space *space);

struct target_name {
	char text[112]; /* also holds the directory of a repository */
};

/* @directory is "data", "index" and so on. */
struct target_name target_name(const char *directory, const struct id *id);

/* Zero-initialize. After an attempt that returned @rc: wait and return true if another should follow. */
struct target_retry {
	usec_t deadline, pause;
};
bool target_retries(struct target *t, struct target_retry *retry, int rc);

/* These repeat failed attempts. A file appears complete and durable, or not at all. */
int target_put(struct target *t, const char *name, const struct buf *content, struct err *e) KEDGE_MUST_CHECK;
/* Replaces the content of @ret. A @length of 0 reads the whole file. */
int target_get(struct target *t, const char *name, uint64_t offset, size_t length, struct buf *ret,
	       struct err *e) KEDGE_MUST_CHECK;
/* Succeeds if the file is missing. */
int target_remove(struct target *t, const char *name, struct err *e);

/* S3 only: replace @ret by the @subresource of the file @name, or of the bucket for NULL. With a @body, set it. */
int target_subresource(struct target *t, const char *name, const char *subresource, const struct buf *body,
		       struct buf *ret, struct err *e) KEDGE_MUST_CHECK;

/* A version of an object in S3, or the marker of its deletion. */
struct target_version {
	struct target_name name; /* below the listed prefix */
	char *id;                /* allocated; NULL for a marker or a directory */
	usec_t time;
	uint64_t bytes;
	size_t position; /* in the listing, which has the newer versions of a name first */
};

/* Where a listing of versions continues; an empty key at its beginning and its end. */
struct version_marker {
	char key[PATH_BYTES_MAX + 1], version[PATH_BYTES_MAX + 1];
};

/* Append the versions or directories of one page to @ret, and advance @marker. */
int listing_parse_versions(const struct buf *xml, const char *prefix, bool wants_directories,
			   struct version_marker *marker, struct buf *ret) KEDGE_MUST_CHECK;

/* S3 only, one attempt each: the same below the target's path, and part of one version. */
int target_list_versions(struct target *t, bool wants_directories, struct version_marker *marker, struct buf *ret,
			 struct err *e) KEDGE_MUST_CHECK;
int target_get_version(struct target *t, const struct target_version *version, uint64_t offset, size_t length,
		       struct buf *ret, struct err *e) KEDGE_MUST_CHECK;

extern const struct target_driver target_versions_driver;

struct target_file {
	struct id id;
	uint64_t bytes;
};

/* Replaces @ret by the sorted array of the files in @directory. Names that are not ids are ignored. */
int target_list(struct target *t, const char *directory, struct buf *ret, struct err *e) KEDGE_MUST_CHECK;
const struct target_file *target_find(const struct buf *files, const struct id *id);

/* One page of an S3 or Azure listing, whose names all begin with @prefix. Sets @ret_next to the terminated marker of
 * the next page, or empties it. Calls @found only if the page is valid. */
int listing_parse(const struct buf *xml, bool is_azure, const char *prefix, bool wants_directories, target_found found,
		  void *ctx, struct buf *ret_next) KEDGE_MUST_CHECK;
/* The text at @path below the root, or "". @path ends with NULL. */
void listing_text(const struct buf *xml, const char *const *path, char *ret, size_t size);
/* The `Code` of an error response, or "". */
void listing_error_code(const struct buf *xml, char *ret, size_t size);

#endif

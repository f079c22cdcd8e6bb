/* SPDX-License-Identifier: Apache-2.0
 * Access to a target, the storage for a repository's files: a directory, a NAS, an S3 bucket or an Azure container.
 * Functions are [any] unless they are tagged otherwise.
 *
 * Errors: -ENOENT, -EACCES, -ENOSPC, -EBADMSG (a file is too short or too long), -EINVAL (the location is wrong),
 * -EAGAIN (temporary, so worth a retry), -EIO. */
#ifndef KEDGE_REPOSITORY_TARGET_H
#define KEDGE_REPOSITORY_TARGET_H

#include "features/backup/repository/format.h"

/* The user ID that owns repository files. A shared file system needs the same ID on every node, and NFS also maps root
 * to this ID. */
#define TARGET_USER           65534
#define TARGET_FILE_BYTES_MAX (256u << 20)
#define TARGET_REQUESTS_MAX   32          /* the most requests in flight at a time */
#define TARGET_PACK_BYTES     (16u << 20) /* the usual size of a pack with data */

struct target;

/* The callback for each entry of a listing. @name is relative to the listed directory. */
typedef void (*target_found)(void *ctx, const char *name, uint64_t bytes);

/* The size and usage of a target. A total of 0 means that they are unknown. */
struct target_space {
	uint64_t total_bytes, used_bytes, available_bytes;
};

/* The operations of one type of target. put(), get() and remove() make a single attempt. */
struct target_driver {
	int (*put)(struct target *t, const char *name, const struct buf *content, struct err *e);
	int (*get)(struct target *t, const char *name, uint64_t offset, size_t length, struct buf *ret, struct err *e);
	int (*remove)(struct target *t, const char *name, struct err *e);
	/* Calls @found for each file in @directory. If @directory is NULL, lists the directories directly below the
	 * target's path instead. */
	int (*list)(struct target *t, const char *directory, target_found found, void *ctx, struct err *e);
	/* Optional: measures the target's space. Makes one attempt, and leaves @ret unchanged on failure. */
	void (*measure)(struct target *t, struct target_space *ret);
	/* Optional: looks for a recycle bin that holds the file @deleted, which was just deleted; with NULL, for any
	 * recycle bin. Makes one attempt, and changes @ret only if it finds a bin. */
	void (*find_bin)(struct target *t, const char *deleted, struct repository_space *ret);
};

struct target {
	const struct target_driver *driver;
	const struct repository_location *location;
	usec_t patience;           /* how long failed requests are retried */
	_Atomic usec_t not_before; /* the earliest time for a retry, from the server's Retry-After header */
	int directory;             /* a directory target's descriptor; -1: the path does not exist */
	struct buf versions;       /* with as_of: each object's struct target_version, sorted by name */
	bool has_versions;
	bool has_short_pages; /* request listings with one file per page, so that a probe tests paging */
	bool lists_clusters;  /* listings skip directories whose names are not cluster IDs */
};

/* [main] Opens the target at @location. Opening a directory target needs root. Failed requests are retried for
 * @patience. With @creates, the location's path is created if it is missing. */
[[nodiscard]] int target_open(struct target *t, const struct repository_location *location, usec_t patience,
			      bool creates, struct err *e);
/* Returns whether @path is empty, or a relative path of A-Z a-z 0-9 . _ - without empty, "." or ".." components. */
bool target_path_is_valid(const char *path);
/* [main] Implements target_open() for a local or mounted directory. */
[[nodiscard]] int target_directory_open(struct target *t, bool creates, struct err *e);
/* [main] Implements target_open() for NFS and SMB. Connects only at the first request. */
[[nodiscard]] int target_nas_open(struct target *t, bool creates, struct err *e);
/* [main] Implements target_open() for S3 and Azure: validates the URL and the credentials' form, but sends no
 * request. */
[[nodiscard]] int target_http_open(struct target *t, struct err *e);

/* Converts the block counts of statvfs() to bytes. Free space is capped at the total, because a server with a quota may
 * report more. */
struct target_space target_space_of(uint64_t blocks, uint64_t free_blocks, uint64_t available_blocks,
				    uint64_t block_bytes);

/* Returns whether a pack of @bytes fits into @space, or the space is unknown. A reserve must remain for the index files
 * that a prune writes before it can delete anything. */
bool target_pack_fits(size_t bytes, const struct target_space *space);

struct target_name {
	char text[112]; /* a file's path in a repository; also large enough for a repository's directory name */
};

/* Returns the path of the file @id in @directory, such as "index/ID". Packs are in "data/XX/ID". */
struct target_name target_name(const char *directory, const struct id *id);

/* The back-off state of one request. Zero-initialize. */
struct target_retry {
	usec_t deadline, pause;
};
/* Decides whether to retry after an attempt that returned @rc. If @rc is -EAGAIN and the target's `patience` has not
 * run out, sleeps for the back-off time and returns true. */
bool target_wait_to_retry(struct target *t, struct target_retry *retry, int rc);

/* Uploads the file @name, with retries. The file appears complete and durable, or not at all. */
[[nodiscard]] int target_put(struct target *t, const char *name, const struct buf *content, struct err *e);
/* Downloads @length bytes at @offset of the file @name, with retries, and replaces the content of @ret. A @length of 0
 * reads the whole file. */
[[nodiscard]] int target_get(struct target *t, const char *name, uint64_t offset, size_t length, struct buf *ret,
			     struct err *e);
/* Deletes the file @name, with retries. Succeeds if the file is already missing. */
int target_remove(struct target *t, const char *name, struct err *e);

/* S3 only: reads a @subresource, such as "retention", of the file @name, or of the bucket if @name is NULL. With a
 * @body, sets the subresource instead. The response replaces the content of @ret. */
[[nodiscard]] int target_subresource(struct target *t, const char *name, const char *subresource,
				     const struct buf *body, struct buf *ret, struct err *e);

/* What the headers of a response say about an object. A missing header is "". */
struct target_headers {
	char version[256], expiration[256], lock_mode[16], locked_until[40];
};

/* S3 and Azure: downloads the small file @name, and returns only its headers. Makes one attempt. */
[[nodiscard]] int target_read_headers(struct target *t, const char *name, struct target_headers *ret, struct err *e);
/* S3 and Azure: deletes one @version of the file @name for good. Makes one attempt. */
[[nodiscard]] int target_remove_version(struct target *t, const char *name, const char *version, struct err *e);

/* Sets @e to the cause and the remedy of the HTTP error @status, whose response is @body, and returns its error code.
 * @is_about_file is false if the request addressed the bucket. */
int target_explain_refusal(const struct repository_location *l, long status, const struct buf *body, bool is_about_file,
			   struct err *e);

/* Returns -EINVAL, and names the mistake, unless the secret of @l is an account key or a SAS token, as its `account`
 * requires. So nothing but a SAS token becomes part of a URL. */
[[nodiscard]] int azure_check_secret(const struct repository_location *l, struct err *e);
/* Returns when the SAS token of @l expires, or 0 if that is unknown or @l has no such token. */
usec_t azure_token_expiry(const struct repository_location *l);

/* A version of an object, or an S3 delete marker. */
struct target_version {
	struct target_name name; /* relative to the listed prefix */
	char *id; /* the version ID, allocated; NULL for a delete marker or a directory; "": the blob has no versions */
	usec_t time;
	uint64_t bytes;
	size_t position; /* among the versions of an object with the same time, the newer ones have lower values */
};

/* The position at which a listing of versions continues. `key` is empty before the first page and after the last. */
struct version_marker {
	char key[PATH_BYTES_MAX + 1], version[PATH_BYTES_MAX + 1];
};

/* Parses one page of S3's or Azure's listing of versions. Appends its versions, or its directories, to @ret as struct
 * target_version, and advances @marker. -EBADMSG: the page is invalid. */
[[nodiscard]] int listing_parse_versions(const struct buf *xml, bool is_azure, const char *prefix,
					 bool wants_directories, struct version_marker *marker, struct buf *ret);

/* S3 and Azure: requests the next page of versions below the target's path, and parses it with
 * listing_parse_versions(). Makes one attempt. */
[[nodiscard]] int target_list_versions(struct target *t, bool wants_directories, struct version_marker *marker,
				       struct buf *ret, struct err *e);
/* S3 and Azure: downloads a range of one @version of an object, and appends it to @ret. A soft-deleted version is
 * undeleted first. Makes one attempt. */
[[nodiscard]] int target_get_version(struct target *t, const struct target_version *version, uint64_t offset,
				     size_t length, struct buf *ret, struct err *e);

/* The read-only driver for a bucket or container as it was at the time `as_of`. */
extern const struct target_driver target_versions_driver;

struct target_file {
	struct id id;
	uint64_t bytes;
};

/* Lists @directory, and replaces @ret by an array of struct target_file, sorted by ID. Ignores files whose names are
 * not IDs. */
[[nodiscard]] int target_list(struct target *t, const char *directory, struct buf *ret, struct err *e);
/* Returns the file @id in @files, a result of target_list(), or NULL. */
const struct target_file *target_find(const struct buf *files, const struct id *id);

/* Parses one page of an S3 or Azure listing, and calls @found for each name, with @prefix removed. Sets @ret_next to
 * the NUL-terminated marker of the next page, or empties it after the last page. -EBADMSG: the page is invalid, and
 * @found was not called. */
[[nodiscard]] int listing_parse(const struct buf *xml, bool is_azure, const char *prefix, bool wants_directories,
				target_found found, void *ctx, struct buf *ret_next);
/* Copies the text of an XML element to @ret, or "" if the element is missing. @path is a NULL-terminated list of
 * element names below the root. */
void listing_text(const struct buf *xml, const char *const *path, char *ret, size_t size);
/* Sets the fields of @ret about expiry from the lifecycle configuration @xml of an S3 bucket. Only rules that can match
 * a file below the directory @path count. */
void listing_parse_lifecycle(const struct buf *xml, const char *path, struct bucket_rules *ret);
/* Copies the element `Code` of an XML error response to @ret, or "" if there is none. */
void listing_error_code(const struct buf *xml, char *ret, size_t size);

#endif

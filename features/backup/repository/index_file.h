/* SPDX-License-Identifier: Apache-2.0
 * Converts between an index file's JSON text and its list of packs. All functions are [any]. */
#ifndef KEDGE_REPOSITORY_INDEX_FILE_H
#define KEDGE_REPOSITORY_INDEX_FILE_H

#include "features/backup/repository/format.h"

struct index_pack {
	struct id name;
	struct buf blobs; /* struct blob */
};

/* The content of an index file. Zero-initialize. */
struct index_file {
	/* The number of the backup that wrote the file, and the time in seconds since 1970; both are 0 in restic's
	 * files. */
	int64_t point, written;
	struct buf packs; /* struct index_pack */
};

/* Appends an empty pack to @f, and returns it. The pointer is valid until the next pack is added. */
struct index_pack *index_file_add(struct index_file *f);
/* Returns the number of blobs in all packs of @f. */
int64_t index_file_blobs(const struct index_file *f);
/* Frees the content of @f, and leaves it empty. */
void index_file_free(struct index_file *f);

/* Appends the JSON text of @f to @ret. */
void index_file_print(const struct index_file *f, struct buf *ret);
/* Parses @text quickly, but accepts only the exact layout that index_file_print() writes. Replaces the content of @ret.
 * On failure, returns false and leaves @ret empty. */
[[nodiscard]] bool index_file_scan(const struct buf *text, struct index_file *ret);
/* Like index_file_scan(), but slower, and accepts any JSON layout. */
[[nodiscard]] bool index_file_parse(const struct buf *text, struct index_file *ret);

#endif

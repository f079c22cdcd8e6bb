/* SPDX-License-Identifier: Apache-2.0
 * A local copy of a repository's index. It is in SQLite, so that memory use does not grow with the size of a disk.
 *
 * The cache is disposable, and each operation first compares it with the target (B11). All functions are [main]. If
 * SQLite fails, the process exits. */
#ifndef KEDGE_REPOSITORY_CACHE_H
#define KEDGE_REPOSITORY_CACHE_H

#include "features/backup/repository/format.h"

struct cache;
struct sqlite3_stmt;

/* Opens a cache in the working directory. Each concurrent process locks a numbered subdirectory of its own. The cache
 * is emptied if it belongs to a repository with another ID than @repository. */
[[nodiscard]] int cache_open(const char *repository, struct cache **ret, struct err *e);
/* Deletes everything that is cached. */
void cache_clear(struct cache *c);
/* Commits the changes so far. A crash loses the changes since the last call. */
void cache_save(struct cache *c);
/* Closes and unlocks the cache without saving it. @c may be NULL. */
void cache_close(struct cache *c);

/* A path relative to the working directory. */
struct cache_path {
	char text[96];
};
/* Returns the path of the file @name in this process's cache directory. */
struct cache_path cache_path(const struct cache *c, const char *name);
/* Saves @content, a pack of trees, as a local file. When these files would exceed 1 GiB, all are deleted first. */
void cache_keep_tree_pack(struct cache *c, const struct id *pack, const struct buf *content);
/* Deletes the local files of tree packs that are no longer usable on the target. */
void cache_drop_tree_packs(struct cache *c);

/* Prepares the statement @sql, binds its parameters, and returns it. @sql must be a string literal. @types has a letter
 * for each parameter: `i` int64_t, `h` const struct id * (may be NULL), `b` const struct buf *. The statement is valid
 * until the same @sql is used again. */
struct sqlite3_stmt *cache_query(struct cache *c, const char *sql, const char *types, ...);
/* Advances @s to its next row. Returns false if there are no more rows. */
bool cache_next(struct cache *c, struct sqlite3_stmt *s);
/* Runs @s to its end, and returns the first column of its last row, or 0. */
int64_t cache_finish(struct cache *c, struct sqlite3_stmt *s);
/* Runs a statement, given as for cache_query(), and returns the result of cache_finish(). */
#define CACHE_RUN(c, ...) cache_finish(c, cache_query(c, __VA_ARGS__))

/* Returns @column of the current row as an integer. */
int64_t cache_number(struct sqlite3_stmt *s, int column);
/* Returns @column of the current row as an ID, or an all-zero ID if the column holds none. */
struct id cache_id(struct sqlite3_stmt *s, int column);
/* Replaces the content of @ret by @column of the current row. */
void cache_bytes(struct sqlite3_stmt *s, int column, struct buf *ret);

#define CACHE_BLOB_COLUMNS "b.hash, b.is_tree, b.start, b.length, b.plain_length, b.id, b.pack"
/* Returns the blob in the current row, whose first columns must be CACHE_BLOB_COLUMNS. */
struct blob cache_blob(struct sqlite3_stmt *s);

/* Looks up the blob @id, and returns whether it is usable: undamaged, and in a pack that exists or is being written.
 * @ret may be NULL. */
bool cache_find(struct cache *c, bool is_tree, const struct id *id, struct blob *ret);
/* Adds the blob @b, whose `pack` is the row of its pack. */
void cache_add(struct cache *c, const struct blob *b);
/* Prepares for adding the blobs of @n_files index files. cache_find() may be slow until cache_end_loading(). */
void cache_begin_loading(struct cache *c, size_t n_files);
/* Rebuilds the SQL index that cache_begin_loading() may have dropped. */
void cache_end_loading(struct cache *c);
/* Replaces the content of @ret by the blobs of the pack in row @pack, sorted by offset. */
void cache_pack_blobs(struct cache *c, int64_t pack, struct buf *ret);
/* Returns the name of the pack in row @pack, or an all-zero ID if that pack is not uploaded yet. */
struct id cache_pack_name(struct cache *c, int64_t pack);

/* Records that the pack in row @pack is damaged. @blob is the row of the damaged blob, or 0 if no particular blob is
 * known to be damaged. */
void cache_set_damaged(struct cache *c, int64_t pack, int64_t blob);

/* Adds @tree to the trees that are known to have all their blobs. Code that makes any blob unusable must forget them
 * all, by passing NULL. */
void cache_set_complete(struct cache *c, const struct id *tree);
/* Returns whether @tree is one of the trees that cache_set_complete() has recorded. */
bool cache_is_complete(struct cache *c, const struct id *tree);

#endif

/* SPDX-License-Identifier: Apache-2.0
 * Implements the cache: an SQLite database, and local files for the packs of trees. */
#include "features/backup/repository/cache.h"

#include "features/backup/repository/supervisor.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <sqlite3.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define TREE_BYTES_MAX (1u << 30)
#define COPIES_MAX     32
#define DATABASE       "index-1.db" /* change the name whenever the schema changes */
#define VFS            "relative"
#define PREFIX_INDEX   "CREATE INDEX IF NOT EXISTS blobs_by_prefix ON blobs (prefix)"

/* `files` has the index files, and `listed` says which of them lists which pack. A pack has no name until it is
 * uploaded, and no row in `listed` until an index file lists it. `counts` is set if the pack is usable (B11). `prefix`
 * is the start of a blob's hash; indexing only that keeps the SQL index small. */
static const char schema[] =
	"PRAGMA locking_mode = EXCLUSIVE; PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL;"
	"PRAGMA cache_size = -32768; PRAGMA temp_store = FILE; PRAGMA temp.journal_mode = OFF; BEGIN;"
	"CREATE TABLE IF NOT EXISTS facts (name TEXT PRIMARY KEY, value BLOB);"
	"CREATE TABLE IF NOT EXISTS snapshots (name BLOB PRIMARY KEY, content BLOB);"
	"CREATE TABLE IF NOT EXISTS files (id INTEGER PRIMARY KEY, name BLOB UNIQUE, blobs INT, point INT, written "
	"INT);"
	"CREATE TABLE IF NOT EXISTS packs (id INTEGER PRIMARY KEY, name BLOB UNIQUE, bytes INT, counts INT,"
	" is_damaged INT DEFAULT 0);"
	"CREATE TABLE IF NOT EXISTS listed (pack INT, file INT, PRIMARY KEY (pack, file)) WITHOUT ROWID;"
	"CREATE TABLE IF NOT EXISTS blobs (id INTEGER PRIMARY KEY, prefix INT, hash BLOB, is_tree INT, pack INT,"
	" start INT, length INT, plain_length INT, is_damaged INT DEFAULT 0);"
	"CREATE TABLE IF NOT EXISTS complete (tree BLOB PRIMARY KEY) WITHOUT ROWID;"
	"CREATE INDEX IF NOT EXISTS damaged_packs ON packs (counts) WHERE is_damaged;"
	"CREATE INDEX IF NOT EXISTS blobs_by_pack ON blobs (pack);" PREFIX_INDEX;

struct statement {
	const char *sql;
	sqlite3_stmt *s;
};

struct cache {
	sqlite3 *db;
	unsigned copy;
	int lock;
	uint64_t tree_bytes;
	struct buf statements;
};

struct cache_path cache_path(const struct cache *c, const char *name)
{
	struct cache_path path;

	(void)snprintf(path.text, sizeof path.text, "%u/%.64s", c->copy, name);
	return path;
}

/* Exits the process unless @rc is SQLITE_OK. Except for a full disk, also deletes the database, so that the next run
 * rebuilds it. */
static void exit_on_error(struct cache *c, int rc)
{
	struct err e = {0};

	if (rc == SQLITE_OK)
		return;
	if (rc == SQLITE_FULL) {
		(void)err_set(&e, -ENOSPC,
			      "no space for the backup index in the data directory of a node; free some there (kedge "
			      "status names the node)");
	} else {
		(void)err_set(&e, -EIO,
			      "the local copy of the backup index failed and is rebuilt at the next attempt: %s",
			      sqlite3_errmsg(c->db));
		(void)unlink(cache_path(c, DATABASE "-wal").text);
		(void)unlink(cache_path(c, DATABASE).text);
	}
	supervisor_exit(NULL, &e);
}

/* Replaces SQLite's xFullPathname, and leaves @path relative. Without its privileges, the process cannot traverse the
 * directories above its working directory. */
static int keep_path(sqlite3_vfs *vfs, const char *path, int size, char *ret)
{
	(void)vfs;
	(void)snprintf(ret, (size_t)size, "%s", path);
	return SQLITE_OK;
}

static void register_vfs(void)
{
	static sqlite3_vfs vfs;

	vfs = *sqlite3_vfs_find("unix");
	vfs.zName = VFS;
	vfs.xFullPathname = keep_path;
	CHECK(sqlite3_vfs_register(&vfs, 0) == SQLITE_OK);
	sqlite3_temp_directory = sqlite3_mprintf(".");
}

/* Records activity during a long SQL statement, so that the process does not look hung. */
static int progress_cb(void *ctx)
{
	(void)ctx;
	progress.activity++;
	return 0;
}

/* Locks the first numbered cache directory that no other process uses. */
static int lock_copy(struct cache *c, struct err *e)
{
	for (c->copy = 0; c->copy < COPIES_MAX; c->copy++) {
		(void)mkdir(cache_path(c, "").text, 0700);
		c->lock = file_lock(cache_path(c, "lock").text, e);
		if (c->lock >= 0) {
			(void)futimens(c->lock, NULL); /* kedged expires unused caches by this file's mtime */
			return 0;
		}
		if (c->lock != -EWOULDBLOCK) {
			(void)err_wrap(e, c->lock, "backup cache");
			return c->lock == -ENOSPC ? -ENOSPC : -EIO;
		}
	}
	return err_set(e, -EAGAIN, "more than %d operations use this repository on this node", COPIES_MAX);
}

int cache_open(const char *repository, struct cache **ret, struct err *e)
{
	struct cache *c = xcalloc(1, sizeof *c);
	struct id id = id_of(repository, strlen(repository));
	int rc = lock_copy(c, e);

	if (rc < 0) {
		free(c);
		return rc;
	}
	register_vfs();
	exit_on_error(c, sqlite3_open_v2(cache_path(c, DATABASE).text, &c->db,
					 SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_NOMUTEX, VFS));
	sqlite3_progress_handler(c->db, 10000, progress_cb, NULL);
	exit_on_error(c, sqlite3_exec(c->db, schema, NULL, NULL, NULL));
	if (!CACHE_RUN(c, "SELECT 1 FROM facts WHERE name = 'repository' AND value = ?", "h", &id)) {
		cache_clear(c);
		(void)CACHE_RUN(c, "REPLACE INTO facts VALUES ('repository', ?)", "h", &id);
	}
	/* Earlier releases keep the complete trees in this fact. If one has changed it, the table may be wrong. */
	if (!CACHE_RUN(c, "SELECT 1 FROM facts WHERE name = 'complete' AND value = x'00'", "")) {
		cache_set_complete(c, NULL);
		(void)CACHE_RUN(c, "REPLACE INTO facts VALUES ('complete', x'00')", "");
	}
	*ret = c;
	return 0;
}

void cache_clear(struct cache *c)
{
	exit_on_error(c, sqlite3_exec(c->db,
				      "DELETE FROM snapshots; DELETE FROM files; DELETE FROM packs; DELETE FROM listed;"
				      "DELETE FROM blobs; DELETE FROM complete",
				      NULL, NULL, NULL));
	cache_drop_tree_packs(c);
}

void cache_save(struct cache *c)
{
	exit_on_error(c, sqlite3_exec(c->db, "COMMIT; BEGIN", NULL, NULL, NULL));
}

void cache_close(struct cache *c)
{
	if (!c)
		return;
	for (size_t i = 0; i < COUNT(struct statement, &c->statements); i++)
		(void)sqlite3_finalize(ITEMS(struct statement, &c->statements)[i].s);
	(void)sqlite3_close(c->db);
	(void)close(c->lock);
	buf_free(&c->statements);
	free(c);
}

/* Deletes the local files of unusable tree packs, or of all tree packs, and recomputes `tree_bytes`. */
static void drop_tree_packs(struct cache *c, bool drops_all)
{
	DIR *directory = opendir(cache_path(c, "").text);
	const struct dirent *entry;
	struct id id;

	c->tree_bytes = 0;
	if (!directory)
		return;
	while ((entry = readdir(directory)) != NULL) {
		int64_t bytes = 0;

		if (!id_parse(entry->d_name, &id))
			continue;
		if (!drops_all)
			bytes = CACHE_RUN(c, "SELECT bytes FROM packs WHERE name = ? AND counts", "h", &id);
		if (!bytes)
			(void)unlinkat(dirfd(directory), entry->d_name, 0);
		c->tree_bytes += (uint64_t)bytes;
	}
	(void)closedir(directory);
}

void cache_drop_tree_packs(struct cache *c)
{
	drop_tree_packs(c, false);
}

/* The file needs no fsync and no atomic rename, because each blob is authenticated when it is read. */
void cache_keep_tree_pack(struct cache *c, const struct id *pack, const struct buf *content)
{
	int fd;

	if (c->tree_bytes + content->len > TREE_BYTES_MAX)
		drop_tree_packs(c, true);
	fd = open(cache_path(c, id_format(pack).text).text, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
	if (fd < 0)
		return;
	c->tree_bytes += content->len;
	(void)!write(fd, content->data, content->len);
	(void)close(fd);
}

/* Returns the prepared statement for @sql. Statements are cached by the address of their text. */
static sqlite3_stmt *prepare(struct cache *c, const char *sql)
{
	struct statement added = {sql, NULL};

	for (size_t i = 0; i < COUNT(struct statement, &c->statements); i++)
		if (ITEMS(struct statement, &c->statements)[i].sql == sql)
			return ITEMS(struct statement, &c->statements)[i].s;
	exit_on_error(c, sqlite3_prepare_v2(c->db, sql, -1, &added.s, NULL));
	buf_append(&c->statements, &added, sizeof added);
	return added.s;
}

sqlite3_stmt *cache_query(struct cache *c, const char *sql, const char *types, ...)
{
	sqlite3_stmt *s = prepare(c, sql);
	va_list ap;

	progress.activity++;
	(void)sqlite3_reset(s);
	va_start(ap, types);
	for (int i = 0; types[i]; i++) {
		if (types[i] == 'i') {
			exit_on_error(c, sqlite3_bind_int64(s, i + 1, va_arg(ap, int64_t)));
		} else if (types[i] == 'h') {
			exit_on_error(c, sqlite3_bind_blob(s, i + 1, va_arg(ap, const struct id *), sizeof(struct id),
							   SQLITE_TRANSIENT));
		} else {
			const struct buf *b = va_arg(ap, const struct buf *);

			exit_on_error(c, sqlite3_bind_blob(s, i + 1, b->data, (int)b->len, SQLITE_TRANSIENT));
		}
	}
	va_end(ap);
	return s;
}

bool cache_next(struct cache *c, sqlite3_stmt *s)
{
	int rc = sqlite3_step(s);

	if (rc != SQLITE_ROW && rc != SQLITE_DONE)
		exit_on_error(c, rc);
	return rc == SQLITE_ROW;
}

int64_t cache_finish(struct cache *c, sqlite3_stmt *s)
{
	int64_t value = 0;

	while (cache_next(c, s))
		value = cache_number(s, 0);
	return value;
}

int64_t cache_number(sqlite3_stmt *s, int column)
{
	return sqlite3_column_int64(s, column);
}

struct id cache_id(sqlite3_stmt *s, int column)
{
	const void *p = sqlite3_column_blob(s, column);
	struct id id = {{0}};

	if (p && (size_t)sqlite3_column_bytes(s, column) == sizeof id)
		memcpy(&id, p, sizeof id);
	return id;
}

void cache_bytes(sqlite3_stmt *s, int column, struct buf *ret)
{
	const void *p = sqlite3_column_blob(s, column);

	ret->len = 0;
	buf_append(ret, p, (size_t)sqlite3_column_bytes(s, column));
}

struct blob cache_blob(sqlite3_stmt *s)
{
	return (struct blob){.id = cache_id(s, 0),
			     .is_tree = cache_number(s, 1) != 0,
			     .offset = (uint32_t)cache_number(s, 2),
			     .length = (uint32_t)cache_number(s, 3),
			     .plain_length = (uint32_t)cache_number(s, 4),
			     .row = cache_number(s, 5),
			     .pack = cache_number(s, 6)};
}

static int64_t prefix_of(const struct id *id)
{
	int32_t prefix;

	memcpy(&prefix, id, sizeof prefix);
	return prefix;
}

bool cache_find(struct cache *c, bool is_tree, const struct id *id, struct blob *ret)
{
	sqlite3_stmt *s = cache_query(c,
				      "SELECT " CACHE_BLOB_COLUMNS " FROM blobs b CROSS JOIN packs p ON p.id = b.pack"
				      " WHERE b.prefix = ? AND b.hash = ? AND b.is_tree = ? AND p.counts"
				      " AND NOT b.is_damaged ORDER BY b.id DESC",
				      "ihi", prefix_of(id), id, (int64_t)is_tree);
	bool is_found = cache_next(c, s);

	if (is_found && ret)
		*ret = cache_blob(s);
	(void)sqlite3_reset(s);
	return is_found;
}

void cache_add(struct cache *c, const struct blob *b)
{
	(void)CACHE_RUN(c, "INSERT INTO blobs VALUES (NULL, ?, ?, ?, ?, ?, ?, ?, 0)", "ihiiiii", prefix_of(&b->id),
			&b->id, (int64_t)b->is_tree, b->pack, (int64_t)b->offset, (int64_t)b->length,
			(int64_t)b->plain_length);
}

/* Drops the SQL index before a large load. Building it once afterwards is faster than inserting each prefix at a random
 * place, especially when the index exceeds SQLite's page cache. */
void cache_begin_loading(struct cache *c, size_t n_files)
{
	int rc = SQLITE_OK;

	if ((int64_t)n_files > CACHE_RUN(c, "SELECT count(*) FROM files", ""))
		rc = sqlite3_exec(c->db, "DROP INDEX blobs_by_prefix", NULL, NULL, NULL);
	if (rc != SQLITE_LOCKED) /* SQLITE_LOCKED: the caller has an open query, so the SQL index stays */
		exit_on_error(c, rc);
}

void cache_end_loading(struct cache *c)
{
	exit_on_error(c, sqlite3_exec(c->db, PREFIX_INDEX, NULL, NULL, NULL));
}

void cache_pack_blobs(struct cache *c, int64_t pack, struct buf *ret)
{
	sqlite3_stmt *s =
		cache_query(c, "SELECT " CACHE_BLOB_COLUMNS " FROM blobs b WHERE pack = ? ORDER BY start", "i", pack);

	ret->len = 0;
	while (cache_next(c, s)) {
		struct blob b = cache_blob(s);

		buf_append(ret, &b, sizeof b);
	}
}

struct id cache_pack_name(struct cache *c, int64_t pack)
{
	sqlite3_stmt *s = cache_query(c, "SELECT name FROM packs WHERE id = ?", "i", pack);
	struct id name = {{0}};

	while (cache_next(c, s))
		name = cache_id(s, 0);
	return name;
}

void cache_set_damaged(struct cache *c, int64_t pack, int64_t blob)
{
	(void)CACHE_RUN(c, "UPDATE packs SET is_damaged = 1 WHERE id = ?", "i", pack);
	(void)CACHE_RUN(c, "UPDATE blobs SET is_damaged = 1 WHERE id = ?", "i", blob);
	cache_set_complete(c, NULL);
}

void cache_set_complete(struct cache *c, const struct id *tree)
{
	if (tree)
		(void)CACHE_RUN(c, "INSERT OR IGNORE INTO complete VALUES (?)", "h", tree);
	else
		(void)CACHE_RUN(c, "DELETE FROM complete", "");
}

bool cache_is_complete(struct cache *c, const struct id *tree)
{
	return CACHE_RUN(c, "SELECT 1 FROM complete WHERE tree = ?", "h", tree) != 0;
}

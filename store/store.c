/* SPDX-License-Identifier: Apache-2.0
 * The store as a whole: opening, images, the state's hash. */
#include "store/store.h"

#include "base/codec.h"
#include "store/internal.h"
#include "store/database/sum.h"

#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define PAGE_BYTES     4096
#define WAL_KEPT_BYTES 4194304 /* of a log that was emptied */
#define WAL_BYTES_MAX  (48u << 20)
#define BUSY_MS        10000

#define STR_(x) #x
#define STR(x)  STR_(x)

/* A checkpoint runs on a worker, with a connection of its own: never while the file is replaced. */
static pthread_mutex_t checkpointing = PTHREAD_MUTEX_INITIALIZER;

/* SQLite's memory statistics take a global lock in every allocation. This must precede all other calls. */
__attribute__((constructor)) static void configure_sqlite(void)
{
	(void)sqlite3_config(SQLITE_CONFIG_MEMSTATUS, 0);
}

/* chmod() always changes the ctime, so a crash before the next store_mark() would make the file look foreign. */
static int make_private(const char *path)
{
	struct stat st;

	return stat(path, &st) == 0 && (st.st_mode & 07777) == 0600 ? 0 : chmod(path, 0600);
}

static int open_db(const char *path, sqlite3 **ret, struct err *e)
{
	sqlite3 *db = NULL;
	int flags = SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_NOMUTEX;
	char *why = NULL;

	/* NORMAL: raft's log is the durable one; a power cut rolls back to an older state that replay brings forward.
	 * Checkpoints run on a worker with a connection of their own. */
	if (sqlite3_open_v2(path, &db, flags, NULL) != SQLITE_OK || (path[0] != ':' && make_private(path) < 0) ||
	    sqlite3_busy_timeout(db, BUSY_MS) != SQLITE_OK ||
	    sqlite3_exec(db,
			 "PRAGMA journal_mode=WAL; PRAGMA synchronous=NORMAL; PRAGMA wal_autocheckpoint=0;"
			 "PRAGMA temp_store=MEMORY; PRAGMA journal_size_limit=" STR(WAL_KEPT_BYTES) ";",
			 NULL, NULL, &why) != SQLITE_OK ||
	    sqlite3_exec(db, store_schema, NULL, NULL, &why) != SQLITE_OK) {
		(void)err_set(e, -EIO, "open state '%s': %s", path, why ? why : sqlite3_errmsg(db));
		sqlite3_free(why);
		(void)sqlite3_close(db);
		return -EIO;
	}
	*ret = db;
	return 0;
}

void store_read_meta(struct store *s)
{
	sqlite3_stmt *st = sql_query(&s->q, "SELECT applied, wall FROM meta", "");

	while (sql_row(&s->q, st)) {
		s->applied = sql_u64(st, 0);
		s->wall = sql_u64(st, 1);
	}
	s->level = store_level_of(s->q.db);
	s->n_sessions = store_count_sessions(s);
	s->changes++;
}

/* SQLite tells after each commit how many pages the log has. */
static int wal_cb(void *ctx, sqlite3 *db, const char *name, int pages)
{
	(void)db;
	(void)name;
	((struct store *)ctx)->wal_bytes = (uint64_t)pages * PAGE_BYTES;
	return SQLITE_OK;
}

void store_watch_wal(struct store *s)
{
	(void)sqlite3_wal_hook(s->q.db, wal_cb, s);
}

static void opened(struct store *s)
{
	store_watch_wal(s);
	s->wal_bytes = s->known_at = 0;
	s->keeps_wal = false;
	store_read_meta(s);
	store_watch(s);
	store_touch_all(s);
	store_reads_begin(s);
}

void store_reads_begin(struct store *s)
{
	if (s->held && s->uncommitted == 0)
		s->q.hold = SQL_HOLD_WANTED; /* an idle iteration reads nothing */
}

void store_reads_end(struct store *s)
{
	if (s->q.hold == SQL_HELD)
		CHECK(sql_run(&s->q, "COMMIT", "") == 0);
	s->q.hold = SQL_UNHELD;
}

void store_hold(struct store *s)
{
	CHECK(!s->held);
	s->held = true;
	s->hashed = 0;
	store_reads_begin(s);
}

void store_let_go(struct store *s)
{
	CHECK(s->held);
	store_reads_end(s);
	s->held = false;
}

uint64_t store_wal_bytes(const struct store *s)
{
	return s->wal_bytes;
}

/* SQLite truncates the log when it starts over. A log that was long will soon be long again, and overwriting its pages
 * costs much less than allocating them. So it is only truncated when it starts over after having stayed short. */
static void choose_wal_limit(struct store *s)
{
	bool keep = s->wal_bytes >= STORE_WAL_LONG;
	const char *pragma = keep ? "PRAGMA journal_size_limit=-1" : "PRAGMA journal_size_limit=" STR(WAL_KEPT_BYTES);

	if (keep != s->keeps_wal && sqlite3_exec(s->q.db, pragma, NULL, NULL, NULL) == SQLITE_OK)
		s->keeps_wal = keep;
}

/* The worker cannot catch up where entries come without a pause: then they wait for it. */
void store_keep_wal_short(struct store *s)
{
	choose_wal_limit(s);
	if (s->wal_bytes < WAL_BYTES_MAX || store_is_pinned())
		return;
	CHECK(pthread_mutex_lock(&checkpointing) == 0);
	store_announce(s->path, false); /* the worker's next checkpoint marks the file */
	(void)sqlite3_wal_checkpoint_v2(s->q.db, NULL, SQLITE_CHECKPOINT_RESTART, NULL, NULL);
	CHECK(pthread_mutex_unlock(&checkpointing) == 0);
}

int store_open(const char *path, struct store **ret, struct err *e)
{
	struct store *s = xcalloc(1, sizeof *s);
	struct err other = {0};
	int rc;

	CHECK(strlen(path) < sizeof s->path);
	(void)snprintf(s->path, sizeof s->path, "%s", path);
	rc = store_look(path, e);
	if (rc == 0 || rc == -EUCLEAN)
		rc = open_db(path, &s->q.db, rc ? &other : e);
	if (rc < 0) {
		free(s);
		return rc;
	}
	store_mark(path);
	store_compact(s);
	opened(s);
	*ret = s;
	return 0;
}

/* The next checksum would cover the damage. */
static void exit_if_decayed(const char *path)
{
	if (store_sum_differs(path))
		sql_exit_damaged("wrong checksum");
}

struct store *store_close(struct store *s)
{
	if (!s)
		return NULL;
	store_commit(s);
	store_forget_cached(s);
	exit_if_decayed(s->path);
	store_announce(s->path, false);
	sql_close(&s->q); /* writes what the log has into the file */
	store_mark(s->path);
	store_sum_record(s->path, 0);
	free(s);
	return NULL;
}

uint64_t store_applied(const struct store *s)
{
	return s->applied;
}

uint64_t store_changes(const struct store *s)
{
	return s->changes;
}

static uint64_t fold_column(uint64_t hash, sqlite3_stmt *st, int column)
{
	int type = sqlite3_column_type(st, column);
	uint64_t v = sql_u64(st, column);

	hash = fnv64(hash, &type, sizeof type);
	if (type == SQLITE_INTEGER)
		return fnv64(hash, &v, sizeof v);
	if (type == SQLITE_NULL)
		return hash;
	return fnv64(hash, sqlite3_column_text(st, column), (size_t)sqlite3_column_bytes(st, column) + 1);
}

static uint64_t fold_tables(struct store *s, uint64_t hash, const char *const *queries)
{
	for (size_t t = 0; queries[t]; t++) {
		sqlite3_stmt *st = sql_query(&s->q, queries[t], "");

		hash = fnv64(hash, &t, sizeof t);
		while (sql_row(&s->q, st))
			for (int c = 0; c < sqlite3_column_count(st); c++)
				hash = fold_column(hash, st, c);
	}
	return hash;
}

static uint64_t hash_all(struct store *s)
{
	uint64_t hash = fnv64(FNV64_START, &s->level, sizeof s->level);

	hash = fnv64(hash, &s->n_sessions, sizeof s->n_sessions);
	hash = fold_tables(s, hash, store_hashed);
	hash = s->level >= FEATURE_RESOURCES ? fold_tables(s, hash, store_hashed_6) : hash;
	hash = s->level >= FEATURE_MIGRATION ? fold_tables(s, hash, store_hashed_7) : hash;
	hash = s->level >= FEATURE_ENCRYPTION ? fold_tables(s, hash, store_hashed_8) : hash;
	hash = s->level >= FEATURE_DISK_HEALTH ? fold_tables(s, hash, store_hashed_10) : hash;
	hash = s->level >= FEATURE_NODE_SLEEP ? fold_tables(s, hash, store_hashed_13) : hash;
	hash = s->level >= FEATURE_DOUBTS ? fold_tables(s, hash, store_hashed_14) : hash;
	hash = s->level >= FEATURE_SHUTDOWN_TIMEOUT ? fold_tables(s, hash, store_hashed_15) : hash;
	hash = s->level >= FEATURE_POOLS ? fold_tables(s, hash, store_hashed_18) : hash;
	hash = s->level >= FEATURE_FAILURES ? fold_tables(s, hash, store_hashed_20) : hash;
	hash = s->level >= FEATURE_ABSENT_COPIES ? fold_tables(s, hash, store_hashed_21) : hash;
	hash = s->level >= FEATURE_VERIFIED_AGE ? fold_tables(s, hash, store_hashed_22) : hash;
	return s->level >= FEATURE_SERVER_RULES ? fold_tables(s, hash, store_hashed_23) : hash;
}

uint64_t store_hash(struct store *s)
{
	if (s->known_at == s->applied && s->known_at)
		return s->known_hash;
	if (!s->held || s->hashed != s->changes)
		s->hash = hash_all(s);
	s->hashed = s->changes;
	return s->hash;
}

void store_know_hash(struct store *s, uint64_t applied, uint64_t hash)
{
	s->known_at = applied;
	s->known_hash = hash;
}

bool store_hash_known(const struct store *s, uint64_t *ret)
{
	*ret = s->known_hash;
	return s->known_at && s->known_at == s->applied;
}

sqlite3 *store_open_reader(const char *path)
{
	sqlite3 *db = NULL;

	/* The first read opens the log, which may fail. */
	if (path[0] != ':' &&
	    sqlite3_open_v2(path, &db, SQLITE_OPEN_READONLY | SQLITE_OPEN_NOMUTEX, NULL) == SQLITE_OK &&
	    sqlite3_busy_timeout(db, BUSY_MS) == SQLITE_OK &&
	    sqlite3_exec(db, "PRAGMA temp_store=MEMORY; BEGIN; SELECT applied FROM meta", NULL, NULL, NULL) ==
		    SQLITE_OK)
		return db;
	(void)sqlite3_close(db);
	return NULL;
}

int store_hash_file(const char *path, uint64_t *ret_applied, uint64_t *ret_hash)
{
	struct store s = {0};
	int rc = -EIO;

	CHECK(pthread_mutex_lock(&checkpointing) == 0);
	s.q.db = store_open_reader(path);
	if (s.q.db) {
		store_read_meta(&s);
		*ret_applied = s.applied;
		*ret_hash = hash_all(&s);
		rc = 0;
	}
	sql_close(&s.q);
	CHECK(pthread_mutex_unlock(&checkpointing) == 0);
	return rc;
}

/* Open @p as a read-only database in memory; the caller closes it. The image says WAL in bytes 18 and 19 of its header,
 * which a database in memory cannot be: 1 means the rollback journal (SQLite file format, 1.3.3). */
sqlite3 *store_open_image(const void *p, size_t n)
{
	sqlite3 *db = NULL;
	unsigned char *copy;

	if (n < 100)
		return NULL;
	copy = sqlite3_malloc64(n);
	CHECK(copy != NULL);
	memcpy(copy, p, n);
	copy[18] = copy[19] = 1;
	if (sqlite3_open_v2(":memory:", &db, SQLITE_OPEN_READWRITE, NULL) != SQLITE_OK ||
	    sqlite3_deserialize(db, "main", copy, (sqlite3_int64)n, (sqlite3_int64)n,
				SQLITE_DESERIALIZE_FREEONCLOSE | SQLITE_DESERIALIZE_RESIZEABLE) != SQLITE_OK) {
		(void)sqlite3_close(db);
		return NULL;
	}
	return db;
}

static int image_meta(sqlite3 *db, char ret_cluster[40], uint64_t *ret_index)
{
	sqlite3_stmt *st = NULL;
	int rc = -EBADMSG;

	if (sqlite3_prepare_v2(db, "SELECT cluster, applied FROM meta", -1, &st, NULL) == SQLITE_OK &&
	    sqlite3_step(st) == SQLITE_ROW) {
		sql_str(st, 0, ret_cluster, 40);
		*ret_index = sql_u64(st, 1);
		rc = store_level_of(db) <= CLUSTER_LEVEL ? 0 : -EPROTONOSUPPORT;
	}
	(void)sqlite3_finalize(st);
	return rc;
}

int store_image_index(const void *p, size_t n, char ret_cluster[40], uint64_t *ret_index)
{
	sqlite3 *db = store_open_image(p, n);
	int rc = db ? image_meta(db, ret_cluster, ret_index) : -EBADMSG;

	(void)sqlite3_close(db);
	return rc;
}

static void replace_memory(struct store *s, const void *p, size_t n)
{
	sql_close(&s->q);
	s->q.db = store_open_image(p, n);
	CHECK(s->q.db != NULL);
	/* A temporary file would hold the state unencrypted. */
	CHECK(sqlite3_exec(s->q.db, "PRAGMA temp_store=MEMORY", NULL, NULL, NULL) == SQLITE_OK);
	CHECK(sqlite3_exec(s->q.db, store_schema, NULL, NULL, NULL) == SQLITE_OK);
}

/* The last connection checkpoints and removes the log, if it can. */
static void close_and_unlink_log(struct store *s)
{
	char side[PATH_BYTES_MAX + 8];

	store_announce(s->path, true);
	sql_close(&s->q);
	(void)snprintf(side, sizeof side, "%s-wal", s->path);
	(void)unlink(side);
	(void)snprintf(side, sizeof side, "%s-shm", s->path);
	(void)unlink(side);
}

/* Written aside, synced and renamed: after any crash the old or the new state is there. The old write-ahead log must
 * not be played into the new file, so it goes first; without it the old file is an older, consistent state. */
static void replace_file(struct store *s, const void *p, size_t n)
{
	struct err e = {0};

	CHECK(pthread_mutex_lock(&checkpointing) == 0);
	close_and_unlink_log(s);
	CHECK(store_write_image(s->path, p, n, &e) == 0);
	CHECK(open_db(s->path, &s->q.db, &e) == 0);
	store_mark(s->path);
	CHECK(pthread_mutex_unlock(&checkpointing) == 0);
}

void store_clear(struct store *s)
{
	struct err e = {0};

	store_commit(s);
	CHECK(pthread_mutex_lock(&checkpointing) == 0);
	close_and_unlink_log(s);
	if (s->path[0] != ':')
		CHECK(unlink(s->path) == 0);
	CHECK(open_db(s->path, &s->q.db, &e) == 0);
	store_mark(s->path);
	CHECK(pthread_mutex_unlock(&checkpointing) == 0);
	opened(s);
}

int store_restore(struct store *s, const void *p, size_t n)
{
	char cluster[40];
	uint64_t index;

	int rc = store_image_index(p, n, cluster, &index);

	if (rc < 0)
		return rc;
	store_commit(s);
	if (strcmp(s->path, ":memory:") == 0)
		replace_memory(s, p, n);
	else
		replace_file(s, p, n);
	opened(s);
	CHECK(s->applied == index);
	return 0;
}

/* Only a connection that has read something knows that there is a log. */
int store_checkpoint(const char *path)
{
	sqlite3 *db = NULL;
	uint64_t applied = 0;
	int rc, frames = 0, moved = 0;

	CHECK(pthread_mutex_lock(&checkpointing) == 0);
	exit_if_decayed(path);
	store_announce(path, false);
	rc = sqlite3_open_v2(path, &db, SQLITE_OPEN_READWRITE, NULL);
	if (rc == SQLITE_OK)
		rc = sqlite3_exec(db, "SELECT applied FROM meta", NULL, NULL, NULL);
	if (rc == SQLITE_OK) {
		applied = store_applied_of(db);
		rc = sqlite3_wal_checkpoint_v2(db, NULL, SQLITE_CHECKPOINT_PASSIVE, &frames, &moved);
	}
	(void)sqlite3_close(db);
	store_mark(path);
	if (rc == SQLITE_OK && moved == frames) /* SQLite syncs the file only then */
		store_sum_record(path, applied);
	CHECK(pthread_mutex_unlock(&checkpointing) == 0);
	return rc == SQLITE_OK || rc == SQLITE_BUSY ? 0 : -EIO;
}

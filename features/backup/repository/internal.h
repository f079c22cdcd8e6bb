/* SPDX-License-Identifier: Apache-2.0
 * What the files of kedge-backup share. Everything is [main] unless it says otherwise.
 *
 * The error code selects the outcome: see `outcomes` in supervisor.c. */
#ifndef KEDGE_REPOSITORY_INTERNAL_H
#define KEDGE_REPOSITORY_INTERNAL_H

#include "features/backup/repository/cache.h"
#include "features/backup/repository/supervisor.h"
#include "features/backup/repository/target.h"

#define DELETION_LISTS "kedge" /* a directory that restic's format lacks */

/* The password is random, so stretching it would add nothing. */
#define SCRYPT_N 1024
#define SCRYPT_R 8
#define SCRYPT_P 1

/* What the store keeps for the owner. A file in it is committed, but may not be on the target yet (B10). */
struct state {
	char repository[REPOSITORY_ID_BYTES]; /* the id in `config`; empty: none was created */
	uint64_t next;                        /* the number of the next point */
	struct buf live;                      /* the numbers of the points that count, as ranges */
	struct buf key, config, snapshot;
	char deletions[REPOSITORY_ID_BYTES]; /* the deletion list that is committed and unfinished (B12) */
	bool is_destroyed;
	uint64_t adopted; /* points up to this number were taken from a listing, which may have been incomplete */
};

struct lock {
	pthread_mutex_t mutex; /* the watching thread refreshes and releases it */
	bool is_held, is_exclusive, is_lost;
	_Atomic bool outlasts; /* the process, until it is stale */
	struct id id;
	usec_t refresh_at;
};

struct repository {
	struct repository_request request;
	struct repository_location location;
	struct repository_result result;
	bool is_owner;
	bool is_unprotected; /* see struct repository_ready */
	bool has_adopted;    /* the state was older than the points on the target */
	struct state state;
	struct target target;
	struct key key;
	struct lock lock;
	struct cache *cache;
	struct codec codec;
	struct buf points; /* struct point, by number; snapshots that restic made come first */
	/* struct id: snapshot files of forgotten points, and files that cannot be read */
	struct buf forgotten, damaged_snapshots, damaged_indexes;
	struct buf packs; /* struct target_file */
	uint64_t stored_bytes;
	struct buf lookups; /* struct target_file: the lookup files, while they stand in for the index */
	unsigned retreats;  /* calls of lookup_retreat() */
	struct repository_change changes[REPOSITORY_DISKS_MAX]; /* of a backup */
	size_t n_changes;
};

/* state.c */
int state_decode(const struct message_bin *encoded, struct state *ret, struct err *e) KEDGE_MUST_CHECK;
bool state_is_live(const struct state *s, uint64_t number);
uint64_t state_count(const struct state *s);
void state_add(struct state *s, uint64_t number); /* in ascending order */
void state_drop_newest(struct state *s);
void state_set_live(struct state *s, const struct buf *points);
/* The compare-and-set. @base is NULL unless the state has a new point. */
int state_commit(struct repository *r, const struct id *base, struct err *e) KEDGE_MUST_CHECK;

/* open.c: find the master key and open the cache. The first backup creates the repository. */
int repository_open(struct repository *r, struct err *e) KEDGE_MUST_CHECK;
/* Lock, finish what an earlier owner committed, and load the points and, unless lookup_open(), the index. */
int repository_load(struct repository *r, bool is_exclusive, struct err *e) KEDGE_MUST_CHECK;
/* [any] A file whose name is its hash. */
int repository_get(struct repository *r, const char *directory, const struct id *id, struct buf *ret,
		   struct err *e) KEDGE_MUST_CHECK;
int repository_read(struct repository *r, const char *directory, const struct id *id, struct json_t **ret,
		    struct err *e) KEDGE_MUST_CHECK;
int repository_put(struct repository *r, const char *directory, const struct buf *content,
		   struct err *e) KEDGE_MUST_CHECK;
int repository_write(struct repository *r, const char *directory, const struct buf *json, struct id *ret,
		     struct err *e) KEDGE_MUST_CHECK;

/* lock.c: a reader's lock is best effort, and it ignores other locks. The callbacks are for supervisor_watch(). */
int lock_acquire(struct repository *r, bool is_exclusive, struct err *e) KEDGE_MUST_CHECK;
int lock_confirm(struct repository *r, struct err *e) KEDGE_MUST_CHECK;
void lock_refresh_cb(void *repository);
void lock_release_cb(void *repository);

/* points.c */
int points_parse(const struct repository *r, const struct buf *sealed, struct point *ret) KEDGE_MUST_CHECK;
int points_load(struct repository *r, struct err *e) KEDGE_MUST_CHECK;
/* An empty @id means the newest. NULL, with -ENOENT in @e: there is none. */
const struct point *points_find(const struct repository *r, const char *id, struct err *e);
/* Write the committed snapshot file, and commit that the point counts. */
int points_publish(struct repository *r, struct err *e) KEDGE_MUST_CHECK;

/* retention.c: sets @ret[i] if @points[i] is kept. */
void retention_select(const struct point *points, size_t n, const struct repository_keep *keep, bool *ret);

/* index.c */
int index_load(struct repository *r, struct err *e) KEDGE_MUST_CHECK;
/* Returns the pack's row. A new one does not count yet. */
int64_t index_add_pack(struct repository *r, const struct id *name, struct buf *blobs);
/* Whether index_load() also reads the headers of packs that no index file names. */
bool index_needs_recovery(const struct repository *r);
/* Write index files for the uploaded packs that none names. @point: the number of the backup that needs them, or 0. */
int index_write(struct repository *r, uint64_t point, struct err *e) KEDGE_MUST_CHECK;

/* reader.c: the results replace the content of @ret. -EBADMSG: missing or damaged. */
int read_blob(struct repository *r, bool is_tree, const struct id *id, struct buf *ret, struct err *e) KEDGE_MUST_CHECK;
int read_tree(struct repository *r, const struct id *id, struct buf *ret, struct err *e) KEDGE_MUST_CHECK;
/* [any] */
int read_pack(struct repository *r, const struct id *pack, uint64_t offset, size_t length, struct buf *ret,
	      struct err *e) KEDGE_MUST_CHECK;
int damaged_pack(const struct id *pack, struct err *e);
int vanished_pack(const struct id *pack, struct err *e); /* -EREMCHG: load the index again */
/* Also notes the pack in the cache, so that the next backup repairs it. */
int suspect_pack(struct repository *r, int64_t pack, struct err *e);
int missing_blob(const struct id *id, struct err *e);
/* @ret_files is a tree, and may be NULL. */
int read_point(struct repository *r, const struct point *p, struct manifest *ret, struct buf *ret_files,
	       struct err *e) KEDGE_MUST_CHECK;

/* Finds chunks in a disk's tree; fast in ascending order. Set the first two fields, and zero the rest. */
struct cursor {
	struct repository *r;
	const struct disk *disk;
	struct id ids[DISK_LEVELS + 1];
	struct buf trees[DISK_LEVELS + 1];
};

/* The tree at @level that contains @chunk. Level 0 is the directory with the file, and DISK_LEVELS is the disk. */
int cursor_tree(struct cursor *c, int level, uint64_t chunk, struct id *ret, struct err *e) KEDGE_MUST_CHECK;
int cursor_chunk(struct cursor *c, uint64_t chunk, struct id *ret, struct err *e) KEDGE_MUST_CHECK;
void cursor_free(struct cursor *c);

/* [any] */
const uint8_t *zeroes(void); /* as many as the largest chunk has */
/* Ids of a disk's chunks if they are all zeroes. */
struct zero_ids {
	struct id whole, last;
	uint64_t chunks;
};
struct zero_ids zero_ids(const struct disk *d);
const struct id *zero_id(const struct zero_ids *z, uint64_t chunk);

/* marks.c: the blobs that trees need, by their rows in the cache. Zero-initialize. */
struct marks {
	struct buf used, incomplete;
};

/* -EBADMSG: a blob below @tree is missing, or a tree is unreadable. */
int marks_add(struct repository *r, struct marks *m, const struct id *tree, struct err *e) KEDGE_MUST_CHECK;
bool marks_has(const struct marks *m, const struct blob *b);
void marks_free(struct marks *m);
/* The same check alone. */
int marks_check(struct repository *r, const struct id *tree, struct err *e) KEDGE_MUST_CHECK;

/* writer.c: gathers blobs into packs, and uploads them in the background. After an error, only close it. */
struct writer;
struct writer *writer_open(struct repository *r, uint64_t point);
/* Stores the blob unless the repository has it. */
int writer_add(struct writer *w, bool is_tree, const void *p, size_t n, struct id *ret, struct err *e) KEDGE_MUST_CHECK;
int writer_add_tree(struct writer *w, struct buf *tree, struct id *ret, struct err *e) KEDGE_MUST_CHECK;
int writer_add_sealed(struct writer *w, struct blob b, const uint8_t *sealed, struct err *e) KEDGE_MUST_CHECK;
/* Uploads the rest, and frees @w. The caller writes the last index file. */
int writer_close(struct writer *w, struct err *e) KEDGE_MUST_CHECK;

/* deletion.c: B12. Each is an array of struct id. */
struct deletions {
	struct buf snapshots, indexes, packs;
};

/* Rewrite the index without the packs that no longer count, commit the state with the list, and delete. Index files
 * that are small or redundant are merged if @tidies. Frees the arrays. */
int deletions_run(struct repository *r, struct deletions *d, bool tidies, struct err *e) KEDGE_MUST_CHECK;
int deletions_resume(struct repository *r, struct err *e) KEDGE_MUST_CHECK;
/* Replace the packs that the cache knows to be damaged by their intact blobs, and delete damaged index files. */
int deletions_repair(struct repository *r, struct err *e) KEDGE_MUST_CHECK;
void deletions_add_pack(struct repository *r, const struct id *name, struct deletions *d);
void deletions_free(struct deletions *d);
/* Copy the undamaged blobs of @packs (int64_t rows) that are in @marks (NULL: all), and add the packs to @d. */
int deletions_repack(struct repository *r, const struct buf *packs, const struct marks *marks, struct deletions *d,
		     struct err *e) KEDGE_MUST_CHECK;
/* An SQL condition: the index file `f` holds uploads of an unfinished backup. Its parameters are the next point's
 * number and deletions_spare_since(). */
#define IS_SPARED "(f.point >= ? AND f.written >= ?)"
int64_t deletions_spare_since(void);
void deletions_spare_nothing(void);

/* inputs.c: what the supervisor sends up to `start`. */
struct inputs {
	struct repository_disk disks[REPOSITORY_DISKS_MAX];
	struct repository_file files[REPOSITORY_FILES_MAX];
	int disk_fds[REPOSITORY_DISKS_MAX], file_fds[REPOSITORY_FILES_MAX], start_fd;
	size_t n_disks, n_files;
	struct repository_point start;
};

/* Sends `ready` first. */
int inputs_receive(struct repository_ready ready, struct inputs *ret, struct err *e) KEDGE_MUST_CHECK;

/* inspect.c: describe a disk to the supervisor. */
void inspect_send_disk(const struct disk *d);

/* The operations. */
int backup_run(struct repository *r, struct err *e) KEDGE_MUST_CHECK;
int browse_run(struct repository *r, struct err *e) KEDGE_MUST_CHECK;
int foresee_run(struct repository *r, struct err *e) KEDGE_MUST_CHECK;
int collect_run(struct repository *r, struct err *e) KEDGE_MUST_CHECK;
int destroy_run(struct repository *r, struct err *e) KEDGE_MUST_CHECK;
int export_run(struct repository *r, struct err *e) KEDGE_MUST_CHECK;
int fetch_absent_run(struct repository *r, struct err *e) KEDGE_MUST_CHECK;
int fetch_map_run(struct repository *r, struct err *e) KEDGE_MUST_CHECK;
int fetch_wanted_run(struct repository *r, struct err *e) KEDGE_MUST_CHECK;
int list_run(struct repository *r, struct err *e) KEDGE_MUST_CHECK;
int find_run(struct repository *r, struct err *e) KEDGE_MUST_CHECK;
int probe_run(struct repository *r, struct err *e) KEDGE_MUST_CHECK;
int protect_run(struct repository *r, struct err *e) KEDGE_MUST_CHECK;
int restore_run(struct repository *r, struct err *e) KEDGE_MUST_CHECK;
int show_run(struct repository *r, struct err *e) KEDGE_MUST_CHECK;
int verify_run(struct repository *r, struct err *e) KEDGE_MUST_CHECK;
/* Open the repository, and fail unless every point has its blobs. It reads no data. */
int repository_check_points(struct repository *r, struct err *e);
/* Of a loaded repository: the number of points that lack files. */
int repository_count_incomplete(struct repository *r, struct err *e) KEDGE_MUST_CHECK;

#endif

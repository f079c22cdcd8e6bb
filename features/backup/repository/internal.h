/* SPDX-License-Identifier: Apache-2.0
 * Declarations that the files of kedge-backup share. Functions are [main], for the main thread only, unless they are
 * tagged otherwise. The table `outcomes` in supervisor.c maps their error codes to an operation's outcome.
 *
 * The repository has restic's format. Disks are cut into chunks. A blob is a chunk or a tree (a directory listing),
 * compressed, sealed (encrypted and authenticated), and named by its hash. A pack is a file of blobs, and index files
 * record which pack holds which blob. A restore point, or "point", is a snapshot file that names a root tree. To forget
 * a point is to prune it. The owner is the one process that may change the repository (B9); the supervisor is kedged,
 * which starts this process. */
#ifndef KEDGE_REPOSITORY_INTERNAL_H
#define KEDGE_REPOSITORY_INTERNAL_H

#include "features/backup/repository/cache.h"
#include "features/backup/repository/ledger_page.h"
#include "features/backup/repository/supervisor.h"
#include "features/backup/repository/target.h"

#define DELETION_LISTS "kedge"  /* the directory for deletion lists (B12), which Kedge adds to restic's format */
#define LEDGER_HEADS   "ledger" /* the directories of the ledger (B27), which Kedge adds too */
#define LEDGER_PAGES   "ledger-pages"

/* Cheap scrypt parameters: the password is random, so a costly key derivation would add no security. */
#define SCRYPT_N 1024
#define SCRYPT_R 8
#define SCRYPT_P 1

/* The repository's state, which the cluster's store keeps for the owner. The files `key`, `config` and `snapshot` are
 * committed here first, and may not be on the target yet (B10). */
struct state {
	char repository[REPOSITORY_ID_BYTES]; /* the ID in the file `config`; empty: no repository yet */
	uint64_t next;                        /* the number that the next restore point gets */
	struct buf live;                      /* the numbers of the live (committed and not pruned) points, as ranges */
	struct buf key, config, snapshot;
	char deletions[REPOSITORY_ID_BYTES]; /* the ID of a committed deletion list that is unfinished (B12) */
	bool is_destroyed;
	/* Points up to this number were adopted from the target's listing, which may have been incomplete. */
	uint64_t adopted;
	/* An admin has replaced the retention of the points below this number by @shortened (B26). */
	uint64_t shortened_before;
	struct repository_keep shortened;
	char ledger[REPOSITORY_ID_BYTES]; /* the name of the ledger's head (B27); empty: there is no ledger */
	uint64_t gaps; /* how many numbers within the ranges are not live, because ranges were joined to save space */
};

/* What retention and marking need to know about a snapshot file. It is small, because a prune has all in memory. */
struct point_summary {
	struct id id, tree;
	uint64_t time;
	struct repository_keep keep;
	uint32_t number; /* 0 if Kedge did not write the snapshot */
	int32_t utc_offset;
	bool has_zone, is_named, has_note, is_extra, keeps_all, has_shadows, has_lost_bytes;
};

/* This process's view of the repository's ledger (ledger.h). */
struct ledger {
	bool is_open, is_committed; /* the head is usable; it is the one that the state names */
	struct id name;             /* of the head */
	uint64_t next;              /* the head has no point from this number on */
	struct buf entries;         /* struct ledger_entry: the head's content */
	struct buf heads, unused;   /* struct target_file: all known heads; the pages that a prune will delete */
};

/* This process's lock file in the repository (B11). */
struct lock {
	pthread_mutex_t mutex; /* needed because the watchdog thread refreshes and releases the lock */
	bool is_held, is_exclusive, is_lost;
	_Atomic bool outlasts; /* leave the lock file in place when the process exits, until it goes stale (R10) */
	struct id id;
	usec_t refresh_at;
};

struct repository {
	struct repository_request request;
	struct repository_location location;
	struct repository_result result;
	bool is_owner;
	bool is_unprotected; /* see struct repository_ready */
	bool has_adopted;    /* the target had newer points than the state, so the state took them over */
	bool trusts_index;   /* the packs were not listed; see index_open() */
	bool has_all_points; /* otherwise `points` has only those that the operation can ask for */
	bool must_yield;     /* see struct repository_answer */
	struct state state;
	struct ledger ledger;
	struct target target;
	struct key key;
	struct lock lock;
	struct cache *cache;
	struct codec codec;
	struct buf points; /* struct point_summary, sorted by number; snapshots that restic created come first */
	uint64_t unloaded_points;
	struct buf found_points; /* struct point *: what points_find() has returned */
	/* Arrays of struct id: leftover snapshot files of pruned points, and unreadable snapshot files and index
	 * files. */
	struct buf forgotten, damaged_snapshots, damaged_indexes;
	struct buf packs; /* struct target_file: the packs on the target */
	uint64_t stored_bytes;
	struct buf lookups; /* struct target_file: the lookup files, while they are used instead of the index */
	unsigned retreats;  /* how often lookup_fall_back() was called */
	struct repository_change changes[REPOSITORY_DISKS_MAX]; /* BACKUP: the amount of new data on each disk */
	size_t n_changes;
};

/* ---- state.c ---- */

/* Decodes the state that the supervisor sent. An empty @encoded gives the initial state. -EINVAL: the state is invalid,
 * or from a newer release. */
[[nodiscard]] int state_decode(const struct message_bin *encoded, struct state *ret, struct err *e);
/* Returns whether the point @number is live: committed, and not pruned. With `gaps`, it may be pruned. */
bool state_is_live(const struct state *s, uint64_t number);
/* Returns the number of live points. */
uint64_t state_count(const struct state *s);
/* Adds the point @number to the live points, and raises `next` above it. Add points in ascending order. */
void state_add(struct state *s, uint64_t number);
/* Removes the highest number from the live points, which must not be empty. */
void state_drop_newest(struct state *s);
/* Replaces the live points by Kedge's points in @points, an array of struct point_summary sorted by number. */
void state_set_live(struct state *s, const struct buf *points);
/* Replaces @keep, the retention of the point @number, by the one that an admin has confirmed for it, if any. */
void state_apply_shortened(const struct state *s, uint64_t number, struct repository_keep *keep);
/* Has the supervisor store r->state by a compare-and-set, and waits for the answer (B9). @base is the ID of a new point
 * that becomes the base of the next backup, or NULL. -ESTALE: this node is no longer the owner. */
[[nodiscard]] int state_commit(struct repository *r, const struct id *base, struct err *e);

/* ---- open.c ---- */

/* Reads `config`, unlocks the master key, and opens the cache. The first backup also creates the repository. */
[[nodiscard]] int repository_open(struct repository *r, struct err *e);
/* Locks the repository, and loads its points and its index. The index is skipped if lookup_open() succeeds. An owner
 * also finishes the deletions and the point that an earlier owner committed. */
[[nodiscard]] int repository_load(struct repository *r, bool is_exclusive, struct err *e);
/* [any] Downloads the file @id in @directory, and checks that its hash is @id. -EBADMSG: the hash differs, and @ret has
 * the damaged content. */
[[nodiscard]] int repository_get(struct repository *r, const char *directory, const struct id *id, struct buf *ret,
				 struct err *e);
/* Downloads a file like repository_get(), then decrypts it and parses its JSON. The caller releases *@ret, which is
 * NULL on failure. */
[[nodiscard]] int repository_read(struct repository *r, const char *directory, const struct id *id, struct json_t **ret,
				  struct err *e);
/* Uploads @content unchanged to @directory, with its hash as the file name. */
[[nodiscard]] int repository_put(struct repository *r, const char *directory, const struct buf *content, struct err *e);
/* Compresses, encrypts and uploads @json to @directory. Sets @ret to the file's ID, even on failure. */
[[nodiscard]] int repository_write(struct repository *r, const char *directory, const struct buf *json, struct id *ret,
				   struct err *e);

/* ---- lock.c ---- */

/* Writes this process's lock file (B11). An owner then checks the other locks, and returns -EBUSY on a conflict. A
 * reader ignores other locks, and succeeds even if it cannot write its lock: a restore must work with read-only
 * credentials, and despite the lock of a destroyed cluster. */
[[nodiscard]] int lock_acquire(struct repository *r, bool is_exclusive, struct err *e);
/* Checks that this process's lock has existed without a gap. -EAGAIN: the lock was removed. */
[[nodiscard]] int lock_confirm(struct repository *r, struct err *e);
/* [any] Replaces the lock file by a fresh file when that is due. A callback for supervisor_watch(). */
void lock_refresh_cb(void *repository);
/* [any] Deletes the lock file, unless `outlasts` is set. A callback for supervisor_watch(). */
void lock_release_cb(void *repository);

/* ---- points.c ---- */

/* Decrypts and parses the snapshot file @sealed, and sets the point's IDs. -EBADMSG: the file is damaged. */
[[nodiscard]] int points_parse(const struct repository *r, const struct buf *sealed, struct point *ret);
/* Loads all snapshot files into r->points, without those of pruned points. If the target has newer points than the
 * state, the state adopts the target's points. Call ledger_open() first. */
[[nodiscard]] int points_load_files(struct repository *r, struct err *e);
/* Opens the ledger, and loads the points that the operation needs: the newest and the requested ones, or all. */
[[nodiscard]] int points_load(struct repository *r, struct err *e);
/* Reads the loaded point @summary in full, as its snapshot file has it. */
void points_read(struct repository *r, const struct point_summary *summary, struct point *ret);
/* Returns how many of the state's live points are in r->points. */
uint64_t points_count_live(const struct repository *r);
/* Returns the point that was committed last, or NULL. */
const struct point_summary *points_newest(const struct repository *r);
/* Gives the points in r->points the retention that an admin has confirmed for them, if there is one. */
void points_apply_shortened(struct repository *r);
/* Returns the restore point @id, or the newest point if @id is empty. Returns NULL, with -ENOENT in @e, if there is no
 * such point. */
const struct point *points_find(struct repository *r, const char *id, struct err *e);
/* Publishes a committed point (B10): uploads the snapshot file that is in the state, and commits the state without that
 * file. A point that has lost data meanwhile is dropped instead. */
[[nodiscard]] int points_publish(struct repository *r, struct err *e);

/* ---- retention.c ---- */

/* Sets @ret[i] to whether the policy @keep retains @points[i]. The @n points are sorted by number. */
void retention_select(const struct point_summary *points, size_t n, const struct repository_keep *keep, bool *ret);
/* Gives the points that record no retention that of the next point, if they fit it (B26). */
void retention_infer(struct point_summary *points, size_t n);
/* Sets @ret[i] if a retention that was longer than @keep retains @points[i] (B26). Clears no element. */
void retention_add_earlier(const struct point_summary *points, size_t n, const struct repository_keep *keep, bool *ret);

/* ---- index.c ---- */

/* Updates the cache from the target's index files, and lists the packs into r->packs. Only packs that exist with the
 * right size are usable afterwards (B11). Ends the use of lookup files. */
[[nodiscard]] int index_load(struct repository *r, struct err *e);
/* Like index_load(), but a reader that follows a repository from point to point may skip the listing. All packs in the
 * index are then usable, and r->trusts_index is set. */
[[nodiscard]] int index_open(struct repository *r, struct err *e);
/* Records that the pack in row @pack could not be read, so that the next index_open() lists the packs. */
void index_doubt_pack(struct repository *r, int64_t pack);
/* Adds the pack @name and its @blobs to the cache unless the pack is known, and returns the pack's row. A new pack is
 * not marked as usable yet. */
int64_t index_add_pack(struct repository *r, const struct id *name, struct buf *blobs);
/* Returns whether index_load() also recovers the packs that no index file lists, by reading their headers. */
bool index_needs_recovery(const struct repository *r);
/* Writes index files for the uploaded packs that no index file lists yet. @point is the number of the backup that needs
 * these packs, or 0. */
[[nodiscard]] int index_write(struct repository *r, uint64_t point, struct err *e);

/* ---- reader.c: reads replace the content of @ret, and return -EBADMSG for missing or damaged data ---- */

/* Reads the plaintext of the blob @id, and checks it against @id. */
[[nodiscard]] int read_blob(struct repository *r, bool is_tree, const struct id *id, struct buf *ret, struct err *e);
/* Reads and parses the tree @id into an array of struct tree_node. */
[[nodiscard]] int read_tree(struct repository *r, const struct id *id, struct buf *ret, struct err *e);
/* [any] Downloads @length bytes at @offset of @pack, or the whole pack if @length is 0. -EREMCHG: the pack was
 * deleted. */
[[nodiscard]] int read_pack(struct repository *r, const struct id *pack, uint64_t offset, size_t length,
			    struct buf *ret, struct err *e);
/* [any] Sets @e to "pack is damaged", and returns -EBADMSG. */
int err_damaged_pack(const struct id *pack, struct err *e);
/* [any] Sets @e to "pack was deleted", and returns -EREMCHG, which tells callers to load the index again. */
int err_deleted_pack(const struct id *pack, struct err *e);
/* Records in the cache that the pack in row @pack is damaged, so that the next backup repairs it. Sets @e, and returns
 * -EBADMSG. */
int record_damaged_pack(struct repository *r, int64_t pack, struct err *e);
/* Sets @e to "the repository lacks blob @id", and returns -EBADMSG. */
int err_missing_blob(const struct id *id, struct err *e);
/* Reads the list of disks of the point @p into @ret. Unless @ret_files is NULL, also reads the tree of the point's
 * small files. */
[[nodiscard]] int read_point(struct repository *r, const struct point *p, struct manifest *ret, struct buf *ret_files,
			     struct err *e);

/* Finds the chunks of a disk in its trees. It caches one tree per level, so ascending access is fast. To initialize a
 * cursor, set `r` and `disk`, and zero the rest. */
struct cursor {
	struct repository *r;
	const struct disk *disk;
	struct id ids[DISK_LEVELS + 1];
	struct buf trees[DISK_LEVELS + 1];
};

/* Sets @ret to the ID of the tree at @level that contains chunk number @chunk. Level 0 is the directory with the data
 * file, and DISK_LEVELS is the disk's root. */
[[nodiscard]] int cursor_tree(struct cursor *c, int level, uint64_t chunk, struct id *ret, struct err *e);
/* Sets @ret to the blob ID of chunk number @chunk. */
[[nodiscard]] int cursor_chunk(struct cursor *c, uint64_t chunk, struct id *ret, struct err *e);
/* Frees the cursor's cached trees. */
void cursor_free(struct cursor *c);

/* [any] Returns a buffer of CHUNK_BYTES_MAX zero bytes. */
const uint8_t *zeroes(void);
/* The blob IDs of a disk's all-zero chunks. The last chunk may be shorter, and then has a different ID. */
struct zero_ids {
	struct id whole, last;
	uint64_t chunks;
};
/* [any] Computes the IDs of the all-zero chunks of the disk @d. */
struct zero_ids zero_ids(const struct disk *d);
/* [any] Returns the ID that chunk number @chunk has if it is all zeroes. */
const struct id *zero_id(const struct zero_ids *z, uint64_t chunk);
/* [any] Returns how many chunks a disk's tree at @level covers. */
uint64_t chunks_per_tree(int level);

/* ---- marks.c ---- */

/* The result of a garbage collector's mark phase: bitmaps of the blobs in use and of the trees that lack a blob,
 * indexed by cache row. Zero-initialize. */
struct marks {
	struct buf used, incomplete;
};

/* Marks @tree and all blobs below it as used. -EBADMSG: a blob is missing, or a tree is unreadable. */
[[nodiscard]] int marks_add(struct repository *r, struct marks *m, const struct id *tree, struct err *e);
/* Returns whether the blob @b is marked as used. */
bool marks_has(const struct marks *m, const struct blob *b);
/* Frees the bitmaps, which leaves @m empty and reusable. */
void marks_free(struct marks *m);
/* Records in the cache that all blobs below @tree exist, which the caller has just found by marking them. */
void marks_remember(struct repository *r, const struct id *tree);
/* Checks that all blobs below @tree exist, and remembers that. Reads nothing if the cache knows it already, so @m does
 * not get all marks; it only saves reading the subtrees that several calls share, and may be NULL. */
[[nodiscard]] int marks_check(struct repository *r, struct marks *m, const struct id *tree, struct err *e);

/* ---- writer.c ---- */

/* Collects blobs into packs, and uploads the packs in the background. After an error, call only writer_close(). */
struct writer;
/* Creates a writer. @point is the number of the backup being written, or 0 for repacking, to which the quota does not
 * apply. */
struct writer *writer_open(struct repository *r, uint64_t point);
/* Stores the @n bytes at @p as a blob, unless the repository already has that blob. Sets @ret to the blob's ID. */
[[nodiscard]] int writer_add(struct writer *w, bool is_tree, const void *p, size_t n, struct id *ret, struct err *e);
/* Sorts and serializes @tree, and stores it like writer_add(). */
[[nodiscard]] int writer_add_tree(struct writer *w, struct buf *tree, struct id *ret, struct err *e);
/* Stores the already encrypted blob @b, without checking for a duplicate. */
[[nodiscard]] int writer_add_sealed(struct writer *w, struct blob b, const uint8_t *sealed, struct err *e);
/* Uploads the remaining packs, waits for all uploads, and frees @w. The caller must write the last index file. */
[[nodiscard]] int writer_close(struct writer *w, struct err *e);

/* ---- deletion.c (B12) ---- */

/* The files to delete, as arrays of struct id. */
struct deletions {
	struct buf snapshots, indexes, packs;
};

/* Deletes the files in @d: rewrites the index without the dropped packs, commits the state with a deletion list, and
 * then deletes the files. With @tidies, also merges small and redundant index files. Frees the arrays of @d. */
[[nodiscard]] int deletions_run(struct repository *r, struct deletions *d, bool tidies, struct err *e);
/* Deletes the unused @packs without uploading anything: each one is committed to the state, and then deleted. */
[[nodiscard]] int deletions_run_in_state(struct repository *r, const struct buf *packs, struct err *e);
/* Finishes the deletion list that an earlier run committed, and loads the index again. */
[[nodiscard]] int deletions_resume(struct repository *r, struct err *e);
/* Copies the intact blobs out of the packs that the cache knows to be damaged, and deletes those packs and any damaged
 * index files. */
[[nodiscard]] int deletions_repair(struct repository *r, struct err *e);
/* Adds the pack @name to @d, and marks it as unusable in the cache. */
void deletions_add_pack(struct repository *r, const struct id *name, struct deletions *d);
/* Frees the arrays of @d. */
void deletions_free(struct deletions *d);
/* Copies blobs from @packs (cache rows, as int64_t) into new packs, and adds the old packs to @d. With @marks, it
 * copies the used blobs, and fails if one of them is damaged. With NULL, it copies all intact blobs. */
[[nodiscard]] int deletions_repack(struct repository *r, const struct buf *packs, const struct marks *marks,
				   struct deletions *d, struct err *e);
/* An SQL condition: the index file `f` lists recent uploads of an unfinished backup, which a prune must keep. Its
 * parameters are the next point's number and deletions_spare_since(). */
#define IS_SPARED "(f.point >= ? AND f.written >= ?)"
/* Returns the time, in seconds since 1970, from which the uploads of unfinished backups are kept. */
int64_t deletions_spare_since(void);
/* Makes this process treat the uploads of unfinished backups as garbage, however recent they are. */
void deletions_spare_nothing(void);

/* ---- inputs.c ---- */

/* The disks, files and descriptors that the supervisor sends, up to and including the message `start`. */
struct inputs {
	struct repository_disk disks[REPOSITORY_DISKS_MAX];
	struct repository_file files[REPOSITORY_FILES_MAX];
	int disk_fds[REPOSITORY_DISKS_MAX], file_fds[REPOSITORY_FILES_MAX], start_fd;
	size_t n_disks, n_files;
	struct repository_point start;
};

/* Sends @ready to the supervisor, and receives the inputs. -EINVAL: they are invalid, repeated or too many. */
[[nodiscard]] int inputs_receive(struct repository_ready ready, struct inputs *ret, struct err *e);

/* ---- inspect.c ---- */

/* Sends the name, sizes and shadow of the disk @d to the supervisor. */
void inspect_send_disk(const struct disk *d);

/* ---- the operations; enum repository_operation has the details ---- */

/* Runs BACKUP: stores the supervisor's disks and files as a new restore point. */
[[nodiscard]] int backup_run(struct repository *r, struct err *e);
/* Runs BROWSE: sends the names of the directories directly below the target's path. */
[[nodiscard]] int browse_run(struct repository *r, struct err *e);
/* Runs a dry run of COLLECT: sends the points that would be pruned, and changes nothing. */
[[nodiscard]] int collect_dry_run(struct repository *r, struct err *e);
/* Runs COLLECT: prunes restore points, and frees their space. */
[[nodiscard]] int collect_run(struct repository *r, struct err *e);
/* Runs DESTROY: deletes all files of the repository. */
[[nodiscard]] int destroy_run(struct repository *r, struct err *e);
/* Runs EXPORT: serves the disks of a restore point over NBD. Returns only on failure. */
[[nodiscard]] int export_run(struct repository *r, struct err *e);
/* Runs FETCH_ABSENT: fills all blocks that the volumes of an instant restore still lack. */
[[nodiscard]] int fetch_absent_run(struct repository *r, struct err *e);
/* Runs FETCH_MAP: writes the map of absent blocks into each volume of an instant restore. */
[[nodiscard]] int fetch_map_run(struct repository *r, struct err *e);
/* Runs FETCH_WANTED: fills the blocks that clients wait for, until the instant restore is complete. */
[[nodiscard]] int fetch_wanted_run(struct repository *r, struct err *e);
/* Runs LIST: sends the restore points that the request's query selects. */
[[nodiscard]] int list_run(struct repository *r, struct err *e);
/* Runs FIND: returns -ENOENT unless the target's path has a repository's key file. */
[[nodiscard]] int find_run(struct repository *r, struct err *e);
/* Runs PROBE: tests that the target works, and measures its space. */
[[nodiscard]] int probe_run(struct repository *r, struct err *e);
/* Runs PROTECT: extends the S3 Object Lock of the repository's files. */
[[nodiscard]] int protect_run(struct repository *r, struct err *e);
/* Runs RESTORE: writes the disks of a restore point to their destinations. */
[[nodiscard]] int restore_run(struct repository *r, struct err *e);
/* Runs SHOW: sends a restore point with its disks and files. */
[[nodiscard]] int show_run(struct repository *r, struct err *e);
/* Runs VERIFY or REPAIR: checks all restore points and a sample of the packs. -EBADMSG: damage was found. */
[[nodiscard]] int verify_run(struct repository *r, struct err *e);
/* Opens and loads the repository, and fails unless every restore point has all its blobs. Reads no disk data. */
int repository_check_points(struct repository *r, struct err *e);
/* Returns the number of restore points that are missing or incomplete, or a negative error. The repository must be
 * loaded. */
[[nodiscard]] int repository_count_incomplete(struct repository *r, struct err *e);

#endif

/* SPDX-License-Identifier: Apache-2.0
 * The built-in backup target, which stores snapshots on the cluster's own nodes (docs/internals/snapshots.md, B14).
 *
 * Each VM has one repository. A "copy" is a directory with all files of that repository, and a "holder" is a node whose
 * copy the store lists. A "former copy" was taken off that list while its node was down or failing, and is kept as a
 * fallback. The "owner" is the task that has claimed the repository, and may change it (B9). A "shadow" is a file that
 * holds a disk's snapshot as a reflink of the volume's data (B18).
 *
 * Functions are [worker] unless they are marked otherwise, and return errors as in features/backup/internal.h. */
#ifndef KEDGE_BACKUP_BUILTIN_BUILTIN_H
#define KEDGE_BACKUP_BUILTIN_BUILTIN_H

#include "features/backup/internal.h"
#include "features/snapshots/state.h"

#define BUILTIN_NAME      "snapshots"
#define BUILTIN_DIRECTORY "volumes/" BUILTIN_NAME /* in the data directory, on the file system of the volumes */

/* The most repositories that one builtin_step() examines for tidying, and again for scrubbing. */
#define BUILTIN_ROWS_PER_STEP 64

#define BUILTIN_PATIENCE (10 * USEC_PER_SEC) /* how long to wait for a node that may be restarting */

/* ---- view.c and copies.c ---- */

/* The state of one node, and its role for one repository. */
struct builtin_node {
	struct store_node row;
	bool is_up;
	bool is_gone;    /* the node is down, and not just briefly, so do not wait for it */
	bool is_failing; /* the node has the alert `disk-failing` */
	uint64_t copy;   /* the ID of the node's copy of the repository; 0: none */
	uint64_t former; /* the ID of the node's former (unlisted, but kept) copy; 0: none */
	usec_t former_since;
	bool is_new;     /* the directory of @copy has yet to be created */
	bool has_disk;   /* the node has a replica of one of the VM's disks */
	bool is_in_sync; /* the node has an in-sync replica of every disk in a snapshot */
};

/* The nodes whose copies one run of kedge-backup uses. */
struct copy_set {
	size_t n;
	struct builtin_node of[REPOSITORY_COPIES_MAX];
};

/* The state of one repository and of all nodes except the witness, as read from the store at one moment. */
struct builtin_view {
	struct store_repository row;
	uint64_t disk_bytes; /* the total size of the VM's disks that a snapshot includes */
	size_t n_nodes, wanted;
	struct builtin_node nodes[NODES_MAX];
};

/* [loop] Fills @ret with the current state of the repository of the VM @uuid, and of the nodes. */
void builtin_load_view(const struct backups *b, const char *uuid, struct builtin_view *ret);
/* [loop] A task_function that fills the struct builtin_view @view for the task's repository. */
int builtin_load_view_cb(struct task *t, void *view);
/* [loop] Fills @ret with the nodes that hold the snapshots of the VM @uuid. Availability is as seen from this node. */
void builtin_holders(const struct backups *b, const char *uuid, struct builtin_holders *ret);
/* [any] Returns true if damage is recorded for the repository, or a holder has a failing disk. */
bool builtin_is_suspect(const struct builtin_view *view);
/* Chooses the nodes that hold the task's repository, brings their copies up to date, and commits the choice. The task
 * must be the owner. Further calls in the same generation do nothing. -ENOENT: no copy was usable, and the repository
 * was dropped because the job accepts the loss. */
[[nodiscard]] int builtin_place(struct task *t);
/* Adds a warning to the task if its repository has fewer copies than wanted. Call this after a new snapshot. */
void builtin_warn_of_copies(struct task *t);
/* [any] Returns true if the task takes a requested or scheduled snapshot on the built-in target. The snapshots that a
 * rollback, a clone or a test takes for its own use do not count. */
bool builtin_is_snapshot(const struct task *t);
/* Moves the repository off full nodes after a snapshot has failed for lack of space. @points is the number of restore
 * points before that snapshot. Returns true if all full holders were replaced, so that the snapshot can be retried. */
bool builtin_leave_full_nodes(struct task *t, uint32_t points);
/* Sets the task's repository and generation in @command, and commits the command. */
[[nodiscard]] int builtin_commit(struct task *t, struct command_snapshot_copies *command);
/* Commits @action, which is SNAPSHOT_RELEASE or SNAPSHOT_DROP. Afterwards the task no longer owns the repository, even
 * if the commit has failed. */
[[nodiscard]] int builtin_end_ownership(struct task *t, enum snapshot_action action);
/* Returns the nodes that hold the repository @key, or NULL for other targets than the built-in one. */
const struct builtin_holders *builtin_find_holders(struct task *t, const struct repository_key *key);

/* ---- former.c ---- */

/* [loop] Records the repository's former copies in the nodes of @view. This is a part of builtin_load_view(). */
void builtin_load_former_copies(struct store *store, struct builtin_view *view);
/* [any] Returns the node with the newest former copy among the nodes that are up, or NULL. */
const struct builtin_node *builtin_find_former(const struct builtin_view *view);
/* Appends to the task's error the advice to adopt the newest former copy. Returns false if no node that is up has a
 * former copy. */
bool builtin_suggest_former(struct task *t, const struct builtin_view *view);
/* Lets the nodes that are up erase their former copies, provided that the current copies are enough, and prove to be
 * intact. The task must be the owner, and must have called builtin_place(). */
[[nodiscard]] int builtin_discard_former(struct task *t);

/* ---- links.c ---- */

/* Connects to the copies of the repository, and starts kedge-backup for @op. With @needs_all, an unreachable copy is an
 * error; otherwise one reachable copy is enough. */
[[nodiscard]] int builtin_start(struct operation *op, bool needs_all);
/* [loop] Tells the running kedge-backup processes how many bytes they must now leave free for this node's volumes. */
void builtin_update_reserve(struct backups *b);
/* [loop] Serves an incoming connection that asks for the protocol kedge-snapshot/1. @first has the @n bytes that the
 * listener has already read. Takes ownership of @fd. */
void builtin_accept(struct backups *b, int fd, const uint8_t *first, size_t n);
/* [loop] Frees b->builtin, with the memory file that builtin_update_reserve() writes. */
void builtin_free(struct backups *b);

/* ---- upkeep.c ---- */

/* [loop] Starts the background tasks that are due: tidying a repository, scrubbing a repository, and erasing obsolete
 * copies. Acts at most once per second. */
void builtin_step(struct backups *b, usec_t now);
/* Calls @run, the body of a job on any target, and returns the job's result. If the job writes to the built-in target,
 * this also tidies or releases the repository before the job ends. */
int builtin_run_job(struct task *t, int (*run)(struct task *t));

/* Takes a scheduled snapshot and applies the policy's retention. This is the `run` function of a task. */
void builtin_take_scheduled(struct task *t);

/* ---- quota.c ---- */

/* Checks the project's snapshot quota before the owner takes a new restore point, on any target. Only tasks for which
 * builtin_is_snapshot() is true are limited. -EINVAL: the quota is reached; the repository's row records the
 * refusal. */
[[nodiscard]] int builtin_check_quota(struct task *t);

/* ---- scrub.c ---- */

/* [loop] Returns the repository that this node should scrub now, or NULL. @rows are the @n built-in repositories,
 * sorted by UUID. */
const struct store_repository *builtin_next_scrub(struct backups *b, const struct store_repository *rows, size_t n);
/* Scrubs the task's repository, and records the result in the store. This is the `run` function of a task. */
void builtin_scrub(struct task *t);

/* ---- erase.c ---- */

/* [loop] Notes whether this node is a member in a stored state from before ownership labels (V70). Call this
 * at startup, before the node catches up with the log. */
void builtin_open(struct backups *b);
/* Erases this node's obsolete copies, and schedules the replacement of its missing copies. This is the `run` function
 * of a task. */
void builtin_sweep(struct task *t);
/* Records this node as the owner of its snapshot directory, if the directory has no copies yet (V70). Call this before
 * creating a copy. Otherwise a first copy that a crash leaves unfinished would be mistaken for another node's data. */
[[nodiscard]] int builtin_claim_empty_directory(struct task *t);

/* ---- shadows.c ---- */

/* Returns true if the task's target and this node's file system allow the next snapshot to consist of reflinks
 * (shadows, B18). */
bool builtin_wants_shadows(struct task *t);
/* Decides whether the task's next snapshot consists of shadows, if they @are_allowed, and returns that. */
bool builtin_choose_shadows(struct task *t, bool are_allowed);
/* Sets @ret to the list of "NODE:DIRECTORY" places in which the volume engines are to create the shadows of a new
 * snapshot. Sets @ret to "" if the snapshot cannot use shadows. */
void builtin_shadow_places(struct task *t, const struct repository_ready *ready, char ret[ENGINE_PLACES_BYTES]);
/* Waits until every shadow of @mark is durable or has failed, and describes each disk in the array @ret. Returns an
 * error if any shadow has failed. */
[[nodiscard]] int builtin_await_shadows(struct task *t, const struct mark_result *mark, struct repository_disk *ret);
/* Has the volume engine fill @volume by reflinks, from the shadow of the disk @name. @op is a restore that has reported
 * `ready`. -ENOTSUP: reflinks cannot be used, and nothing was written. */
[[nodiscard]] int builtin_restore_shadow(struct operation *op, const char *name,
					 const struct command_restore_filled *volume);
/* Returns the nodes on which a new volume could share its blocks with the snapshot @point. The set is empty if the
 * snapshot has no shadows. */
node_set_t builtin_shadow_nodes(struct task *t, const struct opened_point *point);

/* ---- clone.c ---- */

/* Runs a clone job: takes a hidden snapshot, unless an earlier attempt has done so, and restores it as a new VM. */
int builtin_clone(struct task *t);
/* Sets t->spec.point to the ID of the restore point called @name. Succeeds without a change if there is no such
 * point. */
[[nodiscard]] int builtin_find_point(struct task *t, const char *name);

#endif

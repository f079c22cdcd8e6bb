/* SPDX-License-Identifier: Apache-2.0
 * Declarations shared by the files that keep standbys up to date. The conventions are those of
 * features/backup/internal.h.
 *
 * A *member* is a VM or a volume of a recovery plan, and its *row* is its struct site_vm in the store. A *sync pass* is
 * a task that does all the work on one member's data, on the node with its disks. A job only changes roles and requests
 * sync passes. Every change of a row is a compare-and-set on its version. */
#ifndef KEDGE_BACKUP_SITE_INTERNAL_H
#define KEDGE_BACKUP_SITE_INTERNAL_H

#include "features/backup/internal.h"
#include "features/second_site/kinds/recovery_plan.h"
#include "features/second_site/site.h"

#define SITE_PASS_KIND "site-pass" /* task.job.kind of a sync pass; task.job.object names the member */

/* The history of a VM across the sites, as the key `site` of a backup's definition records it. */
struct lineage {
	uint64_t term;
	char origin[DIGEST_BYTES_MAX];
	bool is_released;
	char identity[UUID_BYTES]; /* the member's ID, which is the same at both sites */
};

/* The state of one sync pass for one member. */
struct standby_sync {
	struct task *task;
	struct recovery_plan_spec plan;
	struct site_view view;         /* view.row is the row as last read or committed */
	struct site_vm row;            /* the row to commit next */
	node_id_t primary;             /* the primary of all disks; 0: there is no common one */
	char at[DIGEST_BYTES_MAX];     /* the job's --at, which selects an earlier backup (S8), or "" */
	bool is_patient;               /* -EAGAIN is still retried, so waiting for another standby is possible */
	char leftover[VOLUME_NAME_ID]; /* the volume's ID if a standby VM has detached it (S10), or "" */
	char configured[UUID_BYTES];   /* the member's UUID in the other site's configuration, or "" */

	struct repository_point newest; /* the other site's newest backup, found in task.spec.source */
	char identity[UUID_BYTES];      /* the ID of the member to which that backup belongs */
	struct opened_point point;
	struct lineage lineage;
};

/* The state of the second site in one task. */
struct site_task {
	_Atomic bool is_streaming; /* a standby's task that only waits for deltas and applies them */
	struct {                   /* [loop] a failover's answer to the other site's handover (S17) */
		char handover[NAME_BYTES_MAX], refusal[JOB_TEXT_BYTES_MAX];
	} consent;
};

/* ---- runner.c, test_snapshot.c, job.c ---- */

/* [loop] Creates the state for b->sites. */
struct sites *sites_new(void);
/* [loop] Starts and cancels the tasks of recovery plans. */
void sites_step(struct backups *b);
/* [loop] Appends commands that delete the stored records that no recovery plan needs any more. */
void sites_tidy(struct backups *b, struct buf *ret);
/* [loop] Returns whether a failover test is taking a built-in snapshot of the standby @vm, or may have to roll the
 * standby back to such a snapshot. */
bool sites_need_snapshot(struct store *store, const char *vm);
/* [loop] Frees b->sites. */
void sites_free(struct backups *b);
/* Runs the job of a recovery plan, such as a handover, a failover or a test. */
int site_job_run(struct task *t);
/* [loop] Returns the plan called @name as the last step of the runner has loaded it, or NULL. */
const struct recovery_plan_spec *site_current_plan(const struct backups *b, const char *name);

/* ---- standby_sync.c ---- */

/* Runs one sync pass for the member t->job.object, and records the outcome in its row. A job fails with the error that
 * it finds there, so transient errors are retried first if a job is waiting. */
void standby_sync_run(struct task *t);
/* [any] Returns true if the next sync pass for @row takes a backup. The task of such a pass must have `is_writer`
 * set. */
bool standby_sync_takes_point(const struct site_vm *row, bool exists);
/* Commits p->row in one log entry, after the commands in @before, which may be NULL. The caller sets the fields of @put
 * other than the row and the expected version. A failure resets p->row to the stored row. */
[[nodiscard]] int standby_sync_commit(struct standby_sync *p, struct command_site_put *put, const struct buf *before);
/* Gives p->row a new version, and copies the row and the expected version into @put. For callers that send @put
 * themselves. */
void standby_sync_prepare(struct standby_sync *p, struct command_site_put *put);
/* Records that the command from standby_sync_prepare() was committed, so that p->row is now the stored row. */
void standby_sync_committed(struct standby_sync *p);
/* [any] Returns a random number that is not 0 and fits into SQLite's signed integers. */
uint64_t site_random(void);

/* Opens the backup task->spec.point as p->point, and reads p->lineage from its definition. */
[[nodiscard]] int standby_sync_open_point(struct standby_sync *p);

/* ---- test_snapshot.c ---- */

/* Copies the standby's disks to the built-in storage before a test (S7). Sets p->row.origin to the ID of the backup
 * that the disks hold. */
[[nodiscard]] int test_snapshot_take(struct standby_sync *p);
/* If @rc is the error of a failed update after a test, restores the disks from the snapshot taken before the test.
 * Returns @rc, or the error of that restore. */
[[nodiscard]] int test_snapshot_fall_back(struct standby_sync *p, int rc);

/* ---- update.c ---- */

/* Brings the standby's definition and disks to the state of the backup p->point (S3). If the standby is missing, it is
 * only created, and a later sync pass fills its disks. The disks are locked only once the target has proved to work. */
[[nodiscard]] int update_standby(struct standby_sync *p);

/* ---- define.c ---- */

/* Applies the VM definition of the backup p->point, adapted to this site, and commits p->row with @put in the same log
 * entry. With @is_test, the NICs are connected to the test networks (S7). */
[[nodiscard]] int define_standby(struct standby_sync *p, struct command_site_put *put, bool is_test);

#endif

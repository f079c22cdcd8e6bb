/* SPDX-License-Identifier: Apache-2.0
 * What the files of backup/site/ share. The conventions are those of features/backup/internal.h.
 *
 * For each VM, a *pass* on the node with its disks does all the work on data. A job only changes roles, and asks for
 * passes. Every change of a row is a compare-and-set on its version. */
#ifndef KEDGE_BACKUP_SITE_INTERNAL_H
#define KEDGE_BACKUP_SITE_INTERNAL_H

#include "features/backup/internal.h"
#include "features/second_site/kinds/recovery_plan.h"

#define SITE_PASS_KIND "site-pass" /* in task.job, whose object is the VM */

/* The key `site` of a point's definition. */
struct lineage {
	uint64_t term;
	char origin[DIGEST_BYTES_MAX];
	bool is_released;
	char identity[UUID_BYTES]; /* of the member, which is the same at both sites */
};

struct pass {
	struct task *task;
	struct recovery_plan_spec plan;
	struct site_view view;         /* its row is what the store has */
	struct site_vm row;            /* the next version */
	node_id_t primary;             /* of all disks; 0: they have none in common */
	char at[DIGEST_BYTES_MAX];     /* site_pinned_at(); @newest is then the point that it selects */
	bool is_patient;               /* it would be repeated after -EAGAIN, and can wait for another member */
	char leftover[VOLUME_NAME_ID]; /* the member's ID, if it is a volume that a standby has detached */
	char configured[UUID_BYTES];   /* the VM that the other site's configuration has as this member, or "" */

	struct repository_point newest; /* of the other site; task.spec.source is its repository */
	char identity[UUID_BYTES];      /* of the member in that repository */
	struct opened_point point;
	struct lineage lineage;
};

/* ---- pass.c ---- */

void site_pass_run(struct task *t);
/* [any] Then its task is a writer. */
bool pass_takes_point(const struct site_vm *row, bool exists);
/* Commit p->row, after the commands in @before, which may be NULL. @put has the other members of the command. */
int pass_commit(struct pass *p, struct command_site_put *put, const struct buf *before) KEDGE_MUST_CHECK;
/* Complete @put, for a caller that sends it. pass_committed() follows its success. */
void pass_prepare(struct pass *p, struct command_site_put *put);
void pass_committed(struct pass *p);
/* [any] A random number that SQLite stores as it is, and that is not 0. */
uint64_t site_random(void);

/* Open the task's point as p->point, and read its lineage. */
int pass_open_point(struct pass *p) KEDGE_MUST_CHECK;

/* ---- test_snapshot.c: the `origin` of a standby's row is the point that its snapshot holds ---- */

int test_snapshot_take(struct pass *p) KEDGE_MUST_CHECK;
/* If an update has failed with @rc, discard a test's writes from the snapshot. The failure is still returned. */
int test_snapshot_fall_back(struct pass *p, int rc) KEDGE_MUST_CHECK;

/* ---- update.c ---- */

/* Bring the standby to p->point. */
int update_standby(struct pass *p) KEDGE_MUST_CHECK;

/* ---- define.c ---- */

/* Apply the definition of p->point together with pass_commit(). */
int define_standby(struct pass *p, struct command_site_put *put, bool is_test) KEDGE_MUST_CHECK;

#endif

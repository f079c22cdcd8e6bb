/* SPDX-License-Identifier: Apache-2.0
 * What the drill of a VM and that of a stack share. The conventions are those of features/backup/internal.h. */
#ifndef KEDGE_BACKUP_DRILL_H
#define KEDGE_BACKUP_DRILL_H

#include "features/backup/liveness.h"

/* Of the copies and the network of a stack's drill. Its value is JOB.ATTEMPT. */
#define DRILL_JOB_LABEL "kedge-drill-job"

/* One copy. Zero-initialize, set life.vm, and free @text in the end. */
struct drill {
	struct liveness life;
	bool has_shown; /* the console has had the wanted text */
	uint64_t read;  /* of the console */
	struct buf text;
};

/* ---- drill.c ---- */

int drill_start_guest(struct task *t, const struct drill *d) KEDGE_MUST_CHECK;
/* 1: the copy works; 0: not yet. */
int drill_probe(struct task *t, struct drill *d) KEDGE_MUST_CHECK;
/* [any] Say why it does not, and return -EINVAL. */
int drill_fail(struct task *t, const struct drill *d);
/* Add the passed drill of a repository to the task's effect. */
void drill_pass(struct task *t, const struct repository_key *key, const char *point, usec_t restore_time,
		usec_t boot_time);

/* ---- drill_stack.c ---- */

/* 1: the task's VM is in no stack, and nothing was done. */
int drill_stack(struct task *t) KEDGE_MUST_CHECK;
/* [loop] Append the next commands that remove what the drills of stacks have left. */
void drills_tidy(struct backups *b, struct buf *ret);

#endif

/* SPDX-License-Identifier: Apache-2.0
 * What the drill of one VM and the drill of a stack share. A drill tests a backup: it restores and boots a temporary
 * copy. The conventions of features/backup/internal.h apply. */
#ifndef KEDGE_BACKUP_DRILL_H
#define KEDGE_BACKUP_DRILL_H

#include "features/backup/liveness.h"
#include "store/vms/drill.h"

/* The state of one VM that a drill boots. Zero-initialize it, set life.vm, and free @text afterwards. */
struct drill {
	struct liveness life;
	bool has_shown; /* the expected text has appeared on the console */
	uint64_t read;  /* the position up to which the console has been read */
	struct buf text;
};

/* ---- drill.c ---- */

/* Starts the restored VM. The pending commands in t->effect commit in the same log entry. */
[[nodiscard]] int drill_start_guest(struct task *t, const struct drill *d);
/* Checks the restored VM once. Returns 1 if it works, 0 if it does not work yet, or a negative error. */
[[nodiscard]] int drill_probe(struct task *t, struct drill *d);
/* [any] Sets t->error to the reason why the restored VM does not work, and returns -EINVAL. */
int drill_fail(struct task *t, const struct drill *d);
/* Adds to t->effect the command that records a passed drill of @point in the repository @key. Warns if the drill of the
 * task's own VM has missed its time goal. */
void drill_pass(struct task *t, const struct repository_key *key, const char *point, usec_t restore_time,
		usec_t boot_time);

/* ---- drill_stack.c ---- */

/* Drills the whole stack of the task's VM. Returns 1, without doing anything, if the VM is to be drilled alone. */
[[nodiscard]] int drill_stack(struct task *t);
/* [loop] Appends the next commands that remove the VMs and networks that finished stack drills have left behind. */
void drills_tidy(struct backups *b, struct buf *ret);

#endif

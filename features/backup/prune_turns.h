/* SPDX-License-Identifier: Apache-2.0
 * Lets a long prune take turns with the other writers of its repository. */
#ifndef KEDGE_BACKUP_PRUNE_TURNS_H
#define KEDGE_BACKUP_PRUNE_TURNS_H

#include "features/backup/internal.h"

/* Passes the repository of the finished backup @t on to a prune that waits for it. If there is none and a prune
 * @is_due, starts one in a task of its own. The caller must not write afterwards. */
void prune_after_backup(struct task *t, bool is_due);
/* [any] Returns whether another task waits for the repository of @t. Built-in snapshots wait for the whole prune. */
bool prune_must_give_way(const struct task *t);
/* Lets other tasks write to the repository, and waits until they have finished. -EREMOTE: another node owns it now. */
[[nodiscard]] int prune_give_way(struct task *t);

#endif

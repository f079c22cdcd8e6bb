/* SPDX-License-Identifier: Apache-2.0
 * Decides whether a task freezes its guest for a point, and reports a freeze that has failed. Functions run in the
 * task's thread unless they are marked otherwise. */
#ifndef KEDGE_BACKUP_FREEZING_H
#define KEDGE_BACKUP_FREEZING_H

#include "features/backup/internal.h"

/* [loop] Returns how the task's point treats the guest of its VM, or the guest that its volume is attached to. */
enum mark_freeze freezing_choose(const struct task *t);
/* Replaces the task's warning by the reason for which the freeze of @mark has failed, or clears it. */
void freezing_warn(struct task *t, const struct mark_request *request, const struct mark_result *mark);
/* [any] Restores that warning, for a @point that an earlier attempt of the job has taken. */
void freezing_recall_warning(struct task *t, const struct repository_point *point);
/* Returns whether the point that the task has just taken calls for an alert: a required freeze has failed, or an
 * optional one for the second time in a row. One failure is normal for a guest that is rebooting. */
bool freezing_is_at_risk(struct task *t);

#endif

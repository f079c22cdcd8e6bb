/* SPDX-License-Identifier: Apache-2.0
 * Pauses of backup policies (FEATURE_DISK_RESTORE). A pause is two times in the policy's status, so it ends without a
 * log entry, and applying the policy leaves it alone. Functions are [any] unless they are marked otherwise. */
#ifndef KEDGE_BACKUP_PAUSE_H
#define KEDGE_BACKUP_PAUSE_H

#include "features/backup/plan.h"

/* [loop] Reads the last pause of @policy. */
void backup_pause_load(struct store *store, const char *policy, struct backup_pause *ret);
/* Appends the status that stores @pause. */
void backup_pause_pack(const struct backup_pause *pause, struct buf *ret);

/* Returns the end of @pause if it lasts at @wall, and otherwise 0. One that begins later comes from a wrong clock, and
 * does not count. */
usec_t backup_pause_end(const struct backup_pause *pause, usec_t wall);
/* Returns how much of the time from @since to @wall lies within @pause. */
usec_t backup_pause_overlap(const struct backup_pause *pause, usec_t since, usec_t wall);
/* [loop] Returns when the first policy of @duty resumes, or 0 unless all of them are paused. */
usec_t backup_paused_until(const struct backup_plan *plan, const struct backup_duty *duty, usec_t wall);

#endif

/* SPDX-License-Identifier: Apache-2.0
 * Continuous replication for recovery plans with an RPO (docs/internals/sites.md, D1 to D7). A *delta* has the sectors
 * written between two marks of a member's disks, and consecutive deltas form a *chain*. A *sender* task on the primary
 * of each active member uploads them. At the other site, the standby's sync passes apply them.
 *
 * The *place* of a restore point is the chain and the number of the last delta before it. The conventions are those of
 * features/backup/internal.h. */
#ifndef KEDGE_BACKUP_SITE_DELTAS_H
#define KEDGE_BACKUP_SITE_DELTAS_H

#include "features/second_site/internal.h"

/* Stored instead of a delta number if no delta of the chain may be applied after the restore point. */
#define DELTAS_ENDED        UINT32_MAX
#define DELTAS_PER_RPO      5
#define DELTAS_PATIENCE_SEC 10

struct standby_sync;

/* ---- channel.c ---- */

/* [loop] Starts and cancels the tasks that write and read heartbeats. @plans must outlive these tasks. */
void channels_step(struct backups *b, const struct site_plans *plans);

/* ---- runner.c ---- */

/* [loop] Returns true if @t must leave bandwidth for deltas: @t is a sync pass for which no job waits, and some plan
 * has an RPO. */
bool sites_must_share_link(const struct task *t);

/* ---- sender.c ---- */

/* Commits the replication status (`sending`) in the row of the task's member. A @chain or @current of 0, or an @error
 * of NULL, leaves that field unchanged. */
[[nodiscard]] int deltas_record(struct task *t, uint64_t chain, usec_t current, const char *error);

/* ---- senders.c ---- */

/* [loop] Starts a sender for each active member whose primary is this node, and cancels outdated senders. */
void senders_step(struct backups *b, const struct site_plans *plans);
/* [loop] Tells each sender when a new heartbeat of the other site has arrived. The sender needs that time to bound the
 * lag (D5). */
void senders_listen(struct backups *b);
/* [loop] Returns true if the sender for the repository @key needs a new backup, and the back-off has expired. */
bool senders_want_point(const struct backups *b, const struct repository_key *key);
/* [loop] Returns the number of the oldest delta chain that may still be in use; a prune deletes the earlier chains.
 * Returns 0 if the repository never had deltas. Call it on the member's primary, where the sender runs. */
uint64_t senders_first_chain(const struct backups *b, const struct backup_source *source);
/* [loop] Stores in @ret the position in the delta chain of the backup that @t is taking (D3). Call it as soon as the
 * backup's mark is reported: marks are reported in the order in which they were taken. ret->chain is 0 if the VM or
 * volume never had a chain. */
void senders_place_point(const struct task *t, struct repository_delta *ret);
/* [loop] Sets place->number to DELTAS_ENDED unless the running chain leaves out the same disks as the backup. @skipped
 * has a bit for each disk that the backup leaves out. */
void senders_compare_skipped(const struct task *t, uint32_t skipped, struct repository_delta *place);
/* In a handover, waits briefly until the first delta after @place is uploaded. With that delta, the standby need not
 * compare its disks with the final backup. */
void senders_await(struct task *t, const struct repository_delta *place);

/* ---- follow.c: the source of p->task must be the other site's repository ---- */

/* Applies the deltas that are already on the target. With @stops_at_point, it stops once the disks are newer than the
 * backup p->newest. Returns -ECANCELED if the row, its request or the primary has changed meanwhile. */
[[nodiscard]] int follow_catch_up(struct standby_sync *p, bool stops_at_point);
/* Applies deltas as they arrive. Returns when a delta is overdue or announces a new backup, which may have a new
 * definition. After a failed update, it also returns after the plan's interval, so that the update is retried. Errors
 * are left for the next sync pass to report. */
void follow_stream(struct standby_sync *p);
/* Reads the position in the delta chain that the open backup p->point records (D3). */
void follow_read_place(const struct standby_sync *p, struct repository_delta *ret);

/* ---- update.c ---- */

/* Calls update_standby(), unless deltas have already brought the disks beyond the backup p->point. In that case, only
 * the backup's definition is applied (D3). */
[[nodiscard]] int update_unless_passed(struct standby_sync *p);
/* Writes the deltas that @op has fetched to the standby's disks, and commits the new position (D4). These are the
 * deltas after the number @after, up to and including @delta. An error of the last update from a backup stays in the
 * row, because deltas do not correct it. */
[[nodiscard]] int update_by_deltas(struct standby_sync *p, struct operation *op, uint64_t after,
				   const struct repository_delta *delta);

#endif

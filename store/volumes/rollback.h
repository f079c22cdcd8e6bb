/* SPDX-License-Identifier: Apache-2.0
 * What a volume's row proves about replica files that may be newer than the row (V57). [any] */
#ifndef KEDGE_STORE_ROLLBACK_H
#define KEDGE_STORE_ROLLBACK_H

#include "store/store.h"

/* Its files have obeyed an epoch that the row has not reached. */
bool store_replica_is_ahead(const struct store_volume *v, const struct store_replica *r);

/* A member is ahead of the row and of its primary, and no cold start has decided about it yet (V58). */
bool store_volume_awaits_cold(const struct store_volume *v);

/* The epoch after the last one in which the row had @r in sync; 0: unknown. An *active* from there on belongs to a
 * history that the store has forgotten (V22). */
uint32_t store_replica_unproven_epoch(const struct store_replica *r);

/* Does @report show for the first time that @r has taken part in such a history, and may have its last writes? */
bool store_report_reveals_rollback(const struct store_volume *v, const struct store_replica *r,
				   const struct command_volume_report *report);

/* V58: the node of @r has found the files of @report newer than its data directory. If the row has passed their epochs
 * meanwhile, change @report so that the replica is kept, or causes a cold start. */
void store_report_forgotten_files(const struct store_volume *v, const struct store_replica *r,
				  struct command_volume_report *report);

/* A REPORT of @r in @incarnation that the leader logs itself. It also applies to a kept replica. */
struct command_volume_report store_report_for(const struct store_volume *v, const struct store_replica *r,
					      uint64_t incarnation);

/* Like STORE_KEPT, an incarnation that no engine has. A cold start has passed over the replica, and its next REPORT
 * decides whether it is kept (V36). */
#define STORE_LATE 4

/* store/volumes/apply_kept.c: keeps the late replica @m if @c shows that it may be newer. Returns whether it did. */
bool store_keep_late_replica(struct store *s, const struct store_volume *v, struct store_replica *m,
			     const struct command_volume_report *c);

#endif

/* SPDX-License-Identifier: Apache-2.0
 * V57: the cold start of a volume whose row is older than its replicas. [loop] */
#ifndef KEDGE_AGENT_NODE_NODE_VOLUME_ROLLBACK_H
#define KEDGE_AGENT_NODE_NODE_VOLUME_ROLLBACK_H

#include "agent/node/node_internal.h"

/* Mark the replicas of @d as broken that are older than another one which can lead, or have yet to tell their age. */
void node_prefer_newest(const struct node *n, const struct store_volume *v, struct scheduler_disk *d);

/* Is @c a cold start that needs the next function? */
bool node_is_rollback_start(const struct store_volume *v, const struct command_volume_takeover *c);

/* Append @cold, with the REPORTs that leave only its primary in sync and keep replicas. Returns the number of bodies.
 */
uint32_t node_add_rollback_start(const struct store_volume *v, struct command_volume_takeover cold, struct buf *bodies);

/* The primary has yet to raise the epoch above its files'. A new member could prevent that. */
bool node_is_catching_up(const struct store_volume *v);

/* Decides whether a COLD on @to may let late replicas resync (V36). */
bool node_resyncs_late(const struct node *n, node_id_t to);

/* Checks whether @r is kept, or may be once it reports. */
bool node_replica_may_be_newer(const struct store_replica *r);

#endif

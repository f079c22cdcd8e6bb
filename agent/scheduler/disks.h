/* SPDX-License-Identifier: Apache-2.0
 * Decisions about primaries that cannot stay where they are. Everything is [any]. */
#ifndef KEDGE_SCHEDULER_DISKS_H
#define KEDGE_SCHEDULER_DISKS_H

#include "agent/scheduler/scheduler.h"

/* The best node for one more replica of @d; 0: none. */
node_id_t scheduler_substitute(const struct scheduler_view *view, const struct scheduler_disk *d);

/* Are other nodes than @node named for all replicas of @d? False while @d has damage, which keeps its replicas (V42).
 */
bool scheduler_is_displaced(const struct scheduler_disk *d, node_id_t node);

#endif

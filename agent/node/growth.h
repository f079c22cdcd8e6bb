/* SPDX-License-Identifier: Apache-2.0
 * The check that precedes all automatic growth. [loop], on the leader. */
#ifndef KEDGE_NODE_GROWTH_H
#define KEDGE_NODE_GROWTH_H

#include "agent/node/placement.h"

/* reserve_judge() for the cluster with @proposals, unless the placement policy ignores the reserve.
 * PROTO_E_CONFLICT: the text has the cause and the remedy, and the caller adds the object.
 * It blocks the event loop like a forecast, so do not call it while node_failover_is_near(). */
[[nodiscard]] int node_admit_growth(struct node *n, const struct vm_proposal *proposals, size_t count, struct err *e);

#endif

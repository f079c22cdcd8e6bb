/* SPDX-License-Identifier: Apache-2.0
 * Predicts what other node profiles would mean for failover. Everything is [loop], on the leader. */
#ifndef KEDGE_NODE_PROFILES_H
#define KEDGE_NODE_PROFILES_H

#include "agent/node/placement.h"

/* A copy of @n with @profiles in place of the stored ones of the same names, or NULL if no zone or label would change.
 * Use it only for the functions of node_rules.c, and free it before the next node_step(). */
struct node *node_suppose_profiles(const struct node *n, const struct node_profile_spec *profiles, size_t count);
void node_supposed_free(struct node *supposed);

/* See struct admission. The rules of @proposals must be resolved with @supposed. */
node_id_t node_supposed_stranding(struct node *n, const struct node *supposed, const struct vm_proposal *proposals,
				  size_t count);

#endif

/* SPDX-License-Identifier: Apache-2.0
 * Confirmed removals of running nodes (FEATURE_SERVER_RULES; docs/internals/members.md, M25). */
#ifndef KEDGE_STORE_REMOVAL_H
#define KEDGE_STORE_REMOVAL_H

#include "store/store.h"

enum { COMMAND_NODE_REMOVAL = 145 };

/* Follows COMMAND_NODE_LEAVE: the leader also drains and removes the node. Cancelling that command ends this too. */
struct command_node_removal {
	char name[NAME_BYTES_MAX];
};

extern const struct message_type command_node_removal_type;

/* [loop] The nodes whose removal is confirmed: 1 << (node - 1) each. */
uint64_t store_removals(struct store *s);

/* For store_apply() only. */
void store_apply_node_removal(struct store *s, const struct command_node_removal *c, struct store_result *r);

#endif

/* SPDX-License-Identifier: Apache-2.0
 * What the node's other files need for the handover of votes. Everything is [loop]. */
#ifndef KEDGE_NODE_VOTES_VOTES_INTERNAL_H
#define KEDGE_NODE_VOTES_VOTES_INTERNAL_H

#include "agent/node/node_internal.h"
#include "agent/node/votes/handover.h"

/* ---- agent/node/node_drain.c ---- */

/* As leader: begin to pass the leadership to @server. False: that is not possible now. */
bool node_pass_leadership(struct node *n, const struct consensus_view *raft, uint64_t server);

/* ---- survey.c ---- */

/* Describes the cluster as its leader sees it. False: it is not one or two nodes with a witness, or its level is too
 * low. */
bool votes_survey(struct node *n, const struct consensus_view *raft, struct handover_site *ret);

/* ---- notice.c ---- */

/* On every member, in every turn. */
void votes_send_notice(struct node *n, const struct consensus_view *raft);
/* False: @info is an ordinary report. */
bool votes_receive_notice(struct node *n, node_id_t from, const struct peer_node_info *info);

#endif

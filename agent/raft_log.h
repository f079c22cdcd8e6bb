/* SPDX-License-Identifier: Apache-2.0
 * Applies the result of the log's integrity check to this node (docs/internals/members.md, M15 and M16). Everything is
 * [loop]. */
#ifndef KEDGE_AGENT_RAFT_LOG_H
#define KEDGE_AGENT_RAFT_LOG_H

#include "agent/agent.h"

#define RAFT_LOG_WATERMARK "log-watermark"

/* Check the log before it is opened, and quarantine @self if it is damaged. */
[[nodiscard]] int raft_log_check(struct agent *agent, const struct consensus_config *config, struct self *self,
				 struct integrity *ret, struct err *e);

/* Remove the log and the state: a new server starts empty. */
void raft_log_remove(const struct agent *agent);

/* The watermark of a directory that was copied while in use says nothing about the log that was copied with it. */
void raft_log_remove_watermark(const struct agent *agent);

/* Why this node, or @node, is quarantined. NULL: not because of a damaged log. */
const char *raft_log_problem(const struct self *self);
const char *raft_log_peer_problem(const struct self *self, node_id_t node);

#endif

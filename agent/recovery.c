/* SPDX-License-Identifier: Apache-2.0
 * Records the members outside the state (M18), and completes a recovery from a lost majority (M22). */
#include "agent/agent.h"

#include <string.h>

static void logged_cb(void *ctx, int status, const struct store_result *result)
{
	struct agent *agent = ctx;

	agent->recovery_logged = false;
	if (status == 0 && result->code != 0)
		log_error("cannot recover the cluster: %s", result->text);
}

static void propose(struct agent *agent, const struct self *self)
{
	struct command_head head = {.wall = clock_cluster(), .bodies = 1};
	const struct command_recover body = {.survivors = self->recovery.survivors,
					     .server = self->server,
					     .rolled_back = self->recovery.rolled_back};
	struct buf entry = {0};

	if (agent->recovery_logged || !node_leads(agent->node))
		return;
	memcpy(head.actor, self->recovery.requester, sizeof head.actor);
	command_begin(&head, &entry);
	message_encode(&command_recover_type, &body, &entry);
	agent->recovery_logged = consensus_propose(agent->consensus, entry.data, entry.len, logged_cb, agent) == 0;
	buf_free(&entry);
}

static bool is_logged(const struct self *self, const struct store_node *rows, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (rows[i].node == self->node)
			return rows[i].server == self->server;
	return false;
}

void recovery_step(struct agent *agent, const struct store_node *rows, size_t n, uint32_t number_max)
{
	struct self *self = self_of(agent);
	uint32_t numbers[NODES_MAX + 1] = {0};

	if (self_is_out(agent) || store_awaits_level(agent->store))
		return;
	if (self->recovery.is_founder && !is_logged(self, rows, n)) {
		propose(agent, self);
		return;
	}
	if (!node_knows(agent->node))
		return;
	for (size_t i = 0; i < n; i++)
		numbers[rows[i].node] = rows[i].number;
	self_set_roster(self, numbers, number_max);
	if (self->recovery.survivors) {
		log_info("the recovery is complete on this node");
		self_end_recovery(self);
	}
}

const char *recovery_problem(const struct self *self)
{
	if (!self->recovery.survivors || self_blocks_founding(self))
		return NULL;
	return "recovering from a lost majority: waiting for the other survivors; if this lasts, run `kedge recover` "
	       "again";
}

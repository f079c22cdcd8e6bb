/* SPDX-License-Identifier: Apache-2.0
 * After an upgrade the cluster goes on in the ways of the release before, so that one can go back. When all nodes have
 * known the newer level for a while, the leader lets the cluster rise to it (docs/internals/wire.md, "Levels"). */
#include "agent/agent.h"
#include "agent/power/power.h"

static unsigned level_of(const struct agent *agent, node_id_t node)
{
	return node == agent->config.id ? CLUSTER_LEVEL : net_peer_level(agent->net, node);
}

static bool knows_next(const struct agent *agent, node_id_t node)
{
	bool is_here = node == agent->config.id || net_peer_is_up(agent->net, node);

	return is_here && level_of(agent, node) > store_level(agent->store);
}

/* Its VMs could run nowhere else, and it would return unable to run them (P6). */
static bool has_last_replica(const struct agent *agent, node_id_t node)
{
	size_t n;
	const struct store_volume *rows = node_volumes(agent->node, &n);

	for (size_t i = 0; i < n; i++) {
		const struct store_replica *own = store_volume_on(&rows[i], node);
		size_t in_sync = 0;

		for (size_t k = 0; k < rows[i].n_members; k++)
			in_sync += rows[i].members[k].in_sync;
		if (own && own->in_sync && in_sync == 1 && !rows[i].deleting)
			return true;
	}
	return false;
}

/* Who is silent for longer than the way back stays open is not waited for: it is upgraded before it takes part again.
 */
static bool may_rise(struct agent *agent)
{
	struct store_node nodes[NODES_MAX];
	size_t n = store_nodes(agent->store, nodes, NODES_MAX), voters = 0, know = 0;
	struct node_peer_status status;
	struct consensus_view raft;

	consensus_view(agent->consensus, &raft);
	for (size_t i = 0; i < raft.n_members; i++) {
		bool votes = raft.members[i].role == CONSENSUS_VOTER;

		voters += votes;
		know += votes && knows_next(agent, raft.members[i].node);
	}
	for (size_t i = 0; i < n; i++) {
		node_peer_status(agent->node, nodes[i].node, &status);
		if (!knows_next(agent, nodes[i].node) &&
		    (status.silent < agent->config.way_back || has_last_replica(agent, nodes[i].node)))
			return false;
	}
	return !raft.changing && know > voters / 2;
}

static void raised_cb(void *ctx, int status, const struct store_result *result)
{
	struct agent *agent = ctx;

	agent->level_logged = false;
	if (status == 0 && result->code == 0 && agent->founding == FOUNDING_OVER)
		log_info("cluster feature level raised to %u", store_level(agent->store));
}

void level_raise(struct agent *agent)
{
	const struct command_level level = {store_level(agent->store) + 1};
	struct command_head head = {.level = level.level, .wall = clock_cluster(), .actor = "leader", .bodies = 1};
	struct buf entry = {0};

	if (agent->level_logged)
		return;
	if (agent->founding != FOUNDING_OVER)
		text_fit(head.actor, sizeof head.actor, STORE_ACTOR_INIT);
	command_begin(&head, &entry);
	message_encode(&command_level_type, &level, &entry);
	agent->level_logged = consensus_propose(agent->consensus, entry.data, entry.len, raised_cb, agent) == 0;
	buf_free(&entry);
}

void level_step(struct agent *agent)
{
	usec_t now = clock_boottime();

	/* No rollback window: every peer with a link supports the lowest level. */
	if (store_awaits_level(agent->store) && agent->founding == FOUNDING_OVER && node_leads(agent->node)) {
		level_raise(agent);
		return;
	}
	if (store_level(agent->store) == CLUSTER_LEVEL || agent->founding != FOUNDING_OVER ||
	    !node_leads(agent->node) || !may_rise(agent) || (agent->api.power && power_holds_level(agent->api.power))) {
		agent->level_ready = 0;
		return;
	}
	if (agent->level_ready == 0)
		agent->level_ready = now;
	if (now >= agent->level_ready + agent->config.way_back)
		level_raise(agent);
}

usec_t level_rises_at(const struct agent *agent)
{
	usec_t now = clock_boottime(), at = agent->level_ready + agent->config.way_back;

	return agent->level_ready ? clock_cluster() + (at > now ? at - now : 0) : 0;
}

void level_await_step(struct agent *agent)
{
	guests_step(agent->guests, agent->volumes);
	self_turn(agent);
	controllers_step(&agent->api);
	bridge_serve(agent->core.bridge);
	if (ctl_step(agent->ctl))
		CHECK(uv_async_send(&agent->wake) == 0);
	founding_step(agent);
	level_step(agent);
	port_step(agent);
	vitals_step(agent);
	service_step(agent);
}

/* SPDX-License-Identifier: Apache-2.0
 * Follows the cluster's timing profile (L40-L43): a node by its store, and a witness by the grants that it receives. */
#include "agent/node/node_internal.h"

#include <string.h>

static usec_t now_of(const struct node *n)
{
	return n->env.now(n->env.ctx);
}

static void use_state(struct node *n, enum timing_state state)
{
	const struct timing *profile = state == TIMING_WAN ? &timing_wan : n->timing.lan;

	if (profile->election_ms != n->timing.now.election_ms && !n->mirror.reads)
		consensus_set_timing(n->config.consensus, profile);
	n->timing.now = *profile;
	if (state == TIMING_LEAVING_WAN && !PLANTED(onestep)) /* L42 */
		n->timing.now.takeover = timing_wan.takeover;
}

void node_timing_init(struct node *n)
{
	n->timing.lan = n->config.timing;
	n->timing.now = *n->config.timing;
	n->config.timing = &n->timing.now;
}

const struct timing *node_timing(const struct node *n)
{
	return &n->timing.now;
}

/* L41: leases and the wait change together, before anything is granted or decided by the new state. */
void node_timing_refresh(struct node *n)
{
	struct command_timing applied = store_timing(n->config.store);

	if (applied.version == n->timing.applied.version)
		return;
	n->timing.applied = applied;
	n->timing.term = 0;
	use_state(n, (enum timing_state)applied.state);
}

static void settled_cb(void *ctx, int status, const struct store_result *result)
{
	(void)ctx; /* if it failed, the leadership is lost, and the next leader starts again */
	(void)status;
	(void)result;
}

/* L43: every long lease was requested before this leader saw the state in this term. */
void node_timing_settle(struct node *n, const struct consensus_view *raft)
{
	const struct command_timing body = {TIMING_LAN, n->timing.applied.version};
	struct command_head head = {.actor = "leader", .bodies = 1};
	struct buf entry = {0};

	if (n->timing.applied.state != TIMING_LEAVING_WAN)
		return;
	if (n->timing.term != raft->term) {
		n->timing.term = raft->term;
		n->timing.settle_at = now_of(n) + (PLANTED(nosettle) ? 0 : timing_wan.takeover);
	}
	if (now_of(n) < n->timing.settle_at)
		return;
	head.wall = n->env.wall(n->env.ctx);
	command_begin(&head, &entry);
	message_encode(&command_timing_type, &body, &entry);
	if (consensus_propose(n->config.consensus, entry.data, entry.len, settled_cb, n) == 0)
		n->timing.settle_at = USEC_INFINITY;
	buf_free(&entry);
}

/* ---- witnesses ---- */

void node_witness_granted(struct node *n, const struct peer_lease_grant *grant)
{
	if (lease_node_grant(&n->lease, grant, now_of(n), &n->timing.granted_until))
		use_state(n, grant->lease > n->timing.lan->lease ? TIMING_WAN : TIMING_LAN);
}

/* L58. A request without a grant is repeated as usual. */
bool node_witness_rests(const struct node *n)
{
	return consensus_is_quiet(n->config.consensus) &&
	       now_of(n) + timing_wan.lease < n->timing.granted_until + QUIET_RENEW;
}

/* The lease protects nothing here: it shows the leader that the witness is up. Without one, the link may be too slow
 * for the profile lan. */
void node_witness_step(struct node *n, const struct consensus_view *raft)
{
	struct peer_lease_req req;

	if (now_of(n) >= n->timing.granted_until)
		use_state(n, TIMING_WAN);
	if (!lease_node_due(&n->lease, raft->leader, now_of(n)))
		return;
	lease_node_ask(&n->lease, raft->leader, now_of(n), &req);
	node_send(n, raft->leader, &peer_lease_req_type, &req);
}

void node_witness_limit(const struct node *n, node_id_t from, struct peer_node_info *info)
{
	for (size_t i = 0; i < n->n_nodes; i++) {
		if (n->nodes[i].node != from || !store_node_is_witness(&n->nodes[i]))
			continue;
		struct peer_node_info kept = {.applied = info->applied,
					      .wall = info->wall,
					      .has_leased_address = info->has_leased_address,
					      .clock_sync = info->clock_sync,
					      .lacks_inodes = info->lacks_inodes & FILE_SYSTEM_HOME};

		memcpy(kept.version, info->version, sizeof kept.version);
		memcpy(kept.agent_version, info->agent_version, sizeof kept.agent_version);
		*info = kept;
	}
}

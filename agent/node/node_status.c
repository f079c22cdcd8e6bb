/* SPDX-License-Identifier: Apache-2.0
 * What a node, above all the leader, can say of nodes and VMs: who is up, what runs, why something waits. */
#include "agent/node/evidence_internal.h"

#include "base/date.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static usec_t now_of(const struct node *n)
{
	return n->env.now(n->env.ctx);
}

/* ---- asking ---- */

/* The report of a witness may be older than the last jump or correction of this node's clock (L58). */
static int64_t clock_ahead(const struct node *n, node_id_t peer)
{
	const struct leader_node *l = &n->leader_nodes[peer];

	for (size_t i = 0; i < n->n_nodes && l->info.wall; i++)
		if (n->nodes[i].node == peer && store_node_is_witness(&n->nodes[i]))
			return (int64_t)(l->info.wall + now_of(n) - l->info_at - n->env.wall(n->env.ctx));
	return l->ahead;
}

void node_peer_status(struct node *n, node_id_t peer, struct node_peer_status *ret)
{
	const struct leader_node *l = &n->leader_nodes[peer];
	const struct lease_holder *h = &n->leader.holders[peer];

	*ret = (struct node_peer_status){.heard = l->info_at != 0,
					 .silent = USEC_INFINITY,
					 .info = l->info,
					 .promised = l->promised,
					 .unpromised = node_unpromised(l),
					 .ahead = clock_ahead(n, peer)};
	if (!n->leader.leading)
		return;
	ret->lease = node_lease_is_fresh(n, peer);
	ret->silent = now_of(n) - (h->granted ? h->wait_from : n->leader.since);
}

/* What the owner told last about this generation; false: nothing. */
static bool told_state(struct node *n, const struct store_vm *row, char ret[16])
{
	const struct store_vm *own = node_find_vm(n, row->spec.name); /* the caller's may be a copy */
	const struct leader_vm *v = own ? node_leader_vm(n, own) : NULL;

	if (!v || v->told_by != row->owner || v->told_gen != row->gen)
		return false;
	memcpy(ret, v->told, sizeof v->told);
	return true;
}

/* Whoever lists the VMs asks for each of them: what the scheduler sees is made once a turn. */
const struct scheduler_view *node_view_to_explain(struct node *n)
{
	struct explaining *x = &n->explaining;
	struct consensus_view raft;

	if (x->vms)
		return &x->view;
	consensus_view(n->config.consensus, &raft);
	node_view(n, &raft, &x->view, &x->nodes, &x->vms);
	node_standbys_view(n, true, x->vms);
	return &x->view;
}

void node_explained(struct node *n)
{
	free(n->explaining.nodes);
	free(n->explaining.vms);
	free(n->explaining.copies);
	n->explaining = (struct explaining){0};
}

bool node_awaits_turn(struct node *n, const char *vm)
{
	const struct store_vm *row = n->rules.is_used ? node_find_vm(n, vm) : nullptr;
	const struct scheduler_view *view = row ? node_view_to_explain(n) : nullptr;

	return view && scheduler_awaited(view, &view->vms[row - n->vms]);
}

bool node_waits_by_rule(struct node *n, const char *vm)
{
	const struct store_vm *row = n->rules.is_used ? node_find_vm(n, vm) : NULL;
	const struct scheduler_view *view = row ? node_view_to_explain(n) : NULL;
	const struct scheduler_vm *seen = row ? &view->vms[row - n->vms] : NULL;

	return seen && (scheduler_awaited(view, seen) || scheduler_awaits_replica(view, seen) ||
			(seen->rules.is_preemptible && !seen->owner));
}

static void explain(struct node *n, const struct store_vm *row, char ret[REASON_BYTES_MAX])
{
	const struct store_vm *own = node_find_vm(n, row->spec.name);

	if (!node_explain_filling(n, row, ret) && own)
		scheduler_explain(node_view_to_explain(n), (size_t)(own - n->vms), ret);
}

/* What a node that does not lead can tell: its own instances for certain, of the others only where they are placed. */
static void own_state(struct node *n, const struct store_vm *row, char ret_state[16], char ret_reason[REASON_BYTES_MAX])
{
	const struct instance *i = node_instance(n, row->spec.name);
	bool has_lease = node_lease_valid(n);

	if (row->owner == n->config.self && i && i->gen == row->gen && (has_lease || i->state != INSTANCE_ENDED)) {
		node_instance_state(n, i, ret_state);
		return;
	}
	if (row->owner != n->config.self) {
		text_fit(ret_state, 16, !has_lease ? "unknown" : row->spec.run ? "running" : "stopping");
		text_fit(ret_reason, REASON_BYTES_MAX, "last known placement; only the leader has the current state");
	} else if (!row->spec.run || has_lease) {
		text_fit(ret_state, 16, row->spec.run ? "starting" : "stopping");
	} else {
		text_fit(ret_state, 16, "waiting");
		text_fit(ret_reason, REASON_BYTES_MAX, "it cannot start without a quorum");
	}
}

static bool could_run_elsewhere(struct node *n, const struct store_vm *own)
{
	const struct scheduler_view *view = node_view_to_explain(n);

	return !own->is_export && scheduler_other_could_run(view, &view->vms[own - n->vms]);
}

/* The owner is silent: its lease is over, and something else is waited for, or that itself. */
static void explain_silence(struct node *n, const struct store_vm *row, char ret[REASON_BYTES_MAX])
{
	const struct store_vm *own = node_find_vm(n, row->spec.name);
	const struct scheduler_devices *devices = own ? &n->vm_devices[own - n->vms] : NULL;
	usec_t wait = own ? node_failover_at(n, own) - n->leader.holders[own->owner].wait_from : 0;
	char span[SPAN_TEXT_BYTES];

	explain(n, row, ret);
	if (ret[0])
		return;
	if (devices && devices->ties)
		text_fit(ret, REASON_BYTES_MAX,
			 "its node is unreachable, and a PCI device prevents automatic failover; if the node is off, "
			 "run "
			 "kedge node fence-ack");
	else if (row->movable && wait > n->config.timing->takeover)
		(void)snprintf(
			ret, REASON_BYTES_MAX,
			"its node is unreachable; it resumes there if the node returns within the takeover wait of %s",
			span_text(wait, span));
	else if (row->movable)
		text_fit(ret, REASON_BYTES_MAX, "its node is unreachable; failover starts when the lease expires");
	else if (own && could_run_elsewhere(n, own))
		text_fit(ret, REASON_BYTES_MAX,
			 "its node became unreachable while no other node could run the VM; if the node is off, run "
			 "kedge node fence-ack");
	else if (own && n->rules.vms[own - n->vms].own.excluded)
		text_fit(ret, REASON_BYTES_MAX,
			 "its node is unreachable, and no other node has its disks and matches its placement");
	else
		(void)snprintf(ret, REASON_BYTES_MAX, "its node is unreachable, and no other node has its disks%s",
			       devices && devices->all ? " and passthrough devices" : "");
}

/* What its node waits for, then its disks, then what the scheduler sees. */
/* R6 */
static bool awaits_backup_target(struct node *n, const struct store_vm *row)
{
	size_t count;
	const struct store_volume *disks = node_disks(n, row, &count);
	struct engine_status s;

	for (size_t i = 0; i < count; i++)
		if (fetch_is_unfinished(disks[i].fetch) && node_volume_status(n, &disks[i], &s) && s.fetch.is_stalled)
			return true;
	return false;
}

static void explain_state(struct node *n, const struct store_vm *row, const char *state, char ret[REASON_BYTES_MAX])
{
	bool starting = strcmp(state, "starting") == 0;

	if (awaits_backup_target(n, row))
		text_fit(ret, REASON_BYTES_MAX, "paused until the backup target of its restore supplies data");
	else if (starting || strcmp(state, "stopping") == 0)
		node_wait(n, row->owner, row->spec.name, ret);
	if (starting && ret[0] == '\0')
		node_explain_disks(n, row, ret);
	if (row->spec.run && ret[0] == '\0')
		explain(n, row, ret);
}

void node_vm_status(struct node *n, const struct store_vm *row, char ret_state[16], char ret_reason[REASON_BYTES_MAX])
{
	ret_reason[0] = '\0';
	memset(ret_state, 0, 16);
	if (row->owner == 0) {
		(void)snprintf(ret_state, 16, "%s", row->spec.run ? "waiting" : "stopped");
		if (row->spec.run && !n->leader.leading && !node_lease_valid(n))
			text_fit(ret_reason, REASON_BYTES_MAX, "it cannot start without a quorum");
		else if (row->spec.run)
			explain(n, row, ret_reason);
		return;
	}
	if (!n->leader.leading) {
		own_state(n, row, ret_state, ret_reason);
		return;
	}
	if (row->migration.state == MIGRATION_SWITCHED)
		(void)snprintf(ret_state, 16, "running");
	else if (!told_state(n, row, ret_state))
		(void)snprintf(ret_state, 16, "%s", row->spec.run ? "starting" : "stopping");
	if (!node_lease_is_fresh(n, row->owner)) {
		(void)snprintf(ret_state, 16, "waiting");
		explain_silence(n, row, ret_reason);
	} else if (strcmp(ret_state, "stopped") == 0) {
		(void)snprintf(ret_state, 16, "%s", row->spec.run ? "waiting" : "stopping");
	}
	if (ret_reason[0] == '\0')
		explain_state(n, row, ret_state, ret_reason);
}

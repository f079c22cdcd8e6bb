/* SPDX-License-Identifier: Apache-2.0
 * Builds the scheduler's view from the applied state and from what the nodes have reported to the leader. */
#include "agent/node/evidence_internal.h"
#include "agent/node/pools.h"

#include "proto/resource/resource.h"

#include <string.h>

static usec_t now_of(const struct node *n)
{
	return n->env.now(n->env.ctx);
}

/* Counts from when this leader saw it silent first: a new leader waits anew. */
static bool is_away(struct node *n, node_id_t node, bool is_up)
{
	struct leader_node *l = &n->leader_nodes[node];

	if (is_up)
		l->silent_since = 0;
	else if (l->silent_since == 0)
		l->silent_since = now_of(n);
	return l->silent_since && n->config.replace_after && now_of(n) - l->silent_since >= n->config.replace_after;
}

/* Has an administrator taken @node back within the last @span? */
static bool was_taken_back(const struct node *n, node_id_t node, usec_t span)
{
	const struct store_term *aside = &n->standings[node].verdicts[UNRELIABLE_SET_ASIDE].term;

	return aside->since && !aside->until && n->env.wall(n->env.ctx) - aside->since < span;
}

/* A failure is an expired lease. A drained node goes down on purpose, and so do all nodes in a site shutdown. */
static bool is_flapping(struct node *n, const struct consensus_view *raft, node_id_t node, bool is_up)
{
	const struct placement_policy_spec *policy = n->rules.policy;
	struct leader_node *l = &n->leader_nodes[node];
	bool is_down = !is_up && (l->flaps.is_down || (!l->info.draining && !node_holds_vms(n) &&
						       lease_leader_may_take(&n->leader, raft, node, now_of(n))));

	if (l->flaps.count > 0 && was_taken_back(n, node, now_of(n) - l->flaps.last))
		l->flaps.count = 0;
	return scheduler_is_flapping(&l->flaps, is_down, now_of(n), policy->flap_limit, policy->flap_period);
}

/* What scheduler_avoids() reads. @raft may be NULL if @ret is up. */
static void view_standing(struct node *n, const struct consensus_view *raft, const struct store_node *row,
			  struct scheduler_node *ret)
{
	const struct peer_node_info *info = &n->leader_nodes[row->node].info;

	ret->is_away = is_away(n, row->node, ret->is_up) || store_node_is_vacated(row);
	ret->is_draining = info->draining;
	ret->unsound = info->engine_unsound;
	ret->disk_fails = ret->is_up && info->disk_fails;
	ret->is_failing = row->failing_gen != 0;
	ret->is_flapping = !store_node_is_witness(row) && is_flapping(n, raft, row->node, ret->is_up);
	ret->is_unreliable = node_unreliable(n, row->node) != NULL;
	ret->is_in_maintenance = n->in_maintenance & node_set_of(row->node);
}

const char *node_avoids(struct node *n, node_id_t node)
{
	struct scheduler_node standing = {.is_up = true};

	for (const struct store_node *row = n->nodes; row < n->nodes + n->n_nodes; row++)
		if (row->node == node && n->leader_nodes[node].info_at && node_lease_is_fresh(n, node))
			view_standing(n, NULL, row, &standing);
	return scheduler_avoids(&standing);
}

void node_set_maintenance(struct node *n, node_set_t nodes)
{
	n->in_maintenance = nodes;
}

static size_t view_nodes(struct node *n, const struct consensus_view *raft, struct scheduler_node *ret)
{
	network_set_t lacking = 0;

	for (size_t i = 0; i < n->n_nodes; i++) {
		const struct leader_node *l = &n->leader_nodes[n->nodes[i].node];

		bool is_up = l->info_at && node_lease_is_fresh(n, n->nodes[i].node);

		ret[i] = (struct scheduler_node){
			.node = n->nodes[i].node,
			.is_up = is_up,
			.has_slept = n->nodes[i].has_slept,
			.is_last_resort = is_up && l->info.is_last_resort && !node_holds_vms(n),
			.has_engine =
				l->info.has_engine && (!l->info.disk_is_dead || node_told_pool(n, n->nodes[i].node, 0)),
			.lacks_default = l->info.disk_is_dead,
			.host = scheduler_host_of(&l->info),
			.lacks = node_lacks(n, n->nodes[i].node),
			.unplugged = node_unplugged(n, n->nodes[i].node),
			.doubts = node_doubts(n, n->nodes[i].node),
			.untried = node_untried(n, n->nodes[i].node),
			.disk_free = l->info.disk_free,
			.unpromised = node_unpromised(l),
			.replicas = l->replicas,
			.can_run = is_up && l->info.runs_vms && !node_holds_vms(n),
			.memory_bytes = l->info.memory_bytes,
			.foreign_bytes = l->info.foreign_bytes,
			.cpus = l->info.cpus,
			.cpu_level = l->info.cpu_level,
			.cpu_model = l->info.cpu_model,
			.devices = node_ready_devices(n, n->nodes[i].node),
			.zone = node_zone(n, n->nodes[i].node),
		};
		view_standing(n, raft, &n->nodes[i], &ret[i]);
		node_pools_view(n, &ret[i]);
		node_view_cuts(n, &ret[i]);
		lacking |= ret[i].lacks | ret[i].doubts | ret[i].untried;
	}
	scheduler_shun_failing_disks(ret, n->n_nodes);
	node_networks_know(n, lacking);
	return n->n_nodes;
}

static enum scheduler_out out_of(const struct node *n, const struct consensus_view *raft, const struct store_vm *row,
				 const struct leader_vm *v, usec_t now)
{
	if (row->owner == 0)
		return SCHEDULER_IN;
	if (v->stopped_gen == row->gen) /* L10 */
		return SCHEDULER_STOPPED;
	if (n->vm_devices[row - n->vms].ties) /* every placement is movable until that is withdrawn */
		return SCHEDULER_IN;
	if (row->movable && lease_leader_may_take(&n->leader, raft, row->owner, now))     /* L8 */
		return now >= node_failover_at(n, row) ? SCHEDULER_LAPSED : SCHEDULER_IN; /* L70 */
	return SCHEDULER_IN;
}

static usec_t since_when(usec_t since, bool holds, usec_t now)
{
	if (!holds)
		return 0;
	return since ? since : now;
}

/* The times are this leader's own, so an election restarts the delay and the timeout of a start order. */
static void view_rules(struct node *n, const struct store_vm *row, usec_t now, struct scheduler_vm *vm)
{
	struct leader_vm *v = node_leader_vm(n, row);
	bool is_placed = vm->owner && vm->out == SCHEDULER_IN;
	bool runs = is_placed && v->told_by == vm->owner && v->told_gen == vm->gen && strcmp(v->told, "running") == 0;

	vm->rules = n->rules.linked[row - n->vms];
	if (vm->rules.is_awaited)
		node_view_awaited(n, row, vm);
	vm->bound_for = v->busy ? v->bound_for : 0;
	vm->running_since = v->running_since = since_when(v->running_since, runs, now);
	vm->waiting_since = v->waiting_since = since_when(v->waiting_since, vm->run && !is_placed, now);
}

/* A VM that was created stopped may be a standby, whose first start is a site failover and must not wait. */
static void view_first_start(struct node *n, const struct scheduler_view *view, size_t i, struct scheduler_vm *vm)
{
	struct leader_vm *v = &n->leader_vms[i];
	bool is_due;

	v->was_stopped |= !n->vms[i].spec.run;
	is_due = vm->is_new && vm->run && !v->was_stopped && !scheduler_awaited(view, vm);
	for (size_t k = 0; k < vm->n_disks && is_due; k++)
		is_due = !vm->disks[k].filling;
	if (is_due && !v->first_start_since)
		v->first_start_since = view->now;
	vm->first_start_since = is_due ? v->first_start_since : 0;
}

static struct scheduler_vm view_vm(struct node *n, const struct consensus_view *raft, const struct store_vm *row,
				   usec_t now)
{
	const struct leader_vm *v = node_leader_vm(n, row);
	struct scheduler_vm ret = {
		.name = row->spec.name,
		.run = row->spec.run && !node_holds_vms(n),
		.owner = row->owner,
		.gen = row->gen,
		.memory_bytes = row->spec.memory_bytes,
		.vcpus = row->spec.vcpus,
		.priority = row->spec.priority,
		.is_new = row->owner == 0 && row->reason[0] == '\0', /* every placement has a reason */
		.busy = v->busy != 0,
		.networks = n->vm_networks[row - n->vms],
		.ending = row->end_gen >= row->gen,
		.out = out_of(n, raft, row, v, now),
		.failed = v->failed,
		.why = v->why,
		.elsewhere = v->stopped_gen == row->gen && node_fails_repeatedly(n, row),
		.failed_on = row->failures.repeatedly,
		.not_before = v->not_before_gen == row->gen ? v->not_before : 0,
		.is_export = row->is_export,
		.is_immovable = !row->movable,
		.node = row->node,
		.devices = n->vm_devices[row - n->vms],
		.target = migration_is_pending(&row->migration) ? row->migration.target : 0,
	};

	if (ret.out == SCHEDULER_IN) {
		ret.excess_memory_bytes = row->excess_memory_bytes;
		ret.excess_vcpus = row->excess_vcpus;
	}
	node_disks_of(n, row, &ret);
	for (size_t i = 0; i < ret.n_disks; i++) {
		ret.has_pinned_disks |= ret.disks[i].nodes[0] != 0;
		ret.may_release |= ret.disks[i].is_claim && ret.out == SCHEDULER_LAPSED && ret.ending && row->end_hard;
	}
	return ret;
}

void node_view(struct node *n, const struct consensus_view *raft, struct scheduler_view *ret,
	       struct scheduler_node **ret_nodes, struct scheduler_vm **ret_vms)
{
	*ret_nodes = xcalloc(n->n_nodes + 1, sizeof **ret_nodes);
	*ret_vms = xcalloc(n->n_vms + 1, sizeof **ret_vms);
	*ret = (struct scheduler_view){.now = now_of(n),
				       .n_nodes = view_nodes(n, raft, *ret_nodes),
				       .nodes = *ret_nodes,
				       .guests_max = SLOTS_MAX};
	node_disks_view(n, ret);
	for (size_t i = 0; i < n->n_vms; i++)
		(*ret_vms)[i] = view_vm(n, raft, &n->vms[i], ret->now);
	for (size_t i = 0; i < n->n_vms && n->rules.is_used; i++)
		view_rules(n, &n->vms[i], ret->now, &(*ret_vms)[i]);
	node_standbys_view(n, false, *ret_vms);
	ret->n_vms = n->n_vms;
	ret->vms = *ret_vms;
	for (size_t i = 0; i < n->n_vms && n->rules.is_used; i++)
		view_first_start(n, ret, i, &(*ret_vms)[i]);
	node_disks_gather(n, ret);
}

/* SPDX-License-Identifier: Apache-2.0
 * Explains placements and predicts failures, from the leader's view. */
#include "agent/api/vms/placement.h"

#include "agent/api/cluster/witness.h"
#include "agent/api/requests/scope.h"
#include "agent/api/standby/promise.h"
#include "proto/resource/resource.h"
#include "store/vms/drill.h"

#include <stdlib.h>
#include <string.h>

const struct param params_simulate[] = {
	{"fail", PARAM_STRING, "the nodes and zones that fail, separated by commas; zone:NAME is always a zone",
	 .required = true},
	{0},
};

#define ZONE_PREFIX "zone:"

struct simulation {
	struct promise quorum;
	struct scheduler_forecast before, after;
};

static const char *name_of(struct api *api, node_id_t node)
{
	return node ? node_profile(api->node, node)->name : NULL;
}

static const struct scheduler_view *leader_view(struct api *api, struct err *e)
{
	if (node_leads(api->node))
		return node_view_to_explain(api->node);
	(void)err_set(e, PROTO_E_INVALID, "only the leader can evaluate placements; repeat the request without stale");
	return NULL;
}

static void begin_node(struct api *api, node_id_t node, struct pack *p)
{
	pack_map(p);
	pack_kv_str(p, "name", name_of(api, node));
	pack_kv_str(p, "zone", node_profile(api->node, node)->zone);
}

/* ---- capacity.simulate ---- */

/* free() the result. Without a quorum nothing moves, and only guests that cannot fail over keep running (P5). */
static struct simulation *simulate(struct api *api, const struct scheduler_view *view, node_set_t failed)
{
	struct simulation *s = xrealloc(NULL, sizeof *s);

	s->quorum = promise_of_quorum(api, failed);
	scheduler_forecast(view, &s->before);
	scheduler_forecast_failure(&s->before, failed, &s->after);
	return s;
}

struct outcome {
	const char *result; /* NULL: the VM is not affected */
	node_id_t from, to;
	enum promise_answer answer;
	char reason[NODE_TOLERANCE_BYTES];
};

static struct outcome outcome_with(const char *result, node_id_t from, node_id_t to, enum promise_answer answer,
				   const char *reason)
{
	struct outcome o = {.result = result, .from = from, .to = to, .answer = answer};

	text_fit(o.reason, sizeof o.reason, reason);
	return o;
}

static struct outcome outcome_of(struct api *api, const struct simulation *s, node_set_t failed, size_t vm)
{
	node_id_t from = scheduler_forecast_node(&s->before, vm), to = scheduler_forecast_node(&s->after, vm);
	bool is_hit = failed & node_set_of(from), has_quorum = s->quorum.answer != PROMISE_NO;
	char reason[NODE_TOLERANCE_BYTES];
	struct promise p = s->quorum;
	size_t n;

	if (!from || s->before.vms[vm].is_export || (!has_quorum && !is_hit && s->before.vms[vm].is_immovable))
		return (struct outcome){0};
	promise_describe(&p, reason);
	if (!has_quorum)
		return outcome_with(is_hit ? "stops" : "freezes", from, 0, PROMISE_NO, reason);
	if (s->after.is_preempted[vm])
		return outcome_with("preempted", from, to, PROMISE_NO,
				    "a VM with a higher priority needs its capacity");
	if (!to)
		node_judge_fate(api->node, vm, scheduler_forecast_fate(&s->after, vm), 0, &p);
	else if (is_hit)
		node_judge_fate(api->node, vm, scheduler_takeover_fate(&s->after.view, &s->after.vms[vm], to), to, &p);
	node_judge_replicas(api->node, failed, &node_vms(api->node, &n)[vm], &p);
	if (p.answer == PROMISE_NO)
		return outcome_with("stops", from, 0, p.answer, p.cause);
	return outcome_with(is_hit ? "restarts" : NULL, from, to, p.answer, p.cause);
}

static void pack_outcome(struct api *api, const char *vm, const struct outcome *o, struct pack *p)
{
	pack_map(p);
	pack_kv_str(p, "name", vm);
	pack_kv_str(p, "outcome", o->result);
	pack_kv_str(p, "from", name_of(api, o->from));
	pack_kv_str(p, "to", name_of(api, o->to));
	pack_kv_str(p, "reason", o->reason[0] ? o->reason : NULL);
	pack_kv_str(p, "failover", promise_answer_name(o->answer));
	pack_end(p);
}

static node_set_t nodes_named(struct api *api, const struct scheduler_view *view, const char *name)
{
	const char *zone = strncmp(name, ZONE_PREFIX, strlen(ZONE_PREFIX)) == 0 ? name + strlen(ZONE_PREFIX) : name;
	node_set_t found = 0;

	for (size_t i = 0; i < view->n_nodes; i++) {
		const struct node_profile_spec *profile = node_profile(api->node, view->nodes[i].node);

		if (strcmp(profile->name, name) == 0)
			return node_set_of(view->nodes[i].node);
		if (zone[0] && strcmp(profile->zone, zone) == 0)
			found |= node_set_of(view->nodes[i].node);
	}
	return found;
}

static int read_failed(struct api *api, const struct scheduler_view *view, const struct msgpack_object *params,
		       node_set_t *failed, struct err *e)
{
	char list[NODES_MAX * (NAME_BYTES_MAX + sizeof ZONE_PREFIX)], *rest = list;

	if (!unpack_str(unpack_key(params, "fail"), list, sizeof list))
		return err_set(e, PROTO_E_INVALID, "name at most %d nodes or zones", NODES_MAX);
	while (rest) {
		const char *name = strsep(&rest, ",");
		node_set_t nodes = nodes_named(api, view, name);

		if (!nodes)
			return err_set(e, PROTO_E_NOT_FOUND, "node or zone '%.70s' not found (kedge capacity)", name);
		*failed |= nodes;
	}
	return 0;
}

static void pack_overcommitted(struct api *api, const struct scheduler_loss *loss, struct pack *p)
{
	pack_kv_str(p, "overcommitted", loss->overcommitted ? name_of(api, loss->overcommitted) : NULL);
}

int method_capacity_simulate(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	const struct scheduler_view *view = leader_view(api, e);
	struct scheduler_loss loss;
	node_set_t failed = 0;
	struct promise promise;
	struct simulation *s;

	if (!view || read_failed(api, view, params, &failed, e) < 0)
		return e->code;
	s = simulate(api, view, failed);
	loss = scheduler_loss(&s->before, &s->after);
	promise = promise_of_failure(api, failed, &loss);
	pack_map(out);
	pack_key(out, "failed");
	pack_array(out);
	for (size_t i = 0; i < view->n_nodes; i++)
		if (failed & node_set_of(view->nodes[i].node))
			pack_str(out, name_of(api, view->nodes[i].node));
	pack_end(out);
	pack_kv_bool(out, "quorum", s->quorum.answer != PROMISE_NO);
	pack_kv_bool(out, "tolerated", promise.answer != PROMISE_NO);
	promise_pack(api, &promise, out);
	pack_overcommitted(api, &loss, out);
	pack_key(out, "vms");
	pack_array(out);
	for (size_t i = 0; i < view->n_vms; i++) {
		struct outcome o = outcome_of(api, s, failed, i);

		if (o.result && scope_shows(api, api->caller, "vm", view->vms[i].name) &&
		    !store_is_drill(api->store, "vm", view->vms[i].name))
			pack_outcome(api, view->vms[i].name, &o, out);
	}
	pack_end(out);
	pack_end(out);
	free(s);
	return 0;
}

/* ---- vm.explain ---- */

/* A verdict names no VM and no amount, because members of a project can read it. */
static void pack_verdicts(struct api *api, const struct scheduler_view *view, size_t vm, struct pack *p)
{
	struct scheduler_verdict verdicts[NODES_MAX];

	scheduler_judge(view, vm, verdicts);
	pack_array(p);
	for (size_t i = 0; i < view->n_nodes; i++) {
		bool is_eligible = verdicts[i].obstacle == OBSTACLE_NONE;

		begin_node(api, view->nodes[i].node, p);
		pack_kv_bool(p, "eligible", is_eligible);
		pack_kv_str(p, "obstacle", scheduler_obstacle_code(verdicts[i].obstacle));
		pack_kv_str(p, "reason",
			    is_eligible ? verdicts[i].drawback : scheduler_obstacle_text(verdicts[i].obstacle));
		pack_end(p);
	}
	pack_end(p);
}

static void pack_failover(struct api *api, const struct scheduler_view *view, size_t vm, struct pack *p)
{
	node_set_t failed = node_set_of(view->vms[vm].owner);
	struct simulation *s = simulate(api, view, failed);
	struct outcome o = outcome_of(api, s, failed, vm);

	if (o.result)
		pack_outcome(api, view->vms[vm].name, &o, p);
	else
		pack_nil(p);
	free(s);
}

int method_vm_explain(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	char name[NAME_BYTES_MAX] = "", state[16], waits[REASON_BYTES_MAX];
	const struct scheduler_view *view = leader_view(api, e);
	size_t n;
	const struct store_vm *all = node_vms(api->node, &n), *vm;

	if (!view)
		return e->code;
	(void)unpack_str(unpack_key(params, "name"), name, sizeof name);
	vm = node_find_vm(api->node, name);
	if (!vm || vm->is_export)
		return err_set(e, PROTO_E_NOT_FOUND, "VM '%s' not found (kedge vm ls)", name);
	node_vm_status(api->node, vm, state, waits);
	pack_map(out);
	pack_kv_str(out, "name", name);
	pack_kv_str(out, "state", state);
	pack_kv_str(out, "node", name_of(api, vm->owner));
	pack_kv_str(out, "reason", waits[0] ? waits : vm->reason);
	pack_key(out, "failover");
	pack_failover(api, view, (size_t)(vm - all), out);
	pack_key(out, "nodes");
	pack_verdicts(api, view, (size_t)(vm - all), out);
	pack_end(out);
	return 0;
}

/* ---- capacity.show ---- */

static void pack_load(const struct scheduler_view *view, size_t i, struct pack *p)
{
	const struct scheduler_node *node = &view->nodes[i];
	uint64_t vms = 0, vcpus = 0, memory_bytes = 0;

	for (const struct scheduler_vm *vm = view->vms; vm < view->vms + view->n_vms; vm++)
		if (vm->owner == node->node && !vm->is_export) {
			vms++;
			vcpus += vm->vcpus + vm->excess_vcpus;
			memory_bytes += vm->memory_bytes + vm->excess_memory_bytes;
		}
	pack_kv_bool(p, "available", node->can_run);
	pack_kv_bool(p, "flapping", node->is_flapping);
	pack_kv_bool(p, "failing", node->is_failing);
	pack_kv_u64(p, "vms", vms);
	pack_kv_u64(p, "vcpus", vcpus);
	pack_kv_u64(p, "vcpus_max", (uint64_t)node->cpus * SCHEDULER_VCPUS_PER_CPU);
	pack_kv_u64(p, "memory_assigned_bytes", memory_bytes);
	pack_kv_u64(p, "memory_free_bytes", node->can_run ? scheduler_memory_free(view, i) : 0);
	pack_kv_u64(p, "disk_unprovisioned_bytes", node->is_up ? node->unpromised : 0);
}

static void pack_failure(struct api *api, struct simulation *s, node_set_t failed, struct pack *p)
{
	bool has_quorum = promise_of_quorum(api, failed).answer != PROMISE_NO;
	struct scheduler_loss loss;
	struct promise promise;

	scheduler_forecast_failure(&s->before, failed, &s->after);
	loss = scheduler_loss(&s->before, &s->after);
	promise = promise_of_failure(api, failed, &loss);
	pack_key(p, "failure");
	pack_map(p);
	promise_pack(api, &promise, p);
	pack_kv_bool(p, "quorum", has_quorum);
	pack_kv_u64(p, "stopped_vms", loss.vms);
	pack_kv_u64(p, "shortfall_bytes", loss.shortfall_bytes);
	pack_overcommitted(api, &loss, p);
	pack_end(p);
}

static void pack_zones(struct api *api, struct simulation *s, struct pack *p)
{
	node_set_t seen = 0;

	pack_array(p);
	for (size_t i = 0; i < s->before.view.n_nodes; i++) {
		node_id_t node = s->before.nodes[i].node;
		const char *name = node_profile(api->node, node)->zone;

		if (!name[0] || seen & node_set_of(node))
			continue;
		seen |= node_zone(api->node, node);
		pack_map(p);
		pack_kv_str(p, "name", name);
		pack_failure(api, s, node_zone(api->node, node), p);
		pack_end(p);
	}
	pack_end(p);
}

int method_capacity_show(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	const struct scheduler_view *view = leader_view(api, e);
	char may_fail[NODE_TOLERANCE_BYTES];
	enum promise_answer answer;
	struct simulation *s;

	(void)params;
	if (!view)
		return e->code;
	s = simulate(api, view, 0);
	scheduler_forecast_limit(&s->before);
	pack_map(out);
	pack_key(out, "nodes");
	pack_array(out);
	for (size_t i = 0; i < view->n_nodes; i++) {
		begin_node(api, view->nodes[i].node, out);
		pack_kv_bool(out, "witness", witness_is(api, view->nodes[i].node));
		pack_load(view, i, out);
		pack_failure(api, s, node_set_of(view->nodes[i].node), out);
		pack_end(out);
	}
	pack_end(out);
	pack_key(out, "zones");
	pack_zones(api, s, out);
	answer = promise_of_cluster(api, may_fail);
	pack_kv_bool(out, "n_plus_1", answer != PROMISE_NO);
	pack_kv_str(out, "failover", promise_answer_name(answer));
	pack_kv_str(out, "may_fail", may_fail);
	pack_kv_u64(out, "waiting_vms", scheduler_loss(NULL, &s->before).vms);
	pack_kv_str(out, "admission", node_policy(api->node)->admission);
	pack_end(out);
	free(s);
	return 0;
}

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

struct outcome_row {
	const struct outcome *outcome;
	const char *vm, *from, *to, *answer;
};

#define S struct outcome_row
static const struct result_key outcome_keys[] = {
	{"name", RESULT_STRING, FROM(vm), COLUMN(1, "VM")},
	{"outcome", RESULT_STRING, VIA(outcome, result), .values = "restarts|stops|freezes|preempted",
	 COLUMN(2, "OUTCOME")},
	{"from", RESULT_STRING | OR_NULL, FROM(from), COLUMN(3, "FROM")},
	{"to", RESULT_STRING | OR_NULL, FROM(to), COLUMN(4, "TO")},
	{"reason", RESULT_STRING | OR_NULL, VIA(outcome, reason), COLUMN(5, "REASON")},
	{"failover", RESULT_STRING, FROM(answer), .values = "yes|unverified|no"},
	{0},
};
#undef S
static const struct result outcome_result = {"FailureOutcome", outcome_keys};

/* Puts nothing for a VM that is not affected. */
static void put_outcome(struct api *api, const char *vm, const struct outcome *o, struct result_out *out)
{
	if (o->result)
		result_put_row(out, &(struct outcome_row){o, vm, name_of(api, o->from), name_of(api, o->to),
							  promise_answer_name(o->answer)});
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

struct failure {
	struct api *api;
	const struct scheduler_view *view;
	const struct simulation *simulation;
	node_set_t failed;
	struct scheduler_loss loss;
	struct promise promise;
	const char *overcommitted;
	bool has_quorum, is_tolerated;
};

/* @s has the forecast for @failed. */
static struct failure judge_failure(struct api *api, const struct simulation *s, node_set_t failed)
{
	struct failure f = {.api = api,
			    .simulation = s,
			    .failed = failed,
			    .loss = scheduler_loss(&s->before, &s->after),
			    .has_quorum = promise_of_quorum(api, failed).answer != PROMISE_NO};

	f.promise = promise_of_failure(api, failed, &f.loss);
	f.is_tolerated = f.promise.answer != PROMISE_NO;
	f.overcommitted = name_of(api, f.loss.overcommitted);
	return f;
}

static void put_promise(const void *row, struct result_out *out)
{
	const struct failure *f = row;

	promise_put(f->api, &f->promise, out);
}

static void put_failed(const void *row, struct result_out *out)
{
	const struct failure *f = row;

	for (size_t i = 0; i < f->view->n_nodes; i++)
		if (f->failed & node_set_of(f->view->nodes[i].node))
			result_put_text(out, name_of(f->api, f->view->nodes[i].node));
}

static void put_outcomes(const void *row, struct result_out *out)
{
	const struct failure *f = row;

	for (size_t i = 0; i < f->view->n_vms; i++) {
		const struct outcome o = outcome_of(f->api, f->simulation, f->failed, i);
		const char *vm = f->view->vms[i].name;

		if (o.result && scope_shows(f->api, f->api->caller, "vm", vm) &&
		    !store_is_drill(f->api->store, "vm", vm))
			put_outcome(f->api, vm, &o, out);
	}
}

#define S struct failure
static const struct result_key simulation_keys[] = {
	{"failed", RESULT_STRING | AS_LIST, .put = put_failed, .help = "nodes"},
	{"quorum", RESULT_BOOLEAN, FROM(has_quorum)},
	{"tolerated", RESULT_BOOLEAN, FROM(is_tolerated)},
	{"", RESULT_KEYS, .put = put_promise, .of = &promise_result},
	{"overcommitted", RESULT_STRING | OR_NULL, FROM(overcommitted),
	 .help = "a node whose memory would be overcommitted"},
	{"vms", RESULT_OBJECT | AS_LIST, .put = put_outcomes, .of = &outcome_result, .help = "those that are affected"},
	{0},
};
#undef S
const struct result simulation_result = {"FailureSimulation", simulation_keys};

int method_capacity_simulate(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	const struct scheduler_view *view = leader_view(api, e);
	node_set_t failed = 0;
	struct simulation *s;
	struct failure f;

	if (!view || read_failed(api, view, params, &failed, e) < 0)
		return e->code;
	s = simulate(api, view, failed);
	f = judge_failure(api, s, failed);
	f.view = view;
	result_pack(out, &simulation_result, &f);
	free(s);
	return 0;
}

/* ---- vm.explain ---- */

struct verdict_row {
	const struct node_profile_spec *node;
	bool is_eligible;
	const char *obstacle, *reason;
};

#define S struct verdict_row
static const struct result_key verdict_keys[] = {
	{"name", RESULT_STRING, VIA(node, name), COLUMN(1, "NODE")},
	{"zone", RESULT_STRING, VIA(node, zone), COLUMN(2, "ZONE")},
	{"eligible", RESULT_BOOLEAN, FROM(is_eligible), COLUMN(3, "ELIGIBLE")},
	{"obstacle", RESULT_STRING | OR_NULL, FROM(obstacle)},
	{"reason", RESULT_STRING | OR_NULL, FROM(reason), COLUMN(4, "REASON")},
	{0},
};
#undef S
static const struct result verdict_result = {"NodeVerdict", verdict_keys};

struct explanation {
	struct api *api;
	const struct scheduler_view *view;
	size_t vm; /* its index in @view */
	const char *node, *reason;
	char name[NAME_BYTES_MAX], state[16];
};

/* A verdict names no VM and no amount, because members of a project can read it. */
static void put_verdicts(const void *row, struct result_out *out)
{
	const struct explanation *x = row;
	struct scheduler_verdict verdicts[NODES_MAX];

	scheduler_judge(x->view, x->vm, verdicts);
	for (size_t i = 0; i < x->view->n_nodes; i++) {
		enum scheduler_obstacle obstacle = verdicts[i].obstacle;

		result_put_row(out,
			       &(struct verdict_row){node_profile(x->api->node, x->view->nodes[i].node),
						     obstacle == OBSTACLE_NONE, scheduler_obstacle_code(obstacle),
						     obstacle == OBSTACLE_NONE ? verdicts[i].drawback
									       : scheduler_obstacle_text(obstacle)});
	}
}

static void put_failover(const void *row, struct result_out *out)
{
	const struct explanation *x = row;
	node_set_t failed = node_set_of(x->view->vms[x->vm].owner);
	struct simulation *s = simulate(x->api, x->view, failed);
	const struct outcome o = outcome_of(x->api, s, failed, x->vm);

	put_outcome(x->api, x->view->vms[x->vm].name, &o, out);
	free(s);
}

#define S struct explanation
static const struct result_key explanation_keys[] = {
	{"name", RESULT_STRING, FROM(name)},
	{"state", RESULT_STRING, FROM(state)},
	{"node", RESULT_STRING | OR_NULL, FROM(node)},
	{"reason", RESULT_STRING, FROM(reason)},
	{"failover", RESULT_OBJECT | OR_NULL, .put = put_failover, .of = &outcome_result, .help = "if its node fails"},
	{"nodes", RESULT_OBJECT | AS_LIST, .put = put_verdicts, .of = &verdict_result},
	{0},
};
#undef S
const struct result explanation_result = {"VmExplanation", explanation_keys};

int method_vm_explain(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	struct explanation x = {.api = api, .view = leader_view(api, e)};
	char waits[REASON_BYTES_MAX];
	size_t n;
	const struct store_vm *all = node_vms(api->node, &n), *vm;

	if (!x.view)
		return e->code;
	(void)unpack_str(unpack_key(params, "name"), x.name, sizeof x.name);
	vm = node_find_vm(api->node, x.name);
	if (!vm || vm->is_export)
		return err_set(e, PROTO_E_NOT_FOUND, "VM '%s' not found (kedge vm ls)", x.name);
	node_vm_status(api->node, vm, x.state, waits);
	x.vm = (size_t)(vm - all);
	x.node = name_of(api, vm->owner);
	x.reason = waits[0] ? waits : vm->reason;
	result_pack(out, &explanation_result, &x);
	return 0;
}

/* ---- capacity.show ---- */

#define S struct failure
static const struct result_key failure_keys[] = {
	{"", RESULT_KEYS, .put = put_promise, .of = &promise_result},
	{"quorum", RESULT_BOOLEAN, FROM(has_quorum)},
	{"stopped_vms", RESULT_INTEGER, FROM(loss.vms)},
	{"shortfall_bytes", RESULT_INTEGER, FROM(loss.shortfall_bytes)},
	{"overcommitted", RESULT_STRING | OR_NULL, FROM(overcommitted),
	 .help = "a node whose memory would be overcommitted"},
	{0},
};
#undef S
static const struct result failure_result = {"FailureCost", failure_keys};

/* A node, or a zone. */
struct domain {
	const struct node_profile_spec *profile;
	const struct scheduler_node *node;
	bool is_witness;
	uint64_t vms, vcpus, vcpus_max, memory_bytes, memory_free, disk_free;
	struct failure failure;
};

#define S struct domain
static const struct result_key node_capacity_keys[] = {
	{"name", RESULT_STRING, VIA(profile, name), COLUMN(1, "NODE")},
	{"zone", RESULT_STRING, VIA(profile, zone), COLUMN(2, "ZONE")},
	{"witness", RESULT_BOOLEAN, FROM(is_witness)},
	{"available", RESULT_BOOLEAN, VIA(node, can_run), COLUMN(3, "STATE", COLUMN_OWN)},
	{"flapping", RESULT_BOOLEAN, VIA(node, is_flapping)},
	{"failing", RESULT_BOOLEAN, VIA(node, is_failing)},
	{"vms", RESULT_INTEGER, FROM(vms), COLUMN(4, "VMS")},
	{"vcpus", RESULT_INTEGER, FROM(vcpus), COLUMN(5, "VCPUS", COLUMN_OWN)},
	{"vcpus_max", RESULT_INTEGER, FROM(vcpus_max)},
	{"memory_assigned_bytes", RESULT_INTEGER, FROM(memory_bytes), COLUMN(6, "MEMORY", COLUMN_SIZE)},
	{"memory_free_bytes", RESULT_INTEGER, FROM(memory_free), COLUMN(7, "MEMORY LEFT", COLUMN_SIZE)},
	{"disk_unprovisioned_bytes", RESULT_INTEGER, FROM(disk_free), COLUMN(8, "DISK LEFT", COLUMN_SIZE)},
	{"failure", RESULT_OBJECT, FROM(failure), .of = &failure_result, COLUMN(9, "IF IT FAILS", COLUMN_OWN)},
	{0},
};
#undef S
static const struct result node_capacity_result = {"NodeCapacity", node_capacity_keys};

#define S struct domain
static const struct result_key zone_capacity_keys[] = {
	{"name", RESULT_STRING, VIA(profile, zone), COLUMN(1, "ZONE")},
	{"failure", RESULT_OBJECT, FROM(failure), .of = &failure_result, COLUMN(2, "IF IT FAILS", COLUMN_OWN)},
	{0},
};
#undef S
static const struct result zone_capacity_result = {"ZoneCapacity", zone_capacity_keys};

struct capacity {
	struct api *api;
	const struct scheduler_view *view;
	struct simulation *simulation;
	bool is_tolerant;
	const char *answer, *admission;
	char may_fail[NODE_TOLERANCE_BYTES];
	uint64_t waiting_vms;
};

static struct domain fail_domain(const struct capacity *c, node_id_t node, node_set_t failed)
{
	scheduler_forecast_failure(&c->simulation->before, failed, &c->simulation->after);
	return (struct domain){.profile = node_profile(c->api->node, node),
			       .failure = judge_failure(c->api, c->simulation, failed)};
}

static void put_nodes(const void *row, struct result_out *out)
{
	const struct capacity *c = row;
	const struct scheduler_view *view = c->view;

	for (size_t i = 0; i < view->n_nodes; i++) {
		const struct scheduler_node *node = &view->nodes[i];
		struct domain d = fail_domain(c, node->node, node_set_of(node->node));

		for (const struct scheduler_vm *vm = view->vms; vm < view->vms + view->n_vms; vm++)
			if (vm->owner == node->node && !vm->is_export) {
				d.vms++;
				d.vcpus += vm->vcpus + vm->excess_vcpus;
				d.memory_bytes += vm->memory_bytes + vm->excess_memory_bytes;
			}
		d.node = node;
		d.is_witness = witness_is(c->api, node->node);
		d.vcpus_max = (uint64_t)node->cpus * SCHEDULER_VCPUS_PER_CPU;
		d.memory_free = node->can_run ? scheduler_memory_free(view, i) : 0;
		d.disk_free = node->is_up ? node->unpromised : 0;
		result_put_row(out, &d);
	}
}

static void put_zones(const void *row, struct result_out *out)
{
	const struct capacity *c = row;
	node_set_t seen = 0;

	for (size_t i = 0; i < c->view->n_nodes; i++) {
		node_id_t node = c->view->nodes[i].node;
		struct domain d;

		if (!node_profile(c->api->node, node)->zone[0] || seen & node_set_of(node))
			continue;
		seen |= node_zone(c->api->node, node);
		d = fail_domain(c, node, node_zone(c->api->node, node));
		result_put_row(out, &d);
	}
}

#define S struct capacity
static const struct result_key tolerance_keys[] = {
	{"n_plus_1", RESULT_BOOLEAN, FROM(is_tolerant), .help = "false only if `failover` is no"},
	{"failover", RESULT_STRING, FROM(answer), .values = "yes|unverified|no",
	 .help = "whether all VMs can fail over"},
	{"may_fail", RESULT_STRING, FROM(may_fail), .help = "the same as a sentence"},
	{"waiting_vms", RESULT_INTEGER, FROM(waiting_vms), .help = "those without a node"},
	{"admission", RESULT_STRING, FROM(admission), .help = "of the placement policy"},
	{0},
};
#undef S
static const struct result tolerance_result = {"Tolerance", tolerance_keys};

static void put_tolerance(const void *row, struct result_out *out)
{
	const struct capacity *of = row;
	struct capacity c = *of;
	enum promise_answer answer = promise_of_cluster(c.api, c.may_fail);

	c.is_tolerant = answer != PROMISE_NO;
	c.answer = promise_answer_name(answer);
	c.waiting_vms = scheduler_loss(nullptr, &c.simulation->before).vms;
	c.admission = node_policy(c.api->node)->admission;
	result_put_row(out, &c);
}

static const struct result_key capacity_keys[] = {
	{"nodes", RESULT_OBJECT | AS_LIST, .put = put_nodes, .of = &node_capacity_result},
	{"zones", RESULT_OBJECT | AS_LIST, .put = put_zones, .of = &zone_capacity_result},
	{"", RESULT_KEYS, .put = put_tolerance, .of = &tolerance_result},
	{0},
};
const struct result capacity_result = {"Capacity", capacity_keys};

int method_capacity_show(struct api *api, const struct msgpack_object *, struct pack *out, struct err *e)
{
	struct capacity c = {.api = api, .view = leader_view(api, e)};

	if (!c.view)
		return e->code;
	c.simulation = simulate(api, c.view, 0);
	scheduler_forecast_limit(&c.simulation->before);
	result_pack(out, &capacity_result, &c);
	free(c.simulation);
	return 0;
}

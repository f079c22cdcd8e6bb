/* SPDX-License-Identifier: Apache-2.0
 * The methods rehearsal.list and rehearsal.start. */
#include "agent/api/standby/checks.h"
#include "features/rehearsals/api/rehearsals.h"
#include "proto/resource/resource.h"

#include <string.h>

const char *rehearsal_result_name(enum rehearsal_result result)
{
	static const char *const names[] = {
		[REHEARSAL_PENDING] = "pending", [REHEARSAL_PASSED] = "passed", [REHEARSAL_FAILED] = "failed"};

	return names[result];
}

/* Nobody should wait for a trial that cannot begin. Its obstacle has an alert. */
static void visit_vms(struct api *api, const struct scheduler_node *node, rehearsal_visit visit, void *ctx)
{
	const struct scheduler_view *view = node_view_to_explain(api->node);
	size_t n;
	const struct store_vm *rows = node_vms(api->node, &n);

	for (size_t i = 0; i < n; i++) {
		bool can_begin = node->can_run && !(view->vms[i].networks & node->lacks);
		struct rehearsal r;

		if (!node_stands_by(api->node, node->node, &rows[i]))
			continue;
		r = node_rehearsal(api->node, node->node, REHEARSAL_VM, rows[i].spec.name,
				   node_rehearsal_inputs(api->node, &rows[i]));
		text_fit(r.kind, sizeof r.kind, REHEARSAL_VM);
		memcpy(r.name, rows[i].spec.name, sizeof r.name);
		r.is_due &= can_begin;
		if (r.result != REHEARSAL_PENDING || can_begin)
			visit(ctx, node->node, &r);
	}
}

/* The records of a node that is down say nothing about its return. */
void rehearsals_visit(struct api *api, const struct scheduler_node *node, rehearsal_visit visit, void *ctx)
{
	size_t n;
	const struct rehearsal *records = node_rehearsals(api->node, node->node, &n);

	if (!node->is_up)
		return;
	visit_vms(api, node, visit, ctx);
	for (size_t i = 0; i < n; i++)
		if (strcmp(records[i].kind, REHEARSAL_VM) != 0)
			visit(ctx, node->node, &records[i]);
}

/* ---- rehearsal.list ---- */

struct list {
	struct api *api;
	struct pack *out;
	uint64_t counts[REHEARSAL_FAILED + 1], due;
};

static void pack_cb(void *ctx, node_id_t node, const struct rehearsal *r)
{
	struct list *l = ctx;

	l->counts[r->result]++;
	l->due += r->is_due;
	pack_map(l->out);
	pack_kv_str(l->out, "node", node_profile(l->api->node, node)->name);
	pack_kv_str(l->out, "kind", r->kind);
	pack_kv_str(l->out, "name", r->name);
	pack_kv_str(l->out, "result", rehearsal_result_name(r->result));
	pack_key(l->out, "age_s");
	if (r->result == REHEARSAL_PENDING)
		pack_nil(l->out);
	else
		pack_u64(l->out, r->age_s);
	pack_kv_str(l->out, "cause", r->cause[0] ? r->cause : NULL);
	pack_end(l->out);
}

/* A follower has only its own records, and no answer. */
static void pack_own(struct list *l)
{
	size_t n;
	const struct rehearsal *records = node_rehearsals(l->api->node, l->api->self, &n);

	pack_map(l->out);
	pack_key(l->out, "rehearsals");
	pack_array(l->out);
	for (size_t i = 0; i < n; i++)
		pack_cb(l, l->api->self, &records[i]);
	pack_end(l->out);
	pack_kv_bool(l->out, "complete", false);
	pack_kv_bool(l->out, "enabled", true);
	pack_kv_str(l->out, "failover", NULL);
	pack_kv_str(l->out, "may_fail", NULL);
	pack_end(l->out);
}

static int method_list_rehearsals(struct api *api, const struct msgpack_object *, struct pack *out, struct err *)
{
	struct list l = {.api = api, .out = out};
	char may_fail[NODE_TOLERANCE_BYTES];
	const struct scheduler_view *view;
	bool awaits_checks = false;

	if (!node_leads(api->node)) {
		pack_own(&l);
		return 0;
	}
	view = node_view_to_explain(api->node);
	pack_map(out);
	pack_key(out, "rehearsals");
	pack_array(out);
	for (const struct scheduler_node *node = view->nodes; node < view->nodes + view->n_nodes; node++) {
		struct promise checks = {0};

		rehearsals_visit(api, node, pack_cb, &l);
		standby_checks_judge(api, node_set_of(node->node), &checks);
		awaits_checks |= checks.answer == PROMISE_UNVERIFIED;
	}
	pack_end(out);
	for (size_t i = 0; i < ARRAY_LEN(l.counts); i++)
		pack_kv_u64(out, rehearsal_result_name(i), l.counts[i]);
	pack_kv_bool(out, "complete", l.counts[REHEARSAL_PENDING] + l.due == 0 && !awaits_checks);
	pack_kv_u64(out, "due_again", l.due);
	pack_kv_bool(out, "enabled", true);
	pack_kv_u64(out, "round", node_rehearsal_round(api->node));
	pack_kv_str(out, "failover", promise_answer_name(promise_of_cluster(api, may_fail)));
	pack_kv_str(out, "may_fail", may_fail);
	pack_end(out);
	return 0;
}

/* ---- rehearsal.start ---- */

static const struct param params_start[] = {
	{"round", PARAM_INTEGER, "that of an earlier response, to repeat the request for a new leader",
	 .required = false},
	{0},
};

static int method_start(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	uint64_t round = 0;

	if (!node_leads(api->node))
		return err_set(e, PROTO_E_INVALID,
			       "only the leader can start rehearsals; repeat the request without stale");
	(void)unpack_u64(unpack_key(params, "round"), &round);
	pack_map(out);
	pack_kv_u64(out, "round", node_request_rehearsals(api->node, round));
	pack_end(out);
	return 0;
}

static const struct method methods[] = {
	{"rehearsal.list", METHOD_READ, VERB_READ, "node", .read = method_list_rehearsals,
	 .summary = "List what each node has rehearsed", .route = "GET /v1/rehearsals"},
	{"rehearsal.start", METHOD_READ, VERB_OPERATE, "vm", params_start, .is_strict = true, .on_core = true,
	 .read = method_start, .summary = "Make every node rehearse everything again", .route = "POST /v1/rehearsals"},
	{0},
};

const struct feature rehearsals_feature[] = {{
	.state_bytes = sizeof(struct rehearsals_state),
	.methods = methods,
	.alerts = rehearsals_alerts,
	.metrics = rehearsals_metrics,
	.find_alerts = rehearsals_find_alerts,
	.collect = rehearsals_collect,
}};

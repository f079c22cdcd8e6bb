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

struct rehearsal_row {
	const struct rehearsal *r;
	const char *node, *result;
	bool has_age;
};

#define S struct rehearsal_row
static const struct result_key rehearsal_keys[] = {
	{"node", RESULT_STRING, FROM(node), COLUMN(1, "NODE")},
	{"kind", RESULT_STRING, VIA(r, kind), COLUMN(2, "KIND")},
	{"name", RESULT_STRING, VIA(r, name), COLUMN(3, "NAME")},
	{"result", RESULT_STRING, FROM(result), .values = "pending|passed|failed", COLUMN(4, "RESULT")},
	{"age_s", RESULT_INTEGER, VIA(r, age_s), KNOWN(has_age), COLUMN(5, "AGE", COLUMN_OWN)},
	{"cause", RESULT_STRING | OR_NULL, VIA(r, cause), COLUMN(6, "CAUSE")},
	{0},
};
#undef S
static const struct result rehearsal_result = {"Rehearsal", rehearsal_keys};

struct list {
	struct api *api;
	struct pack *out;
	bool leads, is_complete, is_enabled;
	uint64_t counts[REHEARSAL_FAILED + 1], due, round;
	const char *failover;
	char may_fail[NODE_TOLERANCE_BYTES];
};

#define S struct list
static const struct result_key list_keys[] = {
	{"rehearsals", RESULT_OBJECT | AS_STREAM, .of = &rehearsal_result, .help = "a follower has only its own"},
	{"pending", RESULT_INTEGER, FROM(counts[REHEARSAL_PENDING]), WHEN(leads)},
	{"passed", RESULT_INTEGER, FROM(counts[REHEARSAL_PASSED]), WHEN(leads)},
	{"failed", RESULT_INTEGER, FROM(counts[REHEARSAL_FAILED]), WHEN(leads)},
	{"complete", RESULT_BOOLEAN, FROM(is_complete)},
	{"due_again", RESULT_INTEGER, FROM(due), WHEN(leads)},
	{"enabled", RESULT_BOOLEAN, FROM(is_enabled), .help = "always true"},
	{"round", RESULT_INTEGER, FROM(round), WHEN(leads)},
	{"failover", RESULT_STRING, FROM(failover), KNOWN(leads), .values = "yes|unverified|no"},
	{"may_fail", RESULT_STRING, FROM(may_fail), KNOWN(leads)},
	{0},
};
#undef S
static const struct result list_result = {"RehearsalList", list_keys};

static void pack_cb(void *ctx, node_id_t node, const struct rehearsal *r)
{
	struct list *l = ctx;

	l->counts[r->result]++;
	l->due += r->is_due;
	result_pack(l->out, &rehearsal_result,
		    &(struct rehearsal_row){r, node_profile(l->api->node, node)->name, rehearsal_result_name(r->result),
					    r->result != REHEARSAL_PENDING});
}

/* A follower has only its own records, and no answer. */
static void list_own(struct list *l)
{
	size_t n;
	const struct rehearsal *records = node_rehearsals(l->api->node, l->api->self, &n);

	for (size_t i = 0; i < n; i++)
		pack_cb(l, l->api->self, &records[i]);
}

static void list_all(struct list *l)
{
	const struct scheduler_view *view = node_view_to_explain(l->api->node);
	bool awaits_checks = false;

	for (const struct scheduler_node *node = view->nodes; node < view->nodes + view->n_nodes; node++) {
		struct promise checks = {0};

		rehearsals_visit(l->api, node, pack_cb, l);
		standby_checks_judge(l->api, node_set_of(node->node), &checks);
		awaits_checks |= checks.answer == PROMISE_UNVERIFIED;
	}
	l->is_complete = l->counts[REHEARSAL_PENDING] + l->due == 0 && !awaits_checks;
	l->round = node_rehearsal_round(l->api->node);
	l->failover = promise_answer_name(promise_of_cluster(l->api, l->may_fail));
}

static int method_list_rehearsals(struct api *api, const struct msgpack_object *, struct pack *out, struct err *)
{
	struct list l = {api, out, node_leads(api->node), .is_enabled = true};
	unsigned position = 0;

	(void)result_pack_until(out, &list_result, &l, &position);
	(l.leads ? list_all : list_own)(&l);
	(void)result_pack_until(out, &list_result, &l, &position);
	return 0;
}

/* ---- rehearsal.start ---- */

static const struct param params_start[] = {
	{"round", PARAM_INTEGER, "that of an earlier response, to repeat the request for a new leader",
	 .required = false},
	{0},
};

#define S struct list
static const struct result_key round_keys[] = {
	{"round", RESULT_INTEGER, FROM(round),
	 .help = "the results are fresh once `rehearsal.list` has it and is `complete`; if that has a lower one, "
		 "repeat the request with it"},
	{0},
};
#undef S
static const struct result round_result = {"RehearsalRound", round_keys};

static int method_start(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	uint64_t round = 0;

	if (!node_leads(api->node))
		return err_set(e, PROTO_E_INVALID,
			       "only the leader can start rehearsals; repeat the request without stale");
	(void)unpack_u64(unpack_key(params, "round"), &round);
	result_pack(out, &round_result, &(struct list){.round = node_request_rehearsals(api->node, round)});
	return 0;
}

static const struct method methods[] = {
	{"rehearsal.list", METHOD_READ, VERB_READ, "node", .read = method_list_rehearsals,
	 .summary = "List what each node has rehearsed", .route = "GET /v1/rehearsals", .result = &list_result},
	{"rehearsal.start", METHOD_READ, VERB_OPERATE, "vm", params_start, .is_strict = true, .on_core = true,
	 .read = method_start, .summary = "Make every node rehearse everything again", .route = "POST /v1/rehearsals",
	 .result = &round_result},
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

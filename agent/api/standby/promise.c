/* SPDX-License-Identifier: Apache-2.0
 * Combines the evidence about a failure: the quorum, the scheduler's forecast with the rehearsals, the replicas, and
 * the features' checks. The first finding that says no is the answer; otherwise the first that is not verified. */
#include "agent/api/standby/promise.h"

#include "agent/api/standby/checks.h"
#include "proto/resource/resource.h"

#include <stdio.h>

struct promise promise_of_quorum(struct api *api, node_set_t failed)
{
	struct promise p = {0};

	node_judge_quorum(api->node, failed, routers_find(api), &p);
	return p;
}

struct promise promise_of_failure(struct api *api, node_set_t failed, const struct scheduler_loss *loss)
{
	struct promise p = promise_of_quorum(api, failed);

	CHECK(api->side == BRIDGE_SERVICE && node_leads(api->node));
	node_judge_loss(api->node, loss, &p);
	node_judge_replicas(api->node, failed, NULL, &p);
	if (p.answer != PROMISE_NO)
		standby_checks_judge(api, failed, &p);
	return p;
}

void promise_describe(const struct promise *p, char ret[NODE_TOLERANCE_BYTES])
{
	if (p->answer == PROMISE_NO && p->kind[0])
		(void)snprintf(ret, NODE_TOLERANCE_BYTES, "%s %s stops: %s", p->kind, p->name, p->cause);
	else
		text_fit(ret, NODE_TOLERANCE_BYTES,
			 p->answer == PROMISE_NO && !p->cause[0] ? "the cluster loses its quorum" : p->cause);
}

static void describe_refusal(const struct promise *p, const char *node, size_t n_nodes, char ret[NODE_TOLERANCE_BYTES])
{
	char finding[NODE_TOLERANCE_BYTES];

	promise_describe(p, finding);
	if (p->cause[0])
		(void)snprintf(ret, NODE_TOLERANCE_BYTES, "If node %.63s fails, %.318s.", node, finding);
	else
		(void)snprintf(ret, NODE_TOLERANCE_BYTES, "No node may fail%s.",
			       n_nodes == 1   ? ": add two more"
			       : n_nodes == 2 ? ": add a third"
					      : " now");
}

enum promise_answer promise_of_cluster(struct api *api, char ret[NODE_TOLERANCE_BYTES])
{
	const struct node_losses *losses = node_losses(api->node);
	const struct scheduler_view *view = node_view_to_explain(api->node);
	enum promise_answer worst = PROMISE_YES;

	text_fit(ret, NODE_TOLERANCE_BYTES, "Any one node may fail.");
	for (size_t i = 0; i < view->n_nodes && worst != PROMISE_NO; i++) {
		node_id_t node = view->nodes[i].node;
		const struct promise p = promise_of_failure(api, node_set_of(node), &losses->of[node]);

		if (p.answer <= worst)
			continue;
		worst = p.answer;
		if (worst == PROMISE_NO)
			describe_refusal(&p, node_profile(api->node, node)->name, view->n_nodes, ret);
		else
			(void)snprintf(ret, NODE_TOLERANCE_BYTES, "Failover is not verified yet: %s.", p.cause);
	}
	return worst;
}

const char *promise_answer_name(enum promise_answer answer)
{
	static const char *const names[] = {
		[PROMISE_YES] = "yes", [PROMISE_UNVERIFIED] = "unverified", [PROMISE_NO] = "no"};

	return names[answer];
}

struct promise_row {
	const char *answer;
	const struct node_profile_spec *standby;
	char cause[NODE_TOLERANCE_BYTES];
};

#define S struct promise_row
static const struct result_key promise_keys[] = {
	{"failover", RESULT_STRING, FROM(answer), .values = "yes|unverified|no"},
	{"cause", RESULT_STRING | OR_NULL, FROM(cause), .help = "unless `failover` is yes"},
	{"standby", RESULT_STRING | OR_NULL, VIA(standby, name), .help = "the node at fault"},
	{0},
};
#undef S
const struct result promise_result = {"Promise", promise_keys};

void promise_put(struct api *api, const struct promise *p, struct result_out *out)
{
	struct promise_row row = {.answer = promise_answer_name(p->answer),
				  .standby = p->standby ? node_profile(api->node, p->standby) : nullptr};

	promise_describe(p, row.cause);
	result_put_row(out, &row);
}

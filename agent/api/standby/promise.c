/* SPDX-License-Identifier: Apache-2.0
 * Combines the evidence about a failure: the quorum, the scheduler's forecast with the rehearsals, the replicas, and
 * the features' checks. The first finding that says no is the answer; otherwise the first that is not verified. */
#include "agent/api/standby/promise.h"

#include "agent/api/standby/checks.h"
#include "agent/node/votes/votes.h"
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

node_set_t promise_of_members(struct api *api, enum promise_answer of_cluster)
{
	const struct node_losses *losses = node_losses(api->node);
	const struct scheduler_view *view = node_view_to_explain(api->node);
	node_set_t survivable = 0;

	for (size_t i = 0; i < view->n_nodes; i++) {
		node_id_t node = view->nodes[i].node;

		if (view->nodes[i].is_up &&
		    (of_cluster != PROMISE_NO ||
		     promise_of_failure(api, node_set_of(node), &losses->of[node]).answer != PROMISE_NO))
			survivable |= node_set_of(node);
	}
	return survivable;
}

/* Names whose failure the site survives while @voter is its only voter. Otherwise @ret stays. */
static void describe_only_voter(struct api *api, node_id_t voter, char ret[NODE_TOLERANCE_BYTES])
{
	const char *name = node_profile(api->node, voter)->name;
	struct store_node row, best = {0};

	for (node_set_t left = promise_of_members(api, PROMISE_NO); left; left &= left - 1)
		if (store_node(api->store, (node_id_t)__builtin_ctzll(left) + 1, &row) &&
		    (!best.node || store_node_is_witness(&best)))
			best = row;
	if (best.node && store_node_is_witness(&best))
		(void)snprintf(ret, NODE_TOLERANCE_BYTES,
			       "No node may fail now. The witness may, because %s is the only voter.", name);
	else if (best.node)
		(void)snprintf(ret, NODE_TOLERANCE_BYTES, "Only node %s may fail now, because %s is the only voter.",
			       best.name, name);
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
	if (worst == PROMISE_NO && view->n_nodes > 2 && votes_only_voter(api->node))
		describe_only_voter(api, votes_only_voter(api->node), ret);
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

/* SPDX-License-Identifier: Apache-2.0
 * The alerts and metrics of rehearsals, and of the links that a quorum would need. */
#include "agent/machine_check.h"
#include "features/rehearsals/api/rehearsals.h"
#include "proto/resource/resource.h"

#include <stdio.h>
#include <string.h>

#define PENDING_MAX (900 * USEC_PER_SEC)
#define LOOKS       30 /* in that time */

enum { FAILED, QUORUM };

const struct alert_type rehearsals_alerts[] = {
	[FAILED] =
		{.code = "rehearsal-failed",
		 .severity = ALERT_WARNING,
		 .cause = "The node has [rehearsed](../guides/rehearsals.md) taking over a VM or a service, and could "
			  "not. Or its rehearsal of a VM has been pending for 15 minutes.",
		 .remedy = "see `kedge rehearsal ls`, repair the node, and run `kedge rehearsal run`",
		 .resolved = "has no failed rehearsal any more"},
	[QUORUM] = {.code = "quorum-at-risk",
		    .severity = ALERT_WARNING,
		    .cause =
			    "The node [cannot reach another member](../guides/rehearsals.md#the-quorum) that is up, or "
			    "reaches it only through a node, or a VM on one, whose failure also costs a vote.",
		    .remedy = "check the routes and firewalls between the two; `kedge selftest` tries every link"},
	{0},
};

enum { ANSWER, RECORDS };

const struct metric rehearsals_metrics[] = {
	[ANSWER] =
		{"kedge_node_failover", "gauge",
		 "1 for the answer to whether the node may fail: `yes`, `no` or `unverified`. Only the leader exports "
		 "it.",
		 .labels = {"node", "answer"}},
	[RECORDS] = {"kedge_node_rehearsals", "gauge",
		     "The objects that the node might take over, by result: `passed`, `failed` or `pending`. Only the "
		     "leader exports it.",
		     .labels = {"node", "result"}},
	{0},
};

static const char *name_of(struct api *api, node_id_t node)
{
	return node_profile(api->node, node)->name;
}

/* ---- failed rehearsals ---- */

struct failures {
	struct api *api;
	const struct scheduler_node *node;
	size_t count;
	struct rehearsal first;
};

static bool passes_anywhere(struct api *api, const struct rehearsal *r)
{
	const struct scheduler_view *view = node_view_to_explain(api->node);

	for (const struct scheduler_node *node = view->nodes; node < view->nodes + view->n_nodes; node++)
		if (node->is_up &&
		    node_rehearsal(api->node, node->node, r->kind, r->name, r->inputs).result == REHEARSAL_PASSED)
			return true;
	return false;
}

/* Returns whether the object explains its own failed rehearsal: a VM that is larger than the node, or a service that
 * fails on every node. The object has an alert of its own if that matters, and the node needs no repair. */
static bool is_object_at_fault(const struct failures *f, const struct rehearsal *r)
{
	const struct store_vm *vm;

	if (strcmp(r->kind, REHEARSAL_VM) != 0)
		return !passes_anywhere(f->api, r);
	vm = node_find_vm(f->api->node, r->name);
	return vm && vm->spec.memory_bytes > f->node->memory_bytes;
}

static void failure_cb(void *ctx, node_id_t, const struct rehearsal *r)
{
	struct failures *f = ctx;

	if (r->result != REHEARSAL_FAILED || is_object_at_fault(f, r))
		return;
	if (f->count++ == 0)
		f->first = *r;
}

static bool has_failure(struct api *api, node_id_t node)
{
	size_t n;
	const struct rehearsal *records = node_rehearsals(api->node, node, &n);

	while (n > 0 && records[n - 1].result != REHEARSAL_FAILED)
		n--;
	return n > 0;
}

/* Returns whether there is an alert. */
static bool find_failures(struct trouble_list *l, const struct scheduler_node *node)
{
	const char *name = name_of(l->api, node->node);
	struct failures f = {.api = l->api, .node = node};
	char more[40] = "";

	if (has_failure(l->api, node->node))
		rehearsals_visit(l->api, node, failure_cb, &f);
	if (f.count > 1)
		(void)snprintf(more, sizeof more, " and %zu more", f.count - 1);
	if (f.count > 0)
		(void)trouble_add(l, &rehearsals_alerts[FAILED], name, "node %s could not take over %s %s%s: %s%s",
				  name, f.first.kind, f.first.name, more,
				  strcmp(f.first.kind, REHEARSAL_VM) ? "the node " : "", f.first.cause);
	return f.count > 0;
}

static void pending_cb(void *first, node_id_t, const struct rehearsal *r)
{
	if (r->result == REHEARSAL_PENDING && !((struct rehearsal *)first)->name[0])
		*(struct rehearsal *)first = *r;
}

/* A look that follows a long pause, as on a new leader, begins a new wait. */
static void find_long_wait(struct trouble_list *l, const struct scheduler_node *node)
{
	struct rehearsal_wait *w =
		&((struct rehearsals_state *)feature_state(l->api, rehearsals_feature))->of[node->node];
	usec_t now = clock_boottime(), limit = machine_check_duration(PENDING_MAX);
	const char *name = name_of(l->api, node->node);
	struct node_peer_status peer;
	struct rehearsal first = {0};
	struct trouble *t;

	if (now >= w->looked + limit / LOOKS || (w->first.name[0] && now >= w->since + limit)) {
		rehearsals_visit(l->api, node, pending_cb, &first);
		if (strcmp(first.name, w->first.name) != 0 || now > w->looked + PENDING_MAX / 2)
			w->since = now;
		w->first = first;
		w->looked = now;
	}
	if (!w->first.name[0] || w->looked <= w->since + limit)
		return;
	t = trouble_add(l, &rehearsals_alerts[FAILED], name, "node %s has not managed to rehearse vm %s", name,
			w->first.name);
	node_peer_status(l->api->node, node->node, &peer);
	if (!peer.info.has_engine)
		text_fit(t->remedy, sizeof t->remedy, "restart its kedge-vol, which is not running");
}

/* ---- links ---- */

/* Returns whether there is an alert. Of two hosts, the one with the higher number has it. */
static bool find_missing_link(struct trouble_list *l, const struct scheduler_view *view, node_id_t node)
{
	node_set_t missing = node_missing_links(l->api->node, node);

	for (size_t i = 0; i < view->n_nodes && missing; i++) {
		node_id_t peer = view->nodes[i].node;

		if (!(missing & node_set_of(peer)) ||
		    (peer > node && node_missing_links(l->api->node, peer) & node_set_of(node)))
			continue;
		(void)trouble_add(l, &rehearsals_alerts[QUORUM], name_of(l->api, node),
				  "node %s has no link to %s, although both are up", name_of(l->api, node),
				  name_of(l->api, peer));
		return true;
	}
	return false;
}

/* Returns whether the quorum would survive the failure of the router's node only if no link passed through it. */
static bool is_fatal(struct api *api, const struct routed_link *link)
{
	node_set_t failed = node_set_of(link->host);
	struct promise direct = {0};

	node_judge_quorum(api->node, failed, NULL, &direct);
	return direct.answer != PROMISE_NO && promise_of_quorum(api, failed).answer == PROMISE_NO;
}

static void find_routed_link(struct trouble_list *l, node_id_t node)
{
	for (size_t i = 0; i < routers_find(l->api)->n; i++) {
		const struct routed_link link = routers_find(l->api)->v[i];
		struct trouble *t;

		if (link.from != node || link.host == node || !node_profile(l->api->node, link.to) ||
		    !is_fatal(l->api, &link))
			continue;
		t = trouble_add(l, &rehearsals_alerts[QUORUM], name_of(l->api, node),
				"node %s reaches %s through %s %s, so no quorum is left if node %s fails",
				name_of(l->api, node), name_of(l->api, link.to), link.router ? "vm" : "node",
				link.router ? link.router->spec.name : name_of(l->api, link.host),
				name_of(l->api, link.host));
		text_fit(t->remedy, sizeof t->remedy,
			 "give the nodes a route to that member that needs no VM and no other node, or move the "
			 "witness to their LAN");
		return;
	}
}

void rehearsals_find_alerts(struct trouble_list *l)
{
	const struct scheduler_view *view;

	if (!l->quorum || !node_leads(l->api->node))
		return;
	view = node_view_to_explain(l->api->node);
	for (const struct scheduler_node *node = view->nodes; node < view->nodes + view->n_nodes; node++) {
		if (!find_failures(l, node))
			find_long_wait(l, node);
		if (!find_missing_link(l, view, node->node))
			find_routed_link(l, node->node);
	}
}

/* ---- metrics ---- */

static void count_cb(void *counts, node_id_t, const struct rehearsal *r)
{
	((unsigned *)counts)[r->result]++;
}

void rehearsals_collect(struct api *api, struct buf *out)
{
	const struct node_losses *losses = node_leads(api->node) ? node_losses(api->node) : NULL;
	const struct scheduler_view *view = losses ? node_view_to_explain(api->node) : NULL;

	for (size_t i = 0; view && i < view->n_nodes; i++) {
		node_id_t node = view->nodes[i].node;
		const struct promise p = promise_of_failure(api, node_set_of(node), &losses->of[node]);
		unsigned counts[REHEARSAL_FAILED + 1] = {0};

		for (enum promise_answer answer = PROMISE_YES; answer <= PROMISE_NO; answer++)
			metric_put(out, &rehearsals_metrics[ANSWER], name_of(api, node), promise_answer_name(answer),
				   p.answer == answer);
		rehearsals_visit(api, &view->nodes[i], count_cb, counts);
		for (size_t k = 0; k < ARRAY_LEN(counts); k++)
			metric_put(out, &rehearsals_metrics[RECORDS], name_of(api, node), rehearsal_result_name(k),
				   counts[k]);
	}
}

/* SPDX-License-Identifier: Apache-2.0
 * The controller and the alerts of sleeping nodes. */
#include "features/sleep/api/sleep.h"

#include "features/sleep/wol.h"
#include "proto/resource/resource.h"

#include <stdlib.h>
#include <string.h>

#define DECIDE_EVERY  (500 * USEC_PER_MS)
#define PACKETS_EVERY USEC_PER_SEC
#define REST_FACTOR   20 /* forecasts in a large cluster must leave time for requests */
#define REST_MAX      (10 * USEC_PER_SEC)

/* ---- on the leader ---- */

void sleep_add_change(const struct store_node *node, const struct sleep_change *next, struct change *c)
{
	struct command_node_sleep command = {.number = node->number, .record = next->record};

	memcpy(command.event, next->event, sizeof command.event);
	change_add(c, &command_node_sleep_type, &command);
}

static void armed_cb(void *ctx, const struct reply *reply)
{
	struct sleep_arming *a = ctx;
	const struct msgpack_object *result = reply->result;

	if (unpack_str(unpack_key(result, "macs"), a->macs, sizeof a->macs) &&
	    unpack_str(unpack_key(result, "problem"), a->problem, sizeof a->problem) && (a->macs[0] || a->problem[0]))
		a->answered = a->asked;
	a->is_pending = false;
}

static void request_arming(struct api *api, const struct sleep_node *n, struct sleep_arming *a)
{
	if (n->record.phase != SLEEP_ARMING || n->macs || a->is_pending)
		return;
	*a = (struct sleep_arming){.asked = n->record.revision, .is_pending = true};
	call_send(api_caller(api), "node.arm", ARGS(ARG_STR("node", n->name)), armed_cb, a);
}

static void proposed_cb(void *ctx, int, const struct store_result *)
{
	((struct sleep *)ctx)->is_proposing = false;
}

static void lead(struct api *api)
{
	struct sleep_survey *s = sleep_survey_new(api);
	struct sleep *own = sleep_of(api);
	struct sleep_change next;

	if (sleep_decide(&s->in, &next)) {
		const struct resource_key key = resource_key("sleep", s->rows[next.node].name);
		struct change c = {0};

		sleep_add_change(&s->rows[next.node], &next, &c);
		own->is_proposing = controller_propose(api, &key, &c, proposed_cb, own);
	}
	for (node_id_t id = 1; id <= NODES_MAX; id++)
		request_arming(api, &s->in.nodes[id], &own->watches[id].arming);
	sleep_survey_free(s);
}

static bool is_in_use(struct api *api)
{
	struct store_node rows[NODES_MAX];

	for (size_t i = 0, n = store_nodes(api->store, rows, NODES_MAX); i < n; i++)
		if (rows[i].sleep != SLEEP_AWAKE)
			return true;
	return node_policy(api->node)->sleep_after > 0;
}

/* ---- on every node, because the leader may be in another LAN ---- */

static void send_packets(struct api *api)
{
	struct store_node rows[NODES_MAX];
	struct sleep *own = sleep_of(api);

	for (size_t i = 0, n = store_nodes(api->store, rows, NODES_MAX); i < n; i++) {
		struct store_sleep record;
		struct err e = {0};

		if (rows[i].sleep != SLEEP_WAKING || rows[i].node == api->self || node_holds_vms(api->node))
			continue;
		store_sleep(api->store, rows[i].node, &record);
		if (wol_send(api->config->listen, record.macs, &e) < 0 && !own->cannot_send)
			log_warning("cannot wake node %s from here, ignoring: %s", rows[i].name, e.text);
		own->cannot_send = e.code < 0;
	}
}

static bool step(struct api *api)
{
	struct sleep *own = sleep_of(api);
	usec_t now = clock_boottime(), rest;

	if (now >= own->next_packets) {
		own->next_packets = now + PACKETS_EVERY;
		send_packets(api);
	}
	if (own->is_proposing || now < own->next_decision || !node_leads(api->node) || !controller_is_informed(api))
		return false;
	if (is_in_use(api))
		lead(api);
	else
		own->term = 0;
	rest = (clock_boottime() - now) * REST_FACTOR;
	own->next_decision = now + DECIDE_EVERY + (rest < REST_MAX ? rest : REST_MAX);
	return false;
}

/* ---- alerts ---- */

enum { SLEEP_FAILED, WAKE_FAILED };

static const struct alert_type alerts[] = {
	[SLEEP_FAILED] =
		{.code = "node-sleep-failed",
		 .severity = ALERT_WARNING,
		 .cause = "The node could not be emptied or powered off for its "
			  "[sleep](../guides/power.md#sleeping-nodes). The placement policy does not try again.",
		 .remedy = "correct the cause and try again, or dismiss this with `kedge node wake NAME`"},
	[WAKE_FAILED] = {.code = "node-wake-failed",
			 .severity = ALERT_WARNING,
			 .cause = "The node has not returned after magic packets were sent to it.",
			 .remedy = "power it on by hand and enable Wake-on-LAN in its firmware, or repeat `kedge node "
				   "wake NAME`"},
	{0},
};

static void find_alerts(struct trouble_list *l)
{
	node_set_t nodes = store_sleep_nodes(l->api->store);

	for (node_id_t id = 1; id <= NODES_MAX; id++) {
		struct store_sleep record;
		struct store_node row;

		if (!(nodes & node_set_of(id)) || !store_node(l->api->store, id, &row))
			continue;
		store_sleep(l->api->store, id, &record);
		if (record.phase == SLEEP_MISSING)
			(void)trouble_add(l, &alerts[WAKE_FAILED], row.name, "node %s did not wake", row.name);
		else if (record.failure[0])
			(void)trouble_add(l, &alerts[SLEEP_FAILED], row.name, "node %s did not go to sleep: %s",
					  row.name, record.failure);
	}
}

static void release(struct api *api)
{
	free(sleep_of(api)->watches);
}

const struct feature sleep_feature[] = {{
	.state_bytes = sizeof(struct sleep),
	.methods = sleep_methods,
	.alerts = alerts,
	.find_alerts = find_alerts,
	.step = step,
	.free = release,
}};

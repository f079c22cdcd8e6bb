/* SPDX-License-Identifier: Apache-2.0
 * The requests that put a node to sleep and wake it. Each can be repeated. */
#include "features/sleep/api/sleep.h"

#include "agent/api/requests/dry_run.h"
#include "agent/api/cluster/members.h"
#include "agent/api/requests/params.h"
#include "features/sleep/wol.h"

#include <stdio.h>

#define DEADLINE_SEC_MAX 86400
#define NAME             "name", PARAM_STRING, "the node's name", .required = true
#define DEADLINE "deadline_sec", PARAM_INTEGER, .help = "the time for a boot, or for a step without progress (300)"

static const struct param params_sleep[] = {
	{NAME},
	{"force", PARAM_BOOLEAN, .help = "proceed although the interface does not report Wake-on-LAN"},
	{DEADLINE},
	{0},
};

static const struct param params_wake[] = {{NAME}, {DEADLINE}, {0}};

static int read_deadline(const struct msgpack_object *params, usec_t *ret, struct err *e)
{
	uint64_t seconds = SLEEP_DEADLINE / USEC_PER_SEC;

	(void)unpack_u64(unpack_key(params, "deadline_sec"), &seconds);
	if (seconds < 1 || seconds > DEADLINE_SEC_MAX)
		return err_set(e, PROTO_E_INVALID, "the deadline must be from 1 s to 24 h");
	*ret = seconds * USEC_PER_SEC;
	return 0;
}

static int method_power(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	const struct sleep_watch *w = sleep_of(api)->watches;
	struct store_sleep record;
	struct store_node node;

	if (method_node_named(api, params, &node, e) < 0)
		return e->code;
	store_sleep(api->store, node.node, &record);
	w = w && w[node.node].revision == record.revision ? &w[node.node] : NULL;
	pack_map(out);
	pack_kv_str(out, "node", node.name);
	pack_kv_str(out, "sleep", store_sleep_phase_name(record.phase));
	pack_kv_str(out, "progress", w && w->progress[0] ? w->progress : NULL);
	pack_kv_str(out, "failure", record.failure[0] ? record.failure : NULL);
	pack_kv_bool(out, "wake_tested", record.is_proven);
	pack_end(out);
	return 0;
}

/* The record of a node that was just powered on by hand is out of date. */
static bool is_going_to_sleep(const struct sleep_node *n)
{
	return n->record.phase >= SLEEP_ARMING && n->record.phase <= SLEEP_ASLEEP &&
	       (!n->boot || n->boot == n->record.boot);
}

static int method_sleep(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct sleep_change next = {0};
	struct sleep_survey *s;
	struct store_node node;
	const char *refusal;
	bool is_repeated;

	if (method_node_named(api, params, &node, e) < 0)
		return e->code;
	if (!controller_is_informed(api))
		return err_set(e, PROTO_E_NO_LEADER, "the leader has just changed; repeat the request");
	s = sleep_survey_new(api);
	refusal = sleep_refusal(&s->in, node.node);
	next.record = sleep_begin(&s->in.nodes[node.node]);
	is_repeated = is_going_to_sleep(&s->in.nodes[node.node]);
	sleep_survey_free(s);
	if (is_repeated)
		return method_power(api, params, &(struct pack){.out = &c->result}, e);
	if (refusal)
		return err_set(e, PROTO_E_CONFLICT, "node '%s' cannot sleep: %s", node.name, refusal);
	if (read_deadline(params, &next.record.deadline, e) < 0)
		return e->code;
	(void)unpack_bool(unpack_key(params, "force"), &next.record.is_forced);
	(void)snprintf(next.event, sizeof next.event, "sleep requested by %.63s", api->caller->name);
	effect_add(c->effects, EFFECT_STOP, "node", node.name, "is emptied and powered off");
	dry_run_evacuate(api, &node, c->effects);
	sleep_add_change(&node, &next, c);
	return 0;
}

static int method_wake(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct sleep_change next = {0};
	struct store_sleep *r = &next.record;
	struct store_node node;
	bool is_on;

	if (method_node_named(api, params, &node, e) < 0)
		return e->code;
	store_sleep(api->store, node.node, r);
	if (read_deadline(params, &r->deadline, e) < 0)
		return e->code;
	is_on = r->phase < SLEEP_STOPPING && method_node_is_up(api, node.node);
	if (is_on && r->phase == SLEEP_AWAKE && !r->failure[0])
		return method_power(api, params, &(struct pack){.out = &c->result}, e);
	if (!is_on && r->phase < SLEEP_STOPPING)
		return err_set(e, PROTO_E_CONFLICT, "node '%s' is down, not asleep; power it on by hand", node.name);
	if (!is_on && node_holds_vms(api->node))
		return err_set(e, PROTO_E_CONFLICT, "the site is shut down; run kedge site resume first");
	r->phase = is_on ? SLEEP_AWAKE : SLEEP_WAKING;
	r->failure[0] = '\0';
	(void)snprintf(next.event, sizeof next.event, "%s by %.63s", is_on ? "sleep cancelled" : "wake requested",
		       api->caller->name);
	sleep_add_change(&node, &next, c);
	return 0;
}

static int method_arm(struct api *api, const struct msgpack_object *, struct pack *out, struct err *)
{
	char macs[SLEEP_MACS_BYTES] = "", problem[REASON_BYTES_MAX] = "";
	struct err failure = {0};

	if (wol_arm(api->config->listen, macs, &failure) < 0)
		text_fit(problem, sizeof problem, failure.text);
	pack_map(out);
	pack_kv_str(out, "macs", macs);
	pack_kv_str(out, "problem", problem);
	pack_end(out);
	return 0;
}

const struct method sleep_methods[] = {
	{"node.sleep", METHOD_DERIVED, VERB_ADMINISTER, "node", params_sleep, .is_strict = true, .change = method_sleep,
	 .applied = method_power, .summary = "Empty the node and power it off"},
	{"node.wake", METHOD_DERIVED, VERB_ADMINISTER, "node", params_wake, .is_strict = true, .change = method_wake,
	 .applied = method_power, .summary = "Power on the node by Wake-on-LAN"},
	{"node.power", METHOD_READ, VERB_READ, "node", params_name, .is_strict = true, .read = method_power,
	 .summary = "Read the progress of the node's sleep"},
	{"node.arm", METHOD_NODE, VERB_REPORT, "node", .is_internal = true, .read = method_arm},
	{0},
};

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

struct power_row {
	const char *node, *phase;
	const struct sleep_watch *watch;
	const struct store_sleep *record;
};

#define S struct power_row
static const struct result_key power_keys[] = {
	{"node", RESULT_STRING, FROM(node)},
	{"sleep", RESULT_STRING, FROM(phase),
	 .values = "awake|arming|copying|draining|powering-off|asleep|waking|missing"},
	{"progress", RESULT_STRING | OR_NULL, VIA(watch, progress)},
	{"failure", RESULT_STRING | OR_NULL, VIA(record, failure)},
	{"wake_tested", RESULT_BOOLEAN, VIA(record, is_proven)},
	{0},
};
#undef S
static const struct result power_result = {"NodePower", power_keys};

static int method_power(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	const struct sleep_watch *w = sleep_of(api)->watches;
	struct store_sleep record;
	struct store_node node;

	if (method_node_named(api, params, &node, e) < 0)
		return e->code;
	store_sleep(api->store, node.node, &record);
	w = w && w[node.node].revision == record.revision ? &w[node.node] : NULL;
	result_pack(out, &power_result,
		    &(struct power_row){node.name, store_sleep_phase_name(record.phase), w, &record});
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
		return err_suggest(e, err_set(e, PROTO_E_CONFLICT, "the site is shut down"), "site.resume", nullptr,
				   "; run kedge site resume first");
	r->phase = is_on ? SLEEP_AWAKE : SLEEP_WAKING;
	r->failure[0] = '\0';
	(void)snprintf(next.event, sizeof next.event, "%s by %.63s", is_on ? "sleep cancelled" : "wake requested",
		       api->caller->name);
	sleep_add_change(&node, &next, c);
	return 0;
}

struct arming {
	char macs[SLEEP_MACS_BYTES], problem[REASON_BYTES_MAX];
};

#define S struct arming
static const struct result_key arming_keys[] = {
	{"macs", RESULT_STRING, FROM(macs)},
	{"problem", RESULT_STRING, FROM(problem), .help = "empty if Wake-on-LAN is armed"},
	{0},
};
#undef S
static const struct result arming_result = {"WakeOnLan", arming_keys};

static int method_arm(struct api *api, const struct msgpack_object *, struct pack *out, struct err *)
{
	struct arming row = {0};
	struct err failure = {0};

	if (wol_arm(api->config->listen, row.macs, &failure) < 0)
		text_fit(row.problem, sizeof row.problem, failure.text);
	result_pack(out, &arming_result, &row);
	return 0;
}

const struct method sleep_methods[] = {
	{"node.sleep", METHOD_DERIVED, VERB_ADMINISTER, "node", params_sleep, .is_strict = true, .change = method_sleep,
	 .applied = method_power, .summary = "Empty the node and power it off", .result = &power_result},
	{"node.wake", METHOD_DERIVED, VERB_ADMINISTER, "node", params_wake, .is_strict = true, .change = method_wake,
	 .applied = method_power, .summary = "Power on the node by Wake-on-LAN", .result = &power_result},
	{"node.power", METHOD_READ, VERB_READ, "node", params_name, .is_strict = true, .read = method_power,
	 .summary = "Read the progress of the node's sleep", .result = &power_result},
	{"node.arm", METHOD_NODE, VERB_REPORT, "node", .is_internal = true, .read = method_arm,
	 .result = &arming_result},
	{0},
};

/* SPDX-License-Identifier: Apache-2.0
 * The alerts, the silences and the failure tolerance in the cluster's status. */
#include "agent/api/alerts/silences.h"
#include "agent/api/requests/scope.h"
#include "agent/api/standby/promise.h"
#include "agent/node/votes/votes.h"

#include <stdlib.h>
#include <string.h>

struct alert_row {
	const struct trouble *trouble;
	const struct store_alert *cause;
	const struct silence *silence;
	const char *code, *severity, *cause_code, *symptom_of;
	usec_t since;
	bool is_advisory;
};

#define S struct alert_row
static const struct result_key cause_keys[] = {
	{"code", RESULT_STRING, FROM(cause_code)},
	{"object", RESULT_STRING, VIA(cause, object)},
	{0},
};
#undef S
static const struct result cause_result = {"Cause", cause_keys};

#define S struct alert_row
static const struct result_key alert_keys[] = {
	{"code", RESULT_STRING, FROM(code)},
	{"severity", RESULT_STRING, FROM(severity), .values = "warning|critical"},
	{"object", RESULT_STRING, VIA(trouble, object)},
	{"project", RESULT_STRING | OR_ABSENT, VIA(trouble, project), .help = "whose operators may silence it"},
	{"object_kind", RESULT_STRING | OR_ABSENT, VIA(trouble, object_kind),
	 .help = "if a project can own the object"},
	{"text", RESULT_STRING, VIA(trouble, text)},
	{"since", RESULT_TIME | OR_NULL, FROM(since)},
	{"remedy", RESULT_STRING | OR_NULL, VIA(trouble, remedy)},
	{"caused_by", RESULT_OBJECT, WHEN(cause), .of = &cause_result, .help = "the alert from which this one follows"},
	{"symptom_of", RESULT_STRING | OR_ABSENT, FROM(symptom_of),
	 .help = "the code of the alert that reports the same fault of this object"},
	{"silence", RESULT_OBJECT | OR_ABSENT, BEHIND(silence), .of = &silence_result},
	{"advisory", RESULT_BOOLEAN | OR_ABSENT, FROM(is_advisory), .help = "it never fails a fleet rollout"},
	{0},
};
#undef S
static const struct result alert_result = {"Alert", alert_keys};

struct troubles {
	struct api *api;
	struct trouble *v;
	struct store_alert *known;
	size_t n, n_known;
	struct silences silences;
	bool has_tables, survives;
	const char *failover; /* NULL: not known */
	char may_fail[NODE_TOLERANCE_BYTES];
	node_set_t survivable;
	char only_voter[NAME_BYTES_MAX];
};

static void put_problems(const void *row, struct result_out *out)
{
	const struct troubles *all = row;

	for (size_t i = 0; i < all->n; i++)
		result_put_text(out, all->v[i].text);
}

static void put_alert(const struct troubles *all, const struct trouble *t, const struct store_alert *cause,
		      struct result_out *out)
{
	struct alert_row row = {
		.trouble = t,
		.cause = cause,
		.silence = store_silence_of(&all->silences, t->key, silence_severity(t, all->known, all->n_known)),
		.code = t->code->code,
		.is_advisory = t->code->is_advisory,
		.severity = t->severity == ALERT_CRITICAL ? "critical" : "warning",
		.cause_code = cause ? alert_code_of_key(cause->key)->code : nullptr};

	for (size_t i = 0; i < all->n_known; i++)
		if (strcmp(all->known[i].key, t->key) == 0)
			row.since = all->known[i].since;
	if (cause && strcmp(t->object, cause->object) == 0 && !t->object_kind)
		row.symptom_of = row.cause_code;
	result_put_row(out, &row);
}

static void put_alerts(const void *row, struct result_out *out)
{
	const struct troubles *all = row;
	struct store_alert *shown = troubles_as_recorded(all->v, all->n);

	for (size_t i = 0; i < all->n; i++)
		put_alert(all, &all->v[i],
			  all->has_tables ? alert_find_cause(all->api, &shown[i], shown, all->n) : nullptr, out);
	free(shown);
}

static void put_silences(const void *row, struct result_out *out)
{
	const struct troubles *all = row;

	silences_put(all->api, &all->silences, out);
}

static void put_survivable(const void *row, struct result_out *out)
{
	const struct troubles *all = row;
	struct store_node node;

	for (node_set_t left = all->survivable; left; left &= left - 1)
		if (store_node(all->api->store, (node_id_t)__builtin_ctzll(left) + 1, &node))
			result_put_text(out, node.name);
}

#define S struct troubles
static const struct result_key troubles_keys[] = {
	{"problems", RESULT_STRING | AS_LIST, .put = put_problems, .help = "the texts of the alerts"},
	{"alerts", RESULT_OBJECT | AS_LIST, .put = put_alerts, .of = &alert_result},
	{"silences", RESULT_OBJECT | AS_LIST | OR_ABSENT, .put = put_silences, .of = &listed_silence_result},
	{"survives_node_failure", RESULT_BOOLEAN, FROM(survives), WHEN(failover),
	 .help = "false only if `failover` is no"},
	{"failover", RESULT_STRING | OR_NULL | MAY_LACK, FROM(failover), .values = "yes|unverified|no",
	 .help = "whether all VMs can fail over; from the leader"},
	{"may_fail", RESULT_STRING, FROM(may_fail), KNOWN(failover), .help = "the same as a sentence"},
	{"survives_failure_of", RESULT_STRING | AS_LIST | MAY_LACK, .put = put_survivable, WHEN(failover),
	 .help = "the members that are up, and of which any one may fail"},
	{"only_voter", RESULT_STRING | OR_NULL | MAY_LACK, FROM(only_voter),
	 .help = "the node that has the quorum alone, while another member is away or drained"},
	{0},
};
#undef S
const struct result troubles_result = {"Troubles", troubles_keys};

void troubles_pack(struct api *api, struct pack *p, bool quorum)
{
	struct troubles all = {.api = api,
			       .known = xcalloc(ALERTS_MAX, sizeof *all.known),
			       .has_tables = !store_awaits_level(api->store)};
	struct store_node voter;

	if (all.has_tables) {
		all.n_known = store_alerts(api->store, all.known, ALERTS_MAX);
		all.silences = silences_in_effect(api, all.known, all.n_known);
	}
	for (size_t i = 0, found = troubles_find(api, quorum, &all.v); i < found; i++)
		if (scope_shows_alert(api, api->caller, all.v[i].code, all.v[i].object, all.v[i].project))
			all.v[all.n++] = all.v[i];
	if (node_leads(api->node) && all.has_tables && !scope_is_member(api->caller)) {
		enum promise_answer answer = promise_of_cluster(api, all.may_fail);

		all.survives = answer != PROMISE_NO;
		all.failover = promise_answer_name(answer);
		all.survivable = promise_of_members(api, answer);
	}
	if (all.has_tables && store_node(api->store, votes_only_voter(api->node), &voter))
		text_fit(all.only_voter, sizeof all.only_voter, voter.name);
	result_pack_keys(p, &troubles_result, &all);
	free(all.silences.v);
	free(all.known);
	free(all.v);
}

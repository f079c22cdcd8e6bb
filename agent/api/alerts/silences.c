/* SPDX-License-Identifier: Apache-2.0
 * Derives the silences in effect from the stored ones, and shows them. */
#include "agent/api/alerts/silences.h"

#include "agent/api/feature.h"
#include "agent/api/requests/scope.h"
#include "agent/api/vms/passthrough.h"

#include <string.h>

/* ---- causes ---- */

/* A volume that was created during the absence has no replica there. */
static bool lacks_only(const struct store_volume *v, node_id_t node)
{
	for (const struct store_replica *r = v->members; r < v->members + v->n_members; r++)
		if (r->node != node && !store_replica_is_good(r))
			return false;
	return store_volume_on(v, node) || v->n_members < v->replicas;
}

bool alert_follows_from(struct api *api, const struct store_alert *alert, node_id_t node)
{
	const struct alert_type *code = alert->severity == ALERT_CRITICAL ? NULL : alert_code_of_key(alert->key);
	const struct store_volume *disks = NULL;
	const struct store_vm *vm = NULL;
	struct store_volume volume;
	struct store_node row;
	size_t n = 0;

	if (code == &core_alerts[ALERT_CA_ROTATION_INCOMPLETE])
		return method_find_node(api, alert->object) == node;
	if (!store_node(api->store, node, &row) || store_node_is_witness(&row))
		return false;
	if (code == &core_alerts[ALERT_VOLUME_DEGRADED])
		return store_volume(api->store, alert->object, &volume) && lacks_only(&volume, node);
	if (code == &core_alerts[ALERT_VM_NO_FAILOVER] || (code && strcmp(code->code, "snapshots-degraded") == 0))
		vm = node_find_vm(api->node, alert->object);
	if (vm)
		disks = node_guest_disks(api->node, vm, &n);
	for (size_t i = 0; i < n; i++)
		if (lacks_only(&disks[i], node))
			return true;
	return code == &core_alerts[ALERT_FAILOVER_CAPACITY_LOW];
}

node_id_t alert_absent_node(struct api *api, const struct store_alert *alert)
{
	const struct alert_type *code = alert_code_of_key(alert->key);

	return code == &core_alerts[ALERT_NODE_DOWN] || code == &core_alerts[ALERT_NODE_SHUT_DOWN]
		       ? method_find_node(api, alert->object)
		       : 0;
}

/* Returns the node whose replicas are out of service according to @alert, or 0. */
static node_id_t failed_node(struct api *api, const struct store_alert *alert)
{
	static const int codes[] = {ALERT_NODE_DOWN,        ALERT_NODE_SHUT_DOWN, ALERT_NODE_OUTDATED,
				    ALERT_NODE_QUARANTINED, ALERT_AGENT_CRASHING, ALERT_DISK_UNRESPONSIVE};
	const struct alert_type *code = alert_code_of_key(alert->key);

	for (size_t i = 0; i < ARRAY_LEN(codes); i++)
		if (code == &core_alerts[codes[i]])
			return method_find_node(api, alert->object);
	return 0;
}

static bool explains(struct api *api, const struct store_alert *cause, const struct store_alert *alert)
{
	node_id_t node = failed_node(api, cause);

	if (node)
		return alert_follows_from(api, alert, node);
	return alert_code_of_key(cause->key) == &core_alerts[ALERT_DEVICE_UNAVAILABLE] &&
	       cause->severity == ALERT_CRITICAL &&
	       alert_code_of_key(alert->key) == &core_alerts[ALERT_VM_NOT_RUNNING] &&
	       passthrough_belongs_to(api, cause->object, alert->object);
}

const struct store_alert *alert_find_cause(struct api *api, const struct store_alert *alert,
					   const struct store_alert *all, size_t n)
{
	const struct store_alert *cause = NULL;

	/* The alerts of a project's objects can be hundreds, and none of them is a cause. */
	for (size_t i = 0; i < n; i++)
		if (!strchr(all[i].key, ALERT_PROJECT_MARK) && explains(api, &all[i], alert))
			return &all[i];
	FEATURES_WITH (find_cause)
		cause = cause ? cause : (*f)->find_cause(api, alert, all, n);
	return cause;
}

/* ---- in effect ---- */

static bool is_about_outage(const char *code)
{
	static const char *const codes[] = {"node-down",         "node-shut-down", "vm-not-running",
					    "vm-not-responding", "vm-restarting",  "vm-boot-loop"};

	for (size_t i = 0; i < ARRAY_LEN(codes); i++)
		if (strcmp(codes[i], code) == 0)
			return true;
	return false;
}

static const struct store_alert *find_recorded(const struct store_alert *alerts, size_t n, const char *key)
{
	for (size_t i = 0; i < n; i++)
		if (strcmp(alerts[i].key, key) == 0)
			return &alerts[i];
	return NULL;
}

/* Any other alert may come and go under its silence, as one with a threshold does. */
static bool has_outlived_outage(const struct silence *s, const struct store_alert *recorded, usec_t now)
{
	return s->began_by && is_about_outage(s->code) && (recorded ? recorded->since : now) > s->began_by;
}

void silences_derive(struct silences *all, const struct store_alert *alert, struct silence like)
{
	const struct alert_type *code = alert_code_of_key(alert->key);

	if (store_silence_of(all, alert->key, alert->severity))
		return;
	memcpy(like.key, alert->key, sizeof like.key);
	memcpy(like.object, alert->object, sizeof like.object);
	text_fit(like.code, sizeof like.code, code ? code->code : "unknown");
	like.severity = alert->severity;
	store_silences_add(all, &like);
}

/* Adds a silence for each of the @n @alerts that is a consequence of a silenced one. */
static void cover_consequences(struct api *api, const struct store_alert *alerts, size_t n, struct silences *all)
{
	for (size_t i = 0; i < n && all->n > 0; i++) {
		const struct store_alert *cause = alert_find_cause(api, &alerts[i], alerts, n);
		const struct silence *silence = cause ? store_silence_of(all, cause->key, cause->severity) : NULL;
		struct silence terms;

		if (!silence)
			continue;
		terms = *silence;
		memcpy(terms.node, cause->object, sizeof terms.node);
		silences_derive(all, &alerts[i], terms);
	}
}

struct silences silences_in_effect(struct api *api, const struct store_alert *alerts, size_t n)
{
	struct silences all = store_silences(api->store, clock_cluster());

	for (size_t i = 0; i < all.n; i++)
		if (has_outlived_outage(&all.v[i], find_recorded(alerts, n, all.v[i].key), all.now))
			all.v[i].until = 0;
	cover_consequences(api, alerts, n, &all);
	FEATURES_WITH (withhold)
		(*f)->withhold(api, alerts, n, &all);
	return all;
}

/* ---- shown ---- */

uint32_t silence_severity(const struct trouble *t, const struct store_alert *known, size_t n_known)
{
	uint32_t severity = t->severity;

	for (size_t i = 0; i < n_known; i++)
		if (known[i].severity > severity && strcmp(known[i].key, t->key) == 0)
			severity = known[i].severity;
	return severity;
}

bool silence_is_shown(struct api *api, const struct silence *s, char ret_project[NAME_BYTES_MAX])
{
	struct store_resource row;

	alert_project(api->store, s->key, s->object, ret_project);
	if (strcmp(ret_project, PROJECT_DEFAULT) != 0 && store_resource(api->store, PROJECT_KIND, ret_project, &row) &&
	    row.uid > s->revision)
		ret_project[0] = '\0'; /* a later project has the same name */
	return scope_shows_alert(api, api->caller, alert_code_of_key(s->key), s->object, ret_project);
}

#define S struct silence
static const struct result_key silence_keys[] = {
	{"code", RESULT_STRING, FROM(code)},
	{"object", RESULT_STRING, FROM(object)},
	{"until", RESULT_TIME, FROM(until)},
	{"by", RESULT_STRING, FROM(by)},
	{"reason", RESULT_STRING, FROM(reason)},
	{"node", RESULT_STRING | OR_ABSENT, FROM(node),
	 .help = "if it follows from the silence of that node or device"},
	{"window", RESULT_STRING | OR_ABSENT, FROM(window), .help = "if it follows from a maintenance window"},
	{0},
};
#undef S
const struct result silence_result = {"Silence", silence_keys};

struct listed_silence {
	const struct silence *silence;
	char project[NAME_BYTES_MAX];
};

#define S struct listed_silence
static const struct result_key listed_silence_keys[] = {
	{"", RESULT_KEYS, BEHIND(silence), .of = &silence_result},
	{"project", RESULT_STRING | OR_ABSENT, FROM(project), .help = "whose operators may end it"},
	{0},
};
#undef S
const struct result listed_silence_result = {"ListedSilence", listed_silence_keys};

void silences_put(struct api *api, const struct silences *all, struct result_out *out)
{
	for (const struct silence *s = all->v; s && s < all->v + all->n; s++) {
		struct listed_silence row = {.silence = s};

		if (s->until > all->now && !s->node[0] && !s->window[0] && silence_is_shown(api, s, row.project))
			result_put_row(out, &row);
	}
}

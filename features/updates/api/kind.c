/* SPDX-License-Identifier: Apache-2.0
 * Host updates as resources: their status, their health, and what they wait for. */
#include "features/updates/api/updates.h"

#include "agent/api/apply/apply_place.h"
#include "agent/api/objects/effects.h"
#include "agent/api/objects/readiness.h"
#include "agent/power/power.h"
#include "base/codec.h"
#include "base/features.h"
#include "proto/resource/recurring.h"
#include "store/objects/owners.h"

#include <stdio.h>
#include <string.h>

#define F(kind, field) MESSAGE_FIELD(struct update_status, kind, field)
static const struct message_field fields[] = {
	F(U64, digest),    F(U64, attempt),       F(U64, unconfirmed), F(U64, phase), F(U64, task),     F(U64, node),
	F(U64, power),     F(U64, confirmed),     F(STR, target),      F(STR, error), F(U64, schedule), F(U64, due),
	F(U64, may_recur), F(U64, was_postponed), F(STR, left_out),    F(U64, began)};
#define SCHEDULE_FIELDS 6 /* the last ones */

struct message_type update_status_type(const struct host_update_spec *spec)
{
	return (struct message_type){0, "update_status", sizeof(struct update_status),
				     ARRAY_LEN(fields) - (spec->schedule[0] ? 0 : SCHEDULE_FIELDS), fields};
}

static uint64_t digest_of(const struct host_update_spec *s)
{
	char text[3 * NAME_BYTES_MAX];

	(void)snprintf(text, sizeof text, "%s %s", s->version, s->node);
	return fnv64(FNV64_START, text, strlen(text));
}

void update_reset(struct update_status *s)
{
	*s = (struct update_status){.digest = s->digest,
				    .attempt = s->attempt,
				    .power = s->power,
				    .unconfirmed = s->unconfirmed,
				    .schedule = s->schedule,
				    .due = s->due};
}

usec_t update_next_run(const struct update *u)
{
	struct update_status s = u->status;

	if (update_is_halted(&s) || calendar_parse_schedule(u->spec.schedule, &(struct calendar){0}, NULL) < 0)
		return 0;
	(void)schedule_step(u->spec.schedule, clock_cluster(), &s.schedule, &s.due);
	return s.due;
}

static struct update load(struct api *api, const char *name)
{
	struct update u = {0};
	struct message_type type;
	bool is_requested;

	(void)kind_load(api, &host_update_ops, name, &u.spec);
	type = update_status_type(&u.spec);
	store_status_load(api->store, HOST_UPDATE_KIND, name, &type, &u.status);
	if (u.status.node)
		return u;
	if (u.status.unconfirmed && !store_node(api->store, (node_id_t)u.status.unconfirmed, &(struct store_node){0}))
		u.status.unconfirmed = 0;
	is_requested = u.spec.attempt > u.status.attempt && u.spec.attempt > 1;
	if (u.status.digest != digest_of(&u.spec) || is_requested) {
		update_reset(&u.status);
		if (u.spec.schedule[0] && !is_requested && !u.status.unconfirmed)
			u.status.phase = UPDATE_IDLE;
	}
	u.status.digest = digest_of(&u.spec);
	u.status.attempt = u.spec.attempt;
	return u;
}

size_t updates_load(struct api *api, struct update ret[UPDATES_MAX])
{
	char names[UPDATES_MAX][NAME_BYTES_MAX];
	size_t n = store_resource_names(api->store, HOST_UPDATE_KIND, "", names, UPDATES_MAX);

	for (size_t i = 0; i < n; i++)
		ret[i] = load(api, names[i]);
	return n;
}

node_id_t updates_unconfirmed(const struct update *all, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (all[i].status.unconfirmed)
			return (node_id_t)all[i].status.unconfirmed;
	return 0;
}

size_t update_nodes(struct api *api, const struct update *u, struct store_node ret[NODES_MAX])
{
	size_t count = 0;

	if (u->status.phase == UPDATE_DONE || u->status.phase == UPDATE_IDLE)
		return 0;
	for (size_t i = 0, n = store_hosts(api->store, ret, NODES_MAX); i < n; i++)
		if ((!u->spec.node[0] || strcmp(u->spec.node, ret[i].name) == 0) &&
		    !(u->status.confirmed & power_node_bit(ret[i].node)))
			ret[count++] = ret[i];
	return count;
}

/* One upgrade ends before the next begins, so that at most two releases work together. A return does not wait. */
static bool awaits_level(struct api *api, const char *target)
{
	struct release own, next;

	return store_level(api->store) < CLUSTER_LEVEL && host_update_release(version_own(), &own) &&
	       host_update_release(target, &next) &&
	       (own.major == next.major ? own.minor < next.minor : own.major < next.major);
}

static int explain_level(struct api *api, struct err *e)
{
	struct store_node nodes[NODES_MAX];

	for (size_t i = 0, n = store_nodes(api->store, nodes, NODES_MAX); i < n; i++)
		if (nodes[i].node != api->self && net_peer_level(api->net, nodes[i].node) < CLUSTER_LEVEL)
			return err_set(e, PROTO_E_CONFLICT,
				       "waiting for you to upgrade %s, which holds back the feature level",
				       nodes[i].name);
	return err_set(e, PROTO_E_NOT_YET, "waiting for the feature level to rise after the previous upgrade");
}

/* The update would end an administrator's drain. */
static int check_drains(struct api *api, const struct update *u, struct err *e)
{
	struct store_node nodes[NODES_MAX];
	struct update all[UPDATES_MAX];
	node_id_t held = updates_unconfirmed(all, updates_load(api, all));

	for (size_t i = 0, n = update_nodes(api, u, nodes); i < n; i++) {
		struct node_peer_status s;

		node_peer_status(api->node, nodes[i].node, &s);
		if (s.info.draining && nodes[i].node != held)
			return err_set(e, PROTO_E_CONFLICT, "waiting for the drained node %s (kedge node undrain)",
				       nodes[i].name);
	}
	return 0;
}

static int check_start(struct api *api, const struct update *u, struct err *e)
{
	if (holds_ask(api, ACTOR_HOSTS_QUEUE, NULL, u->spec.window, e) != HOLD_NONE)
		return e->code;
	return awaits_level(api, u->status.target) ? explain_level(api, e) : check_drains(api, u, e);
}

bool update_waits(struct api *api, const struct update *u, struct err *ret_why)
{
	struct store_node nodes[NODES_MAX];
	size_t n = update_nodes(api, u, nodes);

	for (size_t i = 0; i < n; i++) {
		const struct software *s = updates_report(api, nodes[i].node);

		if (store_node_is_off(&nodes[i]))
			return err_set(ret_why, PROTO_E_NOT_YET, "waiting for node %s to wake", nodes[i].name) < 0;
		if (!s)
			return err_set(ret_why, PROTO_E_UNREACHABLE,
				       "waiting for node %s, which is down or lacks kedge-host.socket",
				       nodes[i].name) < 0;
		if (u->status.task && s->task != u->status.task)
			return err_set(ret_why, PROTO_E_NOT_YET, "%s updates on %s%s%s",
				       u->status.phase == UPDATE_CHECKING ? "checking for" : "downloading",
				       nodes[i].name, s->progress[0] ? ": " : "", s->progress) < 0;
	}
	return n > 0 && u->status.phase == UPDATE_INSTALLING && check_start(api, u, ret_why) < 0;
}

static void predict_wait(struct plan *plan, const struct store_node *node)
{
	if (!updates_report(plan->api, node->node) && !store_node_is_off(node))
		effect_add(plan->places->effects, EFFECT_BLOCKED, HOST_UPDATE_KIND, plan->name,
			   "waits for node %s, which is down or lacks kedge-host.socket", node->name);
}

/* The plan names what a reboot would interrupt now. */
static int validate(struct plan *plan, struct mistake *)
{
	const struct update u = {.spec = *(const struct host_update_spec *)plan->spec};
	const struct host_update_spec *old = plan->old;
	struct power_problems problems = {0};
	struct store_node nodes[NODES_MAX];
	uint64_t set = 0;

	if (schedule_is_by_rollout(u.spec.schedule)) {
		plan->level = FEATURE_FLEET_RUNS;
		plan->feature = "schedule: " SCHEDULE_BY_ROLLOUT;
	}
	if (old && digest_of(old) == digest_of(&u.spec) && old->attempt >= u.spec.attempt &&
	    old->allow_restart == u.spec.allow_restart && (old->schedule[0] || !u.spec.schedule[0]))
		return 0;
	for (size_t i = 0, n = update_nodes(plan->api, &u, nodes); i < n; i++) {
		set |= power_node_bit(nodes[i].node);
		predict_wait(plan, &nodes[i]);
	}
	site_check_reboot(plan->api, set, &problems);
	for (size_t i = 0; i < problems.n && i <= POWER_PROBLEMS_MAX; i++) {
		bool goes_on = u.spec.allow_restart && !problems.is_fatal;

		effect_add(plan->places->effects, goes_on ? EFFECT_STOP : EFFECT_BLOCKED, HOST_UPDATE_KIND, plan->name,
			   "%s: %s", goes_on ? "may interrupt guests" : "may not proceed",
			   i < POWER_PROBLEMS_MAX ? problems.texts[i] : "there are further reasons");
	}
	return 0;
}

static void readiness(struct api *api, const char *name, struct readiness *ret)
{
	const struct update u = load(api, name);
	struct err why = {.text = "in progress"};

	if (u.status.phase == UPDATE_FAILED)
		readiness_fail(ret, NEEDS_REPAIR, "%s", u.status.error);
	if (u.status.phase >= UPDATE_DONE)
		return;
	if (u.status.node)
		site_describe_power(api, why.text);
	else
		(void)update_waits(api, &u, &why);
	readiness_wait(ret, u.status.phase == UPDATE_NEW && why.code ? NEEDS_OTHERS : NEEDS_NOTHING, "%s", why.text);
}

struct status_row {
	const struct update_status *status;
	const char *state, *remaining[NODES_MAX];
	size_t n_remaining;
	usec_t next_run;
};

#define S struct status_row
static const struct result_key status_keys[] = {
	{"state", RESULT_STRING, FROM(state),
	 .values = "new|checking|downloading|waiting|installing|done|failed|idle|unknown"},
	{"target", RESULT_STRING | OR_NULL, VIA(status, target), .help = "the version that it installs"},
	{"remaining", RESULT_STRING | AS_LIST, EACH(remaining, n_remaining), .help = "the nodes"},
	{"error", RESULT_STRING | OR_NULL, VIA(status, error)},
	{"next_run", RESULT_TIME | OR_NULL, FROM(next_run)},
	{"left_out", RESULT_STRING | OR_NULL, VIA(status, left_out), .help = "why a scheduled run was"},
	{0},
};
#undef S
static const struct result status_result = {"HostUpdateStatus", status_keys};

static void status(struct api *api, const char *name, struct pack *p)
{
	static const char *const states[] = {"new", "checking", "downloading", "installing", "done", "failed", "idle"};
	const struct update u = load(api, name);
	struct store_node nodes[NODES_MAX];
	const char *state = u.status.phase < ARRAY_LEN(states) ? states[u.status.phase] : "unknown";
	struct status_row row = {.status = &u.status,
				 .state = u.status.phase == UPDATE_INSTALLING && !u.status.node ? "waiting" : state,
				 .n_remaining = update_nodes(api, &u, nodes),
				 .next_run = update_next_run(&u)};

	for (size_t i = 0; i < row.n_remaining; i++)
		row.remaining[i] = nodes[i].name;
	result_pack(p, &status_result, &row);
}

/* An update that continued would reboot the new nodes during the recovery. A schedule resumes, unless it had
 * halted. */
static void restore_status(const void *spec, const struct msgpack_object *old, struct buf *ret)
{
	const struct host_update_spec *update = spec;
	const struct message_type type = update_status_type(update);
	struct update_status s = {0};

	(void)unpack_u64(unpack_key(old, "may_recur"), &s.may_recur);
	(void)unpack_u64(unpack_key(old, "digest"), &s.digest);
	(void)unpack_u64(unpack_key(old, "attempt"), &s.attempt);
	(void)unpack_u64(unpack_key(old, "phase"), &s.phase);
	(void)unpack_str(unpack_key(old, "target"), s.target, sizeof s.target);
	if (update->schedule[0] && !update_is_halted(&s))
		s = (struct update_status){
			.digest = digest_of(update), .attempt = update->attempt, .phase = UPDATE_IDLE};
	else if (s.phase != UPDATE_DONE || s.digest != digest_of(update) || s.attempt < update->attempt)
		s = (struct update_status){
			.digest = digest_of(update),
			.attempt = update->attempt,
			.phase = UPDATE_FAILED,
			.error = "not complete at the lost site's last backup; raise attempt to run it, or delete it"};
	store_status_pack(&type, &s, ret);
}

const struct kind_ops host_update_ops = {.kind = &host_update_kind,
					 .access.read = NET_ROLE_VIEWER,
					 .limit = UPDATES_MAX,
					 .is_one_time = true,
					 .restore_status = restore_status,
					 .validate = validate,
					 .readiness = readiness,
					 .status = status,
					 .status_result = &status_result};

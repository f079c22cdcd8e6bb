/* SPDX-License-Identifier: Apache-2.0
 * The controller of VM sets. It visits at most one set per event loop iteration, and takes one step per visit. */
#include "features/sets/api/vm_sets.h"

#include "agent/api/apply/apply_place.h"
#include "agent/node/growth.h"
#include "agent/api/vms/holds.h"
#include "features/audit/api/feature.h"
#include "features/audit/audit.h"
#include "features/load_balancers/api/services.h"
#include "features/sets/api/feature.h"
#include "features/sets/kinds/vm_set.h"
#include "store/backups/site_notes.h"
#include "store/database/unreadable.h"
#include "base/derive.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define ROUND_PAUSE  (500 * USEC_PER_MS)
#define RETRY_AFTER  (5 * USEC_PER_SEC)
#define RETRY_LOGGED (60 * USEC_PER_SEC) /* after a refusal that cost a log entry */
#define CRASHES      3
#define CHECK_PAUSE  500 /* times the duration of a check of the reserve, which all sets may repeat */

struct member_timers {
	uint64_t number;
	struct set_health health;
	usec_t drained_since;
};

struct set_timers {
	char name[NAME_BYTES_MAX];
	uint64_t uid, revision;
	struct set_pressure pressure;
	struct err refusal;
	usec_t retry_at, refuse_at;
	struct err limit;   /* why no further member fits */
	usec_t limit_until; /* that is not checked again before */
	usec_t alert_at;    /* 0: the set is not limited */
	bool is_blocked;    /* the store has refused a step other than a creation */
	struct member_timers members[GROUP_VMS_MAX];
};

struct vm_sets {
	uint64_t term;
	usec_t next;
	char cursor[NAME_BYTES_MAX];
	struct set_timers all[VM_SETS_MAX];
	/* The entry in flight: */
	struct set_timers *pending;
	struct resource_key object; /* that it creates or deletes */
	bool creates;
};

struct visit {
	struct api *api;
	struct resource_key key;
	struct vm_set_spec spec;
	struct vm_set_status status;
	struct set_timers *timers;
	uint64_t version;
	size_t n;
	struct member_vm members[GROUP_VMS_MAX];
	struct set_member seen[GROUP_VMS_MAX];
	struct set_demand demand;
	struct change change;
	bool may_retry;
	bool awaits_node; /* a refusal is not reported yet */
};

bool vm_sets_exist(struct api *api)
{
	char name[1][NAME_BYTES_MAX];

	return store_resource_names(api->store, VM_SET_KIND, "", name, 1) > 0;
}

bool vm_set_stays_limited(struct api *api, const char *name)
{
	const struct vm_sets *sets = sets_state(api)->sets;

	for (size_t i = 0; sets && sets->term == api->controllers->term && i < VM_SETS_MAX; i++)
		if (strcmp(sets->all[i].name, name) == 0)
			return sets->all[i].alert_at && clock_boottime() >= sets->all[i].alert_at;
	return false;
}

static struct set_timers *find_timers(struct api *api, const char *name)
{
	struct set_timers *all = sets_state(api)->sets->all, *t = NULL;
	struct store_resource row;

	for (size_t i = 0; i < VM_SETS_MAX && !t; i++)
		t = strcmp(all[i].name, name) == 0 ? &all[i] : NULL;
	for (size_t i = 0; i < VM_SETS_MAX && !t; i++)
		t = store_resource(api->store, VM_SET_KIND, all[i].name, &row) ? NULL : &all[i];
	CHECK(t && store_resource(api->store, VM_SET_KIND, name, &row));
	if (t->uid != row.uid || strcmp(t->name, name) != 0)
		*t = (struct set_timers){.uid = row.uid};
	text_fit(t->name, sizeof t->name, name);
	if (t->revision != row.revision) {
		t->revision = row.revision;
		t->retry_at = t->limit_until = 0;
		t->pressure = (struct set_pressure){0};
	}
	return t;
}

/* ---- observing ---- */

static uint32_t crowding_at(const struct visit *v, node_id_t node)
{
	node_set_t zone = node ? node_zone(v->api->node, node) : 0;
	uint32_t crowding = 0;

	for (const struct member_vm *m = v->members; m < v->members + v->n; m++)
		if (m->vm->owner && m->status.phase != SET_DRAINING && (zone & node_set_of(m->vm->owner)))
			crowding += GROUP_VMS_MAX + (uint32_t)(m->vm->owner == node);
	return crowding;
}

/* The time runs once no balancer sends it new connections. */
static bool is_drained(struct api *api, const struct member_vm *m, struct member_timers *t)
{
	struct backend_verdict verdict = backend_verdict(api, m->vm->spec.name);

	if (verdict.is_used || !t->drained_since)
		t->drained_since = clock_boottime();
	return !verdict.is_used && clock_boottime() - t->drained_since >= verdict.drain;
}

static struct set_member observe_member(const struct visit *v, const struct member_vm *m, struct member_timers *t)
{
	bool passes = m->condition == SET_PASSING;
	bool is_busy = !passes && m->status.phase == SET_PROVEN && m->is_running && set_is_overloaded(&v->demand);

	set_observe(&t->health, is_busy ? SET_EXCUSED : m->condition, v->spec.min_ready, clock_boottime());
	return (struct set_member){
		.number = (uint32_t)m->status.number,
		.phase = (enum set_phase)m->status.phase,
		.is_current = m->status.version == v->version,
		.is_ready = passes && (m->status.phase != SET_NEW || t->health.passing_for >= v->spec.min_ready),
		.is_unhealthy = t->health.unready_for >= v->spec.ready_timeout,
		.is_crashing = m->vm->fails >= CRASHES,
		.is_drained = m->status.phase == SET_DRAINING && is_drained(v->api, m, t) &&
			      !member_awaits_drain(&v->spec, m),
		.is_deleted = m->vm->deleting,
		.is_isolated = store_is_isolated(v->api->store, m->vm->spec.name),
		.is_lost = m->is_lost,
		.crowding = crowding_at(v, m->vm->owner),
	};
}

static void observe(struct visit *v)
{
	struct member_timers timers[GROUP_VMS_MAX] = {{0}};
	struct vm_set_private private;

	vm_set_load_private(v->api, v->key.name, &private);
	v->version = private.version;
	buf_free(&private.user_data);
	v->n = vm_set_members(v->api, v->key.name, v->members);
	vm_set_demand(v->api, &v->spec, v->members, v->n, &v->demand);
	v->demand.current = (uint32_t)v->status.desired;
	for (size_t i = 0; i < v->n; i++) {
		timers[i].number = v->members[i].status.number;
		for (size_t k = 0; k < GROUP_VMS_MAX; k++)
			if (v->timers->members[k].number == timers[i].number)
				timers[i] = v->timers->members[k];
		v->seen[i] = observe_member(v, &v->members[i], &timers[i]);
	}
	memcpy(v->timers->members, timers, sizeof timers);
}

/* ---- acting ---- */

static void scale(struct visit *v)
{
	char reason[REASON_BYTES_MAX];

	v->status.desired = set_scale(&v->demand, &v->timers->pressure, reason);
	if (v->status.desired == v->demand.current)
		return;
	text_fit(v->status.scaled, sizeof v->status.scaled, reason);
	controller_add_event(&v->change, &v->key, "scaling from %u to %u: %s", v->demand.current,
			     (unsigned)v->status.desired, reason);
}

/* Those that the anti-affinity of a new member would keep it away from. */
static size_t count_rivals(const struct visit *v)
{
	size_t n = 0;

	for (const struct member_vm *m = v->members; m < v->members + v->n; m++) {
		const struct vm_proposal vm = node_proposal_of(v->api->node, m->vm);

		n += m->status.phase == SET_PROVEN && !m->vm->deleting &&
		     strcmp(vm.rules.anti_affinity, v->spec.template.placement.anti_affinity.group) == 0;
	}
	return n;
}

static void retry_later(struct visit *v)
{
	v->timers->retry_at = v->awaits_node ? 0 : clock_boottime() + RETRY_AFTER;
}

static void create(struct visit *v, const char *reason)
{
	struct vm_sets *sets = sets_state(v->api)->sets;
	uint32_t number = member_next_number(v->api, v->key.name, (uint32_t)v->status.last_number);

	if (vm_set_check_spread(v->api, &v->spec, count_rivals(v) + 1, &v->timers->refusal) < 0 ||
	    vm_set_plan_member(v->api, &v->spec, number, &v->change, &v->timers->refusal) < 0) {
		retry_later(v);
		change_free(&v->change);
		return;
	}
	sets->creates = true;
	sets->object = resource_key("vm", "");
	(void)name_derive(sets->object.name, NAME_BYTES_MAX, "%s-%u", v->key.name, number);
	member_add_status(&v->change, &v->key, sets->object.name,
			  &(struct member_status){number, v->version, SET_NEW, 0});
	controller_add_event(&v->change, &v->key, "creating %s: %s", sets->object.name, reason);
	v->status.last_number = number;
}

/* A member that is refused for another reason is left to create(). */
static bool exceeds_limit(struct visit *v)
{
	uint32_t number = member_next_number(v->api, v->key.name, (uint32_t)v->status.last_number);
	struct set_timers *t = v->timers;
	usec_t began = clock_boottime();
	struct change trial = {0};
	bool exceeds =
		vm_set_plan_member(v->api, &v->spec, number, &trial, &(struct err){0}) == 0 &&
		node_admit_growth(v->api->node, trial.applying->proposals, trial.applying->n_proposals, &t->limit) < 0;

	change_free(&trial);
	t->limit_until = exceeds ? began + RETRY_AFTER + CHECK_PAUSE * (clock_boottime() - began) : 0;
	return exceeds;
}

/* Replace a creation that would take the failover reserve. Only waiting may rely on an earlier check. */
static bool limit(struct visit *v, struct set_step *step)
{
	struct set_step instead;

	if (step->action != SET_CREATE || !v->may_retry)
		return false;
	instead = set_step_at_limit(v->seen, v->n, (uint32_t)v->status.desired, v->demand.min);
	if (instead.action == SET_CREATE ||
	    !((instead.action == SET_WAIT && clock_boottime() < v->timers->limit_until) || exceeds_limit(v)))
		return false;
	*step = instead;
	return true;
}

static void note_limit(struct visit *v, bool is_limited)
{
	struct set_timers *t = v->timers;

	if (!is_limited) {
		t->alert_at = 0;
		return;
	}
	text_fit(v->status.error, sizeof v->status.error, t->limit.text);
	if (!t->alert_at)
		t->alert_at = clock_boottime() + v->spec.scale.out_after;
	if (strcmp(v->status.state, "limited") != 0)
		controller_add_event(&v->change, &v->key, "limited to %zu of %u members: %s", v->n,
				     (unsigned)v->status.desired, t->limit.text);
}

static void advance(struct visit *v, const struct set_step *step)
{
	static const struct {
		enum set_phase phase;
		const char *words;
	} effects[] = {[SET_PROVE] = {SET_PROVEN, "added"},
		       [SET_HALT] = {SET_HALTED, "update halted at"},
		       [SET_DRAIN] = {SET_DRAINING, "removing"}};
	struct member_vm *m = &v->members[step->member];

	if (step->action == SET_DELETE) {
		sets_state(v->api)->sets->object = resource_key("vm", m->vm->spec.name);
		member_add_deletion(v->api, &v->spec, m->vm, &v->change);
		if (m->status.drain_since && m->is_running)
			controller_add_event(&v->change, &v->key, "deleting %s: not drained within drain-timeout",
					     m->vm->spec.name);
		return;
	}
	if (step->action == SET_DRAIN && v->spec.drain_timeout)
		m->status.drain_since = clock_cluster();
	m->status.phase = effects[step->action].phase;
	member_add_status(&v->change, &v->key, m->vm->spec.name, &m->status);
	controller_add_event(&v->change, &v->key, "%s %s: %s", effects[step->action].words, m->vm->spec.name,
			     step->reason);
}

static bool is_replaceable(struct visit *v, const struct store_vm *old)
{
	uint32_t number = member_next_number(v->api, v->key.name, (uint32_t)v->status.last_number);
	int rc = vm_set_try_replacement(v->api, &v->spec, number, old, &v->timers->refusal);

	if (rc < 0) {
		(void)err_wrap(&v->timers->refusal, rc, "cannot replace %s", old->spec.name);
		retry_later(v);
	}
	return rc == 0;
}

static bool may_remove(struct visit *v, const struct set_step *step)
{
	const struct store_vm *vm = v->members[step->member].vm;

	return store_check_unprotected(v->api->store, "vm", vm->spec.name, &v->timers->refusal) == 0 &&
	       (!step->precedes_replacement || (v->may_retry && is_replaceable(v, vm)));
}

/* Removing a member that does not serve is a repair, and a count of 0 is a person's command. */
static bool is_held(const struct visit *v, const struct set_step *step)
{
	return step->action == SET_DRAIN && v->seen[step->member].is_ready && v->status.desired > 0 &&
	       holds_ask(v->api, ACTOR_SET, v->members[step->member].vm, "", &(struct err){0}) != HOLD_NONE;
}

/* False: the step was refused. */
static bool act(struct visit *v, const struct set_step *step)
{
	struct set_timers *t = v->timers;

	if (t->is_blocked && !v->may_retry)
		return false;
	t->is_blocked = false;
	if (v->change.n_bodies > 0 ||
	    vm_set_erase_disk(v->api, &v->spec, &v->change, &sets_state(v->api)->sets->object) ||
	    step->action == SET_WAIT || is_held(v, step))
		return true;
	if (step->action == SET_DRAIN && !may_remove(v, step))
		return false;
	if (step->action != SET_CREATE)
		advance(v, step);
	else if (v->may_retry)
		create(v, step->reason);
	return v->change.n_bodies > 0;
}

/* A paused set still admits the members that it has, because load balancers wait for that. */
static void prove_next(struct visit *v)
{
	for (size_t i = 0; i < v->n && v->change.n_bodies == 0; i++)
		if (v->seen[i].phase == SET_NEW && v->seen[i].is_ready && !v->seen[i].is_deleted)
			advance(v, &(struct set_step){.action = SET_PROVE, .member = i, .reason = "passed its checks"});
}

/* A dormant set only tries whether it could create a member after a failover. */
static void rest(struct visit *v)
{
	struct vm_set_status *s = &v->status;
	struct set_timers *t = v->timers;
	struct change trial = {0};

	*s = (struct vm_set_status){t->revision, s->desired, .last_number = s->last_number, .state = "standby"};
	if (s->desired == 0 || v->spec.paused || vm_set_members(v->api, v->key.name, v->members) >= s->desired)
		return;
	if (v->may_retry) {
		if (vm_set_plan_member(v->api, &v->spec, member_next_number(v->api, v->key.name, 0), &trial,
				       &t->refusal) == 0)
			t->refusal = (struct err){0};
		change_free(&trial);
		retry_later(v);
	}
	text_fit(s->error, sizeof s->error, t->refusal.text);
}

/* The state is "degraded" from a member's failure until the set is complete again, so that the alert lasts. */
static void decide(struct visit *v)
{
	struct vm_set_status *s = &v->status;
	struct set_step step;
	bool is_at_limit;

	if (store_site_is_dormant(v->api->store, VM_SET_KIND, v->key.name)) {
		rest(v);
		return;
	}
	observe(v);
	if (!v->spec.paused)
		scale(v);
	step = set_next_step(v->seen, v->n, (uint32_t)s->desired, v->spec.surge);
	is_at_limit = !v->spec.paused && limit(v, &step);
	s->error[0] = '\0';
	if (v->spec.paused) {
		step.state = "paused";
		prove_next(v);
	} else if (!act(v, &step)) {
		step.state = "refused";
		text_fit(s->error, sizeof s->error, v->timers->refusal.text);
		if (is_at_limit)
			retry_later(v);
	}
	note_limit(v, strcmp(step.state, "limited") == 0);
	if (strcmp(s->state, "degraded") != 0 || strcmp(step.state, "scaling") != 0)
		text_fit(s->state, sizeof s->state, step.state);
	s->revision = v->timers->revision;
	s->ready = step.ready;
	s->updated = step.updated;
}

static void audit(struct api *api, const struct vm_sets *sets, int code)
{
	char user[PRINCIPAL_BYTES_MAX], object[sizeof sets->object];
	const struct audit_event event = {{[AUDIT_USER] = user,
					   [AUDIT_VIA] = VM_SET_KIND,
					   [AUDIT_ACTION] = sets->creates ? "apply" : "resource.delete",
					   [AUDIT_OBJECT] = object,
					   [AUDIT_OUTCOME] = code == 0 ? "ok" : proto_error_symbol(code)}};

	(void)snprintf(user, sizeof user, VM_SET_KIND ":%s", sets->pending->name);
	(void)snprintf(object, sizeof object, "%s/%s", sets->object.kind, sets->object.name);
	audit_record(audit_state(api)->audit, AUDIT_CHANGE, &event);
}

static void applied_cb(void *ctx, int status, const struct store_result *result)
{
	struct api *api = ctx;
	struct vm_sets *sets = sets_state(api)->sets;

	if (sets->object.name[0] && status != PROTO_E_NO_LEADER)
		audit(api, sets, status ? status : result->code);
	if (status == 0 && result->code != 0) {
		(void)err_set(&sets->pending->refusal, result->code, "%s", result->text);
		sets->pending->retry_at = clock_boottime() + RETRY_LOGGED;
		sets->pending->is_blocked = !sets->creates;
	}
	sets->pending = NULL;
}

static void visit(struct api *api, const char *name)
{
	struct vm_sets *sets = sets_state(api)->sets;
	struct visit *v = xcalloc(1, sizeof *v);

	v->api = api;
	v->key = resource_key(VM_SET_KIND, name);
	v->timers = sets->pending = find_timers(api, name);
	sets->object = (struct resource_key){0};
	sets->creates = false;
	CHECK(kind_load(api, &vm_set_ops, name, &v->spec));
	store_status_load(api->store, VM_SET_KIND, name, &vm_set_status_type, &v->status);
	v->awaits_node = place_awaits_node(api, &v->timers->refuse_at);
	v->may_retry = clock_boottime() >= v->timers->retry_at;
	decide(v);
	if (!v->status.error[0] || !v->awaits_node)
		controller_add_status(api, &v->change, &v->key, &vm_set_status_type, &v->status);
	if (!controller_propose(api, &v->key, &v->change, applied_cb, api))
		sets->pending = NULL;
	free(v);
}

void vm_sets_step(struct api *api)
{
	struct vm_sets *sets = sets_state(api)->sets ? sets_state(api)->sets : xcalloc(1, sizeof *sets);
	char name[1][NAME_BYTES_MAX] = {""};

	sets_state(api)->sets = sets;
	if (sets->pending || clock_boottime() < sets->next || !node_is_settled(api->node) ||
	    node_failover_is_near(api->node) || node_holds_vms(api->node))
		return;
	if (sets->term != api->controllers->term) {
		memset(sets, 0, sizeof *sets);
		sets->term = api->controllers->term;
	}
	if (store_resource_names(api->store, VM_SET_KIND, sets->cursor, name, 1) == 0)
		sets->next = clock_boottime() + ROUND_PAUSE;
	else if (store_spec_is_readable(api->store, VM_SET_KIND, name[0]))
		visit(api, name[0]);
	memcpy(sets->cursor, name[0], sizeof sets->cursor);
}

/* SPDX-License-Identifier: Apache-2.0
 * Patch plans as resources: what they select, their status and their health. */
#include "features/patching/api/patching.h"

#include "agent/api/objects/readiness.h"
#include "base/features.h"
#include "features/scans/api/guest.h"
#include "proto/resource/recurring.h"
#include "store/objects/owners.h"

#include <string.h>

#define F(kind, field) MESSAGE_FIELD(struct patch_status, kind, field)
static const struct message_field fields[] = {F(U64, phase),       F(U64, token),      F(U64, schedule),
					      F(U64, due),         F(U64, started),    F(U64, patched),
					      F(U64, current),     F(U64, skipped),    F(U64, uid),
					      F(STR, request),     F(STR, vm),         F(STR, snapshot),
					      F(STR, error),       F(U64, incomplete), F(U64, is_incomplete),
					      F(STR, remaining),   F(STR, previous),   F(U64, is_drained),
					      F(U64, was_serving), F(U64, failed),     F(STR, first_failure),
					      F(U64, postponed),   F(U64, overran),    F(U64, attempt)};
const struct message_type patch_status_type = {0, "patch_status", sizeof(struct patch_status), ARRAY_LEN(fields),
					       fields};

struct patch_status patch_status_of(struct api *api, const char *name)
{
	struct patch_status status;

	store_status_load(api->store, PATCH_PLAN_KIND, name, &patch_status_type, &status);
	return status;
}

bool patch_load(struct api *api, const char *name, struct patch_plan *ret)
{
	*ret = (struct patch_plan){.status = patch_status_of(api, name)};
	return kind_load(api, &patch_plan_ops, name, &ret->spec) &&
	       store_project_of(api->store, PATCH_PLAN_KIND, name, ret->spec.project);
}

size_t patch_names(struct api *api, char ret[PATCH_PLANS_MAX][NAME_BYTES_MAX])
{
	return store_resource_names(api->store, PATCH_PLAN_KIND, "", ret, PATCH_PLANS_MAX);
}

/* ---- the selection ---- */

static bool is_in_project(struct api *api, const struct patch_plan_spec *spec, const char *vm)
{
	char project[NAME_BYTES_MAX];

	return store_project_of(api->store, "vm", vm, project) && strcmp(project, spec->project) == 0;
}

bool patch_selects(struct api *api, const struct patch_plan_spec *spec, const char *vm)
{
	for (size_t i = 0; i < spec->n_vms; i++)
		if (strcmp(spec->vms[i], vm) == 0)
			return true;
	return spec->n_match_labels > 0 && guest_has_labels(api->store, vm, spec->match_labels, spec->n_match_labels);
}

const struct store_vm *patch_next_vm(struct api *api, const struct patch_plan_spec *spec, const char *after)
{
	size_t n;
	const struct store_vm *vms = node_vms(api->node, &n), *next = NULL;

	for (size_t i = 0; i < n; i++) {
		const char *name = vms[i].spec.name;

		if (strcmp(name, after) > 0 && (!next || strcmp(name, next->spec.name) < 0) &&
		    patch_selects(api, spec, name) && is_in_project(api, spec, name))
			next = &vms[i];
	}
	return next;
}

/* A set replaces its members from its template, which would undo the update. */
const char *patch_obstacle(struct api *api, const struct store_vm *vm)
{
	struct store_resource row;

	(void)store_resource(api->store, "vm", vm->spec.name, &row);
	return row.owner.kind[0] ? "a member of a VM set" : guest_obstacle(api->store, vm);
}

int patch_check_selection(struct api *api, const struct patch_plan_spec *spec, struct err *e)
{
	for (size_t i = 0; i < spec->n_vms; i++)
		if (!is_in_project(api, spec, spec->vms[i]))
			return err_set(e, PROTO_E_NOT_FOUND, "VM '%s' not found in project '%s' (kedge vm ls)",
				       spec->vms[i], spec->project);
	if (!patch_next_vm(api, spec, ""))
		return err_set(e, PROTO_E_NOT_FOUND, "no VM in project '%s' has these labels (kedge vm ls)",
			       spec->project);
	return 0;
}

/* ---- the kind ---- */

int patch_check_cancel(struct api *api, const struct resource_key *key, struct err *e)
{
	const struct patch_status s = patch_status_of(api, key->name);

	if (s.phase < PATCH_STOPPING || s.phase > PATCH_STARTING)
		return 0;
	return err_set(e, PROTO_E_CONFLICT, PATCH_PLAN_KIND " '%s' is rolling back VM '%s': wait until it has finished",
		       key->name, s.vm);
}

static int validate(struct plan *plan, struct mistake *)
{
	if (schedule_is_by_rollout(((const struct patch_plan_spec *)plan->spec)->schedule)) {
		plan->level = FEATURE_FLEET_RUNS;
		plan->feature = "schedule: " SCHEDULE_BY_ROLLOUT;
	}
	return 0;
}

static void readiness(struct api *api, const char *name, struct readiness *ret)
{
	struct patch_plan plan;
	struct err e = {0};
	bool is_by_rollout;

	(void)patch_load(api, name, &plan);
	is_by_rollout = schedule_is_by_rollout(plan.spec.schedule);
	if (is_by_rollout && (patch_is_running(&plan.status) || plan.spec.attempt != plan.status.attempt))
		readiness_wait(ret, NEEDS_NOTHING, "patching");
	else if (plan.status.phase == PATCH_HALTED || (is_by_rollout && plan.status.error[0]))
		readiness_fail(ret, NEEDS_REPAIR, "%s", plan.status.error);
	else if (plan.status.error[0])
		readiness_wait(ret, NEEDS_OTHERS, "the last run has failed: %s", plan.status.error);
	else if (patch_check_selection(api, &plan.spec, &e) < 0)
		readiness_wait(ret, NEEDS_OTHERS, "%s", e.text);
}

struct status_row {
	const struct patch_status *status;
	const char *state;
	usec_t next_run;
	char progress[PATCH_TEXT_BYTES];
};

#define S struct status_row
static const struct result_key status_keys[] = {
	{"state", RESULT_STRING, FROM(state), .values = "idle|running|done|incomplete|failed|halted"},
	{"progress", RESULT_STRING | OR_NULL, FROM(progress)},
	{"started", RESULT_TIME | OR_NULL, VIA(status, started)},
	{"next_run", RESULT_TIME | OR_NULL, FROM(next_run)},
	{"patched", RESULT_INTEGER, VIA(status, patched)},
	{"up_to_date", RESULT_INTEGER, VIA(status, current)},
	{"skipped", RESULT_INTEGER, VIA(status, skipped)},
	{"incomplete", RESULT_INTEGER, VIA(status, incomplete)},
	{"failed", RESULT_INTEGER, VIA(status, failed)},
	{"remaining", RESULT_STRING | OR_NULL, VIA(status, remaining), .help = "what the first incomplete VM lacks"},
	{"error", RESULT_STRING | OR_NULL, VIA(status, error)},
	{0},
};
#undef S
static const struct result status_result = {"PatchPlanStatus", status_keys};

static const char *state_of(const struct patch_status *s)
{
	static const char *const states[] = {"idle", "done", "failed", "halted"};

	if (patch_is_incomplete(s))
		return "incomplete";
	return s->phase < ARRAY_LEN(states) ? states[s->phase] : "running";
}

static bool has_usable_schedule(struct api *api, const char *name)
{
	struct patch_plan plan;

	return patch_load(api, name, &plan) &&
	       calendar_parse_schedule(plan.spec.schedule, &(struct calendar){0}, NULL) == 0;
}

static void status(struct api *api, const char *name, struct pack *p)
{
	const struct patch_status s = patch_status_of(api, name);
	const struct patch_run *r = patch_find_run(api, name);
	bool is_delayed = r && r->token == s.token && r->delay.code && (s.phase != PATCH_REBOOTING || r->is_held);
	struct status_row row = {&s, state_of(&s),
				 .next_run = s.phase == PATCH_HALTED || !has_usable_schedule(api, name) ? 0 : s.due};

	if (patch_is_running(&s))
		patch_describe(&s, is_delayed ? r->delay.text : "", row.progress);
	result_pack(p, &status_result, &row);
}

/* A halted plan stays halted. A run in progress does not continue, and the schedule is computed again. */
static void restore_status(const void *, const struct msgpack_object *old, struct buf *ret)
{
	static const char *const kept[] = {"phase",  "started", "patched",   "current",   "skipped",
					   "failed", "error",   "remaining", "incomplete"};
	struct pack p = {.out = ret};
	uint64_t phase = PATCH_IDLE;

	if (!unpack_u64(unpack_key(old, "phase"), &phase) || phase > PATCH_HALTED)
		return;
	pack_map(&p);
	for (size_t i = 0; i < ARRAY_LEN(kept); i++) {
		if (!unpack_key(old, kept[i]))
			continue;
		pack_key(&p, kept[i]);
		pack_copy(&p, unpack_key(old, kept[i]));
	}
	pack_end(&p);
}

/* An operator can already run any command in the project's guests. */
const struct kind_ops patch_plan_ops = {
	.kind = &patch_plan_kind,
	.access = {.read = NET_ROLE_VIEWER,
		   .write = NET_ROLE_OPERATOR,
		   .use = NET_ROLE_OPERATOR,
		   .grants = ACCESS_OWNED},
	.limit = PATCH_PLANS_MAX,
	.keeps_status = true,
	.restore_status = restore_status,
	.selects_vms = SELECTS_WITH_SCHEDULE,
	.check_delete = patch_check_cancel,
	.validate = validate,
	.readiness = readiness,
	.status = status,
	.status_result = &status_result,
};

/* SPDX-License-Identifier: Apache-2.0
 * Starts and cancels runs. Applying a plan starts none, so neither does a source, a hub or a rebuilt site. */
#include "features/patching/api/patching.h"

#include "agent/api/apply/apply.h"
#include "agent/api/objects/effects.h"
#include "agent/api/objects/jobs.h"
#include "agent/api/requests/scope.h"
#include "store/objects/owners.h"
#include "base/derive.h"

#include <stdio.h>
#include <string.h>

#define MANUAL "manual"

static const struct param params_run[] = {
	{"name", PARAM_STRING, "the patch plan", .required = true},
	{"dry_run", PARAM_BOOLEAN, .help = "only list the VMs"},
	{0},
};

static const struct param params_patch[] = {
	{"plan", PARAM_OBJECT, "fields of a patch-plan, without kind, name, project and schedule", .required = true},
	{"dry_run", PARAM_BOOLEAN, .help = "only list the VMs"},
	{0},
};

/* Unlike COMMAND_RESOURCE_STATUS, this works in the entry that creates the plan. */
static void add_status(struct api *api, const struct patch_plan *plan, const char *event, struct change *c)
{
	struct command_resource_own own = {.key = resource_key(PATCH_PLAN_KIND, plan->spec.name)};
	struct buf packed = {0};

	store_status_pack(&patch_status_type, &plan->status, &packed);
	own.status = (struct message_bin){packed.data, packed.len};
	change_add(c, &command_resource_own_type, &own);
	controller_add_event(c, &own.key, "%s by %s", event, api->caller->name);
	buf_free(&packed);
}

struct vm_row {
	const char *name, *obstacle;
	bool has_check;
};

#define S struct vm_row
static const struct result_key vm_keys[] = {
	{"name", RESULT_STRING, FROM(name)},
	{"skipped", RESULT_STRING | OR_NULL, FROM(obstacle), .help = "why it cannot be patched"},
	{"has_check", RESULT_BOOLEAN, FROM(has_check), .help = "it has a health check"},
	{0},
};
#undef S
static const struct result vm_result = {"PatchedVm", vm_keys};

struct selection {
	struct api *api;
	const struct patch_plan_spec *spec;
};

static void put_vms(const void *row, struct result_out *out)
{
	const struct selection *s = row;

	for (const struct store_vm *vm = NULL; (vm = patch_next_vm(s->api, s->spec, vm ? vm->spec.name : ""));) {
		struct health_check check;

		health_check_of(s->api->store, vm->spec.name, &check);
		result_put_row(out,
			       &(struct vm_row){vm->spec.name, patch_obstacle(s->api, vm), check.type != HEALTH_NONE});
	}
}

#define S struct selection
static const struct result_key selection_keys[] = {
	{"plan", RESULT_STRING, VIA(spec, name)},
	{"reboot", RESULT_STRING, VIA(spec, reboot)},
	{"rollback", RESULT_BOOLEAN, VIA(spec, rollback)},
	{"vms", RESULT_OBJECT | AS_LIST, .put = put_vms, .of = &vm_result},
	{0},
};
#undef S
static const struct result selection_result = {"PatchRun", selection_keys};

static int start(struct api *api, const struct msgpack_object *params, struct patch_plan *plan, struct change *c,
		 struct err *e)
{
	const char *name = plan->spec.name;
	char request[NAME_BYTES_MAX];
	bool dry_run = false;

	jobs_derive_id(params, request);
	(void)unpack_bool(unpack_key(params, "dry_run"), &dry_run);
	if (patch_is_running(&plan->status) && strcmp(request, plan->status.request) != 0)
		return err_suggest(e, err_set(e, PROTO_E_CONFLICT, PATCH_PLAN_KIND " '%s' is already running", name),
				   "patch-plan.cancel", name, ": wait, or use kedge " PATCH_PLAN_KIND " cancel %s",
				   name);
	if (patch_check_selection(api, &plan->spec, e) < 0)
		return e->code;
	c->result.len = 0;
	result_encode(&selection_result, &(struct selection){api, &plan->spec}, &c->result);
	if (dry_run || strcmp(request, plan->status.request) == 0) {
		c->n_bodies = 0;
		return 0;
	}
	patch_begin(&plan->status);
	text_fit(plan->status.request, sizeof plan->status.request, request);
	add_status(api, plan, "started", c);
	return 0;
}

static int find_plan(struct api *api, const struct msgpack_object *params, struct patch_plan *ret, struct err *e)
{
	char name[NAME_BYTES_MAX] = "";

	(void)unpack_str(unpack_key(params, "name"), name, sizeof name);
	if (patch_load(api, name, ret))
		return 0;
	return err_set(e, PROTO_E_NOT_FOUND, PATCH_PLAN_KIND " '%s' not found (kedge " PATCH_PLAN_KIND " ls)", name);
}

static int method_run(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct patch_plan plan;

	return find_plan(api, params, &plan, e) < 0 ? e->code : start(api, params, &plan, c, e);
}

static int method_cancel(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct resource_key key;
	struct patch_plan plan;

	if (find_plan(api, params, &plan, e) < 0)
		return e->code;
	key = resource_key(PATCH_PLAN_KIND, plan.spec.name);
	if (patch_check_cancel(api, &key, e) < 0)
		return e->code;
	if (plan.status.phase <= PATCH_DONE && !patch_is_incomplete(&plan.status))
		return 0;
	patch_enter(&plan.status, PATCH_IDLE);
	plan.status.error[0] = '\0';
	add_status(api, &plan, "cancelled", c);
	effect_add(c->effects, EFFECT_STOP, PATCH_PLAN_KIND, plan.spec.name, "ends its run, or forgets its failure");
	return 0;
}

/* ---- vm.patch: defines the project's manual plan and runs it, in one entry ---- */

static int choose_project(struct api *api, const struct msgpack_object *fields, char ret[NAME_BYTES_MAX], struct err *e)
{
	char vm[NAME_BYTES_MAX], named[NAME_BYTES_MAX] = "";

	if (unpack_str(unpack_at(unpack_key(fields, "vms"), 0), vm, sizeof vm) &&
	    scope_shows(api, api->caller, "vm", vm))
		(void)store_project_of(api->store, "vm", vm, named);
	return scope_choose_project(api->caller, PATCH_PLAN_KIND, named, ret, e);
}

/* A halt concerns one VM, which may still be broken. Only a run that patches that VM again may end it. */
static bool may_replace(struct api *api, const struct patch_plan *old, const struct patch_plan_spec *wanted)
{
	const struct store_vm *vm = node_find_vm(api->node, old->status.vm);
	struct store_resource row;

	if (old->status.phase != PATCH_HALTED)
		return true;
	if (!vm || !store_resource(api->store, "vm", old->status.vm, &row) || row.uid != old->status.uid)
		return old->status.vm[0] != '\0'; /* it was deleted; a rebuilt site does not know which it was */
	return patch_selects(api, wanted, old->status.vm) && !patch_obstacle(api, vm);
}

/* In ascending order of preference. A project has one manual run at a time, and a retry must find its own. */
enum fitness { FIT_NOT, FIT_FREE, FIT_IDLE, FIT_RESUMES, FIT_RUNNING, FIT_REPEATED };

static enum fitness fitness_of(struct api *api, const char *name, const struct patch_plan_spec *wanted,
			       const char *request)
{
	struct patch_plan old;

	if (!patch_load(api, name, &old))
		return FIT_FREE;
	if (strcmp(old.spec.project, wanted->project) != 0 || old.spec.schedule[0])
		return FIT_NOT;
	if (strcmp(old.status.request, request) == 0)
		return FIT_REPEATED;
	if (patch_is_running(&old.status))
		return FIT_RUNNING;
	if (!may_replace(api, &old, wanted))
		return FIT_NOT;
	return old.status.phase == PATCH_HALTED ? FIT_RESUMES : FIT_IDLE;
}

/* "manual" or "manual-PROJECT", with ".2" and so on if necessary. There are more such names than plans. */
static void choose_name(struct api *api, const struct msgpack_object *params, struct patch_plan_spec *spec)
{
	bool is_default = strcmp(spec->project, PROJECT_DEFAULT) == 0;
	char request[NAME_BYTES_MAX];
	enum fitness best = FIT_NOT;

	jobs_derive_id(params, request);
	for (unsigned i = 1; i <= PATCH_PLANS_MAX + 1; i++) {
		char name[NAME_BYTES_MAX], number[16] = "";
		enum fitness fitness;

		if (i > 1)
			(void)snprintf(number, sizeof number, ".%u", i);
		(void)name_derive(name, sizeof name, MANUAL "%s%s%s", is_default ? "" : "-",
				  is_default ? "" : spec->project, number);
		fitness = fitness_of(api, name, spec, request);
		if (fitness > best) {
			best = fitness;
			memcpy(spec->name, name, sizeof name);
		}
	}
}

static void pack_documents(const struct msgpack_object *fields, const char *name, const char *project, struct pack *p)
{
	const struct msgpack_object *key, *value;

	pack_map(p);
	pack_key(p, "documents");
	pack_array(p);
	pack_map(p);
	pack_kv_str(p, "kind", PATCH_PLAN_KIND);
	pack_kv_str(p, "name", name);
	pack_kv_str(p, "project", project);
	for (size_t i = 0; unpack_pair(fields, i, &key, &value); i++) {
		pack_copy(p, key);
		pack_copy(p, value);
	}
	pack_end(p);
	pack_end(p);
	pack_end(p);
}

static int read_spec(const struct msgpack_object *fields, const char *project, struct patch_plan_spec *ret,
		     struct err *e)
{
	struct buf request = {0};
	struct mistake m;
	struct unpack u;
	int rc = 0;

	pack_documents(fields, MANUAL, project, &(struct pack){.out = &request});
	if (kind_read(&patch_plan_kind, unpack_at(unpack_key(kind_open(&u, &request), "documents"), 0), "/", ret, &m) <
		    0 ||
	    patch_plan_kind.check(ret, NULL, &m) < 0)
		rc = err_set(e, PROTO_E_INVALID, "%s", m.text);
	unpack_free(&u);
	buf_free(&request);
	return rc;
}

static int define(struct api *api, const struct msgpack_object *request, struct patch_plan *ret, struct change *c,
		  struct err *e)
{
	c->until = USEC_INFINITY;
	if (apply_resources(api, request, c, e) < 0 || patch_check_selection(api, &ret->spec, e) < 0)
		return e->code;
	ret->status = patch_status_of(api, ret->spec.name);
	for (size_t i = 0; i < ret->spec.n_vms; i++) {
		const struct store_vm *vm = node_find_vm(api->node, ret->spec.vms[i]);

		if (vm && patch_obstacle(api, vm))
			return err_set(e, PROTO_E_CONFLICT, "VM '%s' cannot be patched, because it is %s",
				       vm->spec.name, patch_obstacle(api, vm));
	}
	return 0;
}

static int method_patch(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	static const char *const reserved[] = {"kind", "name", "project", "schedule"};
	const struct msgpack_object *fields = unpack_key(params, "plan");
	char project[NAME_BYTES_MAX];
	struct patch_plan plan = {0};
	struct buf request = {0};
	struct unpack u;
	int rc;

	for (size_t i = 0; i < ARRAY_LEN(reserved); i++)
		if (unpack_key(fields, reserved[i]))
			return err_set(e, PROTO_E_INVALID, "plan must not have the field %s", reserved[i]);
	if (choose_project(api, fields, project, e) < 0 || read_spec(fields, project, &plan.spec, e) < 0)
		return e->code;
	choose_name(api, params, &plan.spec);
	pack_documents(fields, plan.spec.name, project, &(struct pack){.out = &request});
	rc = define(api, kind_open(&u, &request), &plan, c, e);
	unpack_free(&u);
	buf_free(&request);
	return rc < 0 ? rc : start(api, params, &plan, c, e);
}

const struct method patch_methods[] = {
	{"vm.patch", METHOD_DERIVED, VERB_OPERATE, "vm", params_patch, .is_strict = true, .change = method_patch,
	 .result = &selection_result, .scope = SCOPE_FILTERED, .route = "POST /v1/patch",
	 .summary = "Update the packages of guests"},
	{"patch-plan.run", METHOD_DERIVED, VERB_OPERATE, PATCH_PLAN_KIND, params_run, .is_strict = true,
	 .change = method_run, .result = &selection_result, .scope = SCOPE_NAMED, .summary = "Run the patch plan now"},
	{"patch-plan.cancel", METHOD_DERIVED, VERB_OPERATE, PATCH_PLAN_KIND, params_name, .is_strict = true,
	 .change = method_cancel, .scope = SCOPE_NAMED, .summary = "Stop the run, or dismiss its failure"},
	{0},
};

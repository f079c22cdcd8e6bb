/* SPDX-License-Identifier: Apache-2.0
 * Starts and cancels runs. Applying a plan starts none, so neither does a source, a hub or a rebuilt site. */
#include "features/patching/api/patching.h"

#include "agent/api/apply.h"
#include "agent/api/jobs.h"
#include "agent/api/scope.h"
#include "store/owners.h"
#include "base/derive.h"

#include <stdio.h>
#include <string.h>

#define MANUAL "manual"

static const struct param params_run[] = {
	{"name", PARAM_STRING, "the patch plan", .required = true, .level = FEATURE_REMEDIATION},
	{"dry_run", PARAM_BOOLEAN, .help = "only list the VMs"},
	{0},
};

static const struct param params_patch[] = {
	{"plan", PARAM_OBJECT, "fields of a patch-plan, without kind, name, project and schedule", .required = true,
	 .level = FEATURE_REMEDIATION},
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
	change_require_level(c, FEATURE_REMEDIATION);
	buf_free(&packed);
}

static void pack_selection(struct api *api, const struct patch_plan_spec *spec, struct pack *p)
{
	pack_map(p);
	pack_kv_str(p, "plan", spec->name);
	pack_kv_str(p, "reboot", spec->reboot);
	pack_kv_bool(p, "rollback", spec->rollback);
	pack_key(p, "vms");
	pack_array(p);
	for (const struct store_vm *vm = NULL; (vm = patch_next_vm(api, spec, vm ? vm->spec.name : ""));) {
		struct health_check check;

		health_check_of(api->store, vm->spec.name, &check);
		pack_map(p);
		pack_kv_str(p, "name", vm->spec.name);
		pack_kv_str(p, "skipped", patch_obstacle(api, vm));
		pack_kv_bool(p, "has_check", check.type != HEALTH_NONE);
		pack_end(p);
	}
	pack_end(p);
	pack_end(p);
}

static int start(struct api *api, const struct msgpack_object *params, struct patch_plan *plan, struct change *c,
		 struct err *e)
{
	const char *name = plan->spec.name;
	char request[NAME_BYTES_MAX];
	bool dry_run = false;

	jobs_derive_id(params, request);
	(void)unpack_bool(unpack_key(params, "dry_run"), &dry_run);
	if (patch_is_running(&plan->status) && strcmp(request, plan->status.request) != 0)
		return err_set(e, PROTO_E_CONFLICT,
			       PATCH_PLAN_KIND " '%s' is already running: wait, or use kedge " PATCH_PLAN_KIND
					       " cancel %s",
			       name, name);
	if (patch_check_selection(api, &plan->spec, e) < 0)
		return e->code;
	c->result.len = 0;
	pack_selection(api, &plan->spec, &(struct pack){.out = &c->result});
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

static void pack_documents(const struct msgpack_object *fields, const char *project, struct pack *p)
{
	const struct msgpack_object *key, *value;
	char name[NAME_BYTES_MAX] = MANUAL;

	if (strcmp(project, PROJECT_DEFAULT) != 0)
		(void)name_derive(name, sizeof name, MANUAL "-%s", project);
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

static int define(struct api *api, const struct msgpack_object *request, struct patch_plan *ret, struct change *c,
		  struct err *e)
{
	struct mistake m;

	if (kind_read(&patch_plan_kind, unpack_at(unpack_key(request, "documents"), 0), "/", &ret->spec, &m) < 0 ||
	    patch_plan_kind.check(&ret->spec, NULL, &m) < 0)
		return err_set(e, PROTO_E_INVALID, "%s", m.text);
	c->until = USEC_INFINITY;
	if (apply_resources(api, request, c, e) < 0 || patch_check_selection(api, &ret->spec, e) < 0)
		return e->code;
	ret->status = patch_status_of(api, ret->spec.name);
	if (ret->status.schedule)
		return err_set(e, PROTO_E_EXISTS,
			       PATCH_PLAN_KIND " '%s' has a schedule, and would be replaced: give it another name",
			       ret->spec.name);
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
	if (choose_project(api, fields, project, e) < 0)
		return e->code;
	pack_documents(fields, project, &(struct pack){.out = &request});
	rc = define(api, kind_open(&u, &request), &plan, c, e);
	unpack_free(&u);
	buf_free(&request);
	return rc < 0 ? rc : start(api, params, &plan, c, e);
}

const struct method patch_methods[] = {
	{"vm.patch", METHOD_DERIVED, VERB_OPERATE, "vm", params_patch, .is_strict = true, .change = method_patch,
	 .scope = SCOPE_FILTERED},
	{"patch-plan.run", METHOD_DERIVED, VERB_OPERATE, PATCH_PLAN_KIND, params_run, .is_strict = true,
	 .change = method_run, .scope = SCOPE_NAMED},
	{"patch-plan.cancel", METHOD_DERIVED, VERB_OPERATE, PATCH_PLAN_KIND, params_name, .is_strict = true,
	 .change = method_cancel, .scope = SCOPE_NAMED},
	{0},
};

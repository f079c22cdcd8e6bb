/* SPDX-License-Identifier: Apache-2.0
 * The methods vm.rename and volume.set_aside. See docs/internals/renaming.md. */
#include "agent/api/feature.h"

#include "agent/api/objects/effects.h"
#include "agent/api/requests/scope.h"
#include "agent/api/apply/spec.h"
#include "base/derive.h"
#include "features/rename/api/references.h"
#include "store/volumes/fetch.h"
#include "store/vms/deleted.h"
#include "store/vms/patching.h"
#include "store/backups/site_notes.h"

#include <stdlib.h>
#include <string.h>

/* The summary of a job that reads a VM begins with its name. Other jobs have it as their object. */
static bool concerns(const struct store_job *job, const char *vm)
{
	size_t n = strcspn(job->summary, " @");

	return strcmp(job->object, vm) == 0 || (n == strlen(vm) && strncmp(job->summary, vm, n) == 0);
}

static int check_idle(struct api *api, const struct command_vm_rename *rename, struct err *e)
{
	size_t n;
	const struct store_job *jobs = jobs_all(api->jobs, &n);

	if (store_vm_is_fetching(api->store, rename->name)) /* its job cannot be cancelled */
		return err_set(e, PROTO_E_CONFLICT,
			       "VM '%s' is being restored; try again when that is complete (kedge job ls)",
			       rename->name);
	for (const struct store_job *job = jobs; job < jobs + n; job++)
		if (job->state <= JOB_RUNNING && (concerns(job, rename->name) || concerns(job, rename->to)))
			return err_set(e, PROTO_E_CONFLICT,
				       "a %s job uses the name '%s'; wait for it, or cancel it (kedge job ls)",
				       job->kind, concerns(job, rename->name) ? rename->name : rename->to);
	if (store_is_being_patched(api->store, rename->name) || store_is_being_rolled_back(api->store, rename->name))
		return err_set(e, PROTO_E_CONFLICT, "VM '%s' is being patched; try again when that is complete",
			       rename->name);
	return 0;
}

static int check_volume(struct api *api, const struct command_vm_rename *rename, const struct store_volume *v,
			struct change *c, struct err *e)
{
	const struct resource_key key = resource_key("volume", v->name);
	char to[NAME_BYTES_MAX];
	int rc;

	if (v->filling)
		return err_set(e, PROTO_E_CONFLICT,
			       "volume '%s' is being initialized or restored; try again when that is complete",
			       v->name);
	if (!rename_volume_name(rename, v->name, to))
		return err_set_in(e, PROTO_E_INVALID, "to",
				  "the name is too long for volume '%s'; use at most %zu characters", v->name,
				  NAME_BYTES_MAX - 1 - (strlen(v->name) - strlen(rename->name)));
	if (strcmp(v->name, to) == 0)
		return 0;
	if (store_volume(api->store, to, &(struct store_volume){0}))
		return err_set_in(e, PROTO_E_EXISTS, "to", "volume '%s' already exists; choose another name", to);
	effect_add(c->effects, EFFECT_MOVE, "volume", v->name, "is renamed to %s", to);
	rc = references_check_volume(api, v->name, e);
	return rc < 0 ? rc : references_check_unowned(api, &key, rename->name, e);
}

/* Names and serial numbers are derived from the names of the VM and its volumes, unless they are recorded. */
static int keep_disk_names(struct api *api, const struct command_vm_rename *rename, const struct store_volume *disks,
			   size_t n, struct change *c, struct err *e)
{
	struct disk_name names[VM_DISKS_MAX];

	n = store_disk_names(api->store, disks, n, names);
	for (size_t i = 0; i < n; i++) {
		struct command_resource_own own = {.key.kind = "volume"};
		struct buf status = {0};

		if (!name_of_disk(rename->to, names[i].name, own.key.name))
			return err_set_in(e, PROTO_E_INVALID, "to",
					  "the name is too long for disk '%s'; use at most %zu characters",
					  names[i].name, NAME_BYTES_MAX - sizeof "." - strlen(names[i].name));
		(void)rename_volume_name(rename, disks[i].name, own.key.name);
		memcpy(names[i].vm, rename->to, sizeof names[i].vm);
		store_status_pack(&disk_name_type, &names[i], &status);
		own.status = (struct message_bin){status.data, status.len};
		change_add(c, &command_resource_own_type, &own);
		buf_free(&status);
	}
	return 0;
}

/* Only the name is new, so another violation of a policy does not count. */
static int check_policies(struct api *api, const struct command_vm_rename *rename, const struct change *c,
			  struct err *e)
{
	struct vm_spec *spec = xcalloc(1, sizeof *spec);
	char project[NAME_BYTES_MAX];
	struct err denial = {0};
	int rc = 0;

	if (spec_load_vm(api, rename->name, spec) && store_project_of(api->store, "vm", rename->name, project)) {
		memcpy(spec->name, rename->to, sizeof spec->name);
		if (features_admit(api, c, &vm_ops, spec, project, &denial) < 0 &&
		    strcmp(denial.keys.field, "name") == 0)
			rc = err_detail(e, err_set_in(e, denial.code, "to", "%s", denial.text), DETAIL_POLICY);
	}
	free(spec);
	return rc;
}

/* In the store's words, so that a VM of another project looks like a missing one. */
static int not_found(const char *name, struct err *e)
{
	return err_set(e, PROTO_E_NOT_FOUND, "VM '%.63s' not found (kedge vm ls)", name);
}

static int read_names(const struct msgpack_object *params, struct command_vm_rename *ret, struct err *e)
{
	if (!unpack_str(unpack_key(params, "name"), ret->name, sizeof ret->name) || !name_is_valid(ret->name))
		return not_found(ret->name, e);
	if (!unpack_str(unpack_key(params, "to"), ret->to, sizeof ret->to) || !name_is_valid(ret->to))
		return err_set_in(e, PROTO_E_INVALID, "to",
				  "invalid name: use at most 63 letters, digits, '.', '_' and '-'");
	return 0;
}

static int add_renaming(struct api *api, const struct command_vm_rename *rename, const struct store_vm *vm,
			bool is_followed, struct change *c, struct err *e)
{
	size_t n;
	const struct store_volume *disks = node_disks(api->node, vm, &n);

	for (size_t i = 0; i < n; i++)
		if (check_volume(api, rename, &disks[i], c, e) < 0)
			return e->code;
	if (is_followed && references_follow(api, rename, c, e) < 0)
		return e->code;
	change_add(c, &command_vm_rename_type, rename);
	return keep_disk_names(api, rename, disks, n, c, e);
}

/* The store refuses a VM that is not stopped, or that is isolated. */
static int rename_vm(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct command_vm_rename rename = {0};
	struct resource_key key;
	struct store_vm vm;
	int rc = read_names(params, &rename, e);

	if (rc < 0)
		return rc;
	if (!store_vm(api->store, rename.name, &vm) || vm.is_export) {
		/* The store refuses this, unless it is the repetition of a request that has renamed the VM. */
		change_add(c, &command_vm_rename_type, &rename);
		return 0;
	}
	if (scope_check(api, api->caller, VERB_WRITE, "vm", rename.name, e) < 0)
		return e->code == PROTO_E_NOT_FOUND ? not_found(rename.name, e) : e->code;
	if (node_find_vm(api->node, rename.to))
		return err_set_in(e, PROTO_E_EXISTS, "to", "VM '%s' already exists; choose another name", rename.to);
	if (store_site_role(api->store, rename.name) != SITE_ACTIVE)
		return err_set(e, PROTO_E_CONFLICT, "VM '%s' is a standby, which keeps the name of its original",
			       rename.name);
	key = resource_key("vm", rename.name);
	effect_add(c->effects, EFFECT_MOVE, "vm", rename.name, "is renamed to %s", rename.to);
	if (references_check_unowned(api, &key, rename.name, e) < 0 || check_idle(api, &rename, e) < 0 ||
	    check_policies(api, &rename, c, e) < 0)
		return e->code;
	return add_renaming(api, &rename, &vm, true, c, e);
}

/* With `is_replaced`, whatever names the standby means its successor, and stays. */
static int rename_standby(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct command_vm_rename rename = {0};
	struct store_vm vm;

	if (read_names(params, &rename, e) < 0)
		return e->code;
	if (!store_vm(api->store, rename.name, &vm) || store_site_role(api->store, rename.name) != SITE_STANDBY)
		return not_found(rename.name, e);
	if (node_find_vm(api->node, rename.to))
		return err_set(e, PROTO_E_EXISTS, "VM '%s' already exists", rename.to);
	return add_renaming(api, &rename, &vm, !unpack_key(params, "is_replaced"), c, e);
}

static int check_left_over(struct api *api, const struct store_volume *v, struct err *e)
{
	const struct resource_key key = resource_key("volume", v->name);
	char project[NAME_BYTES_MAX];

	if (v->vm[0] || !store_project_of(api->store, "volume", v->name, project) ||
	    !store_deleted_last_user(api->store, project, v->id, "", &(struct deleted_vm){0}))
		return err_set(e, PROTO_E_CONFLICT, "volume '%s' is not the disk of a deleted VM (kedge vm deleted)",
			       v->name);
	if (references_check_volume(api, v->name, e) < 0)
		return e->code;
	return references_check_unowned(api, &key, v->name, e);
}

#define S struct command_volume_rename
static const struct result_key set_aside_keys[] = {{"to", RESULT_STRING, FROM(to), .help = "its new name"}, {0}};
#undef S
static const struct result set_aside_result = {"VolumeSetAside", set_aside_keys};

/* Its result is that of volume.set_aside. */
static int add_setting_aside(struct api *api, const struct store_volume *v, struct change *c, struct err *e)
{
	struct command_volume_rename rename = {.version = v->version};
	unsigned number = 0;

	if (check_left_over(api, v, e) < 0)
		return e->code;
	do
		(void)name_derive(rename.to, sizeof rename.to, "%s-old%u", v->name, ++number);
	while (store_volume(api->store, rename.to, &(struct store_volume){0}));
	memcpy(rename.id, v->id, sizeof rename.id);
	change_add(c, &command_volume_rename_type, &rename);
	effect_add(c->effects, EFFECT_MOVE, "volume", v->name, "is renamed to %s", rename.to);
	result_encode(&set_aside_result, &rename, &c->result);
	return 0;
}

static int set_volume_aside(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	char name[NAME_BYTES_MAX] = "";
	struct store_volume v;

	(void)unpack_str(unpack_key(params, "name"), name, sizeof name);
	if (!store_volume(api->store, name, &v) || v.deleting)
		return err_set(e, PROTO_E_NOT_FOUND, "volume '%s' not found (kedge volume ls)", name);
	return add_setting_aside(api, &v, c, e);
}

struct applied {
	uint64_t index;
};

#define S struct applied
static const struct result_key applied_keys[] = {
	{"index", RESULT_INTEGER, FROM(index), .help = "of the applied state"},
	{0},
};
#undef S
static const struct result applied_result = {"RenameApplied", applied_keys};

static int pack_index(struct api *api, const struct msgpack_object *, struct pack *out, struct err *)
{
	result_pack(out, &applied_result, &(struct applied){store_applied(api->store)});
	return 0;
}

static const struct param params_rename[] = {
	{"name", PARAM_STRING, "a stopped VM", .required = true},
	{"to", PARAM_STRING, "its new name", .required = true},
	{0},
};

static const struct param params_set_aside[] = {
	{"name", PARAM_STRING, "a volume that a deleted VM has left", .required = true},
	{0},
};

static const struct method methods[] = {
	{"vm.rename", METHOD_DERIVED, VERB_WRITE, "vm", params_rename, .is_strict = true, .scope = SCOPE_FILTERED,
	 .change = rename_vm, .summary = "Rename a stopped VM"},
	{"volume.set_aside", METHOD_DERIVED, VERB_WRITE, "volume", params_set_aside, .is_strict = true,
	 .scope = SCOPE_NAMED, .change = set_volume_aside, .result = &set_aside_result,
	 .summary = "Rename the disk of a deleted VM to NAME-oldN"},
	{"site.rename", METHOD_DERIVED, VERB_REPORT, "vm", .is_internal = true, .change = rename_standby,
	 .applied = pack_index, .result = &applied_result},
	{0},
};

const struct feature rename_feature[] = {{.methods = methods, .objects.set_aside = add_setting_aside}};

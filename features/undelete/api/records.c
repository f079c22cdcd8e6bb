/* SPDX-License-Identifier: Apache-2.0
 * Finds and lists the deleted VMs that a caller sees. */
#include "features/undelete/api/undelete.h"

#include "agent/api/requests/scope.h"

#include <string.h>

#define LIST_BYTES_MAX (FRAME_BYTES_MAX / 2)

bool deleted_has_volume(struct api *api, const struct deleted_vm *vm, const struct deleted_disk *disk,
			struct store_volume *ret)
{
	char project[NAME_BYTES_MAX];
	const struct store_vm *user;

	if (!store_deleted_volume(api->store, disk, ret) || !store_project_of(api->store, "volume", ret->name, project))
		return false;
	user = node_find_vm(api->node, ret->vm);
	return strcmp(project, vm->project) == 0 &&
	       (!user || user->is_export || strcmp(user->spec.uuid, vm->spec.uuid) == 0);
}

static bool is_visible(struct api *api, const struct deleted_vm *vm)
{
	struct project_set projects;

	scope_projects(api->caller, &projects);
	return project_set_has(&projects, vm->project) && (vm->n_disks > 0 || vm->snapshots);
}

/* A VM whose disks all serve other VMs has been superseded. */
static bool has_data(struct api *api, const struct deleted_vm *vm)
{
	struct store_volume v;

	for (size_t i = 0; i < vm->n_disks; i++)
		if (deleted_has_volume(api, vm, &vm->disks[i], &v))
			return true;
	return vm->snapshots != ERASES_NO_SNAPSHOTS;
}

int deleted_find(struct api *api, const char *name, struct deleted_vm *ret, struct err *e)
{
	struct deleted_vm vm = {0};
	bool found = false;

	if (store_deleted_vm(api->store, name, ret) && is_visible(api, ret))
		return 0;
	while (store_deleted_next(api->store, name, &vm)) {
		if (!is_visible(api, &vm) || !has_data(api, &vm))
			continue;
		if (found)
			return err_set_in(e, PROTO_E_INVALID, "name",
					  "several deleted VMs were named '%s'; specify a UUID from `kedge vm "
					  "deleted`, such as %s or %s",
					  name, ret->spec.uuid, vm.spec.uuid);
		*ret = vm;
		found = true;
	}
	return found ? 0 : PROTO_E_NOT_FOUND;
}

void deleted_add_not_found(const char *name, struct change *c)
{
	struct command_vm_erasure nothing = {0};

	text_fit(nothing.name, sizeof nothing.name, name);
	change_add(c, &command_vm_erasure_type, &nothing);
}

static void pack_time(struct pack *p, const char *key, usec_t wall)
{
	char text[32];

	clock_format(wall, text, sizeof text);
	pack_kv_str(p, key, wall ? text : NULL);
}

static void pack_record(struct api *api, const struct deleted_vm *vm, struct pack *p)
{
	bool erases = vm->snapshots != ERASES_NO_SNAPSHOTS;
	usec_t first = erases ? vm->erase_at : 0, at;
	struct err obstacle = {0};
	struct store_volume v;

	pack_map(p);
	pack_kv_str(p, "name", vm->spec.name);
	pack_kv_str(p, "uuid", vm->spec.uuid);
	pack_kv_str(p, "project", vm->project);
	pack_time(p, "deleted", vm->deleted);
	pack_kv_str(p, "deleted_by", vm->actor);
	pack_kv_bool(p, "run", vm->spec.run);
	pack_kv_str(p, "obstacle", store_deleted_check(api->store, vm, &obstacle) < 0 ? obstacle.text : NULL);
	pack_kv_bool(p, "erase_snapshots", erases);
	pack_key(p, "volumes");
	pack_array(p);
	for (const struct deleted_disk *disk = vm->disks; disk < vm->disks + vm->n_disks; disk++) {
		if (!deleted_has_volume(api, vm, disk, &v))
			continue;
		at = store_deleted_erase_at(api->store, vm->project, disk->id);
		pack_map(p);
		pack_kv_str(p, "name", v.name);
		pack_kv_u64(p, "size", v.size);
		pack_kv_bool(p, "erase", at > 0);
		pack_end(p);
		if (at && (!first || at < first))
			first = at;
	}
	pack_end(p);
	pack_time(p, "erase_at", first);
	pack_end(p);
}

int method_vm_deleted(struct api *api, const struct msgpack_object *, struct listing *l, struct err *)
{
	struct deleted_vm vm = {0};

	if (!l->after[0]) {
		pack_map(&l->p);
		pack_kv_bool(&l->p, "available", true);
		pack_key(&l->p, "vms");
		pack_array(&l->p);
	}
	text_fit(vm.spec.uuid, sizeof vm.spec.uuid, l->after);
	while (store_deleted_next(api->store, NULL, &vm)) {
		bool is_listed = is_visible(api, &vm) && has_data(api, &vm);

		if (is_listed && l->p.out->len < LIST_BYTES_MAX)
			pack_record(api, &vm, &l->p);
		else
			l->next += is_listed;
		text_fit(l->after, sizeof l->after, vm.spec.uuid);
		if (clock_boottime() >= l->until)
			return METHOD_GOES_ON;
	}
	pack_end(&l->p);
	pack_kv_u64(&l->p, "omitted", l->next);
	pack_end(&l->p);
	return 0;
}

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

struct volume_row {
	char name[NAME_BYTES_MAX];
	uint64_t size;
	usec_t erase_at;
};

#define S struct volume_row
static const struct result_key volume_keys[] = {
	{"name", RESULT_STRING, FROM(name)},
	{"size", RESULT_INTEGER, FROM(size)},
	{"erase", RESULT_BOOLEAN, FROM(erase_at)},
	{0},
};
#undef S
static const struct result volume_result = {"DeletedVolume", volume_keys};

struct vm_row {
	const struct deleted_vm *vm;
	struct err obstacle;
	bool erases_snapshots;
	struct volume_row volumes[ARRAY_LEN(((struct deleted_vm *)0)->disks)];
	size_t n_volumes;
	usec_t erase_at;
};

#define S struct vm_row
static const struct result_key vm_keys[] = {
	{"name", RESULT_STRING, VIA(vm, spec.name), COLUMN(1, "NAME")},
	{"uuid", RESULT_STRING, VIA(vm, spec.uuid), COLUMN(2, "UUID")},
	{"project", RESULT_STRING, VIA(vm, project)},
	{"deleted", RESULT_TIME | OR_NULL, VIA(vm, deleted), COLUMN(3, "DELETED")},
	{"deleted_by", RESULT_STRING, VIA(vm, actor), COLUMN(4, "BY")},
	{"run", RESULT_BOOLEAN, VIA(vm, spec.run), .help = "undeleting it starts it"},
	{"obstacle", RESULT_STRING | OR_NULL, FROM(obstacle.text), .help = "why it cannot be undeleted"},
	{"erase_snapshots", RESULT_BOOLEAN, FROM(erases_snapshots)},
	{"volumes", RESULT_OBJECT | AS_LIST, EACH(volumes, n_volumes), .of = &volume_result,
	 COLUMN(6, "VOLUMES", COLUMN_OWN)},
	{"erase_at", RESULT_TIME | OR_NULL, FROM(erase_at), COLUMN(5, "ERASE AT", COLUMN_OWN),
	 .help = "the first time at which any of its data is erased"},
	{0},
};
#undef S
static const struct result vm_result = {"DeletedVm", vm_keys};

static void put_true(const void *, struct result_out *out)
{
	result_put_bool(out, true);
}

#define S struct listing
static const struct result_key deleted_list_keys[] = {
	{"available", RESULT_BOOLEAN, .put = put_true, .help = "always true"},
	{"vms", RESULT_OBJECT | AS_STREAM, .of = &vm_result},
	{"omitted", RESULT_INTEGER, FROM(next), .help = "the VMs that did not fit"},
	{0},
};
#undef S
const struct result deleted_list_result = {"DeletedVmList", deleted_list_keys};

static void pack_record(struct api *api, const struct deleted_vm *vm, struct pack *p)
{
	bool erases = vm->snapshots != ERASES_NO_SNAPSHOTS;
	struct vm_row row = {vm, .erases_snapshots = erases, .erase_at = erases ? vm->erase_at : 0};
	struct store_volume v;

	if (store_deleted_check(api->store, vm, &row.obstacle) >= 0)
		row.obstacle.text[0] = '\0';
	for (const struct deleted_disk *disk = vm->disks; disk < vm->disks + vm->n_disks; disk++) {
		struct volume_row *volume = row.volumes + row.n_volumes;

		if (!deleted_has_volume(api, vm, disk, &v))
			continue;
		row.n_volumes++;
		memcpy(volume->name, v.name, sizeof volume->name);
		volume->size = v.size;
		volume->erase_at = store_deleted_erase_at(api->store, vm->project, disk->id);
		if (volume->erase_at && (!row.erase_at || volume->erase_at < row.erase_at))
			row.erase_at = volume->erase_at;
	}
	result_pack(p, &vm_result, &row);
}

int method_vm_deleted(struct api *api, const struct msgpack_object *, struct listing *l, struct err *)
{
	struct deleted_vm vm = {0};

	if (l->position == 0)
		(void)result_pack_until(&l->p, &deleted_list_result, l, &l->position);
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
	CHECK(result_pack_until(&l->p, &deleted_list_result, l, &l->position));
	return 0;
}

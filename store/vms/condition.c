/* SPDX-License-Identifier: Apache-2.0
 * Derives the condition of a VM or a volume from the rows that describe it. */
#include "store/vms/condition.h"

#include "store/vms/attachments.h"
#include "store/vms/deleted.h"
#include "store/volumes/fetch.h"

#include <string.h>

enum vm_condition store_vm_condition(struct store *s, const struct store_vm *vm)
{
	enum site_role role;

	if (vm->is_export)
		return VM_IS_EXPORT;
	if (vm->deleting)
		return VM_IS_DELETING;
	role = store_site_role(s, vm->spec.name);
	if (store_is_isolated(s, vm->spec.name))
		return role == SITE_ACTIVE ? VM_IS_ISOLATED : VM_IS_ISOLATED_STANDBY;
	if (role == SITE_TESTING)
		return VM_IS_TEST_COPY;
	if (role != SITE_ACTIVE)
		return VM_IS_STANDBY;
	return store_vm_is_fetching(s, vm->spec.name) ? VM_IS_RESTORING : VM_IS_ORDINARY;
}

static bool awaits_erasure(struct store *s, const struct store_volume *v)
{
	char project[NAME_BYTES_MAX];

	return store_project_of(s, "volume", v->name, project) && store_deleted_erase_at(s, project, v->id) != 0;
}

enum volume_condition store_volume_condition(struct store *s, const struct store_volume *v)
{
	bool has_attachment;

	if (v->deleting)
		return VOLUME_IS_DELETING;
	if (!v->vm[0])
		return awaits_erasure(s, v) ? VOLUME_IS_AWAITING_ERASURE : VOLUME_IS_FREE;
	if (strncmp(v->vm, STORE_EXPORT, strlen(STORE_EXPORT)) == 0)
		return VOLUME_IS_EXPORTED;
	has_attachment = store_attachment(s, v, &(struct attachment){0});
	if (v->disk == VM_DETACHING_DISK)
		return has_attachment ? VOLUME_IS_DETACHING : VOLUME_IS_REMOVED_DISK;
	return has_attachment ? VOLUME_IS_ATTACHED : VOLUME_IS_DISK;
}

bool store_disk_is_from_template(struct store *s, const struct store_volume *disk)
{
	struct store_resource vm, volume;

	return store_resource(s, "vm", disk->vm, &vm) && store_resource(s, "volume", disk->name, &volume) &&
	       volume.uid == vm.uid && !store_is_protected(s, "volume", disk->name);
}

/* SPDX-License-Identifier: Apache-2.0
 * Lets a revert bring back a pruned VM with its UUID, and so with its MAC addresses, its cloud-init instance ID and its
 * backups. Names are reused, so the ID of its first disk decides whether it is the same VM. */
#include "features/gitops/api/source_inventory.h"

#include "agent/api/apply.h"

#include <string.h>

static struct pruned_vm *find(struct inventory *inventory, const char *name)
{
	for (size_t i = 0; i < inventory->n_pruned; i++)
		if (strcmp(inventory->pruned[i].name, name) == 0)
			return &inventory->pruned[i];
	return NULL;
}

static void forget(struct inventory *inventory, struct pruned_vm *vm)
{
	if (!vm)
		return;
	inventory->n_pruned--;
	memmove(vm, vm + 1, (size_t)(inventory->pruned + inventory->n_pruned - vm) * sizeof *vm);
}

/* Another site may take over a replicated VM meanwhile, and two VMs would then have its identity. */
void inventory_remember_vm(struct api *api, struct inventory *inventory, const char *name)
{
	const struct store_vm *vm = node_find_vm(api->node, name);
	size_t n_disks = 0;
	const struct store_volume *disks = vm ? node_disks(api->node, vm, &n_disks) : NULL;
	struct pruned_vm *pruned;
	struct site_vm site;

	forget(inventory, find(inventory, name));
	store_site_vm(api->store, name, &site);
	if (n_disks == 0 || strcmp(site.uuid, vm->spec.uuid) == 0)
		return;
	if (inventory->n_pruned == ARRAY_LEN(inventory->pruned))
		forget(inventory, inventory->pruned);
	pruned = &inventory->pruned[inventory->n_pruned++];
	memcpy(pruned->name, vm->spec.name, sizeof pruned->name);
	memcpy(pruned->uuid, vm->spec.uuid, sizeof pruned->uuid);
	memcpy(pruned->volume, disks[0].id, sizeof pruned->volume);
}

static bool gets_its_disk(struct api *api, const struct pruned_vm *vm, const struct change *c)
{
	const struct msgpack_object *doc = apply_find(c->applying->places.documents, "vm", vm->name);
	const struct msgpack_object *disk = unpack_at(unpack_key(doc, "disks"), 0);
	char name[NAME_BYTES_MAX];
	struct store_volume volume;

	if (!disk)
		return false;
	apply_disk_volume(vm->name, disk, name);
	return store_volume(api->store, name, &volume) && strcmp(volume.id, vm->volume) == 0;
}

/* The store ignores the UUID in the command for a VM that exists. */
void inventory_revive_vms(struct api *api, struct inventory *inventory, struct change *c)
{
	struct buf all = c->bodies;

	if (inventory->n_pruned == 0)
		return;
	c->bodies = (struct buf){0};
	for (size_t at = 0, n; at < all.len; at += n) {
		struct pruned_vm *vm = NULL;
		struct command_vm_put put;

		CHECK(unpack_scan(all.data + at, all.len - at, &n) == 0);
		if (message_decode(&command_vm_put_type, all.data + at, n, &put, NULL) == 0)
			vm = find(inventory, put.name);
		if (vm && gets_its_disk(api, vm, c)) {
			memcpy(put.uuid, vm->uuid, sizeof put.uuid);
			message_encode(&command_vm_put_type, &put, &c->bodies);
			forget(inventory, vm);
		} else {
			buf_append(&c->bodies, all.data + at, n);
		}
	}
	buf_free(&all);
}

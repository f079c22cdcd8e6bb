/* SPDX-License-Identifier: Apache-2.0
 * Defines a guest for the hypervisor module, and has it created and resumed. */
#include "agent/host/guests_internal.h"

#include "agent/host/cards.h"
#include "agent/host/volumes.h"
#include "store/vms/attachments.h"
#include "store/volumes/volume_tuning.h"

#include <stdio.h>
#include <string.h>

#define LARGE_SECTOR_BYTES 4096

void guest_add_disk(const struct store_volume *volume, uint64_t size, struct hypervisor_vm *vm)
{
	struct hypervisor_disk *disk = &vm->disks[vm->n_disks++];

	memcpy(disk->volume, volume->name, sizeof disk->volume);
	disk->size = size;
	disk->is_fetched = fetch_is_unfinished(volume->fetch);
	vm->n_attached += volume->disk == VM_ATTACHED_DISK;
}

/* An image was laid out for small sectors. */
static void set_sectors(struct store *store, struct hypervisor_vm *vm)
{
	struct store_volume v;

	for (struct hypervisor_disk *disk = vm->disks; disk < vm->disks + vm->n_disks; disk++)
		if (store_volume(store, disk->volume, &v) && !v.image[0] &&
		    !store_volume_tuning(store, v.name).has_small_sectors)
			disk->physical_sector = LARGE_SECTOR_BYTES;
}

void guest_describe_disks(const struct guests *g, const struct store_vm *row, struct hypervisor_vm *vm)
{
	struct disk_name names[VM_DISKS_MAX];
	size_t n;
	const struct store_volume *disks = node_disks(g->node, row, &n);

	n = store_guest_serials(g->health.store, disks, n, names);
	for (size_t i = 0; i < n; i++)
		memcpy(vm->disks[i].serial, names[i].serial, sizeof vm->disks[i].serial);
	for (size_t i = vm->n_disks - vm->n_attached; i < vm->n_disks; i++)
		attachment_serial(vm->disks[i].volume, vm->disks[i].serial);
	if (vm->platform.has_large_sectors)
		set_sectors(g->health.store, vm);
}

static void add_disks(const struct guests *g, const struct store_vm *vm, const struct volumes *volumes,
		      struct hypervisor_vm *ret)
{
	size_t n;
	const struct store_volume *disks = node_guest_disks(g->node, vm, &n);

	for (size_t i = 0; i < n && i < VM_PLUGGED_MAX; i++) {
		if (disks[i].disk == VM_FIRMWARE_DISK) {
			memcpy(ret->firmware_volume, disks[i].name, sizeof ret->firmware_volume);
			continue;
		}
		if (!volumes_leave_out(volumes, vm, &disks[i]))
			guest_add_disk(&disks[i], volumes_size(volumes, &disks[i]), ret);
	}
	guest_describe_disks(g, vm, ret);
}

void guest_define(const struct guests *g, const struct store_vm *vm, const struct guests_start *how,
		  const struct volumes *volumes, struct hypervisor_vm *ret)
{
	*ret = (struct hypervisor_vm){.vcpus = vm->spec.vcpus, .memory_bytes = vm->spec.memory_bytes};
	memcpy(ret->name, vm->spec.name, sizeof ret->name);
	memcpy(ret->uuid, vm->spec.uuid, sizeof ret->uuid);
	(void)store_project_of(g->health.store, "vm", ret->name, ret->project);
	memcpy(ret->machine, vm->spec.machine, sizeof ret->machine);
	memcpy(ret->kernel, vm->spec.kernel, sizeof ret->kernel);
	memcpy(ret->initrd, vm->spec.initrd, sizeof ret->initrd);
	memcpy(ret->cmdline, vm->spec.cmdline, sizeof ret->cmdline);
	ret->own_files = (!ret->kernel[0] || vm->kernel_digest[0]) && (!ret->initrd[0] || vm->initrd_digest[0]);
	(void)snprintf(ret->seed, sizeof ret->seed, "%s", how->seed);
	memcpy(ret->stamp, how->stamp, sizeof ret->stamp);
	ret->has_fixed_layout = how->has_fixed_layout;
	ret->cpu_level = how->cpu_level;
	memcpy(ret->generation, how->generation, sizeof ret->generation);
	g->platform_of(g->platform_ctx, ret->name, &ret->platform);
	(void)g->hostdevs_of(g->platform_ctx, ret->name, &ret->hostdevs);
	add_disks(g, vm, volumes, ret);
	cards_of(g->cards, ret->name, &ret->cards);
	ret->is_prepared = vm->gen == GEN_PREPARED;
}

void guests_start(struct guests *g, const struct store_vm *vm, const struct guests_start *how,
		  const struct volumes *volumes)
{
	struct hypervisor_vm v;

	CHECK(g->ops != NULL); /* the leader places nothing on a node without runs_vms */
	if (vm->gen == GEN_PREPARED && (!how->seed || !guest_mark_prepared(g, vm->spec.name))) {
		buf_append(&g->unprepared, vm->spec.name, NAME_BYTES_MAX);
		return;
	}
	guest_define(g, vm, how, volumes, &v);
	if (v.is_prepared) {
		log_info("vm %s: node %u is not renewing its lease; preparing a failover", v.name, vm->owner);
		g->ops->start(g->hypervisor, &v, vm->gen);
		return;
	}
	guest_unmark_prepared(g, v.name);
	log_info("vm %s: %s generation %llu", v.name, how->incoming ? "receiving" : "starting",
		 (unsigned long long)vm->gen);
	if (how->incoming)
		g->ops->receive(g->hypervisor, &v, how->incoming, vm->gen);
	else
		g->ops->start(g->hypervisor, &v, vm->gen);
}

/* L27: a guest that has never run here cannot have been sent away. */
void guests_resume(struct guests *g, const char *vm, uint64_t gen)
{
	struct guest *guest = guest_find(g, vm, gen);

	if (!g->ops)
		return;
	if (guest && guest->is_new && !guest->outgoing && g->ops->unpause)
		g->ops->unpause(g->hypervisor, vm, gen);
	else
		g->ops->resume(g->hypervisor, vm, gen);
	if (guest)
		guest->is_new = false;
}

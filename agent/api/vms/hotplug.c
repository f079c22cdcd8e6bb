/* SPDX-License-Identifier: Apache-2.0
 * Changes to the disks of a running VM: which are allowed, and the report that completes a removal. */
#include "agent/api/vms/hotplug.h"

#include "agent/api/apply/apply_volume.h"
#include "agent/api/vms/restart.h"
#include "agent/api/apply/spec.h"
#include "agent/api/alerts/troubles.h"
#include "proto/resource/resource.h"
#include "store/vms/attachments.h"
#include "base/container_names.h"

#include <stdlib.h>
#include <string.h>

const char *hotplug_obstacle(struct api *api, const struct store_vm *vm)
{
	struct vm_spec *spec = xcalloc(1, sizeof *spec);
	const char *ret = NULL;

	spec_of_vm(api->store, vm->spec.name, spec);
	if (spec->hardware < VM_HARDWARE_FIXED_LAYOUT)
		ret = "hardware version 1 cannot hot-plug disks";
	else if (strcmp(spec->devices, "compatible") == 0)
		ret = "SATA disks cannot be hot-plugged";
	else if (strcmp(spec->devices, "virtio") != 0)
		ret = "SCSI and IDE disks cannot be hot-plugged";
	else if (spec->container.image[0])
		ret = "a container keeps its disks mounted";
	free(spec);
	return ret;
}

bool hotplug_is_possible(struct api *api, const struct store_vm *vm)
{
	return vm->owner && !hotplug_obstacle(api, vm);
}

/* Returns 0 for a container's root disk, which apply_check_container() decides about. */
static int refuse(struct api *api, const struct store_volume *v, const char *reason, const char *where, struct err *e)
{
	struct err in_use = {0};

	if (apply_check_idle(api, v, where, &in_use) == 0)
		return 0;
	return err_set(e, PROTO_E_CONFLICT, "%s (%s)", in_use.text, reason);
}

static bool is_fixed(uint32_t disk)
{
	return disk == 0 || disk == VM_FIRMWARE_DISK;
}

/* A running container finds its disks by name, in any order, and can give up those that it has closed. */
static bool container_permits(struct api *api, const struct store_volume *v, uint32_t to)
{
	struct vm_spec *spec;
	bool is_container;

	if (v->disk == 0 || (to == VM_DETACHING_DISK && !container_is_read_once(v->name)))
		return false;
	spec = xcalloc(1, sizeof *spec);
	spec_of_vm(api->store, v->vm, spec);
	is_container = spec->container.image[0] != '\0';
	free(spec);
	return is_container;
}

/* The old root of a container is released by the restart in the same entry. */
bool hotplug_waits_for_guest(struct api *api, const struct store_volume *v, const struct apply_places *places)
{
	const struct store_vm *vm = node_find_vm(api->node, v->vm);

	return ((v->disk == 0 || container_is_service_volume(v->name)) && places->replaces_root) ||
	       (vm->owner && container_permits(api, v, VM_DETACHING_DISK)) || hotplug_is_possible(api, vm);
}

int hotplug_check_move(struct api *api, const struct store_volume *v, uint32_t to, const char *where, struct err *e)
{
	const struct store_vm *vm = v->vm[0] ? node_find_vm(api->node, v->vm) : NULL;
	const char *reason;

	if (!vm || vm->owner == 0)
		return 0;
	reason = hotplug_obstacle(api, vm);
	if (!reason && (is_fixed(v->disk) || is_fixed(to)))
		reason = "the first disk and the firmware cannot change while it runs";
	if (reason && !container_permits(api, v, to))
		return refuse(api, v, reason, where, e);
	if (to == VM_DETACHING_DISK && migration_is_active(&vm->migration))
		return err_set(e, PROTO_E_CONFLICT,
			       "%s%svolume '%s': VM '%s' is being moved; try again when that is complete", where,
			       where[0] ? ": " : "", v->name, v->vm);
	return 0;
}

/* @n if @volume is not among them. */
static size_t position(const struct wanted *disks, size_t n, const char *volume)
{
	size_t i = 0;

	while (i < n && strcmp(disks[i].name, volume) != 0)
		i++;
	return i;
}

int hotplug_check_list(struct api *api, const char *vm, const struct wanted *disks, size_t n, const char *where,
		       struct err *e)
{
	const struct store_vm *row = node_find_vm(api->node, vm);
	size_t n_present, n_attached, n_detaching, kept = 0, total = n;
	const struct store_volume *v;

	if (!row || !hotplug_is_possible(api, row))
		return 0;
	v = node_disks(api->node, row, &n_present);
	(void)node_attached(api->node, row, &n_attached);
	(void)node_detaching(api->node, row, &n_detaching);
	for (size_t i = 0; i < n_present + n_attached + n_detaching; i++) {
		size_t at = position(disks, n, v[i].name);

		total += at == n && !store_attachment(api->store, &v[i], &(struct attachment){0});
		if (at == n || i >= n_present)
			continue;
		if (at != kept++)
			return refuse(api, &v[i], "the order of its disks cannot change while it runs", where, e);
	}
	if (total > VM_DISKS_MAX)
		return wanted_refuse(e, where, vm, "disks",
				     "a VM can have at most 16 disks, including those that its guest has not released "
				     "yet; remove disks in a separate step");
	return 0;
}

int method_volume_released(struct api *, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct command_disk_released body = {0};

	if (!unpack_str(unpack_key(params, "id"), body.id, sizeof body.id) ||
	    !unpack_u64(unpack_key(params, "version"), &body.version))
		return err_set(e, PROTO_E_INVALID, "the request needs an id and a version");
	change_add(c, &command_disk_released_type, &body);
	return 0;
}

bool hotplug_is_pending(const struct node *node, const struct store_vm *vm, struct peer_wait *ret)
{
	char text[REASON_BYTES_MAX] = "";

	if (vm->owner)
		node_wait(node, vm->owner, vm->spec.name, text);
	if (text[0])
		*ret = node_report_of(node, vm->owner, vm->spec.name);
	return text[0] != '\0';
}

static void find_nic_alert(struct trouble_list *l, const struct store_vm *vm)
{
	struct peer_wait report;

	if (hotplug_is_pending(l->api->node, vm, &report) && report.nic_failure[0])
		trouble_add(l, &core_alerts[ALERT_NIC_NOT_APPLIED], vm->spec.name, "vm %s: %s", vm->spec.name,
			    report.nic_failure);
}

/* Will a restart release the removed disks of @vm? That of a container waits until its new image is in place. */
static bool awaits_restart(const struct node *node, const struct store_vm *vm, const struct store_volume *removed)
{
	size_t n;
	const struct store_volume *disks = node_disks(node, vm, &n);
	bool is_filling = false;

	for (size_t i = 0; i < n; i++)
		is_filling |= disks[i].filling;
	return container_is_read_once(removed->name) && (is_filling || vm->end_gen >= vm->gen);
}

void hotplug_find_alerts(struct trouble_list *l)
{
	size_t n_vms, n;
	const struct store_vm *vms = node_vms(l->api->node, &n_vms);

	for (size_t i = 0; i < n_vms; i++) {
		const struct store_volume *v = node_detaching(l->api->node, &vms[i], &n);

		if (n > 0 && !awaits_restart(l->api->node, &vms[i], v))
			trouble_add(l, &core_alerts[ALERT_DISK_NOT_RELEASED], v->vm,
				    "vm %s has not released the removed disk %s yet", v->vm, v->name);
		find_nic_alert(l, &vms[i]);
	}
}

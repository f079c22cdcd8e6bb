/* SPDX-License-Identifier: Apache-2.0
 * Converts the hardware fields of a VM for the node that runs it. */
#include "agent/api/vms/platform.h"

#include "agent/api/vms/nic_options.h"
#include "agent/api/vms/qos.h"
#include "agent/api/apply/spec.h"
#include "proto/resource/resource.h"
#include "store/vms/boot_once.h"

#include <stdlib.h>
#include <string.h>

static_assert(BOOT_DEVICES_MAX == HYPERVISOR_BOOT_DEVICES, "each device can be listed");

static enum hypervisor_boot boot_device(const char *name)
{
	if (strcmp(name, "disk") == 0)
		return HYPERVISOR_BOOT_DISK;
	return strcmp(name, "cdrom") == 0 ? HYPERVISOR_BOOT_CDROM : HYPERVISOR_BOOT_NETWORK;
}

static enum hypervisor_devices device_set(const char *name)
{
	if (strcmp(name, "compatible") == 0)
		return HYPERVISOR_COMPATIBLE;
	if (strcmp(name, "scsi") == 0)
		return HYPERVISOR_SCSI;
	return strcmp(name, "legacy") == 0 ? HYPERVISOR_LEGACY : HYPERVISOR_VIRTIO;
}

/* Appends a property of a QEMU option. A single comma in @value would begin another one. */
static void add_property(const char *name, const char *value, struct buf *ret)
{
	if (value[0])
		buf_printf(ret, ",%s=", name);
	for (const char *c = value; *c; c++)
		buf_printf(ret, *c == ',' ? ",%c" : "%c", *c);
}

void platform_write_smbios(const struct vm_spec *spec, struct buf *ret)
{
	for (const struct field *f = smbios_kind.fields; f < smbios_kind.fields + smbios_kind.n; f++)
		add_property(f->name, (const char *)&spec->smbios + f->offset, ret);
}

static void set_smbios(const struct vm_spec *spec, struct hypervisor_platform *ret)
{
	struct buf text = {0};

	add_property("serial", spec->bios_serial, &text);
	platform_write_smbios(spec, &text);
	buf_append(&text, "", 1);
	CHECK(text.len <= sizeof ret->smbios);
	memcpy(ret->smbios, text.data, text.len);
	buf_free(&text);
}

void platform_of_spec(const struct vm_spec *spec, struct images *images, struct hypervisor_platform *ret)
{
	*ret = (struct hypervisor_platform){.devices = device_set(spec->devices),
					    .passes_com1 = strcmp(spec->com1, "passthrough") == 0,
					    .is_uefi = strcmp(spec->firmware, "uefi") == 0,
					    .has_secure_boot = spec->secure_boot,
					    .has_tpm = spec->tpm,
					    .has_local_clock =
						    strcmp(spec->clock, "local") == 0 && !spec->container.image[0],
					    .has_hyperv = spec->hyperv,
					    .has_rng = spec->rng,
					    .finds_loader = spec->find_loader,
					    .sockets = spec->sockets,
					    .volume_slots = spec->volume_slots,
					    .is_version_3 = spec->hardware >= VM_HARDWARE_ONE_SOCKET,
					    .is_version_4 = spec->hardware >= VM_HARDWARE_GENERATION,
					    .hides_nesting = spec->hardware >= VM_HARDWARE_GENERATION && !spec->nested,
					    .has_large_sectors = spec->hardware >= VM_HARDWARE_IO_THREAD,
					    .qos = qos_of(spec),
					    .stays_off = strcmp(spec->on_shutdown, "stop") == 0,
					    .n_boot = spec->n_boot_order,
					    .n_drives = spec->n_cdrom};
	memcpy(ret->bios_uuid, spec->bios_uuid, sizeof ret->bios_uuid);
	set_smbios(spec, ret);
	for (size_t i = 0; i < spec->n_networks; i++)
		ret->has_nic_models |= nic_options_model(&spec->networks[i]) != NULL;
	for (size_t i = 0; i < spec->n_boot_order; i++)
		ret->boot[i] = boot_device(spec->boot_order[i].device);
	for (size_t i = 0; i < spec->n_cdrom; i++)
		if (strcmp(spec->cdrom[i], CDROM_EMPTY) != 0)
			images_cdrom_path(images, spec->cdrom[i], ret->media[i]);
}

/* Firmware boots only from the first drive. The exit of QEMU ends the boot, and must not stop the VM. */
static void boot_from(const char *image, struct images *images, struct hypervisor_platform *ret)
{
	images_cdrom_path(images, image, ret->media[0]);
	if (ret->n_drives == 0)
		ret->n_drives = 1;
	ret->boot[0] = HYPERVISOR_BOOT_CDROM;
	ret->n_boot = 1;
	ret->boots_once = true;
	ret->stays_off = false;
}

void platform_of(struct store *store, struct images *images, const char *vm, struct hypervisor_platform *ret)
{
	const struct boot_once once = store_boot_once(store, vm);
	struct vm_spec spec;

	spec_of_vm(store, vm, &spec);
	platform_of_spec(&spec, images, ret);
	if (once.has_begun)
		boot_from(once.image, images, ret);
}

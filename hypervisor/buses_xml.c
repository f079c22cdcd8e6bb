/* SPDX-License-Identifier: Apache-2.0
 * The controllers of a domain that depend on its `devices`, and the places on them.
 *
 * Disks take the first ports of the chipset's SATA or IDE controller, and CD-ROM drives its last. SATA disks that do
 * not fit continue on further controllers. Every controller has a fixed slot on the first PCI bus, so that adding one
 * moves no other device.
 *
 * Linux names a NIC ensN if its hot-plug slot has the number N. On i440FX, that is the NIC's address. On Q35, it is the
 * physical slot number of the NIC's root port, which the guest reads only if it drives hot-plugging itself instead of
 * through ACPI. libvirt has no element for either setting. */
#include "hypervisor/buses_xml.h"

#include "hypervisor/platform_xml.h"

#include <stdio.h>

#define SATA_SLOT      0x0c /* and the next: the second and third controller */
#define SCSI_SLOT      0x0e
#define IDE_UNITS      2 /* on each of its two buses */
#define UHCI_COUNT     3
#define UHCI_PORTS     2
#define EHCI_FUNCTION  7
#define NATIVE_HOTPLUG "ICH9-LPC.acpi-pci-hotplug-with-bridge-support=off"

static_assert(SATA_SLOT + (VM_DISKS_MAX + VM_CDROMS_MAX - 1) / VM_SATA_PORTS <= SCSI_SLOT, "the controllers fit");

const char *buses_of_disks(enum hypervisor_devices devices)
{
	static const char *const names[] = {[HYPERVISOR_VIRTIO] = "virtio",
					    [HYPERVISOR_COMPATIBLE] = "sata",
					    [HYPERVISOR_SCSI] = "scsi",
					    [HYPERVISOR_LEGACY] = "ide"};

	return names[devices];
}

const char *buses_nic_model(enum hypervisor_devices devices)
{
	if (devices == HYPERVISOR_LEGACY)
		return "e1000";
	return devices == HYPERVISOR_COMPATIBLE ? "e1000e" : "virtio";
}

static xmlNodePtr add_drive_address(xmlNodePtr disk, size_t controller, size_t unit)
{
	xmlNodePtr address = child(disk, "address", NULL);

	attribute(address, "type", "drive");
	number_attribute(address, "controller", controller);
	number_attribute(address, "unit", unit);
	return address;
}

static void place_on_ide(xmlNodePtr disk, size_t port)
{
	number_attribute(add_drive_address(disk, 0, port % IDE_UNITS), "bus", port / IDE_UNITS);
}

static size_t sata_port(const struct hypervisor_platform *platform, size_t disk)
{
	return disk + platform->n_drives < VM_SATA_PORTS ? disk : disk + platform->n_drives;
}

void buses_place_disk(xmlNodePtr disk, const struct hypervisor_platform *platform, size_t i)
{
	size_t port = sata_port(platform, i);

	CHECK(platform->devices != HYPERVISOR_VIRTIO);
	if (platform->devices == HYPERVISOR_LEGACY)
		place_on_ide(disk, i);
	else if (platform->devices == HYPERVISOR_SCSI)
		(void)add_drive_address(disk, 0, i);
	else
		(void)add_drive_address(disk, port / VM_SATA_PORTS, port % VM_SATA_PORTS);
}

void buses_place_drive(xmlNodePtr drive, const struct hypervisor_platform *platform, size_t i)
{
	CHECK(i < platform->n_drives);
	if (platform->devices == HYPERVISOR_LEGACY)
		place_on_ide(drive, VM_IDE_PORTS - platform->n_drives + i);
	else
		(void)add_drive_address(drive, 0, VM_SATA_PORTS - platform->n_drives + i);
}

xmlNodePtr buses_place_on_root(xmlNodePtr device, unsigned slot, unsigned function)
{
	xmlNodePtr address = child(device, "address", NULL);

	attribute(address, "type", "pci");
	number_attribute(address, "slot", slot);
	number_attribute(address, "function", function);
	return address;
}

static xmlNodePtr add_controller(xmlNodePtr devices, const char *type, size_t index, const char *model)
{
	xmlNodePtr node = child(devices, "controller", NULL);

	attribute(node, "type", type);
	number_attribute(node, "index", index);
	if (model)
		attribute(node, "model", model);
	return node;
}

void buses_add_disk_controllers(xmlNodePtr devices, const struct hypervisor_platform *platform, size_t n_disks)
{
	if (platform->devices == HYPERVISOR_SCSI) {
		xmlNodePtr node = add_controller(devices, "scsi", 0, "virtio-scsi");

		if (platform->qos.has_io_thread || platform->qos.has_parallel_io)
			attribute(child(node, "driver", NULL), "iothread", "1");
		(void)buses_place_on_root(node, SCSI_SLOT, 0);
	}
	if (platform->devices != HYPERVISOR_COMPATIBLE || n_disks == 0)
		return;
	for (size_t i = 1; i <= sata_port(platform, n_disks - 1) / VM_SATA_PORTS; i++)
		(void)buses_place_on_root(add_controller(devices, "sata", i, NULL), SATA_SLOT + (unsigned)i - 1, 0);
}

/* EHCI serves only high-speed devices, and leaves the others, such as most dongles, to its companions. */
void buses_add_usb2(xmlNodePtr devices, unsigned slot)
{
	(void)buses_place_on_root(add_controller(devices, "usb", 0, "ich9-ehci1"), slot, EHCI_FUNCTION);
	for (unsigned i = 0; i < UHCI_COUNT; i++) {
		char model[24];
		xmlNodePtr node, address;

		(void)snprintf(model, sizeof model, "ich9-uhci%u", i + 1);
		node = add_controller(devices, "usb", 0, model);
		number_attribute(child(node, "master", NULL), "startport", (uint64_t)i * UHCI_PORTS);
		address = buses_place_on_root(node, slot, i);
		if (i == 0)
			attribute(address, "multifunction", "on");
	}
}

void buses_number_port(xmlNodePtr port, unsigned bus, unsigned number)
{
	xmlNodePtr domain = xmlDocGetRootElement(port->doc), overrides = find_child(domain, "override"), node;
	xmlNsPtr ns = platform_qemu_namespace(domain);
	char alias[24];

	(void)snprintf(alias, sizeof alias, "ua-port%u", bus);
	attribute(child(port, "alias", NULL), "name", alias);
	node = xmlNewChild(overrides ? overrides : xmlNewChild(domain, ns, BAD_CAST "override", NULL), ns,
			   BAD_CAST "device", NULL);
	attribute(node, "alias", alias);
	node = xmlNewChild(xmlNewChild(node, ns, BAD_CAST "frontend", NULL), ns, BAD_CAST "property", NULL);
	attribute(node, "name", "slot");
	attribute(node, "type", "unsigned");
	number_attribute(node, "value", number);
}

void buses_show_slot_numbers(xmlNodePtr domain)
{
	if (find_child(domain, "override"))
		platform_add_option(domain, "-global", NATIVE_HOTPLUG);
}

/* R6: ENOSPC must pause a read, but no other error may. libvirt cannot say that, so it says nothing. */
void buses_leave_out_error_policies(xmlNodePtr disk)
{
	xmlNodePtr driver = find_child(disk, "driver");

	(void)xmlUnsetProp(driver, BAD_CAST "error_policy");
	(void)xmlUnsetProp(driver, BAD_CAST "rerror_policy");
}

void buses_add_error_policies(xmlNodePtr domain)
{
	static const char *const options[] = {"virtio-blk-device.werror=stop",
					      "virtio-blk-device.rerror=enospc",
					      "scsi-hd.werror=stop",
					      "scsi-hd.rerror=enospc",
					      "ide-hd.werror=stop",
					      "ide-hd.rerror=enospc"};
	xmlNodePtr disk = find_child(domain, "devices")->children;

	while (disk && !(xmlStrEqual(disk->name, BAD_CAST "disk") && find_child(disk, "source") &&
			 xmlHasProp(find_child(disk, "source"), BAD_CAST "protocol") &&
			 !xmlHasProp(find_child(disk, "driver"), BAD_CAST "error_policy")))
		disk = disk->next;
	for (size_t i = 0; disk && i < ARRAY_LEN(options); i++)
		platform_add_option(domain, "-global", options[i]);
}

/* SPDX-License-Identifier: Apache-2.0
 * Chooses the hardware that is closest to the source's, and lists each remaining difference with its consequence.
 *
 * All disks of a VM share one kind of controller. It is that of the boot disk if Kedge has it. Otherwise it is SATA,
 * for which most systems have a driver, or IDE for those that predate SATA. */
#include "cli/convert/machine.h"

#include <string.h>
#include <strings.h>

#define IDE_DISKS_MAX     4
#define LEGACY_SLOT_FIRST 3
#define LEGACY_SLOT_LAST  24
#define SERIAL_BYTES_MAX  64
#define SLOT_LAST         8191

static const struct {
	const char *controller, *title, *devices, *nic;
} buses[] = {
	[BUS_IDE] = {"ide", "IDE", "legacy", "e1000"},
	[BUS_SATA] = {"sata", "SATA", "compatible", "e1000e"},
	[BUS_VIRTIO] = {"virtio", "virtio-blk", "virtio", "virtio"},
	[BUS_VIRTIO_SCSI] = {"virtio-scsi", "virtio-scsi", "scsi", "virtio"},
};

const char *machine_devices(const struct machine *m)
{
	CHECK(m->bus != BUS_OTHER);
	return buses[m->bus].devices;
}

const char *machine_usual_nic(const struct machine *m)
{
	CHECK(m->bus != BUS_OTHER);
	return buses[m->bus].nic;
}

static enum machine_bus bus_of(const struct machine_disk *disk)
{
	for (enum machine_bus bus = BUS_IDE; bus < ARRAY_LEN(buses); bus++)
		if (strcasecmp(disk->controller, buses[bus].controller) == 0)
			return bus;
	return BUS_OTHER;
}

static enum machine_bus choose_bus(const struct machine *m)
{
	enum machine_bus bus = bus_of(&m->disks[m->boot_disk]);

	if (bus == BUS_OTHER)
		bus = m->age == GUEST_WITHOUT_AHCI ? BUS_IDE : BUS_SATA;
	if (bus == BUS_IDE && (m->is_uefi || m->n_disks > IDE_DISKS_MAX))
		bus = BUS_SATA;
	return bus;
}

static bool is_first_with_controller(const struct machine *m, size_t disk)
{
	for (size_t i = 0; i < disk; i++)
		if (strcmp(m->disks[i].controller, m->disks[disk].controller) == 0)
			return false;
	return true;
}

static void note_controllers(struct appliance *a, const struct machine *m)
{
	const char *title = buses[m->bus].title;

	for (size_t i = 0; i < m->n_disks; i++) {
		const char *was = m->disks[i].controller;

		if (bus_of(&m->disks[i]) == m->bus || !is_first_with_controller(m, i))
			continue;
		if (!was[0])
			appliance_note_change(
				a,
				"%s: the disk controller is unknown, and becomes %s; if the guest finds no "
				"disk, set devices to virtio, scsi or legacy",
				m->name, title);
		else if (strcmp(was, m->disks[m->boot_disk].controller) != 0)
			appliance_note_change(a, "%s: the data disks on %s move to %s; their device names change",
					      m->name, was, title);
		else
			appliance_note_change(a, "%s: the disk controller %s becomes %s; the guest boots only if %s",
					      m->name, was, title,
					      m->is_windows ? "that driver is installed, and set to start at boot"
							    : "its initramfs has that driver");
	}
}

/* The CLI counts NICs from 0 and the web UI from 1, and both show these notes. */
static const char *ordinal(const struct machine *m, const struct machine_nic *nic)
{
	static const char *const words[] = {"first", "second", "third",   "fourth",
					    "fifth", "sixth",  "seventh", "eighth"};
	const size_t i = (size_t)(nic - m->nics);

	return i < ARRAY_LEN(words) ? words[i] : "next";
}

static void choose_model(struct appliance *a, const struct machine *m, struct machine_nic *nic)
{
	static const char *const models[] = {"virtio", "e1000e", "e1000", "rtl8139", "vmxnet3"};
	const char *model = m->age == GUEST_WITHOUT_AHCI ? "rtl8139" : machine_usual_nic(m);

	for (size_t i = 0; i < ARRAY_LEN(models); i++)
		if (strcasecmp(nic->model, models[i]) == 0)
			model = models[i];
	if (nic->model[0] && strcasecmp(nic->model, model) != 0)
		appliance_note_change(a, "%s: the %s NIC, a %s, becomes a %s; the guest needs that driver", m->name,
				      ordinal(m, nic), nic->model, model);
	text_fit(nic->model, sizeof nic->model, model);
}

static void choose_slot(struct appliance *a, struct machine *m, struct machine_nic *nic)
{
	if (nic->pci_slot > SLOT_LAST ||
	    (m->bus == BUS_IDE && (nic->pci_slot < LEGACY_SLOT_FIRST || nic->pci_slot > LEGACY_SLOT_LAST)))
		nic->pci_slot = 0;
	if (m->bus == BUS_IDE || nic->bus > VM_CARDS_RESERVED)
		nic->bus = 0;
	for (const struct machine_nic *other = m->nics; other < nic; other++) {
		nic->pci_slot = other->pci_slot == nic->pci_slot ? 0 : nic->pci_slot;
		nic->bus = other->bus == nic->bus ? 0 : nic->bus;
	}
	if (!m->is_windows && !nic->pci_slot && !nic->bus)
		appliance_note_change(a,
				      "%s: the %s NIC may get another interface name, and lose a static configuration; "
				      "match it by its MAC address in the guest",
				      m->name, ordinal(m, nic));
}

static void choose_nics(struct appliance *a, struct machine *m)
{
	for (size_t i = 0; i < m->n_nics; i++) {
		struct machine_nic *nic = &m->nics[i];

		choose_model(a, m, nic);
		choose_slot(a, m, nic);
		if (nic->vlan)
			appliance_note_change(a, "%s: the %s NIC was in VLAN %llu; choose a network in it", m->name,
					      ordinal(m, nic), (unsigned long long)nic->vlan);
		if (!nic->mac[0])
			appliance_note_change(a, "%s: the %s NIC gets a new MAC address, and so a new DHCP lease",
					      m->name, ordinal(m, nic));
	}
	if (m->is_windows && m->n_nics > 0)
		appliance_note_change(a, "%s: Windows finds the NICs at new PCI addresses; set static addresses again",
				      m->name);
}

static void check_serial(struct appliance *a, struct machine *m)
{
	bool is_valid = strlen(m->serial) <= SERIAL_BYTES_MAX;

	for (const char *c = m->serial; *c; c++)
		is_valid &= *c >= ' ' && *c <= '~';
	if (is_valid || !m->serial[0])
		return;
	appliance_note_change(a, "%s: the system serial number becomes empty; licences may depend on it", m->name);
	m->serial[0] = '\0';
}

/* Lists what a licence may depend on, and the definition has not stated. Only a QEMU host has a known machine. */
static void note_identity(struct appliance *a, const struct machine *m)
{
	bool lacks_serial = false;

	for (size_t i = 0; i < m->n_disks; i++)
		lacks_serial |= !m->disks[i].serial[0];
	if (!m->is_from_qemu)
		appliance_note_change(
			a,
			"%s: the CPU model, the board and the disks' serial numbers; %s; if one depends on "
			"them, set cpu, smbios and disks.NAME.serial",
			m->name,
			m->is_windows ? "Windows and licences may require activation"
				      : "licences and paths in /dev/disk/by-id may break");
	else if (lacks_serial)
		appliance_note_change(a, "%s: a disk without a serial number gets its name as one", m->name);
}

void machine_choose_hardware(struct appliance *a, struct machine *m)
{
	CHECK(m->boot_disk < m->n_disks);
	m->bus = choose_bus(m);
	note_controllers(a, m);
	if (m->is_reordered || m->boot_disk > 0)
		appliance_note_change(a, "%s: the boot disk becomes the first one; names such as sdb change", m->name);
	choose_nics(a, m);
	check_serial(a, m);
	if (m->has_legacy_virtio && (m->bus == BUS_VIRTIO || m->bus == BUS_VIRTIO_SCSI))
		appliance_note_change(a,
				      "%s: i440fx becomes q35, whose disks need a virtio 1.0 driver; CentOS 6 and "
				      "Debian 8 have none",
				      m->name);
	if (m->has_usb && m->age != GUEST_CURRENT && m->bus != BUS_IDE)
		appliance_note_change(a,
				      "%s: USB 2 becomes xHCI, for which this guest has no driver; a dongle needs "
				      "devices=legacy",
				      m->name);
	machine_choose_settings(a, m);
	note_identity(a, m);
}

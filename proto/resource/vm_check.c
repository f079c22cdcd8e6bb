/* SPDX-License-Identifier: Apache-2.0
 * The rules of a VM document that span several fields. */
#include "proto/resource/cloud_init.h"
#include "proto/resource/spec.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static int check_disks(const struct vm_spec *vm, const struct msgpack_object *disks, struct mistake *m)
{
	for (size_t i = 0; i < vm->n_disks; i++) {
		if (!vm->disks[i].size && !vm->disks[i].volume[0] && !vm->disks[i].image[0])
			return mistake_field(m,
					     mistake_set(m, unpack_at(disks, i),
							 "a disk needs the key 'size', or 'volume' or 'image'"),
					     "size");
		if (strchr(vm->disks[i].name, '.'))
			return mistake_set(m, unpack_key(unpack_at(disks, i), "name"),
					   "invalid disk name '%s': use letters, digits, '_' and '-'",
					   vm->disks[i].name);
		for (size_t k = 0; k < i; k++)
			if (strcmp(vm->disks[k].name, vm->disks[i].name) == 0)
				return mistake_set(m, unpack_key(unpack_at(disks, i), "name"),
						   "duplicate disk name '%s'", vm->disks[i].name);
		if (strlen(vm->name) + strlen(vm->disks[i].name) + 2 > NAME_BYTES_MAX)
			return mistake_set(m, disks, "the VM and disk names together exceed %d characters",
					   NAME_BYTES_MAX - 2);
	}
	return 0;
}

/* The key is never quoted in the message: it may be a private one. */
static int check_ssh_keys(const struct vm_login *login, const struct msgpack_object *group, struct mistake *m)
{
	for (size_t i = 0; i < login->n_ssh_keys; i++) {
		const struct msgpack_object *at = unpack_at(unpack_key(group, "ssh-keys"), i);
		const char *key = login->ssh_keys[i].key;

		if (!ssh_key_is_valid(key))
			return mistake_set(m, at ? at : group,
					   "login.ssh-keys: entry %zu is %s: use a complete line of a file such as "
					   "~/.ssh/id_ed25519.pub",
					   i + 1,
					   strstr(key, "PRIVATE KEY") ? "a private key"
								      : "an invalid or truncated SSH public key");
	}
	return 0;
}

bool vlan_range_parse(const struct vlan_range *range, uint16_t ret[2])
{
	char *end;
	unsigned long first = strtoul(range->text, &end, 10), last = *end == '-' ? strtoul(end + 1, &end, 10) : first;

	if (*end || first < 1 || first > last || last > VLAN_MAX)
		return false;
	ret[0] = (uint16_t)first;
	ret[1] = (uint16_t)last;
	return true;
}

static bool is_uuid(const char *text)
{
	for (const char *c = "xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx"; *c; c++, text++)
		if (*c == 'x' ? !isxdigit((unsigned char)*text) : *text != *c)
			return false;
	return *text == '\0';
}

/* With a dot, a VM could take the name of a host outside its network. */
static int check_aliases(const struct vm_spec *vm, const struct msgpack_object *root, struct mistake *m)
{
	char path[ERR_FIELD_BYTES];

	for (size_t n = 0; n < vm->n_networks; n++) {
		(void)snprintf(path, sizeof path, "networks.%zu.aliases", n);
		for (size_t i = 0; i < vm->networks[n].n_aliases; i++)
			if (strchr(vm->networks[n].aliases[i].text, '.'))
				return mistake_in(m, root, path, "the alias '%s' must not contain a dot",
						  vm->networks[n].aliases[i].text);
	}
	return 0;
}

/* The chipset has the slots below these, and Kedge's other devices those above. */
#define LEGACY_SLOT_FIRST  3
#define LEGACY_SLOT_LAST   24
#define LEGACY_PASSTHROUGH 16 /* the slot of the first such device */

uint32_t vm_legacy_pci_slot(const struct vm_card *nic)
{
	return nic->pci_slot || !nic->slot ? nic->pci_slot : LEGACY_SLOT_FIRST + nic->slot - 1;
}

/* What is wrong with the PCI slot of the NIC @n, or NULL. */
static const char *check_pci_slot(const struct vm_spec *vm, size_t n)
{
	bool is_legacy = strcmp(vm->devices, "legacy") == 0;
	uint32_t slot = is_legacy ? vm_legacy_pci_slot(&vm->networks[n]) : vm->networks[n].pci_slot;

	for (size_t i = 0; slot && i < n; i++)
		if (slot == (is_legacy ? vm_legacy_pci_slot(&vm->networks[i]) : vm->networks[i].pci_slot))
			return "two NICs have the same PCI slot; give each its own pci-slot";
	if (!is_legacy || slot == 0)
		return NULL;
	if (slot < LEGACY_SLOT_FIRST || slot > LEGACY_SLOT_LAST)
		return "with devices: legacy, pci-slot must be from 3 to 24";
	if (slot >= LEGACY_PASSTHROUGH && slot < LEGACY_PASSTHROUGH + vm->n_passthrough)
		return "with devices: legacy, passthrough devices take the slots from 16; choose another pci-slot";
	return NULL;
}

/* libvirt also accepts a space, but the guest would see a backslash before it. */
bool disk_serial_is_valid(const char *serial)
{
	while (isalnum((unsigned char)*serial) || (*serial && strchr("-_.+", *serial)))
		serial++;
	return *serial == '\0';
}

static bool is_printable(const char *text)
{
	while (*text >= ' ' && *text <= '~')
		text++;
	return *text == '\0';
}

static int check_smbios(const struct vm_spec *vm, const struct msgpack_object *root, struct mistake *m)
{
	char path[ERR_FIELD_BYTES];

	if (!is_printable(vm->bios_serial))
		return mistake_in(m, root, "bios-serial", "bios-serial must be printable ASCII");
	for (const struct field *f = smbios_kind.fields; f < smbios_kind.fields + smbios_kind.n; f++) {
		(void)snprintf(path, sizeof path, "smbios.%s", f->name);
		if (!is_printable((const char *)&vm->smbios + f->offset))
			return mistake_in(m, root, path, "%s must be printable ASCII", path);
	}
	return 0;
}

/* @root may be NULL. */
static int check_kept_hardware(const struct vm_spec *vm, const struct msgpack_object *root, struct mistake *m)
{
	char path[ERR_FIELD_BYTES];

	if (check_smbios(vm, root, m) < 0)
		return -EINVAL;
	if (strcmp(vm->devices, "legacy") == 0 && strcmp(vm->firmware, "uefi") == 0)
		return mistake_in(m, root, "devices",
				  "devices: legacy requires firmware: bios; use compatible for UEFI");
	for (size_t n = 0; n < vm->n_networks; n++) {
		(void)snprintf(path, sizeof path, "networks.%zu.pci-slot", n);
		if (check_pci_slot(vm, n))
			return mistake_in(m, root, path, "%s", check_pci_slot(vm, n));
	}
	return check_aliases(vm, root, m);
}

int vm_spec_check_hardware(const struct vm_spec *vm, uint32_t vcpus, const struct msgpack_object *root,
			   struct mistake *m)
{
	if (vm->bios_uuid[0] && !is_uuid(vm->bios_uuid))
		return mistake_in(m, root, "bios-uuid",
				  "bios-uuid must look like 01004d56-0302-0504-0607-08090a0b0c0d");
	if (vm->nested && vm_cpu_level(vm->cpu))
		return mistake_in(m, root, "nested", "nested requires cpu: host");
	if (vm->sockets > 1 && (vm->scaling.max_vcpus ? vm->scaling.max_vcpus : vcpus) % vm->sockets != 0)
		return mistake_in(m, root, "sockets", "sockets must divide vcpus, or scaling.max-vcpus if that is set");
	for (size_t n = 0; n < vm->n_networks; n++) {
		const struct vm_card *nic = &vm->networks[n];
		char path[ERR_FIELD_BYTES];

		(void)snprintf(path, sizeof path, "networks.%zu.trunk", n);
		if (nic->n_trunk > 0 && (vm->n_firewall > 0 || nic->address[0]))
			return mistake_in(m, root, path,
					  "firewall and address do not apply to tagged frames; remove them or trunk");
		for (size_t i = 0; i < nic->n_trunk; i++)
			if (!vlan_range_parse(&nic->trunk[i], (uint16_t[2]){0}))
				return mistake_in(m, root, path,
						  "trunk must list VLANs from 1 to 4094, such as [10, 20-29]; priority "
						  "tags always pass");
	}
	return check_kept_hardware(vm, root, m);
}

/* A document with neither memory nor anything to boot is probably a fragment, which would detach all disks. */
static int check_memory(const struct vm_spec *vm, const struct msgpack_object *root, struct mistake *m)
{
	if (vm->memory || vm->size[0] || vm->boot.kernel[0] || vm->container.image[0] || vm->n_disks + vm->n_cdrom > 0)
		return 0;
	(void)mistake_set(m, root,
			  "a VM with nothing to boot needs the key 'memory', or 'size'; to change only some fields of "
			  "an existing VM, merge the document");
	return mistake_field(m, -EINVAL, "memory");
}

int vm_spec_check(const void *spec, const struct msgpack_object *root, struct mistake *m)
{
	const struct vm_spec *vm = spec;
	int rc = check_memory(vm, root, m);

	if (rc == 0)
		rc = check_disks(vm, unpack_key(root, "disks"), m);
	if (rc == 0)
		rc = vm_spec_check_hardware(vm, vm_spec_vcpus(vm), root, m);
	if (rc == 0)
		rc = check_ssh_keys(&vm->login, unpack_key(root, "login"), m);
	if (rc == 0)
		rc = container_check(&vm->container, unpack_key(root, "container"), m);
	if (rc == 0)
		rc = qos_check(vm, vm_spec_vcpus(vm), vm_spec_memory(vm), root, m);
	if (rc < 0 || vm->container.image[0])
		return rc;
	if (vm->run && vm->boot.kernel[0] == '\0' && vm->n_disks + vm->n_cdrom == 0)
		return mistake_set(m, root,
				   "a running VM needs boot.kernel or a disk to boot from (or set run: false); to "
				   "change only some fields of an existing VM, merge the document");
	return 0;
}

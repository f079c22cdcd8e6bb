/* SPDX-License-Identifier: Apache-2.0
 * Describes a VM for an export, and lists what its form of export leaves out or changes. */
#include "cli/imports/export.h"

#include "base/derive.h"
#include "proto/resource/resource.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr uint32_t PERCENT_USUAL = 100; /* the default of ha.priority, qos.cpu-weight and qos.cpu-limit */

static bool is_definition(const struct export_vm *x)
{
	return x->form == EXPORT_LIBVIRT || x->form == EXPORT_PROXMOX;
}

/* ---- what is not carried ---- */

static bool is_carried(enum export_form form, const char *field)
{
	static const char by_all[] = " kind name project vcpus sockets memory size run hardware devices firmware "
				     "secure-boot tpm find-loader bios-uuid clock hyperv boot-order on-shutdown boot "
				     "disks networks ";
	static const char by_definitions[] = " cpu nested bios-serial smbios rng description notes qos.cpu-weight "
					     "qos.cpu-limit qos.disk-iops qos.disk-bandwidth qos.network-bandwidth "
					     "scaling.max-vcpus ";
	static const char by_proxmox[] = " protect labels shutdown-timeout ha.priority ";
	char word[2 * NAME_BYTES_MAX + 2];

	(void)snprintf(word, sizeof word, " %s ", field);
	return strstr(by_all, word) || (form != EXPORT_OVA && strstr(by_definitions, word)) ||
	       (form == EXPORT_PROXMOX && strstr(by_proxmox, word));
}

static bool is_partly_carried(const struct export_vm *x, const struct field *f)
{
	return is_definition(x) && strstr(" qos scaling ha ", f->name) && f->type == FIELD_GROUP;
}

static void list_group(struct export_vm *x, const struct field *group, const void *spec)
{
	char path[2 * NAME_BYTES_MAX];

	for (const struct field *f = group->of->fields; f < group->of->fields + group->of->n; f++) {
		(void)snprintf(path, sizeof path, "%s.%s", group->name, f->name);
		if (!is_carried(x->form, path) && kind_said(group->of, spec, f->name))
			machine_list_add(&x->left_out, "%s", path);
	}
}

static void list_nic_fields(struct export_vm *x, const struct vm_card *nic, size_t i)
{
	if (nic->n_trunk > 0 || nic->any_mac)
		machine_list_add(&x->left_out, "trunk and any-mac of NIC %zu", i);
	if (nic->n_extra_addresses > 0 || nic->forwards)
		machine_list_add(&x->left_out, "forwards and extra-addresses of NIC %zu", i);
	if (x->form == EXPORT_OVA && (nic->pci_slot || strcmp(nic->model, "auto") != 0))
		machine_list_add(&x->left_out, "model and pci-slot of NIC %zu", i);
}

static void list_left_out(struct export_vm *x, const struct vm_spec *spec)
{
	for (const struct field *f = vm_kind.fields; f < vm_kind.fields + vm_kind.n; f++)
		if (is_partly_carried(x, f))
			list_group(x, f, (const char *)spec + f->offset);
		else if (!is_carried(x->form, f->name) && kind_said(&vm_kind, spec, f->name))
			machine_list_add(&x->left_out, "%s", f->name);
	for (size_t i = 0; i < spec->n_networks; i++)
		list_nic_fields(x, &spec->networks[i], i);
	for (size_t i = 0; i < spec->n_disks && x->form == EXPORT_OVA; i++)
		if (spec->disks[i].serial[0])
			machine_list_add(&x->left_out, "serial of disk %s", spec->disks[i].name);
}

static void list_changes(struct export_vm *x, const struct vm_spec *spec)
{
	if (x->form == EXPORT_OVA && x->machine.bus != BUS_SATA)
		machine_list_add(
			&x->changed,
			"the disks become SATA, and the NICs E1000; the guest boots only with those drivers, which "
			"Debian's cloud kernel lacks. An .xml or a .conf keeps the devices");
	else if (x->form == EXPORT_OVA && spec->n_networks > 0)
		machine_list_add(&x->changed, "the NICs become E1000; the guest needs that driver");
	if (spec->tpm)
		machine_list_add(&x->changed,
				 "the content of the TPM is not exported; BitLocker will need its recovery key");
	if (x->machine.is_uefi && !is_definition(x))
		machine_list_add(&x->changed, "the UEFI variables, such as boot entries, are not exported");
	if (spec->boot.kernel[0])
		machine_list_add(&x->changed, "the VM boots a kernel directly, which is not exported");
}

/* ---- the definition ---- */

static enum machine_bus bus_of(const char *devices)
{
	if (strcmp(devices, "legacy") == 0)
		return BUS_IDE;
	if (strcmp(devices, "compatible") == 0)
		return BUS_SATA;
	return strcmp(devices, "scsi") == 0 ? BUS_VIRTIO_SCSI : BUS_VIRTIO;
}

static void read_hardware(const struct vm_spec *spec, struct machine *m)
{
	uint32_t vcpus = spec->scaling.max_vcpus > spec->vcpus ? spec->scaling.max_vcpus : spec->vcpus;
	bool has_disk = false;

	memcpy(m->name, spec->name, sizeof spec->name);
	m->vcpus = spec->vcpus;
	m->max_vcpus = vcpus > spec->vcpus ? vcpus : 0;
	m->cores = vcpus % spec->sockets == 0 ? vcpus / spec->sockets : 0;
	m->memory = spec->memory;
	m->cpu_level = vm_cpu_level(spec->cpu);
	m->bus = bus_of(spec->devices);
	m->is_uefi = strcmp(spec->firmware, "uefi") == 0;
	m->has_secure_boot = spec->secure_boot;
	m->has_tpm = spec->tpm;
	m->has_rng = spec->rng;
	m->is_windows = spec->hyperv;
	m->clock = strcmp(spec->clock, "local") == 0 ? CLOCK_LOCAL : CLOCK_UTC;
	m->smbios = spec->smbios;
	memcpy(m->uuid, spec->bios_uuid, sizeof m->uuid);
	text_fit(m->serial, sizeof m->serial, spec->bios_serial);
	for (size_t i = 0; i < spec->n_boot_order; i++) {
		has_disk |= strcmp(spec->boot_order[i].device, "disk") == 0;
		if (strcmp(spec->boot_order[i].device, "network") == 0)
			m->network_boot = has_disk ? NETWORK_BOOT_LAST : NETWORK_BOOT_FIRST;
	}
}

static void read_settings(const struct vm_spec *spec, struct machine_settings *s)
{
	*s = (struct machine_settings){.is_protected = spec->protect,
				       .priority = spec->ha.priority > PERCENT_USUAL ? spec->ha.priority : 0,
				       .shutdown_sec = spec->shutdown_timeout / USEC_PER_SEC,
				       .cpu_weight = spec->qos.cpu_weight == PERCENT_USUAL ? 0 : spec->qos.cpu_weight,
				       .cpu_percent = spec->qos.cpu_limit == PERCENT_USUAL ? 0 : spec->qos.cpu_limit,
				       .disk_iops = spec->qos.disk_iops,
				       .disk_bandwidth = spec->qos.disk_bandwidth,
				       .network_bandwidth = spec->qos.network_bandwidth,
				       .n_labels = spec->n_labels};
	memcpy(s->labels, spec->labels, sizeof s->labels);
	text_fit(s->description, sizeof s->description, spec->description);
	text_fit(s->notes, sizeof s->notes, spec->notes);
}

/* Only the @status has the generated MAC addresses. */
static void read_nics(const struct vm_spec *spec, const struct msgpack_object *status, struct machine *m)
{
	for (; m->n_nics < spec->n_networks; m->n_nics++) {
		const struct vm_card *card = &spec->networks[m->n_nics];
		struct machine_nic *nic = &m->nics[m->n_nics];

		text_fit(nic->network, sizeof nic->network, card->network);
		(void)text_copy(unpack_at(unpack_key(status, "macs"), m->n_nics), nic->mac, sizeof nic->mac);
		text_fit(nic->model, sizeof nic->model,
			 strcmp(card->model, "auto") == 0 ? machine_usual_nic(m) : card->model);
		nic->is_unplugged = card->unplugged;
		nic->pci_slot = m->bus == BUS_IDE ? vm_legacy_pci_slot(card) : card->pci_slot;
		nic->bus = nic->pci_slot || !card->slot ? 0 : VM_CARD_BUS(card->slot);
	}
}

static void read_disk(const struct vm_spec *spec, size_t i, const struct msgpack_object *status, struct export_vm *x)
{
	const struct volume_spec *d = &spec->disks[i];
	struct machine *m = &x->machine;
	struct machine_disk *disk = &m->disks[m->n_disks];

	if (d->volume[0])
		text_fit(x->volumes[m->n_disks], sizeof x->volumes[0], d->volume);
	else
		(void)name_of_disk(spec->name, d->name, x->volumes[m->n_disks]);
	if (!text_copy(unpack_at(unpack_key(status, "disk_serials"), i), disk->serial, sizeof disk->serial)[0])
		(void)snprintf(disk->serial, sizeof disk->serial, "%.20s", d->name);
	disk->skips_backup = !d->backup;
	disk->has_large_sectors = spec->hardware >= VM_HARDWARE_IO_THREAD && !d->image[0] && !d->small_sectors &&
				  (m->bus == BUS_VIRTIO || m->bus == BUS_VIRTIO_SCSI);
	m->is_encrypted |= d->encrypted;
	m->n_disks++;
}

static int select_disks(const struct args *args, const struct vm_spec *spec, const struct msgpack_object *status,
			struct export_vm *x, struct err *e)
{
	for (size_t i = 0; i < spec->n_disks; i++) {
		const struct volume_spec *d = &spec->disks[i];

		if (args->disk && strcmp(d->name, args->disk) != 0)
			continue;
		if (d->encrypted && !args->decrypt)
			return err_set(e, PROTO_E_INVALID,
				       "disk '%s' is encrypted, but the file would not be; confirm that with --decrypt",
				       d->name);
		read_disk(spec, i, status, x);
	}
	if (x->machine.n_disks == 0)
		return err_set(e, PROTO_E_NOT_FOUND, "the VM has no %s (kedge get vm %s)",
			       args->disk ? "such disk" : "disks", spec->name);
	if (x->machine.n_disks > 1 && x->form == EXPORT_DISK)
		return err_set(e, PROTO_E_INVALID,
			       "the VM has several disks; export an .ova, .xml or .conf, or select one: --disk %s",
			       spec->disks[0].name);
	return 0;
}

/* Another QEMU would show its own machine type, so the values that the guest has seen are stated. */
static void read_identity(const struct msgpack_object *status, struct machine *m)
{
	if (!m->uuid[0])
		(void)text_of(status, "uuid", m->uuid, sizeof m->uuid);
	if (!m->smbios.product[0])
		text_fit(m->smbios.product, sizeof m->smbios.product, m->bus == BUS_IDE ? BOARD_I440FX : BOARD_Q35);
	if (!m->smbios.version[0])
		(void)text_of(status, "machine", m->smbios.version, sizeof m->smbios.version);
}

static int describe(const struct args *args, const struct vm_spec *spec, const struct msgpack_object *status,
		    struct export_vm *x, struct err *e)
{
	char state[16];

	x->is_running = strcmp(text_of(status, "state", state, sizeof state), "stopped") != 0;
	read_hardware(spec, &x->machine);
	read_identity(status, &x->machine);
	read_settings(spec, &x->machine.settings);
	read_nics(spec, status, &x->machine);
	if (x->form != EXPORT_DISK)
		list_left_out(x, spec);
	list_changes(x, spec);
	return select_disks(args, spec, status, x, e);
}

int export_read_vm(const struct args *args, struct export_vm *x, struct err *e)
{
	struct document *documents = nullptr;
	struct rpc_answer answer = {0};
	struct args fetching = *args;
	struct buf text = {0};
	size_t n = 0;
	int rc = edit_fetch(&fetching, "vm", args->words[0], &text, e);

	if (rc == 0 && documents_read("<vm>", "/", &text, nullptr, &documents, &n, e) < 0)
		rc = PROTO_E_INVALID;
	if (rc == 0)
		rc = ask_call(args, ASK_READ, "vm.show", ARGS(ARG_STR("name", args->words[0])), &answer, e);
	if (rc == 0)
		rc = describe(args, &documents->vm, unpack_key(answer.result, "vm"), x, e);
	rpc_free(&answer);
	free(documents);
	buf_free(&text);
	return rc;
}

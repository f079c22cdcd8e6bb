/* SPDX-License-Identifier: Apache-2.0
 * Writes the configuration of a Proxmox VE VM, as qm.conf(5) describes it. Its disks are in the storage `local`. */
#include "cli/convert/proxmox.h"

#include "base/codec.h"

#include <ctype.h>
#include <string.h>

constexpr size_t SATA_PORTS = 6;

/* Linux names the NIC netN of an i440FX ens(18 + N). Q35 is needed for secure boot. */
static bool uses_i440fx(const struct machine *m)
{
	bool has_slots = m->n_nics > 0 && !m->has_secure_boot;

	for (const struct machine_nic *nic = m->nics; nic < m->nics + m->n_nics; nic++)
		has_slots &= nic->pci_slot - PROXMOX_FIRST_NIC_SLOT < PROXMOX_NICS_ON_BUS_0;
	return m->bus == BUS_IDE || has_slots;
}

static bool keeps_nic_names(const struct machine *m)
{
	bool ret = uses_i440fx(m);

	for (const struct machine_nic *nic = m->nics; nic < m->nics + m->n_nics; nic++)
		ret &= nic->pci_slot - PROXMOX_FIRST_NIC_SLOT < PROXMOX_NICS_ON_BUS_0;
	return ret;
}

static size_t number_of_nic(const struct machine *m, size_t i)
{
	return keeps_nic_names(m) ? m->nics[i].pci_slot - PROXMOX_FIRST_NIC_SLOT : i;
}

static void write_comment(const char *text, struct buf *ret)
{
	struct buf escaped = {};
	size_t n;

	percent_append(text, " .,-_/()'\n", &escaped);
	for (const char *line = (const char *)escaped.data; *line; line += n + (line[n] == '\n')) {
		n = strcspn(line, "\n");
		buf_printf(ret, "#%.*s\n", (int)n, line);
	}
	buf_free(&escaped);
}

/* The name must be a DNS name, and a tag has no value. */
static void write_names(const struct machine *m, struct buf *ret, struct buf *changes)
{
	const struct machine_settings *s = &m->settings;

	buf_printf(ret, "name: ");
	for (const char *c = m->name; *c; c++)
		buf_printf(ret, "%c", *c == '_' ? '-' : *c);
	for (size_t i = 0; i < s->n_labels; i++) {
		buf_printf(ret, "%s%s", i ? ";" : "\ntags: ", s->labels[i].name);
		if (strcmp(s->labels[i].text, "true") == 0)
			continue;
		buf_printf(ret, "-");
		for (const char *c = s->labels[i].text; *c; c++)
			buf_printf(ret, "%c", isalnum((unsigned char)*c) || *c == '.' ? *c : '-');
		machine_list_add(changes, "the label %s becomes a tag that ends with its value", s->labels[i].name);
	}
	buf_printf(ret, "\n");
}

static void write_smbios_item(const char *name, const char *value, struct buf *ret)
{
	if (!value[0])
		return;
	buf_printf(ret, ",%s=", name);
	base64_append(value, strlen(value), ret);
}

static void write_identity(const struct machine *m, struct buf *ret)
{
	static const char *const cpus[] = {"host", "", "x86-64-v2-AES", "x86-64-v3", "x86-64-v4"};
	unsigned long long vcpus = m->max_vcpus ? m->max_vcpus : m->vcpus, cores = m->cores ? m->cores : vcpus;

	CHECK(m->cpu_level < ARRAY_LEN(cpus));
	buf_printf(ret, "cpu: %s\nsockets: %llu\ncores: %llu\n", cpus[m->cpu_level], vcpus / cores, cores);
	if (m->max_vcpus)
		buf_printf(ret, "vcpus: %llu\n", (unsigned long long)m->vcpus);
	buf_printf(ret, "memory: %llu\nmachine: %s\nostype: %s\nlocaltime: %d\nsmbios1: uuid=%s,base64=1",
		   (unsigned long long)(m->memory + (1 << 20) - 1) >> 20, uses_i440fx(m) ? "pc" : "q35",
		   !m->is_windows ? "l26"
		   : m->has_tpm   ? "win11"
				  : "win10",
		   m->clock == CLOCK_LOCAL, m->uuid);
	write_smbios_item("serial", m->serial, ret);
	for (const struct field *f = smbios_kind.fields; f < smbios_kind.fields + smbios_kind.n; f++)
		write_smbios_item(f->name, (const char *)&m->smbios + f->offset, ret);
	buf_printf(ret, "\nagent: 1\nserial0: socket\n%s", m->has_rng ? "rng0: source=/dev/urandom\n" : "");
}

static void write_settings(const struct machine *m, struct buf *ret)
{
	const struct machine_settings *s = &m->settings;
	unsigned long long order = s->priority < PRIORITY_OF_ORDER_0 ? PRIORITY_OF_ORDER_0 - s->priority : 0;

	if (s->is_protected)
		buf_printf(ret, "protection: 1\n");
	if (s->priority)
		buf_printf(ret, "startup: order=%llu", order);
	if (s->shutdown_sec)
		buf_printf(ret, "%sdown=%llu", s->priority ? "," : "startup: ", (unsigned long long)s->shutdown_sec);
	if (s->priority || s->shutdown_sec)
		buf_printf(ret, "\n");
	if (s->cpu_weight)
		buf_printf(ret, "cpuunits: %llu\n", (unsigned long long)s->cpu_weight);
	if (s->cpu_percent)
		buf_printf(ret, "cpulimit: %g\n", (double)(s->cpu_percent * m->vcpus) / 100);
}

static const char *bus_of_disk(const struct machine *m, size_t i)
{
	static const char *const buses[] = {
		[BUS_IDE] = "ide", [BUS_SATA] = "sata", [BUS_VIRTIO] = "virtio", [BUS_VIRTIO_SCSI] = "scsi"};

	return m->bus == BUS_SATA && i >= SATA_PORTS ? "scsi" : buses[m->bus];
}

static void write_disk(const struct machine *m, size_t i, const char *id, struct buf *ret)
{
	const struct machine_disk *d = &m->disks[i];
	const struct machine_settings *s = &m->settings;

	buf_printf(ret, "%s%zu: local:%s/%s,discard=on,size=%lluK,serial=", bus_of_disk(m, i), i, id, d->file,
		   (unsigned long long)d->size >> 10);
	percent_append(d->serial, "-_.", ret);
	if (s->disk_iops)
		buf_printf(ret, ",iops=%llu", (unsigned long long)s->disk_iops);
	if (s->disk_bandwidth)
		buf_printf(ret, ",mbps=%g", (double)s->disk_bandwidth / (1 << 20));
	buf_printf(ret, "%s\n", d->skips_backup ? ",backup=0" : "");
}

static void write_disks(const struct machine *m, const char *id, struct buf *ret, struct buf *changes)
{
	bool has_large_sectors = false;

	buf_printf(ret, "scsihw: virtio-scsi-pci\n");
	for (size_t i = 0; i < m->n_disks; i++) {
		write_disk(m, i, id, ret);
		has_large_sectors |= m->disks[i].has_large_sectors;
	}
	if (m->bus == BUS_SATA && m->n_disks > SATA_PORTS)
		machine_list_add(changes, "the disks after the sixth become virtio-scsi; the guest needs that driver");
	if (has_large_sectors)
		machine_list_add(changes, "physical sectors of 4 KiB become 512 bytes; file systems are unaffected");
	if (m->is_uefi)
		buf_printf(ret, "bios: ovmf\n");
	if (m->variables.file[0])
		buf_printf(ret, "efidisk0: local:%s/%s,efitype=4m,pre-enrolled-keys=%d,size=528K\n", id,
			   m->variables.file, m->has_secure_boot);
	else if (m->is_uefi)
		machine_list_add(changes, "the VM has no EFI disk; add one in Proxmox VE");
	if (m->has_tpm)
		machine_list_add(changes, "the VM has no TPM; add a TPM state in Proxmox VE");
}

static void write_nics(const struct machine *m, struct buf *ret, struct buf *changes)
{
	size_t first = m->n_nics > 0 ? number_of_nic(m, 0) : 0;

	for (size_t i = 0; i < m->n_nics; i++) {
		const struct machine_nic *nic = &m->nics[i];

		buf_printf(ret, "net%zu: %s=%s,bridge=%s%s", number_of_nic(m, i), nic->model, nic->mac, nic->network,
			   nic->is_unplugged ? ",link_down=1" : "");
		if (m->settings.network_bandwidth)
			buf_printf(ret, ",rate=%g", (double)m->settings.network_bandwidth / (1 << 20));
		buf_printf(ret, "\n");
	}
	if (m->n_nics > 0 && m->is_windows)
		machine_list_add(changes, "Windows finds the NICs at new PCI addresses; set static addresses again");
	else if (m->n_nics > 0 && !keeps_nic_names(m))
		machine_list_add(changes,
				 "the NICs get other interface names; the guest must match them by MAC address");
	buf_printf(ret, "boot: order=");
	if (m->n_nics > 0 && m->network_boot == NETWORK_BOOT_FIRST)
		buf_printf(ret, "net%zu;", first);
	buf_printf(ret, "%s0", bus_of_disk(m, 0));
	if (m->n_nics > 0 && m->network_boot == NETWORK_BOOT_LAST)
		buf_printf(ret, ";net%zu", first);
	buf_printf(ret, "\n");
}

void proxmox_write(const struct machine *m, const char *id, struct buf *ret, struct buf *changes)
{
	CHECK(m->bus != BUS_OTHER);
	write_comment(m->settings.description, ret);
	write_comment(m->settings.notes, ret);
	write_names(m, ret, changes);
	write_identity(m, ret);
	write_settings(m, ret);
	write_disks(m, id, ret, changes);
	write_nics(m, ret, changes);
}

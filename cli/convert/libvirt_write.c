/* SPDX-License-Identifier: Apache-2.0
 * Writes a libvirt domain for QEMU with KVM, in which the guest finds the devices and the identity that it had. */
#include "cli/convert/machine.h"

#include "base/cpu_levels.h"
#include "cli/convert/xml.h"

#include <string.h>

constexpr uint64_t ROOT_SLOT_FIRST = 3; /* of those that are free on i440FX */
constexpr uint64_t ROOT_SLOT_LAST = 24;
constexpr uint64_t CPU_PERIOD = 100000; /* microseconds */

/* Linux keeps a NIC's name ensN only in slot N of an i440FX, which has no secure boot. */
static bool uses_i440fx(const struct machine *m)
{
	bool has_slots = m->n_nics > 0 && !m->has_secure_boot;

	for (const struct machine_nic *nic = m->nics; nic < m->nics + m->n_nics; nic++)
		has_slots &= nic->pci_slot >= ROOT_SLOT_FIRST && nic->pci_slot <= ROOT_SLOT_LAST;
	return m->bus == BUS_IDE || has_slots;
}

/* Appends @text between @before and @after, unless it is empty. */
static void write_text(const char *before, const char *text, const char *after, struct buf *ret)
{
	if (!text[0])
		return;
	buf_printf(ret, "%s", before);
	xml_escape(text, ret);
	buf_printf(ret, "%s\n", after);
}

static void write_path(const char *directory, const char *file, struct buf *ret)
{
	xml_escape(directory, ret);
	buf_printf(ret, "/");
	xml_escape(file, ret);
}

static void write_smbios(const struct machine *m, struct buf *ret)
{
	buf_printf(ret, "  <sysinfo type='smbios'>\n    <system>\n");
	write_text("      <entry name='serial'>", m->serial, "</entry>", ret);
	for (const struct field *f = smbios_kind.fields; f < smbios_kind.fields + smbios_kind.n; f++) {
		const char *value = (const char *)&m->smbios + f->offset;

		if (value[0])
			buf_printf(ret, "      <entry name='%s'>", f->name);
		write_text("", value, "</entry>", ret);
	}
	buf_printf(ret, "    </system>\n  </sysinfo>\n");
}

static void write_os(const struct machine *m, const char *directory, struct buf *ret)
{
	const char *secure = m->has_secure_boot ? "yes" : "no";

	buf_printf(ret, "  <os%s>\n    <type arch='x86_64' machine='%s'>hvm</type>\n",
		   m->is_uefi ? " firmware='efi'" : "", uses_i440fx(m) ? "pc" : "q35");
	if (m->is_uefi)
		buf_printf(ret,
			   "    <firmware>\n      <feature enabled='%s' name='enrolled-keys'/>\n"
			   "      <feature enabled='%s' name='secure-boot'/>\n    </firmware>\n",
			   secure, secure);
	if (m->variables.file[0]) {
		buf_printf(ret, "    <nvram>");
		write_path(directory, m->variables.file, ret);
		buf_printf(ret, "</nvram>\n");
	}
	buf_printf(ret, "%s    <boot dev='hd'/>\n%s    <smbios mode='sysinfo'/>\n  </os>\n",
		   m->network_boot == NETWORK_BOOT_FIRST ? "    <boot dev='network'/>\n" : "",
		   m->network_boot == NETWORK_BOOT_LAST ? "    <boot dev='network'/>\n" : "");
}

static void write_features(const char *const *names, struct buf *ret)
{
	for (; *names; names++)
		buf_printf(ret, "    <feature policy='require' name='%s'/>\n", *names);
}

static void write_cpu(const struct machine *m, struct buf *ret)
{
	unsigned long long vcpus = m->max_vcpus ? m->max_vcpus : m->vcpus, cores = m->cores ? m->cores : vcpus;

	buf_printf(ret, "  <vcpu current='%llu'>%llu</vcpu>\n", (unsigned long long)m->vcpus, vcpus);
	if (m->cpu_level) {
		buf_printf(ret, "  <cpu mode='custom' check='none'>\n    <model fallback='forbid'>qemu64</model>\n"
				"    <feature policy='disable' name='svm'/>\n");
		write_features((const char *const[]){CPU_FEATURES_V2, CPU_FEATURES_CRYPTO, nullptr}, ret);
	} else {
		buf_printf(ret, "  <cpu mode='host-passthrough'>\n");
	}
	if (m->cpu_level >= 3)
		write_features((const char *const[]){CPU_FEATURES_V3, nullptr}, ret);
	if (m->cpu_level >= 4)
		write_features((const char *const[]){CPU_FEATURES_V4, nullptr}, ret);
	buf_printf(ret, "    <topology sockets='%llu' cores='%llu' threads='1'/>\n  </cpu>\n", vcpus / cores, cores);
}

static void write_cpu_limits(const struct machine_settings *s, struct buf *ret)
{
	if (!s->cpu_weight && !s->cpu_percent)
		return;
	buf_printf(ret, "  <cputune>\n");
	if (s->cpu_weight)
		buf_printf(ret, "    <shares>%llu</shares>\n", (unsigned long long)s->cpu_weight);
	if (s->cpu_percent)
		buf_printf(ret, "    <period>%llu</period>\n    <quota>%llu</quota>\n", (unsigned long long)CPU_PERIOD,
			   (unsigned long long)(CPU_PERIOD * s->cpu_percent / 100));
	buf_printf(ret, "  </cputune>\n");
}

static void write_platform(const struct machine *m, struct buf *ret)
{
	buf_printf(ret, "  <features>\n    <acpi/>\n    <apic/>\n");
	if (m->is_windows)
		buf_printf(ret, "    <hyperv>\n      <relaxed state='on'/>\n      <vapic state='on'/>\n"
				"      <spinlocks state='on' retries='8191'/>\n    </hyperv>\n");
	buf_printf(ret, "  </features>\n  <clock offset='%s'/>\n", m->clock == CLOCK_LOCAL ? "localtime" : "utc");
}

static void write_disk(const struct machine *m, size_t i, const char *directory, struct buf *ret)
{
	static const char *const buses[][2] = {[BUS_IDE] = {"hd", "ide"},
					       [BUS_SATA] = {"sd", "sata"},
					       [BUS_VIRTIO] = {"vd", "virtio"},
					       [BUS_VIRTIO_SCSI] = {"sd", "scsi"}};
	const struct machine_settings *s = &m->settings;

	buf_printf(ret,
		   "    <disk type='file' device='disk'>\n      <driver name='qemu' type='qcow2' discard='unmap'/>\n"
		   "      <source file=\"");
	write_path(directory, m->disks[i].file, ret);
	buf_printf(ret, "\"/>\n      <target dev='%s%c' bus='%s'/>\n", buses[m->bus][0], (char)('a' + i),
		   buses[m->bus][1]);
	write_text("      <serial>", m->disks[i].serial, "</serial>", ret);
	if (m->disks[i].has_large_sectors)
		buf_printf(ret, "      <blockio physical_block_size='4096'/>\n");
	if (s->disk_iops || s->disk_bandwidth)
		buf_printf(ret,
			   "      <iotune>\n        <total_bytes_sec>%llu</total_bytes_sec>\n"
			   "        <total_iops_sec>%llu</total_iops_sec>\n      </iotune>\n",
			   (unsigned long long)s->disk_bandwidth, (unsigned long long)s->disk_iops);
	buf_printf(ret, "    </disk>\n");
}

static void write_nic(const struct machine *m, const struct machine_nic *nic, struct buf *ret, struct buf *changes)
{
	unsigned long long limit = m->settings.network_bandwidth >> 10;
	bool is_i440fx = uses_i440fx(m);

	buf_printf(ret,
		   "    <interface type='bridge'>\n      <mac address='%s'/>\n      <source bridge='%s'/>\n"
		   "      <model type='%s'/>\n%s",
		   nic->mac, nic->network, nic->model, nic->is_unplugged ? "      <link state='down'/>\n" : "");
	if (limit)
		buf_printf(ret,
			   "      <bandwidth>\n        <inbound average='%llu'/>\n        <outbound average='%llu'/>\n"
			   "      </bandwidth>\n",
			   limit, limit);
	if (is_i440fx ? nic->pci_slot : nic->bus)
		buf_printf(ret, "      <address type='pci' domain='0' bus='%u' slot='%u' function='0'/>\n",
			   is_i440fx ? 0 : (unsigned)nic->bus, is_i440fx ? (unsigned)nic->pci_slot : 0);
	else
		machine_list_add(changes, "NIC %td gets another interface name in Linux", nic - m->nics);
	buf_printf(ret, "    </interface>\n");
}

/* libvirt would add a root port only for the bus that an address names, and other bridges below it. */
static void write_ports(const struct machine *m, struct buf *ret)
{
	uint64_t last = 0;

	for (const struct machine_nic *nic = m->nics; nic < m->nics + m->n_nics && !uses_i440fx(m); nic++)
		last = nic->bus > last ? nic->bus : last;
	for (unsigned bus = 1; bus <= last; bus++)
		buf_printf(ret, "    <controller type='pci' index='%u' model='pcie-root-port'/>\n", bus);
}

static void write_devices(const struct machine *m, const char *directory, struct buf *ret, struct buf *changes)
{
	buf_printf(ret, "  <devices>\n");
	write_ports(m, ret);
	if (m->bus == BUS_VIRTIO_SCSI)
		buf_printf(ret, "    <controller type='scsi' index='0' model='virtio-scsi'/>\n");
	for (size_t i = 0; i < m->n_disks; i++)
		write_disk(m, i, directory, ret);
	for (const struct machine_nic *nic = m->nics; nic < m->nics + m->n_nics; nic++)
		write_nic(m, nic, ret, changes);
	if (m->has_tpm)
		buf_printf(ret,
			   "    <tpm model='tpm-crb'>\n      <backend type='emulator' version='2.0'/>\n    </tpm>\n");
	if (m->has_rng)
		buf_printf(ret, "    <rng model='virtio'>\n      <backend model='builtin'/>\n    </rng>\n");
	buf_printf(ret, "    <serial type='pty'/>\n    <channel type='unix'>\n"
			"      <target type='virtio' name='org.qemu.guest_agent.0'/>\n    </channel>\n"
			"    <input type='tablet' bus='usb'/>\n    <graphics type='vnc'>\n      <listen type='none'/>\n"
			"    </graphics>\n    <video>\n      <model type='vga'/>\n    </video>\n  </devices>\n");
}

void libvirt_write(const struct machine *m, const char *directory, struct buf *ret, struct buf *changes)
{
	CHECK(m->bus != BUS_OTHER);
	buf_printf(ret, "<domain type='kvm'>\n  <name>%s</name>\n  <uuid>%s</uuid>\n", m->name, m->uuid);
	write_text("  <title>", m->settings.description, "</title>", ret);
	write_text("  <description>", m->settings.notes, "</description>", ret);
	buf_printf(ret, "  <memory unit='KiB'>%llu</memory>\n", (unsigned long long)(m->memory + 1023) >> 10);
	write_cpu(m, ret);
	write_cpu_limits(&m->settings, ret);
	write_smbios(m, ret);
	write_os(m, directory, ret);
	write_platform(m, ret);
	write_devices(m, directory, ret, changes);
	buf_printf(ret, "</domain>\n");
	if (m->is_windows && m->n_nics > 0)
		machine_list_add(changes, "Windows may find the NICs at new PCI addresses; set static addresses again");
}

/* SPDX-License-Identifier: Apache-2.0
 * Fits a source's settings to the fields of a VM. A value that does not fit is listed, and never truncated. */
#include "cli/convert/machine.h"

#include "base/codec.h"

#include <ctype.h>
#include <fnmatch.h>
#include <stdio.h>
#include <string.h>

constexpr uint64_t BANDWIDTH_LOWEST = 128 << 10;
constexpr uint64_t SHARES_OF_CGROUP_1 = 1024;

static bool is_ascii(const char *text)
{
	while (*text >= ' ' && *text <= '~')
		text++;
	return *text == '\0';
}

void machine_set_smbios(struct appliance *a, struct machine *m, const char *field, const char *value)
{
	const struct field *f = kind_field(&smbios_kind, field);

	CHECK(f != nullptr);
	if (is_ascii(value) && strlen(value) < f->size)
		text_fit((char *)&m->smbios + f->offset, f->size, value);
	else
		appliance_leave_out(a, "%s: the %s in SMBIOS, which is not ASCII or exceeds 64 characters", m->name,
				    field);
}

void machine_set_notes(struct appliance *a, struct machine *m, const char *text)
{
	if (strlen(text) < sizeof m->settings.notes && !text_mistake(text))
		text_fit(m->settings.notes, sizeof m->settings.notes, text);
	else
		appliance_leave_out(a, "%s: the notes, which exceed 4096 bytes or are not UTF-8 text", m->name);
}

void machine_add_label(struct appliance *a, struct machine *m, const char *name, const char *value)
{
	struct machine_settings *s = &m->settings;

	for (size_t i = 0; i < s->n_labels; i++)
		if (strcmp(s->labels[i].name, name) == 0)
			return;
	if (s->n_labels == LABELS_MAX || !name_is_valid(name)) {
		appliance_leave_out(a, "%s: the tag '%.60s', which cannot be a label", m->name, name);
		return;
	}
	text_fit(s->labels[s->n_labels].name, NAME_BYTES_MAX, name);
	text_fit(s->labels[s->n_labels++].text, NAME_BYTES_MAX, value);
}

void machine_set_cpu(struct appliance *a, struct machine *m, const char *model)
{
	static const struct {
		const char *pattern;
		uint32_t level;
		bool is_same;
	} models[] = {{"host", 0, true},
		      {"max", 0, true},
		      {"custom-*", 0, false},
		      {"x86-64-v4", 4, true},
		      {"x86-64-v3", 3, true},
		      {"x86-64-v2*", 2, true},
		      {"qemu64", 2, true},
		      {"Skylake-Server*", 4, false},
		      {"Cascadelake*", 4, false},
		      {"Cooperlake*", 4, false},
		      {"Icelake*", 4, false},
		      {"*Rapids*", 4, false},
		      {"EPYC-Genoa*", 4, false},
		      {"EPYC-Turin*", 4, false},
		      {"Haswell*", 3, false},
		      {"Broadwell*", 3, false},
		      {"Skylake*", 3, false},
		      {"*Forest*", 3, false},
		      {"EPYC*", 3, false},
		      {"Dhyana*", 3, false},
		      {"*", 2, false}};
	size_t i = 0;

	while (fnmatch(models[i].pattern, model, FNM_CASEFOLD) != 0)
		i++;
	m->cpu_level = models[i].level;
	if (!models[i].is_same)
		appliance_note_change(a, "%s: the CPU model %.40s becomes %s", m->name, model,
				      vm_cpu_name(m->cpu_level));
}

void machine_set_pins(struct appliance *a, struct machine *m, const char *cpus)
{
	cpu_set_t set;

	if (!cpus[0])
		return;
	if (strlen(cpus) < sizeof m->settings.cpu_pins && qos_parse_cpus(cpus, &set))
		text_fit(m->settings.cpu_pins, sizeof m->settings.cpu_pins, cpus);
	else
		appliance_leave_out(a, "%s: the CPU affinity %.60s (set qos.cpu-pins)", m->name, cpus);
}

void machine_add_trunk(struct appliance *a, const struct machine *m, struct machine_nic *nic, const char *vlans)
{
	size_t used = strlen(nic->trunk), n = 0;
	struct vlan_range range = {0};

	for (const char *c = nic->trunk; *c; c++)
		n += *c == ' ';
	text_fit(range.text, sizeof range.text, vlans);
	if (n < TRUNK_RANGES_MAX && strspn(range.text, "0123456789-") == strlen(vlans) &&
	    vlan_range_parse(&range, (uint16_t[2]){0}) && used + strlen(vlans) + 1 < sizeof nic->trunk)
		(void)snprintf(nic->trunk + used, sizeof nic->trunk - used, "%s ", vlans);
	else
		appliance_leave_out(a, "%s: '%.20s' in the VLAN trunk of NIC %td", m->name, vlans, nic - m->nics);
}

static uint64_t fit_to_field(const char *field, uint64_t value)
{
	const struct field *f = kind_field(&qos_kind, field);

	return value < f->min ? f->min : value > f->max ? f->max : value;
}

void machine_set_weight(struct machine *m, uint64_t shares)
{
	m->settings.cpu_weight = shares && shares != SHARES_OF_CGROUP_1 ? fit_to_field("cpu-weight", shares) : 0;
}

/* The limits of all devices of one kind. */
struct limits {
	uint64_t lowest, highest;
};

static void add_limit(struct limits *l, size_t i, uint64_t limit)
{
	l->lowest = i == 0 || limit < l->lowest ? limit : l->lowest;
	l->highest = limit > l->highest ? limit : l->highest;
}

/* Returns the value of the qos @field. It applies to each device, so it must not slow any of them down. */
static uint64_t choose_limit(struct appliance *a, const struct machine *m, const char *field, struct limits l)
{
	if (l.lowest == 0 && l.highest > 0)
		appliance_leave_out(a, "%s: a limit that only some devices have (qos.%s applies to all)", m->name,
				    field);
	else if (l.lowest != l.highest)
		appliance_note_change(a, "%s: all devices get the highest of their limits as qos.%s", m->name, field);
	if (l.lowest == 0)
		return 0;
	return fit_to_field(field,
			    strstr(field, "bandwidth") && l.highest < BANDWIDTH_LOWEST ? BANDWIDTH_LOWEST : l.highest);
}

static void check_disk_serial(struct appliance *a, struct machine *m, struct machine_disk *disk)
{
	bool is_valid = strlen(disk->serial) < kind_field(&disk_kind, "serial")->size &&
			disk_serial_is_valid(disk->serial) && strcmp(disk->serial, "cidata") != 0;

	for (const struct machine_disk *other = m->disks; other < disk; other++)
		is_valid &= strcmp(other->serial, disk->serial) != 0;
	if (is_valid || !disk->serial[0])
		return;
	appliance_leave_out(a,
			    "%s: the serial number '%.60s' of a disk; it must be unique, with at most 20 letters, "
			    "digits and -_.+",
			    m->name, disk->serial);
	disk->serial[0] = '\0';
}

void machine_choose_settings(struct appliance *a, struct machine *m)
{
	struct limits iops = {0}, disks = {0}, nics = {0};
	struct machine_settings *s = &m->settings;

	for (size_t i = 0; i < m->n_disks; i++) {
		add_limit(&iops, i, m->disks[i].iops);
		add_limit(&disks, i, m->disks[i].bandwidth);
		check_disk_serial(a, m, &m->disks[i]);
	}
	for (size_t i = 0; i < m->n_nics; i++)
		add_limit(&nics, i, m->nics[i].bandwidth);
	s->disk_iops = choose_limit(a, m, "disk-iops", iops);
	s->disk_bandwidth = choose_limit(a, m, "disk-bandwidth", disks);
	s->network_bandwidth = choose_limit(a, m, "network-bandwidth", nics);
	s->cpu_percent = s->cpu_percent ? fit_to_field("cpu-limit", s->cpu_percent) : 0;
	if (m->has_legacy_virtio && m->bus != BUS_IDE && !m->smbios.product[0])
		text_fit(m->smbios.product, sizeof m->smbios.product, BOARD_I440FX);
	if (!m->smbios.version[0] && strcmp(m->type, m->bus == BUS_IDE ? VM_MACHINE_LEGACY : VM_MACHINE_4) != 0)
		machine_set_smbios(a, m, "version", m->type);
}

void machine_unescape(const char *text, char escape, struct buf *ret)
{
	for (const char *c = text; *c; c++) {
		int high = *c == escape ? hex_digit((char)tolower((unsigned char)c[1])) : -1;
		int low = high >= 0 ? hex_digit((char)tolower((unsigned char)c[2])) : -1;
		char byte = low >= 0 ? (char)(high << 4 | low) : *c;

		c += low >= 0 ? 2 : 0;
		if (byte != '\r' && byte != '\0')
			buf_append(ret, &byte, 1);
	}
	buf_append(ret, "", 1);
}

/* SPDX-License-Identifier: Apache-2.0
 * The rules that apply to an imported VM, whichever descriptor it comes from. */
#include "cli/convert/machine.h"

#include <ctype.h>
#include <errno.h>
#include <fnmatch.h>
#include <stdarg.h>
#include <stdckdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define DERIVED_NAME_MAX 40 /* leaves space for the names of its volumes and their exports */
#define UNUSED_BYTES_MAX (64u << 10)
#define MAC_DIGITS       12

KEDGE_PRINTF(2, 0) static void add_note(struct buf *list, const char *fmt, va_list ap)
{
	char text[300];

	(void)vsnprintf(text, sizeof text, fmt, ap);
	buf_append(list, text, strlen(text) + 1);
}

void appliance_leave_out(struct appliance *a, const char *fmt, ...)
{
	va_list ap;

	va_start(ap, fmt);
	add_note(&a->left_out, fmt, ap);
	va_end(ap);
}

void appliance_note_change(struct appliance *a, const char *fmt, ...)
{
	va_list ap;

	va_start(ap, fmt);
	add_note(&a->changed, fmt, ap);
	va_end(ap);
}

void machine_list_add(struct buf *list, const char *fmt, ...)
{
	va_list ap;

	va_start(ap, fmt);
	add_note(list, fmt, ap);
	va_end(ap);
}

void appliance_note_unused(struct appliance *a, const char *owner, const char *key)
{
	char text[300];

	if (a->unused.len > UNUSED_BYTES_MAX)
		key = "and more";
	(void)snprintf(text, sizeof text, "%.64s: %.200s", owner, key);
	for (size_t at = 0; at < a->unused.len; at += strlen((char *)a->unused.data + at) + 1)
		if (strcmp((char *)a->unused.data + at, text) == 0)
			return;
	buf_append(&a->unused, text, strlen(text) + 1);
}

void appliance_free(struct appliance *a)
{
	buf_free(&a->left_out);
	buf_free(&a->changed);
	buf_free(&a->unused);
}

int machine_locate_disk(struct machine_disk *disk, const char *location, struct err *e)
{
	const char *name = location;

	if (strlen(location) >= sizeof disk->location)
		return err_set(e, PROTO_E_INVALID, "the path %.100s is too long", location);
	while (strpbrk(name, "/:"))
		name++;
	text_fit(disk->location, sizeof disk->location, location);
	text_fit(disk->file, sizeof disk->file, name);
	return package_check_name(name, e) < 0 ? err_wrap(e, PROTO_E_INVALID, "%.100s", location) : 0;
}

void machine_set_name(struct machine *m, const char *title)
{
	size_t n = 0;

	for (const char *c = title; *c && n < DERIVED_NAME_MAX; c++) {
		if (isalnum((unsigned char)*c))
			m->name[n++] = *c;
		else if (n > 0 && isalnum((unsigned char)m->name[n - 1]))
			m->name[n++] = *c == '.' || *c == '_' ? *c : '-';
	}
	while (n > 0 && !isalnum((unsigned char)m->name[n - 1]))
		n--;
	m->name[n] = '\0';
	if (n == 0)
		memcpy(m->name, "imported", sizeof "imported");
}

int machine_add_disk(struct machine *m, const struct machine_disk *disk, struct err *e)
{
	if (m->n_disks == VM_DISKS_MAX)
		return err_set(e, PROTO_E_INVALID, "the VM has more than %d disks; detach some before the import",
			       VM_DISKS_MAX);
	if (disk->size > VOLUME_BYTES_MAX)
		return err_set(e, PROTO_E_INVALID, "a disk exceeds 64 TiB, the maximum volume size");
	if (disk->file[0] && package_check_name(disk->file, e) < 0)
		return err_wrap(e, PROTO_E_INVALID, "%.100s", disk->file);
	m->disks[m->n_disks++] = *disk;
	return 0;
}

/* False unless @text is a unicast address. */
static bool read_mac(const char *text, char ret[MAC_TEXT_BYTES])
{
	size_t digits = 0;

	memcpy(ret, "00:00:00:00:00:00", MAC_TEXT_BYTES);
	for (const char *c = text; *c; c++) {
		if (*c == ':' || *c == '-')
			continue;
		if (!isxdigit((unsigned char)*c) || digits == MAC_DIGITS)
			return false;
		ret[digits + digits / 2] = (char)tolower((unsigned char)*c);
		digits++;
	}
	return digits == MAC_DIGITS && strchr("02468ace", ret[1]) && strcmp(ret, "00:00:00:00:00:00") != 0;
}

struct machine_nic *machine_add_nic(struct appliance *a, struct machine *m, const char *mac, const char *network,
				    bool is_unplugged)
{
	struct machine_nic *nic;

	if (m->n_nics == VM_CARDS_MAX) {
		appliance_leave_out(a, "%s: the NIC in '%.60s', because a VM has at most %d", m->name, network,
				    VM_CARDS_MAX);
		return NULL;
	}
	nic = &m->nics[m->n_nics++];
	nic->is_unplugged = is_unplugged;
	text_fit(nic->network, sizeof nic->network, network);
	if (read_mac(mac, nic->mac))
		return nic;
	nic->mac[0] = '\0';
	if (mac[0])
		appliance_leave_out(a, "%s: the invalid MAC address '%.30s'", m->name, mac);
	return nic;
}

void machine_move_disk_first(struct machine *m, size_t disk)
{
	struct machine_disk moved = m->disks[disk];

	m->is_reordered |= disk > 0;
	memmove(&m->disks[1], &m->disks[0], disk * sizeof moved);
	m->disks[0] = moved;
}

bool machine_is_windows(const char *type)
{
	return strncasecmp(type, "win", strlen("win")) == 0 || strncasecmp(type, "longhorn", strlen("longhorn")) == 0;
}

static bool matches_any(const char *text, const char *const *patterns)
{
	while (*patterns && fnmatch(*patterns, text, FNM_CASEFOLD) != 0)
		patterns++;
	return *patterns != NULL;
}

/* The names are those of VMware, VirtualBox, Proxmox VE and libosinfo. */
void machine_set_age(struct machine *m, const char *type)
{
	static const char *const without_ahci[] = {
		"*win*xp*", "winnet*", "win*2000*", "win*2003*", "win*nt", "win*nt4*", "win9[58]",   "winme", "win31*",
		"dos*",     "wxp",     "w2k",       "w2k3",      "l24",    "*/win/2k", "*/win/2k3*", NULL};
	static const char *const without_xhci[] = {"*vista*", "*longhorn*", "windows7*",  "win7",       "windows2008*",
						   "w2k8",    "*/win/7",    "*/win/2k8*", "windows 7*", NULL};

	m->age = matches_any(type, without_ahci)   ? GUEST_WITHOUT_AHCI
		 : matches_any(type, without_xhci) ? GUEST_WITHOUT_XHCI
						   : GUEST_CURRENT;
}

void machine_set_vmware_identity(struct machine *m, const char *uuid, unsigned long version)
{
	char plain[40], *to = m->serial;
	size_t n = 0;

	machine_uuid(uuid, false, plain);
	for (const char *c = plain; *c; c += c[2] == '-' ? 3 : 2, n++) {
		to = stpcpy(to, n == 0 ? "VMware-" : n == 8 ? "-" : " ");
		to = mempcpy(to, c, 2);
	}
	*to = '\0';
	if (n == 0)
		return;
	text_fit(m->smbios.manufacturer, sizeof m->smbios.manufacturer, "VMware, Inc.");
	text_fit(m->smbios.product, sizeof m->smbios.product,
		 !m->is_uefi    ? "VMware Virtual Platform"
		 : version < 20 ? "VMware7,1"
				: "VMware20,1");
	text_fit(m->smbios.version, sizeof m->smbios.version, "None");
}

/* The bits from 10 on select a function of the bridge, which the slot's name counts on from the first one. */
uint64_t machine_vmware_slot(const char *number)
{
	uint64_t n = 0;

	return machine_number(number, 1, &n) && n < 8 << 10 ? (n & 0x3ff) + (n >> 10) : 0;
}

void machine_uuid(const char *text, bool swaps, char ret[40])
{
	static const uint8_t swapped[] = {3, 2, 1, 0, 5, 4, 7, 6};
	char digits[33];
	size_t n = 0;

	for (; *text && n < sizeof digits; text++)
		if (isxdigit((unsigned char)*text))
			digits[n++] = (char)tolower((unsigned char)*text);
	for (size_t i = 0; n == 32 && i < 16; i++) {
		if (i >= 4 && i <= 10 && i % 2 == 0)
			*ret++ = '-';
		ret = mempcpy(ret, digits + 2 * (swaps && i < sizeof swapped ? swapped[i] : i), 2);
	}
	*ret = '\0';
}

/* Applies a VMware setting that has a field in Kedge, or lists why that cannot hold it. False: it is no such setting.
 */
static bool apply_vmware_setting(struct appliance *a, struct machine *m, const char *key, const char *value)
{
	if (strcasecmp(key, "rtc.diffFromUTC") == 0 && strcmp(value, "0") == 0)
		m->clock = CLOCK_UTC;
	else if (strcasecmp(key, "sched.cpu.affinity") == 0 && strcasecmp(value, "all") != 0)
		machine_set_pins(a, m, value);
	else if (strcasecmp(key, "sched.cpu.shares") == 0 && strcasecmp(value, "high") == 0)
		machine_set_weight(m, 200);
	else if (strcasecmp(key, "sched.cpu.shares") == 0 && strcasecmp(value, "low") == 0)
		machine_set_weight(m, 50);
	else if (strcasecmp(key, "disk.EnableUUID") == 0 && strcasecmp(value, "true") == 0)
		appliance_leave_out(a, "%s: the disks' serial numbers of disk.EnableUUID, which exceed 20 characters",
				    m->name);
	else
		return false;
	return true;
}

bool machine_note_setting(struct appliance *a, struct machine *m, const char *key, const char *value)
{
	static const char *const keys[] = {"vhv.enable",   "nestedHVEnabled", "vvtd.enable",      "flags.vvtdEnabled",
					   "*vbs*enabled", "guestinfo.*data", "guestinfo.ovfEnv", "SMBIOS.*",
					   "serialNumber", "cpuid.*.e?x",     "*.sharing",        "*.sharedBus",
					   "sched.*.max",  "sched.*.min",     "mks.enable3d"};
	static const char *const defaults[] = {"", "0", "false", "none", "all", "unlimited"};

	if (apply_vmware_setting(a, m, key, value))
		return true;
	for (size_t i = 0; i < ARRAY_LEN(defaults); i++)
		if (strcasecmp(value, defaults[i]) == 0)
			return false;
	if (strcasecmp(key, "SMBIOS.reflectHost") == 0) /* the guest has seen the data of its host */
		m->smbios = (struct vm_smbios){0};
	for (size_t i = 0; i < ARRAY_LEN(keys); i++)
		if (fnmatch(keys[i], key, FNM_CASEFOLD) == 0) {
			m->is_nested |= i < 2;
			if (i >= 2)
				appliance_leave_out(a, "%s: the setting '%.60s'", m->name, key);
			return true;
		}
	return false;
}

static void adapt(struct appliance *a, struct machine *m)
{
	if (m->memory < MEMORY_BYTES_MIN) {
		appliance_leave_out(a, "%s: the memory size; it gets the minimum of 32 MiB", m->name);
		m->memory = MEMORY_BYTES_MIN;
	}
	if (m->max_vcpus <= m->vcpus || m->max_vcpus > VCPUS_MAX)
		m->max_vcpus = 0;
	if (m->cores && (m->max_vcpus ? m->max_vcpus : m->vcpus) % m->cores != 0) {
		appliance_leave_out(a, "%s: the cores per socket, which do not divide the CPUs", m->name);
		m->cores = 0;
	}
	if (m->has_tpm && !m->is_uefi) {
		appliance_leave_out(a, "%s: the TPM, which requires UEFI; BitLocker will need its recovery key",
				    m->name);
		m->has_tpm = false;
	}
}

int machine_check(struct appliance *a, struct machine *m, struct err *e)
{
	if (m->vcpus < 1 || m->vcpus > VCPUS_MAX)
		return err_set(e, PROTO_E_INVALID, "the number of CPUs must be from 1 to %d", VCPUS_MAX);
	if (m->memory < 1 << 20 || m->memory > MEMORY_BYTES_MAX)
		return err_set(e, PROTO_E_INVALID, "the memory size is missing, or not from 1 MiB to 4 TiB");
	adapt(a, m);
	return m->n_disks == 0 ? err_set(e, PROTO_E_INVALID, "the VM has no disks") : 0;
}

bool machine_number(const char *text, uint64_t unit, uint64_t *ret)
{
	uint64_t value;
	char *end;

	errno = 0;
	value = strtoull(text, &end, 10);
	return isdigit((unsigned char)text[0]) && *end == '\0' && errno == 0 && !ckd_mul(ret, value, unit);
}

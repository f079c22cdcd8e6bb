/* SPDX-License-Identifier: Apache-2.0
 * Reads the settings of a Proxmox VE VM that have a field in Kedge, apart from its devices. */
#include "cli/convert/proxmox.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr uint64_t PRIORITY_USUAL = 100;
constexpr uint64_t SHUTDOWN_SEC_MAX = 86400;

/* Returns the decimal fraction @text times @unit, or 0. */
static uint64_t scale(const char *text, uint64_t unit)
{
	double value = strtod(text, nullptr) * (double)unit;

	return value >= 1 && value < 0x1p62 ? (uint64_t)value : 0;
}

/* Returns the limit @name of a disk. Limits for both directions count as their sum. */
static uint64_t read_limit(struct conf *c, const char *disk, const char *name, uint64_t unit)
{
	uint64_t total = scale(proxmox_item(c, disk, name, false), unit), parts[2];
	char item[MACHINE_WORD_BYTES];

	for (size_t i = 0; !total && i < ARRAY_LEN(parts); i++) {
		(void)snprintf(item, sizeof item, "%s_%s=", name, i ? "wr" : "rd");
		if (!strstr(disk, item))
			return 0;
	}
	for (size_t i = 0; !total && i < ARRAY_LEN(parts); i++) {
		(void)snprintf(item, sizeof item, "%s_%s", name, i ? "wr" : "rd");
		parts[i] = scale(proxmox_item(c, disk, item, false), unit);
	}
	return total ? total : parts[0] && parts[1] ? parts[0] + parts[1] : 0;
}

/* Sets what QEMU shows for a disk without a serial number. It names a SCSI disk after its drive, and counts the two
 * places of each IDE bus and SATA port, beginning with the board's own: two buses on i440FX, and six on Q35. */
static void set_default_serial(const char *key, bool is_q35, struct machine_disk *ret)
{
	unsigned unit = (unsigned)strtoul(key + strcspn(key, "0123456789"), nullptr, 10);

	if (strncmp(key, "scsi", strlen("scsi")) == 0)
		(void)snprintf(ret->serial, sizeof ret->serial, "drive-%s", key);
	else if (strncmp(key, "sata", strlen("sata")) == 0)
		(void)snprintf(ret->serial, sizeof ret->serial, "QM%05u", (is_q35 ? 13 : 5) + 2 * unit);
	else if (strncmp(key, "ide", strlen("ide")) == 0 && !is_q35)
		(void)snprintf(ret->serial, sizeof ret->serial, "QM%05u", 1 + unit);
}

void proxmox_read_disk_settings(struct conf *c, const char *key, bool is_q35, struct machine_disk *ret)
{
	const char *disk = proxmox_get(c, key), *backup = proxmox_item(c, disk, "backup", false);
	struct buf serial = {0};

	ret->skips_backup = backup[0] && !proxmox_is_true(backup);
	ret->iops = read_limit(c, disk, "iops", 1);
	ret->bandwidth = read_limit(c, disk, "mbps", 1 << 20);
	machine_unescape(proxmox_item(c, disk, "serial", false), '%', &serial);
	text_fit(ret->serial, sizeof ret->serial, (const char *)serial.data);
	buf_free(&serial);
	if (!ret->serial[0])
		set_default_serial(key, is_q35, ret);
}

void proxmox_read_nic_settings(struct conf *c, unsigned number, struct machine *m, struct machine_nic *ret)
{
	char key[MACHINE_WORD_BYTES];
	const char *config;

	(void)snprintf(key, sizeof key, "net%u", number);
	ret->bandwidth = scale(proxmox_item(c, proxmox_get(c, key), "rate", false), 1 << 20);
	m->settings.has_parallel_io |= scale(proxmox_item(c, proxmox_get(c, key), "queues", false), 1) > 1;
	if (!m->settings.has_cloud_init)
		return;
	(void)snprintf(key, sizeof key, "ipconfig%u", number);
	config = proxmox_get(c, key);
	for (size_t v6 = 0; v6 < 2 && !ret->address[0]; v6++) {
		const char *address = proxmox_item(c, config, v6 ? "ip6" : "ip", false);

		if (!strchr(address, '/'))
			continue;
		text_fit(ret->address, sizeof ret->address, address);
		text_fit(ret->gateway, sizeof ret->gateway, proxmox_item(c, config, v6 ? "gw6" : "gw", false));
	}
}

static void read_keys(struct conf *c, struct appliance *a, struct machine *m)
{
	struct machine_settings *s = &m->settings;
	struct buf text = {0};
	size_t n = 0;

	machine_unescape(proxmox_get(c, "sshkeys"), '%', &text);
	for (char *rest = (char *)text.data; rest;) {
		const char *key = text_line(strsep(&rest, "\n"));
		size_t used = strlen(s->ssh_keys);

		if (!key[0] || key[0] == '#')
			continue;
		if (n++ < SSH_KEYS_MAX && !text_mistake(key) && ssh_key_is_valid(key) &&
		    strlen(key) < SSH_KEY_BYTES_MAX && used + strlen(key) + 1 < sizeof s->ssh_keys)
			(void)snprintf(s->ssh_keys + used, sizeof s->ssh_keys - used, "%s\n", key);
		else
			appliance_leave_out(a, "%s: SSH key %zu of sshkeys; the guest keeps it", m->name, n);
	}
	buf_free(&text);
}

/* Without ciuser, the keys belong to a user whose name only the guest knows. */
static void read_cloud_init(struct conf *c, struct appliance *a, struct machine *m)
{
	struct machine_settings *s = &m->settings;

	text_fit(s->dns, sizeof s->dns, proxmox_get(c, "nameserver"));
	text_fit(s->search, sizeof s->search, proxmox_get(c, "searchdomain"));
	if (name_is_valid(proxmox_get(c, "ciuser"))) {
		text_fit(s->user, sizeof s->user, proxmox_get(c, "ciuser"));
		read_keys(c, a, m);
	}
	if (proxmox_get(c, "cipassword")[0]) /* it would replace a password that the guest's user has changed since */
		appliance_leave_out(a, "%s: cipassword; a guest that has booted keeps it (kedge vm password)", m->name);
	appliance_note_change(
		a,
		"%s: cloud-init runs again with Kedge's data; the guest keeps its users, passwords and SSH "
		"host keys, and may use only the static addresses of ipconfig",
		m->name);
}

static void read_startup(struct conf *c, struct machine_settings *s)
{
	const char *startup = proxmox_get(c, "startup");
	uint64_t order, down;

	if (machine_number(proxmox_item(c, startup, "order", true), 1, &order)) /* before all VMs without an order */
		s->priority =
			order < PRIORITY_OF_ORDER_0 - PRIORITY_USUAL ? PRIORITY_OF_ORDER_0 - order : PRIORITY_USUAL + 1;
	if (machine_number(proxmox_item(c, startup, "down", false), 1, &down))
		s->shutdown_sec = down < SHUTDOWN_SEC_MAX ? down : SHUTDOWN_SEC_MAX;
}

static void read_texts(struct conf *c, const char *comment, struct appliance *a, struct machine *m)
{
	struct buf text = {0};

	machine_unescape(comment[0] ? comment : proxmox_get(c, "description"), '%', &text);
	machine_set_notes(a, m, (const char *)text.data);
	text.len = 0;
	buf_append(&text, proxmox_get(c, "tags"), strlen(proxmox_get(c, "tags")) + 1);
	for (char *rest = (char *)text.data; rest;) {
		const char *tag = strsep(&rest, ";, ");

		if (tag[0])
			machine_add_label(a, m, tag, "true");
	}
	buf_free(&text);
}

/* Nested virtualization requires the node's own CPU model. */
static void read_cpu(struct conf *c, struct appliance *a, struct machine *m)
{
	const char *cpu = proxmox_get(c, "cpu"), *model = proxmox_item(c, cpu, "cputype", true);

	m->is_nested = strstr(cpu, "+nested-virt") != nullptr;
	if (!m->is_nested)
		machine_set_cpu(a, m, model[0] ? model : "kvm64");
	else if (strcmp(model, "host") != 0)
		appliance_note_change(a, "%s: the CPU model becomes host, which nested requires", m->name);
}

void proxmox_read_settings(struct conf *c, const char *comment, struct appliance *a, struct machine *m)
{
	struct machine_settings *s = &m->settings;

	read_cpu(c, a, m);
	machine_set_weight(m, scale(proxmox_get(c, "cpuunits"), 1));
	machine_set_pins(a, m, proxmox_get(c, "affinity"));
	s->cpu_percent = m->vcpus ? (scale(proxmox_get(c, "cpulimit"), 100) + m->vcpus - 1) / m->vcpus : 0;
	s->is_protected = proxmox_is_true(proxmox_get(c, "protection"));
	m->has_rng = proxmox_get(c, "rng0")[0] != '\0';
	(void)proxmox_get(c, "agent");  /* every VM has its channel */
	(void)proxmox_get(c, "onboot"); /* a VM that is started once runs until it is stopped */
	read_startup(c, s);
	read_texts(c, comment, a, m);
	if (s->has_cloud_init)
		read_cloud_init(c, a, m);
}

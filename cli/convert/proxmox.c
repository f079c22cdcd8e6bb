/* SPDX-License-Identifier: Apache-2.0
 * Reads the configuration of a Proxmox VE VM, as qm.conf(5) describes it: lines of "key: value", where a value may be a
 * list such as "local:100/a.qcow2,size=8G". The sections that follow hold snapshots and pending changes. */
#include "cli/convert/proxmox.h"

#include "base/codec.h"

#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define SETTINGS_MAX 1024
#define UNITS        32 /* of any kind of device */
#define VALUE_BYTES  (2 * PACKAGE_NAME_BYTES)

#define ITEMS_MAX 64 /* of a list; further ones count as unused */

struct setting {
	const char *key, *value;
	bool is_read, is_list;
	uint64_t items_read; /* a bit for each */
};

struct conf {
	struct setting settings[SETTINGS_MAX];
	size_t n, n_snapshots;
	bool has_pending, is_q35;
	struct buf comment;
	char property[VALUE_BYTES];
	struct appliance *appliance;
	struct machine *machine;
};

static int split(char *text, struct conf *c, struct err *e)
{
	bool is_main = true;

	while (text) {
		char *line = text_line(strsep(&text, "\r\n")), *colon = strchr(line, ':');

		if (line[0] == '[') {
			bool is_pending = strcasecmp(line, "[PENDING]") == 0;

			is_main = false;
			c->has_pending |= is_pending;
			c->n_snapshots += !is_pending && !colon;
		}
		if (is_main && line[0] == '#')
			buf_printf(&c->comment, "%s\n", line + 1);
		if (!is_main || line[0] == '#' || !colon)
			continue;
		if (c->n == SETTINGS_MAX)
			return err_set(e, PROTO_E_INVALID, "the file has more than %d settings", SETTINGS_MAX);
		*colon = '\0';
		c->settings[c->n].key = text_line(line);
		c->settings[c->n++].value = text_line(colon + 1);
	}
	return 0;
}

static const char *get_or(struct conf *c, const char *key, const char *otherwise)
{
	for (size_t i = c->n; i-- > 0;)
		if (strcmp(c->settings[i].key, key) == 0) {
			c->settings[i].is_read = true;
			return c->settings[i].value;
		}
	return otherwise;
}

static const char *get(struct conf *c, const char *key)
{
	return get_or(c, key, "");
}

/* Of the setting whose value @list is. */
static void mark_items(struct conf *c, const char *list, uint64_t items)
{
	for (struct setting *s = c->settings; s < c->settings + c->n; s++)
		if (s->value == list) {
			s->is_read = s->is_list = true;
			s->items_read |= items;
		}
}

/* The item @name of a list, or "". With @is_main, its name may be omitted. Valid until the next call. */
static const char *property(struct conf *c, const char *list, const char *name, bool is_main)
{
	size_t n = strlen(name), i = 0;
	uint64_t read = 0;

	c->property[0] = '\0';
	for (const char *item = list; *item; i++) {
		size_t length = strcspn(item, ",");
		size_t skip = length > n && strncmp(item, name, n) == 0 && item[n] == '=' ? n + 1 : 0;

		if (skip || (is_main && !memchr(item, '=', length))) {
			(void)snprintf(c->property, sizeof c->property, "%.*s", (int)(length - skip), item + skip);
			read = i < ITEMS_MAX ? 1ULL << i : 0;
		}
		item += length + (item[length] != '\0');
	}
	mark_items(c, list, read);
	return c->property;
}

static bool is_true(const char *text)
{
	return strcmp(text, "1") == 0 || strcasecmp(text, "on") == 0 || strcasecmp(text, "yes") == 0 ||
	       strcasecmp(text, "true") == 0;
}

const char *proxmox_get(struct conf *c, const char *key)
{
	return get(c, key);
}

const char *proxmox_item(struct conf *c, const char *list, const char *name, bool is_main)
{
	return property(c, list, name, is_main);
}

bool proxmox_is_true(const char *text)
{
	return is_true(text);
}

/* Such as "32G" or "1.5T". 0: unknown. */
static uint64_t read_size(const char *text)
{
	static const char units[] = "KMGT";
	char *end;
	double size = strtod(text, &end);
	const char *unit = *end ? strchr(units, *end) : NULL;

	if (unit)
		size *= (double)(1ULL << 10 * (unit - units + 1));
	return size >= 1 && size < 0x1p62 ? (uint64_t)size : 0;
}

/* ---- disks ---- */

static int read_volume(struct conf *c, const char *key, struct machine_disk *ret, struct err *e)
{
	const char *value = get(c, key), *volume = property(c, value, "file", true);
	int rc = machine_locate_disk(ret, volume[0] ? volume : property(c, value, "volume", false), e);
	const char *format = property(c, value, "format", false);

	if (!format[0])
		format = package_has_suffix(ret->file, ".qcow2")  ? "qcow2"
			 : package_has_suffix(ret->file, ".vmdk") ? "vmdk"
								  : "raw";
	text_fit(ret->format, sizeof ret->format, format);
	text_fit(ret->id, sizeof ret->id, key);
	ret->size = read_size(property(c, value, "size", false));
	return rc < 0 ? err_wrap(e, rc, "%s", key) : 0;
}

static int add_drive(struct conf *c, const char *bus, const char *key, struct err *e)
{
	const char *value = get(c, key), *scsi = get_or(c, "scsihw", "lsi");
	struct machine_disk disk = {0};

	if (!value[0])
		return 0;
	if (strstr(value, "-cloudinit")) {
		c->machine->settings.has_cloud_init = !c->machine->is_windows && !get(c, "cicustom")[0];
		if (!c->machine->settings.has_cloud_init)
			appliance_leave_out(
				c->appliance,
				"%s: the cloud-init drive; disable cloud-init in the guest to keep its settings",
				c->machine->name);
		return 0;
	}
	if (strcmp(property(c, value, "media", false), "cdrom") == 0) {
		appliance_leave_out(c->appliance, "%s: the CD-ROM drive %s", c->machine->name, key);
		mark_items(c, value, UINT64_MAX);
		return 0;
	}
	if (is_true(property(c, value, "ro", false)))
		appliance_note_change(c->appliance, "%s: the read-only disk %s becomes writable", c->machine->name,
				      key);
	if (is_true(property(c, value, "shared", false)))
		appliance_leave_out(c->appliance, "%s: any sharing of %s; the VM gets its own copy", c->machine->name,
				    key);
	proxmox_read_disk_settings(c, key, c->is_q35, &disk);
	if (c->is_q35 && strcmp(bus, "ide") == 0) /* that board has only AHCI */
		bus = "sata";
	if (strncmp(scsi, "virtio-scsi", strlen("virtio-scsi")) == 0)
		scsi = "virtio-scsi";
	text_fit(disk.controller, sizeof disk.controller, strcmp(bus, "scsi") == 0 ? scsi : bus);
	return read_volume(c, key, &disk, e) < 0 ? PROTO_E_INVALID : machine_add_disk(c->machine, &disk, e);
}

static int add_drives(struct conf *c, struct err *e)
{
	static const char *const buses[] = {"ide", "scsi", "virtio", "sata"};
	int rc = 0;

	for (unsigned i = 0; rc == 0 && i < ARRAY_LEN(buses) * UNITS; i++) {
		char key[MACHINE_WORD_BYTES];

		(void)snprintf(key, sizeof key, "%s%u", buses[i / UNITS], i % UNITS);
		rc = add_drive(c, buses[i / UNITS], key, e);
	}
	if (rc == 0 && c->machine->is_uefi && get(c, "efidisk0")[0])
		rc = read_volume(c, "efidisk0", &c->machine->variables, e);
	return rc;
}

static void boot_from(struct machine *m, const char *device)
{
	if (strncmp(device, "net", strlen("net")) == 0 && !m->network_boot)
		m->network_boot = m->names_boot_disk ? NETWORK_BOOT_LAST : NETWORK_BOOT_FIRST;
	for (size_t i = 0; i < m->n_disks && !m->names_boot_disk; i++)
		if (strcmp(m->disks[i].id, device) == 0) {
			machine_move_disk_first(m, i);
			m->names_boot_disk = true;
		}
}

/* The earlier syntax has a letter for each kind of device: c is the disk, and n the network. */
static void read_boot_order(struct conf *c)
{
	const char *letters = property(c, get_or(c, "boot", "c"), "legacy", true);
	char order[VALUE_BYTES], *rest = order;

	if (letters[0] == 'n')
		boot_from(c->machine, "net");
	if (strchr(letters, 'c'))
		boot_from(c->machine, get(c, "bootdisk"));
	text_fit(order, sizeof order, property(c, get(c, "boot"), "order", false));
	while (rest)
		boot_from(c->machine, strsep(&rest, "; "));
}

/* ---- NICs ---- */

/* The usual form is MODEL=MAC. */
static void read_model(struct conf *c, const char *value, char ret_model[MACHINE_WORD_BYTES],
		       char ret_mac[MACHINE_WORD_BYTES])
{
	static const char *const models[] = {"virtio",        "e1000",         "e1000e",   "rtl8139", "vmxnet3",
					     "e1000-82540em", "e1000-82544gc", "i82551",   "i82557b", "i82559er",
					     "e1000-82545em", "pcnet",         "ne2k_isa", "ne2k_pci"};

	text_fit(ret_model, MACHINE_WORD_BYTES, property(c, value, "model", true));
	text_fit(ret_mac, MACHINE_WORD_BYTES, property(c, value, "macaddr", false));
	for (size_t i = 0; i < ARRAY_LEN(models); i++)
		if (property(c, value, models[i], false)[0]) {
			text_fit(ret_model, MACHINE_WORD_BYTES, models[i]);
			text_fit(ret_mac, MACHINE_WORD_BYTES, c->property);
		}
}

/* On q35, the NICs are behind a bridge, and Linux puts its bus into their names, as in enp6s18. */
static void add_nic(struct conf *c, unsigned number)
{
	char key[MACHINE_WORD_BYTES], model[MACHINE_WORD_BYTES], mac[MACHINE_WORD_BYTES], trunks[VALUE_BYTES];
	struct machine *m = c->machine;
	struct machine_nic *nic;
	const char *value;
	bool is_unplugged;

	(void)snprintf(key, sizeof key, "net%u", number);
	value = get(c, key);
	if (!value[0])
		return;
	read_model(c, value, model, mac);
	is_unplugged = is_true(property(c, value, "link_down", false));
	nic = machine_add_nic(c->appliance, m, mac, property(c, value, "bridge", false), is_unplugged);
	if (!nic)
		return;
	memcpy(nic->model, model, sizeof model);
	nic->pci_slot = number < PROXMOX_NICS_ON_BUS_0 && !c->is_q35 ? PROXMOX_FIRST_NIC_SLOT + number : 0;
	proxmox_read_nic_settings(c, number, m, nic);
	(void)machine_number(property(c, value, "tag", false), 1, &nic->vlan);
	if (property(c, value, "mtu", false)[0])
		appliance_leave_out(c->appliance, "%s: the MTU of %s", m->name, key);
	nic->is_filtered = is_true(property(c, value, "firewall", false));
	text_fit(trunks, sizeof trunks, property(c, value, "trunks", false));
	for (char *rest = trunks[0] ? trunks : nullptr; rest;)
		machine_add_trunk(c->appliance, m, nic, strsep(&rest, ";"));
}

/* ---- the rest ---- */

/* Returns the item @name of smbios1, which may be in @storage. */
static const char *read_smbios(struct conf *c, const char *name, struct buf *storage)
{
	bool is_encoded = is_true(property(c, get(c, "smbios1"), "base64", false));
	const char *value = property(c, get(c, "smbios1"), name, false);

	storage->len = 0;
	if (!is_encoded || !base64_decode(value, strlen(value), storage))
		return value;
	buf_append(storage, "", 1);
	return (const char *)storage->data;
}

static void read_identity(struct conf *c)
{
	const char *smbios = get(c, "smbios1"), *system = get(c, "ostype"), *clock = get(c, "localtime");
	const char *type = property(c, get(c, "machine"), "type", true);
	struct machine *m = c->machine;
	struct buf decoded = {0};

	if (strncmp(type, "pc-", strlen("pc-")) == 0) /* QEMU does not know the suffix +pveN */
		(void)snprintf(m->type, sizeof m->type, "%.*s", (int)strcspn(type, "+"), type);
	m->is_from_qemu = true;
	m->is_windows = system[0] == 'w';
	machine_set_age(m, system);
	m->clock = !clock[0] ? CLOCK_BY_SYSTEM : is_true(clock) ? CLOCK_LOCAL : CLOCK_UTC;
	machine_uuid(property(c, smbios, "uuid", false), false, m->uuid);
	text_fit(m->serial, sizeof m->serial, read_smbios(c, "serial", &decoded));
	for (const struct field *f = smbios_kind.fields; f < smbios_kind.fields + smbios_kind.n; f++)
		machine_set_smbios(c->appliance, m, f->name, read_smbios(c, f->name, &decoded));
	buf_free(&decoded);
}

static void leave_out_others(struct conf *c)
{
	static const struct {
		const char *pattern, *what;
	} others[] = {{"hostpci[0-9]*", "the PCI device"},
		      {"usb[0-9]*", "the USB device"},
		      {"parallel[0-9]", "the port"},
		      {"serial[1-9]", "the port"},
		      {"audio[0-9]", "the audio device"},
		      {"virtiofs[0-9]*", "the shared directory"},
		      {"unused[0-9]*", "the detached disk"},
		      {"args", "the QEMU options in"},
		      {"hookscript", "the setting"},
		      {"hugepages", "the setting"},
		      {"watchdog", "the device"},
		      {"ivshmem", "the device"}};
	struct machine *m = c->machine;

	for (size_t i = 0; i < c->n; i++) {
		m->has_usb |= fnmatch("usb[0-9]*", c->settings[i].key, 0) == 0;
		for (size_t k = 0; k < ARRAY_LEN(others); k++)
			if (fnmatch(others[k].pattern, c->settings[i].key, 0) == 0) {
				c->settings[i].is_read = true;
				appliance_leave_out(c->appliance, "%s: %s %.20s (%.80s)", m->name, others[k].what,
						    c->settings[i].key, c->settings[i].value);
			}
	}
	if (get(c, "serial0")[0] == '/')
		appliance_leave_out(c->appliance, "%s: the port serial0 (%.80s)", m->name, get(c, "serial0"));
	if (c->n_snapshots > 0)
		appliance_leave_out(c->appliance, "%s: snapshots (%zu); the current state is imported", m->name,
				    c->n_snapshots);
	if (c->has_pending)
		appliance_leave_out(c->appliance, "%s: pending changes of the configuration", m->name);
}

static void list_unused_items(struct conf *c, const struct setting *s)
{
	size_t i = 0;

	for (const char *item = s->value; *item; i++) {
		size_t length = strcspn(item, ",");
		char key[MACHINE_TEXT_BYTES];

		(void)snprintf(key, sizeof key, "%.20s.%.*s", s->key, (int)(length < 100 ? length : 100), item);
		if (length > 0 && (i >= ITEMS_MAX || !(s->items_read >> i & 1)))
			appliance_note_unused(c->appliance, c->machine->name, key);
		item += length + (item[length] != '\0');
	}
}

static void list_unused(struct conf *c)
{
	for (const struct setting *s = c->settings; s < c->settings + c->n; s++)
		if (!s->is_read)
			appliance_note_unused(c->appliance, c->machine->name, s->key);
		else if (s->is_list)
			list_unused_items(c, s);
}

static int check_state(struct conf *c, struct err *e)
{
	const char *lock = get(c, "lock");

	if (get(c, "rootfs")[0])
		return err_set(e, PROTO_E_INVALID, "this is an LXC container; only VMs can be imported");
	if (strcmp(get_or(c, "arch", "x86_64"), "x86_64") != 0)
		return err_set(e, PROTO_E_INVALID, "the architecture %.20s is not supported", get(c, "arch"));
	if (get(c, "vmstate")[0] || strncmp(lock, "suspend", strlen("suspend")) == 0)
		return err_set(e, PROTO_E_INVALID, "the VM is hibernated; resume it first");
	return 0;
}

static int read_size_of_machine(struct conf *c, struct err *e)
{
	struct machine *m = c->machine;
	uint64_t plugged = 0;

	if (!machine_number(get_or(c, "cores", "1"), 1, &m->cores) ||
	    !machine_number(get_or(c, "sockets", "1"), m->cores, &m->vcpus) ||
	    !machine_number(property(c, get_or(c, "memory", "512"), "current", true), 1 << 20, &m->memory))
		return err_set(e, PROTO_E_INVALID,
			       "not a valid Proxmox VE configuration: invalid memory, cores or sockets");
	if (machine_number(get(c, "vcpus"), 1, &plugged) && plugged > 0 && plugged < m->vcpus) {
		m->max_vcpus = m->vcpus;
		m->vcpus = plugged;
	}
	return 0;
}

static int read_machine(struct conf *c, char *firewall, const char *title, struct err *e)
{
	struct machine *m = c->machine;
	int rc = check_state(c, e);

	if (rc < 0 || read_size_of_machine(c, e) < 0)
		return PROTO_E_INVALID;
	machine_set_name(m, get_or(c, "name", title));
	c->is_q35 = strstr(get(c, "machine"), "q35") != NULL;
	m->has_legacy_virtio = !c->is_q35;
	m->is_uefi = strcmp(get(c, "bios"), "ovmf") == 0;
	m->has_secure_boot = m->is_uefi && is_true(property(c, get(c, "efidisk0"), "pre-enrolled-keys", false));
	m->has_tpm = get(c, "tpmstate0")[0] != '\0';
	read_identity(c);
	rc = add_drives(c, e);
	read_boot_order(c);
	for (unsigned i = 0; i < UNITS; i++)
		add_nic(c, i);
	proxmox_read_firewall(firewall, c->appliance, m);
	buf_append(&c->comment, "", 1);
	proxmox_read_settings(c, (const char *)c->comment.data, c->appliance, m);
	leave_out_others(c);
	list_unused(c);
	return rc < 0 ? rc : machine_check(c->appliance, m, e);
}

int proxmox_parse(char *text, char *firewall, const char *title, struct appliance *ret, struct err *e)
{
	struct conf *c = xcalloc(1, sizeof *c);
	int rc = split(text, c, e);

	c->appliance = ret;
	c->machine = &ret->machines[0];
	ret->n_machines = 1;
	if (rc == 0)
		rc = read_machine(c, firewall, title, e);
	buf_free(&c->comment);
	free(c);
	return rc;
}

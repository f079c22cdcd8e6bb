/* SPDX-License-Identifier: Apache-2.0
 * Reads the XML of a libvirt domain for QEMU, as virsh dumpxml prints it. */
#include "cli/convert/machine.h"
#include "cli/convert/xml.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define ELEMENTS_MAX 1024

struct domain {
	const xmlNode *root, *os, *devices;
	bool is_q35;
	uint64_t disk_order, nic_order; /* the lowest boot order of each; UINT64_MAX: none */
	size_t boot_disk;
	struct appliance *appliance;
	struct machine *machine;
};

static bool is(const char *text, const char *expected)
{
	return strcmp(text, expected) == 0;
}

/* An attribute of the child @element. */
static const char *of(const xmlNode *node, const char *element, const char *attribute)
{
	return xml_attribute(xml_child(node, element), attribute);
}

/* PCI addresses are hexadecimal. */
static uint64_t number(const char *text)
{
	return strtoull(text, NULL, strncasecmp(text, "0x", 2) == 0 ? 16 : 10);
}

static uint64_t boot_order_of(const xmlNode *device)
{
	return xml_child(device, "boot") ? number(of(device, "boot", "order")) : UINT64_MAX;
}

/* "KiB" and "k" are binary, and "KB" is decimal. 0: unknown. */
static uint64_t unit_of(const char *text)
{
	static const char prefixes[] = "kmgt";
	const char *prefix = strchr(prefixes, text[0] | 0x20);
	uint64_t unit = 1;

	if (!text[0])
		return 1 << 10;
	if (!prefix)
		return strcasecmp(text, "b") == 0 || strcasecmp(text, "bytes") == 0;
	for (const char *p = prefixes; p <= prefix; p++)
		unit *= strcasecmp(text + 1, "b") == 0 ? 1000 : 1024;
	return unit;
}

/* ---- devices ---- */

static const char *controller_of(const struct domain *d, const xmlNode *disk)
{
	const char *bus = of(disk, "target", "bus"), *name = of(disk, "target", "dev");

	if (!bus[0])
		bus = name[0] == 'v' ? "virtio" : name[0] == 'h' ? "ide" : "scsi";
	if (!is(bus, "scsi"))
		return bus;
	for (const xmlNode *c = xml_child(d->devices, "controller"); c; c = xml_next(c, "controller")) {
		const char *model = xml_attribute(c, "model");

		if (is(xml_attribute(c, "type"), "scsi") && model[0] &&
		    number(xml_attribute(c, "index")) == number(of(disk, "address", "controller")))
			return strncmp(model, "virtio", strlen("virtio")) == 0 ? "virtio-scsi" : model;
	}
	return "lsilogic";
}

/* A disk on a network has a name, but no location. */
static int read_source(const xmlNode *source, const char *format, struct machine_disk *ret, struct err *e)
{
	static const char *const attributes[] = {"file", "dev", "volume", "name"};
	const char *location = "";
	size_t i = 0;
	int rc;

	while (i < ARRAY_LEN(attributes) && !location[0])
		location = xml_attribute(source, attributes[i++]);
	rc = machine_locate_disk(ret, location, e);
	if (i == ARRAY_LEN(attributes))
		ret->location[0] = '\0';
	text_fit(ret->pool, sizeof ret->pool, xml_attribute(source, "pool"));
	text_fit(ret->format, sizeof ret->format, format[0] ? format : "raw");
	return rc;
}

/* Returns the limit of a disk in @unit, such as "iops_sec". Limits for both directions count as their sum. */
static uint64_t read_limit(const xmlNode *disk, const char *unit)
{
	static const char *const directions[] = {"total", "read", "write"};
	uint64_t limits[ARRAY_LEN(directions)];
	char name[MACHINE_WORD_BYTES];

	for (size_t i = 0; i < ARRAY_LEN(directions); i++) {
		(void)snprintf(name, sizeof name, "%s_%s", directions[i], unit);
		limits[i] = number(xml_text(xml_child(xml_child(disk, "iotune"), name))) & INT64_MAX;
	}
	return limits[0] ? limits[0] : limits[1] && limits[2] ? limits[1] + limits[2] : 0;
}

/* Without a serial number, a SCSI disk is named after its drive, and QEMU counts the places of the board's ports. */
static void read_serial(const struct domain *d, const xmlNode *node, struct machine_disk *ret)
{
	const char *bus = of(node, "target", "bus");
	unsigned controller = (uint8_t)number(of(node, "address", "controller"));
	unsigned channel = (uint8_t)number(of(node, "address", "bus")),
		 unit = (uint8_t)number(of(node, "address", "unit"));

	text_fit(ret->serial, sizeof ret->serial, xml_text(xml_child(node, "serial")));
	if (ret->serial[0] || !is(of(node, "address", "type"), "drive"))
		return;
	if (is(ret->controller, "virtio-scsi"))
		(void)snprintf(ret->serial, sizeof ret->serial, "drive-scsi%u-%u-%u-%u", controller, channel,
			       (uint8_t)number(of(node, "address", "target")), unit);
	else if (controller == 0 && is(bus, d->is_q35 ? "sata" : "ide"))
		(void)snprintf(ret->serial, sizeof ret->serial, "QM%05u",
			       1 + (d->is_q35 ? 2 * unit : 2 * channel + unit));
}

static int add_disk(struct domain *d, const xmlNode *node, struct err *e)
{
	const char *device = xml_attribute(node, "device"), *name = of(node, "target", "dev");
	struct machine *m = d->machine;
	struct machine_disk disk = {0};

	if (is(device, "cdrom") || is(device, "floppy")) {
		appliance_leave_out(d->appliance, "%s: the drive %.20s (%s)", m->name, name, device);
		xml_mark_all(node);
		return 0;
	}
	if (is(of(node, "source", "file"), LIBVIRT_BLOCKER))
		return 0;
	if (xml_child(node, "shareable"))
		appliance_leave_out(d->appliance, "%s: the sharing of %.20s; the VM gets its own copy", m->name, name);
	if (read_source(xml_child(node, "source"), of(node, "driver", "type"), &disk, e) < 0)
		return err_wrap(e, PROTO_E_INVALID, "disk %.20s", name);
	if (number(of(node, "blockio", "logical_block_size")) > SECTOR_BYTES)
		appliance_note_change(
			d->appliance,
			"%s: the sectors of %.20s become 512 bytes; its partition table must be written again", m->name,
			name);
	if (xml_child(node, "readonly"))
		appliance_note_change(d->appliance, "%s: the read-only disk %.20s becomes writable", m->name, name);
	disk.is_luks = xml_child(node, "encryption") || xml_child(xml_child(node, "source"), "encryption");
	text_fit(disk.controller, sizeof disk.controller, controller_of(d, node));
	read_serial(d, node, &disk);
	disk.iops = read_limit(node, "iops_sec");
	disk.bandwidth = read_limit(node, "bytes_sec");
	if (xml_child(node, "iotune") && !disk.iops && !disk.bandwidth)
		appliance_leave_out(d->appliance, "%s: the limit of %.20s for one direction", m->name, name);
	text_fit(disk.id, sizeof disk.id, of(node, "alias", "name"));
	if (boot_order_of(node) < d->disk_order) {
		d->disk_order = boot_order_of(node);
		d->boot_disk = m->n_disks;
	}
	return machine_add_disk(m, &disk, e);
}

/* Returns the higher of the NIC's limits, if both directions have one. */
static uint64_t read_bandwidth(const xmlNode *nic)
{
	uint64_t in = (uint32_t)number(of(xml_child(nic, "bandwidth"), "inbound", "average"));
	uint64_t out = (uint32_t)number(of(xml_child(nic, "bandwidth"), "outbound", "average"));

	return in && out ? (in > out ? in : out) << 10 : 0;
}

/* Several tags imply a trunk, whose native VLAN is the NIC's own. */
static void read_vlans(struct domain *d, const xmlNode *vlan, struct machine_nic *ret)
{
	const xmlNode *first = xml_child(vlan, "tag");
	bool is_trunk = is(xml_attribute(vlan, "trunk"), "yes") || (first && xml_next(first, "tag"));

	for (const xmlNode *tag = first; tag; tag = xml_next(tag, "tag"))
		if (is_trunk && !is(xml_attribute(tag, "nativeMode"), "untagged"))
			machine_add_trunk(d->appliance, d->machine, ret, xml_attribute(tag, "id"));
		else
			ret->vlan = number(xml_attribute(tag, "id"));
}

/* Linux names a NIC after its slot on the root bus of i440fx, and after the bus of its root port on q35. */
static void add_nic(struct domain *d, const xmlNode *node)
{
	const char *network = of(node, "source", "network"), *model = of(node, "model", "type");
	uint64_t bus = number(of(node, "address", "bus")), slot = number(of(node, "address", "slot"));
	struct machine_nic *nic;

	if (!network[0])
		network = of(node, "source", of(node, "source", "bridge")[0] ? "bridge" : "dev");
	nic = machine_add_nic(d->appliance, d->machine, of(node, "mac", "address"), network,
			      is(of(node, "link", "state"), "down"));
	if (!nic)
		return;
	text_fit(nic->model, sizeof nic->model, strncmp(model, "virtio", strlen("virtio")) == 0 ? "virtio" : model);
	nic->pci_slot = !d->is_q35 && bus == 0 ? slot : 0;
	nic->bus = d->is_q35 && slot == 0 ? bus : 0;
	read_vlans(d, xml_child(node, "vlan"), nic);
	d->machine->settings.has_parallel_io |= number(of(node, "driver", "queues")) > 1;
	nic->bandwidth = read_bandwidth(node);
	if (xml_child(node, "bandwidth") && !nic->bandwidth)
		appliance_leave_out(d->appliance, "%s: a NIC's limit for one direction", d->machine->name);
	if (boot_order_of(node) < d->nic_order)
		d->nic_order = boot_order_of(node);
	if (xml_child(node, "mtu"))
		appliance_leave_out(d->appliance, "%s: the MTU of NIC %zu", d->machine->name, d->machine->n_nics - 1);
	if (xml_child(node, "filterref"))
		appliance_leave_out(d->appliance, "%s: the network filter '%.60s' (kedge vm firewall)",
				    d->machine->name, of(node, "filterref", "filter"));
}

/* Kedge provides its own of these. */
static bool is_provided(const xmlNode *node)
{
	static const char *const names[] = {"emulator", "controller", "console", "channel",    "input",
					    "graphics", "video",      "audio",   "memballoon", "panic",
					    "tpm",      "redirdev",   "rng"};

	for (size_t i = 0; i < ARRAY_LEN(names); i++)
		if (is((const char *)node->name, names[i]))
			return true;
	return (is((const char *)node->name, "serial") && !is(xml_attribute(node, "type"), "dev")) ||
	       (is((const char *)node->name, "watchdog") && is(xml_attribute(node, "model"), "itco"));
}

static void leave_out_device(struct domain *d, const xmlNode *node, const char *type)
{
	appliance_leave_out(d->appliance, "%s: the device '%.30s' (%.30s)", d->machine->name, (const char *)node->name,
			    type);
	xml_mark_all(node);
}

static int add_devices(struct domain *d, struct err *e)
{
	size_t n = 0;
	int rc = 0;

	for (const xmlNode *node = xml_child(d->devices, NULL); rc == 0 && node; node = xml_next(node, NULL)) {
		const char *type = xml_attribute(node, xml_attribute(node, "type")[0] ? "type" : "model");

		d->machine->has_usb |= xml_is(node, "hostdev") && is(type, "usb");
		if (++n > ELEMENTS_MAX)
			rc = err_set(e, PROTO_E_INVALID, "the VM has more than %d devices", ELEMENTS_MAX);
		else if (xml_is(node, "disk"))
			rc = add_disk(d, node, e);
		else if (xml_is(node, "interface"))
			add_nic(d, node);
		else if (!is_provided(node))
			leave_out_device(d, node, type);
	}
	return rc;
}

/* ---- the rest ---- */

static void read_boot_order(struct domain *d)
{
	struct machine *m = d->machine;
	uint64_t order = 0;

	m->names_boot_disk = d->disk_order != UINT64_MAX;
	machine_move_disk_first(m, d->boot_disk);
	for (const xmlNode *b = xml_child(d->os, "boot"); b; b = xml_next(b, "boot"), order++) {
		if (is(xml_attribute(b, "dev"), "hd") && order < d->disk_order)
			d->disk_order = order;
		if (is(xml_attribute(b, "dev"), "network") && order < d->nic_order)
			d->nic_order = order;
	}
	if (d->nic_order != UINT64_MAX)
		m->network_boot = d->nic_order < d->disk_order ? NETWORK_BOOT_FIRST : NETWORK_BOOT_LAST;
}

static int read_firmware(struct domain *d, struct err *e)
{
	const xmlNode *nvram = xml_child(d->os, "nvram"), *features = xml_child(d->os, "firmware");
	struct machine *m = d->machine;
	const char *format = xml_attribute(nvram, "format");

	m->is_uefi = is(xml_attribute(d->os, "firmware"), "efi") || is(of(d->os, "loader", "type"), "pflash");
	m->has_secure_boot =
		m->is_uefi &&
		is(xml_attribute(xml_find(features, "feature", "name", "enrolled-keys"), "enabled"), "yes");
	m->has_tpm = xml_child(d->devices, "tpm") != NULL;
	if (!m->is_uefi)
		return 0;
	if (xml_child(nvram, "source"))
		return read_source(xml_child(nvram, "source"), format, &m->variables, e);
	text_fit(m->variables.format, sizeof m->variables.format, format[0] ? format : "raw");
	return xml_text(nvram)[0] ? machine_locate_disk(&m->variables, xml_text(nvram), e) : 0;
}

static void read_smbios(struct domain *d, const xmlNode *system)
{
	struct machine *m = d->machine;

	text_fit(m->serial, sizeof m->serial, xml_text(xml_find(system, "entry", "name", "serial")));
	for (const struct field *f = smbios_kind.fields; f < smbios_kind.fields + smbios_kind.n; f++)
		machine_set_smbios(d->appliance, m, f->name, xml_text(xml_find(system, "entry", "name", f->name)));
}

static bool requires_feature(const xmlNode *cpu, const char *name)
{
	return is(xml_attribute(xml_find(cpu, "feature", "name", name), "policy"), "require");
}

/* The definition of a running domain has the host's model in place of host-model. */
static void read_cpu(struct domain *d)
{
	const xmlNode *cpu = xml_child(d->root, "cpu");
	const char *mode = xml_attribute(cpu, "mode"), *model = xml_text(xml_child(cpu, "model"));
	struct machine *m = d->machine;

	m->is_nested = requires_feature(cpu, "vmx") || requires_feature(cpu, "svm");
	if (m->is_nested || (mode[0] && !is(mode, "custom")))
		return;
	if (model[0] && !is(model, "qemu64"))
		machine_set_cpu(d->appliance, m, model);
	else
		m->cpu_level = requires_feature(cpu, "avx512f") ? 4 : requires_feature(cpu, "avx2") ? 3 : 2;
}

static void read_settings(struct domain *d)
{
	const xmlNode *tune = xml_child(d->root, "cputune");
	const char *title = xml_text(xml_child(d->root, "title"));
	uint64_t period = 0, quota = 0;
	struct machine *m = d->machine;

	if (strlen(title) < sizeof m->settings.description && !text_mistake(title) && !strpbrk(title, "\n\r\t"))
		text_fit(m->settings.description, sizeof m->settings.description, title);
	else
		appliance_leave_out(d->appliance, "%s: the title", m->name);
	machine_set_notes(d->appliance, m, xml_text(xml_child(d->root, "description")));
	machine_set_pins(d->appliance, m, of(d->root, "vcpu", "cpuset"));
	machine_set_weight(m, number(xml_text(xml_child(tune, "shares"))));
	if (machine_number(xml_text(xml_child(tune, "quota")), 100, &quota) &&
	    machine_number(xml_text(xml_child(tune, "period")), 1, &period) && period > 0)
		m->settings.cpu_percent = quota / period;
	if (xml_child(tune, "vcpupin"))
		appliance_leave_out(d->appliance, "%s: the pins of single vCPUs (set qos.cpu-pins)", m->name);
	m->settings.reports_free_pages = is(of(d->devices, "memballoon", "freePageReporting"), "on");
	m->has_rng = xml_child(d->devices, "rng") != nullptr;
	xml_mark_all(xml_child(d->devices, "rng"));
}

static void read_identity(struct domain *d)
{
	const xmlNode *system = xml_child(xml_find(d->root, "sysinfo", "type", "smbios"), "system");
	const char *os = of(xml_child(xml_child(d->root, "metadata"), "libosinfo"), "os", "id");
	struct machine *m = d->machine;

	machine_uuid(xml_text(xml_child(d->root, xml_child(d->root, "hwuuid") ? "hwuuid" : "uuid")), false, m->uuid);
	if (is(of(d->os, "smbios", "mode"), "sysinfo"))
		read_smbios(d, system);
	if (is(of(d->os, "smbios", "mode"), "host"))
		appliance_leave_out(d->appliance, "%s: the host's SMBIOS data (set smbios and bios-serial)", m->name);
	if (strncmp(of(d->os, "type", "machine"), "pc-", strlen("pc-")) == 0)
		text_fit(m->type, sizeof m->type, of(d->os, "type", "machine"));
	m->is_from_qemu = true;
	m->is_windows = strstr(os, "microsoft.com") || xml_child(xml_child(d->root, "features"), "hyperv");
	machine_set_age(m, os);
	m->clock = is(of(d->root, "clock", "offset"), "localtime") || is(of(d->root, "clock", "offset"), "timezone") ||
				   is(of(d->root, "clock", "basis"), "localtime")
			   ? CLOCK_LOCAL
			   : CLOCK_UTC;
}

static int read_size(struct domain *d, struct err *e)
{
	const xmlNode *vcpu = xml_child(d->root, "vcpu"), *memory = xml_child(d->root, "memory");
	const char *vcpus = xml_attribute(vcpu, "current")[0] ? xml_attribute(vcpu, "current") : xml_text(vcpu);
	uint64_t sockets = number(of(xml_child(d->root, "cpu"), "topology", "sockets"));
	struct machine *m = d->machine;

	if (!machine_number(vcpu ? vcpus : "1", 1, &m->vcpus) ||
	    !machine_number(xml_text(memory), unit_of(xml_attribute(memory, "unit")), &m->memory))
		return err_set(e, PROTO_E_INVALID, "the element memory or vcpu is missing or invalid");
	m->max_vcpus = number(xml_text(vcpu));
	m->memory -= m->memory % (1 << 20);
	m->cores = sockets ? number(xml_text(vcpu)) / sockets : 1; /* libvirt's default is a socket for each */
	return 0;
}

static void leave_out_settings(struct domain *d)
{
	static const char *const names[] = {"numatune", "memoryBacking", "commandline", "launchSecurity"};

	for (size_t i = 0; i < ARRAY_LEN(names); i++)
		if (xml_child(d->root, names[i]))
			appliance_leave_out(d->appliance, "%s: the setting '%s'", d->machine->name, names[i]);
	if (xml_child(d->os, "kernel"))
		appliance_leave_out(d->appliance, "%s: the directly booted kernel; set boot, or install a boot loader",
				    d->machine->name);
}

static void unused_cb(void *domain, const char *path)
{
	const struct domain *d = domain;

	appliance_note_unused(d->appliance, d->machine->name, path);
}

static int read_domain(struct domain *d, struct err *e)
{
	const char *arch = of(d->os, "type", "arch");
	int rc;

	if (!xml_is(d->root, "domain"))
		return err_set(e, PROTO_E_INVALID, "not a libvirt domain; create the file with virsh dumpxml");
	if (!is(xml_text(xml_child(d->os, "type")), "hvm") || (arch[0] && !is(arch, "x86_64") && !is(arch, "i686")))
		return err_set(e, PROTO_E_INVALID, "only fully virtualized x86 domains can be imported");
	machine_set_name(d->machine, xml_text(xml_child(d->root, "name")));
	d->is_q35 = strstr(of(d->os, "type", "machine"), "q35") != NULL;
	d->machine->has_legacy_virtio = !d->is_q35;
	read_identity(d);
	read_cpu(d);
	read_settings(d);
	rc = read_size(d, e);
	if (rc == 0)
		rc = read_firmware(d, e);
	if (rc == 0)
		rc = add_devices(d, e);
	if (rc < 0)
		return rc;
	read_boot_order(d);
	leave_out_settings(d);
	xml_list_unread(d->root, unused_cb, d);
	return machine_check(d->appliance, d->machine, e);
}

int libvirt_parse(const struct buf *text, struct appliance *ret, struct err *e)
{
	struct domain d = {
		.disk_order = UINT64_MAX, .nic_order = UINT64_MAX, .appliance = ret, .machine = &ret->machines[0]};
	xmlDoc *doc = NULL;
	int rc = xml_parse(text, &doc, e);

	if (rc < 0)
		return rc;
	ret->n_machines = 1;
	d.root = xmlDocGetRootElement(doc);
	d.os = xml_child(d.root, "os");
	d.devices = xml_child(d.root, "devices");
	rc = read_domain(&d, e);
	xmlFreeDoc(doc);
	return rc;
}

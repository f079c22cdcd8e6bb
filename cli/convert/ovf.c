/* SPDX-License-Identifier: Apache-2.0
 * Reads an OVF 0.9, 1 or 2 descriptor (DMTF DSP0243), with the extensions of VMware and VirtualBox. */
#include "cli/convert/machine.h"
#include "cli/convert/xml.h"

#include <stdckdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define ITEMS_MAX 256

/* CIM_ResourceAllocationSettingData.ResourceType */
enum { CPU = 3, MEMORY = 4, IDE = 5, SCSI = 6, ETHERNET = 10, DISK = 17, SATA = 20, USB = 23, DISPLAY = 24 };
enum { LOGICAL_DISK = 31 }; /* OVF 2's name for a disk */

enum item_field {
	ID,
	TYPE,
	SUBTYPE,
	QUANTITY,
	UNITS,
	ADDRESS,
	HOST,
	CONNECTION,
	TITLE,
	CAPTION,
	PARENT,
	UNIT,
	AUTOMATIC,
	CORES,
	FIELDS
};

static const char *const field_names[FIELDS] = {
	"InstanceID", "ResourceType",    "ResourceSubType",     "VirtualQuantity", "AllocationUnits",
	"Address",    "HostResource",    "Connection",          "ElementName",     "Caption",
	"Parent",     "AddressOnParent", "AutomaticAllocation", "CoresPerSocket"};

struct item {
	const char *fields[FIELDS];
	const xmlNode *node;
	bool is_conditional;
};

struct reader {
	const xmlNode *envelope;
	const char *configuration; /* "": there are none */
	struct appliance *appliance;
	struct err *e;
	/* of the current VM */
	struct machine *machine;
	const xmlNode *system;
	const xmlNode *vbox;         /* VirtualBox's Hardware element, or NULL */
	const xmlNode *vbox_adapter; /* the next one */
	struct item items[ITEMS_MAX];
	size_t n_items;
};

/* OVF 0.9 and VirtualBox write "MegaBytes"; later versions write "byte * 2^20". 0: unknown. */
static uint64_t unit_of(const char *text)
{
	static const char *const words[][3] = {{"byte", "bytes", ""},
					       {"KiloBytes", "KB", "KiB"},
					       {"MegaBytes", "MB", "MiB"},
					       {"GigaBytes", "GB", "GiB"}};
	uint64_t base = 0, exponent = 0, unit = 1;
	char compact[32] = "", *power;

	for (size_t n = 0; *text && n + 1 < sizeof compact; text++)
		if (*text != ' ')
			compact[n++] = *text;
	for (size_t i = 0; i < 3 * ARRAY_LEN(words); i++)
		if (strcasecmp(compact, words[i / 3][i % 3]) == 0)
			return 1ULL << (10 * (i / 3));
	power = strchr(compact, '^');
	if (strncasecmp(compact, "byte*", strlen("byte*")) != 0 || !power)
		return 0;
	*power++ = '\0';
	if (!machine_number(compact + strlen("byte*"), 1, &base) || !machine_number(power, 1, &exponent) ||
	    exponent > 63)
		return 0;
	while (exponent-- > 0)
		if (ckd_mul(&unit, unit, base))
			return 0;
	return unit;
}

/* ---- deployment options and properties ---- */

static bool is_selected(const struct reader *r, const xmlNode *node)
{
	const char *list = xml_attribute(node, "configuration");

	if (list[0] == '\0')
		return true;
	while (*(list += strspn(list, " "))) {
		size_t n = strcspn(list, " ");

		if (n == strlen(r->configuration) && memcmp(list, r->configuration, n) == 0)
			return true;
		list += n;
	}
	return false;
}

static int choose_configuration(struct reader *r, const char *wanted)
{
	const xmlNode *section = xml_child(r->envelope, "DeploymentOptionSection");
	const xmlNode *first = xml_child(section, "Configuration");
	const xmlNode *chosen = xml_find(section, "Configuration", wanted ? "id" : "default", wanted ? wanted : "true");
	struct buf others = {0};
	int rc = 0;

	if (!chosen && !wanted)
		chosen = first;
	r->configuration = xml_attribute(chosen, "id");
	for (const xmlNode *c = first; c; c = xml_next(c, "Configuration"))
		if (c != chosen)
			buf_printf(&others, "%s%s", others.len ? ", " : "", xml_attribute(c, "id"));
	buf_append(&others, "", 1);
	if (wanted && !chosen)
		rc = err_set(r->e, PROTO_E_INVALID, "configuration '%.60s' not found; the descriptor has: %.200s",
			     wanted, first ? (char *)others.data : "none");
	else if (others.len > 1)
		appliance_leave_out(r->appliance, "the configurations other than %.40s (--configuration): %.180s",
				    r->configuration, (char *)others.data);
	buf_free(&others);
	return rc;
}

static const char *property_value(const struct reader *r, const xmlNode *property)
{
	for (const xmlNode *v = xml_child(property, "Value"); v; v = xml_next(v, "Value"))
		if (is_selected(r, v))
			return xml_attribute(v, "value");
	return xml_attribute(property, "value");
}

/* "${KEY}" stands for a property of the VM or of its collection. */
static const char *expand(const struct reader *r, const char *text)
{
	char key[MACHINE_TEXT_BYTES];

	if (strncmp(text, "${", 2) != 0)
		return text;
	(void)snprintf(key, sizeof key, "%.*s", (int)strcspn(text + 2, "}"), text + 2);
	for (const xmlNode *owner = r->system; xml_is(owner, NULL); owner = owner->parent)
		for (const xmlNode *s = xml_child(owner, "ProductSection"); s; s = xml_next(s, "ProductSection"))
			if (xml_find(s, "Property", "key", key))
				return property_value(r, xml_find(s, "Property", "key", key));
	return text;
}

/* ---- items ---- */

/* An item of a deployment option overrides the fields of the item with the same ID. */
static struct item *item_for(struct reader *r, const xmlNode *node)
{
	const char *id = xml_text(xml_child(node, field_names[ID]));
	bool is_conditional = xml_attribute(node, "configuration")[0] != '\0';
	struct item *item;

	for (size_t i = 0; id[0] && i < r->n_items; i++)
		if (strcmp(r->items[i].fields[ID], id) == 0 && (is_conditional || r->items[i].is_conditional))
			return &r->items[i];
	if (r->n_items == ITEMS_MAX)
		return NULL;
	item = &r->items[r->n_items++];
	item->is_conditional = is_conditional;
	for (size_t i = 0; i < FIELDS; i++)
		item->fields[i] = "";
	return item;
}

static int collect_items(struct reader *r, const xmlNode *hardware)
{
	r->n_items = 0;
	for (const xmlNode *node = xml_child(hardware, NULL); node; node = xml_next(node, NULL)) {
		const char *bound = xml_attribute(node, "bound");
		struct item *item;

		if (!xml_is(node, "Item") && !xml_is(node, "StorageItem") && !xml_is(node, "EthernetPortItem"))
			continue;
		if (!is_selected(r, node) || strcmp(bound, "min") == 0 || strcmp(bound, "max") == 0) {
			xml_mark_all(node);
			continue;
		}
		item = item_for(r, node);
		if (!item)
			return err_set(r->e, PROTO_E_INVALID, "the VM has more than %d devices", ITEMS_MAX);
		item->node = node;
		for (size_t i = 0; i < FIELDS; i++)
			if (xml_child(node, field_names[i]))
				item->fields[i] = xml_text(xml_child(node, field_names[i]));
	}
	return 0;
}

static uint64_t number_in(const struct item *item, enum item_field field)
{
	return strtoull(item->fields[field], NULL, 10);
}

static bool is_disk(const struct item *item)
{
	return number_in(item, TYPE) == DISK || number_in(item, TYPE) == LOGICAL_DISK;
}

/* A guest finds the disks of a controller in the order of their units. */
static void sort_disks(struct reader *r)
{
	for (struct item *a = r->items; a < r->items + r->n_items; a++)
		for (struct item *b = a + 1; is_disk(a) && b < r->items + r->n_items; b++)
			if (is_disk(b) && strcmp(a->fields[PARENT], b->fields[PARENT]) == 0 && b->fields[UNIT][0] &&
			    number_in(b, UNIT) < number_in(a, UNIT)) {
				struct item swapped = *a;

				*a = *b;
				*b = swapped;
			}
}

static int read_file(struct reader *r, const char *id, struct machine_disk *ret)
{
	const xmlNode *file = xml_find(xml_child(r->envelope, "References"), "File", "id", id);
	const char *href = xml_attribute(file, "href"), *compression = xml_attribute(file, "compression");
	uint64_t chunk = strtoull(xml_attribute(file, "chunkSize"), NULL, 10);

	if (href[0] == '\0' || strlen(href) >= sizeof ret->file)
		return err_set(r->e, PROTO_E_INVALID, "the reference to the file '%.60s' is missing or too long", id);
	ret->chunks = chunk ? (strtoull(xml_attribute(file, "size"), NULL, 10) + chunk - 1) / chunk : 0;
	ret->is_gzip = strcmp(compression, "gzip") == 0;
	if (compression[0] && !ret->is_gzip && strcmp(compression, "identity") != 0)
		return err_set(r->e, PROTO_E_INVALID, "%.100s: unsupported compression '%.20s'", href, compression);
	text_fit(ret->file, sizeof ret->file, href);
	return 0;
}

static int read_disk(struct reader *r, const char *id, struct machine_disk *ret)
{
	const xmlNode *disk = xml_find(xml_child(r->envelope, "DiskSection"), "Disk", "diskId", id);
	uint64_t unit = unit_of(xml_attribute(disk, "capacityAllocationUnits"));

	if (!disk)
		return err_set(r->e, PROTO_E_INVALID, "the disk '%.60s' is not in the DiskSection", id);
	if (xml_attribute(disk, "parentRef")[0])
		return err_set(r->e, PROTO_E_INVALID,
			       "the disk '%.60s' is a delta of another; export the VM again with full disks", id);
	if (!machine_number(expand(r, xml_attribute(disk, "capacity")), unit, &ret->size) || ret->size == 0)
		return err_set(r->e, PROTO_E_INVALID, "the disk '%.60s' has an invalid capacity", id);
	return xml_attribute(disk, "fileRef")[0] ? read_file(r, xml_attribute(disk, "fileRef"), ret) : 0;
}

static const char *config_value(const xmlNode *hardware, const char *key)
{
	return xml_attribute(xml_find(hardware, "Config", "key", key), "value");
}

static const char *controller_of(const struct reader *r, const struct item *disk)
{
	for (const struct item *c = r->items; disk->fields[PARENT][0] && c < r->items + r->n_items; c++) {
		const char *model = c->fields[SUBTYPE];

		if (strcmp(c->fields[ID], disk->fields[PARENT]) != 0)
			continue;
		if (number_in(c, TYPE) == IDE)
			return "ide";
		if (number_in(c, TYPE) == SATA && !strcasestr(model, "nvme") && !strcasestr(model, "virtio"))
			return "sata";
		return model[0] ? model : "scsi";
	}
	return "";
}

/* @host is "ovf:/disk/ID" or "ovf:/file/ID"; VirtualBox omits the scheme. */
static int add_disk(struct reader *r, const struct item *item)
{
	const char *host = item->fields[HOST];
	const char *path = strncmp(host, "ovf:", 4) == 0 ? host + 4 : host;
	struct machine_disk disk = {0};
	int rc;

	text_fit(disk.controller, sizeof disk.controller, controller_of(r, item));
	if (strncmp(path, "/file/", strlen("/file/")) == 0)
		rc = read_file(r, path + strlen("/file/"), &disk);
	else if (strncmp(path, "/disk/", strlen("/disk/")) == 0)
		rc = read_disk(r, path + strlen("/disk/"), &disk);
	else
		rc = err_set(r->e, PROTO_E_INVALID, "a disk refers to '%.60s', which is not in the package", host);
	return rc < 0 ? rc : machine_add_disk(r->machine, &disk, r->e);
}

static bool is_false(const char *text)
{
	return strcasecmp(text, "false") == 0 || strcmp(text, "0") == 0;
}

/* VirtualBox has the MAC addresses only in its own section. */
static void add_nic(struct reader *r, const struct item *item)
{
	struct machine_nic *nic;

	while (r->vbox_adapter && strcmp(xml_attribute(r->vbox_adapter, "enabled"), "true") != 0)
		r->vbox_adapter = xml_next(r->vbox_adapter, "Adapter");
	nic = machine_add_nic(r->appliance, r->machine,
			      item->fields[ADDRESS][0] ? item->fields[ADDRESS]
						       : xml_attribute(r->vbox_adapter, "MACAddress"),
			      item->fields[CONNECTION],
			      is_false(item->fields[AUTOMATIC]) || is_false(xml_attribute(r->vbox_adapter, "cable")));
	r->vbox_adapter = xml_next(r->vbox_adapter, "Adapter");
	if (!nic)
		return;
	text_fit(nic->model, sizeof nic->model, item->fields[SUBTYPE]);
	nic->pci_slot = machine_vmware_slot(config_value(item->node, "slotInfo.pciSlotNumber"));
}

/* 1: Kedge has no such device. */
static int add_item(struct reader *r, const struct item *item)
{
	const char *const *f = item->fields;
	struct machine *m = r->machine;
	uint64_t type = 0;

	(void)machine_number(f[TYPE], 1, &type);
	if (is_disk(item))
		return add_disk(r, item);
	if (type == CPU)
		m->cores = number_in(item, CORES);
	if (type == CPU || type == MEMORY) {
		uint64_t unit = type == CPU ? 1 : unit_of(f[UNITS][0] ? f[UNITS] : "MiB");

		if (!machine_number(expand(r, f[QUANTITY]), unit, type == CPU ? &m->vcpus : &m->memory))
			return err_set(r->e, PROTO_E_INVALID, "invalid quantity '%.40s' of CPUs or memory",
				       f[QUANTITY]);
	} else if (type == ETHERNET) {
		add_nic(r, item);
	} else if (strcmp(f[SUBTYPE], "vmware.vtpm") == 0) {
		m->has_tpm = true;
	} else {
		return 1;
	}
	return 0;
}

/* Kedge provides its own controllers and display. */
static void leave_out(struct reader *r, const struct item *item)
{
	const char *const *f = item->fields;
	uint64_t type = 0;

	(void)machine_number(f[TYPE], 1, &type);
	r->machine->has_usb |= type == USB;
	if (type != IDE && type != SCSI && type != SATA && type != DISPLAY)
		appliance_leave_out(r->appliance, "%s: the device '%.60s'%s", r->machine->name,
				    f[TITLE][0] ? f[TITLE] : f[CAPTION], f[HOST][0] ? " and its medium" : "");
}

/* ---- systems ---- */

static void read_platform(struct reader *r, const xmlNode *hardware)
{
	const xmlNode *os = xml_child(r->system, "OperatingSystemSection");
	struct machine *m = r->machine;

	m->is_uefi = strcasecmp(config_value(hardware, "firmware"), "efi") == 0 ||
		     strncmp(xml_attribute(xml_child(r->vbox, "Firmware"), "type"), "EFI", 3) == 0;
	m->has_secure_boot =
		m->is_uefi && (strcmp(config_value(hardware, "bootOptions.efiSecureBootEnabled"), "true") == 0 ||
			       strcmp(config_value(hardware, "uefi.secureBoot.enabled"), "true") == 0);
	m->is_encrypted = strcmp(xml_attribute(xml_find(hardware, "ExtraConfig", "key", "kedge.encrypted"), "value"),
				 "true") == 0;
	m->is_windows = machine_is_windows(xml_attribute(os, "osType")) ||
			strcasestr(xml_text(xml_child(os, "Description")), "Windows") != NULL;
	machine_set_age(m, xml_attribute(os, "osType")[0] ? xml_attribute(os, "osType")
							  : xml_text(xml_child(os, "Description")));
}

static void read_identity(struct reader *r, const xmlNode *hardware)
{
	const char *family = xml_text(xml_child(xml_child(hardware, "System"), "VirtualSystemType"));
	const char *tpm = xml_attribute(xml_child(r->vbox, "TrustedPlatformModule"), "type");
	struct machine *m = r->machine;

	m->has_tpm = tpm[0] && strcasecmp(tpm, "None") != 0;
	if (r->vbox)
		machine_uuid(xml_attribute(r->vbox, "uuid"), false, m->uuid);
	else
		machine_uuid(config_value(hardware, "uuid"), m->is_windows || strcmp(family, "vmx-13") >= 0, m->uuid);
	if (strncmp(family, "vmx-", strlen("vmx-")) == 0)
		machine_set_vmware_identity(m, config_value(hardware, "uuid"),
					    strtoul(family + strlen("vmx-"), nullptr, 10));
	for (const xmlNode *node = xml_child(hardware, NULL); node; node = xml_next(node, NULL))
		if (machine_note_setting(r->appliance, m, xml_attribute(node, "key"), xml_attribute(node, "value")))
			xml_mark_all(node);
}

static void name_boot_disk(struct reader *r, const char *id)
{
	for (size_t i = 0, disk = 0; i < r->n_items && id[0] && !r->machine->names_boot_disk;
	     disk += is_disk(&r->items[i++]))
		if (is_disk(&r->items[i]) && strcmp(r->items[i].fields[ID], id) == 0) {
			machine_move_disk_first(r->machine, disk);
			r->machine->names_boot_disk = true;
		}
}

static void read_boot_order(struct reader *r)
{
	const xmlNode *vbox = xml_child(r->vbox, "Boot");
	const char *name = vbox ? "Order" : "BootOrderSection";
	bool has_disk = false;

	for (const xmlNode *node = xml_child(vbox ? vbox : r->system, name); node; node = xml_next(node, name)) {
		const char *type = xml_attribute(node, vbox ? "device" : "type");

		has_disk |= strcasestr(type, "disk") != NULL;
		if (strcasestr(type, "net") && !r->machine->network_boot)
			r->machine->network_boot = has_disk ? NETWORK_BOOT_LAST : NETWORK_BOOT_FIRST;
		name_boot_disk(r, xml_attribute(node, "instanceId"));
	}
}

static void leave_out_sections(struct reader *r, const xmlNode *owner, const char *name)
{
	size_t n = 0;

	for (const xmlNode *s = xml_child(owner, "ProductSection"); s; s = xml_next(s, "ProductSection"))
		for (const xmlNode *p = xml_child(s, "Property"); p; p = xml_next(p, "Property"), n++)
			xml_mark_all(p);
	if (n > 0)
		appliance_leave_out(r->appliance, "%.60s: OVF properties (%zu); the guest gets no OVF environment",
				    name, n);
	if (xml_child(owner, "EulaSection"))
		appliance_leave_out(r->appliance, "%.60s: the licence agreement; read it in the descriptor", name);
	if (xml_child(owner, "StartupSection"))
		appliance_leave_out(r->appliance, "%.60s: the start order; set ha.priority instead", name);
}

/* An element Info only describes its section. */
static void unused_cb(void *reader, const char *path)
{
	const struct reader *r = reader;

	if (!package_has_suffix(path, "/Info"))
		appliance_note_unused(r->appliance, r->machine ? r->machine->name : "descriptor", path);
}

static int read_system(struct reader *r, const xmlNode *system)
{
	const xmlNode *hardware = xml_child(system, "VirtualHardwareSection");
	const char *title = xml_text(xml_child(system, "Name"));
	struct appliance *a = r->appliance;
	int rc;

	if (a->n_machines == MACHINES_MAX)
		return err_set(r->e, PROTO_E_INVALID, "the descriptor has more than %d VMs", MACHINES_MAX);
	r->machine = &a->machines[a->n_machines++];
	r->machine->vcpus = 1;
	r->system = system;
	r->vbox = xml_child(xml_child(system, "Machine"), "Hardware");
	r->vbox_adapter = xml_child(xml_child(r->vbox, "Network"), "Adapter");
	machine_set_name(r->machine, title[0] ? title : xml_attribute(system, "id"));
	read_platform(r, hardware);
	read_identity(r, hardware);
	machine_set_notes(a, r->machine, xml_text(xml_child(xml_child(system, "AnnotationSection"), "Annotation")));
	rc = collect_items(r, hardware);
	sort_disks(r);
	for (size_t i = 0; rc >= 0 && i < r->n_items; i++)
		if ((rc = add_item(r, &r->items[i])) > 0)
			leave_out(r, &r->items[i]);
	leave_out_sections(r, system, r->machine->name);
	if (rc < 0)
		return rc;
	read_boot_order(r);
	xml_list_unread(system, unused_cb, r);
	return machine_check(a, r->machine, r->e);
}

/* libxml2 limits the depth to 256. */
static int read_systems(struct reader *r, const xmlNode *owner)
{
	int rc = 0;

	for (const xmlNode *node = xml_child(owner, NULL); rc == 0 && node; node = xml_next(node, NULL)) {
		if (xml_is(node, "VirtualSystem")) {
			rc = read_system(r, node);
		} else if (xml_is(node, "VirtualSystemCollection")) {
			leave_out_sections(r, node, xml_attribute(node, "id"));
			rc = read_systems(r, node);
		}
	}
	return rc;
}

/* OVF 0.9 has <Section xsi:type="ovf:DiskSection_Type"> for <DiskSection>, and likewise Content. */
static void modernize(xmlNode *node)
{
	const char *type = xml_attribute(node, "type"), *start = strchr(type, ':') ? strchr(type, ':') + 1 : type;
	char name[64];

	(void)snprintf(name, sizeof name, "%.*s", (int)strcspn(start, "_"), start);
	if (name[0] && (xml_is(node, "Section") || xml_is(node, "Content")))
		xmlNodeSetName(node, BAD_CAST name);
	if (xml_is(node, "InstanceId"))
		xmlNodeSetName(node, BAD_CAST "InstanceID");
	for (xmlNode *child = xmlFirstElementChild(node); child; child = xmlNextElementSibling(child))
		modernize(child);
}

int ovf_parse(const struct buf *text, const char *configuration, struct appliance *ret, struct err *e)
{
	struct reader r = {.appliance = ret, .e = e};
	xmlDoc *doc = NULL;
	int rc = xml_parse(text, &doc, e);

	if (rc < 0)
		return rc;
	modernize(xmlDocGetRootElement(doc));
	r.envelope = xmlDocGetRootElement(doc);
	rc = choose_configuration(&r, configuration);
	if (rc == 0 && xml_is(r.envelope, "Envelope"))
		rc = read_systems(&r, r.envelope);
	if (rc == 0 && ret->n_machines == 0)
		rc = err_set(e, PROTO_E_INVALID, "not an OVF descriptor: it has no VirtualSystem");
	r.machine = NULL;
	xml_list_unread(r.envelope, unused_cb, &r);
	xmlFreeDoc(doc);
	return rc;
}

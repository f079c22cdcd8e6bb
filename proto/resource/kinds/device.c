/* SPDX-License-Identifier: Apache-2.0
 * The fields of a passthrough device. */
#include "proto/resource/kinds/device.h"
#include "proto/resource/table.h"

#include <fnmatch.h>
#include <string.h>

const struct device_node *device_spec_on(const struct device_spec *spec, const char *node)
{
	for (size_t i = 0; i < spec->n_nodes; i++)
		if (strcmp(spec->nodes[i].node, node) == 0)
			return &spec->nodes[i];
	return NULL;
}

/* An x in @pattern is a hexadecimal digit in lower case, as sysfs prints it. */
static bool matches(const char *text, const char *pattern)
{
	if (strlen(text) != strlen(pattern))
		return false;
	for (; *pattern; text++, pattern++)
		if (*pattern == 'x' ? !strchr("0123456789abcdef", *text) : *text != *pattern)
			return false;
	return true;
}

static const char *check_usb(const struct device_node *n)
{
	if (n->address[0])
		return "a USB device has no address; use serial or port";
	if (n->port[0] && (!strchr(n->port, '-') || n->port[strspn(n->port, "0123456789-.")]))
		return "port must look like 1-2 or 1-2.4";
	return NULL;
}

static const char *check_pci(const struct device_node *n)
{
	if (n->serial[0] || n->port[0])
		return "a PCI device has no serial or port; use address";
	return matches(n->address, "xxxx:xx:xx.x") ? NULL : "address must look like 0000:03:00.0";
}

/* Not the host's consoles and terminals. */
static const char *check_serial(const struct device_node *n)
{
	if (n->id[0] || n->serial[0] || n->port[0] || n->address[0])
		return "a serial port has only a path";
	if (fnmatch("/dev/tty[[:upper:]]*", n->path, FNM_PATHNAME) != 0 &&
	    fnmatch("/dev/serial/by-*/*", n->path, FNM_PATHNAME | FNM_PERIOD) != 0)
		return "path must look like /dev/ttyS0 or /dev/serial/by-id/NAME";
	return NULL;
}

static const char *check_node(const char *type, const struct device_node *n)
{
	if (strcmp(type, "serial") == 0)
		return check_serial(n);
	if (n->path[0])
		return "only a serial port has a path";
	if (strcmp(n->id, DEVICE_ID_ANY) == 0 && strcmp(type, "usb") == 0)
		return n->port[0] ? check_usb(n) : "id: any requires a port";
	if (!matches(n->id, "xxxx:xxxx"))
		return "id must be the vendor and product in lower case, such as 046d:c52b";
	return strcmp(type, "usb") == 0 ? check_usb(n) : check_pci(n);
}

static int check(const void *spec, const struct msgpack_object *root, struct mistake *m)
{
	const struct device_spec *d = spec;

	if (strcmp(d->type, "serial") == 0 && d->n_nodes == 0)
		return mistake_in(m, root, "nodes", "a serial port needs a path on at least one node");
	if (strcmp(d->type, "pci") != 0 && d->auto_failover)
		return mistake_set(m, unpack_key(root, "auto-failover"),
				   "auto-failover applies only to PCI devices; others never prevent a failover");
	for (const struct device_node *n = d->nodes; n < d->nodes + d->n_nodes; n++) {
		const char *wrong = check_node(d->type, n);

		if (device_spec_on(d, n->node) != n)
			wrong = "listed twice";
		if (wrong)
			return mistake_set(m, unpack_key(root, "nodes"), "node %s: %s (kedge node devices %s)", n->node,
					   wrong, n->node);
	}
	return 0;
}

#define S struct device_node
static const struct field node_fields[] = {
	{"node", "node name", NAME(node), .required = true, .refers_to = "node", .example = "n1"},
	{"id", "vendor and product ID in hexadecimal; any selects whatever is at a USB port", TEXT(id),
	 .required = true, .instead = "path", .example = "0529:0001"},
	{"serial", "USB: the serial number, to distinguish devices with the same id", TEXT(serial),
	 .example = "A50285BI"},
	{"port", "USB: the port that the device is plugged into, for the same purpose", TEXT(port), .example = "1-2.4"},
	{"address", "PCI: the address; required", TEXT(address), .example = "0000:03:00.0"},
	{"path", "serial: the port, instead of id", TEXT(path), .example = "/dev/ttyS0"},
};
static const struct kind node_kind = {"node", "a node", "the hardware on one node", FIELDS(node_fields)};
#undef S

#define S struct device_spec
static const struct field fields[] = {
	{"kind", "device", .type = FIELD_KIND, .required = true},
	{"name", "unique among the devices of the cluster", NAME(name), .required = true, .counts = COUNTS_NEVER,
	 .example = "dongle"},
	{"type", "the bus", ENUM(type, "usb", "pci", "serial"), .required = true, .in_specs = true, .is_column = true,
	 .counts = COUNTS_NEVER, .example = "usb"},
	{"nodes", "the hardware on each node that has it", LIST(nodes, node_kind), .in_specs = true, .by_key = true,
	 .example = "{n1: {id: '0529:0001'}}"},
	{"auto-failover",
	 "PCI: let the VM fail over automatically, although the device keeps working while its guest is frozen",
	 BOOL(auto_failover), .shows_default = true, .preset = "false", .in_specs = true},
	{"description", "free-form text, visible to viewers", TEXT(description), .in_specs = true, .is_column = true,
	 .example = "licence key of the till software"},
	{"notes", "free-form text of several lines, visible to viewers", LINES(notes), .in_specs = true,
	 .level = FEATURE_SITE_ROUTINE, .example = "The vendor replaces it within a day."},
	{"labels", "for filtering lists: kedge device ls --label shop=12", MAP(labels), .in_specs = true,
	 .example = "{shop: 12}"},
};
const struct kind device_kind = {"device", "a device", "USB, PCI or serial hardware of the nodes that one VM can use",
				 FIELDS(fields), .check = check};

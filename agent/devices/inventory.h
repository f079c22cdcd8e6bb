/* SPDX-License-Identifier: Apache-2.0
 * The USB and PCI hardware of this machine, as sysfs lists it. */
#ifndef KEDGE_DEVICES_INVENTORY_H
#define KEDGE_DEVICES_INVENTORY_H

#include "hypervisor/hypervisor.h"
#include "proto/resource/resource.h"

#define INVENTORY_MAX 1024

/* All strings are printable ASCII. */
struct hardware {
	bool is_pci;
	char id[DEVICE_ID_BYTES];
	char location[DEVICE_LOCATION_BYTES]; /* the USB port or the PCI address */
	char serial[DEVICE_SERIAL_BYTES];
	char description[DEVICE_SERIAL_BYTES];
	char driver[32], group[12]; /* PCI: the host's driver and the IOMMU group, or "" */
	uint32_t bus, number;       /* USB */
};

struct inventory {
	size_t n;
	struct hardware *v; /* USB before PCI, each by location; free() it */
};

/* [worker] Without hubs and bridges. Blocks while the kernel resets a USB device. */
void inventory_scan(struct inventory *ret);

/* [any] The hardware that @entry selects, if a guest can use it. Otherwise NULL, and @ret_problem says why. */
const struct hardware *inventory_find(const struct inventory *all, bool is_pci, const struct device_node *entry,
				      char ret_problem[REASON_BYTES_MAX]);

/* [any] Set the members of @ret that locate @h. */
void inventory_locate(const struct hardware *h, struct hypervisor_hostdev *ret);

/* [any] The same for the serial port @path. False: @ret_problem says why it is unusable. */
bool inventory_locate_serial(const char *path, struct hypervisor_hostdev *ret, char ret_problem[REASON_BYTES_MAX]);

#endif

/* SPDX-License-Identifier: Apache-2.0
 * The host's USB and PCI devices in a domain. */
#ifndef KEDGE_HYPERVISOR_PASSTHROUGH_H
#define KEDGE_HYPERVISOR_PASSTHROUGH_H

#include "hypervisor/hypervisor.h"
#include "hypervisor/xml.h"

struct account;

/* [any] */
bool passthrough_has_usb(const struct hypervisor_hostdevs *hostdevs);

/* [any] Add the device @i to the element @devices. */
xmlNodePtr passthrough_add(xmlNodePtr devices, const struct hypervisor_hostdevs *hostdevs, size_t i);

/* [worker] Let QEMU open all of them. False: @ev says why not. */
bool passthrough_prepare(struct hypervisor *h, const struct hypervisor_hostdevs *hostdevs,
			 const struct account *account, struct hypervisor_event *ev);

/* After the console, which is the first port. */
void passthrough_add_serial_ports(xmlNodePtr devices, const struct hypervisor_hostdevs *hostdevs, size_t console_port);
/* The ISA port that is left for the console if the serial devices come first. */
size_t passthrough_port_after(const struct hypervisor_hostdevs *hostdevs);

#endif

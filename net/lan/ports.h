/* SPDX-License-Identifier: Apache-2.0
 * The Ethernet ports that carry the node's address. Everything is [worker]: the kernel blocks while a driver resets. */
#ifndef KEDGE_LAN_PORTS_H
#define KEDGE_LAN_PORTS_H

#include "base/base.h"

#define LAN_PORTS_MAX       8
#define LAN_PORT_NAME_BYTES 16

struct ethernet_port {
	char name[LAN_PORT_NAME_BYTES];
	int index;
	bool is_up;              /* by its administrator */
	uint32_t carrier_losses; /* as the kernel has counted them */
	uint32_t mbit;           /* negotiated; 0: unknown */
};

struct lan_ports {
	size_t n;
	struct ethernet_port v[LAN_PORTS_MAX];
};

/* The ports below the interface with the address in @listen, through bridges, bonds and VLANs. There are none below the
 * loopback interface, a tunnel or Wi-Fi. */
void lan_ports_find(const char *listen, struct lan_ports *ret);

/* Take @port down and up, and restore the addresses, routes and static neighbours that it and its VLANs lose by that.
 * -EOPNOTSUPP: it has a route that could not be restored, and was left alone. */
[[nodiscard]] int lan_port_reset(const struct ethernet_port *port, struct err *e);

#endif

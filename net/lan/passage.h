/* SPDX-License-Identifier: Apache-2.0
 * Does this machine's firewall let guests through? Docker's and ufw do not: they drop what is forwarded, and where the
 * module br_netfilter is loaded that is also what goes from port to port of a bridge. No rules are read: a packet is
 * sent as a guest would, and waited for. [worker] */
#ifndef KEDGE_LAN_PASSAGE_H
#define KEDGE_LAN_PASSAGE_H

#include "net/lan/lan.h"

/* Two names that are free for devices. */
struct passage {
	char devices[2][IFNAMSIZ];
	const _Atomic bool *cancel; /* optional; once it is true, a probe returns true at once */
};

/* A value that changes with the firewall, and when @bridge is replaced. 0: it cannot be known. */
uint64_t passage_version(const char *bridge);

/* From one port of the bridge to another. False: it is dropped. True also where nobody can tell. */
bool passage_through(const struct passage *p, const char *bridge, uint32_t vlan);

/* From the cluster's own network behind @bridge, as the free address @from, to whatever is behind @card. */
bool passage_out(const struct passage *p, const char *bridge, const char *from, const char *card);

/* From that network to DNS and DHCP at its @gateway. Returns a UDP port at which there is no response, or 0. */
uint16_t passage_blocked_port(const struct passage *p, const char *bridge, const char *from, uint32_t gateway,
			      bool has_dhcp);

#endif

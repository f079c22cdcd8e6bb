/* SPDX-License-Identifier: Apache-2.0
 * What a node concludes about its own ports, as functions without a clock or a socket. Everything is [any]. */
#ifndef KEDGE_OUTAGES_WATCH_H
#define KEDGE_OUTAGES_WATCH_H

#include "net/lan/ports.h"

/* Zero at first. */
struct port_history {
	struct lan_ports first;           /* since kedged has started */
	struct lan_ports before, settled; /* the last two with a lease, which were a lease or more apart */
	struct lan_ports last;
	bool had_lease;
};

void port_history_add(struct port_history *h, const struct lan_ports *sample, bool has_lease);
/* By how much the count of @port has grown since @then. */
uint32_t port_losses_since(const struct lan_ports *then, const struct ethernet_port *port);
/* The losses that belong to the present outage, in words; "": there are none. */
void port_history_describe(const struct port_history *h, char ret[REASON_BYTES_MAX]);

struct solitude_facts {
	bool has_members, has_peer, has_lease, has_running_guest;
};

/* Zero at first. */
struct solitude {
	usec_t since; /* 0: the node is not alone */
	bool was_reset;
};

/* True once in each period alone, when that has lasted for @after and no guest runs. Never if @after is 0. */
bool solitude_calls_for_reset(struct solitude *s, const struct solitude_facts *facts, usec_t after, usec_t now);

#endif

/* SPDX-License-Identifier: Apache-2.0
 * A network that the cluster makes, on this node: a bridge for its guests here, a tunnel to the other nodes, and a
 * gateway with DHCP, names and NAT, the same on every node, so that nothing of it ever moves. [worker] */
#ifndef KEDGE_LAN_MANAGED_H
#define KEDGE_LAN_MANAGED_H

#include "net/lan/lan.h"

struct managed;

/* What it is made of. */
struct managed_plan {
	const struct lan_network *network;
	const char *run;       /* a folder for files */
	const char *listen;    /* "HOST:PORT" of this node */
	size_t node;           /* its number */
	const char **others;   /* the other nodes' addresses, NULL behind the last */
	const size_t *numbers; /* of these nodes */
	const struct lan_given *given;
	size_t n_given;
};

/* Make it as @plan says; what is right already stays. @m: what this returned before, or NULL. NULL: @e says why not. */
struct managed *managed_keep(struct managed *m, const struct managed_plan *plan, struct err *e);
uint32_t managed_number(const struct managed *m);
/* Whether the last managed_keep() undid a change from outside. */
bool managed_was_restored(const struct managed *m);

/* True: its dnsmasq keeps exiting, and @ret says why and what to do. */
bool managed_server_fails(const struct managed *m, char ret[REASON_BYTES_MAX]);

/* The UDP port that the network uses on the wire. */
uint16_t managed_port(const struct lan_network *network, const char *listen);
/* Delete the tunnels that occupy a UDP port which @networks do not assign to them. */
void managed_release_ports(const struct lan_network *networks, size_t n, const char *listen);

/* Take it away, with its devices where @forever. Returns NULL. */
struct managed *managed_free(struct managed *m, bool forever);

#endif

/* SPDX-License-Identifier: Apache-2.0
 * The node's main routing table. Each call that reads or changes it blocks for a moment. [worker] */
#ifndef KEDGE_LAN_ROUTES_H
#define KEDGE_LAN_ROUTES_H

#include "net/lan/prefix.h"

#include <net/if.h>

/* It has no padding. */
struct route {
	struct lan_prefix to, via, source; /* the last two have no bits if the route has none */
	bool is_connected;                 /* it belongs to an address of the interface */
	bool is_detour;                    /* through a router VM on this node: see detours.c */
	uint32_t index;                    /* of the interface; 0: it has several */
	uint32_t metric;
};

struct routes {
	struct route *v; /* free() it */
	size_t n;
	bool is_complete;
};

/* The unicast routes, in the kernel's order. */
struct routes routes_read(void);
/* The route that the kernel would choose for @address without detours and the interface @but, or NULL. */
const struct route *routes_find(const struct routes *all, const struct lan_prefix *address, uint32_t but);

/* Whether a route of any table, or one of its paths, leads through @address at @interface ("": at any). */
bool routes_have_gateway(const char *interface, const char *address);

/* Whether the node's own device @own may get a host route to a guest's @address. It may not if the node reaches that
 * address in another network. */
bool routes_admit_guest(const char *own, const char *address);

/* 0 or a negative errno. */
int routes_set_detour(const struct route *detour, bool is_wanted);
/* Whether a detour leads through @address. */
bool routes_have_detour(const char *address);
/* Remove the detours through @address on the device @own. */
void routes_drop_detours(const char *own, const char *address);

/* An IPv4 subnet that the node reaches without Kedge's devices. */
struct host_subnet {
	struct lan_prefix subnet;
	char interface[IFNAMSIZ];
	bool is_connected;
	bool is_internal; /* on a bridge that has only containers and VMs, such as docker0 */
};

/* Append a struct host_subnet for each, the connected ones first. Default routes are left out. */
bool routes_list_subnets(const char *listen, struct buf *ret);

#endif

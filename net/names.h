/* SPDX-License-Identifier: Apache-2.0
 * Addresses of the form NAME:PORT, which only a witness may have (M12). */
#ifndef KEDGE_NET_NAMES_H
#define KEDGE_NET_NAMES_H

#include "net/net.h"

#define NET_NAME_IPS_MAX 4

struct net_ips {
	char v[NET_NAME_IPS_MAX][ADDRESS_BYTES_MAX]; /* IP:PORT */
	size_t n;
};

/* How a link was dialled. */
struct net_route {
	char address[ADDRESS_BYTES_MAX]; /* as given to net_peer_add() or net_peer_hint() */
	char ip[ADDRESS_BYTES_MAX];      /* IP:PORT */
};

/* [any] Is @address a DNS name and a port, and shorter than ADDRESS_BYTES_MAX? */
bool net_address_is_name(const char *address);

/* [worker] The IP addresses of a name that a socket bound to the IP:PORT @from can reach. -EHOSTUNREACH: none. */
[[nodiscard]] int net_resolve(const char *address, const char *from, struct net_ips *ret, struct err *e);

/* [loop] NULL: there is no link to @node, or the peer has dialled it. */
const struct net_route *net_peer_route(const struct net *net, node_id_t node);

/* For peer.c. All zeroes is a valid start. */
struct net_name {
	char address[ADDRESS_BYTES_MAX];
	struct net_ips ips; /* of the last lookup that succeeded */
	size_t next;
	struct net_lookup *lookup; /* that is running */
	usec_t began;              /* the last lookup */
	char problem[64];
};

/* [loop] The next IP:PORT to try for @address. -EAGAIN: ask again in a moment. -EHOSTUNREACH: see @name->problem. */
[[nodiscard]] int net_name_next(struct net_name *name, const char *address, const char *from, const char **ret);

/* [loop] Does not wait for a lookup. */
void net_name_clear(struct net_name *name);

#endif

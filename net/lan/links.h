/* SPDX-License-Identifier: Apache-2.0
 * Network devices, addresses, routes and neighbours of the kernel, by rtnetlink. Each call blocks for a moment and may
 * be used by any thread. */
#ifndef KEDGE_LAN_LINKS_H
#define KEDGE_LAN_LINKS_H

#include "base/base.h"

#include <net/if.h>

/* [any] A macvlan or macvtap (@type) in bridge mode on the card @parent. It is down. @mac "": the kernel chooses.
 * @alias is for people, as `ip link` shows it. */
[[nodiscard]] int links_add(const char *name, const char *type, const char *parent, const char *mac, const char *alias,
			    struct err *e);

/* [any] Remove the device; one that is not there is no error. */
int links_remove(const char *name, struct err *e);

/* [any] Set or clear flags: IFF_UP, IFF_NOARP, IFF_ALLMULTI. */
[[nodiscard]] int links_set(const char *name, unsigned on, unsigned off, struct err *e);

/* [any] Is it a bridge ("bridge"), a VLAN ("vlan") and so on? "" for a card of hardware, or none of that name. */
void links_type(const char *name, char ret[16]);

/* [any] The flags of the device; false: there is none. */
bool links_flags(const char *name, unsigned *ret);
/* [any] Its hardware address; "": there is none. */
void links_address(const char *name, char ret[18]);
/* [any] As much of its alias as fits; "": it has none. */
void links_alias(const char *name, char *ret, size_t size);
/* [any] Was it made by Kedge? */
bool links_is_ours(const char *name);
/* [any] The bridge, or the like, that it is a port of; false: of none. */
bool links_master(const char *name, char ret[IFNAMSIZ]);
/* [any] The card that a macvtap or a VLAN is on; false: it is on none. */
bool links_parent(const char *name, char ret[IFNAMSIZ]);
/* [any] The device of the VLAN @id on the card @parent, which is made where it is not there: as "eno2.20". It is up. */
[[nodiscard]] int links_vlan(const char *parent, uint32_t id, char ret[IFNAMSIZ], struct err *e);

/* [any] The most bytes that a frame of the device carries; 0: there is none. */
unsigned links_mtu(const char *name);
/* [any] Make it so many. */
void links_set_mtu(const char *name, unsigned mtu);
/* [any] A bridge with the address @mac, up. An existing one keeps its MTU. */
[[nodiscard]] int links_bridge(const char *name, const char *mac, unsigned mtu, const char *alias, struct err *e);
/* [any] Give the device @address, "10.9.0.1/24", too. Harmless when it has it. */
[[nodiscard]] int links_give(const char *name, const char *address, struct err *e);

/* [any] A device of WireGuard, up. -EOPNOTSUPP: the kernel has none. */
[[nodiscard]] int links_wireguard(const char *name, struct err *e);

/* A tunnel of frames between machines. */
struct links_tunnel {
	uint32_t id;
	uint16_t port;       /* UDP */
	const char *local;   /* this machine's address */
	const char *bridge;  /* that it is a port of */
	const char **others; /* addresses, NULL behind the last */
	unsigned mtu;
};
/* [any] Make it anew, up. */
[[nodiscard]] int links_tunnel(const char *name, const struct links_tunnel *t, struct err *e);

/* [any] @address (IPv4 or IPv6) is reached over the device @name, at @mac. Replaces what was known of it. If
 * routes_admit_guest() denies the route, only sockets that are bound to the device reach it. */
[[nodiscard]] int links_reach(const char *name, const char *address, const char *mac, struct err *e);
/* [any] The route of links_reach() goes, with its detours; one that is not there is no error. */
void links_leave(const char *name, const char *address);

/* [any] Does a route of this machine lead over the router @address? */
bool links_is_gateway(const char *address);

/* [any] The device has the address too, for itself alone: no network is behind it. Harmless when it has it. */
int links_own(const char *name, const char *address, struct err *e);

/* [any] And it has it no longer. */
void links_disown(const char *name, const char *address);

/* [any] Write a setting of a device: @family "ipv4" or "ipv6". */
[[nodiscard]] int links_setting(const char *name, const char *family, const char *setting, const char *value,
				struct err *e);

#endif

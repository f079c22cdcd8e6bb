/* SPDX-License-Identifier: Apache-2.0
 * The IP addresses that belong to a VM or a node, and that other guests therefore must not use. */
#ifndef KEDGE_LAN_ASSIGNED_H
#define KEDGE_LAN_ASSIGNED_H

#include "net/lan/policy.h"
#include "net/lan/prefix.h"

#include <net/if.h>

struct card;
struct lan;

#define LAN_ALIASES_MAX 8

/* A NIC with an address or a grant. It has no padding. */
struct lan_given {
	char vm[NAME_BYTES_MAX];
	char network[NAME_BYTES_MAX];
	char mac[18];
	char address[LAN_ADDRESS_BYTES_MAX];                  /* "": it has only a grant */
	char aliases[LAN_ALIASES_MAX][NAME_BYTES_MAX];        /* further DNS names; the unused ones are empty */
	char extra[LAN_EXTRA_MAX][LAN_ADDRESS_BYTES_MAX + 4]; /* addresses and subnets; likewise */
	bool forwards, has_trunk;
};

/* [any] Whether @other keeps @nic, which is in the same segment, from using @address. */
bool lan_given_reserves(const struct lan_given *other, const struct lan_given *nic, const char *address);
/* [any] Whether @address is among the extra addresses of @nic, or in one of its extra subnets. */
bool lan_given_has_extra(const struct lan_given *nic, const char *address);
/* [any] Whether nodes may use @nic as their gateway @address. */
bool lan_given_may_route(const struct lan_given *nic, const char *address);

/* A broadcast domain as one node sees it. Networks in the same segment share their addresses. */
struct lan_segment {
	char interface[IFNAMSIZ]; /* "": unknown, so it may be any */
	uint32_t vlan;
};

/* [any] */
struct lan_segment lan_segment_of(const char *interface, uint32_t vlan);
bool lan_segment_is_same(const struct lan_segment *a, const struct lan_segment *b);

/* [loop] No guest gets what this node sends to @address, whatever the guest says: it is member @i's. */
void lan_protect(struct lan *lan, size_t i, const char *address);
/* [loop] The addresses that VMs were given. */
void lan_set_given(struct lan *lan, const struct lan_given *given, size_t n);

/* [lan thread] Whether the node must not route @address to the NIC @card, although its guest uses that address. */
bool lan_is_protected(struct lan *lan, const struct card *card, const char *address);
/* [lan thread] False: the NIC @card has neither an address nor a grant. */
bool lan_find_given(struct lan *lan, const struct card *card, struct lan_given *ret);
/* [lan thread] Find out which interface each network has now. */
void lan_keep_segments(struct lan *lan);
/* [lan thread] Keep the guest behind @card from using the addresses of other VMs in its segment. */
void lan_keep_given(struct lan *lan, struct card *card);

#endif

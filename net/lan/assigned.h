/* SPDX-License-Identifier: Apache-2.0
 * The IP addresses that belong to a VM or a node, and that other guests therefore must not use. */
#ifndef KEDGE_LAN_ASSIGNED_H
#define KEDGE_LAN_ASSIGNED_H

#include "net/lan/policy.h"

struct card;
struct lan;

#define LAN_ALIASES_MAX 8

/* An address that a VM was given: no other guest can speak as it. */
struct lan_given {
	char vm[NAME_BYTES_MAX];
	char network[NAME_BYTES_MAX];
	char mac[18];
	char address[LAN_ADDRESS_BYTES_MAX];
	char aliases[LAN_ALIASES_MAX][NAME_BYTES_MAX]; /* further DNS names; the unused ones are empty */
};

/* [loop] No guest gets what this node sends to @address, whatever the guest says: it is member @i's. */
void lan_protect(struct lan *lan, size_t i, const char *address);
/* [loop] The addresses that VMs were given. */
void lan_set_given(struct lan *lan, const struct lan_given *given, size_t n);

/* [lan thread] Whether the node must not route @address to the NIC @card, although its guest uses that address. */
bool lan_is_protected(struct lan *lan, const struct card *card, const char *address);
/* [lan thread] Keep the guest behind @card from using the addresses of other VMs. */
void lan_keep_given(struct lan *lan, struct card *card);

#endif

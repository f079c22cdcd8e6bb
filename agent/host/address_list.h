/* SPDX-License-Identifier: Apache-2.0
 * The IP addresses of a guest's NICs, merged into the list that the cluster records. Pure; [any]. */
#ifndef KEDGE_HOST_ADDRESS_LIST_H
#define KEDGE_HOST_ADDRESS_LIST_H

#include "net/lan/lan.h"

#define ADDRESSES_PER_FAMILY 4 /* that are recorded of one NIC */

/* Zero-initialize it; free() @v. */
struct address_list {
	struct listed_address {
		char text[LAN_ADDRESS_BYTES_MAX];
		uint32_t slots; /* a bit for each NIC that may have it; never 0 */
	} *v;                   /* in the order of their appearance */
	size_t n;
};

/* A NIC in @slots has @address. */
void address_list_add(struct address_list *l, const char *address, uint32_t slots);
/* No NIC in @slots has @address. NULL: they have none at all. */
void address_list_remove(struct address_list *l, const char *address, uint32_t slots);
/* As many as fit, separated by ", ": IPv4 before IPv6, and older ones first. */
void address_list_format(const struct address_list *l, char ret[REASON_BYTES_MAX]);
/* The same for the NIC with the bit @slot. */
void address_list_format_nic(const struct address_list *l, uint32_t slot, char ret[REASON_BYTES_MAX]);

#endif

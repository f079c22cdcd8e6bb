/* SPDX-License-Identifier: Apache-2.0
 * Lists the node's own network interfaces, without those that Kedge has created. */
#ifndef KEDGE_LAN_INTERFACES_H
#define KEDGE_LAN_INTERFACES_H

#include "base/base.h"

#define INTERFACE_TEXT_BYTES    64
#define INTERFACE_ADDRESSES_MAX 16

/* An empty string or 0: it has none. */
struct lan_interface {
	char name[INTERFACE_TEXT_BYTES], mac[INTERFACE_TEXT_BYTES];
	char type[INTERFACE_TEXT_BYTES];      /* as `ip link` names it, or "physical" */
	char member_of[INTERFACE_TEXT_BYTES]; /* a bond or a bridge */
	char parent[INTERFACE_TEXT_BYTES];    /* of a VLAN */
	uint32_t vlan, mtu;
	bool is_up, has_carrier;
	size_t n_addresses;
	char addresses[INTERFACE_ADDRESSES_MAX][INTERFACE_TEXT_BYTES]; /* global ones, with their prefix length */
};

/* [worker] Append a struct lan_interface for each. */
[[nodiscard]] int lan_list_interfaces(struct buf *ret, struct err *e);

#endif

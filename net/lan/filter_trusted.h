/* SPDX-License-Identifier: Apache-2.0
 * Keeps the guests of managed networks from what trusts a node by its address, which NAT would lend them. Everything is
 * [worker]. */
#ifndef KEDGE_LAN_FILTER_TRUSTED_H
#define KEDGE_LAN_FILTER_TRUSTED_H

#include "net/lan/policy.h"

#define TRUSTED_MARK(pass) (0x4b530000u | (pass)) /* of a packet with this enum lan_pass */
#define TRUSTED_ADMITTED   0x4b5300ffu            /* of one that may reach this node itself */

/* Recorded drops have these numbers. */
enum trusted_type : uint8_t {
	TRUSTED_HOST, /* all ports of a node */
	TRUSTED_API,  /* the TCP port of a member */
	TRUSTED_NFS,  /* this and the following: one port, by TCP and UDP */
	TRUSTED_KEYS,
	TRUSTED_AUDIT,
	TRUSTED_TYPES,
};

struct trusted_service {
	enum trusted_type type;
	uint16_t port;
	struct lan_ip ip; /* gateways route only IPv4, so an IPv6 address is ignored */
};

/* Replace the list. An empty one removes the filter. */
[[nodiscard]] int filter_trusted_set(const struct trusted_service *all, size_t n, struct err *e);
bool filter_trusted_exists(void);

/* Whether the kernel's filter drops the outbound @flow with @pass, and as what. */
bool filter_trusted_blocks(const struct lan_flow *flow, enum lan_pass pass, enum trusted_type *ret);
/* What the destination is, as in "an NFS server of the nodes". */
const char *filter_trusted_name(unsigned type);
/* Append the struct drop (net/lan/drops.h) of all guests to @ret. */
void filter_trusted_read_drops(struct buf *ret);

/* Give all that enters by the tap @device this @pass. The table goes with the device. */
[[nodiscard]] int filter_trusted_mark(const char *device, enum lan_pass pass, struct err *e);

#endif

/* SPDX-License-Identifier: Apache-2.0
 * The last packets that a NIC's nftables tables have dropped, with the reason. */
#ifndef KEDGE_LAN_DROPS_H
#define KEDGE_LAN_DROPS_H

#include "net/lan/ip.h"

#define DROPS_KEPT_SEC 3600

/* The kernel's sets outlive kedged, so these numbers are a format. */
enum drop_reason {
	DROP_DENIED_OUT = 1, /* by a rule */
	DROP_DENIED_IN,
	DROP_UNMATCHED_OUT, /* no rule allows it */
	DROP_UNMATCHED_IN,
	DROP_TAGGED_OUT, /* a priority tag hides the packet from the rules */
	DROP_TAGGED_IN,
	DROP_MAC,
	DROP_VLAN,
	DROP_ADDRESS, /* the sender is not the NIC's address */
	DROP_FOREIGN, /* the sender is another VM's address */
	DROP_BANDWIDTH,
	DROP_TRUSTED, /* the destination trusts the node's address; the rule is an enum trusted_type */
	DROP_REASONS,
};

/* What a table records. */
enum drop_detail { DROPS_FRAMES = 1, DROPS_PACKETS = 2, DROPS_ARP = 4 };

/* [any] Append the sets and chains that drops_add_verdict() needs to a table's body. */
void drops_add_recorder(struct buf *text, unsigned details);
/* [any] End the current rule by recording and dropping. @rule: the index for DROP_DENIED_*. */
void drops_add_verdict(struct buf *text, enum drop_reason reason, unsigned rule);

struct drop {
	enum drop_reason reason;
	unsigned rule;
	enum drop_detail detail;
	uint32_t age_sec;
	char from[LAN_ADDRESS_BYTES_MAX]; /* the MAC address for DROPS_FRAMES */
	char to[LAN_ADDRESS_BYTES_MAX];
	uint8_t protocol;
	uint16_t port; /* the destination of TCP or UDP */
};

/* [worker] Append the struct drop that @table has recorded to @ret. */
void drops_read(const char *family, const char *table, struct buf *ret);

#endif

/* SPDX-License-Identifier: Apache-2.0
 * Builds and parses the Ethernet frames of probes, in one form for IPv4 and IPv6. [any] */
#ifndef KEDGE_LAN_FRAME_H
#define KEDGE_LAN_FRAME_H

#include "net/lan/ip.h"

#include <net/ethernet.h>

#define FRAME_PAYLOAD_MAX 512
#define LAN_FRAME_BYTES   (FRAME_PAYLOAD_MAX + 128)

enum frame_kind {
	FRAME_SOLICIT,   /* an ARP request or a neighbour solicitation: @from requests the MAC address of @to */
	FRAME_ADVERTISE, /* the response: @from is at @sender */
	FRAME_ECHO,      /* a ping, whose ID is both ports */
	FRAME_ECHO_REPLY,
	FRAME_TCP,
	FRAME_UDP,
	FRAME_IP,          /* any other @protocol, with its header in @payload */
	FRAME_UNREACHABLE, /* only parsed: @from reports that a packet to @to, with these ports, was not delivered */
};

struct lan_frame {
	enum frame_kind kind;
	struct ether_addr sender, receiver;
	struct lan_ip from, to;
	uint8_t protocol; /* frame_build() needs it only for FRAME_IP */
	uint16_t from_port, to_port;
	uint8_t tcp_flags; /* TH_SYN and so on */
	uint32_t sequence;
	bool is_port_closed;    /* FRAME_UNREACHABLE: the host itself has responded */
	const uint8_t *payload; /* borrowed */
	size_t payload_bytes;
};

extern const struct ether_addr frame_broadcast;

/* Returns the length, with the Ethernet header. An IPv6 solicitation to frame_broadcast goes to its multicast group. */
size_t frame_build(const struct lan_frame *frame, uint8_t ret[LAN_FRAME_BYTES]);
/* False: it is truncated, tagged, a later fragment, or neither ARP nor IP. Checksums are not verified, since offloads
 * leave them incomplete. ret->payload points into @bytes. */
bool frame_parse(const uint8_t *bytes, size_t n, struct lan_frame *ret);

#endif

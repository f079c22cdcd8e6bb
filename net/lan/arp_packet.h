/* SPDX-License-Identifier: Apache-2.0
 * Builds ARP packets. [any] */
#ifndef KEDGE_LAN_ARP_PACKET_H
#define KEDGE_LAN_ARP_PACKET_H

#include <netinet/ether.h>
#include <netinet/in.h>
#include <string.h>

/* It is an announcement if @source and @target are equal. */
static inline struct ether_arp arp_request(const struct ether_addr *sender, in_addr_t source, in_addr_t target)
{
	struct ether_arp arp = {
		.ea_hdr = {htons(ARPHRD_ETHER), htons(ETH_P_IP), ETH_ALEN, sizeof source, htons(ARPOP_REQUEST)}};

	memcpy(arp.arp_sha, sender, ETH_ALEN);
	memcpy(arp.arp_spa, &source, sizeof source);
	memcpy(arp.arp_tpa, &target, sizeof target);
	return arp;
}

#endif

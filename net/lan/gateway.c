/* SPDX-License-Identifier: Apache-2.0
 * The gateway of a managed network has the same IP address on every node, but another MAC address. A guest that has
 * migrated would keep routing through its previous node, which may be about to power off. */
#include "net/lan/arp_packet.h"
#include "net/lan/inspect.h"
#include "net/lan/lan.h"

#include <arpa/inet.h>
#include <linux/if_packet.h>
#include <netinet/ether.h>
#include <netinet/if_ether.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

/* The bridge has two addresses, and the gateway's is the lower one. 0: it has none. */
static uint32_t gateway_of(const char *bridge)
{
	struct inspect_list list = inspect_list(bridge, INSPECT_ADDRESSES);
	uint32_t lowest = 0;

	for (size_t i = 0; i < list.n; i++) {
		struct in_addr address;

		list.v[i].address[strcspn(list.v[i].address, "/")] = '\0';
		if (inet_pton(AF_INET, list.v[i].address, &address) == 1 && (!lowest || ntohl(address.s_addr) < lowest))
			lowest = ntohl(address.s_addr);
	}
	free(list.v);
	return htonl(lowest);
}

static bool find_managed_bridge(const char *device, char ret[IFNAMSIZ])
{
	char expected[IFNAMSIZ];

	if (!if_indextoname(inspect_link(device).master, ret) || strlen(ret) < 3)
		return false;
	lan_bridge((uint32_t)strtoul(ret + 2, NULL, 10), expected);
	return strcmp(ret, expected) == 0;
}

void lan_announce_gateway(const char *device)
{
	struct sockaddr_ll to = {.sll_family = AF_PACKET, .sll_ifindex = (int)if_nametoindex(device)};
	struct {
		struct ether_header header;
		struct ether_arp arp;
	} frame = {.header.ether_type = htons(ETHERTYPE_ARP)};
	char bridge[IFNAMSIZ];
	struct inspect_link link;
	struct ether_addr mac;
	uint32_t gateway;
	int fd;

	if (!to.sll_ifindex || !find_managed_bridge(device, bridge))
		return;
	link = inspect_link(bridge);
	gateway = gateway_of(bridge);
	if (!gateway || !ether_aton_r(link.mac, &mac))
		return;
	memset(frame.header.ether_dhost, 0xff, ETH_ALEN);
	memcpy(frame.header.ether_shost, &mac, ETH_ALEN);
	frame.arp = arp_request(&mac, gateway, gateway);
	fd = socket(AF_PACKET, SOCK_RAW | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (fd < 0)
		return;
	(void)sendto(fd, &frame, sizeof frame, 0, (struct sockaddr *)&to, sizeof to);
	(void)close(fd);
}

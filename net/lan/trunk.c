/* SPDX-License-Identifier: Apache-2.0
 * Announces a trunk. QEMU announces a guest only without a tag, and a switch learns each VLAN separately. */
#include "net/lan/bridge.h"
#include "net/lan/lan.h"
#include "net/lan/links.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/ether.h>
#include <netpacket/packet.h>
#include <string.h>
#include <unistd.h>

/* The same RARP request as QEMU's. */
static void announce_on(int fd, unsigned port, const struct ether_addr *mac, const struct lan_options *options)
{
	struct sockaddr_ll to = {.sll_family = AF_PACKET, .sll_ifindex = (int)port};
	struct {
		struct ether_header header;
		uint16_t vlan, type;
		struct ether_arp arp;
	} frame = {.header.ether_type = htons(ETHERTYPE_VLAN),
		   .type = htons(ETHERTYPE_REVARP),
		   .arp.ea_hdr = {htons(ARPHRD_ETHER), htons(ETHERTYPE_IP), ETH_ALEN, 4, htons(ARPOP_RREQUEST)}};

	memset(frame.header.ether_dhost, 0xff, ETH_ALEN);
	memcpy(frame.header.ether_shost, mac, ETH_ALEN);
	memcpy(frame.arp.arp_sha, mac, ETH_ALEN);
	memcpy(frame.arp.arp_tha, mac, ETH_ALEN);
	for (size_t i = 0; i < options->n_trunk; i++)
		for (uint16_t id = options->trunk[i][0]; id <= options->trunk[i][1]; id++) {
			frame.vlan = htons(id);
			(void)sendto(fd, &frame, sizeof frame, 0, (struct sockaddr *)&to, sizeof to);
		}
}

/* On the uplinks, because the bridge itself need not be in these VLANs. */
static void announce(const char *bridge, const struct ether_addr *mac, const struct lan_options *options)
{
	int fd = socket(AF_PACKET, SOCK_RAW | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	struct if_nameindex *all = if_nameindex();

	for (const struct if_nameindex *link = all; link && link->if_index; link++) {
		char master[IFNAMSIZ], type[16] = "";

		if (!links_master(link->if_name, master) || strcmp(master, bridge) != 0)
			continue;
		links_type(link->if_name, type);
		if (strcmp(type, "tun") != 0)
			announce_on(fd, link->if_index, mac, options);
	}
	if (all)
		if_freenameindex(all);
	if (fd >= 0)
		(void)close(fd);
}

int lan_trunk_announce(const char *device, const char *mac, const struct lan_options *options, struct err *e)
{
	char bridge[IFNAMSIZ], port[IFNAMSIZ];
	struct ether_addr address;

	if (options->is_unplugged || (options->n_trunk == 0 && !options->allows_any_mac))
		return 0;
	if (!links_master(device, bridge))
		return err_set(e, -ENODEV, "trunk and any-mac require a bridge; give the network one on this node");
	if (ether_aton_r(mac, &address))
		announce(bridge, &address, options);
	for (size_t i = 0; i < 2u * options->n_trunk && bridge_filters(bridge); i++) {
		uint32_t vlan = options->trunk[i / 2][i % 2];

		if (bridge_carries(bridge, vlan, port) == BRIDGE_LACKS)
			return err_set(e, -ENODEV,
				       "no port of bridge '%s' is in VLAN %u: bridge vlan add dev %s vid %u", bridge,
				       vlan, port, vlan);
	}
	return 0;
}

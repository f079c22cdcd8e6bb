/* SPDX-License-Identifier: Apache-2.0
 * The nftables tables of the node's own devices: its macvlans, and the tunnels and gateways of managed networks. */
#include "net/lan/filter_host.h"

#include "net/lan/calls.h"
#include "net/lan/tables.h"
#include "net/lan/filter_trusted.h"

#include <string.h>

/* ---- the node's own device ---- */

int filter_node(const char *device, const char *macs, struct err *e)
{
	struct buf text = {0};

	buf_printf(&text,
		   "set guests {\ntype ether_addr\nelements = { %s }\n}\n"
		   "chain in {\ntype filter hook ingress device \"%s\" priority 0\npolicy accept\n"
		   "ether saddr != @guests drop\n}\n"
		   "chain out {\ntype filter hook egress device \"%s\" priority 0\npolicy accept\n"
		   "ether daddr != @guests drop\n}\n",
		   macs, device, device);
	return tables_set_buf("netdev", device, &text, e);
}

/* ---- networks of the cluster ---- */

/* Of guests' TCP between the nodes. With all that is put around it, it fits into the 1280 bytes that every path lets
 * through, as what the nodes themselves send: many a VPN loses more without a word. */
#define SEGMENT_BYTES 1070

static void add_addresses(struct buf *text, const char **nodes, bool is_v6)
{
	const char *separator = "";

	for (; *nodes; nodes++) {
		if ((strchr(*nodes, ':') != NULL) != is_v6)
			continue;
		buf_printf(text, "%s%s", separator, *nodes);
		separator = ", ";
	}
}

static bool has_version(const char **nodes, bool is_v6)
{
	for (; *nodes; nodes++)
		if ((strchr(*nodes, ':') != NULL) == is_v6)
			return true;
	return false;
}

int filter_tunnel(const char *tunnel, const char *gateway, bool has_dhcp, const char **nodes, uint16_t port,
		  struct err *e)
{
	struct buf text = {0};
	int rc;

	for (int out = 0; out < 2; out++) {
		buf_printf(&text, "chain %s {\ntype filter hook %s device \"%s\" priority 0\npolicy accept\n",
			   out ? "to" : "from", out ? "egress" : "ingress", tunnel);
		if (gateway)
			buf_printf(&text, "arp saddr ip %s drop\narp daddr ip %s drop\n", gateway, gateway);
		if (has_dhcp)
			buf_printf(&text, "udp dport { 67, 68 } drop\n");
		buf_printf(&text, "tcp flags syn tcp option maxseg size set %d\n}\n", SEGMENT_BYTES);
	}
	rc = tables_set_buf("netdev", tunnel, &text, e);
	if (rc < 0)
		return rc;
	buf_printf(&text, "chain from {\ntype filter hook prerouting priority -300\npolicy accept\n");
	for (int v6 = 0; v6 < 2; v6++) {
		if (!has_version(nodes, v6)) {
			buf_printf(&text, "meta nfproto ipv%d udp dport %u drop\n", v6 ? 6 : 4, port);
			continue;
		}
		buf_printf(&text, "udp dport %u %s saddr != { ", port, v6 ? "ip6" : "ip");
		add_addresses(&text, nodes, v6);
		buf_printf(&text, " } drop\n");
	}
	buf_printf(&text, "}\n");
	return tables_set_buf("inet", tunnel, &text, e);
}

void filter_tunnel_remove(const char *tunnel)
{
	tables_remove("netdev", tunnel);
	tables_remove("inet", tunnel);
}

/* With br_netfilter, NAT also sees the frames within a network without a gateway, which may have the same subnet. */
int filter_gateway(const char *bridge, const char *subnet, struct err *e)
{
	struct buf text = {0};
	int rc;

	buf_printf(&text,
		   "chain out {\ntype nat hook postrouting priority 100\npolicy accept\n"
		   "ip saddr %s ip daddr != %s oifname != \"kn*\" masquerade\n}\n",
		   subnet, subnet);
	buf_printf(&text,
		   "chain in {\ntype filter hook input priority 0\npolicy accept\n"
		   "ip daddr %s iifname != \"%s\" iifname != \"lo\" drop\niifname != \"%s\" accept\n"
		   "ct state { established, related } accept\nudp dport { 53, 67 } accept\ntcp dport 53 accept\n"
		   "ip protocol 1 accept\nmeta mark %#x accept\ndrop\n}\n",
		   subnet, bridge, bridge, TRUSTED_ADMITTED);
	buf_printf(&text,
		   "chain through {\ntype filter hook forward priority 0\npolicy accept\n"
		   "ct status dnat accept\niifname \"kp*\" accept\n" /* a VPN's own rules restrict its device */
		   "iifname \"%s\" oifname \"kn*\" oifname != \"%s\" drop\n"
		   "oifname != \"%s\" accept\niifname \"%s\" accept\n"
		   "ct state { established, related } accept\ndrop\n}\n",
		   bridge, bridge, bridge, bridge);
	rc = tables_set_buf("ip", bridge, &text, e);
	if (rc == 0)
		tables_remove("netdev", bridge);
	return rc;
}

/* Linux accepts packets for any of its addresses on any interface, even on one that has none. */
int filter_no_gateway(const char *bridge, struct err *e)
{
	struct buf text = {0};
	int rc;

	buf_printf(&text,
		   "chain in {\ntype filter hook ingress device \"%s\" priority 0\npolicy drop\n"
		   "ether type %#x accept\n}\n",
		   bridge, CALLS_ETHERTYPE);
	rc = tables_set_buf("netdev", bridge, &text, e);
	if (rc == 0)
		tables_remove("ip", bridge);
	return rc;
}

void filter_gateway_remove(const char *bridge)
{
	tables_remove("ip", bridge);
	tables_remove("netdev", bridge);
}

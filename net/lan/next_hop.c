/* SPDX-License-Identifier: Apache-2.0
 * Asks the kernel for the route to an address, and then for the neighbour entry of that route's gateway. */
#include "net/lan/next_hop.h"

#include <ifaddrs.h>
#include <linux/if_ether.h>
#include <linux/if_packet.h>
#include <linux/neighbour.h>
#include <linux/rtnetlink.h>
#include <netinet/in.h>
#include <netlink/attr.h>
#include <netlink/msg.h>
#include <netlink/netlink.h>
#include <stdlib.h>
#include <string.h>

struct address {
	int family, bytes; /* 0: none */
	uint8_t data[sizeof(struct in6_addr)];
};

struct lookup {
	struct address gateway;
	int ifindex;
	uint64_t mac;
};

static struct address address_of(const struct sockaddr_storage *s)
{
	const struct in6_addr *v6 = &((const struct sockaddr_in6 *)s)->sin6_addr;
	struct address a = {.family = AF_INET, .bytes = sizeof(struct in_addr)};

	if (s->ss_family == AF_INET) {
		memcpy(a.data, &((const struct sockaddr_in *)s)->sin_addr, (size_t)a.bytes);
		return a;
	}
	if (!IN6_IS_ADDR_V4MAPPED(v6))
		a = (struct address){.family = AF_INET6, .bytes = sizeof *v6};
	memcpy(a.data, v6->s6_addr + sizeof *v6 - (size_t)a.bytes, (size_t)a.bytes);
	return a;
}

static int reply_cb(struct nl_msg *msg, void *ctx)
{
	struct nlmsghdr *header = nlmsg_hdr(msg);
	bool is_route = header->nlmsg_type == RTM_NEWROUTE;
	struct nlattr *gateway = is_route ? nlmsg_find_attr(header, sizeof(struct rtmsg), RTA_GATEWAY) : NULL;
	struct nlattr *interface = is_route ? nlmsg_find_attr(header, sizeof(struct rtmsg), RTA_OIF) : NULL;
	struct nlattr *mac = is_route ? NULL : nlmsg_find_attr(header, sizeof(struct ndmsg), NDA_LLADDR);
	struct lookup *l = ctx;

	if (gateway && interface) {
		l->gateway.bytes = nla_memcpy(l->gateway.data, gateway, sizeof l->gateway.data);
		l->ifindex = (int)nla_get_u32(interface);
	}
	for (size_t i = 0; mac && nla_len(mac) == ETH_ALEN && i < ETH_ALEN; i++)
		l->mac = l->mac << 8 | ((const uint8_t *)nla_data(mac))[i];
	return NL_OK;
}

/* Send a request about @to, and process its one reply. @from may be NULL. */
static void request(struct nl_sock *sock, int type, void *head, size_t size, const struct address *to,
		    const struct address *from)
{
	struct nl_msg *msg = nlmsg_alloc_simple(type, 0);

	static_assert((int)RTA_DST == (int)NDA_DST, "routes and neighbours share the attribute");
	if (msg && nlmsg_append(msg, head, size, NLMSG_ALIGNTO) == 0 &&
	    nla_put(msg, RTA_DST, to->bytes, to->data) == 0 &&
	    (!from || nla_put(msg, RTA_SRC, from->bytes, from->data) == 0) && nl_send_auto(sock, msg) >= 0)
		(void)nl_recvmsgs_default(sock);
	nlmsg_free(msg);
}

uint64_t lan_next_hop(const struct sockaddr_storage *own, const struct sockaddr_storage *peer)
{
	const struct address from = address_of(own), to = address_of(peer);
	struct rtmsg route = {.rtm_family = (uint8_t)to.family,
			      .rtm_dst_len = (uint8_t)(8 * to.bytes),
			      .rtm_src_len = (uint8_t)(8 * from.bytes)};
	struct nl_sock *sock = nl_socket_alloc();
	struct lookup l = {0};

	if (sock && nl_connect(sock, NETLINK_ROUTE) == 0) {
		nl_socket_disable_auto_ack(sock);
		(void)nl_socket_modify_cb(sock, NL_CB_VALID, NL_CB_CUSTOM, reply_cb, &l);
		request(sock, RTM_GETROUTE, &route, sizeof route, &to, &from);
	}
	if (l.gateway.bytes > 0)
		request(sock, RTM_GETNEIGH, &(struct ndmsg){.ndm_family = route.rtm_family, .ndm_ifindex = l.ifindex},
			sizeof(struct ndmsg), &l.gateway, NULL);
	nl_socket_free(sock);
	return l.mac;
}

/* Every guest's device has a link-local address. An IPv4 address may have a label, as in "eth0:1". */
static bool has_address(const struct ifaddrs *all, const char *name)
{
	for (const struct ifaddrs *i = all; i; i = i->ifa_next) {
		const struct sockaddr_in6 *a = (const void *)i->ifa_addr;

		if (a &&
		    (a->sin6_family == AF_INET ||
		     (a->sin6_family == AF_INET6 && !IN6_IS_ADDR_LINKLOCAL(&a->sin6_addr))) &&
		    strcspn(i->ifa_name, ":") == strlen(name) && strncmp(i->ifa_name, name, strlen(name)) == 0)
			return true;
	}
	return false;
}

size_t lan_own_macs(uint64_t *ret, size_t max)
{
	struct ifaddrs *all;
	size_t n = 0;

	if (getifaddrs(&all) < 0)
		return 0;
	for (const struct ifaddrs *i = all; i && n < max; i = i->ifa_next) {
		const struct sockaddr_ll *link = (const void *)i->ifa_addr;
		uint64_t mac = 0;

		for (size_t k = 0; link && link->sll_family == AF_PACKET && link->sll_halen == ETH_ALEN && k < ETH_ALEN;
		     k++)
			mac = mac << 8 | link->sll_addr[k];
		if (mac && has_address(all, i->ifa_name))
			ret[n++] = mac;
	}
	freeifaddrs(all);
	return n;
}

uint64_t lan_mac_number(const char *text)
{
	uint64_t number = 0;

	for (size_t i = 0; i < ETH_ALEN && strlen(text) > 3 * i; i++)
		number = number << 8 | (strtoul(text + 3 * i, NULL, 16) & 0xff);
	return number;
}

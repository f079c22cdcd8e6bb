/* SPDX-License-Identifier: Apache-2.0
 * Reads and changes the main routing table through rtnetlink. */
#include "net/lan/routes.h"

#include "net/lan/dump.h"
#include "net/lan/interfaces.h"
#include "net/lan/lan.h"
#include "net/lan/links.h"

#include <errno.h>
#include <netlink/attr.h>
#include <netlink/msg.h>
#include <netlink/netlink.h>
#include <netlink/route/route.h>
#include <stdlib.h>
#include <string.h>

#define DETOUR_PROTOCOL 75 /* unassigned; it marks detours */
#define SUBNET_BITS_MIN 8  /* wider routes stand for a default route, as 0.0.0.0/1 of a VPN client does */

static_assert(sizeof(struct route) == 3 * sizeof(struct lan_prefix) + 10, "routes are compared byte by byte");

static int size_of(const struct lan_prefix *p)
{
	return (int)lan_ip_size(&p->ip);
}

static struct lan_prefix read_address(struct nlmsghdr *m, int type)
{
	const struct nlattr *attribute = nlmsg_find_attr(m, sizeof(struct rtmsg), type);
	struct lan_prefix p = {.ip.is_v6 = ((const struct rtmsg *)nlmsg_data(m))->rtm_family == AF_INET6};

	if (attribute)
		p.bits = (uint8_t)(8 * nla_memcpy(p.ip.bytes, attribute, size_of(&p)));
	return p;
}

struct routes routes_read(void)
{
	struct buf dump = {0}, found = {0};
	bool is_complete = dump_read(RTM_GETROUTE, &dump);

	for (struct nlmsghdr *m = dump_next(&dump, NULL); m; m = dump_next(&dump, m)) {
		const struct rtmsg *head = nlmsg_data(m);
		struct route r = {.is_connected = head->rtm_protocol == RTPROT_KERNEL,
				  .is_detour = head->rtm_protocol == DETOUR_PROTOCOL};

		if ((head->rtm_family != AF_INET && head->rtm_family != AF_INET6) || head->rtm_table != RT_TABLE_MAIN ||
		    head->rtm_type != RTN_UNICAST || head->rtm_flags & RTM_F_CLONED || head->rtm_src_len)
			continue;
		r.to = read_address(m, RTA_DST);
		r.to.bits = head->rtm_dst_len;
		r.via = read_address(m, RTA_GATEWAY);
		r.source = read_address(m, RTA_PREFSRC);
		r.index = dump_u32(m, sizeof *head, RTA_OIF);
		r.metric = dump_u32(m, sizeof *head, RTA_PRIORITY);
		buf_append(&found, &r, sizeof r);
	}
	buf_free(&dump);
	return (struct routes){(void *)found.data, found.len / sizeof(struct route), is_complete};
}

const struct route *routes_find(const struct routes *all, const struct lan_prefix *address, uint32_t but)
{
	const struct route *best = NULL;

	for (size_t i = 0; i < all->n; i++) {
		const struct route *r = &all->v[i];

		if (r->is_detour || (but && r->index == but) || !lan_prefix_contains(&r->to, address))
			continue;
		if (!best || r->to.bits > best->to.bits || (r->to.bits == best->to.bits && r->metric < best->metric))
			best = r;
	}
	return best;
}

struct search {
	struct nl_addr *address;
	int index;
	bool found;
};

static void hop_cb(struct rtnl_nexthop *hop, void *ctx)
{
	struct search *search = ctx;
	struct nl_addr *via = rtnl_route_nh_get_gateway(hop);

	search->found |= via && nl_addr_cmp(via, search->address) == 0 &&
			 (!search->index || rtnl_route_nh_get_ifindex(hop) == search->index);
}

static void route_cb(struct nl_object *route, void *ctx)
{
	rtnl_route_foreach_nexthop((struct rtnl_route *)route, hop_cb, ctx);
}

bool routes_have_gateway(const char *interface, const char *address)
{
	struct search search = {.index = (int)if_nametoindex(interface)};
	struct nl_sock *sock = nl_socket_alloc();
	struct nl_cache *routes = NULL;

	CHECK(sock != NULL);
	if (nl_connect(sock, NETLINK_ROUTE) == 0 && nl_addr_parse(address, AF_UNSPEC, &search.address) == 0 &&
	    rtnl_route_alloc_cache(sock, nl_addr_get_family(search.address), 0, &routes) == 0) {
		nl_cache_foreach(routes, route_cb, &search);
		nl_cache_free(routes);
	}
	nl_addr_put(search.address);
	nl_socket_free(sock);
	return search.found;
}

bool routes_admit_guest(const char *own, const char *address)
{
	struct routes all = routes_read();
	char parent[IFNAMSIZ] = "";
	const struct route *route = NULL;
	struct lan_prefix guest;
	bool is_admitted;

	(void)links_parent(own, parent);
	if (lan_prefix_parse(address, &guest) && strncmp(address, "fe80:", strlen("fe80:")) != 0)
		route = routes_find(&all, &guest, if_nametoindex(own));
	is_admitted = !route || route->index == if_nametoindex(parent);
	free(all.v);
	return is_admitted;
}

/* ---- detours ---- */

/* Without NLM_F_APPEND, the kernel puts it before an IPv4 route with the same metric. */
int routes_set_detour(const struct route *detour, bool is_wanted)
{
	struct rtmsg head = {.rtm_family = detour->to.ip.is_v6 ? AF_INET6 : AF_INET,
			     .rtm_dst_len = detour->to.bits,
			     .rtm_table = RT_TABLE_MAIN,
			     .rtm_protocol = DETOUR_PROTOCOL,
			     .rtm_type = RTN_UNICAST,
			     .rtm_flags = detour->to.ip.is_v6 ? 0 : RTNH_F_ONLINK};
	struct nl_msg *m = nlmsg_alloc_simple(is_wanted ? RTM_NEWROUTE : RTM_DELROUTE, is_wanted ? NLM_F_CREATE : 0);
	struct nl_sock *sock = nl_socket_alloc();
	int size = size_of(&detour->to), rc;

	CHECK(detour->is_detour && detour->via.bits > 0);
	CHECK(m && sock && nlmsg_append(m, &head, sizeof head, NLMSG_ALIGNTO) == 0);
	CHECK(nla_put(m, RTA_DST, size, detour->to.ip.bytes) == 0 &&
	      nla_put(m, RTA_GATEWAY, size, detour->via.ip.bytes) == 0);
	CHECK(nla_put_u32(m, RTA_OIF, detour->index) == 0 && nla_put_u32(m, RTA_PRIORITY, detour->metric) == 0);
	CHECK(!detour->source.bits || nla_put(m, RTA_PREFSRC, size, detour->source.ip.bytes) == 0);
	rc = nl_connect(sock, NETLINK_ROUTE);
	if (rc == 0)
		rc = nl_send_auto(sock, m);
	if (rc >= 0)
		rc = nl_wait_for_ack(sock);
	nlmsg_free(m);
	nl_socket_free(sock);
	return rc < 0 ? -EIO : 0;
}

static bool is_detour_through(const struct route *r, const char *address)
{
	struct lan_prefix gateway;

	return r->is_detour && lan_prefix_parse(address, &gateway) && memcmp(&r->via, &gateway, sizeof gateway) == 0;
}

bool routes_have_detour(const char *address)
{
	struct routes all = routes_read();
	bool found = false;

	for (size_t i = 0; i < all.n; i++)
		found |= is_detour_through(&all.v[i], address);
	free(all.v);
	return found;
}

void routes_drop_detours(const char *own, const char *address)
{
	uint32_t index = if_nametoindex(own);
	struct routes all = routes_read();

	for (size_t i = 0; i < all.n; i++)
		if (all.v[i].index == index && is_detour_through(&all.v[i], address))
			(void)routes_set_detour(&all.v[i], false);
	free(all.v);
}

/* ---- subnets ---- */

/* The list has no taps. */
static bool is_internal(const struct lan_interface *all, size_t n, const char *name)
{
	bool is_bridge = false, has_uplink = false;

	for (const struct lan_interface *i = all; i < all + n; i++) {
		is_bridge |= strcmp(i->name, name) == 0 && strcmp(i->type, "bridge") == 0;
		has_uplink |= strcmp(i->member_of, name) == 0 && strcmp(i->type, "veth") != 0 &&
			      strcmp(i->type, "dummy") != 0;
	}
	return is_bridge && !has_uplink;
}

static void add_subnet(const struct route *r, const struct buf *interfaces, const struct lan_prefix *node,
		       struct buf *ret)
{
	struct host_subnet s = {.subnet = r->to, .is_connected = r->is_connected};

	if (r->to.ip.is_v6 || r->to.bits < SUBNET_BITS_MIN)
		return;
	if (r->index && (!if_indextoname(r->index, s.interface) || links_is_ours(s.interface)))
		return;
	s.is_internal = interfaces->len > 0 && !lan_prefix_contains(&r->to, node) &&
			is_internal((const void *)interfaces->data, interfaces->len / sizeof(struct lan_interface),
				    s.interface);
	buf_append(ret, &s, sizeof s);
}

bool routes_list_subnets(const char *listen, struct buf *ret)
{
	struct routes all = routes_read();
	char host[LAN_ADDRESS_BYTES_MAX];
	struct lan_prefix node = {0};
	struct buf interfaces = {0};
	bool is_complete = all.is_complete && lan_list_interfaces(&interfaces, NULL) == 0;

	lan_host(listen, host);
	(void)lan_prefix_parse(host, &node);
	for (int connected = 1; connected >= 0 && is_complete; connected--)
		for (size_t i = 0; i < all.n; i++)
			if (all.v[i].is_connected == connected)
				add_subnet(&all.v[i], &interfaces, &node, ret);
	buf_free(&interfaces);
	free(all.v);
	return is_complete;
}

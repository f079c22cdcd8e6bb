/* SPDX-License-Identifier: Apache-2.0
 * Routes by rtnetlink. They outlive kedged, so that its restart interrupts no replication. */
#include "features/links/routes.h"

#include "net/lan/inspect.h"
#include "net/lan/links.h"

#include <errno.h>
#include <netlink/route/route.h>
#include <stdio.h>

#define PROTOCOL 74 /* unassigned; it marks our routes */

/* Reverse path filtering is strict on an interface without any address, even in loose mode. */
static void format_placeholder(node_id_t self, char ret[INET_ADDRSTRLEN])
{
	(void)snprintf(ret, INET_ADDRSTRLEN, "169.254.255.%u", (unsigned)(uint8_t)self);
}

static int ensure(const char *name, const char *setting, const char *value, struct err *e)
{
	return inspect_setting(name, "ipv4", setting, value) ? 0 : links_setting(name, "ipv4", setting, value, e);
}

int route_prepare_lan(const char *name, struct err *e)
{
	bool is_off =
		inspect_setting("all", "ipv4", "rp_filter", "0") && inspect_setting(name, "ipv4", "rp_filter", "0");

	return is_off ? 0 : ensure(name, "rp_filter", "2", e);
}

int route_prepare_link(const char *name, node_id_t self, struct err *e)
{
	char master[IFNAMSIZ], placeholder[INET_ADDRSTRLEN];
	unsigned flags = 0;
	int rc;

	if (!links_flags(name, &flags))
		return err_set(e, -ENODEV, "the interface %s does not exist", name);
	if (links_master(name, master))
		return err_set(e, -EBUSY, "%s is a port of %s; list that instead", name, master);
	format_placeholder(self, placeholder);
	rc = route_prepare_lan(name, e);
	if (rc == 0)
		rc = ensure(name, "ignore_routes_with_linkdown", "1", e);
	if (rc == 0)
		rc = links_own(name, placeholder, e);
	return rc < 0 ? rc : links_set(name, IFF_UP, 0, e);
}

void route_release_link(const char *name, node_id_t self)
{
	char placeholder[INET_ADDRSTRLEN];

	format_placeholder(self, placeholder);
	links_disown(name, placeholder);
}

int route_set(struct in_addr own, struct in_addr peer, unsigned index, struct err *e)
{
	struct nl_addr *source = nl_addr_build(AF_INET, &own, sizeof own),
		       *target = nl_addr_build(AF_INET, &peer, sizeof peer);
	struct rtnl_nexthop *hop = rtnl_route_nh_alloc();
	struct rtnl_route *route = rtnl_route_alloc();
	struct nl_sock *sock = nl_socket_alloc();
	int rc;

	CHECK(source && target && hop && route && sock);
	rtnl_route_set_scope(route, RT_SCOPE_LINK);
	rtnl_route_set_protocol(route, PROTOCOL);
	(void)rtnl_route_set_dst(route, target);
	(void)rtnl_route_set_pref_src(route, source);
	rtnl_route_nh_set_ifindex(hop, (int)index);
	rtnl_route_add_nexthop(route, hop);
	rc = nl_connect(sock, NETLINK_ROUTE);
	if (rc == 0 && index)
		rc = rtnl_route_add(sock, route, NLM_F_CREATE | NLM_F_REPLACE);
	else if (rc == 0)
		(void)rtnl_route_delete(sock, route, 0);
	rtnl_route_put(route);
	nl_addr_put(source);
	nl_addr_put(target);
	nl_socket_free(sock);
	return rc < 0 ? err_set(e, -EIO, "cannot set a route: %s", nl_geterror(rc)) : 0;
}

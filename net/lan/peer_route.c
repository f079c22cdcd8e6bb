/* SPDX-License-Identifier: Apache-2.0
 * Host routes to other nodes. They outlive kedged, so that its restart interrupts no replication. */
#include "net/lan/peer_route.h"

#include <errno.h>
#include <netlink/route/route.h>

#define PROTOCOL 74 /* unassigned; it marks these routes */

int peer_route_set(struct in_addr own, struct in_addr peer, unsigned index, struct err *e)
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

/* SPDX-License-Identifier: Apache-2.0
 * Resets a port without losing the host's network configuration.
 *
 * A port that goes down takes its VLANs along, and the kernel deletes their routes, IPv6 addresses and neighbours. So
 * these are read first, and turned into requests that add them again. "Down", "up" and those requests are sent as one
 * datagram, which the kernel executes completely within the system call: a kedged that is killed leaves no port down.
 */
#include "net/lan/dump.h"
#include "net/lan/ports.h"

#include <errno.h>
#include <net/if.h>
#include <netlink/attr.h>
#include <netlink/msg.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define STACK_MAX 8 /* VLANs on VLANs */
#define UP_TRIES  3 /* a driver can fail to allocate its rings; "up" changes nothing on a port that is up */

struct reset {
	int port;
	struct buf links, addresses, routes, neighbours;
	struct buf batch;
};

static bool is_affected(const struct reset *r, int index)
{
	for (int depth = 0; depth < STACK_MAX && index && index != r->port; depth++) {
		struct nlmsghdr *link = dump_link(&r->links, index);

		index = link ? dump_link_parent(link) : 0;
	}
	return index == r->port;
}

static void add_switch(struct reset *r, unsigned flags)
{
	const struct {
		struct nlmsghdr head;
		struct ifinfomsg link;
	} request = {{.nlmsg_len = sizeof request, .nlmsg_type = RTM_SETLINK, .nlmsg_flags = NLM_F_REQUEST},
		     {.ifi_index = r->port, .ifi_flags = flags, .ifi_change = IFF_UP}};

	buf_append(&r->batch, &request, sizeof request);
}

/* What has survived is refused with EEXIST. */
static void add_again(struct reset *r, struct nlmsghdr *m)
{
	m->nlmsg_flags = NLM_F_REQUEST | NLM_F_CREATE | NLM_F_APPEND;
	m->nlmsg_pid = 0;
	buf_append(&r->batch, m, NLMSG_ALIGN(m->nlmsg_len));
}

static void add_addresses(struct reset *r)
{
	for (struct nlmsghdr *m = dump_next(&r->addresses, NULL); m; m = dump_next(&r->addresses, m)) {
		const struct ifaddrmsg *address = nlmsg_data(m);

		if (address->ifa_family == AF_INET6 && !(address->ifa_flags & IFA_F_TEMPORARY) &&
		    is_affected(r, (int)address->ifa_index))
			add_again(r, m);
	}
}

static void add_neighbours(struct reset *r)
{
	for (struct nlmsghdr *m = dump_next(&r->neighbours, NULL); m; m = dump_next(&r->neighbours, m)) {
		const struct ndmsg *neighbour = nlmsg_data(m);

		if ((neighbour->ndm_family == AF_INET || neighbour->ndm_family == AF_INET6) &&
		    neighbour->ndm_state & NUD_PERMANENT && is_affected(r, neighbour->ndm_ifindex))
			add_again(r, m);
	}
}

static bool leaves_by_port(const struct reset *r, struct nlmsghdr *route)
{
	return is_affected(r, (int)dump_u32(route, sizeof(struct rtmsg), RTA_OIF));
}

static bool has_gateway(struct nlmsghdr *route)
{
	return nlmsg_find_attr(route, sizeof(struct rtmsg), RTA_GATEWAY) ||
	       nlmsg_find_attr(route, sizeof(struct rtmsg), RTA_VIA);
}

/* The kernel restores its own routes, and asks the routers for theirs. */
static void add_routes(struct reset *r, bool with_gateway)
{
	for (struct nlmsghdr *m = dump_next(&r->routes, NULL); m; m = dump_next(&r->routes, m)) {
		struct rtmsg *route = nlmsg_data(m);

		if ((route->rtm_family != AF_INET && route->rtm_family != AF_INET6) ||
		    route->rtm_protocol == RTPROT_KERNEL || route->rtm_protocol == RTPROT_RA ||
		    route->rtm_flags & RTM_F_CLONED || has_gateway(m) != with_gateway || !leaves_by_port(r, m))
			continue;
		route->rtm_flags &= RTNH_F_ONLINK;
		add_again(r, m);
	}
}

static bool has_hop_on_port(const struct reset *r, struct nlmsghdr *route)
{
	const struct nlattr *hops = nlmsg_find_attr(route, sizeof(struct rtmsg), RTA_MULTIPATH);
	struct rtnexthop hop = {0};

	for (size_t at = 0; hops && at + sizeof hop <= (size_t)nla_len(hops); at += NLMSG_ALIGN(hop.rtnh_len)) {
		memcpy(&hop, (const uint8_t *)nla_data(hops) + at, sizeof hop);
		if (hop.rtnh_len < sizeof hop || is_affected(r, hop.rtnh_ifindex))
			return true;
	}
	return false;
}

static bool has_complex_route(const struct reset *r)
{
	for (struct nlmsghdr *m = dump_next(&r->routes, NULL); m; m = dump_next(&r->routes, m)) {
		const struct rtmsg *route = nlmsg_data(m);

		if (route->rtm_protocol != RTPROT_RA &&
		    (has_hop_on_port(r, m) || (dump_u32(m, sizeof *route, RTA_NH_ID) && leaves_by_port(r, m))))
			return true;
	}
	return false;
}

/* The kernel has queued its refusals before send() returns. */
static int first_refusal(int fd)
{
	struct {
		struct nlmsghdr head;
		struct nlmsgerr body;
	} answer;

	while (recv(fd, &answer, sizeof answer, MSG_DONTWAIT) == (ssize_t)sizeof answer)
		if (answer.head.nlmsg_type == NLMSG_ERROR && answer.body.error && answer.body.error != -EEXIST)
			return answer.body.error;
	return 0;
}

static int execute(struct reset *r, struct err *e)
{
	int fd = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_ROUTE), rc;

	if (fd < 0)
		return err_set(e, -errno, "%s", strerror(errno));
	add_switch(r, 0);
	for (int i = 0; i < UP_TRIES; i++)
		add_switch(r, IFF_UP);
	add_addresses(r);
	add_neighbours(r);
	add_routes(r, false);
	add_routes(r, true);
	CHECK(r->batch.len % NLMSG_ALIGNTO == 0);
	rc = send(fd, r->batch.data, r->batch.len, 0) < 0 ? -errno : first_refusal(fd);
	(void)close(fd);
	return rc < 0 ? err_set(e, rc, "%s; check its state and its routes with ip", strerror(-rc)) : 0;
}

int lan_port_reset(const struct ethernet_port *port, struct err *e)
{
	struct reset r = {.port = port->index};
	int rc;

	CHECK(port->index > 0 && port->is_up);
	if (!dump_read(RTM_GETLINK, &r.links) || !dump_read(RTM_GETADDR, &r.addresses) ||
	    !dump_read(RTM_GETROUTE, &r.routes) || !dump_read(RTM_GETNEIGH, &r.neighbours))
		rc = err_set(e, -EIO, "its addresses and routes cannot be read");
	else if (has_complex_route(&r))
		rc = err_set(e, -EOPNOTSUPP, "it has a multipath route or a nexthop object, which would be lost");
	else
		rc = execute(&r, e);
	buf_free(&r.links);
	buf_free(&r.addresses);
	buf_free(&r.routes);
	buf_free(&r.neighbours);
	buf_free(&r.batch);
	return rc;
}

/* SPDX-License-Identifier: Apache-2.0
 * Verifies that a connection from this node to an address would arrive at a given guest NIC.
 *
 * A guest can claim any address, so the kernel's route and neighbour entry decide. */
#include "net/lan/lan.h"

#include "net/lan/links.h"

#include <errno.h>
#include <netinet/in.h>
#include <netlink/msg.h>
#include <netlink/netlink.h>
#include <netlink/route/neighbour.h>
#include <netlink/route/route.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>

#define RESOLVE_TRIES    30 /* as long as the kernel's three solicitations */
#define RESOLVE_PAUSE_MS 100

struct lookup {
	struct nl_sock *sock;
	struct nl_addr *to;
	int ifindex; /* of an on-link unicast route; 0: there is none */
	char source[LAN_ADDRESS_BYTES_MAX];
	char mac[18]; /* of the neighbour; "": unresolved */
	bool is_permanent;
};

static void read_route(struct nlmsghdr *header, struct lookup *l)
{
	const struct rtmsg *route = nlmsg_data(header);
	struct nlattr *a[RTA_MAX + 1];
	struct nl_addr *source;

	if (nlmsg_parse(header, sizeof *route, a, RTA_MAX, NULL) < 0 || route->rtm_type != RTN_UNICAST ||
	    a[RTA_GATEWAY] || a[RTA_VIA] || !a[RTA_OIF] || !a[RTA_PREFSRC])
		return;
	l->ifindex = (int)nla_get_u32(a[RTA_OIF]);
	source = nl_addr_alloc_attr(a[RTA_PREFSRC], route->rtm_family);
	(void)nl_addr2str(source, l->source, sizeof l->source);
	nl_addr_put(source);
}

static void read_neighbour(struct nlmsghdr *header, struct lookup *l)
{
	const struct nlattr *a = nlmsg_find_attr(header, sizeof(struct ndmsg), NDA_LLADDR);
	const uint8_t *m = a && nla_len(a) == 6 ? nla_data(a) : NULL;

	l->is_permanent = ((const struct ndmsg *)nlmsg_data(header))->ndm_state & NUD_PERMANENT;
	if (m)
		(void)snprintf(l->mac, sizeof l->mac, "%02x:%02x:%02x:%02x:%02x:%02x", m[0], m[1], m[2], m[3], m[4],
			       m[5]);
}

static int reply_cb(struct nl_msg *msg, void *ctx)
{
	struct nlmsghdr *header = nlmsg_hdr(msg);

	if (header->nlmsg_type == RTM_NEWROUTE)
		read_route(header, ctx);
	else if (header->nlmsg_type == RTM_NEWNEIGH)
		read_neighbour(header, ctx);
	return NL_OK;
}

/* Send a request about the address, and process the one message that the kernel returns. */
static int request(struct lookup *l, int type, int flags, void *header, size_t size)
{
	struct nl_msg *msg = nlmsg_alloc_simple(type, flags);
	int rc = -NLE_NOMEM;

	static_assert((int)RTA_DST == (int)NDA_DST, "routes and neighbours share the attribute");
	if (msg && nlmsg_append(msg, header, size, NLMSG_ALIGNTO) == 0 && nla_put_addr(msg, RTA_DST, l->to) == 0)
		rc = nl_send_auto(l->sock, msg);
	nlmsg_free(msg);
	return rc < 0 ? rc : nl_recvmsgs_default(l->sock);
}

static int read_entry(struct lookup *l)
{
	struct ndmsg get = {.ndm_family = (uint8_t)nl_addr_get_family(l->to), .ndm_ifindex = l->ifindex};

	return request(l, RTM_GETNEIGH, 0, &get, sizeof get);
}

/* As a packet would, it makes the kernel resolve the address or verify a stale entry. It unpins a permanent one. */
static int use_entry(struct lookup *l)
{
	struct ndmsg use = {
		.ndm_family = (uint8_t)nl_addr_get_family(l->to), .ndm_ifindex = l->ifindex, .ndm_flags = NTF_USE};

	CHECK(!l->is_permanent);
	return request(l, RTM_NEWNEIGH, NLM_F_CREATE | NLM_F_ACK, &use, sizeof use);
}

static bool resolve(struct lookup *l)
{
	(void)read_entry(l);
	for (int i = 0; i < RESOLVE_TRIES && !l->mac[0] && !l->is_permanent; i++) {
		if (i == 0 && use_entry(l) < 0)
			return false;
		(void)poll(NULL, 0, RESOLVE_PAUSE_MS);
		if (read_entry(l) < 0)
			return false;
	}
	return true;
}

static bool is_running(const char *interface)
{
	unsigned flags;

	return links_flags(interface, &flags) && (flags & IFF_RUNNING);
}

/* @interface is the bridge of @device, a VLAN on that bridge, or a macvlan next to a macvtap. */
static bool is_adjacent(const char *interface, const char *device)
{
	char lower[IFNAMSIZ], parent[IFNAMSIZ], type[16];

	if (!is_running(interface) || !is_running(device))
		return false;
	if (!links_parent(interface, parent))
		parent[0] = '\0';
	if (links_master(device, lower))
		return strcmp(interface, lower) == 0 || strcmp(parent, lower) == 0;
	links_type(interface, type);
	return strcmp(type, "macvlan") == 0 && links_parent(device, lower) && strcmp(parent, lower) == 0;
}

/* connect() treats such an address as IPv4, whereas the route lookup does not. */
static bool is_v4_mapped(const struct nl_addr *address)
{
	const struct in6_addr *v6 = nl_addr_get_binary_addr(address);

	return nl_addr_get_family(address) == AF_INET6 && IN6_IS_ADDR_V4MAPPED(v6);
}

/* Looks up the route. Returns a libnl error. Call close_lookup() in any case. */
static int open_lookup(struct lookup *l, const char *address)
{
	struct rtmsg route = {0};
	int rc;

	*l = (struct lookup){.sock = nl_socket_alloc()};
	rc = l->sock ? nl_connect(l->sock, NETLINK_ROUTE) : -NLE_NOMEM;
	if (rc == 0)
		rc = nl_addr_parse(address, strchr(address, ':') ? AF_INET6 : AF_INET, &l->to);
	if (rc < 0 || is_v4_mapped(l->to))
		return rc;
	route.rtm_family = (uint8_t)nl_addr_get_family(l->to);
	route.rtm_dst_len = (uint8_t)nl_addr_get_prefixlen(l->to);
	nl_socket_disable_auto_ack(l->sock);
	(void)nl_socket_modify_cb(l->sock, NL_CB_VALID, NL_CB_CUSTOM, reply_cb, l);
	(void)request(l, RTM_GETROUTE, 0, &route, sizeof route);
	return 0;
}

static void close_lookup(struct lookup *l)
{
	nl_addr_put(l->to);
	nl_socket_free(l->sock);
}

static int find_path(struct lookup *l, const char *device, const char *mac, struct lan_path *ret, struct err *e)
{
	if (!if_indextoname((unsigned)l->ifindex, ret->interface) || !is_adjacent(ret->interface, device))
		return err_set(e, -ENETUNREACH, "the node has no direct route to the guest");
	memcpy(ret->source, l->source, sizeof ret->source);
	if (!resolve(l))
		return err_set(e, -EIO, "cannot query the neighbour table");
	if (l->mac[0] == '\0')
		return err_set(e, -EHOSTDOWN, "no response to address resolution");
	return strcmp(l->mac, mac) == 0 ? 0 : err_set(e, -EADDRINUSE, "the address belongs to %s", l->mac);
}

int lan_guest_path(const char *device, const char *mac, const char *address, struct lan_path *ret, struct err *e)
{
	struct lookup l;
	int rc = open_lookup(&l, address);

	rc = rc == 0 ? find_path(&l, device, mac, ret, e) : err_set(e, -EIO, "%s", nl_geterror(rc));
	close_lookup(&l);
	return rc;
}

struct lan_neighbour lan_neighbour(const char *address)
{
	struct lan_neighbour found = {0};
	struct lookup l;

	if (open_lookup(&l, address) == 0 && l.ifindex) {
		(void)read_entry(&l);
		found.interface = (unsigned)l.ifindex;
		memcpy(found.mac, l.mac, sizeof found.mac);
		if (!l.is_permanent)
			(void)use_entry(&l);
	}
	close_lookup(&l);
	return found;
}

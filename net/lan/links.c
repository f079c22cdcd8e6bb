/* SPDX-License-Identifier: Apache-2.0
 * rtnetlink by libnl. */
#include "net/lan/links.h"

#include "base/derive.h"
#include "net/lan/routes.h"

#include <errno.h>
#include <fcntl.h>
#include <netlink/netlink.h>
#include <netlink/route/addr.h>
#include <netlink/route/link.h>
#include <netlink/route/link/bridge.h>
#include <netlink/route/link/macvlan.h>
#include <netlink/route/link/macvtap.h>
#include <netlink/route/link/vlan.h>
#include <netlink/route/link/vxlan.h>
#include <netlink/route/neighbour.h>
#include <netlink/route/route.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* Tap devices are named after their device's index, one name for all network namespaces of the machine. So that two
 * never meet, an index is drawn from where the kernel itself never counts to. */
#define INDEX_FIRST (1u << 24)
#define INDEX_TRIES 8

/* libnl's errors are its own; the kernel's is what counts. */
static int to_errno(int rc)
{
	switch (-rc) {
	case NLE_SUCCESS:
		return 0;
	case NLE_EXIST:
		return -EEXIST;
	case NLE_OBJ_NOTFOUND:
	case NLE_NODEV:
		return -ENODEV;
	case NLE_BUSY:
		return -EBUSY;
	case NLE_PERM:
		return -EPERM;
	case NLE_OPNOTSUPP:
		return -EOPNOTSUPP;
	case NLE_NOMEM:
		return -ENOMEM;
	default:
		return -EIO;
	}
}

static struct nl_sock *open_socket(void)
{
	struct nl_sock *sock = nl_socket_alloc();

	CHECK(sock != NULL);
	if (nl_connect(sock, NETLINK_ROUTE) == 0)
		return sock;
	nl_socket_free(sock);
	return NULL;
}

static struct nl_addr *parse(const char *text, int family)
{
	struct nl_addr *addr = NULL;

	return nl_addr_parse(text, family, &addr) == 0 ? addr : NULL;
}

static uint32_t draw_index(void)
{
	uint32_t n;

	random_bytes(&n, sizeof n);
	return INDEX_FIRST + n % (0x7fffffffu - INDEX_FIRST);
}

static struct rtnl_link *new_link(const char *name, const char *type, const char *mac)
{
	bool is_tap = strcmp(type, "macvtap") == 0;
	struct rtnl_link *link = is_tap ? rtnl_link_macvtap_alloc() : rtnl_link_macvlan_alloc();
	struct nl_addr *address = mac[0] ? parse(mac, AF_LLC) : NULL;

	CHECK(link != NULL);
	if (is_tap)
		(void)rtnl_link_macvtap_set_mode(link, MACVLAN_MODE_BRIDGE);
	else
		(void)rtnl_link_macvlan_set_mode(link, MACVLAN_MODE_BRIDGE);
	rtnl_link_set_name(link, name);
	if (address)
		rtnl_link_set_addr(link, address);
	nl_addr_put(address);
	return link;
}

static int set_alias(struct nl_sock *sock, const char *name, const char *alias)
{
	struct rtnl_link *link = rtnl_link_alloc(), *wanted = rtnl_link_alloc();
	int rc;

	CHECK(link && wanted);
	rtnl_link_set_ifindex(link, (int)if_nametoindex(name));
	rtnl_link_set_ifalias(wanted, alias);
	rc = rtnl_link_change(sock, link, wanted, 0);
	rtnl_link_put(link);
	rtnl_link_put(wanted);
	return rc;
}

int links_add(const char *name, const char *type, const char *parent, const char *mac, const char *alias, struct err *e)
{
	struct nl_sock *sock = open_socket();
	unsigned index = if_nametoindex(parent);
	struct rtnl_link *link;
	int rc = -NLE_EXIST;

	if (!sock || index == 0) {
		nl_socket_free(sock);
		return err_set(e, -ENODEV, "interface '%s' does not exist", parent);
	}
	link = new_link(name, type, mac);
	rtnl_link_set_link(link, (int)index);
	for (int i = 0; i < INDEX_TRIES && rc == -NLE_EXIST && if_nametoindex(name) == 0; i++) {
		rtnl_link_set_ifindex(link, (int)draw_index());
		rc = rtnl_link_add(sock, link, NLM_F_CREATE | NLM_F_EXCL);
	}
	if (rc == 0)
		(void)set_alias(sock, name, alias);
	rtnl_link_put(link);
	nl_socket_free(sock);
	return rc == 0 ? 0 : err_set(e, to_errno(rc), "cannot create a %s on %s: %s", type, parent, nl_geterror(rc));
}

int links_remove(const char *name, struct err *e)
{
	struct nl_sock *sock = open_socket();
	struct rtnl_link *link = rtnl_link_alloc();
	int rc = -NLE_NOMEM;

	CHECK(link != NULL);
	rtnl_link_set_ifindex(link, (int)if_nametoindex(name));
	if (sock)
		rc = rtnl_link_get_ifindex(link) == 0 ? 0 : rtnl_link_delete(sock, link);
	rtnl_link_put(link);
	nl_socket_free(sock);
	if (rc == 0 || to_errno(rc) == -ENODEV)
		return 0;
	return err_set(e, to_errno(rc), "cannot delete device %s: %s", name, nl_geterror(rc));
}

int links_set(const char *name, unsigned on, unsigned off, struct err *e)
{
	struct nl_sock *sock = open_socket();
	struct rtnl_link *link = rtnl_link_alloc(), *wanted = rtnl_link_alloc();
	int rc = -NLE_NOMEM;

	CHECK(link && wanted);
	rtnl_link_set_ifindex(link, (int)if_nametoindex(name));
	rtnl_link_set_flags(wanted, on);
	rtnl_link_unset_flags(wanted, off);
	if (sock)
		rc = rtnl_link_change(sock, link, wanted, 0);
	rtnl_link_put(link);
	rtnl_link_put(wanted);
	nl_socket_free(sock);
	return rc == 0 ? 0 : err_set(e, to_errno(rc), "cannot configure device %s: %s", name, nl_geterror(rc));
}

void links_type(const char *name, char ret[16])
{
	struct nl_sock *sock = open_socket();
	struct rtnl_link *link = NULL;
	const char *type = NULL;

	if (sock && rtnl_link_get_kernel(sock, 0, name, &link) == 0)
		type = rtnl_link_get_type(link);
	(void)snprintf(ret, 16, "%s", type ? type : "");
	rtnl_link_put(link);
	nl_socket_free(sock);
}

/* NULL: there is none. */
static struct rtnl_link *find_link(const char *name)
{
	struct nl_sock *sock = open_socket();
	struct rtnl_link *link = NULL;

	if (sock && rtnl_link_get_kernel(sock, 0, name, &link) < 0)
		link = NULL;
	nl_socket_free(sock);
	return link;
}

bool links_flags(const char *name, unsigned *ret)
{
	struct rtnl_link *link = find_link(name);

	if (link)
		*ret = rtnl_link_get_flags(link);
	rtnl_link_put(link);
	return link != NULL;
}

void links_address(const char *name, char ret[18])
{
	struct rtnl_link *link = find_link(name);
	struct nl_addr *address = link ? rtnl_link_get_addr(link) : NULL;

	ret[0] = '\0';
	if (address)
		(void)nl_addr2str(address, ret, 18);
	rtnl_link_put(link);
}

void links_alias(const char *name, char *ret, size_t size)
{
	struct rtnl_link *link = find_link(name);
	const char *alias = link ? rtnl_link_get_ifalias(link) : NULL;

	(void)snprintf(ret, size, "%s", alias ? alias : "");
	rtnl_link_put(link);
}

/* By the text that is for people. */
bool links_is_ours(const char *name)
{
	char alias[sizeof "kedge"];

	links_alias(name, alias, sizeof alias);
	return strcmp(alias, "kedge") == 0;
}

bool links_master(const char *name, char ret[IFNAMSIZ])
{
	struct rtnl_link *link = find_link(name);
	int index = link ? rtnl_link_get_master(link) : 0;

	rtnl_link_put(link);
	return index > 0 && if_indextoname((unsigned)index, ret);
}

bool links_parent(const char *name, char ret[IFNAMSIZ])
{
	struct rtnl_link *link = find_link(name);
	int index = link ? rtnl_link_get_link(link) : 0;

	rtnl_link_put(link);
	return index > 0 && if_indextoname((unsigned)index, ret);
}

/* ---- VLANs ---- */

struct vlan {
	int parent;
	uint16_t id;
	char *name;
};

static void look_at_link(struct nl_object *object, void *ctx)
{
	struct rtnl_link *link = (struct rtnl_link *)object;
	struct vlan *vlan = ctx;

	if (rtnl_link_is_vlan(link) && rtnl_link_get_link(link) == vlan->parent &&
	    rtnl_link_vlan_get_id(link) == vlan->id)
		(void)snprintf(vlan->name, IFNAMSIZ, "%s", rtnl_link_get_name(link));
}

static int add_vlan(struct nl_sock *sock, const struct vlan *vlan)
{
	struct rtnl_link *link = rtnl_link_vlan_alloc();
	int rc;

	CHECK(link != NULL);
	rtnl_link_set_link(link, vlan->parent);
	rtnl_link_set_name(link, vlan->name);
	(void)rtnl_link_vlan_set_id(link, vlan->id);
	rc = rtnl_link_add(sock, link, NLM_F_CREATE | NLM_F_EXCL);
	rtnl_link_put(link);
	return rc;
}

/* One that an administrator made is as good, under whatever name: a card has each VLAN once. */
int links_vlan(const char *parent, uint32_t id, char ret[IFNAMSIZ], struct err *e)
{
	char name[IFNAMSIZ] = "";
	struct vlan vlan = {.parent = (int)if_nametoindex(parent), .id = (uint16_t)id, .name = name};
	struct nl_sock *sock = open_socket();
	struct nl_cache *links = NULL;
	int rc = sock ? rtnl_link_alloc_cache(sock, AF_UNSPEC, &links) : -NLE_NOMEM;

	if (rc == 0)
		nl_cache_foreach(links, look_at_link, &vlan);
	if (rc == 0 && name[0] == '\0') {
		char whole[NAME_BYTES_MAX];

		(void)name_derive(whole, sizeof whole, "%s.%u", parent, id);
		(void)snprintf(name, sizeof name, "%.10s.%u", parent, id);
		if (if_nametoindex(name) != 0) /* that of another parent, whose name begins alike */
			name_add_hash(name, sizeof name, whole);
		rc = add_vlan(sock, &vlan);
	}
	nl_cache_free(links);
	nl_socket_free(sock);
	if (rc == -NLE_OPNOTSUPP)
		return err_set(e, -EOPNOTSUPP, "this kernel does not support VLANs (module 8021q)");
	if (rc < 0)
		return err_set(e, to_errno(rc), "cannot create VLAN %u on '%s': %s", id, parent, nl_geterror(rc));
	memcpy(ret, name, sizeof name);
	return links_set(ret, IFF_UP, 0, e);
}

/* ---- networks of the cluster ---- */

unsigned links_mtu(const char *name)
{
	struct rtnl_link *link = find_link(name);
	unsigned mtu = link ? rtnl_link_get_mtu(link) : 0;

	rtnl_link_put(link);
	return mtu;
}

void links_set_mtu(const char *name, unsigned mtu)
{
	struct rtnl_link *link = find_link(name), *wanted = rtnl_link_alloc();
	struct nl_sock *sock = open_socket();

	CHECK(wanted != NULL);
	rtnl_link_set_mtu(wanted, mtu);
	if (sock && link)
		(void)rtnl_link_change(sock, link, wanted, 0);
	nl_socket_free(sock);
	rtnl_link_put(link);
	rtnl_link_put(wanted);
}

/* Takes @link. */
static int add_link(struct rtnl_link *link, const char *name, const char *mac, unsigned mtu, const char *alias,
		    struct err *e)
{
	struct nl_sock *sock = open_socket();
	struct nl_addr *address = mac ? parse(mac, AF_LLC) : NULL;
	int rc = -NLE_NOMEM;

	CHECK(link != NULL);
	rtnl_link_set_name(link, name);
	if (mtu)
		rtnl_link_set_mtu(link, mtu);
	if (address)
		rtnl_link_set_addr(link, address);
	if (sock)
		rc = rtnl_link_add(sock, link, NLM_F_CREATE | NLM_F_EXCL);
	if (rc == 0)
		(void)set_alias(sock, name, alias);
	nl_addr_put(address);
	nl_socket_free(sock);
	rtnl_link_put(link);
	return rc == 0 ? links_set(name, IFF_UP, 0, e)
		       : err_set(e, to_errno(rc), "cannot create device %s: %s", name, nl_geterror(rc));
}

static void set_mac(const char *name, const char *mac)
{
	struct rtnl_link *link = find_link(name), *wanted = rtnl_link_alloc();
	struct nl_sock *sock = open_socket();
	struct nl_addr *address = parse(mac, AF_LLC);

	CHECK(wanted && address);
	rtnl_link_set_addr(wanted, address);
	if (sock && link)
		(void)rtnl_link_change(sock, link, wanted, 0);
	nl_addr_put(address);
	nl_socket_free(sock);
	rtnl_link_put(link);
	rtnl_link_put(wanted);
}

int links_bridge(const char *name, const char *mac, unsigned mtu, const char *alias, struct err *e)
{
	if (if_nametoindex(name) == 0)
		return add_link(rtnl_link_bridge_alloc(), name, mac, mtu, alias, e);
	set_mac(name, mac);
	return links_set(name, IFF_UP, 0, e);
}

int links_wireguard(const char *name, struct err *e)
{
	struct rtnl_link *link = rtnl_link_alloc();
	int rc;

	CHECK(link != NULL);
	(void)rtnl_link_set_type(link, "wireguard");
	rc = add_link(link, name, NULL, 0, "kedge WireGuard tunnel", e);
	return rc == -EOPNOTSUPP
		       ? err_set(e, rc,
				 "this kernel has no WireGuard support; use another kernel or set encrypt: false")
		       : rc;
}

/* @flags -1: take it away. */
static int give(const char *name, const char *address, int flags, struct err *e)
{
	struct nl_sock *sock = open_socket();
	struct nl_addr *own = parse(address, AF_UNSPEC);
	struct rtnl_addr *entry = rtnl_addr_alloc();
	int rc = -NLE_INVAL;

	CHECK(entry != NULL);
	if (sock && own) {
		rtnl_addr_set_ifindex(entry, (int)if_nametoindex(name));
		(void)rtnl_addr_set_local(entry, own);
		if (strncmp(address, "169.254.255.", 12) == 0) /* reserved by RFC 3927: never a source for NAT */
			rtnl_addr_set_scope(entry, RT_SCOPE_LINK);
		rtnl_addr_set_flags(entry, flags < 0 ? 0 : (unsigned)flags);
		rc = flags < 0 ? rtnl_addr_delete(sock, entry, 0)
			       : rtnl_addr_add(sock, entry, NLM_F_CREATE | NLM_F_REPLACE);
	}
	rtnl_addr_put(entry);
	nl_addr_put(own);
	nl_socket_free(sock);
	return rc == 0 || rc == -NLE_EXIST ? 0
					   : err_set(e, to_errno(rc), "device %s: cannot add address %s: %s", name,
						     address, nl_geterror(rc));
}

int links_give(const char *name, const char *address, struct err *e)
{
	return give(name, address, 0, e);
}

/* What has no known place goes to @other as well. */
static int flood_to(struct nl_sock *sock, const char *name, const char *other)
{
	struct rtnl_neigh *entry = rtnl_neigh_alloc();
	struct nl_addr *to = parse(other, AF_UNSPEC), *all = parse("00:00:00:00:00:00", AF_LLC);
	int rc = -NLE_INVAL;

	CHECK(entry != NULL);
	if (to && all) {
		rtnl_neigh_set_ifindex(entry, (int)if_nametoindex(name));
		rtnl_neigh_set_lladdr(entry, all);
		(void)rtnl_neigh_set_dst(entry, to); /* which sets the family, too */
		rtnl_neigh_set_family(entry, AF_BRIDGE);
		rtnl_neigh_set_flags(entry, NTF_SELF);
		rtnl_neigh_set_state(entry, NUD_PERMANENT);
		rc = rtnl_neigh_add(sock, entry, NLM_F_CREATE | NLM_F_APPEND);
	}
	rtnl_neigh_put(entry);
	nl_addr_put(to);
	nl_addr_put(all);
	return rc;
}

int links_tunnel(const char *name, const struct links_tunnel *t, struct err *e)
{
	struct rtnl_link *link = rtnl_link_vxlan_alloc();
	struct nl_addr *local = parse(t->local, AF_UNSPEC);
	struct nl_sock *sock;
	int rc = links_remove(name, e);

	CHECK(link != NULL);
	if (rc < 0 || !local) {
		rtnl_link_put(link);
		nl_addr_put(local);
		return rc < 0 ? rc : err_set(e, -EINVAL, "invalid IP address '%s'", t->local);
	}
	(void)rtnl_link_vxlan_set_id(link, t->id);
	(void)rtnl_link_vxlan_set_local(link, local);
	(void)rtnl_link_vxlan_set_port(link, t->port);
	rtnl_link_set_master(link, (int)if_nametoindex(t->bridge));
	rc = add_link(link, name, NULL, t->mtu, "kedge VXLAN tunnel", e);
	nl_addr_put(local);
	sock = open_socket();
	for (const char **other = t->others; rc == 0 && sock && *other; other++) {
		int added = flood_to(sock, name, *other);

		if (added < 0)
			rc = err_set(e, to_errno(added), "cannot add VXLAN peer %s: %s", *other, nl_geterror(added));
	}
	nl_socket_free(sock);
	return rc;
}

/* ---- addresses ---- */

static struct rtnl_route *new_route(const char *name, struct nl_addr *address)
{
	struct rtnl_route *route = rtnl_route_alloc();
	struct rtnl_nexthop *hop = rtnl_route_nh_alloc();

	CHECK(route && hop);
	rtnl_route_set_family(route, (uint8_t)nl_addr_get_family(address));
	rtnl_route_set_scope(route, RT_SCOPE_LINK);
	(void)rtnl_route_set_dst(route, address);
	rtnl_route_nh_set_ifindex(hop, (int)if_nametoindex(name));
	rtnl_route_add_nexthop(route, hop);
	return route;
}

/* @mac NULL: it is none any more. */
static int set_neighbour(struct nl_sock *sock, const char *name, struct nl_addr *address, const char *mac)
{
	struct rtnl_neigh *neighbour = rtnl_neigh_alloc();
	struct nl_addr *at = mac ? parse(mac, AF_LLC) : NULL;
	int rc;

	CHECK(neighbour != NULL);
	rtnl_neigh_set_ifindex(neighbour, (int)if_nametoindex(name));
	(void)rtnl_neigh_set_dst(neighbour, address);
	if (at) {
		rtnl_neigh_set_lladdr(neighbour, at);
		rtnl_neigh_set_state(neighbour, NUD_PERMANENT);
	}
	rc = at ? rtnl_neigh_add(sock, neighbour, NLM_F_CREATE | NLM_F_REPLACE) : rtnl_neigh_delete(sock, neighbour, 0);
	rtnl_neigh_put(neighbour);
	nl_addr_put(at);
	return rc;
}

int links_reach(const char *name, const char *address, const char *mac, struct err *e)
{
	struct nl_sock *sock = open_socket();
	struct nl_addr *to = parse(address, AF_UNSPEC);
	struct rtnl_route *route;
	int rc = -NLE_INVAL;

	if (sock && to && if_nametoindex(name)) {
		route = new_route(name, to);
		rc = routes_admit_guest(name, address) ? rtnl_route_add(sock, route, NLM_F_CREATE | NLM_F_REPLACE) : 0;
		rtnl_route_put(route);
		if (rc == 0)
			rc = set_neighbour(sock, name, to, mac);
	}
	nl_addr_put(to);
	nl_socket_free(sock);
	return rc == 0 ? 0
		       : err_set(e, to_errno(rc), "cannot add a route to %s via %s: %s", address, name,
				 nl_geterror(rc));
}

void links_leave(const char *name, const char *address)
{
	struct nl_sock *sock = open_socket();
	struct nl_addr *to = parse(address, AF_UNSPEC);
	struct rtnl_route *route;

	if (sock && to && if_nametoindex(name)) {
		routes_drop_detours(name, address);
		route = new_route(name, to);
		(void)rtnl_route_delete(sock, route, 0);
		(void)set_neighbour(sock, name, to, NULL);
		rtnl_route_put(route);
	}
	nl_addr_put(to);
	nl_socket_free(sock);
}

bool links_is_gateway(const char *address)
{
	return routes_have_gateway("", address);
}

int links_own(const char *name, const char *address, struct err *e)
{
	return give(name, address, IFA_F_NODAD | IFA_F_NOPREFIXROUTE, e);
}

void links_disown(const char *name, const char *address)
{
	(void)give(name, address, -1, NULL);
}

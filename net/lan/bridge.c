/* SPDX-License-Identifier: Apache-2.0
 * Bridges and their VLANs, by rtnetlink. */
#include "net/lan/bridge.h"

#include "net/lan/links.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/if_bridge.h>
#include <linux/if_link.h>
#include <linux/if_tun.h>
#include <net/if_arp.h>
#include <netlink/netlink.h>
#include <netlink/route/link.h>
#include <netlink/route/link/vlan.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#define VLAN_LAST 4094

/* Send @msg and give the answers to @cb(@ctx). Takes @msg. Returns 0 or libnl's error. */
static int ask(struct nl_msg *msg, int (*cb)(struct nl_msg *, void *), void *ctx)
{
	struct nl_sock *sock = nl_socket_alloc();
	int rc;

	CHECK(sock && msg);
	rc = nl_connect(sock, NETLINK_ROUTE);
	if (rc == 0 && cb)
		(void)nl_socket_modify_cb(sock, NL_CB_VALID, NL_CB_CUSTOM, cb, ctx);
	if (rc == 0 && !cb) {
		rc = nl_send_sync(sock, msg);
		msg = NULL;
	} else if (rc == 0) {
		rc = nl_send_auto(sock, msg);
		rc = rc < 0 ? rc : nl_recvmsgs_default(sock);
	}
	nlmsg_free(msg);
	nl_socket_free(sock);
	return rc;
}

static struct nl_msg *about(int type, int flags, int family, unsigned index)
{
	const struct ifinfomsg info = {.ifi_family = (unsigned char)family, .ifi_index = (int)index};
	struct nl_msg *msg = nlmsg_alloc_simple(type, flags);

	CHECK(msg && nlmsg_append(msg, (void *)(uintptr_t)&info, sizeof info, NLMSG_ALIGNTO) == 0);
	return msg;
}

/* ---- settings ---- */

struct settings {
	bool stp, filters;
};

static int read_settings(struct nl_msg *msg, void *ctx)
{
	struct settings *ret = ctx;
	struct nlattr *info = nlmsg_find_attr(nlmsg_hdr(msg), sizeof(struct ifinfomsg), IFLA_LINKINFO);
	struct nlattr *data = info ? nla_find(nla_data(info), nla_len(info), IFLA_INFO_DATA) : NULL;
	struct nlattr *stp = data ? nla_find(nla_data(data), nla_len(data), IFLA_BR_STP_STATE) : NULL;
	struct nlattr *filters = data ? nla_find(nla_data(data), nla_len(data), IFLA_BR_VLAN_FILTERING) : NULL;

	ret->stp = stp && nla_get_u32(stp) != 0;
	ret->filters = filters && nla_get_u8(filters) != 0;
	return NL_OK;
}

static struct settings settings_of(const char *bridge)
{
	struct settings ret = {0};

	(void)ask(about(RTM_GETLINK, 0, AF_UNSPEC, if_nametoindex(bridge)), read_settings, &ret);
	return ret;
}

bool bridge_has_stp(const char *bridge)
{
	return settings_of(bridge).stp;
}

bool bridge_filters(const char *bridge)
{
	return settings_of(bridge).filters;
}

/* ---- its ports ---- */

struct search {
	int bridge; /* its index */
	uint32_t vlan;
	int port;    /* the index of one that is found; 0: any */
	int carries; /* of one that has the VLAN */
	uint32_t pvid;
	char *name;
	bool is_in;
	bool *tagged; /* receives the VLANs that are tagged on @port; may be NULL */
};

static void note_range(struct search *s, uint32_t first, const struct bridge_vlan_info *last)
{
	if (last->flags & BRIDGE_VLAN_INFO_PVID)
		s->pvid = last->vid;
	for (uint32_t id = first; s->tagged && id <= last->vid && id <= VLAN_LAST; id++)
		s->tagged[id] = !(last->flags & BRIDGE_VLAN_INFO_UNTAGGED);
}

/* Neighbouring VLANs come as the first and the last of them. */
static int read_vlans(struct nl_msg *msg, void *ctx)
{
	struct search *s = ctx;
	const struct ifinfomsg *info = nlmsg_data(nlmsg_hdr(msg));
	struct nlattr *master = nlmsg_find_attr(nlmsg_hdr(msg), sizeof *info, IFLA_MASTER);
	struct nlattr *spec = nlmsg_find_attr(nlmsg_hdr(msg), sizeof *info, IFLA_AF_SPEC), *at;
	char name[IFNAMSIZ], type[16] = "";
	uint32_t first = 0;
	int left;

	if (!spec || !master || (int)nla_get_u32(master) != s->bridge || (s->port && s->port != info->ifi_index))
		return NL_OK;
	if (s->port == 0 && if_indextoname((unsigned)info->ifi_index, name))
		links_type(name, type);
	nla_for_each_nested(at, spec, left)
	{
		struct bridge_vlan_info v;

		if (nla_type(at) != IFLA_BRIDGE_VLAN_INFO || nla_len(at) < (int)sizeof v)
			continue;
		memcpy(&v, nla_data(at), sizeof v);
		first = v.flags & BRIDGE_VLAN_INFO_RANGE_END ? first : v.vid;
		note_range(s, first, &v);
		if (first <= s->vlan && s->vlan <= v.vid && strcmp(type, "tun") != 0)
			s->carries = info->ifi_index;
	}
	return NL_OK;
}

static void look_for_vlan(struct search *s)
{
	struct nl_msg *msg = about(RTM_GETLINK, NLM_F_DUMP, AF_BRIDGE, 0);

	CHECK(nla_put_u32(msg, IFLA_EXT_MASK, RTEXT_FILTER_BRVLAN_COMPRESSED) == 0);
	(void)ask(msg, read_vlans, s);
}

/* A tap is a guest's. */
static void look_at_port(struct nl_object *object, void *ctx)
{
	struct rtnl_link *link = (struct rtnl_link *)object;
	struct search *s = ctx;
	const char *type = rtnl_link_get_type(link);

	if (rtnl_link_get_master(link) != s->bridge || (type && strcmp(type, "tun") == 0))
		return;
	(void)snprintf(s->name, IFNAMSIZ, "%s", rtnl_link_get_name(link));
	s->is_in |= rtnl_link_is_vlan(link) && rtnl_link_vlan_get_id(link) == (int)s->vlan;
}

static void look_for_ports(struct search *s)
{
	struct nl_sock *sock = nl_socket_alloc();
	struct nl_cache *links = NULL;

	CHECK(sock != NULL);
	if (nl_connect(sock, NETLINK_ROUTE) == 0 && rtnl_link_alloc_cache(sock, AF_UNSPEC, &links) == 0)
		nl_cache_foreach(links, look_at_port, s);
	nl_cache_free(links);
	nl_socket_free(sock);
}

enum bridge_way bridge_carries(const char *bridge, uint32_t vlan, char ret_port[IFNAMSIZ])
{
	struct search s = {.bridge = (int)if_nametoindex(bridge), .vlan = vlan, .name = ret_port};

	ret_port[0] = '\0';
	look_for_ports(&s);
	if (ret_port[0] == '\0')
		return BRIDGE_NO_PORT;
	look_for_vlan(&s);
	return s.carries && if_indextoname((unsigned)s.carries, ret_port) ? BRIDGE_CARRIES : BRIDGE_LACKS;
}

bool bridge_is_in(const char *bridge, uint32_t vlan)
{
	char port[IFNAMSIZ];
	struct search s = {.bridge = (int)if_nametoindex(bridge), .vlan = vlan, .name = port};

	look_for_ports(&s);
	return s.is_in;
}

/* ---- guests' ports ---- */

static int open_tap(const char *name, bool is_multiqueue, struct err *e)
{
	struct ifreq request = {.ifr_flags =
					IFF_TAP | IFF_NO_PI | IFF_VNET_HDR | (is_multiqueue ? IFF_MULTI_QUEUE : 0)};
	int fd = open("/dev/net/tun", O_RDWR | O_CLOEXEC | O_NONBLOCK), rc;

	(void)snprintf(request.ifr_name, sizeof request.ifr_name, "%s", name);
	if (fd >= 0 && ioctl(fd, TUNSETIFF, &request) == 0)
		return fd;
	rc = err_set(e, -errno, "cannot open tap device %s: %s", name, strerror(errno));
	if (fd >= 0)
		(void)close(fd);
	return rc;
}

int bridge_tap_open(const char *name, struct err *e)
{
	return open_tap(name, false, e);
}

/* As libvirt does it: the first byte keeps the bridge from taking the address of the port for its own. */
static int make_tap(const char *name, const char *mac, bool is_multiqueue, struct err *e)
{
	struct ifreq request = {.ifr_hwaddr.sa_family = ARPHRD_ETHER};
	uint8_t *a = (uint8_t *)request.ifr_hwaddr.sa_data;
	int fd = open_tap(name, is_multiqueue, e), rc = 0;

	if (fd < 0)
		return fd;
	if (sscanf(mac, "%hhx:%hhx:%hhx:%hhx:%hhx:%hhx", &a[0], &a[1], &a[2], &a[3], &a[4], &a[5]) != 6)
		rc = err_set(e, -EINVAL, "invalid MAC address '%s'", mac);
	a[0] = 0xfe;
	if (rc == 0 && (ioctl(fd, SIOCSIFHWADDR, &request) < 0 || ioctl(fd, TUNSETPERSIST, 1) < 0))
		rc = err_set(e, -errno, "cannot configure tap device %s: %s", name, strerror(errno));
	(void)close(fd);
	return rc;
}

static int join(const char *name, const char *bridge, const char *alias)
{
	struct rtnl_link *link = rtnl_link_alloc(), *wanted = rtnl_link_alloc();
	struct nl_sock *sock = nl_socket_alloc();
	int rc;

	CHECK(sock && link && wanted);
	rtnl_link_set_ifindex(link, (int)if_nametoindex(name));
	rtnl_link_set_master(wanted, (int)if_nametoindex(bridge));
	if (alias)
		rtnl_link_set_ifalias(wanted, alias);
	rc = nl_connect(sock, NETLINK_ROUTE);
	rc = rc < 0 ? rc : rtnl_link_change(sock, link, wanted, 0);
	rtnl_link_put(link);
	rtnl_link_put(wanted);
	nl_socket_free(sock);
	return rc;
}

static int change_vlans(const char *port, int type, uint32_t first, uint32_t last, unsigned flags)
{
	struct nl_msg *msg = about(type, 0, AF_BRIDGE, if_nametoindex(port));
	struct bridge_vlan_info from = {(uint16_t)(flags | BRIDGE_VLAN_INFO_RANGE_BEGIN), (uint16_t)first},
				to = {(uint16_t)(flags | BRIDGE_VLAN_INFO_RANGE_END), (uint16_t)last};
	struct nlattr *spec = nla_nest_start(msg, IFLA_AF_SPEC);

	CHECK(spec != NULL);
	if (first == last)
		to.flags = (uint16_t)flags;
	else
		CHECK(nla_put(msg, IFLA_BRIDGE_VLAN_INFO, sizeof from, &from) == 0);
	CHECK(nla_put(msg, IFLA_BRIDGE_VLAN_INFO, sizeof to, &to) == 0);
	(void)nla_nest_end(msg, spec);
	return ask(msg, NULL, NULL);
}

static int set_port_flag(const char *port, int flag, bool is_on)
{
	struct nl_msg *msg = about(RTM_SETLINK, 0, AF_BRIDGE, if_nametoindex(port));
	struct nlattr *settings = nla_nest_start(msg, IFLA_PROTINFO | NLA_F_NESTED);

	CHECK(settings != NULL && nla_put_u8(msg, flag, is_on) == 0);
	(void)nla_nest_end(msg, settings);
	return ask(msg, NULL, NULL);
}

void bridge_reflect(const char *port, bool is_on)
{
	(void)set_port_flag(port, IFLA_BRPORT_MODE, is_on);
}

bool bridge_stop_learning(const char *port)
{
	return set_port_flag(port, IFLA_BRPORT_LEARNING, false) == 0;
}

/* One that carries less than the bridge would make the whole bridge carry less.
 * While it is down it is in no VLAN at all: it gets the right one before anything can pass. */
int bridge_attach(const char *name, const char *bridge, uint32_t vlan, const char *alias, struct err *e)
{
	int rc;

	links_set_mtu(name, links_mtu(bridge));
	rc = join(name, bridge, alias);
	if (rc == 0 && vlan)
		rc = change_vlans(name, RTM_DELLINK, 1, VLAN_LAST, 0);
	if (rc == 0 && vlan)
		rc = change_vlans(name, RTM_SETLINK, vlan, vlan, BRIDGE_VLAN_INFO_PVID | BRIDGE_VLAN_INFO_UNTAGGED);
	if (rc == 0 && vlan && bridge_tap_vlan(name) != vlan)
		rc = -NLE_OPNOTSUPP;
	return rc == 0 ? 0 : err_set(e, -EIO, "cannot join VLAN %u of bridge '%s': %s", vlan, bridge, nl_geterror(rc));
}

int bridge_tap(const char *name, const char *bridge, uint32_t vlan, const char *mac, const char *alias,
	       bool is_multiqueue, struct err *e)
{
	int rc = make_tap(name, mac, is_multiqueue, e);

	return rc < 0 ? rc : bridge_attach(name, bridge, vlan, alias, e);
}

/* Taps of libvirt have no alias. */
uint32_t bridge_tap_vlan(const char *port)
{
	char bridge[IFNAMSIZ];
	struct search s = {.port = (int)if_nametoindex(port)};

	if (!links_is_ours(port) || !links_master(port, bridge))
		return 0;
	s.bridge = (int)if_nametoindex(bridge);
	look_for_vlan(&s);
	return s.pvid;
}

int bridge_set_trunk(const char *port, const char *bridge, const uint16_t (*ranges)[2], size_t n, struct err *e)
{
	bool has[VLAN_LAST + 2] = {0}, wants[VLAN_LAST + 2] = {0};
	struct search s = {.bridge = (int)if_nametoindex(bridge), .port = (int)if_nametoindex(port), .tagged = has};
	int rc = 0;

	look_for_vlan(&s);
	for (size_t i = 0; i < n; i++)
		memset(&wants[ranges[i][0]], true, ranges[i][1] + 1u - ranges[i][0]);
	has[s.pvid] = wants[s.pvid] = false;
	for (uint32_t first = 1, last = 1; first <= VLAN_LAST && rc == 0; first = ++last) {
		if (has[first] == wants[first])
			continue;
		while (has[last + 1] == has[first] && wants[last + 1] == wants[first])
			last++;
		rc = change_vlans(port, wants[first] ? RTM_SETLINK : RTM_DELLINK, first, last, 0);
	}
	return rc == 0 ? 0 : err_set(e, -EIO, "cannot set the trunk on bridge '%s': %s", bridge, nl_geterror(rc));
}

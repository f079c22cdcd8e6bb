/* SPDX-License-Identifier: Apache-2.0
 * Finds the ports below an interface. A device is below it if a chain of masters and VLANs leads from one to the other.
 * A bridge also has the ports of guests and containers, so a veth counts only where there is no hardware. */
#include "net/lan/ports.h"

#include "net/lan/dump.h"
#include "net/lan/lan.h"

#include <linux/ethtool.h>
#include <linux/sockios.h>
#include <netlink/attr.h>
#include <netlink/msg.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#define DEVICES_BELOW_MAX 64

static uint32_t speed_of(const char *name)
{
	struct ethtool_cmd settings = {.cmd = ETHTOOL_GSET};
	struct ifreq request = {.ifr_data = (void *)&settings};
	int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0), speed;

	if (fd < 0)
		return 0;
	text_fit(request.ifr_name, sizeof request.ifr_name, name);
	speed = ioctl(fd, SIOCETHTOOL, &request) == 0 ? (int)ethtool_cmd_speed(&settings) : 0;
	(void)close(fd);
	return speed > 0 ? (uint32_t)speed : 0;
}

static void add_port(struct nlmsghdr *link, struct lan_ports *ret)
{
	const struct ifinfomsg *head = nlmsg_data(link);
	const struct nlattr *name = nlmsg_find_attr(link, sizeof *head, IFLA_IFNAME);
	struct ethernet_port port = {.index = head->ifi_index,
				     .is_up = (head->ifi_flags & IFF_UP) != 0,
				     .carrier_losses = dump_u32(link, sizeof *head, IFLA_CARRIER_DOWN_COUNT)};

	if (!name || ret->n == LAN_PORTS_MAX)
		return;
	text_fit(port.name, sizeof port.name, nla_get_string(name));
	port.mbit = speed_of(port.name);
	ret->v[ret->n++] = port;
}

static bool is_directly_below(struct nlmsghdr *lower, struct nlmsghdr *upper)
{
	const struct ifinfomsg *low = nlmsg_data(lower), *up = nlmsg_data(upper);

	return strcmp(dump_link_kind(lower), "tun") != 0 &&
	       (low->ifi_index == dump_link_parent(upper) ||
		(int)dump_u32(lower, sizeof *low, IFLA_MASTER) == up->ifi_index);
}

static void collect(const struct buf *links, struct nlmsghdr *top, const char *kind, struct lan_ports *ret)
{
	struct nlmsghdr *queue[DEVICES_BELOW_MAX] = {top};
	size_t n = 1;

	for (size_t i = 0; i < n; i++) {
		if (strcmp(dump_link_kind(queue[i]), kind) == 0)
			add_port(queue[i], ret);
		for (struct nlmsghdr *m = dump_next(links, NULL); m && n < ARRAY_LEN(queue); m = dump_next(links, m))
			if (is_directly_below(m, queue[i]))
				queue[n++] = m;
	}
	CHECK(ret->n <= LAN_PORTS_MAX);
}

void lan_ports_find(const char *listen, struct lan_ports *ret)
{
	static const char *const kinds[] = {"", "dsa", "veth"};
	struct nlmsghdr *top = NULL;
	struct lan_place place;
	struct buf links = {0};
	struct err e = {0};

	*ret = (struct lan_ports){0};
	if (lan_find(listen, &place, &e) == 0 && dump_read(RTM_GETLINK, &links))
		top = dump_link(&links, (int)if_nametoindex(place.card));
	for (size_t i = 0; top && i < ARRAY_LEN(kinds) && ret->n == 0; i++)
		collect(&links, top, kinds[i], ret);
	buf_free(&links);
}

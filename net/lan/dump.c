/* SPDX-License-Identifier: Apache-2.0
 * Reads tables of rtnetlink without interpreting them. */
#include "net/lan/dump.h"

#include <netlink/attr.h>
#include <netlink/msg.h>
#include <netlink/netlink.h>
#include <string.h>

static int keep_cb(struct nl_msg *message, void *dump)
{
	static const uint8_t padding[NLMSG_ALIGNTO];
	const struct nlmsghdr *m = nlmsg_hdr(message);

	buf_append(dump, m, m->nlmsg_len);
	buf_append(dump, padding, NLMSG_ALIGN(m->nlmsg_len) - m->nlmsg_len);
	return NL_OK;
}

bool dump_read(int request, struct buf *ret)
{
	struct nl_sock *sock = nl_socket_alloc();
	struct rtgenmsg all = {.rtgen_family = AF_UNSPEC};
	bool is_complete;

	CHECK(sock != NULL);
	is_complete = nl_connect(sock, NETLINK_ROUTE) == 0 &&
		      nl_socket_modify_cb(sock, NL_CB_VALID, NL_CB_CUSTOM, keep_cb, ret) == 0 &&
		      nl_send_simple(sock, request, NLM_F_DUMP, &all, sizeof all) >= 0 &&
		      nl_recvmsgs_default(sock) == 0;
	nl_socket_free(sock);
	return is_complete;
}

struct nlmsghdr *dump_next(const struct buf *dump, struct nlmsghdr *previous)
{
	size_t at = previous ? (size_t)((uint8_t *)previous - dump->data) + NLMSG_ALIGN(previous->nlmsg_len) : 0;

	return at < dump->len ? (struct nlmsghdr *)(void *)(dump->data + at) : NULL;
}

uint32_t dump_u32(struct nlmsghdr *m, size_t header_bytes, int type)
{
	const struct nlattr *attribute = nlmsg_find_attr(m, (int)header_bytes, type);

	return attribute ? nla_get_u32(attribute) : 0;
}

struct nlmsghdr *dump_link(const struct buf *links, int index)
{
	struct nlmsghdr *m = dump_next(links, NULL);

	while (m && ((const struct ifinfomsg *)nlmsg_data(m))->ifi_index != index)
		m = dump_next(links, m);
	return m;
}

const char *dump_link_kind(struct nlmsghdr *link)
{
	const struct nlattr *info = nlmsg_find_attr(link, sizeof(struct ifinfomsg), IFLA_LINKINFO);
	const struct nlattr *kind = info ? nla_find(nla_data(info), nla_len(info), IFLA_INFO_KIND) : NULL;

	return kind ? nla_get_string(kind) : "";
}

/* The same attribute names the peer of a veth, and a parent in another namespace. */
int dump_link_parent(struct nlmsghdr *link)
{
	const char *kind = dump_link_kind(link);

	if ((strcmp(kind, "vlan") != 0 && strcmp(kind, "macvlan") != 0 && strcmp(kind, "ipvlan") != 0) ||
	    nlmsg_find_attr(link, sizeof(struct ifinfomsg), IFLA_LINK_NETNSID))
		return 0;
	return (int)dump_u32(link, sizeof(struct ifinfomsg), IFLA_LINK);
}

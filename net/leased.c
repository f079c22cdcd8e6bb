/* SPDX-License-Identifier: Apache-2.0
 * Uses rtnetlink directly, because the client package has no netlink library, and getifaddrs() omits the flag. */
#include "net/leased.h"

#include "net/internal.h"

#include <errno.h>
#include <linux/rtnetlink.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

static bool is_lease_of(struct nlmsghdr *message, const void *ip, size_t size)
{
	struct ifaddrmsg *entry = NLMSG_DATA(message);
	long left = (long)IFA_PAYLOAD(message);

	for (struct rtattr *a = IFA_RTA(entry); RTA_OK(a, left); a = RTA_NEXT(a, left))
		if ((a->rta_type == IFA_LOCAL || a->rta_type == IFA_ADDRESS) && RTA_PAYLOAD(a) == size &&
		    memcmp(RTA_DATA(a), ip, size) == 0)
			return !(entry->ifa_flags & IFA_F_PERMANENT);
	return false;
}

static bool find_lease(int fd, const void *ip, size_t size)
{
	struct nlmsghdr messages[1024];

	for (long left; (left = recv(fd, messages, sizeof messages, 0)) > 0;)
		for (struct nlmsghdr *m = messages; NLMSG_OK(m, left); m = NLMSG_NEXT(m, left))
			if (m->nlmsg_type != RTM_NEWADDR || is_lease_of(m, ip, size))
				return m->nlmsg_type == RTM_NEWADDR;
	return false;
}

bool net_address_is_leased(const char *address)
{
	const struct {
		struct nlmsghdr header;
		struct ifaddrmsg filter;
	} request = {.header = {.nlmsg_len = sizeof request,
				.nlmsg_type = RTM_GETADDR,
				.nlmsg_flags = NLM_F_REQUEST | NLM_F_DUMP}};
	union {
		struct sockaddr_storage any;
		struct sockaddr_in v4;
		struct sockaddr_in6 v6;
	} at;
	bool is_leased = false;
	int fd;

	if (net_parse_address(address, &at.any, NULL) < 0 ||
	    (fd = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_ROUTE)) < 0)
		return false;
	if (send(fd, &request, sizeof request, 0) > 0)
		is_leased = at.any.ss_family == AF_INET ? find_lease(fd, &at.v4.sin_addr, sizeof at.v4.sin_addr)
							: find_lease(fd, &at.v6.sin6_addr, sizeof at.v6.sin6_addr);
	(void)close(fd);
	return is_leased;
}

/* Unlike a dump of the addresses, bind() does not wait for a driver. */
bool net_address_is_gone(const char *address)
{
	union {
		struct sockaddr_storage storage;
		struct sockaddr any;
		struct sockaddr_in v4;
	} at;
	bool is_gone;
	int fd;

	if (net_parse_address(address, &at.storage, NULL) < 0 ||
	    (fd = socket(at.any.sa_family, SOCK_DGRAM | SOCK_CLOEXEC, 0)) < 0)
		return false;
	at.v4.sin_port = 0; /* IPv6 has its port in the same place */
	is_gone = bind(fd, &at.any, sizeof at.storage) < 0 && errno == EADDRNOTAVAIL;
	(void)close(fd);
	return is_gone;
}

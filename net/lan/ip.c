/* SPDX-License-Identifier: Apache-2.0
 * An IPv4 or IPv6 address as a value. */
#include "net/lan/ip.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

bool lan_ip_parse(const char *text, struct lan_ip *ret)
{
	struct lan_ip ip = {.is_v6 = strchr(text, ':') != NULL};

	if (inet_pton(ip.is_v6 ? AF_INET6 : AF_INET, text, ip.bytes) != 1)
		return false;
	*ret = ip;
	return true;
}

const char *lan_ip_format(const struct lan_ip *ip, char ret[LAN_ADDRESS_BYTES_MAX])
{
	CHECK(inet_ntop(ip->is_v6 ? AF_INET6 : AF_INET, ip->bytes, ret, LAN_ADDRESS_BYTES_MAX) != NULL);
	return ret;
}

bool lan_ip_equal(const struct lan_ip *a, const struct lan_ip *b)
{
	return a->is_v6 == b->is_v6 && memcmp(a->bytes, b->bytes, sizeof a->bytes) == 0;
}

bool lan_ip_within(const struct lan_ip *ip, const char *subnet)
{
	const size_t length = strcspn(subnet, "/"), all = 8 * lan_ip_size(ip);
	const size_t bits = subnet[length] ? strtoul(subnet + length + 1, NULL, 10) : all;
	char text[LAN_ADDRESS_BYTES_MAX];
	struct lan_ip base;

	(void)snprintf(text, sizeof text, "%.*s", (int)length, subnet);
	if (!lan_ip_parse(text, &base) || base.is_v6 != ip->is_v6 || bits > all)
		return false;
	return memcmp(base.bytes, ip->bytes, bits / 8) == 0 &&
	       (bits % 8 == 0 || (base.bytes[bits / 8] ^ ip->bytes[bits / 8]) >> (8 - bits % 8) == 0);
}

bool lan_ip_is_group(const struct lan_ip *ip)
{
	return ip->is_v6 ? ip->bytes[0] == 0xff : ip->bytes[0] >= 224;
}

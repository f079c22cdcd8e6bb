/* SPDX-License-Identifier: Apache-2.0
 * An IPv4 or IPv6 address as a value. [any] */
#ifndef KEDGE_LAN_IP_H
#define KEDGE_LAN_IP_H

#include "base/base.h"

#define LAN_ADDRESS_BYTES_MAX 46

/* The unused bytes are zero. */
struct lan_ip {
	bool is_v6;
	uint8_t bytes[16];
};

/* False: @text is no address. */
bool lan_ip_parse(const char *text, struct lan_ip *ret);
const char *lan_ip_format(const struct lan_ip *ip, char ret[LAN_ADDRESS_BYTES_MAX]);
bool lan_ip_equal(const struct lan_ip *a, const struct lan_ip *b);
/* Whether @ip is in @subnet, which is an address with an optional prefix length. */
bool lan_ip_within(const struct lan_ip *ip, const char *subnet);
/* Whether it is a multicast address, or IPv4's limited broadcast. */
bool lan_ip_is_group(const struct lan_ip *ip);

static inline size_t lan_ip_size(const struct lan_ip *ip)
{
	return ip->is_v6 ? 16 : 4;
}

#endif

/* SPDX-License-Identifier: Apache-2.0
 * An IPv4 or IPv6 subnet as a value. [any] */
#ifndef KEDGE_LAN_PREFIX_H
#define KEDGE_LAN_PREFIX_H

#include "net/lan/ip.h"

#define LAN_PREFIX_BYTES_MAX 50

/* An address has all bits. It has no padding, and unused bytes are 0. */
struct lan_prefix {
	struct lan_ip ip;
	uint8_t bits;
};

/* "10.0.0.5" or "10.0.0.0/8". Host bits are kept. */
bool lan_prefix_parse(const char *text, struct lan_prefix *ret);
/* An address is written without a length. */
void lan_prefix_format(const struct lan_prefix *p, char ret[LAN_PREFIX_BYTES_MAX]);
bool lan_prefix_is_address(const struct lan_prefix *p);
/* Without its host bits. */
struct lan_prefix lan_prefix_subnet(struct lan_prefix p);
bool lan_prefix_contains(const struct lan_prefix *outer, const struct lan_prefix *inner);
bool lan_prefix_overlaps(const struct lan_prefix *a, const struct lan_prefix *b);

/* In host byte order. */
struct lan_prefix lan_prefix_of_ipv4(uint32_t address, uint8_t bits);
uint32_t lan_prefix_ipv4(const struct lan_prefix *p);

#endif

/* SPDX-License-Identifier: Apache-2.0
 * An IPv4 or IPv6 subnet as a value. */
#include "net/lan/prefix.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static uint8_t all_bits(const struct lan_prefix *p)
{
	return (uint8_t)(8 * lan_ip_size(&p->ip));
}

bool lan_prefix_parse(const char *text, struct lan_prefix *ret)
{
	char address[LAN_ADDRESS_BYTES_MAX] = "", *end = NULL;
	size_t n = strcspn(text, "/");
	struct lan_prefix p = {0};
	unsigned long bits;

	if (n >= sizeof address || (text[n] && !isdigit((unsigned char)text[n + 1])))
		return false;
	memcpy(address, text, n);
	if (!lan_ip_parse(address, &p.ip))
		return false;
	bits = text[n] ? strtoul(text + n + 1, &end, 10) : all_bits(&p);
	if ((end && *end) || bits > all_bits(&p))
		return false;
	p.bits = (uint8_t)bits;
	*ret = p;
	return true;
}

void lan_prefix_format(const struct lan_prefix *p, char ret[LAN_PREFIX_BYTES_MAX])
{
	(void)lan_ip_format(&p->ip, ret);
	if (!lan_prefix_is_address(p))
		(void)snprintf(ret + strlen(ret), LAN_PREFIX_BYTES_MAX - strlen(ret), "/%u", p->bits);
}

bool lan_prefix_is_address(const struct lan_prefix *p)
{
	return p->bits == all_bits(p);
}

struct lan_prefix lan_prefix_subnet(struct lan_prefix p)
{
	CHECK(p.bits <= all_bits(&p));
	for (size_t i = p.bits / 8; i < sizeof p.ip.bytes; i++)
		p.ip.bytes[i] &= i == p.bits / 8u ? (uint8_t)(0xff00 >> p.bits % 8) : 0;
	return p;
}

bool lan_prefix_contains(const struct lan_prefix *outer, const struct lan_prefix *inner)
{
	struct lan_prefix a = lan_prefix_subnet(*outer), b = *inner;

	if (inner->bits < outer->bits || inner->ip.is_v6 != outer->ip.is_v6)
		return false;
	b.bits = outer->bits;
	b = lan_prefix_subnet(b);
	return lan_ip_equal(&a.ip, &b.ip);
}

bool lan_prefix_overlaps(const struct lan_prefix *a, const struct lan_prefix *b)
{
	return lan_prefix_contains(a, b) || lan_prefix_contains(b, a);
}

struct lan_prefix lan_prefix_of_ipv4(uint32_t address, uint8_t bits)
{
	struct lan_prefix p = {.bits = bits};

	address = htonl(address);
	memcpy(p.ip.bytes, &address, sizeof address);
	return p;
}

uint32_t lan_prefix_ipv4(const struct lan_prefix *p)
{
	uint32_t address;

	CHECK(!p->ip.is_v6);
	memcpy(&address, p->ip.bytes, sizeof address);
	return ntohl(address);
}

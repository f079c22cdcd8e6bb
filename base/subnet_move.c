/* SPDX-License-Identifier: Apache-2.0
 * Moves the addresses in a text from one subnet to another.
 *
 * An address is four numbers that are no part of a longer word. A prefix length follows only if it ends a word too, so
 * that the path of a URL is not taken for one. An address that is in both subnets stays. A subnet that is wider than
 * the old one matches if it does not also cover the new one, and has no counterpart: only its author knows what else it
 * is meant for. */
#include "base/subnet_move.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr uint8_t IPV4_BITS = 32;
constexpr uint8_t SUBNET_BITS_MIN = 8;
constexpr uint8_t SUBNET_BITS_MAX = 30;

static uint32_t host_mask(uint8_t bits)
{
	return (uint32_t)((uint64_t)UINT32_MAX >> bits);
}

static bool contains(struct ipv4_subnet outer, struct ipv4_subnet inner)
{
	return inner.bits >= outer.bits && ((outer.address ^ inner.address) & ~host_mask(outer.bits)) == 0;
}

static bool continues_word(const char *c)
{
	return isalnum((unsigned char)c[0]) || (c[0] == '.' && isalnum((unsigned char)c[1]));
}

/* Reads the address or subnet that begins at @text, and returns its length; 0 if there is none. */
static size_t read_address(const char *text, struct ipv4_subnet *ret)
{
	size_t n = strspn(text, "0123456789."), digits;
	char word[INET_ADDRSTRLEN];
	struct in_addr address;
	unsigned long bits;

	n -= n > 0 && text[n - 1] == '.';
	if (n >= sizeof word || continues_word(text + n))
		return 0;
	(void)snprintf(word, sizeof word, "%.*s", (int)n, text);
	if (inet_pton(AF_INET, word, &address) != 1)
		return 0;
	*ret = (struct ipv4_subnet){ntohl(address.s_addr), IPV4_BITS};
	digits = text[n] == '/' ? strspn(text + n + 1, "0123456789") : 0;
	bits = digits > 0 ? strtoul(text + n + 1, nullptr, 10) : UINT8_MAX;
	if (bits > IPV4_BITS || continues_word(text + n + 1 + digits) || text[n + 1 + digits] == '/')
		return n;
	ret->bits = (uint8_t)bits;
	return n + 1 + digits;
}

static int parse_subnet(const char *field, const char *text, struct ipv4_subnet *ret, struct err *e)
{
	size_t n = read_address(text, ret);

	if (n == 0 || text[n] || ret->bits < SUBNET_BITS_MIN || ret->bits > SUBNET_BITS_MAX)
		return err_set_in(e, -EINVAL, field,
				  "invalid subnet '%.60s': expected one of IPv4 from /8 to /30, such as 192.168.1.0/24",
				  text);
	ret->address &= ~host_mask(ret->bits);
	return 0;
}

int subnet_move_parse(const char *from, const char *to, struct subnet_move *ret, struct err *e)
{
	if (parse_subnet("from", from, &ret->from, e) < 0 || parse_subnet("to", to, &ret->to, e) < 0)
		return -EINVAL;
	if (ret->from.address == ret->to.address && ret->from.bits == ret->to.bits)
		return err_set_in(e, -EINVAL, "to", "the old and the new subnet are the same");
	return 0;
}

/* Returns false if the new subnet is too small for @old, which is in the old one. */
static bool find_counterpart(const struct subnet_move *move, struct ipv4_subnet old, struct ipv4_subnet *ret)
{
	uint32_t host = old.address - move->from.address, last = host_mask(move->to.bits);
	uint8_t bits = old.bits == move->from.bits ? move->to.bits : old.bits;

	if (host == 0 && old.bits == move->from.bits)
		*ret = move->to;
	else if (contains(move->to, (struct ipv4_subnet){old.address, IPV4_BITS}))
		*ret = (struct ipv4_subnet){old.address, bits};
	else if (host < last || (host == last && move->to.bits == move->from.bits))
		*ret = (struct ipv4_subnet){move->to.address + host, bits};
	else
		return false;
	return contains(move->to, *ret);
}

static bool is_match(const struct subnet_move *move, struct ipv4_subnet found, struct subnet_match *ret)
{
	struct ipv4_subnet moved;

	ret->moved[0] = '\0';
	if (found.bits < move->from.bits)
		return contains(found, move->from) && !contains(found, move->to);
	if (!contains(move->from, found))
		return false;
	if (!find_counterpart(move, found, &moved))
		return true;
	CHECK(inet_ntop(AF_INET, &(struct in_addr){htonl(moved.address)}, ret->moved, sizeof ret->moved));
	if (moved.bits < IPV4_BITS)
		(void)snprintf(ret->moved + strlen(ret->moved), sizeof "/255", "/%u", moved.bits);
	return moved.address != found.address || moved.bits != found.bits;
}

bool subnet_move_next(const struct subnet_move *move, const char *text, struct subnet_match *match)
{
	for (size_t at = match->at + match->length; text[at]; at++) {
		struct ipv4_subnet found;
		size_t n;

		if (at > 0 && (isalnum((unsigned char)text[at - 1]) || text[at - 1] == '.'))
			continue;
		n = read_address(text + at, &found);
		if (n > 0 && is_match(move, found, match)) {
			match->at = at;
			match->length = n;
			return true;
		}
	}
	return false;
}

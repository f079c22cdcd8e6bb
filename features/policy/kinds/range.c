/* SPDX-License-Identifier: Apache-2.0
 * Parses and compares ranges of addresses and ports. */
#include "features/policy/kinds/range.h"

#include <arpa/inet.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#define BOUND_BYTES 16

struct range {
	enum { SPACE_ALL, SPACE_IPV4, SPACE_IPV6, SPACE_TCP, SPACE_UDP } space;
	bool is_any;
	uint8_t first[BOUND_BYTES], last[BOUND_BYTES]; /* big-endian */
};

static bool read_subnet(const char *text, struct range *ret)
{
	char address[INET6_ADDRSTRLEN] = "", *end = NULL;
	bool is_v6 = strchr(text, ':') != NULL;
	size_t n = strcspn(text, "/"), bits = is_v6 ? 128 : 32;
	size_t prefix = text[n] ? strtoul(text + n + 1, &end, 10) : bits;

	if (n >= sizeof address || prefix > bits || (end && (*end || end == text + n + 1)))
		return false;
	memcpy(address, text, n);
	*ret = (struct range){.space = is_v6 ? SPACE_IPV6 : SPACE_IPV4, .is_any = prefix == 0};
	if (inet_pton(is_v6 ? AF_INET6 : AF_INET, address, ret->first) != 1)
		return false;
	memcpy(ret->last, ret->first, BOUND_BYTES);
	for (size_t i = prefix; i < bits; i++) {
		ret->first[i / 8] &= (uint8_t)~(0x80u >> i % 8);
		ret->last[i / 8] |= (uint8_t)(0x80u >> i % 8);
	}
	return true;
}

static bool read_ports(const char *text, struct range *ret)
{
	char *end;
	unsigned long first = strtoul(text, &end, 10), last = *end == '-' ? strtoul(end + 1, &end, 10) : first;
	bool is_udp = strcmp(end, "/udp") == 0;

	*ret = (struct range){.space = is_udp ? SPACE_UDP : SPACE_TCP,
			      .first = {(uint8_t)(first >> 8), (uint8_t)first},
			      .last = {(uint8_t)(last >> 8), (uint8_t)last}};
	return (!*end || is_udp || strcmp(end, "/tcp") == 0) && last > 0 && first <= last && last <= UINT16_MAX;
}

static bool read_range(const char *text, struct range *ret)
{
	*ret = (struct range){.space = SPACE_ALL, .is_any = true};
	return strcmp(text, RANGE_ANY) == 0 || read_subnet(text, ret) || read_ports(text, ret);
}

static bool is_within(const struct range *a, const struct range *b)
{
	return b->space == SPACE_ALL || (a->space == b->space && memcmp(a->first, b->first, BOUND_BYTES) >= 0 &&
					 memcmp(a->last, b->last, BOUND_BYTES) <= 0);
}

bool range_matches(const char *value, enum range_relation relation, const char *other)
{
	struct range a, b;

	if (!read_range(value, &a) || !read_range(other, &b))
		return strcmp(value, other) == 0;
	if (relation != RANGE_OVERLAPS)
		return is_within(&a, &b) && (relation == RANGE_WITHIN || is_within(&b, &a));
	if (b.is_any || a.space == SPACE_ALL)
		return a.is_any;
	return a.space == b.space && memcmp(a.first, b.last, BOUND_BYTES) <= 0 &&
	       memcmp(b.first, a.last, BOUND_BYTES) <= 0;
}

bool range_is_covered(const char *whole, const char *const *values, size_t n)
{
	struct range rest, part;

	if (!read_range(whole, &rest))
		return false;
	for (size_t i = 0; i < n;) {
		size_t at = rest.space == SPACE_IPV6 ? BOUND_BYTES : rest.space == SPACE_IPV4 ? 4 : 2;

		if (!read_range(values[i++], &part))
			continue;
		if (is_within(&rest, &part))
			return true;
		if (part.space != rest.space || memcmp(part.first, rest.first, BOUND_BYTES) > 0 ||
		    memcmp(part.last, rest.first, BOUND_BYTES) < 0)
			continue;
		memcpy(rest.first, part.last, BOUND_BYTES);
		while (at > 0 && ++rest.first[at - 1] == 0)
			at--;
		i = 0;
	}
	return false;
}

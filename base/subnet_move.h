/* SPDX-License-Identifier: Apache-2.0
 * Finds the addresses of an IPv4 subnet in a text, and their counterparts in another subnet. Everything is [any]. */
#ifndef KEDGE_BASE_SUBNET_MOVE_H
#define KEDGE_BASE_SUBNET_MOVE_H

#include "base/base.h"

struct ipv4_subnet {
	uint32_t address; /* in host byte order */
	uint8_t bits;
};

struct subnet_move {
	struct ipv4_subnet from, to; /* without host bits */
};

/* An address or a subnet in a text that the move concerns. */
struct subnet_match {
	size_t at, length;
	char moved[sizeof "255.255.255.255/255"]; /* "": it has no counterpart */
};

/* Reads two subnets such as 192.168.1.0/24. Returns 0 or -EINVAL. */
[[nodiscard]] int subnet_move_parse(const char *from, const char *to, struct subnet_move *ret, struct err *e);

/* Finds the next match in @text after @match, which starts zeroed. An address keeps its host number. */
bool subnet_move_next(const struct subnet_move *move, const char *text, struct subnet_match *match);

#endif

/* SPDX-License-Identifier: Apache-2.0
 * Decides which of the addresses that a hub sends a site keeps. */
#include "features/fleet/rules.h"

#include <string.h>

static bool have_one_in_common(const char *first, const char *second)
{
	struct fleet_address a[FLEET_ADDRESSES_MAX], b[FLEET_ADDRESSES_MAX];
	size_t n_a = fleet_addresses_parse(first, a), n_b = fleet_addresses_parse(second, b);

	for (size_t i = 0; i < n_a; i++)
		for (size_t k = 0; k < n_b; k++)
			if (strcmp(a[i].host, b[k].host) == 0 && strcmp(a[i].port, b[k].port) == 0)
				return true;
	return false;
}

const char *fleet_choose_addresses(const struct fleet_addresses *message, const char *link, const char *told)
{
	struct fleet_address parsed[FLEET_ADDRESSES_MAX];

	if (fleet_addresses_parse(message->given, parsed) > 0)
		return message->given;
	if (!told[0] && strcmp(message->nodes, link) == 0)
		return told;
	return have_one_in_common(message->nodes, link) || have_one_in_common(message->nodes, told) ? message->nodes
												    : told;
}

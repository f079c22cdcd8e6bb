/* SPDX-License-Identifier: Apache-2.0
 * Evaluates a guest's firewall rules. */
#include "net/lan/policy.h"

#include <netlink/addr.h>
#include <string.h>

static bool contains(const char *subnet, const char *address)
{
	int family = strchr(address, ':') ? AF_INET6 : AF_INET;
	struct nl_addr *a = NULL, *b = NULL;
	bool ret = nl_addr_parse(subnet, family, &a) == 0 && nl_addr_parse(address, family, &b) == 0 &&
		   nl_addr_cmp_prefix(a, b) == 0;

	nl_addr_put(a);
	nl_addr_put(b);
	return ret;
}

bool lan_rules_admit(const struct lan_rule *rules, size_t n, const char *source, uint16_t port)
{
	bool is_open = true;

	for (const struct lan_rule *r = rules; r < rules + n; r++) {
		bool has_port = r->first == 0 || (!r->is_udp && port >= r->first && port <= r->last);

		if (!r->in)
			continue;
		if (has_port && (r->net[0] == '\0' || contains(r->net, source)))
			return true;
		is_open = false;
	}
	return is_open;
}

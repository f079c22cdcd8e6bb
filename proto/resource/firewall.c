/* SPDX-License-Identifier: Apache-2.0
 * The fields of a firewall rule. */
#include "proto/resource/table.h"

#include <netinet/in.h>
#include <stdlib.h>
#include <strings.h>

#define S struct firewall_port
static const struct field port_fields[] = {
	{"port", "TCP port or port range; append /udp for UDP", TEXT(port), .required = true, .example = "53/udp"},
};
static const struct kind port_kind = {"port", "a port", "ports", FIELDS(port_fields)};
#undef S

#define S struct firewall_rule
static const struct field rule_fields[] = {
	{"from", "source of inbound traffic: an IP address, a subnet, or any", TEXT(from), .required = true,
	 .instead = "to", .example = "192.168.1.0/24"},
	{"to", "destination of outbound traffic: an IP address, a subnet, or any", TEXT(to), .example = "any"},
	{"ports", "destination ports; all ports if omitted", LIST(ports, port_kind), .by_name = true,
	 .example = "[22, 8000-8100, 53/udp]"},
	{"protocol",
	 "tcp, udp, icmp, gre, esp, ah, ospf, pim, vrrp, sctp or a number; if omitted, that of the ports, or any",
	 TEXT(protocol), .example = "udp"},
	{"deny", "block the traffic instead of allowing it", BOOL(deny), .preset = "false"},
};
const struct kind firewall_rule_kind = {"rule", "a rule", "traffic to allow or deny", FIELDS(rule_fields)};
#undef S

bool firewall_rule_opens_ports(const struct firewall_rule *rule)
{
	const unsigned long number = strtoul(rule->protocol, NULL, 10);

	return !rule->deny && (!rule->protocol[0] || number == IPPROTO_TCP || number == IPPROTO_UDP ||
			       strcasecmp(rule->protocol, "tcp") == 0 || strcasecmp(rule->protocol, "udp") == 0);
}

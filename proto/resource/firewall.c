/* SPDX-License-Identifier: Apache-2.0
 * The fields of a firewall rule. */
#include "proto/resource/table.h"

#define S struct firewall_port
static const struct field port_fields[] = {
	{"port", "TCP port or port range; append /udp for UDP", TEXT(port), .required = true, .example = "53/udp"},
};
static const struct kind port_kind = {"port", "a port", "ports", FIELDS(port_fields)};
#undef S

#define S struct firewall_rule
static const struct field rule_fields[] = {
	{"from", "allowed source of inbound traffic: an IP address, a subnet, or any", TEXT(from), .required = true,
	 .instead = "to", .example = "192.168.1.0/24"},
	{"to", "allowed destination of outbound traffic: an IP address, a subnet, or any", TEXT(to), .example = "any"},
	{"ports", "allowed ports; all ports if omitted", LIST(ports, port_kind), .by_name = true,
	 .example = "[22, 8000-8100, 53/udp]"},
};
const struct kind firewall_rule_kind = {"rule", "a rule", "allowed traffic", FIELDS(rule_fields)};
#undef S

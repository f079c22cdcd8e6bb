/* SPDX-License-Identifier: Apache-2.0
 * What a guest's NIC may send and receive: its firewall rules and the exceptions from anti-spoofing. */
#ifndef KEDGE_LAN_POLICY_H
#define KEDGE_LAN_POLICY_H

#include "net/lan/ip.h"

#define LAN_RULES_MAX 528

/* Allows or denies connections that begin outside (@in) or inside. */
struct lan_rule {
	bool in, denies;
	char net[LAN_ADDRESS_BYTES_MAX + 4]; /* the other end: an address or a network; "": any */
	bool is_udp;
	uint8_t protocol;     /* of a rule without ports; 0: any. IPPROTO_ICMP includes ICMPv6. */
	uint16_t first, last; /* port; 0: all */
	uint16_t index;       /* in the VM's document */
};

#define LAN_TRUNK_RANGES_MAX 16
#define LAN_EXTRA_MAX        8

/* What a packet from a managed network may reach of the services that trust its node (net/lan/filter_trusted.h). */
enum lan_pass : uint8_t { PASS_NONE, PASS_API /* the members' TCP port */, PASS_ALL };

/* Of one NIC. It has no padding. */
struct lan_options {
	bool is_unplugged, allows_any_mac;
	bool forwards;                 /* it may send IP packets with any source address */
	enum lan_pass pass, rule_pass; /* of any packet, and of one that matches a lan_rule_is_explicit() */
	uint8_t n_extra;               /* further addresses or subnets that it may use, despite lan_limits.address */
	char extra[LAN_EXTRA_MAX][LAN_ADDRESS_BYTES_MAX + 4];
	uint16_t n_trunk, trunk[LAN_TRUNK_RANGES_MAX][2]; /* the first and the last of each range of tagged VLANs */
};

/* [worker] Check that the bridge of @device can serve @options, and make switches learn @mac in each VLAN. */
[[nodiscard]] int lan_trunk_announce(const char *device, const char *mac, const struct lan_options *options,
				     struct err *e);

struct lan_limits {
	char address[LAN_ADDRESS_BYTES_MAX]; /* it speaks as no other; "": as it likes */
	size_t n;
	struct lan_rule rules[LAN_RULES_MAX]; /* see lan_rules_judge() */
	uint64_t bandwidth;                   /* bytes per second in each direction; 0: any */
	bool filters_ping;
	struct lan_options options;
};

/* The first packet of a connection, or a ping. */
struct lan_flow {
	bool in;
	struct lan_ip peer;
	uint8_t protocol; /* IPPROTO_ICMP for a ping of either family */
	uint16_t port;    /* its destination */
};

struct lan_verdict {
	bool passes;
	const struct lan_rule *rule; /* that decided; NULL: the default of the direction */
};

/* [any] What filter_guest() does with @flow. The first matching rule decides. Without one, it passes if no rule allows
 * anything in its direction, or if it is a ping and not @filters_ping. */
struct lan_verdict lan_rules_judge(const struct lan_rule *rules, size_t n, bool filters_ping,
				   const struct lan_flow *flow);
/* [any] Whether any rule allows traffic in that direction, which blocks all other. */
bool lan_rules_restrict(const struct lan_rule *rules, size_t n, bool in);
/* [any] Whether @rule allows outbound traffic by naming both its destination and its ports. */
bool lan_rule_is_explicit(const struct lan_rule *rule);
/* [any] The pass that filter_guest() gives the outbound @flow. */
enum lan_pass lan_limits_pass(const struct lan_limits *limits, const struct lan_flow *flow);
/* [any] Whether the NIC's own address and grants let it claim @ip. The addresses of other VMs are not considered. */
bool lan_limits_grant(const struct lan_limits *limits, const struct lan_ip *ip);
/* [any] Whether a guest's firewall accepts TCP connections from @source to @port. */
bool lan_rules_admit(const struct lan_rule *rules, size_t n, const char *source, uint16_t port);

#endif

/* SPDX-License-Identifier: Apache-2.0
 * What a guest's NIC may send and receive: its firewall rules and the exceptions from anti-spoofing. */
#ifndef KEDGE_LAN_POLICY_H
#define KEDGE_LAN_POLICY_H

#include "base/base.h"

#define LAN_ADDRESS_BYTES_MAX 46

#define LAN_RULES_MAX 512

/* Lets something through that begins outside (@in) or inside. */
struct lan_rule {
	bool in;
	char net[LAN_ADDRESS_BYTES_MAX + 4]; /* the other end: an address or a network; "": any */
	bool is_udp;
	uint16_t first, last; /* port; 0: all, and every protocol */
};

#define LAN_TRUNK_RANGES_MAX 16
#define LAN_EXTRA_MAX        8

/* Of one NIC. It has no padding. */
struct lan_options {
	bool is_unplugged, allows_any_mac;
	bool forwards;   /* it may send IP packets with any source address */
	uint8_t n_extra; /* further addresses or subnets that it may use, despite lan_limits.address */
	char extra[LAN_EXTRA_MAX][LAN_ADDRESS_BYTES_MAX + 4];
	uint16_t n_trunk, trunk[LAN_TRUNK_RANGES_MAX][2]; /* the first and the last of each range of tagged VLANs */
};

/* [worker] Check that the bridge of @device can serve @options, and make switches learn @mac in each VLAN. */
int lan_trunk_announce(const char *device, const char *mac, const struct lan_options *options,
		       struct err *e) KEDGE_MUST_CHECK;

struct lan_limits {
	char address[LAN_ADDRESS_BYTES_MAX]; /* it speaks as no other; "": as it likes */
	size_t n;
	struct lan_rule rules[LAN_RULES_MAX]; /* where none is for a direction, all passes */
	uint64_t bandwidth;                   /* bytes per second in each direction; 0: any */
	bool filters_ping;
	struct lan_options options;
};

/* [any] Whether a guest's firewall accepts TCP connections from @source to @port. */
bool lan_rules_admit(const struct lan_rule *rules, size_t n, const char *source, uint16_t port);

#endif

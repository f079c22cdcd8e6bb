/* SPDX-License-Identifier: Apache-2.0
 * nftables by libnftables, which takes its language as text. Debian 12's wants an end of line before each brace.
 * Protocols are numbers (1: ICMP, 58: that of IPv6, 17: UDP), since a small machine lacks the file with their names. */
#include "net/lan/filter.h"

#include "net/lan/drops.h"
#include "net/lan/tables.h"
#include "net/lan/filter_trusted.h"

#include <netinet/in.h>
#include <stdio.h>
#include <string.h>

#define GIVEN "_given" /* behind a device's name: its second table */
#define CUT   "_cut"

#define SPOOFED       "spoofed"
#define SPOOF_COUNTER "counter " SPOOFED " {\n}\n"
#define PASS_PROBES   "meta mark %#x accept\n"
#define SECOND_TAG    "vlan type { 8021q, 8021ad }"

const char *const filter_directions[FILTER_DIRECTIONS] = {"outbound", "inbound"};

/* No connections are known at this place, so what an answer is has to be told otherwise: of TCP all but the first
 * segment, of UDP what comes from where something was sent to. */
static void add_sets(struct buf *text, const char *name)
{
	for (int version = 4; version <= 6; version += 2)
		buf_printf(text,
			   "set %s%d {\ntype ipv%d_addr . inet_service . inet_service\nflags dynamic,timeout\n"
			   "timeout 3m\nsize 65535\n}\n",
			   name, version, version);
}

static void add_match(struct buf *text, const struct lan_rule *rule)
{
	if (rule->net[0])
		buf_printf(text, "%s %s %s", strchr(rule->net, ':') ? "ip6" : "ip", rule->in ? "saddr" : "daddr",
			   rule->net);
	if (rule->first)
		buf_printf(text, " %s dport %u-%u", rule->is_udp ? "udp" : "tcp", rule->first, rule->last);
	else if (rule->protocol)
		buf_printf(text, rule->protocol == IPPROTO_ICMP ? " meta l4proto { %u, 58 }" : " meta l4proto %u",
			   rule->protocol);
}

/* Count and drop what matches @rule, or everything. Broadcasts and flooded frames may be another project's traffic, so
 * an inbound drop is recorded only if it was addressed to @mac. */
static void add_block(struct buf *text, const char *mac, bool in, const struct lan_rule *rule, enum drop_reason reason)
{
	if (in) {
		if (rule)
			add_match(text, rule);
		buf_printf(text, " ether daddr != %s counter name \"%s\" drop\n", mac, filter_directions[in]);
	}
	if (rule)
		add_match(text, rule);
	buf_printf(text, " counter name \"%s\"", filter_directions[in]);
	drops_add_verdict(text, reason, rule ? rule->index : 0);
}

/* What passes whatever the rules are: replies, which for UDP are in the set @asked, and what a network needs to work.
 * Without IGMP's queries and reports, a snooping switch removes the guest from its multicast groups. */
static void add_exemptions(struct buf *text, bool in, const char *asked)
{
	buf_printf(text, "tcp flags & (syn | ack) != syn return\n"
			 "icmp type != echo-request return\nicmpv6 type != echo-request return\n"
			 "ether type != { ip, ip6 } return\n"
			 "udp sport { 67, 68, 546, 547 } udp dport { 67, 68, 546, 547 } return\n"
			 "ip frag-off & 0x1fff != 0 return\n");
	for (int version = 4; version <= 6; version += 2)
		buf_printf(text, "%s %s . udp sport . udp dport @%s%d return\n", version == 4 ? "ip" : "ip6",
			   in ? "saddr" : "daddr", asked, version);
	buf_printf(text, "ip protocol 2 ip daddr 224.0.0.0/4 return\n");
}

/* The chain for what goes @in, or out. lan_rules_judge() predicts it. */
static void add_rules(struct buf *text, const char *mac, const struct lan_limits *limits, bool in, const char *asked)
{
	buf_printf(text, "chain %s_tagged {\n", filter_directions[in]);
	add_block(text, mac, in, NULL, in ? DROP_TAGGED_IN : DROP_TAGGED_OUT);
	/* The rules cannot see behind a priority tag, but the receiver would. */
	buf_printf(text, "}\nchain %s {\n", filter_directions[in]);
	buf_printf(text, "vlan type { ip, ip6, 8021q, 8021ad } goto %s_tagged\n", filter_directions[in]);
	buf_printf(text, "ether type 8021ad goto %s_tagged\n", filter_directions[in]);
	add_exemptions(text, in, asked);
	for (const struct lan_rule *rule = limits->rules; rule < limits->rules + limits->n; rule++) {
		if (rule->in == in && rule->denies) {
			add_block(text, mac, in, rule, in ? DROP_DENIED_IN : DROP_DENIED_OUT);
		} else if (rule->in == in) {
			add_match(text, rule);
			buf_printf(text, " return\n");
		}
	}
	if (!limits->filters_ping)
		buf_printf(text, "meta l4proto { 1, 58 } return\n");
	if (lan_rules_restrict(limits->rules, limits->n, in))
		add_block(text, mac, in, NULL, in ? DROP_UNMATCHED_IN : DROP_UNMATCHED_OUT);
	buf_printf(text, "}\n");
}

/* What the other direction may answer to. It follows the rules, or a dropped packet would open the way back. */
static void remember(struct buf *text, bool in, const char *set)
{
	const char *end = in ? "saddr" : "daddr";

	buf_printf(text, "meta l4proto 17 update @%s4 { ip %s . udp dport . udp sport }\n", set, end);
	buf_printf(text, "meta l4proto 17 update @%s6 { ip6 %s . udp dport . udp sport }\n", set, end);
}

static bool has_rules(const struct lan_limits *limits, bool in)
{
	for (size_t i = 0; i < limits->n; i++)
		if (limits->rules[i].in == in)
			return true;
	return false;
}

/* End the current rule. @reason 0: the frame is not the guest's, so it is neither counted nor recorded. */
static void add_spoofed(struct buf *text, enum drop_reason reason)
{
	if (!reason) {
		buf_printf(text, " drop\n");
		return;
	}
	buf_printf(text, " counter name \"" SPOOFED "\"");
	drops_add_verdict(text, reason, 0);
}

/* Passes the VLANs of the trunk, and VLAN 0, whose tag has only a priority. A second tag could reach another VLAN,
 * where a switch removes the first. */
static void add_vlans(struct buf *text, const struct lan_options *options, enum drop_reason reason)
{
	buf_printf(text, "ether type 8021ad");
	add_spoofed(text, reason);
	buf_printf(text, SECOND_TAG);
	add_spoofed(text, reason);
	for (size_t i = 0; i < options->n_trunk; i++)
		buf_printf(text, options->trunk[i][0] == options->trunk[i][1] ? "vlan id != %u " : "vlan id != %u-%u ",
			   options->trunk[i][0], options->trunk[i][1]);
	buf_printf(text, "vlan id != 0");
	add_spoofed(text, reason);
}

enum sender { SENDER_ARP, SENDER_IP, SENDER_IP6, SENDER_NDP };

/* Drops what has a sender that is @condition. A macvtap's rules see a tagged frame as it was sent, and a tap's without
 * its tag. */
static void add_senders(struct buf *text, enum sender sender, const char *condition, enum drop_reason reason)
{
	static const char *const protocols[] = {"arp", "ip", "ip6", "ip6"};
	const char *protocol = protocols[sender];

	for (int is_tagged = 0; is_tagged < 2; is_tagged++) {
		if (is_tagged)
			buf_printf(text, "vlan type %s ", protocol);
		buf_printf(text, "%s saddr%s %s", protocol, sender == SENDER_ARP ? " ip" : "", condition);
		if (sender == SENDER_NDP) /* only a packet that was not routed has this hop limit */
			buf_printf(text, " ip6 hoplimit 255");
		add_spoofed(text, reason);
	}
}

static void add_sender(struct buf *text, const char *mac, const struct lan_limits *limits)
{
	const struct lan_options *options = &limits->options;
	bool is_v6 = strchr(limits->address, ':') != NULL;
	struct buf others = {0};

	if (options->is_unplugged)
		buf_printf(text, "drop\n");
	if (!options->allows_any_mac) {
		buf_printf(text, "ether saddr != %s", mac);
		add_spoofed(text, DROP_MAC);
	}
	add_vlans(text, options, DROP_VLAN);
	if (!limits->address[0])
		return;
	buf_printf(&others, "!= { %s, %s", is_v6 ? "::, fe80::/10" : "0.0.0.0", limits->address);
	for (size_t i = 0; i < options->n_extra; i++)
		if ((strchr(options->extra[i], ':') != NULL) == is_v6)
			buf_printf(&others, ", %s", options->extra[i]);
	buf_append(&others, " }", sizeof " }");
	if (!options->forwards)
		add_senders(text, is_v6 ? SENDER_IP6 : SENDER_IP, (const char *)others.data, DROP_ADDRESS);
	if (!is_v6 || options->forwards)
		add_senders(text, is_v6 ? SENDER_NDP : SENDER_ARP, (const char *)others.data, DROP_ADDRESS);
	buf_free(&others);
}

/* Only the guest's own frames are recorded: the sender of another may belong to another project. */
static void add_bandwidth(struct buf *text, const struct lan_limits *limits, bool in)
{
	if (!limits->bandwidth)
		return;
	buf_printf(text, "limit rate over %llu bytes/second", (unsigned long long)limits->bandwidth);
	if (in)
		buf_printf(text, " drop\n");
	else
		drops_add_verdict(text, DROP_BANDWIDTH, 0);
}

/* The node reaches a guest behind a macvtap by sending on that device, where the guest's own frames leave. */
static void begin_from(struct buf *text, const char *device, bool is_tap, int priority)
{
	buf_printf(text, "chain from {\ntype filter hook %s device \"%s\" priority %d\npolicy accept\n",
		   is_tap ? "ingress" : "egress", device, priority);
	if (!is_tap)
		buf_printf(text, PASS_PROBES, FILTER_PROBE_MARK);
}

/* lan_limits_pass() predicts it. The order of the rules does not matter, since one that denies drops the packet. */
static void add_passes(struct buf *text, const struct lan_limits *limits)
{
	if (limits->options.pass)
		buf_printf(text, "meta mark set %#x\n", TRUSTED_MARK(limits->options.pass));
	for (size_t i = 0; i < limits->n && limits->options.rule_pass; i++) {
		if (!lan_rule_is_explicit(&limits->rules[i]))
			continue;
		add_match(text, &limits->rules[i]);
		buf_printf(text, " meta mark set %#x\n", TRUSTED_MARK(limits->options.rule_pass));
	}
}

/* Each set costs time at every start, so a NIC has only those that it can fill. */
static unsigned details_of(const struct lan_limits *limits)
{
	if (limits->address[0])
		return DROPS_FRAMES | DROPS_PACKETS | DROPS_ARP;
	return limits->n > 0 ? DROPS_FRAMES | DROPS_PACKETS : DROPS_FRAMES;
}

int filter_guest(const char *device, bool is_tap, const char *mac, const struct lan_limits *limits, struct err *e)
{
	bool in = has_rules(limits, true), out = has_rules(limits, false);
	struct buf text = {0};

	buf_printf(&text, SPOOF_COUNTER);
	drops_add_recorder(&text, details_of(limits));
	for (int i = 0; i < FILTER_DIRECTIONS && limits->n > 0; i++)
		buf_printf(&text, "counter %s {\n}\n", filter_directions[i]);
	if (in) {
		add_sets(&text, "asked");
		add_rules(&text, mac, limits, true, "asked");
	}
	if (out) {
		add_sets(&text, "heard");
		add_rules(&text, mac, limits, false, "heard");
	}
	begin_from(&text, device, is_tap, 0);
	add_sender(&text, mac, limits);
	add_bandwidth(&text, limits, false);
	if (out)
		buf_printf(&text, "jump outbound\n");
	add_passes(&text, limits);
	if (in)
		remember(&text, false, "asked");
	buf_printf(&text, "}\nchain to {\ntype filter hook %s device \"%s\" priority 0\npolicy accept\n",
		   is_tap ? "egress" : "ingress", device);
	if (is_tap) /* what bridge_reflect() sends back */
		buf_printf(&text, "ether saddr %s ether daddr != %s drop\n", mac, mac);
	if (limits->options.is_unplugged)
		buf_printf(&text, "drop\n");
	if (limits->options.n_trunk > 0)
		add_vlans(&text, &limits->options, 0);
	add_bandwidth(&text, limits, true);
	if (in)
		buf_printf(&text, "jump inbound\n");
	if (out)
		remember(&text, true, "heard");
	buf_printf(&text, "}\n");
	return tables_set_buf("netdev", device, &text, e);
}

void filter_expect_udp(const char *device, const struct lan_ip *peer, uint16_t peer_port, uint16_t port)
{
	char text[LAN_ADDRESS_BYTES_MAX], element[LAN_ADDRESS_BYTES_MAX + 48];

	(void)snprintf(element, sizeof element, "{ %s . %u . %u timeout 10s }", lan_ip_format(peer, text), peer_port,
		       port);
	(void)tables_run_on_set("netdev", device, "add element", peer->is_v6 ? "asked6" : "asked4", element, NULL,
				NULL);
}

bool filter_is_foreign(const char *device, const struct lan_ip *ip)
{
	char table[IFNAMSIZ + 8], text[LAN_ADDRESS_BYTES_MAX], element[LAN_ADDRESS_BYTES_MAX + 8];

	(void)snprintf(table, sizeof table, "%s" GIVEN, device);
	(void)snprintf(element, sizeof element, "{ %s }", lan_ip_format(ip, text));
	return tables_run_on_set("netdev", table, "get element", ip->is_v6 ? "v6" : "v4", element, NULL, NULL);
}

void filter_read_drops(const char *device, struct buf *ret)
{
	char table[IFNAMSIZ + 8];

	(void)snprintf(table, sizeof table, "%s" GIVEN, device);
	drops_read("netdev", device, ret);
	drops_read("netdev", table, ret);
}

bool filter_add_drops(const char *device, uint64_t sums[FILTER_DIRECTIONS])
{
	bool found = true;

	for (int i = 0; i < FILTER_DIRECTIONS && found; i++)
		found = tables_add_packets(device, filter_directions[i], &sums[i]);
	return found;
}

bool filter_add_spoofed(const char *device, uint64_t *sum)
{
	char table[IFNAMSIZ + 8];

	(void)snprintf(table, sizeof table, "%s" GIVEN, device);
	(void)tables_add_packets(table, SPOOFED, sum);
	return tables_add_packets(device, SPOOFED, sum);
}

int filter_cut(const char *device, bool is_cut, struct err *e)
{
	char table[IFNAMSIZ + 8];
	struct buf text = {0};

	(void)snprintf(table, sizeof table, "%s" CUT, device);
	if (!is_cut) {
		tables_remove("netdev", table);
		return 0;
	}
	for (int out = 0; out < 2; out++)
		buf_printf(&text, "chain %s {\ntype filter hook %s device \"%s\" priority -1\npolicy drop\n}\n",
			   out ? "out" : "in", out ? "egress" : "ingress", device);
	return tables_set_buf("netdev", table, &text, e);
}

static void add_foreign(struct buf *text, const char *const *foreign, bool is_v6)
{
	const char *separator = "elements = { ";

	buf_printf(text, "set %s {\ntype %s\nflags interval\nauto-merge\n", is_v6 ? "v6" : "v4",
		   is_v6 ? "ipv6_addr" : "ipv4_addr");
	for (; *foreign; foreign++) {
		if ((strchr(*foreign, ':') != NULL) != is_v6)
			continue;
		buf_printf(text, "%s%s", separator, *foreign);
		separator = ", ";
	}
	buf_printf(text, "%s}\n", separator[0] == ',' ? " }\n" : "");
}

/* In a table of its own, since it changes with other VMs. */
int filter_foreign(const char *device, bool is_tap, const char *const *foreign, bool forwards, struct err *e)
{
	char table[IFNAMSIZ + 8];
	struct buf text = {0};

	(void)snprintf(table, sizeof table, "%s" GIVEN, device);
	if (!foreign[0]) {
		tables_remove("netdev", table);
		return 0;
	}
	add_foreign(&text, foreign, false);
	add_foreign(&text, foreign, true);
	buf_printf(&text, SPOOF_COUNTER);
	drops_add_recorder(&text, DROPS_PACKETS | DROPS_ARP);
	begin_from(&text, device, is_tap, 1);
	add_senders(&text, SENDER_ARP, "@v4", DROP_FOREIGN);
	if (!forwards)
		add_senders(&text, SENDER_IP, "@v4", DROP_FOREIGN);
	add_senders(&text, forwards ? SENDER_NDP : SENDER_IP6, "@v6", DROP_FOREIGN);
	buf_printf(&text, "}\n");
	return tables_set_buf("netdev", table, &text, e);
}

void filter_remove(const char *device)
{
	char table[IFNAMSIZ + 8];

	(void)snprintf(table, sizeof table, "%s" GIVEN, device);
	tables_remove("netdev", device);
	tables_remove("netdev", table);
}

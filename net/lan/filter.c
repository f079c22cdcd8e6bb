/* SPDX-License-Identifier: Apache-2.0
 * nftables by libnftables, which takes its language as text. Debian 12's wants an end of line before each brace.
 * Protocols are numbers (1: ICMP, 58: that of IPv6, 17: UDP), since a small machine lacks the file with their names. */
#include "net/lan/filter.h"

#include "net/lan/tables.h"

#include <stdio.h>
#include <string.h>

#define GIVEN "_given" /* behind a device's name: its second table */
#define CUT   "_cut"

#define SPOOFED       "spoofed"
#define DROP_SPOOFED  " counter name \"" SPOOFED "\" drop\n"
#define SPOOF_COUNTER "counter " SPOOFED " {\n}\n"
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

static void add_port(struct buf *text, const struct lan_rule *rule)
{
	if (rule->first)
		buf_printf(text, " %s dport %u-%u", rule->is_udp ? "udp" : "tcp", rule->first, rule->last);
}

/* What goes @in, or out: the answers to what is in the set @asked, and what the rules name. */
static void add_rules(struct buf *text, const struct lan_limits *limits, bool in, const char *asked)
{
	const char *end = in ? "saddr" : "daddr";

	buf_printf(text, "chain %s {\n", filter_directions[in]);
	/* The rules cannot see behind a priority tag, but the receiver would. */
	buf_printf(text, "vlan type { ip, ip6, 8021q, 8021ad } counter name \"%s\" drop\n", filter_directions[in]);
	buf_printf(text, "ether type 8021ad counter name \"%s\" drop\n", filter_directions[in]);
	buf_printf(text, limits->filters_ping ? "icmp type != echo-request return\nicmpv6 type != echo-request return\n"
					      : "meta l4proto { 1, 58 } return\n");
	buf_printf(text, "ether type != { ip, ip6 } return\n"
			 "udp sport { 67, 68, 546, 547 } udp dport { 67, 68, 546, 547 } return\n"
			 "ip frag-off & 0x1fff != 0 return\n"
			 "tcp flags & (syn | ack) != syn return\n");
	for (int version = 4; version <= 6; version += 2)
		buf_printf(text, "%s %s . udp sport . udp dport @%s%d return\n", version == 4 ? "ip" : "ip6", end,
			   asked, version);
	for (const struct lan_rule *rule = limits->rules; rule < limits->rules + limits->n; rule++) {
		if (rule->in != in)
			continue;
		if (rule->net[0])
			buf_printf(text, "%s %s %s", strchr(rule->net, ':') ? "ip6" : "ip", end, rule->net);
		add_port(text, rule);
		buf_printf(text, " return\n");
	}
	buf_printf(text, "counter name \"%s\" drop\n}\n", filter_directions[in]);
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

/* Passes the VLANs of the trunk, and VLAN 0, whose tag has only a priority. A second tag could reach another VLAN,
 * where a switch removes the first. */
static void add_vlans(struct buf *text, const struct lan_options *options, const char *drop)
{
	buf_printf(text, "ether type 8021ad%s" SECOND_TAG "%s", drop, drop);
	for (size_t i = 0; i < options->n_trunk; i++)
		buf_printf(text, options->trunk[i][0] == options->trunk[i][1] ? "vlan id != %u " : "vlan id != %u-%u ",
			   options->trunk[i][0], options->trunk[i][1]);
	buf_printf(text, "vlan id != 0%s", drop);
}

/* Drops what has a sender that is @condition. A macvtap's rules see a tagged frame as it was sent, and a tap's without
 * its tag. */
static void add_senders(struct buf *text, const char *protocol, const char *condition)
{
	const char *field = strcmp(protocol, "arp") == 0 ? "saddr ip" : "saddr";

	buf_printf(text, "%s %s %s" DROP_SPOOFED, protocol, field, condition);
	buf_printf(text, "vlan type %s %s %s %s" DROP_SPOOFED, protocol, protocol, field, condition);
}

static void add_sender(struct buf *text, const char *mac, const struct lan_limits *limits)
{
	const struct lan_options *options = &limits->options;
	bool is_v6 = strchr(limits->address, ':') != NULL;
	struct buf others = {0};

	if (options->is_unplugged)
		buf_printf(text, "drop\n");
	if (!options->allows_any_mac)
		buf_printf(text, "ether saddr != %s" DROP_SPOOFED, mac);
	add_vlans(text, options, DROP_SPOOFED);
	if (!limits->address[0])
		return;
	buf_printf(&others, "!= { %s, %s", is_v6 ? "::, fe80::/10" : "0.0.0.0", limits->address);
	for (size_t i = 0; i < options->n_extra; i++)
		if ((strchr(options->extra[i], ':') != NULL) == is_v6)
			buf_printf(&others, ", %s", options->extra[i]);
	buf_append(&others, " }", sizeof " }");
	if (!options->forwards)
		add_senders(text, is_v6 ? "ip6" : "ip", (const char *)others.data);
	if (!is_v6)
		add_senders(text, "arp", (const char *)others.data);
	buf_free(&others);
}

static void add_bandwidth(struct buf *text, const struct lan_limits *limits)
{
	if (limits->bandwidth)
		buf_printf(text, "limit rate over %llu bytes/second drop\n", (unsigned long long)limits->bandwidth);
}

int filter_guest(const char *device, bool is_tap, const char *mac, const struct lan_limits *limits, struct err *e)
{
	bool in = has_rules(limits, true), out = has_rules(limits, false);
	struct buf text = {0};

	buf_printf(&text, SPOOF_COUNTER);
	for (int i = 0; i < FILTER_DIRECTIONS && limits->n > 0; i++)
		buf_printf(&text, "counter %s {\n}\n", filter_directions[i]);
	if (in) {
		add_sets(&text, "asked");
		add_rules(&text, limits, true, "asked");
	}
	if (out) {
		add_sets(&text, "heard");
		add_rules(&text, limits, false, "heard");
	}
	buf_printf(&text, "chain from {\ntype filter hook %s device \"%s\" priority 0\npolicy accept\n",
		   is_tap ? "ingress" : "egress", device);
	add_sender(&text, mac, limits);
	add_bandwidth(&text, limits);
	if (out)
		buf_printf(&text, "jump outbound\n");
	if (in)
		remember(&text, false, "asked");
	buf_printf(&text, "}\nchain to {\ntype filter hook %s device \"%s\" priority 0\npolicy accept\n",
		   is_tap ? "egress" : "ingress", device);
	if (is_tap) /* what bridge_reflect() sends back */
		buf_printf(&text, "ether saddr %s ether daddr != %s drop\n", mac, mac);
	if (limits->options.is_unplugged)
		buf_printf(&text, "drop\n");
	if (limits->options.n_trunk > 0)
		add_vlans(&text, &limits->options, " drop\n");
	add_bandwidth(&text, limits);
	if (in)
		buf_printf(&text, "jump inbound\n");
	if (out)
		remember(&text, true, "heard");
	buf_printf(&text, "}\n");
	return tables_set_buf("netdev", device, &text, e);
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
	buf_printf(&text, SPOOF_COUNTER "chain from {\ntype filter hook %s device \"%s\" priority 1\npolicy accept\n",
		   is_tap ? "ingress" : "egress", device);
	add_senders(&text, "arp", "@v4");
	if (!forwards) {
		add_senders(&text, "ip", "@v4");
		add_senders(&text, "ip6", "@v6");
	}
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

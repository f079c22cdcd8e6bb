/* SPDX-License-Identifier: Apache-2.0
 * The firewall of a VM. */
#include "agent/api/vms/firewall.h"

#include "hypervisor/hypervisor.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define ANY "any"

_Static_assert(FIREWALL_RULES_MAX *FIREWALL_PORTS_MAX + VM_CARDS_MAX <= LAN_RULES_MAX,
	       "every port of every rule fits, and the rules of `internal`");

static const struct {
	const char *name;
	uint8_t number;
} protocols[] = {{"icmp", 1}, {"igmp", 2},  {"tcp", 6},   {"udp", 17},  {"gre", 47},   {"esp", 50},
		 {"ah", 51},  {"icmp", 58}, {"ospf", 89}, {"pim", 103}, {"vrrp", 112}, {"sctp", 132}};

bool is_ip(const char *text, bool bits)
{
	char address[INET6_ADDRSTRLEN + 1] = "";
	size_t n = strcspn(text, "/");
	uint8_t bytes[16];
	bool is_v6 = strchr(text, ':') != NULL;
	char *end = NULL;

	if (n >= sizeof address || (text[n] && (!bits || !isdigit((unsigned char)text[n + 1]))))
		return false;
	memcpy(address, text, n);
	if (inet_pton(is_v6 ? AF_INET6 : AF_INET, address, bytes) != 1)
		return false;
	return text[n] == '\0' || (strtoul(text + n + 1, &end, 10) <= (is_v6 ? 128 : 32) && *end == '\0');
}

/* "443", "8000-8100", "53/udp" */
static bool read_port(const char *text, struct lan_rule *ret)
{
	unsigned long first, last;
	char *end;

	if (!isdigit((unsigned char)text[0]))
		return false;
	first = last = strtoul(text, &end, 10);
	if (end[0] == '-' && isdigit((unsigned char)end[1]))
		last = strtoul(end + 1, &end, 10);
	ret->is_udp = strcmp(end, "/udp") == 0;
	ret->first = (uint16_t)first;
	ret->last = (uint16_t)last;
	return (*end == '\0' || ret->is_udp || strcmp(end, "/tcp") == 0) && first > 0 && first <= last && last <= 65535;
}

const char *firewall_protocol_name(uint8_t number)
{
	for (size_t i = 0; i < ARRAY_LEN(protocols); i++)
		if (protocols[i].number == number)
			return protocols[i].name;
	return NULL;
}

/* 0: it is none. */
static uint8_t read_protocol(const char *text)
{
	char *end;
	unsigned long number = strtoul(text, &end, 10);

	for (size_t i = 0; i < ARRAY_LEN(protocols); i++)
		if (strcasecmp(protocols[i].name, text) == 0)
			return protocols[i].number;
	if (!isdigit((unsigned char)text[0]) || *end || number > UINT8_MAX)
		return 0;
	return number == IPPROTO_ICMPV6 ? IPPROTO_ICMP : (uint8_t)number;
}

/* Fill in all but the ports. What is wrong, or NULL. */
static const char *read_rule(const struct firewall_rule *rule, struct lan_rule *ret)
{
	const char *net = rule->from[0] ? rule->from : rule->to;

	ret->in = rule->from[0];
	ret->denies = rule->deny;
	ret->protocol = read_protocol(rule->protocol);
	if (rule->from[0] && rule->to[0])
		return "a rule must specify either from or to";
	if (strcmp(net, ANY) != 0 && !is_ip(net, true))
		return "from and to must be an IP address, a subnet such as 192.168.1.0/24, or any";
	if (strcmp(net, ANY) != 0)
		(void)snprintf(ret->net, sizeof ret->net, "%.49s", net);
	if (rule->protocol[0] && !ret->protocol)
		return "invalid protocol; expected a name such as udp, icmp or esp, or a number from 1 to 255";
	if (ret->protocol == IPPROTO_IGMP)
		return "IGMP always passes; remove the rule, and filter the multicast traffic by its ports";
	if (rule->n_ports > 0 && ret->protocol && ret->protocol != IPPROTO_TCP && ret->protocol != IPPROTO_UDP)
		return "only tcp and udp have ports; remove ports or protocol";
	return NULL;
}

/* What is wrong with the rule @index, or NULL. */
static const char *add(const struct firewall_rule *rule, size_t index, struct lan_rule *ret, size_t *n)
{
	struct lan_rule all;
	const char *wrong;

	memset(&all, 0, sizeof all); /* rules are compared byte by byte */
	all.index = (uint16_t)index;
	wrong = read_rule(rule, &all);
	if (wrong)
		return wrong;
	for (size_t i = 0; i < rule->n_ports; i++) {
		const char *port = rule->ports[i].port;
		struct lan_rule *one = &ret[*n];

		memcpy(one, &all, sizeof all);
		if (!read_port(port, one))
			return "invalid port; expected a number, a range such as 8000-8100, or a UDP port such as "
			       "53/udp";
		if (all.protocol && strchr(port, '/') && one->is_udp != (all.protocol == IPPROTO_UDP))
			return "a port's suffix contradicts protocol; remove one of them";
		one->is_udp |= all.protocol == IPPROTO_UDP;
		one->protocol = 0;
		++*n;
	}
	if (rule->n_ports == 0)
		memcpy(&ret[(*n)++], &all, sizeof all);
	return NULL;
}

size_t firewall_rules(const struct vm_spec *spec, struct lan_rule ret[LAN_RULES_MAX], const char **ret_wrong)
{
	size_t n = 0;

	if (ret_wrong)
		*ret_wrong = NULL;
	for (size_t i = 0; i < spec->n_firewall; i++) {
		const char *wrong = add(&spec->firewall[i], i, ret, &n);

		if (wrong && ret_wrong)
			*ret_wrong = wrong;
	}
	return n;
}

/* It takes an outbound rule to block the rest, so `internal` adds one even for a NIC without a subnet. */
void firewall_of(const struct vm_spec *spec, struct hypervisor_cards *ret)
{
	ret->n_rules = firewall_rules(spec, ret->rules, NULL);
	for (size_t i = 0; spec->internal && i < ret->n; i++) {
		const char *subnet = ret->v[i].network.subnet;
		struct lan_rule *rule = &ret->rules[ret->n_rules++];

		memset(rule, 0, sizeof *rule);
		rule->index = FIREWALL_RULES_MAX;
		text_fit(rule->net, sizeof rule->net, subnet[0] ? subnet : "127.0.0.1");
	}
	ret->filters_ping = spec->filter_ping || spec->internal;
}

void firewall_describe(const struct firewall_rule *rule, struct buf *ret)
{
	buf_printf(ret, "%s=%s", rule->from[0] ? "from" : "to", rule->from[0] ? rule->from : rule->to);
	for (size_t i = 0; i < rule->n_ports; i++)
		buf_printf(ret, "%s%s", i ? "," : " ports=", rule->ports[i].port);
	if (rule->protocol[0])
		buf_printf(ret, " protocol=%s", rule->protocol);
}

static unsigned long prefix_of(const char *net)
{
	return strchr(net, '/') ? strtoul(strchr(net, '/') + 1, NULL, 10) : strchr(net, ':') ? 128 : 32;
}

/* Whether @a matches all that @b does. */
static bool covers(const struct lan_rule *a, const struct lan_rule *b)
{
	const uint8_t protocol = !b->first ? b->protocol : b->is_udp ? IPPROTO_UDP : IPPROTO_TCP;
	char base[sizeof b->net];
	struct lan_ip ip;

	if (a->in != b->in || (a->protocol && a->protocol != protocol) ||
	    (a->first && (a->is_udp != b->is_udp || b->first < a->first || b->last > a->last)))
		return false;
	(void)snprintf(base, sizeof base, "%.*s", (int)strcspn(b->net, "/"), b->net);
	return !a->net[0] ||
	       (lan_ip_parse(base, &ip) && lan_ip_within(&ip, a->net) && prefix_of(b->net) >= prefix_of(a->net));
}

/* A rule behind a wider one with the opposite action would have no effect, although its author relies on it. */
static const char *find_hidden(const struct lan_rule *rules, size_t n, char ret[REASON_BYTES_MAX], size_t *ret_wider)
{
	for (const struct lan_rule *b = rules; b < rules + n; b++) {
		const struct lan_rule *a = rules;

		while (a < b && !covers(a, b))
			a++;
		if (a->denies == b->denies)
			continue;
		(void)snprintf(
			ret, REASON_BYTES_MAX,
			"rule %u would have no effect, because rule %u %s that traffic first; put it before that "
			"rule (--before %u)",
			b->index, a->index, a->denies ? "denies" : "allows", a->index);
		*ret_wider = a->index;
		return ret;
	}
	return NULL;
}

static bool has_deny(const struct vm_spec *spec)
{
	for (size_t i = 0; i < spec->n_firewall; i++)
		if (spec->firewall[i].deny)
			return true;
	return false;
}

/* Set the field of @e to the part of the last invalid rule of @spec that firewall_rules() has refused. */
static int locate_invalid(const struct vm_spec *spec, struct err *e)
{
	for (size_t i = spec->n_firewall; i-- > 0;) {
		const struct firewall_rule *rule = &spec->firewall[i];
		struct firewall_rule without_ports = *rule, peer_only;
		struct lan_rule parsed[FIREWALL_PORTS_MAX];

		if (!add(rule, i, parsed, &(size_t){0}))
			continue;
		without_ports.n_ports = 0;
		peer_only = without_ports;
		peer_only.protocol[0] = '\0';
		if (read_rule(&peer_only, parsed))
			return err_field(e, PROTO_E_INVALID, "firewall.%zu.%s", i, rule->from[0] ? "from" : "to");
		return err_field(e, PROTO_E_INVALID, "firewall.%zu.%s", i,
				 read_rule(&without_ports, parsed) ? "protocol" : "ports");
	}
	return err_field(e, PROTO_E_INVALID, "firewall");
}

int firewall_check(const struct msgpack_object *doc, const char *where, const char *vm, struct err *e)
{
	struct lan_rule rules[LAN_RULES_MAX];
	struct mistake m = {0};
	struct vm_spec *spec;
	char hidden[REASON_BYTES_MAX];
	const char *wrong = NULL;
	size_t n = 0, wider = 0;

	if (unpack_count(unpack_key(doc, "firewall")) == 0)
		return 0;
	spec = xcalloc(1, sizeof *spec);
	if (kind_read_specs(&vm_kind, doc, false, spec, &m) < 0)
		wrong = m.text;
	else
		n = firewall_rules(spec, rules, &wrong);
	if (!wrong && has_deny(spec))
		wrong = find_hidden(rules, n, hidden, &wider);
	if (wrong) {
		(void)err_set(e, PROTO_E_INVALID, "%s%svm '%s': firewall: %s", where, where[0] ? ": " : "", vm, wrong);
		(void)(wrong == hidden ? err_field(e, PROTO_E_INVALID, "firewall.%zu", wider)
				       : locate_invalid(spec, e));
	}
	free(spec);
	return wrong ? PROTO_E_INVALID : 0;
}

/* SPDX-License-Identifier: Apache-2.0
 * The firewall of a VM. */
#include "agent/api/vms/firewall.h"

#include "hypervisor/hypervisor.h"
#include "proto/error.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define ANY "any"

_Static_assert(FIREWALL_RULES_MAX *FIREWALL_PORTS_MAX <= LAN_RULES_MAX, "every port of every rule has room");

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

/* What is wrong with it, or NULL. */
static const char *add(const struct firewall_rule *rule, struct lan_rule *ret, size_t *n)
{
	struct lan_rule all = {.in = rule->from[0]};
	const char *net = all.in ? rule->from : rule->to;

	if (rule->from[0] && rule->to[0])
		return "a rule must specify either from or to";
	if (strcmp(net, ANY) != 0 && !is_ip(net, true))
		return "from and to must be an IP address, a subnet such as 192.168.1.0/24, or any";
	if (strcmp(net, ANY) != 0)
		(void)snprintf(all.net, sizeof all.net, "%.49s", net);
	for (size_t i = 0; i < rule->n_ports; i++) {
		struct lan_rule *one = &ret[*n];

		memcpy(one, &all, sizeof all);
		if (!read_port(rule->ports[i].port, one))
			return "invalid port; expected a number, a range such as 8000-8100, or a UDP port such as "
			       "53/udp";
		++*n;
	}
	if (rule->n_ports == 0)
		memcpy(&ret[(*n)++], &all, sizeof all);
	return NULL;
}

/* It takes an outbound rule to block the rest, so one is added even without a subnet or without space. */
size_t firewall_confine(const char *subnet, struct lan_rule rules[LAN_RULES_MAX], size_t n)
{
	size_t at = n < LAN_RULES_MAX ? n : LAN_RULES_MAX - 1;

	memset(&rules[at], 0, sizeof *rules);
	text_fit(rules[at].net, sizeof rules[at].net, subnet[0] ? subnet : "127.0.0.1");
	return at + 1;
}

size_t firewall_rules(const struct vm_spec *spec, struct lan_rule ret[LAN_RULES_MAX], const char **ret_wrong)
{
	size_t n = 0;

	if (ret_wrong)
		*ret_wrong = NULL;
	for (size_t i = 0; i < spec->n_firewall; i++) {
		const char *wrong = add(&spec->firewall[i], ret, &n);

		if (wrong && ret_wrong)
			*ret_wrong = wrong;
	}
	return n;
}

void firewall_of(const struct vm_spec *spec, struct hypervisor_cards *ret)
{
	ret->n_rules = firewall_rules(spec, ret->rules, NULL);
	for (size_t i = 0; spec->internal && i < ret->n; i++)
		ret->n_rules = firewall_confine(ret->v[i].network.subnet, ret->rules, ret->n_rules);
	ret->filters_ping = spec->filter_ping || spec->internal;
}

int firewall_check(const struct msgpack_object *doc, const char *where, const char *vm, struct err *e)
{
	struct lan_rule rules[LAN_RULES_MAX];
	struct mistake m = {0};
	struct vm_spec *spec;
	const char *wrong = NULL;

	if (unpack_count(unpack_key(doc, "firewall")) == 0)
		return 0;
	spec = xcalloc(1, sizeof *spec);
	if (kind_read_specs(&vm_kind, doc, false, spec, &m) < 0)
		wrong = m.text;
	else
		(void)firewall_rules(spec, rules, &wrong);
	free(spec);
	if (!wrong)
		return 0;
	(void)err_set(e, PROTO_E_INVALID, "%s%svm '%s': firewall: %s", where, where[0] ? ": " : "", vm, wrong);
	return err_field(e, PROTO_E_INVALID, "firewall");
}

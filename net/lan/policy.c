/* SPDX-License-Identifier: Apache-2.0
 * Evaluates a guest's rules as the tables of filter.c do. A seeded test compares the two. */
#include "net/lan/policy.h"

#include <netinet/in.h>
#include <string.h>

static bool matches(const struct lan_rule *rule, const struct lan_flow *flow)
{
	if (rule->in != flow->in || (rule->net[0] && !lan_ip_within(&flow->peer, rule->net)))
		return false;
	if (rule->first == 0)
		return rule->protocol == 0 || rule->protocol == flow->protocol;
	return flow->protocol == (rule->is_udp ? IPPROTO_UDP : IPPROTO_TCP) && flow->port >= rule->first &&
	       flow->port <= rule->last;
}

bool lan_rules_restrict(const struct lan_rule *rules, size_t n, bool in)
{
	for (size_t i = 0; i < n; i++)
		if (rules[i].in == in && !rules[i].denies)
			return true;
	return false;
}

struct lan_verdict lan_rules_judge(const struct lan_rule *rules, size_t n, bool filters_ping,
				   const struct lan_flow *flow)
{
	for (size_t i = 0; i < n; i++)
		if (matches(&rules[i], flow))
			return (struct lan_verdict){!rules[i].denies, &rules[i]};
	return (struct lan_verdict){
		!lan_rules_restrict(rules, n, flow->in) || (flow->protocol == IPPROTO_ICMP && !filters_ping), NULL};
}

bool lan_rules_admit(const struct lan_rule *rules, size_t n, const char *source, uint16_t port)
{
	struct lan_flow flow = {.in = true, .protocol = IPPROTO_TCP, .port = port};

	return lan_ip_parse(source, &flow.peer) && lan_rules_judge(rules, n, false, &flow).passes;
}

bool lan_rule_is_explicit(const struct lan_rule *rule)
{
	return !rule->in && !rule->denies && rule->first && rule->net[0] &&
	       strcmp(strchrnul(rule->net, '/'), "/0") != 0;
}

enum lan_pass lan_limits_pass(const struct lan_limits *limits, const struct lan_flow *flow)
{
	for (const struct lan_rule *rule = limits->rules; rule < limits->rules + limits->n; rule++)
		if (lan_rule_is_explicit(rule) && matches(rule, flow))
			return limits->options.rule_pass;
	return limits->options.pass;
}

bool lan_limits_grant(const struct lan_limits *limits, const struct lan_ip *ip)
{
	struct lan_ip own;

	if (!lan_ip_parse(limits->address, &own) || own.is_v6 != ip->is_v6 || lan_ip_equal(&own, ip) ||
	    lan_ip_within(ip, "fe80::/10"))
		return true;
	for (size_t i = 0; i < limits->options.n_extra; i++)
		if (lan_ip_within(ip, limits->options.extra[i]))
			return true;
	return false;
}

/* SPDX-License-Identifier: Apache-2.0
 * Reads and applies security rules. All hosts outside the virtual network count as the Internet. */
#include "features/azure/security.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#define DEFAULT_PRIORITY 65000
#define RULES_MAX        1000 /* in a group, as in Azure */

enum { INSIDE = 1, OUTSIDE = 2, EVERYWHERE = 3 }; /* of the virtual network */

struct side {
	unsigned worlds; /* that it matches entirely */
	size_t first, n; /* its spans in groups.peers */
};

struct rule {
	json_int_t priority;
	bool allows;
	struct side peers;
	struct ports ports;
};

static const struct span *spans_in(const struct buf *b, size_t *ret_n)
{
	*ret_n = b->len / sizeof(struct span);
	return (const void *)b->data;
}

/* ---- reading ---- */

static void add_span(struct groups *g, struct side *side, struct span span)
{
	buf_append(&g->peers, &span, sizeof span);
	side->n++;
}

static void add_uncertain(struct groups *g, const struct item *item, const char *what, bool allows, struct side *side)
{
	arm_note(g->c->a, "%s: %.60s; the rule %s", item->label, what, allows ? "allows less" : "denies more");
	side->worlds |= allows ? 0 : EVERYWHERE;
}

/* A managed network routes no IPv6. */
static void add_prefix(struct groups *g, const struct item *item, json_t *prefix, bool allows, struct side *side)
{
	struct span span;

	g->denies_dns |= !allows && arm_is(prefix, "AzurePlatformDNS");
	if (arm_is(prefix, "AzureLoadBalancer") && allows) /* azure_admit() covers its probes */
		return;
	if (arm_is(prefix, "*"))
		side->worlds = EVERYWHERE;
	else if (arm_is(prefix, "VirtualNetwork"))
		side->worlds |= INSIDE;
	else if (arm_is(prefix, "Internet"))
		side->worlds |= OUTSIDE;
	else if (span_parse(arm_text(prefix), &span))
		add_span(g, side, span);
	else
		add_uncertain(g, item, arm_text(prefix), allows || (g->nic->network && strchr(arm_text(prefix), ':')),
			      side);
}

/* Two IDs with the same name may mean the same group, because the real resource group is not known. */
static bool is_member(struct groups *g, const struct item *item, json_t *application, bool is_certainly)
{
	json_t *own = azure_list(g->c, g->nic->owner, g->nic->ip, "applicationSecurityGroups");
	const char *id = arm_text(azure_value(g->c, item, application, "id"));

	for (size_t i = 0; i < json_array_size(own); i++) {
		const char *other = arm_text(azure_value(g->c, g->nic->owner, json_array_get(own, i), "id"));

		if (strcasecmp(is_certainly ? id : basename(id), is_certainly ? other : basename(other)) == 0)
			return true;
	}
	return false;
}

static struct side read_side(struct groups *g, const struct item *item, bool is_own, bool allows)
{
	struct arm *a = g->c->a;
	const char *end = is_own == g->is_inbound ? "destination" : "source";
	json_t *prefixes = azure_one_or_more(g->c, item, arm_format(a, "%sAddressPrefix", end),
					     arm_format(a, "%sAddressPrefixes", end));
	json_t *applications =
		azure_list(g->c, item, item->body, arm_format(a, "properties.%sApplicationSecurityGroups", end));
	struct side side = {.first = g->peers.len / sizeof(struct span)};

	if (json_array_size(prefixes) + json_array_size(applications) == 0)
		arm_fail(a, "%s: it has no %s", item->label, end);
	for (size_t i = 0; i < json_array_size(prefixes); i++)
		add_prefix(g, item, json_array_get(prefixes, i), allows, &side);
	for (size_t i = 0; i < json_array_size(applications); i++) {
		if (!is_own)
			add_uncertain(g, item, "peers in an application security group", allows, &side);
		else if (is_member(g, item, json_array_get(applications, i), allows))
			side.worlds = EVERYWHERE;
	}
	return side;
}

static bool matches(const struct groups *g, const struct side *side, bool allows, struct span hosts, unsigned world)
{
	const struct span *spans = (const void *)g->peers.data;

	for (size_t i = side->first; i < side->first + side->n; i++)
		if (allows ? span_covers(spans[i], hosts) : span_overlaps(spans[i], hosts))
			return true;
	return side->worlds & world;
}

static bool parse_ports(struct arm *a, json_t *value, struct span *ret)
{
	const char *text = json_is_integer(value) ? arm_format(a, "%lld", json_integer_value(value))
			   : arm_is(value, "*")   ? "0-65535"
						  : arm_text(value);
	char *end;
	unsigned long first = strtoul(text, &end, 10), last = *end == '-' ? strtoul(end + 1, &end, 10) : first;

	*ret = (struct span){(uint32_t)first, (uint32_t)last};
	return isdigit((unsigned char)text[0]) && !*end && first <= last && last < PORTS;
}

/* Sets the bits of one protocol in @words. True: those are all. */
static bool read_ports(struct conversion *c, const struct item *item, const char *key, uint64_t *words)
{
	json_t *ranges = azure_one_or_more(c, item, key, arm_format(c->a, "%ss", key));
	bool is_all = false;
	struct span range;

	for (size_t i = 0; (i == 0 || i < json_array_size(ranges)) && arm_spend(c->a, PORTS / 64); i++) {
		if (!parse_ports(c->a, json_array_get(ranges, i), &range)) {
			arm_fail(c->a, "%s: %s must be a port, a range or *", item->label, key);
			break;
		}
		is_all |= range.first <= 1 && range.last == PORTS - 1;
		for (uint32_t at = range.first; words && at <= range.last; at = (at | 63) + 1)
			words[at / 64] |= UINT64_MAX << at % 64 &
					  UINT64_MAX >> ((at | 63) > range.last ? 63 - range.last % 64 : 0);
	}
	return is_all;
}

/* Is it @yes? Anything but that and @no is an error. */
static bool read_choice(struct conversion *c, const struct item *item, const char *path, const char *yes,
			const char *no)
{
	json_t *value = azure_value(c, item, item->body, path);

	if (!arm_is(value, yes) && !arm_is(value, no))
		arm_fail(c->a, "%s: %s must be %s or %s", item->label, path, yes, no);
	return arm_is(value, yes);
}

static void read_protocol(struct conversion *c, const struct item *item, struct rule *rule)
{
	json_t *protocol = azure_value(c, item, item->body, "properties.protocol");
	uint64_t *words = rule->ports.words, *others = &words[PORT_WORDS - 1];

	if (arm_is(protocol, "Icmp") || arm_is(protocol, "Esp") || arm_is(protocol, "Ah")) {
		arm_note(c->a, "%s: the protocol %s, which passes only where all traffic does", item->label,
			 arm_text(protocol));
		*others = rule->allows ? 0 : UINT64_MAX;
	} else if (arm_is(protocol, "*")) {
		*others = read_ports(c, item, "destinationPortRange", words) ? UINT64_MAX : 0;
		memcpy(words + PORTS / 64, words, PORTS / 8);
	} else {
		words += read_choice(c, item, "properties.protocol", "Tcp", "Udp") ? 0 : PORTS / 64;
		(void)read_ports(c, item, "destinationPortRange", words);
	}
}

static void read_rule(struct groups *g, const struct item *item, struct buf *rules)
{
	struct rule rule = {.allows = read_choice(g->c, item, "properties.access", "Allow", "Deny")};
	struct side own = read_side(g, item, true, rule.allows);
	bool applies = matches(g, &own, rule.allows, g->nic->own, INSIDE);

	if (applies != matches(g, &own, !rule.allows, g->nic->own, INSIDE))
		add_uncertain(g, item, "the address of a NIC that has no fixed one", rule.allows, &own);
	g->peers.len = own.first * sizeof(struct span);
	if (!read_ports(g->c, item, "sourcePortRange", NULL)) {
		add_uncertain(g, item, "source ports", rule.allows, &own);
		applies &= !rule.allows;
	}
	if (!applies)
		return;
	rule.priority = azure_number(g->c, item, item->body, "properties.priority", 0);
	rule.peers = read_side(g, item, false, rule.allows);
	read_protocol(g->c, item, &rule);
	if (rule.priority == 0 || rule.priority >= DEFAULT_PRIORITY || rules->len > RULES_MAX * sizeof rule)
		arm_fail(g->c->a, "%s: it needs a priority, and its group at most %d rules", item->label, RULES_MAX);
	buf_append(rules, &rule, sizeof rule);
}

static int weakest_first(const void *p, const void *q)
{
	const struct rule *one = p, *other = q;

	return one->priority == other->priority ? other->allows - one->allows : (int)(other->priority - one->priority);
}

/* A group that is not in the template allows nothing. */
static void read_group(struct groups *g, const struct item *user, json_t *properties)
{
	struct rule preset = {DEFAULT_PRIORITY, true, .peers.worlds = g->is_inbound ? INSIDE : EVERYWHERE};
	json_t *reference = arm_at(properties, "networkSecurityGroup");
	struct item *group = azure_find(g->c, user, reference, AZ_GROUP);
	struct buf *rules = &g->rules[g->n_groups];

	if (!reference)
		return;
	g->n_groups++;
	if (!group) {
		g->denies_dns = true;
		arm_note(g->c->a, "%s: its security group, which is not in the template; the firewall allows nothing",
			 user->label);
		return;
	}
	memset(&preset.ports, 0xff, sizeof preset.ports);
	buf_append(rules, &preset, sizeof preset);
	for (struct item *item = group->children; item && !g->c->a->error.code; item = item->next) {
		item->is_used |= item->type == AZ_RULE;
		if (item->type == AZ_RULE &&
		    read_choice(g->c, item, "properties.direction", "Inbound", "Outbound") == g->is_inbound)
			read_rule(g, item, rules);
	}
	qsort(rules->data, rules->len / sizeof preset, sizeof preset, weakest_first);
}

struct groups groups_open(struct conversion *c, const struct nic *nic, bool is_inbound)
{
	struct groups g = {c, nic, .is_inbound = is_inbound};
	json_t *space = nic->network ? azure_list(c, nic->network, nic->network->body,
						  "properties.addressSpace.addressPrefixes")
				     : NULL;
	struct span span;

	for (size_t i = 0; i < json_array_size(space); i++)
		if (span_parse(arm_text(azure_value(c, nic->network, json_array_get(space, i), "")), &span))
			buf_append(&g.space, &span, sizeof span);
	read_group(&g, nic->owner, nic->properties);
	if (nic->subnet)
		read_group(&g, nic->subnet, arm_at(nic->subnet->body, "properties"));
	if (g.n_groups > 0 && g.space.len == 0)
		arm_note(c->a, "%s: what is allowed only within its virtual network, or only outside it",
			 nic->owner->label);
	return g;
}

void groups_close(struct groups *g)
{
	buf_free(&g->rules[0]);
	buf_free(&g->rules[1]);
	buf_free(&g->space);
	buf_free(&g->peers);
}

/* ---- applying ---- */

static unsigned worlds_of(const struct groups *g, struct span hosts)
{
	size_t n;
	const struct span *space = spans_in(&g->space, &n);
	unsigned worlds = n > 0 ? OUTSIDE : EVERYWHERE;

	for (size_t i = 0; i < n && worlds != INSIDE; i++)
		if (span_overlaps(space[i], hosts))
			worlds = span_covers(space[i], hosts) ? INSIDE : EVERYWHERE;
	return worlds;
}

static void apply_group(const struct groups *g, const struct buf *list, struct span peers, unsigned world,
			struct ports *ports)
{
	const struct rule *rules = (const void *)list->data;
	struct ports allowed = {0};

	for (size_t k = 0; k < list->len / sizeof *rules && arm_spend(g->c->a, rules[k].peers.n + 1); k++) {
		const struct rule *rule = &rules[k];

		if (!matches(g, &rule->peers, rule->allows, peers, world) || !arm_spend(g->c->a, PORT_WORDS / 8))
			continue;
		for (size_t i = 0; i < PORT_WORDS; i++)
			allowed.words[i] = rule->allows ? allowed.words[i] | rule->ports.words[i]
							: allowed.words[i] & ~rule->ports.words[i];
	}
	for (size_t i = 0; i < PORT_WORDS; i++)
		ports->words[i] &= allowed.words[i];
}

void groups_restrict(const struct groups *g, struct span peers, bool are_outside, struct ports *ports)
{
	unsigned worlds = are_outside ? OUTSIDE : worlds_of(g, peers);

	for (unsigned world = INSIDE; world <= OUTSIDE; world++)
		for (size_t i = 0; i < g->n_groups && worlds & world; i++)
			apply_group(g, &g->rules[i], peers, world, ports);
}

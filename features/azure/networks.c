/* SPDX-License-Identifier: Apache-2.0
 * Virtual networks and NICs. The subnets of a virtual network reach each other and managed networks do not, so they
 * share one. Each VM gets a fixed address in its subnet, so that rules about subnets keep their meaning. */
#include "features/azure/internal.h"

#include <string.h>

#define RESERVED       4     /* by Azure, at the start of a subnet */
#define SMALLEST_HOSTS 0xffu /* the host bits of a managed network */
#define LARGEST_HOSTS  0xffffffu

json_t *azure_one_or_more(struct conversion *c, const struct item *item, const char *key, const char *plural)
{
	json_t *properties = arm_at(item->body, "properties"), *all = arm_keep(c->a, json_array()), *unknown;
	json_t *one = azure_value(c, item, properties, key);

	if (!json_is_string(one) || arm_text(one)[0])
		(void)json_array_append(all, one);
	(void)json_array_extend(all, azure_list(c, item, properties, plural));
	unknown = arm_weigh(c->a, all);
	(void)azure_value(c, item, unknown, plural);
	return all;
}

/* ---- networks ---- */

static void use_subnet(struct conversion *c, struct item *subnet)
{
	json_t *prefixes = azure_one_or_more(c, subnet, "addressPrefix", "addressPrefixes");
	struct item *network = subnet->parent;
	uint32_t hosts;

	for (size_t i = 0; i < json_array_size(prefixes) && !subnet->span.last; i++)
		(void)span_parse(arm_text(json_array_get(prefixes, i)), &subnet->span);
	if (!subnet->span.last)
		arm_fail(c->a, "%s: it needs an IPv4 addressPrefix", subnet->label);
	if (!network->name) {
		network->name = azure_name(c, "network", arm_text(arm_at(network->body, "name")));
		network->addresses = arm_keep(c->a, json_array());
		network->span = subnet->span;
	}
	hosts = SMALLEST_HOSTS | (network->span.last - network->span.first) | (subnet->span.last - subnet->span.first);
	while ((network->span.first ^ subnet->span.first) & ~hosts)
		hosts = hosts << 1 | 1;
	network->span = (struct span){subnet->span.first & ~hosts, subnet->span.first | hosts};
	if (hosts > LARGEST_HOSTS)
		arm_fail(c->a, "%s: the subnets with VMs must lie within one /8", network->label);
}

static const char *describe(struct arm *a, const struct item *network)
{
	return network->widened_for ? arm_format(a, "%s (widened to %s for %s)", network->label,
						 arm_span_text(a, network->span), network->widened_for)
				    : network->label;
}

static void add_network(struct conversion *c, struct item *network)
{
	json_t *document = json_pack("{ss ss sb ss}", "kind", "network", "name", network->name, "managed", true,
				     "subnet", arm_span_text(c->a, network->span));

	for (const struct item *other = c->items; other < c->end; other++)
		if (other->type == AZ_NETWORK && other->is_used && span_overlaps(other->span, network->span))
			arm_fail(c->a, "%s overlaps %s: give it other addresses", describe(c->a, network),
				 describe(c->a, other));
	azure_need(c, "the unused subnet", arm_span_text(c->a, network->span));
	CHECK(json_array_insert_new(c->result.documents, 0, document) == 0);
	network->is_used = true;
}

/* Nodes take the last addresses of a managed network. */
static bool is_of_node(const struct item *network, uint32_t address)
{
	return address >= network->span.last - NODES_MAX;
}

static bool is_taken(struct conversion *c, const struct item *network, uint32_t address)
{
	for (size_t i = 0; i < json_array_size(network->addresses); i++)
		if (!arm_spend(c->a, 1) || json_integer_value(json_array_get(network->addresses, i)) == address)
			return true;
	return false;
}

static bool claim(struct conversion *c, struct nic *nic, uint32_t address)
{
	if (address <= nic->subnet->span.first + 1 || address >= nic->subnet->span.last ||
	    is_taken(c, nic->network, address))
		return false;
	nic->own = (struct span){address, address};
	return json_array_append_new(nic->network->addresses, json_integer(address)) == 0;
}

/* ---- NICs ---- */

/* A copy of @list in which the primary one is the first. */
static json_t *primary_first(struct conversion *c, const struct item *item, json_t *list)
{
	json_t *sorted = arm_keep(c->a, json_array()), *one;

	for (size_t i = 0; (one = json_array_get(list, i)); i++)
		(void)json_array_insert(sorted, azure_flag(c, item, one, "properties.primary") ? 0 : i, one);
	return sorted;
}

/* Such an ID may well mean the template's own subnet, whose security group would then be lost. */
static void check_foreign(struct conversion *c, const struct nic *nic, const char *name)
{
	size_t n = strcspn(name, "/");

	if (arm_text(arm_at(nic->ip, "subnet.id"))[0] != '/' ||
	    strncasecmp(name + n, "/subnets/", strlen("/subnets/")) != 0)
		arm_fail(c->a, "%s: subnet.id is not the ID of a subnet", nic->owner->label);
	for (const struct item *item = c->items; item < c->end && !nic->subnet && arm_spend(c->a, 1); item++)
		if (item->type == AZ_SUBNET && strncasecmp(arm_text(arm_at(item->body, "name")), name, n + 1) == 0)
			arm_fail(c->a,
				 "%s: subnet.id matches no subnet of the template's %.*s: check its name, and use the "
				 "resource group kedge",
				 nic->owner->label, (int)n, name);
}

static void use_existing_network(struct conversion *c, struct nic *nic)
{
	static const char key[] = "/virtualNetworks/";
	const char *id = arm_text(arm_at(nic->ip, "subnet.id")), *name = strcasestr(id, key);

	name = name ? name + strlen(key) : id;
	check_foreign(c, nic, name);
	nic->network_name = azure_name(c, NULL, arm_format(c->a, "%.*s", (int)strcspn(name, "/"), name));
	azure_need(c, "network", nic->network_name);
	arm_note(c->a, "%s: its address, and any security group that %.100s has outside the template",
		 nic->owner->label, name);
}

static void read_nic(struct conversion *c, const struct item *item, struct nic *nic)
{
	json_t *ips = primary_first(c, nic->owner, azure_list(c, nic->owner, nic->properties, "ipConfigurations"));
	struct span fixed;

	if (json_array_size(ips) > 1)
		arm_note(c->a, "%s: all but the primary IP configuration", nic->owner->label);
	nic->ip = arm_at(json_array_get(ips, 0), "properties");
	nic->subnet = azure_find(c, nic->owner, arm_at(nic->ip, "subnet"), AZ_SUBNET);
	nic->network = nic->subnet ? nic->subnet->parent : NULL;
	nic->own = SPAN_ALL;
	if (!nic->network) {
		use_existing_network(c, nic);
		return;
	}
	use_subnet(c, nic->subnet);
	nic->network_name = nic->network->name;
	nic->own = nic->subnet->span;
	if (item->type == AZ_SET)
		nic->subnet->has_set = nic->network->has_set = true;
	else if (arm_is(azure_value(c, nic->owner, nic->ip, "privateIPAllocationMethod"), "static") &&
		 !(span_parse(arm_text(azure_value(c, nic->owner, nic->ip, "privateIPAddress")), &fixed) &&
		   claim(c, nic, fixed.first)))
		arm_fail(c->a, "%s: privateIPAddress must be a free address in its subnet", nic->owner->label);
}

void azure_read_nics(struct conversion *c, struct item *item)
{
	struct machine *m = item->machine;
	json_t *named = azure_list(c, item, m->profile, "networkProfile.networkInterfaces"), *one;
	json_t *all =
		primary_first(c, item,
			      json_array_size(named) ? named
						     : azure_list(c, item, m->profile,
								  "networkProfile.networkInterfaceConfigurations"));

	if (json_array_size(all) > VM_CARDS_MAX)
		arm_fail(c->a, "%s: a VM has at most %d NICs", item->label, VM_CARDS_MAX);
	for (size_t i = 0; i < VM_CARDS_MAX && (one = json_array_get(all, i)); i++) {
		struct nic *nic = &m->nics[m->n_nics];

		nic->owner = json_array_size(named) ? azure_find(c, item, one, AZ_NIC) : item;
		if (!nic->owner) {
			arm_note(c->a, "%s: NIC %zu, which is not in the template", item->label, i + 1);
			continue;
		}
		if (nic->owner != item && nic->owner->user)
			arm_fail(c->a, "%s: both %s and %s use it: give each its own NIC", nic->owner->label,
				 nic->owner->user->label, item->label);
		nic->owner->user = item;
		nic->properties = arm_at(nic->owner == item ? one : nic->owner->body, "properties");
		read_nic(c, item, nic);
		m->n_nics++;
	}
}

static void reserve(struct conversion *c, json_t *configuration)
{
	arm_put(c->stated, arm_text(arm_at(configuration, "properties.privateIPAddress")), json_true());
}

/* Visits the single hosts that @rule allows as peers. An unknown value is an error only once a VM uses the rule. */
static void visit_peers(struct conversion *c, const struct item *rule,
			void (*visit)(struct conversion *c, const struct item *rule, struct span host))
{
	json_t *properties = arm_at(rule->body, "properties");
	bool is_inbound = arm_is(arm_at(properties, "direction"), "Inbound");
	json_t *one = arm_at(properties, is_inbound ? "sourceAddressPrefix" : "destinationAddressPrefix");
	json_t *more = arm_at(properties, is_inbound ? "sourceAddressPrefixes" : "destinationAddressPrefixes");
	struct span peer;

	if (rule->type != AZ_RULE || !arm_is(arm_at(properties, "access"), "Allow"))
		return;
	for (size_t i = 0; i <= json_array_size(more) && arm_spend(c->a, 1); i++)
		if (span_parse(arm_text(i ? json_array_get(more, i - 1) : one), &peer) && peer.first == peer.last)
			visit(c, rule, peer);
}

static void reserve_peer(struct conversion *c, const struct item *, struct span host)
{
	arm_put(c->stated, arm_span_text(c->a, host), json_true());
}

static void note_if_vacant(struct conversion *c, const struct item *rule, struct span host)
{
	for (const struct item *item = c->items; item < c->end && arm_spend(c->a, 1); item++)
		if (item->addresses && span_covers(item->span, host) && !is_taken(c, item, host.first))
			arm_note(c->a, "%s: the host %s, which it allows; no VM has that address", rule->label,
				 arm_span_text(c->a, host));
}

void azure_note_vacant_peers(struct conversion *c, struct item *item)
{
	if (item->is_used)
		visit_peers(c, item, note_if_vacant);
}

/* A rule may name the address of something that is left out. No VM must inherit what it allows. */
void azure_reserve_addresses(struct conversion *c, struct item *item)
{
	json_t *ips = arm_at(item->body, "properties.ipConfigurations");

	visit_peers(c, item, reserve_peer);
	reserve(c, item->body);
	for (size_t i = 0; i < json_array_size(ips); i++)
		reserve(c, json_array_get(ips, i));
}

static void make_space_for_nodes(struct arm *a, const struct nic *nic)
{
	struct item *network = nic->network;
	uint32_t address = nic->own.first;

	if (!is_of_node(network, address))
		return;
	for (uint32_t hosts = network->span.last - network->span.first;
	     is_of_node(network, address) && hosts < LARGEST_HOSTS;) {
		hosts = hosts << 1 | 1;
		network->span = (struct span){address & ~hosts, address | hosts};
	}
	network->widened_for = arm_format(a, "%s of %s", arm_span_text(a, nic->own), nic->owner->label);
	arm_note(a, "%s: its size, because nodes use the last %d addresses", describe(a, network), NODES_MAX + 1);
}

/* An exported template has the current addresses with the method Dynamic, and its rules rely on them. */
void azure_keep_addresses(struct conversion *c, struct item *item)
{
	struct machine *m = item->machine;

	for (struct nic *nic = m->nics; nic < m->nics + m->n_nics && item->type == AZ_VM; nic++) {
		json_t *address = arm_at(nic->ip, "privateIPAddress");
		const char *text = arm_text(address);
		struct span stated;

		if (!nic->network)
			continue;
		if (arm_why(address))
			arm_note(c->a, "%s: privateIPAddress: %s", nic->owner->label, arm_why(address));
		if (nic->own.first != nic->own.last && text[0] &&
		    !(span_parse(text, &stated) && claim(c, nic, stated.first)))
			arm_note(c->a, "%s: privateIPAddress %.40s, which is not free in its subnet", nic->owner->label,
				 text);
		make_space_for_nodes(c->a, nic);
	}
}

static void assign(struct conversion *c, struct nic *nic)
{
	struct item *subnet = nic->subnet;

	while (nic->own.first != nic->own.last &&
	       RESERVED + subnet->assigned < subnet->span.last - subnet->span.first && !c->a->error.code) {
		uint32_t address = subnet->span.first + RESERVED + subnet->assigned++;

		if (!json_object_get(c->stated, arm_span_text(c->a, (struct span){address, address})))
			(void)claim(c, nic, address);
	}
	if (nic->own.first != nic->own.last || is_of_node(nic->network, nic->own.first))
		arm_fail(c->a, "%s: its address must lie in its subnet, and below the last %d of %s, which nodes use",
			 nic->owner->label, NODES_MAX + 1, arm_span_text(c->a, nic->network->span));
}

void azure_add_nics(struct conversion *c, struct item *item)
{
	struct machine *m = item->machine;
	json_t *nics = arm_keep(c->a, json_array());

	for (struct nic *nic = m->nics; nic < m->nics + m->n_nics; nic++) {
		bool is_fixed = nic->network && item->type == AZ_VM;

		if (nic->network && !nic->network->is_used)
			add_network(c, nic->network);
		if (is_fixed)
			assign(c, nic);
		(void)json_array_append_new(nics, json_pack("{ss ss*}", "network", nic->network_name, "address",
							    is_fixed ? arm_span_text(c->a, nic->own) : NULL));
	}
	arm_put(m->fields, "networks", nics);
}

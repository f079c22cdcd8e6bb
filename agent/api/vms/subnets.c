/* SPDX-License-Identifier: Apache-2.0
 * Chooses and checks the number and the subnet of a managed network.
 *
 * The number names its devices, and the subnet becomes a route on every node, unless the network has no gateway. Only
 * a new or changed value is checked against the nodes' routes, so a stored document always applies again. An automatic
 * subnet is the first free /24 of a range, counted from the network's number. It avoids wider routes where it can,
 * except in a range that the administrator has set aside. */
#include "agent/api/vms/subnets.h"

#include "agent/api/apply/apply.h"
#include "agent/api/feature.h"
#include "agent/api/objects/effects.h"
#include "agent/api/vms/networks.h"

#include <stdlib.h>
#include <string.h>

#define AUTOMATIC_BITS 24

struct choice {
	struct plan *plan;
	struct network_spec *spec;
	struct buf managed, used;
	struct lan_prefix nodes[NODES_MAX];
	size_t n_nodes;
};

bool subnets_parse(const char *text, struct lan_prefix *ret)
{
	uint32_t first, last;

	if (!lan_subnet(text, &first, &last))
		return false;
	*ret = lan_prefix_of_ipv4(first, (uint8_t)__builtin_clz(first ^ last));
	return true;
}

/* ---- what is in use ---- */

void subnets_list_used(struct api *api, struct buf *ret)
{
	FEATURES_WITH (objects.list_subnets)
		(*f)->objects.list_subnets(api, ret);
}

enum subnet_overlap subnets_find_overlap(const struct buf *used, const struct lan_prefix *subnet,
					 const struct used_subnet **ret)
{
	const struct used_subnet *all = (const void *)used->data;
	enum subnet_overlap worst = OVERLAP_NONE;

	for (size_t i = 0; i < used->len / sizeof *all && worst != OVERLAP_CONFLICT; i++) {
		if (!lan_prefix_overlaps(&all[i].subnet, subnet))
			continue;
		worst = all[i].is_connected || all[i].subnet.bits >= subnet->bits ? OVERLAP_CONFLICT
										  : OVERLAP_WIDER_ROUTE;
		*ret = &all[i];
	}
	return worst;
}

static bool is_planned(const struct apply_places *places, const char *name)
{
	for (size_t i = 0; i < places->n_managed; i++)
		if (strcmp(places->managed[i].name, name) == 0)
			return true;
	return apply_deletes(places, "network", name);
}

void subnets_list_managed(struct api *api, const struct apply_places *places, struct buf *ret)
{
	char names[NETWORKS_MAX][NAME_BYTES_MAX];
	struct network_spec *spec = xcalloc(1, sizeof *spec);

	for (size_t i = 0, n = store_networks(api->store, names, NETWORKS_MAX); i < n; i++) {
		struct apply_managed m;

		network_read(api->store, names[i], spec);
		m = network_as_managed(names[i], spec);
		if (spec->managed && (!places || !is_planned(places, names[i])))
			buf_append(ret, &m, sizeof m);
	}
	if (places && places->n_managed > 0)
		buf_append(ret, places->managed, places->n_managed * sizeof *places->managed);
	free(spec);
}

static size_t list_nodes(struct api *api, struct lan_prefix ret[NODES_MAX])
{
	struct store_node nodes[NODES_MAX];
	char host[LAN_ADDRESS_BYTES_MAX];
	size_t n = 0;

	for (size_t i = 0, all = store_nodes(api->store, nodes, NODES_MAX); i < all; i++) {
		lan_host(nodes[i].address, host);
		n += lan_prefix_parse(host, &ret[n]);
	}
	return n;
}

static bool contains_any(const struct lan_prefix *subnet, const struct lan_prefix *addresses, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (lan_prefix_contains(subnet, &addresses[i]))
			return true;
	return false;
}

bool subnets_contain_node(struct api *api, const struct lan_prefix *subnet)
{
	struct lan_prefix nodes[NODES_MAX];

	return contains_any(subnet, nodes, list_nodes(api, nodes));
}

/* Whether another managed network has @number, or else a gateway in @subnet. */
static bool is_taken(const struct choice *c, uint32_t number, const struct lan_prefix *subnet)
{
	const struct apply_managed *all = (const void *)c->managed.data;
	struct lan_prefix other;

	for (size_t i = 0; i < c->managed.len / sizeof *all; i++) {
		if (strcmp(all[i].name, c->plan->name) == 0)
			continue;
		if (number ? all[i].number == number
			   : all[i].has_gateway && subnets_parse(all[i].subnet, &other) &&
				     lan_prefix_overlaps(&other, subnet))
			return true;
	}
	return false;
}

/* ---- the number ---- */

static int choose_number(struct choice *c, struct mistake *m)
{
	const struct apply_managed *all = (const void *)c->managed.data;
	const struct network_spec *old = c->plan->old;
	uint32_t most = (uint32_t)kind_field(&network_kind, "number")->max, number = 0;

	if (c->spec->number) {
		if ((old && old->managed && old->number == c->spec->number) || !is_taken(c, c->spec->number, NULL))
			return 0;
		return mistake_in(m, NULL, "number", "another network has the number %u; omit number to get a free one",
				  c->spec->number);
	}
	for (size_t i = 0; i < c->managed.len / sizeof *all; i++)
		number = all[i].number > number ? all[i].number : number;
	CHECK(c->managed.len / sizeof *all < most);
	do
		number = number % most + 1;
	while (is_taken(c, number, NULL));
	c->spec->number = number;
	return 0;
}

/* ---- the subnet ---- */

static bool find_free(struct choice *c, const char *text, enum subnet_overlap tolerated)
{
	const struct used_subnet *user;
	struct lan_prefix range;
	uint32_t count;

	if (!subnets_parse(text, &range))
		return false;
	CHECK(range.bits <= AUTOMATIC_BITS);
	count = 1u << (AUTOMATIC_BITS - range.bits);
	for (uint32_t i = 0; i < count; i++) {
		uint32_t offset = (c->spec->number + i) % count << (32 - AUTOMATIC_BITS);
		struct lan_prefix subnet = lan_prefix_of_ipv4(lan_prefix_ipv4(&range) + offset, AUTOMATIC_BITS);

		if (subnets_find_overlap(&c->used, &subnet, &user) > tolerated ||
		    contains_any(&subnet, c->nodes, c->n_nodes) || is_taken(c, 0, &subnet))
			continue;
		lan_prefix_format(&subnet, c->spec->subnet);
		return true;
	}
	return false;
}

static bool choose_subnet(struct choice *c)
{
	static const char *const defaults[] = {"10.107.0.0/16", "172.27.0.0/16"};
	struct network_spec *lan = xcalloc(1, sizeof *lan);
	bool found = false;

	(void)network_load(c->plan->api, c->plan->places, LAN, lan);
	if (lan->managed_range[0])
		found = find_free(c, lan->managed_range, OVERLAP_WIDER_ROUTE);
	for (size_t i = 0; i < 2 * ARRAY_LEN(defaults) && !found && !lan->managed_range[0]; i++)
		found = find_free(c, defaults[i % ARRAY_LEN(defaults)],
				  i < ARRAY_LEN(defaults) ? OVERLAP_NONE : OVERLAP_WIDER_ROUTE);
	free(lan);
	return found;
}

static int check_subnet(struct choice *c, struct mistake *m)
{
	const struct network_spec *old = c->plan->old;
	const struct used_subnet *user = NULL;
	char text[LAN_PREFIX_BYTES_MAX];
	enum subnet_overlap overlap;
	struct lan_prefix subnet;

	CHECK(subnets_parse(c->spec->subnet, &subnet));
	/* Such a network would cut the nodes off from each other, and nobody could delete it any more. */
	if (contains_any(&subnet, c->nodes, c->n_nodes))
		return mistake_in(m, NULL, "subnet",
				  "the subnet overlaps a node's address; choose another, such as subnet: 10.9.0.0/24");
	if (is_taken(c, 0, &subnet))
		return mistake_in(m, NULL, "subnet", "the subnet overlaps that of another network");
	if (old && old->managed && old->gateway && strcmp(old->subnet, c->spec->subnet) == 0)
		return 0;
	overlap = subnets_find_overlap(&c->used, &subnet, &user);
	if (overlap == OVERLAP_NONE)
		return 0;
	lan_prefix_format(&user->subnet, text);
	if (overlap == OVERLAP_CONFLICT)
		return mistake_in(m, NULL, "subnet", "the subnet overlaps %s of %s; choose another, or omit subnet",
				  text, user->user);
	effect_add(c->plan->places->effects, EFFECT_WARNING, "network", c->plan->name,
		   "hides any hosts in %s, which is part of %s of %s", c->spec->subnet, text, user->user);
	return 0;
}

int subnets_choose(struct plan *plan, struct mistake *m)
{
	struct choice c = {.plan = plan, .spec = plan->spec};
	struct apply_places *places = plan->places;
	int rc;

	c.n_nodes = list_nodes(plan->api, c.nodes);
	subnets_list_managed(plan->api, places, &c.managed);
	subnets_list_used(plan->api, &c.used);
	rc = choose_number(&c, m);
	if (rc == 0 && c.spec->gateway && c.spec->subnet[0])
		rc = check_subnet(&c, m);
	else if (rc == 0 && c.spec->gateway && !choose_subnet(&c))
		rc = mistake_in(
			m, NULL, "subnet",
			"the automatic range has no free subnet; set subnet, or managed-range of the network lan");
	if (rc == 0 && places->n_managed < NETWORKS_MAX)
		places->managed[places->n_managed++] = network_as_managed(plan->name, c.spec);
	buf_free(&c.managed);
	buf_free(&c.used);
	return rc;
}

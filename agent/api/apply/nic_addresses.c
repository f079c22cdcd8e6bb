/* SPDX-License-Identifier: Apache-2.0
 * Checks and chooses the IP addresses of NICs.
 *
 * find_conflict() decides whether a NIC may have an address: not that of a node, a load balancer or another VM, whether
 * stored, earlier in the request or only observed. The nodes enforce the same rule, lan_given_reserves(). Networks are
 * compared only for equal addresses, because that is expensive. */
#include "agent/api/apply/nic_addresses.h"

#include "agent/api/apply/spec.h"
#include "agent/api/feature.h"
#include "agent/api/requests/scope.h"
#include "agent/api/vms/networks.h"
#include "agent/api/vms/subnets.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct claim {
	struct api *api;
	struct apply_places *places;
	struct lan_given nic;
	struct apply_managed managed; /* zero for other networks */
	struct nic_refusal *refusal;
};

static bool refuse(const struct claim *c, const char *fmt, ...) KEDGE_PRINTF(2, 3);

static bool refuse(const struct claim *c, const char *fmt, ...)
{
	va_list ap;

	va_start(ap, fmt);
	(void)vsnprintf(c->refusal->text, sizeof c->refusal->text, fmt, ap);
	va_end(ap);
	return true;
}

static struct claim claim_of(struct api *api, struct apply_places *places, const char *vm, const struct vm_card *nic)
{
	struct claim c = {.api = api, .places = places};

	text_fit(c.nic.vm, sizeof c.nic.vm, vm);
	text_fit(c.nic.network, sizeof c.nic.network, nic->network);
	for (size_t i = 0; i < nic->n_extra_addresses; i++)
		text_fit(c.nic.extra[i], sizeof c.nic.extra[i], nic->extra_addresses[i].text);
	(void)network_find_managed(api, places, nic->network, &c.managed);
	return c;
}

static bool is_near(const struct claim *c, const char *network)
{
	return networks_share_addresses(c->api, c->places, c->nic.network, network);
}

/* ---- who has an address ---- */

/* Any interface may be cabled to the nodes' LAN. Only an overlay without a gateway is certainly apart. */
static bool is_of_node(const struct claim *c, const struct lan_prefix *address)
{
	return (!c->managed.number || c->managed.has_gateway) && subnets_contain_node(c->api, address);
}

static const char *find_stored(const struct claim *c, const char *address)
{
	struct nic_index *index = &c->places->existing;

	nic_index_load_assigned(index, c->api);
	for (size_t i = 0; i < index->n_assigned; i++)
		if (lan_given_reserves(&index->assigned[i], &c->nic, address) && is_near(c, index->assigned[i].network))
			return index->assigned[i].vm;
	return NULL;
}

static bool is_requested(const struct claim *c, const struct lan_prefix *address, bool is_extra)
{
	const struct apply_places *places = c->places;

	for (const struct apply_address *a = places->addresses; a < places->addresses + places->n_addresses; a++)
		if (memcmp(&a->address, address, sizeof *address) == 0 && !(a->is_extra && is_extra) &&
		    is_near(c, places->networks[a->network]))
			return true;
	return false;
}

/* An observed address names no NIC, so it may be in any network in which the VM has no other. */
static bool may_use_nearby(const struct claim *c, const char *vm, const char *address)
{
	struct vm_spec *spec = xcalloc(1, sizeof *spec);
	bool is_nearby = false, is_elsewhere = false;

	spec_of_vm(c->api->store, vm, spec);
	for (const struct vm_card *nic = spec->networks; nic < spec->networks + spec->n_networks; nic++) {
		bool is_same = is_near(c, nic->network);

		is_nearby |= is_same;
		is_elsewhere |= !is_same && strcmp(nic->address, address) == 0;
	}
	free(spec);
	return is_nearby && !is_elsewhere;
}

static const char *find_observed(const struct claim *c, const char *address)
{
	struct nic_index *index = &c->places->existing;
	char wanted[LAN_ADDRESS_BYTES_MAX + 2];

	(void)snprintf(wanted, sizeof wanted, " %.45s,", address);
	nic_index_load_observed(index, c->api);
	for (const struct nic_owner *user = index->observed; user < index->observed + index->n_observed; user++)
		if (strstr(user->text, wanted) && strcmp(user->vm, c->nic.vm) != 0 &&
		    may_use_nearby(c, user->vm, address))
			return user->vm;
	return NULL;
}

/* With a gateway, that has the first address of the subnet. */
static bool is_outside(const struct claim *c, const struct lan_prefix *address)
{
	uint32_t first, last;

	return lan_subnet(c->managed.subnet, &first, &last) &&
	       (address->ip.is_v6 ? c->managed.has_gateway
				  : lan_prefix_ipv4(address) <= first + c->managed.has_gateway ||
					    lan_prefix_ipv4(address) >= last);
}

/* A guest that has by DHCP what another VM is assigned now would be cut off. One that has an extra address is expected
 * to be its other holder. */
static bool find_conflict(const struct claim *c, const char *text, bool is_extra, bool is_new)
{
	char name[SCOPE_VM_TEXT_BYTES];
	struct lan_prefix address;
	const char *user;

	if (!lan_prefix_parse(text, &address) || !lan_prefix_is_address(&address))
		return false;
	if (is_of_node(c, &address))
		return refuse(c, "the address belongs to a node (kedge node ls)");
	user = features_address_user(c->api, c->places, c->nic.network, text);
	if (user)
		return refuse(c, "%s already has the address %s", user, text);
	user = find_stored(c, text);
	if (user)
		return refuse(c, "%s already has the address %s", scope_name_vm(c->api, c->places->project, user, name),
			      text);
	user = is_new && !is_extra ? find_observed(c, text) : NULL;
	if (user)
		return refuse(c, "%s uses the address %s", scope_name_vm(c->api, c->places->project, user, name), text);
	if (is_requested(c, &address, is_extra))
		return refuse(c, "an earlier VM in this file has the address %s", text);
	if (is_outside(c, &address) && !(is_extra && address.ip.is_v6))
		return refuse(c, "the network's address range for VMs does not include %s", text);
	return false;
}

bool nic_address_has_vm(struct api *api, struct apply_places *places, const char *network, const char *address)
{
	struct claim c = {.api = api, .places = places};

	text_fit(c.nic.network, sizeof c.nic.network, network);
	return find_stored(&c, address) || find_observed(&c, address);
}

/* ---- choosing ---- */

static void note(const struct claim *c, const char *text, bool is_extra)
{
	struct apply_places *places = c->places;
	struct apply_address a = {.is_extra = is_extra};

	while (a.network < places->n_networks && strcmp(places->networks[a.network], c->nic.network) != 0)
		a.network++;
	if (a.network == ARRAY_LEN(places->networks) || places->n_addresses == APPLY_ADDRESSES_MAX ||
	    !lan_prefix_parse(text, &a.address) || !lan_prefix_is_address(&a.address))
		return;
	if (a.network == places->n_networks)
		memcpy(places->networks[places->n_networks++], c->nic.network, NAME_BYTES_MAX);
	places->addresses[places->n_addresses++] = a;
}

static void add_ipv4(const char *text, struct buf *ret)
{
	struct lan_prefix address;

	if (lan_prefix_parse(text, &address) && !address.ip.is_v6 && lan_prefix_is_address(&address))
		buf_append(ret, &(uint32_t){lan_prefix_ipv4(&address)}, sizeof(uint32_t));
}

/* A managed network shares no segment. */
static void list_taken(const struct claim *c, struct buf *ret)
{
	struct apply_places *places = c->places;

	nic_index_load_assigned(&places->existing, c->api);
	for (size_t i = 0; i < places->existing.n_assigned; i++) {
		const struct lan_given *other = &places->existing.assigned[i];

		if (strcmp(other->network, c->nic.network) != 0)
			continue;
		add_ipv4(other->address, ret);
		for (size_t k = 0; k < LAN_EXTRA_MAX && other->extra[k][0]; k++)
			add_ipv4(other->extra[k], ret);
	}
	for (const struct apply_address *a = places->addresses; a < places->addresses + places->n_addresses; a++)
		if (!a->address.ip.is_v6 && strcmp(places->networks[a->network], c->nic.network) == 0)
			buf_append(ret, &(uint32_t){lan_prefix_ipv4(&a->address)}, sizeof(uint32_t));
}

/* The first is the gateway's; the last ones are the nodes' own. */
static bool find_range(const struct claim *c, uint32_t *ret_from, uint32_t *ret_end)
{
	uint32_t first, last;

	if (!c->managed.has_dhcp || !lan_subnet(c->managed.subnet, &first, &last))
		return false;
	*ret_from = first + 2;
	*ret_end = last - NODES_MAX;
	return true;
}

bool nic_address_is_free(struct api *api, struct apply_places *places, const struct vm_card *nic)
{
	const struct claim c = claim_of(api, places, "", nic);
	struct lan_prefix address;
	uint32_t from, end;

	return lan_prefix_parse(nic->address, &address) && !address.ip.is_v6 && find_range(&c, &from, &end) &&
	       lan_prefix_ipv4(&address) >= from && lan_prefix_ipv4(&address) < end && !find_stored(&c, nic->address) &&
	       !is_requested(&c, &address, false);
}

static bool choose(const struct claim *c, const struct vm_spec *old, struct vm_card *nic)
{
	struct buf taken = {0};
	struct lan_prefix address;
	uint32_t from, end;

	if (nic->address[0] || !find_range(c, &from, &end))
		return true;
	for (size_t i = 0; i < old->n_networks; i++)
		if (old->networks[i].slot == nic->slot && strcmp(old->networks[i].network, nic->network) == 0)
			memcpy(nic->address, old->networks[i].address, sizeof nic->address);
	if (nic->address[0])
		return true;
	list_taken(c, &taken);
	address = lan_prefix_of_ipv4(nic_index_find_free(&c->places->existing, c->api, (const void *)taken.data,
							 taken.len / sizeof from, from, end),
				     32);
	buf_free(&taken);
	if (lan_prefix_ipv4(&address) == 0)
		return !refuse(c, "network '%s' has no free address", nic->network);
	lan_prefix_format(&address, nic->address);
	return true;
}

static bool had_address(const struct vm_spec *old, const struct vm_card *nic)
{
	for (size_t i = 0; i < old->n_networks; i++)
		if (strcmp(old->networks[i].address, nic->address) == 0 &&
		    strcmp(old->networks[i].network, nic->network) == 0)
			return true;
	return false;
}

static bool assign(const struct claim *c, const struct vm_spec *old, struct vm_spec *new, struct vm_card *nic)
{
	c->refusal->field = "address";
	for (const struct vm_card *other = new->networks; other < nic && nic->address[0]; other++)
		if (strcmp(other->address, nic->address) == 0 && is_near(c, other->network))
			return !refuse(c, "two NICs have the same address");
	if (find_conflict(c, nic->address, false, !had_address(old, nic)))
		return false;
	c->refusal->field = "extra-addresses";
	for (size_t i = 0; i < nic->n_extra_addresses; i++)
		if (find_conflict(c, nic->extra_addresses[i].text, true, true))
			return false;
	for (size_t i = 0; i < nic->n_extra_addresses; i++)
		note(c, nic->extra_addresses[i].text, true);
	c->refusal->field = "network";
	if (!choose(c, old, nic))
		return false;
	note(c, nic->address, false);
	return true;
}

bool nic_addresses_assign(struct api *api, struct apply_places *places, const char *vm, const struct vm_spec *old,
			  struct vm_spec *new, struct nic_refusal *ret)
{
	for (ret->nic = 0; ret->nic < new->n_networks; ret->nic++) {
		struct claim c = claim_of(api, places, vm, &new->networks[ret->nic]);

		c.refusal = ret;
		if (!assign(&c, old, new, &new->networks[ret->nic]))
			return false;
	}
	return true;
}

/* ---- a network that moves ---- */

static bool has_moved(const struct plan *plan)
{
	struct store_node nodes[NODES_MAX];

	for (size_t i = 0, n = plan->old ? store_hosts(plan->api->store, nodes, NODES_MAX) : 0; i < n; i++) {
		struct lan_network from = network_locate(plan->api, plan->old, &nodes[i]);
		struct lan_network to = network_locate(plan->api, plan->spec, &nodes[i]);

		if (strcmp(from.card, to.card) != 0 || from.vlan != to.vlan)
			return true;
	}
	return false;
}

int nic_addresses_check_network(const struct plan *plan, struct mistake *m)
{
	struct nic_index *index = &plan->places->existing;
	struct claim c = {.api = plan->api, .places = plan->places};

	if (!has_moved(plan))
		return 0;
	nic_index_load_assigned(index, plan->api);
	for (size_t i = 0; index->assigned && i < index->n_assigned; i++) {
		c.nic = index->assigned[i];
		if (strcmp(c.nic.network, plan->name) == 0 && find_stored(&c, c.nic.address))
			return mistake_set(
				m, NULL,
				"two VMs in the same segment would have the address %s; change one of them first",
				c.nic.address);
	}
	return 0;
}

/* SPDX-License-Identifier: Apache-2.0
 * Predicts what change() in hypervisor/cards.c does to the NICs of a running guest. */
#include "agent/api/apply/replaced_nics.h"

#include "agent/api/apply/spec.h"
#include "agent/api/objects/effects.h"
#include "agent/api/requests/scope.h"
#include "agent/api/vms/macs.h"
#include "agent/api/vms/networks.h"

#include <stdlib.h>
#include <string.h>

/* A move between two bridges without VLANs is invisible to the guest. */
static bool is_replaced(struct api *api, const struct network_spec *old, const struct network_spec *new,
			const struct store_node *node)
{
	struct lan_network from = network_locate(api, old, node), to = network_locate(api, new, node);

	if (!to.card[0] && !new->managed)
		return false; /* the change fails, and the NIC stays */
	if (from.is_bridge && to.is_bridge && !from.vlan && !to.vlan)
		return false;
	return from.is_bridge != to.is_bridge || from.vlan != to.vlan || strcmp(from.card, to.card) != 0;
}

static bool find_running(struct api *api, const char *name, struct store_vm *ret, struct store_node *ret_node)
{
	return store_vm(api->store, name, ret) && ret->spec.run && ret->owner &&
	       store_node(api->store, ret->owner, ret_node);
}

static void add(struct buf *effects, const char *vm, const char *network)
{
	effect_add(effects, EFFECT_WARNING, "vm", vm,
		   "gets a new NIC in %s while it runs; restart it if the guest configures NICs only at boot", network);
}

void replaced_nics_of_network(const struct plan *plan)
{
	struct api *api = plan->api;
	char (*names)[NAME_BYTES_MAX];
	struct store_node node;
	struct store_vm vm;

	if (!plan->old || !plan->places->effects)
		return;
	names = xcalloc(VMS_MAX, sizeof *names);
	for (size_t i = 0, n = store_network_vms(api->store, plan->name, names, VMS_MAX); i < n; i++)
		if (find_running(api, names[i], &vm, &node) && is_replaced(api, plan->old, plan->spec, &node) &&
		    scope_shows(api, api->caller, "vm", names[i]))
			add(plan->places->effects, names[i], plan->name);
	free(names);
}

static bool has_same_mac(const struct store_vm *vm, const struct vm_card *a, const struct vm_card *b)
{
	char generated[18];

	mac_of_slot(vm->mac, a->slot - 1, generated);
	return strcmp(a->mac[0] ? a->mac : generated, b->mac[0] ? b->mac : generated) == 0;
}

static bool moves_visibly(struct api *api, const struct apply_places *places, const char *from, const char *to,
			  const struct store_node *node)
{
	struct network_spec *both;
	bool is_visible;

	if (strcmp(from, to) == 0)
		return false;
	both = xcalloc(2, sizeof *both);
	network_read(api->store, from, &both[0]);
	text_fit(both[0].name, sizeof both[0].name, from);
	is_visible = network_load(api, places, to, &both[1]) && is_replaced(api, &both[0], &both[1], node);
	free(both);
	return is_visible;
}

void replaced_nics_of_vm(struct api *api, const struct apply_places *places, const char *vm, const struct vm_spec *old,
			 const struct vm_spec *new)
{
	struct store_node node;
	struct store_vm row;

	if (!places->effects || !find_running(api, vm, &row, &node))
		return;
	for (const struct vm_card *to = new->networks; to < new->networks + new->n_networks; to++)
		for (const struct vm_card *from = old->networks; from < old->networks + old->n_networks; from++)
			if (from->slot == to->slot && (!has_same_mac(&row, from, to) ||
						       moves_visibly(api, places, from->network, to->network, &node)))
				add(places->effects, vm, to->network);
}

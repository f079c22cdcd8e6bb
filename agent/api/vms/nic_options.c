/* SPDX-License-Identifier: Apache-2.0
 * A trunk, a foreign MAC address, forwarding and extra addresses lift the isolation of a guest, so only an admin of the
 * cluster grants them. */
#include "agent/api/vms/nic_options.h"

#include "agent/api/vms/networks.h"

#include <stdio.h>
#include <string.h>

static_assert(TRUNK_RANGES_MAX == LAN_TRUNK_RANGES_MAX, "each range is passed on");
static_assert(NIC_EXTRA_ADDRESSES_MAX == LAN_EXTRA_MAX, "each address is passed on");

void nic_options_of(const struct vm_card *nic, struct lan_options *ret)
{
	*ret = (struct lan_options){
		.is_unplugged = nic->unplugged, .allows_any_mac = nic->any_mac, .forwards = nic->forwards};
	for (size_t i = 0; i < nic->n_extra_addresses; i++)
		text_fit(ret->extra[ret->n_extra++], sizeof *ret->extra, nic->extra_addresses[i].text);
	for (size_t i = 0; i < nic->n_trunk; i++)
		ret->n_trunk += vlan_range_parse(&nic->trunk[i], ret->trunk[ret->n_trunk]);
}

const char *nic_options_model(const struct vm_card *nic)
{
	return nic->model[0] && strcmp(nic->model, "auto") != 0 ? nic->model : NULL;
}

static void pack_field(const struct vm_card *nic, const char *name, struct pack *p)
{
	pack_key(p, name);
	field_pack(kind_field(kind_field(&vm_kind, "networks")->of, name), nic, p);
}

void nic_options_pack(const struct vm_card *nic, struct pack *p)
{
	if (nic_options_model(nic))
		pack_kv_str(p, "model", nic->model);
	if (nic->pci_slot)
		pack_kv_u64(p, "pci-slot", nic->pci_slot);
	if (nic->unplugged)
		pack_kv_bool(p, "unplugged", true);
	if (nic->any_mac)
		pack_kv_bool(p, "any-mac", true);
	if (nic->forwards)
		pack_kv_bool(p, "forwards", true);
	if (nic->n_extra_addresses > 0)
		pack_field(nic, "extra-addresses", p);
	if (nic->n_aliases > 0)
		pack_field(nic, "aliases", p);
	if (nic->n_trunk == 0)
		return;
	pack_key(p, "trunk");
	pack_array(p);
	for (size_t i = 0; i < nic->n_trunk; i++) {
		pack_map(p);
		pack_kv_str(p, "vlan", nic->trunk[i].text);
		pack_end(p);
	}
	pack_end(p);
}

static bool is_granted(const struct vm_spec *old, const struct vm_card *nic)
{
	struct lan_options had, wants;

	nic_options_of(nic, &wants);
	for (const struct vm_card *before = old->networks; before < old->networks + old->n_networks; before++) {
		nic_options_of(before, &had);
		if (strcmp(before->network, nic->network) == 0 && (before->any_mac || !nic->any_mac) &&
		    memcmp(had.trunk, wants.trunk, wants.n_trunk * sizeof *wants.trunk) == 0)
			return true;
	}
	return !nic->any_mac && nic->n_trunk == 0;
}

static bool has_extra_address(const struct vm_card *nic, const char *address)
{
	for (size_t i = 0; i < nic->n_extra_addresses; i++)
		if (strcmp(nic->extra_addresses[i].text, address) == 0)
			return true;
	return false;
}

static bool may_route(const struct vm_spec *old, const struct vm_card *nic)
{
	for (const struct vm_card *before = old->networks; before < old->networks + old->n_networks; before++) {
		bool has_all = before->slot == nic->slot && strcmp(before->network, nic->network) == 0 &&
			       (!nic->forwards || (before->forwards && strcmp(before->address, nic->address) == 0));

		for (size_t i = 0; i < nic->n_extra_addresses; i++)
			has_all &= has_extra_address(before, nic->extra_addresses[i].text);
		if (has_all)
			return true;
	}
	return !nic->forwards && nic->n_extra_addresses == 0;
}

/* A node on which the network has no bridge reports that when the guest runs there. */
static bool has_bridge(struct api *api, const struct msgpack_object *documents, const char *name)
{
	const struct msgpack_object *doc = apply_find(documents, "network", name);
	struct store_node nodes[NODES_MAX];
	size_t n = store_hosts(api->store, nodes, NODES_MAX);
	struct lan_network network;

	if (doc)
		return unpack_key(doc, "bridge") || unpack_count(unpack_key(doc, "nodes")) > 0;
	for (size_t i = 0; i < n; i++)
		if (network_on(api->store, name, nodes[i].name, &network) && network.is_bridge && !network.number)
			return true;
	return false;
}

int nic_options_check(struct api *api, const struct msgpack_object *documents, const struct vm_spec *old,
		      const struct vm_spec *vm, const char *where, struct err *e)
{
	bool is_admin = !api->caller || authorize(api->caller, VERB_ADMINISTER, "node", NULL);

	for (const struct vm_card *nic = vm->networks; nic < vm->networks + vm->n_networks; nic++) {
		char field[ERR_FIELD_BYTES];

		(void)snprintf(field, sizeof field, "networks.%td.%s", nic - vm->networks,
			       nic->forwards ? "forwards" : "extra-addresses");
		if (!is_admin && !may_route(old, nic))
			return err_set_in(e, PROTO_E_DENIED, field,
					  "%s: only an admin of the whole cluster can set forwards or extra-addresses, "
					  "or change the address of a NIC that forwards",
					  where);
		if (is_granted(old, nic))
			continue;
		(void)snprintf(field, sizeof field, "networks.%td.%s", nic - vm->networks,
			       nic->n_trunk ? "trunk" : "any-mac");
		if (!is_admin)
			return err_set_in(e, PROTO_E_DENIED, field,
					  "%s: only an admin of the whole cluster can set trunk or any-mac", where);
		if (!has_bridge(api, documents, nic->network))
			return err_set_in(
				e, PROTO_E_INVALID, field,
				"%s: trunk and any-mac require a network with the field bridge, which '%s' lacks",
				where, nic->network);
	}
	return 0;
}

/* SPDX-License-Identifier: Apache-2.0
 * Finds the links between members that pass through a VM or a third node, by comparing the MAC address of each reported
 * next hop with those of all NICs, and with those that the nodes report as their own.
 *
 * The sorted table of NICs is built only once a member has a next hop, and again after a definition
 * has changed. A router that uses a virtual MAC address, as CARP does, is found by the gateway's IP address instead, if
 * that was granted to it. */
#include "agent/api/standby/promise.h"

#include "agent/api/objects/controller.h"
#include "agent/api/vms/macs.h"
#include "agent/api/vms/networks.h"
#include "agent/api/vms/subnets.h"
#include "agent/node/links.h"
#include "net/lan/next_hop.h"

#include <stdlib.h>
#include <string.h>

struct nic {
	uint64_t mac;
	char vm[NAME_BYTES_MAX];
};

struct routers {
	struct buf nics;     /* struct nic, sorted by @mac */
	struct buf declared; /* struct lan_given, of the NICs that may be a gateway */
	uint64_t stamp;
	struct routed_links links;
	struct routed_link storage[NODES_MAX * NODE_HOPS_MAX];
};

static int compare_macs(const void *a, const void *b)
{
	const struct nic *x = a, *y = b;

	return (x->mac > y->mac) - (x->mac < y->mac);
}

static void list_declared(struct api *api, struct routers *r)
{
	size_t n;
	struct lan_given *all = networks_given(api->store, &n);
	struct lan_network network;

	r->declared.len = 0;
	for (size_t i = 0; i < n; i++)
		if ((all[i].forwards || all[i].extra[0][0]) && network_on(api->store, all[i].network, "", &network) &&
		    !network.number)
			buf_append(&r->declared, &all[i], sizeof all[i]);
	free(all);
}

static void list_nics(struct api *api, struct routers *r)
{
	size_t n;
	const struct store_vm *vms = node_vms(api->node, &n);
	char macs[VM_CARDS_MAX][18];

	r->stamp = store_list_stamp(api->store, STORE_SPECS);
	list_declared(api, r);
	r->nics.len = 0;
	for (const struct store_vm *vm = vms; vm < vms + n; vm++)
		for (size_t i = 0, count = vm->is_export ? 0 : macs_of_vm(api->store, vm, macs); i < count; i++) {
			struct nic nic = {.mac = lan_mac_number(macs[i])};

			memcpy(nic.vm, vm->spec.name, sizeof nic.vm);
			buf_append(&r->nics, &nic, sizeof nic);
		}
	if (r->nics.len > 0)
		qsort(r->nics.data, r->nics.len / sizeof(struct nic), sizeof(struct nic), compare_macs);
}

/* Returns the placed VM that has @mac, or NULL. A stopped copy of it may have the same address. */
static const struct store_vm *vm_with(struct api *api, struct routers *r, uint64_t mac)
{
	const struct nic key = {.mac = mac}, *all, *end, *found;
	size_t n;

	if (r->stamp != store_list_stamp(api->store, STORE_SPECS))
		list_nics(api, r);
	if (r->nics.len == 0)
		return NULL;
	all = (const struct nic *)(const void *)r->nics.data;
	n = r->nics.len / sizeof key;
	end = all + n;
	found = bsearch(&key, all, n, sizeof key, compare_macs);
	while (found && found > all && found[-1].mac == mac)
		found--;
	for (; found && found < end && found->mac == mac; found++) {
		const struct store_vm *vm = node_find_vm(api->node, found->vm);

		if (vm && vm->owner)
			return vm;
	}
	return NULL;
}

/* The placed VM that is declared to be the gateway from @from to @to, or NULL. Of a pair on two nodes, one survives. */
static const struct store_vm *declared_vm(struct api *api, const struct routers *r, node_id_t from, node_id_t to)
{
	const struct lan_given *all = (const void *)r->declared.data;
	const struct store_vm *found = NULL;
	char gateway[LAN_ADDRESS_BYTES_MAX];
	struct store_node peer;

	if (r->declared.len == 0 || !store_node(api->store, to, &peer) ||
	    !unpack_str(unpack_key(controller_report(api, from, SUBNETS_REPORT, "gateways"), peer.name), gateway,
			sizeof gateway))
		return NULL;
	for (size_t i = 0; i < r->declared.len / sizeof *all; i++) {
		const struct store_vm *vm = node_find_vm(api->node, all[i].vm);

		if (!vm || !vm->owner || !lan_given_reserves(&all[i], &(struct lan_given){0}, gateway))
			continue;
		if (found && found->owner != vm->owner)
			return NULL;
		found = vm;
	}
	return found;
}

/* Returns the node that is the next hop @hop of @from, unless it is an end of that link; or 0. */
static node_id_t routing_node(struct api *api, const struct scheduler_view *view, node_id_t from,
			      const struct node_hop *hop)
{
	if (node_has_mac(api->node, from, hop->mac) || node_has_mac(api->node, hop->peer, hop->mac))
		return 0;
	for (const struct scheduler_node *node = view->nodes; node < view->nodes + view->n_nodes; node++)
		if (node->is_up && node_has_mac(api->node, node->node, hop->mac))
			return node->node;
	return 0;
}

const struct routed_links *routers_find(struct api *api)
{
	const struct scheduler_view *view = node_view_to_explain(api->node);
	struct routers *r = api->controllers->routers;

	if (!r)
		r = api->controllers->routers = xcalloc(1, sizeof *r);
	r->links = (struct routed_links){.v = r->storage};
	for (const struct scheduler_node *node = view->nodes; node < view->nodes + view->n_nodes; node++) {
		const struct node_hop *hops = node_reach(api->node, node->node)->hops;

		for (size_t i = 0; i < NODE_HOPS_MAX && hops[i].peer && node->is_up; i++) {
			const struct store_vm *router = vm_with(api, r, hops[i].mac);
			node_id_t host;

			router = router ? router : declared_vm(api, r, node->node, hops[i].peer);
			host = router ? router->owner : routing_node(api, view, node->node, &hops[i]);
			if (host)
				r->storage[r->links.n++] = (struct routed_link){node->node, hops[i].peer, host, router};
		}
	}
	CHECK(r->links.n <= ARRAY_LEN(r->storage));
	return &r->links;
}

void routers_free(struct api *api)
{
	if (!api->controllers || !api->controllers->routers)
		return;
	buf_free(&api->controllers->routers->nics);
	buf_free(&api->controllers->routers->declared);
	free(api->controllers->routers);
	api->controllers->routers = NULL;
}

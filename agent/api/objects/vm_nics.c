/* SPDX-License-Identifier: Apache-2.0
 * The MAC addresses of a VM, and the effects of new NICs. */
#include "agent/api/objects/vm_nics.h"

#include "agent/api/objects/effects.h"
#include "agent/api/vms/networks.h"
#include "agent/api/objects/views.h"

#include <string.h>

void vm_nics_put_macs(const void *row, struct result_out *out)
{
	const struct shown_vm *s = row;
	struct hypervisor_cards nics;

	cards_on(s->api->store, s->vm->spec.name, s->api->name, &nics);
	for (size_t i = 0; i < nics.n; i++)
		result_put_text(out, nics.v[i].mac);
}

static bool is_attached(struct api *api, const char *vm, const char *network)
{
	struct hypervisor_cards nics;

	cards_on(api->store, vm, api->name, &nics);
	for (size_t i = 0; i < nics.n; i++)
		if (strcmp(nics.v[i].network.name, network) == 0)
			return true;
	return false;
}

static void add_effect(struct api *api, const char *vm, const char *network, struct buf *effects)
{
	struct store_node nodes[NODES_MAX];
	char problem[REASON_BYTES_MAX];
	struct buf lacking = {0};
	size_t n_usable = 0;

	for (size_t i = 0, n = store_nodes(api->store, nodes, NODES_MAX); i < n; i++) {
		if (store_node_is_witness(&nodes[i]))
			continue;
		node_network_problem(api->node, nodes[i].node, network, problem);
		if (problem[0])
			buf_printf(&lacking, "%s%s", lacking.len ? ", " : "", nodes[i].name);
		else
			n_usable++;
	}
	if (lacking.len > 0 && n_usable < 2 && !is_attached(api, vm, network))
		effect_add(effects, EFFECT_NO_FAILOVER, "vm", vm, "cannot %s: network %s is unusable on %.*s",
			   n_usable ? "fail over" : "restart or fail over", network, (int)lacking.len,
			   (char *)lacking.data);
	buf_free(&lacking);
}

void vm_nics_add_effects(struct api *api, const char *vm, const struct msgpack_object *doc, struct buf *effects)
{
	const struct msgpack_object *nics = unpack_key(doc, "networks");
	char network[NAME_BYTES_MAX];

	for (size_t i = 0; i < unpack_count(nics); i++)
		if (unpack_str(unpack_key(unpack_at(nics, i), "network"), network, sizeof network))
			add_effect(api, vm, network, effects);
}

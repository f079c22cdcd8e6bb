/* SPDX-License-Identifier: Apache-2.0
 * Words the alert no-quorum. */
#include "agent/api/alerts/no_quorum.h"

#include "net/leased.h"
#include "agent/node/votes/votes.h"

#include <string.h>

static const char *describe_guests(struct api *api)
{
	bool has_running = false, has_frozen = false;
	size_t n;
	const struct store_vm *vms = node_vms(api->node, &n);

	for (const struct store_vm *vm = vms; vm < vms + n; vm++) {
		char state[16], reason[REASON_BYTES_MAX];

		if (vm->owner != api->self || vm->is_export)
			continue;
		node_vm_status(api->node, vm, state, reason);
		has_running |= strcmp(state, "running") == 0 && !vm->movable;
		has_frozen |= strcmp(state, "frozen") == 0 || (strcmp(state, "running") == 0 && vm->movable);
	}
	if (has_running && has_frozen)
		return "; some VMs on this node are frozen, and those that cannot fail over keep running";
	if (has_running)
		return "; the VMs that run on this node keep running, but cannot restart";
	return has_frozen ? " and VMs are frozen" : ", and no VM runs on this node";
}

bool no_quorum_reaches_majority(struct api *api)
{
	node_set_t linked = 0;

	for (node_id_t node = 1; node <= NODES_MAX; node++)
		linked |= node != api->self && net_peer_is_up(api->net, node) ? node_set_of(node) : 0;
	return votes_reach_majority(api->node, linked);
}

/* M26, M29, M30 */
static bool find_only_voter(struct api *api, struct store_node *ret)
{
	node_id_t found = votes_only_voter(api->node);

	return found != api->self && store_node(api->store, found, ret) && !net_peer_is_up(api->net, found);
}

static void add_only_voter(struct trouble_list *l, const struct store_node *voter)
{
	struct trouble *t = trouble_add(l, &core_alerts[ALERT_NO_QUORUM], "",
					"no quorum: %s is the only voter, and is unreachable: changes are refused%s",
					voter->name, describe_guests(l->api));

	text_fit(t->remedy, sizeof t->remedy,
		 "start that node; if it is lost permanently, `kedge recover` continues from this node's disks, which "
		 "lack whatever was written since the two last met");
}

const char *no_quorum_address_remedy(struct api *api)
{
	struct store_node own;

	if (net_address_is_gone(api->listen))
		return "give this machine its address again, or set `listen` in its kedge.conf to the new one and "
		       "restart kedged";
	if (net_address_is_all(api->listen) || !store_node(api->store, api->self, &own) ||
	    strcmp(own.address, api->listen) == 0)
		return NULL;
	return "if the other nodes have moved too, run `kedge site readdress OLD NEW` with both subnets, or `kedge "
	       "node "
	       "address NODE IP:PORT` for each; otherwise check the route to them";
}

/* Returns false unless this node's own address explains the missing quorum. `kedge recover` would then do harm. */
static bool add_own_address(struct trouble_list *l)
{
	const char *remedy = no_quorum_address_remedy(l->api);
	struct store_node own = {0};
	struct trouble *t;

	if (!remedy)
		return false;
	(void)store_node(l->api->store, l->api->self, &own);
	if (net_address_is_gone(l->api->listen))
		t = trouble_add(l, &core_alerts[ALERT_NO_QUORUM], "",
				"no quorum: this machine no longer has the node's address %s: changes are refused%s",
				l->api->listen, describe_guests(l->api));
	else
		t = trouble_add(l, &core_alerts[ALERT_NO_QUORUM], "",
				"no quorum: this node's address has changed from %s to %s: changes are refused%s",
				own.address, l->api->listen, describe_guests(l->api));
	text_fit(t->remedy, sizeof t->remedy, remedy);
	return true;
}

void no_quorum_add_alert(struct trouble_list *l)
{
	bool is_cut_off = no_quorum_reaches_majority(l->api);
	struct store_node voter;
	struct trouble *t;

	if (add_own_address(l))
		return;
	if (find_only_voter(l->api, &voter)) {
		add_only_voter(l, &voter);
		return;
	}
	t = trouble_add(l, &core_alerts[ALERT_NO_QUORUM], "", "%s: changes are refused%s",
			is_cut_off ? "no quorum on this node, which reaches a majority of the voters but no leader"
				   : "no quorum",
			describe_guests(l->api));
	if (is_cut_off)
		text_fit(t->remedy, sizeof t->remedy,
			 "check the network between this node and the unreachable ones; the cluster may be running "
			 "there, with this node's VMs, so run `kedge status` on them");
}

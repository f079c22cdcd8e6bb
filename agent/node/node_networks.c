/* SPDX-License-Identifier: Apache-2.0
 * Which networks nodes lack, and which VMs need them: a bit each. The first is `lan`; the others are those of the
 * state, in the order of their names. */
#include "agent/node/node_internal.h"

#include <stdlib.h>
#include <string.h>

#define LAN "lan"

/* A link that flaps, or a switch whose ports come up one by one, must not restart VMs. */
#define CARRIER_DELAY   (10 * USEC_PER_SEC)
#define CARRIER_TIMEOUT (30 * USEC_PER_SEC) /* for one guest to shut down, before the next is moved too */

void node_set_networks(struct node *n, const void *p, size_t len)
{
	buf_consume(&n->networks_told, n->networks_told.len);
	buf_append(&n->networks_told, p, len);
}

void node_set_doubts(struct node *n, const void *p, size_t len)
{
	buf_consume(&n->doubts_told, n->doubts_told.len);
	buf_append(&n->doubts_told, p, len);
}

/* What @b has of @network: struct peer_wait, one after the other. */
static bool find(const struct buf *b, const char *network, char ret[REASON_BYTES_MAX])
{
	struct peer_wait w;
	size_t at = 0, used;

	while (at < b->len && message_decode(&peer_wait_type, b->data + at, b->len - at, &w, &used) == 0) {
		at += used;
		if (strcmp(w.object, network) != 0)
			continue;
		memcpy(ret, w.text, sizeof w.text);
		return true;
	}
	return false;
}

static bool is_lacking(const struct node *n, node_id_t node, const char *network, char ret[REASON_BYTES_MAX])
{
	const struct leader_node *l = &n->leader_nodes[node];
	bool is_self = node == n->config.self;

	CHECK(node <= NODES_MAX);
	ret[0] = '\0';
	if (strcmp(network, LAN) == 0)
		memcpy(ret, is_self ? n->info.no_lan : l->info.no_lan, REASON_BYTES_MAX);
	return ret[0] || find(is_self ? &n->networks_told : &l->networks, network, ret);
}

void node_network_problem(const struct node *n, node_id_t node, const char *network, char ret[REASON_BYTES_MAX])
{
	if (!is_lacking(n, node, network, ret))
		(void)find(node == n->config.self ? &n->doubts_told : &n->leader_nodes[node].doubts, network, ret);
}

static const char *name_of(const struct node *n, size_t bit)
{
	return bit == 0 ? LAN : n->networks[bit - 1];
}

void node_networks_refresh(struct node *n, bool vms_are_new)
{
	if (!vms_are_new && n->networks_stamp == store_list_stamp(n->config.store, STORE_SPECS))
		return;
	n->networks_stamp = store_list_stamp(n->config.store, STORE_SPECS);
	n->n_networks = store_networks(n->config.store, n->networks, NETWORKS_MAX);
	n->networks_known = 0;
	memset(n->vm_networks, 0, VMS_MAX * sizeof *n->vm_networks);
}

static int compare_names(const void *a, const void *b)
{
	return strcmp(a, b);
}

enum report_filter { ANY_REPORT, ONLY_UNPLUGGED, ONLY_UNANSWERED };

/* The networks that the reports in @b name. */
static network_set_t reported(const struct node *n, const struct buf *b, enum report_filter filter)
{
	struct peer_wait w;
	size_t at = 0, used;
	network_set_t ret = 0;

	while (at < b->len && message_decode(&peer_wait_type, b->data + at, b->len - at, &w, &used) == 0) {
		const char *found = bsearch(w.object, n->networks, n->n_networks, NAME_BYTES_MAX, compare_names);

		at += used;
		if ((filter == ONLY_UNPLUGGED && !w.no_carrier) || (filter == ONLY_UNANSWERED && !w.is_unanswered))
			continue;
		if (strcmp(w.object, LAN) == 0)
			ret |= NETWORK_BIT(0);
		else if (found)
			ret |= NETWORK_BIT(1 + (found - (const char *)n->networks) / NAME_BYTES_MAX);
	}
	return ret;
}

network_set_t node_lacks(const struct node *n, node_id_t node)
{
	const struct leader_node *l = &n->leader_nodes[node];
	char problem[REASON_BYTES_MAX];

	if (l->info.no_lan[0] == '\0' && l->networks.len == 0)
		return 0;
	return (is_lacking(n, node, LAN, problem) ? NETWORK_BIT(0) : 0) |
	       reported(n, node == n->config.self ? &n->networks_told : &l->networks, ANY_REPORT);
}

network_set_t node_doubts(const struct node *n, node_id_t node)
{
	return reported(n, &n->leader_nodes[node].doubts, ANY_REPORT);
}

network_set_t node_certain_doubts(const struct node *n, node_id_t node)
{
	return node_doubts(n, node) & ~reported(n, &n->leader_nodes[node].doubts, ONLY_UNANSWERED);
}

const char *node_doubted_network(const struct node *n, node_id_t node, network_set_t networks,
				 char ret_problem[REASON_BYTES_MAX])
{
	networks &= node_doubts(n, node);
	for (size_t bit = 0; bit <= n->n_networks; bit++)
		if (networks & NETWORK_BIT(bit)) {
			node_network_problem(n, node, name_of(n, bit), ret_problem);
			return name_of(n, bit);
		}
	return NULL;
}

/* Seldom does a node lack one, and then it is looked up once for each state. */
void node_networks_know(struct node *n, network_set_t lacking)
{
	char(*names)[NAME_BYTES_MAX];

	if ((lacking & ~n->networks_known) == 0)
		return;
	names = xcalloc(VMS_MAX, sizeof *names);
	for (size_t bit = 0; bit <= n->n_networks; bit++) {
		size_t count;

		if (!(lacking & ~n->networks_known & NETWORK_BIT(bit)))
			continue;
		count = store_network_vms(n->config.store, name_of(n, bit), names, VMS_MAX);
		for (size_t i = 0; i < count; i++) {
			const struct store_vm *row = node_find_vm(n, names[i]);

			if (row)
				n->vm_networks[row - n->vms] |= NETWORK_BIT(bit);
		}
	}
	n->networks_known |= lacking;
	free(names);
}

/* ---- uplinks without carrier ---- */

network_set_t node_unplugged(const struct node *n, node_id_t node)
{
	return reported(n, &n->leader_nodes[node].networks, ONLY_UNPLUGGED) |
	       reported(n, &n->leader_nodes[node].doubts, ONLY_UNPLUGGED);
}

/* Nodes of older releases do not report their carrier, so nothing moves before all are upgraded. */
void node_carrier_step(struct node *n, const struct scheduler_view *view, bool has_moved)
{
	enum scheduler_carrier verdict = SCHEDULER_CARRIER_NONE;
	struct scheduler_move move;

	if (n->networks_known && store_level(n->config.store) >= FEATURE_NODE_HEALTH)
		verdict = scheduler_carrier(view, &move);
	if (verdict == SCHEDULER_CARRIER_NONE || view->now > n->carrier_seen + CARRIER_DELAY / 2)
		n->carrier_since = view->now;
	n->carrier_seen = view->now;
	if (verdict == SCHEDULER_CARRIER_WAIT && view->now < n->carrier_moved + CARRIER_TIMEOUT)
		return;
	if (verdict != SCHEDULER_CARRIER_NONE && !has_moved && view->now >= n->carrier_since + CARRIER_DELAY &&
	    !node_leader_vm(n, &n->vms[move.vm])->busy) {
		n->carrier_moved = view->now;
		node_shut_down(n, &n->vms[move.vm], move.reason, USEC_INFINITY);
	}
}

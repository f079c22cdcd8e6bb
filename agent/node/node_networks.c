/* SPDX-License-Identifier: Apache-2.0
 * Which networks nodes lack, and which VMs need them: a bit each. The first is `lan`; the others are those of the
 * state, in the order of their names. */
#include "agent/node/node_internal.h"

#include "agent/node/network_faults.h"
#include "base/shorten.h"

#include <stdio.h>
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

/* @b has struct peer_wait, one after the other. */
static bool next_report(const struct buf *b, size_t *at, struct peer_wait *ret)
{
	size_t used;

	if (*at >= b->len || message_decode(&peer_wait_type, b->data + *at, b->len - *at, ret, &used) != 0)
		return false;
	*at += used;
	return true;
}

/* Searches from @at, and advances that past the report if there is one. */
static bool seek(const struct buf *b, size_t *at, const char *network, struct peer_wait *ret)
{
	for (size_t next = *at; next_report(b, &next, ret);)
		if (strcmp(ret->object, network) == 0) {
			*at = next;
			return true;
		}
	return false;
}

static bool find(const struct buf *b, const char *network, char ret[REASON_BYTES_MAX])
{
	struct peer_wait w;

	if (!seek(b, &(size_t){0}, network, &w))
		return false;
	memcpy(ret, w.text, sizeof w.text);
	return ret[0] != '\0';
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

/* Only the leader has judged the doubts. Those of a node that is down are out of date. */
static const struct buf *doubts_of(const struct node *n, node_id_t node)
{
	static const struct buf none;

	if (!n->leader.leading && node == n->config.self)
		return &n->doubts_told;
	return n->leader.leading && node != n->config.self && !node_lease_is_fresh(n, node)
		       ? &none
		       : &n->leader_nodes[node].doubts;
}

void node_network_problem(const struct node *n, node_id_t node, const char *network, char ret[REASON_BYTES_MAX])
{
	if (!is_lacking(n, node, network, ret))
		(void)find(doubts_of(n, node), network, ret);
}

/* Returns whether a verdict on another node explains the frames that @node loses. Otherwise, the healthy one of two nodes
 * would look no better, and no VM would leave the bad port (L74). */
static bool is_other_port_bad(const struct node *n, node_id_t node)
{
	for (const struct store_node *row = n->nodes; row < n->nodes + n->n_nodes; row++)
		if (row->node != node && node_verdict(n, row->node, UNRELIABLE_LINK))
			return !node_verdict(n, node, UNRELIABLE_LINK);
	return false;
}

/* All nodes list the networks in one order, so each node's reports are read once. */
void node_judge_doubts(struct node *n, node_id_t node, struct message_bin reports)
{
	const struct buf raw = {.data = (void *)(uintptr_t)reports.p, .len = reports.n};
	struct buf *judged = &n->leader_nodes[node].doubts;
	size_t at = 0, cursors[NODES_MAX + 1] = {0};
	struct peer_wait w, theirs;

	buf_consume(judged, judged->len);
	while (next_report(&raw, &at, &w)) {
		struct network_reports others = {0};

		for (const struct store_node *row = n->nodes; row < n->nodes + n->n_nodes; row++) {
			const struct leader_node *l = &n->leader_nodes[row->node];

			if (!node_lease_is_fresh(n, row->node))
				continue;
			others.upstream |= l->info.upstream;
			if (row->node == node || !(w.unreached & node_set_of(row->node)) ||
			    !seek(&l->doubts, &cursors[row->node], w.object, &theirs))
				continue;
			others.nodes[row->node].name = row->name;
			others.nodes[row->node].unreached = theirs.unreached;
			others.nodes[row->node].unheard = theirs.unheard;
		}
		network_faults_judge(&w, node, &others);
		if (w.is_lossy && is_other_port_bad(n, node))
			w.text[0] = '\0';
		if (w.text[0] || w.unreached || w.is_untried)
			message_encode(&peer_wait_type, &w, judged);
	}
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

/* 0: there is no such network. */
static network_set_t bit_of(const struct node *n, const char *network)
{
	const char *found = bsearch(network, n->networks, n->n_networks, NAME_BYTES_MAX, compare_names);

	if (strcmp(network, LAN) == 0)
		return NETWORK_BIT(0);
	return found ? NETWORK_BIT(1 + (found - (const char *)n->networks) / NAME_BYTES_MAX) : 0;
}

enum report_filter { ANY_REPORT, ONLY_UNPLUGGED, ONLY_UNANSWERED };

/* The networks for which the reports in @b make a node worse than others. */
static network_set_t reported(const struct node *n, const struct buf *b, enum report_filter filter)
{
	struct peer_wait w;
	network_set_t ret = 0;

	for (size_t at = 0; next_report(b, &at, &w);)
		if (w.text[0] && !w.is_everywhere && (filter != ONLY_UNPLUGGED || w.no_carrier) &&
		    (filter != ONLY_UNANSWERED || w.is_unanswered))
			ret |= bit_of(n, w.object);
	return ret;
}

void node_view_cuts(const struct node *n, struct scheduler_node *node)
{
	struct peer_wait w;

	for (size_t at = 0; next_report(&n->leader_nodes[node->node].doubts, &at, &w);)
		if (w.is_cut) {
			node->cuts |= bit_of(n, w.object);
			node->cut_from |= w.cut_from;
		}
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

network_set_t node_untried(const struct node *n, node_id_t node)
{
	network_set_t networks = 0;
	struct peer_wait w;

	for (size_t at = 0; next_report(&n->leader_nodes[node].doubts, &at, &w);)
		networks |= w.is_untried ? bit_of(n, w.object) : 0;
	return networks;
}

const char *node_network_name(const struct node *n, network_set_t networks)
{
	for (size_t bit = 0; bit <= n->n_networks; bit++)
		if (networks & NETWORK_BIT(bit))
			return name_of(n, bit);
	return NULL;
}

const char *node_doubted_network(const struct node *n, node_id_t node, network_set_t networks,
				 char ret_problem[REASON_BYTES_MAX])
{
	const char *name = node_network_name(n, networks & node_doubts(n, node));

	if (name)
		node_network_problem(n, node, name, ret_problem);
	return name;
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

/* ---- the faults of a running VM ---- */

/* A node of @nodes that runs a VM in @network, or 0. */
static node_id_t find_user(const struct node *n, network_set_t network, node_set_t nodes)
{
	for (size_t i = 0; nodes && i < n->n_vms; i++)
		if (n->vm_networks[i] & network && nodes & node_set_of(n->vms[i].owner))
			return n->vms[i].owner;
	return 0;
}

/* Whether @vm has fewer IPv4 addresses than NICs. */
static bool lacks_address(struct node *n, const struct store_vm *vm)
{
	char addresses[REASON_BYTES_MAX];
	struct buf spec = {0};
	struct unpack u = {0};
	size_t dots = 0, nics = 1;

	store_vm_answers(n->config.store, vm, addresses);
	for (const char *c = addresses; *c; c++)
		dots += *c == '.';
	if (store_spec(n->config.store, "vm", vm->spec.name, &spec) && unpack_open(&u, spec.data, spec.len) == 0)
		nics = unpack_count(unpack_key(u.root, "networks"));
	unpack_free(&u);
	buf_free(&spec);
	return dots / 3 < nics;
}

/* A cut affects the VMs at both of its ends, and missing DHCP only those that lack an address. */
static void describe_fault(struct node *n, const struct store_vm *vm, const struct peer_wait *w,
			   char ret[REASON_BYTES_MAX])
{
	network_set_t network = bit_of(n, w->object);
	char text[2 * REASON_BYTES_MAX] = "";
	struct store_node other;

	node_networks_know(n, network);
	if (!(n->vm_networks[vm - n->vms] & network))
		return;
	if (w->text[0] && (!w->is_dhcp || lacks_address(n, vm)))
		(void)snprintf(text, sizeof text, "network %s: %s", w->object, w->text);
	else if (store_node(n->config.store, find_user(n, network, w->cut_from), &other))
		(void)snprintf(text, sizeof text, "network %s: the VMs on node %s are unreachable (kedge network ls)",
			       w->object, other.name);
	text_shorten(ret, REASON_BYTES_MAX, text);
}

void node_vm_network_fault(struct node *n, const char *name, char ret[REASON_BYTES_MAX])
{
	const struct store_vm *vm = node_find_vm(n, name);
	const struct buf *lacking;
	struct peer_wait w;

	ret[0] = '\0';
	if (!vm || !vm->owner)
		return;
	lacking = vm->owner == n->config.self ? &n->networks_told : &n->leader_nodes[vm->owner].networks;
	for (size_t at = 0; !ret[0] && next_report(lacking, &at, &w);)
		describe_fault(n, vm, &w, ret);
	for (size_t at = 0; !ret[0] && next_report(doubts_of(n, vm->owner), &at, &w);)
		describe_fault(n, vm, &w, ret);
}

/* ---- uplinks without carrier ---- */

network_set_t node_unplugged(const struct node *n, node_id_t node)
{
	return reported(n, &n->leader_nodes[node].networks, ONLY_UNPLUGGED) |
	       reported(n, &n->leader_nodes[node].doubts, ONLY_UNPLUGGED);
}

void node_carrier_step(struct node *n, const struct scheduler_view *view, bool has_moved)
{
	enum scheduler_carrier verdict = SCHEDULER_CARRIER_NONE;
	struct scheduler_move move;

	if (n->networks_known)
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

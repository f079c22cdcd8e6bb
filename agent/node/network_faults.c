/* SPDX-License-Identifier: Apache-2.0
 * Turns the nodes' tests of a network into faults.
 *
 * An overlay is cut between two nodes if both report it. A node that is down, restarts or lacks the network
 * reports nothing, so it cuts nothing. Of the two ends, the one that has lost more peers is at fault; among
 * equals, the one that receives nothing, because firewalls mostly filter input; and otherwise both.
 *
 * A default route or a DNS server is missing only if another node has one: a site may be isolated on purpose.
 *
 * A report has one text. A fault that a failover cannot cure comes before a cut, which ends with its other node. */
#include "agent/node/network_faults.h"

#include "base/shorten.h"

#include <stdio.h>

static int count(node_set_t nodes)
{
	return __builtin_popcountll(nodes);
}

static bool is_at_fault(const struct peer_wait *w, node_id_t node, node_id_t peer, const struct network_reports *others)
{
	int excess = count(w->unreached) - count(others->nodes[peer].unreached);

	return excess != 0 ? excess > 0
			   : w->unheard & node_set_of(peer) || !(others->nodes[peer].unheard & node_set_of(node));
}

static void describe_cut(struct peer_wait *w, node_id_t node, node_id_t peer, const struct network_reports *others)
{
	bool is_inbound = w->unheard & node_set_of(peer), is_outbound = others->nodes[peer].unheard & node_set_of(node);
	bool is_certain = count(w->unreached) > count(others->nodes[peer].unreached);
	char text[2 * REASON_BYTES_MAX], more[32] = "";

	if (count(w->cut_from) > 1)
		(void)snprintf(more, sizeof more, " and %d more", count(w->cut_from) - 1);
	(void)snprintf(text, sizeof text, "overlay traffic %s node %s%s is lost; allow UDP port %u %s",
		       is_inbound == is_outbound ? "with"
		       : is_inbound              ? "from"
						 : "to",
		       others->nodes[peer].name, more, w->port,
		       is_certain                   ? "in this node's firewall"
		       : is_inbound && !is_outbound ? "into this node and out of that one"
						    : "on both nodes and between them");
	text_shorten(w->text, sizeof w->text, text);
}

/* Returns a peer for whose loss @node is at fault, or 0. */
static node_id_t confirm_cuts(struct peer_wait *w, node_id_t node, const struct network_reports *others)
{
	node_id_t first = 0;

	w->cut_from = 0;
	for (node_id_t peer = NODES_MAX; peer > 0; peer--) {
		if (peer == node || !(w->unreached & node_set_of(peer)) ||
		    !(others->nodes[peer].unreached & node_set_of(node)))
			continue;
		w->cut_from |= node_set_of(peer);
		if (is_at_fault(w, node, peer, others))
			first = peer;
	}
	return first;
}

/* What no node has is not missed: the site may be isolated, or resolve only its own names. */
static const char *missing_upstream(uint32_t lacks, uint32_t elsewhere)
{
	if (lacks & elsewhere & UPSTREAM_ROUTE)
		return "guests cannot reach other networks: the node has no default route, but others have; add one";
	if (!(elsewhere & UPSTREAM_DNS))
		return NULL;
	if (lacks & UPSTREAM_RESOLVER)
		return "guests cannot resolve outside names: the node has no DNS server, or it refuses; check "
		       "/etc/resolv.conf";
	return lacks & UPSTREAM_DNS
		       ? "guests cannot resolve outside names: the node's DNS servers do not respond; check "
			 "/etc/resolv.conf and the route to them"
		       : NULL;
}

void network_faults_judge(struct peer_wait *w, node_id_t node, const struct network_reports *others)
{
	const char *missing = missing_upstream(w->lacks, others->upstream);
	node_id_t peer = confirm_cuts(w, node, others);

	CHECK(!(w->cut_from & ~w->unreached));
	w->is_cut = false;
	if (w->text[0] && !w->is_dhcp && !w->is_everywhere)
		return;
	if (missing || peer)
		w->is_dhcp = w->is_everywhere = false;
	if (missing) {
		text_fit(w->text, sizeof w->text, missing);
	} else if (peer) {
		describe_cut(w, node, peer, others);
		w->is_cut = true;
	}
}

/* SPDX-License-Identifier: Apache-2.0
 * Turns the verdicts of the engines (V77, V78) and of the leader (L81) into alerts that name a node and its part.
 *
 * An engine knows only that its link with a peer is slow. The leader attributes that to one of the two ports by their
 * packet loss, by their negotiated speeds, or because one node has several slow links. Otherwise it names both. */
#include "agent/api/cluster/members.h"
#include "agent/node/links.h"
#include "agent/node/pools.h"
#include "agent/node/unreliable.h"
#include "features/disks/api/disks.h"
#include "features/slow_parts/api/slow_parts.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define CRAWL_RATE     (4U << 20) /* bytes per second: sharing a gigabit link does not explain less */
#define BYTES_PER_MBIT 125000
#define SPEED_FACTOR   4
#define SET_ASIDE      "`kedge node set-aside NAME` lets VMs continue without it, until `kedge node take-back NAME`"

enum { DISK, LINK, ASIDE };
static_assert((int)SLOW_PARTS_ACTIVE_SIZE == ASIDE + 1, "it follows them");

const struct alert_type slow_parts_alerts[] = {
	[DISK] = {.code = "node-disk-slow",
		  .severity = ALERT_WARNING,
		  .cause = "For 30 s, writes have waited for a disk whose flushes take [four times as long as "
			   "usual](../guides/slow-parts.md#a-slow-disk).",
		  .remedy = "check the disk with `kedge node disks`; " SET_ASIDE},
	[LINK] = {.code = "node-link-bad",
		  .severity = ALERT_WARNING,
		  .cause = "The node's port [loses packets, or is much slower than "
			   "usual](../guides/slow-parts.md#a-bad-link).",
		  .remedy = "check the cable and the switch port; " SET_ASIDE},
	[ASIDE] = {.code = "node-set-aside",
		   .severity = ALERT_WARNING,
		   .cause = "An administrator has [set the node's replicas "
			    "aside](../guides/slow-parts.md#setting-a-node-aside), so they are not in sync.",
		   .remedy = "repair the node, and run `kedge node take-back NAME`",
		   .resolved = "is no longer set aside"},
	[SLOW_PARTS_ACTIVE_SIZE] = {.code = "volume-active-size",
				    .severity = ALERT_WARNING,
				    .cause = "For 30 s, the guest has written [at random over more "
					     "data](storage.md#scattered-writes) than the "
					     "volume's `active-size`, which slows it.",
				    .remedy = "raise it with `kedge volume set NAME active-size=SIZE`"},
	{0},
};

enum { LOSS, IS_SLOW };
static_assert((int)SLOW_PARTS_ACTIVE_BYTES == IS_SLOW + 1, "it follows them");

const struct metric slow_parts_metrics[] = {
	[LOSS] = {"kedge_node_port_loss_ratio", "gauge",
		  "The share of packets that is lost at the node's port. Only the leader exports it.",
		  .labels = {"node"}},
	[IS_SLOW] = {"kedge_node_disk_slow", "gauge",
		     "1 if a disk of the node is much slower than usual. Only the leader exports it.",
		     .labels = {"node"}},
	[SLOW_PARTS_ACTIVE_BYTES] =
		{"kedge_volume_active_bytes", "gauge",
		 "The part of the volume that would be compared after a crash. Only the leader exports it.",
		 .labels = {"volume"}},
	{0},
};

/* What the engines have reported. */
struct findings {
	struct slow_disk {
		usec_t time, usual;
		char pool[NAME_BYTES_MAX];
	} disks[NODES_MAX + 1];
	struct slow_link {
		node_set_t peers;
		node_id_t peer; /* this and the rest describe the slowest */
		uint64_t rate, usual;
	} links[NODES_MAX + 1];
};

/* ---- gathering ---- */

static void note_link(struct slow_link *link, node_id_t peer, const struct engine_peer *report)
{
	link->peers |= node_set_of(peer);
	if (!link->peer || report->slow_rate < link->rate)
		*link = (struct slow_link){link->peers, peer, report->slow_rate, report->usual_rate};
}

static void gather_replica(struct findings *f, node_id_t node, const struct engine_status *s)
{
	struct engine_peer peer;
	size_t used;

	if (s->usual_flush_us && s->slow_flush_us > f->disks[node].time) {
		f->disks[node] = (struct slow_disk){.time = s->slow_flush_us, .usual = s->usual_flush_us};
		memcpy(f->disks[node].pool, s->pool, sizeof s->pool);
	}
	for (size_t at = 0;
	     at < s->peers.n && message_decode(&engine_peer_type, s->peers.p + at, s->peers.n - at, &peer, &used) == 0;
	     at += used)
		if (peer.usual_rate && peer.node >= 1 && peer.node <= NODES_MAX) {
			note_link(&f->links[node], peer.node, &peer);
			note_link(&f->links[peer.node], node, &peer);
		}
}

/* The caller frees it. A node that is down has its own alert, and its last report says nothing of the present. */
static struct findings *gather(struct api *api)
{
	struct findings *f = xcalloc(1, sizeof *f);
	node_set_t up = 0;
	struct engine_status s;
	size_t n;
	const struct store_volume *volumes = node_volumes(api->node, &n);

	for (node_id_t node = 1; node <= NODES_MAX; node++)
		up |= method_node_is_up(api, node) ? node_set_of(node) : 0;
	for (const struct store_volume *v = volumes; v < volumes + n; v++)
		for (const struct store_replica *r = v->members; r < v->members + v->n_members; r++)
			if ((up & node_set_of(r->node)) && node_replica_status(api->node, v, r->node, &s))
				gather_replica(f, r->node, &s);
	return f;
}

/* ---- disks ---- */

static void find_of_disk(struct trouble_list *l, const struct store_node *node, const struct slow_disk *d)
{
	char disk[REASON_BYTES_MAX] = "the disk with its replicas";

	if (d->pool[0])
		(void)snprintf(disk, sizeof disk, "the disk of pool %s", d->pool);
	else
		(void)unpack_str(unpack_key(disks_report(l->api, node->node), "volumes_disk"), disk, sizeof disk);
	trouble_add(l, &slow_parts_alerts[DISK], node->name,
		    "node %s: writes wait for %s, which takes %.0f ms per flush instead of %.1f ms", node->name, disk,
		    (double)d->time / USEC_PER_MS, (double)d->usual / USEC_PER_MS);
}

/* ---- links ---- */

struct port {
	char name[NAME_BYTES_MAX + 8];
	uint32_t mbit;
};

static struct port port_of(struct api *api, node_id_t node)
{
	struct node_peer_status status;
	struct port port;

	node_peer_status(api->node, node, &status);
	port.mbit = status.info.port_mbit;
	(void)snprintf(port.name, sizeof port.name, "port%s%s", status.info.port[0] ? " " : "", status.info.port);
	return port;
}

/* Has the port of @node negotiated much less than that of @peer, and less than their link used to carry? */
static bool explains(struct api *api, node_id_t node, node_id_t peer, uint64_t usual)
{
	uint64_t mbit = port_of(api, node).mbit;

	return mbit && mbit <= port_of(api, peer).mbit / SPEED_FACTOR && mbit * BYTES_PER_MBIT < usual;
}

static bool is_lossy(struct api *api, node_id_t node)
{
	return node_port_loss(api->node, node) || node_verdict(api->node, node, UNRELIABLE_LINK);
}

static bool is_culprit(struct api *api, const struct findings *f, node_id_t node, node_id_t peer)
{
	if (is_lossy(api, node) != is_lossy(api, peer))
		return is_lossy(api, node);
	if (explains(api, node, peer, f->links[node].usual) || explains(api, peer, node, f->links[node].usual))
		return explains(api, node, peer, f->links[node].usual);
	return __builtin_popcountll(f->links[node].peers) > __builtin_popcountll(f->links[peer].peers);
}

static void find_of_pair(struct trouble_list *l, const struct store_node *node, const struct store_node *peer,
			 const char *rates)
{
	struct trouble *t = trouble_add(
		l, &slow_parts_alerts[LINK], node->name,
		"node %s: writes wait for the link between its %s and the %s of node %s, which %s", node->name,
		port_of(l->api, node->node).name, port_of(l->api, peer->node).name, peer->name, rates);

	(void)snprintf(
		t->remedy, sizeof t->remedy, "%s",
		"check both cables, the switch and the speeds; `kedge node set-aside` with either node lets the VMs "
		"continue on the other, and `kedge node take-back` ends that");
}

static void find_of_slow_link(struct trouble_list *l, const struct findings *f, const struct store_node *node)
{
	const struct slow_link *link = &f->links[node->node];
	struct port port = port_of(l->api, node->node);
	char rates[REASON_BYTES_MAX], speed[48] = "";
	struct store_node peer;

	if (!link->peer || !store_node(l->api->store, link->peer, &peer) || !method_node_is_up(l->api, peer.node))
		return;
	if (explains(l->api, node->node, peer.node, link->usual))
		(void)snprintf(speed, sizeof speed, "; it has negotiated %u Mbit/s", port.mbit);
	else if (link->rate >= CRAWL_RATE)
		return;
	(void)snprintf(rates, sizeof rates, "carries %.0f Mbit/s instead of %.0f%s", (double)link->rate * 8 / 1e6,
		       (double)link->usual * 8 / 1e6, speed);
	if (is_culprit(l->api, f, node->node, peer.node))
		trouble_add(l, &slow_parts_alerts[LINK], node->name, "node %s: writes wait for its %s, which %s",
			    node->name, port.name, rates);
	else if (!is_culprit(l->api, f, peer.node, node->node) && node->node < peer.node)
		find_of_pair(l, node, &peer, rates);
}

static void find_of_node(struct trouble_list *l, const struct findings *f, const struct store_node *node)
{
	const struct store_unreliable *lossy = node_verdict(l->api->node, node->node, UNRELIABLE_LINK);

	if (node_verdict(l->api->node, node->node, UNRELIABLE_SET_ASIDE))
		trouble_add(l, &slow_parts_alerts[ASIDE], node->name, "node %s: its replicas are set aside",
			    node->name);
	if (f->disks[node->node].usual)
		find_of_disk(l, node, &f->disks[node->node]);
	if (lossy)
		trouble_add(l, &slow_parts_alerts[LINK], node->name, "node %s: %s", node->name, lossy->detail);
	else if (method_node_is_up(l->api, node->node))
		find_of_slow_link(l, f, node);
}

void slow_parts_find_alerts(struct trouble_list *l)
{
	struct findings *f = l->quorum ? gather(l->api) : NULL;
	struct store_node hosts[NODES_MAX];

	for (size_t i = 0, n = f ? store_hosts(l->api->store, hosts, NODES_MAX) : 0; i < n; i++)
		find_of_node(l, f, &hosts[i]);
	active_size_find_alerts(l);
	free(f);
}

void slow_parts_collect(struct api *api, struct buf *out)
{
	struct findings *f = node_leads(api->node) ? gather(api) : NULL;
	struct store_node hosts[NODES_MAX];

	for (size_t i = 0, n = f ? store_hosts(api->store, hosts, NODES_MAX) : 0; i < n; i++) {
		metric_put(out, &slow_parts_metrics[LOSS], hosts[i].name, "",
			   node_port_loss(api->node, hosts[i].node) / 1000.0);
		metric_put(out, &slow_parts_metrics[IS_SLOW], hosts[i].name, "", f->disks[hosts[i].node].usual != 0);
	}
	active_size_collect(api, out);
	free(f);
}

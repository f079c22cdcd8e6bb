/* SPDX-License-Identifier: Apache-2.0
 * Each member measures its links and reports them with its other information. The leader judges every
 * port by these reports, and looks for a node that is better connected than itself. */
#include "agent/node/links_internal.h"
#include "agent/node/unreliable.h"
#include "proto/resource/resource.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define MEASURE_EVERY  (250 * USEC_PER_MS)
#define JUDGE_EVERY    (250 * USEC_PER_MS)
#define REPORT_AGE_MAX (QUIET_REPORT + 15 * USEC_PER_SEC)
#define VERDICT_FOR    (60 * USEC_PER_SEC)
#define BETTER_FOR     (5 * USEC_PER_SEC) /* doubles with each recent handover, */
#define HANDOVERS_MAX  7                  /* up to about ten minutes */
#define MAC_BYTES      14                 /* in a report, with a space and a NUL */
#define HANDOVERS_FOR  (3600 * USEC_PER_SEC)

#define F(kind, field) MESSAGE_FIELD(struct link_report, kind, field)
static const struct message_field fields[] = {F(U32, node), F(BOOL, is_up),  F(BOOL, is_recent), F(U32, sent),
					      F(U32, lost), F(U32, seconds), F(U64, next_hop)};
static const struct message_type link_report_type = {PEER_LINK, "peer_link", sizeof(struct link_report),
						     ARRAY_LEN(fields), fields};

static usec_t now_of(const struct node *n)
{
	return n->env.now(n->env.ctx);
}

struct node_links *node_links_new(void)
{
	return xcalloc(1, sizeof(struct node_links));
}

void node_links_free(struct node_links *l)
{
	for (size_t i = 0; i <= NODES_MAX; i++)
		free(l->hearings[i]);
	free(l);
}

/* ---- every member ---- */

void node_links_measure(struct node *n, bool (*read)(void *ctx, node_id_t node, struct net_segments *ret), void *ctx)
{
	struct node_links *l = n->links;
	usec_t now = now_of(n);

	if (now < l->next_measure)
		return;
	l->next_measure = now + MEASURE_EVERY;
	for (node_id_t node = 1; node <= NODES_MAX; node++) {
		struct net_segments segments;
		bool is_up = node != n->config.self && read(ctx, node, &segments);

		if (is_up || l->meters[node].measured_at)
			link_meter_add(&l->meters[node], is_up ? &segments : NULL, now);
	}
}

static void format_mac(uint64_t mac, char ret[MAC_BYTES])
{
	(void)snprintf(ret, MAC_BYTES, "%012llx ", (unsigned long long)mac & 0xffffffffffff);
}

void node_links_set_hop(struct node *n, node_id_t node, uint64_t mac)
{
	n->links->next_hops[node] = mac;
}

void node_links_set_macs(struct node *n, const uint64_t *macs, size_t count)
{
	static_assert(NODE_MACS_MAX * (MAC_BYTES - 1) < PEER_MACS_BYTES);
	CHECK(count <= NODE_MACS_MAX);
	n->links->macs[0] = '\0';
	for (size_t i = 0; i < count; i++)
		format_mac(macs[i], n->links->macs + i * (MAC_BYTES - 1));
}

bool node_has_mac(const struct node *n, node_id_t node, uint64_t mac)
{
	char text[MAC_BYTES];

	format_mac(mac, text);
	return strstr(n->leader_nodes[node].info.macs, text) != nullptr;
}

void node_links_report(struct node *n, struct buf *ret)
{
	memcpy(n->info.macs, n->links->macs, sizeof n->info.macs);
	for (node_id_t node = 1; node <= NODES_MAX; node++) {
		struct link_report report = link_meter_report(&n->links->meters[node], node, now_of(n));

		report.next_hop = n->links->next_hops[node];
		if (report.is_up || report.lost)
			message_encode(&link_report_type, &report, ret);
	}
}

usec_t node_links_silence(const struct node *n)
{
	return (2 * (usec_t)n->config.timing->heartbeat_ms + 200) * USEC_PER_MS;
}

void node_links_heard(struct node *n, node_id_t from)
{
	struct link_contact *c = &n->links->contacts[from <= NODES_MAX ? from : 0];
	usec_t now = now_of(n);

	if (now - c->heard_at > node_links_silence(n)) {
		c->gap_began = c->heard_at;
		c->gap_ended = now;
	}
	c->heard_at = now;
}

/* ---- the leader ---- */

/* The witness is the member that is usually behind a router, so its next hop is kept first. */
static void note_reach(struct node *n, node_id_t from, const struct link_report *row)
{
	struct node_reach *kept = &n->leader_nodes[from].reach, reach = {.changed_at = kept->changed_at};
	size_t n_hops = 0;

	for (node_id_t node = 1; node <= NODES_MAX; node++)
		reach.reached |= row[node].is_up ? node_set_of(node) : 0;
	for (int is_witness = 1; is_witness >= 0; is_witness--)
		for (const struct store_node *peer = n->nodes; peer < n->nodes + n->n_nodes; peer++)
			if (row[peer->node].next_hop && store_node_is_witness(peer) == is_witness &&
			    n_hops < NODE_HOPS_MAX)
				reach.hops[n_hops++] = (struct node_hop){peer->node, row[peer->node].next_hop};
	if (reach.reached != kept->reached || !kept->changed_at)
		reach.changed_at = now_of(n);
	*kept = reach;
}

void node_links_receive(struct node *n, node_id_t from, struct message_bin reports)
{
	struct link_report *row = n->links->matrix.reports[from], report;
	size_t used;

	memset(row, 0, sizeof n->links->matrix.reports[from]);
	for (size_t at = 0;
	     at < reports.n && message_decode(&link_report_type, reports.p + at, reports.n - at, &report, &used) == 0;
	     at += used)
		if (report.node <= NODES_MAX)
			row[report.node] = report;
	note_reach(n, from, row);
}

static void complete_matrix(struct node *n, usec_t now)
{
	struct link_matrix *m = &n->links->matrix;

	m->members = m->bypassing = 0;
	for (const struct store_node *row = n->nodes; row < n->nodes + n->n_nodes; row++) {
		const struct node_profile_spec *profile = n->rules.profiles[row->node];

		m->members |= node_set_of(row->node);
		m->bypassing |= profile && profile->n_links ? node_set_of(row->node) : 0;
		m->reports[n->config.self][row->node] = link_meter_report(&n->links->meters[row->node], row->node, now);
		if (row->node != n->config.self && now - n->leader_nodes[row->node].info_at > REPORT_AGE_MAX)
			memset(m->reports[row->node], 0, sizeof m->reports[row->node]);
	}
}

/* The line to a distant witness may well be lossy, and no guest waits for it. */
static void judge(struct node *n, const struct store_node *row)
{
	struct link_blame blame =
		store_node_is_witness(row) ? (struct link_blame){0} : link_blame(&n->links->matrix, row->node);
	const char *port = n->leader_nodes[row->node].info.port;
	char detail[REASON_BYTES_MAX];

	n->leader_nodes[row->node].port_loss = blame.permille;
	if (!blame.is_sick && !(blame.is_lossy && node_is_blocked(n, row->node)))
		return;
	(void)snprintf(detail, sizeof detail, "its port%s%s has recently lost %u%% of the packets", port[0] ? " " : "",
		       port, (blame.permille + 9) / 10);
	node_judge_unreliable(n, row->node, UNRELIABLE_LINK, VERDICT_FOR, detail);
}

unsigned node_port_loss(const struct node *n, node_id_t node)
{
	return n->leader.leading ? n->leader_nodes[node].port_loss : 0;
}

static bool has_bad_port(const struct node *n, node_id_t node)
{
	return node_verdict(n, node, UNRELIABLE_LINK) || node_verdict(n, node, UNRELIABLE_OUTAGES);
}

/* No two nodes are each better than the other, so the leadership moves only when the links change. */
static bool is_better(const struct node *n, const struct store_node *row)
{
	const struct link_matrix *m = &n->links->matrix;
	const struct peer_node_info *info = &n->leader_nodes[row->node].info;
	node_id_t self = n->config.self;

	if (row->node == self || store_node_is_witness(row) || !node_lease_is_fresh(n, row->node) ||
	    !m->reports[row->node][self].is_up || info->draining || info->is_stalled)
		return false;
	return link_reaches_more(m, row->node, self) ||
	       (has_bad_port(n, self) && !has_bad_port(n, row->node) && !link_reaches_more(m, self, row->node));
}

static void find_better(struct node *n, usec_t now)
{
	struct node_links *l = n->links;
	struct consensus_view raft;
	node_set_t voters = 0;
	node_id_t found = 0;

	consensus_view(n->config.consensus, &raft);
	for (size_t i = 0; i < raft.n_members; i++)
		voters |= raft.members[i].role == CONSENSUS_VOTER ? node_set_of(raft.members[i].node) : 0;
	for (const struct store_node *row = n->nodes; row < n->nodes + n->n_nodes; row++)
		if ((voters & node_set_of(row->node)) && is_better(n, row) && (!found || row->node == l->better.node))
			found = row->node;
	if (found != l->better.node || l->better.since < n->leader.since)
		l->better.since = now;
	l->better.node = found;
	if (now - l->better.last > HANDOVERS_FOR)
		l->better.count = 0;
}

void node_links_step(struct node *n)
{
	usec_t now = now_of(n);

	if (now < n->links->next_judgement)
		return;
	n->links->next_judgement = now + JUDGE_EVERY;
	complete_matrix(n, now);
	for (const struct store_node *row = n->nodes; row < n->nodes + n->n_nodes; row++)
		judge(n, row);
	find_better(n, now);
}

bool node_links_prefer(const struct node *n, node_id_t node)
{
	const struct node_links *l = n->links;
	usec_t noticed = n->config.timing->silent_max; /* by every member, that another one is down */

	return node && node == l->better.node && l->better.since >= n->leader.since &&
	       now_of(n) - l->better.since >= noticed + (BETTER_FOR << l->better.count);
}

void node_links_handed_over(struct node *n)
{
	struct node_links *l = n->links;

	l->better.count += l->better.count < HANDOVERS_MAX;
	l->better.last = l->better.since = now_of(n);
}

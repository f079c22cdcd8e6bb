/* SPDX-License-Identifier: Apache-2.0
 * What comes over the net, and to whom it goes. */
#include "agent/agent.h"

#include "agent/api/vms/networks.h"
#include "agent/node/links.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define LINKS_EVERY USEC_PER_SEC

static void peer_frame_cb(void *ctx, node_id_t from, const uint8_t *p, size_t n)
{
	struct agent *agent = ctx;
	uint32_t id;

	node_links_heard(agent->node, from);
	if (message_id(p, n, &id) < 0) {
		net_peer_drop(agent->net, from, "invalid message");
	} else if (id >= PEER_RAFT_FIRST) {
		if (consensus_receive(agent->consensus, from, p, n) < 0)
			net_peer_drop(agent->net, from, "invalid Raft message");
	} else if (id == PEER_CRASHES) {
		if (!crashes_frame(agent, from, p, n))
			net_peer_drop(agent->net, from, "invalid crash report");
	} else if (ctl_frame_is_for_core(p, n)) {
		(void)ctl_frame(agent->ctl, from, p, n);
	} else if (!pki_frame(agent->pki, from, p, n) && !volumes_frame(agent->volumes, p, n) &&
		   !images_frame(agent->images, from, p, n) && !controllers_frame(&agent->api, from, p, n) &&
		   !migrations_frame(agent->api.migrations, from, p, n) && !node_receive(agent->node, from, p, n)) {
		service_frame(agent, from, p, n);
	}
}

static void peer_up_cb(void *ctx, node_id_t node)
{
	log_info("node %u: connected", node);
	crashes_link_up(ctx, node);
}

static void peer_down_cb(void *ctx, node_id_t node, const char *reason)
{
	struct agent *agent = ctx;

	log_info("node %u: connection lost: %s", node, reason);
	consensus_link_down(agent->consensus, node);
	ctl_link_down(agent->ctl, node);
	pki_link_down(agent->pki, node);
	images_link_down(agent->images, node);
	service_link_down(agent, node);
}

/* Numbers are given once, in turn: one that is not there and not above the highest was removed (P8). What is above it
 * this node has not read of yet: one that just joined reads the log from its beginning, and needs whoever leads. Then
 * the certificate alone must do. */
static enum net_refusal admit(struct agent *agent, uint32_t number)
{
	enum net_refusal why = self_admits(self_of(agent), number);
	struct store_cluster cluster = {0};

	store_cluster(agent->store, &cluster);
	if (why == NET_WELCOME && number <= cluster.node_max && !store_node_is_member(agent->store, number))
		return NET_REFUSED_REMOVED;
	return why;
}

/* Who does not know the cluster's level can follow no log, and must have no lease: its VMs run elsewhere. */
static enum net_refusal peer_refusal_cb(void *ctx, uint32_t number, unsigned level)
{
	struct agent *agent = ctx;
	enum net_refusal why = admit(agent, number);

	if (why != NET_WELCOME)
		return why;
	self_meet(self_of(agent), number);
	if (level >= store_level_for_peers(agent->store))
		return NET_WELCOME;
	/* Until the level has risen, the older nodes may have the quorum. They must not be told to upgrade then. */
	return store_awaits_level(agent->store) ? NET_OUTDATED_UNTOLD : NET_REFUSED_OUTDATED;
}

static void peer_refused_cb(void *ctx, node_id_t node, enum net_refusal why, const uint8_t *p, size_t n)
{
	self_refused_cb(ctx, node, why, p, n);
	out_told(ctx, node, why);
}

void port_refused(struct agent *agent, const char *from, const char *what)
{
	char line[REFUSAL_LINE_MAX];

	if (refusals_add(&agent->refusals, from, what, clock_boottime(), line))
		log_warning("%s", line);
}

static void refused_cb(void *ctx, const char *host, const char *why)
{
	port_refused(ctx, host, why);
	service_refusal(ctx, host, why);
}

static bool join_secret_cb(void *ctx, const char *id, uint8_t ret[32])
{
	return join_secret(((struct agent *)ctx)->store, id, ret);
}

static void drop(struct agent *agent, node_id_t node)
{
	bool is_up = net_peer_is_up(agent->net, node);

	self_set_member(agent, node, NULL);
	net_peer_remove(agent->net, node); /* tells nobody */
	if (is_up)
		peer_down_cb(agent, node, "the node was removed from the cluster");
}

/* @row: NULL where the state has none. */
static void link_with(struct agent *agent, node_id_t node, const struct store_node *row)
{
	const char *address = self_is_out(agent) ? self_address(agent, node)
			      : row              ? row->address
						 : consensus_address(agent->consensus, node);
	struct err e = {0};

	if (!self_is_out(agent))
		self_set_member(agent, node, address);
	if (address && net_peer_add(agent->net, node, address, &e) < 0)
		log_warning("%s; not connecting to node %u", e.text, node);
	net_peer_hint(agent->net, node, self_said(agent, node));
	if (net_peer_is_up(agent->net, node) && net_peer_level(agent->net, node) < store_level(agent->store))
		net_peer_drop(agent->net, node, "the node's release does not support the cluster feature level");
}

/* A node that the state does not have yet: the log's members name it, or it has connected. */
static bool is_unread(struct agent *agent, node_id_t node, uint32_t number_max)
{
	struct consensus_view raft;

	if (node > number_max || self_of(agent)->peers[node].number > number_max)
		return true;
	if (!consensus_address(agent->consensus, node))
		return false;
	consensus_view(agent->consensus, &raft);
	for (size_t i = 0; i < raft.n_members; i++)
		if (raft.members[i].node == node)
			return server_life(raft.members[i].server) == 1 && raft.members[i].server > number_max;
	return false;
}

static void follow_member(struct agent *agent, node_id_t node, const struct store_node *row, uint32_t number_max)
{
	uint64_t survivors = self_of(agent)->recovery.survivors;
	uint32_t linked = net_peer_number(agent->net, node);
	bool is_excluded =
		(linked && admit(agent, linked) != NET_WELCOME) || (survivors && !(survivors & node_set_of(node)));

	if (!is_excluded && (row || self_is_out(agent) || is_unread(agent, node, number_max)))
		link_with(agent, node, row);
	else
		drop(agent, node);
}

static void tell_networks(struct agent *agent)
{
	struct lan_network networks[NETWORKS_MAX], lan;
	struct store_touched touched;
	struct lan_given *given;
	size_t n;

	store_take_touched(agent->store, STORE_SPECS, &touched);
	if (!touched.all && touched.n == 0)
		return;
	cards_set_unused(agent->cards, network_lan_is_unused(agent->store));
	for (size_t i = 0; i < touched.n; i++) {
		struct lan_given own[VM_CARDS_MAX];

		cards_set_given_to(agent->cards, touched.keys[i], own,
				   networks_granted_to(agent->store, touched.keys[i], own));
	}
	if (!touched.all)
		return;
	n = networks_on(agent->store, agent->config.name, networks);
	cards_set_networks(agent->cards, networks, n);
	cards_set_static(agent->cards, network_on(agent->store, LAN, agent->config.name, &lan) && lan.lacks_dhcp);
	given = networks_given(agent->store, &n);
	cards_set_given(agent->cards, given, n);
	free(given);
}

/* A node that is down or restarts has no link, and is not missed in the overlays. */
static void test_networks(struct agent *agent)
{
	node_set_t peers = 0;

	for (node_id_t node = 1; node <= NODES_MAX; node++)
		if (node != agent->config.id && net_peer_is_up(agent->net, node))
			peers |= node_set_of(node);
	cards_start_tests(agent->cards, peers, store_level(agent->store) >= FEATURE_CLIENT_TRIALS);
}

/* By the rows of the state, and by the log's members: after a power cut the state may be older than the log, and only
 * with the others it is brought forward (P6). */
void port_step(struct agent *agent)
{
	struct store_node rows[NODES_MAX];
	struct store_cluster cluster = {0};
	usec_t now = clock_boottime();
	char line[REFUSAL_LINE_MAX];
	size_t n, at = 0;

	if (agent->peers_known == store_changes(agent->store) && now < agent->next_links)
		return;
	agent->peers_known = store_changes(agent->store);
	agent->next_links = now + LINKS_EVERY;
	while (refusals_due(&agent->refusals, now, line))
		log_warning("%s", line);
	store_cluster(agent->store, &cluster);
	net_set_silent_max(agent->net, node_timing(agent->node)->silent_max);
	net_set_quiet(agent->net, consensus_is_quiet(agent->consensus));
	cards_protect(agent->cards, rows, store_hosts(agent->store, rows, NODES_MAX)); /* they are VXLAN peers */
	n = store_nodes(agent->store, rows, NODES_MAX);
	recovery_step(agent, rows, n, cluster.node_max);
	tell_networks(agent);
	test_networks(agent);
	for (node_id_t node = 1; node <= NODES_MAX; node++) {
		const struct store_node *row = at < n && rows[at].node == node ? &rows[at++] : NULL;

		if (node != agent->config.id)
			follow_member(agent, node, row, cluster.node_max);
	}
}

static void bulk_cb(void *ctx, int fd, const uint8_t *first, size_t n)
{
	struct agent *agent = ctx;

	if (self_is_out(agent))
		(void)close(fd);
	else
		volumes_accept(agent->volumes, fd, first, n);
}

static void migration_cb(void *ctx, int fd, const uint8_t *first, size_t n)
{
	migrations_accept(((struct agent *)ctx)->api.migrations, fd, first, n);
}

int port_new_net(const struct agent *agent, uv_loop_t *loop, const struct net_callbacks *cb, bool is_local,
		 struct net **ret, struct err *e)
{
	char sock[PATH_BYTES_MAX + 32];
	const struct config *c = &agent->config;
	const struct net_config config = {.self = c->id,
					  .listen = c->listen,
					  .cluster = c->cluster,
					  .ca_cert = c->ca,
					  .cert = c->cert,
					  .key = c->key,
					  .ctl_sock = is_local ? sock : NULL,
					  .eager = self_is_out(agent)};

	(void)snprintf(sock, sizeof sock, "%s/run/ctl.sock", c->dir);
	return net_new(loop, &config, cb, ret, e);
}

int port_open_with(struct agent *agent, struct net_callbacks cb, struct err *e)
{
	cb.ctx = agent;
	cb.peer_up = peer_up_cb;
	cb.peer_refusal = peer_refusal_cb;
	cb.peer_hello = self_hello_cb;
	cb.peer_judge = self_judge_cb;
	cb.peer_refused = peer_refused_cb;
	cb.refused = refused_cb;
	cb.join_secret = join_secret_cb;
	return port_new_net(agent, &agent->loop, &cb, !cb.client, &agent->net, e);
}

int port_open(struct agent *agent, struct err *e)
{
	const struct net_callbacks cb = {.peer_frame = peer_frame_cb,
					 .peer_down = peer_down_cb,
					 .bulk = bulk_cb,
					 .migration = migration_cb,
					 .client = service_client};

	return port_open_with(agent, cb, e);
}

/* SPDX-License-Identifier: Apache-2.0
 * A node's decisions as a whole: its life, its frames, its turn. */
#include "agent/node/votes/votes_internal.h"
#include "agent/node/node.h"

#include "agent/node/evidence_internal.h"
#include "agent/node/links_internal.h"
#include "agent/node/pools.h"
#include "base/codec.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct node *node_new(const struct node_config *config, const struct node_env *env)
{
	struct node *n = xcalloc(1, sizeof *n);

	CHECK(config->page != NULL && config->self >= 1 && config->self <= NODES_MAX);
	n->config = *config;
	n->env = *env;
	n->is_new_boot = atomic_load(&config->page->deadline) == 0;
	n->vms = xcalloc(VMS_MAX, sizeof *n->vms);
	n->nodes = xcalloc(NODES_MAX, sizeof *n->nodes);
	n->volumes = xcalloc(VOLUMES_MAX, sizeof *n->volumes);
	n->disk_views = xcalloc(VOLUMES_MAX, sizeof *n->disk_views);
	n->disks = xcalloc(VMS_MAX, sizeof *n->disks);
	n->vm_networks = xcalloc(VMS_MAX, sizeof *n->vm_networks);
	n->standings = xcalloc(NODES_MAX + 1, sizeof *n->standings);
	n->links = node_links_new();
	n->evidence = node_evidence_new();
	lease_voter_init(&n->voter, env->now(env->ctx));
	node_timing_init(n);
	node_rules_init(n);
	lease_leader_init(&n->leader, n->config.timing);
	lease_node_init(&n->lease, n->config.timing, config->session);
	return n;
}

struct node *node_free(struct node *n)
{
	if (!n)
		return NULL;
	for (size_t i = 0; i <= NODES_MAX; i++) {
		buf_free(&n->leader_nodes[i].volumes);
		buf_free(&n->leader_nodes[i].waits);
		buf_free(&n->leader_nodes[i].networks);
		buf_free(&n->leader_nodes[i].doubts);
		buf_free(&n->leader_nodes[i].devices);
		node_told_changed(n, (node_id_t)i);
	}
	node_explained(n);
	node_rules_free(n);
	node_prepared_free(n);
	buf_free(&n->volumes_told);
	buf_free(&n->waits_told);
	buf_free(&n->networks_told);
	buf_free(&n->doubts_told);
	buf_free(&n->devices_told);
	free(n->vm_networks);
	free(n->standings);
	node_links_free(n->links);
	node_evidence_free(n->evidence);
	free(n->volumes);
	free(n->disks);
	free(n->disk_views);
	free(n->leader_volumes);
	free(n->leader_vms);
	free(n->instances);
	free(n->started);
	free(n->vms);
	free(n->nodes);
	free(n);
	return NULL;
}

static int compare_name(const void *name, const void *vm)
{
	return strcmp(name, ((const struct store_vm *)vm)->spec.name);
}

/* A search touches ten pages of rows, and lists and alerts look up every VM. A hint is checked, so it may be old. */
const struct store_vm *node_find_vm(const struct node *n, const char *name)
{
	uint16_t *hint = (uint16_t *)&n->vm_hints[fnv64(FNV64_START, name, strlen(name)) % ARRAY_LEN(n->vm_hints)];
	const struct store_vm *row;

	if (*hint < n->n_vms && compare_name(name, &n->vms[*hint]) == 0)
		return &n->vms[*hint];
	row = bsearch(name, n->vms, n->n_vms, sizeof *n->vms, compare_name); /* the store lists them by name */
	if (row)
		*hint = (uint16_t)(row - n->vms);
	return row;
}

uint64_t node_changes(const struct node *n)
{
	return n->changes;
}

const struct store_vm *node_vms(const struct node *n, size_t *ret_n)
{
	*ret_n = n->n_vms;
	return n->vms;
}

bool node_holds_vms(const struct node *n)
{
	return store_power_holds_vms(&n->power);
}

bool node_holds_volumes(const struct node *n)
{
	return store_power_holds_volumes(&n->power);
}

void node_send(struct node *n, node_id_t to, const struct message_type *type, const void *msg)
{
	struct buf b = {0};

	message_encode(type, msg, &b);
	if (to == n->config.self)
		CHECK(node_receive(n, to, b.data, b.len));
	else
		n->env.send(n->env.ctx, to, b.data, b.len);
	buf_free(&b);
}

static bool receive_voter(struct node *n, node_id_t from, uint32_t id, const uint8_t *p, size_t len)
{
	struct consensus_view raft;
	usec_t now = n->env.now(n->env.ctx);

	consensus_view(n->config.consensus, &raft); /* raft's term, read now (section 2) */
	if (id == PEER_LEASE_PING) {
		struct peer_lease_round ping;

		if (message_decode(&peer_lease_ping_type, p, len, &ping, NULL) == 0 &&
		    lease_voter_ping(&n->voter, &raft, &ping, now))
			node_send(n, from, &peer_lease_pong_type, &ping);
	} else {
		struct peer_lease_age ages, age;

		if (message_decode(&peer_lease_ages_type, p, len, &ages, NULL) == 0 &&
		    lease_voter_ages(&n->voter, &raft, &ages, now, &age))
			node_send(n, from, &peer_lease_age_type, &age);
	}
	return true;
}

bool node_receive(struct node *n, node_id_t from, const uint8_t *p, size_t len)
{
	struct peer_lease_grant grant;
	struct peer_prepare prepare;
	uint32_t id;

	if (message_id(p, len, &id) < 0)
		return false;
	switch (id) {
	case PEER_LEASE_PING:
	case PEER_LEASE_AGES:
		return receive_voter(n, from, id, p, len);
	case PEER_LEASE_GRANT:
		if (message_decode(&peer_lease_grant_type, p, len, &grant, NULL) == 0)
			node_lease_granted(n, &grant);
		return true;
	case PEER_OUTAGE:
		node_outage_receive(n, from, p, len);
		return true;
	case PEER_REHEARSAL:
		node_round_receive(n, p, len);
		return true;
	case PEER_PREPARE:
		if (message_decode(&peer_prepare_type, p, len, &prepare, NULL) == 0)
			node_prepared_receive(n, &prepare);
		return true;
	default:
		return node_leader_receive(n, from, id, p, len);
	}
}

void node_set_info(struct node *n, const struct peer_node_info *info)
{
	n->info = *info;
	n->info.disk_is_dead |= node_default_is_unmounted(n, n->config.self);
	n->info.draining = n->draining;
	if (n->outage.port_names[0]) {
		memcpy(n->info.port, n->outage.port_names, sizeof n->info.port);
		n->info.port_mbit = n->outage.port_mbit;
	}
	n->has_hypervisor = info->runs_vms;
	n->info.runs_vms = info->runs_vms && !n->draining;
	n->info.vms = n->info.volumes = n->info.waits = n->info.networks = n->info.doubts = (struct message_bin){0};
}

void node_set_volumes(struct node *n, const void *p, size_t len)
{
	buf_consume(&n->volumes_told, n->volumes_told.len);
	buf_append(&n->volumes_told, p, len);
	node_told_changed(n, n->config.self);
	n->next_info = 0;
}

void node_set_waits(struct node *n, const void *p, size_t len)
{
	buf_consume(&n->waits_told, n->waits_told.len);
	buf_append(&n->waits_told, p, len);
	node_told_changed(n, n->config.self);
}

/* True: the VM has appeared or gone. */
static bool reread_vm(struct node *n, const char *name, bool *ret_overflows)
{
	struct store_vm *row = bsearch(name, n->vms, n->n_vms, sizeof *n->vms, compare_name), fresh;
	struct store_vm *end = n->vms + n->n_vms;

	if (store_vm(n->config.store, name, row ? row : &fresh) == (row != NULL))
		return false;
	if (row) {
		memmove(row, row + 1, (size_t)(end - row - 1) * sizeof *row);
		n->n_vms--;
	} else if (n->n_vms == VMS_MAX) { /* a later name has made room */
		*ret_overflows = true;
	} else {
		for (row = end; row > n->vms && compare_name(name, row - 1) < 0; row--)
			*row = row[-1];
		*row = fresh;
		n->n_vms++;
	}
	return true;
}

/* Only what was changed is read again: a change must not cost more where there are many VMs. True: so is the list. */
static bool refresh_vms(struct node *n, bool is_first)
{
	struct store_touched t;
	size_t n_old = n->n_vms, shifts = 0;

	store_take_touched(n->config.store, STORE_VMS, &t);
	t.all |= is_first;
	for (size_t i = 0; i < t.n && !t.all; i++) {
		if (PLANTED(unread) && node_find_vm(n, t.keys[i]))
			continue;
		shifts += reread_vm(n, t.keys[i], &t.all);
		t.all |= shifts > SHIFTS_MAX;
	}
	if (t.all)
		n->n_vms = store_vms(n->config.store, n->vms, VMS_MAX);
	else if (shifts == 0)
		return false;
	node_leader_refresh(n, n->leader_vms, n_old);
	return true;
}

void node_refresh(struct node *n)
{
	struct store_cluster cluster = {0};
	bool is_first = n->changes == 0, vms_are_new;

	if (n->changes == store_changes(n->config.store))
		return;
	n->changes = store_changes(n->config.store);
	node_timing_refresh(n);
	vms_are_new = refresh_vms(n, is_first);
	n->n_nodes = store_nodes(n->config.store, n->nodes, NODES_MAX);
	store_cluster(n->config.store, &cluster);
	store_power(n->config.store, &n->power);
	store_standings(n->config.store, n->standings);
	n->node_max = cluster.node_max;
	node_members_refresh(n);
	n->gen_max = cluster.gen_max;
	n->next_plan = 0;
	node_volumes_refresh(n, is_first, vms_are_new);
	node_networks_refresh(n, is_first || vms_are_new);
	node_devices_refresh(n);
	node_rules_refresh(n, is_first, vms_are_new);
}

/* Has the state of an instance changed since it was told? */
static bool states_changed(struct node *n)
{
	bool changed = false;

	for (size_t i = 0; i < n->n_instances; i++) {
		struct instance *in = &n->instances[i];
		char state[sizeof in->told];

		node_instance_state(n, in, state);
		changed |= strcmp(state, in->told) != 0;
		memcpy(in->told, state, sizeof in->told);
	}
	return changed;
}

/* Tell the leader what is here: at once when something changed, else about once a second. */
static void tell_info(struct node *n, const struct consensus_view *raft)
{
	bool changed = states_changed(n) || raft->leader != n->info_told_to;
	usec_t now = n->env.now(n->env.ctx);
	struct buf vms = {0}, links = {0};

	if (!raft->leader || (!changed && now < n->next_info))
		return;
	for (size_t i = 0; i < n->n_instances; i++) {
		struct peer_vm_state s = {.gen = n->instances[i].gen};

		memcpy(s.vm, n->instances[i].vm, sizeof s.vm);
		memcpy(s.state, n->instances[i].told, sizeof s.state);
		message_encode(&peer_vm_state_type, &s, &vms);
	}
	n->info.vms = (struct message_bin){vms.data, vms.len};
	n->info.volumes = (struct message_bin){n->volumes_told.data, n->volumes_told.len};
	n->info.waits = (struct message_bin){n->waits_told.data, n->waits_told.len};
	n->info.networks = (struct message_bin){n->networks_told.data, n->networks_told.len};
	n->info.doubts = (struct message_bin){n->doubts_told.data, n->doubts_told.len};
	n->info.devices = (struct message_bin){n->devices_told.data, n->devices_told.len};
	node_links_report(n, &links);
	n->info.links = (struct message_bin){links.data, links.len};
	n->info.rehearsals = node_evidence_report(n);
	n->info.wall = n->env.wall(n->env.ctx);
	node_send(n, raft->leader, &peer_node_info_type, &n->info);
	n->info.vms = n->info.volumes = n->info.waits = n->info.networks = n->info.doubts = (struct message_bin){0};
	n->info.devices = n->info.links = n->info.rehearsals = (struct message_bin){0};
	n->info_told_to = raft->leader;
	n->next_info = now + INFO_EVERY;
	buf_free(&vms);
	buf_free(&links);
}

void node_step(struct node *n)
{
	struct consensus_view raft;

	if (n->config.is_witness) {
		if (node_witness_rests(n))
			return;
		consensus_view(n->config.consensus, &raft);
		node_witness_step(n, &raft);
		votes_send_notice(n, &raft);
		if (!consensus_is_quiet(n->config.consensus) || n->env.now(n->env.ctx) >= n->next_info + QUIET_REPORT)
			tell_info(n, &raft);
		return;
	}
	node_explained(n);
	node_refresh(n);
	consensus_view(n->config.consensus, &raft);
	node_leader_step(n, &raft);
	consensus_view(n->config.consensus, &raft);
	node_lease_step(n, &raft);
	node_outage_step(n, &raft);
	node_instances_step(n, &raft);
	node_rehearsals_step(n);
	votes_send_notice(n, &raft);
	tell_info(n, &raft);
}

bool node_leads(const struct node *n)
{
	struct consensus_view raft;

	consensus_view(n->config.consensus, &raft);
	return n->leader.leading && n->leader.barrier_done && raft.is_leader && raft.term == n->leader.term;
}

bool node_is_settled(const struct node *n)
{
	if (PLANTED(unsettled))
		return node_leads(n);
	return node_leads(n) && consensus_is_idle(n->config.consensus) && n->changes == store_changes(n->config.store);
}

bool node_is_over(const struct node *n, node_id_t peer)
{
	struct consensus_view raft;

	consensus_view(n->config.consensus, &raft);
	return node_is_settled(n) && lease_leader_may_take(&n->leader, &raft, peer, n->env.now(n->env.ctx));
}

bool node_read_begin(struct node *n, struct node_read *ret)
{
	struct consensus_view raft;

	if (!node_leads(n))
		return false;
	consensus_view(n->config.consensus, &raft);
	*ret = (struct node_read){raft.term, n->mirror.reads ? ++n->mirror.reads->begun : lease_leader_read(&n->leader),
				  raft.commit};
	return true;
}

enum node_read_state node_read_poll(struct node *n, const struct node_read *read)
{
	struct consensus_view raft;

	consensus_view(n->config.consensus, &raft);
	if (!node_leads(n) || raft.term != read->term)
		return NODE_READ_LOST;
	if (n->mirror.reads) /* T2 */
		return n->mirror.reads->confirmed >= read->round || PLANTED(mirror_read) ? NODE_READ_READY
											 : NODE_READ_WAIT;
	if (raft.applied < read->index || n->changes != store_changes(n->config.store) ||
	    !lease_leader_read_good(&n->leader, &raft, n->config.self, read->round))
		return NODE_READ_WAIT;
	return NODE_READ_READY;
}

bool node_knows(const struct node *n)
{
	struct consensus_view raft;

	consensus_view(n->config.consensus, &raft);
	return lease_node_knows(&n->lease, raft.applied);
}

size_t node_instances(const struct node *n)
{
	size_t count = 0;

	for (size_t i = 0; i < n->n_instances; i++)
		count += n->instances[i].state != INSTANCE_ENDED;
	return count;
}

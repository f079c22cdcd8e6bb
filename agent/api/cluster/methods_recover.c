/* SPDX-License-Identifier: Apache-2.0
 * Recovery from a lost majority, as this node sees it: what it would cost, and the order to begin (M19). */
#include "agent/api/cluster/members.h"
#include "agent/api/feature.h"
#include "agent/api/alerts/level_alerts.h"
#include "agent/api/alerts/outdated.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

const struct param params_recover[] = {
	{"survivor_ids", PARAM_ARRAY, .help = "as returned by recovery.plan; repeat the call until it reports done",
	 .required = true},
	{0},
};

const struct param params_skip[] = {
	{"entry", PARAM_INTEGER, .help = "the Raft log entry that the alert agent-crashing names", .required = true},
	{"force", PARAM_BOOLEAN, .help = "the unreachable nodes were off before the first crash"},
	{"dry_run", PARAM_BOOLEAN, .help = "only check that the entry can be skipped"},
	{0},
};

static uint64_t other_members(const struct self *self)
{
	uint64_t nodes = 0;

	for (node_id_t node = 1; node <= NODES_MAX; node++)
		if (self->peers[node].address[0])
			nodes |= node_set_of(node);
	return nodes;
}

/* A witness has no state to continue from. */
static uint64_t find_survivors(struct api *api)
{
	uint64_t nodes = self_reachable(api->membership) | node_set_of(api->self);
	struct store_node rows[NODES_MAX];
	size_t n = store_nodes(api->store, rows, NODES_MAX);

	for (size_t i = 0; i < n; i++)
		if (strcmp(rows[i].role, "witness") == 0)
			nodes &= ~node_set_of(rows[i].node);
	return nodes;
}

static bool has_quorum(struct api *api)
{
	struct consensus_view raft;
	unsigned voters = 0, linked = 0;

	consensus_view(api->consensus, &raft);
	for (size_t i = 0; i < raft.n_members; i++) {
		node_id_t node = raft.members[i].node;

		if (raft.members[i].role != CONSENSUS_VOTER)
			continue;
		voters++;
		linked += node == api->self || net_peer_is_up(api->net, node);
	}
	return linked > voters / 2 || self_follows(api->membership, raft.leader);
}

static uint64_t crashing_nodes(const struct api *api)
{
	uint64_t nodes = 0;

	for (node_id_t node = 1; node <= NODES_MAX; node++)
		if (api->vitals.crashes[node].is_crashing)
			nodes |= node_set_of(node);
	return nodes;
}

/* PROTO_E_NOT_YET: it is too early to tell. */
static int check(struct api *api, struct err *e)
{
	const struct self *self = api->membership;

	if (!self || self->removed)
		return err_set(e, PROTO_E_CONFLICT,
			       "recover: this node is a witness or was removed; run the command on another node");
	if (crashing_nodes(api) && !(other_members(self) & ~self_reachable(self) & ~crashing_nodes(api)))
		return err_set(e, PROTO_E_CONFLICT,
			       "recover: this will not help, because no node is lost and kedged crashes repeatedly; "
			       "see `kedge status`");
	if (has_quorum(api))
		return err_set(
			e, PROTO_E_CONFLICT,
			"recover: the cluster has a quorum; to remove a dead node, run `kedge node remove NODE`");
	if (level_alerts_has_outdated(api))
		return err_set(
			e, PROTO_E_CONFLICT,
			"recover: nodes with an older release are running, and may have a quorum; " OUTDATED_REMEDY);
	if (!self_has_lost_quorum(self))
		return err_set(e, PROTO_E_NOT_YET,
			       "recover: this node has just started or had a leader; try again in a few seconds");
	if (!self->recovery.survivors && !(other_members(self) & ~self_reachable(self)))
		return err_set(e, PROTO_E_CONFLICT,
			       "recover: all nodes are reachable; see `kedge status` for what they wait for");
	return 0;
}

/* ---- the plan ---- */

static void pack_name(struct api *api, struct pack *p, const char *key, node_id_t node)
{
	struct store_node row;

	if (!store_node(api->store, node, &row))
		(void)snprintf(row.name, sizeof row.name, "node %u", node);
	if (key)
		pack_key(p, key);
	pack_str(p, row.name);
}

static void pack_nodes(struct api *api, struct pack *p, const char *key, uint64_t nodes)
{
	pack_key(p, key);
	pack_array(p);
	for (node_id_t node = 1; node <= NODES_MAX; node++)
		if (nodes & node_set_of(node))
			pack_name(api, p, NULL, node);
	pack_end(p);
}

static void pack_members(struct api *api, struct pack *p, uint64_t survivors)
{
	uint64_t all = other_members(api->membership), witnesses = 0, encrypted = 0;
	struct store_node rows[NODES_MAX];
	size_t n = store_nodes(api->store, rows, NODES_MAX);

	for (size_t i = 0; i < n; i++) {
		all |= node_set_of(rows[i].node);
		witnesses |= strcmp(rows[i].role, "witness") == 0 ? node_set_of(rows[i].node) : 0;
		encrypted |= features_lock_of(api->store, &rows[i]).may_be_locked ? node_set_of(rows[i].node) : 0;
	}
	pack_nodes(api, p, "survivors", survivors);
	pack_nodes(api, p, "lost", all & ~survivors & ~witnesses);
	pack_nodes(api, p, "may_be_locked", encrypted & ~survivors);
	pack_nodes(api, p, "crashing", crashing_nodes(api));
	pack_nodes(api, p, "witnesses", witnesses);
	pack_key(p, "survivor_ids");
	pack_array(p);
	for (node_id_t node = 1; node <= NODES_MAX; node++)
		if (survivors & node_set_of(node))
			pack_u64(p, node);
	pack_end(p);
}

static void pack_vms(struct api *api, struct pack *p, const char *key, uint64_t owners)
{
	size_t n;
	const struct store_vm *vms = node_vms(api->node, &n);

	pack_key(p, key);
	pack_array(p);
	for (size_t i = 0; i < n; i++) {
		if (vms[i].is_export || !vms[i].owner || !(owners & node_set_of(vms[i].owner)))
			continue;
		pack_map(p);
		pack_kv_str(p, "name", vms[i].spec.name);
		pack_name(api, p, "node", vms[i].owner);
		pack_end(p);
	}
	pack_end(p);
}

/* The newest point of the volume or of its VM, as far as this node knows. */
static void pack_backup(struct api *api, struct pack *p, const struct store_volume *v)
{
	usec_t point = outdated_newest_backup(api, v);
	char time[32];

	clock_format(point, time, sizeof time);
	pack_kv_str(p, "newest_backup", point ? time : NULL);
	pack_kv_bool(p, "backup_may_be_newer", point > v->degraded);
}

static void pack_snapshots(struct api *api, struct pack *p, uint64_t survivors)
{
	struct store_repository *rows;
	size_t n = store_repositories(api->store, &rows);

	pack_key(p, "lost_snapshots");
	pack_array(p);
	for (size_t i = 0; i < n; i++) {
		struct snapshot_copy copies[SNAPSHOT_COPIES_MAX];
		bool survives = !store_target_is_builtin(rows[i].key.target) || rows[i].points == 0;
		struct store_node node;

		for (size_t k = survives ? 0 : store_snapshot_copies(api->store, rows[i].key.uuid, copies); k-- > 0;)
			for (node_id_t id = 1; id <= NODES_MAX; id++)
				survives |= survivors & node_set_of(id) && store_node(api->store, id, &node) &&
					    node.number == copies[k].number;
		if (!survives)
			pack_str(p, rows[i].vm);
	}
	pack_end(p);
	free(rows);
}

static void pack_volumes(struct api *api, struct pack *p, uint64_t survivors)
{
	size_t n;
	const struct store_volume *volumes = node_volumes(api->node, &n);

	pack_key(p, "lost_volumes");
	pack_array(p);
	for (size_t i = 0; i < n; i++) {
		const struct store_volume *v = &volumes[i];
		uint64_t outdated = 0;

		if (v->deleting || store_volume_survivor(v, survivors, 0))
			continue;
		for (size_t k = 0; k < v->n_members; k++)
			outdated |= v->members[k].leaving ? 0 : node_set_of(v->members[k].node);
		pack_map(p);
		pack_kv_str(p, "name", v->name);
		pack_nodes(api, p, "outdated_replicas", outdated & survivors);
		pack_backup(api, p, v);
		pack_end(p);
	}
	pack_end(p);
}

static void pack_images(struct api *api, struct pack *p, uint64_t survivors)
{
	struct store_image *images = xcalloc(IMAGES_MAX, sizeof *images);
	size_t n = store_images(api->store, images, IMAGES_MAX);

	pack_key(p, "lost_images");
	pack_array(p);
	for (size_t i = 0; i < n; i++)
		if (!(store_holders(api->store, images[i].digest) & survivors))
			pack_str(p, images[i].name);
	pack_end(p);
	free(images);
}

int method_recovery_plan(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	struct store_cluster cluster = {0};
	int rc = check(api, e);
	uint64_t survivors;
	char time[32], target[1][NAME_BYTES_MAX];

	(void)params;
	if (rc < 0)
		return rc;
	survivors = find_survivors(api);
	store_cluster(api->store, &cluster);
	clock_format(cluster.wall, time, sizeof time);
	pack_map(out);
	pack_members(api, out, survivors);
	pack_kv_str(out, "last_change", cluster.wall ? time : NULL);
	pack_vms(api, out, "vms_on_lost_nodes", ~survivors);
	pack_vms(api, out, "restarted_vms", survivors);
	pack_volumes(api, out, survivors);
	pack_images(api, out, survivors);
	pack_snapshots(api, out, survivors);
	pack_kv_bool(out, "has_backup_targets",
		     store_resource_names(api->store, BACKUP_TARGET_KIND, "", target, 1) > 0);
	pack_end(out);
	return 0;
}

/* ---- the order ---- */

/* 0: the list is invalid. */
static uint64_t parse_survivors(const struct msgpack_object *ids)
{
	uint64_t nodes = 0, id;

	for (size_t i = 0; i < unpack_count(ids); i++) {
		if (!unpack_u64(unpack_at(ids, i), &id) || id < 1 || id > NODES_MAX)
			return 0;
		nodes |= node_set_of((node_id_t)id);
	}
	return nodes;
}

static int begin(struct api *api, uint64_t survivors, struct err *e)
{
	int rc = check(api, e);

	if (rc < 0)
		return rc;
	if (survivors != find_survivors(api))
		return err_set(e, PROTO_E_CONFLICT,
			       "recover: the set of reachable nodes has changed; run the command again");
	log_warning("%s requested recovery from a lost majority", api->caller->name);
	self_recover(api->membership, survivors, api->caller->name);
	return 0;
}

int method_recovery_run(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	uint64_t survivors = parse_survivors(unpack_key(params, "survivor_ids"));
	struct self *self = api->membership;
	bool is_done;
	int rc = 0;

	if (!self || !(survivors & node_set_of(api->self)))
		return err_set(e, PROTO_E_INVALID, "recover: survivor_ids must be node IDs and include this node");
	is_done = !self->recovery.survivors && !self->removed && !(other_members(self) & ~survivors);
	if (self->recovery.survivors == survivors)
		self_invite(self);
	else if (!is_done)
		rc = begin(api, survivors, e);
	if (rc < 0)
		return rc;
	pack_map(out);
	pack_kv_bool(out, "done", is_done);
	pack_end(out);
	return 0;
}

int method_recovery_skip(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	bool force = false, dry_run = false;
	uint64_t entry = 0;
	int rc;

	(void)unpack_u64(unpack_key(params, "entry"), &entry);
	(void)unpack_bool(unpack_key(params, "force"), &force);
	(void)unpack_bool(unpack_key(params, "dry_run"), &dry_run);
	rc = api->skip_entry(api->ctx, entry, force, dry_run, e);
	if (rc < 0)
		return rc;
	if (!dry_run)
		log_warning("%s requested skipping Raft log entry %llu", api->caller->name, (unsigned long long)entry);
	pack_map(out);
	pack_kv_u64(out, "entry", entry);
	pack_kv_bool(out, "skipped", !dry_run);
	pack_end(out);
	return 0;
}

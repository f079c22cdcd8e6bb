/* SPDX-License-Identifier: Apache-2.0
 * Recovery from a lost majority, as this node sees it: what it would cost, and the order to begin (M19). */
#include "agent/api/cluster/members.h"
#include "agent/api/feature.h"
#include "agent/api/alerts/level_alerts.h"
#include "agent/api/alerts/no_quorum.h"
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

	consensus_view(api->consensus, &raft);
	return no_quorum_reaches_majority(api) || self_follows(api->membership, raft.leader);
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

static const char *name_node(struct api *api, node_id_t node, struct store_node *room)
{
	if (!store_node(api->store, node, room))
		(void)snprintf(room->name, sizeof room->name, "node %u", node);
	return room->name;
}

static void put_names(struct api *api, uint64_t nodes, struct result_out *out)
{
	struct store_node room;

	for (node_id_t node = 1; node <= NODES_MAX; node++)
		if (nodes & node_set_of(node))
			result_put_text(out, name_node(api, node, &room));
}

struct recovery {
	struct api *api;
	uint64_t survivors, all, witnesses, encrypted;
	struct store_cluster cluster;
	bool has_backup_targets;
};

static void put_survivors(const void *row, struct result_out *out)
{
	const struct recovery *r = row;

	put_names(r->api, r->survivors, out);
}

static void put_lost(const void *row, struct result_out *out)
{
	const struct recovery *r = row;

	put_names(r->api, r->all & ~r->survivors & ~r->witnesses, out);
}

static void put_locked(const void *row, struct result_out *out)
{
	const struct recovery *r = row;

	put_names(r->api, r->encrypted & ~r->survivors, out);
}

static void put_crashing(const void *row, struct result_out *out)
{
	const struct recovery *r = row;

	put_names(r->api, crashing_nodes(r->api), out);
}

static void put_witnesses(const void *row, struct result_out *out)
{
	const struct recovery *r = row;

	put_names(r->api, r->witnesses, out);
}

static void put_survivor_ids(const void *row, struct result_out *out)
{
	const struct recovery *r = row;

	for (node_id_t node = 1; node <= NODES_MAX; node++)
		if (r->survivors & node_set_of(node))
			result_put_u64(out, node);
}

struct placed_vm {
	const char *name, *node;
};

#define S struct placed_vm
static const struct result_key placed_vm_keys[] = {
	{"name", RESULT_STRING, FROM(name)},
	{"node", RESULT_STRING, FROM(node)},
	{0},
};
#undef S
static const struct result placed_vm_result = {"RecoveredVm", placed_vm_keys};

static void put_vms(struct api *api, uint64_t owners, struct result_out *out)
{
	size_t n;
	const struct store_vm *vms = node_vms(api->node, &n);
	struct store_node room;

	for (size_t i = 0; i < n; i++)
		if (!vms[i].is_export && vms[i].owner && (owners & node_set_of(vms[i].owner)))
			result_put_row(out, &(struct placed_vm){vms[i].spec.name, name_node(api, vms[i].owner, &room)});
}

static void put_lost_vms(const void *row, struct result_out *out)
{
	const struct recovery *r = row;

	put_vms(r->api, ~r->survivors, out);
}

static void put_restarted_vms(const void *row, struct result_out *out)
{
	const struct recovery *r = row;

	put_vms(r->api, r->survivors, out);
}

static void put_snapshots(const void *row, struct result_out *out)
{
	const struct recovery *r = row;
	struct store *store = r->api->store;
	struct store_repository *rows;
	size_t n = store_repositories(store, &rows);

	for (size_t i = 0; i < n; i++) {
		struct snapshot_copy copies[SNAPSHOT_COPIES_MAX];
		bool survives = !store_target_is_builtin(rows[i].key.target) || rows[i].points == 0;
		struct store_node node;

		for (size_t k = survives ? 0 : store_snapshot_copies(store, rows[i].key.uuid, copies); k-- > 0;)
			for (node_id_t id = 1; id <= NODES_MAX; id++)
				survives |= r->survivors & node_set_of(id) && store_node(store, id, &node) &&
					    node.number == copies[k].number;
		if (!survives)
			result_put_text(out, rows[i].vm);
	}
	free(rows);
}

struct lost_volume {
	struct api *api;
	const char *name;
	uint64_t outdated;
	usec_t backup;
	bool may_be_newer;
};

static void put_outdated(const void *row, struct result_out *out)
{
	const struct lost_volume *v = row;

	put_names(v->api, v->outdated, out);
}

#define S struct lost_volume
static const struct result_key lost_volume_keys[] = {
	{"name", RESULT_STRING, FROM(name)},
	{"outdated_replicas", RESULT_STRING | AS_LIST, .put = put_outdated, .help = "the survivors that have one"},
	{"newest_backup", RESULT_TIME | OR_NULL, FROM(backup),
	 .help = "of the volume or its VM, as far as this node knows"},
	{"backup_may_be_newer", RESULT_BOOLEAN, FROM(may_be_newer), .help = "than the outdated replicas"},
	{0},
};
#undef S
static const struct result lost_volume_result = {"LostVolume", lost_volume_keys};

static void put_volumes(const void *row, struct result_out *out)
{
	const struct recovery *r = row;
	size_t n;
	const struct store_volume *volumes = node_volumes(r->api->node, &n);

	for (size_t i = 0; i < n; i++) {
		const struct store_volume *v = &volumes[i];
		struct lost_volume lost = {.api = r->api, .name = v->name};

		if (v->deleting || store_volume_survivor(v, r->survivors, 0))
			continue;
		for (size_t k = 0; k < v->n_members; k++)
			lost.outdated |= v->members[k].leaving ? 0 : r->survivors & node_set_of(v->members[k].node);
		lost.backup = outdated_newest_backup(r->api, v);
		lost.may_be_newer = lost.backup > v->degraded;
		result_put_row(out, &lost);
	}
}

static void put_images(const void *row, struct result_out *out)
{
	const struct recovery *r = row;
	struct store_image *images = xcalloc(IMAGES_MAX, sizeof *images);

	for (size_t i = 0, n = store_images(r->api->store, images, IMAGES_MAX); i < n; i++)
		if (!(store_holders(r->api->store, images[i].digest) & r->survivors))
			result_put_text(out, images[i].name);
	free(images);
}

#define S struct recovery
static const struct result_key recovery_plan_keys[] = {
	{"survivors", RESULT_STRING | AS_LIST, .put = put_survivors},
	{"lost", RESULT_STRING | AS_LIST, .put = put_lost},
	{"may_be_locked", RESULT_STRING | AS_LIST, .put = put_locked,
	 .help = "unreachable nodes that may be waiting for their key"},
	{"crashing", RESULT_STRING | AS_LIST, .put = put_crashing},
	{"witnesses", RESULT_STRING | AS_LIST, .put = put_witnesses},
	{"survivor_ids", RESULT_INTEGER | AS_LIST, .put = put_survivor_ids, .help = "for `recovery.run`"},
	{"last_change", RESULT_TIME | OR_NULL, FROM(cluster.wall), .help = "that this node has applied"},
	{"vms_on_lost_nodes", RESULT_OBJECT | AS_LIST, .put = put_lost_vms, .of = &placed_vm_result},
	{"restarted_vms", RESULT_OBJECT | AS_LIST, .put = put_restarted_vms, .of = &placed_vm_result},
	{"lost_volumes", RESULT_OBJECT | AS_LIST, .put = put_volumes, .of = &lost_volume_result},
	{"lost_images", RESULT_STRING | AS_LIST, .put = put_images},
	{"lost_snapshots", RESULT_STRING | AS_LIST, .put = put_snapshots, .help = "VMs"},
	{"has_backup_targets", RESULT_BOOLEAN, FROM(has_backup_targets)},
	{0},
};
#undef S
const struct result recovery_plan_result = {"QuorumRecoveryPlan", recovery_plan_keys};

int method_recovery_plan(struct api *api, const struct msgpack_object *, struct pack *out, struct err *e)
{
	struct recovery r = {.api = api};
	struct store_node rows[NODES_MAX];
	char target[1][NAME_BYTES_MAX];
	int rc = check(api, e);

	if (rc < 0)
		return rc;
	r.survivors = find_survivors(api);
	r.all = other_members(api->membership);
	for (size_t i = 0, n = store_nodes(api->store, rows, NODES_MAX); i < n; i++) {
		r.all |= node_set_of(rows[i].node);
		r.witnesses |= store_node_is_witness(&rows[i]) ? node_set_of(rows[i].node) : 0;
		r.encrypted |= features_lock_of(api->store, &rows[i]).may_be_locked ? node_set_of(rows[i].node) : 0;
	}
	store_cluster(api->store, &r.cluster);
	r.has_backup_targets = store_resource_names(api->store, BACKUP_TARGET_KIND, "", target, 1) > 0;
	result_pack(out, &recovery_plan_result, &r);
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

struct step {
	uint64_t entry;
	bool is_done;
};

#define S struct step
static const struct result_key recovery_run_keys[] = {
	{"done", RESULT_BOOLEAN, FROM(is_done), .help = "repeat the request on the same node every second until then"},
	{0},
};
#undef S
const struct result recovery_run_result = {"RecoveryProgress", recovery_run_keys};

#define S struct step
static const struct result_key recovery_skip_keys[] = {
	{"entry", RESULT_INTEGER, FROM(entry)},
	{"skipped", RESULT_BOOLEAN, FROM(is_done), .help = "false in a dry run"},
	{0},
};
#undef S
const struct result recovery_skip_result = {"SkippedEntry", recovery_skip_keys};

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
	result_pack(out, &recovery_run_result, &(struct step){.is_done = is_done});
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
	result_pack(out, &recovery_skip_result, &(struct step){entry, !dry_run});
	return 0;
}

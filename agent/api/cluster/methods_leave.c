/* SPDX-License-Identifier: Apache-2.0
 * Removing a running node: what it still holds, and whether it can go (docs/internals/members.md, M25). */
#include "agent/api/cluster/members.h"
#include "agent/api/requests/dry_run.h"
#include "agent/api/cluster/drain.h"
#include "agent/api/feature.h"
#include "store/cluster/removal.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

const struct param params_evacuate[] = {
	{"name", PARAM_STRING, .help = "the node's name", .required = true},
	{"remove", PARAM_BOOLEAN, .help = "afterwards, drain the node and remove it from the cluster permanently",
	 .level = FEATURE_SERVER_RULES},
	{"cancel", PARAM_BOOLEAN, .help = "let the node store data again"},
	{0},
};

struct removal {
	struct api *api;
	const struct store_node *node;
	uint64_t others;                /* the nodes that remain and can store data */
	unsigned volumes, files;        /* that still lack copies on them */
	uint64_t bytes;                 /* of those volumes, still to copy */
	const char *primary_of;         /* a volume that the node still leads */
	char stalled[REASON_BYTES_MAX]; /* why a copy has not begun */
};

bool method_node_is_up(struct api *api, node_id_t node)
{
	struct node_peer_status s;

	node_peer_status(api->node, node, &s);
	return node == api->self || (s.lease && net_peer_is_up(api->net, node));
}

/* For a moment after a failure or an election, a node is neither up nor down. */
bool method_node_is_down(struct api *api, node_id_t node)
{
	struct node_peer_status s;

	node_peer_status(api->node, node, &s);
	return node != api->self && s.silent >= api->timing->takeover;
}

static uint32_t count(uint64_t nodes)
{
	return (uint32_t)__builtin_popcountll(nodes);
}

static uint32_t at_most(uint32_t a, uint32_t b)
{
	return a < b ? a : b;
}

static bool has_data(const struct store_volume *v, node_id_t node)
{
	const struct store_replica *r = store_volume_on(v, node);

	return r && r->in_sync && !r->leaving;
}

/* What the primary still has to copy to @node. */
static uint64_t bytes_behind(const struct removal *r, const struct store_volume *v, node_id_t node)
{
	struct engine_status s = {0};
	struct engine_peer peer;
	size_t used;

	(void)node_volume_status(r->api->node, v, &s);
	for (size_t at = 0;
	     at < s.peers.n && message_decode(&engine_peer_type, s.peers.p + at, s.peers.n - at, &peer, &used) == 0;
	     at += used)
		if (peer.node == node && peer.need_total)
			return peer.need;
	return v->size;
}

static void survey_volume(struct removal *r, const struct store_volume *v)
{
	uint32_t in_sync = 0, syncing = 0;
	uint64_t bytes = 0;

	if (v->primary == r->node->node)
		r->primary_of = v->name;
	for (size_t i = 0; i < v->n_members; i++) {
		const struct store_replica *m = &v->members[i];

		if (!(r->others & node_set_of(m->node)) || m->leaving || store_replica_is_kept(m) ||
		    !method_node_is_up(r->api, m->node))
			continue;
		in_sync += store_replica_is_good(m);
		syncing += !store_replica_is_good(m);
		bytes += store_replica_is_good(m) ? 0 : bytes_behind(r, v, m->node);
	}
	if (in_sync >= at_most(v->replicas, count(r->others)))
		return;
	r->volumes++;
	r->bytes += syncing ? bytes : v->size;
	if (!syncing)
		(void)snprintf(r->stalled, sizeof r->stalled,
			       "volume %s needs another node that is up and has enough free space", v->name);
}

static void survey_files(struct removal *r)
{
	struct store_file *files = xcalloc(FILES_MAX, sizeof *files);
	size_t n = store_files(r->api->store, files, FILES_MAX);
	uint64_t up = 0;

	for (node_id_t node = 1; node <= NODES_MAX; node++)
		if ((r->others & node_set_of(node)) && method_node_is_up(r->api, node))
			up |= node_set_of(node);
	for (size_t i = 0; i < n; i++) {
		uint64_t holders = store_holders(r->api->store, files[i].digest);
		uint32_t wanted = at_most(at_most(files[i].copies, count(holders)), count(r->others));

		r->files += (holders & node_set_of(r->node->node)) &&
			    (count(holders & r->others) < wanted || !(holders & up));
	}
	free(files);
}

/* A removal wakes the nodes that sleep, and so can count on them. */
static struct removal survey(struct api *api, const struct store_node *node)
{
	struct removal r = {.api = api, .node = node};
	struct store_node rows[NODES_MAX];
	size_t n = store_nodes(api->store, rows, NODES_MAX);
	bool is_for_sleep = store_node_is_vacated(node) && !node->leaving;
	const struct store_volume *volumes;

	for (size_t i = 0; i < n; i++)
		if (rows[i].node != node->node && !(is_for_sleep ? store_node_is_vacated(&rows[i]) : rows[i].leaving) &&
		    strcmp(rows[i].role, "witness") != 0)
			r.others |= node_set_of(rows[i].node);
	volumes = node_volumes(api->node, &n);
	for (size_t i = 0; i < n; i++)
		if (has_data(&volumes[i], node->node))
			survey_volume(&r, &volumes[i]);
	survey_files(&r);
	return r;
}

/* What only an administrator can resolve. */
static int check_obstacles(const struct removal *r, struct err *e)
{
	size_t n_vms, n_volumes;
	const struct store_vm *vms = node_vms(r->api->node, &n_vms);
	const struct store_volume *volumes = node_volumes(r->api->node, &n_volumes);
	const char *name = r->node->name;

	if (strcmp(r->node->role, "witness") == 0)
		return err_set(e, PROTO_E_CONFLICT,
			       "node '%s' is up; stop kedged on it and wait until it is reported down", name);
	if (r->others == 0)
		return err_set(e, PROTO_E_CONFLICT, "node '%s' is the last node; to erase it, run `kedge node reset`",
			       name);
	for (size_t i = 0; i < n_vms; i++)
		if (vms[i].is_export && vms[i].node == r->node->node)
			return err_set(e, PROTO_E_CONFLICT, "node '%s' exports volume '%s'; unexport it first", name,
				       vms[i].spec.name + strlen(STORE_EXPORT));
	for (size_t i = 0; i < n_volumes; i++) {
		const struct store_replica *m = store_volume_on(&volumes[i], r->node->node);

		if (m && (store_replica_is_kept(m) || (volumes[i].primary == 0 && !m->leaving)))
			return err_set(e, PROTO_E_CONFLICT,
				       "node '%s' may have the newest data of volume '%s'; decide with `kedge volume "
				       "force` first",
				       name, volumes[i].name);
	}
	return 0;
}

static bool votes(struct api *api, node_id_t node)
{
	struct consensus_view raft;

	consensus_view(api->consensus, &raft);
	for (size_t i = 0; i < raft.n_members; i++)
		if (raft.members[i].node == node)
			return raft.members[i].role == CONSENSUS_VOTER || raft.members[i].was_voter;
	return false;
}

/* The next step of the removal, and in @ret_text what it waits for. */
static const char *step_of(const struct removal *r, char ret_text[ANSWER_BYTES_MAX])
{
	const char *snapshots_of = features_need_node(r->api, r->node->node, r->others);
	struct node_peer_status s;

	node_peer_status(r->api->node, r->node->node, &s);
	ret_text[0] = '\0';
	if (r->volumes || r->files) {
		(void)snprintf(ret_text, ANSWER_BYTES_MAX, "left to copy: volumes %u (%llu MiB), files %u%s%s",
			       r->volumes, (unsigned long long)(r->bytes >> 20), r->files, r->stalled[0] ? "; " : "",
			       r->stalled);
		return "copy";
	}
	if (snapshots_of) {
		(void)snprintf(
			ret_text, ANSWER_BYTES_MAX,
			"copying the snapshots of VM %s, which need nodes that are up and have enough free space",
			snapshots_of);
		return "copy";
	}
	if (!s.info.draining || store_vms_on(r->api->store, r->node->node) > 0) {
		text_fit(ret_text, ANSWER_BYTES_MAX, "moving its VMs to other nodes");
		return "drain";
	}
	if (r->primary_of)
		(void)snprintf(ret_text, ANSWER_BYTES_MAX, "moving the primary of volume %s", r->primary_of);
	else if (votes(r->api, r->node->node))
		text_fit(ret_text, ANSWER_BYTES_MAX,
			 "withdrawing its vote, which needs a majority of the other voters");
	return ret_text[0] ? "hand-over" : "remove";
}

bool method_node_is_copied(struct api *api, const struct store_node *node, char ret_progress[ANSWER_BYTES_MAX])
{
	struct removal r = survey(api, node);

	return strcmp(step_of(&r, ret_progress), "copy") != 0;
}

int method_check_emptied_node(struct api *api, const struct store_node *node, struct err *e)
{
	struct removal r = survey(api, node);
	char text[ANSWER_BYTES_MAX];
	int rc = check_obstacles(&r, e);

	if (rc < 0 || strcmp(step_of(&r, text), "remove") == 0)
		return rc;
	return err_set(e, PROTO_E_CONFLICT, "node '%s' is not empty yet: %s", node->name, text);
}

static bool awaits_drain(const struct removal *r)
{
	char text[ANSWER_BYTES_MAX];
	struct node_peer_status s;

	node_peer_status(r->api->node, r->node->node, &s);
	return r->node->leaving && !s.info.draining && strcmp(step_of(r, text), "drain") == 0;
}

/* Before the data is copied, a VM may only seem to have nowhere to run. */
static int check_next_step(const struct removal *r, struct err *e)
{
	int rc = check_obstacles(r, e);

	return rc == 0 && node_leads(r->api->node) && awaits_drain(r) ? drain_check_vms(r->api, r->node, e) : rc;
}

enum removal_request method_node_removal_request(struct api *api, const struct store_node *node)
{
	struct removal r = survey(api, node);
	char text[ANSWER_BYTES_MAX];

	if (!method_node_is_up(api, node->node) || check_next_step(&r, &(struct err){0}) < 0)
		return REMOVAL_WAITS;
	if (awaits_drain(&r))
		return REMOVAL_DRAINS;
	return strcmp(step_of(&r, text), "remove") == 0 ? REMOVAL_REMOVES : REMOVAL_WAITS;
}

int method_node_named(struct api *api, const struct msgpack_object *params, struct store_node *ret, struct err *e)
{
	char name[NAME_BYTES_MAX] = "";

	(void)unpack_str(unpack_key(params, "name"), name, sizeof name);
	return store_node_named(api->store, name, ret)
		       ? 0
		       : err_set(e, PROTO_E_NOT_FOUND, "node '%s' not found (kedge node ls)", name);
}

int method_node_evacuate(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct command_node_leave body = {0};
	struct command_node_removal removal = {0};
	bool removes = false;
	struct store_node node;
	struct removal r;
	int rc = method_node_named(api, params, &node, e);

	if (rc < 0)
		return rc;
	memcpy(body.name, node.name, sizeof body.name);
	(void)unpack_bool(unpack_key(params, "cancel"), &body.cancel);
	(void)unpack_bool(unpack_key(params, "remove"), &removes);
	change_add(c, &command_node_leave_type, &body);
	if (removes && !body.cancel) {
		memcpy(removal.name, node.name, sizeof removal.name);
		change_add(c, &command_node_removal_type, &removal);
		change_require_level(c, FEATURE_SERVER_RULES);
	}
	r = survey(api, &node);
	return body.cancel ? 0 : check_obstacles(&r, e);
}

struct reduced_volume {
	const struct store_volume *volume;
	uint32_t left;
};

#define S struct reduced_volume
static const struct result_key reduced_keys[] = {
	{"name", RESULT_STRING, VIA(volume, name)},
	{"replicas_wanted", RESULT_INTEGER, VIA(volume, replicas)},
	{"replicas_left", RESULT_INTEGER, FROM(left)},
	{0},
};
#undef S
static const struct result reduced_result = {"ReducedVolume", reduced_keys};

static void put_reduced(const void *row, struct result_out *out)
{
	const struct removal *r = row;
	size_t n;
	const struct store_volume *volumes = node_volumes(r->api->node, &n);

	for (size_t i = 0; i < n; i++)
		if (has_data(&volumes[i], r->node->node) && volumes[i].replicas > count(r->others))
			result_put_row(out, &(struct reduced_volume){&volumes[i], count(r->others)});
}

struct node_reference {
	const char *kind, *name, *text;
};

#define S struct node_reference
static const struct result_key node_reference_keys[] = {
	{"kind", RESULT_STRING, FROM(kind)},
	{"name", RESULT_STRING, FROM(name)},
	{"text", RESULT_STRING, FROM(text), .help = "what the removal means for the object"},
	{0},
};
#undef S
static const struct result node_reference_result = {"NodeReference", node_reference_keys};

static void reference_cb(void *out, const char *kind, const char *name, const char *text)
{
	result_put_row(out, &(struct node_reference){kind, name, text});
}

static void put_references(const void *row, struct result_out *out)
{
	const struct removal *r = row;

	method_node_references(r->api, r->node, reference_cb, out);
}

static uint64_t count_remaining(const struct removal *r)
{
	struct store_node rows[NODES_MAX];
	size_t n = store_nodes(r->api->store, rows, NODES_MAX);
	uint64_t left = 0;

	for (size_t i = 0; i < n; i++)
		left += rows[i].node != r->node->node && !rows[i].leaving;
	return left;
}

struct removal_row {
	struct removal removal; /* first, for put_reduced() and put_references() */
	struct store_node node;
	bool is_up, is_down, is_confirmed;
	const char *obstacle, *step;
	char progress[ANSWER_BYTES_MAX];
	uint64_t nodes_left;
	struct buf effects;
};

#define S struct removal_row
static const struct result_key node_removal_keys[] = {
	{"node", RESULT_STRING, FROM(node.name)},
	{"up", RESULT_BOOLEAN, FROM(is_up)},
	{"down", RESULT_BOOLEAN, FROM(is_down)},
	{"leaving", RESULT_BOOLEAN, FROM(node.leaving)},
	{"obstacle", RESULT_STRING | OR_NULL, FROM(obstacle), .help = "what only an administrator can resolve"},
	{"step", RESULT_STRING, FROM(step), .values = "copy|drain|hand-over|remove", .help = "the next one"},
	{"progress", RESULT_STRING, FROM(progress)},
	{"nodes_left", RESULT_INTEGER, FROM(nodes_left)},
	{"reduced_volumes", RESULT_OBJECT | AS_LIST, .put = put_reduced, .of = &reduced_result,
	 .help = "too few nodes remain for these"},
	{"references", RESULT_OBJECT | AS_LIST, .put = put_references, .of = &node_reference_result},
	{"confirmed", RESULT_BOOLEAN | MAY_LACK, FROM(is_confirmed), .help = "the leader drains and removes the node"},
	{"", RESULT_KEYS, FROM(effects), .of = &effects_result},
	{0},
};
#undef S
const struct result node_removal_result = {"NodeRemoval", node_removal_keys};

void method_node_warn_of_removal(struct api *api, const struct store_node *node, struct buf *effects)
{
	const struct removal r = survey(api, node);
	size_t n;

	if (count_remaining(&r) < 3)
		effect_add(effects, EFFECT_WARNING, "node", node->name,
			   "leaves fewer than three voters, so the cluster will not survive the failure of a node");
	for (const struct store_volume *v = node_volumes(api->node, &n); n > 0; v++, n--)
		if (has_data(v, node->node) && v->replicas > count(r.others))
			effect_add(effects, EFFECT_WARNING, "volume", v->name,
				   "will have only %u of %u replicas until another node joins", count(r.others),
				   v->replicas);
}

int method_node_removal(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	struct removal_row row = {0};
	struct err obstacle = {0};
	int rc = method_node_named(api, params, &row.node, e);

	if (rc < 0)
		return rc;
	row.removal = survey(api, &row.node);
	row.is_up = method_node_is_up(api, row.node.node);
	row.is_down = method_node_is_down(api, row.node.node);
	row.is_confirmed = store_removals(api->store) & node_set_of(row.node.node);
	row.obstacle = check_next_step(&row.removal, &obstacle) < 0 ? obstacle.text : nullptr;
	row.step = step_of(&row.removal, row.progress);
	row.nodes_left = count_remaining(&row.removal);
	if (row.is_down)
		dry_run_last_snapshots(api, &row.node, &row.effects);
	else
		method_node_warn_of_removal(api, &row.node, &row.effects);
	result_pack(out, &node_removal_result, &row);
	buf_free(&row.effects);
	return 0;
}

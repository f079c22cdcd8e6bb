/* SPDX-License-Identifier: Apache-2.0
 * V73: kept replicas make way for new ones without being erased, and an administrator can discard all that a node has
 * kept. */
#include "agent/api/objects/effects.h"
#include "agent/api/cluster/members.h"
#include "agent/api/alerts/outdated.h"
#include "agent/api/requests/params.h"
#include "agent/config.h"
#include "agent/node/pools.h"
#include "features/disks/api/disks.h"
#include "features/disks/api/import.h"
#include "store/volumes/rollback.h"

/* Another node may take the replica meanwhile, and the reports of free space catch up with the previous round. */
#define SET_ASIDE_AFTER (15 * USEC_PER_SEC)
#define SET_ASIDE_MAX   64 /* in one entry */
#define HEADROOM_SHARE  32 /* this part of a pool stays free for the guests' next writes */

/* What one entry takes of each pool of a node. */
struct space {
	uint64_t taken[1 + POOLS_MAX];
};

const struct param kept_params[] = {
	{"name", PARAM_STRING, .help = "the node's name", .required = true},
	{"accept_data_loss", PARAM_BOOLEAN, .help = "confirm that writes which only these replicas have are discarded"},
	{0},
};

static bool has_intact_primary(struct api *api, const struct store_volume *v)
{
	const struct store_replica *primary = store_volume_on(v, v->primary);
	struct engine_status s;

	return primary && store_replica_is_good(primary) && method_node_is_up(api, v->primary) &&
	       node_volume_status(api->node, v, &s) && s.leads && !v->filling && !v->findings.damage.unreadable &&
	       !v->findings.damage.undecided;
}

static void add_leave(const struct store_volume *v, node_id_t node, const char *reason, struct change *c)
{
	struct command_volume_member body = {.node = node};

	memcpy(body.id, v->id, sizeof body.id);
	text_fit(body.reason, sizeof body.reason, reason);
	change_add(c, &command_volume_member_type, &body);
}

/* ---- setting aside ---- */

static bool lacks_replica(struct api *api, const struct store_volume *v)
{
	uint32_t present = 0;

	for (const struct store_replica *m = v->members; m < v->members + v->n_members; m++)
		present += !m->leaving && !store_replica_is_kept(m) && method_node_is_up(api, m->node);
	return present < v->replicas && has_intact_primary(api, v);
}

static bool is_in_the_way(struct api *api, const struct store_volume *v, const struct store_replica *r)
{
	return r && store_replica_is_kept(r) && r->incarnation && lacks_replica(api, v);
}

static uint64_t data_bytes(struct api *api, const struct store_volume *v, node_id_t node)
{
	struct engine_status s = {0};

	(void)node_replica_status(api->node, v, node, &s);
	return s.has;
}

/* What the resyncs that have begun in a pool will still write. */
static uint64_t owed_bytes(struct api *api, node_id_t node, const char *pool)
{
	uint64_t owed = 0;
	size_t n;
	const struct store_volume *rows = node_volumes(api->node, &n);

	for (const struct store_volume *v = rows; v < rows + n; v++) {
		const struct store_replica *r = store_volume_on(v, node);
		uint64_t all, present;

		if (!r || r->in_sync || r->leaving || store_replica_is_kept(r) || strcmp(v->pool, pool) != 0)
			continue;
		all = data_bytes(api, v, v->primary);
		present = data_bytes(api, v, node);
		owed += all > present ? all - present : 0;
	}
	return owed;
}

/* A new replica takes the space of the volume's data, not of its size. That may be space which was provisioned for
 * other volumes: a second replica that can run out of space is better than none. */
static bool take_free_space(struct api *api, const struct store_volume *v, node_id_t node, struct space *space)
{
	struct node_pool pool;
	uint64_t *taken, bytes = data_bytes(api, v, v->primary);

	if (!node_pool(api->node, node, v->pool, &pool) || pool.report.state != POOL_OK)
		return false;
	taken = &space->taken[pool.number];
	if (*taken == 0)
		*taken = 1 + pool.report.room / HEADROOM_SHARE + owed_bytes(api, node, v->pool);
	if (*taken + bytes > pool.report.free)
		return false;
	*taken += bytes;
	return true;
}

static bool take_space(struct api *api, const struct store_volume *v, const struct store_replica *r,
		       struct space *space)
{
	struct engine_status s;
	struct node_pool pool;

	if (!node_replica_status(api->node, v, r->node, &s) || !s.incarnation ||
	    !node_pool(api->node, r->node, r->pool, &pool) || pool.report.state != POOL_OK)
		return false;
	return take_free_space(api, v, r->node, space);
}

/* After a FORCE, an administrator may want to switch back, and has until `replace-after` for that. */
static bool have_forced_waited(struct api *api, node_id_t node, usec_t now)
{
	usec_t *since = &disks_of(api)->imports.forced_since[node], wait = api->config->replace_after;
	bool has_any = false;
	size_t n;
	const struct store_volume *rows = node_volumes(api->node, &n);

	for (const struct store_volume *v = rows; v < rows + n && !has_any; v++) {
		const struct store_replica *r = store_volume_on(v, node);

		has_any = is_in_the_way(api, v, r) && r->seal.synced_epoch < v->fork;
	}
	if (!has_any || !*since)
		*since = has_any ? now : 0;
	return has_any && wait && now - *since >= wait;
}

void kept_plan_set_aside(struct api *api, node_id_t node, usec_t now, struct change *c)
{
	usec_t *since = &disks_of(api)->imports.kept_since[node];
	bool is_due = *since && now - *since >= SET_ASIDE_AFTER, takes_forced = have_forced_waited(api, node, now);
	struct space space = {0};
	size_t n, count = 0;
	const struct store_volume *rows = node_volumes(api->node, &n);

	for (const struct store_volume *v = rows; v < rows + n && count < SET_ASIDE_MAX; v++) {
		const struct store_replica *r = store_volume_on(v, node);
		struct command_volume_report mark;

		if (!is_in_the_way(api, v, r) ||
		    !(r->seal.synced_epoch < v->fork ? takes_forced : outdated_was_late(v, r)) ||
		    !take_space(api, v, r, &space))
			continue;
		count++;
		if (!is_due)
			break;
		mark = store_report_for(v, r, STORE_SET_ASIDE);
		change_add(c, &command_volume_report_type, &mark);
		add_leave(v, node, "its kept files are set aside, not erased (kedge pool show)", c);
	}
	if (!count || is_due || !*since)
		*since = count && !is_due ? now : 0;
}

/* One volume in an entry, because it may have been set aside twice. */
void kept_plan_rebuild(struct api *api, node_id_t node, struct change *c)
{
	struct command_volume_member body = {.node = node, .add = true, .reason = "its kept files were set aside"};
	struct unused_files f;
	struct store_volume v;
	struct store_node row;

	if (!store_node(api->store, node, &row) || row.leaving)
		return;
	for (size_t cursor = 0; !c->n_bodies && import_next(api, node, &cursor, &f);) {
		if (!unused_files_are_set_aside(&f) || !store_volume_by_id(api->store, f.label.volume, &v) ||
		    store_volume_on(&v, node) || v.n_members >= v.replicas || !lacks_replica(api, &v) ||
		    !take_free_space(api, &v, node, &(struct space){0}))
			continue;
		memcpy(body.id, v.id, sizeof body.id);
		change_add(c, &command_volume_member_type, &body);
	}
}

/* ---- discarding ---- */

struct discard_row {
	const char *name;
	bool is_discarded;
};

#define S struct discard_row
static const struct result_key kept_replica_keys[] = {
	{"name", RESULT_STRING, FROM(name), .help = "of the volume"},
	{"discarded", RESULT_BOOLEAN, FROM(is_discarded), .help = "false if the volume has no intact primary"},
	{0},
};
#undef S
static const struct result kept_replica_result = {"KeptReplica", kept_replica_keys};

static const struct result_key kept_discard_keys[] = {
	{"volumes", RESULT_OBJECT | AS_STREAM, .of = &kept_replica_result},
	{0},
};
const struct result kept_discard_result = {"KeptReplicaList", kept_discard_keys};

static bool may_discard(struct api *api, const struct store_volume *v, const char *what, struct change *c,
			struct pack *p)
{
	bool is_spared = has_intact_primary(api, v);

	if (is_spared)
		effect_add(c->effects, EFFECT_ERASE, "volume", v->name,
			   "loses its %s, with any writes that the current data lacks", what);
	else
		effect_add(c->effects, EFFECT_BLOCKED, "volume", v->name,
			   "keeps its %s, because it has no intact primary", what);
	result_pack(p, &kept_replica_result, &(struct discard_row){v->name, is_spared});
	return is_spared;
}

/* An engine erases files only by a row, so they get one that is deleted in the same entry. */
static void discard_set_aside(struct api *api, node_id_t node, struct change *c, struct pack *p)
{
	struct command_volume_delete deletion = {0};
	struct unused_files f;
	struct store_volume v;

	for (size_t cursor = 0; import_next(api, node, &cursor, &f);) {
		if (!unused_files_are_set_aside(&f) || !f.replica[0] || store_volume_by_id(api->store, f.id, &v) ||
		    !store_volume_by_id(api->store, f.label.volume, &v) ||
		    !may_discard(api, &v, "files that were set aside", c, p))
			continue;
		import_plan_volume(api, node, &f, c, deletion.name);
		change_add(c, &command_volume_delete_type, &deletion);
	}
}

int kept_method_discard(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	char name[NAME_BYTES_MAX] = "";
	struct pack p = {.out = &c->result};
	bool is_accepted = false;
	unsigned position = 0;
	struct store_node node;
	size_t n;
	const struct store_volume *rows = node_volumes(api->node, &n);

	(void)unpack_str(unpack_key(params, "name"), name, sizeof name);
	(void)unpack_bool(unpack_key(params, "accept_data_loss"), &is_accepted);
	if (!store_node_named(api->store, name, &node))
		return err_set(e, PROTO_E_NOT_FOUND, "node '%s' not found (kedge node ls)", name);
	if (!is_accepted) {
		(void)err_set(e, PROTO_E_INVALID,
			      "node '%s': its kept replicas may have newer writes; check the current data", name);
		return err_needs_consent(e, PROTO_E_INVALID, "accept_data_loss",
					 ", then confirm with --accept-data-loss");
	}
	(void)result_pack_until(&p, &kept_discard_result, nullptr, &position);
	for (const struct store_volume *v = rows; v < rows + n; v++) {
		const struct store_replica *r = store_volume_on(v, node.node);

		if (r && store_replica_is_kept(r) && may_discard(api, v, "kept replica", c, &p))
			add_leave(v, node.node, "its data was discarded", c);
	}
	discard_set_aside(api, node.node, c, &p);
	(void)result_pack_until(&p, &kept_discard_result, nullptr, &position);
	return 0;
}

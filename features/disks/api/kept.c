/* SPDX-License-Identifier: Apache-2.0
 * V73: the kept replicas of a node that was late for a cold start make way for new ones, and an administrator can
 * discard all that a node has kept. */
#include "agent/api/effects.h"
#include "agent/api/members.h"
#include "agent/api/params.h"
#include "agent/node/pools.h"
#include "features/disks/api/disks.h"
#include "features/disks/api/import.h"
#include "store/rollback.h"

/* Another node may take the replica meanwhile, and the reports of free space catch up with the previous round. */
#define SET_ASIDE_AFTER (15 * USEC_PER_SEC)
#define SET_ASIDE_MAX   64 /* in one entry */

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

/* After a FORCE, an administrator is at work, and may want to switch back. */
static bool is_in_the_way(struct api *api, const struct store_volume *v, const struct store_replica *r)
{
	uint32_t others = 0;

	if (!r || !store_replica_is_kept(r) || !r->incarnation || r->seal.synced_epoch < v->fork ||
	    r->seal.synced_epoch >= v->cold)
		return false;
	for (const struct store_replica *m = v->members; m < v->members + v->n_members; m++)
		others += !m->leaving && !store_replica_is_kept(m) && method_node_is_up(api, m->node);
	return others < v->replicas && has_intact_primary(api, v);
}

/* Whatever the overcommit, the files take only space that no volume was promised. */
static bool take_space(struct api *api, const struct store_volume *v, const struct store_replica *r,
		       uint64_t taken[1 + POOLS_MAX])
{
	struct engine_status s;
	struct node_pool pool;

	if (!node_replica_status(api->node, v, r->node, &s) || !s.incarnation ||
	    !node_pool(api->node, r->node, r->pool, &pool) || pool.report.state != POOL_OK ||
	    pool.promised + taken[pool.number] + s.has > pool.report.room)
		return false;
	taken[pool.number] += s.has;
	return true;
}

void kept_plan_set_aside(struct api *api, node_id_t node, usec_t now, struct change *c)
{
	usec_t *since = &disks_of(api)->imports.kept_since[node];
	bool is_due = *since && now - *since >= SET_ASIDE_AFTER;
	uint64_t taken[1 + POOLS_MAX] = {0};
	size_t n, count = 0;
	const struct store_volume *rows = node_volumes(api->node, &n);

	for (const struct store_volume *v = rows; v < rows + n && count < SET_ASIDE_MAX; v++) {
		const struct store_replica *r = store_volume_on(v, node);
		struct command_volume_report mark;

		if (!is_in_the_way(api, v, r) || !take_space(api, v, r, taken))
			continue;
		count++;
		if (!is_due)
			break;
		mark = store_report_for(v, r, STORE_SET_ASIDE);
		change_add(c, command_volume_report_at(store_level(api->store)), &mark);
		add_leave(v, node, "its kept files are set aside, not erased (kedge pool show)", c);
		change_require_level(c, FEATURE_POOL_IMPORT);
	}
	if (!count || is_due || !*since)
		*since = count && !is_due ? now : 0;
}

/* ---- discarding ---- */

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
	pack_map(p);
	pack_kv_str(p, "name", v->name);
	pack_kv_bool(p, "discarded", is_spared);
	pack_end(p);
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
	struct store_node node;
	size_t n;
	const struct store_volume *rows = node_volumes(api->node, &n);

	(void)unpack_str(unpack_key(params, "name"), name, sizeof name);
	(void)unpack_bool(unpack_key(params, "accept_data_loss"), &is_accepted);
	if (!store_node_named(api->store, name, &node))
		return err_set(e, PROTO_E_NOT_FOUND, "node '%s' not found (kedge node ls)", name);
	if (!is_accepted)
		return err_set(e, PROTO_E_INVALID,
			       "node '%s': its kept replicas may have newer writes; check the current data, then "
			       "confirm with --accept-data-loss",
			       name);
	pack_map(&p);
	pack_key(&p, "volumes");
	pack_array(&p);
	for (const struct store_volume *v = rows; v < rows + n; v++) {
		const struct store_replica *r = store_volume_on(v, node.node);

		if (r && store_replica_is_kept(r) && may_discard(api, v, "kept replica", c, &p))
			add_leave(v, node.node, "its data was discarded", c);
	}
	if (store_level(api->store) >= FEATURE_POOL_IMPORT)
		discard_set_aside(api, node.node, c, &p);
	pack_end(&p);
	pack_end(&p);
	return 0;
}

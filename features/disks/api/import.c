/* SPDX-License-Identifier: Apache-2.0
 * Plans the import of the unused files that a node has reported. The store decides what each replica becomes. */
#include "features/disks/api/import.h"

#include "agent/api/objects/effects.h"
#include "agent/api/cluster/members.h"
#include "agent/api/requests/params.h"
#include "agent/api/requests/scope.h"
#include "agent/node/pools.h"
#include "base/derive.h"
#include "store/database/trial.h"

#include <stdio.h>

struct outcome {
	bool is_chosen; /* set by the caller: the request names these files */
	const char *id;
	char volume[NAME_BYTES_MAX];
	const char *action;
	char text[ANSWER_BYTES_MAX]; /* continues "volume NAME" */
};

#define S struct outcome
static const struct result_key outcome_keys[] = {
	{"id", RESULT_STRING, FROM(id)},
	{"name", RESULT_STRING, FROM(volume), .help = "of the volume"},
	{"action", RESULT_STRING, FROM(action), .values = "created|continued|resynced|kept|refused"},
	{"text", RESULT_STRING, FROM(text)},
	{0},
};
#undef S
static const struct result outcome_result = {"ImportedFiles", outcome_keys};

static const struct result_key pool_import_keys[] = {
	{"volumes", RESULT_OBJECT | AS_STREAM, .of = &outcome_result},
	{0},
};
const struct result pool_import_result = {"PoolImport", pool_import_keys};

const struct param import_params[] = {
	{"name", PARAM_STRING, .help = "the pool's name", .required = true},
	{"node", PARAM_STRING, .help = "the node on which it is mounted", .required = true},
	{"id", PARAM_STRING, .help = "import only the files with this ID"},
	{0},
};

bool import_next(struct api *api, node_id_t node, size_t *cursor, struct unused_files *ret)
{
	while (node_told_unused(api->node, node, cursor, ret)) {
		struct store_volume v;
		const struct store_replica *own =
			store_volume_by_id(api->store, ret->id, &v) ? store_volume_on(&v, node) : NULL;

		if (!own || !own->replica[0] || strcmp(own->replica, ret->replica) != 0 ||
		    strcmp(own->pool, ret->pool) != 0)
			return true;
	}
	return false;
}

static struct command_volume_import command_for(node_id_t node, const struct unused_files *f)
{
	struct command_volume_import body = {.node = node, .promised_epoch = f->promised_epoch};

	text_fit(body.id, sizeof body.id, f->id);
	memcpy(body.replica, f->replica, sizeof body.replica);
	memcpy(body.pool, f->pool, sizeof body.pool);
	return body;
}

/* ---- a new volume ---- */

static const char *project_for(struct api *api, const struct unused_files *f)
{
	return f->label.project[0] && store_project_exists(api->store, f->label.project) ? f->label.project
											 : PROJECT_DEFAULT;
}

void import_plan_volume(struct api *api, node_id_t node, const struct unused_files *f, struct change *c,
			char ret_name[NAME_BYTES_MAX])
{
	struct command_volume_create create = {.size = f->size, .replicas = 1, .nodes = {node}};
	struct command_volume_import body = command_for(node, f);
	struct command_volume_encrypt encrypt;
	struct command_volume_pool pool;
	struct store_volume namesake;

	memcpy(ret_name, f->label.name, NAME_BYTES_MAX);
	if (!ret_name[0] || unused_files_are_set_aside(f) || store_volume(api->store, ret_name, &namesake))
		(void)name_derive(ret_name, NAME_BYTES_MAX, "%s-%.8s", ret_name[0] ? f->label.name : "imported", f->id);
	else
		create.replicas = f->label.replicas;
	memcpy(create.name, ret_name, sizeof create.name);
	memcpy(create.id, body.id, sizeof create.id);
	memcpy(encrypt.id, body.id, sizeof encrypt.id);
	memcpy(pool.name, ret_name, sizeof pool.name);
	memcpy(pool.pool, f->pool, sizeof pool.pool);
	memcpy(body.key_id, f->label.key_id, sizeof body.key_id);
	change_add(c, &command_volume_create_type, &create);
	if (f->is_encrypted)
		change_add(c, &command_volume_encrypt_type, &encrypt);
	if (f->pool[0])
		change_add(c, &command_volume_pool_type, &pool);
	change_add(c, &command_volume_import_type, &body);
}

/* These return why the files cannot be imported, or NULL. */
static const char *plan_new(struct api *api, node_id_t node, const struct unused_files *f, struct change *c,
			    struct outcome *o)
{
	struct store_cluster own;

	store_cluster(api->store, &own);
	if (f->content == UNUSED_PARTIAL)
		return "this replica was never complete; import another disk of the volume";
	if (f->active_epoch < f->promised_epoch && !o->is_chosen)
		return "it was catching up, and may be inconsistent; import another disk first, or choose it with "
		       "--only";
	if (f->is_encrypted && (strcmp(f->label.cluster, own.cluster) != 0 || !store_encryption_is_active(api->store)))
		return "it is encrypted, and only its own cluster has the key; restore a backup instead";
	scope_enter(project_for(api, f), c);
	import_plan_volume(api, node, f, c, o->volume);
	o->action = "created";
	(void)snprintf(o->text, sizeof o->text, "is created %s, in project %s%s",
		       unused_files_are_set_aside(f) ? "as a separate volume from files that were set aside"
						     : "from its files",
		       project_for(api, f),
		       f->active_epoch < f->promised_epoch ? "; they were catching up, and may be inconsistent" : "");
	return NULL;
}

/* ---- a replica of a known volume ---- */

static bool lacks_files(struct api *api, const struct store_volume *v, node_id_t node)
{
	struct engine_status s = {0};

	return node_replica_status(api->node, v, node, &s) && !s.incarnation && s.problem[0];
}

static bool is_long_down(struct api *api, node_id_t node)
{
	struct node_peer_status s;

	node_peer_status(api->node, node, &s);
	return node != api->self && !s.lease && s.silent >= api->timing->takeover;
}

static const char *plan_replica(struct api *api, node_id_t node, const struct store_volume *v,
				const struct unused_files *f, struct change *c, struct outcome *o)
{
	static const struct {
		const char *action, *text;
	} roles[] = {[ABSENT_STALE] = {"resynced", "gets an outdated replica back, which catches up"},
		     [ABSENT_KEPT] = {"kept", "gets a replica that may have other data, and is kept (kedge volume ls)"},
		     [ABSENT_LAST] = {"continued", "continues from its last replica, as after a power loss"}};
	const struct store_replica *own = store_volume_on(v, node), *former = store_replica_with_id(v, f->replica);
	const struct command_volume_import body = command_for(node, f);
	enum absent_role role = store_import_role(api->store, v, &body);

	memcpy(o->volume, v->name, sizeof o->volume);
	if (own && (!lacks_files(api, v, node) || (own->reported && strcmp(own->pool, f->pool) != 0)))
		return "this node has another replica of it; put the disk back, or into another node";
	if (former && !lacks_files(api, v, former->node) && !is_long_down(api, former->node))
		return "another node is using this replica, so these files are a copy";
	change_add(c, &command_volume_import_type, &body);
	o->action = roles[role].action;
	text_fit(o->text, sizeof o->text, roles[role].text);
	return NULL;
}

/* ---- all files ---- */

/* False: @c is unchanged. Files that the store would refuse must not hold up the others. */
static bool plan(struct api *api, node_id_t node, const struct unused_files *f, struct change *c, struct outcome *o)
{
	const char *obstacle = "its metadata is damaged; the file `data` is a raw image";
	size_t len = c->bodies.len;
	uint32_t n_bodies = c->n_bodies;
	struct store_result refusal = {0};
	struct store_volume v;

	memcpy(o->volume, f->label.name[0] ? f->label.name : f->id, sizeof o->volume);
	if (f->content != UNUSED_DAMAGED)
		obstacle = store_volume_by_id(api->store, f->id, &v) ? plan_replica(api, node, &v, f, c, o)
								     : plan_new(api, node, f, c, o);
	if (!obstacle)
		store_try(api->store, c->n_bodies, &c->bodies, &refusal);
	if (!obstacle && refusal.code == 0)
		return true;
	c->bodies.len = len;
	c->n_bodies = n_bodies;
	o->action = "refused";
	(void)snprintf(o->text, sizeof o->text, "is not imported: %.380s", obstacle ? obstacle : refusal.text);
	return false;
}

void import_plan_recorded(struct api *api, node_id_t node, struct change *c)
{
	struct unused_files f;
	struct outcome ignored = {0}; /* the alert about unused files leads to the dry run, which has it */

	for (size_t cursor = 0; import_next(api, node, &cursor, &f);)
		if (store_replica_is_absent(api->store, f.id, f.replica))
			(void)plan(api, node, &f, c, &ignored);
}

static int check_pool(struct api *api, node_id_t node, const char *pool, struct err *e)
{
	struct node_pool found;

	if (!node)
		return err_set(e, PROTO_E_NOT_FOUND, "pool '%s': node not found (kedge node ls)", pool);
	if (!pool[0] || !node_pool(api->node, node, pool_stored(pool), &found))
		return err_set(e, PROTO_E_NOT_FOUND,
			       "pool '%s' not found on that node; name its device, or see kedge pool ls", pool);
	if (!method_node_is_up(api, node) || !pool_is_usable(found.report.state))
		return err_set(e, PROTO_E_CONFLICT, "pool '%s' is unavailable on that node; see kedge pool ls", pool);
	return 0;
}

int import_method(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	char pool[NAME_BYTES_MAX] = "", id[NAME_BYTES_MAX] = "";
	bool takes_all = !unpack_key(params, "id"), is_found = false;
	node_id_t node = method_node(api, params);
	struct pack p = {.out = &c->result};
	struct unused_files f;
	struct outcome o = {.is_chosen = !takes_all, .id = f.id};
	unsigned position = 0;

	(void)unpack_str(unpack_key(params, "name"), pool, sizeof pool);
	(void)unpack_str(unpack_key(params, "id"), id, sizeof id);
	if (check_pool(api, node, pool, e) < 0)
		return e->code;
	(void)result_pack_until(&p, &pool_import_result, nullptr, &position);
	for (size_t cursor = 0; import_next(api, node, &cursor, &f);) {
		if (strcmp(f.pool, pool_stored(pool)) != 0 || f.content == UNUSED_SNAPSHOTS ||
		    (!takes_all && strcmp(f.id, id) != 0))
			continue;
		is_found = true;
		effect_add(c->effects, plan(api, node, &f, c, &o) ? EFFECT_MOVE : EFFECT_BLOCKED, "volume", o.volume,
			   "%s", o.text);
		result_pack(&p, &outcome_result, &o);
	}
	(void)result_pack_until(&p, &pool_import_result, nullptr, &position);
	if (!takes_all && !is_found)
		return err_set(e, PROTO_E_NOT_FOUND, "pool '%s': unused replica '%s' not found (kedge pool show %s)",
			       pool, id, pool);
	return 0;
}

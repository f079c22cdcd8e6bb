/* SPDX-License-Identifier: Apache-2.0
 * `volume force` (V31): an administrator says whose data is the right one, where nobody that is up has all of it. What
 * others had is kept as it is until the same is said once more: then their replicas are erased, and made anew. */
#include "agent/api/requests/methods.h"

#include "agent/api/objects/effects.h"
#include "agent/api/alerts/outdated.h"
#include "store/volumes/rollback.h"

#include <stdio.h>
#include <string.h>

static void add_body(struct change *c, const struct message_type *type, const void *body)
{
	message_encode(type, body, &c->bodies);
	c->n_bodies++;
}

static bool is_up(struct api *api, node_id_t node)
{
	struct node_peer_status s;

	node_peer_status(api->node, node, &s);
	return s.lease;
}

/* What its node's engine says of it; all zeroes: nothing. */
static struct engine_status status_of(struct api *api, const struct store_volume *v, node_id_t node)
{
	struct engine_status s = {0};

	(void)node_replica_status(api->node, v, node, &s);
	return s;
}

static bool has_all(struct api *api, const struct store_volume *v, const struct store_replica *r)
{
	return store_replica_is_good(r) && is_up(api, r->node) && !status_of(api, v, r->node).broken;
}

/* Only where nobody that is up has the data. */
static int may_force(struct api *api, const struct store_volume *v, node_id_t node, struct err *e)
{
	const struct store_replica *r = store_volume_on(v, node);
	struct store_vm user;

	if (v->vm[0] && store_vm(api->store, v->vm, &user) && user.is_export && user.owner)
		return err_suggest(e, err_set(e, PROTO_E_CONFLICT, "volume '%s' is exported", v->name),
				   "volume.unexport", v->name,
				   "; run `kedge volume unexport %s` first and export it again afterwards", v->name);
	/* One that is given up is there until its node has seen for some time that others are. */
	if (!r || (r->leaving && (v->deleting || status_of(api, v, node).incarnation == 0)))
		return err_set(e, PROTO_E_CONFLICT, "volume '%s' has no replica on that node (kedge volume show %s)",
			       v->name, v->name);
	for (size_t i = 0; i < v->n_members; i++)
		if (has_all(api, v, &v->members[i]) && !node_replica_is_kept(r))
			return err_set(e, PROTO_E_CONFLICT,
				       "volume '%s': a reachable replica has all the data; wait for automatic recovery",
				       v->name);
	return is_up(api, node) ? 0 : err_set(e, PROTO_E_CONFLICT, "volume '%s': that node is down", v->name);
}

static void report(struct command_volume_report body, struct change *c)
{
	add_body(c, &command_volume_report_type, &body);
}

static void take_back(const struct store_volume *v, const struct store_replica *r, struct change *c)
{
	struct command_volume_erased gone = {.node = r->node};
	struct command_volume_member again = {.node = r->node, .add = true, .reason = "its retained data is reused"};

	memcpy(gone.id, v->id, sizeof gone.id);
	memcpy(again.id, v->id, sizeof again.id);
	add_body(c, &command_volume_erased_type, &gone);
	add_body(c, &command_volume_member_type, &again);
}

/* The state as it is before FORCE. One that its engine cannot use is in sync by the row, where FORCE has no place: it
 * becomes a lost one (V25), and a new one is made there. One that was kept is reported as it is. Returns the epoch. */
static uint32_t prepare(struct api *api, const struct store_volume *v, const struct store_replica *r, struct change *c)
{
	struct engine_status s = status_of(api, v, r->node);

	if (r->leaving) {
		take_back(v, r, c);
		report(store_report_for(v, r, s.incarnation), c);
	}
	if (s.broken && r->in_sync && r->replica[0]) {
		struct command_volume_report lost = store_report_for(v, r, random_u64() | 2);

		lost.replica[0] = '\0';
		report(lost, c);
		return v->epoch + (r->node != v->primary);
	}
	if (node_replica_is_kept(r) && s.incarnation)
		report(store_report_for(v, r, s.incarnation), c);
	return v->epoch;
}

/* What was in sync until now may be the better one. */
static void keep_others(const struct store_volume *v, node_id_t node, struct change *c)
{
	for (size_t i = 0; i < v->n_members; i++) {
		const struct store_replica *r = &v->members[i];

		if (r->node != node && r->in_sync && !r->lost && !r->leaving && r->incarnation)
			report(store_report_for(v, r, NODE_KEPT), c);
	}
}

void outdated_plan_force(struct api *api, const struct store_volume *v, node_id_t node, struct change *c)
{
	const struct store_replica *r = store_volume_on(v, node);
	struct command_volume_takeover body = {.kind = VOLUME_FORCE, .node = node};
	struct engine_status s = status_of(api, v, node);

	memcpy(body.id, v->id, sizeof body.id);
	body.epoch = prepare(api, v, r, c);
	(void)snprintf(body.reason, sizeof body.reason, "%s",
		       s.partial            ? "forced, although its replica was never complete"
		       : s.need && !s.leads ? "forced, although its replica was half resynced"
					    : "forced; replicas that may be newer are kept");
	add_body(c, &command_volume_takeover_type, &body);
	keep_others(v, node, c);
}

/* @node leads since FORCE, and that was right. Returns how many others are given up. */
static unsigned confirm(struct api *api, const struct store_volume *v, node_id_t node, struct change *c)
{
	const struct store_replica *r = store_volume_on(v, node);
	unsigned n = 0;

	for (size_t i = 0; r && has_all(api, v, r) && i < v->n_members; i++) {
		struct command_volume_member body = {.node = v->members[i].node, .reason = "its data was discarded"};

		if (!node_replica_is_kept(&v->members[i]))
			continue;
		memcpy(body.id, v->id, sizeof body.id);
		add_body(c, &command_volume_member_type, &body);
		n++;
	}
	return n;
}

static void warn(struct api *api, const struct store_volume *v, node_id_t node, struct buf *effects)
{
	enum outdated_state state = outdated_replica(api, v, store_volume_on(v, node)).state;
	usec_t backup = outdated_newest_backup(api, v);
	char time[32];

	if (state == OUTDATED_INCOMPLETE || state == OUTDATED_HALF_RESYNCED)
		effect_add(effects, EFFECT_WARNING, "volume", v->name, "continues from a replica that %s",
			   state == OUTDATED_INCOMPLETE ? "was never complete"
							: "is HALF RESYNCED, and may mix old and new blocks");
	clock_format(backup, time, sizeof time);
	if (backup)
		effect_add(effects, EFFECT_WARNING, "volume", v->name, "has a backup of %.19sZ (kedge restore)", time);
}

int method_volume_force(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	node_id_t node = method_node(api, params);
	char name[NAME_BYTES_MAX];
	struct store_volume v;
	bool accepted = false;
	int rc;

	if (!unpack_str(unpack_key(params, "name"), name, sizeof name))
		return err_set(e, PROTO_E_INVALID, "the request needs a name");
	if (!store_volume(api->store, name, &v))
		return err_set(e, PROTO_E_NOT_FOUND, "volume '%s' not found", name);
	if (node == 0)
		return err_set(e, PROTO_E_INVALID, "volume force: --node NODE is missing or names an unknown node");
	(void)unpack_bool(unpack_key(params, "accept_data_loss"), &accepted);
	if (!accepted)
		return err_needs_consent(e, err_set(e, PROTO_E_INVALID, "volume force discards data"),
					 "accept_data_loss", "; confirm with --accept-data-loss");
	if (confirm(api, &v, node, c) > 0)
		return 0;
	rc = may_force(api, &v, node, e);
	if (rc < 0)
		return rc;
	warn(api, &v, node, c->effects);
	outdated_plan_force(api, &v, node, c);
	return 0;
}

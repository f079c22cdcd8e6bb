/* SPDX-License-Identifier: Apache-2.0
 * Judges a replica that is out of sync without its primary.
 *
 * Only the primary knows which blocks were written. The store knows when the volume became degraded, and when it last
 * had a user. If that was earlier, the replica lacks nothing; otherwise it may lack every write since. Its own engine
 * knows whether a resync has begun to overwrite it. */
#include "agent/api/alerts/outdated.h"

#include "agent/api/cluster/members.h"
#include "store/volumes/rewinds.h"

#include <stdio.h>

/* With a further member, the volume may have been complete again after @r had left. */
static usec_t left_at(const struct store_volume *v, const struct store_replica *r)
{
	return v->n_members <= v->replicas && r->seal.synced_epoch >= v->fork ? v->degraded : 0;
}

/* 0: it is in use, or that is unknown. An attached volume may have served another VM after this one had stopped. */
static usec_t last_use(struct api *api, const struct store_volume *v)
{
	const struct store_vm *vm = v->vm[0] ? node_find_vm(api->node, v->vm) : NULL;

	if (!vm)
		return v->used;
	return vm->owner || vm->is_export || v->disk == VM_ATTACHED_DISK || v->disk == VM_DETACHING_DISK ? 0
													 : vm->since;
}

static bool is_unchanged(struct api *api, const struct store_volume *v, const struct store_replica *r, usec_t since)
{
	usec_t used = last_use(api, v);

	return used && used < since && !v->filling && v->primary_since <= r->seal.synced_epoch &&
	       store_volume_rewound_at(api->store, v->id) < used;
}

struct outdated outdated_replica(struct api *api, const struct store_volume *v, const struct store_replica *r)
{
	struct outdated o = {.node = r->node, .since = left_at(v, r)};
	struct engine_status s = {0};

	if (r->leaving || !r->reported || !method_node_is_up(api, r->node) ||
	    !node_replica_status(api->node, v, r->node, &s) || !s.incarnation || s.broken)
		o.state = OUTDATED_UNUSABLE;
	else if (s.partial || !r->incarnation)
		o.state = OUTDATED_INCOMPLETE;
	else if (s.need && !s.leads && !r->in_sync)
		o.state = OUTDATED_HALF_RESYNCED;
	else
		o.state = is_unchanged(api, v, r, o.since) ? OUTDATED_UNCHANGED : OUTDATED_OLD;
	CHECK(o.state != OUTDATED_UNCHANGED || o.since > 0);
	return o;
}

usec_t outdated_newest_backup(struct api *api, const struct store_volume *v)
{
	const struct store_vm *vm = v->vm[0] ? node_find_vm(api->node, v->vm) : NULL;
	char uuid[UUID_BYTES];
	usec_t point = 0, drill;

	site_volume_uuid(api->store, v, uuid);
	store_last_backup(api->store, vm && !vm->is_export ? vm->spec.uuid : uuid, &point, &drill);
	return point > v->created ? point : 0;
}

/* The command that keeps the current data comes first. Switching back would abandon all that was written since. */
bool outdated_find_kept(struct trouble_list *l, const struct store_volume *v)
{
	const struct store_replica *r = v->members;
	struct store_node kept, primary = {0};
	char remedy[2 * ALERT_REMEDY_BYTES_MAX];
	struct trouble *t;

	while (r < v->members + v->n_members && !store_replica_is_kept(r))
		r++;
	if (r == v->members + v->n_members || !store_node(l->api->store, r->node, &kept))
		return false;
	(void)store_node(l->api->store, v->primary, &primary);
	t = trouble_add(l, &core_alerts[ALERT_REPLICA_KEPT], v->name,
			"volume %s: the replica on %s is kept and not in use: it may hold writes that %s lacks%s",
			v->name, kept.name, primary.node ? primary.name : "the volume",
			outdated_was_late(v, r) ? ", but only if a node was restored from an image or snapshot" : "");
	(void)snprintf(remedy, sizeof remedy,
		       "%scheck the current data, and rebuild from it with `kedge node discard-kept %s`; to inspect "
		       "the kept data, see `kedge volume force --help`",
		       outdated_was_late(v, r)
			       ? "it is rebuilt by itself once its node is up and has space for both copies; otherwise "
			       : "",
		       kept.name);
	if (!primary.node || !method_node_is_up(l->api, v->primary))
		text_fit(remedy, sizeof remedy, "do not discard it while the primary is unreachable");
	text_fit(t->remedy, sizeof t->remedy, remedy);
	return true;
}

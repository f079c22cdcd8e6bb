/* SPDX-License-Identifier: Apache-2.0
 * What is shown of volumes, in the words of docs/internals/wire.md. How far copies are is known to the leader only. */
#include "agent/api/objects/views.h"

#include "agent/api/vms/attachments.h"
#include "agent/api/alerts/findings.h"
#include "store/volumes/doubts.h"
#include "agent/api/cluster/members.h"
#include "agent/api/alerts/outdated.h"
#include "agent/api/requests/scope.h"
#include "agent/api/apply/spec.h"
#include "agent/node/risk.h"
#include "proto/resource/resource.h"

#include <stdio.h>
#include <string.h>

/* What the primary says of its peer. False: nothing. */
static bool peer_of(const struct engine_status *s, node_id_t node, struct engine_peer *ret)
{
	size_t at = 0, used;

	while (at < s->peers.n &&
	       message_decode(&engine_peer_type, s->peers.p + at, s->peers.n - at, ret, &used) == 0) {
		at += used;
		if (ret->node == node)
			return true;
	}
	return false;
}

/* Seconds left, by what was copied so far; 0: not known. */
static uint64_t estimate(const struct engine_peer *peer)
{
	uint64_t done = peer->need_total > peer->need ? peer->need_total - peer->need : 0;

	return done ? peer->need * (peer->busy_us / USEC_PER_MS) / done / 1000 + 1 : 0;
}

static bool is_complete(const struct store_replica *r, const struct engine_status *own)
{
	return r->in_sync || (r->incarnation != 0 && r->replica[0] && !own->partial);
}

/* Only the leader hears from every node. Any other one judges by its own links. */
static bool is_reachable(struct api *api, node_id_t node)
{
	if (node_leads(api->node))
		return !method_node_is_down(api, node);
	return node == api->self || net_peer_is_up(api->net, node);
}

struct replica_row {
	struct engine_status own; /* from its own engine */
	struct engine_peer peer;  /* from the primary's */
	struct store_node room;
	const char *node, *state, *pool;
	uint64_t seconds_left, moved;
	bool is_primary, knows_behind, is_behind, is_reachable, lost_power, is_kept, is_complete, is_half_resynced,
		is_partial, is_moving;
};

#define S struct replica_row
static const struct result_key pool_move_keys[] = {
	{"copied_bytes", RESULT_INTEGER, FROM(moved)},
	{"total_bytes", RESULT_INTEGER, FROM(own.has)},
	{"problem", RESULT_STRING | OR_NULL, FROM(own.move_problem)},
	{0},
};
#undef S
static const struct result pool_move_result = {"PoolMove", pool_move_keys};

#define S struct replica_row
static const struct result_key replica_keys[] = {
	{"node", RESULT_STRING | OR_NULL, FROM(node)},
	{"state", RESULT_STRING, FROM(state), .values = "in-sync|damaged|syncing|stale|leaving"},
	{"primary", RESULT_BOOLEAN, FROM(is_primary)},
	{"behind_bytes", RESULT_INTEGER, FROM(peer.need), KNOWN(knows_behind), .help = "null if unknown"},
	{"seconds_left", RESULT_INTEGER, FROM(seconds_left), WHEN(is_behind), .help = "of its resync"},
	{"reachable", RESULT_BOOLEAN, FROM(is_reachable)},
	{"lost_power", RESULT_BOOLEAN, FROM(lost_power)},
	{"kept", RESULT_BOOLEAN, FROM(is_kept)},
	{"complete", RESULT_BOOLEAN, FROM(is_complete)},
	{"half_resynced", RESULT_BOOLEAN, FROM(is_half_resynced)},
	{"has_bytes", RESULT_INTEGER, FROM(own.has), KNOWN(is_partial), .help = "null if it is complete, or unknown"},
	{"problem", RESULT_STRING, FROM(own.problem), KNOWN(own.broken)},
	{"pool", RESULT_STRING, FROM(pool)},
	{"move", RESULT_OBJECT, WHEN(is_moving), .of = &pool_move_result, .help = "while it moves to another pool"},
	{0},
};
#undef S
static const struct result replica_result = {"Replica", replica_keys};

struct volume_row {
	struct api *api;
	const struct store_volume *v;
	struct store_findings findings;
	struct engine_status status; /* from the primary's engine, if @is_told */
	struct store_node rooms[2];
	char project[NAME_BYTES_MAX], problem[REASON_BYTES_MAX];
	const char *primary, *vm, *export_node, *pool;
	usec_t unverified_at;
	uint64_t remaining_ms;
	bool is_told, is_exported, is_detaching, has_export, is_export_placed, is_fetching, is_led, is_served;
};

static void put_replica(const struct volume_row *of, const struct store_replica *r, struct result_out *out)
{
	struct api *api = of->api;
	const struct store_volume *v = of->v;
	struct replica_row row = {.state = "stale",
				  .pool = pool_shown(r->pool),
				  .is_primary = r->node == v->primary,
				  .is_reachable = is_reachable(api, r->node),
				  .lost_power = store_replica_lost_power(r),
				  .is_kept = node_replica_is_kept(r),
				  .is_half_resynced = outdated_replica(api, v, r).state == OUTDATED_HALF_RESYNCED,
				  .is_moving = strcmp(r->pool, v->pool) != 0 && !r->leaving};
	bool told = of->is_told && peer_of(&of->status, r->node, &row.peer);

	if (r->leaving)
		row.state = "leaving";
	else if (store_replica_is_good(r))
		row.state = store_findings_blame(&of->findings, r->node) ? "damaged" : "in-sync";
	else if (told && row.peer.connected)
		row.state = "syncing";
	row.node = view_node_name(api, r->node, &row.room);
	row.knows_behind = told || row.is_primary || store_replica_is_good(r);
	row.is_behind = told && row.peer.need;
	row.seconds_left = estimate(&row.peer);
	row.is_partial = node_replica_status(api->node, v, r->node, &row.own) && row.own.partial;
	row.is_complete = is_complete(r, &row.own);
	row.moved = row.own.moved < row.own.has ? row.own.moved : row.own.has;
	result_put_row(out, &row);
}

static void put_replicas(const void *row, struct result_out *out)
{
	const struct volume_row *r = row;

	for (size_t i = 0; i < r->v->n_members; i++)
		put_replica(r, &r->v->members[i], out);
}

static void put_nodes_wanted(const void *row, struct result_out *out)
{
	const struct volume_row *r = row;
	struct store_node room;

	for (size_t i = 0; i < REPLICAS_MAX && r->v->nodes[i]; i++)
		result_put_text(out, view_node_name(r->api, r->v->nodes[i], &room));
}

static void put_attachment(const void *row, struct result_out *out)
{
	const struct volume_row *r = row;

	(void)attachment_put(r->api, r->v, out);
}

static void put_fields(const void *row, struct result_out *out)
{
	const struct volume_row *r = row;

	spec_put(r->api, &volume_kind, r->v->name, out);
}

#define S struct volume_row
static const struct result_key restoring_keys[] = {
	{"absent_bytes", RESULT_INTEGER, FROM(status.fetch.absent), WHEN(status.fetch.is_known)},
	{"damaged_bytes", RESULT_INTEGER, FROM(status.fetch.damaged), WHEN(status.fetch.is_known)},
	{"remaining_ms", RESULT_INTEGER, FROM(remaining_ms), WHEN(status.fetch.bytes_per_sec)},
	{0},
};
#undef S
static const struct result restoring_result = {"Restoring", restoring_keys};

#define S struct engine_status
static const struct result_key scrub_keys[] = {
	{"running", RESULT_BOOLEAN, FROM(scrubbing)},
	{"at_bytes", RESULT_INTEGER, FROM(scrub_at)},
	{"bad_blocks", RESULT_INTEGER, FROM(scrub_bad)},
	{"passes", RESULT_INTEGER, FROM(scrub_passes)},
	{0},
};
#undef S
static const struct result scrub_result = {"Scrub", scrub_keys};

#define S struct engine_active
static const struct result_key active_keys[] = {
	{"bytes", RESULT_INTEGER, FROM(bytes)},
	{"size", RESULT_INTEGER, FROM(size)},
	{"limit_bytes", RESULT_INTEGER, FROM(limit)},
	{0},
};
#undef S
static const struct result active_result = {"ActiveExtents", active_keys};

#define S struct volume_row
static const struct result_key volume_status_keys[] = {
	{"name", RESULT_STRING, VIA(v, name)},
	{"project", RESULT_STRING | OR_NULL, FROM(project)},
	{"id", RESULT_STRING, VIA(v, id)},
	{"size", RESULT_INTEGER, VIA(v, size), .help = "in bytes"},
	{"grow_to", RESULT_INTEGER | OR_NULL, VIA(v, grow_to), .help = "the size that it is growing to"},
	{"epoch", RESULT_INTEGER, VIA(v, epoch)},
	{"primary", RESULT_STRING | OR_NULL, FROM(primary)},
	{"exported", RESULT_BOOLEAN, FROM(is_exported)},
	{"vm", RESULT_STRING | OR_NULL, FROM(vm)},
	{"detaching", RESULT_BOOLEAN, FROM(is_detaching), .help = "its guest has not released the removed disk yet"},
	{"attachment", RESULT_OBJECT | OR_ABSENT, .put = put_attachment, .of = &attachment_result,
	 .help = "while an owner has it attached, or it is detaching"},
	{"export_node", RESULT_STRING | OR_NULL, FROM(export_node), WHEN(has_export)},
	{"export_placed", RESULT_BOOLEAN, FROM(is_export_placed), WHEN(has_export)},
	{"image", RESULT_STRING | OR_NULL, VIA(v, image)},
	{"encrypted", RESULT_BOOLEAN, VIA(v, encrypted)},
	{"pool", RESULT_STRING, FROM(pool)},
	{"filling", RESULT_BOOLEAN, VIA(v, filling), .help = "it is being initialized from its image"},
	{"restoring", RESULT_OBJECT, WHEN(is_fetching), .of = &restoring_result, .help = "during an instant restore"},
	{"replicas_wanted", RESULT_INTEGER, VIA(v, replicas)},
	{"nodes_wanted", RESULT_STRING | AS_LIST, .put = put_nodes_wanted},
	{"replicas", RESULT_OBJECT | AS_LIST, .put = put_replicas, .of = &replica_result},
	{"led", RESULT_BOOLEAN, FROM(is_led), .help = "its primary is serving the current epoch"},
	{"served", RESULT_BOOLEAN, FROM(is_served)},
	{"degraded_since", RESULT_TIME | OR_NULL, VIA(v, degraded)},
	{"problem", RESULT_STRING | OR_NULL, FROM(problem)},
	{"undecided_blocks", RESULT_INTEGER, FROM(findings.damage.undecided)},
	{"unreadable_blocks", RESULT_INTEGER, FROM(findings.damage.unreadable)},
	{"repaired_blocks", RESULT_INTEGER, FROM(findings.repaired)},
	{"unverified_at", RESULT_TIME | OR_NULL, FROM(unverified_at)},
	{"scrub", RESULT_OBJECT, FROM(status), WHEN(is_told), .of = &scrub_result},
	{"active", RESULT_OBJECT, FROM(status.active), WHEN(status.active.limit), .of = &active_result},
	{"", RESULT_KEYS, .put = put_fields, .kind = "volume"},
	{0},
};
#undef S
const struct result volume_status_result = {"VolumeStatus", volume_status_keys};

static void describe_use(struct volume_row *r)
{
	struct store_vm vm;

	r->is_exported = strncmp(r->v->vm, STORE_EXPORT, strlen(STORE_EXPORT)) == 0;
	r->vm = r->is_exported ? nullptr : r->v->vm;
	r->is_detaching = r->v->disk == VM_DETACHING_DISK;
	r->has_export = r->is_exported && store_vm(r->api->store, r->v->vm, &vm);
	if (!r->has_export)
		return;
	r->export_node = view_node_name(r->api, vm.node, &r->rooms[1]);
	r->is_export_placed = vm.owner == vm.node;
}

static void describe_volume(struct api *api, const struct store_volume *v, struct volume_row *r)
{
	const struct engine_status *s = &r->status;

	*r = (struct volume_row){.api = api,
				 .v = v,
				 .findings = findings_of(api, v),
				 .pool = pool_shown(v->pool),
				 .unverified_at = store_volume_unverified_at(api->store, v),
				 .is_fetching = store_volume_is_fetching(v)};
	(void)store_project_of(api->store, "volume", v->name, r->project);
	r->primary = view_node_name(api, v->primary, &r->rooms[0]);
	describe_use(r);
	r->is_told = node_volume_status(api->node, v, &r->status);
	r->is_led = r->is_told && s->leads && s->epoch == v->epoch;
	r->is_served = r->is_told && s->serves;
	r->remaining_ms = s->fetch.bytes_per_sec ? s->fetch.absent * 1000 / s->fetch.bytes_per_sec : 0;
	node_volume_problem(api->node, v, r->problem);
	if (!r->problem[0])
		findings_describe(&r->findings.damage, r->problem);
	if (!r->problem[0])
		node_describe_move(api->node, v, r->problem);
}

static void pack_volume(struct api *api, struct pack *p, const struct store_volume *v)
{
	struct volume_row row;

	describe_volume(api, v, &row);
	result_pack(p, &volume_status_result, &row);
}

void view_volume_status(struct api *api, const char *name, struct pack *p)
{
	struct store_volume v;

	CHECK(store_volume(api->store, name, &v));
	pack_volume(api, p, &v);
}

bool view_volume_items(struct api *api, struct listing *l)
{
	size_t n;
	const struct store_volume *v = node_volumes(api->node, &n);

	while (l->next < n) {
		const struct store_volume *volume = &v[l->next++];

		if (scope_shows(api, api->caller, "volume", volume->name))
			pack_volume(api, &l->p, volume);
		if (clock_boottime() >= l->until)
			return false;
	}
	l->next = 0;
	return true;
}

static const struct result_key volume_list_keys[] = {
	{"volumes", RESULT_OBJECT | AS_STREAM, .of = &volume_status_result},
	{0},
};
const struct result volume_list_result = {"VolumeStatusList", volume_list_keys};

bool view_volumes(struct api *api, struct listing *l)
{
	if (l->position == 0)
		(void)result_pack_until(&l->p, &volume_list_result, nullptr, &l->position);
	return view_volume_items(api, l) && result_pack_until(&l->p, &volume_list_result, nullptr, &l->position);
}

/* It costs a query, so lists do not have it. */
static void put_newest_backup(const void *row, struct result_out *out)
{
	const struct volume_row *r = row;

	result_put_time(out, outdated_newest_backup(r->api, r->v));
}

static const struct result_key volume_details_keys[] = {
	{"volume", RESULT_OBJECT, .of = &volume_status_result},
	{"newest_backup", RESULT_TIME | OR_NULL, .put = put_newest_backup},
	{0},
};
const struct result volume_details_result = {"VolumeDetails", volume_details_keys};

bool view_volume(struct api *api, struct pack *p, const char *name)
{
	struct volume_row row;
	struct store_volume v;

	if (!store_volume(api->store, name, &v))
		return false;
	describe_volume(api, &v, &row);
	result_pack(p, &volume_details_result, &row);
	return true;
}

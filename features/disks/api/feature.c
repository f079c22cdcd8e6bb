/* SPDX-License-Identifier: Apache-2.0
 * The methods of disk health, and the exchange of reports between nodes. */
#include "agent/api/requests/dry_run.h"
#include "agent/api/cluster/members.h"
#include "agent/api/requests/params.h"
#include "features/disks/api/abandon.h"
#include "features/disks/api/disks.h"
#include "features/disks/api/import.h"
#include "features/disks/api/pools.h"

#define REPORT_AGE_MAX (12 * DISKS_EVERY)
#define IMPORTS_EVERY  (2 * USEC_PER_SEC)

struct peer_disks {
	struct message_bin report;
};

static const struct message_field fields[] = {MESSAGE_FIELD(struct peer_disks, BIN, report)};
static const struct message_type peer_disks_type = {PEER_DISKS, "peer_disks", sizeof(struct peer_disks),
						    ARRAY_LEN(fields), fields};

static void frame_cb(struct api *api, node_id_t from, const uint8_t *p, size_t n)
{
	struct peer_disks message;
	uint32_t id;

	if (from <= NODES_MAX && message_id(p, n, &id) == 0 && id == PEER_DISKS &&
	    message_decode(&peer_disks_type, p, n, &message, NULL) == 0)
		node_report_keep(&disks_of(api)->reports[from], message.report, clock_boottime());
}

void disks_publish(struct api *api, const struct buf *report)
{
	struct buf frame = {0};

	message_encode(&peer_disks_type, &(struct peer_disks){{report->data, report->len}}, &frame);
	frame_cb(api, api->self, frame.data, frame.len);
	node_report_broadcast(api, &frame);
	buf_free(&frame);
}

const struct msgpack_object *disks_report(struct api *api, node_id_t node)
{
	const struct node_report *r = &disks_of(api)->reports[node];

	return r->received && clock_boottime() - r->received < REPORT_AGE_MAX ? r->parsed.root : NULL;
}

static int method_show(struct api *api, const struct msgpack_object *, struct pack *out, struct err *e)
{
	const struct msgpack_object *report = disks_report(api, api->self);

	if (!report)
		return err_set(e, PROTO_E_CONFLICT,
			       "node %s has no recent report of its disks; try again, or see `kedge status`",
			       api->name);
	pack_copy(out, report);
	return 0;
}

struct clearing {
	uint64_t errors;
};

#define S struct clearing
static const struct result_key cleared_keys[] = {
	{"cleared", RESULT_INTEGER, FROM(errors)},
	{0},
};
#undef S
static const struct result cleared_result = {"ClearedDiskErrors", cleared_keys};

static int method_clear(struct api *api, const struct msgpack_object *, struct pack *out, struct err *)
{
	struct disks *d = disks_of(api);

	d->own.must_clear = true;
	result_pack(out, &cleared_result, &(struct clearing){error_counts_of(&d->own.errors, NULL)});
	return 0;
}

static int method_try_clear(struct api *api, const struct msgpack_object *, struct pack *out, struct err *)
{
	struct buf effects = {0};

	effect_add(&effects, EFFECT_ERASE, "node", api->name,
		   "loses its count of %llu disk errors, so that its disk no longer counts as failing",
		   (unsigned long long)error_counts_of(&disks_of(api)->own.errors, NULL));
	dry_run_pack(&effects, NULL, out);
	buf_free(&effects);
	return 0;
}

static const struct method methods[] = {
	{"node.disks", METHOD_NODE, VERB_READ, "node", params_node, .is_strict = true, .read = method_show,
	 .summary = "Read the health of the node's disks", .result = &node_disks_result},
	{"node.clear_disk_errors", METHOD_NODE, VERB_OPERATE, "node", params_node, .is_strict = true,
	 .read = method_clear, .summary = "Reset the count of the node's disk errors", .result = &cleared_result},
	{DRY_RUN "node.clear_disk_errors", METHOD_NODE, VERB_OPERATE, "node", params_node, .is_strict = true,
	 .read = method_try_clear},
	{"pool.list", METHOD_READ, VERB_READ, "node", .read = pools_list,
	 .summary = "List the storage pools of all nodes", .result = &pool_list_result},
	{"pool.show", METHOD_READ, VERB_READ, "node", params_name, .read = pools_show,
	 .summary = "Read a storage pool on each node that has it", .result = &pool_list_result},
	{"pool.import", METHOD_DERIVED, VERB_ADMINISTER, "node", import_params, .is_strict = true,
	 .change = import_method, .summary = "Use the replicas that a node has found in a pool",
	 .result = &pool_import_result},
	{"node.discard_kept", METHOD_DERIVED, VERB_ADMINISTER, "node", kept_params, .is_strict = true,
	 .change = kept_method_discard, .summary = "Erase the node's kept replicas (discards data)",
	 .result = &kept_discard_result},
	{"node.abandon", METHOD_DERIVED, VERB_ADMINISTER, "node", abandon_params, .is_strict = true,
	 .change = abandon_method, .summary = "Continue from outdated replicas without the node (loses data)",
	 .result = &abandonment_result},
	{0},
};

static void proposed_cb(void *, int, const struct store_result *)
{
	/* the next step plans from the applied state */
}

static void imports_step(struct api *api, usec_t now)
{
	struct disks *d = disks_of(api);
	struct store_node node = {0};
	struct resource_key actor;
	struct change c = {0};

	if (now < d->imports.next || !controller_is_informed(api) || !node_is_settled(api->node))
		return;
	d->imports.next = now + IMPORTS_EVERY;
	for (node_id_t id = 1; id <= NODES_MAX && !c.n_bodies; id++) {
		if (!method_node_is_up(api, id) || !store_node(api->store, id, &node))
			continue;
		import_plan_recorded(api, id, &c);
		kept_plan_set_aside(api, id, now, &c);
		kept_plan_rebuild(api, id, &c);
	}
	actor = resource_key("node", node.name);
	(void)controller_propose(api, &actor, &c, proposed_cb, NULL);
}

static bool step(struct api *api)
{
	usec_t now = clock_boottime();

	disks_probe_step(api, now);
	disks_evacuation_step(api, now);
	imports_step(api, now);
	return false;
}

static void close_disks(struct api *api)
{
	disks_of(api)->is_closed = true;
}

static void free_disks(struct api *api)
{
	for (node_id_t node = 1; node <= NODES_MAX; node++)
		node_report_forget(&disks_of(api)->reports[node]);
}

const struct feature disks_feature[] = {{
	.state_bytes = sizeof(struct disks),
	.methods = methods,
	.alerts = disks_alerts,
	.metrics = disks_metrics,
	.find_alerts = disks_find_alerts,
	.find_cause = disks_find_cause,
	.collect = disks_collect,
	.step = step,
	.close = close_disks,
	.free = free_disks,
	.on.frame = frame_cb,
}};

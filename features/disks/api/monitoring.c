/* SPDX-License-Identifier: Apache-2.0
 * The alerts and metrics that follow from the nodes' reports. */
#include "agent/api/cluster/members.h"
#include "agent/node/pools.h"
#include "features/disks/api/abandon.h"
#include "features/disks/api/disks.h"
#include "store/volumes/doubts.h"

#include <stdio.h>
#include <string.h>

enum {
	FAILING,
	ERRORS,
	FAILED,
	WARNING,
	DEGRADED,
	SLOW,
	NO_CHECKSUMS,
	UNKNOWN,
	POOL_LOST,
	POOL_ERRORS,
	POOL_LOW,
	MOVE_BLOCKED,
	POOL_UNUSED,
	OUTDATED
};

#define UNVERIFIED_FOR (USEC_PER_SEC * 24 * 60 * 60)
#define REPLACE        "replace it; `kedge node disks NAME` has details"

const struct alert_type disks_alerts[] = {
	[FAILING] = {.code = "disk-failing",
		     .severity = ALERT_CRITICAL,
		     .cause = "The disk with the node's replicas is unreadable or read-only, or has had 32 errors. "
			      "[Replicas and VMs leave "
			      "it](../guides/disks.md#a-disk-that-keeps-failing) where they can.",
		     .remedy = "drain the node and replace the disk; if the cause was another, run `kedge node disks "
			       "NAME --clear`"},
	[ERRORS] = {.code = "disk-errors",
		    .severity = ALERT_WARNING,
		    .cause = "In the last 24 hours, a block of a replica was corrupt or unreadable, or a write failed.",
		    .remedy = "check the disk with `kedge node disks NAME`; --clear resets the count"},
	[FAILED] = {.code = "disk-unhealthy",
		    .severity = ALERT_CRITICAL,
		    .cause = "A disk fails its SMART or NVMe health check, or md has marked it as faulty.",
		    .remedy = REPLACE},
	[WARNING] = {.code = "disk-warning",
		     .severity = ALERT_WARNING,
		     .cause = "A disk reports unreadable sectors, an extreme temperature, or 90% of its rated writes, "
			      "or has stopped reporting.",
		     .remedy = "check its cooling, or plan to " REPLACE},
	[DEGRADED] = {.code = "raid-degraded",
		      .severity = ALERT_WARNING,
		      .cause = "An md array lacks a disk, or is being rebuilt.",
		      .remedy = "see /proc/mdstat on the node; add a new disk with `mdadm --add`"},
	[SLOW] = {.code = "volumes-disk-slow",
		  .severity = ALERT_WARNING,
		  .cause = "Five times in a row, the fastest sync of a replica's metadata in 5 s has taken more than 1 "
			   "s.",
		  .remedy = "move VMs off the node, or check the disk with `kedge node disks NAME`"},
	[NO_CHECKSUMS] =
		{.code = "checksums-missing",
		 .severity = ALERT_WARNING,
		 .cause = "For 15 minutes, the node has made no progress in computing the checksums that its replicas "
			  "lack.",
		 .remedy = "free some space on the node, or repair unreadable blocks with `kedge volume verify`"},
	[UNKNOWN] = {.code = "disk-health-unknown",
		     .severity = ALERT_WARNING,
		     .cause = "The timer that runs smartctl has not completed for an hour.",
		     .remedy = "see `systemctl status kedge-smart.timer kedge-smart.service` on the node"},
	[POOL_LOST] = {.code = "pool-unavailable",
		       .severity = ALERT_CRITICAL,
		       .cause = "A [pool](../guides/pools.md#failures) is not mounted, is unreadable or read-only, or "
				"has not responded for 20 s. It is a warning if the pool has no replicas.",
		       .remedy = "mount the pool or replace its disk; see `kedge pool ls` and `kedge node disks NAME`"},
	[POOL_ERRORS] = {.code = "pool-errors",
			 .severity = ALERT_WARNING,
			 .cause = "In the last 24 hours, a block in a pool was corrupt or unreadable, or a write "
				  "failed. After 32 errors it is critical, and replicas leave the pool where they can.",
			 .remedy = "check the disk with `kedge node disks NAME`, and replace it if the errors "
				   "continue; --clear resets the count"},
	[POOL_LOW] = {.code = "pool-space-low",
		      .severity = ALERT_WARNING,
		      .cause = "A pool has less space than its volumes may still take, and less than 10% of it is "
			       "free. It is critical below 80 MiB.",
		      .remedy = "free some space in the pool, or move volumes to another; see `kedge pool ls`"},
	[MOVE_BLOCKED] = {.code = "pool-move-blocked",
			  .severity = ALERT_WARNING,
			  .object_kind = "volume",
			  .cause = "A node cannot move its replica to the volume's pool. It tries again every 30 s.",
			  .remedy = "correct the cause, or set the previous pool again; see `kedge volume show NAME`"},
	[POOL_UNUSED] =
		{.code = "pool-unused-files",
		 .severity = ALERT_WARNING,
		 .cause = "A pool has [files](../guides/importing-disks.md#unused-files) that no volume uses: its disk "
			  "comes from another node or cluster, or a kept replica was set aside. They may be the "
			  "only copy of their data, and are not erased.",
		 .remedy = "list them with `kedge pool show POOL`; `kedge pool import POOL --node NAME --dry-run` "
			   "shows how they can be used"},
	[OUTDATED] =
		{.code = "replicas-outdated",
		 .severity = ALERT_CRITICAL,
		 .cause = "The node is down, and has the only in-sync replicas of some volumes. The reachable ones "
			  "are outdated, so their VMs wait for the node or for [your "
			  "decision](../guides/recovery-last-replica.md).",
		 .remedy = "bring the node back or import its disk; otherwise see `kedge node abandon NAME --dry-run`",
		 .resolved = "no longer holds up volumes"},
	{0},
};

/* The first ones are enum disk_reading. */
enum {
	HEALTHY = DISK_READINGS,
	ERROR_COUNT,
	SYNC,
	UNCHECKED,
	POOL_SIZE,
	POOL_USED,
	POOL_RESERVED,
	POOL_HEALTHY,
	UNUSED
};

const struct metric disks_metrics[] = {
	{"kedge_disk_temperature_celsius", "gauge", "The disk's temperature.", .labels = {"node", "device", "serial"}},
	{"kedge_disk_wear_ratio", "gauge", "The share of its rated writes that the disk has used.",
	 .labels = {"node", "device", "serial"}},
	{"kedge_disk_bad_sectors", "gauge", "Reallocated sectors, or NVMe media errors.",
	 .labels = {"node", "device", "serial"}},
	{"kedge_disk_healthy", "gauge",
	 "1 if the disk or md array reports no problem; absent if its health is unknown.",
	 .labels = {"node", "device", "serial"}},
	{"kedge_disk_errors", "gauge",
	 "Bad blocks and failed writes of the node's replicas; the same for each disk below them.",
	 .labels = {"node", "device", "serial"}},
	{"kedge_disk_sync_duration_seconds", "gauge",
	 "A recent sync of a replica's metadata; the same for each disk below the replicas.",
	 .labels = {"node", "device", "serial"}},
	{"kedge_node_unchecked_bytes", "gauge", "Bytes of the node's replicas that may have no checksums yet.",
	 .labels = {"node"}},
	{"kedge_pool_size_bytes", "gauge", "The space for volumes in a named pool.", .labels = {"node", "pool"}},
	{"kedge_pool_used_bytes", "gauge", "The part of it that is in use.", .labels = {"node", "pool"}},
	{"kedge_pool_reserved_bytes", "gauge", "The total size of the volumes in a named pool.",
	 .labels = {"node", "pool"}},
	{"kedge_pool_healthy", "gauge", "1 if a named pool accepts replicas.", .labels = {"node", "pool"}},
	{"kedge_node_unused_bytes", "gauge",
	 "The space taken by replica files that no volume uses; absent without any.", .labels = {"node"}},
	{0},
};

struct device_view {
	char name[NAME_BYTES_MAX], serial[NAME_BYTES_MAX], problem[REASON_BYTES_MAX];
	enum disk_state state;
};

static struct device_view view_of(const struct msgpack_object *device)
{
	struct device_view v = {0};
	char health[NAME_BYTES_MAX] = "";

	(void)unpack_str(unpack_key(device, "name"), v.name, sizeof v.name);
	(void)unpack_str(unpack_key(device, "serial"), v.serial, sizeof v.serial);
	(void)unpack_str(unpack_key(device, "problem"), v.problem, sizeof v.problem);
	(void)unpack_str(unpack_key(device, "health"), health, sizeof health);
	for (enum disk_state state = DISK_OK; state <= DISK_FAILED; state++)
		if (strcmp(health, disk_state_names[state]) == 0)
			v.state = state;
	return v;
}

static bool is_set(const struct msgpack_object *map, const char *key)
{
	bool value = false;

	return unpack_bool(unpack_key(map, key), &value) && value;
}

/* ---- alerts ---- */

void disks_key_of_device(const struct alert_type *code, node_id_t node, const char *device,
			 char ret[ALERT_KEY_BYTES_MAX])
{
	char instance[NAME_BYTES_MAX];

	(void)snprintf(instance, sizeof instance, "%u-%.32s", node, device);
	alert_key(code, instance, ret);
}

static void find_of_device(struct trouble_list *l, const struct store_node *node, struct device_view v)
{
	static const int codes[] = {[DISK_WARNING] = WARNING, [DISK_DEGRADED] = DEGRADED, [DISK_FAILED] = FAILED};
	struct trouble *t;

	if (v.state <= DISK_OK)
		return;
	t = trouble_add(l, &disks_alerts[codes[v.state]], node->name, "node %s: /dev/%s%s%s%s %s", node->name, v.name,
			v.serial[0] ? " (serial number " : "", v.serial, v.serial[0] ? ")" : "", v.problem);
	disks_key_of_device(t->code, node->node, v.name, t->key);
}

static void find_of_volumes(struct trouble_list *l, const char *node, const struct msgpack_object *report)
{
	char disk[REASON_BYTES_MAX] = "the disk with its replicas";
	uint64_t errors = 0;

	(void)unpack_str(unpack_key(report, "volumes_disk"), disk, sizeof disk);
	(void)unpack_u64(unpack_key(report, "errors"), &errors);
	if (is_set(report, "is_unmounted"))
		trouble_add(l, &disks_alerts[POOL_LOST], node, "node %s: pool default is unmounted", node);
	else if (is_set(report, "is_dead"))
		trouble_add(l, &disks_alerts[FAILING], node, "node %s: %s is unreadable or read-only", node, disk);
	else if (is_set(report, "is_failing"))
		trouble_add(l, &disks_alerts[FAILING], node, "node %s: %s keeps failing (%llu errors)", node, disk,
			    (unsigned long long)errors);
	else if (is_set(report, "has_recent_errors"))
		trouble_add(l, &disks_alerts[ERRORS], node, "node %s: %s has had bad blocks or failed writes (%llu)",
			    node, disk, (unsigned long long)errors);
	if (is_set(report, "is_slow"))
		trouble_add(l, &disks_alerts[SLOW], node, "node %s: %s takes more than 1 s per sync", node, disk);
	if (is_set(report, "lacks_checksums"))
		trouble_add(l, &disks_alerts[NO_CHECKSUMS], node, "node %s cannot compute the missing checksums on %s",
			    node, disk);
	if (is_set(report, "is_smart_stale"))
		trouble_add(l, &disks_alerts[UNKNOWN], node, "node %s: the health of its disks is not being checked",
			    node);
}

/* The core's alerts about the data directory do not know its device. */
static void name_state_disk(struct trouble_list *l, const char *node, const struct msgpack_object *report)
{
	char disk[REASON_BYTES_MAX];

	for (size_t i = 0; i < l->n; i++) {
		struct trouble *t = &l->v[i];

		if ((t->code == &core_alerts[ALERT_DISK_SLOW] || t->code == &core_alerts[ALERT_DISK_UNRESPONSIVE]) &&
		    strcmp(t->object, node) == 0 && unpack_str(unpack_key(report, "state_disk"), disk, sizeof disk))
			(void)snprintf(t->text + strlen(t->text), sizeof t->text - strlen(t->text), "; the disk is %s",
				       disk);
	}
}

static struct trouble *find_of_pool(struct trouble_list *l, const char *node, const struct node_pool *p)
{
	const struct engine_pool *r = &p->report;
	struct trouble *t = NULL;

	if (!pool_is_usable(r->state) && r->state != POOL_CHECKING) {
		t = trouble_add(l, &disks_alerts[POOL_LOST], node, "node %s: pool %s is %s", node, r->name,
				pool_state_name(r->state));
		t->severity = p->promised ? ALERT_CRITICAL : ALERT_WARNING;
	} else if (node_pool_is_full(p) || (p->promised > r->room && r->free < r->room / 10)) {
		t = trouble_add(l, &disks_alerts[POOL_LOW], node, "node %s: pool %s is nearly full (%llu MiB free)",
				node, r->name, (unsigned long long)(r->free >> 20));
		t->severity = node_pool_is_full(p) ? ALERT_CRITICAL : ALERT_WARNING;
	} else if (r->errors) {
		t = trouble_add(l, &disks_alerts[POOL_ERRORS], node,
				"node %s: pool %s has had bad blocks or failed writes (%u)", node, r->name, r->errors);
		t->severity = r->state == POOL_FAILING ? ALERT_CRITICAL : ALERT_WARNING;
	}
	return t;
}

static struct trouble *add_unused(struct trouble_list *l, const char *node, const char *pool,
				  const struct unused_files *first, uint32_t n)
{
	char what[2 * REASON_BYTES_MAX], more[32] = "";

	if (n > 1)
		(void)snprintf(more, sizeof more, " and %u more", n - 1);
	if (first->content == UNUSED_SNAPSHOTS)
		text_fit(what, sizeof what, "snapshots from another node");
	else if (!first->label.name[0])
		text_fit(what, sizeof what, first->id);
	else
		(void)snprintf(what, sizeof what, "%s %s %s", first->label.name,
			       unused_files_are_set_aside(first) ? "as it was kept on" : "from node",
			       first->label.node);
	return trouble_add(l, &disks_alerts[POOL_UNUSED], node, "node %s: pool %s has unused files: %s%s", node, pool,
			   what, more);
}

/* NULL: there are none. The engine lists only the first ones, and counts all. */
static struct trouble *find_unused(struct trouble_list *l, const struct store_node *node, const struct engine_pool *r)
{
	const char *pool = pool_shown(r->name);
	struct unused_files f, first = {0};
	struct trouble *t;
	uint32_t n = 0;

	memcpy(first.id, r->unused, sizeof first.id);
	for (size_t cursor = 0; node_told_unused(l->api->node, node->node, &cursor, &f);)
		if (strcmp(f.pool, r->name) == 0 && n++ == 0)
			first = f;
	if ((!n && !r->n_unused) || !pool_is_usable(r->state))
		return NULL;
	t = add_unused(l, node->name, pool, &first, n > r->n_unused ? n : r->n_unused);
	(void)snprintf(t->remedy, sizeof t->remedy,
		       "list them with `kedge pool show %s`; `kedge pool import %s --node %s --dry-run` shows how they "
		       "can be used",
		       pool, pool, node->name);
	if (unused_files_are_set_aside(&first))
		(void)snprintf(t->remedy, sizeof t->remedy,
			       "once you have checked the current data, free their space with `kedge node discard-kept "
			       "%.64s`; to inspect them first, see `kedge pool import %.64s --help`",
			       node->name, pool);
	return t;
}

static void find_of_pools(struct trouble_list *l, const struct store_node *node)
{
	struct node_pool pool;

	for (size_t i = 0; node_pool_at(l->api->node, node->node, i, &pool); i++) {
		struct trouble *t = i ? find_of_pool(l, node->name, &pool) : NULL;
		char instance[NAME_BYTES_MAX];

		(void)snprintf(instance, sizeof instance, "%u-%llx", node->node,
			       (unsigned long long)scheduler_pool_id(pool.report.name));
		if (t)
			alert_key(t->code, instance, t->key);
		t = find_unused(l, node, &pool.report);
		if (t)
			alert_key(t->code, instance, t->key);
	}
}

static void find_of_move(struct trouble_list *l, const struct store_volume *v)
{
	for (const struct store_replica *r = v->members; r < v->members + v->n_members; r++) {
		struct engine_status s;
		struct store_node node;

		if (r->leaving || strcmp(r->pool, v->pool) == 0 || !node_replica_status(l->api->node, v, r->node, &s) ||
		    !s.move_problem[0] || !store_node(l->api->store, r->node, &node))
			continue;
		trouble_add(l, &disks_alerts[MOVE_BLOCKED], v->name, "volume %s cannot move on %s: %s", v->name,
			    node.name, s.move_problem);
		return;
	}
}

static uint64_t errors_of_named_pool(const struct msgpack_object *report, const char *wanted)
{
	const struct msgpack_object *pool;
	char name[NAME_BYTES_MAX];
	uint64_t errors = 0;

	for (size_t i = 0; (pool = unpack_at(unpack_key(report, "pools"), i)); i++)
		if (unpack_str(unpack_key(pool, "name"), name, sizeof name) && strcmp(name, wanted) == 0)
			(void)unpack_u64(unpack_key(pool, "errors"), &errors);
	return errors;
}

/* Errors count until they are cleared. The health of a node that is down is unknown. */
static bool may_corrupt(struct api *api, const struct store_replica *r)
{
	const struct msgpack_object *report = disks_report(api, r->node), *device;
	uint64_t errors = 0;

	for (size_t i = 0; (device = unpack_at(unpack_key(report, "devices"), i)); i++)
		errors += view_of(device).state > DISK_OK;
	if (errors == 0)
		(void)unpack_u64(unpack_key(report, "errors"), &errors);
	return errors > 0 || errors_of_named_pool(report, r->pool) > 0 ||
	       (node_leads(api->node) && method_node_is_down(api, r->node));
}

/* V46. Without a sign of a bad disk, such sectors are the last writes before the crash, and the event suffices. */
static void find_unverified(struct trouble_list *l, const struct store_volume *v)
{
	uint64_t at = store_volume_unverified_at(l->api->store, v);
	bool is_suspect = v->findings.repaired || v->findings.damage.unreadable || v->findings.damage.undecided;

	if (!at || v->deleting || clock_wall() >= at + UNVERIFIED_FOR)
		return;
	for (const struct store_replica *r = v->members; r < v->members + v->n_members; r++)
		is_suspect |= may_corrupt(l->api, r);
	if (is_suspect)
		trouble_add(l, &core_alerts[ALERT_VOLUME_UNVERIFIED], v->name,
			    "volume %s: sectors that changed around a crash could not be verified", v->name);
}

void disks_find_alerts(struct trouble_list *l)
{
	size_t n;
	const struct store_volume *volumes = node_volumes(l->api->node, &n);

	for (size_t i = 0; i < n; i++) {
		find_of_move(l, &volumes[i]);
		find_unverified(l, &volumes[i]);
	}
	for (node_id_t id = 1; id <= NODES_MAX; id++) {
		const struct msgpack_object *report = disks_report(l->api, id),
					    *devices = unpack_key(report, "devices");
		struct store_node node;

		if (!store_node(l->api->store, id, &node))
			continue;
		abandon_find_alert(l, &disks_alerts[OUTDATED], &node);
		if (!report)
			continue;
		name_state_disk(l, node.name, report);
		find_of_volumes(l, node.name, report);
		find_of_pools(l, &node);
		for (size_t i = 0; i < unpack_count(devices); i++)
			find_of_device(l, &node, view_of(unpack_at(devices, i)));
	}
}

/* ---- metrics ---- */

/* Nothing if @value is unknown. */
static void put(struct buf *out, struct metric_sample sample, int metric, const struct msgpack_object *value,
		double unit)
{
	if (!unpack_double(value, &sample.value))
		return;
	sample.metric = &disks_metrics[metric];
	sample.value /= unit;
	buf_append(out, &sample, sizeof sample);
}

static void collect_device(struct buf *out, struct metric_sample sample, const struct msgpack_object *report,
			   const struct msgpack_object *device)
{
	struct device_view v = view_of(device);

	memcpy(sample.labels[1], v.name, sizeof v.name);
	memcpy(sample.labels[2], v.serial, sizeof v.serial);
	for (int i = 0; i < DISK_READINGS; i++)
		put(out, sample, i, unpack_key(device, disk_reading_names[i]), i == DISK_WEAR_PERCENT ? 100 : 1);
	if (is_set(device, "has_volumes")) {
		put(out, sample, ERROR_COUNT, unpack_key(report, "errors"), 1);
		put(out, sample, SYNC, unpack_key(report, "sync_us"), USEC_PER_SEC);
	}
	sample.metric = &disks_metrics[HEALTHY];
	sample.value = v.state == DISK_OK;
	if (v.state != DISK_UNKNOWN)
		buf_append(out, &sample, sizeof sample);
}

static void collect_pool(struct buf *out, struct metric_sample sample, const struct msgpack_object *pool)
{
	char state[NAME_BYTES_MAX] = "";

	(void)unpack_str(unpack_key(pool, "name"), sample.labels[1], sizeof sample.labels[1]);
	(void)unpack_str(unpack_key(pool, "state"), state, sizeof state);
	put(out, sample, POOL_SIZE, unpack_key(pool, "size_bytes"), 1);
	put(out, sample, POOL_USED, unpack_key(pool, "used_bytes"), 1);
	put(out, sample, POOL_RESERVED, unpack_key(pool, "reserved_bytes"), 1);
	metric_put(out, &disks_metrics[POOL_HEALTHY], sample.labels[0], sample.labels[1],
		   strcmp(state, pool_state_name(POOL_OK)) == 0);
}

void disks_collect(struct api *api, struct buf *out)
{
	for (node_id_t id = 1; id <= NODES_MAX; id++) {
		const struct msgpack_object *report = disks_report(api, id), *devices = unpack_key(report, "devices");
		struct metric_sample sample = {0};
		struct store_node node;

		if (!report || !store_node(api->store, id, &node))
			continue;
		memcpy(sample.labels[0], node.name, sizeof node.name);
		put(out, sample, UNCHECKED, unpack_key(report, "unchecked_bytes"), 1);
		put(out, sample, UNUSED, unpack_key(report, "unused_bytes"), 1);
		for (size_t i = 0; i < unpack_count(devices); i++)
			collect_device(out, sample, report, unpack_at(devices, i));
		for (size_t i = 0; i < unpack_count(unpack_key(report, "pools")); i++)
			collect_pool(out, sample, unpack_at(unpack_key(report, "pools"), i));
	}
}

/* SPDX-License-Identifier: Apache-2.0
 * How isolation joins kedged: its state, snapshots, alerts and metric. */
#include "features/isolation/api/isolation.h"

#include "agent/api/requests/scope.h"
#include "features/backup/backup.h"
#include "store/volumes/fetch.h"
#include "store/objects/owners.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define SNAPSHOT_EVERY (500 * USEC_PER_MS)
#define RETRY_AFTER    (5 * USEC_PER_SEC)
#define CONFIRM_WITHIN (10 * USEC_PER_SEC)

#define F(kind, field) MESSAGE_FIELD(struct isolation, kind, field)
static const struct message_field fields[] = {F(STR, by),    F(STR, snapshot),    F(STR, job),
					      F(U64, since), F(U64, needs_admin), F(U64, confirmed)};
const struct message_type isolation_type = {0, "isolation", sizeof(struct isolation), ARRAY_LEN(fields), fields};

struct isolation isolation_load(struct api *api, const char *vm)
{
	struct isolation i;

	store_status_load(api->store, ISOLATION_KIND, vm, &isolation_type, &i);
	return i;
}

bool isolation_is_in_effect(struct api *api, const char *name)
{
	const struct store_vm *vm = node_find_vm(api->node, name);
	const struct isolation i = isolation_load(api, name);

	return i.since && vm && (!vm->owner || i.confirmed == vm->gen);
}

bool isolation_awaits_restore(struct api *api, const char *vm, const struct isolation *i)
{
	return i->snapshot[0] && !i->job[0] && store_vm_is_fetching(api->store, vm);
}

struct isolations *isolations_of(struct api *api)
{
	struct isolations *all = feature_state(api, isolation_feature);
	char first[1][NAME_BYTES_MAX];

	if (all->changes == store_changes(api->store))
		return all;
	all->changes = store_changes(api->store);
	if (!all->names && store_resource_names(api->store, ISOLATION_KIND, "", first, 1) > 0)
		all->names = xcalloc(VMS_MAX, sizeof *all->names);
	if (all->names)
		all->n = store_resource_names(api->store, ISOLATION_KIND, "", all->names, VMS_MAX);
	return all;
}

/* ---- snapshots ---- */

static void proposed_cb(void *all, int status, const struct store_result *result)
{
	bool is_refused = status == 0 && result->code;

	((struct isolations *)all)->next_snapshot = is_refused ? clock_boottime() + RETRY_AFTER : 0;
}

static void propose_snapshot(struct api *api, const struct store_vm *vm, struct isolation *i)
{
	const struct resource_key key = resource_key(ISOLATION_KIND, vm->spec.name);
	struct backup_job job = {.source.key.target = BUILTIN_TARGET};
	char project[NAME_BYTES_MAX] = "";
	struct change c = {0};

	text_fit(job.name, sizeof job.name, i->snapshot);
	text_fit(job.source.cluster, sizeof job.source.cluster, api->cluster);
	text_fit(job.source.vm, sizeof job.source.vm, key.name);
	text_fit(job.source.key.uuid, sizeof job.source.key.uuid, vm->spec.uuid);
	(void)snprintf(i->job, sizeof i->job, "%010llx", (unsigned long long)(random_u64() >> 24));
	(void)store_project_of(api->store, "vm", key.name, project);
	controller_add_status(api, &c, &key, &isolation_type, i);
	scope_enter(project, &c);
	backup_job_create(i->job, BACKUP_JOB_SNAPSHOT, &job, &c.bodies);
	c.n_bodies++;
	(void)controller_propose(api, &key, &c, proposed_cb, isolations_of(api));
}

/* In turns, so that a job that is refused does not hold up the others. */
static void take_snapshot(struct api *api, struct isolations *all)
{
	for (size_t k = 0; k < all->n; k++) {
		const char *name = all->names[all->snapshot_turn++ % all->n];
		const struct store_vm *vm = node_find_vm(api->node, name);
		struct isolation i = isolation_load(api, name);

		if (vm && i.snapshot[0] && !i.job[0] && !isolation_awaits_restore(api, name, &i)) {
			propose_snapshot(api, vm, &i);
			return;
		}
	}
}

/* ---- alerts and metrics ---- */

enum { ISOLATED, UNCONFIRMED };

static const struct alert_type alerts[] = {
	[ISOLATED] = {.code = "vm-isolated",
		      .severity = ALERT_WARNING,
		      .is_advisory = true,
		      .cause = "The VM is [isolated](../guides/isolation.md).",
		      .remedy = "once it is safe, run `kedge vm reconnect NAME`",
		      .object_kind = "vm"},
	[UNCONFIRMED] = {.code = "isolation-unconfirmed",
			 .severity = ALERT_CRITICAL,
			 .cause = "The node of an isolated VM has not confirmed within 10 s that its traffic is cut.",
			 .remedy = "read that node's log, or run `kedge vm kill NAME`",
			 .object_kind = "vm"},
	{0},
};

static void find_alerts(struct trouble_list *l)
{
	const struct isolations *all = isolations_of(l->api);

	for (size_t k = 0; k < all->n; k++) {
		const char *name = all->names[k];
		const struct store_vm *vm = node_find_vm(l->api->node, name);
		const struct isolation i = isolation_load(l->api, name);
		usec_t since = vm && vm->since > i.since ? vm->since : i.since;

		(void)trouble_add(l, &alerts[ISOLATED], name, "vm %s: isolated by %s%s", name, i.by,
				  i.snapshot[0] && !i.job[0] ? "; its snapshot has not begun" : "");
		if (!isolation_is_in_effect(l->api, name) && clock_cluster() > since + CONFIRM_WITHIN)
			(void)trouble_add(l, &alerts[UNCONFIRMED], name,
					  "vm %s: its node has not confirmed the isolation", name);
	}
}

static const struct metric metrics[] = {
	{"kedge_vm_isolated", "gauge", "1 if the VM's isolation is in effect, and 0 until then. Absent for other VMs.",
	 .labels = {"vm"}, .object_kind = "vm"},
	{0},
};

static void collect(struct api *api, struct buf *out)
{
	const struct isolations *all = isolations_of(api);

	for (size_t k = 0; k < all->n; k++)
		metric_put(out, metrics, all->names[k], "", isolation_is_in_effect(api, all->names[k]));
}

/* ---- the controller ---- */

static bool step(struct api *api)
{
	struct isolations *all = isolations_of(api);
	usec_t now = clock_boottime();

	if (all->is_closed)
		return false;
	isolation_cut_step(api, now);
	if (all->n > 0 && now >= all->next_snapshot && controller_is_informed(api)) {
		all->next_snapshot = now + SNAPSHOT_EVERY;
		take_snapshot(api, all);
	}
	return false;
}

static void close_feature(struct api *api)
{
	((struct isolations *)feature_state(api, isolation_feature))->is_closed = true;
}

static void release(struct api *api)
{
	struct isolations *all = feature_state(api, isolation_feature);

	isolation_pass_free(all->pass);
	free(all->names);
}

const struct feature isolation_feature[] = {{
	.state_bytes = sizeof(struct isolations),
	.methods = isolation_methods,
	.alerts = alerts,
	.metrics = metrics,
	.find_alerts = find_alerts,
	.collect = collect,
	.step = step,
	.close = close_feature,
	.free = release,
}};

/* SPDX-License-Identifier: Apache-2.0
 * The metrics of recovery sites. */
#include "features/backup/api/feature.h"
#include "features/second_site/api/sites.h"
#include "features/second_site/kinds/recovery_plan.h"
#include "features/second_site/lag.h"

enum {
	M_site_standby_point_timestamp_seconds,
	M_site_lag_seconds,
	M_site_rpo_seconds,
	M_site_last_test_timestamp_seconds,
	M_site_last_test_duration_seconds,
};

const struct metric site_metrics[] = {
	[M_site_standby_point_timestamp_seconds] = {"kedge_site_standby_point_timestamp_seconds", "gauge",
						    "The instant that a standby's disks last showed, in Unix time.",
						    .labels = {"vm"}, .object_kind = "vm",
						    .after = "kedge_device_available"},
	[M_site_lag_seconds] = {"kedge_site_lag_seconds", "gauge",
				"The most that a standby is behind, at both sites; absent while that is unknown.",
				.labels = {"vm"}, .object_kind = "vm"},
	[M_site_rpo_seconds] = {"kedge_site_rpo_seconds", "gauge", "The lag that its recovery plan allows.",
				.labels = {"vm"}, .object_kind = "vm"},
	[M_site_last_test_timestamp_seconds] = {"kedge_site_last_test_timestamp_seconds", "gauge",
						"When the VM last started in a test failover, in Unix time.",
						.labels = {"vm"}, .object_kind = "vm"},
	[M_site_last_test_duration_seconds] = {"kedge_site_last_test_duration_seconds", "gauge",
					       "Time from the request for that test until the VM ran.",
					       .labels = {"vm"}, .object_kind = "vm"},
	{0},
};

/* Appends the times of the last update and the last failover test of @vm, if that VM or volume is a standby. */
static void put_standby(struct api *api, struct buf *out, const char *vm)
{
	struct site_vm row;

	store_site_vm(api->store, vm, &row);
	if (row.role < SITE_STANDBY)
		return;
	if (row.point_time)
		metric_put(out, &site_metrics[M_site_standby_point_timestamp_seconds], vm, "",
			   metric_seconds(row.point_time));
	if (!row.test.time)
		return;
	metric_put(out, &site_metrics[M_site_last_test_timestamp_seconds], vm, "", metric_seconds(row.test.time));
	metric_put(out, &site_metrics[M_site_last_test_duration_seconds], vm, "", metric_seconds(row.test.duration));
}

/* Appends the replication lag of one @member of a recovery plan, and the lag that the plan allows. */
static void put_lag(struct api *api, struct buf *out, const struct recovery_plan_spec *plan, const char *member)
{
	struct site_view v;
	struct site_lag lag;

	site_view_load(api->store, api->node, member, &v);
	lag = site_lag(plan->rpo, &v, clock_cluster());
	if (lag.is_known)
		metric_put(out, &site_metrics[M_site_lag_seconds], member, "", metric_seconds(lag.duration));
	if (lag.applies && plan->rpo)
		metric_put(out, &site_metrics[M_site_rpo_seconds], member, "", metric_seconds(plan->rpo));
}

/* Appends the lag of every member of a recovery plan, and the standby metrics of the members that are volumes. */
static void put_members(struct api *api, struct buf *out)
{
	struct site_plans plans = {0};

	(void)site_plans_refresh(&plans, api->store);
	for (const struct recovery_plan_spec *plan = plans.v; plan && plan < plans.v + plans.n; plan++)
		for (size_t i = 0; i < plan->n_members; i++) {
			if (site_plan_of(&plans, plan->members[i]) != plan)
				continue;
			if (i < plan->n_volumes)
				put_standby(api, out, plan->members[i]);
			put_lag(api, out, plan, plan->members[i]);
		}
	site_plans_free(&plans);
}

void sites_collect(struct api *api, struct buf *out)
{
	size_t n = 0;
	const struct store_vm *vms = store_plans_stamp(api->store).count ? node_vms(api->node, &n) : NULL;

	for (size_t i = 0; i < n; i++)
		put_standby(api, out, vms[i].spec.name);
	put_members(api, out);
}

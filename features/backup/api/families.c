/* SPDX-License-Identifier: Apache-2.0
 * The metrics of backups and recovery sites. */
#include "features/backup/api/feature.h"
#include "features/backup/backup.h"
#include "features/second_site/kinds/recovery_plan.h"
#include "features/second_site/lag.h"
#include "features/backup/skipped.h"
#include "store/backups/backup_watch.h"
#include "store/backups/verified.h"

#include <stdlib.h>
#include <string.h>

enum {
	M_site_standby_point_timestamp_seconds,
	M_site_lag_seconds,
	M_site_rpo_seconds,
	M_site_last_test_timestamp_seconds,
	M_site_last_test_duration_seconds,
	M_backup_points,
	M_backup_last_point_timestamp_seconds,
	M_backup_next_run_timestamp_seconds,
	M_backup_on_hold,
	M_backup_skipped_disks,
	M_backup_stored_bytes,
	M_backup_consecutive_failures,
	M_backup_consecutive_prune_failures,
	M_backup_last_verification_timestamp_seconds,
	M_backup_verified_since_timestamp_seconds,
	M_backup_last_drill_timestamp_seconds,
	M_backup_last_drill_duration_seconds,
	M_backup_drill_goal_seconds,
	M_backup_target_bytes,
	M_backup_target_free_bytes,
	M_restore_absent_bytes
};

const struct metric backup_metrics[] = {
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
	[M_backup_points] = {"kedge_backup_points", "gauge",
			     "The number of points and snapshots of the VM on the target.", .labels = {"vm", "target"},
			     .object_kind = "vm"},
	[M_backup_last_point_timestamp_seconds] = {"kedge_backup_last_point_timestamp_seconds", "gauge",
						   "The instant that the newest point shows, in Unix time.",
						   .labels = {"vm", "target"}, .object_kind = "vm"},
	[M_backup_next_run_timestamp_seconds] = {"kedge_backup_next_run_timestamp_seconds", "gauge",
						 "When the next backup is due, in Unix time.",
						 .labels = {"vm", "target"}, .object_kind = "vm"},
	[M_backup_on_hold] = {"kedge_backup_on_hold", "gauge",
			      "1 while points are on hold after an unusual backup; otherwise absent.",
			      .labels = {"vm", "target"}, .object_kind = "vm"},
	[M_backup_skipped_disks] = {"kedge_backup_skipped_disks", "gauge",
				    "The number of the VM's disks that backups leave out; absent if there are none.",
				    .labels = {"vm", "target"}, .object_kind = "vm"},
	[M_backup_stored_bytes] = {"kedge_backup_stored_bytes", "gauge",
				   "The size of the VM's repository on the target.", .labels = {"vm", "target"},
				   .object_kind = "vm"},
	[M_backup_consecutive_failures] = {"kedge_backup_consecutive_failures", "gauge",
					   "Failed backups since the last successful one.", .labels = {"vm", "target"},
					   .object_kind = "vm"},
	[M_backup_consecutive_prune_failures] =
		{"kedge_backup_consecutive_prune_failures", "gauge",
		 "Failed attempts to apply the retention since the last successful one.", .labels = {"vm", "target"},
		 .object_kind = "vm"},
	[M_backup_last_verification_timestamp_seconds] =
		{"kedge_backup_last_verification_timestamp_seconds", "gauge",
		 "When a verification, of all data or of a sample, last found no damage, in Unix time.",
		 .labels = {"vm", "target"}, .object_kind = "vm"},
	[M_backup_verified_since_timestamp_seconds] =
		{"kedge_backup_verified_since_timestamp_seconds", "gauge",
		 "When the least recently verified data was written or last read back, in Unix time.",
		 .labels = {"vm", "target"}, .object_kind = "vm"},
	[M_backup_last_drill_timestamp_seconds] = {"kedge_backup_last_drill_timestamp_seconds", "gauge",
						   "When a drill last passed, in Unix time.",
						   .labels = {"vm", "target"}, .object_kind = "vm"},
	[M_backup_last_drill_duration_seconds] =
		{"kedge_backup_last_drill_duration_seconds", "gauge",
		 "Time from the start of that drill until the restored guest responded.", .labels = {"vm", "target"},
		 .object_kind = "vm"},
	[M_backup_drill_goal_seconds] = {"kedge_backup_drill_goal_seconds", "gauge",
					 "The time that a drill should not exceed.", .labels = {"vm", "target"},
					 .object_kind = "vm"},
	[M_backup_target_bytes] =
		{"kedge_backup_target_bytes", "gauge",
		 "The capacity of the target's storage. Absent for S3 and Azure, and two hours after the last test.",
		 .labels = {"target"}},
	[M_backup_target_free_bytes] = {"kedge_backup_target_free_bytes", "gauge", "Its free space. Absent likewise.",
					.labels = {"target"}},
	[M_restore_absent_bytes] = {"kedge_restore_absent_bytes", "gauge",
				    "What an instant restore has yet to fetch; absent for other volumes.",
				    .labels = {"volume"}, .object_kind = "volume"},
	{0},
};

/* Appends the metrics of the repository @row to @out. */
static void put_repository(struct api *api, struct buf *out, const struct store_repository *row)
{
	const char *vm = row->vm, *target = row->key.target;
	const struct backup_plan *plan = backups_plan(backup_state(api)->backups);
	usec_t verified_since = store_verified_since(api->store, row, clock_cluster());
	struct skipped_disks skipped;
	struct backup_rules rules;

	skipped_find_in(api->store, api->node, row, &skipped);
	if (skipped.set)
		metric_put(out, &backup_metrics[M_backup_skipped_disks], vm, target, __builtin_popcount(skipped.set));
	metric_put(out, &backup_metrics[M_backup_points], vm, target, row->points);
	metric_put(out, &backup_metrics[M_backup_stored_bytes], vm, target, (double)row->stored_bytes);
	metric_put(out, &backup_metrics[M_backup_consecutive_failures], vm, target, row->failures);
	if (row->newest)
		metric_put(out, &backup_metrics[M_backup_last_point_timestamp_seconds], vm, target,
			   metric_seconds(row->newest));
	metric_put(out, &backup_metrics[M_backup_consecutive_prune_failures], vm, target, row->prune_failures);
	if (row->verified || row->sampled)
		metric_put(out, &backup_metrics[M_backup_last_verification_timestamp_seconds], vm, target,
			   metric_seconds(row->verified > row->sampled ? row->verified : row->sampled));
	if (verified_since)
		metric_put(out, &backup_metrics[M_backup_verified_since_timestamp_seconds], vm, target,
			   metric_seconds(verified_since));
	if (!row->drill.passed)
		return;
	metric_put(out, &backup_metrics[M_backup_last_drill_timestamp_seconds], vm, target,
		   metric_seconds(row->drill.passed));
	metric_put(out, &backup_metrics[M_backup_last_drill_duration_seconds], vm, target,
		   metric_seconds(row->drill.restore_time + row->drill.boot_time));
	rules = backup_plan_rules(plan, backup_plan_duty(plan, &row->key));
	metric_put(out, &backup_metrics[M_backup_drill_goal_seconds], vm, target,
		   metric_seconds(backup_drill_goal(&rules)));
}

/* Appends the times of the last update and the last failover test of @vm, if that VM or volume is a standby. */
static void put_standby(struct api *api, struct buf *out, const char *vm)
{
	struct site_vm row;

	store_site_vm(api->store, vm, &row);
	if (row.role < SITE_STANDBY)
		return;
	if (row.point_time)
		metric_put(out, &backup_metrics[M_site_standby_point_timestamp_seconds], vm, "",
			   metric_seconds(row.point_time));
	if (!row.test.time)
		return;
	metric_put(out, &backup_metrics[M_site_last_test_timestamp_seconds], vm, "", metric_seconds(row.test.time));
	metric_put(out, &backup_metrics[M_site_last_test_duration_seconds], vm, "", metric_seconds(row.test.duration));
}

/* Appends the replication lag of one @member of a recovery plan, and the lag that the plan allows. */
static void put_lag(struct api *api, struct buf *out, const struct recovery_plan_spec *plan, const char *member)
{
	struct site_view v;
	struct site_lag lag;

	site_view_load(api->store, api->node, member, &v);
	lag = site_lag(plan->rpo, &v, clock_cluster());
	if (lag.is_known)
		metric_put(out, &backup_metrics[M_site_lag_seconds], member, "", metric_seconds(lag.duration));
	if (lag.applies && plan->rpo)
		metric_put(out, &backup_metrics[M_site_rpo_seconds], member, "", metric_seconds(plan->rpo));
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

void backup_collect(struct api *api, struct buf *out)
{
	const struct backup_plan *plan = backups_plan(backup_state(api)->backups);
	struct store_repository *rows = NULL;
	size_t n = store_repositories(api->store, &rows), n_vms = 0;
	const struct store_vm *vms = store_plans_stamp(api->store).count ? node_vms(api->node, &n_vms) : NULL;

	for (size_t i = 0; i < n; i++)
		if (subject_exists(api->store, api->node, &rows[i]))
			put_repository(api, out, &rows[i]);
	for (struct store_watch w = {0}; store_next_hold(api->store, &w);) {
		struct store_repository row;

		if (store_repository(api->store, &w.key, &row) && subject_exists(api->store, api->node, &row))
			metric_put(out, &backup_metrics[M_backup_on_hold], row.vm, w.key.target, 1);
	}
	for (size_t i = 0; i < plan->n_duties; i++)
		metric_put(out, &backup_metrics[M_backup_next_run_timestamp_seconds], plan->duties[i].vm,
			   plan->duties[i].key.target,
			   metric_seconds(backup_next_run(plan, &plan->duties[i], clock_cluster())));
	for (size_t i = 0; i < n_vms; i++)
		put_standby(api, out, vms[i].spec.name);
	put_members(api, out);
	target_usage_collect(api, out, &backup_metrics[M_backup_target_bytes],
			     &backup_metrics[M_backup_target_free_bytes]);
	restoring_collect(api, out, &backup_metrics[M_restore_absent_bytes]);
	free(rows);
}

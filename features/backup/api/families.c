/* SPDX-License-Identifier: Apache-2.0
 * The metrics of backups. */
#include "features/backup/api/pause.h"
#include "features/backup/backup.h"
#include "features/backup/skipped.h"
#include "store/backups/backup_watch.h"
#include "store/backups/verified.h"

#include <stdlib.h>
#include <string.h>

enum {
	M_backup_points,
	M_backup_last_point_timestamp_seconds,
	M_backup_next_run_timestamp_seconds,
	M_backup_paused_until_timestamp_seconds,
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
	[M_backup_points] = {"kedge_backup_points", "gauge",
			     "The number of points and snapshots of the VM on the target.", .labels = {"vm", "target"},
			     .object_kind = "vm", .after = "kedge_device_available"},
	[M_backup_last_point_timestamp_seconds] = {"kedge_backup_last_point_timestamp_seconds", "gauge",
						   "The instant that the newest point shows, in Unix time.",
						   .labels = {"vm", "target"}, .object_kind = "vm"},
	[M_backup_next_run_timestamp_seconds] = {"kedge_backup_next_run_timestamp_seconds", "gauge",
						 "When the next backup is due, in Unix time.",
						 .labels = {"vm", "target"}, .object_kind = "vm"},
	[M_backup_paused_until_timestamp_seconds] =
		{"kedge_backup_paused_until_timestamp_seconds", "gauge",
		 "When the pause of a backup policy ends, in Unix time; otherwise absent.", .labels = {"policy"}},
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

void backup_collect(struct api *api, struct buf *out)
{
	const struct backup_plan *plan = backups_plan(backup_state(api)->backups);
	struct store_repository *rows = NULL;
	size_t n = store_repositories(api->store, &rows);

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
	target_usage_collect(api, out, &backup_metrics[M_backup_target_bytes],
			     &backup_metrics[M_backup_target_free_bytes]);
	pauses_collect(api, out, &backup_metrics[M_backup_paused_until_timestamp_seconds]);
	restoring_collect(api, out, &backup_metrics[M_restore_absent_bytes]);
	free(rows);
}

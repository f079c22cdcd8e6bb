/* SPDX-License-Identifier: Apache-2.0
 * Registers backups with kedged. */
#include "features/backup/api/feature.h"
#include "agent/api/alerts/troubles.h"
#include "agent/api/objects/jobs.h"
#include "agent/api/requests/dry_run.h"
#include "features/backup/api/backups.h"
#include "features/backup/api/ownership.h"
#include "features/backup/api/pause.h"
#include "features/backup/api/target_changes.h"
#include "features/backup/backup.h"
#include "features/backup/browse/results.h"
#include "features/backup/results.h"
#include "features/backup/snapshot_name.h"
#include "features/metrics/api/feature.h"
#include "features/metrics/runs.h"
#include "features/planning/planning.h"

#include <stdlib.h>
#include <string.h>

static const struct kind_ops *const kinds[] = {&backup_target_ops, &backup_policy_ops, NULL};

/* clang-format off */
#define BACKUP_JOB_METHOD(name, verb, how, id, ...) \
	{"backup." #name, METHOD_CHANGE, verb, "vm", __VA_ARGS__, .is_strict = true, .scope = SCOPE_##how, \
	 .change = method_backup_##name, .result = &id##_result}
static const struct method methods[] = {
	BACKUP_JOB_METHOD(run, VERB_OPERATE, FILTERED, job_id, params_backup_run, .after = "audit.copy",
			  .summary = "Back up a VM, or take a snapshot"),
	BACKUP_JOB_METHOD(verify, VERB_OPERATE, FILTERED, job_id, params_backup_verify,
			  .summary = "Verify a VM's backups"),
	BACKUP_JOB_METHOD(prune, VERB_ADMINISTER, CLUSTER, job_id, params_backup_prune,
			  .summary = "Delete the points that have expired"),
	BACKUP_JOB_METHOD(destroy, VERB_ADMINISTER, CLUSTER, job_id, params_backup_destroy,
			  .summary = "Erase the backups of a deleted VM"),
	BACKUP_JOB_METHOD(drill, VERB_OPERATE, FILTERED, job_id, params_backup_drill,
			  .summary = "Test a restore in isolation"),
	BACKUP_JOB_METHOD(restore, VERB_WRITE, FILTERED, point_job, params_backup_restore,
			  .summary = "Restore a point"),
	BACKUP_JOB_METHOD(clone, VERB_WRITE, NAMED, job_id, params_backup_clone, .summary = "Clone a VM"),
	BACKUP_JOB_METHOD(rollback, VERB_WRITE, FILTERED, point_job, params_backup_rollback,
			  .local = method_backup_check_rollback,
			  .summary = "Return a VM's disks to a point"),
	BACKUP_JOB_METHOD(forget, VERB_WRITE, FILTERED, point_job, params_backup_point, .summary = "Delete a point"),
	BACKUP_JOB_METHOD(export, VERB_ADMINISTER, CLUSTER, job_id, params_backup_export,
			  .summary = "Serve a point over NBD"),
	{DRY_RUN "backup.prune", METHOD_LOCAL, VERB_ADMINISTER, "vm", params_backup_prune, .is_strict = true,
	 .catches_up = true, .local = method_backup_prune_dry_run},
	{DRY_RUN "backup.forget", METHOD_LOCAL, VERB_WRITE, "vm", params_backup_point, .is_strict = true,
	 .catches_up = true, .local = method_backup_forget_dry_run, .scope = SCOPE_FILTERED},
	{DRY_RUN "backup.run", METHOD_CHANGE, VERB_OPERATE, "vm", params_backup_run, .is_strict = true,
	 .local = method_backup_check_run, .change = method_backup_run, .scope = SCOPE_FILTERED},
	{DRY_RUN "backup.rollback", METHOD_CHANGE, VERB_WRITE, "vm", params_backup_rollback, .is_strict = true,
	 .local = method_backup_check_rollback, .change = method_backup_rollback, .scope = SCOPE_FILTERED},
	{"backup.release", METHOD_DERIVED, VERB_ADMINISTER, "vm", params_backup_release, .is_strict = true,
	 .change = method_backup_release, .result = &backup_release_result,
	 .summary = "Release the points that an unusual backup holds"},
	{"backup.pause", METHOD_DERIVED, VERB_ADMINISTER, BACKUP_POLICY_KIND, params_backup_pause, .is_strict = true,
	 .change = method_backup_pause, .result = &backup_pause_result,
	 .summary = "Pause backup policies for a time"},
	{"backup.resume", METHOD_DERIVED, VERB_ADMINISTER, BACKUP_POLICY_KIND, params_backup_resume, .is_strict = true,
	 .change = method_backup_resume, .result = &backup_pause_result,
	 .summary = "End the pause of backup policies"},
	{"backup.list", METHOD_READ, VERB_READ, "vm", .is_strict = true,
	 .list = method_backup_list, .result = &backup_list_result, .scope = SCOPE_FILTERED,
	 .summary = "List the backups"},
	{"backup.points", METHOD_LOCAL, VERB_READ, "vm", params_backup_points, .is_strict = true,
	 .catches_up = true, .local = method_backup_points, .result = &point_list_result, .scope = SCOPE_FILTERED,
	 .summary = "List a VM's points"},
	{"backup.files", METHOD_LOCAL, VERB_WRITE, "vm", params_backup_files, .is_strict = true,
	 .local = method_backup_files, .result = &files_page_result, .scope = SCOPE_FILTERED,
	 .summary = "List the files in a point"},
	{"backup.fetch", METHOD_LOCAL, VERB_WRITE, "vm", params_backup_files, .is_strict = true,
	 .local = method_backup_fetch, .result = &files_chunk_result, .scope = SCOPE_FILTERED,
	 .summary = "Read a file from a point"},
	{"backup.export_key", METHOD_CHANGE, VERB_ADMINISTER, BACKUP_TARGET_KIND, params_name, .is_strict = true,
	 .change = method_backup_key, .applied = method_backup_key_applied, .result = &backup_key_result,
	 .summary = "Read the key of a backup target"},
	{"backup-target.test", METHOD_LOCAL, VERB_ADMINISTER, BACKUP_TARGET_KIND, params_name, .is_strict = true,
	 .catches_up = true, .local = method_backup_target_test, .result = &target_test_result,
	 .summary = "Test the backup target from every node"},
	{"backup-target.reset", METHOD_CHANGE, VERB_ADMINISTER, BACKUP_TARGET_KIND, params_name, .is_strict = true,
	 .change = method_backup_target_reset, .result = &job_id_result,
	 .summary = "Start afresh on storage that lacks the target's backups"},
	{"backup-target.copy", METHOD_CHANGE, VERB_ADMINISTER, BACKUP_TARGET_KIND, params_backup_target_copy,
	 .is_strict = true, .change = method_backup_target_copy, .result = &job_id_result,
	 .summary = "Copy the target's backups to another target"},
	{"backup.probe", METHOD_NODE, VERB_REPORT, "vm", .is_internal = true, .local = method_backup_probe},
	{"volume.unlock", METHOD_CHANGE, VERB_ADMINISTER, "volume", params_volume_unlock, .is_strict = true,
	 .change = method_volume_unlock, .summary = "Unlock a volume after an unfinished restore"},
	{"backup.report", METHOD_CHANGE, VERB_REPORT, "vm", .is_internal = true, .change = method_backup_report,
	 .applied = method_backup_applied, .result = &backup_applied_result},
	{"backup.define", METHOD_DERIVED, VERB_REPORT, "vm", .is_internal = true, .change = method_backup_define,
	 .applied = method_backup_applied, .result = &backup_applied_result},
	{"backup.apply", METHOD_DERIVED, VERB_REPORT, "vm", .is_internal = true, .change = method_backup_apply,
	 .applied = method_backup_applied, .result = &backup_applied_result},
	{"site.rebuild_plan", METHOD_LOCAL, VERB_ADMINISTER, BACKUP_TARGET_KIND, params_site_rebuild_plan,
	 .is_strict = true, .catches_up = true, .local = method_site_rebuild_plan, .result = &rebuild_plan_result,
	 .after = "vm.resize", .summary = "List what a rebuild from backups would do"},
	{"site.rebuild", METHOD_CHANGE, VERB_ADMINISTER, BACKUP_TARGET_KIND, params_site_rebuild, .is_strict = true,
	 .change = method_site_rebuild, .result = &job_id_result, .summary = "Rebuild the site from backups"},
	{0},
};
/* clang-format on */

/* Records the @run of a scheduled backup with the metrics feature, after filling in its project and node. */
static void note_run(struct api *api, const struct repository_key *key, struct run *run)
{
	backup_project_of(api, key, run->object, run->project);
	text_fit(run->node, sizeof run->node, api->name);
	metrics_note_run(metrics_state(api)->metrics, run);
}

/* Copies the text of the first current alert with @code to @ret. Leaves @ret unchanged if there is none. */
static void read_alert(struct api *api, const char *code, char *ret, size_t size)
{
	struct trouble *all;

	for (size_t i = troubles_find(api, true, &all); i-- > 0;)
		if (strcmp(all[i].code->code, code) == 0)
			text_fit(ret, size, all[i].text);
	free(all);
}

static void open_feature(struct api *api)
{
	static const struct principal drill = {.role = NET_ROLE_OPERATOR, .name = "drill"};
	const struct backups_config config = {.loop = api->loop,
					      .dir = api->config->dir,
					      .cluster = api->config->cluster,
					      .self = api->self,
					      .settings = &api->config->jobs,
					      .net = api->net,
					      .store = api->store,
					      .node = api->node,
					      .core = api->core,
					      .jobs = api->jobs,
					      .answer = ctl_answer,
					      .fail = ctl_fail_with,
					      .caller = api_caller(api),
					      .drill_caller = ctl_caller_as(api->ctl, &drill),
					      .note_run = note_run,
					      .read_alert = read_alert,
					      .api = api};

	backup_state(api)->backups = backups_open(&config);
	planning_watch_targets(metrics_state(api)->metrics, target_usage_list);
}

static void close_feature(struct api *api)
{
	backups_close(backup_state(api)->backups);
}

static void free_feature(struct api *api)
{
	(void)backups_free(backup_state(api)->backups);
	buf_free(&backup_state(api)->uncovered.items);
}

static bool prepare(struct api *api)
{
	backups_step(backup_state(api)->backups);
	return false;
}

/* Adds the alerts about guests that may still be frozen, from the reports of all reachable nodes. */
static void find_unthawed(struct trouble_list *l)
{
	struct node_peer_status s;

	for (node_id_t node = 1; node <= NODES_MAX; node++) {
		node_peer_status(l->api->node, node, &s);
		if (s.heard && (node == l->api->self || net_peer_is_up(l->api->net, node)))
			backups_find_unthawed(l, &s.info);
	}
}

static void find_alerts(struct trouble_list *l)
{
	backups_find_alerts(l);
	find_unthawed(l);
}

const struct feature backup_feature[] = {{
	.state_bytes = sizeof(struct backup_feature_state),
	.kinds = kinds,
	.methods = methods,
	.alerts = backup_alerts,
	.find_alerts = find_alerts,
	.metrics = backup_metrics,
	.collect = backup_collect,
	.jobs = backup_jobs,
	.standby_checks = backup_checks,
	.open = open_feature,
	.close = close_feature,
	.free = free_feature,
	.prepare = prepare,
}};

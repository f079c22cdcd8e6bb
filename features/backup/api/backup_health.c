/* SPDX-License-Identifier: Apache-2.0
 * Finds the problems that put backups at risk even if they are up to date: failed or overdue verifications and drills,
 * failed freezes, and failed tests of targets. */
#include "features/backup/api/backups.h"

#include "agent/api/requests/ctl_internal.h"
#include "agent/api/alerts/troubles.h"
#include "features/backup/api/feature.h"
#include "features/backup/api/pause.h"
#include "features/backup/api/ownership.h"
#include "features/backup/backup.h"
#include "features/backup/duties.h"
#include "features/backup/kinds/backup_target.h"
#include "features/backup/skipped.h"
#include "features/backup/subject.h"
#include "store/backups/site.h"

#include <string.h>

/* An erased set member's backups count as orphaned if they still exist this long after `keep-erased` has passed. */
#define EXPIRY_GRACE (86400 * USEC_PER_SEC)

/* ---- the methods that test a backup target ---- */

void method_backup_target_test(struct api *api, struct request *r)
{
	struct backup_query query = {0};
	struct err e = {0};

	if (backup_read_name(r->params, "name", query.target, sizeof query.target, &e) < 0 ||
	    backup_check_target(api, query.target, &e) < 0)
		ctl_answer(r, e.code, e.text, NULL);
	else
		backups_test_target(backup_state(api)->backups, r, &query);
}

void method_backup_probe(struct api *api, struct request *r)
{
	struct backup_query query = {0};

	(void)unpack_u64(unpack_key(r->params, "index"), &query.index);
	if (!unpack_str(unpack_key(r->params, "name"), query.target, sizeof query.target) ||
	    !unpack_str(unpack_key(r->params, "token"), query.at, sizeof query.at) ||
	    store_target_is_builtin(query.target))
		ctl_answer(r, PROTO_E_INVALID, "malformed request", NULL);
	else
		backups_probe(backup_state(api)->backups, r, &query);
}

/* ---- the problems of one repository ---- */

/* Returns whether @job worked on the repository @row, judging by its VM, target and project. */
static bool is_job_of(struct api *api, const struct store_job *job, const struct store_repository *row)
{
	char project[NAME_BYTES_MAX];

	return strcmp(job->object, row->vm) == 0 && backup_job_has_target(job, row->key.target) &&
	       store_project_of(api->store, "job", job->id, project) &&
	       (!project[0] || strcmp(project, row->project) == 0);
}

/* Returns the newest listed drill job for the repository @row, or NULL. */
static const struct store_job *last_drill(struct api *api, const struct store_repository *row)
{
	size_t n;
	const struct store_job *jobs = jobs_all(api->jobs, &n);

	while (n-- > 0)
		if (strcmp(jobs[n].kind, BACKUP_JOB_DRILL) == 0 && is_job_of(api, &jobs[n], row))
			return &jobs[n];
	return NULL;
}

/* Returns why the last drill of repository @row failed, or NULL if there is no failure to report. A job that was
 * cancelled or is no longer listed counts as a failure only if a policy schedules drills (@is_scheduled). */
static const char *drill_failure(struct api *api, const struct store_repository *row, bool is_scheduled)
{
	const struct store_job *job = last_drill(api, row);

	if (job && job->state == JOB_FAILED)
		return job->error;
	return is_scheduled && (!job || job->state == JOB_CANCELLED) ? "see kedge events" : NULL;
}

bool backup_find_problem(struct api *api, const struct store_repository *row, const struct backup_duty *duty,
			 struct err *ret)
{
	struct backup_rules rules = backup_plan_rules(backups_plan(backup_state(api)->backups), duty);
	usec_t wall = clock_cluster();
	const char *drill =
		backup_drill_is_unconfirmed(row, wall) ? drill_failure(api, row, rules.drill.interval > 0) : NULL;
	const char *what, *why = "";

	if (row->points == 0 || row->damage[0])
		return false;
	if (backup_verification_has_failed(row, wall)) {
		what = "the last verification could not read the backups (kedge backup verify)";
	} else if (drill) {
		what = "the last drill failed: ";
		why = drill;
	} else if (row->error[0] && row->failures == 0) {
		what = row->error;
	} else if (backup_verification_is_overdue(row, &rules, wall)) {
		what = "the verification is overdue (kedge backup verify)";
	} else if (backup_drill_is_overdue(row, &rules, wall)) {
		what = "the drill is overdue (kedge backup drill)";
	} else {
		return rules.drill.goal &&
		       backup_drill_is_slow(row->drill.restore_time + row->drill.boot_time, &rules, ret);
	}
	(void)err_set(ret, PROTO_E_CONFLICT, "%s%s", what, why);
	return true;
}

/* ---- alerts ---- */

/* Returns whether a volume that is attached to the VM of @duty is in no backup policy, or is missing from the VM's
 * recovery plan. Describes the first such volume in @ret. Users expect a VM's attached volumes to be safe too. */
static bool find_unprotected_volume(struct api *api, const struct backup_plan *plan, const struct backup_duty *duty,
				    struct err *ret)
{
	const struct store_vm *vm = node_find_vm(api->node, duty->vm);
	size_t n = 0;
	const struct store_volume *v = vm ? node_attached(api->node, vm, &n) : NULL;
	char recovery[NAME_BYTES_MAX], other[NAME_BYTES_MAX];
	bool has_plan = n > 0 && store_site_plan_listing(api->store, "vms", duty->vm, recovery);

	for (size_t i = 0; i < n && !store_target_is_builtin(duty->key.target); i++) {
		const struct backup_source source = subject_of_volume(api->store, &v[i]);

		if (skipped_volume(api->store, &v[i]))
			continue;
		if (!duties_cover(plan, source.key.uuid))
			(void)err_set(ret, PROTO_E_CONFLICT,
				      "the attached volume %s is not backed up; add volumes to a policy's include",
				      v[i].name);
		else if (has_plan && !store_site_plan_listing(api->store, "volumes", v[i].name, other))
			(void)err_set(ret, PROTO_E_CONFLICT,
				      "the attached volume %s is not in recovery plan %s; add it to the plan's volumes",
				      v[i].name, recovery);
		else
			continue;
		return true;
	}
	return false;
}

/* Adds at most one backup-at-risk alert for each subject that a policy backs up. */
static void find_at_risk(struct trouble_list *l, const struct backup_plan *plan)
{
	const char *reported = "";
	struct err problem;

	for (size_t i = 0; i < plan->n_duties; i++) {
		const struct backup_duty *duty = &plan->duties[i];

		if (strcmp(duty->vm, reported) == 0 ||
		    (!backup_find_problem(l->api, backup_plan_row(plan, &duty->key), duty, &problem) &&
		     !find_unprotected_volume(l->api, plan, duty, &problem)))
			continue;
		reported = duty->vm;
		(void)trouble_add(l, &backup_alerts[ALERT_BACKUP_AT_RISK], duty->vm, "%s%s on target %s: %s",
				  subject_noun(duty->vm), duty->vm, duty->key.target, problem.text);
		backup_set_alert_owner(l, l->n - 1, &duty->key);
	}
}

/* Returns whether @row holds the backups of an erased member of the VM set @set, and nothing will delete them. Backups
 * that `keep-erased` will expire need no alert. */
static bool is_orphan(struct api *api, const struct store_repository *row, const char *set)
{
	const struct backups *b = backup_state(api)->backups;
	char found[NAME_BYTES_MAX];
	usec_t keep;

	if (strncmp(row->vm, set, strlen(set)) != 0 || !backups_find_set(b, row, found) || strcmp(found, set) != 0)
		return false;
	keep = backup_keeps_erased(backups_plan(b), row->key.target);
	return !keep || clock_cluster() > row->attempted + keep + EXPIRY_GRACE;
}

/* Adds a backup-orphaned alert for each VM set whose erased members have backups that never expire. */
static void find_orphans(struct trouble_list *l, const struct backup_plan *plan)
{
	char set[NAME_BYTES_MAX] = "", next[1][NAME_BYTES_MAX];

	while (plan->n_rows > 0 && store_resource_names(l->api->store, BACKUP_SET_KIND, set, next, 1) > 0) {
		size_t n = 0;

		memcpy(set, next[0], sizeof set);
		for (size_t i = 0; i < plan->n_rows; i++)
			n += is_orphan(l->api, &plan->rows[i], set);
		if (n > 0)
			(void)trouble_add(l, &backup_alerts[ALERT_BACKUP_ORPHANED], set,
					  "vm-set %s: the backups of erased members never expire (repositories: %zu)",
					  set, n);
	}
}

/* Adds an alert once 80% of the repositories that the cluster can record are in use. */
static void find_near_limit(struct trouble_list *l, const struct backup_plan *plan)
{
	struct trouble *alert;

	if (plan->n_rows * 5 < REPOSITORIES_MAX * 4UL)
		return;
	alert = trouble_add(l, &core_alerts[ALERT_STATE_NEARLY_FULL], "backups",
			    "the cluster records %zu of at most %d backup repositories; above %d, the oldest ones of "
			    "deleted objects stay only on their targets",
			    plan->n_rows, REPOSITORIES_MAX, BACKUP_RECORDS_KEPT);
	text_fit(alert->remedy, sizeof alert->remedy,
		 "delete unneeded backups with `kedge backup rm`, and set keep-erased in the backup policies");
}

/* Adds an alert if @policy names a VM that does not exist, or if its match-labels select no VM. */
static void find_unmatched(struct trouble_list *l, const struct backup_policy_spec *policy, bool labels_match)
{
	const struct alert_type *type = &backup_alerts[ALERT_BACKUP_POLICY_UNMATCHED];
	size_t i = 0;

	while (i < policy->n_vms && node_find_vm(l->api->node, policy->vms[i]))
		i++;
	if (i < policy->n_vms)
		(void)trouble_add(l, type, policy->name, "backup policy %s: VM '%s' does not exist", policy->name,
				  policy->vms[i]);
	else if (policy->n_match_labels > 0 && !labels_match)
		(void)trouble_add(l, type, policy->name, "backup policy %s: match-labels selects no VM", policy->name);
}

void backup_health_find_alerts(struct trouble_list *l)
{
	const struct backup_plan *plan = backups_plan(backup_state(l->api)->backups);

	target_usage_find_alerts(l);
	for (size_t i = 0; i < plan->n_policies; i++)
		find_unmatched(l, &plan->policies[i], plan->labels_match & 1u << i);
	pauses_find_alerts(l);
	uncovered_find_alerts(l);
	find_near_limit(l, plan);
	find_at_risk(l, plan);
	find_orphans(l, plan);
	restoring_find_alerts(l);
}

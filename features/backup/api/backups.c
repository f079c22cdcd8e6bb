/* SPDX-License-Identifier: Apache-2.0
 * Listings of backups, the export of a target's key, and the alerts of backups. */
#include "features/backup/api/backups.h"

#include "agent/api/requests/ctl_internal.h"
#include "agent/api/kinds.h"
#include "agent/api/requests/scope.h"
#include "agent/api/alerts/troubles.h"
#include "features/backup/api/feature.h"
#include "features/backup/api/ownership.h"
#include "features/backup/backup.h"
#include "features/backup/skipped.h"
#include "features/backup/kinds/backup_target.h"
#include "store/backups/backup_watch.h"
#include "store/backups/verified.h"
#include "base/derive.h"
#include "store/vms/condition.h"
#include "store/volumes/fetch.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* An alert is raised after this many failed prunes in a row. */
#define PRUNE_FAILURES_ALERT 3

const struct param params_backup_points[] = {
	{"name", PARAM_STRING, .help = "the VM; if omitted, the repositories on the targets are listed"},
	{"target", PARAM_STRING, .help = "look only at this backup target"},
	{"cluster", PARAM_STRING, .help = "look only at the backups of the cluster whose ID begins with this"},
	{"at", PARAM_STRING, .help = "select one point: latest, a snapshot, an ID, or the last one up to a UTC time"},
	{0},
};

int backup_read_name(const struct msgpack_object *params, const char *key, char *ret, size_t size, struct err *e)
{
	const struct msgpack_object *value = unpack_key(params, key);

	if (!value || (unpack_str(value, ret, size) && name_is_valid(ret)))
		return 0;
	return err_set(e, PROTO_E_INVALID, "invalid %s: use at most %zu letters, digits, '.', '_' and '-'", key,
		       size - 1);
}

int backup_read_subject(const struct msgpack_object *params, char ret[NAME_BYTES_MAX], struct err *e)
{
	char name[2 * NAME_BYTES_MAX];

	if (!unpack_str(unpack_key(params, "name"), name, sizeof name) || !name_is_valid(subject_bare_name(name)))
		return backup_read_name(params, "name", ret, NAME_BYTES_MAX, e);
	(void)name_derive(ret, NAME_BYTES_MAX, "%s", name);
	return 0;
}

int backup_check_condition(struct api *api, const struct store_vm *vm, const char *action, struct err *e)
{
	const char *name = vm->spec.name;

	switch (store_vm_condition(api->store, vm)) {
	case VM_IS_EXPORT:
		return err_set(e, PROTO_E_NOT_FOUND, "VM '%s' not found (kedge vm ls)", name);
	case VM_IS_DELETING:
		return err_set(e, PROTO_E_CONFLICT, "VM '%s' is being deleted; `kedge vm undelete` brings it back",
			       name);
	case VM_IS_ISOLATED_STANDBY:
	case VM_IS_TEST_COPY:
	case VM_IS_STANDBY:
		return err_set(e, PROTO_E_CONFLICT, "VM '%s' is a standby; %s at the site where it is active", name,
			       action);
	case VM_IS_ISOLATED:
	case VM_IS_RESTORING:
		if (store_vm_is_fetching(api->store, name))
			return err_set(e, PROTO_E_CONFLICT,
				       "VM '%s' is being restored; %s when that is complete (kedge job ls)", name,
				       action);
		break;
	case VM_IS_ORDINARY:
		break;
	}
	return 0;
}

int backup_check_target(struct api *api, const char *name, struct err *e)
{
	char first[1][NAME_BYTES_MAX];
	struct store_resource row;

	if (store_resource_names(api->store, BACKUP_TARGET_KIND, "", first, 1) == 0)
		return err_set(e, PROTO_E_NOT_FOUND,
			       "the cluster has no backup target; define one first (kedge explain backup-target)");
	if (name[0] && !store_resource(api->store, BACKUP_TARGET_KIND, name, &row))
		return err_set(e, PROTO_E_NOT_FOUND, "backup-target '%s' not found (kedge backup-target ls)", name);
	return 0;
}

/* ---- listings ---- */

/* Reads and validates the parameters of backup.points into @ret. */
static int read_query(struct api *api, const struct msgpack_object *params, struct backup_query *ret, struct err *e)
{
	const struct msgpack_object *at = unpack_key(params, "at");

	if (backup_read_subject(params, ret->vm, e) < 0 ||
	    backup_read_name(params, "target", ret->target, sizeof ret->target, e) < 0 ||
	    backup_read_name(params, "cluster", ret->cluster, sizeof ret->cluster, e) < 0)
		return PROTO_E_INVALID;
	if (at && (!ret->vm[0] || !unpack_str(at, ret->at, sizeof ret->at) || !ret->at[0]))
		return err_set(e, PROTO_E_INVALID, "expected a VM and a point: a snapshot, an ID or a UTC time");
	if (store_target_is_builtin(ret->target) || (ret->vm[0] && !ret->target[0]))
		return 0;
	return backup_check_target(api, ret->target, e);
}

void method_backup_points(struct api *api, struct request *r)
{
	struct backup_query query = {.is_viewer = !authorize_in(&r->who, VERB_OPERATE, "vm", NULL),
				     .is_member = scope_is_member(&r->who)};
	struct err e = {0};

	scope_projects(&r->who, &query.projects);
	if (read_query(api, r->params, &query, &e) < 0)
		ctl_answer(r, e.code, e.text, NULL);
	else
		backups_query(backup_state(api)->backups, r, &query);
}

/* Packs the time @wall as a string under @key, or nil if @wall is 0. */
static void pack_time(struct pack *p, const char *key, usec_t wall)
{
	char text[32];

	clock_format(wall, text, sizeof text);
	pack_kv_str(p, key, wall ? text : NULL);
}

/* Packs the time and the durations of the last drill that passed, or nil if none has. */
static void pack_drill(const struct store_drill *drill, const struct backup_rules *rules, struct pack *p)
{
	pack_key(p, "drill");
	if (!drill->passed) {
		pack_nil(p);
		return;
	}
	pack_map(p);
	pack_time(p, "passed", drill->passed);
	pack_kv_u64(p, "restore_ms", drill->restore_time / USEC_PER_MS);
	pack_kv_u64(p, "boot_ms", drill->boot_time / USEC_PER_MS);
	pack_kv_u64(p, "goal_ms", backup_drill_goal(rules) / USEC_PER_MS);
	pack_end(p);
}

/* Returns the number of consecutive failed backups to report for @row. It is 0 for a volume without a policy that was
 * deleted or has become a VM's disk again, because no later backup would clear the failure. */
static uint32_t current_failures(struct api *api, const struct store_repository *row, const struct backup_duty *duty)
{
	struct subject subject;

	if (duty || subject_kind(row->key.uuid) != SUBJECT_VOLUME)
		return row->failures;
	return subject_find(api->store, api->node, row->vm, row->key.uuid, &subject) &&
			       subject_is_volume(api->store, subject.disks)
		       ? row->failures
		       : 0;
}

/* Returns the last prune's message about points that only an earlier retention holds, or NULL. A prune that succeeds
 * leaves it in the place of the error. */
static const char *earlier_retention(const struct store_repository *row)
{
	return row->prune_failures == 0 && row->prune_error[0] ? row->prune_error : NULL;
}

/* Packs the entry of backup.list for the repository @row, unless it is outside the caller's projects. */
static void pack_row(struct api *api, const struct store_repository *row, const struct backup_duty *duty,
		     struct pack *p)
{
	const struct backup_plan *plan = backups_plan(backup_state(api)->backups);
	const struct backup_source source = backup_source_of(api->store, api->cluster, row);
	const struct backup_rules rules = backup_plan_rules(plan, row->drill.passed ? duty : NULL);
	uint32_t failures = current_failures(api, row, duty);
	char path[BACKUP_PATH_BYTES];
	struct project_set projects;
	struct skipped_disks skipped;
	struct store_watch watch;
	struct err problem;

	scope_projects(api->caller, &projects);
	if (!project_set_has(&projects, row->project))
		return;
	backup_path_format(&source, path);
	pack_map(p);
	pack_kv_str(p, "vm", row->vm);
	pack_kv_str(p, "project", row->project[0] ? row->project : NULL);
	pack_kv_bool(p, "vm_exists", subject_exists(api->store, api->node, row));
	pack_kv_str(p, "target", row->key.target);
	pack_kv_str(p, "repository", path);
	pack_kv_bool(p, "scheduled", duty != NULL);
	pack_kv_bool(p, "overdue", duty && backup_is_overdue(plan, duty, clock_cluster()));
	pack_time(p, "next_run", duty ? backup_next_run(plan, duty, clock_cluster()) : 0);
	pack_time(p, "next_drill", duty ? backup_next_drill(plan, duty, clock_cluster()) : 0);
	pack_kv_u64(p, "points", row->points);
	pack_time(p, "newest", row->newest);
	pack_kv_u64(p, "stored_bytes", row->stored_bytes);
	pack_kv_u64(p, "failures", failures);
	pack_kv_str(p, "error", failures ? row->error : NULL);
	pack_kv_str(p, "problem",
		    backup_find_problem(api, row, duty, &problem)
			    ? problem.text
			    : backups_target_error(backup_state(api)->backups, row->key.target));
	pack_kv_str(p, "damage", row->damage[0] ? row->damage : NULL);
	store_watch_load(api->store, &row->key, &watch);
	pack_kv_str(p, "hold", watch.held_before ? watch.finding : NULL);
	pack_time(p, "verified", row->verified);
	pack_time(p, "sampled", row->sampled);
	pack_time(p, "verified_since", store_verified_since(api->store, row, clock_cluster()));
	pack_time(p, "pruned", row->collected > row->created ? row->collected : 0);
	pack_kv_u64(p, "prune_failures", row->prune_failures);
	pack_kv_str(p, "prune_error", row->prune_failures ? row->prune_error : NULL);
	pack_kv_str(p, "earlier_retention", duty ? earlier_retention(row) : NULL);
	pack_drill(&row->drill, &rules, p);
	skipped_find_in(api->store, api->node, row, &skipped);
	skipped_pack(&skipped, p);
	pack_end(p);
}

/* Packs the next repositories for up to 3 ms, and returns true after the last one. They are read from the store, not
 * from the cached plan, so that the list reflects a job that has just ended. */
static bool list_rows(struct api *api, struct listing *l)
{
	const struct backup_plan *plan = backups_plan(backup_state(api)->backups);
	struct store_repository *rows;
	size_t n = store_repositories(api->store, &rows);
	usec_t until = l->until == USEC_INFINITY ? l->until : clock_boottime() + 3 * USEC_PER_MS;

	for (; l->next < n && clock_boottime() < until; l->next++)
		pack_row(api, &rows[l->next], backup_plan_duty(plan, &rows[l->next].key), &l->p);
	free(rows);
	return l->next >= n;
}

int method_backup_list(struct api *api, const struct msgpack_object *params, struct listing *l, struct err *e)
{
	const struct backup_plan *plan = backups_plan(backup_state(api)->backups);

	(void)params;
	(void)e;
	if (l->p.out->len == 0) {
		pack_map(&l->p);
		pack_key(&l->p, "backups");
		pack_array(&l->p);
	}
	if (!list_rows(api, l))
		return METHOD_GOES_ON;
	for (size_t i = 0; i < plan->n_duties; i++) {
		struct store_repository row;

		if (backup_plan_row(plan, &plan->duties[i].key)->version ||
		    store_repository(api->store, &plan->duties[i].key, &row))
			continue;
		memcpy(row.vm, plan->duties[i].vm, sizeof row.vm);
		backup_project_of(api, &row.key, row.vm, row.project);
		pack_row(api, &row, &plan->duties[i], &l->p);
	}
	pack_end(&l->p);
	pack_key(&l->p, "uncovered");
	uncovered_pack(api, &l->p);
	pack_end(&l->p);
	return 0;
}

/* ---- exporting a target's key ---- */

int method_backup_key(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct command_backup_key body = {0};

	if (backup_read_name(params, "name", body.target, sizeof body.target, e) < 0 ||
	    backup_check_target(api, body.target, e) < 0)
		return e->code;
	change_add(c, &command_backup_key_type, &body);
	return 0;
}

int method_backup_key_applied(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	char name[NAME_BYTES_MAX] = "", key[BACKUP_KEY_BYTES_MAX];

	(void)unpack_str(unpack_key(params, "name"), name, sizeof name);
	kind_load_secret(api, BACKUP_TARGET_KIND, name, "key", key, sizeof key);
	if (!key[0])
		return err_set(e, PROTO_E_NOT_FOUND, "backup-target '%s' was deleted", name);
	pack_map(out);
	pack_kv_str(out, "target", name);
	pack_kv_str(out, "key", key);
	pack_end(out);
	return 0;
}

/* ---- alerts: at most one of each code for a VM ---- */

/* Adds an alert for each subject whose newest backup is older than its policies allow. */
static void find_overdue(struct trouble_list *l, const struct backup_plan *plan)
{
	size_t first = l->n;
	usec_t wall = clock_cluster();

	for (size_t i = 0; i < plan->n_duties; i++) {
		const struct backup_duty *duty = &plan->duties[i];
		const struct store_repository *row = backup_plan_row(plan, &duty->key);
		char newest[32];

		if (!backup_is_overdue(plan, duty, wall))
			continue;
		clock_format(row->newest, newest, sizeof newest);
		(void)trouble_add(l, &backup_alerts[ALERT_BACKUP_OVERDUE], duty->vm,
				  "%s%s has no backup on %s %s%s%s%s", subject_noun(duty->vm), duty->vm,
				  duty->key.target, row->newest ? "since " : "yet", row->newest ? newest : "",
				  row->failures ? ": " : "", row->failures ? row->error : "");
		backup_set_alert_owner(l, l->n > first + 1 ? l->n - 2 : first, &duty->key);
	}
}

/* Adds an alert for each scheduled subject whose prunes have failed PRUNE_FAILURES_ALERT times in a row. */
static void find_unpruned(struct trouble_list *l, const struct backup_plan *plan)
{
	size_t first = l->n;

	for (size_t i = 0; i < plan->n_rows; i++) {
		const struct store_repository *row = &plan->rows[i];

		if (row->prune_failures < PRUNE_FAILURES_ALERT || !backup_plan_duty(plan, &row->key))
			continue;
		(void)trouble_add(l, &backup_alerts[ALERT_BACKUP_PRUNE_FAILING], row->vm,
				  "%s%s: its backups on %s cannot be pruned: %s", subject_noun(row->vm), row->vm,
				  row->key.target, row->prune_error);
		backup_set_alert_owner(l, first, &row->key);
	}
}

/* Adds an alert for each scheduled subject with points that only an earlier retention holds. */
static void find_shortened(struct trouble_list *l, const struct backup_plan *plan)
{
	size_t first = l->n;

	for (size_t i = 0; i < plan->n_rows; i++) {
		const struct store_repository *row = &plan->rows[i];
		struct trouble *alert;

		if (!earlier_retention(row) || !backup_plan_duty(plan, &row->key))
			continue;
		alert = trouble_add(l, &backup_alerts[ALERT_BACKUP_RETENTION_SHORTENED], row->vm,
				    "%s%s on target %s: %s", subject_noun(row->vm), row->vm, row->key.target,
				    earlier_retention(row));
		(void)snprintf(alert->remedy, sizeof alert->remedy,
			       "undo the change, or confirm it with `kedge backup prune %s --target %s --shorten`",
			       row->vm, row->key.target);
		backup_set_alert_owner(l, first, &row->key);
	}
}

/* Adds an alert for each subject whose older backups are on hold, because a backup looked like ransomware. */
static void find_unusual(struct trouble_list *l)
{
	struct store_repository row;
	size_t first = l->n;

	for (struct store_watch w = {0}; store_next_hold(l->api->store, &w);)
		if (store_repository(l->api->store, &w.key, &row)) {
			trouble_add(l, &backup_alerts[ALERT_BACKUP_UNUSUAL], row.vm,
				    "%s%s%s has an unusual backup on %s: %s",
				    subject_exists(l->api->store, l->api->node, &row) ? "" : "deleted ",
				    subject_noun(row.vm), row.vm, w.key.target, w.finding)
				->at_once = true;
			backup_set_alert_owner(l, first, &w.key);
		}
}

void backups_find_unthawed(struct trouble_list *l, const struct peer_node_info *info)
{
	char names[sizeof info->unthawed], *rest = names;

	memcpy(names, info->unthawed, sizeof names);
	for (const char *vm; (vm = strsep(&rest, " "));)
		if (name_is_valid(vm))
			(void)trouble_add(
				l, &backup_alerts[ALERT_BACKUP_THAW_FAILING], vm,
				"vm %s: its file systems may still be frozen after a backup, because its guest "
				"agent has not confirmed the thaw",
				vm);
}

void backups_find_alerts(struct trouble_list *l)
{
	char targets[BACKUP_TARGETS_MAX][NAME_BYTES_MAX];
	size_t n = store_resource_names(l->api->store, BACKUP_TARGET_KIND, "", targets, BACKUP_TARGETS_MAX), first;
	const struct backup_plan *plan;

	if (!backup_state(l->api)->backups)
		return;
	plan = backups_plan(backup_state(l->api)->backups);
	for (size_t i = 0; i < n; i++)
		if (store_target_key_is_unsaved(l->api->store, targets[i]))
			(void)trouble_add(l, &backup_alerts[ALERT_BACKUP_KEY_NOT_EXPORTED], targets[i],
					  "backup target %s: only this cluster has the key to the backups", targets[i]);
	find_unusual(l);
	find_overdue(l, plan);
	find_unpruned(l, plan);
	find_shortened(l, plan);
	backup_health_find_alerts(l);
	first = l->n;
	for (size_t i = 0; i < plan->n_rows; i++) {
		const struct store_repository *row = &plan->rows[i];

		if (!row->damage[0])
			continue;
		(void)trouble_add(l, &backup_alerts[ALERT_BACKUP_DAMAGED], row->vm,
				  "%s%s has damaged backups on %s: %s", subject_noun(row->vm), row->vm, row->key.target,
				  row->damage);
		backup_set_alert_owner(l, first, &row->key);
	}
}

/* SPDX-License-Identifier: Apache-2.0
 * Listings of backups, the export of a target's key, and the alerts of backups. */
#include "features/backup/api/backups.h"

#include "base/date.h"
#include "agent/api/requests/ctl_internal.h"
#include "agent/api/kinds.h"
#include "agent/api/requests/scope.h"
#include "agent/api/alerts/troubles.h"
#include "features/backup/api/feature.h"
#include "features/backup/api/ownership.h"
#include "features/backup/backup.h"
#include "features/backup/pause.h"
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
	{"limit", PARAM_INTEGER,
	 .help = "the size of a page, up to 2000, the default; the first also has all named snapshots"},
	{"before", PARAM_STRING, .help = "list the page of points before this time, such as the `next` of a result"},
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
		return err_suggest(e, err_set(e, PROTO_E_CONFLICT, "VM '%s' is being deleted", name), "vm.undelete",
				   name, "; `kedge vm undelete` brings it back");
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

static int read_page(const struct msgpack_object *params, struct backup_query *ret, struct err *e)
{
	const struct msgpack_object *limit = unpack_key(params, "limit"), *before = unpack_key(params, "before");
	uint64_t size = BACKUP_PAGE_POINTS;
	char time[DIGEST_BYTES_MAX];

	if ((limit || before) && (!ret->vm[0] || ret->at[0]))
		return err_set(e, PROTO_E_INVALID,
			       "limit and before page through a VM's points; give its name, and no at");
	if (limit && (!unpack_u64(limit, &size) || size < 1 || size > BACKUP_PAGE_POINTS))
		return err_set(e, PROTO_E_INVALID, "invalid limit: expected a number from 1 to %d", BACKUP_PAGE_POINTS);
	if (before &&
	    (!unpack_str(before, time, sizeof time) || !date_parse_rfc3339(time, &ret->before) || !ret->before))
		return err_set(e, PROTO_E_INVALID, "invalid before: expected a time such as 2026-03-01T14:30:00Z");
	ret->limit = (uint32_t)size;
	return 0;
}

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
	if (read_page(params, ret, e) < 0)
		return PROTO_E_INVALID;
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

struct drill_row {
	usec_t passed;
	uint64_t restore_ms, boot_ms, goal_ms;
};

#define S struct drill_row
static const struct result_key drill_keys[] = {
	{"passed", RESULT_TIME, FROM(passed)},
	{"restore_ms", RESULT_INTEGER, FROM(restore_ms)},
	{"boot_ms", RESULT_INTEGER, FROM(boot_ms)},
	{"goal_ms", RESULT_INTEGER, FROM(goal_ms)},
	{0},
};
#undef S
static const struct result drill_result = {"Drill", drill_keys};

struct backup_row {
	const struct store_repository *row;
	char path[BACKUP_PATH_BYTES];
	bool exists, is_scheduled, is_overdue;
	usec_t paused_until, next_run, next_drill, verified_since, pruned;
	uint32_t failures;
	const char *problem, *hold, *prune_error, *earlier_retention;
	struct drill_row drill;
	struct skipped_disks skipped;
};

#define S struct backup_row
static const struct result_key backup_keys[] = {
	{"vm", RESULT_STRING, VIA(row, vm), COLUMN(1, "VM")},
	{"project", RESULT_STRING | OR_NULL, VIA(row, project)},
	{"vm_exists", RESULT_BOOLEAN, FROM(exists)},
	{"target", RESULT_STRING, VIA(row, key.target), COLUMN(2, "TARGET")},
	{"repository", RESULT_STRING, FROM(path)},
	{"scheduled", RESULT_BOOLEAN, FROM(is_scheduled)},
	{"overdue", RESULT_BOOLEAN, FROM(is_overdue)},
	{"paused_until", RESULT_TIME | OR_ABSENT, FROM(paused_until), .help = "while all of its policies are paused"},
	{"next_run", RESULT_TIME | OR_NULL, FROM(next_run), COLUMN(5, "NEXT")},
	{"next_drill", RESULT_TIME | OR_NULL, FROM(next_drill)},
	{"points", RESULT_INTEGER, VIA(row, points), COLUMN(3, "POINTS")},
	{"newest", RESULT_TIME | OR_NULL, VIA(row, newest), COLUMN(4, "NEWEST")},
	{"stored_bytes", RESULT_INTEGER, VIA(row, stored_bytes), COLUMN(6, "STORED", COLUMN_SIZE)},
	{"failures", RESULT_INTEGER, FROM(failures)},
	{"error", RESULT_STRING, VIA(row, error), KNOWN(failures), COLUMN(9, "STATE", COLUMN_OWN)},
	{"problem", RESULT_STRING | OR_NULL, FROM(problem)},
	{"damage", RESULT_STRING | OR_NULL, VIA(row, damage)},
	{"hold", RESULT_STRING | OR_NULL, FROM(hold), .help = "why older points are kept after an unusual backup"},
	{"verified", RESULT_TIME | OR_NULL, VIA(row, verified)},
	{"sampled", RESULT_TIME | OR_NULL, VIA(row, sampled)},
	{"verified_since", RESULT_TIME | OR_NULL | MAY_LACK, FROM(verified_since), COLUMN(7, "VERIFIED", COLUMN_OWN)},
	{"pruned", RESULT_TIME | OR_NULL, FROM(pruned)},
	{"prune_failures", RESULT_INTEGER, VIA(row, prune_failures)},
	{"prune_error", RESULT_STRING | OR_NULL, FROM(prune_error)},
	{"earlier_retention", RESULT_STRING | OR_NULL | MAY_LACK, FROM(earlier_retention),
	 .help = "how many points stay although the policies no longer keep them"},
	{"drill", RESULT_OBJECT, FROM(drill), KNOWN(drill.passed), .of = &drill_result,
	 COLUMN(8, "LAST DRILL", COLUMN_OWN), .help = "the last one that passed"},
	{"", RESULT_KEYS, FROM(skipped), .of = &skipped_disks_result},
	{0},
};
#undef S
static const struct result backup_result = {"Backup", backup_keys};

#define S struct resource_key
static const struct result_key uncovered_keys[] = {
	{"kind", RESULT_STRING, FROM(kind), .help = "vm, volume, image or secret"},
	{"name", RESULT_STRING, FROM(name)},
	{0},
};
#undef S
static const struct result uncovered_result = {"Uncovered", uncovered_keys};

static const struct result_key backup_list_keys[] = {
	{"backups", RESULT_OBJECT | AS_STREAM, .of = &backup_result},
	{"uncovered", RESULT_OBJECT | AS_LIST | MAY_LACK, .put = uncovered_put, .of = &uncovered_result,
	 .help = "the data that is in no backup policy, and is not disposable"},
	{0},
};
const struct result backup_list_result = {"BackupList", backup_list_keys};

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
	const usec_t now = clock_cluster();
	struct project_set projects;
	struct store_watch watch;
	struct backup_row b;
	struct err problem;

	scope_projects(api->caller, &projects);
	if (!project_set_has(&projects, row->project))
		return;
	store_watch_load(api->store, &row->key, &watch);
	b = (struct backup_row){.row = row,
				.exists = subject_exists(api->store, api->node, row),
				.is_scheduled = duty != nullptr,
				.is_overdue = duty && backup_is_overdue(plan, duty, now),
				.paused_until = duty ? backup_paused_until(plan, duty, now) : 0,
				.next_run = duty ? backup_next_run(plan, duty, now) : 0,
				.next_drill = duty ? backup_next_drill(plan, duty, now) : 0,
				.verified_since = store_verified_since(api->store, row, now),
				.pruned = row->collected > row->created ? row->collected : 0,
				.failures = current_failures(api, row, duty),
				.problem = backups_target_error(backup_state(api)->backups, row->key.target),
				.hold = watch.held_before ? watch.finding : nullptr,
				.prune_error = row->prune_failures ? row->prune_error : nullptr,
				.earlier_retention = duty ? earlier_retention(row) : nullptr,
				.drill = {row->drill.passed, row->drill.restore_time / USEC_PER_MS,
					  row->drill.boot_time / USEC_PER_MS, backup_drill_goal(&rules) / USEC_PER_MS}};
	if (backup_find_problem(api, row, duty, &problem))
		b.problem = problem.text;
	backup_path_format(&source, b.path);
	skipped_find_in(api->store, api->node, row, &b.skipped);
	result_pack(p, &backup_result, &b);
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
	if (l->position == 0)
		(void)result_pack_until(&l->p, &backup_list_result, api, &l->position);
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
	CHECK(result_pack_until(&l->p, &backup_list_result, api, &l->position));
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

struct key_row {
	const char *target, *key;
};

#define S struct key_row
static const struct result_key backup_key_keys[] = {
	{"target", RESULT_STRING, FROM(target)},
	{"key", RESULT_STRING, FROM(key)},
	{0},
};
#undef S
const struct result backup_key_result = {"BackupKey", backup_key_keys};

int method_backup_key_applied(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	char name[NAME_BYTES_MAX] = "", key[BACKUP_KEY_BYTES_MAX];

	(void)unpack_str(unpack_key(params, "name"), name, sizeof name);
	kind_load_secret(api, BACKUP_TARGET_KIND, name, "key", key, sizeof key);
	if (!key[0])
		return err_set(e, PROTO_E_NOT_FOUND, "backup-target '%s' was deleted", name);
	result_pack(out, &backup_key_result, &(struct key_row){name, key});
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

/* SPDX-License-Identifier: Apache-2.0
 * Runs one attempt of a backup job: calls the function for the job's kind, and commits the outcome. */
#include "features/backup/api/feature.h"
#include "features/backup/internal.h"
#include "features/backup/target_changes.h"
#include "store/volumes/fetch.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#define BACKLOG_MAX     8  /* active jobs of a kind above which a task waits, so users can still start jobs */
#define FETCHING_MAX    48 /* running instant restores that do not count; below JOBS_ACTIVE_MAX */
#define BACKLOG_POLL    (100 * USEC_PER_MS)
#define VERIFY_ATTEMPTS 5 /* the pauses between that many attempts add up to 30 s */

static int warn_of_skipped_cb(struct task *t, void *)
{
	const struct backups_config *config = &t->backups->config;
	const struct store_vm *vm = node_find_vm(config->node, t->spec.source.vm);
	struct skipped_disks skipped;

	skipped_find(config->store, config->node, vm, skipped_by_snapshots(config->store, config->node, vm), &skipped);
	if (skipped.set)
		task_warn(t, "not in the snapshot, because of `backup: false`: %s", skipped_describe(&skipped).text);
	return 0;
}

static int take(struct task *t)
{
	int rc = take_point(t, t->spec.name);

	return rc == 0 && store_target_is_builtin(t->spec.source.key.target) ? task_call(t, warn_of_skipped_cb, NULL)
									     : rc;
}

static int check_deleted_cb(struct task *t, void *)
{
	struct store_repository row;

	(void)store_repository(t->backups->config.store, &t->spec.source.key, &row);
	return backups_check_destroy(t->backups, t->job.id, &row, &t->error) < 0 ? -EINVAL : 0;
}

/* Runs a forget job: deletes the job's point or, if the job has none, every named snapshot of a deleted VM. */
static int forget(struct task *t)
{
	struct operation list = {.task = t, .request = {.operation = REPOSITORY_LIST, .query.named = true}};
	int rc;

	if (t->spec.point[0])
		return repository_forget(t);
	rc = operation_run(&list);
	for (size_t i = 0; rc == 0 && i < list.n_points; i++) {
		if (!name_is_valid(list.points[i].name))
			continue;
		memcpy(t->spec.point, list.points[i].id, sizeof t->spec.point);
		rc = task_call(t, check_deleted_cb, NULL);
		if (rc == 0)
			rc = repository_forget(t);
	}
	operation_close(&list);
	return rc;
}

/* Runs a verify job. On the built-in target, it fails for good after VERIFY_ATTEMPTS. Later retries would be minutes
 * apart, which makes sense only for the outage of an external target. */
static int verify(struct task *t)
{
	int rc = repository_verify(t);

	return rc < 0 && store_target_is_builtin(t->spec.source.key.target) && t->job.attempt >= VERIFY_ATTEMPTS
		       ? -EINVAL
		       : rc;
}

static int roll_back(struct task *t)
{
	return t->spec.instant ? replace_run(t) : restore_roll_back(t);
}

#define ROW(...) &(const struct backup_job_kind)BACKUP_JOB_KIND(__VA_ARGS__).job
const struct job_kind *const backup_jobs[] = {
	ROW(BACKUP_JOB_TAKE, take, true),
	ROW(BACKUP_JOB_SNAPSHOT, take, true),
	ROW(BACKUP_JOB_PRUNE, repository_prune, true),
	ROW(BACKUP_JOB_DESTROY, destroy_run, true),
	ROW(BACKUP_JOB_FORGET, forget, true),
	ROW(BACKUP_JOB_ROLLBACK, roll_back, true),
	ROW(BACKUP_JOB_VERIFY, verify, false),
	ROW(BACKUP_JOB_RESTORE, restore_run, false),
	ROW(BACKUP_JOB_DRILL, drill_run, false),
	ROW(BACKUP_JOB_EXPORT, export_run, false),
	ROW(BACKUP_JOB_REBUILD, rebuild_run, false),
	ROW(BACKUP_JOB_RESET, target_reset_run, false),
	ROW(BACKUP_JOB_COPY, target_copy_run, false),
	nullptr,
};

const struct backup_job_kind *backup_job_kind(const char *name)
{
	const struct job_kind *kind = features_job_kind(name);

	return kind && kind->run == backup_job_run ? CONTAINER_OF(kind, const struct backup_job_kind, job) : nullptr;
}

bool backup_job_writes(const char *kind)
{
	const struct backup_job_kind *found = backup_job_kind(kind);

	return found && found->writes;
}

struct backlog {
	const char *kind;
	size_t n, fetching; /* active jobs, and how many of them are instant restores with usable disks */
};

/* Counts the active jobs for the struct backlog @arg. A restore that is still being cleaned up counts as one job. */
static int count_cb(struct task *t, void *arg)
{
	struct backlog *backlog = arg;
	char id[NAME_BYTES_MAX];
	size_t n;
	const struct store_job *jobs = jobs_all(t->backups->config.jobs, &n);

	backlog->n = store_abandoned_restore(t->backups->config.store, id);
	backlog->fetching = 0;
	for (size_t i = 0; i < n; i++)
		if (jobs[i].state <= JOB_RUNNING && strcmp(jobs[i].kind, backlog->kind) == 0) {
			backlog->n++;
			backlog->fetching += store_job_is_fetching(t->backups->config.store, jobs[i].id);
		}
	return 0;
}

/* Waits until at most @left jobs of @kind are active. Up to @fetching_max instant restores whose disks are already
 * usable do not count. */
static int await_backlog(struct task *t, const char *kind, size_t left, size_t fetching_max)
{
	struct backlog backlog = {.kind = kind};
	int rc;

	do {
		rc = task_sleep(t, BACKLOG_POLL);
		if (rc == 0)
			rc = task_call(t, count_cb, &backlog);
	} while (rc == 0 && backlog.n > left + (backlog.fetching < fetching_max ? backlog.fetching : fetching_max));
	return rc;
}

int backup_restores_await_end(struct task *t)
{
	return await_backlog(t, BACKUP_JOB_RESTORE, 0, 0);
}

int backup_restores_await_use(struct task *t)
{
	return await_backlog(t, BACKUP_JOB_RESTORE, 0, JOBS_ACTIVE_MAX);
}

int backup_job_start(struct task *t, const char *kind, const struct backup_job *job, char ret_id[NAME_BYTES_MAX])
{
	struct buf create = {0};
	int rc = await_backlog(t, kind, BACKLOG_MAX, FETCHING_MAX);

	(void)snprintf(ret_id, NAME_BYTES_MAX, "%010llx", (unsigned long long)(random_u64() >> 24));
	backup_job_create(ret_id, kind, job, &create);
	if (rc == 0)
		rc = task_commit(t, &create);
	buf_free(&create);
	return rc;
}

static int commit_effect(struct task *t)
{
	int rc = task_commit(t, &t->effect);

	buf_free(&t->effect);
	return rc;
}

/* Commits t->effect, and releases the job so that the node that must continue it can take it. */
static int hand_off(struct task *t)
{
	struct command_backup_handoff handoff = {.attempt = t->job.attempt};

	memcpy(handoff.job, t->job.id, sizeof handoff.job);
	message_encode(&command_backup_handoff_type, &handoff, &t->effect);
	return commit_effect(t);
}

/* Warns that a backup, snapshot, clone or rollback does not cover the volumes that are only attached to the VM. */
static void warn_of_attachments(struct task *t)
{
	const struct node *node = t->backups->config.node;
	const struct store_vm *vm = node_find_vm(node, t->spec.source.vm);
	const char *kind = t->job.kind;
	bool is_rollback = strcmp(kind, BACKUP_JOB_ROLLBACK) == 0;
	bool is_copy = strcmp(kind, BACKUP_JOB_TAKE) == 0 || strcmp(kind, BACKUP_JOB_SNAPSHOT) == 0 ||
		       strcmp(kind, BACKUP_JOB_CLONE) == 0;
	size_t n = 0;
	const struct store_volume *v = vm ? node_attached(node, vm, &n) : NULL;

	if (n > 0 && !t->spec.disk[0] && (is_rollback || is_copy))
		task_warn(t, "not %s: the attached volume %s%s", is_rollback ? "rolled back" : "included", v->name,
			  n > 1 ? " and others" : "");
}

/* Commits the attempt's outcome together with t->effect: success for @rc 0, failure for -EINVAL, and otherwise a
 * retry. */
static int report(struct task *t, int rc)
{
	struct command_job_update update = {.attempt = t->job.attempt,
					    .action = rc == 0         ? JOB_SUCCEED
						      : rc == -EINVAL ? JOB_FAIL
								      : JOB_RETRY};
	struct command_restore_end end = {.keep = rc == 0 && strcmp(t->job.kind, BACKUP_JOB_DRILL) != 0};

	memcpy(update.id, t->job.id, sizeof update.id);
	memcpy(end.job, t->job.id, sizeof end.job);
	if (rc == 0)
		warn_of_attachments(t);
	text_fit(update.error, sizeof update.error, rc < 0 ? t->error.text : t->warning);
	message_encode(&command_job_update_type, &update, &t->effect);
	message_encode(&command_restore_end_type, &end, &t->effect);
	return commit_effect(t);
}

static int load_rules_cb(struct task *t, void *)
{
	struct backups *b = t->backups;

	backup_plan_refresh(&b->plan, b->config.store, b->config.node);
	t->rules = backup_plan_rules(&b->plan, backup_plan_duty(&b->plan, &t->spec.source.key));
	return 0;
}

/* The store refuses the commands in t->effect if a volume's primary has changed meanwhile. The job is then retried. */
int backup_job_run(struct job_attempt *a, struct err *e)
{
	struct task *t = CONTAINER_OF(a->placed, struct task, control);
	int rc = task_call(t, load_rules_cb, nullptr);

	if (rc == 0)
		rc = t->spec.source.vm[0]
			     ? t->backups->builtin_ops->run_job(t, backup_job_kind(t->job.kind)->run)
			     : err_set(&t->error, -ENOTSUP, "the node does not support this job: upgrade it");
	if (t->control.cancel)
		return 0;
	if (rc == 0 || rc == -EREMOTE)
		rc = rc == 0 ? report(t, 0) : hand_off(t);
	if (rc == 0 || t->control.cancel || report(t, rc) == 0)
		return 0;
	return err_set(e, -EAGAIN, "%s", t->error.text);
}

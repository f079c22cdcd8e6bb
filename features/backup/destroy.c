/* SPDX-License-Identifier: Apache-2.0
 * The destroy job: deletes the repository of a deleted VM from its target, and then the repository's row in the
 * store. */
#include "features/backup/internal.h"
#include "store/backups/backup_watch.h"

#include <errno.h>
#include <string.h>

/* A repository without points may be deleted even if its VM exists. That lets an interrupted deletion finish after the
 * VM was restored from another target. */
int backups_check_destroy(const struct backups *b, const char *id, const struct store_repository *row, struct err *e)
{
	size_t n;
	const struct store_job *jobs = jobs_all(b->config.jobs, &n);
	struct store_watch watch;

	store_watch_load(b->config.store, &row->key, &watch);
	if (watch.held_before)
		return err_suggest(
			e,
			err_set(e, PROTO_E_CONFLICT, "the points of '%s' are on hold after an unusual backup", row->vm),
			"backup.release", row->vm, "; run `kedge backup release` first");
	if (subject_exists(b->config.store, b->config.node, row) && row->points > 0)
		return err_set(e, PROTO_E_CONFLICT,
			       "VM '%s' still exists; only the backups of a deleted VM can be deleted as a whole",
			       row->vm);
	for (const struct store_job *job = jobs; job < jobs + n; job++) {
		struct backup_job other;

		if (job->state <= JOB_RUNNING && backup_job_kind(job->kind) && strcmp(job->id, id) != 0 &&
		    backup_job_load(b->config.store, job->id, &other) &&
		    strcmp(other.source.key.target, row->key.target) == 0 &&
		    strcmp(other.source.key.uuid, row->key.uuid) == 0)
			return err_set(e, PROTO_E_CONFLICT,
				       "the backups of VM '%s' are in use by job %s; try again when that has ended",
				       row->vm, job->id);
	}
	return 0;
}

/* Loads the repository's row into @arg, and returns -EINVAL if the repository must not be deleted. */
static int check_cb(struct task *t, void *arg)
{
	struct store_repository *row = arg;

	if (!store_repository(t->backups->config.store, &t->spec.source.key, row))
		return 0;
	return backups_check_destroy(t->backups, t->job.id, row, &t->error) < 0 ? -EINVAL : 0;
}

int destroy_run(struct task *t)
{
	struct operation op = {.task = t, .request.operation = REPOSITORY_DESTROY};
	struct command_backup_note note = {.key = t->spec.source.key, .event = BACKUP_DESTROYED};
	struct store_repository row;
	int rc = task_call(t, check_cb, &row);

	if (rc < 0 || !row.version)
		return rc;
	rc = repository_claim(t);
	if (rc == 0)
		rc = task_call(t, check_cb, &row);
	if (rc == 0 && row.revision > 0) /* without a commit, the target has no files (B10) */
		rc = operation_run(&op);
	operation_close(&op);
	if (op.result.outcome == REPOSITORY_NOT_FOUND && t->spec.accept_loss)
		rc = 0;
	else if (op.result.outcome == REPOSITORY_NOT_FOUND)
		(void)err_wrap(&t->error, rc, "nothing was deleted (--accept-data-loss forgets the backups)");
	note.gen = t->gen;
	if (rc == 0)
		message_encode(&command_backup_note_type, &note, &t->effect);
	return rc;
}

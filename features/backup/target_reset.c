/* SPDX-License-Identifier: Apache-2.0
 * Lets backups continue on storage that lacks them (B31).
 *
 * An empty mount point looks like a blank disk, so no backup replaces a missing repository until an administrator says
 * so. A reset then forgets the rows of the missing repositories, and the next backups create new ones. It deletes no
 * file, so a reset by mistake is undone by attaching the right storage, and resetting again. On rotated disks the rows
 * stay, because they also describe the other disks: the reset only labels the attached one. */
#include "features/backup/target_changes.h"

#include "store/backups/backup_watch.h"
#include "store/volumes/fetch.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

void target_describe_location(const struct backups_config *config, const struct backup_target_spec *target,
			      const struct store_repository *row, struct repository_location *ret)
{
	text_fit(ret->cluster, sizeof ret->cluster, config->cluster);
	text_fit(ret->newest, sizeof ret->newest, row->newest_point);
	ret->is_rotated = target->rotated;
	ret->lists_in_state = store_level(config->store) >= FEATURE_TARGET_CHANGES;
}

/* Fails if the target has points of any subject. The attached disk has none of the cluster's files, so it may be the
 * empty mount point. A first backup would make that look prepared, and all other backups would follow it there. */
static int check_first_disk(struct task *t, const struct repository_location *location)
{
	struct target_rows rows = {0};
	bool has_points = false;
	int rc;

	text_fit(rows.target, sizeof rows.target, t->spec.source.key.target);
	rc = target_load_rows(t, &rows);
	for (size_t i = 0; i < rows.n; i++)
		has_points |= rows.v[i].points > 0;
	free(rows.v);
	if (rc < 0 || !has_points)
		return rc;
	return err_set(&t->error, -EINVAL, "%s lacks this cluster's backups; " REPOSITORY_RESET_REMEDY, location->url,
		       rows.target);
}

int target_check_disk(const struct operation *op, struct repository_location *location)
{
	struct operation browse = {.task = op->task, .request.operation = REPOSITORY_BROWSE, .path = location->cluster};
	int rc;

	if (!location->is_rotated || op->request.operation != REPOSITORY_BACKUP)
		return 0;
	rc = operation_run(&browse);
	location->is_prepared = browse.n_entries > 0;
	operation_close(&browse);
	return rc < 0 || location->is_prepared || op->row.points > 0 ? rc : check_first_disk(op->task, location);
}

static int load_rows_cb(struct task *t, void *arg)
{
	const struct backups_config *config = &t->backups->config;
	struct target_rows *ret = arg;
	struct store_repository *rows;
	size_t n = store_repositories(config->store, &rows);
	struct buf stored = {0};
	struct unpack u = {0};

	ret->v = xcalloc(n + 1, sizeof *ret->v);
	for (const struct store_repository *row = rows; row < rows + n; row++)
		if (strcmp(row->key.target, ret->target) == 0)
			ret->v[ret->n++] = (struct target_row){backup_source_of(config->store, config->cluster, row),
							       row->points, row->stored_bytes};
	free(rows);
	(void)unpack_bool(unpack_key(definition_open_spec(config->store, BACKUP_TARGET_KIND, ret->target, &stored, &u),
				     "rotated"),
			  &ret->is_rotated);
	unpack_free(&u);
	buf_free(&stored);
	return 0;
}

int target_load_rows(struct task *t, struct target_rows *ret)
{
	return task_call(t, load_rows_cb, ret);
}

/* The loop reads the task's repository, so it also changes it. */
static int select_cb(struct task *t, void *source)
{
	t->spec.source = *(const struct backup_source *)source;
	t->gen = 0;
	return 0;
}

int target_select(struct task *t, const struct backup_source *source)
{
	struct backup_source copy = *source;

	return task_call(t, select_cb, &copy);
}

int target_check_reset(struct store *store, const char *target, struct err *e)
{
	for (struct store_watch w = {0}; store_next_hold(store, &w);)
		if (strcmp(w.key.target, target) == 0)
			return err_set(e, PROTO_E_CONFLICT, TARGET_ON_HOLD, target);
	if (store_target_is_fetched_from(store, target))
		return err_set(e, PROTO_E_CONFLICT, TARGET_IS_FETCHED_FROM, target);
	return 0;
}

static int check_cb(struct task *t, void *)
{
	return target_check_reset(t->backups->config.store, t->spec.source.key.target, &t->error) < 0 ? -EINVAL : 0;
}

/* Runs @operation on @path, or on the task's repository if that is NULL, and sets @ret_outcome. */
static int run_operation(struct task *t, enum repository_operation operation, const char *path, uint32_t *ret_outcome)
{
	struct operation op = {.task = t, .request.operation = operation, .path = path};
	int rc = operation_run(&op);

	operation_close(&op);
	*ret_outcome = op.result.outcome;
	return rc;
}

/* Forgets the repository @source if the storage lacks it. Returns 1 if it did so. */
static int forget_if_missing(struct task *t, const struct backup_source *source)
{
	struct command_backup_note note = {
		.key = source->key, .event = BACKUP_DESTROYED, .text = "its storage lacks them, and was reset"};
	uint32_t outcome = REPOSITORY_OK;
	int rc = target_select(t, source);

	if (rc == 0)
		rc = run_operation(t, REPOSITORY_IDENTIFY, nullptr, &outcome);
	if (outcome != REPOSITORY_NOT_FOUND)
		return outcome == REPOSITORY_DAMAGED ? 0 : rc;
	/* The storage may have gone since the reset began. */
	rc = run_operation(t, REPOSITORY_PROBE, "", &outcome);
	if (rc == 0)
		rc = task_call(t, check_cb, nullptr);
	if (rc == 0)
		rc = repository_claim(t);
	note.gen = t->gen;
	if (rc == 0)
		rc = task_commit_one(t, &command_backup_note_type, &note);
	return rc < 0 ? rc : 1;
}

static int forget_missing(struct task *t, const struct target_rows *rows)
{
	size_t forgotten = 0;
	int rc = 0;

	t->control.total = rows->n;
	for (size_t i = 0; rc >= 0 && i < rows->n; i++) {
		rc = forget_if_missing(t, &rows->v[i].source);
		forgotten += rc > 0;
		t->control.done = i + 1;
	}
	if (rc >= 0 && forgotten == 0 && !t->job.error[0])
		task_warn(t, "the storage lacks none of the cluster's backups, so nothing was changed");
	return rc < 0 ? rc : 0;
}

static int label_disk(struct task *t)
{
	char path[BACKUP_PATH_BYTES];
	uint32_t outcome;

	(void)snprintf(path, sizeof path, "%.39s/rotated", t->backups->config.cluster);
	return run_operation(t, REPOSITORY_LABEL, path, &outcome);
}

static int retest_cb(struct task *t, void *)
{
	for (struct target_health *h = t->backups->targets; h < t->backups->targets + BACKUP_TARGETS_MAX; h++)
		if (strcmp(h->name, t->spec.source.key.target) == 0)
			h->next = 0;
	return 0;
}

/* A failure is final: a retry hours later might find other storage than the administrator has seen. */
int target_reset_run(struct task *t)
{
	struct target_rows rows = {0};
	uint32_t outcome;
	int rc = run_operation(t, REPOSITORY_PROBE, "", &outcome);

	text_fit(rows.target, sizeof rows.target, t->spec.source.key.target);
	if (rc == 0)
		rc = target_load_rows(t, &rows);
	if (rc == 0)
		rc = rows.is_rotated ? label_disk(t) : forget_missing(t, &rows);
	free(rows.v);
	return rc < 0 ? -EINVAL : task_call(t, retest_cb, nullptr);
}

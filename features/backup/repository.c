/* SPDX-License-Identifier: Apache-2.0
 * Maintains the repository of a task: claims its ownership, verifies and repairs it, and deletes points from it. A
 * collection is one run of kedge-backup that deletes points and frees their space. */
#include "features/backup/keep.h"

#include "features/backup/prune_turns.h"
#include "store/backups/verified.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#define CLAIM_TRIES        3
#define LOCKED_GRACE       (86400 * USEC_PER_SEC) /* how long readers may delay a prune before that is an error */
#define DRY_RUN_POINTS_MAX 2000                   /* the most points that a dry run lists */
#define LOCKED_WAIT        (3600 * USEC_PER_SEC)  /* a job's wait for readers; a crashed reader's lock expires sooner */
#define NOTE_BACKOFF       (500 * USEC_PER_MS)

/* ---- ownership and the repository's row ---- */

static int row_cb(struct task *t, void *arg)
{
	(void)store_repository(t->backups->config.store, &t->spec.source.key, arg);
	return 0;
}

int repository_row(struct task *t, struct store_repository *ret)
{
	return task_call(t, row_cb, ret);
}

/* Builds the claim for the task's repository in @arg. Its generation is the applied log index plus 1. No generation
 * exceeds the index of the entry that claimed it, so the new one is above all that this node has seen, even those of a
 * target that was deleted and defined again. */
static int claim_cb(struct task *t, void *arg)
{
	const struct backups_config *config = &t->backups->config;
	struct command_backup_claim *claim = arg;
	struct store_repository row;

	(void)store_repository(config->store, &t->spec.source.key, &row);
	*claim = (struct command_backup_claim){
		.key = row.key, .version = row.version, .node = config->self, .gen = store_applied(config->store) + 1};
	memcpy(claim->vm, t->spec.source.vm, sizeof claim->vm);
	return 0;
}

int repository_claim(struct task *t)
{
	struct command_backup_claim claim;
	int rc = t->gen ? 0 : PROTO_E_CONFLICT;

	for (unsigned i = 0; i < CLAIM_TRIES && rc == PROTO_E_CONFLICT; i++) {
		rc = task_call(t, claim_cb, &claim);
		if (rc == 0)
			rc = task_commit_one(t, &command_backup_claim_type, &claim);
		if (rc == 0)
			t->gen = claim.gen;
	}
	return rc == PROTO_E_NOT_FOUND || rc == PROTO_E_TOO_MANY ? -EINVAL : rc;
}

void repository_note(struct task *t, enum backup_event event, const char *text)
{
	struct command_backup_note note = {.key = t->spec.source.key, .event = event, .gen = t->gen};
	struct err kept = t->error;

	text_fit(note.text, sizeof note.text, text);
	if (task_commit_one(t, &command_backup_note_type, &note) < 0)
		log_debug("vm %s: backup status not recorded, ignoring: %s", t->spec.source.vm, t->error.text);
	t->error = kept;
}

void repository_note_damage(struct task *t, const struct operation *op)
{
	if (op->result.outcome == REPOSITORY_DAMAGED && op->row.version)
		repository_note(t, BACKUP_DAMAGED, op->result.error);
	else if (op->result.has_damage)
		repository_note(t, BACKUP_DAMAGED, "a node has a damaged copy of the snapshots");
}

static int is_bucket_cb(struct task *t, void *arg)
{
	struct buf stored = {0};
	struct unpack u = {0};

	*(bool *)arg = definition_has_text(definition_open_spec(t->backups->config.store, BACKUP_TARGET_KIND,
								t->spec.source.key.target, &stored, &u),
					   "type", "s3");
	unpack_free(&u);
	buf_free(&stored);
	return 0;
}

int repository_protect(struct task *t)
{
	struct operation op = {.task = t, .request.operation = REPOSITORY_PROTECT};
	bool is_bucket = false;
	int rc = task_call(t, is_bucket_cb, &is_bucket);

	if (rc == 0 && is_bucket)
		rc = operation_run(&op);
	operation_close(&op);
	if (rc < 0)
		task_warn(t, "the Object Lock was not extended: %s", t->error.text);
	return rc;
}

/* ---- verification ---- */

static_assert(VERIFIED_SLICES == REPOSITORY_SLICES, "the store records the slices that kedge-backup reads");

/* Verifies @percent of the data, beginning at slices->first, and sets slices->count to the number of slices read. If it
 * fails while the owner has changed the repository, it runs once more: points that a concurrent prune deletes would
 * otherwise look lost. */
static int verify(struct task *t, uint32_t percent, uint64_t bandwidth, struct command_backup_slices *slices)
{
	for (bool is_first = true;; is_first = false) {
		struct operation op = {.task = t,
				       .request = {.operation = REPOSITORY_VERIFY,
						   .read_percent = percent,
						   .first_slice = slices->first,
						   .bytes_per_sec = bandwidth},
				       .shows_progress = true};
		struct store_repository row;
		int rc = operation_run(&op);

		operation_close(&op);
		slices->count = op.result.slices;
		if (is_first && rc < 0 && repository_row(t, &row) == 0 && row.revision != op.row.revision)
			continue;
		repository_note_damage(t, &op);
		if (rc < 0 && op.result.outcome != REPOSITORY_DAMAGED && !t->control.cancel)
			/* This event records a failure; see backup_verification_has_failed(). */
			repository_note(t, BACKUP_SAMPLE_STARTED, "");
		return rc;
	}
}

int repository_verify(struct task *t)
{
	int rc = verify(t, 100, 0, &(struct command_backup_slices){0});

	if (rc == 0)
		repository_note(t, BACKUP_VERIFIED, "");
	return rc;
}

/* Chooses the slice of the data at which a scheduled verification begins: the next one in turn. */
static int first_slice_cb(struct task *t, void *arg)
{
	struct command_backup_slices *slices = arg;

	slices->first = store_next_slice(t->backups->config.store, &slices->key);
	return 0;
}

/* Verifies the share of the data that the policies ask for, and records which slices were read. */
static int verify_sample(struct task *t)
{
	struct command_backup_slices slices = {.key = t->spec.source.key};
	int rc = task_call(t, first_slice_cb, &slices);

	if (rc == 0)
		rc = verify(t, t->rules.verify_percent, t->rules.bandwidth, &slices);
	if (rc == 0 && task_commit_one(t, &command_backup_slices_type, &slices) < 0)
		log_debug("vm %s: verified slices not recorded, ignoring: %s", t->spec.source.vm, t->error.text);
	return rc;
}

void repository_verify_scheduled(struct task *t)
{
	const struct backup_source *source = &t->spec.source;

	if (verify_sample(t) == 0)
		repository_note(t, BACKUP_SAMPLED, "");
	else if (!t->control.cancel)
		log_warning("vm %s: verification of %s failed: %s", source->vm, source->key.target, t->error.text);
	(void)task_sleep(t, NOTE_BACKOFF); /* lets the plan see the outcome, so that this is not started again */
}

int repository_repair(struct task *t)
{
	struct operation op = {
		.task = t,
		.request = {.operation = REPOSITORY_REPAIR, .read_percent = 100, .bytes_per_sec = t->rules.bandwidth}};
	int rc = operation_run(&op);

	operation_close(&op);
	if (rc < 0 && op.result.outcome != REPOSITORY_DAMAGED) {
		log_warning("vm %s: repair of its backups failed, ignoring: %s", t->spec.source.vm, t->error.text);
		return rc;
	}
	repository_note(t, BACKUP_REPAIRED, "");
	if (store_target_is_builtin(t->spec.source.key.target)) /* another node's copy may have healed all damage */
		(void)repository_verify(t);
	return 0;
}

/* ---- collection ---- */

/* Adds the points that other active jobs use to the request @arg, so that the collection keeps them (B13). Returns
 * -EINVAL if such a job uses the very point to delete, or if there are too many such points. */
static int spare_cb(struct task *t, void *arg)
{
	const struct backups_config *config = &t->backups->config;
	struct repository_request *request = arg;
	size_t n, used = 0;
	const struct store_job *jobs = jobs_all(config->jobs, &n);

	for (const struct store_job *job = jobs; job < jobs + n; job++) {
		struct backup_job other;

		if (job->state > JOB_RUNNING || !backup_job_kind(job->kind) || strcmp(job->id, t->job.id) == 0 ||
		    !backup_job_load(config->store, job->id, &other) || !other.point[0] ||
		    memcmp(&other.source.key, &t->spec.source.key, sizeof other.source.key) != 0)
			continue;
		if (strcmp(other.point, request->point) == 0 || used + sizeof other.point + 1 > sizeof request->spare)
			return err_set(&t->error, -EINVAL,
				       "the point is in use by job %s; try again when that has ended", job->id);
		used += (size_t)snprintf(request->spare + used, sizeof request->spare - used, "%s%s", used ? " " : "",
					 other.point);
	}
	return 0;
}

/* Records the outcome of a prune in the repository's row. A prune that stops at damage counts as done: damage has its
 * own alert, and needs an administrator, not a retry. A reader's lock is an error only after LOCKED_GRACE. */
static void note_retention(struct task *t, const struct operation *op, int rc)
{
	bool may_wait = op->result.outcome == REPOSITORY_LOCKED &&
			backup_age(op->row.collected, op->row.attempted) < t->rules.prune_interval + LOCKED_GRACE;
	char held[BACKUP_TEXT_BYTES_MAX];

	keep_describe_held(op->result.held, held);
	if (rc == 0 && !op->result.more && held[0])
		task_warn(t, "%s; `kedge backup prune --shorten` lists and deletes them", held);
	if (rc == 0 ? !op->result.more : op->result.outcome == REPOSITORY_DAMAGED)
		repository_note(t, BACKUP_COLLECTED, held);
	else if (rc < 0 && !may_wait && !t->control.cancel)
		repository_note(t, BACKUP_COLLECT_FAILED, t->error.text);
}

/* Runs one collection, which deletes @point or, if @point is "", the points that the retention rules do not keep. */
static int collect_once(struct task *t, const char *point, struct repository_result *ret)
{
	struct operation op = {.task = t,
			       .request = {.operation = REPOSITORY_COLLECT,
					   .accept_loss = t->spec.accept_loss,
					   .bytes_per_sec = t->rules.bandwidth},
			       .shows_progress = true};
	struct buf needed = {0};
	int rc = repository_claim(t);
	bool is_refused; /* an outdated confirmation is no failure of the repository */

	CHECK(rc < 0 || t->gen > 0); /* B9: only the owner deletes */
	text_fit(op.request.point, sizeof op.request.point, point);
	if (rc == 0 && !point[0])
		rc = keep_complete_prune(t, &op.request, &needed);
	is_refused = op.request.shortens && rc == -EINVAL;
	if (rc == 0)
		rc = task_call(t, spare_cb, &op.request);
	if (rc == 0)
		rc = operation_run(&op);
	operation_close(&op);
	buf_free(&needed);
	repository_note_damage(t, &op);
	*ret = op.result;
	if (!point[0] && !is_refused)
		note_retention(t, &op, rc);
	return rc;
}

/* Runs one collection, and sets @ret_more if there is more space to free. If a reader's lock is in the way, a job keeps
 * trying for LOCKED_WAIT (B11). A scheduled prune gives up, and runs again after the next backup. */
static int collect(struct task *t, const char *point, bool *ret_more)
{
	struct repository_result result;
	int rc = collect_once(t, point, &result);

	/* Only a retry waits here. The first attempt fails instead, so that the job's error tells the user about the
	 * lock. */
	while (result.outcome == REPOSITORY_LOCKED && t->job.error[0] &&
	       clock_cluster() < t->job.created + LOCKED_WAIT) {
		log_info("job %s is waiting: %s", t->job.id, t->error.text);
		rc = prune_give_way(t);
		if (rc < 0)
			break;
		rc = collect_once(t, point, &result);
	}
	*ret_more = rc == 0 && result.more;
	return rc;
}

int repository_prune(struct task *t)
{
	bool more;
	int rc = collect(t, "", &more);

	while (rc == 0 && more) {
		if (prune_must_give_way(t))
			rc = prune_give_way(t);
		if (rc == 0)
			rc = collect(t, "", &more);
	}
	return rc;
}

/* Returns 1 if the job's point exists and the caller may delete it, 0 if it does not exist, or a negative error. */
static int check_forget(struct task *t)
{
	struct operation list = {.task = t, .request.operation = REPOSITORY_LIST};
	bool exists = false, is_snapshot = false;
	int rc;

	text_fit(list.request.query.prefix, sizeof list.request.query.prefix, t->spec.point);
	rc = operation_run(&list);
	for (size_t i = 0; i < list.n_points; i++) {
		if (strcmp(list.points[i].id, t->spec.point) != 0)
			continue;
		exists = true;
		is_snapshot = list.points[i].name[0] != '\0';
	}
	operation_close(&list);
	if (rc < 0 || !exists)
		return rc;
	if (!is_snapshot && t->spec.is_restricted)
		return err_set(&t->error, -EINVAL, "only an administrator may delete a point that is not a snapshot");
	return 1;
}

int repository_forget(struct task *t)
{
	int rc = check_forget(t);
	bool more;

	return rc > 0 ? collect(t, t->spec.point, &more) : rc;
}

/* ---- dry runs ---- */

static void pack_effect(const char *effect, const char *kind, const char *name, const char *text, struct pack *p)
{
	pack_map(p);
	pack_kv_str(p, "effect", effect);
	pack_kv_str(p, "kind", kind);
	pack_kv_str(p, "name", name);
	pack_kv_str(p, "text", text);
	pack_end(p);
}

/* Packs a warning if the dry run @op shortens the retention, or if it leaves points to an earlier one. */
static void pack_retention(const struct operation *op, struct pack *p)
{
	const struct backup_job *spec = &op->task->spec;
	char held[BACKUP_TEXT_BYTES_MAX], text[2 * BACKUP_TEXT_BYTES_MAX];

	keep_describe_held(op->result.held, held);
	if (spec->retention[0])
		(void)snprintf(text, sizeof text, "gets the retention %s for all its points on %s", spec->retention,
			       spec->source.key.target);
	else
		(void)snprintf(text, sizeof text, "keeps more than its policies select: %s", held);
	if (spec->retention[0] || held[0])
		pack_effect("warning", "backup", spec->source.vm, text, p);
}

/* Counts the points of a dry run in @total, and keeps those that its answer lists. */
static bool count_loss_cb(void *total, const struct repository_point *)
{
	return ++*(size_t *)total <= DRY_RUN_POINTS_MAX;
}

/* Packs the answer of a dry run: one effect for each of the @total points that @op would delete. */
static void pack_losses(const struct operation *op, size_t total, struct pack *p)
{
	const struct backup_source *source = &op->task->spec.source;
	char time[32], text[REASON_BYTES_MAX + 2 * NAME_BYTES_MAX];

	pack_map(p);
	pack_kv_bool(p, "dry_run", true);
	if (op->task->spec.retention[0])
		pack_kv_str(p, "retention", op->task->spec.retention);
	pack_key(p, "effects");
	pack_array(p);
	pack_retention(op, p);
	for (size_t i = 0; i < op->n_points; i++) {
		const struct repository_point *point = &op->points[i];
		bool is_snapshot = name_is_valid(point->name);

		clock_format(point->time, time, sizeof time);
		(void)snprintf(text, sizeof text, "of %s, taken at %s, is erased from %s", source->vm, time,
			       source->key.target);
		pack_effect("erase", is_snapshot ? "snapshot" : "point", is_snapshot ? point->name : point->id, text,
			    p);
	}
	if (op->result.forgotten > total) {
		(void)snprintf(text, sizeof text, "forgets %zu points that are missing or unreadable on %s",
			       op->result.forgotten - total, source->key.target);
		pack_effect("erase", "backup", source->vm, text, p);
	}
	pack_end(p);
	if (total > op->n_points)
		pack_kv_u64(p, "effects_omitted", total - op->n_points);
	pack_end(p);
}

/* An error is answered with PROTO_E_INVALID, because the real command reports a failed job with that code. */
void repository_dry_run(struct task *t)
{
	size_t total = 0;
	struct operation op = {.task = t,
			       .request = {.operation = REPOSITORY_COLLECT_DRY_RUN, .accept_loss = t->spec.accept_loss},
			       .filter = count_loss_cb,
			       .filter_ctx = &total};
	struct buf needed = {0};
	int rc = t->spec.point[0] ? check_forget(t) : keep_complete_prune(t, &op.request, &needed);

	text_fit(op.request.point, sizeof op.request.point, t->spec.point);
	if (rc >= 0)
		rc = task_call(t, spare_cb, &op.request);
	if (rc == 0)
		rc = operation_run(&op);
	if (rc == 0)
		pack_losses(&op, total, &(struct pack){.out = &t->answer});
	else if (t->control.cancel)
		(void)err_set(&t->error, PROTO_E_TIMED_OUT, "the backups could not be read in time; try again");
	else
		t->error.code = PROTO_E_INVALID;
	operation_close(&op);
	buf_free(&needed);
}

/* SPDX-License-Identifier: Apache-2.0
 * Tidies built-in repositories: replaces missing copies, repairs damage, and frees what jobs have left behind. Tidying
 * runs at the end of a job, or later in the background. This file also starts the scrubs and the sweeps.
 *
 * A claim records an owner in the repository's row, and the owner is cleared only when nothing is left to tidy. A row
 * with an owner but no active job therefore needs tidying, and no crash can lose that fact. */
#include "features/snapshots/builtin.h"

#include "base/backoff.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define STEP_EVERY         USEC_PER_SEC
#define SWEEP_EVERY        (60 * USEC_PER_SEC)
#define BACKOFF_MAX        (300 * USEC_PER_SEC)
#define DAMAGE_BACKOFF_MAX (3600 * USEC_PER_SEC) /* long, because each repair attempt reads all snapshots */
#define CLAIM_BACKOFF      (2 * USEC_PER_SEC)
#define SMALL_REPACK_BYTES (16u << 20)

/* ---- tidying ---- */

/* Deletes the restore point @point, unless it is "", and frees the unused space in the repository. If a disk is too
 * full to repack a large batch, continues with small batches. */
static int collect(struct task *t, const char *point)
{
	uint64_t batch = 0;
	struct operation op;
	int rc;

	do {
		op = (struct operation){.task = t, .request = {.operation = REPOSITORY_COLLECT, .repack_bytes = batch}};
		text_fit(op.request.point, sizeof op.request.point, point);
		rc = operation_run(&op);
		operation_close(&op);
		repository_note_damage(t, &op);
		point = "";
		if (op.result.outcome == REPOSITORY_FULL && !batch) {
			batch = SMALL_REPACK_BYTES;
			op.result.more = true;
			rc = 0;
		}
	} while (rc == 0 && op.result.more);
	return rc;
}

/* [loop] Returns 0 if a temporary snapshot is no longer needed. -EBUSY: the job @id is still active, or the test of a
 * standby VM needs its snapshot. */
static int check_abandoned_cb(struct task *t, void *id)
{
	struct store_job job;

	if (t->backups->site_ops->needs_snapshot(t->backups->config.store, t->spec.source.vm))
		return -EBUSY;
	return store_job(t->backups->config.store, id, &job) && job.state <= JOB_RUNNING ? -EBUSY : 0;
}

/* Reduces @list to the temporary snapshots whose clone or test has ended. */
static void keep_abandoned(struct task *t, struct operation *list)
{
	size_t kept = 0;

	for (size_t i = 0; i < list->n_points; i++)
		if (catalog_is_temporary(&list->points[i]) &&
		    task_call(t, check_abandoned_cb, list->points[i].note) == 0)
			list->points[kept++] = list->points[i];
	list->n_points = kept;
}

/* Replaces missing copies, repairs damage, deletes abandoned temporary snapshots, frees unused space, and discards
 * former copies. Returns 1, without doing so, if the repository has no snapshot that is still needed. */
static int clean_repository(struct task *t, const struct store_repository *row)
{
	struct operation list = {.task = t,
				 .request = {.operation = REPOSITORY_LIST, .query = {.newest = 1, .named = true}}};
	int rc = operation_run(&list);
	size_t listed = list.n_points;
	struct err unrepaired = {0};

	keep_abandoned(t, &list);
	if (rc == 0 && list.n_points == listed && listed == row->points)
		rc = 1;
	if (rc == 0)
		rc = builtin_place(t);
	if (rc == 0 && row->needs_repair && repository_repair(t) < 0)
		unrepaired = t->error;
	for (size_t i = 0; rc == 0 && i < list.n_points; i++)
		rc = collect(t, list.points[i].id);
	if (rc == 0 && list.n_points == 0)
		rc = collect(t, "");
	if (rc == 0)
		rc = builtin_discard_former(t);
	operation_close(&list);
	return rc == 0 && unrepaired.code ? err_set(&t->error, -EAGAIN, "%s", unrepaired.text) : rc;
}

/* Tidies the task's repository and releases it, or drops it if no snapshot is left. Claims the repository again first,
 * which fences any process that this task has started before. */
static int tidy(struct task *t)
{
	struct store_repository row;
	int rc;

	t->gen = 0;
	t->builtin->is_tidying = true;
	t->builtin->wants_shadows = false;
	rc = repository_claim(t);
	if (rc == 0)
		rc = repository_row(t, &row);
	if (rc == 0)
		rc = row.points == 0 ? 1 : clean_repository(t, &row);
	if (rc == 0 && t->builtin->shortage.code)
		rc = err_set(&t->error, -EAGAIN, "%s", t->builtin->shortage.text);
	if (rc >= 0)
		return builtin_end_ownership(t, rc == 1 ? SNAPSHOT_DROP : SNAPSHOT_RELEASE);
	if (t->gen && !t->control.cancel)
		repository_note(t, BACKUP_FAILED, t->error.text);
	return rc;
}

/* Tidies a repository and logs a failure. This is the `run` function of a background task. */
static void tidy_in_background(struct task *t)
{
	if (tidy(t) == 0 || t->control.cancel)
		return;
	log_warning("vm %s: upkeep of its snapshots failed: %s", t->spec.source.vm, t->error.text);
	if (!t->gen) /* without a claim, the row cannot record the failure and delay the retry */
		(void)task_sleep(t, CLAIM_BACKOFF);
}

/* ---- deciding ---- */

/* A reboot is assumed to take at most `replace-after` divided by this number: 10 minutes by default. */
#define REBOOT_DIVISOR 6

/* A summary of the nodes that hold one repository, or could hold it. */
struct holder_summary {
	size_t staying;  /* the number of copies on nodes that are up and not leaving */
	bool has_down;   /* a node that holds a copy is down */
	bool is_waiting; /* a holder is down, but not yet for `replace-after` */
	bool may_reboot; /* a holder is down, but no longer than a reboot takes */
	bool has_spare;  /* a node without a copy could take one */
	node_id_t first; /* the first holder that is up; 0: none */
};

/* Returns true if @node has been down for at least @after. If @after is 0, the result is always false. */
static bool is_down_for(const struct backups *b, node_id_t node, usec_t after)
{
	usec_t since = b->builtin->down_since[node];

	return since && after && clock_boottime() - since >= after;
}

static struct holder_summary summarize_holders(const struct backups *b, const struct builtin_view *view)
{
	struct holder_summary c = {0};

	for (const struct builtin_node *node = view->nodes; node < view->nodes + view->n_nodes; node++) {
		bool is_usable = node->is_up && !node->row.leaving;

		if (!node->copy) {
			c.has_spare |= is_usable;
		} else if (node->is_up) {
			c.staying += is_usable;
			c.first = c.first ? c.first : node->row.node;
		} else {
			c.has_down = true;
			c.is_waiting |= !is_down_for(b, node->row.node, b->builtin->replace_after);
			c.may_reboot |= !is_down_for(b, node->row.node, b->builtin->replace_after / REBOOT_DIVISOR);
		}
	}
	return c;
}

/* Returns true if tidying could achieve something now: drop an empty repository, replace or add a copy, clean up after
 * an owner, repair damage, or discard a former copy. */
static bool needs_tidying(const struct builtin_view *view, const struct holder_summary *c)
{
	if (view->row.points == 0)
		return true;
	if (c->has_down)
		return c->first && !c->is_waiting && c->has_spare;
	if (view->row.node || view->row.needs_repair)
		return true;
	return c->staying < view->wanted ? c->has_spare : builtin_find_former(view) != NULL;
}

/* Returns true if a task or an active job may write to the repository @key. Jobs on other nodes count too, because
 * tidying would take the ownership away from them. */
static bool has_writer(const struct backups *b, const struct repository_key *key)
{
	size_t n;
	const struct store_job *jobs = jobs_all(b->config.jobs, &n);
	struct backup_job spec;

	for (const struct task *t = b->tasks; t; t = t->next)
		if (t->is_writer && store_target_is_builtin(t->spec.source.key.target) &&
		    strcmp(t->spec.source.key.uuid, key->uuid) == 0)
			return true;
	for (const struct store_job *job = jobs; job < jobs + n; job++)
		if (job->state <= JOB_RUNNING && backup_job_writes(job->kind) &&
		    backup_job_load(b->config.store, job->id, &spec) &&
		    store_target_is_builtin(spec.source.key.target) && strcmp(spec.source.key.uuid, key->uuid) == 0)
			return true;
	return false;
}

/* ---- after a job ---- */

/* [loop] Returns 0 if the task still owns its repository and the repository needs tidying, and otherwise -EBUSY. */
static int may_tidy_cb(struct task *t, void *)
{
	struct builtin_view view;
	struct holder_summary summary;

	builtin_load_view(t->backups, t->spec.source.key.uuid, &view);
	summary = summarize_holders(t->backups, &view);
	return view.row.gen == t->gen && needs_tidying(&view, &summary) ? 0 : -EBUSY;
}

/* Returns true if a listing shows that the task's restore point no longer exists. */
static bool is_forgotten(struct task *t)
{
	struct operation list = {.task = t, .request.operation = REPOSITORY_LIST};
	bool is_gone;

	text_fit(list.request.query.prefix, sizeof list.request.query.prefix, t->spec.point);
	is_gone = operation_run(&list) == 0;
	for (size_t i = 0; i < list.n_points; i++)
		is_gone &= strcmp(list.points[i].id, t->spec.point) != 0;
	operation_close(&list);
	return is_gone;
}

/* Releases or tidies the repository after a job that returned @rc, and returns the job's final result. @was_tidy: the
 * repository had no owner before the job. A job that will be retried keeps its uploads. If tidying fails, it is
 * repeated in the background. */
static int finish_job(struct task *t, int rc, bool was_tidy)
{
	bool forgets = strcmp(t->job.kind, BACKUP_JOB_FORGET) == 0;
	struct err outcome = t->error;

	if (forgets && rc == -EINVAL && is_forgotten(t)) /* the snapshot is deleted; only repacking failed */
		rc = 0;
	if (rc == 0 && strcmp(t->job.kind, BACKUP_JOB_CLONE) == 0)
		return 0;
	if (rc == 0 && was_tidy && !forgets) {
		if (builtin_end_ownership(t, SNAPSHOT_RELEASE) < 0)
			log_debug("vm %s: snapshots not released, ignoring: %s", t->spec.source.vm, t->error.text);
	} else if ((rc == 0 || rc == -EINVAL) && task_call(t, may_tidy_cb, NULL) == 0) {
		(void)tidy(t);
	}
	t->error = outcome;
	return rc;
}

/* [loop] Fails with -EINVAL if the task's job must not delete its repository. */
static int may_destroy_cb(struct task *t, void *)
{
	struct store_repository row;

	(void)store_repository(t->backups->config.store, &t->spec.source.key, &row);
	return backups_check_destroy(t->backups, t->job.id, &row, &t->error) < 0 ? -EINVAL : 0;
}

/* Deletes the task's repository from the store. No holder has to be up: each erases its copy when it sees the
 * change. */
static int destroy(struct task *t)
{
	int rc = repository_claim(t);

	if (rc == 0)
		rc = task_call(t, may_destroy_cb, NULL);
	return rc < 0 ? rc : builtin_end_ownership(t, SNAPSHOT_DROP);
}

/* Calls @run, the body of a job. For a snapshot job, chooses the holders first. Otherwise the job would begin by
 * listing the restore points, and be retried for a long time if no copy is usable. */
static int place_and_run(struct task *t, int (*run)(struct task *t))
{
	bool is_snapshot = strcmp(t->job.kind, BACKUP_JOB_SNAPSHOT) == 0;
	int rc = is_snapshot ? repository_claim(t) : 0;

	t->builtin->wants_shadows = is_snapshot && builtin_wants_shadows(t);
	if (rc == 0 && is_snapshot)
		rc = builtin_place(t);
	if (rc == 0)
		rc = run(t);
	if (rc == 0 && (is_snapshot || strcmp(t->job.kind, BACKUP_JOB_ROLLBACK) == 0))
		builtin_warn_of_copies(t);
	return rc;
}

int builtin_run_job(struct task *t, int (*run)(struct task *t))
{
	struct store_repository before;
	int rc;

	if (!t->is_writer || !store_target_is_builtin(t->spec.source.key.target))
		return run(t);
	rc = repository_row(t, &before);
	if (rc < 0)
		return rc;
	rc = strcmp(t->job.kind, BACKUP_JOB_DESTROY) == 0 ? destroy(t) : place_and_run(t, run);
	if (rc == -ENOENT && t->spec.accept_loss)
		return 0;
	return t->gen && !t->control.cancel ? finish_job(t, rc, before.node == 0) : rc;
}

/* ---- for a policy ---- */

/* [loop] Fails with -EAGAIN if a scheduled snapshot should wait for a holder that may be rebooting. Without that wait,
 * a reboot would move all snapshots to another node. */
static int check_holders_cb(struct task *t, void *)
{
	struct builtin_view view;
	struct holder_summary summary;

	builtin_load_view(t->backups, t->spec.source.key.uuid, &view);
	summary = summarize_holders(t->backups, &view);
	if (summary.may_reboot && summary.has_spare)
		return err_set(&t->error, -EAGAIN,
			       "a node that holds the snapshots is down; start it, or remove it if it is lost");
	return 0;
}

/* Retention is applied after every snapshot, because old snapshots take space from volumes. After a failure the
 * repository is not released, so that its row keeps the error. */
void builtin_take_scheduled(struct task *t)
{
	struct store_repository before, after;

	if (repository_row(t, &before) < 0 || repository_claim(t) < 0) {
		(void)task_sleep(t, CLAIM_BACKOFF);
		return;
	}
	if (task_call(t, check_holders_cb, NULL) < 0) {
		repository_note(t, BACKUP_FAILED, t->error.text);
		return;
	}
	t->rules.prune_interval = 0;
	take_scheduled(t);
	if (t->gen && !t->control.cancel && repository_row(t, &after) == 0 && after.failures == 0)
		(void)finish_job(t, 0, before.node == 0);
}

/* ---- in the background ---- */

static bool is_running(const struct backups *b, void (*run)(struct task *t))
{
	for (const struct task *t = b->tasks; t; t = t->next)
		if (t->run == run)
			return true;
	return false;
}

static struct task *background_task(void (*run)(struct task *t))
{
	struct task *t = xcalloc(1, sizeof *t);

	t->run = run;
	t->is_managed = true;
	return t;
}

/* Starts a background task that calls @run for the repository @row. */
static void start_for(struct backups *b, const struct store_repository *row, void (*run)(struct task *t))
{
	struct task *t = background_task(run);

	t->is_writer = run == tidy_in_background;
	t->spec.source.key = row->key;
	text_fit(t->spec.source.cluster, sizeof t->spec.source.cluster, b->config.cluster);
	memcpy(t->spec.source.vm, row->vm, sizeof t->spec.source.vm);
	task_start(b, t);
}

/* Returns true while the delay after the last failure of @row lasts. The delay grows with each failure, up to
 * @longest. */
static bool is_backing_off(const struct store_repository *row, usec_t longest)
{
	return row->failures > 0 &&
	       backup_age(row->attempted, clock_cluster()) < backoff_delay(USEC_PER_SEC, longest, row->failures);
}

/* Returns true if this node should tidy the repository @row now. The first holder that is up tidies; if no holder is
 * up, the leader does. */
static bool is_due(const struct backups *b, const struct store_repository *row)
{
	struct builtin_view view;
	struct holder_summary summary;

	if (is_backing_off(row, BACKOFF_MAX))
		return false;
	builtin_load_view(b, row->key.uuid, &view);
	summary = summarize_holders(b, &view);
	if ((summary.has_down || builtin_find_former(&view)) && row->damage[0] &&
	    is_backing_off(row, DAMAGE_BACKOFF_MAX))
		return false;
	if (row->failures > 0 && !summary.has_down && summary.staying >= (row->points ? view.wanted : 0) &&
	    backup_plan_duty(&b->plan, &row->key))
		return false; /* tidying would clear the error of the failing scheduled snapshots */
	return (summary.first ? summary.first == b->config.self : node_leads(b->config.node)) &&
	       needs_tidying(&view, &summary) && !has_writer(b, &row->key) &&
	       !b->site_ops->needs_snapshot(b->config.store, row->vm);
}

/* Starts tidying the next repository that is due. Only one repository is tidied at a time, and one call examines at
 * most BUILTIN_ROWS_PER_STEP of the @n @rows. */
static void start_tidying(struct backups *b, const struct store_repository *rows, size_t n)
{
	for (size_t i = 0; i < n && i < BUILTIN_ROWS_PER_STEP && !is_running(b, tidy_in_background); i++) {
		const struct store_repository *row = &rows[b->builtin->next_row++ % n];

		if (is_due(b, row))
			start_for(b, row, tidy_in_background);
	}
}

static void start_scrub(struct backups *b, const struct store_repository *rows, size_t n)
{
	const struct store_repository *row = is_running(b, builtin_scrub) ? NULL : builtin_next_scrub(b, rows, n);

	if (row)
		start_for(b, row, builtin_scrub);
}

/* Starts a sweep for obsolete and missing copies (erase.c) if a repository has changed, a local copy was opened, or
 * SWEEP_EVERY has passed. The periodic sweep is skipped while there are neither repositories nor local copies. */
static void start_sweep(struct backups *b, const struct store_repository *rows, size_t n, usec_t now)
{
	struct builtin *builtin = b->builtin;
	struct store_stamp stamp = {.count = n};
	bool is_changed;

	for (size_t i = 0; i < n; i++)
		stamp.latest = rows[i].version > stamp.latest ? rows[i].version : stamp.latest;
	is_changed = stamp.count != builtin->swept.count || stamp.latest != builtin->swept.latest;
	if (is_running(b, builtin_sweep) ||
	    (!is_changed && !builtin->was_opened && (now < builtin->next_sweep || (n == 0 && builtin->is_unused))))
		return;
	builtin->swept = stamp;
	builtin->was_opened = false;
	builtin->next_sweep = now + SWEEP_EVERY;
	task_start(b, background_task(builtin_sweep));
}

/* Records since when each node has been unreachable. */
static void track_down_nodes(struct backups *b, usec_t now)
{
	for (node_id_t node = 1; node <= NODES_MAX; node++) {
		usec_t *since = &b->builtin->down_since[node];

		if (node == b->config.self || net_peer_is_up(b->config.net, node))
			*since = 0;
		else if (*since == 0)
			*since = now;
	}
}

void builtin_step(struct backups *b, usec_t now)
{
	const struct store_repository *rows = b->plan.rows;
	size_t first = 0, n = 0;

	if (now < b->builtin->next_step)
		return;
	b->builtin->next_step = now + STEP_EVERY;
	if (b->tasks)
		builtin_update_reserve(b);
	while (first < b->plan.n_rows && !store_target_is_builtin(rows[first].key.target))
		first++;
	while (first + n < b->plan.n_rows && store_target_is_builtin(rows[first + n].key.target))
		n++;
	rows = n ? rows + first : NULL;
	track_down_nodes(b, now);
	start_tidying(b, rows, n);
	start_scrub(b, rows, n);
	start_sweep(b, rows, n, now);
}

/* SPDX-License-Identifier: Apache-2.0
 * Reconciles this node's tasks with the replicated state: starts scheduled backups, assigns backup jobs to this node,
 * and cancels tasks that are no longer wanted. On the leader, it also starts drills and cleans up abandoned
 * restores. */
#include "features/snapshots/builtin.h"
#include "features/backup/drill.h"
#include "features/backup/restore_order.h"
#include "features/second_site/deltas.h"
#include "features/second_site/objects.h"
#include "features/metrics/runs.h"
#include "store/volumes/fetch.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define STEP_EVERY           (200 * USEC_PER_MS)
#define STEP_SOON            (30 * USEC_PER_MS) /* the delay after a proposal, which may have assigned a job */
#define PROGRESS_EVERY       (500 * USEC_PER_MS)
#define QUERY_TIME_MAX       (120 * USEC_PER_SEC)
#define DRY_RUN_TIME_MAX     (20 * USEC_PER_SEC) /* for a rollback's dry run; less than the client's timeout */
#define PRECHECK_TIME_MAX    (10 * USEC_PER_SEC) /* for the check before a rollback; the job checks again */
#define QUERIES_MAX          16
#define VIEWER_QUERIES_MAX   12 /* lower, to leave slots for the listings that restores need */
#define SCHEDULED_PER_TARGET 3  /* per target, so that a hanging target does not delay the others */

/* ---- tasks ---- */

static bool is_same_key(const struct repository_key *a, const struct repository_key *b)
{
	return strcmp(a->target, b->target) == 0 && strcmp(a->uuid, b->uuid) == 0;
}

/* Counts the tasks with the body @run that use @target, or any target if that is NULL. Exports do not count, because
 * they never end by themselves. Rebuilds do not count, and queries need a NULL @target: their threads change
 * spec.source, so the loop must not read it. */
static size_t count_tasks(const struct backups *b, void (*run)(struct task *t), const char *target)
{
	size_t n = 0;

	for (const struct task *t = b->tasks; t; t = t->next)
		n += t->run == run && strcmp(t->job.kind, BACKUP_JOB_EXPORT) != 0 &&
		     strcmp(t->job.kind, BACKUP_JOB_REBUILD) != 0 &&
		     (t->is_writer || !backup_job_writes(t->job.kind)) && /* skips a prune that waits for a reader */
		     (!target || strcmp(t->spec.source.key.target, target) == 0);
	return n;
}

static bool has_writer(const struct backups *b, const struct repository_key *key)
{
	for (const struct task *t = b->tasks; t; t = t->next)
		if (t->is_writer && is_same_key(&t->spec.source.key, key))
			return true;
	return false;
}

/* Returns whether the jobs @a and @b belong to different projects. Two projects can have backups under the same
 * name. */
static bool are_of_two_projects(struct store *store, const struct store_job *a, const struct store_job *b)
{
	char first[NAME_BYTES_MAX], second[NAME_BYTES_MAX];

	return store_project_of(store, "job", a->id, first) && store_project_of(store, "job", b->id, second) &&
	       first[0] && second[0] && strcmp(first, second) != 0;
}

/* Returns whether this node has a task with the same kind, object and project as @job. That includes the task of a
 * cancelled job, whose process may still be writing to the VM's disks. */
static bool has_task_like(const struct backups *b, const struct store_job *job)
{
	for (const struct task *t = b->tasks; t; t = t->next)
		if (strcmp(t->job.kind, job->kind) == 0 && strcmp(t->job.object, job->object) == 0 &&
		    !are_of_two_projects(b->config.store, &t->job, job))
			return true;
	return false;
}

static void answer(struct backups *b, struct task *t)
{
	b->config.answer(t->request, t->answer.len ? 0 : t->error.code, t->error.text, &t->answer);
	t->request = NULL;
}

/* Reports the progress or the end of a scheduled backup or snapshot, and ignores other tasks. A task that ends with
 * neither a point nor an error of its own was cancelled or has moved to another node, and is reported as abandoned. */
static void note_scheduled(const struct backups *b, const struct task *t, bool has_ended)
{
	struct run run = {.kind = t->run == take_scheduled ? RUN_BACKUP : RUN_SNAPSHOT,
			  .done_bytes = t->control.done,
			  .total_bytes = t->control.total};

	if (t->run != take_scheduled && t->run != builtin_take_scheduled)
		return;
	text_fit(run.object, sizeof run.object, t->spec.source.vm);
	text_fit(run.target, sizeof run.target, t->spec.source.key.target);
	if (has_ended && (t->taken[0] || (t->error.code && t->error.code != -EREMOTE && !t->control.cancel))) {
		run.ended = clock_cluster();
		run.has_failed = !t->taken[0];
		text_fit(run.error, sizeof run.error, run.has_failed ? t->error.text : "");
	} else if (has_ended) {
		run.ended = RUN_ABANDONED;
	}
	b->config.note_run(b->config.api, &t->spec.source.key, &run);
}

/* Frees the tasks whose threads have ended, after answering their requests. */
static void reap(struct backups *b)
{
	for (struct task **at = &b->tasks, *t; (t = *at);) {
		if (!t->thread.has_ended) {
			at = &t->next;
			continue;
		}
		if (t->request)
			answer(b, t);
		note_scheduled(b, t, true);
		*at = t->next;
		task_free(t);
	}
}

static void send_progress(const struct backups *b, struct task *t)
{
	call_send(b->config.caller, "job.progress",
		  ARGS(ARG_STR("name", t->job.id), ARG_U64("attempt", t->job.attempt), ARG_U64("done", t->control.done),
		       ARG_U64("total", t->control.total), ARG_IF(t->point_time, ARG_U64("point_time", t->point_time)),
		       ARG_IF(t->waiting[0], ARG_STR("waiting", t->waiting))),
		  NULL, NULL);
}

/* Returns whether the task @t should keep running: its query has time left, or its duty or job attempt still exists.
 * Tasks that another module manages are always wanted. */
static bool is_wanted(const struct backups *b, const struct task *t, usec_t now)
{
	struct store_job job;

	if (sites_manage(t) || senders_manage(t) || channels_manage(t) || config_watch_manages(t) ||
	    t->builtin.is_background)
		return true;
	if (t->deadline)
		return now < t->deadline;
	if (!t->job.id[0])
		return backup_plan_duty(&b->plan, &t->spec.source.key) != NULL;
	return store_job(b->config.store, t->job.id, &job) && job.state == JOB_RUNNING && job.attempt == t->job.attempt;
}

/* Cancels the task @t if it is no longer wanted, and otherwise reports its progress. */
static void watch(const struct backups *b, struct task *t, usec_t now)
{
	note_scheduled(b, t, false);
	if (!is_wanted(b, t, now)) {
		t->control.cancel = true;
	} else if (t->job.id[0] && (t->control.total || t->point_time || t->has_waited) && now >= t->next_progress) {
		t->next_progress = now + PROGRESS_EVERY;
		send_progress(b, t);
	}
}

/* ---- proposals to the leader: one at a time, and without retries, because the next step decides again ---- */

static void proposed_cb(void *ctx, const struct reply *)
{
	struct backups *b = ctx;

	b->is_proposing = false;
	b->next_step = clock_boottime() + STEP_SOON;
}

/* Sends @commands to the leader as one log entry, and frees them. */
static void propose(struct backups *b, struct buf *commands)
{
	b->is_proposing = true;
	call_change(b->config.caller, "backup.report", ARGS(ARG_BIN("commands", commands->data, commands->len)),
		    proposed_cb, b);
	buf_free(commands);
}

/* ---- jobs ---- */

static bool only_deletes(const struct store_job *job)
{
	return strcmp(job->kind, BACKUP_JOB_FORGET) == 0 || strcmp(job->kind, BACKUP_JOB_PRUNE) == 0 ||
	       strcmp(job->kind, BACKUP_JOB_DESTROY) == 0;
}

/* Returns the node for a @job that writes to the repository of @subject: normally the node that takes its backups. A
 * job that only deletes needs no disks, and runs there only to avoid a change of owner. If that node is down, the
 * result for such a job is 0, which means the leader. */
static node_id_t writer_of(const struct backups *b, const struct store_job *job, const struct subject *subject)
{
	node_id_t node = take_node(&b->config, subject);

	return node && node != b->config.self && only_deletes(job) && !net_peer_is_up(b->config.net, node) ? 0 : node;
}

/* Returns the node that must run @job. Returns 0 if any node could, in which case the leader runs it. */
static node_id_t node_of(const struct backups *b, const struct store_job *job, const struct backup_job *spec)
{
	struct subject subject;
	struct store_restoring rows[VM_DISKS_MAX];
	size_t n = store_restoring(b->config.store, job->id, rows);
	struct store_volume v;

	for (size_t i = 0; i < n; i++)
		if (store_volume_by_id(b->config.store, rows[i].volume, &v) &&
		    (v.filling || store_volume_is_fetching(&v)) && !v.deleting)
			return v.primary;
	if (n == 0 && backup_job_writes(job->kind) &&
	    subject_find(b->config.store, b->config.node, spec->source.vm, spec->source.key.uuid, &subject))
		return writer_of(b, job, &subject);
	return spec->node;
}

/* Returns whether the pending @job must not start yet, because it pauses after a failure or its target is busy. A guest
 * may be waiting for an instant restore, so such a job has only short pauses and ignores the target's limit. Only its
 * background copy observes that limit. */
static bool must_wait(const struct backups *b, const struct store_job *job, const struct backup_job *spec)
{
	const char *target = spec->source.key.target;
	struct store_job first = *job;

	if (spec->instant && store_job_is_fetching(b->config.store, job->id))
		first.attempt = 1;
	if (job->error[0] && !job_is_due(&first, clock_cluster()))
		return true;
	if ((spec->instant && backup_job_restores(job->kind)) || strcmp(job->kind, BACKUP_JOB_SITE) == 0)
		return false; /* the job of a plan only waits, for sync passes that have a limit of their own */
	if (strcmp(job->kind, BACKUP_JOB_RESTORE) == 0)
		return restore_must_wait(b, job, target);
	return count_tasks(b, backup_job_run, target) >= JOBS_PER_TARGET;
}

/* Proposes to assign the pending @job to this node, if it must run here and may start now. */
static void assign(struct backups *b, const struct store_job *job, const struct backup_job *spec)
{
	struct command_job_update update = {.action = JOB_ASSIGN, .attempt = job->attempt, .node = b->config.self};
	node_id_t node = node_of(b, job, spec);
	struct buf commands = {0};

	if ((node ? node != b->config.self : !node_leads(b->config.node)) || must_wait(b, job, spec))
		return;
	memcpy(update.id, job->id, sizeof update.id);
	message_encode(&command_job_update_type, &update, &commands);
	propose(b, &commands);
}

static void start_job(struct backups *b, const struct store_job *job, const struct backup_job *spec)
{
	bool is_writer = backup_job_writes(job->kind) && !spec->instant;
	struct task *t;

	if (is_writer && has_writer(b, &spec->source.key))
		return;
	t = xcalloc(1, sizeof *t);
	t->run = backup_job_run;
	t->job = *job;
	t->spec = *spec;
	t->rules = backup_plan_rules(&b->plan, backup_plan_duty(&b->plan, &spec->source.key));
	t->is_writer = is_writer;
	log_info("job %s: starting %s of %s, attempt %u", job->id, job->kind, job->object, job->attempt);
	task_start(b, t);
}

/* Assigns and starts the backup jobs that this node must run. Returns whether a drill is active in the cluster. */
static bool run_jobs(struct backups *b)
{
	size_t n;
	const struct store_job *jobs = jobs_all(b->config.jobs, &n);
	bool has_drill = false;

	for (size_t i = 0; i < n; i++) {
		const struct store_job *job = &jobs[i];
		struct backup_job spec;

		if (job->state == JOB_SUCCEEDED && strcmp(job->kind, BACKUP_JOB_ROLLBACK) == 0)
			backup_plan_note_rollback(&b->plan, job->object, job->updated);
		if (job->state > JOB_RUNNING || !store_job_is_backup(job->kind))
			continue;
		has_drill |= strcmp(job->kind, BACKUP_JOB_DRILL) == 0;
		if (has_task_like(b, job) || (job->state == JOB_RUNNING && job->node != b->config.self))
			continue;
		if (!backup_job_load(b->config.store, job->id, &spec))
			spec = (struct backup_job){0};
		if (job->state == JOB_RUNNING)
			start_job(b, job, &spec);
		else if (!b->is_proposing)
			assign(b, job, &spec);
	}
	return has_drill;
}

/* ---- policies ---- */

/* Returns whether this node is the one that backs up the subject of @duty, and the subject's disks are complete. */
static bool can_back_up_here(const struct backups *b, const struct backup_duty *duty)
{
	struct subject s;

	if (!subject_find(b->config.store, b->config.node, duty->vm, duty->key.uuid, &s))
		return false;
	for (size_t i = 0; i < s.n_disks; i++)
		if (s.disks[i].filling || fetch_is_unfinished(s.disks[i].fetch))
			return false;
	return (!s.vm || s.n_disks > 0) && take_node(&b->config, &s) == b->config.self;
}

static task_run run_of(const struct backup_duty *duty)
{
	return duty && store_target_is_builtin(duty->key.target) ? builtin_take_scheduled : take_scheduled;
}

static bool is_due(const struct backups *b, const struct backup_duty *duty, usec_t wall)
{
	return backup_is_due(&b->plan, duty, wall) || (b->sites && senders_want_point(b, &duty->key));
}

/* Returns the due backup that this node can start and whose last attempt is the oldest, or NULL. */
static const struct backup_duty *choose_duty(const struct backups *b)
{
	const struct backup_plan *plan = &b->plan;
	const struct backup_duty *best = NULL;
	usec_t wall = clock_cluster();

	for (size_t i = 0; i < plan->n_duties; i++) {
		const struct backup_duty *duty = &plan->duties[i];

		if (!is_due(b, duty, wall) || !can_back_up_here(b, duty) || has_writer(b, &duty->key) ||
		    count_tasks(b, run_of(duty), duty->key.target) >= SCHEDULED_PER_TARGET)
			continue;
		if (!best ||
		    backup_plan_row(plan, &duty->key)->attempted < backup_plan_row(plan, &best->key)->attempted)
			best = duty;
	}
	return best;
}

static usec_t last_verification(const struct backup_plan *plan, const struct backup_duty *duty)
{
	const struct store_repository *row = backup_plan_row(plan, &duty->key);

	return row->sampled > row->sample_started ? row->sampled : row->sample_started;
}

/* Returns the due verification that has waited longest, or NULL. Only one runs per target at a time. A verification
 * only reads, so backups continue meanwhile. */
static const struct backup_duty *choose_verification(const struct backups *b)
{
	const struct backup_plan *plan = &b->plan;
	const struct backup_duty *best = NULL;
	usec_t wall = clock_cluster();

	for (size_t i = 0; i < plan->n_duties; i++) {
		const struct backup_duty *duty = &plan->duties[i];

		if (!backup_verification_is_due(plan, duty, wall) || !can_back_up_here(b, duty) ||
		    count_tasks(b, repository_verify_scheduled, duty->key.target) > 0)
			continue;
		if (!best || last_verification(plan, duty) < last_verification(plan, best))
			best = duty;
	}
	return best;
}

static void start_duty(struct backups *b, const struct backup_duty *duty, void (*run)(struct task *t))
{
	struct task *t;

	if (!duty)
		return;
	t = xcalloc(1, sizeof *t);
	t->run = run;
	t->spec.source.key = duty->key;
	text_fit(t->spec.source.cluster, sizeof t->spec.source.cluster, b->config.cluster);
	memcpy(t->spec.source.vm, duty->vm, sizeof t->spec.source.vm);
	t->rules = backup_plan_rules(&b->plan, duty);
	t->is_writer = run != repository_verify_scheduled;
	note_scheduled(b, t, false);
	task_start(b, t);
}

/* Appends the commands that start the due drill that has waited longest, if any. Drills run one at a time, because each
 * takes the disk space and the memory of a VM. */
static void begin_drill(struct backups *b, struct buf *ret)
{
	const struct backup_plan *plan = &b->plan;
	const struct store_repository *best = NULL;
	char id[NAME_BYTES_MAX];

	for (size_t i = 0; i < plan->n_duties; i++) {
		const struct store_repository *row = backup_plan_row(plan, &plan->duties[i].key);

		if (backup_drill_is_due(plan, &plan->duties[i], clock_cluster()) &&
		    (!best || row->drill.started < best->drill.started))
			best = row;
	}
	if (!best)
		return;
	(void)snprintf(id, sizeof id, "%010llx", (unsigned long long)(random_u64() >> 24));
	backups_begin_drill(b, id, best, "", ret);
}

/* Proposes at most one of the leader's changes: cleaning up an abandoned restore, starting a drill, or removing
 * leftovers. */
static void leader_step(struct backups *b, bool has_drill)
{
	struct command_restore_end end = {0};
	struct buf commands = {0};

	if (store_abandoned_restore(b->config.store, end.job))
		message_encode(&command_restore_end_type, &end, &commands);
	else if (!has_drill)
		begin_drill(b, &commands);
	if (commands.len == 0)
		sites_tidy(b, &commands);
	if (commands.len == 0)
		drills_tidy(b, &commands);
	if (commands.len > 0)
		propose(b, &commands);
}

/* ---- the public interface ---- */

void backups_step(struct backups *b)
{
	const struct backups_config *config = &b->config;
	usec_t now = clock_boottime();
	const struct backup_duty *duty;
	bool has_drill;

	if (b->tasks) {
		job_gate_serve(b->gate);
		reap(b);
	}
	if (now < b->next_step)
		return;
	b->next_step = now + STEP_EVERY;
	backup_plan_refresh(&b->plan, config->store, config->node);
	for (struct task *t = b->tasks; t; t = t->next)
		watch(b, t, now);
	/* A restarted node first catches up with the log, so that it does not repeat a job attempt that is over. */
	if (!node_lease_valid(config->node) || !node_knows(config->node))
		return;
	has_drill = run_jobs(b);
	sites_step(b);
	config_watch_step(b);
	duty = choose_duty(b);
	start_duty(b, duty, run_of(duty));
	start_duty(b, choose_verification(b), repository_verify_scheduled);
	caches_step(b, now);
	probes_step(b, now);
	expiry_step(b, now);
	builtin_step(b, now);
	if (node_leads(config->node) && !b->is_proposing && now >= b->next_lead) {
		b->next_lead = now + USEC_PER_SEC;
		leader_step(b, has_drill);
	}
}

static void start_query(struct backups *b, struct request *r, const struct backup_query *query,
			const struct backup_job *spec, void (*run)(struct task *t))
{
	struct task *t;

	if (b->is_closing || count_tasks(b, run, NULL) >= (query->is_viewer ? VIEWER_QUERIES_MAX : QUERIES_MAX)) {
		if (r)
			b->config.answer(r, PROTO_E_TOO_MANY, "too many concurrent listings of backups: try again",
					 NULL);
		return;
	}
	t = xcalloc(1, sizeof *t);
	t->run = run;
	t->request = r;
	t->query = *query;
	t->spec = *spec;
	t->deadline = clock_boottime() + (query->time_max ? query->time_max : QUERY_TIME_MAX);
	task_start(b, t);
}

void backups_start_query(struct backups *b, struct request *r, const struct backup_query *query,
			 void (*run)(struct task *t))
{
	start_query(b, r, query, &(struct backup_job){0}, run);
}

void backups_check_rollback(struct backups *b, struct request *r, const struct backup_job *job, uint64_t index,
			    bool is_dry_run)
{
	const struct backup_query query = {.index = index,
					   .time_max = is_dry_run ? DRY_RUN_TIME_MAX : PRECHECK_TIME_MAX};

	start_query(b, r, &query, job, is_dry_run ? rollback_dry_run : rollback_precheck);
}

void backups_dry_run_deletion(struct backups *b, struct request *r, const struct backup_job *job)
{
	start_query(b, r, &(struct backup_query){0}, job, repository_dry_run);
}

void backups_query(struct backups *b, struct request *r, const struct backup_query *query)
{
	backups_start_query(b, r, query, points_run);
}

const struct backup_plan *backups_plan(const struct backups *b)
{
	return &b->plan;
}

struct backups *backups_open(const struct backups_config *config)
{
	struct backups *b = xcalloc(1, sizeof *b);

	b->config = *config;
	b->plan.changes = UINT64_MAX;
	b->gate = job_gate_open(config->loop);
	builtin_open(b);
	return b;
}

void backups_close(struct backups *b)
{
	b->is_closing = true;
	for (struct task *t = b->tasks; t; t = t->next) {
		t->control.cancel = true;
		if (t->request)
			b->config.answer(t->request, PROTO_E_UNREACHABLE, "kedged is stopping on this node", NULL);
		t->request = NULL;
	}
	job_gate_close(b->gate);
}

struct backups *backups_free(struct backups *b)
{
	if (!b)
		return NULL;
	for (struct task *t; (t = b->tasks);) {
		b->tasks = t->next;
		task_free(t);
	}
	job_gate_free(b->gate);
	sites_free(b);
	builtin_free(b);
	backup_plan_free(&b->plan);
	free(b);
	return NULL;
}

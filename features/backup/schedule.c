/* SPDX-License-Identifier: Apache-2.0
 * Starts the backups and verifications that the policies demand on this node, and cancels the tasks that are no longer
 * wanted. On the leader, it also starts drills and cleans up abandoned restores. agent/job/runner.c runs the jobs. */
#include "features/backup/internal.h"
#include "features/backup/drill.h"
#include "features/backup/pause.h"
#include "features/metrics/runs.h"
#include "store/volumes/fetch.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define STEP_EVERY           (200 * USEC_PER_MS)
#define SCHEDULED_PER_TARGET 3 /* per target, so that a hanging target does not delay the others */

/* ---- tasks ---- */

/* Counts the tasks with the body @run that use @target. */
static size_t count_tasks(const struct backups *b, task_run run, const char *target)
{
	size_t n = 0;

	for (const struct task *t = b->tasks; t; t = t->next)
		n += t->run == run && strcmp(t->spec.source.key.target, target) == 0;
	return n;
}

static void answer(struct backups *b, struct task *t)
{
	if (t->answer.len == 0 && t->error.code)
		b->config.fail(t->request, t->error.code, t->error.text, &t->error.keys);
	else
		b->config.answer(t->request, 0, t->error.text, &t->answer);
	t->request = NULL;
}

/* Reports the progress or the end of a scheduled backup or snapshot, and ignores other tasks. A task that ends with
 * neither a point nor an error of its own was cancelled or has moved to another node, and is reported as abandoned. */
static void note_scheduled(const struct backups *b, const struct task *t, bool has_ended)
{
	struct run run = {.kind = t->run == take_scheduled ? RUN_BACKUP : RUN_SNAPSHOT,
			  .done_bytes = t->control.done,
			  .total_bytes = t->control.total};

	if (t->run != take_scheduled && t->run != b->builtin_ops->take_scheduled)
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

/* Returns whether the task @t should keep running: its query has time left, or its duty exists and is not paused. The
 * task of a job or of another module is always wanted. */
static bool is_wanted(const struct backups *b, const struct task *t, usec_t now)
{
	const struct backup_duty *duty;

	if (t->is_managed || t->deadline)
		return t->is_managed || now < t->deadline;
	duty = backup_plan_duty(&b->plan, &t->spec.source.key);
	return duty && !backup_paused_until(&b->plan, duty, clock_cluster());
}

/* ---- proposals to the leader: one at a time, and without retries, because the next step decides again ---- */

static void proposed_cb(void *ctx, const struct reply *)
{
	struct backups *b = ctx;

	b->is_proposing = false;
}

/* Sends @commands to the leader as one log entry, and frees them. */
static void propose(struct backups *b, struct buf *commands)
{
	b->is_proposing = true;
	call_change(b->config.caller, "backup.report", ARGS(ARG_BIN("commands", commands->data, commands->len)),
		    proposed_cb, b);
	buf_free(commands);
}

/* Notes the rollbacks, which make a backup due. Returns whether a drill is active in the cluster. */
static bool review_jobs(struct backups *b)
{
	size_t n;
	const struct store_job *jobs = jobs_all(b->config.jobs, &n);
	bool has_drill = false;

	for (const struct store_job *job = jobs; job < jobs + n; job++) {
		if (job->state == JOB_SUCCEEDED && strcmp(job->kind, BACKUP_JOB_ROLLBACK) == 0)
			backup_plan_note_rollback(&b->plan, job->object, job->updated);
		has_drill |= job->state <= JOB_RUNNING && strcmp(job->kind, BACKUP_JOB_DRILL) == 0;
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

static task_run run_of(const struct backups *b, const struct backup_duty *duty)
{
	return duty && store_target_is_builtin(duty->key.target) ? b->builtin_ops->take_scheduled : take_scheduled;
}

static bool is_due(const struct backups *b, const struct backup_duty *duty, usec_t wall)
{
	return backup_is_due(&b->plan, duty, wall) ||
	       (b->site_ops->wants_point(b, &duty->key) && !backup_paused_until(&b->plan, duty, wall));
}

/* Returns the due backup that this node can start and whose last attempt is the oldest, or NULL. */
static const struct backup_duty *choose_duty(const struct backups *b)
{
	const struct backup_plan *plan = &b->plan;
	const struct backup_duty *best = NULL;
	usec_t wall = clock_cluster();

	for (size_t i = 0; i < plan->n_duties; i++) {
		const struct backup_duty *duty = &plan->duties[i];

		if (!is_due(b, duty, wall) || !can_back_up_here(b, duty) || backups_have_writer(b, &duty->key) ||
		    count_tasks(b, run_of(b, duty), duty->key.target) >= SCHEDULED_PER_TARGET)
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
		b->site_ops->tidy(b, &commands);
	if (commands.len == 0)
		drills_tidy(b, &commands);
	if (commands.len == 0)
		records_make_room(b, &commands);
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
	for (struct task *t = b->tasks; t; t = t->next) {
		note_scheduled(b, t, false);
		if (!is_wanted(b, t, now))
			t->control.cancel = true;
	}
	/* A restarted node first catches up with the log, so that it does not repeat a backup. */
	if (!node_lease_valid(config->node) || !node_knows(config->node))
		return;
	has_drill = review_jobs(b);
	b->site_ops->step(b);
	duty = choose_duty(b);
	start_duty(b, duty, run_of(b, duty));
	start_duty(b, choose_verification(b), repository_verify_scheduled);
	caches_step(b, now);
	probes_step(b, now);
	expiry_step(b, now);
	b->builtin_ops->step(b, now);
	if (node_leads(config->node) && !b->is_proposing && now >= b->next_lead) {
		b->next_lead = now + USEC_PER_SEC;
		leader_step(b, has_drill);
	}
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
	return b;
}

void backups_register_builtin(struct backups *b, const struct builtin_ops *ops, struct builtin *state)
{
	CHECK(!b->builtin_ops && !b->tasks);
	b->builtin_ops = ops;
	b->builtin = state;
}

void backups_register_site(struct backups *b, const struct site_ops *ops, struct sites *state)
{
	CHECK(!b->site_ops && !b->tasks);
	b->site_ops = ops;
	b->sites = state;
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
	b->site_ops->free(b);
	b->builtin_ops->free(b);
	backup_plan_free(&b->plan);
	free(b);
	return NULL;
}

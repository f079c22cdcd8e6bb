/* SPDX-License-Identifier: Apache-2.0
 * Reconciles this node's attempts with the replicated state.
 *
 * A slot is free, then working, then reporting. It repeats its report until the applied state shows that the attempt
 * is over, so a lost request or response needs no special handling. */
#include "agent/job/attempt.h"
#include "agent/job/lanes.h"
#include "agent/service/service.h"
#include "base/mask.h"
#include "base/shorten.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <uv.h>

#define STEP_EVERY   (200 * USEC_PER_MS)
#define REPORT_EVERY USEC_PER_SEC
#define SLOTS        ((size_t)JOB_LANES * JOBS_PER_NODE)

struct slot {
	enum { SLOT_FREE, SLOT_WORKING, SLOT_REPORTING } state;
	uv_work_t work;
	const struct job_kind *kind;
	struct job_attempt attempt;
	int rc; /* this and @error belong to the pool thread while the slot is working */
	struct err error;
	bool is_sending;
	usec_t next_report;
};

struct jobs {
	struct jobs_config config;
	struct job_gate *gate;
	struct store_job *rows;
	size_t n_rows;
	uint64_t changes; /* store_changes() when @rows was read */
	usec_t next_step;
	bool is_proposing;
	struct slot slots[SLOTS];
	struct job_progress progress[JOBS_ACTIVE_MAX];
	uv_work_t sweep;
	struct buf kept; /* the job IDs whose files the latest sweep keeps */
	bool is_sweeping;
};

const struct worker_settings *jobs_settings(const struct jobs *jobs)
{
	return jobs->config.settings;
}

const struct store_job *jobs_all(struct jobs *jobs, size_t *ret_n)
{
	static struct store_job none; /* callers compute the end, which C11 does not define for NULL */

	if (jobs->changes != store_changes(jobs->config.store)) {
		jobs->changes = store_changes(jobs->config.store);
		free(jobs->rows);
		jobs->n_rows = store_jobs(jobs->config.store, &jobs->rows);
	}
	*ret_n = jobs->n_rows;
	return jobs->rows ? jobs->rows : &none;
}

static bool is_current(const struct jobs *jobs, const char *id, uint64_t attempt)
{
	struct store_job job;

	return store_job(jobs->config.store, id, &job) && job.state == JOB_RUNNING && job.attempt == attempt;
}

void jobs_set_progress(struct jobs *jobs, const struct job_progress *progress)
{
	size_t i = 0;

	while (i < JOBS_ACTIVE_MAX && strcmp(jobs->progress[i].id, progress->id) != 0)
		i++;
	if (i == JOBS_ACTIVE_MAX)
		for (i = 0; i < JOBS_ACTIVE_MAX; i++)
			if (!is_current(jobs, jobs->progress[i].id, jobs->progress[i].attempt))
				break;
	if (i < JOBS_ACTIVE_MAX && is_current(jobs, progress->id, progress->attempt))
		jobs->progress[i] = *progress;
}

const struct job_progress *jobs_progress(const struct jobs *jobs, const struct store_job *job)
{
	for (size_t i = 0; job->state == JOB_RUNNING && i < JOBS_ACTIVE_MAX; i++)
		if (strcmp(jobs->progress[i].id, job->id) == 0 && jobs->progress[i].attempt == job->attempt)
			return &jobs->progress[i];
	return NULL;
}

static void work_cb(uv_work_t *work)
{
	struct slot *s = work->data;

	s->rc = s->kind ? s->kind->run(&s->attempt, &s->error)
			: err_set(&s->error, -ENOTSUP, "the node does not support this kind of job: upgrade it");
}

static void worked_cb(uv_work_t *work, int status)
{
	struct slot *s = work->data;

	(void)status;
	/* If the attempt has failed or is superseded, the files are collected like any other unused ones. */
	for (size_t at = 0; at < s->attempt.files.len; at += DIGEST_BYTES_MAX)
		core_adopt_image(s->attempt.config->core, (const char *)s->attempt.files.data + at);
	s->state = SLOT_REPORTING;
	s->next_report = 0;
}

static void ensure_started(struct jobs *jobs, const struct store_job *job)
{
	size_t first = (size_t)job_lane_of(job->kind) * JOBS_PER_NODE;
	struct slot *s = NULL;

	for (size_t i = first; i < first + JOBS_PER_NODE; i++)
		if (jobs->slots[i].state == SLOT_FREE)
			s = &jobs->slots[i];
		else if (strcmp(jobs->slots[i].attempt.job.id, job->id) == 0)
			return;
	if (!s)
		return;
	*s = (struct slot){.state = SLOT_WORKING, .work.data = s, .attempt = {.config = &jobs->config, .job = *job}};
	s->attempt.gate = jobs->gate;
	s->kind = jobs->config.find_kind(job->kind);
	store_job_spec(jobs->config.store, job->id, &s->attempt.spec);
	log_info("job %s: starting %s of %s, attempt %u", job->id, job->kind, job->object, job->attempt);
	CHECK(service_queue_work(jobs->config.loop, &s->work, work_cb, worked_cb) == 0);
}

static void progress_sent_cb(void *ctx, const struct reply *)
{
	((struct slot *)ctx)->is_sending = false;
}

/* A refused effect, such as an image name that was taken meanwhile, fails the job. */
static void outcome_sent_cb(void *ctx, const struct reply *reply)
{
	int code = reply->error.code;
	struct slot *s = ctx;

	if (s->rc == 0 && (code == PROTO_E_EXISTS || code == PROTO_E_INVALID || code == PROTO_E_TOO_MANY)) {
		s->rc = -EINVAL;
		s->error = reply->error;
	}
	s->is_sending = false;
}

static void report_outcome(const struct jobs *jobs, struct slot *s, const struct arg *progress)
{
	const struct buf *effect = &s->attempt.effect;
	char error[JOB_TEXT_BYTES_MAX];
	struct err masked = s->error;

	mask_text(masked.text, ""); /* it may quote an outside server */
	text_shorten(error, sizeof error, masked.text);
	call_change(jobs->config.caller, "job.finish",
		    ARGS(ARG_ALL(progress), ARG_STR("error", s->rc == 0 ? s->attempt.result : error),
			 s->rc == 0 ? ARG_BIN("effect", effect->data, effect->len)
				    : ARG_BOOL("permanent", s->rc == -EINVAL)),
		    outcome_sent_cb, s);
}

static void report(const struct jobs *jobs, struct slot *s)
{
	const struct job_attempt *a = &s->attempt;
	const struct arg *progress = ARGS(ARG_STR("name", a->job.id), ARG_U64("attempt", a->job.attempt),
					  ARG_U64("done", a->control.done), ARG_U64("total", a->control.total));

	s->is_sending = true;
	if (s->state == SLOT_REPORTING)
		report_outcome(jobs, s, progress);
	else
		call_send(jobs->config.caller, "job.progress", progress, progress_sent_cb, s);
}

static void release(struct slot *s)
{
	buf_free(&s->attempt.spec);
	buf_free(&s->attempt.effect);
	buf_free(&s->attempt.files);
	pending_call_forget(&s->attempt.call);
	s->state = SLOT_FREE;
}

static void slot_step(const struct jobs *jobs, struct slot *s, usec_t now)
{
	if (s->state == SLOT_FREE)
		return;
	if (!is_current(jobs, s->attempt.job.id, s->attempt.job.attempt)) {
		s->attempt.control.cancel = true;
		if (s->state == SLOT_REPORTING && !s->is_sending)
			release(s);
	} else if (!s->is_sending && now >= s->next_report) {
		s->next_report = now + REPORT_EVERY;
		report(jobs, s);
	}
}

static void proposed_cb(void *ctx, int status, const struct store_result *result)
{
	(void)status; /* the next step decides again */
	(void)result;
	((struct jobs *)ctx)->is_proposing = false;
}

static void sweep_cb(uv_work_t *work)
{
	const struct jobs *jobs = work->data;

	job_sweep_downloads(images_folder(jobs->config.core->images), (const char *)jobs->kept.data);
}

static void swept_cb(uv_work_t *work, int status)
{
	(void)status;
	((struct jobs *)work->data)->is_sweeping = false;
}

/* A partial download is kept while its job is active, because a later attempt may return to this node. */
static void sweep(struct jobs *jobs)
{
	struct buf keep = {0};

	for (size_t i = 0; i < jobs->n_rows; i++)
		if (jobs->rows[i].state <= JOB_RUNNING)
			buf_printf(&keep, "/%s/", jobs->rows[i].id);
	for (size_t i = 0; i < SLOTS; i++)
		if (jobs->slots[i].state == SLOT_WORKING)
			buf_printf(&keep, "/%s/", jobs->slots[i].attempt.job.id);
	buf_append(&keep, "", 1);
	if (jobs->kept.len == keep.len && memcmp(jobs->kept.data, keep.data, keep.len) == 0) {
		buf_free(&keep);
		return;
	}
	buf_free(&jobs->kept);
	jobs->kept = keep;
	jobs->is_sweeping = true;
	jobs->sweep.data = jobs;
	CHECK(service_queue_work(jobs->config.loop, &jobs->sweep, sweep_cb, swept_cb) == 0);
}

void jobs_step(struct jobs *jobs)
{
	const struct jobs_config *c = &jobs->config;
	usec_t now = clock_boottime();
	const struct store_job *rows;
	struct buf entry = {0};
	size_t n;

	job_gate_serve(jobs->gate);
	if (now < jobs->next_step)
		return;
	jobs->next_step = now + STEP_EVERY;
	rows = jobs_all(jobs, &n);
	for (size_t i = 0; i < SLOTS; i++)
		slot_step(jobs, &jobs->slots[i], now);
	/* A restarted node catches up first, so that it does not repeat an attempt that is over. */
	if (node_lease_valid(c->node) && node_knows(c->node) && !jobs->is_sweeping) {
		for (size_t i = 0; i < n; i++)
			if (rows[i].state == JOB_RUNNING && rows[i].node == c->self &&
			    !store_job_is_backup(rows[i].kind))
				ensure_started(jobs, &rows[i]);
		sweep(jobs);
	}
	if (!jobs->is_proposing && job_next_entry(c->node, c->store, rows, n, clock_cluster(), &entry))
		jobs->is_proposing = consensus_propose(c->consensus, entry.data, entry.len, proposed_cb, jobs) == 0;
	buf_free(&entry);
}

struct jobs *jobs_open(const struct jobs_config *config)
{
	struct jobs *jobs = xcalloc(1, sizeof *jobs);

	jobs->config = *config;
	jobs->changes = UINT64_MAX;
	jobs->gate = job_gate_open(config->loop);
	return jobs;
}

void jobs_close(struct jobs *jobs)
{
	for (size_t i = 0; i < SLOTS; i++)
		jobs->slots[i].attempt.control.cancel = true;
	job_gate_close(jobs->gate);
}

struct jobs *jobs_free(struct jobs *jobs)
{
	if (!jobs)
		return NULL;
	for (size_t i = 0; i < SLOTS; i++)
		release(&jobs->slots[i]);
	job_gate_free(jobs->gate);
	buf_free(&jobs->kept);
	free(jobs->rows);
	free(jobs);
	return NULL;
}

/* SPDX-License-Identifier: Apache-2.0
 * Runs the jobs of all features: reconciles this node's attempts with the replicated state.
 *
 *   pending job --the leader assigns it, or this node claims it--> working --run() returns--> reporting --> freed
 *
 * Each attempt has a slot and a thread. A working attempt is cancelled when the applied state shows that it is over. A
 * reporting one repeats its report until then, so a lost request or response needs no special handling. A job has at
 * most one slot on a node, so its next attempt waits until the thread of the last has ended. */
#include "agent/job/attempt.h"
#include "agent/service/service.h"
#include "base/mask.h"
#include "base/shorten.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <uv.h>

#define STEP_EVERY   (200 * USEC_PER_MS)
#define STEP_SOON    (30 * USEC_PER_MS) /* the delay after a claim, which this node then applies */
#define REPORT_EVERY (500 * USEC_PER_MS)

struct slot {
	struct slot *next;
	struct jobs *jobs;
	enum { SLOT_WORKING, SLOT_REPORTING } state;
	uv_work_t work;
	const struct job_kind *kind;
	struct job_attempt attempt;
	int rc; /* this and @error belong to the pool thread while the slot is working */
	struct err error;
	bool is_sending, has_sent_progress;
	usec_t next_report;
};

struct jobs {
	struct jobs_config config;
	struct job_gate *gate;
	struct store_job *rows;
	size_t n_rows;
	uint64_t changes; /* store_changes() when @rows was read */
	usec_t next_step;
	bool is_proposing, is_claiming;
	struct slot *slots;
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
	CHECK(s->state == SLOT_WORKING);
	/* If the attempt has failed or is superseded, the files are collected like any other unused ones. */
	for (size_t at = 0; at < s->attempt.files.len; at += DIGEST_BYTES_MAX)
		core_adopt_image(s->attempt.config->core, (const char *)s->attempt.files.data + at);
	s->state = SLOT_REPORTING;
	s->next_report = s->jobs->next_step = 0;
}

static struct job_control *control_of(struct slot *s)
{
	CHECK((job_lane_of(s->kind) == JOB_LANE_PLACED) == (s->attempt.placed != nullptr));
	return s->attempt.placed ? s->attempt.placed : &s->attempt.control;
}

/* Returns whether an attempt of @job could get a slot: the job has none, and its @lane is not full. */
static bool has_slot_for(const struct jobs *jobs, const struct store_job *job, enum job_lane lane)
{
	size_t own = 0, in_lane = 0;

	for (const struct slot *s = jobs->slots; s; s = s->next) {
		own += strcmp(s->attempt.job.id, job->id) == 0;
		in_lane += job_lane_of(s->kind) == lane;
	}
	CHECK(own <= 1 && (lane == JOB_LANE_PLACED || in_lane <= JOBS_PER_NODE));
	return own == 0 && (lane == JOB_LANE_PLACED || in_lane < JOBS_PER_NODE);
}

/* Starts the current attempt of @job, unless it must wait. A sweep delays the jobs that may use the files of a
 * download. */
static void start_attempt(struct jobs *jobs, const struct store_job *job, const struct job_kind *kind)
{
	bool is_placed = job_lane_of(kind) == JOB_LANE_PLACED;
	struct job_control *placed = is_placed ? kind->placement->begin(jobs->config.ctx, job) : nullptr;
	struct slot *s;

	CHECK(job->state == JOB_RUNNING && job->node == jobs->config.self);
	if (is_placed ? !placed : jobs->is_sweeping)
		return;
	s = xcalloc(1, sizeof *s);
	*s = (struct slot){.next = jobs->slots,
			   .jobs = jobs,
			   .state = SLOT_WORKING,
			   .work.data = s,
			   .kind = kind,
			   .attempt = {.config = &jobs->config, .gate = jobs->gate, .job = *job, .placed = placed}};
	jobs->slots = s;
	store_job_spec(jobs->config.store, job->id, &s->attempt.spec);
	log_info("job %s: starting %s of %s, attempt %u", job->id, job->kind, job->object, job->attempt);
	CHECK(service_queue_work(jobs->config.loop, &s->work, work_cb, worked_cb) == 0);
}

static void claimed_cb(void *ctx, const struct reply *)
{
	struct jobs *jobs = ctx;

	CHECK(jobs->is_claiming);
	jobs->is_claiming = false;
	jobs->next_step = clock_boottime() + STEP_SOON;
}

/* Proposes to assign @job to this node. There is no retry, because the next step decides again. */
static void claim_job(struct jobs *jobs, const struct store_job *job, const struct job_placement *placement)
{
	struct command_job_update update = {.action = JOB_ASSIGN, .attempt = job->attempt, .node = jobs->config.self};
	struct buf commands = {0};

	CHECK(job->state == JOB_PENDING && !jobs->is_claiming);
	memcpy(update.id, job->id, sizeof update.id);
	message_encode(&command_job_update_type, &update, &commands);
	jobs->is_claiming = true;
	call_change(jobs->config.caller, placement->method, ARGS(ARG_BIN("commands", commands.data, commands.len)),
		    claimed_cb, jobs);
	buf_free(&commands);
}

/* Starts @job if it is assigned to this node, or claims it if its placement says so. */
static void take_up(struct jobs *jobs, const struct store_job *job)
{
	const struct job_kind *kind;

	if (job->state > JOB_RUNNING || (job->state == JOB_RUNNING && job->node != jobs->config.self))
		return;
	kind = jobs->config.find_kind(job->kind);
	if (!has_slot_for(jobs, job, job_lane_of(kind)))
		return;
	if (job->state == JOB_RUNNING)
		start_attempt(jobs, job, kind);
	else if (kind && kind->placement && !jobs->is_claiming && kind->placement->claims(jobs->config.ctx, job))
		claim_job(jobs, job, kind->placement);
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
	const struct job_control *c = control_of(s);
	const struct store_job *job = &s->attempt.job;
	const struct arg *progress = ARGS(ARG_STR("name", job->id), ARG_U64("attempt", job->attempt),
					  ARG_U64("done", c->done), ARG_U64("total", c->total));

	s->has_sent_progress |= c->done || c->total || c->point_time || c->waiting[0];
	s->is_sending = s->state == SLOT_REPORTING || s->has_sent_progress;
	if (s->state == SLOT_REPORTING)
		report_outcome(jobs, s, progress);
	else if (s->has_sent_progress)
		call_send(jobs->config.caller, "job.progress",
			  ARGS(ARG_ALL(progress), ARG_IF(c->point_time, ARG_U64("point_time", c->point_time)),
			       ARG_IF(c->waiting[0], ARG_STR("waiting", c->waiting))),
			  progress_sent_cb, s);
}

static void free_slot(struct slot *s)
{
	CHECK(s->state == SLOT_REPORTING); /* its thread has ended */
	buf_free(&s->attempt.spec);
	buf_free(&s->attempt.effect);
	buf_free(&s->attempt.files);
	pending_call_forget(&s->attempt.call);
	free(s);
}

/* Cancels or reports the attempt in @s. Returns whether the slot can be freed. */
static bool slot_step(const struct jobs *jobs, struct slot *s, usec_t now)
{
	bool has_committed = s->state == SLOT_REPORTING && s->attempt.placed && s->rc == 0;

	if (has_committed || !is_current(jobs, s->attempt.job.id, s->attempt.job.attempt)) {
		control_of(s)->cancel = true;
		return s->state == SLOT_REPORTING && !s->is_sending;
	}
	if (!s->is_sending && now >= s->next_report) {
		s->next_report = now + REPORT_EVERY;
		report(jobs, s);
	}
	return false;
}

static void slots_step(struct jobs *jobs, usec_t now)
{
	for (struct slot **at = &jobs->slots, *s; (s = *at);) {
		if (!slot_step(jobs, s, now)) {
			at = &s->next;
			continue;
		}
		*at = s->next;
		if (s->attempt.placed)
			s->kind->placement->end(s->attempt.placed);
		free_slot(s);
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
	for (const struct slot *s = jobs->slots; s; s = s->next)
		if (s->state == SLOT_WORKING)
			buf_printf(&keep, "/%s/", s->attempt.job.id);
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
	slots_step(jobs, now);
	rows = jobs_all(jobs, &n);
	/* A restarted node catches up first, so that it does not repeat an attempt that is over. */
	if (node_lease_valid(c->node) && node_knows(c->node)) {
		for (size_t i = 0; i < n; i++)
			take_up(jobs, &rows[i]);
		if (!jobs->is_sweeping)
			sweep(jobs);
	}
	if (!jobs->is_proposing && job_next_entry(c->node, c->store, rows, n, clock_cluster(), c->find_kind, &entry))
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
	for (struct slot *s = jobs->slots; s; s = s->next)
		control_of(s)->cancel = true;
	job_gate_close(jobs->gate);
}

struct jobs *jobs_free(struct jobs *jobs)
{
	if (!jobs)
		return NULL;
	for (struct slot *s; (s = jobs->slots);) {
		jobs->slots = s->next;
		free_slot(s);
	}
	job_gate_free(jobs->gate);
	buf_free(&jobs->kept);
	free(jobs->rows);
	free(jobs);
	return NULL;
}

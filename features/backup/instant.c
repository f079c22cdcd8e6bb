/* SPDX-License-Identifier: Apache-2.0
 * The phase of an instant restore in which its volumes are already in use (docs/internals/instant-restore.md). On the
 * volumes' primary, the job keeps two kedge-backup processes running. One fetches the blocks that clients wait for, and
 * the other copies all remaining blocks. The job ends when the volume engine reports that no block is absent. The
 * progress is stored in the volumes' maps of absent blocks, so an attempt or a process can end at any time. */
#include "features/backup/restore_order.h"

#include "store/volumes/fetch.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#define POLL_EVERY    (40 * USEC_PER_MS)
#define RESTART_AFTER (500 * USEC_PER_MS)
#define REPEAT_AFTER  (30 * USEC_PER_SEC)  /* before retrying damaged blocks, which a backup may repair */
#define REPORT_AFTER  (30 * USEC_PER_SEC)  /* failing for this long ends the attempt, to show the error */
#define REPORT_AGAIN  (600 * USEC_PER_SEC) /* the same once an error is shown, as it interrupts clients */
#define EXIT_WAIT     USEC_PER_SEC

/* The job's unfinished disks that have their primary on this node. */
struct disks {
	size_t n, n_with_data;
	struct command_restore_fetched fetched[VM_DISKS_MAX];
	struct repository_disk with_data[VM_DISKS_MAX];
};

struct state {
	struct disks own;
	bool has_others, is_complete, may_copy;
};

/* One of the two kedge-backup processes, with the state of its restarts. */
struct process {
	struct operation op;
	enum repository_operation operation;
	usec_t pause_max, report_after;
	bool is_running, has_disks;
	usec_t start_at, heard_at, failing_since;
};

static void add_disk(const struct task *t, size_t disk, const struct store_volume *v, struct disks *own)
{
	struct command_restore_fetched *fetched = &own->fetched[own->n++];
	int position = backup_job_disk(&t->spec, disk);

	memcpy(fetched->job, t->job.id, sizeof fetched->job);
	memcpy(fetched->volume, v->id, sizeof fetched->volume);
	fetched->attempt = t->job.attempt;
	fetched->primary_since = v->primary_since;
	if (position >= 0)
		instant_describe_disk((size_t)position, v, &own->with_data[own->n_with_data++]);
}

void instant_describe_disk(size_t position, const struct store_volume *v, struct repository_disk *ret)
{
	operation_disk_name(position, ret->name);
	text_fit(ret->export, sizeof ret->export, v->id);
	ret->holds = REPOSITORY_HOLDS_ZEROES;
	ret->bytes = v->fetch_size;
}

/* Reads the state of the job's volumes into the struct state @arg, and updates the job's progress. */
static int state_cb(struct task *t, void *arg)
{
	const struct backups_config *config = &t->backups->config;
	struct store_restoring rows[VM_DISKS_MAX];
	size_t n = store_restoring(config->store, t->job.id, rows);
	uint64_t absent = 0;
	bool is_known = true;
	struct state *ret = arg;

	memset(ret, 0, sizeof *ret);
	ret->is_complete = true;
	for (size_t i = 0; i < n; i++) {
		struct engine_status s = {0};
		struct store_volume v;

		if (!store_volume_by_id(config->store, rows[i].volume, &v) || !store_volume_is_fetching(&v))
			continue;
		ret->has_others |= v.primary != config->self;
		if (v.primary != config->self)
			continue;
		add_disk(t, rows[i].disk, &v, &ret->own);
		is_known &= node_volume_status(config->node, &v, &s) && s.fetch.is_known && s.epoch >= v.primary_since;
		ret->is_complete &= is_known && s.fetch.is_complete;
		absent += s.fetch.absent;
	}
	if (is_known) {
		t->control.total = absent > t->control.total ? absent : t->control.total;
		t->control.done = t->control.total - absent;
	}
	ret->may_copy = t->is_copying || restore_may_copy(t);
	return 0;
}

static void stop(struct process *p)
{
	if (p->is_running)
		operation_close(&p->op);
	p->is_running = p->has_disks = false;
}

/* Starts the process @p if necessary, handles its messages, and sends it the disks once it is ready. */
static int poll_process(struct task *t, struct process *p, const struct disks *own)
{
	int rc = 0;

	if (!p->is_running) {
		p->op = (struct operation){.task = t, .request.operation = p->operation};
		memcpy(p->op.request.point, t->spec.point, sizeof p->op.request.point);
		p->is_running = true;
		p->heard_at = clock_boottime();
		rc = operation_open(&p->op);
	}
	if (rc == 0)
		rc = operation_poll(&p->op, &p->heard_at);
	if (rc < 0 || !p->op.is_ready || p->has_disks)
		return rc;
	p->has_disks = true;
	for (size_t i = 0; rc == 0 && i < own->n_with_data; i++)
		rc = restore_send_disk(&p->op, &own->with_data[i]);
	return rc < 0 ? rc : operation_send(&p->op, &repository_start_type, &(struct repository_point){0}, -1);
}

/* Keeps the process @p running, and restarts it with a growing pause after each failure. Returns -EAGAIN once it has
 * been failing for p->report_after. */
static int supervise(struct task *t, struct process *p, const struct disks *own)
{
	usec_t now = clock_boottime(), pause;
	int rc;

	if (now < p->start_at || own->n_with_data == 0)
		return 0;
	rc = poll_process(t, p, own);
	if (rc == 0 && !p->op.is_over)
		return 0;
	stop(p);
	if (rc == 0) {
		p->failing_since = 0;
		p->start_at = clock_boottime() + REPEAT_AFTER;
		return 0;
	}
	if (!p->failing_since) {
		log_warning("job %s: %s; trying again", t->job.id, t->error.text);
		p->failing_since = now;
	}
	pause = RESTART_AFTER + (now - p->failing_since) / 2;
	p->start_at = clock_boottime() + (pause < p->pause_max ? pause : p->pause_max);
	return now >= p->failing_since + p->report_after ? -EAGAIN : 0;
}

/* Waits briefly for the process @p to exit by itself, because it then removes its lock from the repository. */
static void await_exit(struct task *t, struct process *p)
{
	for (usec_t end = clock_boottime() + EXIT_WAIT; p->has_disks && !p->op.is_over && clock_boottime() < end;)
		if (operation_poll(&p->op, &p->heard_at) < 0 || (!p->op.is_over && task_sleep(t, POLL_EVERY) < 0))
			return;
}

static bool are_same(const struct disks *a, const struct disks *b)
{
	for (size_t i = 0; i < a->n && i < b->n; i++)
		if (strcmp(a->fetched[i].volume, b->fetched[i].volume) != 0 ||
		    a->fetched[i].primary_since != b->fetched[i].primary_since)
			return false;
	return a->n == b->n;
}

/* Runs both processes until this node's disks are complete, or until the set of those disks or their primary
 * changes. */
static int fetch(struct task *t, struct state *state)
{
	struct process wanted = {
		.operation = REPOSITORY_FETCH_WANTED, .pause_max = 2 * USEC_PER_SEC, .report_after = REPORT_AFTER};
	struct process absent = {.operation = REPOSITORY_FETCH_ABSENT,
				 .pause_max = REPEAT_AFTER,
				 .report_after = t->job.error[0] ? REPORT_AGAIN : REPORT_AFTER};
	uint64_t done = t->control.done;
	const struct disks own = state->own;
	int rc = 0;

	while (rc == 0 && !state->is_complete && are_same(&own, &state->own)) {
		if (done != t->control.done)
			wanted.failing_since = absent.failing_since = 0;
		done = t->control.done;
		rc = supervise(t, &wanted, &own);
		/* The `wanted` process starts first, so that it gets the warm cache from building the maps. */
		if (rc == 0 && state->may_copy && !t->control.cancel && (wanted.has_disks || absent.is_running))
			rc = supervise(t, &absent, &own);
		t->is_copying = absent.is_running;
		if (rc == 0)
			rc = task_sleep(t, POLL_EVERY);
		if (rc == 0)
			rc = task_call(t, state_cb, state);
	}
	if (rc == 0 && state->is_complete)
		await_exit(t, &wanted);
	stop(&wanted);
	stop(&absent);
	t->is_copying = false;
	return rc;
}

int instant_fetch(struct task *t)
{
	struct state state;
	int rc = task_call(t, state_cb, &state);

	CHECK(t->spec.instant); /* restore_send_disk() chooses the engine's socket by it */
	while (rc == 0 && !state.is_complete)
		rc = fetch(t, &state);
	CHECK(rc != -EINVAL); /* R8: once the volumes are in use, the job must not fail */
	if (rc < 0)
		return rc;
	for (size_t i = 0; i < state.own.n; i++)
		message_encode(&command_restore_fetched_type, &state.own.fetched[i], &t->effect);
	return state.has_others ? -EREMOTE : 0;
}

int instant_check_pin(const struct backups *b, const struct repository_key *key, struct err *e)
{
	size_t n;
	const struct store_job *jobs = jobs_all(b->config.jobs, &n);
	struct backup_job spec;

	for (size_t i = 0; i < n; i++)
		if (jobs[i].state <= JOB_RUNNING && backup_job_restores(jobs[i].kind) &&
		    backup_job_load(b->config.store, jobs[i].id, &spec) && spec.instant &&
		    strcmp(spec.source.key.target, key->target) == 0 && strcmp(spec.source.key.uuid, key->uuid) == 0)
			return err_set(e, -EAGAIN,
				       "%s is running from these backups; wait until job %s has restored it",
				       jobs[i].object, jobs[i].id);
	return 0;
}

/* SPDX-License-Identifier: Apache-2.0
 * One thread and one queue per VM. A lane whose queue is empty ends; the next job makes a new one. */
#include "hypervisor/lane.h"

#include "hypervisor/connection.h"
#include "hypervisor/firmware.h"
#include "hypervisor/jobs.h"
#include "hypervisor/migrate.h"
#include "hypervisor/rehearsal.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define KILL_EVERY (100 * USEC_PER_MS)

struct job {
	struct job *next;
	enum lane_job kind;
	uint64_t gen;
	struct hypervisor_vm spec; /* LANE_START, LANE_RESIZE, LANE_CARDS */
	char *command;             /* LANE_AGENT; LANE_START: the description of an incoming guest */
	struct hypervisor_migration migration;
	_Atomic bool is_cancelled;
};

/* Jobs that wait for the guest have their own lanes. So does the screen, which is needed most when the guest hangs. */
enum lane_role { ROLE_CONTROL, ROLE_AGENT, ROLE_HEALTH, ROLE_SCREEN };

/* All of it is under the lock of the hypervisor. */
struct lane {
	struct lane *next;
	char vm[NAME_BYTES_MAX];
	enum lane_role role;
	struct job *jobs, **end;
	struct job *current; /* until its event is queued */
	bool has_killer;     /* a thread that must end before the next job begins */
};

static void finish(struct hypervisor *h, struct lane *l)
{
	hypervisor_lock(h);
	l->current = NULL;
	while (l->has_killer)
		CHECK(pthread_cond_wait(&h->changed, &h->lock) == 0);
	hypervisor_unlock(h);
}

static void start(struct hypervisor *h, const struct job *job, struct hypervisor_event *ev)
{
	if (job->spec.is_rehearsal) {
		job_rehearse(h, &job->spec, &job->is_cancelled, ev);
		return;
	}
	if (!job->is_cancelled) {
		job_start(h, &job->spec, job->command, &job->is_cancelled, ev);
		return;
	}
	ev->kind = HYPERVISOR_START_FAILED;
	ev->code = -ECANCELED;
}

static void run(struct hypervisor *h, struct lane *l, const struct job *job)
{
	const char *vm = l->vm;
	struct hypervisor_event ev = {.gen = job->gen};

	(void)snprintf(ev.vm, sizeof ev.vm, "%s", vm);
	for (size_t i = 0; i < job->spec.n_disks; i++)
		ev.sizes[i] = job->spec.disks[i].size;
	memcpy(&ev.cards, &job->spec.cards, sizeof ev.cards);
	connection_wait(h);
	switch (job->kind) {
	case LANE_START:
		start(h, job, &ev);
		break;
	case LANE_RESUME:
		job_resume(h, vm, &ev);
		break;
	case LANE_UNPAUSE:
		job_unpause(h, vm, &ev);
		break;
	case LANE_VERIFY:
		firmware_verify(h, &job->spec, &ev);
		break;
	case LANE_SHUTDOWN:
		job_shutdown(h, vm, &ev);
		break;
	case LANE_RESIZE:
		job_resize(h, &job->spec, &ev);
		break;
	case LANE_CARDS:
		job_cards(h, &job->spec, &ev);
		break;
	case LANE_MEDIA:
		job_media(h, &job->spec, &ev);
		break;
	case LANE_DISKS:
		job_disks(h, &job->spec, &ev);
		break;
	case LANE_USB:
		job_usb(h, &job->spec, &ev);
		break;
	case LANE_TUNE:
		job_tune(h, &job->spec, &ev);
		break;
	case LANE_ONLINE:
		job_online(h, &job->spec, &ev);
		break;
	case LANE_AGENT:
		job_agent(h, vm, job->command, &ev);
		break;
	case LANE_SCREEN:
		job_screen(h, vm, &ev);
		break;
	case LANE_EXAMINE:
		job_examine(h, &job->spec, &ev);
		break;
	case LANE_MIGRATE:
		job_migrate(h, vm, &job->migration, &ev);
		break;
	case LANE_FORGET:
		job_forget(h, vm, &ev);
		break;
	}
	finish(h, l);
	hypervisor_tell(h, &ev);
}

static struct job *take(struct lane *l)
{
	struct job *job = l->jobs;

	if (!job)
		return NULL;
	l->jobs = job->next;
	if (!l->jobs)
		l->end = &l->jobs;
	return job;
}

static void unlink_lane(struct hypervisor *h, struct lane *l)
{
	struct lane **at = &h->lanes;

	while (*at != l)
		at = &(*at)->next;
	*at = l->next;
}

static void lane_work(struct hypervisor *h, void *ctx)
{
	struct lane *l = ctx;
	struct job *job;

	hypervisor_lock(h);
	while ((job = l->current = take(l))) {
		hypervisor_unlock(h);
		if (!h->stopping || (job->kind == LANE_AGENT && job->gen == HYPERVISOR_LAST_TICKET))
			run(h, l, job);
		else
			finish(h, l);
		free(job->command);
		free(job);
		hypervisor_lock(h);
	}
	unlink_lane(h, l);
	hypervisor_unlock(h);
	free(l);
}

static struct lane *find(struct hypervisor *h, const char *vm, enum lane_role role)
{
	for (struct lane *l = h->lanes; l; l = l->next)
		if (l->role == role && strcmp(l->vm, vm) == 0)
			return l;
	return NULL;
}

static struct lane *lane_new(struct hypervisor *h, const char *vm, enum lane_role role)
{
	struct lane *l = xcalloc(1, sizeof *l);

	(void)snprintf(l->vm, sizeof l->vm, "%s", vm);
	l->role = role;
	l->end = &l->jobs;
	l->next = h->lanes;
	h->lanes = l;
	return l;
}

static enum lane_role role_of(enum lane_job kind)
{
	if (kind == LANE_AGENT || kind == LANE_ONLINE)
		return ROLE_AGENT;
	if (kind == LANE_EXAMINE)
		return ROLE_HEALTH;
	return kind == LANE_SCREEN ? ROLE_SCREEN : ROLE_CONTROL;
}

static void add(struct hypervisor *h, const char *vm, struct job *job)
{
	enum lane_role role = role_of(job->kind);
	bool is_new;
	struct lane *l;

	hypervisor_lock(h);
	l = find(h, vm, role);
	is_new = !l;
	if (is_new)
		l = lane_new(h, vm, role);
	*l->end = job;
	l->end = &job->next;
	hypervisor_unlock(h);
	if (is_new)
		hypervisor_work(h, lane_work, l);
}

void lane_add(struct hypervisor *h, enum lane_job kind, const char *vm, uint64_t gen, const struct hypervisor_vm *spec)
{
	struct job *job = xcalloc(1, sizeof *job);

	job->kind = kind;
	job->gen = gen;
	if (spec)
		job->spec = *spec;
	add(h, vm, job);
}

void lane_ask(struct hypervisor *h, const char *vm, const char *command, uint64_t ticket)
{
	struct job *job = xcalloc(1, sizeof *job);

	job->kind = LANE_AGENT;
	job->gen = ticket;
	job->command = strdup(command);
	CHECK(job->command != NULL);
	add(h, vm, job);
}

void lane_receive(struct hypervisor *h, const struct hypervisor_vm *vm, const char *description, uint64_t gen)
{
	struct job *job = xcalloc(1, sizeof *job);

	*job = (struct job){.kind = LANE_START, .gen = gen, .spec = *vm, .command = xstrdup(description)};
	add(h, vm->name, job);
}

void lane_migrate(struct hypervisor *h, const char *vm, const struct hypervisor_migration *request, uint64_t gen)
{
	struct job *job = xcalloc(1, sizeof *job);

	*job = (struct job){.kind = LANE_MIGRATE, .gen = gen, .migration = *request};
	add(h, vm, job);
}

/* ---- cancelling ---- */

static bool is_stopping(const struct hypervisor *h)
{
	return h->stopping;
}

/* libvirt cannot abort a creation, but gives up when QEMU exits. That process may not exist yet. */
static void kill_work(struct hypervisor *h, void *ctx)
{
	struct lane *l = ctx;

	hypervisor_lock(h);
	while (l->current && !h->stopping) {
		const struct job *job = l->current; /* finish() keeps it alive */

		hypervisor_unlock(h);
		job_kill(h, l->vm, job->spec.uuid);
		firmware_stop(h, l->vm);
		(void)hypervisor_wait(h, is_stopping, KILL_EVERY);
		hypervisor_lock(h);
	}
	l->has_killer = false;
	CHECK(pthread_cond_broadcast(&h->changed) == 0);
	hypervisor_unlock(h);
}

static bool cancel(struct job *job, uint64_t gen)
{
	if (!job || job->kind != LANE_START || job->gen != gen)
		return false;
	job->is_cancelled = true;
	return true;
}

bool lane_cancel(struct hypervisor *h, const char *vm, uint64_t gen)
{
	bool is_found, needs_killer;
	struct lane *l;

	hypervisor_lock(h);
	l = find(h, vm, ROLE_CONTROL);
	is_found = l && cancel(l->current, gen);
	needs_killer = is_found && !l->has_killer;
	if (needs_killer)
		l->has_killer = true;
	for (struct job *job = l ? l->jobs : NULL; job; job = job->next)
		is_found |= cancel(job, gen);
	hypervisor_unlock(h);
	if (needs_killer)
		hypervisor_work(h, kill_work, l);
	return is_found;
}

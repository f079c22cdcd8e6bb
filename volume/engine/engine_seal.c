/* SPDX-License-Identifier: Apache-2.0
 * Seals each replica that is opened, and breaks the seal when another process opens its files (V35).
 *
 * The lease on `seal` catches a copy that is made while the engine runs. The watch on `data` catches one that begins
 * then, and comes to `seal` only after the engine has died. */
#include "volume/engine/engine_agent.h"

#include <errno.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/inotify.h>
#include <unistd.h>

#define NO_SEAL "a copy taken after a power loss will need kedge volume force"

static atomic_bool is_signalled;

static void signal_cb(int number)
{
	(void)number;
	atomic_store(&is_signalled, true);
}

void seal_begin(struct engine *g)
{
	const struct sigaction action = {.sa_handler = signal_cb, .sa_flags = SA_RESTART};

	CHECK(sigaction(SIGIO, &action, NULL) == 0);
	g->watches = inotify_init1(IN_NONBLOCK | IN_CLOEXEC);
	if (g->watches < 0)
		log_warning("inotify: %s, ignoring: " NO_SEAL, strerror(errno));
}

void seal_end(struct engine *g)
{
	if (g->watches >= 0)
		(void)close(g->watches);
}

/* ---- breaking ---- */

struct break_job {
	struct job job;
	struct vol *v;
};

static void break_run(struct job *j)
{
	volume_replica_break_seal(CONTAINER_OF(j, struct break_job, job)->v->replica);
}

static void break_done(struct job *j)
{
	struct break_job *b = CONTAINER_OF(j, struct break_job, job);

	b->v->jobs--;
	free(b);
}

static void break_seal(struct vol *v, const char *why)
{
	struct break_job *b = xcalloc(1, sizeof *b);

	log_info("%s: %s: until kedge-vol is restarted, " NO_SEAL, v->name, why);
	(void)inotify_rm_watch(v->g->watches, v->seal.watch);
	v->seal.state = ENGINE_SEAL_BROKEN;
	v->agent.next_status = 0;
	*b = (struct break_job){.job = {.run = break_run, .done = break_done}, .v = v};
	v->jobs++;
	vol_job_begin(v, &b->job);
}

static void look_at_lease(struct vol *v)
{
	if (v->seal.state == ENGINE_SEAL_WHOLE && volume_replica_seal_is_wanted(v->replica))
		break_seal(v, "another process has opened its seal");
}

void seal_turn(struct engine *g)
{
	struct inotify_event event; /* those of a file have no name */

	if (atomic_exchange(&is_signalled, false))
		for (struct vol *v = g->vols; v; v = v->next)
			look_at_lease(v);
	while (g->watches >= 0 && read(g->watches, &event, sizeof event) == sizeof event)
		for (struct vol *v = g->vols; v; v = v->next)
			if (v->seal.state == ENGINE_SEAL_WHOLE &&
			    (v->seal.watch == event.wd || (event.mask & IN_Q_OVERFLOW)))
				break_seal(v, "another process has opened its data");
}

/* ---- opening and closing ---- */

bool seal_find(struct volume_replica *r, uint64_t accepted, struct vol_seal *ret)
{
	struct volume_copy copy;

	if (!volume_replica_is_sealed_copy(r, &copy))
		return false;
	*ret = (struct vol_seal){.name = copy.seal, .state = ENGINE_SEAL_COPIED, .copy = copy};
	return copy.seal == accepted;
}

/* An opening without a seal has a name, too: the store forgets the one before. */
int seal_make(const struct vol *v, struct volume_replica *r, struct vol_seal *ret, struct err *e)
{
	int rc;

	*ret = (struct vol_seal){.name = random_u64() | 1, .state = ENGINE_SEAL_BROKEN};
	if (v->g->watches < 0)
		return 0;
	rc = volume_replica_seal(r, ret->name, e);
	if (rc == 0)
		ret->state = ENGINE_SEAL_WHOLE;
	if (rc != -ENOLCK)
		return rc;
	log_warning("%s: %s, ignoring: " NO_SEAL, v->name, e->text);
	return 0;
}

void seal_opened(struct vol *v)
{
	char path[32];

	seal_row(v);
	if (v->seal.state != ENGINE_SEAL_WHOLE)
		return;
	(void)snprintf(path, sizeof path, "/proc/self/fd/%d", volume_replica_data(v->replica));
	v->seal.watch = inotify_add_watch(v->g->watches, path, IN_OPEN | IN_ONESHOT);
	if (v->seal.watch < 0)
		break_seal(v, "inotify cannot watch its data");
	look_at_lease(v); /* the signal may have come while it was opened */
}

void seal_moved(struct vol *v)
{
	if (v->seal.state == ENGINE_SEAL_WHOLE)
		(void)inotify_rm_watch(v->g->watches, v->seal.watch);
	seal_opened(v);
}

void seal_row(struct vol *v)
{
	bool is_same = v->agent.seal == v->seal.name;

	v->seal.is_stored |= is_same;
	if (v->step == VOL_FAILED && is_same && v->agent.is_accepted)
		v->again = 0;
}

void seal_closing(struct vol *v)
{
	if (v->seal.state == ENGINE_SEAL_WHOLE)
		(void)inotify_rm_watch(v->g->watches, v->seal.watch);
	v->seal = (struct vol_seal){0};
}

/* SPDX-License-Identifier: Apache-2.0
 * Jobs under a deposed leader. The leader is isolated while it runs a job, and its successor assigns that job again.
 * The old worker reports before and after the new one. Only the current attempt may have an effect.
 *
 * The scenario runs after a history has been checked, so it does not change what any seed did before. */
#include "tests/sim/world.h"

#include "agent/job/leader.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define TICK      (100 * USEC_PER_MS)
#define PARTITION (25 * USEC_PER_SEC)
#define SETTLE    (3 * USEC_PER_SEC)
#define JOBS      (SIM_NODES + 1) /* the last one can only be assigned during the partition */

static usec_t wall(const struct world *w)
{
	return 1700000000 * USEC_PER_SEC + w->now;
}

static void propose(struct world *w, struct host *h, struct buf *entry)
{
	if (entry->len > 0 && consensus_propose(h->consensus, entry->data, entry->len, sim_ignore, NULL) < 0)
		sim_log(w, "node %u cannot propose a job entry", h->id);
	buf_free(entry);
}

/* Every node that believes that it leads makes decisions. */
static void run_for(struct world *w, usec_t duration)
{
	for (usec_t end = w->now + duration; w->now < end && !w->violation; sim_run(w, w->now + TICK))
		for (struct host *h = &w->hosts[1]; h <= &w->hosts[SIM_NODES]; h++) {
			struct store_job *jobs;
			size_t n = store_jobs(h->store, &jobs);
			struct buf entry = {0};

			if (job_next_entry(h->node, h->store, jobs, n, wall(w), nullptr, &entry))
				propose(w, h, &entry);
			free(jobs);
		}
}

static struct host *leader(struct world *w)
{
	for (unsigned n = 1; n <= SIM_NODES; n++)
		if (node_leads(w->hosts[n].node))
			return &w->hosts[n];
	sim_violate(w, "P6", "the job scenario has no leader");
	return &w->hosts[1];
}

/* The first job is assigned to the leader here, because the leader would pass over itself if the history has made it
 * an avoided node. */
static void create(struct world *w, unsigned number)
{
	struct command_head head = {.wall = wall(w), .bodies = 1 + (number == 0)};
	struct command_job_update assignment = {.action = JOB_ASSIGN, .node = leader(w)->id};
	struct command_job_create c = {.kind = "image-download"};
	struct buf entry = {0};

	(void)snprintf(c.id, sizeof c.id, "job%u", number);
	memcpy(c.object, c.id, sizeof c.object);
	memcpy(assignment.id, c.id, sizeof assignment.id);
	command_begin(&head, &entry);
	message_encode(&command_job_create_type, &c, &entry);
	if (number == 0)
		message_encode(&command_job_update_type, &assignment, &entry);
	propose(w, leader(w), &entry);
	sim_run(w, w->now + USEC_PER_SEC);
}

/* The image's size records which attempt added it. */
static void report(struct world *w, struct host *to, const struct store_job *job, enum job_action action)
{
	struct command_head head = {.wall = wall(w), .bodies = 1 + (action == JOB_SUCCEED)};
	struct command_image_add add = {.size = job->attempt, .format = "raw", .copies = 1, .node = job->node};
	struct command_job_update update = {.action = action, .attempt = job->attempt};
	struct buf entry = {0};

	memcpy(update.id, job->id, sizeof update.id);
	memcpy(add.name, job->object, sizeof add.name);
	memset(add.digest, 'a', sizeof add.digest - 1);
	command_begin(&head, &entry);
	message_encode(&command_job_update_type, &update, &entry);
	if (action == JOB_SUCCEED)
		message_encode(&command_image_add_type, &add, &entry);
	propose(w, to, &entry);
}

/* A job that @h runs according to its own state; with @id, that job. */
static bool works_on(const struct host *h, const char *id, struct store_job *ret)
{
	struct store_job *jobs;
	size_t n = store_jobs(h->store, &jobs);
	bool found = false;

	for (size_t i = 0; i < n && !found; i++) {
		found = jobs[i].state == JOB_RUNNING && jobs[i].node == h->id && (!id || strcmp(jobs[i].id, id) == 0);
		if (found)
			*ret = jobs[i];
	}
	free(jobs);
	return found;
}

static void check(struct world *w, const struct store_job *current)
{
	for (unsigned n = 1; n <= SIM_NODES; n++) {
		struct store *s = w->hosts[n].store;
		struct store_image image;
		struct store_job job;

		if (!store_job(s, current->id, &job) || job.state != JOB_SUCCEEDED ||
		    !store_image(s, job.object, &image) || image.size != current->attempt)
			sim_violate(w, "job fencing", "%s: node %u lacks the result of attempt %u", current->id, n,
				    current->attempt);
	}
}

void sim_jobs_run(struct world *w)
{
	static const enum job_action outcomes[] = {JOB_SUCCEED, JOB_RETRY, JOB_FAIL};
	enum job_action outcome = outcomes[sim_random(w, ARRAY_LEN(outcomes))];
	struct store_job stale = {0}, current = {0};
	unsigned workers = 0;
	struct host *deposed;

	for (unsigned i = 0; i < JOBS; i++) {
		run_for(w, USEC_PER_SEC);
		create(w, i);
	}
	deposed = leader(w);
	if (!works_on(deposed, NULL, &stale))
		sim_violate(w, "job assignment", "the leader has no job");
	sim_isolate(w, deposed->id, PARTITION);
	report(w, deposed, &stale, outcome); /* appended, but never committed */
	run_for(w, PARTITION - USEC_PER_SEC);
	for (unsigned n = 1; n <= SIM_NODES; n++)
		workers += works_on(&w->hosts[n], stale.id, n == deposed->id ? &stale : &current);
	if (workers != 2)
		sim_violate(w, "job takeover", "%s has %u workers instead of two", stale.id, workers);
	run_for(w, 3 * SETTLE);
	report(w, leader(w), &stale, outcome);
	report(w, leader(w), &current, JOB_SUCCEED);
	report(w, leader(w), &stale, outcome);
	run_for(w, SETTLE);
	check(w, &current);
}

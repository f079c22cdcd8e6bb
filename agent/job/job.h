/* SPDX-License-Identifier: Apache-2.0
 * Background jobs inside kedged: runs the attempts that are assigned to this node. Everything is [loop]. */
#ifndef KEDGE_JOB_JOB_H
#define KEDGE_JOB_JOB_H

#include "agent/image/image.h"
#include "agent/job/call.h"
#include "agent/job/leader.h"
#include "agent/job/process.h"
#include "agent/service/service.h"
#include "agent/worker/worker.h"

struct jobs;

struct jobs_config {
	struct uv_loop_s *loop;
	node_id_t self;
	const struct worker_settings *settings;
	struct store *store;
	struct consensus *consensus;
	struct node *node;
	const struct core *core;
	void *ctx;
	struct caller caller;
	job_kind_finder find_kind;
};

/* Kept only in the leader's memory. */
struct job_progress {
	char id[NAME_BYTES_MAX];
	uint64_t attempt, done, total;
	usec_t point_time;                /* of a backup or snapshot whose content is fixed; else 0 */
	char waiting[JOB_TEXT_BYTES_MAX]; /* what holds the job up, for a human; "": nothing */
};

struct jobs *jobs_open(const struct jobs_config *config);
/* Once per turn. */
void jobs_step(struct jobs *jobs);
/* Stop all workers. Call jobs_free() after the loop has ended; it accepts and returns NULL. */
void jobs_close(struct jobs *jobs);
struct jobs *jobs_free(struct jobs *jobs);

const struct worker_settings *jobs_settings(const struct jobs *jobs);

/* All jobs as applied, oldest first; valid until the next entry is applied. */
const struct store_job *jobs_all(struct jobs *jobs, size_t *ret_n);

/* Progress of a superseded attempt is ignored. NULL: nothing is known. */
void jobs_set_progress(struct jobs *jobs, const struct job_progress *progress);
const struct job_progress *jobs_progress(const struct jobs *jobs, const struct store_job *job);

#endif

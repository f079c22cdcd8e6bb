/* SPDX-License-Identifier: Apache-2.0
 * One attempt of a job on this node, and the interface of job kinds. The error -EINVAL fails the job; any other causes
 * a retry. */
#ifndef KEDGE_JOB_ATTEMPT_H
#define KEDGE_JOB_ATTEMPT_H

#include "agent/job/job.h"
#include "agent/job/process.h"

struct job_attempt {
	const struct jobs_config *config;
	struct store_job job;
	struct buf spec;
	struct buf effect; /* one log command that commits together with the success, or empty */
	struct job_control control;
};

struct job_kind {
	const char *name;
	/* [worker] Must be safe to repeat, also on two nodes at once. */
	int (*run)(struct job_attempt *a, struct err *e);
	/* [loop] After run() has succeeded, before the leader is told. */
	void (*finish)(struct job_attempt *a);
};

extern const struct job_kind job_image_download;

/* [worker] Remove the partial downloads in @folder, except those whose job appears in @keep as "/ID/". */
void job_sweep_downloads(const char *folder, const char *keep);

#endif

/* SPDX-License-Identifier: Apache-2.0
 * One attempt of a job on this node, and the interface of job kinds. The error -EINVAL fails the job; any other causes
 * a retry. */
#ifndef KEDGE_JOB_ATTEMPT_H
#define KEDGE_JOB_ATTEMPT_H

#include "agent/job/job.h"
#include "agent/job/process.h"

struct job_attempt {
	const struct jobs_config *config;
	struct job_gate *gate;
	struct store_job job;
	struct buf spec;
	struct buf effect;               /* log commands that commit together with the success */
	struct buf files;                /* the digests of the files that it has stored */
	char result[JOB_TEXT_BYTES_MAX]; /* visible to viewers */
	struct job_control control;
	struct job_control *placed; /* from the begin() of the kind's placement; it replaces @control */
	struct pending_call call;   /* for a job_client without @cancel, which abandons no request */
};

/* A node runs JOBS_PER_NODE jobs that move data, and as many that only send requests, so that no VM stays stopped, or
 * keeps running, until a download ends. Jobs with a placement have limits of their own. */
enum job_lane { JOB_LANE_DATA, JOB_LANE_REQUESTS, JOB_LANE_PLACED, JOB_LANES };

/* For the kinds whose jobs must run where their data is. A node claims such a job, instead of the leader choosing one.
 * The kind commits the outcome too: its run() returns 0 once this node has applied that, and the text of a success is a
 * warning. Everything is [loop], and @ctx is that of struct jobs_config. */
struct job_placement {
	const char *method; /* commits its parameter `commands`, here the claim */
	/* Returns whether this node should claim the pending @job now. That includes the pause after a failure. */
	bool (*claims)(void *ctx, const struct store_job *job);
	/* Creates the kind's state for an attempt, and returns the control inside it. nullptr: the attempt must wait.
	 */
	struct job_control *(*begin)(void *ctx, const struct store_job *job);
	/* Frees that state after run() has returned. It is not called once kedged is stopping. */
	void (*end)(struct job_control *control);
};

struct job_kind {
	const char *name;
	/* [worker] Must be safe to repeat, also on two nodes at once. */
	int (*run)(struct job_attempt *a, struct err *e);
	bool only_sends_requests;
	const struct job_placement *placement; /* nullptr: the leader chooses the node */
};

/* [any] Returns the lane of the jobs of @kind, which is nullptr for a kind that this release lacks. */
static inline enum job_lane job_lane_of(const struct job_kind *kind)
{
	if (kind && kind->placement)
		return JOB_LANE_PLACED;
	return kind && kind->only_sends_requests ? JOB_LANE_REQUESTS : JOB_LANE_DATA;
}

extern const struct job_kind job_image_download;

/* [worker] Validate and keep the finished file of @writer, and add the image @name to the effect. */
[[nodiscard]] int job_add_image(struct job_attempt *a, struct image_writer *writer, const char *name, uint32_t copies,
				struct err *e);

/* [any] The file or directory for the job's partial results, which is removed once the job has ended. */
void job_work_path(const struct job_attempt *a, char ret[IMAGE_PATH_MAX]);
/* [worker] */
void job_remove_work(const char *path);

/* [worker] Remove the partial downloads in @folder, except those whose job appears in @keep as "/ID/". */
void job_sweep_downloads(const char *folder, const char *keep);

#endif

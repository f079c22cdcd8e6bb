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
	struct pending_call call; /* for a job_client without @cancel, which abandons no request */
};

struct job_kind {
	const char *name;
	/* [worker] Must be safe to repeat, also on two nodes at once. */
	int (*run)(struct job_attempt *a, struct err *e);
};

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

/* SPDX-License-Identifier: Apache-2.0
 * One run of kedge-worker. */
#ifndef KEDGE_JOB_PROCESS_H
#define KEDGE_JOB_PROCESS_H

#include "agent/worker/worker.h"
#include "store/store.h"

/* Shared between the loop and the thread that supervises the worker. */
struct job_control {
	_Atomic bool cancel;
	_Atomic uint64_t done, total;
	_Atomic usec_t point_time;        /* as in struct job_progress */
	char waiting[JOB_TEXT_BYTES_MAX]; /* [loop] likewise */
};

struct job_process {
	struct worker_request request;
	int input; /* becomes WORKER_INPUT_FD; -1: none */
	struct job_control *control;
	int (*sink)(void *ctx, const void *p, size_t n, struct err *e); /* for the worker's output; NULL discards it */
	int (*serve)(void *ctx, int channel, struct err *e); /* a request on WORKER_CHANNEL_FD; NULL: there is none */
	void *ctx;
};

/* [worker] The process has ended when this returns. -EINVAL: the failure is permanent. -EPIPE: the worker died. */
[[nodiscard]] int job_run_worker(const struct job_process *p, struct err *e);

#endif

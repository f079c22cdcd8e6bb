/* SPDX-License-Identifier: Apache-2.0
 * What the jobs of a stack share. Such a job only sends ordinary requests, with the rights of whoever began it. Each
 * step looks at the present state first, so another node can repeat the job from its start. */
#ifndef KEDGE_FEATURES_COMPOSE_API_JOB_H
#define KEDGE_FEATURES_COMPOSE_API_JOB_H

#include "agent/job/attempt.h"
#include "features/compose/api/stacks.h"

/* A request that is abandoned when kedged stops outlives its job. */
struct compose_state {
	struct stack_job_call {
		_Atomic bool is_taken;
		struct pending_call pending;
	} calls[JOBS_PER_NODE];
};

struct stack_job {
	struct job_attempt *attempt;
	struct api *api;
	const char *stack;
	const struct msgpack_object *spec;
	struct principal who;
	struct stack_job_call *call;
};

extern const struct feature compose_feature[];
extern const struct job_kind stack_stop_job, stack_rollback_job, stack_remove_job;

/* [loop] Returns whether the job of this request exists already, and its ID in any case. */
bool stack_job_is_repeated(struct api *api, const struct msgpack_object *params, char ret_id[NAME_BYTES_MAX]);
/* [loop] Adds a job to @c, whose spec has @more. It is refused while the stack has another. */
[[nodiscard]] int stack_job_create(struct api *api, struct command_job_create *job, const char *project,
				   const struct arg *more, struct change *c, struct err *e);

/* [worker] The rest returns 0, -ECANCELED, or a PROTO_E_*, which fails the job. */

/* Calls @steps with the job of @a. */
[[nodiscard]] int stack_job_run(struct job_attempt *a, int (*steps)(struct stack_job *j, struct err *e), struct err *e);
/* Sends a request, and repeats it during an outage. @ret_result may be NULL, and is valid until the next request. */
[[nodiscard]] int stack_job_request(struct stack_job *j, const char *method, const struct arg *args,
				    const struct msgpack_object **ret_result, struct err *e);
/* Sleeps between two looks at the state. */
[[nodiscard]] int stack_job_rest(const struct stack_job *j, struct err *e);
/* Shuts the VMs down, each before those that it depends on. A rollback only pauses them. */
[[nodiscard]] int stack_job_stop_vms(struct stack_job *j, struct err *e);

#endif

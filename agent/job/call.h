/* SPDX-License-Identifier: Apache-2.0
 * Calls from the thread of a job into the loop, and through it to the control API. The thread sleeps meanwhile. */
#ifndef KEDGE_JOB_CALL_H
#define KEDGE_JOB_CALL_H

#include "proto/call.h"

#define CALL_AGAIN 1

struct job_gate;
struct uv_loop_s;

/* [loop] Serve the gate once per turn. Free it after the loop and the threads have ended. */
struct job_gate *job_gate_open(struct uv_loop_s *loop);
void job_gate_serve(struct job_gate *g);
void job_gate_close(struct job_gate *g);
void job_gate_free(struct job_gate *g);

/* [worker] Run @function on the loop, in each turn until it returns something other than CALL_AGAIN, and return that.
 * -ECANCELED, with @e set: the gate is closed. */
[[nodiscard]] int job_on_loop(struct job_gate *g, int (*function)(void *arg), void *arg, struct err *e);

struct job_client {
	struct job_gate *gate;
	struct caller caller;
	struct pending_call *call;  /* of one thread at a time; it must outlive a request that was abandoned */
	const _Atomic bool *cancel; /* abandons the request; NULL: only closing the gate does */
};

/* [worker] Send one request, and wait for its response. Returns 0, a PROTO_E_* or -ECANCELED.
 * @ret_result is NULL on failure, and otherwise valid until the next call. */
[[nodiscard]] int job_call(const struct job_client *c, const char *method, const struct arg *args,
			   const struct msgpack_object **ret_result, struct err *e);

#endif

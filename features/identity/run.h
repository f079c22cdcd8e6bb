/* SPDX-License-Identifier: Apache-2.0
 * Runs of kedge-worker on behalf of logins. Each has its own thread: clients without a credential start them, and must
 * not be able to occupy the thread pool that Raft writes with. Everything is [loop]. */
#ifndef KEDGE_IDENTITY_RUN_H
#define KEDGE_IDENTITY_RUN_H

#include "agent/job/job.h"

/* @error is NULL on success. */
typedef void (*identity_run_done)(void *ctx, const struct buf *output, const struct err *error);

/* Set the first two members, and zero the others. */
struct identity_runs {
	struct uv_loop_s *loop;
	const struct worker_settings *settings;
	struct identity_run *first;
	size_t n;
};

/* Takes over @input, which becomes WORKER_INPUT_FD and is wiped. @done is called once, later, unless this fails. */
[[nodiscard]] int identity_run(struct identity_runs *all, const char *kind, struct buf *input, identity_run_done done,
			       void *ctx, struct err *e);

/* Make all runs fail soon. */
void identity_runs_cancel(struct identity_runs *all);

/* [any] Wipe and free. */
void identity_wipe(struct buf *b);

#endif

/* SPDX-License-Identifier: Apache-2.0
 * Runs qemu-img on a view (agent/host/marks.h) of a volume whose primary is this node. */
#ifndef KEDGE_JOB_VIEW_TOOL_H
#define KEDGE_JOB_VIEW_TOOL_H

#include "agent/job/attempt.h"

/* The view, among the arguments. Open it as raw, so that nothing is parsed that a guest has written. */
#define VIEW_TOOL_FILE \
	"json:{\"file\":{\"driver\":\"nbd\",\"export\":\"view\",\"server\":{\"type\":\"fd\",\"str\":\"0\"}}}"

#define VIEW_TOOL_OUTPUT_FD 3

struct view_tool {
	const char *volume;      /* its ID */
	const char *const *argv; /* with -p, for the job's progress */
	int output;              /* SPAWN_FD() of a descriptor that the tool gets as VIEW_TOOL_OUTPUT_FD */
	unsigned pass, passes;   /* this is run number @pass, from 0, of those that the job needs */
	/* An error of either ends the run. */
	int (*check)(void *ctx, struct err *e); /* [loop] until the view exists */
	int (*watch)(void *ctx, struct err *e); /* [worker] while the tool runs */
	void *ctx;
};

/* [worker] The tool has ended when this returns. -EAGAIN: it has failed. */
[[nodiscard]] int job_run_on_view(struct job_attempt *a, const struct view_tool *tool, struct err *e);

#endif

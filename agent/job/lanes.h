/* SPDX-License-Identifier: Apache-2.0
 * Separates the jobs that move data from those that only send requests. A node runs JOBS_PER_NODE of each, so that no
 * VM stays stopped, or goes on running, until a download ends. */
#ifndef KEDGE_AGENT_JOB_LANES_H
#define KEDGE_AGENT_JOB_LANES_H

#include <string.h>

enum job_lane { JOB_LANE_DATA, JOB_LANE_REQUESTS, JOB_LANES };

static inline enum job_lane job_lane_of(const char *kind)
{
	bool sends_requests = strncmp(kind, "stack-", strlen("stack-")) == 0 || strcmp(kind, "system-disk") == 0;

	return sends_requests ? JOB_LANE_REQUESTS : JOB_LANE_DATA;
}

#endif

/* SPDX-License-Identifier: Apache-2.0
 * The leader's decisions about jobs: assignment, back-off, takeover and retention. The simulator runs this code. */
#ifndef KEDGE_JOB_LEADER_H
#define KEDGE_JOB_LEADER_H

#include "agent/node/node.h"

#define JOBS_PER_NODE   2
#define JOB_LOST_AFTER  (10 * USEC_PER_SEC) /* of silence; safety does not depend on it */
#define JOB_BACKOFF_MAX (300 * USEC_PER_SEC)
#define JOB_RETENTION   (USEC_PER_SEC * 7 * 86400)

struct job_kind;

/* [any] Returns the kind called @name, or nullptr. The leader's decisions accept nullptr for one that finds none. */
typedef const struct job_kind *(*job_kind_finder)(const char *name);

struct job_node {
	bool is_available, is_lost, runs_vms, is_avoided;
};

/* [any] The cluster time from which a pending job may start. */
usec_t job_due(const struct store_job *job);
bool job_is_due(const struct store_job *job, usec_t wall);

/* [any] The next update of @jobs at the cluster time @wall. False: there is nothing to do. */
bool job_decide(const struct store_job *jobs, size_t n, const struct job_node nodes[NODES_MAX + 1], usec_t wall,
		job_kind_finder find_kind, struct command_job_update *ret);

/* [loop] job_decide() with the leader's view of the nodes, as a log entry. Always false on a follower. */
bool job_next_entry(struct node *node, struct store *store, const struct store_job *jobs, size_t n, usec_t wall,
		    job_kind_finder find_kind, struct buf *ret);

#endif

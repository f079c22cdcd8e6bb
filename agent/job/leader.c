/* SPDX-License-Identifier: Apache-2.0
 * The leader's decisions about jobs. */
#include "agent/job/leader.h"

#include "agent/job/attempt.h"
#include "agent/node/unreliable.h"
#include "base/backoff.h"

#include <string.h>

usec_t job_due(const struct store_job *job)
{
	return job->updated + (job->attempt ? backoff_delay(USEC_PER_SEC, JOB_BACKOFF_MAX, job->attempt) : 0);
}

/* A clock that was set back must not postpone a job. */
bool job_is_due(const struct store_job *job, usec_t wall)
{
	return job->attempt == 0 || wall >= job_due(job) || wall + CLOCK_DIFFERS < job->updated;
}

static enum job_lane lane_of(const struct store_job *job, job_kind_finder find_kind)
{
	return job_lane_of(find_kind ? find_kind(job->kind) : nullptr);
}

/* The first attempt goes to the least busy node, preferably neither an avoided nor a vote-only one. Retries visit
 * the nodes in turn, because only some may be able to reach the service. */
static node_id_t choose_node(const struct store_job *job, const struct job_node *nodes, const unsigned *load)
{
	unsigned best_cost = 0;
	node_id_t best = 0;

	for (unsigned i = 0; i < NODES_MAX; i++) {
		node_id_t id = (job->node + i) % NODES_MAX + 1;
		unsigned cost =
			job->attempt ? 0 : load[id] + JOBS_PER_NODE * (2U * nodes[id].is_avoided + !nodes[id].runs_vms);

		if (nodes[id].is_available && load[id] < JOBS_PER_NODE && (!best || cost < best_cost)) {
			best = id;
			best_cost = cost;
		}
	}
	return best;
}

bool job_decide(const struct store_job *jobs, size_t n, const struct job_node nodes[NODES_MAX + 1], usec_t wall,
		job_kind_finder find_kind, struct command_job_update *ret)
{
	unsigned load[JOB_LANES][NODES_MAX + 1] = {0};

	for (size_t i = 0; i < n; i++)
		if (jobs[i].state == JOB_RUNNING)
			load[lane_of(&jobs[i], find_kind)][jobs[i].node]++;
	for (size_t i = 0; i < n; i++) {
		const struct store_job *job = &jobs[i];
		enum job_lane lane = job->state == JOB_PENDING ? lane_of(job, find_kind) : JOB_LANE_PLACED;
		node_id_t node =
			lane != JOB_LANE_PLACED && job_is_due(job, wall) ? choose_node(job, nodes, load[lane]) : 0;

		if (node)
			*ret = (struct command_job_update){.action = JOB_ASSIGN, .node = node};
		else if (job->state == JOB_RUNNING && nodes[job->node].is_lost)
			*ret = (struct command_job_update){.action = JOB_RETRY, .error = "its node became unreachable"};
		else if (job->state > JOB_RUNNING && wall >= job->updated + JOB_RETENTION)
			*ret = (struct command_job_update){.action = JOB_EXPIRE};
		else
			continue;
		memcpy(ret->id, job->id, sizeof ret->id);
		ret->attempt = job->attempt;
		return true;
	}
	return false;
}

/* A job whose spec is a map with the ID of a `volume` reads that volume, which only its primary can do. */
static void follow_volume(struct store *store, const struct job_node *nodes, struct command_job_update *update)
{
	char id[VOLUME_NAME_ID];
	struct store_volume v;
	struct buf spec = {0};
	struct unpack u = {0};

	store_job_spec(store, update->id, &spec);
	if (spec.len > 0 && unpack_open(&u, spec.data, spec.len) == 0 &&
	    unpack_str(unpack_key(u.root, "volume"), id, sizeof id) && store_volume_by_id(store, id, &v) && v.primary &&
	    v.primary <= NODES_MAX && !nodes[v.primary].is_lost)
		update->node = v.primary;
	unpack_free(&u);
	buf_free(&spec);
}

bool job_next_entry(struct node *node, struct store *store, const struct store_job *jobs, size_t n, usec_t wall,
		    job_kind_finder find_kind, struct buf *ret)
{
	const struct command_head head = {.wall = wall, .actor = "leader", .bodies = 1};
	struct job_node nodes[NODES_MAX + 1] = {0};
	struct command_job_update update;

	if (n == 0 || !node_leads(node))
		return false;
	for (node_id_t id = 1; id <= NODES_MAX; id++) {
		struct node_peer_status peer;
		struct store_node row;

		if (store_node(store, id, &row) && store_node_is_witness(&row)) {
			nodes[id].is_lost = true; /* it runs no job, but a stored job may be assigned to it */
			continue;
		}
		node_peer_status(node, id, &peer);
		nodes[id].is_lost = !peer.lease && peer.silent >= JOB_LOST_AFTER;
		nodes[id].is_available = peer.lease && peer.heard && !peer.info.draining && !peer.info.disk_hangs &&
					 !peer.info.is_stalled;
		nodes[id].runs_vms = peer.info.runs_vms;
		nodes[id].is_avoided = node_avoids(node, id) != NULL;
	}
	if (!job_decide(jobs, n, nodes, wall, find_kind, &update))
		return false;
	if (update.action == JOB_ASSIGN)
		follow_volume(store, nodes, &update);
	command_begin(&head, ret);
	message_encode(&command_job_update_type, &update, ret);
	return true;
}

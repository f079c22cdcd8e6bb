/* SPDX-License-Identifier: Apache-2.0
 * Service loops that read and derive changes through the bridge, and stall at any point (T1 to T6). */
#include "agent/service/bridge.h"
#include "tests/sim/world.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define BACKLOG_BYTES 1024 /* so that stalls overflow it */

struct sim_service {
	struct world *w;
	struct host *h;
	struct bridge *bridge;
	uint64_t previous; /* the index before the entry that the core applies */
	uint64_t hashed;

	bool is_reading;
	struct node_read read;
	uint64_t read_index; /* the highest that any node had applied when it began */

	enum { IDLE, PLANNING, SENT } phase;
	struct buf entry;
	uint64_t based_on, applied_at;
	bool is_absent[SIM_NODES + 1]; /* the plan assumes that it has no lease */
};

static usec_t now_cb(void *ctx)
{
	return ((struct sim_service *)ctx)->w->now;
}

static void wake_cb(void *, enum bridge_side)
{
	/* Both sides poll. */
}

static void describe_cb(void *ctx, struct buf *status)
{
	uint64_t applied = store_applied(((struct sim_service *)ctx)->h->store);

	buf_append(status, &applied, sizeof applied);
}

static void adopt_cb(void *ctx, const struct buf *status)
{
	struct sim_service *s = ctx;
	struct store *copy = bridge_copy(s->bridge)->store;
	uint64_t index = store_applied(copy);
	size_t slot = index % ARRAY_LEN(s->w->hashes);

	if (memcmp(status->data, &index, sizeof index) != 0 ||
	    (index != s->hashed && s->w->hashes[slot].index == index && s->w->hashes[slot].hash != store_hash(copy)))
		sim_violate(s->w, "copy", "the service of node %u has another state than its core had", s->h->id);
	s->hashed = index;
}

static bool has_lease(struct node *node, node_id_t peer)
{
	struct node_peer_status status;

	node_peer_status(node, peer, &status);
	return status.lease;
}

/* ---- the service ---- */

static void read_step(struct sim_service *s, const struct bridge_state *copy)
{
	enum node_read_state state;

	if (!s->is_reading) {
		for (unsigned n = 1; n <= SIM_NODES; n++)
			if (s->w->hosts[n].agent_up && store_applied(s->w->hosts[n].store) > s->read_index)
				s->read_index = store_applied(s->w->hosts[n].store);
		if (!node_read_begin(copy->node, &s->read))
			return;
	}
	state = node_read_poll(copy->node, &s->read);
	s->is_reading = state == NODE_READ_WAIT;
	if (state == NODE_READ_READY && store_applied(copy->store) < s->read_index)
		sim_violate(s->w, "P4", "a read on node %u misses an earlier change", s->h->id);
}

static void done_cb(void *ctx, int status, const struct store_result *)
{
	struct sim_service *s = ctx;

	if (status == 0 && (!s->applied_at || store_applied(bridge_copy(s->bridge)->store) < s->applied_at))
		sim_violate(s->w, "P4", "node %u responds before its copy has the change", s->h->id);
	if (status == PROTO_E_NO_LEADER && s->applied_at)
		sim_violate(s->w, "P4", "node %u denies a change that it has logged", s->h->id);
	s->phase = IDLE;
}

static void plan(struct sim_service *s, const struct bridge_state *copy)
{
	struct command_head head = {.wall = 1700000000 * USEC_PER_SEC + s->w->now, .bodies = 1};

	(void)snprintf(head.actor, sizeof head.actor, "service %u", s->h->id);
	s->entry.len = 0;
	command_begin(&head, &s->entry);
	message_encode(&command_vm_want_type, &(struct command_vm_want){.name = "none"}, &s->entry);
	s->based_on = store_applied(copy->store);
	s->applied_at = 0;
	for (node_id_t n = 1; n <= SIM_NODES; n++)
		s->is_absent[n] = !has_lease(copy->node, n);
	s->phase = PLANNING;
}

/* The copy does not change between the plan and its proposal, however long that takes. */
static void service_event(struct world *w, struct event *e)
{
	struct sim_service *s = w->hosts[e->node].service;
	const struct bridge_state *copy = bridge_copy(s->bridge);

	if (s->phase == PLANNING) {
		read_step(s, copy);
		CHECK(consensus_propose_derived(copy->consensus, s->entry.data, s->entry.len, done_cb, s) == 0);
		s->phase = SENT;
	} else {
		bridge_take(s->bridge);
		read_step(s, copy);
		if (s->phase == IDLE && !w->healing && node_is_settled(copy->node))
			plan(s, copy);
	}
	bridge_flush(s->bridge);
	sim_after(w, sim_random(w, sim_chance(w, 20) ? 8 * USEC_PER_SEC : 200 * USEC_PER_MS), service_event,
		  OWNER_AGENT, e->node);
}

/* ---- the core ---- */

void sim_service_applied(void *host, uint64_t index, const void *entry, size_t n)
{
	struct sim_service *s = ((struct host *)host)->service;

	if (!s)
		return;
	if (s->phase == SENT && n >= s->entry.len && memcmp(entry, s->entry.data, s->entry.len) == 0) {
		s->applied_at = index;
		if (s->previous != s->based_on)
			sim_violate(s->w, "P4", "node %u applies a change to another state than it was derived from",
				    s->h->id);
	}
	s->previous = index;
	bridge_applied(s->bridge, index, entry, n);
}

void sim_service_turn(struct host *h)
{
	struct sim_service *s = h->service;
	bool was_idle;

	if (!s)
		return;
	was_idle = consensus_is_idle(h->consensus);
	s->previous = store_applied(h->store);
	bridge_begin_reads(s->bridge);
	bridge_serve(s->bridge);
	for (node_id_t n = 1; n <= SIM_NODES && was_idle && !consensus_is_idle(h->consensus); n++)
		if (s->is_absent[n] && has_lease(h->node, n))
			sim_violate(s->w, "P1", "a change assumes that node %u has no lease, but it has one again", n);
	bridge_publish(s->bridge);
}

void sim_service_start(struct world *w, struct host *h)
{
	struct bridge_config config = {.core = {h->store, h->consensus, h->node},
				       .backlog_bytes_max = BACKLOG_BYTES,
				       .now = now_cb,
				       .wake = wake_cb,
				       .describe = describe_cb,
				       .adopt = adopt_cb};

	if (w->seed < SIM_SERVICE_SEEDS || w->prepares || w->departs || w->is_sick || w->claims || w->sequences)
		return;
	config.ctx = h->service = xcalloc(1, sizeof *h->service);
	*h->service = (struct sim_service){.w = w, .h = h, .bridge = bridge_new(&config)};
	sim_after(w, 0, service_event, OWNER_AGENT, h->id);
}

void sim_service_end(struct host *h)
{
	if (!h->service)
		return;
	(void)bridge_free(h->service->bridge);
	buf_free(&h->service->entry);
	free(h->service);
	h->service = NULL;
}

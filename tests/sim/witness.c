/* SPDX-License-Identifier: Apache-2.0
 * Two nodes and a witness: changes of the timing profile, what the witness stores, and slow links that lose packets. */
#include "tests/sim/sequences.h"

#include <stdio.h>
#include <string.h>

#define MARKER        "-4000-8000-" /* in the UUID of every VM */
#define ONE_WAY       (250 * USEC_PER_MS)
#define JITTER        (10 * USEC_PER_MS)
#define RETRANSMIT    (750 * USEC_PER_MS) /* the round trip and Linux's minimum timeout, without back-off */
#define LOSS_PERMILLE 50
#define SETTLE        (60 * USEC_PER_SEC)
#define LOOK_EVERY    (50 * USEC_PER_MS)

static uint8_t ca_key[] = "-----BEGIN KEY-----\nAAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=\n-----END KEY-----\n";
const struct buf sim_ca_key = {.data = ca_key, .len = sizeof ca_key};

bool sim_is_witness(void *ctx, node_id_t node)
{
	struct host *h = ctx;

	return node == CONTAINER_OF(h - h->id, struct world, hosts[0])->witness;
}

struct host *sim_leader(struct world *w)
{
	for (unsigned n = 1; n <= SIM_NODES; n++)
		if (w->hosts[n].agent_up && !w->hosts[n].hung && node_leads(w->hosts[n].node))
			return &w->hosts[n];
	return NULL;
}

static void set_profile(struct world *w, enum timing_state state)
{
	const struct command_head head = {.actor = "client", .bodies = 1};
	struct host *h = sim_leader(w);
	struct buf entry = {0};

	if (!h)
		return;
	sim_log(w, "timing state %d is proposed", (int)state);
	command_begin(&head, &entry);
	message_encode(&command_timing_type, &(struct command_timing){.state = state}, &entry);
	(void)consensus_propose(h->consensus, entry.data, entry.len, sim_ignore, NULL);
	buf_free(&entry);
}

static void change_event(struct world *w, struct event *e)
{
	(void)e;
	if (w->healing)
		return;
	set_profile(w, sim_chance(w, 300) ? TIMING_WAN : TIMING_LEAVING_WAN);
	sim_after(w, sim_random(w, 12 * USEC_PER_SEC), change_event, OWNER_WORLD, 0);
}

void sim_witness_start(struct world *w)
{
	if (w->witness && !w->departs)
		sim_after(w, 4 * USEC_PER_SEC, change_event, OWNER_WORLD, 0);
}

static bool has_marker(const struct sim_disk *d)
{
	bool found = d->has_snapshot && memmem(d->snap, d->snap_n, MARKER, strlen(MARKER));

	for (size_t i = 0; i < d->n; i++)
		found |= d->entries[i].n > 0 && memmem(d->entries[i].data, d->entries[i].n, MARKER, strlen(MARKER));
	return found;
}

void sim_witness_check_end(struct world *w)
{
	const struct host *witness = &w->hosts[w->witness], *node = sim_alive(w);
	struct consensus_view raft;

	consensus_view(witness->consensus, &raft);
	if (raft.applied < store_applied(node->store))
		sim_violate(w, "agreement", "the witness is behind after healing");
	if (has_marker(&witness->disk) || !has_marker(&node->disk))
		sim_violate(w, "L44", "the log is readable on the witness, or not on a node");
	if (witness->disk.n > 128)
		sim_violate(w, "L48", "the witness keeps %zu entries", witness->disk.n);
	if (store_timing(node->store).state == TIMING_LEAVING_WAN)
		sim_violate(w, "L43", "the return to the profile lan never completes");
}

/* ---- slow links ---- */

/* Each frame is a packet of its own, which overstates the number of losses. */
usec_t sim_wan_delay(struct world *w)
{
	usec_t delay = ONE_WAY + sim_random(w, JITTER);

	while (sim_chance(w, LOSS_PERMILLE))
		delay += RETRANSMIT;
	return delay;
}

/* The least time that is left on a lease; 0 if one has expired. */
static usec_t lease_margin(struct world *w)
{
	usec_t least = USEC_INFINITY;

	for (unsigned n = 1; n <= SIM_NODES; n++) {
		usec_t deadline = atomic_load(&w->hosts[n].page.deadline), now = sim_slewed(w, n);
		usec_t left = deadline > now ? deadline - now : 0;

		if (n != w->witness && w->hosts[n].up && left < least)
			least = left;
	}
	return least;
}

static uint64_t term_of(struct world *w)
{
	struct consensus_view raft;

	consensus_view(sim_alive(w)->consensus, &raft);
	return raft.term;
}

void sim_wan_run(struct world *w, unsigned seconds)
{
	usec_t least = USEC_INFINITY, end;
	uint64_t term;

	w->faults = (struct faults){0};
	sim_run(w, 2 * USEC_PER_SEC);
	sim_set_policy(w, "vote-handover", "never");
	set_profile(w, TIMING_WAN);
	sim_run(w, 3 * USEC_PER_SEC);
	w->is_wan = true;
	w->slewed = true; /* kedged gives the guard 90 % of a lease */
	term = term_of(w);
	for (end = w->now + seconds * USEC_PER_SEC; w->now < end && !w->violation;) {
		if (w->dead && w->now >= SETTLE)
			sim_machine_crash(w, w->dead);
		sim_run(w, w->now + LOOK_EVERY);
		if (lease_margin(w) < least)
			least = lease_margin(w);
		if (least == 0)
			sim_violate(w, "liveness", "the lease of a healthy node expired");
	}
	printf("%u s with %s: %llu elections, at least %.1f s left on every lease\n", seconds,
	       w->dead == 0   ? "all members"
	       : w->dead == 1 ? "the leader lost"
			      : "the follower lost",
	       (unsigned long long)(term_of(w) - term), (double)least / 1e6);
	w->healing = true;
	sim_run(w, w->now + 3 * SETTLE);
	if (!w->violation)
		sim_check_end(w);
}

/* SPDX-License-Identifier: Apache-2.0
 * Up to four losses of power, of the line and of members, with their returns, at a site where nobody types a command.
 *
 * A sequence is a string of events, each followed by a gap. An event switches something off, or on again:
 *
 *     a b c  a member; c is the witness or a third node      .  up to 1 s
 *     l      the line to the witness                         ,  4 to 12 s
 *     p      the power of all nodes                          ~  about until the votes move
 *     r      restarts the leader's kedged                    -  longer than any wait
 *
 * The site is judged after each long gap (end_states.c). Then everything returns, and the final checks of all histories
 * apply. The first seeds are the recorded sequences below. Every eighth of the others has the usual random faults and
 * drains instead, among which the votes move after 5 s. */
#include "tests/sim/sequences.h"

#include "agent/node/votes/votes.h"
#include "store/objects/resource.h"
#include "tests/sim/disks.h"

#include <string.h>

#define LOSSES_MAX 4
#define LOOK_EVERY (100 * USEC_PER_MS)
#define RECOVERY   (20 * USEC_PER_SEC)

static constexpr usec_t HANDOVER = 45 * USEC_PER_SEC; /* less than the default, which keeps the histories short */

struct sequence {
	const char *events;
	enum end_state end;
	const char *field, *value; /* of the placement policy */
};

static const struct sequence recorded[] = {
	{"b-a.l.a-", END_WELL, nullptr, nullptr},     /* the last node reboots without the line */
	{"b,b,r,l-b-", END_WELL, nullptr, nullptr},   /* the idle node dies without it */
	{"p,a-b-", END_WELL, nullptr, nullptr},       /* a node returns late from a power cut */
	{"b,a,b-", END_OUTDATED, nullptr, nullptr},   /* the node that failed first returns alone */
	{"b-a,b-", END_ONLY_VOTER, nullptr, nullptr}, /* the same after the handover */
	{"b-a,a-", END_WELL, nullptr, nullptr},
	{"l,b-", END_NO_MAJORITY, nullptr, nullptr},
	{"l-a-l-", END_WELL, "vote-handover", "node-down"},
	{"b-a.l.a-", END_NO_MAJORITY, "vote-handover", "never"},
	{"p,a-b-", END_KEPT, "late-replicas", "keep"},
	{"b2l.b-", END_CHANGING, nullptr, nullptr}, /* the gap 2 ends when there are two voters */
	{"b,b=a-", END_UNARMED, nullptr, nullptr},  /* the gap = ends when the last replica has caught up */
};

bool sim_sequences_reach(enum end_state state)
{
	for (size_t i = 0; i < ARRAY_LEN(recorded); i++)
		if (recorded[i].end == state)
			return true;
	return false;
}

static const struct sequence *find_recorded(const struct world *w)
{
	return w->seed - SIM_SEQUENCE_SEEDS < ARRAY_LEN(recorded) ? &recorded[w->seed - SIM_SEQUENCE_SEEDS] : nullptr;
}

void sim_sequences_choose(struct world *w)
{
	w->migrates = true;
	w->sequences = find_recorded(w) || w->seed % 8 != 7;
	w->departs = !w->sequences;
	w->witness = find_recorded(w) || w->seed % 8 != 6 ? 3 : 0;
	w->disks = w->sequences || w->seed % 16 == 7;
}

/* ---- the policy ---- */

static void stored_cb(void *is_stored, int status, const struct store_result *result)
{
	CHECK(status != 0 || result->code == 0);
	*(bool *)is_stored = status == 0;
}

void sim_set_policy(struct world *w, const char *field, const char *value)
{
	struct command_resource_put c = {.key = {"placement-policy", "default"}, .project = "default"};
	struct buf spec = {0}, entry = {0};
	struct pack p = {.out = &spec};

	pack_map(&p);
	pack_kv_str(&p, "name", c.key.name);
	pack_kv_str(&p, field, value);
	if (w->sequences)
		pack_kv_str(&p, "vote-handover-after", "45s"); /* HANDOVER */
	pack_end(&p);
	c.spec = (struct message_bin){spec.data, spec.len};
	command_begin(&(struct command_head){.actor = "client", .bodies = 1}, &entry);
	message_encode(&command_resource_put_type, &c, &entry);
	w->has_policy = false;
	for (usec_t end = w->now + RECOVERY; !w->violation && !w->has_policy; sim_run(w, w->now + LOOK_EVERY)) {
		if (w->now > end)
			sim_violate(w, "P6", "the placement policy cannot be stored");
		if (sim_leader(w) && w->ops[0].done)
			(void)!consensus_propose(sim_leader(w)->consensus, entry.data, entry.len, stored_cb,
						 &w->has_policy);
	}
	buf_free(&entry);
	buf_free(&spec);
}

void sim_votes_settle(struct world *w)
{
	constexpr usec_t limit = 300 * USEC_PER_SEC + 6 * RECOVERY; /* the default wait, and the steps with `wan` */

	if (!w->witness || !w->dead || w->hosts[w->dead].up)
		return;
	for (usec_t end = w->now + limit; !w->violation && w->now < end; sim_run(w, w->now + USEC_PER_SEC))
		if (votes_only_voter(sim_alive(w)->node))
			break;
	sim_run(w, w->now + RECOVERY / 4);
}

/* ---- events ---- */

static void switch_line(struct site *s)
{
	struct world *w = s->w;

	s->is_line_down = !s->is_line_down;
	sim_log(w, "the line is %s", s->is_line_down ? "down" : "up");
	for (unsigned n = 1; n < w->witness; n++) {
		w->cut[n][w->witness] = w->cut[w->witness][n] = s->is_line_down;
		sim_link_break(w, n, w->witness);
	}
}

static node_set_t nodes_of(const struct world *w, char event)
{
	return event == 'p' ? 7 & ~node_set_of(w->witness) : node_set_of((node_id_t)(event - 'a' + 1));
}

static node_set_t powered(const struct world *w)
{
	node_set_t set = 0;

	for (unsigned n = 1; n <= SIM_NODES; n++)
		set |= w->hosts[n].up ? node_set_of(n) : 0;
	return set;
}

/* Returns whether @event is a loss. */
static bool happen(struct site *s, char event)
{
	struct world *w = s->w;
	const struct host *leader = sim_leader(w);
	bool is_loss;

	if (event == 'r' && leader) {
		sim_agent_crash(w, leader->id);
		sim_run(w, w->now + w->timing.lease / 2);
		sim_agent_start(w, leader->id);
	}
	if (event == 'l')
		switch_line(s);
	if (event == 'r' || event == 'l')
		return event == 'r' || s->is_line_down;
	is_loss = powered(w) & nodes_of(w, event);
	for (unsigned n = 1; n <= SIM_NODES; n++)
		if (nodes_of(w, event) & node_set_of(n))
			(is_loss ? sim_machine_crash : sim_machine_boot)(w, n);
	return is_loss;
}

/* ---- gaps ---- */

static bool has_caught_up(const struct world *w)
{
	for (unsigned vm = 0; vm < SIM_VMS; vm++)
		if (!w->volumes[vm].s.row.members[0].in_sync || !w->volumes[vm].s.row.members[1].in_sync)
			return false;
	return true;
}

static usec_t length_of(struct site *s, char gap)
{
	struct world *w = s->w;

	if (gap == '.')
		return sim_random(w, USEC_PER_SEC);
	if (gap == ',')
		return 4 * USEC_PER_SEC + sim_random(w, 8 * USEC_PER_SEC);
	if (gap == '~')
		return HANDOVER - USEC_PER_SEC + sim_random(w, 8 * USEC_PER_SEC);
	return (powered(w) & nodes_of(w, 'p')) == nodes_of(w, 'p') ? 2 * HANDOVER + RECOVERY : COLD_WAIT + RECOVERY;
}

static void wait_out(struct site *s, char gap)
{
	struct world *w = s->w;
	usec_t end = w->now + length_of(s, gap), every = gap == '=' ? USEC_PER_MS / 10 : LOOK_EVERY;

	while (!w->violation && w->now < end) {
		sim_run(w, end - w->now < every ? end : w->now + every);
		sim_site_watch(s);
		if ((gap == '2' && __builtin_popcountll(s->committed) == 2) || (gap == '=' && has_caught_up(w)))
			return;
	}
}

/* ---- sequences ---- */

/* Writes a sequence with 1 to LOSSES_MAX losses. Whatever is off returns a little more often than not. */
static void generate(struct world *w, char ret[static 4 * LOSSES_MAX + 1])
{
	const char *events = w->witness ? "aabbcllpp" : "abcp", *gaps = "..,,,~---";
	unsigned losses = 1 + (unsigned)sim_random(w, 2 * LOSSES_MAX - 1), n = 0;
	const node_set_t line = node_set_of(SIM_NODES + 1);
	node_set_t off = 0;

	losses = losses > LOSSES_MAX ? LOSSES_MAX : losses;
	while (n < 4 * LOSSES_MAX && (losses > 0 || (off && sim_chance(w, 600)))) {
		bool wants_loss = losses > 0 && (!off || sim_chance(w, 450));
		char event;
		node_set_t affected;

		do {
			event = events[sim_random(w, strlen(events))];
			affected = event == 'l' ? line : nodes_of(w, event);
		} while (wants_loss == !(affected & ~off) && off != (w->witness ? 2 * line - 1 : line - 1));
		losses -= (affected & ~off) != 0;
		off = affected & ~off ? off | affected : off & ~affected;
		ret[n++] = event;
		ret[n++] = gaps[sim_random(w, strlen(gaps))];
	}
	ret[n - 1] = '-';
	ret[n] = '\0';
}

static enum end_state play(struct site *s, const char *events)
{
	enum end_state state = END_WELL;
	bool is_recovering = false;

	for (const char *at = events; *at && !s->w->violation; at += 2) {
		bool is_loss = happen(s, at[0]);

		s->may_keep |= is_loss && is_recovering;
		is_recovering = at[1] != '-' && (is_recovering || !is_loss);
		wait_out(s, at[1]);
		if (at[1] == '-' && !s->w->violation)
			state = sim_site_judge(s);
	}
	return state;
}

static void restore(struct site *s)
{
	struct world *w = s->w;

	if (s->is_line_down)
		switch_line(s);
	sim_heal(w);
	sim_run(w, w->now + RECOVERY);
	if (s->may_keep && !w->violation)
		sim_late_release(w);
	sim_disks_look(w);
	sim_run(w, w->now + RECOVERY);
	if (!w->violation)
		sim_check_end(w);
}

void sim_sequences_run(struct world *w)
{
	static const char *const policies[] = {"node-down", "never", "always", "always", "always"};
	char events[4 * LOSSES_MAX + 1];
	struct sequence q = {events, END_STATES, "vote-handover", policies[w->seed % ARRAY_LEN(policies)]};
	struct site s = {.w = w};
	enum end_state state;

	w->faults = (struct faults){0};
	for (unsigned i = 0; i < SIM_VMS; i++) {
		w->volumes[i].s.faults = (struct vs_faults){0};
		w->volumes[i].s.guest_every = 400 * USEC_PER_MS;
	}
	if (find_recorded(w))
		q = *find_recorded(w);
	else
		generate(w, events);
	sim_run(w, RECOVERY);
	sim_set_policy(w, q.field ? q.field : "vote-handover", q.field ? q.value : "always");
	s.handover = q.field && strcmp(q.field, "vote-handover") == 0 ? q.value : "always";
	s.may_keep = q.field && strcmp(q.field, "late-replicas") == 0;
	sim_site_watch(&s);
	state = play(&s, q.events);
	sim_log(w, "the sequence %s, with vote-handover=%s, ends: %s", q.events, s.handover, sim_end_state_name(state));
	if (q.end != END_STATES && state != q.end)
		sim_violate(w, "P6", "%s ends with '%s', not '%s'", q.events, sim_end_state_name(state),
			    sim_end_state_name(q.end));
	if (!w->violation)
		restore(&s);
}

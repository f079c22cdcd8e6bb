/* SPDX-License-Identifier: Apache-2.0
 * Sequences of outages (sequences.c), and the states in which they may end (end_states.c). */
#ifndef KEDGE_TESTS_SIM_SEQUENCES_H
#define KEDGE_TESTS_SIM_SEQUENCES_H

#include "tests/sim/world.h"

enum end_state {
	END_WELL, /* every VM runs, or no node has power */
	END_NO_MAJORITY,
	END_ONLY_VOTER,
	END_CHANGING,
	END_OUTDATED,
	END_UNARMED,
	END_KEPT,
	END_STATES,
};

struct site {
	struct world *w;
	const char *handover; /* the policy's vote-handover */
	bool may_keep;        /* by the policy, or because a loss has interrupted a recovery */
	bool is_line_down;
	node_set_t voters, committed; /* as the latest leader had them */
};

/* ---- end_states.c ---- */

/* Notes the voters, and checks what must hold of them at any time. */
void sim_site_watch(struct site *s);
/* After a long gap: returns what the site waits for. Any other reason, or other voters, are a violation. */
enum end_state sim_site_judge(struct site *s);
const char *sim_end_state_name(enum end_state state);
/* Compares the table in the manual's page @path with the end states. Returns the exit status. */
int sim_end_states_check(const char *path);

/* ---- sequences.c ---- */

void sim_sequences_choose(struct world *w);
void sim_sequences_run(struct world *w);
/* Checks that one of the recorded sequences must end in @state. */
bool sim_sequences_reach(enum end_state state);
/* Replaces the placement policy by one with this field, as soon as there is a leader. */
void sim_set_policy(struct world *w, const char *field, const char *value);
/* In any history: waits until the votes have followed a node that stays dead. */
void sim_votes_settle(struct world *w);

#endif

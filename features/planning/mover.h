/* SPDX-License-Identifier: Apache-2.0
 * Carries out the moves of balancing, one at a time, on the leader. Everything is [loop]. */
#ifndef KEDGE_FEATURES_PLANNING_MOVER_H
#define KEDGE_FEATURES_PLANNING_MOVER_H

#include "agent/node/relocation.h"
#include "features/planning/plan.h"

#define MOVER_FAILURES_MAX 32

struct metrics;

/* All zero on a node that is not the leader. */
struct mover {
	bool is_applying;            /* a user has asked for all moves */
	char vm[NAME_BYTES_MAX];     /* that is moving; "": none */
	char what[REASON_BYTES_MAX]; /* that move in words */
	struct balance_move move;    /* its index of the VM is meaningless */
	usec_t began;
	uint64_t n_done, n_failed;          /* since the user asked */
	char failure[2 * REASON_BYTES_MAX]; /* the last one in words */
	struct failed_move {
		char vm[NAME_BYTES_MAX];
		usec_t at;
	} failed[MOVER_FAILURES_MAX]; /* a ring */
	struct err wait;              /* for another actor, before the next move */
	usec_t next_tidying;
};

/* From the last periodic plan, for alerts. */
struct balance_advice {
	char moves[200]; /* in words; "": none is urgent */
	bool adds_reserve, has_reserve;
	usec_t since;   /* there were such moves */
	bool is_wanted; /* an alert advises something else for lack of a plan */
};

/* Follow the present move. True: none is in progress, and the next may begin. */
bool mover_step(struct metrics *m, usec_t now);
void mover_begin(struct metrics *m, const char *vm, const struct balance_move *move, const char *what,
		 const char *reason);
/* [any] Has a move of @vm failed within @cooldown, or during the user's present request? */
bool mover_has_failed(const struct mover *v, const char *vm, usec_t cooldown);
/* Give up the present move of replicas, and begin no further one for the user. */
void mover_cancel(struct metrics *m);

#endif

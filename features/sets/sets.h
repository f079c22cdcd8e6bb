/* SPDX-License-Identifier: Apache-2.0
 * The decisions of a VM set: how many members it needs, which are healthy, and the next step. Pure; [any]. */
#ifndef KEDGE_SCHEDULER_SETS_H
#define KEDGE_SCHEDULER_SETS_H

#include "base/base.h"
#include "agent/api/objects/member_status.h"

/* ---- set_scale.c ---- */

/* A load of 1 is one fully busy member. */
struct set_demand {
	uint32_t current, min, max;
	uint32_t scheduled;      /* the minimum of the periods in effect */
	uint32_t target_percent; /* 0: the load is ignored */
	uint32_t measured;       /* the members that @load covers: proven and running, whatever their checks say */
	double load, forecast;
	usec_t out_after, in_after, now;
	uint32_t unmeasured; /* the proven members that may carry a load which @load lacks */
	double least_load;   /* of a measured member */
};

/* For how long the load has called for a change. Zero-initialize; losing it only delays scaling. */
struct set_pressure {
	int direction;
	usec_t since;
	uint32_t count; /* the smallest change that held throughout */
};

/* The desired count. @ret_reason is set if that differs from the current one. */
uint32_t set_scale(const struct set_demand *d, struct set_pressure *pressure, char ret_reason[REASON_BYTES_MAX]);

/* Are all members busy, while the set may still grow? A failed check then calls for more members, not for other ones.
 */
bool set_is_overloaded(const struct set_demand *d);

/* ---- set_steps.c ---- */

enum set_condition {
	SET_EXCUSED, /* stopped, failing over or waiting for the cluster: this says nothing about the guest */
	SET_FAILING,
	SET_PASSING,
};

/* Zero-initialize; losing it only delays decisions. */
struct set_health {
	usec_t last, passing_for, unready_for;
};

void set_observe(struct set_health *h, enum set_condition condition, usec_t min_ready, usec_t now);

struct set_member {
	uint32_t number;
	enum set_phase phase;
	bool is_current; /* created from the present template */
	bool is_ready, is_unhealthy, is_crashing;
	bool is_drained, is_deleted, is_isolated;
	bool is_lost;      /* its node is unreachable */
	uint32_t crowding; /* higher with more members in its zone and on its node */
};

struct set_step {
	enum set_action { SET_WAIT, SET_CREATE, SET_PROVE, SET_HALT, SET_DRAIN, SET_DELETE } action;
	size_t member;
	const char *reason; /* static */
	const char *state;  /* ready, scaling, updating, degraded, halted or limited */
	uint32_t ready, updated;
	bool precedes_replacement; /* SET_DRAIN: the set needs the member, and makes way for its successor */
};

struct set_step set_next_step(const struct set_member *members, size_t n, uint32_t desired, uint32_t surge);

/* The step that replaces a SET_CREATE if the new member would not pass reserve_judge(). It is still SET_CREATE for a
 * member that the user has asked for: up to @min, and one more to update those without an interruption. */
struct set_step set_step_at_limit(const struct set_member *members, size_t n, uint32_t desired, uint32_t min);

#endif

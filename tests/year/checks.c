/* SPDX-License-Identifier: Apache-2.0
 * What must hold throughout the year. No check uses a decision of the product. */
#include "tests/year/year.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#define MOVES_A_WEEK_MAX 8 /* of one VM, for load or N+1 */
#define TURNS_A_DAY_MAX  4 /* of the set, between growing and shrinking */

void violate(struct site *s, const char *fmt, ...)
{
	va_list args;

	if (s->violation[0])
		return;
	va_start(args, fmt);
	(void)vsnprintf(s->violation, sizeof s->violation, fmt, args);
	va_end(args);
}

void check_disturbance(struct site *s, const struct vm *vm, const char *actor)
{
	if (vm->target || strcmp(s->patch.vm, vm->name) == 0)
		violate(s, "two actors: %s disturbs %s during its %s", actor, vm->name,
			vm->target ? "migration" : "patch");
}

/* 1970 began on a Thursday. */
void check_window(struct site *s, const char *actor)
{
	const usec_t hour = s->now / HOUR % 24;

	if (s->now / DAY % 7 != 3 || hour < 1 || hour >= 5)
		violate(s, "window: %s begins to restart guests outside " WINDOW, actor);
}

void check_target(struct site *s, const struct vm *vm, node_id_t node)
{
	const struct host *h = &s->hosts[node];

	if (h->is_draining || s->now < h->maintenance_until || s->now < h->unreliable_until)
		violate(s, "avoided node: balancing puts %s on node %u", vm->name, node);
}

/* ---- N+1 ---- */

struct use {
	uint64_t bytes;
	size_t guests;
};

/* Try every assignment of the VMs of @failed, from the index @i on, to the nodes with their disks. */
static bool can_place(const struct site *s, node_id_t failed, size_t i, struct use uses[SITE_NODES + 1])
{
	while (i < s->n_vms && (s->vms[i].owner != failed || s->vms[i].role == ROLE_TIED))
		i++;
	for (size_t k = 0; i < s->n_vms && k < s->vms[i].disk.n_replicas; k++) {
		const struct scheduler_replica *r = &s->vms[i].disk.replicas[k];
		const struct use before = uses[r->node];
		const struct use after = {before.bytes + s->vms[i].memory_bytes, before.guests + 1};
		bool fits = r->good && r->node != failed &&
			    scheduler_memory_excess(32 * GIB, after.bytes, after.guests) == 0;

		uses[r->node] = after;
		fits = fits && can_place(s, failed, i + 1, uses);
		uses[r->node] = before;
		if (fits)
			return true;
	}
	return i == s->n_vms;
}

static void check_reserve(struct site *s)
{
	struct use uses[SITE_NODES + 1] = {0};

	for (const struct vm *vm = s->vms; vm < s->vms + s->n_vms; vm++) {
		uses[vm->owner].bytes += vm->memory_bytes;
		uses[vm->owner].guests++;
	}
	for (node_id_t id = 1; id <= s->n_nodes; id++)
		if (!can_place(s, id, 0, uses))
			violate(s, "N+1: the VMs of node %u could not fail over", id);
}

/* ---- settling, judged at dawn ---- */

static void check_settled(struct site *s)
{
	size_t members = 0;

	s->counts.calm_days++;
	for (const struct vm *vm = s->vms; vm < s->vms + s->n_vms; vm++) {
		members += vm->role == ROLE_MEMBER;
		if (!vm->owner || vm->out != SCHEDULER_IN || vm->target || vm->holders ||
		    vm->disk.n_replicas != vm->disk.wanted)
			violate(s, "unsettled: %s is waiting or moving", vm->name);
	}
	if (members != SET_MIN || s->set.desired != SET_MIN)
		violate(s, "unsettled: the idle set has %zu members, and wants %u", members, s->set.desired);
}

static void check_oscillation(struct site *s)
{
	if (s->set.turns > TURNS_A_DAY_MAX && s->now >= s->calm_at + DAY)
		violate(s, "oscillation: the set has turned %u times in a day", s->set.turns);
	s->set.turns = 0;
	for (struct vm *vm = s->vms; vm < s->vms + s->n_vms; vm++) {
		if (vm->moves > MOVES_A_WEEK_MAX)
			violate(s, "oscillation: %s has moved %u times in a week", vm->name, vm->moves);
		if (s->now / DAY % 7 == 0)
			vm->moves = 0;
	}
}

void checks_step(struct site *s)
{
	const bool is_calm = s->now >= s->calm_at && site_is_complete(s) && !s->is_overfilled;

	if (is_calm)
		check_reserve(s);
	if (is_calm && s->now % DAY == 7 * HOUR)
		check_settled(s);
	if (s->now % DAY == 0)
		check_oscillation(s);
}

/* SPDX-License-Identifier: Apache-2.0
 * The leader's decisions during a site shutdown, as a pure function of its view.
 *
 * A participant is a node whose boot is in the record. Guests end as they do for a restart (END, L16); the scheduler
 * places nothing meanwhile, so no rule of the lease protocol changes. */
#include "agent/power/internal.h"

#include <stdio.h>

/* So long after the deadline, nothing is waited for: a hung disk can keep a killed QEMU. */
#define KILL_GRACE (10 * USEC_PER_SEC)

static bool takes_part(const struct power_node *n)
{
	return n->exists && !n->is_witness;
}

static bool enlist(const struct power_view *view, struct store_power *r)
{
	bool changed = false;

	for (node_id_t i = 1; i <= NODES_MAX; i++) {
		const struct power_node *n = &view->nodes[i];

		if (takes_part(n) && n->is_up && r->boots[i] != n->boot) {
			r->boots[i] = n->boot;
			changed = true;
		}
	}
	return changed;
}

uint64_t power_manual_nodes(struct power *p)
{
	struct power_view view;
	uint64_t nodes = 0;

	power_view(p, &view);
	for (node_id_t i = 1; i <= NODES_MAX; i++)
		if (takes_part(&view.nodes[i]) && view.nodes[i].is_up && !view.nodes[i].can_power)
			nodes |= power_node_bit(i);
	return nodes;
}

struct participants {
	size_t alive;    /* up, in the recorded boot */
	size_t rebooted; /* up, in another boot */
	size_t unknown;  /* neither up nor down */
	size_t others;   /* up, and no participants */
};

static struct participants count_participants(const struct power_view *view, const struct store_power *r)
{
	struct participants count = {0};

	for (node_id_t i = 1; i <= NODES_MAX; i++) {
		const struct power_node *n = &view->nodes[i];

		if (!takes_part(n))
			continue;
		if (r->boots[i] == 0)
			count.others += n->is_up;
		else if (!n->is_up)
			count.unknown += !n->is_down;
		else if (n->boot == r->boots[i])
			count.alive++;
		else
			count.rebooted++;
	}
	return count;
}

/* Before POWER_OFF, the crash of one node must not restart the guests of a site that runs on battery. */
static bool has_power_returned(const struct participants *count, const struct store_power *r)
{
	if (r->state == POWER_OFF && count->rebooted > 0)
		return true;
	return count->alive == 0 && count->unknown == 0 && count->rebooted + count->others > 0;
}

/* A request that comes right after the power has returned must not join the old shutdown, which is about to end. */
bool power_shutdown_is_joinable(const struct power_view *view, const struct store_power *r, node_id_t self,
				uint64_t boot)
{
	struct participants count = count_participants(view, r);

	return store_power_holds_vms(r) && !has_power_returned(&count, r) &&
	       (r->state != POWER_OFF || r->boots[self] == boot);
}

void power_shutdown_begin(struct power *p, usec_t duration, bool keep_on, struct power_change *c)
{
	struct store_power *r = &c->record;
	struct power_view view;
	bool joins;

	power_view(p, &view);
	joins = power_shutdown_is_joinable(&view, r, p->config.self, p->boot);
	if (!joins) {
		*r = (struct store_power){
			.revision = r->revision, .state = POWER_STOPPING, .keep_on = true, .began = view.wall};
		(void)enlist(&view, r);
	}
	r->boots[p->config.self] = p->boot; /* also before its first report, so that there is a participant */
	if (!joins || view.elapsed + duration < r->duration || (r->state == POWER_STOPPED && r->keep_on)) {
		r->due = view.wall + duration;
		r->duration = duration;
	}
	r->keep_on = r->keep_on && keep_on;
}

static uint64_t rank_of(const struct store_vm *vm)
{
	return vm->is_export ? POWER_RANK_EXPORT : vm->spec.priority;
}

/* A VM that only a dead node may run keeps that owner. */
static bool is_awaited(const struct power_view *view, const struct store_vm *vm)
{
	return vm->owner && !view->nodes[vm->owner].is_down;
}

/* The lowest rank that is left; false: nothing is. */
static bool find_wave(const struct power_view *view, uint64_t *ret)
{
	*ret = UINT64_MAX;
	for (size_t i = 0; i < view->n_vms; i++)
		if (is_awaited(view, &view->vms[i]) && rank_of(&view->vms[i]) < *ret)
			*ret = rank_of(&view->vms[i]);
	return *ret != UINT64_MAX;
}

static size_t count_unasked(const struct power_view *view, uint64_t rank, bool hard)
{
	size_t count = 0;

	for (size_t i = 0; i < view->n_vms; i++) {
		const struct store_vm *vm = &view->vms[i];

		count += is_awaited(view, vm) && rank_of(vm) <= rank &&
			 (vm->end_gen < vm->gen || (hard && !vm->end_hard));
	}
	return count;
}

/* The order holds for half of the time, so that slow guests leave the other half to the most important ones. */
static bool end_wave(const struct power_view *view, uint64_t rank, struct power_change *c)
{
	const struct store_power *r = &c->record;
	bool is_late = view->elapsed >= r->duration / 2, hard = view->elapsed >= r->duration;
	size_t count = count_unasked(view, is_late ? POWER_RANK_EXPORT : rank, hard);

	if (count == 0)
		return false;
	c->record.state = POWER_STOPPING;
	c->command.ends_vms = true;
	c->command.rank = is_late ? POWER_RANK_EXPORT : rank;
	c->command.hard = hard;
	if (hard)
		power_event(c, "", "site shutdown: the deadline has passed; forcing off what is left (%zu)", count);
	else if (is_late)
		power_event(c, "", "site shutdown: the deadline is near; stopping all that is left (%zu)", count);
	else if (rank == POWER_RANK_EXPORT)
		power_event(c, "", "site shutdown: stopping the exports (%zu)", count);
	else
		power_event(c, "", "site shutdown: stopping the VMs of priority %llu (%zu)", (unsigned long long)rank,
			    count);
	return true;
}

/* The first node to power off may take the quorum with it. */
static bool all_are_informed(const struct power_view *view, const struct store_power *r)
{
	for (node_id_t i = 1; i <= NODES_MAX; i++) {
		const struct power_node *n = &view->nodes[i];

		if (takes_part(n) && !n->is_down && !(n->is_up && n->applied >= r->revision))
			return false;
	}
	return true;
}

static bool advance(const struct power_view *view, struct power_change *c)
{
	struct store_power *r = &c->record;
	bool is_overdue = view->elapsed >= r->duration + KILL_GRACE;
	uint64_t rank;
	bool any_left = find_wave(view, &rank);

	if (any_left && end_wave(view, rank, c))
		return true;
	if (any_left && !is_overdue)
		return false;
	if (r->state == POWER_STOPPING) {
		r->state = POWER_STOPPED;
		power_event(c, "", "site shutdown: %s", any_left ? "some VMs did not exit" : "all VMs have stopped");
		return true;
	}
	if (r->keep_on || !(is_overdue || all_are_informed(view, r)))
		return false;
	r->state = POWER_OFF;
	power_event(c, "", "site shutdown: powering off the nodes");
	return true;
}

bool power_shutdown_decide(const struct power_view *view, struct power_change *c)
{
	struct participants count = count_participants(view, &c->record);

	if (has_power_returned(&count, &c->record)) {
		power_end(c, POWER_DONE, "site shutdown ended: the nodes have restarted, so the VMs start again");
		return true;
	}
	/* Without a live participant, the nodes that are up may be the first after a power cut. */
	if (count.alive == 0 || c->record.state == POWER_OFF)
		return false;
	return enlist(view, &c->record) || advance(view, c);
}

/* SPDX-License-Identifier: Apache-2.0
 * The automatic actors. Each asks the product's decisions where its controller does, and acts on the model. */
#include "tests/year/year.h"

#include "agent/scheduler/reserve.h"
#include "base/codec.h"

#include <stdio.h>
#include <string.h>

#define COOLDOWN       (30 * MINUTE)
#define HEALTH_TIMEOUT (3 * STEP)

static bool is_serving(const struct site *s, const struct vm *vm)
{
	return site_is_up(s, vm->owner) && vm->out == SCHEDULER_IN && s->now >= vm->ready_at;
}

static bool may_begin(const struct site *s, enum hold_actor actor, const struct vm *vm, const struct calendar *window)
{
	return hold_obstacle(actor, site_holds(s, vm), window, s->now) == HOLD_NONE;
}

/* @before is a copy of the site from before the growth. */
static bool may_grow(struct site *before, struct site *after)
{
	static struct reserve_scratch scratch;

	return reserve_judge(site_look(before), site_look(after), &scratch).obstacle == RESERVE_NONE;
}

/* ---- the set ---- */

static size_t see_members(struct site *s, struct set_member seen[SITE_VMS], struct vm *vms[SITE_VMS],
			  struct set_demand *d)
{
	size_t n = 0;

	for (struct vm *vm = s->vms; vm < s->vms + s->n_vms; vm++) {
		if (vm->role != ROLE_MEMBER)
			continue;
		vm->member.is_ready = is_serving(s, vm);
		vm->member.is_drained = vm->member.phase == SET_DRAINING;
		d->measured += vm->member.is_ready && vm->member.phase == SET_PROVEN;
		vms[n] = vm;
		seen[n++] = vm->member;
	}
	d->load = s->demand < d->measured ? s->demand : d->measured;
	for (size_t i = 0; i < n; i++)
		vms[i]->cpus = d->measured ? (float)d->load / (float)d->measured : 0;
	return n;
}

static struct vm *add_member(struct site *s)
{
	char name[16];
	struct vm *vm;

	(void)snprintf(name, sizeof name, "web-%u", s->set.last_number + 1);
	vm = site_add_vm(s, name, ROLE_MEMBER, 2 * GIB, 0);
	vm->member = (struct set_member){.number = ++s->set.last_number, .phase = SET_NEW, .is_current = true};
	return vm;
}

static void scale(struct site *s, const struct set_demand *d)
{
	char reason[REASON_BYTES_MAX];
	int direction;

	s->set.desired = set_scale(d, &s->set.pressure, reason);
	direction = (s->set.desired > d->current) - (s->set.desired < d->current);
	s->set.turns += direction && direction != s->set.direction;
	s->set.direction = direction ? direction : s->set.direction;
}

static void run_set(struct site *s)
{
	static struct site trial;
	struct set_demand d = {s->set.desired,       SET_MIN,      SET_MAX, .target_percent = 50, .out_after = STEP,
			       .in_after = 2 * STEP, .now = s->now};
	struct set_member seen[SITE_VMS];
	struct vm *vms[SITE_VMS];
	const size_t n = see_members(s, seen, vms, &d);
	struct set_step step;

	scale(s, &d);
	step = set_next_step(seen, n, s->set.desired, 1);
	if (step.action == SET_CREATE) {
		trial = *s;
		(void)add_member(&trial);
		if (!may_grow(s, &trial))
			step = set_step_at_limit(seen, n, s->set.desired, SET_MIN);
		s->counts.limited += step.action != SET_CREATE;
	}
	if (step.action == SET_CREATE) {
		(void)add_member(s);
		s->counts.members++;
	} else if (step.action == SET_PROVE) {
		vms[step.member]->member.phase = SET_PROVEN;
	} else if (step.action == SET_DRAIN && may_begin(s, ACTOR_SET, vms[step.member], NULL)) {
		check_disturbance(s, vms[step.member], "its set");
		vms[step.member]->member.phase = SET_DRAINING;
	} else if (step.action == SET_DELETE) {
		*vms[step.member] = s->vms[--s->n_vms];
	}
}

/* ---- resizing ---- */

static void run_resizing(struct site *s)
{
	static struct site trial;
	struct vm *vm = site_find(s, "db");
	const float used = (2 + 2.5f * vm->cpus) * GIB;
	const struct sizing_input in = {
		{2, vm->memory_bytes}, {2, 4 * GIB}, {2, 12 * GIB}, 0, (float)vm->memory_bytes - used};
	struct sizing_advice advice;

	if (!is_serving(s, vm) || !may_begin(s, ACTOR_RESIZE, vm, NULL))
		return;
	sizing_scale(&in, &vm->quiet, &advice);
	if (advice.size.memory_bytes > vm->memory_bytes) {
		trial = *s;
		site_find(&trial, "db")->memory_bytes = advice.size.memory_bytes;
		if (!may_grow(s, &trial)) {
			s->counts.refused_resizes++;
			return;
		}
	}
	if (advice.size.memory_bytes != vm->memory_bytes) {
		check_disturbance(s, vm, "resizing");
		vm->memory_bytes = advice.size.memory_bytes;
		s->counts.resizes++;
	}
}

/* ---- patching ---- */

static void choose_patched(struct site *s)
{
	static const char *const names[] = {"dongle", "till", "db"};
	struct vm *vm = s->patch.next < ARRAY_LEN(names) ? site_find(s, names[s->patch.next]) : NULL;

	if (!vm) {
		s->patch.phase = PATCH_IDLE;
	} else if (is_serving(s, vm) && may_begin(s, ACTOR_PATCH, vm, &s->window)) {
		check_window(s, "patching");
		check_disturbance(s, vm, "patching");
		memcpy(s->patch.vm, vm->name, sizeof s->patch.vm);
		s->patch.phase = PATCH_INSTALLING;
		s->patch.since = s->now;
	}
}

static void run_patching(struct site *s)
{
	struct vm *vm = site_find(s, s->patch.vm);

	if (schedule_step("Sun 01:30", s->now, &s->patch.hash, &s->patch.due) == SCHEDULE_DUE &&
	    s->patch.phase == PATCH_IDLE) {
		s->patch.phase = PATCH_CHOOSING;
		s->patch.next = 0;
	}
	if (s->patch.phase == PATCH_CHOOSING) {
		choose_patched(s);
	} else if (vm && !hold_clock_runs(site_holds(s, vm))) {
		s->patch.since = s->now;
	} else if (vm && s->patch.phase == PATCH_INSTALLING && s->now >= s->patch.since + STEP) {
		vm->ready_at = s->now + STEP;
		s->patch.phase = PATCH_SOAKING;
		s->patch.since = s->now;
	} else if (vm && s->patch.phase == PATCH_SOAKING &&
		   (is_serving(s, vm) || s->now > s->patch.since + HEALTH_TIMEOUT)) {
		if (!is_serving(s, vm) && s->hosts[1].is_draining)
			violate(s, "timeout: the patch of %s was rolled back while a drain kept it down", vm->name);
		s->patch.vm[0] = '\0';
		s->patch.next++;
		s->patch.phase = PATCH_CHOOSING;
		s->counts.patches++;
	}
}

/* ---- drains and host updates ---- */

/* What cannot migrate is shut down, and placed again. */
static void run_drains(struct site *s)
{
	for (struct vm *vm = s->vms; vm < s->vms + s->n_vms; vm++) {
		const struct scheduler_migration m = {.vm = (size_t)(vm - s->vms), .needs_replicas = true};
		node_id_t to;

		if (!s->hosts[vm->owner].is_draining || vm->target || vm->out != SCHEDULER_IN)
			continue;
		to = scheduler_migration_target(site_look(s), &m);
		if (s->update.phase == UPDATE_DRAINING && strcmp(s->patch.vm, vm->name) == 0)
			check_disturbance(s, vm, "a host update");
		if (to) {
			vm->home = vm->home ? vm->home : vm->owner;
			site_migrate(s, vm, to);
		} else {
			vm->out = SCHEDULER_STOPPED;
		}
	}
}

static bool is_empty(const struct site *s, node_id_t node)
{
	for (const struct vm *vm = s->vms; vm < s->vms + s->n_vms; vm++)
		if (vm->owner == node && vm->out == SCHEDULER_IN)
			return false;
	return true;
}

static void begin_drain(struct site *s)
{
	hold_set_t all = 0;

	for (const struct vm *vm = s->vms; vm < s->vms + s->n_vms; vm++)
		all |= site_holds(s, vm);
	switch (hold_obstacle(ACTOR_HOSTS_DRAIN, all, &s->window, s->now)) {
	case HOLD_WINDOW:
		s->update.phase = UPDATE_DUE;
		break;
	case HOLD_NONE:
		if (!site_is_complete(s) || !site_is_in_sync(s))
			break;
		check_window(s, "a host update");
		s->hosts[s->update.node].is_draining = true;
		s->update.phase = UPDATE_DRAINING;
		break;
	default:
		break;
	}
}

static void run_updates(struct site *s)
{
	struct host *h = &s->hosts[s->update.node];

	if (schedule_step("monthly 01:00", s->now, &s->update.hash, &s->update.due) == SCHEDULE_DUE &&
	    s->update.phase == UPDATE_IDLE) {
		s->update.phase = UPDATE_DUE;
		s->update.node = 1;
	} else if (s->update.phase == UPDATE_DUE && site_draw(s, 4) == 0 &&
		   may_begin(s, ACTOR_HOSTS_QUEUE, NULL, &s->window)) {
		s->update.phase = UPDATE_QUEUED; /* after a download */
	} else if (s->update.phase == UPDATE_QUEUED) {
		begin_drain(s);
	} else if (s->update.phase == UPDATE_DRAINING && is_empty(s, s->update.node)) {
		h->down_since = s->now;
		h->down_until = s->now + STEP;
		s->update.phase = UPDATE_REBOOTING;
	} else if (s->update.phase == UPDATE_REBOOTING && site_is_up(s, s->update.node)) {
		h->is_draining = false;
		s->counts.updates++;
		s->update.phase = s->update.node < s->n_nodes ? UPDATE_DUE : UPDATE_IDLE;
		s->update.node += s->update.phase == UPDATE_DUE;
	}
	if (s->update.phase > UPDATE_QUEUED && s->calm_at < s->now + 6 * HOUR)
		s->calm_at = s->now + 6 * HOUR;
}

/* ---- balancing ---- */

static void make_move(struct site *s, const struct balance_move *move)
{
	struct vm *vm = &s->vms[move->vm];

	check_target(s, vm, move->added ? move->added : move->to);
	vm->holders = move->holders;
	vm->moves += move->cause != BALANCE_RETURN;
	s->counts.copies += move->added != 0;
	s->counts.returns += move->cause == BALANCE_RETURN;
	if (move->to == move->from)
		return;
	check_disturbance(s, vm, "balancing");
	vm->home = vm->home == move->to ? vm->home : 0;
	site_migrate(s, vm, move->to);
	s->counts.moves++;
}

/* An input that gave no move is not planned again, which saves most of the time. */
static void run_balancing(struct site *s)
{
	static struct balance_plan plan;
	struct balance_vm loads[SITE_VMS];
	const struct balance_input in = {site_look(s), loads, .threshold = 0.7f, .tolerance = 0.2f};
	uint64_t digest = FNV64_START;

	for (const struct scheduler_node *n = s->nodes; n < s->nodes + s->n_nodes; n++)
		digest = fnv64(digest, (const bool[]){n->can_run, n->is_away, n->is_in_maintenance, n->is_unreliable},
			       4);
	for (size_t i = 0; i < s->n_vms; i++) {
		const struct vm *vm = &s->vms[i];

		if (vm->target || vm->holders)
			return;
		loads[i] = (struct balance_vm){
			vm->cpus,
			vm->lasting_cpus < vm->cpus ? vm->lasting_cpus : vm->cpus,
			!is_serving(s, vm),
			s->now < vm->migrated_at + COOLDOWN && !vm->home,
			.home = vm->home,
			.left = s->now < vm->migrated_at + NO_RETURN_COOLDOWNS * COOLDOWN ? vm->left : 0};
		digest = fnv64(digest,
			       (const uint64_t[]){vm->owner, vm->memory_bytes, (uint64_t)(4 * vm->cpus),
						  loads[i].is_fixed, loads[i].is_cooling, site_is_in_sync(s)},
			       6 * sizeof(uint64_t));
	}
	if (digest == s->planned || !may_begin(s, ACTOR_MOVE, NULL, NULL))
		return;
	scheduler_balance(&in, &plan);
	s->planned = plan.n_moves == 0 ? digest : 0;
	if (plan.n_moves > 0 && may_begin(s, ACTOR_MOVE, &s->vms[plan.moves[0].vm], NULL))
		make_move(s, &plan.moves[0]);
}

void actors_step(struct site *s)
{
	static void (*const actors[])(struct site *) = {run_set, run_resizing, run_patching, run_updates,
							run_balancing};
	const unsigned first = site_draw(s, ARRAY_LEN(actors));

	for (unsigned i = 0; i < ARRAY_LEN(actors); i++)
		actors[(first + i) % ARRAY_LEN(actors)](s);
	run_drains(s);
}

/* SPDX-License-Identifier: Apache-2.0
 * The nodes, guests and disks of the site, and the leader's scheduler on them. */
#include "tests/year/year.h"

#include "agent/node/node_internal.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#define AWAY_AFTER (2 * HOUR)
#define COPY_TAKES (2 * STEP)

unsigned site_draw(struct site *s, unsigned below)
{
	return (unsigned)nrand48(s->random) % below;
}

bool site_is_up(const struct site *s, node_id_t node)
{
	return node && s->now >= s->hosts[node].down_until;
}

bool site_is_complete(const struct site *s)
{
	for (node_id_t id = 1; id <= s->n_nodes; id++)
		if (!site_is_up(s, id) || s->hosts[id].is_draining)
			return false;
	return true;
}

bool site_is_in_sync(const struct site *s)
{
	for (const struct vm *vm = s->vms; vm < s->vms + s->n_vms; vm++)
		for (size_t i = 0; i < vm->disk.n_replicas; i++)
			if (!vm->disk.replicas[i].good)
				return false;
	return true;
}

struct vm *site_find(struct site *s, const char *name)
{
	for (struct vm *vm = s->vms; vm < s->vms + s->n_vms; vm++)
		if (strcmp(vm->name, name) == 0)
			return vm;
	return NULL;
}

static void look_at_nodes(struct site *s)
{
	for (node_id_t id = 1; id <= s->n_nodes; id++) {
		const struct host *h = &s->hosts[id];
		const bool is_up = site_is_up(s, id);

		s->nodes[id - 1] = (struct scheduler_node){.node = id,
							   .is_up = is_up,
							   .can_run = is_up && !h->is_draining,
							   .is_away = !is_up && s->now - h->down_since >= AWAY_AFTER,
							   .is_draining = h->is_draining,
							   .is_in_maintenance = s->now < h->maintenance_until,
							   .is_unreliable = s->now < h->unreliable_until,
							   .has_engine = true,
							   .disk_free = 1000 * GIB,
							   .unpromised = 1000 * GIB,
							   .memory_bytes = 32 * GIB,
							   .cpus = 8};
	}
}

/* The members of the set form a soft anti-affinity group. */
static void link_members(struct site *s)
{
	size_t last = SITE_VMS, first = SITE_VMS;

	for (size_t i = 0; i < s->n_vms; i++) {
		if (s->vms[i].role != ROLE_MEMBER)
			continue;
		first = first < i ? first : i;
		s->views[i].rules.anti_affinity = (struct scheduler_group){.id = 1, .next = (uint16_t)first};
		if (last < i)
			s->views[last].rules.anti_affinity.next = (uint16_t)i;
		last = i;
	}
}

const struct scheduler_view *site_look(struct site *s)
{
	s->view = (struct scheduler_view){s->now, SLOTS_MAX, s->n_nodes, s->nodes, s->n_vms, s->views, false};
	look_at_nodes(s);
	for (size_t i = 0; i < s->n_vms; i++) {
		const struct vm *vm = &s->vms[i];

		s->disks[i] = vm->disk;
		for (node_id_t id = 1; id <= s->n_nodes; id++)
			if (vm->holders & node_set_of(id))
				scheduler_want_replicas(&s->disks[i], 1, id);
		for (size_t k = 0; k < vm->disk.n_replicas; k++)
			s->nodes[vm->disk.replicas[k].node - 1].replicas++;
		s->views[i] = (struct scheduler_vm){.name = vm->name,
						    .run = true,
						    .owner = vm->owner,
						    .target = vm->target,
						    .out = vm->out,
						    .is_new = !vm->ready_at,
						    .memory_bytes = vm->memory_bytes,
						    .vcpus = 2,
						    .priority = vm->role == ROLE_MEMBER ? 100 : 500,
						    .n_disks = 1,
						    .disks = &s->disks[i],
						    .rules.excluded = vm->role == ROLE_TIED ? ~node_set_of(1) : 0};
	}
	link_members(s);
	return &s->view;
}

struct vm *site_add_vm(struct site *s, const char *name, enum role role, uint64_t memory_bytes, float peak_cpus)
{
	struct vm *vm = &s->vms[s->n_vms];
	struct scheduler_disk *d = &vm->disk;
	node_id_t node = 0;

	CHECK(s->n_vms < SITE_VMS);
	(void)site_look(s);
	s->n_vms++;
	*vm = (struct vm){.role = role, .memory_bytes = memory_bytes, .peak_cpus = peak_cpus};
	text_fit(vm->name, sizeof vm->name, name);
	*d = (struct scheduler_disk){.name = "", .size = 10 * GIB, .wanted = 2};
	for (const struct scheduler_node *n = s->nodes; n < s->nodes + s->n_nodes; n++)
		if (n->can_run && (!node || (role != ROLE_TIED && n->replicas < s->nodes[node - 1].replicas)))
			node = n->node;
	d->primary = node ? node : 1;
	node = d->primary;
	do
		d->replicas[d->n_replicas++] = (struct scheduler_replica){.node = node, .good = true, .in_sync = true};
	while (scheduler_replicas(&s->view, d, &node) == SCHEDULER_ADD);
	return vm;
}

hold_set_t site_holds(const struct site *s, const struct vm *vm)
{
	hold_set_t holds = s->update.phase > UPDATE_QUEUED    ? HOLD_BIT(HOLD_HOSTS)
			   : s->update.phase == UPDATE_QUEUED ? HOLD_BIT(HOLD_HOSTS_QUEUED)
							      : 0;
	bool has_drain = false;

	if (!vm)
		return holds;
	for (node_id_t id = 1; id <= s->n_nodes; id++)
		has_drain |= s->hosts[id].is_draining;
	holds |= strcmp(s->patch.vm, vm->name) == 0 ? HOLD_BIT(HOLD_PATCH) : 0;
	holds |= vm->target ? HOLD_BIT(HOLD_MIGRATION) : 0;
	holds |= s->hosts[vm->owner].is_draining ? HOLD_BIT(HOLD_DRAIN) : 0;
	holds |= has_drain && (!vm->owner || vm->out != SCHEDULER_IN) ? HOLD_BIT(HOLD_DRAINED_OUT) : 0;
	return holds | (vm->member.phase == SET_DRAINING ? HOLD_BIT(HOLD_REMOVAL) : 0);
}

void site_migrate(struct site *s, struct vm *vm, node_id_t to)
{
	vm->target = to;
	vm->switches_at = s->now + STEP;
}

/* ---- a step ---- */

/* Shops are busy from 8 to 20, most at 14, and half as much again in December. */
static void follow_loads(struct site *s)
{
	const unsigned hour = (unsigned)(s->now / HOUR % 24);
	const bool is_december = (s->now - s->began) / DAY > 330;
	const float level =
		hour < 8 || hour >= 20 ? 0.05f : sinf((float)(hour - 7) * 3.14f / 14) * (is_december ? 1.5f : 1);

	if (s->now % HOUR == 0) {
		s->demand = level * (3 + site_draw(s, 21) / 100.0);
		for (struct vm *vm = s->vms; vm < s->vms + s->n_vms; vm++)
			vm->cpus = vm->peak_cpus * level * (float)(95 + site_draw(s, 11)) / 100;
	}
	for (struct vm *vm = s->vms; vm < s->vms + s->n_vms; vm++)
		vm->lasting_cpus += (vm->cpus - vm->lasting_cpus) * STEP / (LASTING_PERIODS * 5 * MINUTE);
}

static void follow_replicas(struct site *s, struct vm *vm)
{
	for (struct scheduler_replica *r = vm->disk.replicas; r < vm->disk.replicas + vm->disk.n_replicas; r++) {
		const bool falls_behind = !site_is_up(s, r->node) && r->node != vm->disk.primary;

		if (falls_behind || (!r->good && !site_is_up(s, vm->disk.primary)))
			vm->in_sync_at[r->node] = s->now + 2 * STEP;
		r->good = r->in_sync = s->now >= vm->in_sync_at[r->node];
	}
}

static void follow_guest(struct site *s, struct vm *vm, size_t i)
{
	if (vm->owner && !site_is_up(s, vm->owner) && vm->out == SCHEDULER_IN)
		vm->out = SCHEDULER_LAPSED;
	else if (vm->out == SCHEDULER_LAPSED && site_is_up(s, vm->owner))
		vm->out = SCHEDULER_STOPPED; /* as its node reports on its return */
	if (vm->target && (vm->out != SCHEDULER_IN || !site_is_up(s, vm->target) || s->hosts[vm->target].is_draining)) {
		vm->target = 0;
		vm->migrated_at = s->now;
	} else if (vm->target && s->now >= vm->switches_at && scheduler_has_disks(&s->views[i], vm->target)) {
		vm->left = vm->owner;
		vm->disk.primary = vm->owner = vm->target;
		vm->target = 0;
		vm->migrated_at = s->now;
	}
	if (vm->home == vm->owner && !vm->target)
		vm->home = 0;
}

static void place(struct site *s)
{
	struct scheduler_move moves[SITE_VMS];

	for (size_t round = 0, n = 1; round < 4 && n > 0; round++) {
		n = scheduler_plan(site_look(s), moves, SITE_VMS);
		for (const struct scheduler_move *move = moves; move < moves + n; move++) {
			struct vm *vm = &s->vms[move->vm];

			vm->owner = move->to;
			vm->out = SCHEDULER_IN;
			vm->ready_at = s->now + STEP;
			vm->disk.primary = move->to ? move->to : vm->disk.primary;
		}
	}
}

static node_set_t nodes_of(const struct scheduler_disk *d)
{
	node_set_t nodes = 0;

	for (size_t i = 0; i < d->n_replicas; i++)
		nodes |= node_set_of(d->replicas[i].node);
	return nodes;
}

/* As the mover does, a relocation ends when it is complete or has lost a node. */
static void follow_relocation(struct site *s, struct vm *vm)
{
	if (!vm->target && (nodes_of(&vm->disk) == vm->holders || !(vm->holders & node_set_of(vm->owner))))
		vm->holders = 0;
	for (node_id_t id = 1; id <= s->n_nodes; id++)
		if (vm->holders & node_set_of(id) && !site_is_up(s, id))
			vm->holders = 0;
}

static void change_replicas(struct site *s)
{
	for (size_t i = 0; i < s->n_vms; i++)
		follow_relocation(s, &s->vms[i]);
	(void)site_look(s);
	scheduler_follow_rules(&s->view, s->disks);
	for (size_t i = 0; i < s->n_vms; i++) {
		struct scheduler_disk *d = &s->vms[i].disk;
		enum scheduler_replicas change;
		node_id_t node;

		if (s->vms[i].target)
			scheduler_want_replicas(&s->disks[i], 1, s->vms[i].target);
		change = scheduler_replicas(&s->view, &s->disks[i], &node);
		if (change == SCHEDULER_ADD) {
			d->replicas[d->n_replicas++] = (struct scheduler_replica){.node = node};
			s->vms[i].in_sync_at[node] = s->now + COPY_TAKES;
		}
		for (size_t k = 0; change == SCHEDULER_DROP && k < d->n_replicas; k++)
			if (d->replicas[k].node == node)
				d->replicas[k] = d->replicas[--d->n_replicas];
	}
}

void site_step(struct site *s)
{
	follow_loads(s);
	for (struct vm *vm = s->vms; vm < s->vms + s->n_vms; vm++)
		follow_replicas(s, vm);
	(void)site_look(s);
	for (size_t i = 0; i < s->n_vms; i++)
		follow_guest(s, &s->vms[i], i);
	place(s);
	change_replicas(s);
}

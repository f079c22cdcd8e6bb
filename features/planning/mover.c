/* SPDX-License-Identifier: Apache-2.0
 * Carries out the moves of balancing.
 *
 * A move names the VM's future replica nodes to the core, and begins a migration unless only a replica moves. The core
 * copies, switches and drops by its usual rules, so the VM has all its replicas throughout, and a resync yields to the
 * guest. The move is over when the state matches it. Nothing is stored: a new leader lets a migration finish, drops a
 * partial copy that nothing needs, and plans again. */
#include "features/planning/internal.h"

#include "agent/api/objects/controller.h"
#include "agent/api/vms/home.h"

#include <stdio.h>
#include <string.h>

#define BEGIN_WITHIN (20 * USEC_PER_SEC) /* a move that shows nowhere by then was refused */
#define HOME_KEPT    (30 * 86400 * USEC_PER_SEC)
#define TIDY_EVERY   (10 * USEC_PER_SEC)

static void relocate_cb(void *core_api, void *relocation)
{
	node_relocate(((struct api *)core_api)->node, relocation);
}

static void relocate(struct metrics *m, const char *vm, node_set_t holders)
{
	struct relocation r = {.holders = holders};

	text_fit(r.vm, sizeof r.vm, vm);
	node_relocate(m->config.node, &r); /* for the checks of growth on this loop */
	api_call_core(m->config.api, relocate_cb, &r);
}

/* @failure: NULL after a success. */
static void finish(struct metrics *m, const char *failure)
{
	struct mover *v = &m->planning->mover;

	if (v->move.added)
		relocate(m, "", 0);
	v->n_done += !failure;
	if (failure) {
		struct failed_move *f = &v->failed[v->n_failed++ % MOVER_FAILURES_MAX];

		memcpy(f->vm, v->vm, sizeof f->vm);
		f->at = clock_boottime();
		(void)snprintf(v->failure, sizeof v->failure, "%.150s: %.150s", v->what, failure);
		log_info("balancing cannot move %s", v->failure);
		v->is_applying &= v->n_failed <= MOVER_FAILURES_MAX; /* it would try the first again, without end */
	}
	v->vm[0] = '\0';
}

bool mover_has_failed(const struct mover *v, const char *vm, usec_t cooldown)
{
	for (size_t i = 0; i < v->n_failed && i < MOVER_FAILURES_MAX; i++)
		if (strcmp(v->failed[i].vm, vm) == 0 &&
		    (v->is_applying || clock_boottime() - v->failed[i].at < cooldown))
			return true;
	return false;
}

/* ---- following a move ---- */

struct replicas {
	node_set_t anywhere, everywhere; /* the nodes with a replica of any disk, and with an in-sync one of each */
};

static struct replicas replicas_of(struct node *node, const struct store_vm *vm)
{
	struct replicas r = {.everywhere = NODE_SET_ALL};
	size_t n;
	const struct store_volume *disks = node_disks(node, vm, &n);

	for (const struct store_volume *d = disks; d < disks + n; d++) {
		node_set_t good = 0;

		for (size_t i = 0; i < d->n_members; i++) {
			r.anywhere |= d->members[i].leaving ? 0 : node_set_of(d->members[i].node);
			good |= store_replica_is_good(&d->members[i]) ? node_set_of(d->members[i].node) : 0;
		}
		r.everywhere &= good;
	}
	return r;
}

static bool are_available(struct node *node, node_set_t holders)
{
	const struct scheduler_view *view = node_view_to_explain(node);

	for (const struct scheduler_node *n = view->nodes; n < view->nodes + view->n_nodes; n++)
		holders &= ~(n->is_up && !n->is_away ? node_set_of(n->node) : 0);
	return holders == 0;
}

static void follow_replicas(struct metrics *m, const struct store_vm *vm, bool is_late)
{
	const struct mover *v = &m->planning->mover;
	const struct replicas r = replicas_of(m->config.node, vm);
	size_t n;
	const struct store_volume *disks = node_disks(m->config.node, vm, &n);

	if (r.anywhere == v->move.holders && r.everywhere == v->move.holders)
		finish(m, NULL);
	else if (!are_available(m->config.node, v->move.holders))
		finish(m, "one of its nodes has failed");
	else if (n == 0 || disks->nodes[0] || disks->replicas != (uint32_t)__builtin_popcountll(v->move.holders))
		finish(m, "its disks were changed");
	else if (is_late && !(r.anywhere & node_set_of(v->move.added)))
		finish(m, "the node took no replica (kedge volume ls)");
	else
		relocate(m, v->vm, v->move.holders);
}

static void follow(struct metrics *m, usec_t now)
{
	const struct mover *v = &m->planning->mover;
	const struct store_vm *vm = node_find_vm(m->config.node, v->vm);
	const bool is_late = now - v->began > BEGIN_WITHIN;

	if (vm && migration_is_active(&vm->migration)) {
		if (v->move.added)
			relocate(m, v->vm, vm->migration.target == v->move.to ? v->move.holders : 0);
	} else if (vm && vm->owner == v->move.to && v->move.added) {
		follow_replicas(m, vm, is_late);
	} else if (vm && vm->owner == v->move.to) {
		finish(m, NULL);
	} else if (!vm || vm->owner != v->move.from) {
		finish(m, "the VM was stopped or moved meanwhile");
	} else if (is_late) {
		finish(m, vm->migration.reason[0] ? vm->migration.reason : "the migration was refused");
	}
}

/* ---- homes ---- */

static bool is_obsolete(struct metrics *m, const char *name)
{
	const struct store_vm *vm = node_find_vm(m->config.node, name);
	const struct vm_home home = vm ? home_of(m->config.store, vm) : (struct vm_home){0};

	return !home.node || !vm->spec.run || !node_profile(m->config.node, (node_id_t)home.node) ||
	       clock_cluster() > home.since + HOME_KEPT ||
	       (vm->owner == home.node && !migration_is_active(&vm->migration));
}

static void tidied_cb(void *, int, const struct store_result *)
{
}

static void tidy_homes(struct metrics *m)
{
	const struct resource_key key = resource_key(placement_policy_kind.name, PLACEMENT_POLICY_NAME);
	char name[1][NAME_BYTES_MAX], after[NAME_BYTES_MAX] = "";
	struct change c = {0};

	while (c.n_bodies < 64 && store_resource_names(m->config.store, HOME_KIND, after, name, 1) > 0) {
		if (is_obsolete(m, name[0]))
			home_forget(m->config.api, name[0], &c);
		memcpy(after, name[0], sizeof after);
	}
	(void)controller_propose(m->config.api, &key, &c, tidied_cb, NULL);
}

/* ---- the step ---- */

bool mover_step(struct metrics *m, usec_t now)
{
	struct mover *v = &m->planning->mover;

	if (!node_leads(m->config.node)) {
		if (v->vm[0])
			finish(m, NULL);
		*v = (struct mover){0};
		return false;
	}
	if (v->vm[0])
		follow(m, now);
	if (now >= v->next_tidying && controller_is_informed(m->config.api)) {
		v->next_tidying = now + TIDY_EVERY;
		tidy_homes(m);
	}
	return !v->vm[0];
}

static void submitted_cb(void *metrics, const struct reply *reply)
{
	struct metrics *m = metrics;

	if (reply->error.code && !m->is_closed && m->planning->mover.vm[0])
		finish(m, reply->error.text);
}

void mover_begin(struct metrics *m, const char *vm, const struct balance_move *move, const char *what,
		 const char *reason)
{
	struct mover *v = &m->planning->mover;
	const struct node_profile_spec *to =
		node_profile(m->config.node, move->to == move->from ? move->added : move->to);

	CHECK(!v->vm[0]);
	if (!to)
		return;
	text_fit(v->vm, sizeof v->vm, vm);
	text_fit(v->what, sizeof v->what, what);
	v->wait = (struct err){0};
	v->move = *move;
	v->began = clock_boottime();
	if (move->added)
		relocate(m, vm, move->holders);
	call_change(api_caller(m->config.api), "vm.balance",
		    ARGS(ARG_STR("name", vm), ARG_STR("to", to->name), ARG_STR("reason", reason),
			 ARG_BOOL("replica", move->to == move->from)),
		    submitted_cb, m);
}

void mover_cancel(struct metrics *m)
{
	struct mover *v = &m->planning->mover;

	v->is_applying = false;
	if (v->vm[0] && v->move.to == v->move.from)
		finish(m, "it was cancelled");
}

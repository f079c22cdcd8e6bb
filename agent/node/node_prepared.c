/* SPDX-License-Identifier: Apache-2.0
 * QEMUs that are created while the owner of their VM is suspect (L61 to L63). They are not instances: nothing here
 * thaws or resumes one. An instance that has passed every check of L13 may take the process instead of creating one.
 *
 *   WANTED -> STARTING -> HELD -> (promoted)
 *      |         |         |
 *      |         +---------+-> KILLED
 *      +---------+---------------+-> OVER, until the requests end: one attempt for each suspicion
 */
#include "agent/node/node_internal.h"

#include "base/backoff.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define COMPARE_EVERY (500 * USEC_PER_MS)
#define YIELD_MAX     (500 * USEC_PER_MS)
#define PAUSE_FIRST   (30 * USEC_PER_SEC) /* after a false alarm */
#define PAUSE_MAX     (600 * USEC_PER_SEC)

static usec_t now_of(const struct node *n)
{
	return n->env.now(n->env.ctx);
}

static struct prepared *find(const struct node *n, const char *vm)
{
	for (size_t i = 0; i < n->prepared.n; i++)
		if (strcmp(n->prepared.v[i].vm, vm) == 0)
			return &n->prepared.v[i];
	return NULL;
}

static struct prepared *add(struct node *n, const char *vm)
{
	struct prepared *p;

	n->prepared.v = xrealloc(n->prepared.v, (n->prepared.n + 1) * sizeof *p);
	p = &n->prepared.v[n->prepared.n++];
	*p = (struct prepared){0};
	text_fit(p->vm, sizeof p->vm, vm);
	n->prepared.changes++;
	return p;
}

static void drop(struct node *n, struct prepared *p)
{
	buf_free(&p->description);
	*p = n->prepared.v[--n->prepared.n];
	n->prepared.changes++;
}

void node_prepared_free(struct node *n)
{
	while (n->prepared.n > 0)
		drop(n, n->prepared.v);
	free(n->prepared.v);
}

static void settle(struct node *n, struct prepared *p, enum prepared_state state)
{
	p->state = state;
	p->place.state = PLACE_NONE;
	n->prepared.changes++;
}

/* ---- events ---- */

bool node_can_prepare(const struct node *n)
{
	return n->env.vm_describe != NULL;
}

void node_prepared_receive(struct node *n, const struct peer_prepare *request)
{
	const struct store_vm *row = node_find_vm(n, request->vm);
	struct prepared *p = find(n, request->vm);

	if (!row || row->is_export || row->gen != request->gen || row->owner == 0 || row->owner == n->config.self ||
	    !node_can_prepare(n))
		return;
	if (!p && now_of(n) >= n->prepared.pauses[row->owner].until) {
		p = add(n, request->vm);
		p->suspect = row->owner;
		p->suspect_gen = row->gen;
		node_start_queue_join(n, &p->place, row->spec.priority);
	}
	if (p && p->suspect_gen == row->gen)
		p->requested_at = now_of(n);
}

static void discard(struct node *n, struct prepared *p)
{
	if (p->state == PREPARED_WANTED)
		settle(n, p, PREPARED_OVER);
	if (p->state != PREPARED_STARTING && p->state != PREPARED_HELD)
		return;
	settle(n, p, PREPARED_KILLED);
	n->env.vm_kill(n->env.ctx, p->vm, GEN_PREPARED);
}

void node_prepared_started(struct node *n, const char *vm, int32_t pid, uint64_t start_time)
{
	struct prepared *p = find(n, vm);

	CHECK(p && (p->state == PREPARED_STARTING || p->state == PREPARED_KILLED));
	if (p->state == PREPARED_KILLED) {
		n->env.vm_kill(n->env.ctx, vm, GEN_PREPARED);
		return;
	}
	settle(n, p, PREPARED_HELD);
	p->pid = pid;
	p->has_slot = node_slot_take(n, vm, pid, start_time, GEN_PREPARED, &p->slot);
	if (p->has_slot)
		n->env.guard_watch(n->env.ctx, p->slot);
	else
		discard(n, p);
}

void node_prepared_ended(struct node *n, const char *vm)
{
	struct prepared *p = find(n, vm);

	if (!p || p->state == PREPARED_WANTED || p->state == PREPARED_OVER)
		return;
	if (p->has_slot)
		node_slot_release(n, p->slot);
	p->has_slot = false;
	settle(n, p, PREPARED_OVER);
	n->env.vm_forget(n->env.ctx, vm, GEN_PREPARED);
}

/* Without a suspect, the next step discards it. */
void node_prepared_adopt(struct node *n, size_t slot)
{
	struct prepared *p = add(n, guard_slot(n->config.page, slot)->vm);

	p->state = PREPARED_HELD;
	p->has_slot = true;
	p->slot = slot;
}

/* ---- each turn ---- */

static bool is_current(struct node *n, const struct prepared *p, const struct store_vm *row)
{
	struct buf now = {0};
	bool is_same = n->env.vm_describe(n->env.ctx, row, &now) && now.len == p->description.len &&
		       memcmp(now.data, p->description.data, now.len) == 0;

	buf_free(&now);
	return is_same || PLANTED(prepared_outdated);
}

/* The requests end with the takeover, which this node may learn much later. */
static bool is_requested(const struct node *n, const struct prepared *p)
{
	return now_of(n) < p->requested_at + n->config.timing->lease;
}

static bool is_useful(struct node *n, const struct prepared *p, const struct store_vm *row)
{
	const struct instance *i = node_instance(n, p->vm);

	if (!p->suspect || !row || !row->spec.run || n->draining)
		return false;
	if (row->owner == n->config.self)
		return p->state != PREPARED_WANTED && (!i || i->state == INSTANCE_SAVING);
	return row->gen == p->suspect_gen && is_requested(n, p) && !i && !migration_is_active(&row->migration) &&
	       n->n_instances + (size_t)(p - n->prepared.v) < SLOTS_MAX;
}

static void start(struct node *n, struct prepared *p, const struct store_vm *row)
{
	struct store_vm vm;

	if (now_of(n) >= p->requested_at + 2 * n->config.timing->renew || !node_knows(n) ||
	    (n->env.vm_lingers && n->env.vm_lingers(n->env.ctx, p->vm)) || !n->env.disks_serve(n->env.ctx, row) ||
	    !node_start_queue_admits(n, &p->place, row))
		return;
	if (!n->env.vm_describe(n->env.ctx, row, &p->description)) {
		discard(n, p);
		return;
	}
	vm = *row;
	vm.gen = GEN_PREPARED;
	p->state = PREPARED_STARTING;
	p->was_created = true;
	p->next_compare = now_of(n) + COMPARE_EVERY;
	n->env.vm_start(n->env.ctx, &vm);
}

static void compare(struct node *n, struct prepared *p, const struct store_vm *row)
{
	if (row->owner == n->config.self || now_of(n) < p->next_compare) /* a promotion compares too */
		return;
	p->next_compare = now_of(n) + COMPARE_EVERY;
	if (!is_current(n, p, row))
		discard(n, p);
}

/* Each false alarm doubles the pause, unless the node had been calm for longer than the longest one. */
static void pause_for(struct node *n, node_id_t suspect)
{
	struct prepared_pause *pause = &n->prepared.pauses[suspect];
	usec_t now = now_of(n);

	if (now < pause->until)
		return;
	pause->length = backoff_next(PAUSE_FIRST, PAUSE_MAX, now < pause->until + PAUSE_MAX ? pause->length : 0);
	pause->until = now + pause->length;
}

/* True: it was dropped. */
static bool tick(struct node *n, struct prepared *p)
{
	const struct store_vm *row = node_find_vm(n, p->vm);
	bool has_stayed = row && row->gen == p->suspect_gen;

	if (!is_useful(n, p, row) || (p->state == PREPARED_STARTING && node_start_is_overdue(n, &p->place)))
		discard(n, p);
	else if (p->state == PREPARED_WANTED)
		start(n, p, row);
	else if (p->state == PREPARED_HELD)
		compare(n, p, row);
	if (PLANTED(prepared_early) && p->state == PREPARED_HELD) {
		atomic_store(&guard_slot(n->config.page, p->slot)->order, node_lease_deadline(n));
		n->env.vm_resume(n->env.ctx, p->vm, GEN_PREPARED);
	}
	if (p->state != PREPARED_OVER || (has_stayed && is_requested(n, p)))
		return false;
	if (has_stayed && p->was_created)
		pause_for(n, p->suspect);
	drop(n, p);
	return true;
}

void node_prepared_step(struct node *n)
{
	for (size_t i = 0; i < n->prepared.n;)
		if (!tick(n, &n->prepared.v[i]))
			i++;
}

/* ---- for instances ---- */

static bool is_outranked(const struct node *n, uint32_t priority)
{
	for (size_t k = 0; k < n->n_instances; k++) {
		const struct instance *i = &n->instances[k];

		if (i->place.priority > priority &&
		    (i->state == INSTANCE_WATCHED ? i->is_promoting : i->state <= INSTANCE_STARTING))
			return true;
	}
	return false;
}

/* 0: @p may be promoted now. -EAGAIN: not yet. Booting guests would slow down a more important start. */
static int judge_promotion(struct node *n, struct prepared *p, const struct store_vm *row)
{
	int rc;

	if (row->owner != n->config.self || !p->suspect)
		return -ESTALE;
	rc = n->env.vm_verify ? n->env.vm_verify(n->env.ctx, row) : 0;
	if (rc < 0)
		return rc;
	if (!p->yields_until)
		p->yields_until = now_of(n) + YIELD_MAX;
	if (now_of(n) < p->yields_until && is_outranked(n, row->spec.priority))
		return -EAGAIN;
	return is_current(n, p, row) ? 0 : -ESTALE;
}

enum prepared_offer node_prepared_claim(struct node *n, struct instance *i, const struct store_vm *row)
{
	struct prepared *p = find(n, i->vm);
	int rc;

	if (!p || p->state == PREPARED_WANTED || p->state == PREPARED_OVER)
		return PREPARED_NONE;
	if (p->state != PREPARED_HELD)
		return PREPARED_WAIT;
	rc = judge_promotion(n, p, row);
	if (rc < 0 && rc != -EAGAIN)
		discard(n, p);
	if (rc < 0)
		return PREPARED_WAIT;
	n->env.vm_promote(n->env.ctx, row);
	atomic_store(&guard_slot(n->config.page, p->slot)->gen, i->gen);
	i->slot = p->slot;
	i->pid = p->pid;
	i->is_promoting = true;
	drop(n, p);
	return PREPARED_PROMOTED;
}

/* While promotions complete, those behind them keep waiting. */
void node_vm_resumed(struct node *n, const char *vm, uint64_t gen)
{
	struct instance *i = node_instance(n, vm);

	if (!i || i->gen != gen || !i->is_promoting)
		return;
	i->is_promoting = false;
	for (size_t k = 0; k < n->prepared.n; k++)
		if (n->prepared.v[k].place.priority < i->place.priority)
			n->prepared.v[k].yields_until = 0;
}

bool node_prepares(const struct node *n, const struct store_vm *vm)
{
	const struct prepared *p = find(n, vm->spec.name);

	return p && p->state <= PREPARED_HELD && vm->owner != n->config.self;
}

uint64_t node_prepared_changes(const struct node *n)
{
	return n->prepared.changes;
}

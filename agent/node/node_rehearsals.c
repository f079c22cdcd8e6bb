/* SPDX-License-Identifier: Apache-2.0
 * Decides when this node rehearses which VM (L91, L92). A sweep visits a few VMs per tick, and tries each that has no
 * record of its present definition. At the end of a sweep, one further trial may be due: the retry of a failed VM, or
 * the routine trial of one that has passed. Both take their VMs in turn. There is at most one trial at a time, and it
 * is cancelled as soon as the node has a real QEMU to create. */
#include "agent/node/evidence_internal.h"

#include "base/backoff.h"
#include "base/shorten.h"

#include <string.h>

#define TICK         (100 * USEC_PER_MS)
#define VMS_PER_TICK 16
#define SWEEP_EVERY  (5 * USEC_PER_SEC) /* without a change of the state */
#define CALM_FOR     (500 * USEC_PER_MS)
#define RETRY_FIRST  (5 * USEC_PER_SEC)
#define RETRY_MAX    (60 * USEC_PER_SEC)
#define ROUTINE_MAX  (3600 * USEC_PER_SEC)  /* between two routine trials */
#define ROUTINE_ALL  (86400 * USEC_PER_SEC) /* for those of all VMs */
#define TRIAL_MAX    (90 * USEC_PER_SEC)

static usec_t now_of(const struct node *n)
{
	return n->env.now(n->env.ctx);
}

static const struct rehearsal *own_record(const struct node *n, const char *vm)
{
	return node_find_rehearsal(n, n->config.self, REHEARSAL_VM, vm);
}

static void record(struct node *n, const char *vm, uint64_t inputs, enum rehearsal_result result, const char *cause)
{
	struct rehearsal r = {.kind = REHEARSAL_VM, .inputs = inputs, .result = result};

	text_fit(r.name, sizeof r.name, vm);
	text_shorten(r.cause, sizeof r.cause, cause);
	node_record_rehearsal(n, &r);
}

static bool is_passed_vm(const struct node *, const struct rehearsal *r)
{
	return strcmp(r->kind, REHEARSAL_VM) == 0 && r->result == REHEARSAL_PASSED;
}

static bool is_deleted_vm(const struct node *n, const struct rehearsal *r)
{
	return strcmp(r->kind, REHEARSAL_VM) == 0 && !node_find_vm(n, r->name);
}

/* ---- results ---- */

/* Record a failure only at the second in a row: an engine or a libvirt that is restarting causes a single one. The
 * first failure of a VM that had passed suggests a fault of the node, so the other VMs become due as well. */
static void note_failure(struct node *n, struct node_trials *t, const char *cause)
{
	const struct rehearsal *last = own_record(n, t->vm);
	bool has_failed = last && last->result == REHEARSAL_FAILED;

	if (has_failed || strcmp(t->failed_once, t->vm) == 0) {
		t->retry_pause = backoff_next(RETRY_FIRST, RETRY_MAX, has_failed ? t->retry_pause : 0);
		t->next_retry = now_of(n) + t->retry_pause;
		t->failed_once[0] = '\0';
		record(n, t->vm, t->inputs, REHEARSAL_FAILED, cause);
		return;
	}
	if (last && last->inputs == t->inputs)
		node_forget_rehearsals(n, is_passed_vm);
	memcpy(t->failed_once, t->vm, sizeof t->vm);
	t->not_before += CALM_FOR;
}

static void note_success(struct node *n, struct node_trials *t)
{
	const struct rehearsal *last = own_record(n, t->vm);

	if (last && last->result == REHEARSAL_FAILED) /* the repair may have helped the others too */
		t->next_retry = t->retry_pause = 0;
	t->failed_once[0] = '\0';
	record(n, t->vm, t->inputs, REHEARSAL_PASSED, "");
}

/* The pause equals the trial's duration, up to a limit, so that a series of trials takes half a CPU at most. */
void node_vm_rehearsed(struct node *n, const char *problem)
{
	struct node_trials *t = &n->evidence->trials;
	usec_t now = now_of(n), took = now - t->began;

	CHECK(t->vm[0]);
	t->not_before = now + (took < CALM_FOR ? took : CALM_FOR);
	t->next_sweep = 0;
	if (!t->is_cancelled && problem)
		note_failure(n, t, problem);
	else if (!t->is_cancelled)
		note_success(n, t);
	t->vm[0] = '\0';
}

static void cancel(struct node *n, struct node_trials *t)
{
	if (t->vm[0] && !t->is_cancelled)
		n->env.rehearsal_cancel(n->env.ctx);
	t->is_cancelled = true;
}

void node_rehearsals_restart(struct node *n)
{
	struct node_trials *t = &n->evidence->trials;

	cancel(n, t);
	t->next_retry = t->retry_pause = t->next_sweep = 0;
	t->failed_once[0] = '\0';
}

/* ---- choosing ---- */

static bool is_creating_qemus(const struct node *n)
{
	for (size_t i = 0; i < n->n_instances; i++)
		if (n->instances[i].state == INSTANCE_STARTING || n->instances[i].is_promoting)
			return true;
	for (size_t i = 0; i < n->prepared.n; i++)
		if (n->prepared.v[i].state <= PREPARED_HELD)
			return true;
	return false;
}

static bool may_rehearse(const struct node *n)
{
	return n->info.runs_vms && !n->draining && !node_holds_vms(n) && node_lease_valid(n) && node_knows(n);
}

/* Begin a trial of @row. False: it cannot be tried now. A missing network has an alert of its own. */
static bool begin(struct node *n, struct node_trials *t, const struct store_vm *row, uint64_t inputs)
{
	network_set_t lacking = node_lacks(n, n->config.self);

	CHECK(!t->vm[0] && row->owner != n->config.self);
	node_networks_know(n, lacking);
	if (n->vm_networks[row - n->vms] & lacking)
		return false;
	memcpy(t->vm, row->spec.name, sizeof t->vm);
	t->inputs = inputs;
	t->began = now_of(n);
	t->is_cancelled = false;
	if (n->env.vm_rehearse(n->env.ctx, row))
		return true;
	t->vm[0] = '\0';
	return false;
}

/* Returns whether a trial has begun. */
static bool visit(struct node *n, struct node_trials *t, const struct store_vm *row)
{
	const struct rehearsal *last = own_record(n, row->spec.name);
	uint64_t inputs;

	if (!node_stands_by(n, n->config.self, row)) {
		if (last)
			record(n, row->spec.name, 0, REHEARSAL_PENDING, "");
		return false;
	}
	inputs = node_rehearsal_inputs(n, row);
	if (last && last->inputs == inputs && !last->is_due)
		return false;
	if (begin(n, t, row, inputs))
		return true;
	t->next_sweep = now_of(n) + CALM_FOR; /* its files may be about to arrive */
	return false;
}

/* Try the VM with this @result that follows @turn by name, and advance @turn. Returns the number of such VMs, or 0 if
 * the trial has not begun. */
static size_t begin_in_turn(struct node *n, struct node_trials *t, enum rehearsal_result result,
			    char turn[NAME_BYTES_MAX])
{
	const struct rehearsal *first = NULL, *next = NULL;
	const struct store_vm *row;
	size_t count, n_records;
	const struct rehearsal *records = node_rehearsals(n, n->config.self, &n_records);

	for (size_t i = count = 0; i < n_records; i++) {
		if (strcmp(records[i].kind, REHEARSAL_VM) != 0 || records[i].result != result)
			continue;
		count++;
		first = first ? first : &records[i];
		next = next || strcmp(records[i].name, turn) <= 0 ? next : &records[i];
	}
	row = first ? node_find_vm(n, (next ? next : first)->name) : NULL;
	if (!row || !node_stands_by(n, n->config.self, row))
		return 0;
	memcpy(turn, row->spec.name, NAME_BYTES_MAX);
	return begin(n, t, row, node_rehearsal_inputs(n, row)) ? count : 0;
}

static void end_sweep(struct node *n, struct node_trials *t, usec_t now)
{
	size_t count;

	t->cursor = 0;
	node_forget_rehearsals(n, is_deleted_vm);
	if (t->next_routine == 0)
		t->next_routine = now + ROUTINE_MAX;
	if ((now >= t->next_retry && begin_in_turn(n, t, REHEARSAL_FAILED, t->retried)) || now < t->next_routine)
		return;
	count = begin_in_turn(n, t, REHEARSAL_PASSED, t->repeated);
	if (count > 0)
		t->next_routine = now + (ROUTINE_ALL / count < ROUTINE_MAX ? ROUTINE_ALL / count : ROUTINE_MAX);
}

/* The cursor stays at a VM that is being tried, so that its second trial follows its first. */
static void sweep(struct node *n, struct node_trials *t, usec_t now)
{
	uint64_t stamp = store_any_vm_stamp(n->config.store) + store_list_stamp(n->config.store, STORE_VOLUMES);

	if (t->cursor == 0) {
		if (stamp == t->stamp && now < t->next_sweep)
			return;
		t->stamp = stamp;
		t->next_sweep = now + SWEEP_EVERY;
	}
	for (size_t i = 0; i < VMS_PER_TICK && t->cursor < n->n_vms; i++, t->cursor++)
		if (visit(n, t, &n->vms[t->cursor]))
			return;
	if (t->cursor >= n->n_vms)
		end_sweep(n, t, now);
}

void node_rehearsals_step(struct node *n)
{
	struct node_trials *t = &n->evidence->trials;
	usec_t now = now_of(n);

	if (!n->env.vm_rehearse)
		return;
	if (is_creating_qemus(n)) {
		cancel(n, t);
		t->not_before = now + CALM_FOR;
	}
	if (t->vm[0] && !t->is_cancelled && now >= t->began + TRIAL_MAX) {
		cancel(n, t);
		memcpy(t->failed_once, t->vm, sizeof t->vm);
		note_failure(n, t, "libvirt has not created its QEMU within 90 s");
	}
	if (t->vm[0] || now < t->not_before)
		return;
	t->not_before = now + TICK;
	if (may_rehearse(n))
		sweep(n, t, now);
}

/* SPDX-License-Identifier: Apache-2.0
 * The instances of VMs on this node: start, thaw, end, report (L12 to L17). */
#include "agent/node/node_internal.h"

#include <stdio.h>
#include <string.h>

#define LINGERS                                                                                                     \
	"the previous QEMU cannot be killed because a disk of its node hangs, or libvirt does; repair the node or " \
	"power it off"

static usec_t now_of(const struct node *n)
{
	return n->env.now(n->env.ctx);
}

struct instance *node_instance(struct node *n, const char *vm)
{
	for (size_t i = 0; i < n->n_instances; i++)
		if (strcmp(n->instances[i].vm, vm) == 0)
			return &n->instances[i];
	return NULL;
}

static struct guard_slot *slot_of(const struct node *n, const struct instance *i)
{
	CHECK(i->state == INSTANCE_WATCHED && i->slot < SLOTS_MAX);
	return guard_slot(n->config.page, i->slot);
}

/* ---- states ---- */

static void check(const struct node *n, const struct instance *i)
{
	CHECK(i->gen > 0 && i->vm[0]);
	if (i->state == INSTANCE_WATCHED)
		CHECK(atomic_load(&slot_of(n, i)->gen) == i->gen && strcmp(slot_of(n, i)->vm, i->vm) == 0);
	CHECK(i->state == INSTANCE_WATCHED || !i->resumed || i->state == INSTANCE_ENDED);
	CHECK(i->state == INSTANCE_SAVING || i->save_seq <= n->saved_seq); /* L13: `started` is durable first */
}

static void move(const struct node *n, struct instance *i, enum instance_state to)
{
	static const bool legal[INSTANCE_STATES][INSTANCE_STATES] = {
		[INSTANCE_SAVING] = {[INSTANCE_STARTING] = true, [INSTANCE_EXPORTED] = true, [INSTANCE_ENDED] = true},
		[INSTANCE_EXPORTED] = {[INSTANCE_ENDED] = true},
		[INSTANCE_STARTING] = {[INSTANCE_WATCHED] = true, [INSTANCE_ENDED] = true},
		[INSTANCE_WATCHED] = {[INSTANCE_ENDED] = true},
	};

	CHECK(legal[i->state][to]);
	i->state = to;
	node_note_state(n, i);
	if (to != INSTANCE_STARTING)
		i->place.state = PLACE_NONE;
	check(n, i);
}

static struct instance *add(struct node *n, const char *vm, uint64_t gen, enum instance_state state)
{
	struct instance *i;

	CHECK(node_instance(n, vm) == NULL);
	if (n->n_instances == n->cap_instances) {
		n->cap_instances = n->cap_instances ? n->cap_instances * 2 : 16;
		n->instances = xrealloc(n->instances, n->cap_instances * sizeof *n->instances);
	}
	i = &n->instances[n->n_instances++];
	*i = (struct instance){.gen = gen, .state = state};
	(void)snprintf(i->vm, sizeof i->vm, "%s", vm);
	return i;
}

static void drop(struct node *n, struct instance *i)
{
	CHECK(i->state == INSTANCE_ENDED);
	*i = n->instances[--n->n_instances];
}

/* ---- events ---- */

/* L14: a completed start, however late, is a held instance. */
void node_vm_started(struct node *n, const char *vm, uint64_t gen, int32_t pid, uint64_t start_time)
{
	struct instance *i = node_instance(n, vm);
	size_t slot;

	n->has_created = true;
	if (gen == GEN_PREPARED) {
		node_prepared_started(n, vm, pid, start_time);
		return;
	}
	CHECK(i && i->gen == gen && i->state == INSTANCE_STARTING);
	if (!node_slot_take(n, vm, pid, start_time, gen, &slot)) { /* cannot be guarded, so it does not run */
		n->env.vm_kill(n->env.ctx, vm, gen);
		i->killed = true;
		return;
	}
	i->slot = slot;
	i->no_start = i->killed; /* L64: the cancellation came too late, so the next turn kills the process */
	i->killed = false;
	i->pid = pid;
	move(n, i, INSTANCE_WATCHED);
	n->env.guard_watch(n->env.ctx, slot);
}

/* L17: what runs already after a restart of the agent; the slot says which generation it is. */
void node_adopt(struct node *n, size_t slot, int32_t pid)
{
	struct guard_slot *s = guard_slot(n->config.page, slot);
	struct instance *i;

	if (atomic_load(&s->gen) == GEN_PREPARED) {
		node_prepared_adopt(n, slot);
		return;
	}
	i = add(n, s->vm, atomic_load(&s->gen), INSTANCE_WATCHED);
	i->slot = slot;
	i->pid = pid;
	check(n, i);
}

void node_adopt_exports(struct node *n)
{
	for (size_t i = 0; i < EXPORTS_MAX; i++) {
		const struct export_slot *s = &n->config.page->exports[i];
		char name[NAME_BYTES_MAX];

		if (atomic_load(&s->gen) == 0)
			continue;
		(void)snprintf(name, sizeof name, STORE_EXPORT "%.56s", s->volume);
		if (!node_instance(n, name))
			add(n, name, atomic_load(&s->gen), INSTANCE_EXPORTED)->slot = i;
	}
}

void node_vm_ended(struct node *n, const char *vm, uint64_t gen, const char *reason)
{
	struct instance *i = node_instance(n, vm);

	if (gen == GEN_PREPARED)
		node_prepared_ended(n, vm);
	if (!i || i->gen != gen || i->state == INSTANCE_ENDED)
		return;
	CHECK(i->state != INSTANCE_SAVING);
	if (i->state == INSTANCE_WATCHED)
		node_slot_release(n, i->slot);
	move(n, i, INSTANCE_ENDED);
	if (!i->reason[0])
		text_fit(i->reason, sizeof i->reason, reason);
	n->env.vm_forget(n->env.ctx, vm, gen);
}

void node_vm_lingers(struct node *n, const char *vm, uint64_t gen)
{
	struct instance *i = node_instance(n, vm);

	if (i && i->gen == gen)
		i->elsewhere = true;
	node_vm_ended(n, vm, gen, LINGERS);
}

/* ---- each turn ---- */

struct judged {
	const struct consensus_view *raft;
	const struct store_vm *row; /* NULL: deleted */
	bool lease;                 /* the lease is valid, until deadline */
	usec_t deadline;
	bool knows;    /* L6 */
	bool mine;     /* owner = me, and the generation is the instance's */
	bool incoming; /* the instance is the target's QEMU of a migration that is copying (L25) */
};

static void order_thaw(struct node *n, struct instance *i, usec_t valid_until)
{
	struct guard_slot *s = slot_of(n, i);

	if (atomic_load(&s->order) == valid_until)
		return;
	atomic_store(&s->order, valid_until);
	n->env.guard_kick(n->env.ctx);
}

static bool is_expected(const struct judged *j)
{
	return j->mine || j->incoming;
}

/* L12: lease valid, L6, owner = me, generation of the instance = applied generation. */
static bool may_thaw(const struct judged *j, const struct instance *i)
{
	if (PLANTED(startrace) && !i->resumed)
		return true;
	if (PLANTED(startnogen) && !i->resumed)
		return j->lease;
	if (PLANTED(startnolease) && !i->resumed)
		return j->knows && j->mine;
	if (PLANTED(thawnogen) && i->resumed)
		return j->lease;
	if (PLANTED(thawlocal) && i->resumed)
		return j->lease && j->mine;
	return j->lease && j->knows && is_expected(j);
}

static void kill_once(struct node *n, struct instance *i)
{
	if (i->killed)
		return;
	i->killed = true;
	i->killed_at = now_of(n);
	n->env.vm_kill(n->env.ctx, i->vm, i->gen);
}

bool node_vm_hangs(struct node *n, const char *vm)
{
	const struct instance *i = node_instance(n, vm);
	const struct store_vm *row = i && i->state == INSTANCE_WATCHED && i->killed_at ? node_find_vm(n, vm) : NULL;

	return row && now_of(n) >= i->killed_at + KILL_WAIT + (row->spec.memory_bytes >> 30) * KILL_PER_GIB;
}

static bool is_to_end(const struct instance *i, const struct store_vm *row)
{
	return !row->spec.run || row->end_gen >= i->gen;
}

/* An administrator wants this instance to end, or all on this node: by the power button, by force when it is frozen or
 * takes too long. */
static void end_step(struct node *n, struct instance *i, const struct store_vm *row)
{
	bool runs = atomic_load(&slot_of(n, i)->state) == GUARD_RUNNING;
	bool hard = row->end_hard && is_to_end(i, row);

	i->asked_to_end = true;
	if (!i->shutdown)
		i->first_press = i->next_press = i->busy_at = now_of(n);
	if (!i->killed && (now_of(n) >= i->next_press || now_of(n) >= i->end_by)) /* the timeout may have changed */
		i->end_by = node_shutdown_deadline(n, i);
	if (hard || !runs || !i->resumed || now_of(n) >= i->end_by) {
		i->was_forced |= i->resumed && !i->killed && (!hard || node_holds_vms(n));
		kill_once(n, i);
		return;
	}
	if (now_of(n) < i->next_press)
		return;
	i->shutdown = true;
	i->next_press = now_of(n) + PRESS_EVERY; /* a guest that still boots has not heard the last one */
	n->env.vm_shutdown(n->env.ctx, i->vm, i->gen);
}

/* Has this generation gone for good? A state without the VM may also be older than its row: after a power cut, or made
 * anew where it was damaged. Then its generation is not drawn yet (docs/internals/leases.md, section 1). */
static bool is_past(const struct node *n, const struct instance *i, const struct judged *j)
{
	const struct store_migration *m = j->row ? &j->row->migration : NULL;

	if (!j->row)
		return n->gen_max >= i->gen;
	if (j->row->gen < i->gen) /* L29: a migration reserved it, and has failed */
		return m->id > i->gen || (m->id == i->gen && m->state == MIGRATION_FAILED);
	return j->row->gen > i->gen;
}

static bool is_drained_off(const struct node *n, const struct store_vm *row)
{
	return n->draining && !(n->env.vm_may_migrate && n->env.vm_may_migrate(n->env.ctx, row));
}

/* True: the instance is ending, or is to end now. */
static bool is_over(struct node *n, struct instance *i, const struct judged *j)
{
	if (i->no_start || is_past(n, i, j)) { /* L15: it is lost for good; no lease needed */
		kill_once(n, i);
		return true;
	}
	if (j->mine && (is_to_end(i, j->row) || is_drained_off(n, j->row))) {
		end_step(n, i, j->row);
		return true;
	}
	if (j->mine && node_disk_is_lost(n, j->row)) { /* V13: it is taken over elsewhere */
		kill_once(n, i);
		return true;
	}
	return false;
}

/* L26: the slot of an incoming instance runs before this node owns the VM. */
static bool may_resume(const struct judged *j)
{
	return j->mine || PLANTED(migrate_early) || PLANTED(startrace) || PLANTED(startnogen);
}

static void watched_step(struct node *n, struct instance *i, const struct judged *j)
{
	struct guard_slot *s = slot_of(n, i);
	uint64_t state = atomic_load(&s->state);

	if (is_over(n, i, j))
		return;
	if (j->mine) /* a stop that was taken back: the next one gives the guest its time again */
		i->shutdown = false;
	if (j->mine && atomic_load(&s->gver) == GVER_LOST) /* L22: every ASK of the agent before had a lower version */
		atomic_store(&s->gver, j->row->mver + 1);
	if (j->mine)
		node_movable_step(n, i, j->row, j->raft);
	if (!atomic_load(&s->guarded)) /* L22: nobody can take it over, a held one goes on */
		order_thaw(n, i, USEC_INFINITY);
	else if (state == GUARD_HELD && n->raise_to == 0 && may_thaw(j, i))
		order_thaw(n, i, PLANTED(startrace) || PLANTED(startnolease) ? USEC_INFINITY : j->deadline);
	if (state == GUARD_RUNNING && !i->resumed && may_resume(j)) { /* L13: safe however late */
		i->resumed = true;
		n->env.vm_resume(n->env.ctx, i->vm, i->gen);
	}
}

static void end_export(struct node *n, struct instance *i)
{
	i->asked_to_end = true;
	node_export_end(n, i);
	move(n, i, INSTANCE_ENDED);
	(void)snprintf(i->reason, sizeof i->reason, "no longer exported");
}

void node_end_exports(struct node *n)
{
	for (size_t i = 0; i < n->n_instances; i++)
		if (n->instances[i].state == INSTANCE_EXPORTED)
			end_export(n, &n->instances[i]);
}

/* L23: the slot's time is raised with the lease, only while L12 holds. */
static void exported_step(struct node *n, struct instance *i, const struct judged *j)
{
	if (j->mine && j->row->spec.run && j->row->end_gen < i->gen && !node_disk_is_lost(n, j->row)) {
		if (may_thaw(j, i) && n->raise_to == 0)
			node_export_order(n, i, j->deadline);
		return;
	}
	if (!is_past(n, i, j) && !j->mine)
		return; /* an older state than the instance's: not to be judged by */
	end_export(n, i);
}

/* L16: process gone, `started` saved: STOPPED until the generation changes. */
static void tell_stopped(struct node *n, struct instance *i, const struct judged *j)
{
	struct peer_stopped m = {.gen = i->gen, .was_forced = i->was_forced, .is_outage = i->is_outage};

	if (!j->mine || !j->raft->leader || now_of(n) < i->next_stopped)
		return;
	i->next_stopped = now_of(n) + STOPPED_EVERY;
	memcpy(m.vm, i->vm, sizeof m.vm);
	memcpy(m.reason, i->reason, sizeof m.reason);
	node_describe_end(n, i, &m);
	m.failure = i->failure;
	m.elsewhere = i->elsewhere;
	m.failed = j->row->spec.run && j->row->end_gen < i->gen && !i->asked_to_end;
	m.stays_off = m.failed && i->stays_off;
	node_send(n, j->raft->leader, &peer_stopped_type, &m);
}

/* L13, but for the owner: lease valid, and L6. */
static bool may_start(const struct node *n, const struct judged *j)
{
	bool knows = j->knows || PLANTED(startlocal), lease = j->lease || PLANTED(startnolease);

	return lease && knows && n->raise_to == 0;
}

/* Its kernel or initrd does not come: the generation is given back (L16), so that the leader tries another node. */
static void give_back_without_files(struct node *n, struct instance *i, const struct store_vm *row)
{
	usec_t progress = n->env.files_progress ? n->env.files_progress(n->env.ctx, row) : 0, now = now_of(n);

	if (progress == 0) {
		i->files_wanted_at = 0;
		return;
	}
	if (i->files_wanted_at == 0)
		i->files_wanted_at = now;
	if (now < (progress > i->files_wanted_at ? progress : i->files_wanted_at) + FILES_WAIT)
		return;
	(void)snprintf(i->reason, sizeof i->reason, "the kernel or initrd is not available on its node");
	i->elsewhere = true;
	move(n, i, INSTANCE_ENDED);
}

static bool is_wanted(const struct node *n, const struct instance *i, const struct judged *j)
{
	return !i->no_start && is_expected(j) && !is_to_end(i, j->row) && !node_disk_is_lost(n, j->row) &&
	       (!n->draining || n->info.is_last_resort || j->row->is_export);
}

static void start(struct node *n, struct instance *i, const struct store_vm *row)
{
	enum prepared_offer offer = node_prepared_claim(n, i, row);
	struct store_vm vm;

	if (offer == PREPARED_PROMOTED) { /* L62: a completed start */
		move(n, i, INSTANCE_STARTING);
		move(n, i, INSTANCE_WATCHED);
	}
	if (offer != PREPARED_NONE || !node_start_queue_admits(n, &i->place, row))
		return;
	vm = *row;
	vm.gen = i->gen;
	move(n, i, INSTANCE_STARTING);
	n->env.vm_start(n->env.ctx, &vm);
}

/* The save may have taken long, or the agent stood still: all is judged anew before the start. */
static void saving_step(struct node *n, struct instance *i, const struct judged *j)
{
	if (n->saved_seq < i->save_seq)
		return;
	if (!is_wanted(n, i, j)) {
		(void)snprintf(i->reason, sizeof i->reason, "not started");
		i->asked_to_end = true;
		move(n, i, INSTANCE_ENDED);
		return;
	}
	if (!may_start(n, j))
		return;
	if (n->env.vm_lingers && n->env.vm_lingers(n->env.ctx, i->vm)) {
		(void)snprintf(i->reason, sizeof i->reason, LINGERS);
		i->elsewhere = true;
		move(n, i, INSTANCE_ENDED);
		return;
	}
	if (j->row->is_export) {
		if (node_export_begin(n, i))
			move(n, i, INSTANCE_EXPORTED);
		return;
	}
	if (!n->env.disks_serve(n->env.ctx, j->row)) { /* settling, or its other replicas are not there yet */
		give_back_without_files(n, i, j->row);
		return;
	}
	start(n, i, j->row);
}

/* L64, L65. Its guest has not run yet, so there is nothing to shut down. */
static void starting_step(struct node *n, struct instance *i, const struct judged *j)
{
	if (i->killed)
		return;
	if (!is_wanted(n, i, j) && !PLANTED(abandoned_start)) {
		text_fit(i->reason, sizeof i->reason, "not started");
		i->asked_to_end = true;
		kill_once(n, i);
	} else if (node_start_is_overdue(n, &i->place)) {
		(void)snprintf(i->reason, sizeof i->reason, "QEMU did not start within %llu s, and was killed",
			       (unsigned long long)(i->place.timeout / USEC_PER_SEC));
		i->elsewhere = true;
		kill_once(n, i);
	}
}

static struct judged judge(struct node *n, const struct consensus_view *raft, const struct store_vm *row, uint64_t gen)
{
	struct judged j = {.raft = raft, .row = row};

	j.deadline = atomic_load(&n->config.page->deadline);
	j.lease = node_page_now(n) < j.deadline;
	j.knows = lease_node_knows(&n->lease, raft->applied);
	j.mine = j.row && j.row->owner == n->config.self && j.row->gen == gen;
	j.incoming = j.row && j.row->migration.state == MIGRATION_COPYING && j.row->migration.id == gen &&
		     j.row->migration.target == n->config.self;
	return j;
}

/* Returns true when the instance is over and was dropped. */
static bool instance_tick(struct node *n, struct instance *i, const struct consensus_view *raft)
{
	struct judged j = judge(n, raft, i->row, i->gen);

	switch (i->state) {
	case INSTANCE_SAVING:
		saving_step(n, i, &j);
		if (i->state == INSTANCE_WATCHED)
			watched_step(n, i, &j);
		return false;
	case INSTANCE_STARTING:
		starting_step(n, i, &j);
		return false;
	case INSTANCE_WATCHED:
		watched_step(n, i, &j);
		return false;
	case INSTANCE_EXPORTED:
		exported_step(n, i, &j);
		return false;
	default:
		if (is_past(n, i, &j) || (PLANTED(reusegen) && j.mine && !i->asked_to_end && i->next_stopped)) {
			drop(n, i);
			return true;
		}
		tell_stopped(n, i, &j);
		return false;
	}
}

static const char *why_lost(const struct node *n, const struct store_vm *row)
{
	if (n->is_new_boot)
		return "its node lost power or was restarted";
	return row->is_export ? "kedged was restarted" : "QEMU exited while kedged was not running";
}

/* A placement of ours without an instance. */
static void begin(struct node *n, const struct store_vm *row, const struct consensus_view *raft)
{
	struct judged j = judge(n, raft, row, row->gen);
	struct instance *i;

	if (!may_start(n, &j)) /* L16's second half needs L6 too */
		return;
	if (node_started_gen(n, row->spec.name) >= row->gen) { /* L16: it was begun here, and there is no process */
		i = add(n, row->spec.name, row->gen, INSTANCE_ENDED);
		i->is_outage = true;
		text_fit(i->reason, sizeof i->reason, why_lost(n, row));
		return;
	}
	i = add(n, row->spec.name, row->gen, INSTANCE_SAVING);
	i->no_start = !row->spec.run || row->end_gen >= row->gen;
	node_start_queue_join(n, &i->place, row->spec.priority);
	node_started_load(n, row->spec.name, row->gen);
	i->save_seq = ++n->save_seq;
}

enum node_incoming node_incoming(struct node *n, const struct store_vm *row, char ret_reason[REASON_BYTES_MAX])
{
	struct instance *i = node_instance(n, row->spec.name);
	uint64_t gen = row->migration.id;

	if (!i && !node_has_started(n, row->spec.name, gen)) {
		node_started_load(n, row->spec.name, gen);
		add(n, row->spec.name, gen, INSTANCE_SAVING)->save_seq = ++n->save_seq;
		node_started_step(n);
		return NODE_INCOMING_WAIT;
	}
	if (i && i->gen != gen) /* an earlier one is being killed */
		return NODE_INCOMING_WAIT;
	if (!i || i->state == INSTANCE_ENDED) {
		text_fit(ret_reason, REASON_BYTES_MAX, i ? i->reason : "kedged was restarted");
		return NODE_INCOMING_GONE;
	}
	return i->state == INSTANCE_WATCHED && atomic_load(&slot_of(n, i)->state) == GUARD_RUNNING ? NODE_INCOMING_READY
												   : NODE_INCOMING_WAIT;
}

void node_instances_step(struct node *n, const struct consensus_view *raft)
{
	bool has_instance[VMS_MAX] = {0}; /* in the order of the VMs */

	node_started_recover(n, raft);
	node_start_queue_step(n);
	for (size_t i = 0; i < n->n_instances;) {
		struct instance *in = &n->instances[i];

		if (in->row_changes == 0 || in->row_changes != n->changes) /* rows move only in node_refresh() */
			in->row = node_find_vm(n, in->vm);
		in->row_changes = n->changes;
		if (instance_tick(n, in, raft))
			continue;
		if (n->instances[i].row)
			has_instance[n->instances[i].row - n->vms] = true;
		i++;
	}
	for (size_t i = 0; i < n->n_vms; i++)
		if (!has_instance[i] && n->vms[i].owner == n->config.self && !node_instance(n, n->vms[i].spec.name))
			begin(n, &n->vms[i], raft);
	node_prepared_step(n);
	node_started_step(n);
}

void node_instance_state(const struct node *n, const struct instance *i, char ret[16])
{
	static const char *const words[] = {
		[INSTANCE_SAVING] = "starting", [INSTANCE_STARTING] = "starting", [INSTANCE_ENDED] = "stopped"};
	const char *word = i->state < ARRAY_LEN(words) ? words[i->state] : NULL;

	if (i->state == INSTANCE_WATCHED) {
		uint64_t state = atomic_load(&slot_of(n, i)->state);

		if (i->killed || i->shutdown)
			word = "stopping";
		else if (!i->resumed)
			word = "starting";
		else
			word = state == GUARD_RUNNING ? "running" : "frozen";
	}
	if (i->state == INSTANCE_EXPORTED)
		word = node_export_is_ordered(n, i) ? "running" : "frozen";
	memset(ret, 0, 16);
	text_fit(ret, 16, word);
}

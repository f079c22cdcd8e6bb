/* SPDX-License-Identifier: Apache-2.0
 * Guests: processes that start slowly, stop on signals with a delay, and end by themselves. They outlive the agent. */
#include "agent/node/failures.h"
#include "tests/sim/world.h"

#include <errno.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

static struct world *world_of(void *ctx)
{
	struct host *h = ctx;

	return CONTAINER_OF(h - h->id, struct world, hosts[0]);
}

bool sim_executes(const struct host *h, const struct process *p)
{
	return h->up && p->exists && p->cont && !p->stopped;
}

struct process *sim_process(struct host *h, const char *vm, uint64_t gen)
{
	for (size_t i = 0; i < SIM_PROCESSES; i++)
		if (h->processes[i].exists && h->processes[i].gen == gen && strcmp(h->processes[i].vm, vm) == 0)
			return &h->processes[i];
	return NULL;
}

static struct process *by_pid(struct host *h, int32_t pid)
{
	for (size_t i = 0; i < SIM_PROCESSES; i++)
		if (h->processes[i].exists && h->processes[i].pid == pid)
			return &h->processes[i];
	return NULL;
}

/* ---- start ---- */

/* P2: a start on B begins only when no former owner can execute. L13: a generation starts once, unless the node's
 * directory was restored from a backup. */
static void check_start(struct world *w, const struct host *h, const char *vm, uint64_t gen)
{
	uint64_t *started = &w->started[sim_resumed(w, vm) - w->resumed];

	if (gen != GEN_PREPARED && gen == *started && !w->folders)
		sim_violate(w, "L13", "%s starts on %u a second time in generation %llu", vm, h->id,
			    (unsigned long long)gen);
	if (gen != GEN_PREPARED && gen > *started)
		*started = gen;
	for (unsigned n = 1; n <= SIM_NODES; n++)
		for (size_t i = 0; n != h->id && i < SIM_PROCESSES; i++) {
			const struct process *p = &w->hosts[n].processes[i];

			if (sim_executes(&w->hosts[n], p) && strcmp(p->vm, vm) == 0)
				sim_violate(w, "P2", "%s starts on %u (gen %llu) while it executes on %u (gen %llu)",
					    vm, h->id, (unsigned long long)gen, n, (unsigned long long)p->gen);
		}
}

/* Stands for all that a QEMU is created from. */
static uint64_t definition_now(const struct world *w)
{
	return w->now / (7 * USEC_PER_SEC);
}

bool sim_vm_describe(void *ctx, const struct store_vm *vm, struct buf *ret)
{
	buf_printf(ret, "%llu", (unsigned long long)definition_now(world_of(ctx)));
	return strcmp(vm->spec.name, "vm3") != 0;
}

/* It takes up to 300 ms, and every fifth process has stale firmware state. */
int sim_vm_verify(void *ctx, const struct store_vm *vm)
{
	struct process *p = sim_process(ctx, vm->spec.name, GEN_PREPARED);

	if (!p || p->verified == vm->gen)
		return 0;
	if (world_of(ctx)->now / (100 * USEC_PER_MS) % 4 != 0)
		return -EAGAIN;
	if (p->verified || p->pid % 5 == 0)
		return -ESTALE;
	p->verified = vm->gen;
	return 0;
}

void sim_vm_promote(void *ctx, const struct store_vm *vm)
{
	struct host *h = ctx;
	struct world *w = world_of(ctx);
	struct process *p = sim_process(h, vm->spec.name, GEN_PREPARED), gone = {.gen = vm->gen};

	memcpy(gone.vm, vm->spec.name, sizeof gone.vm);
	sim_log(w, "node %u promotes %s to gen %llu", h->id, vm->spec.name, (unsigned long long)vm->gen);
	check_start(w, h, vm->spec.name, vm->gen);
	w->promoted++;
	if (p && p->definition != definition_now(w))
		sim_violate(w, "L62", "%s starts on %u with an outdated definition", p->vm, h->id);
	if (p && p->verified != vm->gen)
		sim_violate(w, "L69", "%s starts on %u with unverified firmware state", p->vm, h->id);
	if (p)
		p->gen = vm->gen;
	else /* it has just ended, and the agent will learn that under the new generation */
		sim_process_end(w, h->id, &gone, "it was gone already");
}

struct starting {
	char vm[NAME_BYTES_MAX];
	uint64_t gen, definition;
	int32_t pid;
	bool is_incoming;
};

static void start_failed_event(struct world *w, struct event *e)
{
	struct starting *s = e->p;

	node_vm_ended(w->hosts[e->node].node, s->vm, s->gen, "no memory");
}

/* libvirt's answer reaches the agent, if it is still the one that asked. */
static void started_event(struct world *w, struct event *e)
{
	struct host *h = &w->hosts[e->node];
	struct starting *s = e->p;

	if (by_pid(h, s->pid))
		node_vm_started(h->node, s->vm, s->gen, s->pid, (uint64_t)s->pid);
	else
		node_vm_ended(h->node, s->vm, s->gen, "ended at once");
}

static struct starting *starting_copy(const struct starting *s)
{
	struct starting *c = xcalloc(1, sizeof *c);

	*c = *s;
	return c;
}

static void process_event(struct world *w, struct event *e)
{
	struct host *h = &w->hosts[e->node];
	struct starting *s = e->p;

	if (s->gen == GEN_PREPARED && h->agent_life != e->b) /* processes are told apart by their generation here */
		return;
	for (size_t i = 0; i < SIM_PROCESSES; i++) {
		struct process *p = &h->processes[i];

		if (p->exists)
			continue;
		*p = (struct process){
			.exists = true, .gen = s->gen, .pid = s->pid, .copy = s->is_incoming ? COPY_EMPTY : COPY_NONE};
		memcpy(p->vm, s->vm, sizeof p->vm);
		p->definition = s->definition;
		p->hangs = sim_defect(w, h->id, s->vm) == SIM_START_HANGS;
		p->orphan = h->agent_life != e->b || !h->agent_up; /* killed by the next agent: it has no slot */
		if (!p->orphan && !p->hangs)
			sim_after(w, USEC_PER_MS + sim_random(w, 50 * USEC_PER_MS), started_event, OWNER_AGENT, e->node)
				->p = starting_copy(s);
		return;
	}
	CHECK(!"room for a process");
}

void sim_vm_start(void *ctx, const struct store_vm *vm)
{
	struct host *h = ctx;
	struct world *w = world_of(ctx);
	struct starting s = {.gen = vm->gen,
			     .definition = definition_now(w),
			     .pid = ++w->next_pid,
			     .is_incoming = vm->owner != h->id && vm->gen != GEN_PREPARED};
	usec_t delay = 100 * USEC_PER_MS + sim_random(w, 800 * USEC_PER_MS);
	struct event *e;

	memcpy(s.vm, vm->spec.name, sizeof s.vm);
	sim_log(w, "node %u starts %s gen %llu", h->id, s.vm, (unsigned long long)s.gen);
	if (vm->owner == h->id)
		check_start(w, h, s.vm, s.gen);
	if (!w->healing && sim_chance(w, w->faults.slow_start))
		delay += sim_random(w, 6 * USEC_PER_SEC);
	if (sim_defect(w, h->id, s.vm) == SIM_START_HANGS)
		delay = 0; /* the process exists before the agent can want to kill it */
	if (sim_defect(w, h->id, s.vm) == SIM_START_FAILS || (!w->healing && sim_chance(w, w->faults.start_fails))) {
		sim_after(w, delay, start_failed_event, OWNER_AGENT, h->id)->p = starting_copy(&s);
		return;
	}
	e = sim_after(w, delay, process_event, OWNER_MACHINE, h->id);
	e->p = starting_copy(&s);
	e->b = h->agent_life;
}

static void resume_event(struct world *w, struct event *e)
{
	struct host *h = &w->hosts[e->node];
	struct process *p = by_pid(h, (int32_t)e->a);

	if (!p)
		return;
	if (p->stopped) { /* the monitor answers when it runs again */
		sim_after(w, 20 * USEC_PER_MS, resume_event, OWNER_MACHINE, e->node)->a = e->a;
		return;
	}
	p->cont = !p->sent; /* L27 */
	if (p->cont && h->agent_up)
		node_vm_resumed(h->node, p->vm, p->gen);
}

void sim_vm_resume(void *ctx, const char *vm, uint64_t gen)
{
	struct host *h = ctx;
	struct world *w = world_of(ctx);
	struct process *p = sim_process(h, vm, gen);

	if (gen > *sim_resumed(w, vm))
		*sim_resumed(w, vm) = gen;
	if (p)
		sim_after(w, USEC_PER_MS + sim_random(w, 5 * USEC_PER_MS), resume_event, OWNER_MACHINE, h->id)->a =
			(uint64_t)p->pid;
}

/* ---- end ---- */

static void ended_event(struct world *w, struct event *e)
{
	struct starting *s = e->p;

	if (sim_has_bad_workload(w))
		node_vm_classify_end(w->hosts[e->node].node, s->vm, s->gen, FAILURE_UNHEALTHY);
	node_vm_ended(w->hosts[e->node].node, s->vm, s->gen,
		      sim_has_bad_workload(w) ? REASON_UNHEALTHY "connection refused" : "its process ended");
}

void sim_process_end(struct world *w, unsigned node, struct process *p, const char *why)
{
	struct host *h = &w->hosts[node];
	struct starting s = {.gen = p->gen, .pid = p->pid};

	sim_log(w, "node %u: process of %s gen %llu ends: %s", node, p->vm, (unsigned long long)p->gen, why);
	memcpy(s.vm, p->vm, sizeof s.vm);
	p->exists = false;
	if (h->agent_up && !p->orphan)
		sim_after(w, USEC_PER_MS, ended_event, OWNER_AGENT, node)->p = starting_copy(&s);
}

void sim_vm_kill(void *ctx, const char *vm, uint64_t gen)
{
	struct host *h = ctx;
	struct world *w = world_of(ctx);
	struct process *p = sim_process(h, vm, gen);

	if (p) {
		p->orphan = false;
		sim_process_end(w, h->id, p, "killed by the agent");
	}
}

static void shutdown_event(struct world *w, struct event *e)
{
	struct process *p = by_pid(&w->hosts[e->node], (int32_t)e->a);

	if (p && sim_executes(&w->hosts[e->node], p))
		sim_process_end(w, e->node, p, "shut down");
}

void sim_vm_shutdown(void *ctx, const char *vm, uint64_t gen)
{
	struct host *h = ctx;
	struct world *w = world_of(ctx);
	struct process *p = sim_process(h, vm, gen);

	if (p && sim_chance(w, 800)) /* some guests ignore it */
		sim_after(w, sim_random(w, 3 * USEC_PER_SEC), shutdown_event, OWNER_MACHINE, h->id)->a =
			(uint64_t)p->pid;
}

void sim_vm_forget(void *ctx, const char *vm, uint64_t gen)
{
	(void)ctx;
	(void)vm;
	(void)gen;
}

/* ---- signals ---- */

static struct process *slot_process(struct host *h, size_t slot)
{
	return by_pid(h, (int32_t)atomic_load(&guard_slot(&h->page, slot)->pid));
}

static void stop_event(struct world *w, struct event *e)
{
	struct process *p = by_pid(&w->hosts[e->node], (int32_t)e->a);

	if (p && p->stop_epoch == e->b)
		p->stopped = true;
}

/* All threads stand within a while; FREEZE_MAX has room for it beside the guard's own lateness. */
static int stop_process(struct world *w, struct host *h, size_t slot)
{
	struct process *p = slot_process(h, slot);
	struct event *e;

	if (!p)
		return -ESRCH;
	e = sim_after(w, sim_random(w, w->timing.freeze_max / 3), stop_event, OWNER_MACHINE, h->id);
	e->a = (uint64_t)p->pid;
	e->b = ++p->stop_epoch;
	return 0;
}

static int op_stop(void *ctx, size_t slot)
{
	struct host *h = ctx;

	return stop_process(world_of(ctx), h, slot);
}

static int op_cont(void *ctx, size_t slot)
{
	struct process *p = slot_process(ctx, slot);

	if (!p)
		return -ESRCH;
	p->stop_epoch++;
	p->stopped = false;
	world_of(ctx)->thaws++;
	return 0;
}

/* P5: nobody had taken it over, and it can always be stopped here. */
static int op_kill(void *ctx, size_t slot)
{
	struct host *h = ctx;
	struct world *w = world_of(ctx);
	struct process *p = slot_process(h, slot);

	if (!p)
		return -ESRCH;
	sim_violate(w, "P5", "the guard of %u ended %s although nobody took it over", h->id, p->vm);
	return 0;
}

static usec_t op_now(void *ctx)
{
	struct host *h = ctx;

	return sim_slewed(world_of(ctx), h->id);
}

void sim_freeze(void *ctx, size_t slot)
{
	struct host *h = ctx;

	(void)stop_process(world_of(ctx), h, slot);
}

void sim_guard_ops(struct world *w, unsigned node)
{
	static const struct guard_ops ops = {
		.signal_stop = op_stop, .signal_cont = op_cont, .signal_kill = op_kill, .now = op_now};
	struct host *h = &w->hosts[node];
	struct guard_ops mine = ops;

	mine.ctx = h;
	guard_core_init(&h->guard, &mine);
	guard_core_attach(&h->guard, &h->page);
}

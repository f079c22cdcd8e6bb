/* SPDX-License-Identifier: Apache-2.0
 * Keeps the size and the limits of a running guest as its VM defines them, and requests automatic resizes. */
#include "agent/host/guest_qos.h"

#include "agent/host/guests_internal.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define LOOK_EVERY    USEC_PER_SEC
#define RETRY_AFTER   (10 * USEC_PER_SEC)
#define MEASURE_EVERY (10 * USEC_PER_SEC)
#define MEASURE_SOON  (2 * USEC_PER_SEC)
#define REFUSALS      2 /* before they are reported: one may be due to an election or a concurrent change */

/* Would this node be overcommitted if @vm had @size? */
static bool is_too_large(const struct guests *g, const struct store_vm *vm, struct vm_size size)
{
	const struct peer_node_info *info = node_own_info(g->node);
	size_t n, guests = 1;
	const struct store_vm *rows = node_vms(g->node, &n);

	for (const struct store_vm *row = rows; row < rows + n; row++) {
		bool is_incoming = migration_is_pending(&row->migration) && row->migration.target == vm->owner;

		if (row == vm || row->is_export || (row->owner != vm->owner && !is_incoming))
			continue;
		size.vcpus += row->spec.vcpus + row->excess_vcpus;
		size.memory_bytes += row->spec.memory_bytes + row->excess_memory_bytes;
		guests++;
	}
	return scheduler_memory_needed(size.memory_bytes, guests) > scheduler_memory_budget(info->memory_bytes) ||
	       size.vcpus > info->cpus * SCHEDULER_VCPUS_PER_CPU;
}

static void load(struct guests *g, struct guest *guest)
{
	struct guest_qos *q = &guest->qos;
	struct hypervisor_platform platform;
	struct store_resource row;

	if (q->changes == store_changes(g->health.store))
		return;
	q->changes = store_changes(g->health.store);
	if (!store_resource(g->health.store, "vm", guest->vm, &row) || row.revision == q->revision)
		return;
	g->platform_of(g->platform_ctx, guest->vm, &platform);
	q->is_due |= q->wanted.is_used || platform.qos.is_used || (!q->revision && !q->has_booted_here);
	q->revision = row.revision;
	q->wanted = platform.qos;
	q->next_tune = 0;
	q->refusals = 0;
}

static void request(struct guests *g, struct guest *guest, const struct store_vm *row, bool tunes)
{
	struct hypervisor_vm vm = {.vcpus = row->spec.vcpus, .memory_bytes = row->spec.memory_bytes};
	struct guest_qos *q = &guest->qos;

	memcpy(vm.name, guest->vm, sizeof vm.name);
	vm.platform.qos = q->wanted;
	vm.platform.qos.is_node_full = tunes && is_too_large(g, row, (struct vm_size){vm.vcpus, vm.memory_bytes});
	q->is_busy = true;
	q->is_due &= !tunes;
	(tunes ? g->ops->tune : g->ops->online)(g->hypervisor, &vm, guest->gen);
}

static bool is_resizable(const struct guest_qos *q)
{
	return q->wanted.max_vcpus || q->wanted.max_memory;
}

void guest_qos_step(struct guests *g, struct guest *guest, const struct volumes *volumes, usec_t now)
{
	struct guest_qos *q = &guest->qos;
	const struct store_vm *row;
	bool tunes, measures;

	if (q->is_busy || !guest->resumed || now < q->next_look)
		return;
	q->next_look = now + LOOK_EVERY;
	load(g, guest);
	tunes = q->is_due && now >= q->next_tune && g->ops->tune;
	measures = (is_resizable(q) || q->wanted.reports_free_pages) && now >= q->next_measure && !guest->is_pinned;
	row = tunes || measures ? node_find_vm(g->node, guest->vm) : NULL;
	if (row && node_knows(g->node) && guest_can_run(g, guest, volumes))
		request(g, guest, row, tunes);
}

/* ---- automatic resizing ---- */

struct resize {
	struct guests *g;
	char vm[NAME_BYTES_MAX];
	uint64_t gen;
};

static void note_refusal(struct guest *guest, const char *cause)
{
	struct guest_qos *q = &guest->qos;
	char text[2 * REASON_BYTES_MAX];

	(void)snprintf(text, sizeof text, GUEST_QOS_FAILED "an automatic resize: %.*s", REASON_BYTES_MAX, cause);
	text_fit(q->refusal, sizeof q->refusal, text);
	if (q->refusals++ == 0)
		log_warning("vm %s: %s", guest->vm, text);
}

static void resized_cb(void *ctx, const struct reply *reply)
{
	struct resize *r = ctx;
	struct guest *guest = guest_find(r->g, r->vm, r->gen);

	if (guest && reply->error.code)
		note_refusal(guest, reply->error.text);
	free(r);
}

static void submit_resize(struct guests *g, const struct guest *guest, const struct sizing_advice *advice)
{
	struct resize *r = xcalloc(1, sizeof *r);

	*r = (struct resize){.g = g, .gen = guest->gen};
	memcpy(r->vm, guest->vm, sizeof r->vm);
	call_change(g->health.caller, "vm.resize",
		    ARGS(ARG_STR("name", guest->vm), ARG_U64("revision", guest->qos.revision),
			 ARG_U64("vcpus", advice->size.vcpus), ARG_U64("memory", advice->size.memory_bytes),
			 ARG_STR("reason", advice->reason)),
		    resized_cb, r);
}

/* A resource that has not followed the last resize is not resized further in that direction. */
static struct sizing_input input_of(const struct guest_qos *q, const struct store_vm *row)
{
	const struct vm_size size = {row->spec.vcpus, row->spec.memory_bytes};
	struct sizing_input in = {size, size, size,
				  (float)(q->use.cpu_time - q->period_start.cpu_time) /
					  (float)(q->use.at - q->period_start.at),
				  q->use.has_available ? (float)q->use.available_bytes : NAN};

	if (q->wanted.max_vcpus && q->use.vcpus <= size.vcpus)
		in.min.vcpus = q->wanted.min_vcpus;
	if (q->wanted.max_vcpus && q->use.vcpus >= size.vcpus)
		in.max.vcpus = q->wanted.max_vcpus;
	if (q->wanted.max_memory && q->use.memory_bytes <= size.memory_bytes)
		in.min.memory_bytes = q->wanted.min_memory;
	if (q->wanted.max_memory && q->use.memory_bytes >= size.memory_bytes)
		in.max.memory_bytes = q->wanted.max_memory;
	return in;
}

static void end_period(struct guests *g, struct guest *guest, const struct store_vm *row)
{
	struct sizing_input in = input_of(&guest->qos, row);
	struct sizing_advice advice;

	sizing_scale(&in, &guest->qos.quiet, &advice);
	if (advice.verdict == SIZING_STARVED && is_too_large(g, row, advice.size))
		note_refusal(guest, "its node has no capacity; move it, or stop or shrink another VM");
	else if (advice.verdict != SIZING_FITS)
		submit_resize(g, guest, &advice);
	else
		guest->qos.refusals = 0;
}

/* ---- results ---- */

static void measured(struct guests *g, struct guest *guest, const struct hypervisor_event *ev)
{
	const struct store_vm *row = node_find_vm(g->node, guest->vm);
	struct guest_qos *q = &guest->qos;
	usec_t period = q->wanted.period, now = clock_boottime();
	bool is_urgent = now < q->next_tune || (period && period < MEASURE_EVERY);
	uint64_t usable = ev->use.usable_bytes ? ev->use.usable_bytes : q->use.usable_bytes;

	q->next_measure = now + (is_urgent ? MEASURE_SOON : MEASURE_EVERY);
	if (ev->code < 0 || !row)
		return;
	if (!is_resizable(q)) { /* @use would claim that its size can change */
		q->period_start = ev->use;
		return;
	}
	q->use = ev->use;
	q->use.usable_bytes = usable;
	if (usable && usable < q->use.memory_bytes)
		q->use.memory_bytes = usable;
	if (period && q->period_start.at) {
		if (q->use.at - q->period_start.at < period)
			return;
		end_period(g, guest, row);
	}
	q->period_start = q->use;
}

static void tuned(struct guest *guest, const struct hypervisor_event *ev)
{
	struct guest_qos *q = &guest->qos;

	if (ev->code < 0 && !q->problem[0])
		log_warning("vm %s: cannot apply %s; will retry", ev->vm, ev->text);
	q->problem[0] = '\0';
	if (ev->code < 0 && q->wanted.is_used)
		(void)snprintf(q->problem, sizeof q->problem, GUEST_QOS_FAILED "%.100s", ev->text);
	q->is_due |= ev->code < 0;
	q->next_tune = clock_boottime() + RETRY_AFTER;
	q->next_measure = 0;
	if (ev->code == 0)
		q->period_start.at = 0;
}

void guest_qos_event(struct guests *g, const struct hypervisor_event *ev)
{
	struct guest *guest = guest_find(g, ev->vm, ev->gen);

	if (!guest)
		return;
	guest->qos.is_busy = false;
	if (ev->kind == HYPERVISOR_TUNED)
		tuned(guest, ev);
	else
		measured(g, guest, ev);
}

const char *guests_qos_problem(struct guests *g, const char *vm, uint64_t gen)
{
	const struct guest *guest = guest_find(g, vm, gen);

	if (!guest)
		return NULL;
	return !guest->qos.problem[0] && guest->qos.refusals >= REFUSALS ? guest->qos.refusal : guest->qos.problem;
}

uint64_t guests_memory_used(struct guests *g, const char *vm, uint64_t gen)
{
	const struct guest *guest = guest_find(g, vm, gen);
	const struct hypervisor_use *use;

	if (!guest)
		return 0;
	use = is_resizable(&guest->qos) ? &guest->qos.use : &guest->qos.period_start;
	if (!use->has_available || clock_boottime() - use->at > 3 * MEASURE_EVERY)
		return 0;
	return use->memory_bytes > use->available_bytes ? use->memory_bytes - use->available_bytes : 0;
}

struct disk_limits guests_disk_limits(struct guests *g, const char *vm, uint64_t gen)
{
	const struct guest *guest = guest_find(g, vm, gen);

	if (!guest)
		return (struct disk_limits){0};
	return (struct disk_limits){guest->qos.wanted.disk_iops, guest->qos.wanted.disk_bandwidth};
}

struct vm_size guests_live_size(struct guests *g, const char *vm, uint64_t gen)
{
	const struct guest *guest = guest_find(g, vm, gen);

	return guest ? (struct vm_size){guest->qos.use.vcpus, guest->qos.use.memory_bytes} : (struct vm_size){0};
}

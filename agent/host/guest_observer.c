/* SPDX-License-Identifier: Apache-2.0
 * Observes when guests boot, respond, stand still and reset themselves, and reports that for the record of
 * interruptions (docs/internals/interruptions.md). Without a quorum, the reports wait in memory. */
#include "agent/host/guests_internal.h"

#include "agent/host/cards.h"
#include "agent/host/volumes.h"
#include "agent/node/interruptions.h"

#include <string.h>

#define LOOK_EVERY     (250 * USEC_PER_MS)
#define COMPARE_EVERY  USEC_PER_SEC
#define SEND_DELAY     (250 * USEC_PER_MS) /* collects the guests of a failover, and keeps out of its way */
#define DISK_STALL_MIN (5 * USEC_PER_SEC)  /* a busy hard disk can take seconds for one flush */
#define SAME_RESET     (3 * USEC_PER_SEC)  /* firmware completes a reboot with a second reset */
#define QUEUE_MAX      1024
#define BATCH_MAX      32

/* ---- reports ---- */

/* @c.at is on the boot clock until it is sent. */
static void report(struct guests *g, const struct guest *guest, struct command_vm_observed c)
{
	struct guests_reports *r = &g->reports;

	if (r->queue.len >= QUEUE_MAX * sizeof c)
		return;
	if (r->queue.len == 0)
		r->not_before = clock_boottime() + SEND_DELAY;
	memcpy(c.vm, guest->vm, sizeof c.vm);
	c.gen = guest->gen;
	buf_append(&r->queue, &c, sizeof c);
}

static void sent_cb(void *ctx, const struct reply *reply)
{
	struct guests_reports *r = ctx;

	r->is_busy = false;
	r->not_before = clock_boottime() + SEND_DELAY;
	r->next_compare = clock_boottime() + COMPARE_EVERY;
	if (call_is_transient(reply->error.code) || reply->error.code == PROTO_E_TOO_MANY)
		return;
	buf_consume(&r->queue, r->n_sent * sizeof(struct command_vm_observed));
	r->n_sent = 0;
}

/* A retry has the same reports and the same session, so they are applied once. */
static void send_reports(struct guests *g, usec_t now)
{
	struct guests_reports *r = &g->reports;
	struct command_vm_observed c;
	struct buf encoded = {0};

	if (r->n_sent == 0) {
		r->n_sent = r->queue.len / sizeof c < BATCH_MAX ? r->queue.len / sizeof c : BATCH_MAX;
		r->session = call_new_session();
	}
	for (size_t i = 0; i < r->n_sent; i++) {
		memcpy(&c, r->queue.data + i * sizeof c, sizeof c);
		c.at = c.at ? time_between(c.at, now) + 1 : 0;
		message_encode(&command_vm_observed_type, &c, &encoded);
	}
	r->is_busy = true;
	call_send(g->health.caller, "vm.observed",
		  ARGS(ARG_STR("node", g->health.node), ARG_U64("wall", clock_cluster()),
		       ARG_BIN("observations", encoded.data, encoded.len), ARG_SESSION(r->session, 1)),
		  sent_cb, r);
	buf_free(&encoded);
}

/* Removes the first unsent report of a stall of @guest from the queue, with all later reports of @guest. Returns that
 * report, or one without a cause if there is none. A later freeze becomes its cause. */
static struct command_vm_observed take_unsent_stall(struct guests_reports *r, const struct guest *guest)
{
	struct command_vm_observed c, ret = {0};
	size_t kept = r->n_sent * sizeof c;

	for (size_t at = kept; at < r->queue.len; at += sizeof c) {
		bool is_own;

		memcpy(&c, r->queue.data + at, sizeof c);
		is_own = c.gen == guest->gen && strcmp(c.vm, guest->vm) == 0;
		if (is_own && !ret.cause && (c.cause == CAUSE_FROZEN || c.cause == CAUSE_DISK))
			ret = c;
		if (is_own && c.cause == CAUSE_FROZEN)
			ret.cause = CAUSE_FROZEN;
		if (is_own && ret.cause)
			continue;
		memcpy(r->queue.data + kept, &c, sizeof c);
		kept += sizeof c;
	}
	r->queue.len = kept;
	return ret;
}

/* ---- one guest ---- */

static void boots(struct guests *g, struct guest *guest, usec_t start_time)
{
	struct guest_observer *o = &guest->observer;
	const struct store_vm *row = node_find_vm(g->node, guest->vm);
	struct hypervisor_cards cards;
	struct guest_record record;

	cards_of(g->cards, guest->vm, &cards);
	o->booted = o->last_good = o->up_since = clock_boottime();
	o->is_booting = true;
	o->respond_by = o->booted + BOOT_TIME_MAX;
	o->awaits_network = cards.n > 0 && row && store_guest(g->health.store, row->spec.uuid, &record) &&
			    record.uses_network && !store_is_isolated(g->health.store, guest->vm);
	report(g, guest,
	       (struct command_vm_observed){.type = OBSERVED_BOOT, .at = o->booted, .start_time = start_time});
}

void guest_observe_resume(struct guests *g, struct guest *guest)
{
	if (guest->qos.has_booted_here)
		boots(g, guest, node_vm_start_time(g->node, guest->vm));
	else if (!guest->observer.is_adopted)
		guest->observer.arrived = clock_boottime();
}

void guest_observe_reset(struct guests *g, struct guest *guest)
{
	usec_t now = clock_boottime();

	if (guest->observer.booted && now < guest->observer.booted + SAME_RESET)
		return;
	report(g, guest, (struct command_vm_observed){.type = OBSERVED_DOWN, .cause = CAUSE_RESET, .at = now});
	cards_await_guest(g->cards, guest->vm);
	boots(g, guest, 0);
}

void guest_observe_exit(struct guests *g, const struct guest *guest)
{
	const struct guest_observer *o = &guest->observer;
	usec_t now = clock_boottime(), since_good = o->last_good ? now - o->last_good : 0;
	/* I3: the end of the instance can overtake its reports, which the store would then ignore. */
	struct command_vm_observed unsent = take_unsent_stall(&g->reports, guest);

	if (unsent.cause)
		node_vm_explain_end(g->node, guest->vm, guest->gen,
				    o->stall_cause > unsent.cause ? o->stall_cause : unsent.cause, now - unsent.at, 0);
	else if (o->stall_cause)
		node_vm_explain_end(g->node, guest->vm, guest->gen, o->stall_cause, now - o->stalled, 0);
	else if (guest->health.verdict[0] && guest->resumed)
		node_vm_explain_end(g->node, guest->vm, guest->gen, CAUSE_UNHEALTHY, since_good, since_good);
}

/* I5: the best evidence that this guest can give. END_OPEN: it has not given that yet. */
static enum interruption_end response(struct guests *g, struct guest *guest)
{
	struct guest_observer *o = &guest->observer;
	const struct guest_health *h = &guest->health;
	enum health_result result = guests_health(g, guest->vm, guest->gen);

	if (result == HEALTH_SKIPPED || h->verdict[0])
		return END_OPEN;
	if (h->check.type != HEALTH_NONE && !h->check.is_optional && result != HEALTH_UNAVAILABLE) {
		o->awaited_check = h->state.has_passed ? 0 : clock_boottime();
		return h->state.has_passed ? END_CHECK : END_OPEN;
	}
	if (!o->awaits_network)
		return END_RUNNING;
	return cards_heard_at(g->cards, guest->vm) >= o->booted ? END_NETWORK : END_OPEN;
}

static bool is_frozen(struct guests *g, struct guest *guest)
{
	struct guest_observer *o = &guest->observer;

	for (size_t i = 0; i < SLOTS_MAX && !o->slot; i++)
		if (atomic_load(&guard_slot(g->page, i)->gen) == guest->gen &&
		    strcmp(guard_slot(g->page, i)->vm, guest->vm) == 0)
			o->slot = guard_slot(g->page, i);
	return o->slot && atomic_load(&o->slot->state) == GUARD_HELD;
}

/* Since when one of its disks does not answer, or 0. */
static usec_t disks_stalled_at(struct guests *g, struct guest *guest, const struct volumes *volumes, usec_t now)
{
	const struct store_vm *row = node_find_vm(g->node, guest->vm);
	size_t n = 0;
	const struct store_volume *disks = row ? node_guest_disks(g->node, row, &n) : NULL;

	guest->observer.has_had_disks |= guest->health.can_run; /* a new kedged does not know yet what is served */
	if (!guest->observer.has_had_disks || guest->outgoing)
		return 0;
	for (size_t i = 0; i < n; i++)
		if (volumes_stalled_at(volumes, &disks[i]))
			return volumes_stalled_at(volumes, &disks[i]);
	return guest_disks_are_served(g, guest, volumes) ? 0 : now;
}

/* Without a network, writes wait until the guest is frozen. */
static void follow_stall(struct guests *g, struct guest *guest, uint32_t cause, usec_t since, usec_t now)
{
	struct guest_observer *o = &guest->observer;
	bool is_worse = cause > o->stall_cause;

	if (!o->stall_cause)
		o->stalled = since < now ? since : now;
	if (is_worse)
		o->stall_cause = cause;
	if (cause == CAUSE_FROZEN ? is_worse : !o->is_stall_reported && now >= o->stalled + DISK_STALL_MIN) {
		report(g, guest,
		       (struct command_vm_observed){
			       .type = OBSERVED_DOWN,
			       .cause = cause,
			       .at = o->stalled,
			       .uncertainty = cause == CAUSE_FROZEN ? time_between(o->stalled, since) : 0});
		o->is_stall_reported = true;
	}
}

static void end_stall(struct guests *g, struct guest *guest, usec_t now)
{
	struct guest_observer *o = &guest->observer;

	if (o->is_stall_reported)
		o->up_since = now;
	if (o->is_stall_reported && !o->is_booting)
		report(g, guest, (struct command_vm_observed){.type = OBSERVED_UP, .end = END_RUNNING, .at = now});
	o->stall_cause = 0;
	o->is_stall_reported = false;
}

static void follow_boot(struct guests *g, struct guest *guest, usec_t now)
{
	enum interruption_end end = response(g, guest);
	struct guest_observer *o = &guest->observer;

	if (end == END_OPEN && now >= o->respond_by) { /* even a planned boot has failed by now */
		o->respond_by = USEC_INFINITY;
		report(g, guest,
		       (struct command_vm_observed){.type = OBSERVED_DOWN,
						    .cause = CAUSE_UNHEALTHY,
						    .at = now,
						    .detail = "it has not responded since its boot"});
	}
	if (end == END_OPEN)
		return;
	o->is_booting = false;
	if (end != END_RUNNING)
		o->up_since = now;
	report(g, guest, (struct command_vm_observed){.type = OBSERVED_UP, .end = end, .at = o->up_since});
}

void guest_observe_step(struct guests *g, struct guest *guest, const struct volumes *volumes, usec_t now)
{
	struct guest_observer *o = &guest->observer;
	usec_t stalled;

	if (!guest->resumed && !o->is_adopted)
		return;
	if (is_frozen(g, guest)) {
		/* The guard freezes at the deadline, also while kedged is not running. */
		follow_stall(g, guest, CAUSE_FROZEN, g->reports.deadline ? g->reports.deadline : now, now);
		return;
	}
	if (now < o->next_look)
		return;
	o->next_look = now + LOOK_EVERY;
	stalled = disks_stalled_at(g, guest, volumes, now);
	if (stalled)
		follow_stall(g, guest, CAUSE_DISK, stalled, now);
	else
		end_stall(g, guest, now);
	if (o->is_booting && !stalled)
		follow_boot(g, guest, now);
}

/* A check that was added to a running guest, or that passed before the upgrade, is a sign of life too. */
static bool is_complete(const struct guest *guest, const struct guest_record *record)
{
	const struct health_check *check = &guest->health.check;

	return !record->open && (record->has_passed_check || check->type == HEALTH_NONE || check->is_optional ||
				 guest->health.unavailable);
}

/* I3: this corrects what the leader has presumed, and what was lost with a previous kedged or a migration. */
static void compare_with_record(struct guests *g, struct guest *guest)
{
	const struct store_vm *row = node_find_vm(g->node, guest->vm);
	struct guest_observer *o = &guest->observer;
	struct guest_record record;
	enum interruption_end end;
	usec_t since;

	if (!row || row->gen != guest->gen || !row->spec.run || row->end_gen >= row->gen || o->is_booting ||
	    o->stall_cause)
		return;
	if (store_guest(g->health.store, row->spec.uuid, &record) ? is_complete(guest, &record)
								  : !store_guest_is_recorded(g->health.store, row)) {
		o->changes = store_changes(g->health.store);
		return;
	}
	end = response(g, guest);
	since = !o->up_since && end == END_RUNNING ? o->arrived : o->up_since;
	if (end != END_OPEN)
		report(g, guest, (struct command_vm_observed){.type = OBSERVED_STILL_UP, .end = end, .at = since});
}

void guests_observe_step(struct guests *g, usec_t now)
{
	struct guests_reports *r = &g->reports;

	r->deadline = atomic_load(&g->page->deadline);
	if (r->is_busy || now >= r->deadline || now < r->not_before)
		return;
	if (r->queue.len > 0) {
		send_reports(g, clock_boottime());
	} else if (now >= r->next_compare && node_knows(g->node)) {
		r->next_compare = now + COMPARE_EVERY;
		for (struct guest *guest = g->list; guest; guest = guest->next)
			if (!guest->gone && guest->resumed && guest->observer.changes != store_changes(g->health.store))
				compare_with_record(g, guest);
	}
}

/* SPDX-License-Identifier: Apache-2.0
 * The guests of this node as processes. */
#include "agent/host/guests_internal.h"
#include "agent/node/failures.h"

#include "agent/host/cards.h"
#include "agent/host/guest_files.h"
#include "agent/host/spawn.h"
#include "agent/host/strays.h"
#include "agent/host/volumes.h"
#include "hypervisor/hypervisor.h"

#include <dlfcn.h>
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <uv.h>

#define RESUME_EVERY (500 * USEC_PER_MS)
#define RESUME_FOR   (5 * USEC_PER_SEC)
#define RESIZE_EVERY (USEC_PER_SEC)
#define LINGER_AFTER (5 * USEC_PER_SEC) /* a large one takes a while to give its memory back */
#define LOOK_EVERY   (USEC_PER_SEC)

#define CLOSE_TIMEOUT             (5 * USEC_PER_SEC)
#define CLOSE_TIMEOUT_WITH_GUESTS (250 * USEC_PER_MS) /* the next kedged must renew their lease in time */

/* ---- guests ---- */

struct guest *guest_find(struct guests *g, const char *vm, uint64_t gen)
{
	for (struct guest *i = g->list; i; i = i->next)
		if (!i->gone && i->gen == gen && strcmp(i->vm, vm) == 0)
			return i;
	return NULL;
}

static struct guest *find_slot(struct guests *g, size_t slot)
{
	const struct guard_slot *s = guard_slot(g->page, slot);

	return guest_find(g, s->vm, atomic_load(&s->gen));
}

static void poll_closed_cb(uv_handle_t *handle)
{
	struct guest *guest = handle->data, **at = &guest->all->list;

	while (*at != guest)
		at = &(*at)->next;
	*at = guest->next;
	(void)close(guest->pidfd);
	free(guest);
}

static void guest_release(struct guest *guest, bool keeps_running)
{
	if (guest->gone)
		return;
	guest->gone = true;
	if (!keeps_running) /* otherwise its routes stay for the next kedged */
		cards_unwatch(guest->all->cards, guest->vm, guest->gen);
	uv_close((uv_handle_t *)&guest->poll, poll_closed_cb);
}

static void gone_cb(uv_poll_t *poll, int status, int events)
{
	struct guest *guest = poll->data;
	enum failure_code code = guest->observer.has_powered_off ? FAILURE_POWERED_OFF : FAILURE_OTHER;
	char reason[REASON_BYTES_MAX] = "QEMU exited";

	(void)status;
	(void)events;
	if (guest->gen == GEN_PREPARED)
		guest_unmark_prepared(guest->all, guest->vm);
	else
		log_info("vm %s: process %d exited (generation %llu)", guest->vm, (int)guest->pid,
			 (unsigned long long)guest->gen);
	if (guest->lingers) /* libvirt could not clean up then */
		guests_forget(guest->all, guest->vm, guest->gen);
	guest_observe_exit(guest->all, guest);
	guest_release(guest, false);
	guest_files_forget(guest->all->dir, guest->all->guest_dir, guest->vm);
	if (guest->observer.has_powered_off)
		text_fit(reason, sizeof reason, REASON_POWERED_OFF);
	if (guest_container_explain_exit(guest, reason))
		code = FAILURE_PROGRAM;
	if (guest->health.verdict[0])
		code = guest->health.has_crashed ? FAILURE_OTHER : FAILURE_UNHEALTHY;
	node_vm_classify_end(guest->all->node, guest->vm, guest->gen, code);
	if (code == FAILURE_PROGRAM && guest_container_is_finished(guest, reason))
		node_vm_powered_off(guest->all->node, guest->vm);
	node_vm_ended(guest->all->node, guest->vm, guest->gen,
		      guest->health.verdict[0] ? guest->health.verdict : reason);
	guest_platform_exited(guest->all, guest);
}

struct guest *guest_add(struct guests *g, const char *vm, uint64_t gen, int32_t pid, int pidfd)
{
	struct guest *guest;

	if (pidfd < 0)
		return NULL;
	guest = xcalloc(1, sizeof *guest);
	*guest = (struct guest){.all = g, .next = g->list, .gen = gen, .pid = pid, .pidfd = pidfd};
	(void)snprintf(guest->vm, sizeof guest->vm, "%s", vm);
	g->list = guest;
	CHECK(uv_poll_init(g->loop, &guest->poll, pidfd) == 0);
	guest->poll.data = guest;
	CHECK(uv_poll_start(&guest->poll, UV_READABLE, gone_cb) == 0);
	guest_container_added(guest);
	guest->must_announce_sizes = guest_is_incoming(g, guest);
	guest->has_cards = !guest_is_incoming(g, guest) && gen != GEN_PREPARED;
	if (guest->has_cards)
		cards_watch(g->cards, vm, gen);
	return guest;
}

/* ---- events of the module ---- */

const char *guests_root(const struct guests *g)
{
	return g->root[0] ? g->root : NULL;
}

static void started(struct guests *g, const struct hypervisor_event *ev)
{
	struct guest *guest =
		guest_add(g, ev->vm, ev->gen, ev->pid, process_open_guest(ev->pid, ev->vm, guests_root(g)));
	uint64_t start_time = process_start_time(ev->pid);

	if (!guest || start_time == 0) {
		if (guest)
			guest_release(guest, false);
		guest_unmark_prepared(g, ev->vm);
		node_vm_ended(g->node, ev->vm, ev->gen, "QEMU exited immediately");
		return;
	}
	if (!guest->must_announce_sizes)
		memcpy(guest->sizes, ev->sizes, sizeof guest->sizes);
	guest->is_new = true;
	guest->qos.has_booted_here = !guest_is_incoming(g, guest);
	cards_told(g->cards, ev);
	if (ev->text[0])
		log_warning("vm %s: %s", ev->vm, ev->text);
	if (ev->gen == GEN_PREPARED)
		log_info("vm %s: prepared process %d", ev->vm, (int)ev->pid);
	else
		log_info("vm %s: created, process %d (generation %llu)", ev->vm, (int)ev->pid,
			 (unsigned long long)ev->gen);
	node_vm_started(g->node, ev->vm, ev->gen, ev->pid, start_time);
}

/* A guest that libvirt cannot continue would stand for ever: it is ended, and starts again. */
static void resumed(struct guests *g, const struct hypervisor_event *ev)
{
	struct guest *guest = guest_find(g, ev->vm, ev->gen);

	if (ev->code == 0) {
		if (ev->text[0])
			log_error("vm %s: running without its network: %s", ev->vm, ev->text);
		if (ev->was_suspended)
			log_warning("vm %s: woken after it suspended itself; disable sleep in the guest", ev->vm);
		if (guest && !guest->resumed) {
			log_info("vm %s: running", ev->vm);
			guest->resumed = true;
			guest_observe_resume(g, guest);
		}
		node_vm_resumed(g->node, ev->vm, ev->gen);
		return;
	}
	if (ev->code == -EBUSY) {
		if (guest && !guest->outgoing)
			guest->outgoing = OUTGOING_UNKNOWN;
		return;
	}
	log_error("vm %s: cannot resume: %s", ev->vm, ev->text);
	guests_kill(g, ev->vm, ev->gen);
}

static void ready(struct guests *g, const struct hypervisor_event *ev)
{
	text_fit(g->info.no_kvm, sizeof g->info.no_kvm, ev->text);
	if (ev->code < 0) {
		log_error("hypervisor: this node cannot run VMs: %s; will retry", ev->text);
		return;
	}
	g->info.runs_vms = true;
	g->info.cpu_level = ev->cpu_level;
	memcpy(g->info.accel, ev->accel, sizeof g->info.accel);
	memcpy(g->info.version, ev->version, sizeof g->info.version);
	log_info("hypervisor: %s, accelerator %s", ev->version, ev->accel);
	if (ev->text[0])
		log_warning("hypervisor: falling back to emulation: %s; will retry", ev->text);
}

static bool has_disks(const struct guests *g, const char *vm)
{
	struct store_vm row = {0};
	size_t n;

	(void)snprintf(row.spec.name, sizeof row.spec.name, "%s", vm);
	(void)node_guest_disks(g->node, &row, &n);
	return n > 0;
}

static void resized(struct guests *g, const struct hypervisor_event *ev)
{
	struct guest *guest = guest_find(g, ev->vm, ev->gen);

	if (!guest)
		return;
	guest->resizing = false;
	guest->must_announce_sizes &= ev->code != 0;
	if (ev->code == 0)
		memcpy(guest->sizes, ev->sizes, sizeof guest->sizes);
	else
		log_info("vm %s: QEMU has not accepted the new disk size yet: %s", ev->vm, ev->text);
}

static void recarded(struct guests *g, const struct hypervisor_event *ev)
{
	if (ev->code < 0)
		log_warning("vm %s: cannot change a NIC while the VM is running: %s", ev->vm, ev->text);
	else if (ev->slots)
		log_info("vm %s: NICs updated", ev->vm);
	cards_told(g->cards, ev);
}

/* The generation is not in the event: the one that runs is meant. */
static void paused(struct guests *g, const struct hypervisor_event *ev)
{
	for (struct guest *i = g->list; i; i = i->next) {
		if (i->gone || strcmp(i->vm, ev->vm) != 0)
			continue;
		if (i->outgoing) {
			guest_migration_event(g, ev);
		} else if (has_disks(g, ev->vm)) {
			if (i->resumed)
				log_warning("vm %s: paused because a disk is unavailable or the guest crashed", i->vm);
			i->resume_until = USEC_INFINITY;
		}
	}
}

static void start_failed(struct guests *g, const struct hypervisor_event *ev)
{
	char why[sizeof ev->text + 32];

	(void)snprintf(why, sizeof why, "the VM cannot be started: %s", ev->text);
	if (ev->gen == GEN_PREPARED)
		log_info("vm %s: cannot prepare its failover: %s", ev->vm, ev->text);
	else
		log_error("vm %s: %s", ev->vm, why);
	guest_unmark_prepared(g, ev->vm);
	node_vm_ended(g->node, ev->vm, ev->gen, why);
}

static void shutdown_requested(const struct hypervisor_event *ev)
{
	if (ev->code < 0)
		log_warning("vm %s: ACPI shutdown request failed: %s", ev->vm, ev->text);
}

static void handle(struct guests *g, const struct hypervisor_event *ev)
{
	switch (ev->kind) {
	case HYPERVISOR_READY:
		ready(g, ev);
		break;
	case HYPERVISOR_STARTED:
		if (!guest_cancel_event(g, ev))
			started(g, ev);
		break;
	case HYPERVISOR_START_FAILED:
		if (!guest_cancel_event(g, ev))
			start_failed(g, ev);
		break;
	case HYPERVISOR_RESUMED:
		resumed(g, ev);
		break;
	case HYPERVISOR_SHUTDOWN:
		shutdown_requested(ev);
		break;
	case HYPERVISOR_PAUSED:
		paused(g, ev);
		guest_health_event(g, ev);
		break;
	case HYPERVISOR_EXAMINED:
	case HYPERVISOR_REBOOTED:
	case HYPERVISOR_SUSPENDED:
	case HYPERVISOR_WATCHDOG:
		guest_health_event(g, ev);
		break;
	case HYPERVISOR_RESIZED:
		resized(g, ev);
		break;
	case HYPERVISOR_CARDS:
		recarded(g, ev);
		break;
	case HYPERVISOR_NIC_EJECTED:
		cards_ejected(g->cards, ev->vm);
		break;
	case HYPERVISOR_AGENT:
		guests_agent_answered(g, ev);
		break;
	case HYPERVISOR_SCREEN:
		guests_screen_opened(g, ev);
		break;
	case HYPERVISOR_MIGRATION:
	case HYPERVISOR_MIGRATION_CHANGED:
		guest_migration_event(g, ev);
		break;
	case HYPERVISOR_MEDIA:
	case HYPERVISOR_POWERED_OFF:
		guest_platform_event(g, ev);
		break;
	case HYPERVISOR_DISKS:
		guest_disks_event(g, ev);
		break;
	case HYPERVISOR_USB:
		guest_usb_event(g, ev);
		break;
	case HYPERVISOR_TUNED:
	case HYPERVISOR_ONLINE:
		guest_qos_event(g, ev);
		break;
	case HYPERVISOR_VERIFIED:
		guest_verified(g, ev);
		break;
	case HYPERVISOR_REHEARSED:
		guest_rehearsed(g, ev);
		break;
	case HYPERVISOR_FORGOTTEN:
		break;
	}
}

void guests_wake_cb(uv_async_t *wake)
{
	struct guests *g = wake->data;
	struct hypervisor_event ev;

	while (g->ops->poll(g->hypervisor, &ev))
		handle(g, &ev);
}

bool guests_use_kvm(const struct guests *g)
{
	return strcmp(g->info.accel, "kvm") == 0;
}

void guests_info(const struct guests *g, struct peer_node_info *ret)
{
	*ret = g->info;
	cards_info(g->cards, ret);
	ret->guard_realtime = guard_link_is_realtime(g->guard);
	(void)snprintf(ret->agent_version, sizeof ret->agent_version, "%s", version_own());
	guard_link_version(g->guard, ret->guard_version, sizeof ret->guard_version);
}

/* ---- effects ---- */

bool guest_is_running(const struct guests *g, const struct guest *guest)
{
	for (size_t i = 0; i < SLOTS_MAX; i++) {
		const struct guard_slot *s = guard_slot(g->page, i);

		if (atomic_load(&s->gen) == guest->gen && strcmp(s->vm, guest->vm) == 0)
			return atomic_load(&s->state) == GUARD_RUNNING && !guest->gone;
	}
	return false;
}

bool guests_is_running(struct guests *g, const char *vm, uint64_t gen)
{
	const struct guest *guest = guest_find(g, vm, gen);

	return guest && guest_is_running(g, guest);
}

bool guest_can_run(struct guests *g, const struct guest *guest, const struct volumes *volumes)
{
	return !guest->outgoing && !guest_is_incoming(g, guest) && guest_is_running(g, guest) &&
	       guest_disks_are_served(g, guest, volumes);
}

static void resume_step(struct guests *g, struct guest *i, const struct volumes *volumes, usec_t now)
{
	if (now >= i->resume_until || now < i->next_resume)
		return;
	i->next_resume = now + RESUME_EVERY;
	if (!guest_can_run(g, i, volumes))
		return;
	if (i->resume_until == USEC_INFINITY)
		i->resume_until = now + RESUME_FOR;
	g->ops->resume(g->hypervisor, i->vm, i->gen);
}

/* Has a disk grown since its QEMU was told? Then @ret has all their sizes. */
static bool has_grown(const struct guests *g, const struct guest *i, const struct volumes *volumes,
		      struct hypervisor_vm *ret)
{
	struct store_vm row = {0};
	size_t n;
	const struct store_volume *disks;
	bool grown = false;

	memcpy(row.spec.name, i->vm, sizeof row.spec.name);
	memcpy(ret->name, i->vm, sizeof ret->name);
	disks = node_guest_disks(g->node, &row, &n);
	for (size_t k = 0; k < n && k < VM_PLUGGED_MAX; k++) {
		uint64_t size = volumes_size(volumes, &disks[k]);

		if (disks[k].disk == VM_FIRMWARE_DISK)
			continue;
		if (size == 0 && !guest_disk_is_absent(i, disks[k].id))
			return false; /* the engine has not told it yet */
		grown |= size > i->sizes[ret->n_disks];
		guest_add_disk(&disks[k], size, ret);
	}
	return grown;
}

/* The engine made QEMU connect anew, where it learned the size; the guest learns it when QEMU is told. */
static void resize_step(struct guests *g, struct guest *i, const struct volumes *volumes, usec_t now)
{
	struct hypervisor_vm vm;

	if (i->resizing || now < i->resume_until || now < i->next_resize)
		return;
	i->next_resize = now + RESIZE_EVERY;
	vm = (struct hypervisor_vm){0}; /* too large to clear in every iteration */
	if (!guest_can_run(g, i, volumes) || !has_grown(g, i, volumes, &vm))
		return;
	i->resizing = true;
	vm.announces_sizes = i->must_announce_sizes;
	g->ops->resize(g->hypervisor, &vm, i->gen);
}

static void cards_turn(struct guests *g, const struct guest *i, const struct volumes *volumes, usec_t now)
{
	struct hypervisor_vm vm = {0};

	if (now >= i->resume_until && node_knows(g->node) &&
	    cards_due(g->cards, i->vm, i->gen, guest_can_run(g, i, volumes), &vm))
		g->ops->cards(g->hypervisor, &vm, i->gen);
}

/* L16: its node's disk hangs, and may do so for ever. */
static void linger_step(struct guests *g, struct guest *i, usec_t now)
{
	if (i->lingers || i->next_look == 0 || now < i->next_look)
		return;
	i->next_look = now + LOOK_EVERY;
	if (!process_is_over(i->pid))
		return;
	i->lingers = true;
	log_warning("vm %s: process %d was killed but is blocked on a hung disk; the guest has stopped and may run "
		    "elsewhere",
		    i->vm, (int)i->pid);
	node_vm_lingers(g->node, i->vm, i->gen);
}

void guests_step(struct guests *g, const struct volumes *volumes)
{
	usec_t now = clock_boottime();

	bool cards = cards_changed(g->cards);

	guests_screens_step(g, now);
	guests_agent_step(g, now);
	guests_report_unprepared(g);
	guests_cancel_step(g, now);
	for (struct guest *i = g->list; i; i = i->next) {
		if (i->gone)
			continue;
		linger_step(g, i, now);
		if (i->gen == GEN_PREPARED)
			continue;
		guest_migration_step(g, i);
		resume_step(g, i, volumes, now);
		guest_disks_step(g, i, volumes, now);
		guest_usb_step(g, i, now);
		guest_qos_step(g, i, volumes, now);
		resize_step(g, i, volumes, now);
		guest_health_step(g, i, volumes, now);
		guest_observe_step(g, i, volumes, now);
		guest_media_step(g, i, volumes, now);
		if (cards)
			cards_turn(g, i, volumes, now);
	}
	guests_observe_step(g, now);
}

void guests_kill(struct guests *g, const char *vm, uint64_t gen)
{
	struct guest *guest = guest_find(g, vm, gen);

	if (!guest) { /* it is being created, or its end is on the way */
		guest_cancel_start(g, vm, gen);
		return;
	}
	if (gen == GEN_PREPARED)
		log_info("vm %s: discarding the prepared process %d", vm, (int)guest->pid);
	else
		log_info("vm %s: killing process %d (generation %llu)", vm, (int)guest->pid, (unsigned long long)gen);
	(void)process_signal(guest->pidfd, SIGKILL);
	guest->next_look = clock_boottime() + LINGER_AFTER;
}

bool guests_lingers(const struct guests *g, const char *vm)
{
	for (const struct guest *i = g->list; i; i = i->next)
		if (i->lingers && !i->gone && strcmp(i->vm, vm) == 0)
			return true;
	return guest_is_abandoned(g, vm);
}

void guests_forget(struct guests *g, const char *vm, uint64_t gen)
{
	if (g->ops)
		g->ops->forget(g->hypervisor, vm, gen);
}

void guests_watch(struct guests *g, size_t slot)
{
	struct guest *guest = find_slot(g, slot);

	CHECK(guest != NULL);
	guard_link_watch(g->guard, slot, guest->pidfd);
}

void guests_freeze(struct guests *g, size_t slot)
{
	struct guest *guest = find_slot(g, slot);

	if (!guest)
		return;
	log_warning("vm %s: frozen by kedged because the guard is not running", guest->vm);
	process_freeze(guest->pidfd);
}

bool guests_close(struct guests *g)
{
	usec_t timeout = g->list ? CLOSE_TIMEOUT_WITH_GUESTS : CLOSE_TIMEOUT;
	bool is_closed = true;

	guests_agent_close(g);
	guests_screens_close(g);
	guests_cancel_close(g);
	if (g->ops && g->hypervisor)
		is_closed = g->ops->close(g->hypervisor, timeout);
	g->hypervisor = NULL;
	g->ops = NULL;
	for (struct guest *i = g->list; i; i = i->next) {
		if (i->gen == GEN_PREPARED)
			guests_kill(g, i->vm, i->gen);
		guest_release(i, true);
	}
	buf_free(&g->unprepared);
	uv_close((uv_handle_t *)&g->wake, NULL);
	uv_close((uv_handle_t *)&g->software, NULL);
	return is_closed;
}

struct guests *guests_free(struct guests *g)
{
	if (!g)
		return NULL;
	CHECK(g->list == NULL);
	buf_free(&g->reports.queue);
	free(g); /* the module stays loaded: a lane may still hang in libvirt */
	return NULL;
}

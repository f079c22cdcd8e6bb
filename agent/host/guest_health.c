/* SPDX-License-Identifier: Apache-2.0
 * Schedules the examination of guests and kills those that are dead. The leader restarts them with back-off, as after
 * any unexpected exit of QEMU. The probes run on the hypervisor's threads. */
#include "agent/host/guests_internal.h"

#include "agent/host/cards.h"
#include "store/vms/patching.h"

#include <stdio.h>
#include <string.h>

#define TICK_EVERY         (250 * USEC_PER_MS)
#define EXAMINE_EVERY      (10 * USEC_PER_SEC) /* for a crash; independent of ha.check */
#define BOOT_CHECK_EVERY   USEC_PER_SEC        /* the first success ends an interruption */
#define UNAVAILABLE_PROBES 3                   /* consecutive ones before it is reported */
#define REPORT_EVERY       (3600 * USEC_PER_SEC)
#define RESUME_TIMEOUT     (90 * USEC_PER_SEC)
#define STOPPING_FOR       (10 * USEC_PER_SEC) /* after each ACPI shutdown request, which is repeated */

static bool has_lease(const struct guests *g)
{
	return clock_boottime() < atomic_load(&g->page->deadline);
}

/* The generation makes the reason unique: the store records no event for a repeated reason. */
static void restart(struct guests *g, struct guest *guest, const char *reason, bool has_crashed)
{
	if (guest->health.verdict[0] || !has_lease(g)) /* without a lease, it could not be started again */
		return;
	(void)snprintf(guest->health.verdict, sizeof guest->health.verdict, "%.120s (generation %llu)", reason,
		       (unsigned long long)guest->gen);
	guest->health.has_crashed = has_crashed;
	log_warning("vm %s: %s", guest->vm, guest->health.verdict);
	guests_kill(g, guest->vm, guest->gen);
}

/* A check with another target gets a new start period. */
static void load_check(struct guests *g, struct guest *guest)
{
	struct guest_health *h = &guest->health;
	struct health_check old = h->check;
	bool was_loaded = h->is_loaded;

	if (h->is_loaded && h->changes == store_vm_stamp(g->health.store, guest->vm))
		return;
	h->is_loaded = true;
	h->changes = store_vm_stamp(g->health.store, guest->vm);
	g->health.check_of(g->health.store, guest->vm, &h->check);
	if (was_loaded && h->check.type == HEALTH_IMAGE) /* a container gets a new check only at its next start */
		h->check.is_optional = old.type != HEALTH_IMAGE || old.is_optional;
	if (old.interval != h->check.interval)
		h->next_check = 0;
	if (old.type == h->check.type && old.port == h->check.port && strcmp(old.path, h->check.path) == 0 &&
	    strcmp(old.host, h->check.host) == 0)
		return;
	h->state = (struct health_state){.last_tick = h->state.last_tick, .is_stale = true};
	h->unavailable = 0;
	h->next_report = 0;
	if (guest->observer.awaited_check > guest->observer.up_since) /* I5: it was down while the old check failed */
		guest->observer.up_since = guest->observer.awaited_check;
}

/* Whether @list, which has the form of the record, has other addresses of the family of @address, but not itself. */
static bool is_replaced(const char *address, char *list)
{
	bool has_family = false;
	char *rest = NULL;

	for (const char *at = strtok_r(list, ", ", &rest); at; at = strtok_r(NULL, ", ", &rest)) {
		if (strcmp(at, address) == 0)
			return false;
		has_family |= !strchr(at, ':') == !strchr(address, ':');
	}
	return has_family;
}

/* The addresses of a hung guest expire, and its check must still fail. So one is remembered, until the guest has
 * replaced it. */
static void add_addresses(struct guests *g, struct guest *guest, struct hypervisor_vm *vm)
{
	char current[REASON_BYTES_MAX], scratch[REASON_BYTES_MAX], *last = guest->health.address;

	cards_addresses(g->cards, guest->vm, current);
	if (!last[0] || is_replaced(last, memcpy(scratch, current, sizeof scratch)))
		(void)snprintf(last, sizeof guest->health.address, "%.*s", (int)strcspn(current, ","), current);
	(void)snprintf(vm->addresses, sizeof vm->addresses, "%s, %s", last, strcmp(current, last) == 0 ? "" : current);
	cards_of(g->cards, guest->vm, &vm->cards);
}

static void examine(struct guests *g, struct guest *guest, usec_t now)
{
	struct guest_health *h = &guest->health;
	struct hypervisor_vm vm = {0};

	load_check(g, guest);
	memcpy(vm.name, guest->vm, sizeof vm.name);
	h->is_checking = h->check.type != HEALTH_NONE && now >= h->next_check;
	if (h->is_checking) {
		vm.check = h->check;
		h->next_check = now + (health_is_booting(&h->state, &h->check) ? BOOT_CHECK_EVERY : h->check.interval);
	}
	if (vm.check.type == HEALTH_TCP || vm.check.type == HEALTH_HTTP)
		add_addresses(g, guest, &vm);
	h->next_examine = now + EXAMINE_EVERY;
	if (h->check.type != HEALTH_NONE && h->next_check < h->next_examine)
		h->next_examine = h->next_check;
	h->is_busy = true;
	health_probe_started(&h->state);
	g->ops->examine(g->hypervisor, &vm, guest->gen);
}

/* L65: QEMU can also hang between its creation and its guest's first instruction. */
static void await_resume(struct guests *g, struct guest *guest, const struct volumes *volumes, usec_t now)
{
	if (guest->resume_by == 0 || !has_lease(g) || !guest_can_run(g, guest, volumes))
		guest->resume_by = now + RESUME_TIMEOUT;
	else if (now >= guest->resume_by)
		restart(g, guest, "QEMU did not start its guest, and was killed", true);
}

/* Also during the copy of a live migration. A probe skips a guest that is paused for the switch. */
static bool can_examine(struct guests *g, const struct guest *guest, const struct volumes *volumes)
{
	if (!guest->outgoing)
		return guest_can_run(g, guest, volumes);
	return guest_is_running(g, guest) && guest_disks_are_served(g, guest, volumes);
}

void guest_health_step(struct guests *g, struct guest *guest, const struct volumes *volumes, usec_t now)
{
	struct guest_health *h = &guest->health;
	bool can_run;

	if (!guest->resumed && guest->qos.has_booted_here)
		await_resume(g, guest, volumes, now);
	if (now < h->state.last_tick + TICK_EVERY || !guest->resumed || h->verdict[0])
		return;
	if (h->next_examine == 0) /* spread out guests that were adopted together */
		h->next_examine = now + random_u64() % EXAMINE_EVERY;
	can_run = has_lease(g) && can_examine(g, guest, volumes);
	if (can_run != h->can_run)
		cards_set_paused(g->cards, guest->vm, !can_run);
	h->can_run = can_run;
	health_tick(&h->state, can_run, now);
	if (can_run && !h->is_busy && now >= h->next_examine)
		examine(g, guest, now);
}

static enum health_result result_of(const struct guest_health *h)
{
	if (h->check.type == HEALTH_NONE || ((h->state.has_passed || h->check.is_optional) && h->state.failures == 0))
		return HEALTH_PASSED;
	if (h->state.failures > 0 && h->check.failures == 0) /* it is past its start, and no restart will follow */
		return HEALTH_CRASHED;
	return h->unavailable ? HEALTH_UNAVAILABLE : HEALTH_FAILED;
}

/* An adopted guest counts as unready until its first check. */
static enum health_result current_result(struct guests *g, struct guest *guest)
{
	if (!guest->health.is_loaded) {
		load_check(g, guest);
		if (guest->health.check.type != HEALTH_NONE)
			guest->health.next_examine = clock_boottime();
	}
	return result_of(&guest->health);
}

enum health_result guests_health(struct guests *g, const char *vm, uint64_t gen)
{
	struct guest *guest = guest_find(g, vm, gen);

	if (!guest || !guest->health.can_run)
		return HEALTH_SKIPPED;
	if (guest->health.is_loaded)
		load_check(g, guest);
	return current_result(g, guest);
}

void guests_pack_health(struct guests *g, struct pack *p)
{
	pack_map(p);
	for (struct guest *guest = g->list; guest; guest = guest->next) {
		if (guest->gone || !guest->health.can_run)
			continue;
		pack_key(p, guest->vm);
		pack_array(p);
		pack_u64(p, guest->gen);
		pack_u64(p, current_result(g, guest));
		pack_end(p);
	}
	pack_end(p);
}

void guest_health_stopping(struct guest *guest)
{
	guest->health.stopping_until = clock_boottime() + STOPPING_FOR;
}

/* A lost event is repeated after REPORT_EVERY. */
static void record_event(struct guests *g, const char *text)
{
	char fitted[REASON_BYTES_MAX];

	text_fit(fitted, sizeof fitted, text);
	call_change(g->health.caller, "node.event", ARGS(ARG_STR("name", g->health.node), ARG_STR("text", fitted)),
		    NULL, NULL);
}

static void report(struct guests *g, struct guest *guest, const struct hypervisor_event *ev)
{
	struct guest_health *h = &guest->health;
	char text[REASON_BYTES_MAX + sizeof ev->text];

	if (ev->health == HEALTH_PASSED && (!h->state.has_passed || h->state.failures || h->unavailable))
		log_info("vm %s: health check passed", guest->vm);
	if (health_is_booting(&h->state, &h->check))
		return;
	if (ev->health == HEALTH_FAILED && h->check.failures > 0)
		log_warning("vm %s: health check failure %u of %u: %s", guest->vm, h->state.failures + 1,
			    h->check.failures, ev->text);
	h->unavailable = ev->health == HEALTH_UNAVAILABLE ? h->unavailable + 1 : 0;
	if (h->unavailable < UNAVAILABLE_PROBES || clock_boottime() < h->next_report)
		return;
	h->next_report = clock_boottime() + REPORT_EVERY;
	(void)snprintf(text, sizeof text, "vm %s: health check cannot run: %s", guest->vm, ev->text);
	log_warning("%s", text);
	record_event(g, text);
}

static bool shows_life(const struct guest_health *h, enum health_result result)
{
	return h->check.type == HEALTH_NONE ? result != HEALTH_CRASHED : h->is_checking && result == HEALTH_PASSED;
}

/* An update stops services, and a restart would interrupt dpkg. A migration throttles the guest, and may have handed
 * it over. A freeze blocks the guest's agent and its writers. The guest still counts as unhealthy. */
static bool is_excused(const struct guests *g, const struct guest *guest)
{
	return guest->outgoing || guest_is_quiesced(guest) || store_is_being_patched(g->health.store, guest->vm);
}

static void examined(struct guests *g, struct guest *guest, const struct hypervisor_event *ev)
{
	struct guest_health *h = &guest->health;
	bool has_crashed = ev->health == HEALTH_CRASHED, is_dead;
	char reason[sizeof ev->text + 32];
	usec_t now = clock_boottime();

	h->is_busy = false;
	if (shows_life(h, ev->health))
		guest->observer.last_good = now;
	if (!has_crashed && !h->is_checking)
		return;
	load_check(g, guest);
	health_tick(&h->state, guest_is_running(g, guest) && (has_crashed || now >= h->stopping_until), now);
	if (h->check.is_optional && ev->text[0]) /* it has a check after all */
		h->check.is_optional = h->state.has_passed = false;
	if (!h->state.is_stale)
		report(g, guest, ev);
	if (ev->health == HEALTH_PASSED)
		text_fit(h->address, sizeof h->address, ev->text);
	(void)snprintf(reason, sizeof reason, "%s%s", has_crashed ? "" : REASON_UNHEALTHY, ev->text);
	is_dead = health_probe_finished(&h->state, &h->check, ev->health);
	if (h->state.failures > 0 && is_excused(g, guest))
		h->state.failures = 1;
	else if (is_dead && !guest->outgoing)
		restart(g, guest, reason, has_crashed);
}

void guest_health_event(struct guests *g, const struct hypervisor_event *ev)
{
	struct guest *guest = g->list;

	while (guest && (guest->gone || strcmp(guest->vm, ev->vm) != 0))
		guest = guest->next;
	if (!guest || !guest->resumed)
		return;
	if (ev->kind == HYPERVISOR_EXAMINED && ev->gen == guest->gen) {
		examined(g, guest, ev);
	} else if (ev->kind == HYPERVISOR_WATCHDOG) {
		restart(g, guest, "guest watchdog expired", true);
	} else if (ev->kind == HYPERVISOR_REBOOTED) {
		health_rebooted(&guest->health.state);
		guest->health.next_check = guest->health.next_examine = clock_boottime();
		guest_observe_reset(g, guest);
	} else if (ev->kind == HYPERVISOR_SUSPENDED) {
		guest->resume_until = USEC_INFINITY;
	} else if (ev->kind == HYPERVISOR_PAUSED) { /* by a disk error or by pvpanic */
		guest->health.next_examine = guest->observer.last_good = clock_boottime();
		health_tick(&guest->health.state, false, clock_boottime());
	}
}

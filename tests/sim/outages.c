/* SPDX-License-Identifier: Apache-2.0
 * A bad cable (L70 to L74). One node loses its links ten times for 4 s, and an administrator moves a VM back to it
 * after the first time. No guest may reboot twice, or at all with a long takeover wait. The node must end up empty, and
 * its record must expire. Before and after that, a power cut must cost no more than TAKEOVER. */
#include "agent/node/unreliable.h"
#include "store/objects/resource.h"
#include "tests/sim/disks.h"

#include <stdio.h>
#include <string.h>

#define FLAPS         10
#define FLAP          (4 * USEC_PER_SEC)
#define LOOK_EVERY    (20 * USEC_PER_MS)
#define SETTLE        (15 * USEC_PER_SEC)
#define PERIOD        (90 * USEC_PER_SEC)
#define LONG_WAIT     (12 * USEC_PER_SEC)
#define FAILOVER_TAIL (1500 * USEC_PER_MS) /* a slow election, and the entry */

struct scene {
	struct world *w;
	unsigned bad;
	bool has_long_wait;
	uint64_t gens[SIM_VMS];
	unsigned reboots[SIM_VMS];
};

/* False without a leader. */
static bool find_vm(struct world *w, unsigned i, struct store_vm *ret)
{
	char name[NAME_BYTES_MAX];

	(void)snprintf(name, sizeof name, "vm%u", i);
	return sim_leader(w) && store_vm(sim_leader(w)->store, name, ret);
}

static unsigned count_vms_on(struct world *w, unsigned node)
{
	struct store_vm vm;
	unsigned n = 0;

	for (unsigned i = 0; i < SIM_VMS; i++)
		n += !find_vm(w, i, &vm) || vm.owner == node;
	return n;
}

static void watch(struct scene *s, usec_t duration)
{
	struct world *w = s->w;
	struct store_vm vm;

	for (usec_t end = w->now + duration; !w->violation && w->now < end; sim_run(w, w->now + LOOK_EVERY))
		for (unsigned i = 0; i < SIM_VMS; i++) {
			if (!find_vm(w, i, &vm) || vm.gen <= s->gens[i])
				continue;
			s->reboots[i] += s->gens[i] && vm.migration.id != vm.gen;
			s->gens[i] = vm.gen;
		}
}

static void propose(struct world *w, const struct message_type *type, const void *body)
{
	struct buf entry = {0};

	command_begin(&(struct command_head){.actor = "client", .bodies = 1}, &entry);
	message_encode(type, body, &entry);
	if (!sim_leader(w) || consensus_propose(sim_leader(w)->consensus, entry.data, entry.len, sim_ignore, NULL) < 0)
		sim_violate(w, "P6", "there is no leader between the faults");
	buf_free(&entry);
}

static void set_policy(struct scene *s, bool has_long_wait)
{
	struct command_resource_put c = {.key = {"placement-policy", "default"}, .project = "default"};
	struct buf spec = {0};
	struct pack p = {.out = &spec};
	char text[16];

	pack_map(&p);
	pack_kv_str(&p, "name", c.key.name);
	(void)snprintf(text, sizeof text, "%us", (unsigned)(PERIOD / USEC_PER_SEC));
	pack_kv_str(&p, "flap-period", text);
	(void)snprintf(text, sizeof text, "%us", (unsigned)(LONG_WAIT / USEC_PER_SEC));
	if (has_long_wait)
		pack_kv_str(&p, "takeover-wait", text);
	pack_end(&p);
	c.spec = (struct message_bin){spec.data, spec.len};
	propose(s->w, &command_resource_put_type, &c);
	buf_free(&spec);
	s->has_long_wait = has_long_wait;
	watch(s, USEC_PER_SEC);
}

/* One that has rebooted is tried first. With disks, only some VMs have a replica there. */
static void fill(struct scene *s, unsigned node)
{
	struct store_vm vm;
	unsigned first = 0;

	for (unsigned i = 0; i < SIM_VMS; i++)
		first = s->reboots[i] > s->reboots[first] ? i : first;
	for (unsigned i = first;
	     i < first + SIM_VMS && count_vms_on(s->w, node) == 0 && find_vm(s->w, i % SIM_VMS, &vm); i++) {
		struct command_migration_begin c = {.gen = vm.gen, .target = node};

		memcpy(c.vm, vm.spec.name, sizeof c.vm);
		propose(s->w, &command_migration_begin_type, &c);
		watch(s, SETTLE);
	}
}

static void flap(struct scene *s)
{
	sim_log(s->w, "the cable of node %u fails", s->bad);
	sim_isolate(s->w, s->bad, FLAP);
	watch(s, FLAP + 2 * USEC_PER_SEC + sim_random(s->w, 8 * USEC_PER_SEC));
}

static void check_verdicts(struct scene *s, unsigned unreliable)
{
	const struct host *leader = sim_leader(s->w);

	for (unsigned n = 1; n <= SIM_NODES && !s->w->violation; n++)
		if (!leader || (node_unreliable(leader->node, n) != NULL) != (n == unreliable))
			sim_violate(s->w, "L73", "node %u is %s", n, n == unreliable ? "trusted" : "distrusted");
}

/* Whether a VM on the bad node has had no failed migration after the migration @since. The simulated stream breaks at
 * random, and the leader then waits for longer than the verdict lasts. */
static bool has_forgotten_vm(struct scene *s, uint64_t since)
{
	struct store_vm vm;

	for (unsigned i = 0; i < SIM_VMS; i++)
		if (!find_vm(s->w, i, &vm) ||
		    (vm.owner == s->bad && (vm.migration.state != MIGRATION_FAILED || vm.migration.id <= since)))
			return true;
	return false;
}

static uint64_t last_migration(struct world *w)
{
	struct store_vm vm;
	uint64_t last = 0;

	for (unsigned i = 0; i < SIM_VMS; i++)
		if (find_vm(w, i, &vm) && vm.migration.id > last)
			last = vm.migration.id;
	return last;
}

static void check_flaps(struct scene *s, uint64_t last_in_flaps)
{
	for (unsigned i = 0; i < SIM_VMS && !s->w->violation; i++)
		if (s->reboots[i] > (s->has_long_wait ? 0U : 1U))
			sim_violate(s->w, "L72", "vm%u has rebooted %u times", i, s->reboots[i]);
	check_verdicts(s, s->bad);
	if (!s->w->violation && has_forgotten_vm(s, last_in_flaps))
		sim_violate(s->w, "L74", "a VM stays on the unreliable node %u", s->bad);
}

static void cut_power(struct scene *s, unsigned node)
{
	struct world *w = s->w;
	usec_t wait = s->has_long_wait ? LONG_WAIT : w->timing.takeover;

	fill(s, node);
	if (w->violation)
		return;
	sim_machine_crash(w, node);
	watch(s, wait - USEC_PER_SEC / 2);
	if (!w->violation && count_vms_on(w, node) == 0)
		sim_violate(w, "L70", "node %u has no VM before its wait is over", node);
	watch(s, USEC_PER_SEC / 2 + FAILOVER_TAIL + (w->witness ? FAILOVER_TAIL : 0));
	if (!w->violation && count_vms_on(w, node) > 0)
		sim_violate(w, "L70", "the failover from node %u is late", node);
	sim_machine_boot(w, node);
	watch(s, 2 * SETTLE);
}

static bool is_migrating(struct world *w)
{
	struct store_vm vm;

	for (unsigned i = 0; i < SIM_VMS; i++)
		if (find_vm(w, i, &vm) && migration_is_active(&vm.migration))
			return true;
	return false;
}

void sim_outages_settle(struct world *w)
{
	for (usec_t end = w->now + SETTLE; !w->violation && w->now < end && is_migrating(w);)
		sim_run(w, w->now + 2 * USEC_PER_SEC);
}

void sim_outages_run(struct world *w)
{
	struct scene s = {.w = w};
	unsigned hosts = w->witness ? 2 : SIM_NODES;
	uint64_t last_in_flaps;

	w->faults = (struct faults){0};
	for (unsigned i = 0; i < SIM_VMS && w->disks; i++)
		w->volumes[i].s.faults = (struct vs_faults){0};
	watch(&s, SETTLE);
	set_policy(&s, w->seed % 5 == 0);
	cut_power(&s, 1 + (unsigned)sim_random(w, hosts));
	s.bad = sim_leader(w) ? (sim_leader(w)->id - 1 + (unsigned)(w->seed % 2)) % hosts + 1 : 1;
	fill(&s, s.bad);
	memset(s.reboots, 0, sizeof s.reboots);
	flap(&s);
	check_verdicts(&s, 0);
	watch(&s, SETTLE);
	fill(&s, s.bad);
	for (unsigned i = 1; i < FLAPS; i++)
		flap(&s);
	last_in_flaps = last_migration(w);
	watch(&s, PERIOD - SETTLE);
	check_flaps(&s, last_in_flaps);
	watch(&s, SETTLE + FLAP);
	check_verdicts(&s, 0);
	if (!w->violation)
		cut_power(&s, s.bad);
	if (!w->violation)
		sim_heal(w);
	watch(&s, SETTLE);
	if (!w->violation && w->disks) {
		sim_disks_look(w);
		watch(&s, SETTLE);
	}
	if (!w->violation)
		sim_check_end(w);
}

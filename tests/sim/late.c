/* SPDX-License-Identifier: Apache-2.0
 * Kept replicas (V36). After a history has healed, all nodes lose power twice. If they return within COLD_WAIT, every
 * replica resyncs automatically. If one returns later, the VMs run without it. Its replicas then resync too, or stay
 * untouched if the placement policy says so. */
#include "tests/sim/disks.h"
#include "tests/sim/sequences.h"

#define RECOVERY (25 * USEC_PER_SEC)

static void run_for(struct world *w, usec_t duration)
{
	sim_run(w, w->now + duration);
}

static bool is_kept(struct world *w, unsigned vm, unsigned node)
{
	struct store_volume row;
	const struct store_replica *r;

	CHECK(store_volume_by_id(sim_alive(w)->store, w->volumes[vm].id, &row));
	r = store_volume_on(&row, node);
	return r && store_replica_is_kept(r);
}

void sim_late_release(struct world *w)
{
	for (unsigned vm = 0; vm < SIM_VMS; vm++)
		for (unsigned node = 1; node <= SIM_NODES; node++) {
			if (!is_kept(w, vm, node))
				continue;
			struct command_volume_report c = sim_report_of(&w->volumes[vm], node);

			sim_log(w, "%sthe kept replica on %u is released", w->volumes[vm].label, node);
			c.releases_kept = true;
			sim_ask(&w->volumes[vm], node, &command_volume_report_type, &c, 0);
		}
	run_for(w, RECOVERY);
}

/* All nodes lose power, and all but @last boot again. */
static void cut_power(struct world *w, unsigned last)
{
	for (unsigned node = 1; node <= SIM_NODES; node++)
		sim_machine_crash(w, node);
	for (unsigned node = 1; node <= SIM_NODES; node++) {
		run_for(w, sim_random(w, 2 * USEC_PER_SEC));
		if (node != last)
			sim_machine_boot(w, node);
	}
}

static void return_and_resync(struct world *w, unsigned last, usec_t delay)
{
	cut_power(w, last);
	run_for(w, delay);
	sim_machine_boot(w, last);
	run_for(w, RECOVERY);
	for (unsigned vm = 0; vm < SIM_VMS; vm++)
		for (unsigned node = 1; node <= SIM_NODES; node++)
			if (is_kept(w, vm, node))
				sim_violate(w, "P6", "vm%u: an ordinary power cut keeps the replica on %u", vm, node);
}

static void return_late(struct world *w, unsigned last)
{
	struct volume_ballot before[SIM_VMS];

	cut_power(w, last);
	run_for(w, COLD_WAIT + RECOVERY);
	for (unsigned vm = 0; vm < SIM_VMS; vm++)
		before[vm] = w->volumes[vm].s.nodes[last].disk.state.promised;
	sim_machine_boot(w, last);
	run_for(w, RECOVERY);
	for (unsigned vm = 0; vm < SIM_VMS; vm++) {
		const struct vsim *s = &w->volumes[vm].s;

		if (s->guest.node && volume_ballot_compare(before[vm], s->nodes[last].disk.state.promised) != 0)
			sim_violate(w, "P3", "vm%u: the late replica on %u obeys the new primary", vm, last);
	}
}

void sim_late_run(struct world *w)
{
	sim_late_release(w); /* a power cut during a takeover may have kept one */
	unsigned last = 1 + (unsigned)sim_random(w, SIM_NODES);

	return_and_resync(w, last, sim_random(w, RECOVERY));
	last = 1 + (unsigned)sim_random(w, SIM_NODES);
	if (w->seed % 64 == 48) {
		return_and_resync(w, last, COLD_WAIT + RECOVERY);
		return;
	}
	sim_set_policy(w, "late-replicas", "keep");
	return_late(w, last);
	sim_late_release(w);
}

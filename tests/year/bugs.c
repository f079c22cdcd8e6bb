/* SPDX-License-Identifier: Apache-2.0
 * Injects one bug into the product's decisions. The linker routes their calls, also the product's own, through here. */
#include "tests/year/year.h"

#include "agent/scheduler/reserve.h"

#include <string.h>

enum bug injected;
static bool is_balancing;

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker chooses these names */
#define WRAP(name) __typeof__(name) __real_##name, __wrap_##name

WRAP(hold_clock_runs);
WRAP(hold_obstacle);
WRAP(reserve_judge);
WRAP(scheduler_avoids);
WRAP(scheduler_balance);
WRAP(scheduler_loss);
WRAP(set_scale);

bool __wrap_hold_clock_runs(hold_set_t holds)
{
	return injected == BUG_CLOCK_RUNS || __real_hold_clock_runs(holds);
}

enum hold __wrap_hold_obstacle(enum hold_actor actor, hold_set_t holds, const struct calendar *window, usec_t wall)
{
	if (actor == ACTOR_HOSTS_DRAIN && injected == BUG_DRAIN_IGNORES_PATCH)
		holds &= ~HOLD_BIT(HOLD_PATCH);
	if (actor == ACTOR_HOSTS_DRAIN && injected == BUG_DRAIN_IGNORES_WINDOW)
		window = NULL;
	return __real_hold_obstacle(actor, holds, window, wall);
}

struct reserve_verdict __wrap_reserve_judge(const struct scheduler_view *before, const struct scheduler_view *after,
					    struct reserve_scratch *scratch)
{
	return injected == BUG_NO_RESERVE ? (struct reserve_verdict){0} : __real_reserve_judge(before, after, scratch);
}

const char *__wrap_scheduler_avoids(const struct scheduler_node *node)
{
	return injected == BUG_AVOIDS_NOTHING ? NULL : __real_scheduler_avoids(node);
}

struct scheduler_loss __wrap_scheduler_loss(const struct scheduler_forecast *before,
					    const struct scheduler_forecast *after)
{
	return injected == BUG_BLIND_BALANCING && is_balancing ? (struct scheduler_loss){0}
							       : __real_scheduler_loss(before, after);
}

void __wrap_scheduler_balance(const struct balance_input *in, struct balance_plan *ret)
{
	struct scheduler_vm vms[SITE_VMS];
	struct balance_vm loads[SITE_VMS];
	struct scheduler_view view = *in->view;
	struct balance_input changed = *in;

	view.vms = memcpy(vms, view.vms, view.n_vms * sizeof *vms);
	changed.vms = memcpy(loads, in->vms, view.n_vms * sizeof *loads);
	changed.view = &view;
	for (size_t i = 0; i < view.n_vms; i++) {
		vms[i].has_pinned_disks |= injected == BUG_NO_COPIES;
		loads[i].home = injected == BUG_NO_RETURN ? 0 : loads[i].home;
		loads[i].left = injected == BUG_NO_HYSTERESIS ? 0 : loads[i].left;
	}
	if (injected == BUG_NO_HYSTERESIS)
		changed.tolerance = -0.4f;
	is_balancing = true;
	__real_scheduler_balance(&changed, ret);
	is_balancing = false;
}

uint32_t __wrap_set_scale(const struct set_demand *d, struct set_pressure *pressure, char ret_reason[REASON_BYTES_MAX])
{
	struct set_demand changed = *d;

	if (injected == BUG_NO_SCALING_IN)
		changed.unmeasured = d->measured < d->current ? d->current - d->measured : 0;
	return __real_set_scale(&changed, pressure, ret_reason);
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

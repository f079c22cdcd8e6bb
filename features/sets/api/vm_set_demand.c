/* SPDX-License-Identifier: Apache-2.0
 * Collects the inputs for scaling a VM set. */
#include "features/sets/api/vm_sets.h"
#include "features/metrics/api/feature.h"
#include "features/planning/planning.h"
#include "features/sets/kinds/vm_set.h"

#include <errno.h>
#include <math.h>

/* A period in an unknown time zone may be now. */
static uint32_t scheduled_minimum(const struct vm_set_scale *scale, usec_t wall)
{
	uint32_t min = 0;

	for (const struct vm_set_period *p = scale->schedule; p < scale->schedule + scale->n_schedule; p++) {
		struct calendar window;
		int rc = vm_set_period_parse(p, &window, NULL);

		if (p->min > min && (rc == -ENOENT || (rc == 0 && calendar_is_open(&window, wall))))
			min = p->min;
	}
	return min;
}

double vm_set_forecast(struct api *api, const char *set, const struct member_vm *members, size_t n)
{
	return n > 0 ? planning_predicted_cpus(metrics_state(api)->metrics, VM_SET_KIND, set) /
			       members[n - 1].vm->spec.vcpus
		     : NAN;
}

/* A new member is busy booting without serving anyone. While no member runs, the demand is unknown. */
static void measure(struct api *api, const struct member_vm *members, size_t n, struct set_demand *d)
{
	uint32_t proven = 0;
	double load;

	for (const struct member_vm *m = members; m < members + n; m++) {
		proven += m->status.phase == SET_PROVEN;
		if (m->status.phase != SET_PROVEN || !m->is_running)
			continue;
		if (!metrics_member_load(metrics_state(api)->metrics, m->vm, &load)) {
			d->unmeasured++;
			continue;
		}
		d->least_load = d->measured++ ? fmin(d->least_load, load) : load;
		d->load += load;
	}
	if (d->measured == 0)
		d->unmeasured = proven;
}

void vm_set_demand(struct api *api, const struct vm_set_spec *set, const struct member_vm *members, size_t n,
		   struct set_demand *ret)
{
	const struct vm_set_scale *scale = &set->scale;

	*ret = (struct set_demand){.min = scale->max ? scale->min : set->count,
				   .max = scale->max ? scale->max : set->count,
				   .scheduled = scheduled_minimum(scale, clock_cluster()),
				   .target_percent = scale->cpu,
				   .forecast =
					   scale->forecast ? fmax(0, vm_set_forecast(api, set->name, members, n)) : 0,
				   .out_after = scale->out_after,
				   .in_after = scale->in_after,
				   .now = clock_boottime()};
	if (scale->cpu)
		measure(api, members, n, ret);
}

usec_t vm_set_next_period(const struct vm_set_scale *scale, usec_t wall)
{
	usec_t next = USEC_INFINITY;
	struct calendar window;

	for (size_t i = 0; i < scale->n_schedule; i++)
		if (vm_set_period_parse(&scale->schedule[i], &window, NULL) == 0 && calendar_next(&window, wall) < next)
			next = calendar_next(&window, wall);
	return next;
}

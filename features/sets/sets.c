/* SPDX-License-Identifier: Apache-2.0
 * The measurements of VM sets, load balancers and VPNs. */
#include "features/metrics/internal.h"

#include <string.h>

bool metrics_member_load(const struct metrics *m, const struct store_vm *vm, double *ret)
{
	const struct peer *peer = &m->peers[vm->owner];
	struct message_bin frame = messages_in(&peer->report);
	struct report report;
	struct report_vm guest;

	if (clock_boottime() - peer->heard > 2 * SAMPLE_EVERY || !messages_next(&report_type, &frame, &report))
		return false;
	while (messages_next(&report_vm_type, &report.vms, &guest)) {
		if (guest.gen == vm->gen && guest.measured == MEASURED_RATES &&
		    strcmp(guest.name, vm->spec.name) == 0) {
			double load = (double)guest.rates[VM_CPU_US] / RATE_SCALE / USEC_PER_SEC / vm->spec.vcpus;

			*ret = load < 1 ? load : 1; /* QEMU's own threads count too */
			return true;
		}
	}
	return false;
}

static size_t take_services(struct store *store, const char *kind, struct view_service *ret, size_t max)
{
	char names[SERVICES_MAX][NAME_BYTES_MAX];
	size_t n = store_resource_names(store, kind, "", names, max);

	for (size_t i = 0; i < n; i++) {
		memcpy(ret[i].name, names[i], NAME_BYTES_MAX);
		store_status_load(store, kind, names[i], &service_status_type, &ret[i].status);
	}
	return n;
}

void view_take_sets(struct metrics *m, struct view *v)
{
	char names[VM_SETS_MAX][NAME_BYTES_MAX];

	v->n_balancers = take_services(m->config.store, BALANCER_KIND, v->balancers, BALANCERS_MAX);
	v->n_vpns = take_services(m->config.store, VPN_KIND, v->vpns, VPNS_MAX);
	v->n_sets = store_resource_names(m->config.store, VM_SET_KIND, "", names, VM_SETS_MAX);
	v->sets = xcalloc(v->n_sets + 1, sizeof *v->sets);
	for (size_t i = 0; i < v->n_sets; i++) {
		memcpy(v->sets[i].name, names[i], NAME_BYTES_MAX);
		store_status_load(m->config.store, VM_SET_KIND, names[i], &vm_set_status_type, &v->sets[i].status);
	}
}

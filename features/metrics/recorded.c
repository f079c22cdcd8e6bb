/* SPDX-License-Identifier: Apache-2.0
 * What metrics derive from the record of interruptions: the list of failovers, and a VM's series `up`. */
#include "features/metrics/internal.h"

#include "store/history/interruptions.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

/* ---- failovers ---- */

/* Never 0 for a phase that has ended. */
static usec_t phase(usec_t from, usec_t to)
{
	return from && to ? time_between(from, to) + (to <= from) : 0;
}

/* The stored ones of failovers.c come first. The caller frees *@ret. */
static size_t list_failovers(const struct metrics *m, struct failover **ret)
{
	struct interruption *all;
	size_t recorded = store_last_failovers(m->config.store, FAILOVERS_MAX, &all), n = 0;

	*ret = xcalloc(m->failovers.n + recorded + 1, sizeof **ret);
	for (size_t i = 0; i < m->failovers.n; i++)
		if (m->failovers.n - i + recorded <= FAILOVERS_MAX)
			(*ret)[n++] = m->failovers.v[i];
	for (size_t at = 0; at < recorded; at++) {
		const struct interruption *i = &all[at];
		struct failover *f = &(*ret)[n++];
		struct guest_record guest = {0};

		*f = (struct failover){
			.wall = i->placed,
			.lease_us = phase(i->began, i->placed),
			.takeover_us = phase(i->placed, i->starting),
			.start_us = phase(i->starting, i->booted),
			.boot_us = i->end == END_NETWORK || i->end == END_CHECK ? phase(i->booted, i->ended) : 0};
		(void)store_guest(m->config.store, i->uuid, &guest);
		memcpy(f->vm, guest.vm, sizeof f->vm);
		memcpy(f->from, i->from, sizeof f->from);
		memcpy(f->to, i->to, sizeof f->to);
		text_fit(f->uuid, sizeof f->uuid, i->uuid);
	}
	free(all);
	return n;
}

void failovers_add_to_view(const struct metrics *m, struct view *v)
{
	struct failover *all;
	size_t n = list_failovers(m, &all);

	v->failovers = m->failovers.total + store_failover_count(m->config.store);
	for (size_t i = 0; i < n; i++) {
		const struct failover *f = &all[i];
		struct view_vm *vm = view_find_vm(v, f->vm);

		if (!vm || !f->lease_us || !f->takeover_us || !f->start_us ||
		    (f->uuid[0] && history_key("vm", f->uuid) != vm->key))
			continue;
		vm->failover_wall = f->wall;
		vm->failover_us = f->lease_us + f->takeover_us + f->start_us;
	}
	free(all);
}

struct phase_row {
	const char *name;
	usec_t duration;
	uint64_t start_ms, duration_ms;
};

#define S struct phase_row
static const struct result_key phase_keys[] = {
	{"name", RESULT_STRING, FROM(name), .values = "lease-expiry|takeover|start|boot"},
	{"start_ms", RESULT_INTEGER, FROM(start_ms)},
	{"duration_ms", RESULT_INTEGER, FROM(duration_ms), KNOWN(duration)},
	{0},
};
#undef S
static const struct result phase_result = {"FailoverPhase", phase_keys};

struct failover_row {
	const struct failover *f;
	usec_t began;
	struct phase_row phases[4];
	size_t n;
};

#define S struct failover_row
static const struct result_key failover_keys[] = {
	{"vm", RESULT_STRING, VIA(f, vm)},
	{"from", RESULT_STRING | OR_NULL, VIA(f, from)},
	{"to", RESULT_STRING, VIA(f, to)},
	{"time", RESULT_TIME, FROM(began)},
	{"phases", RESULT_OBJECT | AS_LIST, EACH(phases, n), .of = &phase_result},
	{0},
};
#undef S
static const struct result failover_result = {"Failover", failover_keys};

static const struct result_key failover_list_keys[] = {
	{"failovers", RESULT_OBJECT | AS_STREAM, .of = &failover_result, .help = "newest first"},
	{0},
};
const struct result failover_list_result = {"FailoverList", failover_list_keys};

static void pack_failover(const struct failover *f, struct pack *p)
{
	struct failover_row row = {f, time_between(f->lease_us, f->wall),
				   .phases = {{"lease-expiry", .duration = f->lease_us},
					      {"takeover", .duration = f->takeover_us},
					      {"start", .duration = f->start_us},
					      {"boot", .duration = f->boot_us}}};

	for (uint64_t start_ms = 0; row.n < ARRAY_LEN(row.phases); row.n++) {
		struct phase_row *next = &row.phases[row.n];

		next->start_ms = start_ms;
		next->duration_ms = (next->duration + USEC_PER_MS / 2) / USEC_PER_MS;
		start_ms += next->duration_ms;
	}
	result_pack(p, &failover_result, &row);
}

/* An earlier VM with the same name may have belonged to another project. */
static bool is_shown(const struct metrics *m, const struct failover *f, struct request *r,
		     const struct metrics_filter *filter)
{
	const struct store_vm *vm = node_find_vm(m->config.node, f->vm);

	return vm && strcmp(vm->spec.uuid, f->uuid) == 0 && filter->shows(r, "vm", f->vm);
}

void metrics_pack_failovers(const struct metrics *m, const char *vm, struct request *r,
			    const struct metrics_filter *filter, struct pack *out)
{
	struct failover *all;
	size_t n = list_failovers(m, &all);
	unsigned position = 0;

	(void)result_pack_until(out, &failover_list_result, nullptr, &position);
	for (size_t i = n; i-- > 0;)
		if ((!vm[0] || strcmp(all[i].vm, vm) == 0) && (!filter || is_shown(m, &all[i], r, filter)))
			pack_failover(&all[i], out);
	(void)result_pack_until(out, &failover_list_result, nullptr, &position);
	free(all);
}

/* ---- the series ---- */

static float share_up(const struct interruption *all, size_t n, usec_t from, usec_t to)
{
	usec_t planned = 0, down = 0, expected;

	for (size_t i = 0; i < n; i++)
		*(interruption_is_planned(&all[i]) ? &planned : &down) +=
			time_overlap(all[i].began, all[i].end == END_OPEN ? to : all[i].ended, from, to);
	expected = time_between(from + planned, to);
	return expected ? (float)time_between(down, expected) / (float)expected : NAN;
}

/* Since when no unplanned record has been dropped, by comparison with the monthly totals. */
static usec_t complete_since(struct store *s, const struct guest_record *guest, const struct interruption *all,
			     size_t n, usec_t now)
{
	uint32_t current = month_of(now);
	uint64_t counted = 0, kept = 0;
	usec_t oldest = now;

	for (uint32_t back = 0; back < DOWNTIME_MONTHS && back <= current; back++)
		counted += store_downtime(s, guest, current - back, now).interruptions;
	for (size_t i = 0; i < n; i++)
		if (!interruption_is_planned(&all[i]) && kept++ == 0)
			oldest = all[i].began;
	return kept >= counted ? guest->since : oldest;
}

void recorded_fill_up(const struct metrics *m, const char *uuid, const struct history_range *range,
		      struct history_point *points)
{
	usec_t now = clock_cluster(), step = range->step_sec * USEC_PER_SEC, since;
	struct guest_record guest;
	struct interruption *all;
	size_t n;

	if (!store_guest(m->config.store, uuid, &guest))
		return;
	n = store_interruptions_of_guest(m->config.store, uuid, &all);
	since = complete_since(m->config.store, &guest, all, n, now);
	for (size_t i = 0; i < range->points; i++) {
		usec_t from = range->start_sec * USEC_PER_SEC + i * step;

		if (from + step > since)
			points[i].values[SERIES_VM_UP] =
				share_up(all, n, from > since ? from : since, from + step < now ? from + step : now);
	}
	free(all);
}

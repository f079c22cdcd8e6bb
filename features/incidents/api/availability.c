/* SPDX-License-Identifier: Apache-2.0
 * The method availability.report: every VM in one month, or one VM in every month. */
#include "features/incidents/api/incidents.h"

#include "agent/api/requests/scope.h"
#include "base/date.h"
#include "features/incidents/incident.h"
#include "features/planning/kinds/price_list.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

struct availability_query {
	char uuid[UUID_BYTES];
	uint32_t first, last; /* months */
	double target;
	usec_t now;
	struct interruption *noted; /* by UUID */
	size_t n_noted;
};

double availability_of(const struct downtime *d)
{
	return d->expected ? (1e6 - ceil(1e6 * (double)d->unplanned / (double)d->expected)) / 1e4 : NAN;
}

double availability_target(struct api *api)
{
	struct price_list_spec list;

	if (kind_load(api, kind_ops_named(price_list_kind.name), PRICE_LIST_NAME, &list) && list.availability_target[0])
		return decimal_value(list.availability_target);
	return AVAILABILITY_TARGET_DEFAULT;
}

static int read_query(struct api *api, const struct msgpack_object *params, struct availability_query *q, struct err *e)
{
	char month[16] = "", target[DECIMAL_BYTES_MAX] = "";
	uint32_t current = month_of(q->now), oldest = (uint32_t)time_between(DOWNTIME_MONTHS - 1, current);

	if (incidents_read_vm(api, params, q->uuid, e) < 0)
		return e->code;
	q->first = q->uuid[0] ? oldest : current;
	q->last = current;
	(void)unpack_str(unpack_key(params, "month"), month, sizeof month);
	if (unpack_key(params, "month"))
		q->first = q->last = month_of(date_parse(month, "%Y-%m"));
	if (q->first < oldest || q->last > current)
		return err_set_in(e, PROTO_E_INVALID, "month", "the month must be one of the last %d, as YYYY-MM",
				  DOWNTIME_MONTHS);
	(void)unpack_str(unpack_key(params, "target"), target, sizeof target);
	q->target = unpack_key(params, "target") ? decimal_value(target) : availability_target(api);
	if (q->target <= 0 || q->target > 100)
		return err_set_in(e, PROTO_E_INVALID, "target", "the target must be a percentage such as 99.95");
	return 0;
}

static void pack_seconds(struct pack *p, const char *key, usec_t span)
{
	pack_key(p, key);
	pack_double(p, round((double)span / (double)USEC_PER_MS) / 1000);
}

static int compare_uuids(const void *left, const void *right)
{
	const struct interruption *a = left, *b = right;
	int order = strcmp(a->uuid, b->uuid);

	return order ? order : (a->id > b->id) - (a->id < b->id);
}

/* What users and maintenance windows have said about the month's interruptions. */
static void pack_notes(struct api *api, const struct availability_query *q, const char *uuid, uint32_t month,
		       struct pack *p)
{
	usec_t first = month_start(month), end = month_start(month + 1), marked = 0;
	struct interruption_note note;

	pack_key(p, "notes");
	pack_array(p);
	for (size_t at = 0; at < q->n_noted && strcmp(q->noted[at].uuid, uuid) <= 0; at++) {
		const struct interruption *i = &q->noted[at];
		usec_t ended = i->end == END_OPEN ? q->now : i->ended, part = time_overlap(i->began, ended, first, end);

		if (strcmp(i->uuid, uuid) != 0 || ended < first || i->began >= end ||
		    !store_interruption_note(api->store, i->id, &note))
			continue;
		marked += i->is_marked ? part : 0;
		pack_map(p);
		pack_kv_u64(p, "incident", i->incident);
		pack_kv_bool(p, "planned", i->is_marked);
		pack_seconds(p, "duration_sec", part);
		pack_key(p, "note");
		incident_pack_note(&note, p);
		pack_end(p);
	}
	pack_end(p);
	pack_seconds(p, "marked_planned_sec", marked);
}

static void pack_row(struct api *api, const struct availability_query *q, const struct guest_record *guest,
		     uint32_t month, struct pack *p)
{
	struct downtime d = store_downtime(api->store, guest, month, q->now);
	char text[32];

	if (d.expected == 0)
		return;
	pack_map(p);
	pack_kv_str(p, "vm", guest->vm);
	pack_kv_str(p, "uuid", guest->uuid);
	pack_kv_str(p, "project", guest->project);
	pack_kv_bool(p, "deleted", guest->deleted != 0);
	(void)date_format(month_start(month), "%Y-%m", text, sizeof text);
	pack_kv_str(p, "month", text);
	pack_key(p, "availability");
	pack_double(p, availability_of(&d));
	pack_kv_bool(p, "meets_target", availability_of(&d) >= q->target);
	pack_kv_u64(p, "interruptions", d.interruptions);
	pack_seconds(p, "downtime_sec", d.unplanned);
	pack_seconds(p, "expected_sec", d.expected);
	pack_seconds(p, "planned_sec", d.planned);
	pack_seconds(p, "stopped_sec", d.stopped);
	pack_notes(api, q, guest->uuid, month, p);
	pack_end(p);
}

int method_availability(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	struct availability_query q = {.now = clock_cluster()};
	struct project_set projects;
	struct guest_record *all;

	if (read_query(api, params, &q, e) < 0)
		return e->code;
	scope_projects(api->caller, &projects);
	q.n_noted = store_noted_interruptions(api->store, &q.noted);
	if (q.n_noted > 0)
		qsort(q.noted, q.n_noted, sizeof *q.noted, compare_uuids);
	pack_map(out);
	pack_key(out, "target");
	pack_double(out, q.target);
	pack_key(out, "rows");
	pack_array(out);
	for (size_t i = 0, n = store_guests(api->store, &all); i < n; i++)
		if (project_set_has(&projects, all[i].project) && (!q.uuid[0] || strcmp(q.uuid, all[i].uuid) == 0))
			for (uint32_t month = q.last + 1; month-- > q.first;)
				pack_row(api, &q, &all[i], month, out);
	free(all);
	free(q.noted);
	pack_end(out);
	pack_end(out);
	return 0;
}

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

static double to_seconds(usec_t span)
{
	return round((double)span / (double)USEC_PER_MS) / 1000;
}

static int compare_uuids(const void *left, const void *right)
{
	const struct interruption *a = left, *b = right;
	int order = strcmp(a->uuid, b->uuid);

	return order ? order : (a->id > b->id) - (a->id < b->id);
}

struct noted_row {
	const struct interruption *i;
	struct interruption_note note;
	double duration;
};

#define S struct noted_row
static const struct result_key noted_keys[] = {
	{"incident", RESULT_INTEGER, VIA(i, incident)},
	{"planned", RESULT_BOOLEAN, VIA(i, is_marked)},
	{"duration_sec", RESULT_NUMBER, FROM(duration), .help = "within the month"},
	{"note", RESULT_OBJECT, FROM(note), .of = &incident_note_result},
	{0},
};
#undef S
static const struct result noted_result = {"NotedInterruption", noted_keys};

struct month_row {
	const struct guest_record *guest;
	char month[32];
	bool meets_target;
	uint64_t interruptions;
	double availability, downtime, expected, planned, stopped, marked;
	const struct noted_row *notes;
	size_t n_notes;
};

#define S struct month_row
static const struct result_key month_keys[] = {
	{"vm", RESULT_STRING, VIA(guest, vm)},
	{"uuid", RESULT_STRING, VIA(guest, uuid)},
	{"project", RESULT_STRING, VIA(guest, project)},
	{"deleted", RESULT_BOOLEAN, VIA(guest, deleted)},
	{"month", RESULT_STRING, FROM(month), .help = "YYYY-MM in UTC"},
	{"availability", RESULT_NUMBER, FROM(availability), .help = "in percent"},
	{"meets_target", RESULT_BOOLEAN, FROM(meets_target)},
	{"interruptions", RESULT_INTEGER, FROM(interruptions)},
	{"downtime_sec", RESULT_NUMBER, FROM(downtime)},
	{"expected_sec", RESULT_NUMBER, FROM(expected)},
	{"planned_sec", RESULT_NUMBER, FROM(planned)},
	{"stopped_sec", RESULT_NUMBER, FROM(stopped)},
	{"notes", RESULT_OBJECT | AS_LIST, EACH_BEHIND(notes, n_notes), .of = &noted_result},
	{"marked_planned_sec", RESULT_NUMBER, FROM(marked)},
	{0},
};
#undef S
static const struct result month_result = {"MonthlyAvailability", month_keys};

#define S struct availability_query
static const struct result_key availability_keys[] = {
	{"target", RESULT_NUMBER, FROM(target), .help = "in percent"},
	{"rows", RESULT_OBJECT | AS_STREAM, .of = &month_result},
	{0},
};
#undef S
const struct result availability_result = {"AvailabilityReport", availability_keys};

/* Appends what users and maintenance windows have said about the month's interruptions. Returns the time that they have
 * marked as planned. */
static usec_t list_notes(struct api *api, const struct availability_query *q, const char *uuid, uint32_t month,
			 struct buf *ret)
{
	usec_t first = month_start(month), end = month_start(month + 1), marked = 0;

	for (size_t at = 0; at < q->n_noted && strcmp(q->noted[at].uuid, uuid) <= 0; at++) {
		const struct interruption *i = &q->noted[at];
		usec_t ended = i->end == END_OPEN ? q->now : i->ended, part = time_overlap(i->began, ended, first, end);
		struct noted_row row = {i, .duration = to_seconds(part)};

		if (strcmp(i->uuid, uuid) != 0 || ended < first || i->began >= end ||
		    !store_interruption_note(api->store, i->id, &row.note))
			continue;
		marked += i->is_marked ? part : 0;
		buf_append(ret, &row, sizeof row);
	}
	return marked;
}

static void pack_row(struct api *api, const struct availability_query *q, const struct guest_record *guest,
		     uint32_t month, struct pack *p)
{
	struct downtime d = store_downtime(api->store, guest, month, q->now);
	struct month_row row = {guest,
				.meets_target = availability_of(&d) >= q->target,
				.interruptions = d.interruptions,
				.availability = availability_of(&d),
				.downtime = to_seconds(d.unplanned),
				.expected = to_seconds(d.expected),
				.planned = to_seconds(d.planned),
				.stopped = to_seconds(d.stopped)};
	struct buf notes = {0};

	if (d.expected == 0)
		return;
	(void)date_format(month_start(month), "%Y-%m", row.month, sizeof row.month);
	row.marked = to_seconds(list_notes(api, q, guest->uuid, month, &notes));
	row.notes = (const void *)notes.data;
	row.n_notes = notes.len / sizeof *row.notes;
	result_pack(p, &month_result, &row);
	buf_free(&notes);
}

int method_availability(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	struct availability_query q = {.now = clock_cluster()};
	struct project_set projects;
	struct guest_record *all;
	unsigned position = 0;

	if (read_query(api, params, &q, e) < 0)
		return e->code;
	scope_projects(api->caller, &projects);
	q.n_noted = store_noted_interruptions(api->store, &q.noted);
	if (q.n_noted > 0)
		qsort(q.noted, q.n_noted, sizeof *q.noted, compare_uuids);
	(void)result_pack_until(out, &availability_result, &q, &position);
	for (size_t i = 0, n = store_guests(api->store, &all); i < n; i++)
		if (project_set_has(&projects, all[i].project) && (!q.uuid[0] || strcmp(q.uuid, all[i].uuid) == 0))
			for (uint32_t month = q.last + 1; month-- > q.first;)
				pack_row(api, &q, &all[i], month, out);
	free(all);
	free(q.noted);
	(void)result_pack_until(out, &availability_result, &q, &position);
	return 0;
}

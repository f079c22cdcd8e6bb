/* SPDX-License-Identifier: Apache-2.0
 * The fields of a maintenance window, and its times. */
#include "features/maintenance/kinds/window.h"

#include "base/date.h"
#include "proto/resource/kinds.h"
#include "proto/resource/table.h"

#define MINUTE           (60 * USEC_PER_SEC)
#define CLOCK_CHANGE_MAX (60 * MINUTE)

struct openings openings_of(const struct window_spec *spec)
{
	struct openings o = {.end = USEC_INFINITY, .recurs = spec->window[0] != '\0'};

	if ((spec->start[0] && !date_parse_rfc3339(spec->start, &o.start)) ||
	    (spec->end[0] && !date_parse_rfc3339(spec->end, &o.end)) ||
	    calendar_parse_window(spec->window, &o.calendar, NULL) < 0)
		o.end = 0;
	return o;
}

/* On a day on which the clocks change, an opening is longer or shorter than usual. */
static usec_t end_of_opening(const struct calendar *c, usec_t wall)
{
	usec_t usual = calendar_previous(c, wall) + c->length * MINUTE, close = usual;

	while (close > wall + MINUTE && !calendar_is_open(c, close - MINUTE))
		close -= MINUTE;
	while (close < usual + CLOCK_CHANGE_MAX && calendar_is_open(c, close))
		close += MINUTE;
	return close;
}

usec_t openings_close(const struct openings *o, usec_t wall)
{
	usec_t close = o->end;

	if (wall < o->start || wall >= o->end || (o->recurs && !calendar_is_open(&o->calendar, wall)))
		return 0;
	if (o->recurs)
		close = end_of_opening(&o->calendar, wall);
	if (close <= wall)
		close = wall - wall % MINUTE + MINUTE;
	return close < o->end ? close : o->end;
}

usec_t openings_next(const struct openings *o, usec_t wall)
{
	usec_t next = wall > o->start ? wall : o->start;

	if (o->recurs && next < o->end)
		next = calendar_next_open(&o->calendar, next);
	return next < o->end ? next : 0;
}

bool openings_contain(const struct openings *o, usec_t from, usec_t to)
{
	while (from && from < to) {
		usec_t close = openings_close(o, from);

		CHECK(close == 0 || close > from);
		if (close >= to)
			return true;
		from = close;
	}
	return from && openings_close(o, from);
}

static int check_times(const struct window_spec *s, const struct msgpack_object *root, struct mistake *m)
{
	usec_t start = 0, end = USEC_INFINITY;
	struct calendar calendar;
	struct err e = {0};

	if (s->start[0] && !date_parse_rfc3339(s->start, &start))
		return mistake_in(m, root, "start", "start must be a time such as 2027-03-01T22:00:00+01:00");
	if (s->end[0] && (!date_parse_rfc3339(s->end, &end) || end <= start))
		return mistake_in(m, root, "end", "end must be a time after start, such as 2027-03-02T02:00:00+01:00");
	if (calendar_parse_window(s->window, &calendar, &e) < 0)
		return mistake_in(m, root, "window", "%s", e.text);
	if (s->window[0] && calendar_longest_gap(&calendar) == 0)
		return mistake_in(m, root, "window",
				  "the window would never close: give it times, such as Sun 02:00-04:00");
	return s->window[0] || s->end[0]
		       ? 0
		       : mistake_in(m, root, "end", "a maintenance window needs an end, or a recurring window");
}

static int check(const void *spec, const struct msgpack_object *root, struct mistake *m)
{
	const struct window_spec *s = spec;

	if (s->n_vms == 0 && s->n_match_labels == 0 && s->n_nodes == 0 && !s->site)
		return mistake_in(m, root, "vms", "a maintenance window needs vms, match-labels, nodes or site");
	return check_times(s, root, m);
}

#define S struct window_spec
static const struct field fields[] = {
	{"kind", WINDOW_KIND, .type = FIELD_KIND, .required = true},
	{"name", "unique among the maintenance windows", NAME(name), .required = true, .counts = COUNTS_NEVER,
	 .example = "updates"},
	PROJECT_FIELD,
	{"vms", "VMs of the project whose guests may reboot or stop", NAMES(vms), .in_specs = true, .is_column = true,
	 .example = "[web, db]"},
	{"match-labels", "also the VMs of the project that have all these labels", MAP(match_labels), .in_specs = true,
	 .example = "{os: windows}"},
	{"nodes", "nodes that may go down, with the VMs on them; only for admins", NAMES(nodes), .refers_to = "node",
	 .in_specs = true, .is_column = true, .example = "[n1]"},
	{"site", "all nodes and VMs; only for admins", BOOL(site), .shows_default = true, .preset = "false",
	 .in_specs = true},
	{"window", "the days and times at which it recurs, and a time zone (UTC if omitted)", TEXT(window),
	 .in_specs = true, .is_column = true, .example = "Sun 02:00-04:00 Europe/Berlin"},
	{"start", "it does not open before this time", TEXT(start), .in_specs = true,
	 .example = "2027-03-01T22:00:00+01:00"},
	{"end", "it closes for good at this time; required unless it recurs", TEXT(end), .in_specs = true,
	 .example = "2027-03-02T02:00:00+01:00"},
	{"temporary", "delete it after its end", BOOL(temporary), .shows_default = true, .preset = "false",
	 .in_specs = true},
	{"description", "the reason, which is shown with alerts and incidents", TEXT(description), .in_specs = true,
	 .is_column = true, .example = "weekly updates"},
};
const struct kind window_kind = {WINDOW_KIND, "a maintenance window",
				 "times in which interruptions are planned, and cause no messages", FIELDS(fields),
				 .check = check};

const struct kind_row maintenance_kinds[] = {{&window_kind, NULL}, {0}};

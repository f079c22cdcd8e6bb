/* SPDX-License-Identifier: Apache-2.0
 * Assembles an incident from its interruptions, and describes it. */
#include "features/incidents/incident.h"

#include "proto/result.h"
#include "store/history/guest_state.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define LINES_MAX      30
#define PRECISE_ENOUGH (3 * USEC_PER_SEC) /* a smaller uncertainty is not put into words */
#define TEXT_BYTES     512
#define CAUSES                                                                                                     \
	"stop|restart|patch|migration|drain|site-shutdown|no-node|start-failed|exit|unhealthy|reset|evicted|disk|" \
	"frozen|node-lost|node-power|site-power"

/* The title follows the name of its subject. */
static const struct wording {
	enum { OF_VM, OF_NODE, OF_SITE } subject;
	const char *title, *advice;
} wordings[] = {
	[CAUSE_STOP] = {OF_VM, "was stopped", NULL},
	[CAUSE_RESTART] = {OF_VM, "was restarted on request", NULL},
	[CAUSE_PATCH] = {OF_VM, "rebooted after patching", NULL},
	[CAUSE_MIGRATION] = {OF_VM, "paused for a migration", NULL},
	[CAUSE_DRAIN] = {OF_NODE, "was drained", NULL},
	[CAUSE_SITE_SHUTDOWN] = {OF_SITE, "was shut down", NULL},
	[CAUSE_NO_NODE] = {OF_VM, "had no node to run on", "`kedge vm ls` says what a waiting VM lacks."},
	[CAUSE_START_FAILED] = {OF_VM, "could not be started", "Read its node's log with `kedge node logs`."},
	[CAUSE_EXIT] = {OF_VM, "ended unexpectedly",
			"`kedge vm logs` shows whether the guest powered off, and `journalctl -k` on its node whether "
			"memory ran out."},
	[CAUSE_UNHEALTHY] = {OF_VM, "crashed or hung", "Read the guest's last output with `kedge vm logs`."},
	[CAUSE_RESET] = {OF_VM, "rebooted itself",
			 "The guest's own log shows whether a crash, an update or a user caused the reboot."},
	[CAUSE_EVICTED] = {OF_NODE, "had to give up VMs", "`kedge events` shows what the node lacked."},
	[CAUSE_DISK] = {OF_NODE, "could not serve disks", "Check its disks, and read `kedge node logs`."},
	[CAUSE_FROZEN] = {OF_NODE, "lost the quorum and froze VMs",
			  "Check the switch and the cables, and whether kedged or other nodes were stopped."},
	[CAUSE_NODE_LOST] = {OF_NODE, "failed or lost contact",
			     "Check the power and the network. Once the node is back, read `kedge node logs`."},
	[CAUSE_NODE_POWER] = {OF_NODE, "lost power or reset",
			      "Check the power supply, and `journalctl -b -1` on the node."},
	[CAUSE_SITE_POWER] = {OF_SITE, "lost power, or its nodes were reset",
			      "Check the mains, and the UPS if there is one."},
};

static const char *const end_codes[] = {[END_OPEN] = NULL,
					[END_RUNNING] = "running",
					[END_NETWORK] = "network",
					[END_CHECK] = "check",
					[END_SUPERSEDED] = "superseded"};

/* ---- assembling ---- */

static bool is_first_of_node(const struct incident *x, size_t at)
{
	for (size_t i = 0; i < at; i++)
		if (x->parts[i].cause == x->cause && strcmp(x->parts[i].from, x->parts[at].from) == 0)
			return false;
	return x->parts[at].cause == x->cause && x->parts[at].from[0];
}

static bool is_first_of_vm(const struct incident *x, size_t at)
{
	for (size_t i = 0; i < at; i++)
		if (strcmp(x->parts[i].uuid, x->parts[at].uuid) == 0)
			return false;
	return true;
}

static void write_title(struct incident *x)
{
	const struct wording *w = &wordings[x->cause];
	const char *node = "";
	size_t nodes = 0;

	for (size_t i = 0; i < x->n; i++)
		if (is_first_of_node(x, i) && nodes++ == 0)
			node = x->parts[i].from;
	if (w->subject == OF_SITE)
		(void)snprintf(x->title, sizeof x->title, "the site %s", w->title);
	else if (w->subject == OF_VM)
		(void)snprintf(x->title, sizeof x->title, "vm %s %s%s", x->guests->vm, w->title,
			       x->n > 1 ? ", repeatedly" : "");
	else if (nodes > 1)
		(void)snprintf(x->title, sizeof x->title, "%zu nodes %s", nodes, w->title);
	else
		(void)snprintf(x->title, sizeof x->title, "node %s %s", node, w->title);
}

static void include(struct incident *x, struct interruption part)
{
	if (part.end == END_OPEN && x->guests[x->n].deleted) {
		part.end = END_SUPERSEDED;
		part.ended = x->guests[x->n].deleted;
	} else if (part.end == END_OPEN) {
		x->is_open = true;
		part.ended = part.began + time_between(part.began, clock_cluster());
	}
	if (x->n == 0 || part.recorded < x->recorded)
		x->recorded = part.recorded;
	x->is_planned = (x->n == 0 || x->is_planned) && interruption_is_planned(&part);
	x->cause = part.cause > x->cause ? part.cause : x->cause;
	x->ended = part.ended > x->ended ? part.ended : x->ended;
	x->parts[x->n++] = part;
}

static void load_note(struct store *s, struct incident *x)
{
	struct interruption_note note;

	for (size_t i = 0; i < x->n; i++)
		if (x->parts[i].has_note && store_interruption_note(s, x->parts[i].id, &note) &&
		    note.written >= x->note.written) {
			x->note = note;
			x->has_note = true;
		}
}

bool incident_load(struct store *s, uint64_t id, const struct project_set *projects, struct incident *ret)
{
	struct incident x = {.id = id};
	size_t n = store_interruptions_of_incident(s, id, &x.parts);

	x.guests = xcalloc(n + 1, sizeof *x.guests);
	for (size_t i = 0; i < n; i++)
		if (cause_code(x.parts[i].cause) && x.parts[i].end < ARRAY_LEN(end_codes) &&
		    store_guest(s, x.parts[i].uuid, &x.guests[x.n]) &&
		    (!projects || project_set_has(projects, x.guests[x.n].project)))
			include(&x, x.parts[i]);
	if (x.n == 0) {
		incident_free(&x);
		return false;
	}
	x.began = x.parts->began;
	write_title(&x);
	load_note(s, &x);
	*ret = x;
	return true;
}

void incident_free(struct incident *incident)
{
	free(incident->parts);
	free(incident->guests);
}

bool incident_is_critical(const struct incident *incident)
{
	bool is_long = false;

	for (const struct interruption *i = incident->parts; i < incident->parts + incident->n; i++)
		is_long |= time_between(i->began, i->ended) >= BOOT_TIME_USUAL;
	return !incident->is_planned && (is_long || incident->cause >= CAUSE_FROZEN ||
					 incident->cause == CAUSE_NO_NODE || incident->cause == CAUSE_START_FAILED);
}

/* ---- the timeline ---- */

struct moment {
	usec_t time;
	size_t part;
	enum { BEGAN, PLACED, BOOTED, ENDED } what;
};

static int compare_moments(const void *left, const void *right)
{
	const struct moment *a = left, *b = right;

	if (a->time != b->time)
		return a->time < b->time ? -1 : 1;
	if (a->part != b->part)
		return a->part < b->part ? -1 : 1;
	return (int)a->what - (int)b->what;
}

static void describe_beginning(const struct interruption *i, char ret[TEXT_BYTES])
{
	char span[SPAN_TEXT_BYTES], bounds[2 * SPAN_TEXT_BYTES] = "";

	if (i->uncertainty > PRECISE_ENOUGH)
		(void)snprintf(bounds, sizeof bounds, ", now or up to %s later", span_text(i->uncertainty, span));
	(void)snprintf(ret, TEXT_BYTES, "%s%s%s%s: %s%s%s%s", i->cause == CAUSE_FROZEN ? "frozen" : "down",
		       i->from[0] ? " on " : "", i->from, bounds, cause_text(i->cause), i->detail[0] ? " (" : "",
		       i->detail, i->detail[0] ? ")" : "");
}

static const char *describe_end(const struct interruption *i)
{
	if (i->end == END_CHECK)
		return "passes its health check";
	if (i->end == END_NETWORK)
		return "responds on the network";
	if (i->end == END_SUPERSEDED)
		return "stays down for another cause, or is deleted";
	return i->booted ? "boots; without a health check or an IP address, its response is unknown" : "runs again";
}

struct moment_row {
	usec_t time;
	uint64_t offset_ms;
	const char *vm, *text;
};

#define S struct moment_row
static const struct result_key moment_keys[] = {
	{"time", RESULT_TIME, FROM(time)},
	{"offset_ms", RESULT_INTEGER, FROM(offset_ms)},
	{"vm", RESULT_STRING, FROM(vm)},
	{"text", RESULT_STRING, FROM(text)},
	{0},
};
#undef S
static const struct result moment_result = {"IncidentMoment", moment_keys};

static void put_moment(const struct incident *x, const struct moment *m, struct result_out *out)
{
	const struct interruption *i = &x->parts[m->part];
	char text[TEXT_BYTES] = "boots";

	if (m->what == BEGAN)
		describe_beginning(i, text);
	else if (m->what == PLACED)
		(void)snprintf(text, sizeof text, "%s %s", i->is_failover ? "fails over to" : "starts on", i->to);
	result_put_row(out, &(struct moment_row){m->time, time_between(x->began, m->time) / USEC_PER_MS,
						 x->guests[m->part].vm, m->what == ENDED ? describe_end(i) : text});
}

static void put_timeline(const void *row, struct result_out *out)
{
	const struct incident *x = row;
	struct moment *all = xcalloc(4 * x->n + 1, sizeof *all);
	size_t n = 0;

	for (size_t at = 0; at < x->n; at++) {
		const struct interruption *i = &x->parts[at];

		all[n++] = (struct moment){i->began, at, BEGAN};
		if (i->placed)
			all[n++] = (struct moment){i->placed, at, PLACED};
		if (i->booted && i->end != END_RUNNING)
			all[n++] = (struct moment){i->booted, at, BOOTED};
		if (i->end != END_OPEN)
			all[n++] = (struct moment){i->ended, at, ENDED};
	}
	qsort(all, n, sizeof *all, compare_moments);
	for (size_t i = 0; i < n; i++)
		put_moment(x, &all[i], out);
	free(all);
}

/* ---- showing ---- */

struct part_row {
	const struct interruption *i;
	const struct guest_record *guest;
	const char *cause, *ended_by;
	bool is_planned;
	uint64_t uncertainty_ms, duration_ms;
};

#define S struct part_row
static const struct result_key part_keys[] = {
	{"vm", RESULT_STRING, VIA(guest, vm)},
	{"uuid", RESULT_STRING, VIA(i, uuid)},
	{"project", RESULT_STRING, VIA(guest, project)},
	{"deleted", RESULT_BOOLEAN, VIA(guest, deleted)},
	{"cause", RESULT_STRING, FROM(cause), .values = CAUSES},
	{"planned", RESULT_BOOLEAN, FROM(is_planned)},
	{"detail", RESULT_STRING | OR_NULL, VIA(i, detail)},
	{"from", RESULT_STRING | OR_NULL, VIA(i, from)},
	{"to", RESULT_STRING | OR_NULL, VIA(i, to)},
	{"start", RESULT_TIME, VIA(i, began)},
	{"uncertainty_ms", RESULT_INTEGER, FROM(uncertainty_ms), .help = "it may have begun this much later"},
	{"placed", RESULT_TIME | OR_NULL, VIA(i, placed)},
	{"booted", RESULT_TIME | OR_NULL, VIA(i, booted)},
	{"end", RESULT_TIME, VIA(i, ended), KNOWN(ended_by)},
	{"ended_by", RESULT_STRING | OR_NULL, FROM(ended_by), .values = "running|network|check|superseded"},
	{"duration_ms", RESULT_INTEGER, FROM(duration_ms)},
	{0},
};
#undef S
static const struct result part_result = {"Interruption", part_keys};

static void put_parts(const void *row, struct result_out *out)
{
	const struct incident *x = row;

	for (const struct interruption *i = x->parts; i < x->parts + x->n; i++)
		result_put_row(out,
			       &(struct part_row){i, &x->guests[i - x->parts], cause_code(i->cause), end_codes[i->end],
						  interruption_is_planned(i), i->uncertainty / USEC_PER_MS,
						  time_between(i->began, i->ended) / USEC_PER_MS});
}

static void put_user(const void *row, struct result_out *out)
{
	const struct interruption_note *note = row;

	result_put_text(out, note->is_of_window ? nullptr : note->author);
}

#define S struct interruption_note
static const struct result_key incident_note_keys[] = {
	{"text", RESULT_STRING, FROM(text)},
	{"by", RESULT_STRING | OR_NULL, .put = put_user},
	{"window", RESULT_STRING, FROM(author), KNOWN(is_of_window), .help = "the maintenance window that wrote it"},
	{"time", RESULT_TIME | OR_NULL, FROM(written)},
	{0},
};
#undef S
const struct result incident_note_result = {"IncidentNote", incident_note_keys};

struct summary_row {
	const struct incident *x;
	const struct interruption_note *note;
	const char *cause, *severity, *advice;
	bool takes_note;
	usec_t ended;
	uint64_t duration_ms;
};

static void put_vms(const void *row, struct result_out *out)
{
	const struct incident *x = ((const struct summary_row *)row)->x;

	for (size_t i = 0; i < x->n; i++)
		if (is_first_of_vm(x, i))
			result_put_text(out, x->guests[i].vm);
}

#define S struct summary_row
static const struct result_key summary_keys[] = {
	{"id", RESULT_INTEGER, VIA(x, id)},
	{"cause", RESULT_STRING, FROM(cause), .values = CAUSES},
	{"planned", RESULT_BOOLEAN, VIA(x, is_planned)},
	{"severity", RESULT_STRING | OR_NULL, FROM(severity), .values = "warning|critical"},
	{"can_be_annotated", RESULT_BOOLEAN, FROM(takes_note)},
	{"note", RESULT_OBJECT | OR_NULL, BEHIND(note), .of = &incident_note_result},
	{"title", RESULT_STRING, VIA(x, title)},
	{"advice", RESULT_STRING | OR_NULL, FROM(advice)},
	{"start", RESULT_TIME, VIA(x, began)},
	{"end", RESULT_TIME | OR_NULL, FROM(ended), .help = "null while it lasts"},
	{"duration_ms", RESULT_INTEGER, FROM(duration_ms)},
	{"vms", RESULT_STRING | AS_LIST, .put = put_vms},
	{0},
};
#undef S
static const struct result summary_result = {"IncidentSummary", summary_keys};

static void put_summary(const void *row, struct result_out *out)
{
	const struct incident *x = row;
	const char *severity = x->is_planned ? nullptr : incident_is_critical(x) ? "critical" : "warning";

	result_put_row(out, &(struct summary_row){x, x->has_note ? &x->note : nullptr, cause_code(x->cause), severity,
						  wordings[x->cause].advice, !cause_is_planned(x->cause),
						  x->is_open ? 0 : x->ended,
						  time_between(x->began, x->ended) / USEC_PER_MS});
}

static const struct result_key incident_keys[] = {{"", RESULT_KEYS, .put = put_summary, .of = &summary_result}, {0}};
const struct result incident_result = {"Incident", incident_keys};

static const struct result_key details_keys[] = {
	{"", RESULT_KEYS, .of = &incident_result},
	{"interruptions", RESULT_OBJECT | AS_LIST, .put = put_parts, .of = &part_result},
	{"timeline", RESULT_OBJECT | AS_LIST, .put = put_timeline, .of = &moment_result},
	{0},
};
static const struct result details_result = {"IncidentDetails", details_keys};

static const struct result_key report_keys[] = {{"incident", RESULT_OBJECT, .of = &details_result}, {0}};
const struct result incident_report_result = {"IncidentReport", report_keys};

static void print_part(const struct interruption *i, const char *vm, struct buf *ret)
{
	char span[SPAN_TEXT_BYTES];

	(void)span_text(time_between(i->began, i->ended), span);
	if (i->end == END_OPEN)
		buf_printf(ret, "vm %s %s after %s", vm, i->booted ? "has booted, but not responded" : "is still down",
			   span);
	else if (i->cause == CAUSE_RESET && i->end == END_RUNNING)
		buf_printf(ret, "vm %s has restarted", vm);
	else
		buf_printf(ret, "vm %s was %s for %s%s%s%s", vm, i->cause == CAUSE_FROZEN ? "frozen" : "down",
			   i->uncertainty > PRECISE_ENOUGH ? "up to " : "", span, i->to[0] ? ", and restarted on " : "",
			   i->to);
	buf_printf(ret, "%s%s\n", i->detail[0] ? ": " : "", i->detail);
}

void incident_print_vms(const struct incident *incident, size_t max, struct buf *ret)
{
	size_t count = 0;

	for (size_t i = 0; i < incident->n; i++)
		if (is_first_of_vm(incident, i) && count++ < max)
			buf_printf(ret, "%s%s", count > 1 ? ", " : "", incident->guests[i].vm);
	if (count > max)
		buf_printf(ret, " and %zu more", count - max);
}

void incident_print(const struct incident *incident, struct buf *ret)
{
	const struct incident *x = incident;
	char time[32];

	for (size_t i = 0; i < x->n && i < LINES_MAX; i++)
		print_part(&x->parts[i], x->guests[i].vm, ret);
	if (x->n > LINES_MAX)
		buf_printf(ret, "and %zu more\n", x->n - LINES_MAX);
	clock_format(x->began, time, sizeof time);
	buf_printf(ret, "  began: %s\n  timeline: kedge incident show %llu\n", time, (unsigned long long)x->id);
	if (wordings[x->cause].advice)
		buf_printf(ret, "  advice: %s\n", wordings[x->cause].advice);
}

/* SPDX-License-Identifier: Apache-2.0
 * `kedge incidents`, `kedge incident show`, `kedge incident note` and `kedge availability`. */
#include "base/date.h"
#include "cli/output/csv.h"
#include "cli/feature.h"
#include "cli/cluster/placement.h"
#include "cli/arguments/size.h"
#include "cli/output/times.h"

#include <stdio.h>
#include <string.h>

#define NAMES_SHOWN 3
#define LINE_BYTES  512

static double value_of(const struct msgpack_object *map, const char *key)
{
	double value = 0;

	(void)unpack_double(unpack_key(map, key), &value);
	return value;
}

static const char *local_time(const struct msgpack_object *map, const char *key, char ret[TIME_BYTES])
{
	(void)text_of(map, key, ret, TIME_BYTES);
	return time_localize(ret, TIME_BYTES);
}

/* ---- incidents ---- */

static void add_vms(struct table *t, const struct msgpack_object *vms)
{
	char name[NAME_BYTES_MAX];
	struct buf text = {0};

	for (size_t i = 0; i < unpack_count(vms) && i < NAMES_SHOWN; i++)
		buf_printf(&text, "%s%s", i ? ", " : "", text_copy(unpack_at(vms, i), name, sizeof name));
	if (unpack_count(vms) > NAMES_SHOWN)
		buf_printf(&text, " and %zu more", unpack_count(vms) - NAMES_SHOWN);
	buf_append(&text, "", 1);
	table_cell(t, "%s", (const char *)text.data);
	buf_free(&text);
}

static void print_incidents(const struct msgpack_object *result)
{
	static const char *const titles[] = {"ID", "BEGAN", "LASTED", "VMS", "CAUSE"};
	const struct msgpack_object *all = unpack_key(result, "incidents"), *row;
	char time[TIME_BYTES], span[SPAN_TEXT_BYTES], title[LINE_BYTES];
	struct table t;

	if (unpack_count(all) == 0) {
		(void)puts("no incidents");
		return;
	}
	table_begin(&t, ARRAY_LEN(titles), titles);
	for (size_t i = 0; (row = unpack_at(all, i)); i++) {
		table_cell(&t, "%llu", (unsigned long long)number_of(row, "id"));
		table_cell(&t, "%s", local_time(row, "start", time));
		table_cell(&t, "%s%s", span_text(number_of(row, "duration_ms") * USEC_PER_MS, span),
			   unpack_is_str(unpack_key(row, "end")) ? "" : " so far");
		add_vms(&t, unpack_key(row, "vms"));
		table_cell(&t, "%s%s", flag_of(row, "planned") ? "planned: " : "",
			   text_of(row, "title", title, sizeof title));
	}
	table_print(&t, "");
	if (flag_of(result, "more"))
		print_warning("there are earlier incidents; raise --limit, or add --until");
}

static int command_incidents(const struct args *args, struct err *e)
{
	struct time_period period;
	uint64_t limit = 0;

	if (args->limit && !size_parse(args->limit, &limit))
		return err_set(e, PROTO_E_INVALID, "--limit must be a number");
	if (time_read_period(args, "--until", &period, e) < 0)
		return e->code;
	return ask_and_print(args, "incident.list",
			     ARGS(ARG_IF(args->n_words > 0, ARG_STR("vm", args->words[0])),
				  ARG_STR("since", period.since), ARG_STR("until", period.until),
				  ARG_BOOL("planned", args->all), ARG_IF(args->limit, ARG_U64("limit", limit))),
			     print_incidents, e);
}

static void print_note(const struct msgpack_object *note)
{
	char author[NAME_BYTES_MAX], text[LINE_BYTES];

	(void)text_of(note, "text", text, sizeof text);
	if (text_of(note, "window", author, sizeof author)[0])
		(void)printf("by the maintenance window %s%s%s\n", author, text[0] ? ": " : "", text);
	else
		(void)printf("by %s: %s\n", text_of(note, "by", author, sizeof author), text);
}

static void print_incident(const struct msgpack_object *result)
{
	static const char *const titles[] = {"TIME", "AFTER", "VM", "EVENT"};
	const struct msgpack_object *incident = unpack_key(result, "incident"), *row;
	char time[TIME_BYTES], span[SPAN_TEXT_BYTES], text[LINE_BYTES];
	struct table t;

	(void)printf("Incident %llu: %s. It %s %s.\n\n", (unsigned long long)number_of(incident, "id"),
		     text_of(incident, "title", text, sizeof text),
		     unpack_is_str(unpack_key(incident, "end")) ? "lasted" : "is not over after",
		     span_text(number_of(incident, "duration_ms") * USEC_PER_MS, span));
	table_begin(&t, ARRAY_LEN(titles), titles);
	for (size_t i = 0; (row = unpack_at(unpack_key(incident, "timeline"), i)); i++) {
		table_cell(&t, "%s", local_time(row, "time", time));
		table_cell(&t, "%s", span_text(number_of(row, "offset_ms") * USEC_PER_MS, span));
		table_text_cell(&t, row, "vm");
		table_cell(&t, "%s", text_of(row, "text", text, sizeof text));
	}
	table_print(&t, "");
	if (text_of(incident, "advice", text, sizeof text)[0])
		(void)printf("\n%s\n", text);
	if (unpack_is_map(unpack_key(incident, "note"))) {
		(void)printf("\n%s ", flag_of(incident, "planned") ? "Marked as planned" : "Note");
		print_note(unpack_key(incident, "note"));
	}
}

static int command_incident_show(const struct args *args, struct err *e)
{
	uint64_t id;

	if (!size_parse(args->words[0], &id))
		return err_set(e, PROTO_E_INVALID, "an incident is named by its number (kedge incidents)");
	return ask_and_print(args, "incident.show", ARGS(ARG_U64("id", id)), print_incident, e);
}

static int command_incident_note(const struct args *args, struct err *e)
{
	bool is_planned = option_flag(args, "--planned"), is_unplanned = option_flag(args, "--unplanned");
	struct rpc_answer answer = {0};
	uint64_t id;
	int rc;

	if (!size_parse(args->words[0], &id))
		return err_set(e, PROTO_E_INVALID, "an incident is named by its number (kedge incidents)");
	if (is_planned && is_unplanned)
		return err_set(e, PROTO_E_INVALID, "--planned and --unplanned exclude each other");
	rc = ask_call(args, ASK_CHANGE, "incident.annotate",
		      ARGS(ARG_U64("id", id), ARG_STR("note", args->words[1]),
			   ARG_IF(is_planned || is_unplanned, ARG_BOOL("planned", is_planned))),
		      &answer, e);
	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0)
		(void)printf("incident %s: %s\n", args->words[0],
			     is_planned     ? "marked as planned"
			     : is_unplanned ? "marked as unplanned"
					    : "annotated");
	rpc_free(&answer);
	return rc;
}

/* ---- availability ---- */

static void add_span(struct table *t, const struct msgpack_object *row, const char *key)
{
	char span[SPAN_TEXT_BYTES];

	table_cell(t, "%s", value_of(row, key) > 0 ? span_text((usec_t)(value_of(row, key) * 1e6), span) : "-");
}

static void print_notes(const struct msgpack_object *rows)
{
	const struct msgpack_object *row, *entry;
	char vm[NAME_BYTES_MAX], span[SPAN_TEXT_BYTES];
	size_t count = 0;

	for (size_t i = 0; (row = unpack_at(rows, i)); i++)
		for (size_t k = 0; (entry = unpack_at(unpack_key(row, "notes"), k)); k++) {
			(void)printf("%s%s, incident %llu (%s): %s ", count++ ? "" : "\n",
				     text_of(row, "vm", vm, sizeof vm),
				     (unsigned long long)number_of(entry, "incident"),
				     span_text((usec_t)(value_of(entry, "duration_sec") * 1e6), span),
				     flag_of(entry, "planned") ? "marked as planned" : "note");
			print_note(unpack_key(entry, "note"));
		}
}

static void print_availability(const struct msgpack_object *result)
{
	static const char *const titles[] = {"VM",       "MONTH", "AVAILABILITY", "TARGET", "INTERRUPTIONS",
					     "DOWNTIME", "OF",    "PLANNED"};
	const struct msgpack_object *rows = unpack_key(result, "rows"), *row;
	char name[NAME_BYTES_MAX];
	struct table t;

	if (unpack_count(rows) == 0) {
		(void)puts("no VM has records of that time; `kedge usage` may have totals");
		return;
	}
	table_begin(&t, ARRAY_LEN(titles), titles);
	for (size_t i = 0; (row = unpack_at(rows, i)); i++) {
		table_cell(&t, "%s%s", text_of(row, "vm", name, sizeof name),
			   flag_of(row, "deleted") ? " (deleted)" : "");
		table_text_cell(&t, row, "month");
		table_cell(&t, "%.4f%%", value_of(row, "availability"));
		table_cell(&t, "%s", flag_of(row, "meets_target") ? "met" : "missed");
		table_cell(&t, "%llu", (unsigned long long)number_of(row, "interruptions"));
		add_span(&t, row, "downtime_sec");
		add_span(&t, row, "expected_sec");
		add_span(&t, row, "planned_sec");
	}
	table_add_projects(&t, rows);
	table_print(&t, "");
	(void)printf("\nThe target is %.8g%%. Months are in UTC. Stops and planned interruptions do not count.\n",
		     value_of(result, "target"));
	print_notes(rows);
}

static void print_availability_csv(const struct msgpack_object *result)
{
	static const char *const texts[] = {"vm", "uuid", "project", "month"};
	static const char *const figures[] = {"availability", "interruptions", "downtime_sec",
					      "expected_sec", "planned_sec",   "stopped_sec"};
	const struct msgpack_object *row;
	char text[NAME_BYTES_MAX];

	for (size_t k = 0; k < ARRAY_LEN(texts); k++)
		(void)printf("%s,", texts[k]);
	for (size_t k = 0; k < ARRAY_LEN(figures); k++)
		(void)printf("%s,", figures[k]);
	(void)printf("target,marked_planned_sec\r\n");
	for (size_t i = 0; (row = unpack_at(unpack_key(result, "rows"), i)); i++) {
		for (size_t k = 0; k < ARRAY_LEN(texts); k++) {
			csv_print_text(text_of(row, texts[k], text, sizeof text));
			(void)putchar(',');
		}
		for (size_t k = 0; k < ARRAY_LEN(figures); k++)
			(void)printf("%.15g,", value_of(row, figures[k]));
		(void)printf("%s,%.15g\r\n", flag_of(row, "meets_target") ? "met" : "missed",
			     value_of(row, "marked_planned_sec"));
	}
}

static int command_availability(const struct args *args, struct err *e)
{
	if (option_flag(args, "--csv") && args->json)
		return err_set(e, PROTO_E_INVALID, "specify either --csv or --json");
	return ask_and_print(args, "availability.report",
			     ARGS(ARG_IF(args->n_words > 0, ARG_STR("vm", args->words[0])),
				  ARG_STR("month", option_value(args, "--month")),
				  ARG_STR("target", option_value(args, "--availability-target"))),
			     option_flag(args, "--csv") ? print_availability_csv : print_availability, e);
}

static const struct command incident_commands[] = {
	{"incidents", "[VM] [--since TIME] [--until TIME] [--all] [--limit N]",
	 "list what has interrupted VMs, and why",
	 "One cause is one incident, however many VMs it hit. The newest is first.\n"
	 "--all includes planned ones: stops, restarts and maintenance. TIME is as for `kedge events`.\n"
	 "  kedge incidents --since 18:00",
	 "--since --until --all --limit --stale", 1 | MAY_LACK_LAST, command_incidents},
	{"incident show", "ID", "show the timeline of an incident", "", "--stale", 1, command_incident_show},
	{"incident note", "ID TEXT [--planned|--unplanned] [--dry-run]", "annotate an incident, or mark it as planned",
	 "  kedge incident note 5 \"rebooted after an update\" --planned\n"
	 "A planned incident does not count as downtime. The availability report lists the note and its author.",
	 "--planned --unplanned --dry-run", 2 | PREVIEWS, command_incident_note},
	{"availability", "[VM] [--month YYYY-MM] [--availability-target PERCENT] [--csv]",
	 "report the availability of VMs by month",
	 "The default is every VM in the current month, or every month of the named VM.\n"
	 "  kedge availability --month 2026-11 --csv >november.csv",
	 "--month --availability-target --csv --stale", 1 | MAY_LACK_LAST, command_availability},
	{0},
};

static const struct cli_group groups[] = {{incident_commands, .before = "failovers"}, {0}};
static const struct cli_option options[] = {
	{.name = "--month", .has_value = true}, {.name = "--planned"}, {.name = "--unplanned"}, {0}};
static const struct cli_section sections[] = {{"Monitoring", " incidents incident availability "}, {0}};
static const struct cli_report reports[] = {{"cluster/incidents.json", "incident.list"}, {0}};

const struct cli_feature incidents_cli[] = {
	{.groups = groups, .options = options, .sections = sections, .reports = reports}};

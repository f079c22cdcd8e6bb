/* SPDX-License-Identifier: Apache-2.0
 * `kedge capacity --forecast`, `kedge balance`, `kedge advise` and `kedge usage`. */
#include "cli/output/csv.h"
#include "cli/output/result_table.h"
#include "cli/client/follow.h"
#include "cli/feature.h"
#include "cli/cluster/placement.h"
#include "features/planning/kinds/price_list.h"

#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <string.h>

static double value_of(const struct msgpack_object *map, const char *key)
{
	double value = NAN;

	(void)unpack_double(unpack_key(map, key), &value);
	return value;
}

static void number_cell(struct table *t, double value, int digits, const char *suffix)
{
	if (isnan(value))
		table_cell(t, "-");
	else
		table_cell(t, "%.*f%s", digits, value, suffix);
}

/* ---- capacity --forecast ---- */

struct unit {
	const char *suffix;
	double factor;
};

static struct unit unit_of(const struct msgpack_object *resource)
{
	char name[16];

	if (strcmp(text_of(resource, "unit", name, sizeof name), "bytes") == 0)
		return (struct unit){" GiB", 1.0 / (1 << 30)};
	return strcmp(name, "ratio") == 0 ? (struct unit){"%", 100} : (struct unit){"", 1};
}

static double peak_of(const struct msgpack_object *forecast, const char *curve)
{
	double peak = 0, value;

	for (size_t i = 0; unpack_double(unpack_at(unpack_key(forecast, curve), i), &value); i++)
		peak = value > peak ? value : peak;
	return peak;
}

static void outlook_cells(struct table *t, const struct msgpack_object *f, struct unit u)
{
	double expected = value_of(f, "limit_in_hours") / 24, earliest = value_of(f, "limit_earliest_in_hours") / 24;

	table_cell(t, "%.1f%s (%.1f to %.1f)", peak_of(f, "expected") * u.factor, u.suffix,
		   peak_of(f, "low") * u.factor, peak_of(f, "high") * u.factor);
	if (!isnan(expected))
		table_cell(t, "in %.1f days (earliest %.1f)", expected, earliest);
	else if (!isnan(earliest))
		table_cell(t, "possibly in %.1f days", earliest);
	else
		table_cell(t, "not in %zu days", unpack_count(unpack_key(f, "expected")) / 24);
}

static void print_forecast(const struct msgpack_object *result)
{
	static const char *const titles[] = {"RESOURCE",     "NOW",           "LIMIT", "PER DAY",
					     "PEAK (RANGE)", "LIMIT REACHED", "ERROR", "BASELINE"};
	const struct msgpack_object *resources = unpack_key(result, "resources"), *r;
	const struct msgpack_object *first = unpack_key(unpack_at(resources, 0), "forecast");
	struct table t;

	table_begin(&t, ARRAY_LEN(titles), titles);
	for (size_t i = 0; (r = unpack_at(resources, i)); i++) {
		const struct msgpack_object *f = unpack_key(r, "forecast");
		struct unit u = unit_of(r);

		table_text_cell(&t, r, "name");
		number_cell(&t, value_of(r, "current") * u.factor, 1, u.suffix);
		number_cell(&t, value_of(r, "limit") * u.factor, 1, u.suffix);
		number_cell(&t, value_of(f, "trend_per_day") * u.factor, 2, u.suffix);
		if (unpack_is_map(f)) {
			outlook_cells(&t, f, u);
		} else {
			table_cell(&t, "-");
			table_cell(&t, "-");
		}
		number_cell(&t, value_of(f, "error") * u.factor, 2, u.suffix);
		number_cell(&t, value_of(f, "baseline_error") * u.factor, 2, u.suffix);
	}
	table_print(&t, "");
	if (!unpack_is_map(first))
		(void)printf("\nThe history is too short for a forecast: it has %" PRIu64 " of the %" PRIu64
			     " hours required.\n",
			     number_of(unpack_at(resources, 0), "history_hours"),
			     number_of(result, "history_hours_min"));
	else
		(void)printf("\nForecast for %zu days.%s\nERROR is the mean error over the last week; BASELINE is that "
			     "of repeating the past.\n",
			     unpack_count(unpack_key(first, "expected")) / 24,
			     flag_of(first, "weekly")
				     ? ""
				     : " The history is too short for weekly patterns, which need 14 days.");
}

static int command_capacity_forecast(const struct args *args, struct err *e)
{
	return ask_and_print(args, "capacity.forecast", NULL, print_forecast, e);
}

/* ---- balance ---- */

static void note_cell(struct table *t, const struct msgpack_object *node)
{
	char text[CELL_BYTES];

	if (!flag_of(node, "available"))
		table_cell(t, "unavailable");
	else if (flag_of(node, "spare") && number_of(node, "replicas") > 0)
		table_cell(t, "can be switched off after kedge node remove %s has moved its replicas",
			   text_of(node, "name", text, sizeof text));
	else if (flag_of(node, "spare"))
		table_cell(t, "can be switched off%s", value_of(node, "load") > 0 ? " after the moves" : "");
	else if (flag_of(node, "overheating"))
		table_cell(t, "overheating");
	else if (text_of(node, "overloaded_because", text, sizeof text)[0])
		table_cell(t, "stays above the threshold: %s", text);
	else if (text_of(node, "needed_because", text, sizeof text)[0])
		table_cell(t, "needed: %s", text);
	else
		table_cell(t, "-");
}

static void print_balance(const struct msgpack_object *result)
{
	static const char *const titles[] = {"NODE", "LOAD", "AFTER MOVES", "TEMPERATURE", "NOTE"};
	const struct msgpack_object *node, *moves = unpack_key(result, "moves"),
					   *copies = unpack_key(result, "replica_moves");
	char mode[16], strategy[16], text[REASON_BYTES_MAX];
	struct table t;

	(void)printf("Balancing: %s, %s; the load threshold is %.0f%%\n\n", text_of(result, "mode", mode, sizeof mode),
		     text_of(result, "strategy", strategy, sizeof strategy), value_of(result, "threshold") * 100);
	table_begin(&t, ARRAY_LEN(titles), titles);
	for (size_t i = 0; (node = unpack_at(unpack_key(result, "nodes"), i)); i++) {
		table_text_cell(&t, node, "name");
		number_cell(&t, value_of(node, "load") * 100, 0, "%");
		number_cell(&t, value_of(node, "load_after") * 100, 0, "%");
		number_cell(&t, value_of(node, "temperature"), 0, " C");
		note_cell(&t, node);
	}
	table_print(&t, "");
	if (flag_of(result, "deferred"))
		(void)printf("\nMoves are planned once every new VM has a node, or after one balance-period.\n");
	else
		(void)printf("\n%s", unpack_count(moves) + unpack_count(copies) ? "" : "No move is recommended.\n");
	if (unpack_count(moves))
		(void)result_view_print(&(struct result_view){"moves", .result = "BalanceMove"}, result);
	for (size_t i = 0; i < unpack_count(copies); i++)
		(void)printf("Move %s, so that it can fail over.\n",
			     text_of(unpack_at(copies, i), "text", text, sizeof text));
	if (flag_of(result, "partial"))
		(void)printf("The search reached its limit; further moves may follow.\n");
	if (*text_of(result, "moving", text, sizeof text))
		(void)printf("Moving %s.\n", text);
	else if (unpack_count(moves) + unpack_count(copies) > 0 && unpack_key(result, "applying"))
		(void)printf("kedge balance --apply makes these moves.\n");
}

static int look_at_moves(struct follow *f, struct err *e)
{
	char text[2 * REASON_BYTES_MAX];

	if (*text_of(f->result, "moving", text, sizeof text))
		return err_set(e, PROTO_E_NOT_YET, "moving %s", text);
	if (flag_of(f->result, "applying"))
		return err_set(e, PROTO_E_NOT_YET, "%s",
			       *text_of(f->result, "waiting", text, sizeof text) ? text : "planning the next move");
	if (*text_of(f->result, "failure", text, sizeof text))
		return err_set(e, PROTO_E_CONFLICT, "cannot move %s", text);
	if (unpack_count(unpack_key(f->result, "moves")) + unpack_count(unpack_key(f->result, "replica_moves")) > 0)
		return err_set(e, PROTO_E_CONFLICT,
			       "moves remain after a cancellation or a change of the leader; repeat the command");
	return 0;
}

static int command_balance(const struct args *args, struct err *e)
{
	const bool applies = option_flag(args, "--apply"), cancels = args->cancel;
	struct rpc_answer answer = {0};
	struct follow f = FOLLOW(args, look_at_moves, .method = "balance.show", .every = 2 * USEC_PER_SEC,
				 .display = FOLLOW_LINES);
	int rc = 0;

	if (applies && cancels)
		return err_set(e, PROTO_E_INVALID, "--apply and --cancel exclude each other");
	if (applies || cancels)
		rc = ask_call(args, ASK_READ, "balance.apply", ARGS(ARG_BOOL("cancel", cancels)), &answer, e);
	rpc_free(&answer);
	if (rc == 0 && applies && !args->no_wait)
		rc = cli_follow(&f, e);
	return rc < 0 ? rc : ask_and_print(args, "balance.show", NULL, print_balance, e);
}

/* ---- advise ---- */

static void print_advice(const struct msgpack_object *result)
{
	uint64_t unknown = number_of(result, "vms_with_short_history");

	(void)result_view_print(&(struct result_view){"advice", "Advice", .none = "No findings."}, result);
	if (unknown)
		(void)printf("VMs not judged because they have less than a week of history: %" PRIu64 "\n", unknown);
}

static int command_advise(const struct args *args, struct err *e)
{
	return ask_and_print(args, "advice.list", NULL, print_advice, e);
}

/* ---- usage ---- */

enum { AMOUNTS = 5 };
static const char *const figures[] = {"vm_hours", "vcpu_hours",   "memory_gib_hours", "disk_gib_hours",
				      "cost",     "availability", "downtime_sec"};

static const char *verdict_of(const struct msgpack_object *row, const char *unknown)
{
	if (isnan(value_of(row, "availability")))
		return unknown;
	return flag_of(row, "meets_target") ? "met" : "missed";
}

static void usage_cells(struct table *t, const struct msgpack_object *row, const char *unnamed, bool has_energy)
{
	char name[NAME_BYTES_MAX];

	table_cell(t, "%s", unpack_is_str(unpack_key(row, "name")) ? text_of(row, "name", name, sizeof name) : unnamed);
	for (size_t i = 0; i < AMOUNTS; i++)
		number_cell(t, value_of(row, figures[i]), 2, "");
	number_cell(t, value_of(row, "availability"), 3, "%");
	table_cell(t, "%s", verdict_of(row, "-"));
	if (has_energy)
		number_cell(t, value_of(row, "energy_kwh"), 2, "");
}

static void print_usage(const struct msgpack_object *result)
{
	const char *const titles[] = {unpack_is_str(unpack_key(result, "label")) ? "LABEL" : "PROJECT",
				      "VM HOURS",
				      "VCPU HOURS",
				      "MEMORY GIB HOURS",
				      "DISK GIB HOURS",
				      "COST",
				      "AVAILABILITY",
				      "TARGET",
				      "KWH"};
	bool has_energy = !isnan(value_of(unpack_key(result, "total"), "energy_kwh"));
	const struct msgpack_object *days = unpack_key(result, "days"), *row;
	char first[16], last[16], currency[16];
	struct table t;

	table_begin(&t, ARRAY_LEN(titles) - !has_energy, titles);
	for (size_t i = 0; (row = unpack_at(unpack_key(result, "groups"), i)); i++)
		usage_cells(&t, row, "(other)", has_energy);
	usage_cells(&t, unpack_key(result, "total"), "(total)", has_energy);
	table_print(&t, "");
	(void)printf("\n%s to %s (UTC), %.1f hours measured. The availability target is %.8g%%.\n",
		     text_of(result, "since", first, sizeof first),
		     text_of(unpack_at(days, unpack_count(days) - 1), "date", last, sizeof last),
		     value_of(result, "measured_hours"), value_of(result, "availability_target"));
	if (!unpack_is_str(unpack_key(result, "currency")))
		(void)printf("Costs need a price list: kedge explain price-list\n");
	else if (text_of(result, "currency", currency, sizeof currency)[0])
		(void)printf("Costs are in %s.\n", currency);
}

static void print_csv_figure(const struct msgpack_object *row, const char *key)
{
	(void)putchar(',');
	if (!isnan(value_of(row, key)))
		(void)printf("%.15g", value_of(row, key));
}

static void print_usage_csv(const struct msgpack_object *result)
{
	static const char *const common[] = {"currency", "since", "before"};
	const struct msgpack_object *row;
	char text[NAME_BYTES_MAX];

	(void)printf("name");
	for (size_t k = 0; k < ARRAY_LEN(figures); k++)
		(void)printf(",%s", figures[k]);
	(void)printf(",target,currency,since,before,energy_kwh\r\n");
	for (size_t i = 0; (row = unpack_at(unpack_key(result, "groups"), i)); i++) {
		csv_print_text(text_of(row, "name", text, sizeof text));
		for (size_t k = 0; k < ARRAY_LEN(figures); k++)
			print_csv_figure(row, figures[k]);
		(void)printf(",%s", verdict_of(row, ""));
		for (size_t k = 0; k < ARRAY_LEN(common); k++) {
			(void)putchar(',');
			csv_print_text(text_of(result, common[k], text, sizeof text));
		}
		print_csv_figure(row, "energy_kwh");
		(void)printf("\r\n");
	}
}

static int command_usage(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc;

	if (option_flag(args, "--csv") && args->json)
		return err_set(e, PROTO_E_INVALID, "specify either --csv or --json");
	rc = ask_call(args, ASK_READ, "usage.report",
		      ARGS(ARG_STR("month", args->n_words ? args->words[0] : NULL),
			   ARG_STR("since", option_value(args, "--since")),
			   ARG_STR("before", option_value(args, "--before")), ARG_STR("by", option_value(args, "--by")),
			   ARG_STR("target", option_value(args, "--availability-target"))),
		      &answer, e);
	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0)
		(option_flag(args, "--csv") ? print_usage_csv : print_usage)(answer.result);
	rpc_free(&answer);
	return rc;
}

static const struct command planning_commands[] = {
	{"balance", "[--apply [--no-wait] | --cancel]", "show or make the moves that balance the load and restore N+1",
	 "Without an option, it changes nothing. --apply moves one VM or replica at a time, until no move is left,\n"
	 "and continues if the command is interrupted. --cancel stops that. The placement policy selects the\n"
	 "strategy, and can make the moves automatic.",
	 "--apply --cancel --no-wait", 0, command_balance},
	{"advise", "", "list oversized, starved and idle VMs, and unused volumes and images",
	 "Changes nothing. Each finding comes with the command that resolves it.", "", 0, command_advise},
	{"usage",
	 "[YYYY-MM | --since DATE [--before DATE]] [--by project|label:NAME] [--availability-target PERCENT] [--csv]",
	 "report resource hours, cost and availability",
	 "  kedge usage 2026-11 --by label:team --csv >november.csv\n"
	 "The default is the current month, by project. Dates are YYYY-MM-DD in UTC.",
	 "--since --before --by --availability-target --csv", 1 | MAY_LACK_LAST, command_usage},
	{0},
};

static const struct cli_group cli_groups[] = {{planning_commands, .before = "cert issue"}, {0}};

static const struct cli_option cli_options[] = {
	{.name = "--csv"},
	{.name = "--apply"},
	{.name = "--by", .has_value = true, .before = "--size"},
	{.name = "--since", .has_value = true, .before = "--copies"},
	{.name = "--before", .has_value = true, .before = "--copies"},
	{.name = "--availability-target", .has_value = true, .before = "--configuration"},
	{0},
};

static const struct cli_section cli_sections[] = {
	{"Placement", " balance "},
	{"Planning", " advise usage price-list budget "},
	{0},
};

static const struct cli_kind cli_kinds[] = {{&budget_kind, .columns = {"spent"}}, {0}};

const struct cli_feature planning_cli[] = {{
	.groups = cli_groups,
	.options = cli_options,
	.sections = cli_sections,
	.kinds = cli_kinds,
	.forecast = command_capacity_forecast,
}};

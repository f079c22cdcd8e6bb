/* SPDX-License-Identifier: Apache-2.0
 * kedge fleet status. */
#include "features/fleet/cli/fleet.h"

#include "cli/output/csv.h"
#include "cli/output/result_table.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* Packs {sites, rollouts} from all pages. */
static int fetch(const struct args *args, struct pack *out, struct err *e)
{
	const char *problem = option_value(args, "--problem");
	char after[NAME_BYTES_MAX] = "";
	struct rpc_answer answer = {0};
	int rc;

	pack_map(out);
	pack_key(out, "sites");
	pack_array(out);
	do {
		const struct msgpack_object *site;

		rc = ask_call(args, ASK_READ, "fleet.status",
			      ARGS(ARG_STR(args->n_words ? "name" : "after", args->n_words ? args->words[0] : after),
				   ARG_IF(problem, ARG_STR("problem", problem))),
			      &answer, e);
		site = unpack_at(unpack_key(answer.result, "sites"), 0);
		if (problem && site && !unpack_key(site, "problems"))
			rc = err_set(e, PROTO_E_INVALID,
				     "this hub's release cannot filter by problem: upgrade it, or omit --problem");
		for (size_t i = 0; (site = unpack_at(unpack_key(answer.result, "sites"), i)); i++)
			if (labels_match(args, site))
				pack_copy(out, site);
	} while (rc == 0 && text_of(answer.result, "next", after, sizeof after)[0]);
	pack_end(out);
	if (unpack_key(answer.result, "rollouts")) {
		pack_key(out, "rollouts");
		pack_copy(out, unpack_key(answer.result, "rollouts"));
	}
	pack_end(out);
	rpc_free(&answer);
	return rc;
}

static void cell(struct table *t, const struct msgpack_object *map, const char *key)
{
	char text[CELL_BYTES];

	if (number_of(map, key))
		table_cell(t, "%u", (unsigned)number_of(map, key));
	else
		table_cell(t, "%s", text_of(map, key, text, sizeof text)[0] ? text : "-");
}

static void ratio_cell(struct table *t, const struct msgpack_object *map, const char *part, const char *all)
{
	if (unpack_is_map(map))
		table_cell(t, "%u/%u", (unsigned)number_of(map, part), (unsigned)number_of(map, all));
	else
		table_cell(t, "-");
}

static void vms_cell(struct table *t, const struct msgpack_object *report)
{
	if (number_of(report, "vms_not_up") > 0 && isatty(STDOUT_FILENO))
		table_cell(t, "%u/%u (%u not up)", (unsigned)number_of(report, "vms_running"),
			   (unsigned)number_of(report, "vms"), (unsigned)number_of(report, "vms_not_up"));
	else
		ratio_cell(t, report, "vms_running", "vms");
}

static void role_cell(struct table *t, const struct msgpack_object *report)
{
	char role[NAME_BYTES_MAX];

	table_cell(t, "%s%s%s", text_of(report, "role", role, sizeof role)[0] ? role : "-",
		   flag_of(report, "delegate_identity") ? "+identity" : "",
		   flag_of(report, "delegate_secrets") ? "+secrets" : "");
}

static void updates_cell(struct table *t, const struct msgpack_object *updates)
{
	const char *reboot = number_of(updates, "reboots") ? ", reboot" : "";
	uint64_t pending;

	if (number_of(updates, "security"))
		table_cell(t, "%u security%s", (unsigned)number_of(updates, "security"), reboot);
	else if (unpack_u64(unpack_key(updates, "pending"), &pending) &&
		 (pending || unpack_u64(unpack_key(updates, "security"), &(uint64_t){0})))
		table_cell(t, "%u%s", (unsigned)pending, reboot);
	else
		table_cell(t, "%s", reboot[0] ? "reboot" : "-");
}

static void scan_cell(struct table *t, const struct msgpack_object *scan, bool is_offline)
{
	const char *worst = number_of(scan, "vulnerable") ? "vulnerable" : "unknown";

	if (!unpack_is_map(scan))
		table_cell(t, "-");
	else if (number_of(scan, worst))
		table_cell(t, "%u %s", (unsigned)number_of(scan, worst), worst);
	else
		table_cell(t, "%s", is_offline ? "unknown" : "clean");
}

static void add_problems_cell(struct table *t, const struct msgpack_object *problems)
{
	char name[NAME_BYTES_MAX];
	struct buf names = {0};

	for (size_t i = 0; unpack_str(unpack_at(problems, i), name, sizeof name); i++)
		buf_printf(&names, "%s%s", i ? "," : "", name);
	buf_append(&names, "", 1);
	table_cell(t, "%s", names.len > 1 ? (const char *)names.data : "-");
	buf_free(&names);
}

static void print_sites(const struct msgpack_object *sites, bool shows_problems)
{
	const char *const titles[] = {"SITE",
				      "RING",
				      "HEALTH",
				      "NODES",
				      "VMS",
				      "VERSION",
				      "BACKUPS",
				      "COMPLIANCE",
				      "ROLE",
				      "UPDATES",
				      "SCAN",
				      "FAILOVER",
				      shows_problems ? "PROBLEMS" : "NOTE",
				      "NOTE"};
	struct table t;

	table_begin(&t, ARRAY_LEN(titles) - !shows_problems, titles);
	for (size_t i = 0; i < unpack_count(sites); i++) {
		const struct msgpack_object *site = unpack_at(sites, i), *report = unpack_key(site, "report");
		unsigned violations = (unsigned)number_of(unpack_key(report, "compliance"), "violations");
		char text[NAME_BYTES_MAX];
		bool is_offline = strcmp(text_of(site, "health", text, sizeof text), "offline") == 0;

		cell(&t, site, "name");
		cell(&t, site, "ring");
		cell(&t, site, "health");
		if (number_of(report, "nodes_asleep") > 0)
			table_cell(&t, "%u/%u (%u asleep)", (unsigned)number_of(report, "nodes_up"),
				   (unsigned)number_of(report, "nodes"), (unsigned)number_of(report, "nodes_asleep"));
		else
			ratio_cell(&t, report, "nodes_up", "nodes");
		vms_cell(&t, report);
		cell(&t, report, "versions");
		cell(&t, report, "backups");
		if (violations > 0)
			table_cell(&t, "%u violation%s", violations, violations == 1 ? "" : "s");
		else
			table_cell(&t, "%s", unpack_is_map(unpack_key(report, "compliance")) ? "ok" : "-");
		role_cell(&t, report);
		updates_cell(&t, unpack_key(report, "updates"));
		scan_cell(&t, unpack_key(report, "scan"), is_offline);
		cell(&t, report, "failover");
		if (shows_problems)
			add_problems_cell(&t, unpack_key(site, "problems"));
		if (unpack_is_map(report) && is_offline)
			table_cell(&t, "last seen %s", text_of(site, "seen", text, sizeof text));
		else if (unpack_key(report, "witnesses") && !number_of(report, "alerts"))
			table_cell(&t, "witnesses: %u", (unsigned)number_of(report, "witnesses"));
		else
			cell(&t, report, number_of(report, "alerts") ? "alert" : "risk");
	}
	table_print(&t, "");
}

static void add_rollout_cell(struct table *t, const char *key, const struct msgpack_object *rollout)
{
	char text[REASON_BYTES_MAX];

	if (strcmp(key, "passed") == 0)
		ratio_cell(t, rollout, "passed", "sites");
	else if (text_of(rollout, "drift", text, sizeof text)[0])
		table_cell(t, "drift: %s", text);
	else if (text_of(rollout, "previous", text, sizeof text)[0] && !unpack_is_str(unpack_key(rollout, "reason")))
		table_cell(t, "the previous version is %s", text);
	else
		cell(t, rollout, "reason");
}

/* Prints the rollouts of @parent, which is the fleet or one site, as the @result that they are. */
static void print_rollouts(const struct msgpack_object *parent, const char *result)
{
	const struct msgpack_object *rollouts = unpack_key(parent, "rollouts");

	if (unpack_count(rollouts) == 0)
		return;
	(void)putchar('\n');
	(void)result_view_print(&(struct result_view){"rollouts", result, .add_own_cell = add_rollout_cell}, parent);
	for (size_t i = 0; i < unpack_count(rollouts); i++) {
		char name[NAME_BYTES_MAX], time[NAME_BYTES_MAX];

		if (text_of(unpack_at(rollouts, i), "next_window", time, sizeof time)[0])
			(void)printf("The next window of %s opens at %s.\n",
				     text_of(unpack_at(rollouts, i), "name", name, sizeof name), time);
		if (text_of(unpack_at(rollouts, i), "next_run", time, sizeof time)[0])
			(void)printf("The next run of %s begins at %s.\n",
				     text_of(unpack_at(rollouts, i), "name", name, sizeof name), time);
	}
}

static void print_fleet(const struct args *args, const struct msgpack_object *status)
{
	const struct msgpack_object *sites = unpack_key(status, "sites");

	if (option_flag(args, "--csv")) {
		csv_export_tables();
		print_sites(sites, true);
		return;
	}
	if (unpack_count(sites) > 0)
		print_sites(sites, option_value(args, "--problem") != nullptr);
	else if (option_value(args, "--problem"))
		(void)printf("no site has this problem\n");
	else
		(void)printf("no sites; add one with kedge fleet token SITE\n");
	print_rollouts(args->n_words ? unpack_at(sites, 0) : status,
		       args->n_words ? "FleetOutcome" : "FleetRolloutOverview");
}

int fleet_show(const struct args *args, fleet_printer *print, struct err *e)
{
	struct buf all = {0};
	struct unpack u = {0};
	int rc = labels_check(args, e);

	if (rc == 0 && option_flag(args, "--csv") && args->json)
		rc = err_set(e, PROTO_E_INVALID, "specify either --csv or --json");
	if (rc == 0 && option_value(args, "--problem") && args->n_words)
		rc = err_set(e, PROTO_E_INVALID, "specify either a site or --problem");
	if (rc == 0)
		rc = fetch(args, &(struct pack){.out = &all}, e);
	if (rc == 0) {
		CHECK(unpack_open(&u, all.data, all.len) == 0);
		if (args->n_words && (unpack_count(unpack_key(u.root, "sites")) == 0 || !name_is_valid(args->words[0])))
			rc = err_set(e, PROTO_E_NOT_FOUND, "site '%.64s' not found (kedge fleet status)",
				     args->words[0]);
		else if (args->json)
			print_json(u.root, 0);
		else
			print(args, u.root);
	}
	unpack_free(&u);
	buf_free(&all);
	return rc;
}

int command_fleet_status(const struct args *args, struct err *e)
{
	return fleet_show(args, print_fleet, e);
}

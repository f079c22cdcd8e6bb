/* SPDX-License-Identifier: Apache-2.0
 * `kedge compliance scan` and `kedge compliance vulnerabilities`. */
#include "cli/feature.h"
#include "cli/objects/job.h"
#include "cli/cluster/placement.h"
#include "features/scans/kinds/scan.h"
#include "cli/output/result_table.h"

#include <stdio.h>
#include <string.h>

static void add_note(struct table *t, const char *key, const struct msgpack_object *system)
{
	const struct msgpack_object *findings = unpack_key(system, "findings");
	char text[CELL_BYTES];

	table_cell(t, "%s", text_copy(findings ? unpack_at(findings, 0) : unpack_key(system, key), text, sizeof text));
}

static void print_systems(const struct msgpack_object *result)
{
	char text[CELL_BYTES];

	if (!flag_of(result, "enabled")) {
		(void)printf("Scans are not configured (kedge explain " SCAN_KIND ").\n");
		return;
	}
	(void)result_view_print(&(struct result_view){"systems", "ScannedSystem", .add_own_cell = add_note}, result);
	if (text_of(result, "scanned", text, sizeof text)[0])
		(void)printf("\nScanned at %s.\n", text);
}

static int list(const struct args *args, struct err *e)
{
	return ask_and_print(args, "compliance.vulnerabilities", NULL, print_systems, e);
}

static int scan(const struct args *args, struct err *e)
{
	char id[NAME_BYTES_MAX], node[NAME_BYTES_MAX];
	struct rpc_answer answer = {0};
	int rc = ask_call(args, ASK_CHANGE, "compliance.scan", NULL, &answer, e);

	if (rc == 0)
		rc = job_wait(args, text_of(answer.result, "id", id, sizeof id), node, e);
	rpc_free(&answer);
	return rc < 0 ? rc : list(args, e);
}

static const struct command scan_commands[] = {
	{"compliance vulnerabilities", "", "show the results of the last vulnerability scan",
	 "The table names the worst finding of each system, and --json up to 20.", "", 0, list},
	{"compliance scan", "", "scan for vulnerabilities now, and show the results",
	 "If a scan is in progress, the command waits for that one.", "", 0, scan},
	{0},
};

static const struct cli_group groups[] = {{scan_commands, .before = "cert issue"}, {0}};
static const struct cli_section sections[] = {{"Policies", " " SCAN_KIND " "}, {0}};
static const struct cli_kind kinds[] = {{&scan_kind, .columns = {"scanned", "clean", "vulnerable", "unknown"}}, {0}};

const struct cli_feature scans_cli[] = {{.groups = groups, .sections = sections, .kinds = kinds}};

/* SPDX-License-Identifier: Apache-2.0
 * `kedge audit ls` and `kedge audit verify`. */
#include "cli/feature.h"

#include "cli/arguments/size.h"
#include "cli/output/result_table.h"
#include "cli/output/times.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define TEXT_BYTES 2048

enum { VERIFY_INTACT, VERIFY_DAMAGED, VERIFY_INCOMPLETE = 13 /* the exit code of PROTO_E_UNREACHABLE */ };

/* Only a warning, because a later release may record other outcomes. */
static void warn_of_unknown_outcome(const char *outcome)
{
#define SYMBOL(name, code, symbol, exit_code, text) symbol,
	static const char *const outcomes[] = {"ok", PROTO_ERRORS(SYMBOL)};

	for (size_t i = 0; i < ARRAY_LEN(outcomes); i++)
		if (strcmp(outcomes[i], outcome) == 0)
			return;
	print_warning("unknown outcome '%.40s': use ok, or an error symbol such as denied", outcome);
}

static int ask_entries(const struct args *args, struct rpc_answer *ret, struct err *e)
{
	struct time_period period;
	char *end = NULL;
	uint64_t limit = args->limit ? strtoull(args->limit, &end, 10) : 0;

	if (args->limit && (*end || limit == 0))
		return err_set(e, PROTO_E_INVALID, "--limit: expected a number from 1 to 1000");
	if (time_read_period(args, "--before", &period, e) < 0)
		return e->code;
	return ask_call(args, ASK_READ, "audit.list",
			ARGS(ARG_STR("node", args->node), ARG_STR("user", args->user),
			     ARG_STR("source", option_value(args, "--source")),
			     ARG_STR("action", option_value(args, "--action")),
			     ARG_STR("object", option_value(args, "--object")),
			     ARG_STR("credential", option_value(args, "--credential")),
			     ARG_STR("search", option_value(args, "--search")),
			     ARG_STR("outcome", option_value(args, "--outcome")), ARG_STR("since", period.since),
			     ARG_STR("before", period.until), ARG_IF(limit, ARG_U64("limit", limit))),
			ret, e);
}

static size_t warn_of_unreachable(const struct msgpack_object *result)
{
	const struct msgpack_object *nodes = unpack_key(result, "unreachable");
	char name[NAME_BYTES_MAX], reason[REASON_BYTES_MAX];

	(void)fflush(stdout);
	for (size_t i = 0; i < unpack_count(nodes); i++)
		print_warning("node %s could not be asked: %s", text_of(unpack_at(nodes, i), "node", name, sizeof name),
			      text_of(unpack_at(nodes, i), "reason", reason, sizeof reason));
	return unpack_count(nodes);
}

static void add_cell(struct table *t, const char *key, const struct msgpack_object *entry)
{
	char text[TEXT_BYTES], detail[TEXT_BYTES], cell[CELL_BYTES];
	unsigned long long repeats = number_of(entry, "repeats");
	struct buf rest = {0};

	if (strcmp(key, "time") == 0) {
		(void)snprintf(cell, sizeof cell, "%.19sZ", text_of(entry, key, text, sizeof text));
		table_cell(t, "%s", time_localize(cell, sizeof cell));
		return;
	}
	if (repeats > 0)
		buf_printf(&rest, "(%llu more) ", repeats);
	(void)text_of(entry, "object", text, sizeof text);
	(void)text_of(entry, "detail", detail, sizeof detail);
	buf_printf(&rest, "%s%s%s", text, text[0] && detail[0] ? ": " : "", detail);
	buf_append(&rest, "", 1);
	text_fit(cell, sizeof cell, (const char *)rest.data);
	table_cell(t, "%s", cell[0] ? cell : "-");
	buf_free(&rest);
}

/* A removed node may still have entries. The trail can be read without a quorum. */
static int check_node(const struct args *args, struct err *e)
{
	struct args local = *args;

	local.stale = true;
	return check_listed(&local, "node", args->node, e);
}

static int command_audit_ls(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_entries(args, &answer, e);
	const struct msgpack_object *entries = unpack_key(answer.result, "entries");

	if (rc == 0 && args->node && unpack_count(entries) == 0)
		rc = check_node(args, e);
	if (rc == 0 && args->json) {
		print_json(answer.result, 0);
	} else if (rc == 0 && unpack_count(entries) == 0) {
		(void)printf("no entries\n");
		if (option_value(args, "--outcome"))
			warn_of_unknown_outcome(option_value(args, "--outcome"));
	} else if (rc == 0) {
		(void)result_view_print(&(struct result_view){"entries", "AuditEntry", .add_own_cell = add_cell},
					answer.result);
	}
	(void)warn_of_unreachable(answer.result);
	rpc_free(&answer);
	return rc;
}

static void print_verdict(const struct msgpack_object *result)
{
	const struct msgpack_object *problems = unpack_key(result, "problems");
	char name[NAME_BYTES_MAX], file[NAME_BYTES_MAX], text[TEXT_BYTES];

	(void)result_view_print(&(struct result_view){.key = "nodes", .result = "AuditNode"}, result);
	for (size_t i = 0; i < unpack_count(problems); i++) {
		const struct msgpack_object *problem = unpack_at(problems, i);

		(void)printf("node %s: %saudit/%s: %s\n", text_of(problem, "node", name, sizeof name),
			     flag_of(problem, "copy") ? "the copy " : "", text_of(problem, "file", file, sizeof file),
			     text_of(problem, "text", text, sizeof text));
	}
	if (unpack_count(problems) > 0)
		(void)printf("The audit trail is NOT intact. Preserve the directory audit/ of every node.\n");
	else
		(void)printf("The audit trail is intact%s.\n",
			     unpack_count(unpack_key(result, "unreachable")) > 0 ? " on the nodes that responded" : "");
}

static int command_audit_verify(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_and_maybe_print(args, "audit.verify", &answer, e);

	if (rc > 0)
		print_verdict(answer.result);
	if (rc >= 0)
		rc = warn_of_unreachable(answer.result) > 0 ? VERIFY_INCOMPLETE : VERIFY_INTACT;
	if (rc >= 0 && !flag_of(answer.result, "intact"))
		rc = VERIFY_DAMAGED;
	rpc_free(&answer);
	return rc;
}

static const struct command audit_commands[] = {
	{"audit ls", "[FILTER...] [--limit N]", "show who did what from where",
	 "Prints the last 50 entries of all nodes, or up to 1000 with --limit. Needs no quorum. The filters:\n"
	 "  --user NAME  --source ADDRESS  --node NODE  --outcome ok|denied|ERROR\n"
	 "  --action PREFIX  --object PART  --credential TYPE/ID  --search WORDS\n"
	 "  --since TIME  --before TIME\n"
	 "TIME is as for `kedge events`.\n"
	 "  kedge audit ls --object vm/web --since 7d",
	 "--user --source --node --outcome --action --object --credential --search --since --before --limit", 0,
	 command_audit_ls},
	{"audit verify", "", "check the audit trail for changed, missing and reordered entries",
	 "Checks each node's hash chains, and compares them with the copies on other nodes. Exits with 1 if\n"
	 "it finds a problem, or else with 13 if a node could not be asked.",
	 "", 0, command_audit_verify},
	{0},
};

static const struct cli_group cli_groups[] = {{audit_commands, .before = "top"}, {0}};

static const struct cli_option cli_options[] = {
	{.name = "--source", .has_value = true, .before = "--since"},
	{.name = "--action", .has_value = true, .before = "--since"},
	{.name = "--object", .has_value = true, .before = "--since"},
	{.name = "--outcome", .has_value = true, .before = "--since"},
	{.name = "--credential", .has_value = true, .before = "--since"},
	{.name = "--search", .has_value = true, .before = "--since"},
	{.name = "--since", .has_value = true},
	{.name = "--before", .has_value = true},
	{0},
};

static const struct cli_section cli_sections[] = {{"Monitoring", " audit audit-policy audit-target "}, {0}};

const struct cli_feature audit_cli[] = {{
	.groups = cli_groups,
	.options = cli_options,
	.sections = cli_sections,
}};

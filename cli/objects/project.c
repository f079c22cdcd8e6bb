/* SPDX-License-Identifier: Apache-2.0
 * kedge project ls and show, the option --project, and the column PROJECT. */
#include "cli/command.h"
#include "cli/arguments/size.h"
#include "cli/client/release.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static const struct {
	const char *key;
	bool is_bytes;
} quotas[] = {{"vms", false}, {"vcpus", false}, {"memory", true}, {"disk", true}};

int project_pack(const struct args *args, struct pack *p, struct err *e)
{
	if (!args->project)
		return 0;
	if (release_check(args, e) < 0)
		return e->code;
	pack_kv_str(p, "project", args->project);
	return 0;
}

void table_add_projects(struct table *t, const struct msgpack_object *items)
{
	char project[NAME_BYTES_MAX];
	struct table wider = {.columns = t->columns + 1};
	bool is_needed = false;

	for (size_t i = 0; i < unpack_count(items); i++)
		is_needed |= *text_of(unpack_at(items, i), "project", project, sizeof project) &&
			     strcmp(project, "default") != 0;
	if (!is_needed || t->columns == TABLE_COLUMNS_MAX)
		return;
	for (size_t i = 0; i < t->at; i++) {
		table_cell(&wider, "%s", t->cells[i]);
		if (i % t->columns == 0)
			table_cell(&wider, "%s",
				   i == 0 ? "PROJECT"
					  : text_of(unpack_at(items, i / t->columns - 1), "project", project,
						    sizeof project));
	}
	free(t->cells);
	*t = wider;
}

static void format_amount(uint64_t amount, bool is_bytes, char ret[32])
{
	if (is_bytes)
		size_format(amount, ret, 32);
	else
		(void)snprintf(ret, 32, "%llu", (unsigned long long)amount);
}

/* "3 of 8", or "3" without a quota. */
static const char *format_usage(const struct msgpack_object *project, size_t i, char ret[CELL_BYTES])
{
	uint64_t limit = number_of(unpack_key(project, "quota"), quotas[i].key);
	char used[32], quota[32];

	format_amount(number_of(unpack_key(project, "used"), quotas[i].key), quotas[i].is_bytes, used);
	format_amount(limit, quotas[i].is_bytes, quota);
	(void)snprintf(ret, CELL_BYTES, "%s%s%s", used, limit ? " of " : "", limit ? quota : "");
	return ret;
}

static void print_projects(const struct msgpack_object *projects)
{
	static const char *const titles[] = {"PROJECT", "VMS", "VCPUS", "MEMORY", "DISK", "DESCRIPTION"};
	char text[CELL_BYTES];
	struct table t;

	table_begin(&t, ARRAY_LEN(titles), titles);
	for (size_t i = 0; i < unpack_count(projects); i++) {
		const struct msgpack_object *project = unpack_at(projects, i);

		table_cell(&t, "%s", text_of(project, "name", text, sizeof text));
		for (size_t q = 0; q < ARRAY_LEN(quotas); q++)
			table_cell(&t, "%s", format_usage(project, q, text));
		table_cell(&t, "%s", text_of(project, "description", text, sizeof text));
	}
	table_print(&t, "");
}

int command_project_ls(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_and_maybe_print(args, "project.list", &answer, e);

	if (rc > 0)
		print_projects(unpack_key(answer.result, "projects"));
	rpc_free(&answer);
	return rc < 0 ? rc : 0;
}

static void print_project(const struct msgpack_object *project)
{
	static const char *const shared[] = {"networks", "devices", "images"};
	char text[CELL_BYTES];

	(void)printf("%-15s %s\n", "name", text_of(project, "name", text, sizeof text));
	if (*text_of(project, "description", text, sizeof text))
		(void)printf("%-15s %s\n", "description", text);
	for (size_t q = 0; q < ARRAY_LEN(quotas); q++)
		(void)printf("%-15s %s\n", quotas[q].key, format_usage(project, q, text));
	for (size_t i = 0; i < ARRAY_LEN(shared); i++) {
		const struct msgpack_object *names = unpack_key(project, shared[i]);

		for (size_t k = 0; k < unpack_count(names); k++)
			(void)printf("%-15s %s\n", k == 0 ? shared[i] : "",
				     text_copy(unpack_at(names, k), text, sizeof text));
	}
}

int command_project_show(const struct args *args, struct err *e)
{
	const struct msgpack_object *projects, *found = NULL;
	struct rpc_answer answer = {0};
	char name[NAME_BYTES_MAX];
	int rc = ask_call(args, ASK_READ, "project.list", NULL, &answer, e);

	projects = unpack_key(answer.result, "projects");
	for (size_t i = 0; i < unpack_count(projects); i++)
		if (strcmp(text_of(unpack_at(projects, i), "name", name, sizeof name), args->words[0]) == 0)
			found = unpack_at(projects, i);
	if (found && args->json)
		print_json(found, 0);
	else if (found)
		print_project(found);
	else if (rc == 0)
		rc = err_set(e, PROTO_E_NOT_FOUND, "project '%.64s' not found (kedge project ls)", args->words[0]);
	rpc_free(&answer);
	return rc;
}

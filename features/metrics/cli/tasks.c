/* SPDX-License-Identifier: Apache-2.0
 * `kedge tasks`. */
#include "features/metrics/cli/commands.h"

#include "cli/cluster/placement.h"
#include "cli/arguments/size.h"
#include "cli/output/result_table.h"

#include <string.h>

#define TEXT_BYTES 512

static void add_detail(struct table *t, const struct msgpack_object *task)
{
	uint64_t percent, total = number_of(task, "total_bytes");
	char text[TEXT_BYTES];

	if (total)
		percent = (uint64_t)((double)number_of(task, "done_bytes") * 100 / (double)total);
	if (total || unpack_u64(unpack_key(task, "percent"), &percent))
		table_cell(t, "%s (%u%%)", text_of(task, "summary", text, sizeof text), (unsigned)percent);
	else if (text_of(task, "error", text, sizeof text)[0])
		table_cell(t, "%s", text);
	else if (text_of(task, "warning", text, sizeof text)[0])
		table_cell(t, "warning: %s", text);
	else
		table_text_cell(t, task, "summary");
}

static void add_own_cell(struct table *t, const char *key, const struct msgpack_object *task)
{
	char created[NAME_BYTES_MAX];

	if (strcmp(key, "created") == 0)
		table_cell(t, "%.19sZ", text_of(task, key, created, sizeof created));
	else
		add_detail(t, task);
}

int command_tasks(const struct args *args, struct err *e)
{
	uint64_t limit = 0;

	if (args->limit && !size_parse(args->limit, &limit))
		return err_set(e, PROTO_E_INVALID, "--limit: invalid number '%.40s'", args->limit);
	return ask_and_list(args, "task.list", ARGS(ARG_IF(args->limit, ARG_U64("limit", limit))),
			    &(struct result_view){"tasks", "Task", "no tasks", .add_own_cell = add_own_cell}, e);
}

/* SPDX-License-Identifier: Apache-2.0
 * kedge access ls. */
#include "features/identity/cli/login.h"

static void print_access(const struct msgpack_object *result)
{
	static const char *const titles[] = {"NAME", "BY", "ID", "ROLES", "EXPIRES", "LAST USED", "ALIAS"};
	static const char *const keys[] = {"name", "by", "id", "roles", "expires", "last_used", "alias"};
	const struct msgpack_object *rows = unpack_key(result, "access");
	char text[CELL_BYTES];
	struct table t;

	table_begin(&t, ARRAY_LEN(titles), titles);
	for (size_t i = 0; i < unpack_count(rows); i++)
		for (size_t k = 0; k < ARRAY_LEN(keys); k++)
			table_cell(&t, "%s", text_of(unpack_at(rows, i), keys[k], text, sizeof text)[0] ? text : "-");
	table_print(&t, "");
}

int command_access_ls(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_and_maybe_print(args, "access.list", &answer, e);

	if (rc == 1)
		print_access(answer.result);
	rpc_free(&answer);
	return rc < 0 ? rc : 0;
}

/* SPDX-License-Identifier: Apache-2.0
 * kedge access ls. */
#include "features/identity/cli/login.h"
#include "cli/output/result_table.h"

int command_access_ls(const struct args *args, struct err *e)
{
	return ask_and_list(args, "access.list", nullptr, &(struct result_view){.key = "access", .result = "Access"},
			    e);
}

/* SPDX-License-Identifier: Apache-2.0
 * The example feature in kedge: a command with an option. */
#include "cli/feature.h"

#include <inttypes.h>
#include <stdio.h>

static int count(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_and_maybe_print(args, "chore.count", &answer, e);

	if (rc > 0)
		(void)printf("%" PRIu64 "%s\n", number_of(answer.result, "open"),
			     option_flag(args, "--bare") ? "" : " open");
	rpc_free(&answer);
	return rc < 0 ? rc : 0;
}

static const struct command chore_commands[] = {
	{"chore count", "[--bare]", "count the unfinished chores", "--bare prints only the number.", "--bare", 0,
	 count},
	{0},
};

static const struct cli_group groups[] = {{.commands = chore_commands}, {0}};
static const struct cli_option options[] = {{.name = "--bare"}, {0}};

const struct cli_feature example_cli[] = {{.groups = groups, .options = options}};

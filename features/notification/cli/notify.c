/* SPDX-License-Identifier: Apache-2.0
 * kedge notify test. */
#include "cli/feature.h"

#include <stdio.h>

static int command_notify_test(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_and_maybe_print(args, "notification.test", &answer, e);
	char node[NAME_BYTES_MAX];

	(void)text_of(answer.result, "node", node, sizeof node);
	if (rc == 1 && flag_of(answer.result, "message"))
		(void)printf("notification %s: node %s delivered a test message\n", args->words[0], node);
	if (rc == 1 && flag_of(answer.result, "heartbeat"))
		(void)printf("notification %s: node %s delivered a heartbeat\n", args->words[0], node);
	rpc_free(&answer);
	return rc < 0 ? rc : 0;
}

static const struct command notification_commands[] = {
	{"notify test", "NAME", "send a test message through a notification",
	 "The node that receives the command sends the message, and a heartbeat if one is configured. To\n"
	 "define a notification, see kedge explain notification.",
	 "", 1, command_notify_test},
	{0},
};

static const struct cli_group cli_groups[] = {{notification_commands, .before = "key-provider test"}, {0}};

static const struct cli_section cli_sections[] = {{"Cluster", " notify notification "}, {0}};

const struct cli_feature notification_cli[] = {{
	.groups = cli_groups,
	.sections = cli_sections,
}};

/* SPDX-License-Identifier: Apache-2.0
 * kedge notify test. */
#include "cli/feature.h"

#include <stdio.h>

static void print_others(const char *name, const struct msgpack_object *others)
{
	char node[NAME_BYTES_MAX], error[ANSWER_BYTES_MAX];
	const struct msgpack_object *other;

	for (size_t i = 0; (other = unpack_at(others, i)); i++) {
		(void)text_of(other, "node", node, sizeof node);
		if (*text_of(other, "error", error, sizeof error))
			print_warning("notification %s: node %s cannot deliver: %s", name, node, error);
		else
			(void)printf("notification %s: node %s %s\n", name, node,
				     flag_of(other, "tested") ? "reaches the receiver too" : "was not tested");
	}
}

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
	if (rc == 1)
		print_others(args->words[0], unpack_key(answer.result, "other_nodes"));
	rpc_free(&answer);
	return rc < 0 ? rc : 0;
}

static const struct command notification_commands[] = {
	{"notify test", "NAME", "send a test message through a notification",
	 "The node that receives the command sends the message, and a heartbeat if one is configured. The\n"
	 "other hosts then contact the receiver without a message, and a warning names each that fails. To\n"
	 "define a notification, see kedge explain notification.",
	 "", 1, command_notify_test},
	{0},
};

static const struct cli_group cli_groups[] = {{notification_commands, .before = "key-provider test"}, {0}};

static const struct cli_section cli_sections[] = {{"Monitoring", " notify notification "}, {0}};

const struct cli_feature notification_cli[] = {{
	.groups = cli_groups,
	.sections = cli_sections,
}};

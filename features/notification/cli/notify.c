/* SPDX-License-Identifier: Apache-2.0
 * kedge notify test. */
#include "cli/command.h"

#include <stdio.h>

int command_notify_test(const struct args *args, struct err *e)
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

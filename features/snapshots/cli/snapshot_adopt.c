/* SPDX-License-Identifier: Apache-2.0
 * The command `kedge snapshot adopt`, which replaces a VM's lost snapshots with an older copy. */
#include "features/backup/cli/backup.h"

#include <stdio.h>
#include <string.h>

int command_snapshot_adopt(const struct args *args, struct err *e)
{
	const char *word = args->words[0];
	char node[NAME_BYTES_MAX], when[NAME_BYTES_MAX];
	struct rpc_answer answer = {0};
	int rc = ask_call(args, ASK_CHANGE, "backup.adopt",
			  ARGS(ARG_STR(strchr(word, '/') ? "repository" : "name", word),
			       ARG_BOOL("accept_data_loss", args->accept_data_loss)),
			  &answer, e);

	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0)
		(void)printf("vm %s: its snapshots are now those of %s, on %s\n", word,
			     text_of(answer.result, "time", when, sizeof when),
			     text_of(answer.result, "node", node, sizeof node));
	rpc_free(&answer);
	return rc;
}

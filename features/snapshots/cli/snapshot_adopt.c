/* SPDX-License-Identifier: Apache-2.0
 * The command `kedge snapshot adopt`, which replaces a VM's lost snapshots with an older copy. */
#include "cli/feature.h"
#include "features/backup/cli/backup.h"

#include <stdio.h>
#include <string.h>

static int command_snapshot_adopt(const struct args *args, struct err *e)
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

static const struct command own_commands[] = {
	{"snapshot adopt", "VM|REPOSITORY --accept-data-loss [--dry-run]", "use an older copy of a VM's snapshots",
	 "A node that was down keeps its copy until it has a new one. If the current copies are lost or\n"
	 "damaged before that, this returns to the older one. The snapshots that it lacks are lost.",
	 "--accept-data-loss --dry-run", 1 | PREVIEWS, command_snapshot_adopt},
	{0},
};

static const struct cli_group groups[] = {{own_commands, .before = "job ls"}, {0}};

const struct cli_feature snapshots_cli[] = {{.groups = groups}};

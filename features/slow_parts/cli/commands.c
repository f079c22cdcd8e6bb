/* SPDX-License-Identifier: Apache-2.0
 * `kedge node set-aside` and `kedge node take-back`. */
#include "cli/feature.h"

#include <stdio.h>

static int change(const struct args *args, const char *method, const char *done, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_call(args, ASK_CHANGE, method, ARGS(ARG_STR("name", args->words[0])), &answer, e);

	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0)
		(void)printf("node %s: %s\n", args->words[0], done);
	rpc_free(&answer);
	return rc;
}

static int set_aside(const struct args *args, struct err *e)
{
	return change(args, "node.set_aside", "set aside; end that with kedge node take-back", e);
}

static int take_back(const struct args *args, struct err *e)
{
	return change(args, "node.take_back", "taken back; kedge volume ls shows the resync", e);
}

static const struct command node_commands[] = {
	{"node set-aside", "NODE [--dry-run]", "let writes continue without a slow node's replicas",
	 "Its VMs migrate to other nodes, and its replicas are no longer written. Their files stay, and the node\n"
	 "keeps its vote. A VM with two replicas cannot fail over until you run kedge node take-back.",
	 "--dry-run", 1 | PREVIEWS, set_aside},
	{"node take-back", "NODE [--dry-run]", "resync and use a node's replicas again",
	 "Run it after a repair. It also forgets the node's crashes, short outages and a bad link.", "--dry-run",
	 1 | PREVIEWS, take_back},
	{0},
};

static const struct cli_group groups[] = {{node_commands, .before = "node devices"}, {0}};

const struct cli_feature slow_parts_cli[] = {{.groups = groups}};

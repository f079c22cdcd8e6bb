/* SPDX-License-Identifier: Apache-2.0
 * The command `kedge volume abandon-restore`, which makes a volume usable although its restore is incomplete. */

#include "features/backup/cli/backup.h"

#include <stdio.h>

int command_volume_unlock(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_call(args, ASK_CHANGE, "volume.unlock",
			  ARGS(ARG_STR("name", args->words[0]), ARG_BOOL("accept_data_loss", args->accept_data_loss)),
			  &answer, e);

	if (rc == 0 && args->json)
		(void)printf("{}\n");
	else if (rc == 0)
		(void)printf("volume %s: unlocked\n", args->words[0]);
	rpc_free(&answer);
	return rc;
}

/* SPDX-License-Identifier: Apache-2.0
 * kedge volume unlock. */

#include "features/backup/cli/backup.h"

#include <stdio.h>

int command_volume_unlock(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	struct buf params = {0};
	struct pack p;
	int rc;

	ask_begin(&p, &params);
	pack_kv_str(&p, "name", args->words[0]);
	pack_kv_bool(&p, "accept_data_loss", args->accept_data_loss);
	rc = ask_change(args, "volume.unlock", &p, &answer, e);
	if (rc == 0 && args->json)
		(void)printf("{}\n");
	else if (rc == 0)
		(void)printf("volume %s: unlocked\n", args->words[0]);
	rpc_free(&answer);
	return rc;
}

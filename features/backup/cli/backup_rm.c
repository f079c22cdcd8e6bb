/* SPDX-License-Identifier: Apache-2.0
 * The command `kedge backup rm`, which deletes all backups of a deleted VM. */
#include "cli/objects/job.h"
#include "features/backup/cli/backup.h"

#include <stdio.h>
#include <string.h>

int command_backup_rm(const struct args *args, struct err *e)
{
	const char *word = args->words[0];
	char id[NAME_BYTES_MAX], node[NAME_BYTES_MAX];
	struct rpc_answer answer = {0};
	int rc;

	if (!args->yes && !args->json)
		(void)printf("This deletes all points and snapshots of %s, and cannot be undone.\n", word);
	if (!confirmed(args, word))
		return err_set(e, PROTO_E_INVALID,
			       "backup rm: not confirmed, nothing was changed (use --yes to confirm)");
	rc = ask_call(args, ASK_CHANGE, "backup.destroy",
		      ARGS(ARG_STR(strchr(word, '/') ? "repository" : "name", word),
			   ARG_STR("target", option_value(args, "--target")),
			   ARG_IF(args->accept_data_loss, ARG_BOOL("accept_data_loss", true))),
		      &answer, e);
	(void)text_of(answer.result, "id", id, sizeof id);
	rpc_free(&answer);
	if (rc == 0 && !args->detach)
		rc = job_wait(args, id, node, e);
	if (rc < 0)
		return rc;
	if (args->json)
		(void)printf("{\"id\": \"%s\"}\n", id);
	else if (args->detach)
		(void)printf("%s: job started (kedge job show %s)\n", word, id);
	else
		(void)printf("%s: backups deleted\n", word);
	return 0;
}

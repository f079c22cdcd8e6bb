/* SPDX-License-Identifier: Apache-2.0
 * The command `kedge backup release`, which lets old backups expire again after an unusual backup. */
#include "features/backup/cli/backup.h"

#include <stdio.h>
#include <string.h>

int command_backup_release(const struct args *args, struct err *e)
{
	const char *word = args->words[0];
	struct rpc_answer answer = {0};
	int rc;

	if (confirm_is_wanted(args))
		(void)printf("The next prune may delete all points of %s from before its unusual backup.\n", word);
	if (confirm_on_terminal(args, word, e) < 0)
		return e->code;
	rc = ask_call(args, ASK_CHANGE, "backup.release",
		      ARGS(ARG_STR(strchr(word, '/') ? "repository" : "name", word),
			   ARG_STR("target", option_value(args, "--target")),
			   ARG_BOOL("expected", option_flag(args, "--expected"))),
		      &answer, e);
	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0)
		(void)printf("%s: hold released\n", word);
	rpc_free(&answer);
	return rc;
}

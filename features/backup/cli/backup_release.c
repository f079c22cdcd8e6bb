/* SPDX-License-Identifier: Apache-2.0
 * kedge backup release. */
#include "features/backup/cli/backup.h"

#include <stdio.h>
#include <string.h>

int command_backup_release(const struct args *args, struct err *e)
{
	const char *word = args->words[0];
	struct rpc_answer answer = {0};
	struct buf params = {0};
	struct pack p;
	int rc;

	if (confirm_is_wanted(args))
		(void)printf("The next prune may delete all points of %s from before its unusual backup.\n", word);
	if (confirm_on_terminal(args, word, e) < 0)
		return e->code;
	ask_begin(&p, &params);
	pack_kv_str(&p, strchr(word, '/') ? "repository" : "name", word);
	if (option_value(args, "--target"))
		pack_kv_str(&p, "target", option_value(args, "--target"));
	pack_kv_bool(&p, "expected", option_flag(args, "--expected"));
	rc = ask_change(args, "backup.release", &p, &answer, e);
	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0)
		(void)printf("%s: hold released\n", word);
	rpc_free(&answer);
	return rc;
}

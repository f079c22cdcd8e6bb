/* SPDX-License-Identifier: Apache-2.0
 * The commands `kedge backup pause` and `kedge backup resume`. */
#include "features/backup/cli/backup.h"

#include "cli/arguments/size.h"
#include "cli/output/times.h"

#include <stdio.h>

/* Calls @method for the policies that the command names, and prints what has become of them. */
static int change_pause(const struct args *args, const char *method, const struct arg *more, struct err *e)
{
	const struct msgpack_object *policies;
	char name[NAME_BYTES_MAX], until[CELL_BYTES];
	struct rpc_answer answer = {};
	int rc = ask_call(args, ASK_CHANGE, method,
			  ARGS(ARG_STR("name", args->n_words > 0 ? args->words[0] : nullptr),
			       ARG_STR("target", option_value(args, "--target")), ARG_ALL(more)),
			  &answer, e);

	policies = unpack_key(answer.result, "policies");
	(void)text_of(answer.result, "until", until, sizeof until);
	(void)time_localize(until, sizeof until);
	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0 && unpack_count(policies) == 0)
		(void)printf("no such backup policy is paused\n");
	for (size_t i = 0; !args->json && unpack_str(unpack_at(policies, i), name, sizeof name); i++)
		(void)printf("backup-policy %s: %s%s\n", name, until[0] ? "paused until " : "resumed", until);
	rpc_free(&answer);
	return rc;
}

int command_backup_pause(const struct args *args, struct err *e)
{
	const char *duration = option_value(args, "--for");
	uint64_t seconds = 0;

	if (!duration || !duration_parse(duration, &seconds))
		return err_set(e, PROTO_E_INVALID, "a pause requires --for and a duration, such as 12h or 3d");
	return change_pause(args, "backup.pause",
			    ARGS(ARG_U64("duration_sec", seconds), ARG_STR("reason", option_value(args, "--reason"))),
			    e);
}

int command_backup_resume(const struct args *args, struct err *e)
{
	return change_pause(args, "backup.resume", nullptr, e);
}

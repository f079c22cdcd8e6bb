/* SPDX-License-Identifier: Apache-2.0
 * The commands that test, reset and copy a backup target, show its free space, and print its key. */
#include "features/backup/cli/backup.h"

#include "cli/arguments/size.h"
#include "cli/objects/job.h"
#include "features/backup/kinds/backup_target.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

void backup_print_warnings(const struct msgpack_object *result)
{
	const struct msgpack_object *warnings = unpack_key(result, "warnings");
	char text[sizeof(((struct err *)0)->text)];

	for (size_t i = 0; i < unpack_count(warnings); i++)
		print_warning("%s", text_copy(unpack_at(warnings, i), text, sizeof text));
}

/* Prints the free space of @target, if it is known. @map is the result of a test, or the target's status. */
static void print_space(const char *target, const struct msgpack_object *map)
{
	char available[32], total[32];

	if (number_of(map, "total_bytes") == 0)
		return;
	size_format(number_of(map, "free_bytes"), available, sizeof available);
	size_format(number_of(map, "total_bytes"), total, sizeof total);
	(void)printf("target %s: %s of %s free", target, available, total);
	if (unpack_key(map, "limit_in_hours"))
		(void)printf(", 90%% full in %.1f days", (double)number_of(map, "limit_in_hours") / 24);
	(void)putchar('\n');
}

void backup_print_spaces(const struct args *args)
{
	const struct msgpack_object *target;
	struct rpc_answer answer = {0};
	char name[NAME_BYTES_MAX];
	int rc = ask_call(args, ASK_READ, "resource.list", ARGS(ARG_STR("kind", backup_target_kind.name)), &answer,
			  &(struct err){0});

	for (size_t i = 0; rc == 0 && (target = unpack_at(unpack_key(answer.result, "resources"), i)); i++)
		print_space(text_of(target, "name", name, sizeof name), unpack_key(target, "status"));
	rpc_free(&answer);
}

int command_backup_target_test(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_and_maybe_print(args, "backup-target.test", &answer, e);
	const struct msgpack_object *nodes = unpack_key(answer.result, "nodes");
	char name[NAME_BYTES_MAX], rules[2 * CELL_BYTES];

	for (size_t i = 0; rc > 0 && i < unpack_count(nodes); i++)
		(void)printf("node %s: %s\n", text_of(unpack_at(nodes, i), "node", name, sizeof name),
			     flag_of(unpack_at(nodes, i), "tested") ? "ok" : "not tested: down");
	if (rc > 0 && isatty(STDOUT_FILENO))
		print_space(args->words[0], answer.result);
	if (rc > 0 && isatty(STDOUT_FILENO) &&
	    text_of(unpack_key(answer.result, "bucket"), "summary", rules, sizeof rules)[0])
		(void)printf("target %s: %s\n", args->words[0], rules);
	(void)fflush(stdout);
	backup_print_warnings(answer.result);
	rpc_free(&answer);
	return rc < 0 ? rc : 0;
}

/* Calls a @method that creates a job for the command's target, waits for it unless --detach is given, and prints the
 * outcome: on success, the text @done. */
static int run_job(const struct args *args, const char *method, const struct arg *params, const char *done,
		   struct err *e)
{
	char id[NAME_BYTES_MAX], node[NAME_BYTES_MAX];
	struct rpc_answer answer = {0};
	int rc = ask_call(args, ASK_CHANGE, method, params, &answer, e);

	(void)text_of(answer.result, "id", id, sizeof id);
	if (rc == 0 && !args->detach)
		rc = job_wait(args, id, node, e);
	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0 && args->detach)
		(void)printf("backup-target %s: job started (kedge job show %s)\n", args->words[0], id);
	else if (rc == 0)
		(void)printf("backup-target %s: %s\n", args->words[0], done);
	rpc_free(&answer);
	return rc;
}

int command_backup_target_reset(const struct args *args, struct err *e)
{
	int rc = 0;

	if (confirm_is_wanted(args)) {
		(void)printf("Backups will start again on the storage that is at the location of %s now. If that is an "
			     "empty mount point, they fill the disk below it.\n",
			     args->words[0]);
		rc = confirm_on_terminal(args, args->words[0], e);
	}
	return rc < 0 ? rc
		      : run_job(args, "backup-target.reset", ARGS(ARG_STR("name", args->words[0])), "ready for backups",
				e);
}

int command_backup_target_copy(const struct args *args, struct err *e)
{
	const char *limit = option_value(args, "--bandwidth");
	char done[CELL_BYTES];
	uint64_t bandwidth = 0;

	if (limit && (!size_parse(limit, &bandwidth) || bandwidth == 0))
		return err_set(e, PROTO_E_INVALID, "--bandwidth takes the bytes per second, such as 5MiB");
	(void)snprintf(done, sizeof done, "copied; to back up there, run `kedge backup-policy set POLICY target=%.63s`",
		       args->words[1]);
	return run_job(args, "backup-target.copy",
		       ARGS(ARG_STR("name", args->words[0]), ARG_STR("to", args->words[1]),
			    ARG_STR("cluster", args->cluster), ARG_IF(bandwidth, ARG_U64("bandwidth", bandwidth))),
		       done, e);
}

int command_backup_key(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	char key[BACKUP_KEY_BYTES_MAX];
	int rc;

	if (strcmp(args->words[0], "export") != 0)
		return err_set(e, PROTO_E_INVALID, "usage: kedge backup key export TARGET");
	rc = ask_call(args, ASK_CHANGE, "backup.export_key", ARGS(ARG_STR("name", args->words[1])), &answer, e);
	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0)
		(void)printf("%s\n", text_of(answer.result, "key", key, sizeof key));
	rpc_free(&answer);
	if (rc == 0 && fflush(stdout) != 0)
		return err_set(e, PROTO_E_INVALID, "the key could not be written; export it again");
	return rc;
}

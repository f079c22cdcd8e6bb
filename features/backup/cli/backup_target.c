/* SPDX-License-Identifier: Apache-2.0
 * The commands that test a backup target, show its free space, and print its key. */
#include "features/backup/cli/backup.h"

#include "cli/arguments/size.h"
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
	char name[NAME_BYTES_MAX];

	for (size_t i = 0; rc > 0 && i < unpack_count(nodes); i++)
		(void)printf("node %s: %s\n", text_of(unpack_at(nodes, i), "node", name, sizeof name),
			     flag_of(unpack_at(nodes, i), "tested") ? "ok" : "not tested: down");
	if (rc > 0 && isatty(STDOUT_FILENO))
		print_space(args->words[0], answer.result);
	(void)fflush(stdout);
	backup_print_warnings(answer.result);
	rpc_free(&answer);
	return rc < 0 ? rc : 0;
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

/* SPDX-License-Identifier: Apache-2.0
 * kedge vm ssh: finds where a VM answers, and hands over to ssh. */
#include "cli/command.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define USER_USUAL "admin" /* as the table of fields says */

/* Finds the first address in the definition of @vm, for a guest that has not sent anything yet. */
static void find_configured(const struct msgpack_object *vm, char *ret, size_t size)
{
	const struct msgpack_object *nics = unpack_key(vm, "networks");

	for (size_t i = 0; !ret[0] && i < unpack_count(nics); i++)
		if (!flag_of(unpack_at(nics, i), "unplugged"))
			(void)text_of(unpack_at(nics, i), "address", ret, size);
}

/* @ret_alias: under which the host's key is kept. Another VM of that name has another key, and the address may change.
 */
static int find(const struct args *args, char *ret_to, size_t size, char *ret_alias, size_t alias_size, struct err *e)
{
	char at[REASON_BYTES_MAX], user[NAME_BYTES_MAX], state[16], uuid[40];
	const struct msgpack_object *vm;
	struct rpc_answer answer = {0};
	int rc = ask_call(args, ASK_READ, "vm.show", ARGS(ARG_STR("name", args->words[0])), &answer, e);

	vm = unpack_key(answer.result, "vm");
	(void)text_of(vm, "answers_at", at, sizeof at);
	(void)text_of(vm, "state", state, sizeof state);
	(void)text_of(unpack_key(vm, "login"), "user", user, sizeof user);
	if (user[0] == '\0' && unpack_is_map(unpack_key(vm, "login")))
		(void)snprintf(user, sizeof user, "%s", USER_USUAL);
	if (strcmp(state, "running") == 0)
		find_configured(vm, at, sizeof at);
	at[strcspn(at, ",")] = '\0'; /* the first of several */
	(void)snprintf(ret_to, size, "%s%s%s", args->user ? args->user : user, args->user || user[0] ? "@" : "", at);
	(void)snprintf(ret_alias, alias_size, "HostKeyAlias=kedge-%s-%.8s", args->words[0],
		       text_of(vm, "uuid", uuid, sizeof uuid));
	if (rc == 0 && at[0] == '\0')
		rc = err_set(e, PROTO_E_NOT_YET, "vm %s is %s and has no known IP address yet (kedge vm console %s)",
			     args->words[0], state, args->words[0]);
	rpc_free(&answer);
	return rc;
}

int command_vm_ssh(const struct args *args, struct err *e)
{
	char alias[NAME_BYTES_MAX + 32], to[2 * NAME_BYTES_MAX + REASON_BYTES_MAX];
	const char *argv[ARGS_MAX + 6] = {"ssh", "-o", alias};
	char timeout[32];
	size_t n = 3;
	int rc = find(args, to, sizeof to, alias, sizeof alias, e);

	if (rc < 0)
		return rc;
	(void)snprintf(timeout, sizeof timeout, "-oConnectTimeout=%u", deadline_seconds());
	if (args->timeout)
		argv[n++] = timeout;
	argv[n++] = to;
	for (size_t i = 1; i < args->n_words; i++)
		argv[n++] = args->words[i];
	deadline_disarm();
	(void)execvp("ssh", (char *const *)(uintptr_t)argv);
	return err_set(e, PROTO_E_INVALID, "run ssh: %s (apt install openssh-client)", strerror(errno));
}

/* SPDX-License-Identifier: Apache-2.0
 * `kedge vm rename` and `kedge volume set-aside`. */
#include "cli/feature.h"

#include <stdio.h>

static int rename_vm(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_call(args, ASK_CHANGE, "vm.rename",
			  ARGS(ARG_STR("name", args->words[0]), ARG_STR("to", args->words[1])), &answer, e);

	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0)
		(void)printf("vm %s: renamed to %s\n", args->words[0], args->words[1]);
	rpc_free(&answer);
	return rc;
}

static int set_aside(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	char to[NAME_BYTES_MAX];
	int rc = ask_call(args, ASK_CHANGE, "volume.set_aside", ARGS(ARG_STR("name", args->words[0])), &answer, e);

	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0)
		(void)printf("volume %s: renamed to %s\n", args->words[0], text_of(answer.result, "to", to, sizeof to));
	rpc_free(&answer);
	return rc;
}

static const struct command rename_commands[] = {
	{"vm rename", "NAME NEW [--dry-run]", "rename a stopped VM",
	 "  kedge vm rename office desk\n"
	 "The VM keeps its UUID, MAC and IP addresses, TPM, disks, snapshots and backups. Its volumes NAME.DISK\n"
	 "become NEW.DISK, and the policies, plans and VMs that list it get the new name. Change the name in\n"
	 "your own files too: applying one with the old name creates another VM.",
	 "--dry-run", 2 | PREVIEWS, rename_vm},
	{0},
};

static const struct command volume_commands[] = {
	{"volume set-aside", "NAME [--dry-run]", "rename the disk of a deleted VM to NAME-oldN",
	 "  kedge volume set-aside web.root\n"
	 "A new VM of the same name then gets a new disk. Undeleting the old VM still finds this one, unless it is\n"
	 "the firmware volume.",
	 "--dry-run", 1 | PREVIEWS, set_aside},
	{0},
};

static const struct cli_group groups[] = {
	{rename_commands, .before = "vm move"}, {volume_commands, .before = "volume rm"}, {0}};

const struct cli_feature rename_cli[] = {{.groups = groups}};

/* SPDX-License-Identifier: Apache-2.0
 * `kedge image capture`. */
#include "cli/feature.h"
#include "cli/objects/job.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static int submit(const struct args *args, struct rpc_answer *ret, struct err *e)
{
	const char *vm = option_value(args, "--vm"), *copies = args->copies ? args->copies : "";

	if (!vm)
		return err_set(e, PROTO_E_INVALID, "name the VM with --vm");
	if (copies[strspn(copies, "0123456789")])
		return err_set(e, PROTO_E_INVALID, "--copies must be a number from 1 to %d", NODES_MAX);
	return ask_call(args, ASK_CHANGE, "image.capture",
			ARGS(ARG_STR("name", args->words[0]), ARG_STR("vm", vm),
			     ARG_IF(args->disk, ARG_STR("disk", args->disk)),
			     ARG_IF(args->copies, ARG_U64("copies", strtoull(copies, NULL, 10))),
			     ARG_BOOL("decrypt", args->decrypt)),
			ret, e);
}

static int capture(const struct args *args, struct err *e)
{
	char id[NAME_BYTES_MAX], node[NAME_BYTES_MAX];
	struct rpc_answer answer = {0};
	int rc = submit(args, &answer, e);

	(void)text_of(answer.result, "id", id, sizeof id);
	if (rc == 0 && !args->detach)
		rc = job_wait(args, id, node, e);
	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0 && args->detach)
		(void)printf("image %s: job started (kedge job show %s)\n", args->words[0], id);
	else if (rc == 0)
		(void)printf("image %s: captured from vm %s\n", args->words[0], option_value(args, "--vm"));
	rpc_free(&answer);
	return rc;
}

static const struct command template_commands[] = {
	{"image capture", "NAME --vm VM [--disk NAME] [--copies N] [--decrypt] [--detach] [--dry-run]",
	 "make an image from a stopped VM's disk",
	 "  kedge image capture till-base --vm golden\n"
	 "  kedge vm create till-7 --image till-base\n"
	 "Remove the guest's identity first, with cloud-init clean or Sysprep. The first disk is copied, unless\n"
	 "--disk names another. The image belongs to the VM's project. On an encrypted site, it is\n"
	 "encrypted; --decrypt is needed only while an upgrade is incomplete.",
	 "--vm --disk --copies --decrypt --detach --dry-run", 1 | PREVIEWS, capture},
	{0},
};

static const struct cli_group groups[] = {{template_commands, .before = "image ls"}, {0}};

const struct cli_feature templates_cli[] = {{.groups = groups}};

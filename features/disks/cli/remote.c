/* SPDX-License-Identifier: Apache-2.0
 * Lists, formats and mounts the disks of any node, through the API. */
#include "features/disks/cli/pools.h"

#include "cli/objects/apply_outcome.h"
#include "cli/client/follow.h"
#include "cli/cluster/placement.h"
#include "cli/output/result_table.h"

#include <stdio.h>

#define POLL_EVERY (500 * USEC_PER_MS)
#define OUTAGE_MAX (60 * USEC_PER_SEC)

static bool has_text(const struct msgpack_object *map, const char *key, const char *text)
{
	char value[NAME_BYTES_MAX];

	return strcmp(text_of(map, key, value, sizeof value), text) == 0;
}

static void print_disks(const struct msgpack_object *result)
{
	const struct msgpack_object *change = unpack_key(result, "change");
	char pool[NAME_BYTES_MAX];

	if (has_text(change, "state", "running"))
		(void)printf("pool %s is being set up; the disks are listed after that\n",
			     text_of(change, "pool", pool, sizeof pool));
	else
		(void)result_view_print(&(struct result_view){"disks", .result = "BlockDevice"}, result);
}

int command_pool_disks(const struct args *args, struct err *e)
{
	return ask_and_print(args, "node.block_devices", ARGS(ARG_STR("node", args->n_words ? args->words[0] : NULL)),
			     print_disks, e);
}

static int find_disk(const struct args *args, char ret_id[NAME_BYTES_MAX], struct err *e)
{
	const char *given = args->words[1], *name = given + (strncmp(given, "/dev/", 5) == 0 ? 5 : 0);
	const struct msgpack_object *disk;
	struct rpc_answer answer = {0};
	int rc = ask_call(args, ASK_READ, "node.block_devices", ARGS(ARG_STR("node", args->node)), &answer, e);

	ret_id[0] = '\0';
	for (size_t i = 0; (disk = unpack_at(unpack_key(answer.result, "disks"), i)); i++)
		if (has_text(disk, "name", name) || has_text(disk, "id", given))
			(void)text_of(disk, "id", ret_id, NAME_BYTES_MAX);
	if (rc == 0 && has_text(unpack_key(answer.result, "change"), "state", "running"))
		rc = err_set(e, PROTO_E_CONFLICT, "the node is busy with another disk; try again");
	else if (rc == 0 && !ret_id[0])
		rc = err_set(e, PROTO_E_NOT_FOUND,
			     "disk '%s' not found; an ID changes with the disk's content (kedge pool disks)", given);
	rpc_free(&answer);
	return rc;
}

static int look_at_change(struct follow *f, struct err *e)
{
	const struct msgpack_object *change = unpack_key(f->result, "change");
	char text[ANSWER_BYTES_MAX];

	if (!has_text(change, "disk", f->ctx))
		return err_set(e, PROTO_E_CONFLICT, "pool '%s': the outcome is unknown; see kedge pool ls",
			       f->args->words[0]);
	if (has_text(change, "state", "failed"))
		return err_set(e, PROTO_E_CONFLICT, "pool '%s': %s", f->args->words[0],
			       text_of(change, "error", text, sizeof text));
	return has_text(change, "state", "done") ? 0 : err_set(e, PROTO_E_NOT_YET, "the disk is being set up");
}

static int change_disk(const struct args *args, const char *method, const struct arg *params, char *id, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_call(args, ASK_CHANGE, method, params, &answer, e);

	rpc_free(&answer);
	if (rc < 0)
		return rc;
	return cli_follow(&FOLLOW(args, look_at_change, .method = "node.block_devices", .ctx = id, .every = POLL_EVERY,
				  .params = ARGS(ARG_STR("node", args->node)), .outage_max = OUTAGE_MAX),
			  e);
}

static int create(const struct args *args, char *id, struct err *e)
{
	const struct arg *params =
		ARGS(ARG_STR("node", args->node), ARG_STR("disk", id), ARG_STR("pool", args->words[0]),
		     ARG_STR("filesystem", option_value(args, "--filesystem")),
		     ARG_BOOL("erase", option_flag(args, "--erase")));
	struct rpc_answer plan = {0};
	int rc = 0;

	if (!args->previews && confirm_is_wanted(args)) {
		rc = ask_call(args, ASK_DRY_RUN, "node.create_pool", params, &plan, e);
		if (rc == 0 && !args->json)
			print_plan(plan.result, true);
		rc = rc < 0 ? rc : confirm_on_terminal(args, args->words[0], e);
	} else if (!args->previews && option_flag(args, "--erase") && strcmp(id, args->words[1]) != 0) {
		rc = err_set(
			e, PROTO_E_INVALID,
			"names of disks change, so --erase without a prompt requires the disk's ID (kedge pool disks)");
	}
	rpc_free(&plan);
	return rc < 0 ? rc : change_disk(args, "node.create_pool", params, id, e);
}

int pool_create_on_node(const struct args *args, struct err *e)
{
	char id[NAME_BYTES_MAX];
	int rc = args->node ? find_disk(args, id, e) : err_set(e, PROTO_E_INVALID, "--erase requires --node");

	if (rc == 0)
		rc = create(args, id, e);
	if (rc == 0 && args->json)
		(void)printf("{\"pool\": \"%s\", \"created\": true}\n", args->words[0]);
	else if (rc == 0)
		(void)printf("pool %s: created\n", args->words[0]);
	return rc;
}

int pool_mount_on_node(const struct args *args, struct err *e)
{
	char id[NAME_BYTES_MAX];

	if (find_disk(args, id, e) < 0)
		return e->code;
	return change_disk(args, "node.mount_pool",
			   ARGS(ARG_STR("node", args->node), ARG_STR("disk", id), ARG_STR("pool", args->words[0])), id,
			   e);
}

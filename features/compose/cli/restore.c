/* SPDX-License-Identifier: Apache-2.0
 * kedge stack restore: a rebuild of only what belongs to one stack. */
#include "features/compose/cli/stack.h"

#include "cli/objects/job.h"
#include "cli/output/times.h"

#include <stdio.h>
#include <string.h>

static int choose_target(const struct args *args, char ret[NAME_BYTES_MAX], struct err *e)
{
	struct rpc_answer answer = {0};
	const struct msgpack_object *targets;
	int rc;

	if (option_value(args, "--target")) {
		text_fit(ret, NAME_BYTES_MAX, option_value(args, "--target"));
		return 0;
	}
	rc = ask_all_pages(args, "resource.list", "backup-target", "resources", &answer, e);
	targets = unpack_key(answer.result, "resources");
	(void)text_of(unpack_key(unpack_at(targets, 0), "spec"), "name", ret, NAME_BYTES_MAX);
	if (rc == 0 && unpack_count(targets) != 1)
		rc = err_set(e, PROTO_E_INVALID, "choose a backup target with --target (kedge backup-target ls)");
	rpc_free(&answer);
	return rc;
}

static void print_plan(const struct msgpack_object *plan)
{
	static const char *const titles[] = {"ACTION", "KIND", "NAME", "POINT", "NOTE"};
	static const char *const keys[] = {"action", "kind", "name", "time", "reason"};
	const struct msgpack_object *object;
	char text[CELL_BYTES];
	struct table t;

	(void)printf("The stack as it was defined at %s:\n", text_of(plan, "time", text, sizeof text));
	table_begin(&t, ARRAY_LEN(titles), titles);
	for (size_t i = 0; (object = unpack_at(unpack_key(plan, "objects"), i)); i++)
		for (size_t k = 0; k < ARRAY_LEN(keys); k++)
			table_cell(&t, "%s", *text_of(object, keys[k], text, sizeof text) ? text : "-");
	table_print(&t, "");
	(void)fflush(stdout);
}

static int restore(const struct args *args, const struct arg *params, const struct msgpack_object *plan, struct err *e)
{
	char id[NAME_BYTES_MAX], node[NAME_BYTES_MAX];
	struct rpc_answer answer = {0};
	int rc = confirm_is_wanted(args) ? confirm_on_terminal(args, args->words[0], e) : 0;

	if (rc == 0)
		rc = ask_call(args, ASK_CHANGE, "site.rebuild",
			      ARGS(ARG_ALL(params), ARG_COPY("repository", unpack_key(plan, "repository")),
				   ARG_COPY("point", unpack_key(plan, "point")),
				   ARG_BOOL("accept_data_loss", args->accept_data_loss)),
			      &answer, e);
	(void)text_of(answer.result, "id", id, sizeof id);
	rpc_free(&answer);
	return rc < 0 ? rc : job_wait(args, id, node, e);
}

int command_stack_restore(const struct args *args, struct err *e)
{
	char target[NAME_BYTES_MAX], utc[TIME_BYTES];
	struct rpc_answer plan = {0};
	int rc = time_check_point(option_value(args, "--at"), e) < 0 ? e->code : choose_target(args, target, e);
	const struct arg *params = ARGS(ARG_STR("target", target), ARG_STR("stack", args->words[0]),
					ARG_STR("at", time_in_utc(option_value(args, "--at"), utc)));

	if (rc == 0)
		rc = ask_call(args, ASK_SLOW, "site.rebuild_plan",
			      ARGS(ARG_ALL(params), ARG_STR("cluster", args->cluster),
				   ARG_IF(args->accept_data_loss, ARG_BOOL("accept_data_loss", true))),
			      &plan, e);
	if (rc == 0 && !args->json)
		print_plan(plan.result);
	if (rc == 0 && !args->dry_run)
		rc = restore(args, params, plan.result, e);
	if (rc == 0 && args->json)
		print_json(plan.result, 0);
	else if (rc == 0)
		(void)printf("stack %s: %s\n", args->words[0],
			     args->dry_run
				     ? "dry run: nothing was restored"
				     : "restored; the services that were running start in order (kedge stack show)");
	rpc_free(&plan);
	return rc;
}

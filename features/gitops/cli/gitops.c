/* SPDX-License-Identifier: Apache-2.0
 * kedge source sync. */
#include "cli/feature.h"
#include "cli/objects/apply_outcome.h"
#include "cli/client/follow.h"
#include "features/gitops/gitops.h"
#include "features/gitops/kinds/source.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define POLL_EVERY (100 * USEC_PER_MS)
#define SYNC_TIME  (330 * USEC_PER_SEC)

static int request_sync(const struct args *args, struct rpc_answer *ret, struct err *e)
{
	return ask_call(args, ASK_READ, "source.sync",
			ARGS(ARG_STR("name", args->words[0]), ARG_BOOL("force", args->force),
			     ARG_IF(args->dry_run, ARG_BOOL("dry_run", true))),
			ret, e);
}

static int look_at_check(struct follow *f, struct err *)
{
	const struct msgpack_object *status = unpack_key(f->result, "status");
	char state[NAME_BYTES_MAX];

	return flag_of(status, "syncing") || strcmp(text_of(status, "state", state, sizeof state), "pending") == 0
		       ? PROTO_E_NOT_YET
		       : 0;
}

static int await_check(const struct args *args, struct rpc_answer *ret, struct err *e)
{
	const char *name = args->words[0];
	struct follow f = {.args = args,
			   .method = "resource.get",
			   .params = ARGS(ARG_STR("kind", SOURCE_KIND), ARG_STR("name", name)),
			   .look = look_at_check,
			   .answer = ret,
			   .every = POLL_EVERY,
			   .pauses_first = true,
			   .end = wait_end(args, SYNC_TIME)};
	int rc = cli_follow(&f, e);

	if (rc == PROTO_E_NOT_YET)
		return err_set(e, rc, "source %s: the check is still in progress (kedge source show %s)", name, name);
	return rc;
}

static int print_outcome(const struct args *args, const struct msgpack_object *status, struct err *e)
{
	const struct msgpack_object *drift = unpack_key(status, "drift");
	char state[NAME_BYTES_MAX], text[sizeof e->text];
	const char *name = args->words[0];

	if (strcmp(text_of(status, "state", state, sizeof state), "paused") == 0)
		return err_set(e, PROTO_E_CONFLICT, "source %s is paused: resume it with kedge edit source %s", name,
			       name);
	if (text_of(status, "error", text, sizeof text)[0])
		return err_set(e, PROTO_E_CONFLICT, "source %s: %s", name, text);
	if (args->json) {
		print_json(status, 0);
		return 0;
	}
	(void)printf("source %s: %s, commit %.12s\n", name, state, text_of(status, "commit", text, sizeof text));
	for (size_t i = 0; i < unpack_count(drift); i++)
		(void)printf("  %s\n", text_copy(unpack_at(drift, i), text, sizeof text));
	return 0;
}

/* "  applies vm till: memory, run" */
static void print_applied(const struct msgpack_object *object, const struct msgpack_object *change)
{
	const struct msgpack_object *field;
	char text[REASON_BYTES_MAX];

	(void)printf("  applies %s", text_copy(object, text, sizeof text));
	for (size_t i = 0; (field = unpack_at(unpack_key(change, "fields"), i)); i++)
		(void)printf("%s %s", i ? "," : ":", text_of(field, "field", text, sizeof text));
	(void)printf("\n");
}

static int print_preview(const struct args *args, const struct msgpack_object *plan, struct err *e)
{
	const struct msgpack_object *item;
	char text[sizeof e->text];

	if (text_of(plan, "error", text, sizeof text)[0] || !plan)
		return err_set(e, PROTO_E_CONFLICT, "source %s: %s", args->words[0],
			       plan ? text : "the plan is outdated: try again");
	if (args->json) {
		print_json(plan, 0);
		return 0;
	}
	(void)printf("source %s: the plan for commit %.12s\n", args->words[0],
		     text_of(plan, "commit", text, sizeof text));
	for (size_t i = 0; (item = unpack_at(unpack_key(plan, "applies"), i)); i++)
		print_applied(item, unpack_at(unpack_key(plan, "changes"), i));
	for (size_t i = 0; (item = unpack_at(unpack_key(plan, "prunes"), i)); i++)
		(void)printf("  prunes %s\n", text_copy(item, text, sizeof text));
	print_effects(plan);
	return 0;
}

static int command_source_sync(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = request_sync(args, &answer, e);

	if (rc == 0 && isatty(STDERR_FILENO))
		(void)fprintf(stderr, "the leader is fetching the branch; kedge events lists the changes\n");
	if (rc == 0)
		rc = await_check(args, &answer, e);
	if (rc == 0 && args->dry_run)
		rc = print_preview(args, unpack_key(unpack_key(answer.result, "status"), "plan"), e);
	else if (rc == 0)
		rc = print_outcome(args, unpack_key(answer.result, "status"), e);
	rpc_free(&answer);
	return rc;
}

static const struct command gitops_commands[] = {
	{"source sync", "NAME [--force] [--dry-run]", "check the repository of a source now",
	 "Waits for the result, and fails if the branch is not applied. --force also corrects drift.\n"
	 "--dry-run shows what the newest commit would do, even while the source is paused.",
	 "--force --dry-run", 1, command_source_sync},
	{0},
};

static const struct cli_group cli_groups[] = {{gitops_commands, .before = "diff"}, {0}};

static const struct cli_section cli_sections[] = {{"Resources", " source "}, {0}};

static const struct cli_kind cli_kinds[] = {{&source_kind, .columns = {"state"}}, {0}};

const struct cli_feature gitops_cli[] = {{
	.groups = cli_groups,
	.sections = cli_sections,
	.kinds = cli_kinds,
	.read_directory = gitops_bundle_directory,
	.name_checkout = gitops_checkout_name,
}};

/* SPDX-License-Identifier: Apache-2.0
 * Sends a converted stack to the cluster, which decides how to update it, and shows the services as they start. */
#include "features/compose/cli/update.h"

#include "base/codec.h"
#include "cli/client/follow.h"
#include "cli/client/release.h"
#include "cli/objects/apply_outcome.h"
#include "cli/vms/logs.h"
#include "features/azure/azure.h"
#include "features/compose/cli/stack.h"
#include "features/compose/internal.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define INIT_PREFIX "kedge-init: "
#define MERGE_TIME  (300 * USEC_PER_SEC)

/* Below FEATURE_STACK_JOBS, the cluster would apply the documents without its checks. */
int stack_read_inventory(struct compose *c, const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	char former[NAME_BYTES_MAX];
	int rc = release_require(args, FEATURE_STACK_JOBS, "importing a Compose file", e);

	if (rc == 0)
		rc = ask_call(args, ASK_READ, "stack.inventory", ARGS(ARG_STR("name", c->name)), &answer, e);
	c->origin = compose_format(c, "%016llx",
				   (unsigned long long)fnv64(FNV64_START, c->directory, strlen(c->directory)));
	if (rc == 0)
		compose_use_inventory(c, answer.result);
	/* Unrelated stacks often are in directories of the same name, such as `docker`. */
	if (c->is_named_by_directory && *text_of(answer.result, "directory", former, sizeof former) &&
	    strcmp(former, c->origin) != 0)
		rc = err_set(e, PROTO_E_EXISTS,
			     "stack '%s' was imported from another directory: update it with --name %s, or choose "
			     "another --name",
			     c->name, c->name);
	rpc_free(&answer);
	return rc;
}

/* ---- following the services ---- */

/* The conflicts directly precede the line that ends the merge. */
static int look_at_log(struct follow *f, struct err *e)
{
	const struct command logs = {.words = "vm", .n_words = 1, .run = command_vm_logs};
	char done[2 * NAME_BYTES_MAX], disk[NAME_BYTES_MAX], *log = NULL, *last = NULL;

	(void)snprintf(done, sizeof done, INIT_PREFIX CONTAINER_FILES_DONE "%s",
		       text_of(f->result, "files_disk", disk, sizeof disk));
	(void)command_capture(&logs, f->args, &log, e);
	for (char *at = log; (at = strstr(at, done)); at++)
		last = at;
	if (!last) {
		free(log);
		return err_set(e, PROTO_E_NOT_YET, "applying its files");
	}
	while (last > log) {
		last[-1] = '\0';
		last = strrchr(log, '\n') ? strrchr(log, '\n') + 1 : log;
		if (!strstr(last, INIT_PREFIX "conflict: ") && !strstr(last, INIT_PREFIX "note: "))
			break;
		print_warning("vm %s: %s", f->name, strstr(last, INIT_PREFIX) + strlen(INIT_PREFIX));
	}
	free(log);
	return 0;
}

static void report_conflicts(const struct compose *c, const struct args *given, const char *name)
{
	json_t *files = value_at(compose_find_vm(c, name), "container.files");
	struct args args = *given;
	struct follow f = FOLLOW(&args, look_at_log, .method = "vm.files", .params = ARGS(ARG_STR("name", name)),
				 .kind = "vm", .name = name, .every = USEC_PER_SEC,
				 .end = clock_boottime() + MERGE_TIME, .display = FOLLOW_LINES_ON_TERMINAL);
	bool may_conflict = false;

	args.words[0] = name;
	args.json = false;
	for (size_t i = 0; i < json_array_size(files); i++)
		may_conflict |= is_one_of(text_at(json_array_get(files, i), "mode"), " writable overwrite ");
	if (may_conflict && cli_follow(&f, &(struct err){0}) < 0)
		print_warning("vm %s has not applied its files yet; kedge vm logs %s shows errors and conflicts", name,
			      name);
}

/* Returns the item of @list in @result that is about this object, and has @value at @key. */
static const struct msgpack_object *find_item(const struct msgpack_object *result, const char *list, const char *kind,
					      const char *name, const char *key, const char *value)
{
	const struct msgpack_object *item;
	char text[NAME_BYTES_MAX];

	for (size_t i = 0; (item = unpack_at(unpack_key(result, list), i)); i++)
		if (strcmp(text_of(item, "kind", text, sizeof text), kind) == 0 &&
		    strcmp(text_of(item, "name", text, sizeof text), name) == 0 &&
		    strcmp(text_of(item, key, text, sizeof text), value) == 0)
			break;
	return item;
}

static int follow_services(const struct compose *c, const struct args *given, const struct msgpack_object *result,
			   struct err *e)
{
	struct args args = *given;
	char vm[NAME_BYTES_MAX];
	struct stack s;
	int rc;

	args.words[0] = c->name;
	rc = stack_open(&args, &s, e);
	(void)fflush(stdout);
	for (size_t i = 0; rc == 0 && i < s.n_vms; i++) {
		bool restarts = find_item(result, "effects", "vm", stack_vm(&s, i, vm), "effect", "restart");

		if (!restarts && !find_item(result, "effects", "vm", vm, "effect", "start") &&
		    !(find_item(result, "changes", "vm", vm, "action", "create") &&
		      flag_of(unpack_at(s.vms, i), "run")))
			continue;
		(void)fprintf(stderr, "vm %s: %s\n", vm, restarts ? "restarting" : "starting");
		rc = wait_until_ready(&args, "vm", vm, e);
		if (rc == 0)
			report_conflicts(c, &args, vm);
	}
	stack_close(&s);
	return rc;
}

/* ---- applying ---- */

/* On a terminal, apply_text() shows an unmounted volume and prompts, which is the consent. */
static int send_stack(const struct compose *c, const struct args *given, bool restarts, bool is_trial,
		      struct rpc_answer *ret, struct err *e)
{
	struct args args = *given;
	struct buf text = {0};
	int rc;

	args.apply_params = ARGS(ARG_BOOL("start_stacks", true), ARG_BOOL("restart_stacks", restarts),
				 ARG_BOOL("unmount", confirm_is_wanted(given)));
	args.apply_result = &ret->bytes;
	args.dry_run = is_trial;
	args.is_quiet |= is_trial;
	args.must_be_new = !c->exists;
	args.no_wait |= c->exists; /* a service may be failing for lack of its restart */
	azure_write_yaml(c->documents, &text);
	rc = apply_text(&args, "the converted stack", "/", &text, &(bool){false}, e);
	if (rc == 0 && unpack_open(&ret->unpacked, ret->bytes.data, ret->bytes.len) == 0)
		ret->result = ret->unpacked.root;
	buf_free(&text);
	return rc;
}

/* The real request reports a failure of the dry run. */
static bool ask_for_restart(const struct compose *c, const struct args *args)
{
	struct rpc_answer plan = {0};
	const struct msgpack_object *waiting =
		send_stack(c, args, false, true, &plan, &(struct err){0}) == 0
			? find_item(plan.result, "effects", "stack", c->name, "effect", "restart")
			: nullptr;
	char text[ANSWER_BYTES_MAX];

	if (waiting)
		(void)fprintf(stderr, "Stack %s %s. Restart now?\n", c->name,
			      text_of(waiting, "text", text, sizeof text));
	rpc_free(&plan);
	return !waiting || confirmed(args, "yes");
}

int stack_apply(const struct compose *c, const struct args *args, struct err *e)
{
	bool restarts =
		c->exists && (option_flag(args, "--restart") || (confirm_is_wanted(args) && ask_for_restart(c, args)));
	struct rpc_answer answer = {0};
	int rc = send_stack(c, args, restarts, false, &answer, e);

	if (rc == 0 && restarts)
		rc = follow_services(c, args, answer.result, e);
	else if (rc == 0 && find_item(answer.result, "effects", "stack", c->name, "effect", "restart"))
		(void)fprintf(stderr, "To restart these services in order, import the stack with --restart.\n");
	rpc_free(&answer);
	return rc;
}

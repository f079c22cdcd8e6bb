/* SPDX-License-Identifier: Apache-2.0
 * `kedge vm deleted`, `kedge vm undelete` and `kedge vm erase`. */
#include "cli/feature.h"

#include "cli/objects/apply_outcome.h"
#include "cli/arguments/size.h"
#include "cli/output/times.h"
#include "cli/output/result_table.h"

#include <stdio.h>
#include <string.h>

static void add_own_cell(struct table *t, const char *key, const struct msgpack_object *vm)
{
	const struct msgpack_object *volumes = unpack_key(vm, "volumes");
	char text[CELL_BYTES];
	struct buf names = {0};

	if (strcmp(key, "erase_at") == 0) {
		table_cell(t, "%s", *text_of(vm, key, text, sizeof text) ? text : "never");
		return;
	}
	for (size_t i = 0; i < unpack_count(volumes); i++)
		buf_printf(&names, "%s%s", i ? ", " : "", text_of(unpack_at(volumes, i), "name", text, sizeof text));
	table_cell(t, "%s", names.len ? (const char *)names.data : "-");
	buf_free(&names);
}

static int list(const struct args *args, struct err *e)
{
	static const struct result_view view = {"vms", "DeletedVm", "No deleted VMs.", add_own_cell,
						.has_projects = true};
	struct rpc_answer answer = {0};
	int rc = ask_call(args, ASK_READ, "vm.deleted", NULL, &answer, e);

	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0)
		(void)result_view_print(&view, answer.result);
	if (number_of(answer.result, "omitted"))
		print_warning("%u more are not listed", (unsigned)number_of(answer.result, "omitted"));
	rpc_free(&answer);
	return rc;
}

static void report(const struct args *args, const struct msgpack_object *result, const char *name, const char *done)
{
	if (args->json) {
		print_json(result, 0);
		return;
	}
	(void)printf("vm %s: %s\n", name, done);
	print_effects(result);
}

static void pack_words(const char *text, struct pack *p)
{
	pack_array(p);
	while (text && *text) {
		size_t n = strcspn(text, ",");
		char word[NAME_BYTES_MAX];

		(void)snprintf(word, sizeof word, "%.*s", (int)n, text);
		pack_str(p, word);
		text += n + (text[n] == ',');
	}
	pack_end(p);
}

static int undelete(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	char name[NAME_BYTES_MAX];
	struct buf without = {0};
	int rc;

	pack_words(option_value(args, "--without"), &(struct pack){.out = &without});
	rc = ask_call(args, ASK_CHANGE, "vm.undelete",
		      ARGS(ARG_STR("name", args->words[0]), ARG_BOOL("no_start", option_flag(args, "--no-start")),
			   ARG_PACKED("without", &without)),
		      &answer, e);
	if (!*text_of(answer.result, "name", name, sizeof name)) /* the request was repeated */
		text_fit(name, sizeof name, args->words[0]);
	if (rc == 0)
		report(args, answer.result, name, "undeleted");
	rpc_free(&answer);
	buf_free(&without);
	return rc == 0 && args->wait ? wait_until_so(args, "vm", name, e) : rc;
}

static int request_erasure(const struct args *args, const struct arg *params, struct err *e)
{
	struct rpc_answer plan = {0}, answer = {0};
	int rc = confirm_is_wanted(args) ? ask_call(args, ASK_DRY_RUN, "vm.erase", params, &plan, e) : 0;

	if (rc == 0)
		rc = confirm_plan(args, plan.result, args->words[0], e);
	if (rc == 0)
		rc = ask_call(args, ASK_CHANGE, "vm.erase", params, &answer, e);
	if (rc == 0)
		report(args, answer.result, args->words[0], args->cancel ? "its data is kept" : "erasure scheduled");
	rpc_free(&plan);
	rpc_free(&answer);
	return rc;
}

static int erase(const struct args *args, struct err *e)
{
	const char *after = option_value(args, "--after");
	bool with_snapshots = option_flag(args, "--snapshots");
	uint64_t seconds = 0;

	if (args->cancel && (after || with_snapshots))
		return err_set(e, PROTO_E_INVALID, "--cancel erases nothing; omit --after and --snapshots");
	if (after && strcmp(after, "0") != 0 && !duration_parse(after, &seconds))
		return err_set(e, PROTO_E_INVALID, "invalid --after '%.40s': use a duration such as 12h, or 0", after);
	return request_erasure(args,
			       ARGS(ARG_STR("name", args->words[0]), ARG_IF(after, ARG_U64("after_sec", seconds)),
				    ARG_BOOL("snapshots", with_snapshots), ARG_BOOL("cancel", args->cancel)),
			       e);
}

static const struct command undelete_commands[] = {
	{"vm erase", "NAME|UUID [--after 24h] [--snapshots] [--cancel] [--dry-run]",
	 "delete a VM, and erase its disks a day later",
	 "Until then, kedge vm undelete brings it back, and --cancel keeps the data of the deleted VM.\n"
	 "--after 0 forces the VM off and erases immediately. --snapshots includes its snapshots in the cluster.\n"
	 "Backups, protected volumes, and volumes that are attached or exported meanwhile remain.",
	 "--after --snapshots --cancel --dry-run", 1 | PREVIEWS, erase},
	{"vm deleted", "[--stale]", "list the deleted VMs whose disks remain", "", "--stale", 0, list},
	{"vm undelete", "NAME|UUID [--without PART,...] [--no-start] [--wait] [--dry-run]",
	 "bring back a deleted VM on its disks",
	 "  kedge vm undelete till\n"
	 "The VM has its definition, UUID, MAC and IP addresses, TPM, snapshots and backups again, and starts if\n"
	 "it was running. --without leaves out what is no longer available: addresses, networks, cdrom,\n"
	 "passthrough or placement.",
	 "--without --no-start --wait --dry-run", 1 | PREVIEWS, undelete},
	{0},
};

static const struct cli_group groups[] = {{undelete_commands, .before = "vm screen"}, {0}};

static const struct cli_option options[] = {
	{.name = "--after", .has_value = true},
	{.name = "--snapshots"},
	{.name = "--without", .has_value = true},
	{.name = "--no-start"},
	{0},
};

const struct cli_feature undelete_cli[] = {{.groups = groups, .options = options}};

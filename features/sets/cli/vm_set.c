/* SPDX-License-Identifier: Apache-2.0
 * kedge vm-set show, scale, wait and drained. */
#include "cli/feature.h"

#include "cli/objects/apply_outcome.h"
#include "cli/cluster/placement.h"
#include "features/sets/kinds/vm_set.h"
#include "proto/resource/resource.h"
#include "features/containers/cli/containers.h"
#include "cli/output/result_table.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define WAIT_USUAL (3600 * USEC_PER_SEC)

static int fetch(const struct args *args, const char *name, struct rpc_answer *ret, struct err *e)
{
	return ask_call(args, ASK_READ, "resource.get", ARGS(ARG_STR("kind", VM_SET_KIND), ARG_STR("name", name)), ret,
			e);
}

static void describe_progress(const struct msgpack_object *status, char ret[CELL_BYTES])
{
	char state[NAME_BYTES_MAX];

	(void)snprintf(ret, CELL_BYTES, "%s: %u desired, %u ready, %u updated",
		       text_of(status, "state", state, sizeof state), (unsigned)number_of(status, "desired"),
		       (unsigned)number_of(status, "ready"), (unsigned)number_of(status, "updated"));
}

static void add_template(struct table *t, const char *key, const struct msgpack_object *member)
{
	table_cell(t, "%s", flag_of(member, key) ? "current" : "outdated");
}

static void print_set(const char *name, const struct msgpack_object *status)
{
	char text[ANSWER_BYTES_MAX];
	uint64_t forecast;

	describe_progress(status, text);
	(void)printf("vm-set %s is %s\n", name, text);
	if (text_of(status, "error", text, sizeof text)[0])
		(void)printf("Error: %s\n", text);
	if (text_of(status, "limit", text, sizeof text)[0])
		(void)printf("Limit: %s\n", text);
	if (text_of(status, "scaled", text, sizeof text)[0])
		(void)printf("Last scaling: %s\n", text);
	if (text_of(status, "next_period", text, sizeof text)[0])
		(void)printf("Next period: %s\n", text);
	if (unpack_u64(unpack_key(status, "forecast_percent"), &forecast))
		(void)printf("Forecast load: %u%% of one member\n", (unsigned)forecast);
	(void)printf("Definition: kedge get vm-set %s\n\n", name);
	(void)result_view_print(&(struct result_view){"members", "VmSetMember", .add_own_cell = add_template}, status);
}

static int show(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = fetch(args, args->words[0], &answer, e);

	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0)
		print_set(args->words[0], unpack_key(answer.result, "status"));
	rpc_free(&answer);
	return rc;
}

static int command_wait(const struct args *args, struct err *e)
{
	int rc = wait_until_ready(args, VM_SET_KIND, args->words[0], e);

	if (rc == 0 && args->json)
		(void)printf("{}\n");
	return rc;
}

static int command_scale(const struct args *args, struct err *e)
{
	struct args conditional = *args;
	struct document *doc = NULL;
	struct buf text = {0};
	char *end;
	unsigned long count = strtoul(args->words[1], &end, 10);
	size_t n;
	int rc;

	if (*end || !isdigit((unsigned char)args->words[1][0]) || count > VM_SET_COUNT_MAX)
		return err_set(e, PROTO_E_INVALID, "COUNT must be the total number of members, from 0 to %d",
			       VM_SET_COUNT_MAX);
	rc = edit_fetch(&conditional, VM_SET_KIND, args->words[0], &text, e);
	if (rc == 0 && documents_read("<vm-set>", "/", &text, NULL, &doc, &n, e) < 0)
		rc = PROTO_E_INVALID;
	if (rc == 0 && ((struct vm_set_spec *)(void *)doc->spec)->scale.max)
		rc = err_set(e, PROTO_E_CONFLICT,
			     "the set scales automatically: change scale with kedge edit vm-set %s", args->words[0]);
	if (rc == 0) {
		((struct vm_set_spec *)(void *)doc->spec)->count = (uint32_t)count;
		text.len = 0;
		kind_write(&vm_set_kind, doc->spec, &text);
		if (count == 1) /* a default is not written, and an omitted count stays */
			buf_printf(&text, "count: 1\n");
		rc = edit_apply(&conditional, "<vm-set>", &text, e);
	}
	free(doc);
	buf_free(&text);
	return rc;
}

static int command_drained(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_call(args, ASK_CHANGE, "vm-set.drained",
			  ARGS(ARG_STR("name", args->words[0]), ARG_STR("member", args->words[1])), &answer, e);

	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0)
		(void)printf("vm-set %s: %s may be removed\n", args->words[0], args->words[1]);
	rpc_free(&answer);
	return rc;
}

static int complete(const struct args *args, void *spec, struct err *e)
{
	struct vm_set_spec *set = spec;

	if (!set->template.container.image[0])
		return 0;
	return container_complete_template(args, VM_SET_KIND, set->name, set->project, &set->template, e);
}

static const struct command vm_set_commands[] = {
	{"vm-set show", "NAME [--stale]", "show the state of a VM set and its members", "", "--stale", 1, show},
	{"vm-set scale", "NAME COUNT [--wait] [--dry-run]", "change the number of members",
	 "The disks of removed members are erased, unless the set has keep-disks.", "--wait --dry-run", 2,
	 command_scale},
	{"vm-set wait", "NAME", "wait until all members are ready and updated",
	 "Fails if the update is halted or a member is refused.", "", 1, command_wait},
	{"vm-set drained", "NAME MEMBER [--dry-run]", "let the set remove a member that is leaving",
	 "A set with drain-timeout waits for this. The Kubernetes driver reports it once it has evicted the pods.",
	 "--dry-run", 2 | PREVIEWS, command_drained},
	{0},
};

static const struct cli_group cli_groups[] = {{vm_set_commands, .before = "balance"}, {0}};

static const struct cli_section cli_sections[] = {{"VM sets", " vm-set "}, {0}};

static const struct cli_kind cli_kinds[] = {
	{&vm_set_kind, .columns = {"state", "desired", "ready", "updated"},
	 .deleted = " with its members (their disks remain as volumes)", .complete = complete, .is_awaited = true,
	 .wait_sec = WAIT_USUAL / USEC_PER_SEC},
	{0},
};

const struct cli_feature sets_cli[] = {{
	.groups = cli_groups,
	.sections = cli_sections,
	.kinds = cli_kinds,
}};

/* SPDX-License-Identifier: Apache-2.0
 * `kedge node disks`. */
#include "cli/feature.h"
#include "cli/cluster/placement.h"
#include "cli/output/result_table.h"
#include "features/disks/cli/pools.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

static void add_own_cell(struct table *t, const char *key, const struct msgpack_object *device)
{
	static const char *const holds[] = {"-", "state", "volumes", "volumes, state"};
	const char *unit = strcmp(key, "wear_percent") == 0 ? "%" : strcmp(key, "health_age_sec") == 0 ? " s" : " C";
	uint64_t value;

	if (strcmp(key, "has_volumes") == 0)
		table_cell(t, "%s", holds[2 * flag_of(device, key) + flag_of(device, "has_state")]);
	else if (unpack_u64(unpack_key(device, key), &value))
		table_cell(t, "%" PRIu64 "%s", value, unit);
	else
		table_cell(t, "-");
}

static void print_errors_of_pools(const struct msgpack_object *pools)
{
	const struct msgpack_object *pool;
	char name[NAME_BYTES_MAX], state[NAME_BYTES_MAX];

	for (size_t i = 0; (pool = unpack_at(pools, i)); i++)
		if (number_of(pool, "errors"))
			(void)printf("errors in pool %s: %" PRIu64 "%s\n", text_of(pool, "name", name, sizeof name),
				     number_of(pool, "errors"),
				     strcmp(text_of(pool, "state", state, sizeof state), "failing") == 0
					     ? " (the disk keeps failing)"
					     : "");
}

static void print_report(const struct msgpack_object *report)
{
	uint64_t unchecked = number_of(report, "unchecked_bytes");

	(void)result_view_print(&(struct result_view){"devices", "DiskHealth", .add_own_cell = add_own_cell}, report);
	(void)printf("\nerrors in replicas: %" PRIu64 "%s\n", number_of(report, "errors"),
		     flag_of(report, "is_failing") ? " (the disk keeps failing)" : "");
	print_errors_of_pools(unpack_key(report, "pools"));
	if (unchecked)
		(void)printf("checksums: missing for up to %" PRIu64 " MiB\n", ((unchecked - 1) >> 20) + 1);
	else
		(void)printf("checksums: complete\n");
}

static void print_cleared(const struct msgpack_object *result)
{
	(void)printf("errors cleared: %" PRIu64 "\n", number_of(result, "cleared"));
}

static int preview_clear(const struct args *args, const char *node, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_call(args, ASK_CHANGE, "node.clear_disk_errors", ARGS(ARG_STR("node", node)), &answer, e);

	rpc_free(&answer);
	return rc;
}

static int node_disks(const struct args *args, struct err *e)
{
	const char *node = args->n_words > 0 ? args->words[0] : NULL;

	if (option_flag(args, "--clear") && args->previews)
		return preview_clear(args, node, e);
	if (option_flag(args, "--clear"))
		return ask_and_print(args, "node.clear_disk_errors", ARGS(ARG_STR("node", node)), print_cleared, e);
	return ask_and_print(args, "node.disks", ARGS(ARG_STR("node", node)), print_report, e);
}

static const struct command disk_commands[] = {
	{"node disks", "[NODE] [--clear [--dry-run]]", "show the health of a node's disks",
	 "The health is unknown without smartmontools, and for disks without SMART. --clear resets the count\n"
	 "of errors of every pool, so that a disk that kept failing gets replicas again.",
	 "--clear --dry-run", 1 | MAY_LACK_LAST | PREVIEWS, node_disks},
	{"node discard-kept", "NODE --accept-data-loss [--dry-run]",
	 "erase the kept replicas of a node (discards data)",
	 "They may have writes that the current data lacks, so check that first. It also erases those that were set\n"
	 "aside, and skips volumes without an intact primary.",
	 "--accept-data-loss --dry-run", 1 | PREVIEWS, command_node_discard_kept},
	{"node abandon", "NODE --accept-data-loss [--yes] [--dry-run]",
	 "continue from outdated replicas without a dead node (loses data)",
	 "Use this when the node has the only in-sync replicas, is powered off, and will not return in time. If\n"
	 "its disk has survived, kedge pool import loses nothing. --dry-run shows what each disk would lose, and\n"
	 "its newest backup. The command confirms that the node is off, forces the outdated replicas, and lets\n"
	 "their VMs start. It skips a VM that has a disk with only a half-resynced replica, or with none.\n"
	 "The node stays a member. If it returns, its replicas are kept.",
	 "--accept-data-loss --yes --dry-run", 1 | PREVIEWS, command_node_abandon},
	{0},
};

static const struct cli_group groups[] = {
	{disk_commands, .before = "node devices"}, {pool_commands, .before = "image add"}, {0}};
static const struct cli_option options[] = {{.name = "--clear"},
					    {.name = "--erase"},
					    {.name = "--filesystem", .has_value = true},
					    {.name = "--only", .has_value = true},
					    {0}};
static const struct cli_section sections[] = {{"Storage", " pool "}, {0}};
static const struct cli_report reports[] = {{"cluster/pools.json", "pool.list"}, {0}};

const struct cli_feature disks_cli[] = {
	{.groups = groups, .options = options, .sections = sections, .reports = reports}};

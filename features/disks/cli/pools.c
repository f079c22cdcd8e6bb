/* SPDX-License-Identifier: Apache-2.0
 * `kedge pool`. */
#include "features/disks/cli/pools.h"

#include "cli/cluster/placement.h"
#include "cli/output/result_table.h"

#include <stdio.h>

static void add_content(struct table *t, const char *key, const struct msgpack_object *files)
{
	char text[NAME_BYTES_MAX];

	table_cell(t, "%s%s", text_of(files, key, text, sizeof text),
		   flag_of(files, "is_set_aside") ? ", set aside" : "");
}

static void print_unused(const struct msgpack_object *pool)
{
	char node[NAME_BYTES_MAX];

	if (unpack_count(unpack_key(pool, "unused")) == 0)
		return;
	(void)printf("\nunused files on %s:\n", text_of(pool, "node", node, sizeof node));
	(void)result_view_print(&(struct result_view){"unused", "UnusedFiles", .add_own_cell = add_content}, pool);
}

static int ask(const struct args *args, const char *method, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_and_maybe_print(args, method, &answer, e);

	if (rc > 0)
		(void)result_view_print(&(struct result_view){"pools", .result = "Pool"}, answer.result);
	for (size_t i = 0; rc > 0 && args->n_words && i < unpack_count(unpack_key(answer.result, "pools")); i++)
		print_unused(unpack_at(unpack_key(answer.result, "pools"), i));
	rpc_free(&answer);
	return rc < 0 ? rc : 0;
}

static int list(const struct args *args, struct err *e)
{
	return ask(args, "pool.list", e);
}

static int show(const struct args *args, struct err *e)
{
	return ask(args, "pool.show", e);
}

const struct command pool_commands[] = {
	{"pool ls", "", "list the storage pools of all nodes",
	 "RESERVED is the total size of the pool's volumes, and AVAILABLE what further ones may take.", "--stale", 0,
	 list},
	{"pool show", "NAME", "show a storage pool on each node that has it",
	 "It also lists the files that no volume uses.", "--stale", 1, show},
	{"pool disks", "[NODE]", "list a node's disks, their content and their use",
	 "The ID stands for one disk with its present content. It changes when either does, and at each boot.", "",
	 1 | MAY_LACK_LAST, command_pool_disks},
	{"pool create", "NAME DEVICE [--node NODE [--erase]] [--filesystem xfs|ext4] [--dry-run]",
	 "format a disk as a storage pool",
	 "Run it for each node that should have the pool: as an admin with --node, or as root on that node. It\n"
	 "refuses a device that is in use, and without --erase one that has a partition table, a file system or\n"
	 "another signature. With --node, DEVICE is a name or an ID from kedge pool disks; in a script, --erase\n"
	 "requires the ID. The pool is added to /etc/fstab, and the host also boots without it.\n"
	 "  kedge pool create hdd sdb --node n2\n"
	 "  kedge pool create hdd /dev/disk/by-id/ata-EXAMPLE\n"
	 "  kedge volume set video pool=hdd",
	 "--node --erase --filesystem --dry-run", 2 | PREVIEWS, command_pool_create},
	{"pool import", "NAME [DEVICE] [--node NODE] [--only ID] [--dry-run]",
	 "use the replicas on a disk from another node or cluster",
	 "With DEVICE, it mounts the pool and adds it to /etc/fstab; use --node, or run it as root on that node.\n"
	 "Mount a former default pool at /var/lib/kedge/volumes yourself, before kedge init or kedge join.\n"
	 "A replica of a known volume returns to it, and is kept if it may have other data. Any other becomes a new\n"
	 "volume. Nothing is copied. --only takes an ID from kedge pool show.\n"
	 "If a node's system disk has died, replace the node (kedge token --replace), and import its pools there.\n"
	 "  kedge pool import hdd /dev/disk/by-id/ata-EXAMPLE",
	 "--node --only --dry-run", 2 | MAY_LACK_LAST | PREVIEWS, command_pool_import},
	{"pool rm", "NAME [--force] [--dry-run]", "remove a storage pool from this host",
	 "It unmounts the pool and removes it from /etc/fstab, but erases nothing. It refuses a pool that has\n"
	 "replicas or cannot be read; --force removes it anyway, and names the volumes that depend on its disk.",
	 "--force --dry-run", 1 | PREVIEWS, command_pool_rm},
	{0},
};

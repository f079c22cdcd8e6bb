/* SPDX-License-Identifier: Apache-2.0
 * The common primary of a stopped VM's disks. */
#include "agent/scheduler/scheduler.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static struct scheduler_node nodes[3];
static struct scheduler_disk disks[2];
static const struct scheduler_view view = {.n_nodes = ARRAY_LEN(nodes), .nodes = nodes};

/* Both disks are in sync everywhere. Their primaries are 2 and 3. */
static int set_up(void **)
{
	for (node_id_t node = 1; node <= ARRAY_LEN(nodes); node++)
		nodes[node - 1] = (struct scheduler_node){.node = node, .is_up = true, .has_engine = true};
	for (size_t i = 0; i < ARRAY_LEN(disks); i++) {
		disks[i] = (struct scheduler_disk){.primary = (node_id_t)i + 2, .n_replicas = ARRAY_LEN(nodes)};
		for (node_id_t node = 1; node <= ARRAY_LEN(nodes); node++)
			disks[i].replicas[node - 1] =
				(struct scheduler_replica){.node = node, .good = true, .in_sync = true};
	}
	return 0;
}

static node_id_t common(void)
{
	return scheduler_common_primary(&view, disks, ARRAY_LEN(disks));
}

static void a_current_primary_is_preferred(void **)
{
	assert_int_equal(common(), 2);
	disks[1].replicas[1].good = false;
	assert_int_equal(common(), 3);
	nodes[2].is_away = true;
	assert_int_equal(common(), 1);
	disks[1].primary = 1;
	assert_int_equal(common(), 1);
	nodes[0].unsound = true;
	assert_int_equal(common(), 0);
}

static void an_unavailable_primary_is_awaited(void **)
{
	nodes[2].is_up = false;
	assert_int_equal(common(), 0);
	nodes[2].is_up = true;
	disks[1].replicas[2].closed = true;
	assert_int_equal(common(), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup(a_current_primary_is_preferred, set_up),
		cmocka_unit_test_setup(an_unavailable_primary_is_awaited, set_up),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

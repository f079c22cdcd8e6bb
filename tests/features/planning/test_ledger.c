/* SPDX-License-Identifier: Apache-2.0
 * The usage ledgers of three nodes, through outages, wrong clocks and damage. */
#include "features/planning/ledger.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#define NODES 3
#define DAY   20000
#define START ((DAY + 1ull) * DAY_SEC - 1000)

static struct ledger_row vm = {.project = "shop",
			       .counters = {[USAGE_VCPUS] = 2, [USAGE_DISK] = 1, [USAGE_WANTED] = 1}};
static const struct ledger_table rates = {&vm, 1};
static struct ledger nodes[NODES];
static char dirs[NODES][64];
static uint64_t now;

static int set_up(void **)
{
	now = START;
	for (size_t i = 0; i < NODES; i++) {
		(void)snprintf(dirs[i], sizeof dirs[i], "/tmp/kedge-ledger-XXXXXX");
		ledger_open(&nodes[i], mkdtemp(dirs[i]), now);
		ledger_advance(&nodes[i], now, &rates, false);
	}
	return 0;
}

static const char *path_of(size_t node, unsigned slot)
{
	static char path[256];

	(void)snprintf(path, sizeof path, "%s/usage-%u", dirs[node], slot);
	return path;
}

static int tear_down(void **)
{
	for (size_t i = 0; i < NODES; i++) {
		for (unsigned slot = 0; slot < USAGE_DAYS_MAX; slot++)
			(void)unlink(path_of(i, slot));
		assert_int_equal(rmdir(dirs[i]), 0);
		free(nodes[i].open.table.rows);
	}
	return 0;
}

static void run(uint64_t seconds, size_t absent)
{
	for (uint64_t end = now + seconds; now < end;) {
		now += 5;
		for (size_t i = 0; i < NODES; i++)
			if (i != absent)
				ledger_advance(&nodes[i], now, &rates, false);
	}
}

static void crash(size_t node)
{
	free(nodes[node].open.table.rows);
	ledger_open(&nodes[node], dirs[node], now);
}

static void repair(size_t node, size_t peer)
{
	struct buf frame = {0};

	ledger_request(&nodes[node], &frame);
	for (size_t turn = 0; frame.len > 0; turn++) {
		struct buf response = {0};

		assert_true(turn < 20);
		ledger_receive(&nodes[turn % 2 ? node : peer], &frame, now, &response);
		buf_free(&frame);
		frame = response;
	}
}

static uint64_t total(size_t node, enum usage_counter counter)
{
	uint64_t sum = 0;

	for (uint32_t number = DAY; number < DAY + 10; number++) {
		struct ledger_day day;

		ledger_read(&nodes[node], number, &day);
		sum += day.table.n ? day.table.rows[0].counters[counter] : 0;
		free(day.table.rows);
	}
	return sum;
}

static void outages_of_single_nodes_lose_nothing(void **)
{
	unsigned short random[3] = {1, 2, 3};

	for (size_t round = 0; round < 60; round++) {
		size_t node = (size_t)nrand48(random) % NODES;

		run(100 * (1 + (uint64_t)nrand48(random) % 200), node);
		if (nrand48(random) % 2)
			crash(node);
		run(100 * ((uint64_t)nrand48(random) % 2), NODES);
		repair((node + 1) % NODES, node);
		repair(node, (node + 1) % NODES);
		run(100, NODES);
		assert_int_equal(total(node, USAGE_VCPUS), 2 * (now - START));
		assert_int_equal(total(node, USAGE_DOWN), 0);
	}
}

static void an_outage_of_all_is_wanted_time_unless_it_was_planned(void **)
{
	run(100, NODES);
	ledger_advance(&nodes[1], now, &rates, true);
	now += 200000;
	for (size_t i = 0; i < 2; i++) {
		assert_int_equal(ledger_save(&nodes[i], false, &(struct err){0}), 0);
		crash(i);
		ledger_advance(&nodes[i], now, &rates, false);
		assert_int_equal(total(i, USAGE_VCPUS), 200);
		assert_int_equal(total(i, USAGE_DISK), 200100);
		assert_int_equal(total(i, USAGE_WANTED), i ? 100 : 200100);
	}
}

static void a_clock_that_goes_back_counts_nothing_twice(void **)
{
	run(2000, NODES);
	now = START;
	run(3000, NODES);
	assert_int_equal(total(0, USAGE_VCPUS), 6000);
	assert_int_equal(total(0, USAGE_DOWN), 0);
}

static void a_damaged_day_is_fetched_again(void **)
{
	run(2000, NODES);
	assert_int_equal(truncate(path_of(0, DAY % USAGE_DAYS_MAX), 20), 0);
	assert_int_equal(total(0, USAGE_VCPUS), 2000);
	repair(0, 1);
	assert_int_equal(total(0, USAGE_VCPUS), 4000);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(outages_of_single_nodes_lose_nothing, set_up, tear_down),
		cmocka_unit_test_setup_teardown(an_outage_of_all_is_wanted_time_unless_it_was_planned, set_up,
						tear_down),
		cmocka_unit_test_setup_teardown(a_clock_that_goes_back_counts_nothing_twice, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_damaged_day_is_fetched_again, set_up, tear_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

/* SPDX-License-Identifier: Apache-2.0
 * A rolling reboot is judged by its progress, over times that no cluster test has. */
#include "agent/power/deadline.h"
#include "features/updates/kinds/host_update.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#define HOUR (3600 * USEC_PER_SEC)

/* The hour in which it times out, if a migration and a resync each advance for so many hours. */
static uint64_t end_of(bool is_update, usec_t duration, uint64_t migration, uint64_t resync)
{
	struct power_progress p = {0};

	for (uint64_t h = 0;; h++) {
		power_progress_note(&p, 1000 - (h < resync ? h : resync), h <= migration, h * HOUR);
		if (power_is_overdue(&p, is_update, duration, h * HOUR))
			return h;
	}
}

static void the_default_runs_from_the_last_progress(void **)
{
	static struct host_update_spec update;

	kind_defaults(&host_update_kind, &update);
	assert_int_equal(end_of(false, HOUR, 0, 0), 1);
	assert_int_equal(end_of(false, HOUR, 3, 0), 4);
	assert_int_equal(end_of(false, HOUR, 0, 22), 23);
	assert_int_equal(end_of(true, update.deadline, 0, 22), 24);
	assert_int_equal(end_of(false, HOUR, 999, 999), 168);
}

static void another_deadline_is_fixed(void **)
{
	assert_int_equal(end_of(false, 2 * HOUR, 22, 22), 2);
	assert_int_equal(end_of(true, HOUR, 22, 22), 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(the_default_runs_from_the_last_progress),
					   cmocka_unit_test(another_deadline_is_fixed)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

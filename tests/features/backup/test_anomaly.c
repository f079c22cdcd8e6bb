/* SPDX-License-Identifier: Apache-2.0
 * The rule for unusual backups, over series of points. */
#include "features/backup/anomaly.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

static struct store_watch w;
static uint64_t number;

/* The last of @n_disks has 100 GiB, of which so many are new. True: the point is unusual. */
static bool back_up(size_t n_disks, uint64_t new_gib, uint64_t compressed_gib)
{
	struct repository_change disks[2] = {{.data_bytes = 1ULL << 44}};
	struct store_watch next = w;

	disks[n_disks - 1] = (struct repository_change){100ULL << 30, new_gib << 30, compressed_gib << 30};
	if (anomaly_observe(&next, ++number, 0, disks, n_disks))
		w = next;
	return w.held_before == number;
}

static int first_backup(void **)
{
	w = (struct store_watch){0};
	number = 0;
	return back_up(1, 100, 100);
}

static void needs_both_signs_and_hides_behind_neither(void **)
{
	assert_false(back_up(1, 100, 79));
	assert_false(back_up(1, 24, 24));
	assert_true(back_up(1, 60, 60));
}

static void an_attack_never_becomes_usual(void **)
{
	for (int i = 0; i < 100; i++) {
		assert_true(back_up(1, 30, 30));
		assert_false(back_up(1, 20, 20));
		assert_int_equal(w.held_before, number - 1);
	}
	anomaly_release(&w, false);
	assert_true(back_up(1, 30, 30));
}

static void an_expected_change_is_usual_while_it_recurs(void **)
{
	assert_true(back_up(1, 100, 100));
	anomaly_release(&w, true);
	for (int day = 1; day < 100; day++)
		assert_false(day % 7 == 0 && day < 70 ? back_up(1, 100, 100) : back_up(1, 1, 1));
	assert_true(back_up(1, 100, 100));
}

static void each_disk_has_its_own_history(void **)
{
	assert_false(back_up(2, 100, 100));
	assert_true(back_up(2, 100, 100));
	assert_non_null(strstr(w.finding, "100% of the data on disk 2"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup(needs_both_signs_and_hides_behind_neither, first_backup),
		cmocka_unit_test_setup(an_attack_never_becomes_usual, first_backup),
		cmocka_unit_test_setup(an_expected_change_is_usual_while_it_recurs, first_backup),
		cmocka_unit_test_setup(each_disk_has_its_own_history, first_backup),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

/* SPDX-License-Identifier: Apache-2.0
 * The choice between a link and the LAN by their speeds. */
#include "features/links/choice.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#define ALL UINT64_MAX

enum { LINK, LAN, BOTH };

static int choice(unsigned link_speed, unsigned lan_speed, path_history_t lan, int current)
{
	const path_history_t histories[] = {ALL, lan};

	return path_choose(histories, BOTH, paths_outpaced(histories, (unsigned[]){link_speed, lan_speed}, BOTH),
			   current);
}

static void a_much_slower_link_is_the_spare(void **)
{
	assert_int_equal(choice(100, 1000, ALL, LINK), LAN);
	assert_int_equal(choice(100, 1000, 0, LAN), LINK);
	assert_int_equal(choice(1000, 2500, ALL, LAN), LINK);
	assert_int_equal(choice(0, 1000, ALL, LAN), LINK);
	assert_int_equal(path_choose((path_history_t[]){ALL, 0}, BOTH, 1 << LINK, LAN), LINK);
}

static void neither_loss_nor_a_busy_peer_is_lag(void **)
{
	const path_history_t clean[] = {ALL, ALL}, one_late[] = {ALL << 8, ALL}, both_late[] = {ALL << 8, ALL << 8};

	assert_true(path_lags(clean, one_late, BOTH, LINK));
	assert_false(path_lags(clean, both_late, BOTH, LINK));
	assert_false(path_lags(one_late, one_late, BOTH, LINK));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_much_slower_link_is_the_spare),
		cmocka_unit_test(neither_loss_nor_a_busy_peer_is_lag),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

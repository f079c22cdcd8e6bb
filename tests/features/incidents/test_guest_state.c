/* SPDX-License-Identifier: Apache-2.0
 * The state of a guest during an interruption. */
#include "store/history/guest_state.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#define MINUTE(n) ((1000 + (n)) * 60 * USEC_PER_SEC)

static void each_record_has_its_state(void **)
{
	static const struct {
		struct interruption open;
		uint32_t last_cause;
		usec_t last_boot, now;
		enum guest_state with_signs, without;
	} cases[] = {
		{{.cause = CAUSE_NODE_LOST}, CAUSE_NODE_LOST, MINUTE(-9), MINUTE(60), GUEST_DOWN, GUEST_DOWN},
		{{.cause = CAUSE_RESTART}, CAUSE_RESTART, MINUTE(-60), MINUTE(1), GUEST_DOWN, GUEST_DOWN},
		{{.cause = CAUSE_DISK}, CAUSE_DISK, MINUTE(-9), MINUTE(1), GUEST_NOT_RESPONDING, GUEST_NOT_RESPONDING},
		/* The hours without power are no part of the boot. */
		{{.cause = CAUSE_SITE_POWER, .placed = MINUTE(600), .booted = MINUTE(600)},
		 CAUSE_SITE_POWER,
		 MINUTE(600),
		 MINUTE(604),
		 GUEST_BOOTING,
		 GUEST_BOOTING},
		{{.cause = CAUSE_SITE_POWER, .placed = MINUTE(600), .booted = MINUTE(600)},
		 CAUSE_SITE_POWER,
		 MINUTE(600),
		 MINUTE(605),
		 GUEST_NOT_RESPONDING,
		 GUEST_UNKNOWN},
		/* A planned boot may install updates. Afterwards, its next record has no start. */
		{{.cause = CAUSE_RESTART, .placed = MINUTE(1), .booted = MINUTE(1)},
		 CAUSE_RESET,
		 MINUTE(9),
		 MINUTE(15),
		 GUEST_BOOTING,
		 GUEST_BOOTING},
		{{.cause = CAUSE_UNHEALTHY, .recorded = MINUTE(16)},
		 CAUSE_UNHEALTHY,
		 MINUTE(1),
		 MINUTE(16),
		 GUEST_NOT_RESPONDING,
		 GUEST_UNKNOWN},
		/* Its check has just restarted it again. */
		{{.cause = CAUSE_UNHEALTHY, .recorded = MINUTE(0), .placed = MINUTE(11), .booted = MINUTE(11)},
		 CAUSE_UNHEALTHY,
		 MINUTE(11),
		 MINUTE(12),
		 GUEST_NOT_RESPONDING,
		 GUEST_UNKNOWN},
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct guest_record guest = {.last_cause = cases[i].last_cause, .booted = cases[i].last_boot};

		assert_int_equal(guest_state_during(&guest, &cases[i].open, 0, cases[i].now).state, cases[i].without);
		guest.uses_network = i % 2;
		guest.has_passed_check = !guest.uses_network;
		assert_int_equal(guest_state_during(&guest, &cases[i].open, 0, cases[i].now).state,
				 cases[i].with_signs);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(each_record_has_its_state)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

/* SPDX-License-Identifier: Apache-2.0
 * The restart policy and the parsers of health/. */
#include "hypervisor/health/health.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#define PANIC                      "[ 1.5] ---[ end Kernel panic - not syncing: VFS: Unable to mount root fs ]---\r\n"
#define VCPU(flags, level, halted) "RIP=ffffffff81000000 RFL=" flags " [---Z-P-] CPL=" level " II=0 HLT=" halted "\n"

static const struct health_check check = {.type = HEALTH_AGENT, .start_period = 60 * USEC_PER_SEC, .failures = 3};

/* One probe that takes @seconds. */
static bool probe(struct health_state *s, bool can_run, unsigned seconds, enum health_result result)
{
	health_probe_started(s);
	health_tick(s, can_run, s->last_tick + seconds * USEC_PER_SEC);
	return health_probe_finished(s, &check, result);
}

static unsigned seconds_to_restart(struct health_state s)
{
	unsigned n = 1;

	while (n < 1000 && !probe(&s, true, 1, HEALTH_FAILED))
		n++;
	return n;
}

static void test_start_period(void **)
{
	struct health_state s = {0};

	assert_int_equal(seconds_to_restart(s), 62);
	for (int i = 0; i < 100; i++)
		assert_false(probe(&s, false, 1, HEALTH_FAILED));
	assert_int_equal(seconds_to_restart(s), 62);
	assert_false(probe(&s, true, 1, HEALTH_PASSED));
	assert_int_equal(seconds_to_restart(s), 3);
	health_rebooted(&s);
	assert_int_equal(seconds_to_restart(s), 62);
	assert_false(probe(&s, true, 2, HEALTH_FAILED));
	health_rebooted(&s); /* a boot loop */
	assert_int_equal(seconds_to_restart(s), 60);
	assert_true(probe(&s, true, 1, HEALTH_CRASHED));
}

static void test_only_consecutive_failures_count(void **)
{
	static const struct {
		bool can_run;
		unsigned seconds;
		enum health_result result;
	} interruptions[] = {{false, 1, HEALTH_FAILED},
			     {true, 30, HEALTH_FAILED},
			     {true, 1, HEALTH_UNAVAILABLE},
			     {true, 1, HEALTH_SKIPPED},
			     {true, 1, HEALTH_PASSED}};

	for (size_t i = 0; i < ARRAY_LEN(interruptions); i++) {
		struct health_state s = {.has_passed = true, .failures = 2};

		assert_int_equal(seconds_to_restart(s), 1);
		assert_false(probe(&s, interruptions[i].can_run, interruptions[i].seconds, interruptions[i].result));
		assert_int_equal(seconds_to_restart(s), 3);
	}
}

static void test_panic(void **)
{
	static const char output[] = "booting\r\n" PANIC "# ";

	assert_true(health_ends_with_panic(output, strlen(output) - 2));
	assert_false(health_ends_with_panic(output, strlen(output)));
	assert_false(health_ends_with_panic(output, 0));
	assert_true(health_registers_show_panic(VCPU("00000246", "0", "0") VCPU("00000046", "0", "1")));
	assert_false(health_registers_show_panic(VCPU("00000246", "0", "0") VCPU("00000246", "0", "1")));
	assert_false(health_registers_show_panic(VCPU("00000246", "3", "0")));
	assert_false(health_registers_show_panic("unknown command"));
}

static void test_http_status(void **)
{
	assert_int_equal(health_http_status("HTTP/1.1 503 Busy", 17), 503);
	assert_int_equal(health_http_status("HTTP/1.0 200", 11), 0);
	assert_int_equal(health_http_status("HTTP/1.0 2x0", 12), 0);
	assert_int_equal(health_http_status("SSH-2.0- 200", 12), 0);
}

static void test_a_console_log_stays_in_its_project(void **)
{
	char dir[] = "/tmp/kedge-console-XXXXXX", log[64], link[80];

	assert_non_null(mkdtemp(dir));
	(void)snprintf(log, sizeof log, "%s/web.log", dir);
	(void)snprintf(link, sizeof link, "%s.owner", log);
	assert_true(health_console_is_own(log, "uuid-2", "shop"));
	assert_int_equal(file_replace(log, "x", 1, 0600, NULL), 0);
	health_console_claim(log, "uuid-1", "default");
	assert_false(health_console_is_own(log, "uuid-2", "shop"));
	assert_int_equal(unlink(link), -1); /* the default project needs none */

	health_console_claim(log, "uuid-2", "shop");
	assert_int_equal(access(log, F_OK), -1);
	assert_int_equal(file_replace(log, "y", 1, 0600, NULL), 0);
	assert_false(health_console_is_own(log, "uuid-1", "default"));
	health_console_claim(log, "uuid-3", "shop");
	health_console_claim(log, "uuid-3", "office"); /* the VM was moved */
	assert_false(health_console_is_own(log, "uuid-2", "shop"));
	assert_int_equal(unlink(log) | unlink(link) | rmdir(dir), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_start_period),
		cmocka_unit_test(test_only_consecutive_failures_count),
		cmocka_unit_test(test_panic),
		cmocka_unit_test(test_http_status),
		cmocka_unit_test(test_a_console_log_stays_in_its_project),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

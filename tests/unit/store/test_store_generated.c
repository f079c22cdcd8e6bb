/* SPDX-License-Identifier: Apache-2.0
 * Runs the store's fuzzer on its seeds, and with injected bugs. */
#include "tests/fuzz/fuzz.h"

#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

static void run_seeds(void)
{
	struct buf input = {0};

	for (unsigned i = 0; fuzz_seed(i, &input); i++, input.len = 0)
		(void)LLVMFuzzerTestOneInput(input.data, input.len);
	buf_free(&input);
}

static void generated_entries_leave_a_readable_state(void **)
{
	run_seeds();
}

static void a_narrow_reader_is_caught(void **)
{
	static const char *const tables[] = {"vms", "placements", "volumes", "replicas", "jobs", "alerts", "resources"};

	for (size_t i = 0; i < ARRAY_LEN(tables); i++) {
		pid_t child = fork();
		int status;

		if (child == 0) {
			(void)prctl(PR_SET_DUMPABLE, 0);
			(void)setenv("KEDGE_TEST_NARROW", tables[i], 1);
			run_seeds();
			_exit(0);
		}
		assert_int_equal(waitpid(child, &status, 0), child);
		assert_true(WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(generated_entries_leave_a_readable_state),
					   cmocka_unit_test(a_narrow_reader_is_caught)};

	fuzz_begin();
	return cmocka_run_group_tests(tests, NULL, NULL);
}

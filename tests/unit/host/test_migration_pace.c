/* SPDX-License-Identifier: Apache-2.0
 * A memory copy is judged by its progress, at sizes that no test machine has. */
#include "agent/migration/pace.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#define GIB  (1ULL << 30)
#define GBIT (112ULL << 20) /* bytes per second */

static struct pace after(uint64_t total, uint64_t rate, uint64_t seconds)
{
	uint64_t sent = rate * seconds;
	struct hypervisor_progress progress = {.passes = 1 + (uint32_t)(sent / total),
					       .total = total,
					       .sent = sent,
					       .remaining = total - sent % total};
	struct pace p = {0};

	pace_note(&p, &progress, seconds * USEC_PER_SEC);
	return p;
}

static bool fails_after(uint64_t total, uint64_t rate, uint64_t seconds)
{
	struct pace p = after(total, rate, seconds);

	return pace_is_stalled(&p, seconds * USEC_PER_SEC) || pace_diverges(&p, seconds * USEC_PER_SEC);
}

static void every_size_gets_its_time_and_every_copy_ends(void **)
{
	for (uint64_t total = GIB / 8; total <= 1024 * GIB; total *= 2) {
		for (uint64_t rate = GBIT / 100; rate < 20 * GBIT; rate *= 10) {
			assert_false(fails_after(total, rate, 599));
			assert_false(fails_after(total, rate, 4 * total / rate));
			assert_true(fails_after(total, rate, 600 + 5 * total / rate));
		}
		assert_true(fails_after(total, 0, PACE_STALL_S));
	}
}

static void only_used_memory_counts_against_a_deadline(void **)
{
	struct pace early = after(16 * GIB, GBIT, 1), p = after(16 * GIB, GBIT, 2);

	assert_false(pace_misses(&early, 120 * USEC_PER_SEC));
	assert_true(pace_misses(&p, 120 * USEC_PER_SEC));
	assert_false(pace_misses(&p, 150 * USEC_PER_SEC));
	p.resident = 4 * GIB;
	assert_false(pace_misses(&p, 120 * USEC_PER_SEC));
	assert_true(pace_misses(&p, USEC_PER_SEC));
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(every_size_gets_its_time_and_every_copy_ends),
					   cmocka_unit_test(only_used_memory_counts_against_a_deadline)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

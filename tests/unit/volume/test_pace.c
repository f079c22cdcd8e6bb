/* SPDX-License-Identifier: Apache-2.0
 * Which disks and links count as slow (V77, V78). */
#include "volume/core/pace.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#define MS     USEC_PER_MS
#define MINUTE 12 /* periods */
#define MIB    (1U << 20)

static usec_t now;

/* One flush follows the other for @percent of the time. */
static bool flush_for(struct pace_disk *d, unsigned periods, struct pace_flush flush, unsigned percent, uint64_t others)
{
	for (unsigned i = 0; i < periods; i++) {
		for (usec_t spent = 0; spent < PACE_PERIOD * percent / 100; spent += flush.time)
			pace_disk_flushed(d, flush);
		pace_disk_judge(d, others * PACE_PERIOD / USEC_PER_SEC, PACE_PERIOD, now += PACE_PERIOD);
	}
	return d->verdict.is_slow;
}

static bool commit_for(struct pace_disk *d, unsigned periods, usec_t time)
{
	return flush_for(d, periods, (struct pace_flush){time, 1, 16384, 1}, 100, 0);
}

static void a_disk_is_compared_with_its_past(void **)
{
	for (usec_t slow = 50 * MS; slow <= 2000 * MS; slow += 50 * MS) {
		struct pace_disk d = {0};

		assert_false(commit_for(&d, 1, 3 * MS));
		assert_false(commit_for(&d, 5, slow));
		assert_true(commit_for(&d, 1, slow));
		assert_true(commit_for(&d, 600 * MINUTE, slow));
		assert_in_range(d.verdict.usual, 3 * MS, 4 * MS);
		assert_false(commit_for(&d, 4, 3 * MS));
	}
}

static void only_a_very_slow_disk_needs_no_past(void **)
{
	assert_false(commit_for(&(struct pace_disk){0}, 60 * MINUTE, 60 * MS));
	assert_true(commit_for(&(struct pace_disk){0}, MINUTE, 400 * MS));
}

static void work_is_not_slowness(void **)
{
	struct pace_disk d = {0};

	assert_false(commit_for(&d, MINUTE, 15 * MS));
	assert_false(flush_for(&d, MINUTE, (struct pace_flush){800 * MS, 100, MIB, 1}, 100, 0));     /* seeks */
	assert_false(flush_for(&d, MINUTE, (struct pace_flush){900 * MS, 64, 64 * MIB, 1}, 100, 0)); /* a copy */
	assert_false(flush_for(&d, MINUTE, (struct pace_flush){150 * MS, 1, 16384, 10}, 1000, 0));   /* ten guests */
	assert_false(
		flush_for(&d, MINUTE, (struct pace_flush){300 * MS, 1, 16384, 1}, 100, 80 * MIB)); /* on the host */
	assert_false(flush_for(&d, MINUTE, (struct pace_flush){300 * MS, 1, 16384, 1}, 10, 0)); /* nobody waits long */
}

static void a_verdict_without_evidence_ends(void **)
{
	struct pace_disk d = {0};

	assert_true(commit_for(&d, MINUTE, 400 * MS));
	assert_true(flush_for(&d, 9 * MINUTE, (struct pace_flush){0}, 0, 0));
	assert_false(flush_for(&d, 2 * MINUTE, (struct pace_flush){0}, 0, 0));
}

static bool send_for(struct pace_link *l, unsigned periods, uint64_t rate, unsigned percent)
{
	for (unsigned i = 0; i < periods; i++) {
		l->period.congested = PACE_PERIOD * percent / 100;
		l->period.bytes = rate * l->period.congested / USEC_PER_SEC;
		pace_link_judge(l, PACE_PERIOD, now += PACE_PERIOD);
	}
	return l->verdict.is_slow;
}

static void a_link_is_compared_with_its_best(void **)
{
	struct pace_link l = {0};

	assert_false(send_for(&l, 60 * MINUTE, 1250000, 90));
	assert_false(send_for(&l, MINUTE, 118000000, 100));
	assert_false(send_for(&l, MINUTE, 60000000, 100));
	assert_false(send_for(&l, MINUTE, 1250000, 10));
	assert_true(send_for(&l, MINUTE, 1250000, 90));
	assert_int_equal(l.verdict.current / 10000, 124);
	assert_false(send_for(&l, MINUTE, 118000000, 1));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_disk_is_compared_with_its_past),
		cmocka_unit_test(only_a_very_slow_disk_needs_no_past),
		cmocka_unit_test(work_is_not_slowness),
		cmocka_unit_test(a_verdict_without_evidence_ends),
		cmocka_unit_test(a_link_is_compared_with_its_best),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

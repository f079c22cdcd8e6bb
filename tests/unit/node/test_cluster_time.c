/* SPDX-License-Identifier: Apache-2.0
 * Which clocks decide the cluster's time. */
#include "agent/node/cluster_time.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

static constexpr int64_t DAY = 86400 * (int64_t)USEC_PER_SEC;
static constexpr usec_t TODAY = CLOCK_EARLIEST + 400 * DAY;
static constexpr int LOST = -6210;

/* Times are days from today. The first clock is the leader's. A bit of @synchronized stands for each clock. */
static void the_votes_decide(void **)
{
	static const struct {
		const char *name;
		size_t n;
		int clocks[3];
		unsigned synchronized;
		int logged, expected;
		enum clock_outcome outcome;
	} cases[] = {
		{"the median", 3, {3, 0, 0}, 0, -1, 0, CLOCKS_AGREE},
		{"a tie with a lost clock", 2, {LOST, 0}, 0, -1, 0, CLOCKS_AGREE},
		{"a tie with one that has fallen back a little", 2, {-2, 0}, 0, -1, 0, CLOCKS_AGREE},
		{"a tie that the log does not decide", 2, {3, 0}, 0, -1, 3, CLOCKS_SPLIT},
		{"a majority that has fallen back", 3, {-30, -30, 0}, 0, -1, 0, CLOCKS_AGREE},
		{"even if its router tells it so", 3, {LOST, LOST, 0}, 3, -1, 0, CLOCKS_AGREE},
		{"all are lost", 3, {LOST, LOST, LOST}, 0, -1, -1, CLOCKS_ARE_LOST},
		{"a log that is ahead of all", 2, {0, 0}, 0, 9000, 0, CLOCKS_AGREE},
		{"or of a synchronized majority", 3, {0, 0, 9000}, 3, 9000, 0, CLOCKS_AGREE},
		{"a cluster that never had the time", 1, {LOST}, 0, LOST, LOST, CLOCKS_AGREE},
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		const typeof(*cases) *c = &cases[i];
		const usec_t now = TODAY + (usec_t)(c->clocks[0] * DAY);
		struct clock_vote votes[3];
		enum clock_outcome outcome;
		int64_t behind;

		for (size_t k = 0; k < c->n; k++)
			votes[k] = (struct clock_vote){(c->clocks[k] - c->clocks[0]) * DAY, c->synchronized >> k & 1};
		outcome = cluster_time_vote(votes, c->n, now, TODAY + (usec_t)(c->logged * DAY), &behind);
		if (outcome != c->outcome || c->clocks[0] + behind / DAY != c->expected)
			fail_msg("%s: outcome %d, day %lld", c->name, outcome,
				 (long long)(c->clocks[0] + behind / DAY));
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(the_votes_decide)};

	return cmocka_run_group_tests(tests, nullptr, nullptr);
}

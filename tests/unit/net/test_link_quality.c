/* SPDX-License-Identifier: Apache-2.0
 * Whose port the loss on the links points to (L80, L81), for every position of the sick member and of the leader. */
#include "agent/node/link_quality.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#define MEMBERS 3
#define TICK    (250 * USEC_PER_MS)

struct site {
	struct link_matrix matrix;
	struct link_meter meters[MEMBERS + 1][MEMBERS + 1];
	double sent[MEMBERS + 1][MEMBERS + 1], lost[MEMBERS + 1][MEMBERS + 1];
	double out[MEMBERS + 1], in[MEMBERS + 1]; /* the loss at each port */
	unsigned leader;
	bool is_stalled;
	usec_t now;
};

static struct site *site_new(unsigned leader)
{
	struct site *s = calloc(1, sizeof *s);

	assert_non_null(s);
	s->leader = leader;
	s->matrix.members = 7;
	return s;
}

/* The leader's links carry heartbeats, and the other one only keep-alives. */
static void tick(struct site *s, unsigned from, unsigned to)
{
	double sent = from == s->leader || to == s->leader ? 7 : 0.5;
	struct net_segments counts = {.connection = 1, .is_stalled = s->is_stalled && (from == 1 || to == 1)};

	counts.sent = (uint32_t)(s->sent[from][to] += sent);
	counts.lost = (uint32_t)(s->lost[from][to] += sent * (s->out[from] + s->in[to]));
	link_meter_add(&s->meters[from][to], &counts, s->now);
	s->matrix.reports[from][to] = link_meter_report(&s->meters[from][to], to, s->now);
}

static void run(struct site *s, unsigned seconds)
{
	for (usec_t end = s->now + seconds * USEC_PER_SEC; (s->now += TICK) < end;)
		for (unsigned i = 0; i < MEMBERS * MEMBERS; i++)
			if (i / MEMBERS != i % MEMBERS)
				tick(s, 1 + i / MEMBERS, 1 + i % MEMBERS);
}

static unsigned blamed(const struct site *s, bool as_sick)
{
	unsigned set = 0;

	for (unsigned node = 1; node <= MEMBERS; node++)
		set |= (unsigned)(as_sick ? link_blame(&s->matrix, node).is_sick
					  : link_blame(&s->matrix, node).is_lossy)
		       << node;
	return set;
}

static void only_the_lossy_port_is_blamed(void **)
{
	for (unsigned i = 0; i < MEMBERS * MEMBERS * 3 * 3; i++) {
		static const double losses[] = {0.05, 0.1, 0.3};
		struct site *s = site_new(1 + i % MEMBERS);
		unsigned sick = 1 + i / MEMBERS % MEMBERS, directions = 1 + i / 9 % 3;

		run(s, 60);
		s->out[sick] = directions & 1 ? losses[i / 27] : 0;
		s->in[sick] = directions & 2 ? losses[i / 27] : 0;
		for (int second = 0; second < 60; second++) {
			run(s, 1);
			assert_int_equal(blamed(s, false) & ~(1U << sick), 0);
		}
		assert_int_equal(blamed(s, true), 1U << sick);
		s->out[sick] = s->in[sick] = 0;
		run(s, 90);
		assert_int_equal(blamed(s, true), 0);
		free(s);
	}
}

static void a_lossy_switch_blames_nobody(void **)
{
	struct site *s = site_new(1);

	s->in[1] = s->in[2] = s->in[3] = 0.1;
	run(s, 120);
	assert_int_equal(blamed(s, false), 0);
	free(s);
}

static void congestion_makes_nobody_sick(void **)
{
	struct site *s = site_new(1);

	s->in[2] = 0.015;
	run(s, 600);
	assert_int_equal(blamed(s, true), 0);
	free(s);
}

static void only_recurring_outages_count(void **)
{
	struct site *s = site_new(1);

	for (int flap = 0; flap < 10; flap++) {
		run(s, 4);
		if (flap <= 2)
			assert_int_equal(blamed(s, false), 0);
		s->is_stalled = true;
		s->out[1] = s->in[1] = 1;
		run(s, 2);
		s->is_stalled = false;
		s->out[1] = s->in[1] = 0;
	}
	run(s, 1);
	assert_int_equal(blamed(s, true), 1U << 1);
	free(s);
}

static void a_direct_cable_clears_no_port(void **)
{
	struct site *s = site_new(1);

	s->matrix.bypassing = 3;
	s->in[3] = 0.1;
	run(s, 60);
	s->matrix.reports[2][3].lost = 0; /* so the loss may as well be at the LAN port of node 1 */
	assert_int_equal(blamed(s, false), 0);
	free(s);
}

static void no_two_nodes_each_reach_more(void **)
{
	struct site *s = site_new(1);

	s->matrix.members = 15;
	for (unsigned links = 0; links < 16; links++) {
		for (unsigned bit = 0; bit < 4; bit++)
			s->matrix.reports[1 + bit / 2][3 + bit % 2].is_up = links >> bit & 1;
		assert_int_equal(link_reaches_more(&s->matrix, 2, 1),
				 (links & 3 & ~(links >> 2)) == 0 && (links & 3) != links >> 2);
		assert_false(link_reaches_more(&s->matrix, 2, 1) && link_reaches_more(&s->matrix, 1, 2));
	}
	free(s);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(only_the_lossy_port_is_blamed), cmocka_unit_test(a_lossy_switch_blames_nobody),
		cmocka_unit_test(congestion_makes_nobody_sick),  cmocka_unit_test(only_recurring_outages_count),
		cmocka_unit_test(a_direct_cable_clears_no_port), cmocka_unit_test(no_two_nodes_each_reach_more),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

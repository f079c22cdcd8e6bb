/* SPDX-License-Identifier: Apache-2.0
 * The roster and the recovery from a lost majority (M18 to M21), with a restart from the file after every step. */
#include "consensus/self.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#define NODES     4
#define SURVIVORS (node_set_of(3) | node_set_of(4))

static struct self node[NODES + 1];
static uint64_t starts;

/* Node N has a log of N entries, and has been without a leader since the start. */
static void restart(node_id_t n)
{
	struct buf file = {0};

	self_encode(&node[n], &file);
	self_init(&node[n], n);
	assert_int_equal(self_decode(&node[n], file.data, file.len), 0);
	buf_free(&file);
	self_begin(&node[n], true, ++starts);
	node[n].log_term = 1;
	node[n].log_index = n;
	assert_false(self_step(&node[n], SELF_QUORUM_LOST, false, false));
}

static void greet(node_id_t from, node_id_t to)
{
	const struct self_facts facts = {0};
	struct peer_hello hello;

	self_hello(&node[from], &hello);
	(void)self_judge(&node[to], from, &hello, &facts);
}

static bool step(node_id_t n)
{
	return self_step(&node[n], node[n].now + 1, false, false);
}

static int set_up(void **)
{
	for (node_id_t n = 1; n <= NODES; n++) {
		self_init(&node[n], n);
		node[n].level = CLUSTER_LEVEL;
		for (node_id_t other = 1; other <= NODES; other++)
			self_member(&node[n], other, other == n ? NULL : "address");
		self_begin(&node[n], true, ++starts);
		restart(n);
	}
	return 0;
}

static void begin_on(node_id_t n)
{
	self_recover(&node[n], SURVIVORS, "otto");
	assert_true(step(n));
	restart(n);
}

static void the_best_log_restarts_once_all_agree(void **)
{
	begin_on(3);
	assert_int_equal(self_admits(&node[3], 1), NET_REFUSED_HELD);
	greet(3, 4);
	assert_false(self_is_held(&node[4])); /* the invitation ended with the restart */
	self_invite(&node[3]);
	greet(3, 4);
	greet(4, 3);
	assert_false(step(3)); /* node 4 has not read the end of its log yet */
	assert_true(step(4));
	restart(4);
	greet(4, 3);
	assert_false(step(3));
	greet(3, 4);
	assert_true(step(4));
	restart(4);
	assert_true(node[4].founds && node[4].recovery.is_founder);
	assert_string_equal(node[4].recovery.requester, "otto");
}

static void a_node_with_a_leader_ignores_the_invitation(void **)
{
	begin_on(3);
	self_invite(&node[3]);
	assert_false(self_step(&node[4], node[4].now + 1, true, true));
	greet(3, 4);
	assert_false(self_is_held(&node[4]));
}

static void different_survivors_do_not_agree(void **)
{
	begin_on(4);
	self_recover(&node[3], SURVIVORS | node_set_of(2), "otto");
	restart(3);
	self_invite(&node[3]);
	greet(3, 4);
	assert_false(step(4));
	assert_true(node[4].recovery.survivors == SURVIVORS);
}

static void the_roster_refuses_former_numbers(void **)
{
	const uint32_t numbers[NODES_MAX + 1] = {[1] = 1, [2] = 2 + NODES_MAX, [4] = 4};

	greet(2, 1);
	self_set_roster(&node[1], numbers, 2 + NODES_MAX);
	restart(1);
	assert_int_equal(node[1].peers[2].start, 0);
	assert_int_equal(self_admits(&node[1], 2), NET_REFUSED_REMOVED);
	assert_int_equal(self_admits(&node[1], 3), NET_REFUSED_REMOVED);
	assert_int_equal(self_admits(&node[1], 2 + NODES_MAX), NET_WELCOME);
	assert_int_equal(self_admits(&node[1], 4), NET_WELCOME);
	assert_int_equal(self_admits(&node[1], 4 + NODES_MAX), NET_WELCOME); /* not read yet */
	self_meet(&node[1], 4 + NODES_MAX);
	assert_int_equal(self_admits(&node[1], 4), NET_REFUSED_REMOVED);
}

static void a_removed_node_never_resumes(void **)
{
	self_removed(&node[1]);
	assert_true(step(1));
	restart(1);
	for (usec_t t = SELF_HEARD; t < 2 * SELF_LEADERLESS; t += SELF_HEARD)
		assert_false(self_step(&node[1], t, false, false));
	node[1].runs = true;
	assert_true(self_is_held(&node[1]) && self_must_end(&node[1]));
}

#define T(name) cmocka_unit_test_setup(name, set_up)

int main(void)
{
	const struct CMUnitTest tests[] = {
		T(the_best_log_restarts_once_all_agree), T(a_node_with_a_leader_ignores_the_invitation),
		T(different_survivors_do_not_agree),     T(the_roster_refuses_former_numbers),
		T(a_removed_node_never_resumes),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

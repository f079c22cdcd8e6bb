/* SPDX-License-Identifier: Apache-2.0
 * Who has gone back in time is noticed, held, and let in again (docs/internals/members.md): three nodes that greet each
 * other. */
#include "consensus/self.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#define NODES 3

struct fixture {
	struct self node[NODES + 1];
	uint64_t starts;            /* that were named */
	uint64_t server[NODES + 1]; /* as the state has them */
	bool only_two;
};

static uint64_t start_of(const struct self *s)
{
	struct peer_hello h;

	self_hello(s, &h);
	return h.start;
}

/* What the folder has is read again, in its place or as a copy. */
static void start(struct fixture *f, unsigned n, const struct self *folder, bool fits)
{
	struct buf file = {0};

	self_encode(folder, &file);
	self_init(&f->node[n], n);
	assert_int_equal(self_decode(&f->node[n], file.data, file.len), 0);
	buf_free(&file);
	self_begin(&f->node[n], fits, 1000 + ++f->starts);
}

static void stop(struct fixture *f, unsigned n)
{
	f->node[n].closed = true;
}

static struct self copy_of(const struct fixture *f, unsigned n)
{
	return f->node[n];
}

/* @a dials @b. Returns why there is no link; both have read what the other said. */
static enum net_refusal greet(struct fixture *f, unsigned a, unsigned b, bool *ret_again)
{
	struct self_facts of_a = {f->server[a], f->only_two}, of_b = {f->server[b], f->only_two};
	struct peer_hello ha, hb;
	enum net_refusal why;

	self_hello(&f->node[a], &ha);
	self_hello(&f->node[b], &hb);
	ha.yours = f->server[b];
	hb.yours = f->server[a];
	hb.your_start = f->node[b].peers[a].start;
	(void)snprintf(ha.address, sizeof ha.address, "n%u", a);
	(void)snprintf(hb.address, sizeof hb.address, "n%u", b);
	*ret_again = false;
	why = self_judge(&f->node[b], a, &ha, &of_a);
	if (why != NET_WELCOME) {
		*ret_again = self_told(&f->node[a], b, why, &hb);
		return why;
	}
	why = self_judge(&f->node[a], b, &hb, &of_b);
	if (why != NET_WELCOME)
		*ret_again = self_told(&f->node[b], a, why, &ha);
	return why;
}

static enum net_refusal link_of(struct fixture *f, unsigned a, unsigned b)
{
	bool again;

	return greet(f, a, b, &again);
}

/* Turn after turn without a leader, and nothing comes of it. */
static void pass(struct self *s, usec_t until)
{
	for (usec_t t = s->now + SELF_HEARD; t < until; t += SELF_HEARD)
		assert_false(self_step(s, t, false, false));
	assert_false(self_step(s, until, false, false));
}

static int set_up(void **state)
{
	struct fixture *f = xcalloc(1, sizeof *f);

	for (unsigned n = 1; n <= NODES; n++) {
		self_init(&f->node[n], n);
		f->server[n] = n;
		f->node[n].level = 2;
		self_begin(&f->node[n], true, 1000 + ++f->starts);
		for (unsigned m = 1; m <= NODES; m++)
			if (m != n)
				self_member(&f->node[n], m, "address");
	}
	for (unsigned a = 1; a <= NODES; a++)
		for (unsigned b = a + 1; b <= NODES; b++)
			assert_int_equal(link_of(f, a, b), NET_WELCOME);
	*state = f;
	return 0;
}

static int tear_down(void **state)
{
	free(*state);
	return 0;
}

/* A crash and an orderly stop are both no reason to ask. */
static void a_restart_is_welcome(void **state)
{
	struct fixture *f = *state;
	struct self folder;

	for (unsigned i = 0; i < 2 * SELF_STARTS_MAX; i++) {
		folder = copy_of(f, 2);
		start(f, 2, &folder, true);
		assert_false(self_is_held(&f->node[2]));
		assert_int_equal(link_of(f, 1, 2), NET_WELCOME);
	}
	assert_int_equal(link_of(f, 1, 2), NET_WELCOME);
}

/* The image of a disk: nothing in the folder tells. Whoever heard of a later start does. */
static void a_forgotten_start_is_noticed(void **state)
{
	struct fixture *f = *state;
	struct self backup = copy_of(f, 2), folder = backup;
	bool again;

	start(f, 2, &folder, true);
	assert_int_equal(link_of(f, 2, 3), NET_WELCOME);
	start(f, 2, &backup, true);
	assert_int_equal(greet(f, 2, 1, &again), NET_WELCOME); /* it had not heard */
	assert_int_equal(greet(f, 3, 2, &again), NET_REFUSED_BACK);
	assert_true(again && f->node[2].state == SELF_BACK);
	assert_int_equal(f->node[2].history, start_of(&f->node[2])); /* its volumes may be old, too */
	folder = copy_of(f, 2);
	start(f, 2, &folder, true);
	assert_true(self_is_held(&f->node[2])); /* after a restart as well */
	assert_int_equal(link_of(f, 2, 1), NET_REFUSED_BACK);
}

/* M5: every other member must agree, since the one that knows better may be the one that is off. */
static void a_copied_folder_waits_for_all(void **state)
{
	struct fixture *f = *state;
	struct self backup;
	bool again;

	stop(f, 2);
	backup = copy_of(f, 2);
	start(f, 2, &backup, false);
	assert_int_equal(f->node[2].state, SELF_COPIED);
	assert_int_equal(link_of(f, 1, 2), NET_REFUSED_HELD);
	assert_int_equal(greet(f, 2, 1, &again), NET_REFUSED_AGREED);
	assert_false(again);
	assert_int_equal(greet(f, 2, 3, &again), NET_REFUSED_AGREED);
	assert_true(again && f->node[2].state == SELF_OWN);
	start(f, 2, &backup, false); /* the same copy on a second machine: the first one was noted */
	assert_int_equal(link_of(f, 2, 1), NET_REFUSED_BACK);
	assert_int_equal(f->node[2].state, SELF_BACK);
}

static void all_were_copied(void **state)
{
	struct fixture *f = *state;
	bool again = false;

	for (unsigned n = 1; n <= NODES; n++) {
		struct self folder;

		stop(f, n);
		folder = copy_of(f, n);
		start(f, n, &folder, false);
	}
	assert_int_equal(greet(f, 1, 2, &again), NET_REFUSED_AGREED);
	assert_int_equal(greet(f, 1, 3, &again), NET_REFUSED_AGREED);
	assert_true(again);
}

static void a_hot_copy(struct fixture *f, unsigned n)
{
	struct self folder = copy_of(f, n);

	start(f, n, &folder, false);
	assert_int_equal(f->node[n].state, SELF_BACK);
}

/* M6. A folder that is restored between asking and beginning must not begin the same life. */
static void only_the_start_that_asked_begins_anew(void **state)
{
	struct fixture *f = *state;
	struct self asked;
	bool again;

	a_hot_copy(f, 2);
	asked = copy_of(f, 2);
	assert_int_equal(greet(f, 2, 1, &again), NET_REFUSED_BACK);
	assert_false(again);
	f->server[2] = server_next(f->server[2], start_of(&f->node[2]));
	start(f, 2, &asked, true);
	(void)greet(f, 2, 1, &again);
	assert_true(!again && f->node[2].state == SELF_BACK);
	f->server[2] = server_next(f->server[2], start_of(&f->node[2]));
	(void)greet(f, 2, 1, &again);
	assert_true(again && f->node[2].is_new && f->node[2].server == f->server[2]);
	asked = copy_of(f, 2);
	start(f, 2, &asked, true);
	assert_int_equal(link_of(f, 1, 2), NET_WELCOME);
	assert_int_equal(server_node(f->server[2]), 2);
	assert_int_equal(server_life(f->server[2]), 3);
}

/* Both of two voters have each committed entry. */
static void the_other_of_two_vouches(void **state)
{
	struct fixture *f = *state;
	bool again;

	a_hot_copy(f, 2);
	f->only_two = true;
	assert_int_equal(greet(f, 2, 1, &again), NET_REFUSED_VOUCHED);
	assert_true(again && f->node[2].state == SELF_MENDING);
	a_hot_copy(f, 1);
	assert_int_equal(greet(f, 1, 2, &again), NET_REFUSED_BACK); /* it does not have everything yet */
	(void)self_step(&f->node[2], 1, true, true);
	assert_int_equal(greet(f, 1, 2, &again), NET_REFUSED_VOUCHED);
}

static void the_only_voter_of_its_log_accepts_no_vouching(void **state)
{
	struct fixture *f = *state;
	bool again;

	a_hot_copy(f, 2);
	f->only_two = f->node[2].is_only_voter = true;
	f->node[2].log_index = 7;
	assert_int_equal(greet(f, 2, 1, &again), NET_REFUSED_VOUCHED);
	assert_true(!again && f->node[2].state == SELF_BACK);
	assert_int_equal(f->node[2].log_index, 7); /* its log may be the best one */
}

/* The end of the log is read at each start. */
static void restart(struct fixture *f, unsigned n, uint64_t log_term, uint64_t log_index)
{
	struct self folder = copy_of(f, n);

	start(f, n, &folder, true);
	f->node[n].log_term = log_term;
	f->node[n].log_index = log_index;
}

static void greet_all(struct fixture *f)
{
	for (unsigned a = 1; a <= NODES; a++)
		for (unsigned b = 1; b <= NODES; b++)
			if (a != b)
				(void)link_of(f, a, b);
}

/* M7: node 1 has retired its server and still answers greetings, but its log has grown since it started. */
static void no_founder_until_a_retiring_node_has_read_its_log(void **state)
{
	struct fixture *f = *state;

	for (unsigned n = 1; n <= NODES; n++) {
		if (n > 1)
			a_hot_copy(f, n);
		f->node[n].log_term = 4;
		f->node[n].log_index = n == 1 ? 10 : 50;
		pass(&f->node[n], SELF_ALONE - 1);
	}
	greet_all(f);
	assert_true(self_step(&f->node[1], SELF_ALONE, false, false));
	greet_all(f);
	for (unsigned n = 2; n <= NODES; n++)
		assert_false(self_step(&f->node[n], SELF_ALONE, false, false));
	restart(f, 1, 4, 90);
	pass(&f->node[1], SELF_ALONE - 1);
	greet_all(f);
	for (unsigned n = 1; n <= NODES; n++)
		assert_int_equal(self_step(&f->node[n], SELF_ALONE, false, false), n == 1);
	assert_true(f->node[1].founds);
}

/* M7: one of them, the one with the best log, and only when all have said that their servers are over. */
static void the_best_log_begins_anew(void **state)
{
	static const uint64_t logs[NODES + 1][2] = {{0, 0}, {4, 90}, {5, 70}, {5, 70}};
	struct fixture *f = *state;
	unsigned founder = 0;

	for (unsigned n = 1; n <= NODES; n++) {
		if (n > 1)
			a_hot_copy(f, n);
		f->node[n].log_term = logs[n][0];
		f->node[n].log_index = logs[n][1];
	}
	for (unsigned round = 0; round < 2; round++) {
		for (unsigned n = 1; n <= NODES; n++)
			pass(&f->node[n], SELF_ALONE - 1);
		greet_all(f);
		for (unsigned n = 1; n <= NODES; n++) {
			if (!self_step(&f->node[n], SELF_ALONE, false, false))
				continue;
			if (round == 0) {
				assert_int_equal(n, 1); /* it gives up first */
				assert_int_equal(f->node[n].state, SELF_BACK);
				assert_int_equal(f->node[n].history, 0); /* it forgot nothing */
				restart(f, n, logs[n][0], logs[n][1]);
			} else {
				assert_int_equal(founder, 0);
				founder = n;
			}
		}
	}
	assert_int_equal(founder, 2);
	assert_true(f->node[2].founds && !f->node[2].is_new && server_life(f->node[2].server) == 2);
}

/* Node 2 has gone back before node 3 had its vote: node 1 has the log, and cannot lead. */
static void too_few_may_vote(void **state)
{
	struct fixture *f = *state;
	struct self *s = &f->node[1];
	bool again;

	a_hot_copy(f, 2);
	s->peers[3].is_linked = true;
	assert_true(self_follows(s, 1) && self_follows(s, 3) && !self_follows(s, 2) && !self_follows(s, 0));
	assert_false(self_step(s, SELF_LEADERLESS, true, true));
	assert_int_equal(greet(f, 2, 1, &again), NET_REFUSED_BACK);
	pass(s, 2 * SELF_LEADERLESS - 1);
	assert_int_equal(greet(f, 2, 1, &again), NET_REFUSED_BACK);
	s->peers[3].is_linked = false; /* it may know more */
	assert_false(self_step(s, 2 * SELF_LEADERLESS, false, true));
	s->peers[3].is_linked = true;
	assert_false(self_step(s, 4 * SELF_LEADERLESS, false, true)); /* it stood still itself */
	assert_int_equal(greet(f, 2, 1, &again), NET_REFUSED_BACK);
	pass(s, 5 * SELF_LEADERLESS - 1);
	assert_int_equal(greet(f, 2, 1, &again), NET_REFUSED_BACK);
	assert_true(self_step(s, 5 * SELF_LEADERLESS, false, true));
	assert_true(s->state == SELF_BACK && s->history == 0);
}

static void a_single_node_goes_on(void **)
{
	struct self *s = xcalloc(1, sizeof *s);

	self_init(s, 1);
	self_begin(s, true, 7);
	self_begin(s, false, 8);
	assert_true(self_is_held(s));
	assert_false(self_step(s, SELF_ALONE - 1, false, false));
	assert_true(self_step(s, SELF_ALONE, false, false));
	assert_false(self_is_held(s));
	free(s);
}

static void a_damaged_file_is_refused(void **state)
{
	struct fixture *f = *state;
	struct buf file = {0};

	self_encode(&f->node[2], &file);
	self_init(&f->node[3], 3);
	assert_int_equal(self_decode(&f->node[3], file.data, file.len), -EBADMSG); /* another node's */
	self_init(&f->node[3], 2);
	for (size_t n = 0; n < file.len; n++)
		assert_int_equal(self_decode(&f->node[3], file.data, n), -EBADMSG);
	for (size_t bit = 0; bit < 8 * file.len; bit++) {
		file.data[bit / 8] ^= (uint8_t)(1U << bit % 8);
		assert_int_equal(self_decode(&f->node[3], file.data, file.len), -EBADMSG);
		file.data[bit / 8] ^= (uint8_t)(1U << bit % 8);
	}
	assert_int_equal(self_decode(&f->node[3], file.data, file.len), 0);
	buf_free(&file);
}

static void damage(struct fixture *f, unsigned n, const struct self *folder, uint64_t claim)
{
	start(f, n, folder, true);
	f->node[n].log = SELF_LOG_LOST;
	f->node[n].log_term = 1;
	f->node[n].log_index = claim;
	self_damaged(&f->node[n]);
}

static void a_damaged_log_does_not_hide_a_rollback(void **state)
{
	struct fixture *f = *state;
	struct self old = copy_of(f, 2);
	struct peer_hello hello;

	start(f, 2, &old, true);
	assert_int_equal(link_of(f, 2, 1), NET_WELCOME);
	for (int rolled_back = 0; rolled_back <= 1; rolled_back++) {
		damage(f, 2, rolled_back ? &old : &f->node[2], 9);
		self_hello(&f->node[2], &hello);
		assert_int_equal(self_trusts_replicas(&f->node[1], 2, &hello), !rolled_back);
		assert_int_equal(link_of(f, 2, 1), NET_REFUSED_BACK);
		assert_int_equal(f->node[2].history != 0, rolled_back);
	}
}

static void only_a_log_that_covers_every_claim_restarts_the_cluster(void **state)
{
	struct fixture *f = *state;

	damage(f, 1, &f->node[1], 9);
	damage(f, 2, &f->node[2], 9);
	damage(f, 3, &f->node[3], 8);
	f->node[3].log = SELF_LOG_USABLE;
	for (unsigned n = 1; n <= NODES; n++)
		pass(&f->node[n], SELF_ALONE);
	for (int covers = 0; covers <= 1; covers++) {
		f->node[3].log_index = covers ? 9 : 8;
		for (unsigned n = 1; n <= NODES; n++)
			assert_int_equal(link_of(f, n, n % NODES + 1), NET_REFUSED_HELD);
		assert_int_equal(self_blocks_founding(&f->node[1]), !covers);
		for (unsigned n = 1; n <= NODES; n++)
			assert_int_equal(self_step(&f->node[n], SELF_ALONE, false, false), covers && n == 3);
	}
}

int main(void)
{
#define TEST(t) cmocka_unit_test_setup_teardown(t, set_up, tear_down)
	const struct CMUnitTest tests[] = {
		TEST(a_restart_is_welcome),
		TEST(a_damaged_log_does_not_hide_a_rollback),
		TEST(only_a_log_that_covers_every_claim_restarts_the_cluster),
		TEST(a_forgotten_start_is_noticed),
		TEST(a_copied_folder_waits_for_all),
		TEST(all_were_copied),
		TEST(only_the_start_that_asked_begins_anew),
		TEST(the_other_of_two_vouches),
		TEST(the_only_voter_of_its_log_accepts_no_vouching),
		TEST(the_best_log_begins_anew),
		TEST(no_founder_until_a_retiring_node_has_read_its_log),
		TEST(too_few_may_vote),
		TEST(a_single_node_goes_on),
		TEST(a_damaged_file_is_refused),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

/* SPDX-License-Identifier: Apache-2.0
 * The election timer waits for a large entry to be applied, but not for long. */
#include "consensus/internal.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static raft_time now;

static raft_time time_cb(struct raft_io *io KEDGE_UNUSED)
{
	return now;
}

static void tick_cb(struct raft_io *io KEDGE_UNUSED)
{
}

static raft_time delay_ms(unsigned short state, uint32_t bodies)
{
	static struct consensus c;
	struct raft_io io = {.data = &c.raft, .time = time_cb};
	struct buf entry = {0};

	c = (struct consensus){.raft = {.data = &c, .state = state}, .io = &io, .tick = tick_cb};
	c.raft.follower_state.current_leader.id = 1;
	command_begin(&(struct command_head){.bodies = bodies}, &entry);
	for (uint32_t i = 0; i < bodies; i++)
		message_encode(&command_vm_delete_type, &(struct command_vm_delete){.name = "vm"}, &entry);
	now = 0;
	election_note_entry(&c, &(struct raft_buffer){entry.data, entry.len});
	for (; now < 5000; now++)
		election_tick(&io);
	buf_free(&entry);
	c.io = NULL;
	return c.raft.election_timer_start;
}

static void only_a_large_entry_delays_an_election(void **state KEDGE_UNUSED)
{
	assert_in_range(delay_ms(RAFT_FOLLOWER, 1000), 150, 200);
	assert_in_range(delay_ms(RAFT_LEADER, 4000), 400, 500);
	assert_int_equal(delay_ms(RAFT_CANDIDATE, 1000), 0);
	assert_int_equal(delay_ms(RAFT_FOLLOWER, 100), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(only_a_large_entry_delays_an_election)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

/* SPDX-License-Identifier: Apache-2.0
 * Handshake timeouts, with two cores on a virtual clock: a slow disk is tolerated, a hung or silent replica is not. */
#include "tests/unit/volume/core_help.h"
#include "volume/core/core_internal.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#define TICK  (20 * USEC_PER_MS)
#define NEVER USEC_INFINITY

static struct fixture nodes[3]; /* 1 is the primary, 2 the replica */
static struct {
	node_id_t to;
	struct volume_frame frame;
} queue[16];
static size_t queued;
static usec_t now;
static bool is_connected;

static void send_cb(void *, node_id_t to, const struct volume_frame *frame)
{
	assert_true(queued < ARRAY_LEN(queue));
	queue[queued].to = to;
	queue[queued++].frame = *frame;
}

static void new_epoch(uint32_t epoch, struct volume_member second)
{
	const struct volume_row r = {
		.version = epoch,
		.epoch = epoch,
		.primary = 1,
		.primary_since = 1,
		.n_members = 2,
		.members = {{.node = 1, .in_sync = true, .incarnation = 77, .reported = 77}, second}};

	volume_core_row(nodes[1].c, &r);
}

static const struct volume_member in_sync = {.node = 2, .in_sync = true, .incarnation = 77, .reported = 77};

/* The replica's disk completes nothing during the first @stall of @duration. */
static void run(usec_t duration, usec_t stall)
{
	for (usec_t passed = 0; passed < duration; passed += TICK) {
		now += TICK;
		volume_core_tick(nodes[1].c, now);
		volume_core_tick(nodes[2].c, now);
		settle(&nodes[1]);
		if (passed >= stall)
			settle(&nodes[2]);
		for (size_t i = 0; i < queued && is_connected; i++)
			volume_core_frame(nodes[queue[i].to].c, 3 - queue[i].to, &queue[i].frame);
		queued = 0;
	}
}

static bool requests(enum volume_change_kind kind)
{
	return nodes[1].c->asking && nodes[1].c->asked.kind == kind;
}

static int connect_both(void **)
{
	now = USEC_PER_SEC;
	is_connected = true;
	for (node_id_t n = 1; n <= 2; n++) {
		nodes[n] = (struct fixture){0};
		open_core(&nodes[n], n);
		nodes[n].c->fx.send = send_cb;
		volume_core_link_up(nodes[n].c, 3 - n);
	}
	new_epoch(1, in_sync);
	run(USEC_PER_SEC, 0);
	assert_true(volume_core_known(nodes[1].c, 2));
	return 0;
}

static int free_both(void **)
{
	for (node_id_t n = 1; n <= 2; n++)
		nodes[n].c = volume_core_free(nodes[n].c);
	return 0;
}

static void slow_replica_stays_in_sync(void **)
{
	uint32_t epoch = 1;

	for (usec_t stall = 600 * USEC_PER_MS; stall < REPLICA_SLOW; stall *= 2) {
		new_epoch(++epoch, in_sync);
		run(stall + USEC_PER_SEC, stall);
		assert_false(requests(VOLUME_REMOVE));
		assert_int_equal(nodes[1].n_unlinked, 0);
		assert_int_equal(nodes[2].c->state.active.epoch, epoch);
	}
}

static void slow_replica_joins(void **)
{
	new_epoch(2, (struct volume_member){.node = 2, .reported = 77});
	run(2 * USEC_PER_SEC, USEC_PER_SEC);
	assert_true(requests(VOLUME_ADD));
}

static void hung_disk_is_removed(void **)
{
	new_epoch(2, in_sync);
	run(REPLICA_SLOW + REPLICA_PING, NEVER);
	assert_true(requests(VOLUME_REMOVE));
}

static void unreachable_replica_gets_no_extra_time(void **)
{
	is_connected = false;
	new_epoch(2, in_sync);
	run(REPLICA_LOST + REPLICA_PING, 0);
	assert_true(requests(VOLUME_REMOVE));
}

static void replica_that_dies_during_the_handshake_is_removed(void **)
{
	new_epoch(2, in_sync);
	run(USEC_PER_SEC, NEVER);
	assert_false(requests(VOLUME_REMOVE));
	is_connected = false;
	run(REPLICA_LOST + REPLICA_PING, NEVER);
	assert_true(requests(VOLUME_REMOVE));
}

static void rejected_welcome_still_times_out(void **)
{
	new_epoch(2, (struct volume_member){.node = 2, .reported = 77, .replica = {9}});
	run(REPLICA_LOST + REPLICA_PING, 0);
	assert_int_equal(nodes[1].n_unlinked, 1);
}

static void mark_keeps_a_slow_replica_in_sync(void **)
{
	assert_int_equal(volume_core_mark(nodes[1].c).minor, 1);
	assert_int_equal(volume_core_may_mark(nodes[1].c), -EAGAIN);
	run(3 * USEC_PER_SEC, 2 * USEC_PER_SEC);
	assert_false(requests(VOLUME_REMOVE));
	assert_int_equal(nodes[2].c->state.active.minor, 1);
}

static void mark_does_not_restart_a_join(void **)
{
	new_epoch(2, (struct volume_member){.node = 2, .reported = 77});
	while (nodes[1].c->join == JOIN_NONE)
		run(TICK, 0);
	for (int i = 0; i < 10; i++) {
		assert_int_equal(volume_core_mark(nodes[1].c).minor, 0);
		run(TICK, 0);
	}
	assert_true(requests(VOLUME_ADD));
}

static void mark_waits_for_writes(void **)
{
	struct volume_request zero = {.kind = VOLUME_ZERO, .length = VOLUME_SECTOR_BYTES, .client = 1};

	assert_int_equal(volume_core_may_mark(nodes[2].c), -EAGAIN);
	volume_core_submit(nodes[1].c, &zero);
	run(USEC_PER_SEC, NEVER);
	assert_int_equal(volume_core_may_mark(nodes[1].c), -EBUSY);
	run(USEC_PER_SEC, 0);
	assert_int_equal(volume_core_may_mark(nodes[1].c), 0);
}

/* V2, V57: node 2 was the primary of epoch 9, and had taken a ballot that node 1 never saw. */
static void rolled_back_row_reuses_no_ballot(void **)
{
	const struct volume_member out = {.node = 2, .reported = 77};
	const struct volume_row restored = {.version = 2,
					    .epoch = 2,
					    .primary = 1,
					    .primary_since = 2,
					    .n_members = 2,
					    .members = {{.node = 1, .in_sync = true, .incarnation = 76}, in_sync}};

	nodes[1].c->state.promised = nodes[1].c->state.active = (struct volume_ballot){9, 0};
	nodes[2].c->state.promised = nodes[2].c->state.active = (struct volume_ballot){9, 1};
	volume_core_row(nodes[1].c, &restored);
	new_epoch(9, out);
	assert_int_equal(volume_core_role(nodes[1].c), VOLUME_IDLE);
	assert_true(requests(VOLUME_BUMP));
	new_epoch(10, out);
	run(USEC_PER_SEC, 0);
	assert_int_equal(nodes[2].c->state.promised.epoch, 10);
}

#define T(name) cmocka_unit_test_setup_teardown(name, connect_both, free_both)

int main(void)
{
	const struct CMUnitTest tests[] = {
		T(slow_replica_stays_in_sync),
		T(slow_replica_joins),
		T(hung_disk_is_removed),
		T(unreachable_replica_gets_no_extra_time),
		T(replica_that_dies_during_the_handshake_is_removed),
		T(rejected_welcome_still_times_out),
		T(mark_keeps_a_slow_replica_in_sync),
		T(mark_does_not_restart_a_join),
		T(mark_waits_for_writes),
		T(rolled_back_row_reuses_no_ballot),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

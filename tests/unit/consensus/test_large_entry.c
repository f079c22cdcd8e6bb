/* SPDX-License-Identifier: Apache-2.0
 * Large entries and snapshots on threads, with a real log and a real state file (L59). */
#include "consensus/internal.h"

#include <raft/uv.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#define LARGE 100 /* VMs in one entry */

static struct {
	char dir[32];
	uv_loop_t loop;
	struct store *store;
	struct consensus *c;
	unsigned proposed, done, vms, forked_turns;
} f;

static void ignore_cb(void *)
{
}

static void fatal_cb(void *, const char *why)
{
	fail_msg("%s", why);
}

static void done_cb(void *, int status, const struct store_result *result)
{
	f.done += status == 0 && result->code == 0;
}

static void start(void)
{
	struct consensus_config config = {.self = 1,
					  .address = "127.0.0.1:1",
					  .timing = &timing_lan,
					  .dir = "raft",
					  .is_cramped = true,
					  .loop = &f.loop};
	const struct consensus_callbacks cb = {.fatal = fatal_cb, .wake = ignore_cb};
	struct err e = {0};

	assert_int_equal(store_open("state.db", &f.store, &e), 0);
	config.store = f.store;
	assert_int_equal(consensus_open(&config, &cb, &f.c, &e), 0);
	if (f.proposed == 0)
		assert_int_equal(consensus_bootstrap(f.c, &e), 0);
	consensus_set_snapshot_threshold(f.c, 3, 1);
	assert_int_equal(consensus_start(f.c, &e), 0);
}

static void stop(void)
{
	consensus_close(f.c, ignore_cb, NULL);
	(void)uv_run(&f.loop, UV_RUN_DEFAULT);
	f.store = store_close(f.store);
}

static void propose(uint32_t vms)
{
	struct buf entry = {0};

	command_begin(&(struct command_head){.bodies = vms}, &entry);
	for (uint32_t i = 0; i < vms; i++) {
		struct command_vm_put vm = {0};

		(void)snprintf(vm.name, sizeof vm.name, "vm%u", ++f.vms);
		(void)snprintf(vm.uuid, sizeof vm.uuid, "%036u", f.vms);
		message_encode(&command_vm_put_type, &vm, &entry);
	}
	assert_int_equal(consensus_propose(f.c, entry.data, entry.len, done_cb, NULL), 0);
	f.proposed++;
	buf_free(&entry);
}

static void run_loop(void)
{
	(void)uv_run(&f.loop, UV_RUN_ONCE);
	consensus_begin(f.c);
	consensus_step(f.c);
	consensus_end(f.c);
	work_wait(f.c); /* even an entry that its thread has finished */
}

/* Large and single entries alternate. The loop sees exactly those that are reported as done. */
static void turn(void)
{
	struct consensus_view view;

	run_loop();
	assert_int_equal(store_count_vms(f.store), (f.done + 1) / 2 * LARGE + f.done / 2);
	consensus_view(f.c, &view);
	assert_true(!f.c->backlog.is_forked || view.applied < view.commit);
	f.forked_turns += f.c->backlog.is_forked;
}

static void propose_pairs(unsigned n)
{
	while (n-- > 0) {
		propose(LARGE);
		propose(1);
	}
}

static void rebuild_from_the_log(void)
{
	stop();
	assert_int_equal(unlink("state.db"), 0);
	start();
}

static void entries_stay_atomic_and_ordered(void **)
{
	uint64_t hash;

	propose_pairs(5);
	while (f.done < f.proposed || f.c->snapshotting)
		turn();
	assert_int_equal(f.forked_turns, 5);
	hash = store_hash(f.store);
	assert_int_equal(system("ls raft/snapshot-*.meta >/dev/null"), 0);
	rebuild_from_the_log();
	assert_int_equal(store_hash(f.store), hash);
}

static void a_stop_during_the_work_loses_nothing(void **)
{
	propose_pairs(5);
	while (!f.c->own_snapshot)
		turn();
	rebuild_from_the_log();
	assert_true(store_count_vms(f.store) > LARGE);
}

/* Returns the number of entries that libraft has in memory. */
static uint64_t entries_in_log(void)
{
	uint64_t n = 0;

	for (size_t i = f.c->raft.trail.front; i != f.c->raft.trail.back; i = (i + 1) % f.c->raft.trail.size)
		n = f.c->raft.trail.records[i].index - f.c->raft.trail.offset;
	return n;
}

static void large_commands_do_not_pile_up(void **)
{
	static uint8_t secret[256 << 10];
	struct command_resource_put put = {.key = {"secret", "large"}, .limit = 1, .secret = {secret, sizeof secret}};
	struct buf entry = {0};

	consensus_set_snapshot_threshold(f.c, 8192, LOG_TRAILING_MAX);
	command_begin(&(struct command_head){.bodies = 1}, &entry);
	message_encode(&command_resource_put_type, &put, &entry);
	for (unsigned i = 0; i < 100; i++) {
		raft_index before = raft_last_applied(&f.c->raft);

		assert_int_equal(consensus_propose(f.c, entry.data, entry.len, done_cb, NULL), 0);
		while (raft_last_applied(&f.c->raft) == before || f.c->snapshotting)
			run_loop();
		assert_in_range(entries_in_log() * sizeof secret, 1, 13U << 20);
	}
	assert_true(entries_in_log() * sizeof secret > 3U << 20); /* a follower that lags a little needs no snapshot */
	buf_free(&entry);
}

static int setup(void **)
{
	f.proposed = f.done = f.vms = f.forked_turns = 0;
	(void)snprintf(f.dir, sizeof f.dir, "/tmp/kedge-large-XXXXXX");
	assert_true(mkdtemp(f.dir) && chdir(f.dir) == 0 && mkdir("raft", 0700) == 0 && uv_loop_init(&f.loop) == 0);
	start();
	for (int i = 0; i < 3 || f.c->io->capacity == 0; i++) /* until libraft has noted its empty files */
		turn();
	return 0;
}

static int teardown(void **)
{
	stop();
	assert_int_equal(uv_loop_close(&f.loop), 0);
	assert_int_equal(system("rm -r raft state.db*"), 0);
	return rmdir(f.dir);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(entries_stay_atomic_and_ordered, setup, teardown),
		cmocka_unit_test_setup_teardown(large_commands_do_not_pile_up, setup, teardown),
		cmocka_unit_test_setup_teardown(a_stop_during_the_work_loses_nothing, setup, teardown)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

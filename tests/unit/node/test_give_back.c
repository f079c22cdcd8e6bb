/* SPDX-License-Identifier: Apache-2.0
 * A generation that cannot be started on its node is given back, and only then. One that runs there already, and whose
 * slot was lost with the guard's page, goes on. So does one whose stop was taken back. */
#include "agent/node/node_internal.h"
#include "store/vms/shutdown.h"
#include "tests/unit/store/store_help.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#define T0 (1000 * USEC_PER_SEC)

#define MINUTE (60 * USEC_PER_SEC)

static struct fixture f;
static struct guard_page page;
static struct node *n;
static struct consensus_view raft;
static usec_t now, progress;
static bool ready;
static unsigned starts, reports, presses, kills;
static struct peer_stopped stopped;

static usec_t now_cb(void *)
{
	return now;
}

static void save_cb(void *, uint64_t)
{
}

static void send_cb(void *, node_id_t, const void *p, size_t len)
{
	if (message_decode(&peer_stopped_type, p, len, &stopped, NULL) == 0)
		reports++;
}

static bool serve_cb(void *, const struct store_vm *)
{
	return ready;
}

static usec_t progress_cb(void *, const struct store_vm *)
{
	return progress;
}

static void start_cb(void *, const struct store_vm *)
{
	starts++;
}

static void kick_cb(void *)
{
}

static void slot_cb(void *, size_t)
{
}

static void shutdown_cb(void *, const char *, uint64_t)
{
	presses++;
}

static void kill_cb(void *, const char *, uint64_t)
{
	kills++;
}

static void resume_cb(void *, const char *, uint64_t)
{
}

static void turn(void)
{
	atomic_store(&page.deadline, now + USEC_PER_SEC);
	n->n_vms = store_vms(f.s, n->vms, VMS_MAX);
	node_instances_step(n, &raft);
	if (n->saving)
		node_started_saved(n, n->saving_seq);
	node_instances_step(n, &raft);
}

/* An agent begins, and has a grant. */
static void begin(void)
{
	const struct node_env env = {.now = now_cb,
				     .page_now = now_cb,
				     .wall = now_cb,
				     .send = send_cb,
				     .guard_kick = kick_cb,
				     .guard_watch = slot_cb,
				     .guard_drop = slot_cb,
				     .vm_resume = resume_cb,
				     .vm_shutdown = shutdown_cb,
				     .vm_kill = kill_cb,
				     .vm_forget = resume_cb,
				     .started_save = save_cb,
				     .disks_serve = serve_cb,
				     .files_progress = progress_cb,
				     .vm_start = start_cb};
	const struct node_config config = {.self = 2, .timing = &timing_lan, .page = &page, .session = 1, .store = f.s};
	struct peer_lease_grant grant = {.term = 1, .session = 1};
	struct peer_lease_req req;
	usec_t deadline;

	n = node_new(&config, &env);
	raft = (struct consensus_view){.term = 1, .leader = 1, .applied = f.index};
	lease_node_ask(&n->lease, 1, now, &req);
	grant.num = req.num;
	assert_true(lease_node_grant(&n->lease, &grant, now, &deadline));
}

/* A VM that was placed on node 2, whose lease is valid. */
static int set_up(void **)
{
	struct command_genesis g = {.cluster = "c1", .name = "kedge"};
	struct command_vm_put vm = {.name = "a",
				    .vcpus = 1,
				    .memory_bytes = 64 << 20,
				    .run = true,
				    .machine = "m",
				    .uuid = "00000000-0000-4000-8000-000000000001"};
	struct command_move move = {.vm = "a", .to = 2, .gen = 1};

	f = (struct fixture){0};
	memset(&page, 0, sizeof page);
	now = progress = T0;
	ready = false;
	starts = reports = presses = kills = 0;
	assert_int_equal(store_open(":memory:", &f.s, NULL), 0);
	rise_to_current(&f);
	assert_int_equal(apply(&f, &command_genesis_type, &g), 0);
	for (uint32_t i = 1; i <= 2; i++) {
		struct command_node_add add = {.node = i, .role = "node"};

		(void)snprintf(add.name, sizeof add.name, "n%u", i);
		(void)snprintf(add.address, sizeof add.address, "127.0.0.%u:7443", i);
		assert_int_equal(apply(&f, &command_node_add_type, &add), 0);
	}
	assert_int_equal(apply(&f, &command_vm_put_type, &vm), 0);
	assert_int_equal(apply(&f, &command_move_type, &move), 0);
	begin();
	turn();
	assert_non_null(node_instance(n, "a"));
	return 0;
}

static int tear_down(void **)
{
	n = node_free(n);
	f.s = store_close(f.s);
	return 0;
}

static void after(usec_t time)
{
	now += time;
	turn();
}

static void without_its_files_it_is_given_back(void **)
{
	after(FILES_WAIT - 1);
	assert_int_equal(reports, 0);
	after(1);
	assert_int_equal(reports, 1);
	assert_int_equal(starts, 0);
	assert_int_equal(stopped.gen, 2);
	assert_true(stopped.failed && stopped.elsewhere);
	assert_non_null(strstr(stopped.reason, "kernel"));
}

static void what_comes_slowly_is_waited_for(void **)
{
	for (unsigned i = 0; i < 20; i++) {
		after(FILES_WAIT - 1);
		progress = now;
	}
	assert_int_equal(reports, 0);
	progress = 0;
	ready = true;
	after(1);
	assert_int_equal(starts, 1);
}

/* Its engine or its disk has other remedies. */
static void a_disk_is_waited_for(void **)
{
	progress = 0;
	after(100 * FILES_WAIT);
	assert_int_equal(reports, 0);
	ready = true;
	after(1);
	assert_int_equal(starts, 1);
}

/* END, or an administrator's restart, while it waits. */
static void one_that_shall_end_is_given_back(void **)
{
	struct command_vm_end end = {.vm = "a", .gen = 2};

	assert_int_equal(apply(&f, &command_vm_end_type, &end), 0);
	after(1);
	assert_int_equal(reports, 1);
	assert_false(stopped.failed || stopped.elsewhere);
	ready = true;
	after(1);
	assert_int_equal(starts, 0);
}

static void an_overdue_start_is_killed(void **)
{
	ready = true;
	after(1);
	after(89 * USEC_PER_SEC);
	assert_int_equal(kills, 0);
	after(10 * USEC_PER_SEC);
	assert_int_equal(kills, 1);
	node_vm_started(n, "a", 2, 4711, 12); /* it has completed meanwhile */
	after(1);
	assert_int_equal(kills, 2);
	assert_int_equal(reports, 0);
	node_vm_ended(n, "a", 2, "QEMU exited");
	after(1);
	assert_true(stopped.failed && stopped.elsewhere);
	assert_non_null(strstr(stopped.reason, "did not start"));
}

static void a_large_guest_has_longer(void **)
{
	struct command_vm_put put = n->vms[0].spec;

	put.memory_bytes = 256ULL << 30;
	assert_int_equal(apply(&f, &command_vm_put_type, &put), 0);
	ready = true;
	after(1);
	after(500 * USEC_PER_SEC);
	assert_int_equal(kills, 0);
	after(500 * USEC_PER_SEC);
	assert_int_equal(kills, 1);
}

static bool says_it_can_fail_over(void)
{
	struct store_cluster cluster;
	struct store_event last;

	store_cluster(f.s, &cluster);
	assert_int_equal(store_events(f.s, cluster.event_max - 1, &last, 1), 1);
	return strstr(last.text, "can fail over") != NULL;
}

static void a_failover_is_announced_once_it_is_armed(void **)
{
	struct command_movable movable = {.vm = "a", .mver = n->vms[0].mver};
	struct command_want_movable want = {.vm = "a"};

	assert_int_equal(apply(&f, &command_want_movable_type, &want), 0);
	assert_int_equal(apply(&f, &command_movable_type, &movable), 0);
	want.want = movable.movable = true;
	movable.mver++;
	assert_int_equal(apply(&f, &command_want_movable_type, &want), 0);
	assert_false(says_it_can_fail_over());
	assert_int_equal(apply(&f, &command_movable_type, &movable), 0);
	assert_true(says_it_can_fail_over());
}

/* Agent, guard and engine were ended at once, and nobody had the page any more (L14, L17). */
static void a_guest_whose_slot_was_lost_goes_on(void **)
{
	struct guard_slot *s = guard_slot(&page, 0);

	n = node_free(n);
	begin();
	assert_false(node_recall(n, "a", 4711, 12)); /* it was never begun here, as far as is known */
	node_started_load(n, "a", 2);
	assert_true(node_recall(n, "a", 4711, 12));
	assert_false(node_recall(n, "a", 4712, 13)); /* two of one VM cannot be */
	assert_string_equal(s->vm, "a");
	assert_int_equal(atomic_load(&s->pid), 4711);
	assert_int_equal(atomic_load(&s->gen), 2);
	assert_int_equal(atomic_load(&s->state), GUARD_FREE); /* nobody watches it yet */
	node_adopt(n, 0, 4711);
	atomic_store(&s->state, GUARD_HELD);
	assert_int_equal(atomic_load(&s->order), 0);
	after(1);
	assert_int_equal(atomic_load(&s->order), atomic_load(&page.deadline));   /* L12 */
	assert_int_equal(atomic_load(&s->gver), node_find_vm(n, "a")->mver + 1); /* L22 */
	assert_int_equal(starts, 0);
}

static void want(bool run)
{
	const struct command_vm_want c = {.name = "a", .run = run};

	assert_int_equal(apply(&f, &command_vm_want_type, &c), 0);
}

/* The guest runs, and has ignored its first request to shut down. */
static void begin_stop(void)
{
	n = node_free(n);
	begin();
	node_started_load(n, "a", 2);
	assert_true(node_recall(n, "a", 4711, 12));
	node_adopt(n, 0, 4711);
	atomic_store(&guard_slot(&page, 0)->state, GUARD_RUNNING);
	after(1);
	want(false);
	after(1);
	assert_int_equal(presses, 1);
}

/* Stopped and started again before it has ended, it goes on, and the next stop gives it its time again. */
static void a_stop_that_was_taken_back_is_over(void **)
{
	char shown[16];

	begin_stop();
	want(true);
	after(1);
	node_instance_state(n, node_instance(n, "a"), shown);
	assert_string_equal(shown, "running");
	after(node_shutdown_timeout(n, "a"));
	want(false);
	after(1);
	assert_int_equal(presses, 2);
	assert_int_equal(kills, 0);
	after(3 * MINUTE - USEC_PER_SEC);
	assert_int_equal(kills, 0);
	after(USEC_PER_SEC);
	assert_int_equal(kills, 1);
	assert_true(node_instance(n, "a")->was_forced);
}

/* Returns the minutes until the guest is forced off, if @volume is written in each of the first @busy ones. */
static unsigned minutes_until_forced(const char *volume, unsigned busy)
{
	unsigned minutes = 0;

	n->volumes[0] = (struct store_volume){.id = "own"};
	n->disks[0] = (struct disk_range){.n = 1};
	for (kills = 0; kills == 0 && minutes < 60; minutes++) {
		after(MINUTE);
		if (minutes < busy)
			node_volume_is_busy(n, volume);
	}
	return minutes;
}

static void a_guest_has_time_while_it_writes(void **)
{
	begin_stop();
	assert_int_equal(minutes_until_forced("own", 10), 13);
}

static void a_guest_cannot_write_for_ever(void **)
{
	begin_stop();
	assert_int_equal(minutes_until_forced("own", 60), 20);
}

static void the_writes_of_others_gain_no_time(void **)
{
	begin_stop();
	assert_int_equal(minutes_until_forced("other", 60), 3);
}

static void a_given_timeout_ignores_writes(void **)
{
	const struct command_vm_shutdown c = {.vm = "a", .timeout = 8 * MINUTE};

	begin_stop();
	assert_int_equal(apply(&f, &command_vm_shutdown_type, &c), 0);
	assert_int_equal(minutes_until_forced("own", 1), 8);
}

#define T(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		T(without_its_files_it_is_given_back),
		T(what_comes_slowly_is_waited_for),
		T(a_disk_is_waited_for),
		T(one_that_shall_end_is_given_back),
		T(an_overdue_start_is_killed),
		T(a_large_guest_has_longer),
		T(a_failover_is_announced_once_it_is_armed),
		T(a_guest_whose_slot_was_lost_goes_on),
		T(a_stop_that_was_taken_back_is_over),
		T(a_guest_has_time_while_it_writes),
		T(a_guest_cannot_write_for_ever),
		T(the_writes_of_others_gain_no_time),
		T(a_given_timeout_ignores_writes),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

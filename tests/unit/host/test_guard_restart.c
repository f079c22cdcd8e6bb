/* SPDX-License-Identifier: Apache-2.0
 * Guards end, die and hang, and there is no kedged: the next one finds the page and goes on, and until then the spare
 * stops what must not run. */
#include "tests/unit/host/guard_fixture.h"

#include <fcntl.h>
#include <poll.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#define SLOT       5
#define OTHER_SLOT 6

static void run_path(const struct fixture *f, const char *file, char ret[128])
{
	(void)snprintf(ret, 128, "%s/run%s", f->dir, file);
}

static void end_politely(struct fixture *f)
{
	int status;

	assert_int_equal(kill(f->guard, SIGTERM), 0);
	assert_int_equal(waitpid(f->guard, &status, 0), f->guard);
	assert_true(WIFEXITED(status) && WEXITSTATUS(status) == 0);
	f->guard = 0;
}

static void die(struct fixture *f)
{
	end_process(f->guard);
	f->guard = 0;
}

/* ---- without kedged ---- */

static void one_that_ends_stops_its_guests_and_the_next_continues_them(void **state)
{
	struct fixture *f = *state;
	pid_t pid = run_new_child(f, SLOT), unguarded = run_new_child(f, OTHER_SLOT);

	atomic_store(&slot_at(f, OTHER_SLOT)->guarded, 0);
	end_politely(f);
	wait_for_state(pid, 'T');
	assert_int_equal(state_of(unguarded), 'S'); /* nobody can take it over */
	next_guard(f);
	wait_for_state(pid, 'S');
	assert_int_equal(atomic_load(&slot_at(f, SLOT)->state), GUARD_RUNNING);
}

static void the_next_one_continues_nobody_after_the_lease(void **state)
{
	struct fixture *f = *state;
	pid_t pid = run_new_child(f, SLOT);

	end_politely(f);
	wait_for_state(pid, 'T');
	atomic_store(&f->page->deadline, clock_boottime());
	next_guard(f);
	assert_int_equal(atomic_load(&slot_at(f, SLOT)->state), GUARD_HELD);
	assert_int_equal(state_of(pid), 'T');
}

static void after_a_dead_one_the_next_watches(void **state)
{
	struct fixture *f = *state;
	pid_t pid = run_new_child(f, SLOT);

	die(f);
	next_guard(f);
	assert_int_equal(state_of(pid), 'S');
	assert_watches(f, true, 1);
	atomic_store(&f->page->deadline, clock_boottime());
	wait_for_state(pid, 'T');
	wait_for_slot(f, SLOT, GUARD_HELD);
}

/* kedged hands over what it knows to each new guard: that shall cost the guest nothing. */
static void a_guest_that_was_found_is_not_stopped_for_its_name(void **state)
{
	struct fixture *f = *state;
	struct answer a;
	pid_t pid = run_new_child(f, SLOT);

	die(f);
	next_guard(f);
	atomic_store(&slot_at(f, SLOT)->order, 1); /* as it is by then: one stop, and it would stand */
	connect_again(f);
	say(f, GUARD_PAGE_FD, 0, f->memfd);
	say(f, GUARD_WATCH, SLOT, f->pidfds[0]);
	ask(f, &a);
	answer_free(&a);
	assert_int_equal(atomic_load(&slot_at(f, SLOT)->state), GUARD_RUNNING);
	assert_int_equal(state_of(pid), 'S');
	say(f, GUARD_WATCH, SLOT, f->pidfds[0]); /* the positive control */
	wait_for_state(pid, 'T');
}

/* The number belongs to another process than the one that was watched. */
static void a_process_that_only_has_the_number_is_left_alone(void **state)
{
	struct fixture *f = *state;
	pid_t pid = run_new_child(f, SLOT);

	die(f);
	atomic_fetch_add(&slot_at(f, SLOT)->start_time, 1);
	atomic_store(&f->page->deadline, clock_boottime());
	next_guard(f);
	assert_int_equal(atomic_load(&slot_at(f, SLOT)->state), GUARD_GONE);
	wait_for_beat(f, clock_boottime() + 4 * GUARD_BEAT); /* the spare has had its time too */
	assert_int_equal(state_of(pid), 'S');
}

static void who_is_continued_by_hand_is_stopped_again(void **state)
{
	struct fixture *f = *state;
	pid_t pid = f->children[watch_new_child(f, SLOT)];

	for (int i = 0; i < 3; i++) {
		assert_int_equal(kill(pid, SIGCONT), 0);
		wait_for_state(pid, 'T');
		wait_for_beat(f, clock_boottime());
		assert_int_equal(state_of(pid), 'T');
	}
}

/* ---- the spare ---- */

static void without_a_guard_the_spare_stops_at_the_deadline(void **state)
{
	struct fixture *f = *state;
	pid_t pid = run_new_child(f, SLOT), unguarded = run_new_child(f, OTHER_SLOT);
	usec_t deadline = clock_boottime() + 500 * USEC_PER_MS;

	atomic_store(&slot_at(f, OTHER_SLOT)->guarded, 0);
	atomic_store(&f->page->deadline, deadline);
	wait_for_beat(f, clock_boottime()); /* the spare is there */
	die(f);
	wait_for_state(pid, 'T');
	assert_true(clock_boottime() >= deadline);
	assert_int_equal(kill(pid, SIGCONT), 0);
	wait_for_state(pid, 'T');
	assert_int_equal(state_of(unguarded), 'S');
	/* the next guard holds it, and obeys */
	next_guard(f);
	connect_again(f);
	assert_int_equal(atomic_load(&slot_at(f, SLOT)->state), GUARD_HELD);
	thaw(f, SLOT, clock_boottime() + FAR);
	wait_for_state(pid, 'S');
}

static void beside_a_guard_that_hangs_too(void **state)
{
	struct fixture *f = *state;
	pid_t pid = run_new_child(f, SLOT);

	wait_for_beat(f, clock_boottime());
	assert_int_equal(kill(f->guard, SIGSTOP), 0);
	atomic_store(&f->page->deadline, clock_boottime());
	wait_for_state(pid, 'T');
	/* It wakes when the lease is back: without a word of the stops it would take the guest for one that runs. */
	atomic_store(&f->page->deadline, clock_boottime() + FAR);
	(void)poll(NULL, 0, 100); /* the spare may be about to stop it once more */
	assert_int_equal(kill(f->guard, SIGCONT), 0);
	wait_for_state(pid, 'S');
	assert_int_equal(atomic_load(&slot_at(f, SLOT)->state), GUARD_RUNNING);
}

static int32_t spare_of(const struct fixture *f, int32_t but)
{
	struct wait w = wait_until("there is a spare");
	int32_t pids[8];

	for (;;) {
		size_t n = process_find_programs("kedge-spare", f->dir, pids, ARRAY_LEN(pids));

		for (size_t i = 0; i < n; i++)
			if (pids[i] != but)
				return pids[i];
		wait_more(&w);
	}
}

/* An older release's guard that was put back watches the first slots only. */
static void beside_an_older_guard_it_watches_the_rest(void **state)
{
	struct fixture *f = *state;
	pid_t known = run_new_child(f, SLOT), rest = run_new_child(f, SLOTS_FIRST);
	int32_t spare = spare_of(f, 0);

	die(f);
	for (int i = 0; i < 30; i++) { /* as that guard does, for longer than the spare sleeps */
		atomic_store(&f->page->release, GUARD_RELEASE - 1);
		atomic_store(&f->page->beat, clock_boottime());
		(void)poll(NULL, 0, 50);
	}
	assert_int_not_equal(process_start_time(spare), 0);
	atomic_store(&f->page->deadline, clock_boottime());
	wait_for_state(rest, 'T');
	wait_for_state(known, 'T');
	next_guard(f); /* it knows them all */
	atomic_store(&f->page->deadline, clock_boottime() + FAR);
}

static void a_dead_spare_is_replaced_and_one_too_many_ends(void **state)
{
	struct fixture *f = *state;
	struct wait w = wait_until("the spare of the dead guard ends");
	pid_t pid = run_new_child(f, SLOT);
	int32_t first = spare_of(f, 0), second;

	assert_int_equal(kill(first, SIGKILL), 0);
	second = spare_of(f, first);
	assert_int_equal(state_of(pid), 'S');
	die(f);
	next_guard(f);
	(void)spare_of(f, second);
	while (process_start_time(second) != 0)
		wait_more(&w);
	assert_int_equal(state_of(pid), 'S');
}

/* ---- whose page is believed ---- */

static bool is_found(const char *run)
{
	int fd = guard_file_find(run);

	if (fd >= 0)
		(void)close(fd);
	return fd >= 0;
}

static void pages_of_another_boot_or_folder_are_not_believed(void **state)
{
	struct fixture *f = *state;
	char run[128], page[128], copy[128], link[128], target[PATH_BYTES_MAX] = "";

	run_path(f, "", run);
	run_path(f, "/guard.page", page);
	run_path(f, "/copy", copy);
	run_path(f, "/copy/guard.page", link);
	assert_true(is_found(run));
	assert_true(readlink(page, target, sizeof target - 1) > 0);
	/* a folder that was copied with its links */
	assert_int_equal(mkdir(copy, 0700), 0);
	assert_int_equal(symlink(target, link), 0);
	assert_false(is_found(copy));
	assert_int_equal(unlink(link), 0);
	assert_int_equal(rmdir(copy), 0);
	/* another boot, L19 */
	f->page->origin.boot[0] ^= 1;
	assert_false(is_found(run));
	f->page->origin.boot[0] ^= 1;
	/* what others could have written */
	assert_int_equal(chmod(target, 0666), 0);
	assert_false(is_found(run));
	assert_int_equal(chmod(target, 0600), 0);
	assert_true(is_found(run));
}

/* As run/ is in an installed node: on a file system in memory, with the page in it. */
static void a_folder_in_memory_has_its_page_itself(void **)
{
	char run[] = "/dev/shm/kedge-test-XXXXXX", page[64];
	struct stat st;
	int fd;

	assert_non_null(mkdtemp(run));
	(void)snprintf(page, sizeof page, "%s/guard.page", run);
	fd = guard_file_make(run);
	assert_int_equal(lstat(page, &st), 0);
	assert_true(S_ISREG(st.st_mode));
	assert_true(is_found(run));
	(void)close(fd);
	assert_int_equal(unlink(page), 0);
	assert_false(is_found(run));
	assert_int_equal(rmdir(run), 0);
}

static void pages_of_removed_nodes_are_removed(void **state)
{
	struct fixture *f = *state;
	char gone[128], link[128], target[PATH_BYTES_MAX] = "", run[128];
	int fd;

	run_path(f, "", run);
	run_path(f, "/gone", gone);
	run_path(f, "/gone/guard.page", link);
	assert_int_equal(mkdir(gone, 0700), 0);
	fd = guard_file_make(gone);
	assert_true(readlink(link, target, sizeof target - 1) > 0);
	assert_int_equal(unlink(link), 0);
	assert_int_equal(rmdir(gone), 0);
	(void)close(guard_file_make(run));
	assert_int_equal(access(target, F_OK), 0); /* somebody has it still */
	(void)close(fd);
	(void)close(guard_file_make(run));
	assert_int_not_equal(access(target, F_OK), 0);
}

/* The first release's, which is smaller: what is new is there when it is mapped. */
static void a_smaller_page_grows(void **state)
{
	struct fixture *f = *state;
	const uint64_t head[] = {GUARD_PAGE_MAGIC, GUARD_PAGE_VERSION};
	int fd = memfd_create("old", MFD_CLOEXEC);
	struct guard_page *page;

	assert_int_equal(ftruncate(fd, GUARD_PAGE_BYTES_MIN), 0);
	assert_int_equal(pwrite(fd, head, sizeof head, 0), sizeof head);
	say(f, GUARD_PAGE_FD, 0, fd);
	assert_watches(f, true, 0);
	page = guard_file_map(fd);
	assert_non_null(page);
	(void)munmap(f->page, sizeof *f->page);
	(void)close(f->memfd);
	f->page = page;
	f->memfd = fd;
	wait_for_state(run_new_child(f, SLOT), 'S');
	(void)spare_of(f, 0);
}

int main(void)
{
#define TEST(f)         cmocka_unit_test_setup_teardown(f, set_up_with_file, tear_down)
#define WITHOUT_PAGE(f) cmocka_unit_test_setup_teardown(f, set_up_without_page, tear_down)
	const struct CMUnitTest tests[] = {
		TEST(one_that_ends_stops_its_guests_and_the_next_continues_them),
		TEST(the_next_one_continues_nobody_after_the_lease),
		TEST(after_a_dead_one_the_next_watches),
		TEST(a_guest_that_was_found_is_not_stopped_for_its_name),
		TEST(a_process_that_only_has_the_number_is_left_alone),
		TEST(who_is_continued_by_hand_is_stopped_again),
		TEST(without_a_guard_the_spare_stops_at_the_deadline),
		TEST(beside_a_guard_that_hangs_too),
		TEST(beside_an_older_guard_it_watches_the_rest),
		TEST(a_dead_spare_is_replaced_and_one_too_many_ends),
		TEST(pages_of_another_boot_or_folder_are_not_believed),
		TEST(a_folder_in_memory_has_its_page_itself),
		TEST(pages_of_removed_nodes_are_removed),
		WITHOUT_PAGE(a_smaller_page_grows),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

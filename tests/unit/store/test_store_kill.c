/* SPDX-License-Identifier: Apache-2.0
 * A process that is killed while it opens, checkpoints, replaces or closes the state finds it again. */
#include "store/internal.h"
#include "tests/unit/store/store_help.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#define KILLED  9
#define TICK_US 20000 /* change times are coarse */

static char dir[64], path[96];
static struct fixture f;
static unsigned marks_left; /* 0: no limit */

int __real_file_replace_vital(const char *to, const void *p, size_t n, unsigned mode, struct err *e);
int __wrap_file_replace_vital(const char *to, const void *p, size_t n, unsigned mode, struct err *e);

int __wrap_file_replace_vital(const char *to, const void *p, size_t n, unsigned mode, struct err *e)
{
	if (marks_left && --marks_left == 0)
		_exit(KILLED);
	(void)usleep(TICK_US);
	return __real_file_replace_vital(to, p, n, mode, e);
}

static void change(void)
{
	f.index = store_applied(f.s);
	(void)apply(&f, &command_vm_delete_type, &(struct command_vm_delete){.name = "a"});
}

static void live(void)
{
	void *image;
	size_t n;

	CHECK(store_open(path, &f.s, NULL) == 0);
	change();
	CHECK(store_checkpoint(path) == 0);
	change();
	store_snapshot(f.s, &image, &n);
	CHECK(store_restore(f.s, image, n) == 0);
	free(image);
	change();
	f.s = store_close(f.s);
}

static bool is_kept(void)
{
	bool kept;

	assert_int_equal(store_open(path, &f.s, NULL), 0);
	kept = store_applied(f.s) > 0;
	f.s = store_close(f.s);
	return kept;
}

static void the_state_survives_a_kill_before_any_mark(void **)
{
	unsigned n = 0;
	int status;

	live();
	do {
		pid_t child = fork();

		n++;
		if (child == 0) {
			marks_left = n;
			live();
			_exit(0);
		}
		assert_int_equal(waitpid(child, &status, 0), child);
		if (!is_kept())
			fail_msg("lost after a kill before mark %u", n);
	} while (WIFEXITED(status) && WEXITSTATUS(status) == KILLED);
	assert_int_equal(status, 0);
	assert_true(n > 4);
}

static void shell(const char *script)
{
	char command[256];

	(void)snprintf(command, sizeof command, "cd %s && %s", dir, script);
	assert_int_equal(system(command), 0);
}

static void a_copy_after_such_a_kill_is_noticed(void **)
{
	live();
	store_announce(path, false);
	shell("cp -p state.db copy && mv copy state.db");
	assert_false(is_kept());
	live();
	store_announce(path, false);
	shell("sed -i 's/[0-9]*$/1000/' state.db-mark"); /* it was killed long before the last write */
	assert_false(is_kept());
}

static void a_log_that_is_cut_before_its_checkpoint_is_noticed(void **)
{
	pid_t child = fork();
	int status;

	if (child == 0) {
		CHECK(store_open(path, &f.s, NULL) == 0);
		change();
		shell("cp state.db-wal state.db-short");
		change();
		_exit(store_checkpoint(path));
	}
	assert_int_equal(waitpid(child, &status, 0), child);
	assert_int_equal(status, 0);
	shell("mv state.db-short state.db-wal");
	assert_false(is_kept());
}

static int set_up(void **)
{
	(void)snprintf(dir, sizeof dir, "/tmp/kt-kill-XXXXXX");
	assert_non_null(mkdtemp(dir));
	(void)snprintf(path, sizeof path, "%s/state.db", dir);
	return 0;
}

static int tear_down(void **)
{
	shell("rm -f state.db*");
	return rmdir(dir);
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(the_state_survives_a_kill_before_any_mark),
					   cmocka_unit_test(a_copy_after_such_a_kill_is_noticed),
					   cmocka_unit_test(a_log_that_is_cut_before_its_checkpoint_is_noticed)};

	return cmocka_run_group_tests(tests, set_up, tear_down);
}

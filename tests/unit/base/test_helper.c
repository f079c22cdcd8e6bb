/* SPDX-License-Identifier: Apache-2.0
 * Starting, confining and reaping helpers. This program is its own helper. */
#include "base/base.h"
#include "base/confine.h"
#include "base/helper.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#define SHELL(script) ((const char *const[]){"sh", "-c", script, NULL})

static const struct helper_spec self = {.program = "unit_helper", .args = {"helper"}};

struct facts {
	int uid, no_new_privileges, dumpable, death_signal, open_fds, has_variable, blocks_signal;
};

static int helper_main(void)
{
	struct facts f = {.has_variable = getenv("SECRET") != NULL};
	sigset_t blocked;

	for (int fd = STDERR_FILENO + 1; fd < 256; fd++)
		f.open_fds += fcntl(fd, F_GETFD) >= 0;
	CHECK(confine(&(struct confinement){.program = "kedge-no-such-user", .death_signal = SIGKILL}, NULL) == 0);
	CHECK(sigprocmask(SIG_BLOCK, NULL, &blocked) == 0 && prctl(PR_GET_PDEATHSIG, &f.death_signal) == 0);
	f.blocks_signal = sigismember(&blocked, SIGTERM);
	f.uid = setuid(0) == 0 ? 0 : (int)getuid();
	f.no_new_privileges = prctl(PR_GET_NO_NEW_PRIVS, 0, 0, 0, 0);
	f.dumpable = prctl(PR_GET_DUMPABLE);
	CHECK(helper_send(STDIN_FILENO, &f, sizeof f) == 0);
	return pause();
}

static void *start_many(void *ctx)
{
	const struct facts expected = {
		.uid = getuid() ? (int)getuid() : 65534, .no_new_privileges = 1, .death_signal = SIGKILL};

	for (int i = 0; i < 10; i++) {
		struct helper h;
		struct facts f;

		CHECK(helper_start(&self, &h, NULL) == 0);
		if (read(h.socket, &f, sizeof f) == sizeof f && memcmp(&f, &expected, sizeof f) == 0)
			++*(_Atomic int *)ctx;
		helper_stop(&h);
	}
	return NULL;
}

static void helpers_of_several_threads_inherit_nothing(void **)
{
	int inheritable = open("/dev/null", O_RDONLY);
	_Atomic int confined = 0;
	pthread_t threads[4];

	assert_int_equal(setenv("SECRET", "1", 1), 0);
	for (size_t i = 0; i < ARRAY_LEN(threads); i++)
		assert_int_equal(pthread_create(&threads[i], NULL, start_many, &confined), 0);
	for (size_t i = 0; i < ARRAY_LEN(threads); i++)
		assert_int_equal(pthread_join(threads[i], NULL), 0);
	assert_int_equal(confined, 40);
	assert_int_equal(waitpid(-1, NULL, WNOHANG), -1);
	(void)close(inheritable);
}

static void descriptors_can_trade_places(void **)
{
	const struct spawn s = {.argv = SHELL("[ /dev/fd/3 -ef /dev/full ] && [ /dev/fd/4 -ef /dev/zero ]"),
				.fds = {[3] = SPAWN_FD(4), [4] = SPAWN_FD(3)}};

	closefrom(3);
	assert_int_equal(open("/dev/zero", O_RDONLY | O_CLOEXEC), 3);
	assert_int_equal(open("/dev/full", O_RDONLY | O_CLOEXEC), 4);
	assert_int_equal(spawn_run(&s), 0);
	closefrom(3);
}

static void failures_are_distinguished(void **)
{
	assert_int_equal(spawn_run(&(struct spawn){.argv = SHELL("exit 7")}), 7);
	assert_int_equal(spawn_run(&(struct spawn){.argv = SHELL("kill $$")}), -ECHILD);
#ifndef __SANITIZE_THREAD__ /* its vfork() shares no memory */
	assert_int_equal(spawn_run(&(struct spawn){.argv = (const char *const[]){"/nonexistent", NULL}}), -ENOENT);
	assert_int_equal(helper_start(&(struct helper_spec){.program = "missing"}, &(struct helper){0}, NULL), -EAGAIN);
#endif
	assert_int_equal(waitpid(-1, NULL, WNOHANG), -1);
}

static void waiting_ends_at_the_deadline_or_when_cancelled(void **)
{
	struct pollfd never = {.fd = -1};
	_Atomic bool cancel = true;

	assert_int_equal(helper_poll(&never, 1, clock_boottime(), NULL), -ETIME);
	assert_int_equal(helper_poll(&never, 1, UINT64_MAX, &cancel), -ECANCELED);
}

static void only_vital_programs_keep_the_oom_protection(void **)
{
	struct spawn s = {.argv = SHELL("exit $((0 - $(cat /proc/self/oom_score_adj)))")};
	int fd = open("/proc/self/oom_score_adj", O_WRONLY | O_CLOEXEC);
	bool is_protected = write(fd, "-5", 2) == 2;

	(void)close(fd);
	if (!is_protected)
		skip(); /* needs CAP_SYS_RESOURCE */
	assert_int_equal(spawn_run(&s), 0);
	s.is_vital = true;
	assert_int_equal(spawn_run(&s), 5);
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(helpers_of_several_threads_inherit_nothing),
		cmocka_unit_test(descriptors_can_trade_places),
		cmocka_unit_test(failures_are_distinguished),
		cmocka_unit_test(waiting_ends_at_the_deadline_or_when_cancelled),
		cmocka_unit_test(only_vital_programs_keep_the_oom_protection),
	};

	return argc > 1 && strcmp(argv[1], "helper") == 0 ? helper_main() : cmocka_run_group_tests(tests, NULL, NULL);
}

/* SPDX-License-Identifier: Apache-2.0
 * Logs a backtrace when a program crashes, because most nodes keep no core dumps. */
#include "base/crash.h"

#include "base/base.h"

#include <execinfo.h>
#include <signal.h>
#include <string.h>
#include <unistd.h>

#define FRAMES_MAX  24
#define TIMEOUT_SEC 1

static const char *name;
static void (*_Atomic crash_hook)(void);

void crash_set_hook(void (*hook)(void))
{
	crash_hook = hook;
}

static void crashed_cb(int number)
{
	static const char text[] = " crashed; backtrace:\n";
	void (*hook)(void) = crash_hook;
	void *frames[FRAMES_MAX];

	(void)alarm(TIMEOUT_SEC); /* the unwinder may need a lock that this thread holds */
	if (hook)
		hook();
	(void)!write(STDERR_FILENO, name, strlen(name));
	(void)!write(STDERR_FILENO, text, sizeof text - 1);
	backtrace_symbols_fd(frames, backtrace(frames, FRAMES_MAX), STDERR_FILENO);
	(void)raise(number);
}

void crash_log_backtraces(const char *program)
{
	static const int numbers[] = {SIGABRT, SIGBUS, SIGFPE, SIGILL, SIGSEGV};
	const struct sigaction action = {.sa_handler = crashed_cb, .sa_flags = (int)SA_RESETHAND};
	void *frame;

	name = program;
	(void)backtrace(&frame, 1); /* the first call loads a library, which a signal handler must not do */
	for (size_t i = 0; i < ARRAY_LEN(numbers); i++) {
		struct sigaction old;

		if (sigaction(numbers[i], NULL, &old) == 0 && old.sa_handler == SIG_DFL) /* a sanitizer has its own */
			(void)sigaction(numbers[i], &action, NULL);
	}
}

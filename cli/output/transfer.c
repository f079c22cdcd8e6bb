/* SPDX-License-Identifier: Apache-2.0
 * Progress and cancellation of imports and exports. */
#include "cli/output/transfer.h"

#include "cli/client/follow.h"

#include <errno.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <unistd.h>

#define SHOW_EVERY (200 * USEC_PER_MS)
#define LOOK_EVERY (20 * USEC_PER_MS)
#define ATTEMPTS   3

static volatile sig_atomic_t is_interrupted;
static char step[70];
static usec_t next_show; /* 0: the line is empty */

static void on_signal(int)
{
	is_interrupted = 1;
}

void transfer_catch_signals(void)
{
	static const int numbers[] = {SIGINT, SIGTERM, SIGHUP};

	for (size_t i = 0; i < ARRAY_LEN(numbers); i++) {
		const struct sigaction action = {.sa_handler = on_signal, .sa_flags = SA_RESTART | SA_RESETHAND};
		struct sigaction before;

		if (sigaction(numbers[i], NULL, &before) == 0 && (numbers[i] != SIGHUP || before.sa_handler != SIG_IGN))
			(void)sigaction(numbers[i], &action, NULL); /* nohup keeps working */
	}
	deadline_disarm();
}

void transfer_step(const char *fmt, ...)
{
	va_list ap;

	va_start(ap, fmt);
	(void)vsnprintf(step, sizeof step, fmt, ap);
	va_end(ap);
	(void)text_plain(step);
}

int transfer_watch(unsigned percent, struct err *e)
{
	usec_t now = clock_boottime();

	if (is_interrupted)
		return err_set(e, -EINTR, "interrupted");
	if (deadline_passed())
		return err_set(e, PROTO_E_TIMED_OUT, "timed out (see --timeout)");
	if (step[0] && now >= next_show && isatty(STDERR_FILENO)) {
		next_show = now + SHOW_EVERY;
		(void)fprintf(stderr, percent ? "\r\033[K%s: %u%%" : "\r\033[K%s", step, percent);
	}
	return 0;
}

int transfer_follow(struct follow *f, usec_t limit, struct err *e)
{
	int rc;

	f->every = LOOK_EVERY;
	f->end = clock_boottime() + limit;
	f->watch = transfer_watch;
	rc = cli_follow(f, e);
	if (rc != PROTO_E_NOT_YET)
		return rc;
	return deadline_passed() ? transfer_watch(0, e) : err_set(e, PROTO_E_TIMED_OUT, "%s", f->progress);
}

static void erase_line(void)
{
	if (next_show)
		(void)fprintf(stderr, "\r\033[K");
	next_show = 0;
}

void transfer_warn(const char *fmt, ...)
{
	char text[2 * PATH_BYTES_MAX];
	va_list ap;

	va_start(ap, fmt);
	(void)vsnprintf(text, sizeof text, fmt, ap);
	va_end(ap);
	erase_line();
	print_warning("%s", text_plain(text));
}

bool transfer_may_retry(int rc, unsigned attempt, struct err *e)
{
	if (rc == 0 || rc == PROTO_E_DENIED || attempt == ATTEMPTS || is_interrupted || deadline_passed())
		return false;
	transfer_warn("%s; starting again", e->text);
	return true;
}

int transfer_end(int rc, struct err *e)
{
	erase_line();
	step[0] = '\0';
	is_interrupted = 0;
	(void)text_plain(e->text);
	return rc;
}

/* SPDX-License-Identifier: Apache-2.0
 * The polling loop of every command that waits: its interval, deadline, progress and outages. */
#include "cli/follow.h"

#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#define COLUMNS_USUAL 80

static void erase_line(const struct follow *f)
{
	if (f->display == FOLLOW_ONE_LINE && isatty(STDERR_FILENO))
		(void)fputs("\r\033[K", stderr);
}

static void show(const struct follow *f, bool has_changed)
{
	struct winsize window = {0};

	if (f->display == FOLLOW_SILENT || (f->display != FOLLOW_LINES && !isatty(STDERR_FILENO)))
		return;
	if (f->display == FOLLOW_ONE_LINE) {
		(void)ioctl(STDERR_FILENO, TIOCGWINSZ, &window);
		(void)fprintf(stderr, "%.*s", (window.ws_col ? window.ws_col : COLUMNS_USUAL) - 1, f->progress);
	} else if (has_changed && f->kind) {
		(void)fprintf(stderr, "%s %s: %s\n", f->kind, f->name, f->progress);
	} else if (has_changed) {
		(void)fprintf(stderr, "%s\n", f->progress);
	}
}

static int look(struct follow *f, struct err *e)
{
	struct rpc_answer own = {0}, *answer = f->answer ? f->answer : &own;
	int rc = 0;

	*e = (struct err){0};
	if (f->method) {
		rpc_free(answer);
		rc = ask_call(f->args, ASK_READ, f->method, f->params, answer, e);
	}
	f->has_failed_request = rc < 0;
	f->result = answer->result;
	erase_line(f);
	if (rc == 0 && f->look)
		rc = f->look(f, e);
	f->result = NULL;
	rpc_free(&own);
	return rc;
}

static bool is_over(const struct follow *f)
{
	return deadline_passed() || (f->end && clock_boottime() >= f->end + f->allowance);
}

static void pause_for(usec_t duration)
{
	(void)poll(NULL, 0, (int)(duration / USEC_PER_MS));
}

int cli_follow(struct follow *f, struct err *e)
{
	usec_t answered_at = clock_boottime();

	for (pause_for(f->pauses_first ? f->every : 0);; pause_for(f->every)) {
		int rc = look(f, e);
		bool has_changed;

		if (rc == PROTO_E_NOT_YET)
			answered_at = clock_boottime();
		else if (call_is_transient(rc) && clock_boottime() - answered_at < f->outage_max)
			(void)err_set(e, PROTO_E_NOT_YET, "waiting for the cluster to respond");
		else
			return rc;
		f->has_failed_request = false;
		has_changed = e->text[0] && strcmp(e->text, f->progress) != 0;
		if (has_changed)
			memcpy(f->progress, e->text, sizeof f->progress);
		if (is_over(f))
			return err_set(e, PROTO_E_NOT_YET, "%s", f->progress);
		if (f->watch && (rc = f->watch(0, e)) < 0)
			return rc;
		show(f, has_changed);
	}
}

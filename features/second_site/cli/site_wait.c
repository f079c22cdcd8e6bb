/* SPDX-License-Identifier: Apache-2.0
 * While the job of a recovery plan runs, prints a warning for each standby whose update is stalled. */
#include "features/second_site/cli/site_wait.h"

#include "cli/client/follow.h"
#include "cli/objects/job.h"

#include <stdio.h>
#include <string.h>

#define POLL_EVERY   (50 * USEC_PER_MS)
#define STALLS_EVERY USEC_PER_SEC
#define BRIEF_WAIT   (10 * USEC_PER_SEC)

struct waiting {
	const char *id;
	usec_t next;        /* the boot time of the next check for stalls */
	struct buf printed; /* the warnings printed so far, one per line */
};

/* Prints a warning for each stalled member of the plan in @rows, unless @printed already has that warning. */
static void print_stalls(const struct args *args, const struct msgpack_object *rows, const char *kind,
			 struct buf *printed)
{
	char plan[NAME_BYTES_MAX], name[NAME_BYTES_MAX], stall[ANSWER_BYTES_MAX], line[2 * ANSWER_BYTES_MAX];
	const struct msgpack_object *row;

	for (size_t i = 0; (row = unpack_at(rows, i)); i++) {
		if (strcmp(text_of(row, "plan", plan, sizeof plan), args->words[0]) != 0 ||
		    !*text_of(row, "stall", stall, sizeof stall))
			continue;
		(void)snprintf(line, sizeof line, "%s %s: %s", kind, text_of(row, "name", name, sizeof name), stall);
		if (printed->len > 0 && memmem(printed->data, printed->len, line, strlen(line)))
			continue;
		buf_printf(printed, "%s\n", line);
		print_warning("%s", line);
	}
}

/* Calls site.vms, and prints the stalls that are new. A failed call is ignored. */
static void report(const struct args *args, struct waiting *w)
{
	struct rpc_answer site = {0};

	if (ask_call(args, ASK_READ, "site.vms", NULL, &site, &(struct err){0}) == 0) {
		print_stalls(args, unpack_key(site.result, "volumes"), "volume", &w->printed);
		print_stalls(args, unpack_key(site.result, "vms"), "vm", &w->printed);
	}
	rpc_free(&site);
	w->next = clock_boottime() + STALLS_EVERY;
}

/* Handles one poll of the job. Returns 0 once the job has ended. Until then, it reports stalls and returns
 * PROTO_E_NOT_YET. */
static int poll_job_cb(struct follow *f, struct err *e)
{
	struct waiting *w = f->ctx;
	char state[16], waiting[CELL_BYTES];

	if (strcmp(text_of(unpack_key(f->result, "job"), "state", state, sizeof state), "running") != 0 &&
	    strcmp(state, "pending") != 0)
		return 0;
	if (clock_boottime() >= w->next)
		report(f->args, w);
	if (*text_of(unpack_key(f->result, "job"), "waiting", waiting, sizeof waiting))
		return err_set(e, PROTO_E_NOT_YET, "job %s is %s: %.256s", w->id, state, waiting);
	return err_set(e, PROTO_E_NOT_YET, "job %s is %s", w->id, state);
}

int site_wait(const struct args *args, const char *id, bool detaches, struct err *e)
{
	struct waiting w = {.id = id};
	struct follow f = FOLLOW(args, poll_job_cb, .method = "job.show", .params = ARGS(ARG_STR("name", id)),
				 .ctx = &w, .every = POLL_EVERY, .display = FOLLOW_ONE_LINE);
	char node[NAME_BYTES_MAX];

	if (detaches)
		report(args, &w);
	else /* ignore errors: job_wait() reports every outcome, including a failed wait */
		(void)cli_follow(&f, &(struct err){0});
	buf_free(&w.printed);
	return detaches ? 0 : job_wait(args, id, node, e);
}

void site_wait_briefly(const struct args *args, const char *id)
{
	struct waiting w = {.id = id};
	struct follow f = FOLLOW(args, poll_job_cb, .method = "job.show", .params = ARGS(ARG_STR("name", id)),
				 .ctx = &w, .every = POLL_EVERY, .end = clock_boottime() + BRIEF_WAIT);

	(void)cli_follow(&f, &(struct err){0});
	buf_free(&w.printed);
}

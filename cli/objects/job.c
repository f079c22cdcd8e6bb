/* SPDX-License-Identifier: Apache-2.0
 * The commands for background jobs. */
#include "cli/objects/job.h"

#include "cli/client/follow.h"
#include "cli/output/result_table.h"

#include <stdio.h>
#include <string.h>

#define POLL_FIRST (20 * USEC_PER_MS)
#define POLL_EVERY (300 * USEC_PER_MS)
#define TEXT_BYTES 300

/* The progress of a running job, or else its warning or last error. */
static const char *detail_of(const struct msgpack_object *job, char *ret, size_t size)
{
	unsigned long long done = number_of(job, "done_bytes"), total = number_of(job, "total_bytes");
	char warning[TEXT_BYTES];

	if (text_of(job, "warning", warning, sizeof warning)[0])
		(void)snprintf(ret, size, "warning: %.*s", (int)(size - sizeof "warning: "), warning);
	else if (unpack_key(job, "waiting"))
		(void)text_of(job, "waiting", ret, size);
	else if (total)
		(void)snprintf(ret, size, "%.1f of %.1f MiB (%llu%%)", (double)done / (1 << 20),
			       (double)total / (1 << 20), done * 100 / total);
	else if (done)
		(void)snprintf(ret, size, "%llu MiB", done >> 20);
	else
		(void)text_of(job, "error", ret, size);
	return ret;
}

static void add_detail(struct table *t, const char *, const struct msgpack_object *job)
{
	char text[NAME_BYTES_MAX];

	table_cell(t, "%s", detail_of(job, text, sizeof text));
}

int command_job_ls(const struct args *args, struct err *e)
{
	return ask_and_list(args, "job.list", nullptr,
			    &(struct result_view){"jobs", "Job", "no jobs", .add_own_cell = add_detail}, e);
}

int command_job_show(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	char node[NAME_BYTES_MAX];
	int rc = args->wait ? job_wait(args, args->words[0], node, e) : 0;

	if (rc == 0)
		rc = ask_and_maybe_print(args, "job.show", &answer, e);
	if (rc > 0)
		print_fields(unpack_key(answer.result, "job"));
	rpc_free(&answer);
	return rc < 0 ? rc : 0;
}

int command_job_cancel(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_call(args, ASK_CHANGE, "job.cancel", ARGS(ARG_STR("name", args->words[0])), &answer, e);

	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0)
		(void)printf("job %s: cancelled\n", args->words[0]);
	rpc_free(&answer);
	return rc;
}

static int outcome_of(const struct msgpack_object *job, const char *id, struct err *e)
{
	char state[16], detail[TEXT_BYTES];

	(void)text_of(job, "state", state, sizeof state);
	(void)detail_of(job, detail, sizeof detail);
	if (strcmp(state, "succeeded") == 0)
		return 0;
	if (strcmp(state, "failed") == 0)
		return err_set(e, PROTO_E_INVALID, "job %s failed: %s", id, detail);
	if (strcmp(state, "cancelled") == 0)
		return err_set(e, PROTO_E_CONFLICT, "job %s was cancelled", id);
	return err_set(e, PROTO_E_NOT_YET, "job %s is %s%s%s", id, state, detail[0] ? ": " : "", detail);
}

/* What the user was told of a snapshot that is still being stored. */
struct fixed_point {
	char time[40];
	uint64_t attempt;
};

static void report_point(const struct args *args, const struct msgpack_object *job, struct fixed_point *told)
{
	char time[sizeof told->time], kind[NAME_BYTES_MAX];

	if (args->json || strcmp(text_of(job, "kind", kind, sizeof kind), "backup-snapshot") != 0)
		return;
	(void)text_of(job, "point_time", time, sizeof time);
	if (told->time[0] &&
	    (number_of(job, "attempt") != told->attempt || (time[0] && strcmp(time, told->time) != 0))) {
		print_warning("the job was interrupted, so the snapshot may include changes made after %s", told->time);
		told->time[0] = '\0';
	}
	if (told->time[0] || !time[0])
		return;
	(void)printf("the snapshot's content is fixed as of %s; storing it\n", time);
	(void)fflush(stdout);
	memcpy(told->time, time, sizeof time);
	told->attempt = number_of(job, "attempt");
}

struct job_view {
	const char *id;
	char node[NAME_BYTES_MAX], warning[TEXT_BYTES], waiting[TEXT_BYTES];
	struct fixed_point told;
};

/* The progress line is cut at the terminal's width, and a script gets none. */
static void report_wait(const struct msgpack_object *job, char told[TEXT_BYTES])
{
	char text[TEXT_BYTES];

	if (!text_of(job, "waiting", text, sizeof text)[0] || strcmp(text, told) == 0)
		return;
	(void)fprintf(stderr, "kedge: %s\n", text);
	memcpy(told, text, sizeof text);
}

static int look(struct follow *f, struct err *e)
{
	const struct msgpack_object *job = unpack_key(f->result, "job");
	struct job_view *view = f->ctx;

	f->every += f->every < POLL_EVERY ? f->every / 16 : 0;
	(void)text_of(job, "node", view->node, sizeof view->node);
	(void)text_of(job, "warning", view->warning, sizeof view->warning);
	report_point(f->args, job, &view->told);
	report_wait(job, view->waiting);
	return outcome_of(job, view->id, e);
}

int job_wait_collecting(const struct args *args, const char *id, char ret_node[NAME_BYTES_MAX], struct buf *warnings,
			struct err *e)
{
	struct job_view view = {.id = id};
	struct follow f = FOLLOW(args, look, .method = "job.show", .params = ARGS(ARG_STR("name", id)), .ctx = &view,
				 .every = POLL_FIRST, .display = FOLLOW_ONE_LINE);
	int rc = cli_follow(&f, e);

	if (rc == PROTO_E_NOT_YET)
		(void)err_wrap(e, rc, "timed out while waiting");
	else if (f.has_failed_request && rc != PROTO_E_NOT_FOUND)
		(void)err_wrap(e, rc, "cannot follow job %s, which may still be running", id);
	memcpy(ret_node, view.node, sizeof view.node);
	if (view.warning[0])
		print_warning("%s", view.warning);
	if (view.warning[0] && warnings)
		buf_printf(warnings, "%s%s", warnings->len ? "; " : "", view.warning);
	return rc;
}

int job_wait(const struct args *args, const char *id, char ret_node[NAME_BYTES_MAX], struct err *e)
{
	return job_wait_collecting(args, id, ret_node, NULL, e);
}

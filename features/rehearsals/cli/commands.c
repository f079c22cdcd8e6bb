/* SPDX-License-Identifier: Apache-2.0
 * `kedge rehearsal ls` and `kedge rehearsal run`. */
#include "base/date.h"
#include "cli/client/follow.h"
#include "cli/cluster/placement.h"
#include "cli/feature.h"
#include "cli/output/result_table.h"
#include "cli/output/wording.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define POLL_EVERY (100 * USEC_PER_MS)
#define PATIENCE   (120 * USEC_PER_SEC) /* longer than one trial */

static void age_cell(struct table *t, const char *, const struct msgpack_object *row)
{
	char span[SPAN_TEXT_BYTES];
	uint64_t age_s;

	if (!unpack_u64(unpack_key(row, "age_s"), &age_s))
		table_cell(t, "-");
	else
		table_cell(t, "%s", age_s >= 60 ? span_text(age_s / 60 * 60 * USEC_PER_SEC, span) : "<1m");
}

static void print_list(const struct msgpack_object *result)
{
	char text[ANSWER_BYTES_MAX];

	(void)result_view_print(&(struct result_view){"rehearsals", "Rehearsal",
						      "No available node has anything to rehearse.",
						      .add_own_cell = age_cell},
				result);
	(void)printf("\n%s\n", wording_of(text_of(result, "may_fail", text, sizeof text)));
}

static int list(const struct args *args, struct err *e)
{
	return ask_and_print(args, "rehearsal.list", NULL, print_list, e);
}

struct waiting {
	uint64_t round, done;
};

static int start(const struct args *args, struct waiting *w, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_call(args, ASK_READ, "rehearsal.start", ARGS(ARG_U64("round", w->round)), &answer, e);

	if (rc == 0)
		w->round = number_of(answer.result, "round");
	rpc_free(&answer);
	return rc;
}

/* A new leader knows nothing of the request, and may have earlier results. */
static int look(struct follow *f, struct err *e)
{
	struct waiting *w = f->ctx;
	uint64_t done =
		number_of(f->result, "passed") + number_of(f->result, "failed") - number_of(f->result, "due_again");

	if (number_of(f->result, "round") < w->round)
		return start(f->args, w, e) < 0 ? e->code : err_set(e, PROTO_E_NOT_YET, "rehearsals are starting");
	if (flag_of(f->result, "complete"))
		return 0;
	if (done != w->done)
		f->end = clock_boottime();
	w->done = done;
	return err_set(e, PROTO_E_NOT_YET,
		       "%" PRIu64 " rehearsals are done, and others are pending (kedge rehearsal ls)", done);
}

static int rehearse(const struct args *args, struct rpc_answer *ret, struct err *e)
{
	struct waiting w = {0};
	struct follow f = FOLLOW(args, look, .method = "rehearsal.list", .ctx = &w, .answer = ret, .every = POLL_EVERY,
				 .end = clock_boottime(), .allowance = PATIENCE, .display = FOLLOW_ONE_LINE);
	int rc = start(args, &w, e);

	return rc < 0 ? rc : cli_follow(&f, e);
}

static int run(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = rehearse(args, &answer, e);
	uint64_t failed = number_of(answer.result, "failed");
	char text[16];
	bool is_refused = strcmp(text_of(answer.result, "failover", text, sizeof text), "no") == 0;

	if (answer.result && args->json)
		print_json(answer.result, 0);
	else if (answer.result)
		print_list(answer.result);
	(void)fflush(stdout);
	rpc_free(&answer);
	if (rc == 0 && failed > 0)
		return err_set(e, PROTO_E_CONFLICT, "%" PRIu64 " %s failed; repair the cause, and repeat the command",
			       failed, failed == 1 ? "rehearsal has" : "rehearsals have");
	if (rc == 0 && is_refused)
		return err_set(e, PROTO_E_CONFLICT,
			       "no rehearsal has failed, but not every node may fail; see kedge status");
	return rc;
}

static const struct command rehearsal_commands[] = {
	{"rehearsal ls", "", "show what each node has proved that it could take over",
	 "A node regularly tries to start a scratch copy of each VM that it might take over, and checks the services\n"
	 "that it might hold. No guest executes, and no disk is used.",
	 "", 0, list},
	{"rehearsal run", "", "rehearse every failover now, and wait for the results",
	 "Run it after a repair, or before maintenance. It interrupts nothing, and fails if a rehearsal does,\n"
	 "or if the cluster would not survive the failure of some node.",
	 "", 0, run},
	{0},
};

static const struct cli_group groups[] = {{rehearsal_commands, .before = "apply"}, {0}};
static const struct cli_section sections[] = {{"Placement", " rehearsal "}, {0}};
static const struct cli_report reports[] = {{"cluster/rehearsals.json", "rehearsal.list"}, {0}};

const struct cli_feature rehearsals_cli[] = {{.groups = groups, .sections = sections, .reports = reports}};

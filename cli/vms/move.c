/* SPDX-License-Identifier: Apache-2.0
 * `kedge vm move`. */
#include "cli/command.h"
#include "cli/client/follow.h"
#include "cli/arguments/size.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define POLL_EVERY (100 * USEC_PER_MS)

int parse_deadline(const struct args *args, uint64_t *ret_sec, struct err *e)
{
	*ret_sec = 0;
	if (args->deadline && (!duration_parse(args->deadline, ret_sec) || *ret_sec == 0))
		return err_set(e, PROTO_E_INVALID,
			       "--deadline '%.40s': use a duration of at least 1s, such as 30s, 10m or 1h",
			       args->deadline);
	return 0;
}

struct move {
	uint64_t id;
	char shown[16]; /* the state */
};

/* A terminal gets one line that changes; a file gets a line for each state. */
static int describe(const struct follow *f, const struct msgpack_object *migration, struct err *e)
{
	struct move *move = f->ctx;
	char state[sizeof move->shown], to[NAME_BYTES_MAX];

	if (strcmp(text_of(migration, "state", state, sizeof state), move->shown) == 0 && f->display == FOLLOW_LINES)
		return PROTO_E_NOT_YET;
	memcpy(move->shown, state, sizeof state);
	return err_set(e, PROTO_E_NOT_YET, "vm %s: moving to %s: %s, %llu%%", f->args->words[0],
		       text_of(migration, "to", to, sizeof to), state,
		       (unsigned long long)number_of(migration, "percent"));
}

static int look(struct follow *f, struct err *e)
{
	const struct msgpack_object *migration = unpack_key(unpack_key(f->result, "vm"), "migration");
	const struct args *args = f->args;
	uint64_t id = ((struct move *)f->ctx)->id;
	char state[16], from[NAME_BYTES_MAX], to[NAME_BYTES_MAX], reason[REASON_BYTES_MAX];
	const char *vm = args->words[0];
	bool is_done = strcmp(text_of(migration, "state", state, sizeof state), "done") == 0;

	if (number_of(migration, "id") > id)
		return err_set(e, PROTO_E_CONFLICT, "vm %s: another move has begun; kedge events has this one's result",
			       vm);
	if (number_of(migration, "id") < id || (!is_done && strcmp(state, "failed") != 0))
		return describe(f, migration, e);
	if (args->json)
		print_json(migration, 0);
	if (!is_done) {
		(void)fprintf(stderr, "kedge: vm %s was not moved: %s\n", vm,
			      text_of(migration, "reason", reason, sizeof reason));
		return 1;
	}
	if (!args->json)
		(void)printf("vm %s: moved from %s to %s in %.1f s, with a pause of %llu ms\n", vm,
			     text_of(migration, "from", from, sizeof from), text_of(migration, "to", to, sizeof to),
			     (double)number_of(migration, "duration_ms") / 1000,
			     (unsigned long long)number_of(migration, "pause_ms"));
	return 0;
}

static int follow(const struct args *args, uint64_t id, struct err *e)
{
	const char *vm = args->words[0];
	struct follow f =
		FOLLOW(args, look, .method = "vm.show", .params = ARGS(ARG_STR("name", vm)),
		       .ctx = &(struct move){.id = id}, .every = POLL_EVERY, .outage_max = FOLLOW_OUTAGE_USUAL,
		       .display = isatty(STDERR_FILENO) ? FOLLOW_ONE_LINE : FOLLOW_LINES);
	int rc = cli_follow(&f, e);

	if (rc == PROTO_E_NOT_YET)
		return err_set(e, rc, "timed out while waiting; the move continues (kedge vm show %s)", vm);
	return f.has_failed_request ? err_wrap(e, rc, "cannot follow the move of %s", vm) : rc;
}

static int request(const struct args *args, struct rpc_answer *answer, struct err *e)
{
	uint64_t seconds;

	if (args->cancel && (args->to || args->deadline))
		return err_set(e, PROTO_E_INVALID, "vm move: --cancel cannot be combined with --to or --deadline");
	if (parse_deadline(args, &seconds, e) < 0)
		return e->code;
	return ask_call(args, ASK_CHANGE, args->cancel ? "vm.cancel_move" : "vm.move",
			ARGS(ARG_STR("name", args->words[0]), ARG_STR("to", args->to), ARG_DEADLINE(seconds)), answer,
			e);
}

int command_vm_move(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	char to[NAME_BYTES_MAX];
	int rc = request(args, &answer, e);

	if (rc == 0 && !args->cancel && !args->no_wait)
		rc = follow(args, number_of(answer.result, "id"), e);
	else if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0 && args->cancel)
		(void)printf("vm %s: move cancelled\n", args->words[0]);
	else if (rc == 0)
		(void)printf("vm %s: moving to %s (kedge vm show %s)\n", args->words[0],
			     text_of(answer.result, "to", to, sizeof to), args->words[0]);
	rpc_free(&answer);
	return rc;
}

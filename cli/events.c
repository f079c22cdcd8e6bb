/* SPDX-License-Identifier: Apache-2.0
 * `kedge events`. */
#include "cli/command.h"

#include "cli/follow.h"
#include "cli/size.h"

#include <stdio.h>

#define MESSAGE_BYTES 1024
#define EVENTS_USUAL  50
#define FOLLOW_EVERY  (500 * USEC_PER_MS)

static void print_event(const struct msgpack_object *ev)
{
	char time_text[40], kind[40], object[NAME_BYTES_MAX], text[MESSAGE_BYTES];

	(void)printf("%s  %-7s %-16s %s\n", text_of(ev, "time", time_text, sizeof time_text),
		     text_of(ev, "kind", kind, sizeof kind), text_of(ev, "object", object, sizeof object),
		     text_of(ev, "text", text, sizeof text));
}

static int ask_events(const struct args *args, uint64_t after, uint64_t limit, struct rpc_answer *answer, struct err *e)
{
	return ask_call(args, ASK_READ, "events", ARGS(ARG_U64("after", after), ARG_U64("limit", limit)), answer, e);
}

/* Print what came; returns the highest id. */
static uint64_t print_events(const struct args *args, const struct msgpack_object *events, uint64_t last)
{
	for (size_t i = 0; i < unpack_count(events); i++) {
		const struct msgpack_object *ev = unpack_at(events, i);

		if (args->json)
			print_json(ev, -1);
		else
			print_event(ev);
		last = number_of(ev, "id");
	}
	(void)fflush(stdout);
	return last;
}

static int print_new_events(struct follow *f, struct err *e)
{
	struct rpc_answer answer = {0};
	uint64_t *last = f->ctx;
	int rc = ask_events(f->args, *last ? *last : 1, EVENTS_USUAL, &answer, e);

	*last = print_events(f->args, unpack_key(answer.result, "events"), *last);
	rpc_free(&answer);
	return rc < 0 ? rc : PROTO_E_NOT_YET;
}

static int follow(const struct args *args, uint64_t last, struct err *e)
{
	int rc = cli_follow(&FOLLOW(args, print_new_events, .ctx = &last, .every = FOLLOW_EVERY), e);

	return rc == PROTO_E_NOT_YET ? 0 : rc;
}

int command_events(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	uint64_t limit = EVENTS_USUAL, last;
	int rc;

	if (args->limit && (!size_parse(args->limit, &limit) || limit < 1 || limit > 1000))
		return err_set(e, PROTO_E_INVALID, "--limit must be a number from 1 to 1000");
	rc = ask_events(args, 0, limit, &answer, e);
	if (rc == 0 && args->json && !args->follow) {
		print_json(answer.result, 0);
	} else if (rc == 0) {
		last = print_events(args, unpack_key(answer.result, "events"), 0);
		if (args->follow)
			rc = follow(args, last, e);
	}
	rpc_free(&answer);
	return rc;
}

/* SPDX-License-Identifier: Apache-2.0
 * `kedge events`. */
#include "cli/command.h"

#include "base/date.h"
#include "cli/client/follow.h"
#include "cli/arguments/size.h"
#include "cli/output/times.h"
#include "cli/client/release.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

#define MESSAGE_BYTES 1024
#define LIMIT_DEFAULT 50
#define LIMIT_MAX     1000
#define FOLLOW_EVERY  (500 * USEC_PER_MS)

struct reader {
	const char *kind, *name; /* NULL: any */
	char kind_text[NAME_BYTES_MAX + 1];
	struct time_period period;
	uint64_t limit;
	bool is_following;
	uint64_t uid, last; /* of the object in the first response, and the ID of the last printed event */
	bool is_complete;   /* no further event can be selected */
};

static int read_object(const struct args *args, struct reader *r, struct err *e)
{
	const char *slash = args->n_words > 0 ? strchr(args->words[0], '/') : NULL;

	if (args->n_words == 0)
		return 0;
	if (args->n_words + (slash != NULL) > 2)
		return err_set(e, PROTO_E_INVALID, "events: name one object, as KIND/NAME or KIND NAME");
	(void)snprintf(r->kind_text, sizeof r->kind_text, "%.*s", (int)strcspn(args->words[0], "/"), args->words[0]);
	r->kind = r->kind_text;
	r->name = slash ? slash + 1 : args->n_words > 1 ? args->words[1] : NULL;
	return 0;
}

static int read_options(const struct args *args, struct reader *r, struct err *e)
{
	const char *until = option_value(args, "--until"), *before = option_value(args, "--before");

	if (args->limit && (!size_parse(args->limit, &r->limit) || r->limit < 1 || r->limit > LIMIT_MAX))
		return err_set(e, PROTO_E_INVALID, "--limit must be a number from 1 to %d", LIMIT_MAX);
	if (until && before)
		return err_set(e, PROTO_E_INVALID, "--until and --before mean the same; give only one");
	if (time_read_period(args, until ? "--until" : "--before", &r->period, e) < 0)
		return e->code;
	return read_object(args, r, e);
}

/* An @after of 0 would select the newest events. The first event of a cluster precedes every command. */
static int ask_events(const struct args *args, const struct reader *r, struct rpc_answer *ret, struct err *e)
{
	uint64_t after = r->is_following && r->last == 0 ? 1 : r->last;
	int rc = ask_call(args, ASK_READ, "events",
			  ARGS(ARG_U64("after", after), ARG_U64("limit", r->limit), ARG_STR("kind", r->kind),
			       ARG_STR("name", r->name), ARG_IF(r->is_following && r->name, ARG_U64("uid", r->uid)),
			       ARG_STR("since", r->period.since), ARG_STR("until", r->period.until)),
			  ret, e);

	if (rc == 0 && (r->kind || r->period.since || r->period.until) && !unpack_key(ret->result, "selection"))
		return release_refuse(e);
	return rc;
}

static void print_event(const struct msgpack_object *event)
{
	char time[TIME_BYTES], kind[NAME_BYTES_MAX], object[NAME_BYTES_MAX], text[MESSAGE_BYTES];

	(void)text_of(event, "time", time, sizeof time);
	(void)printf("%s  %-7s %-16s %s\n", time_localize(time, sizeof time), text_of(event, "kind", kind, sizeof kind),
		     text_of(event, "object", object, sizeof object), text_of(event, "text", text, sizeof text));
}

static void print_events(const struct args *args, struct reader *r, const struct msgpack_object *result)
{
	const struct msgpack_object *events = unpack_key(result, "events");

	for (size_t i = 0; i < unpack_count(events); i++) {
		if (args->json)
			print_json(unpack_at(events, i), -1);
		else
			print_event(unpack_at(events, i));
		r->last = number_of(unpack_at(events, i), "id");
	}
	(void)fflush(stdout);
	r->is_complete = flag_of(unpack_key(result, "selection"), "is_past") && unpack_count(events) < r->limit;
}

static int print_new_events(struct follow *f, struct err *e)
{
	struct rpc_answer answer = {0};
	struct reader *r = f->ctx;
	int rc = ask_events(f->args, r, &answer, e);

	if (rc == 0)
		print_events(f->args, r, answer.result);
	rpc_free(&answer);
	return rc < 0 || r->is_complete ? rc : PROTO_E_NOT_YET;
}

static int follow(const struct args *args, struct reader *r, struct err *e)
{
	struct follow f = FOLLOW(args, print_new_events, .ctx = r, .every = FOLLOW_EVERY);
	int rc;

	r->is_following = true;
	r->limit = LIMIT_MAX;
	rc = cli_follow(&f, e);
	return rc == PROTO_E_NOT_YET ? 0 : rc;
}

int command_events(const struct args *args, struct err *e)
{
	struct reader r = {.limit = LIMIT_DEFAULT};
	struct rpc_answer answer = {0};
	int rc = read_options(args, &r, e);

	if (rc == 0)
		rc = ask_events(args, &r, &answer, e);
	if (rc == 0 && args->json && !args->follow)
		print_json(answer.result, 0);
	else if (rc == 0)
		print_events(args, &r, answer.result);
	if (rc == 0 && r.period.since && !args->json && unpack_count(unpack_key(answer.result, "events")) == r.limit)
		print_warning("there may be earlier events since that time; raise --limit, or add --until");
	r.uid = number_of(unpack_key(answer.result, "selection"), "uid");
	rpc_free(&answer);
	return rc == 0 && args->follow ? follow(args, &r, e) : rc;
}

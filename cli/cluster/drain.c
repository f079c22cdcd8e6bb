/* SPDX-License-Identifier: Apache-2.0
 * `kedge node drain` and `undrain`. */
#include "cli/command.h"

#include "cli/client/follow.h"
#include "cli/vms/shutdown.h"
#include "cli/arguments/size.h"
#include "cli/client/release.h"

#include <stdio.h>
#include <string.h>

#define ASK_EVERY  (200 * USEC_PER_MS)
#define MOVE_WAITS (3 * USEC_PER_SEC)   /* for others to take what has ended: what none of them can run stays */
#define EXIT_WAIT  (50 * USEC_PER_SEC)  /* after the last guest should have been forced off */
#define VOTES_WAIT (120 * USEC_PER_SEC) /* each change of the voters takes 20 s with the profile wan */

static int ask(const struct args *args, const char *method, struct rpc_answer *answer, struct err *e)
{
	uint64_t seconds;
	int rc;

	if (args->n_words == 0 && context_is_remote(args))
		return err_set(e, PROTO_E_INVALID, "%s: specify the node name (kedge node ls)", method);
	if (parse_deadline(args, &seconds, e) < 0)
		return e->code;
	rc = ask_call(args, ASK_ACTION, method,
		      ARGS(ARG_IF(args->n_words > 0, ARG_STR("node", args->words[0])), ARG_DEADLINE(seconds),
			   ARG_IF(args->force, ARG_BOOL("force", true))),
		      answer, e);
	if (rc == PROTO_E_TIMED_OUT && args->n_words > 0)
		return err_set(e, rc, "timed out waiting for node %s: check that it is up (kedge node ls)",
			       args->words[0]);
	return rc;
}

static void show(const struct args *args, const struct rpc_answer *answer, const char *done)
{
	char node[NAME_BYTES_MAX];

	if (args->json)
		print_json(answer->result, 0);
	else
		(void)printf("%s: %s\n", text_of(answer->result, "node", node, sizeof node), done);
}

struct drain {
	usec_t ended_at;      /* since when no VM is left; 0: some are */
	struct buf restarted; /* names that the user was told, each between newlines */
};

static void tell_restarts(const struct msgpack_object *restarted, struct drain *told)
{
	for (size_t i = 0; i < unpack_count(restarted); i++) {
		char vm[NAME_BYTES_MAX], line[NAME_BYTES_MAX + 2], reason[REASON_BYTES_MAX];

		(void)snprintf(line, sizeof line, "\n%s\n", text_of(unpack_at(restarted, i), "vm", vm, sizeof vm));
		if (told->restarted.len && memmem(told->restarted.data, told->restarted.len, line, strlen(line)))
			continue;
		buf_append(&told->restarted, line, strlen(line));
		print_warning("vm %s is restarted instead of migrated: %s", vm,
			      text_of(unpack_at(restarted, i), "reason", reason, sizeof reason));
	}
}

static void show_migrated(const struct args *args, const struct msgpack_object *migrated)
{
	char vm[NAME_BYTES_MAX];

	for (size_t i = 0; i < unpack_count(migrated) && !args->json; i++)
		(void)printf("vm %s: migrated live\n", text_copy(unpack_at(migrated, i), vm, sizeof vm));
}

static bool departure_is(const struct msgpack_object *shown, const char *state)
{
	char text[16];

	return strcmp(text_of(shown, "departure", text, sizeof text), state) == 0;
}

/* Below FEATURE_SERVER_RULES, a node drains unchecked, and only a dry run names what would stay down. */
static int check_at_old_level(const struct args *args, struct err *e)
{
	int level = args->force || args->previews ? FEATURE_SERVER_RULES : release_check(args, e), rc;
	char word[NAME_BYTES_MAX], name[NAME_BYTES_MAX], text[ANSWER_BYTES_MAX];
	const struct msgpack_object *o;
	struct rpc_answer dry = {0};

	if (level < 0 || level >= FEATURE_SERVER_RULES)
		return level < 0 ? level : 0;
	rc = ask_call(args, ASK_READ, "dry_run.node.drain", ARGS(ARG_STR("node", args->words[0])), &dry, e);
	for (size_t i = 0; rc == 0 && (o = unpack_at(unpack_key(dry.result, "effects"), i)); i++)
		if (strcmp(text_of(o, "effect", word, sizeof word), "blocked") == 0 ||
		    (strcmp(word, "stop") == 0 && strcmp(text_of(o, "kind", name, sizeof name), "vm") == 0))
			rc = err_set(e, PROTO_E_CONFLICT, "node %s not drained: %s %s. Resolve that, or use --force",
				     args->words[0], text_of(o, "name", name, sizeof name),
				     text_of(o, "text", text, sizeof text));
	rpc_free(&dry);
	return rc;
}

/* After --force, or if another node failed or was drained since the check. */
static void warn_of_unplaced(const struct args *args, const struct rpc_answer *drained)
{
	char node[NAME_BYTES_MAX], text[NAME_BYTES_MAX];
	const struct msgpack_object *vms = NULL;
	struct rpc_answer status = {0};
	struct err ignored = {0};

	(void)text_of(drained->result, "node", node, sizeof node);
	if (ask_local_status(args, &status, &ignored) == 0)
		vms = unpack_key(status.result, "vms");
	for (size_t i = 0; i < unpack_count(vms); i++) {
		const struct msgpack_object *vm = unpack_at(vms, i);

		if (strcmp(text_of(vm, "want", text, sizeof text), "running") == 0 &&
		    (text_of(vm, "node", text, sizeof text)[0] == '\0' || strcmp(text, node) == 0))
			print_warning("vm %s is down and waiting for a node (see kedge vm ls)",
				      text_of(vm, "name", text, sizeof text));
	}
	rpc_free(&status);
}

static bool is_settled(const struct msgpack_object *result)
{
	bool recording = false;

	(void)unpack_bool(unpack_key(result, "recording"), &recording);
	return number_of(result, "ended") == 0 && !recording;
}

static int look(struct follow *f, struct err *e)
{
	struct drain *d = f->ctx;
	int rc = ask(f->args, "node.drain", f->answer, e);
	const struct msgpack_object *result = f->answer->result;
	unsigned long long left = number_of(result, "vms");

	if (rc < 0)
		return rc;
	f->outage_max = 0;
	tell_restarts(unpack_key(result, "restarted"), d);
	shutdown_allow_for(f->args, result, &f->allowance);
	if (left > 0) {
		d->ended_at = 0;
		return err_set(e, PROTO_E_NOT_YET,
			       "VMs left on the node: %llu (Ctrl-C stops waiting; the drain continues)", left);
	}
	if (d->ended_at == 0)
		d->ended_at = clock_boottime();
	return is_settled(result) || clock_boottime() >= d->ended_at + MOVE_WAITS ? 0 : PROTO_E_NOT_YET;
}

static int drain(const struct args *args, struct rpc_answer *answer, struct err *e)
{
	struct drain d = {0};
	/* The first request begins the drain, so there is nothing to wait for if it fails. */
	struct follow f = FOLLOW(args, look, .outage_max = FOLLOW_OUTAGE_NONE, .ctx = &d, .answer = answer,
				 .every = ASK_EVERY, .display = FOLLOW_LINES_ON_TERMINAL);
	uint64_t seconds;
	int rc;

	/* A QEMU that hangs must not hold up its host's shutdown. */
	if (!args->timeout && args->deadline && duration_parse(args->deadline, &seconds))
		f.end = clock_boottime() + seconds * USEC_PER_SEC + EXIT_WAIT;
	rc = cli_follow(&f, e);
	buf_free(&d.restarted);
	if (rc != PROTO_E_NOT_YET)
		return rc;
	return d.ended_at ? 0
			  : err_set(e, rc, "timed out while VMs are leaving; the drain continues (see kedge vm ls)");
}

static int look_at_votes(struct follow *f, struct err *e)
{
	char text[ANSWER_BYTES_MAX];

	(void)text_of(f->result, "departure_reason", text, sizeof text);
	if (departure_is(f->result, "blocked"))
		print_warning("node %s %s", f->name, text);
	return departure_is(f->result, "pending") ? err_set(e, PROTO_E_NOT_YET, "%s", text) : 0;
}

/* M26. A node without a lease has no quorum to take with it, and its shutdown must not wait for one. */
static int await_departure(const struct args *args, const struct rpc_answer *drained, struct err *e)
{
	char node[NAME_BYTES_MAX];
	const struct arg *params = ARGS(ARG_STR("name", text_of(drained->result, "node", node, sizeof node)));
	struct follow f = FOLLOW(args, look_at_votes, .method = "node.show", .params = params, .every = ASK_EVERY,
				 .end = deadline_or(VOTES_WAIT), .outage_max = FOLLOW_OUTAGE_NONE,
				 .display = FOLLOW_LINES_ON_TERMINAL, .kind = "node", .name = node);

	if (!flag_of(drained->result, "has_lease") || cli_follow(&f, e) == 0)
		return 0;
	if (!f.progress[0]) {
		print_warning("cannot check whether the quorum depends on node %s: %s", node, e->text);
		return 0;
	}
	return err_set(e, PROTO_E_NOT_YET,
		       "node %s is drained, but the quorum still depends on it; do not power it off (kedge status)",
		       node);
}

static int drain_and_show(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = check_at_old_level(args, e);

	if (rc == 0)
		rc = drain(args, &answer, e);
	if (rc == 0)
		rc = await_departure(args, &answer, e);
	if (rc == 0) {
		show_migrated(args, unpack_key(answer.result, "migrated"));
		warn_of_unplaced(args, &answer);
		show(args, &answer, "drained (to see where its VMs run: kedge vm ls)");
	}
	rpc_free(&answer);
	return rc;
}

/* The leader answers a dry run, so it needs the name of this node. */
static int drain_here(const struct args *args, struct err *e)
{
	struct rpc_answer status = {0};
	struct args named = *args;
	char name[NAME_BYTES_MAX];
	int rc = ask_local_status(args, &status, e);

	named.words[named.n_words++] = text_of(status.result, "node", name, sizeof name);
	rpc_free(&status);
	return rc < 0 ? rc : drain_and_show(&named, e);
}

int command_node_drain(const struct args *args, struct err *e)
{
	if (args->n_words > 0)
		return drain_and_show(args, e);
	if (context_is_remote(args))
		return ask(args, "node.drain", &(struct rpc_answer){0}, e); /* which reports the missing name */
	return args->force && !args->previews ? drain_and_show(args, e) : drain_here(args, e);
}

int command_node_undrain(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask(args, "node.undrain", &answer, e);

	if (rc == 0)
		show(args, &answer, "accepts VMs again");
	rpc_free(&answer);
	return rc;
}

/* SPDX-License-Identifier: Apache-2.0
 * `kedge node remove`. A running node is emptied first; the leader reports each step (docs/internals/members.md, M25).
 */
#include "cli/objects/apply_outcome.h"
#include "cli/client/follow.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define ASK_EVERY    (500 * USEC_PER_MS)
#define REPORT_EVERY (2 * USEC_PER_SEC)
#define DOWN_AFTER   (15 * USEC_PER_SEC) /* longer than an election or a restart of kedged */

static int look_for_certainty(struct follow *f, struct err *)
{
	return flag_of(f->result, "up") || flag_of(f->result, "down") || deadline_passed() ? 0 : PROTO_E_NOT_YET;
}

/* Whether the node is running decides how it is removed. */
static int ask_until_certain(const struct args *args, struct rpc_answer *ret, struct err *e)
{
	struct follow f = FOLLOW(args, look_for_certainty, .method = "node.removal",
				 .params = ARGS(ARG_STR("name", args->words[0])), .answer = ret, .every = ASK_EVERY);

	return cli_follow(&f, e);
}

static int change(const struct args *args, const char *method, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_call(args, ASK_CHANGE, method,
			  ARGS(ARG_STR("name", args->words[0]), ARG_IF(args->cancel, ARG_BOOL("cancel", true))),
			  &answer, e);

	rpc_free(&answer);
	return rc;
}

/* Run @command with its output among the progress messages. */
static int run_aside(int (*command)(const struct args *, struct err *), const struct args *args, struct err *e)
{
	struct args plain = *args;
	int saved = dup(STDOUT_FILENO), rc;

	plain.json = plain.cancel = false;
	(void)fflush(stdout);
	(void)dup2(STDERR_FILENO, STDOUT_FILENO);
	rc = command(&plain, e);
	(void)fflush(stdout);
	(void)dup2(saved, STDOUT_FILENO);
	(void)close(saved);
	return rc;
}

static int cancel(const struct args *args, struct err *e)
{
	struct rpc_answer removal = {0};
	int rc = ask_call(args, ASK_READ, "node.removal", ARGS(ARG_STR("name", args->words[0])), &removal, e);

	if (rc == 0 && !flag_of(removal.result, "leaving"))
		rc = err_set(e, PROTO_E_CONFLICT, "node '%s' is not being removed", args->words[0]);
	if (rc == 0)
		rc = change(args, "node.evacuate", e);
	if (rc == 0 && flag_of(removal.result, "up"))
		rc = run_aside(command_node_undrain, args, e);
	if (rc == 0 && args->json)
		(void)puts("{}");
	else if (rc == 0)
		(void)printf("%s: removal cancelled\n", args->words[0]);
	rpc_free(&removal);
	return rc;
}

static void warn_of_redundancy(const struct msgpack_object *removal)
{
	const struct msgpack_object *volumes = unpack_key(removal, "reduced_volumes");
	char name[NAME_BYTES_MAX];

	for (size_t i = 0; i < unpack_count(volumes); i++) {
		const struct msgpack_object *v = unpack_at(volumes, i);

		print_warning("volume %s will have only %llu of %llu replicas until another node joins",
			      text_of(v, "name", name, sizeof name), (unsigned long long)number_of(v, "replicas_left"),
			      (unsigned long long)number_of(v, "replicas_wanted"));
	}
	if (number_of(removal, "nodes_left") < 3)
		print_warning(
			"fewer than three voters will remain, so the cluster will not survive the failure of a node");
}

static void warn_of_references(const struct msgpack_object *removal)
{
	char kind[NAME_BYTES_MAX], name[NAME_BYTES_MAX], text[ANSWER_BYTES_MAX];
	const struct msgpack_object *o;

	for (size_t i = 0; (o = unpack_at(unpack_key(removal, "references"), i)); i++)
		print_warning("%s %s %s", text_of(o, "kind", kind, sizeof kind), text_of(o, "name", name, sizeof name),
			      text_of(o, "text", text, sizeof text));
}

static int confirm(const struct args *args, const struct msgpack_object *running, struct err *e)
{
	char obstacle[ANSWER_BYTES_MAX];

	if (text_of(running, "obstacle", obstacle, sizeof obstacle)[0])
		return err_set(e, PROTO_E_CONFLICT, "%s", obstacle);
	if (running)
		warn_of_redundancy(running);
	if (!args->yes && !args->json)
		(void)printf(
			"%s %s removed permanently. To reuse the machine, run kedge node reset on it and join again.\n"
			"That erases its disks, including any kept replicas.\n",
			args->words[0],
			running ? "is up. Its replicas, images and VMs will be moved to other nodes, and it will then "
				  "be"
				: "and its replicas will be");
	if (confirmed(args, args->words[0]))
		return 0;
	return err_set(e, PROTO_E_INVALID, "node remove: not confirmed, nothing was changed (use --yes to confirm)");
}

struct progress {
	char text[ANSWER_BYTES_MAX];
	usec_t reported_at, up_at, refused_at;
	bool has_asked_to_remove;
};

static void report(const struct args *args, const struct msgpack_object *removal, struct progress *p)
{
	char text[sizeof p->text];

	if (!text_of(removal, "progress", text, sizeof text)[0] || strcmp(text, p->text) == 0 ||
	    clock_boottime() < p->reported_at + REPORT_EVERY)
		return;
	(void)fprintf(stderr, "%s: %s\n", args->words[0], text);
	memcpy(p->text, text, sizeof text);
	p->reported_at = clock_boottime();
}

/* On the removed node itself, the response can be lost with the link. */
static bool was_removed_here(const struct args *args)
{
	struct rpc_answer status = {0};
	struct err ignored = {0};
	char name[NAME_BYTES_MAX];
	bool was = ask_local_status(args, &status, &ignored) == 0 && flag_of(status.result, "removed") &&
		   strcmp(text_of(status.result, "node", name, sizeof name), args->words[0]) == 0;

	rpc_free(&status);
	return was;
}

/* 1: the node is removed. 0: not yet. */
static int remove_emptied(const struct args *args, struct err *e)
{
	int rc = change(args, "node.remove", e);

	if (rc == 0 || rc == PROTO_E_NOT_FOUND || was_removed_here(args))
		return 1;
	return rc == PROTO_E_CONFLICT ? 0 : rc;
}

/* A drain is also refused while the only possible target of a VM misses a lease renewal. */
static int drain(const struct args *args, struct progress *p, struct err *e)
{
	if (run_aside(drain_for_removal, args, e) == 0)
		return 0;
	if (p->refused_at == 0)
		p->refused_at = clock_boottime();
	return e->code == PROTO_E_CONFLICT && clock_boottime() < p->refused_at + DOWN_AFTER ? 0 : e->code;
}

/* Returns as remove_emptied(). */
static int advance(const struct follow *f, struct err *e)
{
	const struct msgpack_object *removal = f->result;
	const struct args *args = f->args;
	struct progress *p = f->ctx;
	char text[ANSWER_BYTES_MAX];

	if (!flag_of(removal, "leaving"))
		return err_set(e, PROTO_E_CONFLICT, "the removal of node '%s' was cancelled", args->words[0]);
	if (text_of(removal, "obstacle", text, sizeof text)[0])
		return err_set(e, PROTO_E_CONFLICT, "%s", text);
	if (!flag_of(removal, "up"))
		return !follow_has_lasted(f, p->up_at, DOWN_AFTER)
			       ? 0
			       : err_set(e, PROTO_E_CONFLICT,
					 "node '%s' went down before it was empty; start it, or run the command again "
					 "to remove it as a dead node",
					 args->words[0]);
	p->up_at = clock_boottime();
	report(args, removal, p);
	(void)text_of(removal, "step", text, sizeof text);
	if (strcmp(text, "drain") == 0)
		return drain(args, p, e);
	if (strcmp(text, "remove") != 0)
		return 0;
	p->has_asked_to_remove = true;
	return remove_emptied(args, e);
}

static int look(struct follow *f, struct err *e)
{
	int rc = advance(f, e);

	if (rc == 0)
		return err_set(e, PROTO_E_NOT_YET,
			       "timed out while node '%s' is being emptied; run the command again to finish",
			       f->args->words[0]);
	return rc < 0 ? rc : 0;
}

static int remove_running(const struct args *args, struct err *e)
{
	struct progress progress = {.up_at = clock_boottime()};
	struct follow f = FOLLOW(args, look, .method = "node.removal", .params = ARGS(ARG_STR("name", args->words[0])),
				 .ctx = &progress, .every = ASK_EVERY);
	int rc = change(args, "node.evacuate", e);

	if (rc == 0)
		rc = cli_follow(&f, e);
	return rc == PROTO_E_NOT_FOUND && progress.has_asked_to_remove ? 0 : rc; /* the response was lost */
}

static void print_removed(const struct args *args, const struct msgpack_object *running)
{
	if (!args->json) {
		(void)printf("%s: removed from the cluster\n  %s still has the CA's key and copies of disks "
			     "(docs/guides/access.md)\n",
			     args->words[0],
			     running ? "Until kedge node reset is run on it, it" : "If it was stolen: it");
	} else if (running) {
		(void)printf("{\"reduced_volumes\":\n");
		print_json(unpack_key(running, "reduced_volumes"), 0);
		(void)puts("}");
	} else {
		(void)puts("{}");
	}
}

int command_node_remove(const struct args *args, struct err *e)
{
	const struct msgpack_object *running = NULL;
	struct rpc_answer removal = {0};
	int rc;

	if (args->cancel)
		return cancel(args, e);
	rc = ask_until_certain(args, &removal, e);
	if (rc == 0 && flag_of(removal.result, "up"))
		running = removal.result;
	if (rc == 0 && !args->dry_run) { /* whose effects include these */
		warn_of_references(removal.result);
		print_effects(removal.result); /* only warnings, which go to stderr */
	}
	if (rc == 0)
		rc = confirm(args, running, e);
	if (rc == 0)
		rc = running ? remove_running(args, e) : change(args, "node.remove", e);
	if (rc == 0)
		print_removed(args, running);
	rpc_free(&removal);
	return rc;
}

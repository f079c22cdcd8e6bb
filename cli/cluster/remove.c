/* SPDX-License-Identifier: Apache-2.0
 * `kedge node remove`. The leader empties and removes a running node (docs/internals/members.md, M25). */
#include "cli/objects/apply_outcome.h"
#include "cli/client/follow.h"
#include "cli/client/release.h"

#include <stdio.h>
#include <string.h>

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

static int change(const struct args *args, const char *method, const char *flag, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_call(args, ASK_CHANGE, method,
			  ARGS(ARG_STR("name", args->words[0]), ARG_IF(flag, ARG_BOOL(flag, true))), &answer, e);

	rpc_free(&answer);
	return rc;
}

static int cancel(const struct args *args, struct err *e)
{
	struct rpc_answer removal = {0};
	int rc = ask_call(args, ASK_READ, "node.removal", ARGS(ARG_STR("name", args->words[0])), &removal, e);

	if (rc == 0 && !flag_of(removal.result, "leaving"))
		rc = err_set(e, PROTO_E_CONFLICT, "node '%s' is not being removed", args->words[0]);
	if (rc == 0)
		rc = change(args, "node.evacuate", "cancel", e);
	if (rc == 0 && args->json)
		(void)puts("{}");
	else if (rc == 0)
		(void)printf("%s: removal cancelled\n", args->words[0]);
	rpc_free(&removal);
	return rc;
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

	if (text_of(running, "obstacle", obstacle, sizeof obstacle)[0] && !flag_of(running, "leaving"))
		return err_set(e, PROTO_E_CONFLICT, "%s", obstacle);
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
	usec_t reported_at, unhindered_at;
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

/* An obstacle may pass, as when the only possible target of a VM misses a lease renewal. */
static int judge(const struct follow *f, const struct msgpack_object *removal, struct err *e)
{
	const char *name = f->args->words[0];
	struct progress *p = f->ctx;
	char obstacle[ANSWER_BYTES_MAX];

	if (!flag_of(removal, "leaving"))
		return err_set(e, PROTO_E_CONFLICT, "the removal of node '%s' was cancelled", name);
	if (!text_of(removal, "obstacle", obstacle, sizeof obstacle)[0] && flag_of(removal, "up")) {
		p->unhindered_at = clock_boottime();
		report(f->args, removal, p);
	}
	if (!follow_has_lasted(f, p->unhindered_at, DOWN_AFTER))
		return err_set(e, PROTO_E_NOT_YET, "timed out while node '%s' is being emptied; the removal continues",
			       name);
	if (flag_of(removal, "up"))
		return err_set(e, PROTO_E_CONFLICT, "%s; the removal then continues, unless you --cancel it", obstacle);
	return err_set(e, PROTO_E_CONFLICT,
		       "node '%s' went down before it was empty; start it, or run the command again to remove it as a "
		       "dead node",
		       name);
}

static int look(struct follow *f, struct err *e)
{
	struct rpc_answer removal = {0};
	int rc = ask_call(f->args, ASK_READ, "node.removal", ARGS(ARG_STR("name", f->args->words[0])), &removal, e);

	if (rc == 0)
		rc = judge(f, removal.result, e);
	else if (rc == PROTO_E_NOT_FOUND || was_removed_here(f->args))
		rc = 0;
	rpc_free(&removal);
	return rc;
}

static int remove_running(const struct args *args, struct err *e)
{
	struct progress progress = {.unhindered_at = clock_boottime()};
	struct follow f = FOLLOW(args, look, .ctx = &progress, .every = ASK_EVERY);
	int rc = change(args, "node.evacuate", "remove", e);

	return rc < 0 ? rc : cli_follow(&f, e);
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
	if (running)
		rc = release_require(args, FEATURE_SERVER_RULES, "removing a running node", e);
	if (rc == 0 && !args->dry_run) { /* whose effects include these */
		warn_of_references(removal.result);
		print_effects(removal.result); /* only warnings, which go to stderr */
	}
	if (rc == 0)
		rc = confirm(args, running, e);
	if (rc == 0)
		rc = running ? remove_running(args, e) : change(args, "node.remove", nullptr, e);
	if (rc == 0)
		print_removed(args, running);
	rpc_free(&removal);
	return rc;
}

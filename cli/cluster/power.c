/* SPDX-License-Identifier: Apache-2.0
 * `kedge site` and `kedge node reboot`. The cluster does the work; these commands start it and follow it. */
#include "cli/cluster/power.h"

#include "cli/client/follow.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#define POLL_EVERY          (250 * USEC_PER_MS)
#define REBOOT_OUTAGE_MAX   (900 * USEC_PER_SEC)
#define SHUTDOWN_OUTAGE_MAX (15 * USEC_PER_SEC)
#define ID_BYTES            24

static bool has(const struct msgpack_object *power, const char *key, const char *value)
{
	char text[NAME_BYTES_MAX];

	return strcmp(text_of(power, key, text, sizeof text), value) == 0;
}

static void print_power(const struct args *args, const struct msgpack_object *result)
{
	const struct msgpack_object *power = unpack_key(result, "power"), *pending = unpack_key(power, "pending");
	char text[CELL_BYTES];

	if (args->json) {
		print_json(result, 0);
		return;
	}
	(void)printf("%s\n", unpack_is_map(power) ? text_of(power, "text", text, sizeof text)
						  : "no shutdown or reboot has been requested");
	for (size_t i = 0; i < unpack_count(pending); i++)
		(void)printf("%s%s%s",
			     i ? ", " : "not rebooted yet: ", text_copy(unpack_at(pending, i), text, sizeof text),
			     i + 1 == unpack_count(pending) ? "\n" : "");
}

struct following {
	char id[ID_BYTES];
	bool is_reboot;
	bool keep_on; /* a shutdown is complete in the state "stopped" */
};

static int look(struct follow *follow, struct err *e)
{
	const struct msgpack_object *power = unpack_key(follow->result, "power");
	const struct following *f = follow->ctx;
	char text[CELL_BYTES];

	(void)text_of(power, "text", text, sizeof text);
	if (!has(power, "id", f->id))
		return err_set(e, PROTO_E_CONFLICT, "another operation has taken its place: %s", text);
	if (has(power, "state", "done") || has(power, "state", "powering-off") ||
	    (f->keep_on && has(power, "state", "stopped")))
		return 0;
	return err_set(e, flag_of(power, "active") ? PROTO_E_NOT_YET : -ECANCELED, "%s", text);
}

/* A reboot takes the contacted node away for a while. The caller of a shutdown must learn of a failure soon. */
static int follow(const struct args *args, struct following *f, struct err *e)
{
	struct rpc_answer answer = {0};
	struct follow follow =
		FOLLOW(args, look, .method = "site.show", .ctx = f, .answer = &answer, .every = POLL_EVERY,
		       .outage_max = f->is_reboot ? REBOOT_OUTAGE_MAX : SHUTDOWN_OUTAGE_MAX, .display = FOLLOW_LINES);
	int rc = cli_follow(&follow, e);

	if (follow.has_failed_request)
		(void)err_wrap(e, rc, "cannot follow the operation, which may continue (kedge site power-status)");
	else if (rc == PROTO_E_NOT_YET)
		(void)err_wrap(e, rc, "timed out while waiting; it continues (kedge site power-status)");
	else if (rc == 0 || (args->json && answer.result))
		print_power(args, answer.result);
	rpc_free(&answer);
	return rc;
}

int command_site_status(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_call(args, ASK_READ, "site.show", NULL, &answer, e);
	const struct msgpack_object *power = unpack_key(answer.result, "power");
	struct following f = {.is_reboot = has(power, "operation", "reboot"), .keep_on = flag_of(power, "keep_on")};

	if (rc == 0 && args->wait && *text_of(power, "id", f.id, sizeof f.id))
		rc = follow(args, &f, e);
	else if (rc == 0)
		print_power(args, answer.result);
	rpc_free(&answer);
	return rc;
}

static int start(const struct args *args, const char *method, const struct arg *params, struct following *f,
		 struct err *e)
{
	const struct msgpack_object *manual, *warnings;
	struct rpc_answer answer = {0};
	char text[CELL_BYTES];
	uint64_t seconds;
	int rc = parse_deadline(args, &seconds, e);

	if (rc < 0)
		return rc;
	rc = ask_call(args, ASK_CHANGE, method, ARGS(ARG_ALL(params), ARG_DEADLINE(seconds)), &answer, e);
	manual = unpack_key(answer.result, "manual");
	warnings = unpack_key(answer.result, "warnings");
	for (size_t i = 0; i < unpack_count(manual); i++)
		print_warning("node %s cannot power itself off without kedge-power.socket; power it off by hand",
			      text_copy(unpack_at(manual, i), text, sizeof text));
	for (size_t i = 0; i < unpack_count(warnings); i++)
		print_warning("%s", text_copy(unpack_at(warnings, i), text, sizeof text));
	(void)text_of(answer.result, "id", f->id, sizeof f->id);
	if (rc == 0 && !args->no_wait)
		rc = follow(args, f, e);
	else if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0)
		(void)printf("started; to follow it: kedge site power-status --wait\n");
	rpc_free(&answer);
	return rc;
}

int command_site_shutdown(const struct args *args, struct err *e)
{
	struct following f = {.keep_on = args->keep_on};

	if (!args->yes)
		(void)fprintf(stderr, "All VMs will be shut down%s.\n",
			      args->keep_on ? " until you run kedge site resume"
					    : ", and all nodes powered off. Kedge cannot power them on again");
	if (!confirmed(args, "shutdown"))
		return err_set(e, PROTO_E_INVALID,
			       "site shutdown: not confirmed, nothing was changed (use --yes to confirm)");
	return start(args, "site.shutdown",
		     ARGS(ARG_BOOL("confirm", true), ARG_BOOL("keep_on", args->keep_on),
			  ARG_IF(args->power_failure, ARG_BOOL("power_failure", true))),
		     &f, e);
}

static int cancel(const struct args *args, const char *method, const char *nothing, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_call(args, ASK_CHANGE, method, NULL, &answer, e);

	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0 && !flag_of(answer.result, "cancelled"))
		(void)printf("%s\n", nothing);
	else if (rc == 0)
		rc = command_site_status(args, e);
	rpc_free(&answer);
	return rc;
}

int command_site_resume(const struct args *args, struct err *e)
{
	return cancel(args, "site.resume", "the site is not shut down", e);
}

static int confirm_reboot(const struct args *args, struct err *e)
{
	if (!args->yes)
		(void)fprintf(stderr, "%s will be drained and rebooted%s.\n", args->all ? "All nodes" : args->words[0],
			      args->all ? ", one at a time" : "");
	if (!confirmed(args, "reboot"))
		return err_set(e, PROTO_E_INVALID,
			       "node reboot: not confirmed, nothing was changed (use --yes to confirm)");
	return 0;
}

int command_node_reboot(const struct args *args, struct err *e)
{
	struct following f = {.is_reboot = true};

	if (args->n_words + args->all + args->cancel != 1)
		return err_set(e, PROTO_E_INVALID, "node reboot: specify one of NODE, --all and --cancel");
	if (args->cancel)
		return cancel(args, "site.cancel_reboot", "no reboot is in progress", e);
	if (confirm_reboot(args, e) < 0)
		return e->code;
	return start(args, args->all ? "site.reboot" : "node.reboot",
		     ARGS(args->all ? ARG_BOOL("confirm", true) : ARG_STR("name", args->words[0]),
			  ARG_BOOL("force", args->force)),
		     &f, e);
}

int command_node_shutdown(const struct args *args, struct err *e)
{
	if (!args->yes)
		(void)fprintf(stderr, "%s will be drained and powered off. Kedge cannot power it on again.\n",
			      args->words[0]);
	if (!confirmed(args, "shutdown"))
		return err_set(e, PROTO_E_INVALID,
			       "node shutdown: not confirmed, nothing was changed (use --yes to confirm)");
	return start(args, "node.shutdown", ARGS(ARG_STR("name", args->words[0]), ARG_BOOL("force", args->force)),
		     &(struct following){0}, e);
}

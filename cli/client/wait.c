/* SPDX-License-Identifier: Apache-2.0
 * After a change: wait until it is so, and say what it waits for meanwhile. */
#include "cli/command.h"

#include "cli/objects/apply_outcome.h"
#include "cli/feature.h"
#include "cli/client/follow.h"
#include "cli/vms/logs.h"
#include "cli/vms/shutdown.h"
#include "cli/arguments/size.h"
#include "cli/client/release.h"
#include "proto/resource/resource.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define LOOK_EVERY (300 * USEC_PER_MS)
#define CRASHES    2 /* in a row */
#define LOG_LINES  "20"
#define WAIT_USUAL (600 * USEC_PER_SEC)

bool wait_is_wanted(const struct args *args)
{
	return args->wait || (isatty(STDOUT_FILENO) && !args->json && !args->no_wait);
}

static int look_at_vm(struct follow *f, struct err *e)
{
	const struct msgpack_object *vm = unpack_key(f->result, "vm");
	char want[16], state[16], reason[REASON_BYTES_MAX], volume[NAME_BYTES_MAX];

	shutdown_allow_for(f->args, vm, &f->allowance);
	(void)text_of(vm, "want", want, sizeof want);
	(void)text_of(vm, "state", state, sizeof state);
	(void)text_of(vm, "reason", reason, sizeof reason);
	if (strcmp(want, state) != 0)
		return err_set(e, PROTO_E_NOT_YET, "%s%s%s", state, reason[0] ? ": " : "", reason);
	if (strcmp(state, "stopped") == 0)
		shutdown_warn_if_forced(vm);
	if (!unpack_str(unpack_at(unpack_key(f->result, "detaching"), 0), volume, sizeof volume))
		return 0;
	return err_set(e, PROTO_E_NOT_YET, "waiting for its guest to release the removed disk %s", text_plain(volume));
}

/* By the node that shall: while an export moves, the one before serves on, and is still heard of a little later. */
static bool is_served(const struct msgpack_object *v)
{
	char primary[NAME_BYTES_MAX], node[NAME_BYTES_MAX];

	return flag_of(v, "served") && flag_of(v, "led") && flag_of(v, "export_placed") &&
	       strcmp(text_of(v, "primary", primary, sizeof primary), text_of(v, "export_node", node, sizeof node)) ==
		       0;
}

static int look_at_volume(struct follow *f, struct err *e)
{
	const struct msgpack_object *v = unpack_key(f->result, "volume");
	char problem[REASON_BYTES_MAX];

	if (flag_of(v, "detaching"))
		return err_set(e, PROTO_E_NOT_YET, "waiting for its guest to release it");
	if (flag_of(v, "exported") ? is_served(v) : !flag_of(v, "filling"))
		return 0;
	(void)text_of(v, "problem", problem, sizeof problem);
	return err_set(e, PROTO_E_NOT_YET, "%s%s%s",
		       flag_of(v, "filling") ? "initializing from its image" : "waiting for its export",
		       problem[0] ? ": " : "", problem);
}

/* Is a disk of the object being initialized, and has @written changed? That covers all such volumes, because a node
 * initializes one at a time. */
static bool fill_advances(const struct follow *f, uint64_t *written)
{
	const char *key = strcmp(f->kind, "vm") == 0 ? "vm" : "name";
	const struct msgpack_object *volumes;
	struct rpc_answer answer = {0};
	struct err ignored = {0};
	uint64_t before = *written;
	bool is_filling = false;

	if (strcmp(f->kind, "vm") != 0 && strcmp(f->kind, "volume") != 0)
		return false;
	(void)ask_call(f->args, ASK_READ, "volume.list", NULL, &answer, &ignored);
	volumes = unpack_key(answer.result, "volumes");
	*written = 0;
	for (size_t i = 0; i < unpack_count(volumes); i++) {
		const struct msgpack_object *v = unpack_at(volumes, i), *replicas = unpack_key(v, "replicas");
		char name[NAME_BYTES_MAX];

		if (!flag_of(v, "filling"))
			continue;
		is_filling |= strcmp(text_of(v, key, name, sizeof name), f->name) == 0;
		for (size_t k = 0; k < unpack_count(replicas); k++)
			*written += number_of(unpack_at(replicas, k), "has_bytes");
	}
	rpc_free(&answer);
	return is_filling && *written != before;
}

static int follow_object(struct follow *f, const char *kind, const char *name, struct err *e)
{
	uint64_t written = UINT64_MAX;
	bool advances = false;
	int rc;

	f->kind = kind;
	f->name = name;
	f->every = LOOK_EVERY;
	f->display = FOLLOW_LINES_ON_TERMINAL;
	rc = cli_follow(f, e);
	while (rc == PROTO_E_NOT_YET && !f->args->timeout) {
		bool did_advance = advances; /* one more period, in which the VM can start */

		advances = fill_advances(f, &written);
		if (!advances && !did_advance)
			break;
		f->end = clock_boottime() + WAIT_USUAL;
		rc = cli_follow(f, e);
	}
	if (rc == PROTO_E_NOT_YET)
		(void)err_set(e, rc,
			      "%s %s is still %s (timed out, see --timeout; the change is committed: kedge %s show %s)",
			      kind, name, f->progress, kind, name);
	return rc;
}

usec_t wait_end(const struct args *args, usec_t usual)
{
	uint64_t seconds;

	if (!args->timeout || (!duration_parse(args->timeout, &seconds) &&
			       !size_parse(args->timeout, &seconds))) /* 30 is as good as 30s */
		return clock_boottime() + usual;
	return deadline_or(seconds * USEC_PER_SEC);
}

int wait_until_so(const struct args *args, const char *kind, const char *name, struct err *e)
{
	bool is_vm = strcmp(kind, "vm") == 0;
	struct follow f = FOLLOW(args, is_vm ? look_at_vm : look_at_volume, .method = is_vm ? "vm.show" : "volume.show",
				 .params = ARGS(ARG_STR("name", name)), .end = wait_end(args, WAIT_USUAL));

	return follow_object(&f, kind, name, e);
}

/* ---- any kind ---- */

/* A container that keeps crashing or fails its check will not recover from its update. A new one may only lack the
 * services that it needs. */
static bool has_failed_for_good(const struct follow *f)
{
	const struct msgpack_object *container = unpack_key(unpack_key(f->result, "spec"), "container");
	char state[16];

	return f->ctx && unpack_is_str(unpack_key(container, "image")) &&
	       (number_of(unpack_key(f->result, "status"), "fails") >= CRASHES ||
		strcmp(text_of(unpack_key(f->result, "health"), "state", state, sizeof state), "failed") == 0);
}

static void print_end_of_log(const struct args *args, const char *vm)
{
	const struct command logs = {.words = "vm", .n_words = 1, .run = command_vm_logs};
	struct args reader = {.words = {vm},
			      .n_words = 1,
			      .dir = args->dir,
			      .context = args->context,
			      .project = args->project,
			      .site = args->site};
	char *output = NULL;

	CHECK(option_set(&reader, "--tail", LOG_LINES));
	if (command_capture(&logs, &reader, &output, &(struct err){0}) == 0) {
		text_mask_c1(output, strlen(output), NULL);
		(void)fprintf(stderr, "The log of vm %s ends with:\n%s", vm, output);
	}
	free(output);
}

static int look_at_health(struct follow *f, struct err *e)
{
	const struct msgpack_object *health = unpack_key(f->result, "health");
	char text[ANSWER_BYTES_MAX];

	if (!health || strcmp(text_of(health, "state", text, sizeof text), "ready") == 0 ||
	    unpack_is_str(unpack_key(health, "needs")))
		return 0;
	if (has_failed_for_good(f)) {
		const struct msgpack_object *status = unpack_key(f->result, "status");

		print_end_of_log(f->args, f->name);
		return err_set(
			e, PROTO_E_CONFLICT, "vm %s is failing: %s; the change is committed, so correct or undo it",
			f->name,
			text_of(number_of(status, "fails") >= CRASHES ? status : health, "reason", text, sizeof text));
	}
	shutdown_allow_for_object(f->args, f->result, &f->allowance);
	return err_set(e, PROTO_E_NOT_YET, "%s", text_of(health, "reason", text, sizeof text));
}

/* @ret is the object as it was last read. */
static int await_health(const struct args *args, const char *kind, const char *name, bool gives_up,
			struct rpc_answer *ret, struct err *e)
{
	unsigned seconds = cli_kind_of(kind_named(kind))->wait_sec;
	struct follow f = FOLLOW(args, look_at_health, .method = "resource.get",
				 .params = ARGS(ARG_STR("kind", kind), ARG_STR("name", name)), .answer = ret,
				 .ctx = gives_up ? &gives_up : NULL,
				 .end = wait_end(args, seconds ? seconds * USEC_PER_SEC : WAIT_USUAL));
	int rc = follow_object(&f, kind, name, e);

	return rc == 0 && !unpack_key(ret->result, "health") ? release_refuse(e) : rc;
}

int wait_until_ready(const struct args *args, const char *kind, const char *name, struct err *e)
{
	char needs[16], reason[ANSWER_BYTES_MAX];
	struct rpc_answer answer = {0};
	int rc = await_health(args, kind, name, !args->must_be_new, &answer, e);

	(void)text_of(unpack_key(answer.result, "health"), "needs", needs, sizeof needs);
	(void)text_of(unpack_key(answer.result, "health"), "reason", reason, sizeof reason);
	rpc_free(&answer);
	if (strcmp(needs, "repair") == 0)
		return err_set(e, PROTO_E_CONFLICT, "%s %s: %s", kind, name, reason);
	if (rc == PROTO_E_DENIED) /* the change may have taken the caller's role */
		return 0;
	if (needs[0] && strcmp(needs, "restart") != 0 && !args->json)
		print_warning("%s %s: %s", kind, name, reason);
	return rc;
}

int command_wait_ready(const struct args *args, struct err *e)
{
	const char *kind = args->words[0], *name = args->words[1];
	struct rpc_answer answer = {0};
	int rc = await_health(args, kind, name, false, &answer, e);
	const struct msgpack_object *health = unpack_key(answer.result, "health");
	char reason[ANSWER_BYTES_MAX];

	if (unpack_is_str(unpack_key(health, "needs")))
		rc = err_set(e, PROTO_E_CONFLICT, "%s %s: %s", kind, name,
			     text_of(health, "reason", reason, sizeof reason));
	if (args->json && health)
		print_json(health, 0);
	else if (rc == 0)
		(void)printf("%s %s: ready\n", kind, name);
	rpc_free(&answer);
	return rc;
}

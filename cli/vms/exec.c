/* SPDX-License-Identifier: Apache-2.0
 * What QEMU's guest agent does inside a VM: `kedge vm exec`. Its words are JSON, which nodes only hand on. */
#include "cli/vms/exec.h"

#include "base/backoff.h"
#include "base/codec.h"
#include "cli/vms/exec_session.h"
#include "cli/client/follow.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define EXCHANGE   (15 * USEC_PER_SEC)
#define LOOK_FIRST (10 * USEC_PER_MS) /* doubled before each pause */
#define LOOK_LAST  (500 * USEC_PER_MS)
#define SIGNALLED  128 /* added to the signal's number, as shells do */

static int guest_open(struct guest *g, const struct args *args, struct err *e)
{
	*g = (struct guest){.vm = args->words[0]};
	return ask_connect(args, &g->client, e);
}

json_t *ask_guest(const struct guest *g, const char *command, json_t *arguments, struct err *e)
{
	json_t *question = json_pack("{s:s, s:o*}", "execute", command, "arguments", arguments);
	char *text = json_dumps(question, JSON_COMPACT);
	static char said[FRAME_BYTES_MAX];
	struct rpc_answer answer = {0};
	json_t *whole, *ret = NULL;

	CHECK(question && text);
	if (rpc_exchange(g->client, "vm.agent", ARGS(ARG_STR("name", g->vm), ARG_STR("command", text)),
			 clock_boottime() + deadline_request(EXCHANGE), &answer, e) == 0 &&
	    unpack_str(unpack_key(answer.result, "answer"), said, sizeof said)) {
		whole = json_loads(said, 0, NULL);
		ret = json_incref(json_object_get(whole, "return"));
		json_decref(whole);
		if (!ret)
			(void)err_set(e, PROTO_E_INVALID, "vm %s: guest agent error: %.300s", g->vm, said);
	}
	rpc_free(&answer);
	free(text);
	json_decref(question);
	return ret;
}

/* ---- a command ---- */

static void write_said(const json_t *status, const char *key, FILE *to)
{
	const char *text = json_string_value(json_object_get(status, key));
	struct buf said = {0};

	if (text && base64_decode(text, strlen(text), &said)) {
		if (isatty(fileno(to)))
			text_mask_c1((char *)said.data, said.len, NULL);
		(void)fwrite(said.data, 1, said.len, to);
	}
	buf_free(&said);
	if (json_is_true(json_object_get(status, to == stdout ? "out-truncated" : "err-truncated")))
		(void)fprintf(stderr, "kedge: the guest agent truncated the output\n");
}

/* NULL: @e says why. */
static json_t *pack_words(const struct args *args, struct err *e)
{
	json_t *words = json_array();

	for (size_t i = 1; i < args->n_words; i++)
		if (json_array_append_new(words, json_string(args->words[i])) < 0) {
			json_decref(words);
			(void)err_set(e, PROTO_E_INVALID, "vm exec: argument %zu of the command must be UTF-8", i);
			return NULL;
		}
	return words;
}

static int begin(const struct guest *g, const struct args *args, json_int_t *ret_pid, struct err *e)
{
	json_t *rest = pack_words(args, e), *started;

	if (!rest)
		return e->code;
	(void)json_array_remove(rest, 0);
	started = ask_guest(g, "guest-exec",
			    json_pack("{s:s, s:o, s:b}", "path", args->words[1], "arg", rest, "capture-output", 1), e);
	*ret_pid = json_integer_value(json_object_get(started, "pid"));
	json_decref(started);
	return *ret_pid ? 0 : e->code;
}

struct process {
	const struct guest *guest;
	json_int_t pid;
};

/* Its exit code, or a negative error. */
static int look(struct follow *f, struct err *e)
{
	const struct process *p = f->ctx;
	json_t *status = ask_guest(p->guest, "guest-exec-status", json_pack("{s:I}", "pid", p->pid), e);
	const json_t *by = json_object_get(status, "signal");
	int code = status ? PROTO_E_NOT_YET : e->code;

	if (json_is_true(json_object_get(status, "exited"))) {
		write_said(status, "out-data", stdout);
		write_said(status, "err-data", stderr);
		code = by ? SIGNALLED + (int)json_integer_value(by)
			  : (int)json_integer_value(json_object_get(status, "exitcode"));
	}
	json_decref(status);
	f->every = backoff_delay(f->every, LOOK_LAST, 1);
	return code;
}

int guest_run(const struct guest *g, const struct args *args, struct err *e)
{
	struct process p = {.guest = g};
	int rc = begin(g, args, &p.pid, e);

	if (rc == 0)
		/* The guest reports the exit only once, so a lost response cannot be requested again. */
		rc = cli_follow(&FOLLOW(args, look, .outage_max = FOLLOW_OUTAGE_NONE, .ctx = &p, .every = LOOK_FIRST),
				e);
	if (rc == PROTO_E_NOT_YET)
		return err_set(e, PROTO_E_TIMED_OUT, "vm %s: timed out; the command is still running in the guest",
			       g->vm);
	return rc;
}

static int run_anywhere(struct guest *g, const struct args *args, json_t *request, struct err *e)
{
	bool is_terminal = option_flag(args, "-t") || option_flag(args, "-it");
	bool has_input = is_terminal || option_flag(args, "-i");
	struct exec_streams streams = {
		.in = has_input ? STDIN_FILENO : -1, .out = STDOUT_FILENO, .is_terminal = is_terminal};
	int rc = exec_session_probe(g, args, e);

	if (rc < 0)
		return rc;
	if (rc == 0 && (has_input || args->user || json_object_get(request, "entrypoint")))
		return err_set(e, PROTO_E_INVALID, "vm exec: -i, -t and --user need a container; use kedge vm ssh %s",
			       g->vm);
	if (rc == 0)
		return guest_run(g, args, e);
	if (is_terminal && !isatty(STDIN_FILENO))
		return err_set(e, PROTO_E_INVALID, "vm exec: the standard input is not a terminal; use -i alone");
	return exec_session_run(g, args, json_incref(request), &streams, e);
}

/* Takes @request. */
static int run_words(const struct args *args, json_t *request, struct err *e)
{
	struct guest g = {0};
	int rc = json_object_set_new(request, "command", pack_words(args, e)) < 0 ? e->code : guest_open(&g, args, e);

	if (rc == 0)
		rc = run_anywhere(&g, args, request, e);
	json_decref(request);
	(void)net_client_close(g.client);
	repair_end(args);
	return rc;
}

int command_vm_exec(const struct args *args, struct err *e)
{
	if (args->n_words < 2)
		return err_set(e, PROTO_E_INVALID, "vm exec: the command is missing: kedge vm exec %s -- COMMAND",
			       args->words[0]);
	return run_words(args, json_object(), e);
}

int exec_entry_point(const struct args *args, struct err *e)
{
	json_t *variables = json_array();

	for (size_t i = 0; i < args->env.n; i++)
		if (!strchr(args->env.v[i], '=') || json_array_append_new(variables, json_string(args->env.v[i])) < 0) {
			json_decref(variables);
			return err_set(e, PROTO_E_INVALID, "--env must be NAME=VALUE, in UTF-8");
		}
	return run_words(args, json_pack("{s:b, s:o}", "entrypoint", 1, "env", variables), e);
}

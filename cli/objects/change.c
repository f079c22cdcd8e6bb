/* SPDX-License-Identifier: Apache-2.0
 * The commands that change something: delete, a VM's life, tokens. */
#include "cli/command.h"
#include "cli/client/follow.h"
#include "cli/objects/apply_outcome.h"
#include "cli/objects/dry_run.h"
#include "cli/feature.h"
#include "cli/cluster/placement.h"
#include "cli/vms/shutdown.h"
#include "cli/arguments/size.h"
#include "proto/resource/resource.h"
#include "cli/volumes/erasure.h"

#include <stdio.h>
#include <string.h>

#define WAIT_MAX   (600 * USEC_PER_SEC)
#define POLL_EVERY (300 * USEC_PER_MS)

/* Print {} or the result with --json, else @fmt with the name. */
static int change_named(const struct args *args, const char *method, const char *done, struct err *e)
{
	struct rpc_answer answer = {0};
	struct arg timeout = ARG_ALL(NULL);
	int rc = shutdown_parse_timeout(args, &timeout, e);

	if (rc < 0)
		return rc;
	rc = ask_call(args, ASK_CHANGE, method,
		      ARGS(ARG_STR("name", args->words[0]), ARG_BOOL("hard", args->hard), timeout), &answer, e);
	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0)
		(void)printf("vm %s: %s\n", args->words[0], done);
	print_admission_warning(args, answer.result);
	rpc_free(&answer);
	(void)fflush(stdout);
	return rc == 0 && args->wait ? wait_until_so(args, "vm", args->words[0], e) : rc;
}

static uint64_t generation_in(const struct rpc_answer *answer)
{
	return number_of(unpack_key(answer->result, "vm"), "generation");
}

static int look_beyond(struct follow *f, struct err *)
{
	shutdown_allow_for(f->args, unpack_key(f->result, "vm"), &f->allowance);
	return generation_in(f->answer) > *(uint64_t *)f->ctx ? 0 : PROTO_E_NOT_YET;
}

/* PROTO_E_NOT_FOUND once the VM or volume is gone. */
static int wait_beyond(const struct args *args, const char *kind, const char *name, uint64_t generation, struct err *e)
{
	struct rpc_answer answer = {0};
	struct follow f = FOLLOW(args, look_beyond, .method = strcmp(kind, "vm") == 0 ? "vm.show" : "volume.show",
				 .params = ARGS(ARG_STR("name", name)), .ctx = &generation, .answer = &answer,
				 .every = POLL_EVERY, .end = wait_end(args, WAIT_MAX));
	int rc = cli_follow(&f, e);

	if (rc == PROTO_E_NOT_YET)
		(void)err_set(e, rc, "%s %s: timed out; the change is committed (kedge %s show %s)", kind, name, kind,
			      name);
	shutdown_warn_if_forced(unpack_key(answer.result, "vm"));
	rpc_free(&answer);
	return rc;
}

static int boot_once(const struct args *args, bool may_restart, struct err *e)
{
	struct rpc_answer answer = {0};
	struct arg timeout = ARG_ALL(NULL);
	int rc = shutdown_parse_timeout(args, &timeout, e);

	if (rc == 0 && args->n_cdroms > 1)
		rc = err_set(e, PROTO_E_INVALID, "--cdrom can be given once; kedge vm insert adds another image");
	if (rc == 0)
		rc = ask_call(args, ASK_CHANGE, "vm.boot",
			      ARGS(ARG_STR("name", args->words[0]), ARG_STR("cdrom", args->cdroms[0]),
				   ARG_BOOL("restart", may_restart), ARG_BOOL("hard", args->hard), timeout),
			      &answer, e);
	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0)
		(void)printf("vm %s: boots once from %s; to see it: kedge ui, or kedge vm screen %s\n", args->words[0],
			     args->cdroms[0], args->words[0]);
	print_admission_warning(args, answer.result);
	rpc_free(&answer);
	(void)fflush(stdout);
	return rc == 0 && args->wait ? wait_until_so(args, "vm", args->words[0], e) : rc;
}

int command_vm_start(const struct args *args, struct err *e)
{
	return args->n_cdroms > 0 ? boot_once(args, false, e) : change_named(args, "vm.start", "start requested", e);
}

int command_vm_stop(const struct args *args, struct err *e)
{
	return change_named(args, "vm.stop", "ACPI shutdown requested; it is forced off after its shutdown timeout", e);
}

int command_vm_kill(const struct args *args, struct err *e)
{
	return change_named(args, "vm.kill", "force-off requested; it stays stopped", e);
}

int command_vm_restart(const struct args *args, struct err *e)
{
	const char *name = args->words[0];
	struct rpc_answer answer = {0};
	int rc = args->wait ? ask_call(args, ASK_READ, "vm.show", ARGS(ARG_STR("name", name)), &answer, e) : 0;
	uint64_t generation = generation_in(&answer);

	rpc_free(&answer);
	if (rc == 0)
		rc = args->n_cdroms > 0 ? boot_once(args, true, e)
					: change_named(args, "vm.restart", "restart requested", e);
	if (rc == 0 && args->wait)
		rc = wait_beyond(args, "vm", name, generation, e);
	if (rc < 0 || !args->wait) /* a rescue system would not pass the VM's health check */
		return rc;
	return args->n_cdroms > 0 ? wait_until_so(args, "vm", name, e) : wait_until_ready(args, "vm", name, e);
}

static int plan_deletion(const struct args *args, const char *kind, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_call(args, ASK_DRY_RUN, "delete", ARGS(ARG_STR("kind", kind), ARG_STR("name", args->words[1])),
			  &answer, e);

	if (rc == 0 && args->json) {
		print_json(answer.result, 0);
	} else if (rc == 0) {
		(void)printf("%s %s: would be deleted\n", kind, args->words[1]);
		print_effects(answer.result);
	}
	rpc_free(&answer);
	return rc;
}

static int confirm_deletion(const struct args *args, const char *kind, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_call(args, ASK_READ, "resource.impact",
			  ARGS(ARG_STR("kind", kind), ARG_STR("name", args->words[1])), &answer, e);

	if (rc == 0)
		rc = confirm_plan(args, answer.result, args->words[1], e);
	rpc_free(&answer);
	return rc;
}

static int wait_until_gone(const struct args *args, const char *kind, struct err *e)
{
	int rc = wait_beyond(args, kind, args->words[1], UINT64_MAX, e);

	return rc == PROTO_E_NOT_FOUND ? 0 : rc;
}

int command_delete(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	const struct kind *named = kind_named(args->words[0]);
	const char *kind;
	int rc;

	if (!named) {
		struct mistake m;

		(void)kind_unknown(args->words[0], NULL, &m);
		return err_set(e, PROTO_E_INVALID, "delete: %s", m.text);
	}
	kind = named->name;
	if (args->dry_run)
		return plan_deletion(args, kind, e);
	rc = confirm_is_wanted(args) ? confirm_deletion(args, kind, e) : 0;
	if (rc == 0)
		rc = ask_call(args, ASK_CHANGE, "delete", ARGS(ARG_STR("kind", kind), ARG_STR("name", args->words[1])),
			      &answer, e);
	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0)
		(void)printf("%s %s: deleted%s\n", kind, args->words[1],
			     strcmp(kind, "vm") == 0 ? " (a running VM is shut down first; its disks remain as volumes)"
			     : cli_kind_of(named)->deleted ? cli_kind_of(named)->deleted
			     : strcmp(kind, "volume") == 0 ? " with its data"
							   : "");
	rpc_free(&answer);
	if (rc == 0 && args->wait)
		rc = wait_until_gone(args, kind, e);
	return rc == 0 && strcmp(kind, "volume") == 0 ? erasure_follow(args, args->words[1], e) : rc;
}

/* For the node that is asked: it may be the only one that can be reached. */
int command_node_address(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	struct args local = *args;
	int rc;

	local.stale = true;
	rc = ask_call(&local, ASK_READ, "node.address",
		      ARGS(ARG_STR("name", args->words[0]), ARG_STR("address", args->words[1])), &answer, e);
	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0)
		(void)printf("%s: this node will also try the address %s\n", args->words[0], args->words[1]);
	rpc_free(&answer);
	return rc;
}

/* ---- tokens ---- */

int command_token(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	uint64_t seconds = 3600;
	char token[512];
	int rc;

	if (args->expires && (!duration_parse(args->expires, &seconds) || seconds == 0))
		return err_set(e, PROTO_E_INVALID,
			       "--expires: invalid duration '%.40s': use a value such as 30m, 1h or 2d", args->expires);
	if (witness_check_address(args, e) < 0)
		return e->code;
	rc = ask_call(args, ASK_CHANGE, "token.create",
		      ARGS(ARG_U64("expires_sec", seconds), ARG_STR("role", args->role ? args->role : "node"),
			   ARG_STR("replace", args->replace)),
		      &answer, e);
	if (rc == 0 && args->address)
		rc = witness_invite(args, answer.result, seconds, e);
	else if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0)
		(void)printf("%s\n", text_of(answer.result, "token", token, sizeof token));
	if (rc == 0 && !args->json)
		print_effects(answer.result); /* only warnings, which go to stderr */
	rpc_free(&answer);
	return rc;
}

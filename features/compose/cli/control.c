/* SPDX-License-Identifier: Apache-2.0
 * Requests the start, stop and removal of a stack, and reaches its services by their names. */
#include "features/compose/cli/stack.h"

#include "base/container_names.h"
#include "cli/client/release.h"
#include "cli/cluster/placement.h"
#include "cli/objects/apply_outcome.h"
#include "cli/objects/dry_run.h"
#include "cli/objects/job.h"
#include "cli/vms/exec.h"
#include "cli/vms/logs.h"

#include <stdio.h>
#include <string.h>

int stack_report(const struct args *args, int rc, const char *key, const char *text)
{
	if (rc == 0 && args->json)
		(void)printf("{\"stack\": \"%s\", \"%s\": true}\n", args->words[0], key);
	else if (rc == 0)
		(void)printf("stack %s: %s\n", args->words[0], text);
	return rc;
}

static int report_dry_run(const struct args *args, const struct msgpack_object *plan, struct err *e)
{
	struct buf packed = {0};
	struct unpack u;
	int rc;

	call_params(ARGS(ARG_STR("stack", args->words[0]), ARG_BOOL("dry_run", true),
			 ARG_COPY("effects", unpack_key(plan, "effects"))),
		    &packed);
	CHECK(unpack_open(&u, packed.data, packed.len) == 0);
	rc = dry_run_report(args, u.root, e);
	unpack_free(&u);
	buf_free(&packed);
	return rc;
}

int stack_request(const struct args *args, const char *method, const struct arg *more, struct rpc_answer *ret,
		  struct err *e)
{
	const struct arg *params = ARGS(ARG_STR("name", args->words[0]), ARG_ALL(more));
	struct rpc_answer plan = {0};
	int rc = args->dry_run || confirm_is_wanted(args) ? ask_call(args, ASK_DRY_RUN, method, params, &plan, e) : 0;

	if (rc == 0)
		rc = args->dry_run ? report_dry_run(args, plan.result, e)
				   : confirm_plan(args, plan.result, args->words[0], e);
	rpc_free(&plan);
	if (rc == 0)
		rc = ask_call(args, ASK_CHANGE, method, params, ret, e);
	print_admission_warning(args, ret->result);
	return rc;
}

int stack_run_job(const struct args *args, const char *method, const struct arg *more, struct rpc_answer *ret,
		  struct err *e)
{
	struct rpc_answer own = {0}, *answer = ret ? ret : &own;
	char id[NAME_BYTES_MAX];
	int rc = stack_request(args, method, more, answer, e);

	if (rc == 0)
		rc = job_wait(args, text_of(answer->result, "id", id, sizeof id), (char[NAME_BYTES_MAX]){0}, e);
	rpc_free(&own);
	return rc;
}

int stack_await_vm(const struct args *args, const char *vm, struct err *e)
{
	struct args patient = *args;

	patient.must_be_new = true; /* a service may crash until the others are up */
	return wait_until_ready(&patient, "vm", vm, e);
}

/* Starts the stack, or only what the VM @before depends on, and waits until that is ready. */
static int start(const struct args *args, const char *before, struct err *e)
{
	struct rpc_answer answer = {0};
	char vm[NAME_BYTES_MAX];
	int rc = stack_request(args, "stack.start", ARGS(ARG_STR("before", before)), &answer, e);

	for (size_t i = 0; rc == 0 && unpack_str(unpack_at(unpack_key(answer.result, "vms"), i), vm, sizeof vm); i++) {
		if (!args->json)
			(void)fprintf(stderr, "vm %s: starting\n", vm);
		rc = stack_await_vm(args, vm, e);
	}
	rpc_free(&answer);
	return rc;
}

int command_stack_start(const struct args *args, struct err *e)
{
	return stack_report(args, start(args, nullptr, e), "started", "started");
}

int command_stack_stop(const struct args *args, struct err *e)
{
	int rc = release_require(args, FEATURE_STACK_JOBS, "stopping a stack", e);

	if (rc == PROTO_E_CONFLICT) { /* an urgent stop must not depend on another program */
		const struct err refusal = *e;

		return err_set(e, rc, "%s, or, in no order, kedge vm stop --label " STACK_LABEL "=%.64s", refusal.text,
			       args->words[0]);
	}
	if (rc == 0)
		rc = stack_run_job(args, "stack.stop", nullptr, nullptr, e);
	return stack_report(args, rc, "stopped", "stopped");
}

static void print_objects(const struct msgpack_object *result, const char *key)
{
	char kind[NAME_BYTES_MAX], name[NAME_BYTES_MAX];
	const struct msgpack_object *object;

	for (size_t i = 0; (object = unpack_at(unpack_key(result, key), i)); i++)
		(void)printf("%s %s: %s\n", text_of(object, "kind", kind, sizeof kind),
			     text_of(object, "name", name, sizeof name), key);
}

int command_stack_rm(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = release_require(args, FEATURE_STACK_JOBS, "removing a stack", e);

	if (rc == 0)
		rc = stack_run_job(args, "stack.remove", ARGS(ARG_BOOL("volumes", option_flag(args, "--volumes"))),
				   &answer, e);
	if (rc == 0 && args->json) {
		print_json(answer.result, 0);
	} else if (rc == 0) {
		print_objects(answer.result, "deleted");
		print_objects(answer.result, "kept");
		if (unpack_count(unpack_key(answer.result, "kept")) > 0)
			(void)printf("The next import uses this data. To erase it: kedge stack rm %s --volumes\n",
				     args->words[0]);
	}
	rpc_free(&answer);
	return rc;
}

/* ---- one service ---- */

static bool has_service(const struct msgpack_object *services, const char *wanted)
{
	char name[NAME_BYTES_MAX];

	for (size_t i = 0; i < unpack_count(services); i++)
		if (strcmp(text_of(unpack_at(services, i), "name", name, sizeof name), wanted) == 0)
			return true;
	return false;
}

/* @ret addresses the service as the commands for VMs expect it. */
static int address_service(const struct args *args, const struct stack *s, struct args *ret,
			   char ret_vm[NAME_BYTES_MAX], struct err *e)
{
	for (size_t i = 0; i < s->n_vms; i++) {
		const struct msgpack_object *services = unpack_key(unpack_at(s->vms, i), "services");

		if (!has_service(services, args->words[1]))
			continue;
		*ret = *args;
		memmove(ret->words, ret->words + 1, --ret->n_words * sizeof *ret->words);
		ret->words[0] = stack_vm(s, i, ret_vm);
		ret->words[ret->n_words] = NULL;
		CHECK(unpack_count(services) == 1 || option_set(ret, "--service", args->words[1]));
		return 0;
	}
	return err_set(e, PROTO_E_NOT_FOUND, "stack '%s' has no service '%.64s' (kedge stack show %s)", s->name,
		       args->words[1], s->name);
}

static int run_in_service(const struct args *args, int (*run)(const struct args *args, struct err *e), struct err *e)
{
	char vm[NAME_BYTES_MAX];
	struct args inner;
	struct stack s;
	int rc;

	if (args->n_words < 2)
		return err_set(e, PROTO_E_INVALID, "the service is missing (kedge stack show %.64s)", args->words[0]);
	rc = stack_open(args, &s, e);
	if (rc == 0)
		rc = address_service(args, &s, &inner, vm, e);
	if (rc == 0 && run == exec_entry_point)
		rc = start(args, vm, e);
	stack_close(&s);
	return rc < 0 ? rc : run(&inner, e);
}

int command_stack_exec(const struct args *args, struct err *e)
{
	return run_in_service(args, command_vm_exec, e);
}

int command_stack_run(const struct args *args, struct err *e)
{
	return run_in_service(args, exec_entry_point, e);
}

int command_stack_logs(const struct args *args, struct err *e)
{
	char label[2 * NAME_BYTES_MAX];
	struct args all = *args;
	struct stack s;
	int rc;

	if (args->n_words > 1)
		return run_in_service(args, command_vm_logs, e);
	rc = stack_open(args, &s, e);
	stack_close(&s);
	(void)snprintf(label, sizeof label, STACK_LABEL "=%.64s", args->words[0]);
	all.labels[0] = label;
	all.n_labels = 1;
	all.n_words = 0;
	return rc < 0 ? rc : command_vm_logs(&all, e);
}

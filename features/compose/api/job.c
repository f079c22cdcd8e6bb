/* SPDX-License-Identifier: Apache-2.0
 * Creates and runs the jobs of a stack, and is the one that stops it. */
#include "features/compose/api/job.h"

#include "agent/api/objects/jobs.h"
#include "agent/api/requests/scope.h"
#include "base/helper.h"

#include <errno.h>
#include <stdatomic.h>

#define LOOK_EVERY (300 * USEC_PER_MS)

bool stack_job_is_repeated(struct api *api, const struct msgpack_object *params, char ret_id[NAME_BYTES_MAX])
{
	jobs_derive_id(params, ret_id);
	return store_job(api->store, ret_id, &(struct store_job){0});
}

int stack_job_create(struct api *api, struct command_job_create *job, const char *project, const struct arg *more,
		     struct change *c, struct err *e)
{
	struct buf spec = {0}, grants = {0};
	int rc = stack_check_idle(api, job->object, project, PROTO_E_CONFLICT, e);

	principal_pack_grants(api->caller, &grants);
	call_params(ARGS(ARG_STR("user", api->caller->name), ARG_U64("role", api->caller->role),
			 ARG_BIN("grants", grants.data, grants.len), ARG_STR("project", project), ARG_ALL(more)),
		    &spec);
	if (rc == 0 && api->caller->role == NET_ROLE_NODE)
		rc = err_set(e, PROTO_E_DENIED, "a node cannot operate a stack; use the certificate of a user");
	if (rc == 0 && spec.len > JOB_SPEC_BYTES_MAX)
		rc = err_set(e, PROTO_E_TOO_MANY, "stack '%s' has too many VMs for one job; use the commands for VMs",
			     job->object);
	if (rc == 0) {
		job->spec = (struct message_bin){spec.data, spec.len};
		scope_enter(project, c);
		change_add(c, &command_job_create_type, job);
	}
	buf_free(&grants);
	buf_free(&spec);
	return rc;
}

static void read_principal(struct stack_job *j)
{
	struct message_bin grants = {0};
	uint64_t role = NET_ROLE_MEMBER;

	(void)unpack_u64(unpack_key(j->spec, "role"), &role);
	(void)unpack_bin(unpack_key(j->spec, "grants"), &grants.p, &grants.n);
	(void)unpack_str(unpack_key(j->spec, "user"), j->who.name, sizeof j->who.name);
	j->who.role = (enum net_role)role;
	principal_read_grants(&j->who, &grants);
	(void)stack_text(j->spec, "project", j->who.project);
}

int stack_job_run(struct job_attempt *a, int (*steps)(struct stack_job *j, struct err *e), struct err *e)
{
	struct stack_job j = {.attempt = a, .api = a->config->ctx, .stack = a->job.object};
	struct compose_state *state = feature_state(j.api, compose_feature);
	struct unpack u;
	int rc;

	j.spec = kind_open(&u, &a->spec);
	read_principal(&j);
	for (j.call = state->calls; atomic_exchange(&j.call->is_taken, true); j.call++)
		CHECK(j.call + 1 < state->calls + JOBS_PER_NODE);
	rc = steps(&j, e);
	j.call->is_taken = false;
	unpack_free(&u);
	return rc == 0 || rc == -ECANCELED ? rc : -EINVAL;
}

int stack_job_rest(const struct stack_job *j, struct err *e)
{
	int rc = helper_poll(nullptr, 0, clock_boottime() + LOOK_EVERY, &j->attempt->control.cancel);

	return rc == -ECANCELED ? err_set(e, rc, "cancelled") : 0;
}

int stack_job_request(struct stack_job *j, const char *method, const struct arg *args,
		      const struct msgpack_object **ret_result, struct err *e)
{
	const struct job_client client = {j->attempt->gate, ctl_caller_as(j->api->ctl, &j->who), &j->call->pending,
					  &j->attempt->control.cancel};
	const struct arg *all = ARGS(ARG_ALL(args), ARG_STR("project", j->who.project));
	const struct msgpack_object *result;
	int rc;

	do
		rc = job_call(&client, method, all, ret_result ? ret_result : &result, e);
	while (call_is_transient(rc) && (rc = stack_job_rest(j, e)) == 0);
	return rc;
}

static int stop_vm(struct stack_job *j, const char *vm, struct err *e)
{
	if (strcmp(j->attempt->job.kind, STACK_JOB_ROLLBACK) != 0)
		return stack_job_request(j, "vm.stop", ARGS(ARG_STR("name", vm), ARG_NEW_SESSION), nullptr, e);
	return stack_job_request(j, "stack.stop",
				 ARGS(ARG_STR("name", j->stack), ARG_STR("pause", vm), ARG_NEW_SESSION), nullptr, e);
}

int stack_job_stop_vms(struct stack_job *j, struct err *e)
{
	const struct msgpack_object *result;
	int rc;

	while ((rc = stack_job_request(j, "stack.list", ARGS(ARG_STR("name", j->stack)), &result, e)) == 0) {
		const struct msgpack_object *vms = unpack_key(unpack_at(unpack_key(result, "stacks"), 0), "vms"), *vm;
		size_t n = unpack_count(vms);
		char name[NAME_BYTES_MAX];

		while (n > 0 && (vm = unpack_at(vms, n - 1)) && !stack_flag(vm, "run") &&
		       stack_says(vm, "state", "stopped"))
			n--;
		if (n == 0)
			break;
		vm = unpack_at(vms, n - 1);
		rc = stack_flag(vm, "run") ? stop_vm(j, stack_text(vm, "name", name), e) : stack_job_rest(j, e);
		if (rc < 0)
			break;
	}
	return rc;
}

static int run_stop(struct job_attempt *a, struct err *e)
{
	return stack_job_run(a, stack_job_stop_vms, e);
}

const struct job_kind stack_stop_job = {.name = STACK_JOB_STOP, .run = run_stop, .only_sends_requests = true};

/* SPDX-License-Identifier: Apache-2.0
 * The methods, jobs and hooks of Compose stacks. */
#include "features/compose/api/job.h"

#include "agent/api/objects/jobs.h"
#include "agent/api/requests/freeze_params.h"

/* clang-format off */
#define TARGET_PARAM {"target", PARAM_STRING, .help = "the backup target; required if several are possible"}
/* clang-format on */

static const struct param params_stack_list[] = {{"name", PARAM_STRING, .help = "only this stack"}, {0}};
static const struct param params_stack[] = {STACK_GATED_PARAM, {0}};
static const struct param params_stack_drill[] = {STACK_PARAM, TARGET_PARAM, {0}};

static const struct param params_stack_start[] = {
	STACK_PARAM,
	{"before", PARAM_STRING, .help = "start only what this VM of the stack depends on"},
	{"paused", PARAM_BOOLEAN, .help = "the last step of a rollback: start only what rollbacks have stopped"},
	{0},
};

static const struct param params_stack_stop[] = {
	STACK_GATED_PARAM,
	{"pause", PARAM_STRING,
	 .help = "a step of a rollback: stop only this VM, without a job, until a rollback ends"},
	{0},
};

static const struct param params_stack_backup[] = {
	STACK_PARAM,
	TARGET_PARAM,
	{"snapshot", PARAM_STRING, .help = "take snapshots of this name instead, and leave out the configuration"},
	FREEZE_PARAMS,
	{0},
};

static const struct param params_stack_rollback[] = {
	STACK_GATED_PARAM,
	{"at", PARAM_STRING, "a snapshot, latest, or a UTC time", .required = true},
	{"target", PARAM_STRING, .help = "look only at this backup target"},
	{"accept_data_loss", PARAM_BOOLEAN, .help = "do not save the current content as snapshots first"},
	{"points", PARAM_ARRAY,
	 .help = "{vm, target, repository, point} for each VM, in the order of stack.list; if omitted, `at` selects "
		 "them"},
	{0},
};

static const struct param params_stack_remove[] = {
	STACK_GATED_PARAM,
	{"volumes", PARAM_BOOLEAN, .help = "also erase its volumes and secrets"},
	{0},
};

/* clang-format off */
#define STACK_CHANGE(action, verb, params, text) \
	"stack." #action, METHOD_DERIVED, verb, "vm", params, .is_strict = true, .scope = SCOPE_FILTERED, \
	.change = method_stack_##action, .route = "POST /v1/stacks/{name}/" #action, .summary = (text)
static const struct method methods[] = {
	{"stack.list", METHOD_READ, VERB_READ, "vm", params_stack_list, .is_strict = true, .read = method_stack_list,
	 .scope = SCOPE_FILTERED, .result = &stack_list_result, .route = "GET /v1/stacks",
	 .summary = "List the Compose stacks and their services"},
	{"stack.inventory", METHOD_READ, VERB_READ, "vm", params_stack, .is_strict = true,
	 .read = method_stack_inventory, .scope = SCOPE_FILTERED, .result = &stack_inventory_result,
	 .summary = "Read what a conversion must know of a stack"},
	{STACK_CHANGE(start, VERB_OPERATE, params_stack_start, "Start a stack in order"), .result = &stack_start_result},
	{STACK_CHANGE(stop, VERB_OPERATE, params_stack_stop, "Stop a stack in reverse order"), .result = &job_id_result},
	{STACK_CHANGE(backup, VERB_OPERATE, params_stack_backup, "Back up a stack, or take snapshots of it"),
	 .result = &stack_backup_result},
	{STACK_CHANGE(drill, VERB_OPERATE, params_stack_drill, "Test a stack's restore in isolation"),
	 .result = &job_id_result},
	{STACK_CHANGE(rollback, VERB_WRITE, params_stack_rollback, "Return a stack to a snapshot or a time"),
	 .local = method_stack_find_points, .result = &job_id_result},
	{STACK_CHANGE(remove, VERB_DELETE, params_stack_remove, "Remove a stack"), .result = &stack_removal_result},
	{0},
};
/* clang-format on */

static const struct job_kind *const jobs[] = {&stack_stop_job, &stack_rollback_job, &stack_remove_job, nullptr};

static void free_state(struct api *api)
{
	struct compose_state *state = feature_state(api, compose_feature);

	for (size_t i = 0; i < ARRAY_LEN(state->calls); i++)
		pending_call_forget(&state->calls[i].pending);
}

const struct feature compose_feature[] = {{
	.state_bytes = sizeof(struct compose_state),
	.methods = methods,
	.metrics = stack_metrics,
	.jobs = jobs,
	.collect = stack_collect_metrics,
	.free = free_state,
	.objects = {.amend = stack_amend, .finish_apply = stack_activate},
}};

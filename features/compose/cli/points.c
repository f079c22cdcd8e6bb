/* SPDX-License-Identifier: Apache-2.0
 * Snapshots, backups, drills and rollbacks of a whole stack. Each VM has a job of its own, and all are started before
 * the first is awaited. */
#include "features/compose/cli/stack.h"

#include "cli/objects/job.h"
#include "cli/output/times.h"
#include "features/backup/cli/backup.h"
#include "cli/client/freeze_args.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define BUILTIN       "builtin"
#define CONFIGURATION "site:configuration"

/* What is done for one VM. */
struct step {
	char vm[NAME_BYTES_MAX], job[NAME_BYTES_MAX];
	struct rpc_answer points;
	const struct msgpack_object *point;
};

struct work {
	const struct args *args;
	struct stack stack;
	struct step *steps;
};

static int work_open(const struct args *args, struct work *ret, struct err *e)
{
	int rc = stack_open(args, &ret->stack, e);

	ret->args = args;
	ret->steps = xcalloc(ret->stack.n_vms + 1, sizeof *ret->steps);
	for (size_t i = 0; i < ret->stack.n_vms; i++)
		(void)stack_vm(&ret->stack, i, ret->steps[i].vm);
	return rc;
}

static void work_close(struct work *w)
{
	for (size_t i = 0; i < w->stack.n_vms; i++)
		rpc_free(&w->steps[i].points);
	free(w->steps);
	stack_close(&w->stack);
}

static int submit(const struct args *args, const char *method, const struct arg *params, struct step *step,
		  struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_call(args, ASK_CHANGE, method, params, &answer, e);

	(void)text_of(answer.result, "id", step->job, sizeof step->job);
	rpc_free(&answer);
	return rc;
}

/* All jobs that were started are awaited, also after the failure @rc. The first error is kept. */
static int await_jobs(const struct work *w, int rc, struct err *e)
{
	for (const struct step *step = w->steps; step < w->steps + w->stack.n_vms; step++) {
		char node[NAME_BYTES_MAX];
		struct err own = {0};
		int outcome = step->job[0] ? job_wait(w->args, step->job, node, &own) : 0;

		if (outcome < 0 && rc == 0)
			rc = err_set(e, outcome, "vm %s: %s", step->vm, own.text);
		else if (outcome < 0)
			print_warning("vm %s: %s", step->vm, own.text);
	}
	return rc;
}

/* ---- taking points ---- */

static int take(const struct args *args, const char *snapshot, struct err *e)
{
	struct work w;
	int rc = work_open(args, &w, e);

	for (size_t i = 0; rc == 0 && i < w.stack.n_vms; i++)
		rc = submit(args, "backup.run",
			    ARGS(ARG_STR("name", w.steps[i].vm), ARG_STR("target", option_value(args, "--target")),
				 ARG_STR("snapshot", snapshot), FREEZE_ARGS(args)),
			    &w.steps[i], e);
	rc = await_jobs(&w, rc, e);
	work_close(&w);
	return rc;
}

int command_stack_snapshot(const struct args *args, struct err *e)
{
	int rc = take(args, args->words[1], e);

	if (rc == 0)
		stack_report(args, "snapshot_created", "snapshot created");
	return rc;
}

int command_stack_backup(const struct args *args, struct err *e)
{
	char node[NAME_BYTES_MAX];
	struct step configuration = {0};
	int rc = take(args, NULL, e);

	if (rc < 0)
		return rc;
	rc = submit(args, "backup.run",
		    ARGS(ARG_STR("name", CONFIGURATION), ARG_STR("target", option_value(args, "--target"))),
		    &configuration, e);
	if (rc == 0)
		rc = job_wait(args, configuration.job, node, e);
	if (rc == PROTO_E_DENIED || rc == PROTO_E_NOT_FOUND)
		print_warning("its network and secrets are not backed up, because that needs an admin");
	else if (rc < 0)
		return err_wrap(e, rc, "the VMs are backed up, but not the configuration");
	stack_report(args, "backed_up", "backed up");
	return 0;
}

/* The drill of any VM in a stack is that of the stack. */
int command_stack_drill(const struct args *args, struct err *e)
{
	struct work w;
	int rc = work_open(args, &w, e);
	size_t chosen = 0;

	while (chosen + 1 < w.stack.n_vms && !flag_of(unpack_at(w.stack.vms, chosen), "run"))
		chosen++;
	for (size_t i = 0; rc == 0 && i < w.stack.n_vms; i++)
		if (flag_of(unpack_at(w.stack.vms, i), "run") && !flag_of(unpack_at(w.stack.vms, i), "has_points"))
			rc = err_set(e, PROTO_E_NOT_FOUND, "vm '%s' has no backups (kedge stack backup %s)",
				     w.steps[i].vm, w.stack.name);
	if (rc == 0)
		rc = submit(
			args, "backup.drill",
			ARGS(ARG_STR("name", w.steps[chosen].vm), ARG_STR("target", option_value(args, "--target"))),
			&w.steps[chosen], e);
	if (rc == 0)
		rc = job_wait(args, w.steps[chosen].job, (char[NAME_BYTES_MAX]){0}, e);
	if (rc == 0)
		stack_report(args, "drill_passed", "drill passed: its services have become healthy");
	work_close(&w);
	return rc;
}

/* ---- rolling back ---- */

static int ask_point(const struct args *args, const char *target, struct step *step, struct err *e)
{
	struct args where = *args;
	int rc;

	CHECK(option_set(&where, "--target", target));
	rpc_free(&step->points);
	rc = backup_ask_points(&where, step->vm, args->words[1], &step->points, e);
	step->point = unpack_at(unpack_key(step->points.result, "points"), 0);
	return rc;
}

/* A snapshot inside the cluster is found first, so that using it never depends on outside targets. */
static int find_point(const struct args *args, struct step *step, struct err *e)
{
	const char *target = option_value(args, "--target");
	char name[NAME_BYTES_MAX];

	if (!target && ask_point(args, BUILTIN, step, &(struct err){0}) == 0 &&
	    strcmp(text_of(step->point, "snapshot", name, sizeof name), args->words[1]) == 0)
		return 0;
	return ask_point(args, target, step, e);
}

static int roll_back(const struct args *args, struct step *step, bool is_check, struct err *e)
{
	int rc = submit(args, "backup.rollback",
			ARGS(ARG_COPY("target", unpack_key(step->point, "target")),
			     ARG_COPY("repository", unpack_key(step->point, "repository")),
			     ARG_COPY("point", unpack_key(step->point, "id")),
			     ARG_IF(args->accept_data_loss, ARG_BOOL("accept_data_loss", true)),
			     ARG_IF(is_check, ARG_BOOL("dry_run", true))),
			step, e);

	if (is_check)
		step->job[0] = '\0';
	return rc;
}

static int check_rollback(struct work *w, struct err *e)
{
	for (struct step *step = w->steps; step < w->steps + w->stack.n_vms; step++) {
		char time[TIME_BYTES];

		if (find_point(w->args, step, e) < 0 || roll_back(w->args, step, true, e) < 0)
			return err_wrap(e, e->code, "nothing was changed%s",
					step->point ? "" : " (if the service is newer, remove it with kedge vm rm)");
		if (!w->args->json)
			(void)printf("vm %s: its disks %s to %s\n", step->vm,
				     w->args->dry_run ? "would return" : "return",
				     text_of(step->point, "time", time, sizeof time));
	}
	(void)fflush(stdout);
	return w->args->dry_run || !confirm_is_wanted(w->args) ? 0 : confirm_on_terminal(w->args, w->stack.name, e);
}

/* After a failure, the stack stays stopped, because its VMs may hold different times. */
static int roll_back_all(struct work *w, struct err *e)
{
	bool *ran = xcalloc(w->stack.n_vms, sizeof *ran);
	int rc = stack_stop(w->args, &w->stack, e);

	for (size_t i = 0; rc == 0 && i < w->stack.n_vms; i++) {
		ran[i] = flag_of(unpack_at(w->stack.vms, i), "run");
		rc = roll_back(w->args, &w->steps[i], false, e);
	}
	rc = await_jobs(w, rc, e);
	if (rc < 0)
		(void)err_wrap(e, rc, "the stack stays stopped; repeat the command, and run kedge stack start");
	else
		rc = stack_start(w->args, &w->stack, ran, e);
	free(ran);
	return rc;
}

int command_stack_rollback(const struct args *args, struct err *e)
{
	struct work w;
	int rc = work_open(args, &w, e);

	if (rc == 0)
		rc = check_rollback(&w, e);
	if (rc == 0 && !args->dry_run)
		rc = roll_back_all(&w, e);
	if (rc == 0)
		stack_report(args, args->dry_run ? "dry_run" : "rolled_back",
			     args->dry_run ? "dry run: nothing was changed" : "rolled back");
	work_close(&w);
	return rc;
}

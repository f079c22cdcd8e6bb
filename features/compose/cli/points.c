/* SPDX-License-Identifier: Apache-2.0
 * Requests snapshots, backups, drills and rollbacks of a whole stack, and waits for their jobs. */
#include "features/compose/cli/stack.h"

#include "cli/client/freeze_args.h"
#include "cli/client/release.h"
#include "cli/objects/job.h"
#include "cli/output/times.h"
#include "features/backup/cli/backup.h"

/* All jobs are awaited, and the first error is kept. */
static int take(const struct args *args, const char *snapshot, struct err *e)
{
	const struct msgpack_object *job;
	struct rpc_answer answer = {0};
	int rc = stack_request(args, "stack.backup",
			       ARGS(ARG_STR("target", option_value(args, "--target")), ARG_STR("snapshot", snapshot),
				    FREEZE_ARGS(args)),
			       &answer, e);

	for (size_t i = 0; (job = unpack_at(unpack_key(answer.result, "jobs"), i)); i++) {
		char id[NAME_BYTES_MAX], subject[NAME_BYTES_MAX];
		struct err own = {0};

		if (job_wait(args, text_of(job, "id", id, sizeof id), (char[NAME_BYTES_MAX]){0}, &own) == 0)
			continue;
		(void)text_of(job, "subject", subject, sizeof subject);
		if (rc == 0)
			rc = err_set(e, own.code, "%s: %s", subject, own.text);
		else
			print_warning("%s: %s", subject, own.text);
	}
	rpc_free(&answer);
	return rc;
}

int command_stack_snapshot(const struct args *args, struct err *e)
{
	return stack_report(args, take(args, args->words[1], e), "snapshot_created", "snapshot created");
}

int command_stack_backup(const struct args *args, struct err *e)
{
	return stack_report(args, take(args, nullptr, e), "backed_up", "backed up");
}

int command_stack_drill(const struct args *args, struct err *e)
{
	int rc =
		stack_run_job(args, "stack.drill", ARGS(ARG_STR("target", option_value(args, "--target"))), nullptr, e);

	return stack_report(args, rc, "drill_passed", "drill passed: its services have become healthy");
}

/* A date can also be the name of a snapshot. */
int command_stack_rollback(const struct args *args, struct err *e)
{
	char vm[NAME_BYTES_MAX], utc[TIME_BYTES];
	const char *at = args->words[1];
	bool is_name = false;
	struct stack s;
	int rc = stack_open(args, &s, e);

	if (rc == 0)
		rc = release_require(args, FEATURE_STACK_JOBS, "rolling a stack back", e);
	if (rc == 0)
		rc = backup_names_snapshot(args, stack_vm(&s, 0, vm), at, &is_name, e);
	if (rc == 0 && !is_name)
		rc = time_check_point(at, e);
	if (rc == 0)
		rc = stack_run_job(args, "stack.rollback",
				   ARGS(ARG_STR("at", is_name ? at : time_in_utc(at, utc)),
					ARG_STR("target", option_value(args, "--target")),
					ARG_BOOL("accept_data_loss", args->accept_data_loss)),
				   nullptr, e);
	for (size_t i = 0; rc == 0 && i < s.n_vms; i++)
		rc = stack_await_vm(args, stack_vm(&s, i, vm), e);
	stack_close(&s);
	return stack_report(args, rc, "rolled_back", "rolled back");
}

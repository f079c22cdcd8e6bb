/* SPDX-License-Identifier: Apache-2.0
 * The commands that start a backup job and follow it. */
#include "features/backup/cli/backup.h"

#include "cli/objects/apply_outcome.h"
#include "cli/objects/dry_run.h"
#include "cli/client/follow.h"
#include "cli/objects/job.h"
#include "features/backup/kinds/backup_target.h"
#include "proto/resource/resource.h"
#include "cli/client/freeze_args.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define POLL_EVERY (200 * USEC_PER_MS)

/* ---- starting a job and waiting for it ---- */

/* Calls a @method that creates a job, and copies the job's ID to @ret_id. */
static int submit(const struct args *args, const char *method, const struct arg *params, char ret_id[NAME_BYTES_MAX],
		  struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_call(args, ASK_CHANGE, method, params, &answer, e);

	(void)text_of(answer.result, "id", ret_id, NAME_BYTES_MAX);
	rpc_free(&answer);
	return rc;
}

/* Prints the job's @id and any @warnings as JSON. */
static void print_job(const char *id, struct buf *warnings)
{
	struct buf packed = {0};
	struct pack p = {.out = &packed};
	struct unpack u;

	buf_append(warnings, "", 1);
	pack_map(&p);
	pack_kv_str(&p, "id", id);
	if (warnings->len > 1)
		pack_kv_str(&p, "warning", (const char *)warnings->data);
	pack_end(&p);
	CHECK(unpack_open(&u, packed.data, packed.len) == 0);
	print_json(u.root, 0);
	unpack_free(&u);
	buf_free(&packed);
}

/* Starts a command's last job, waits for it unless --detach is given, and prints the outcome: on success, the name @vm
 * and the text @done. @warnings has the warnings of the command's earlier jobs. */
static int run_last_job(const struct args *args, const char *method, const struct arg *params, const char *vm,
			const char *done, struct buf *warnings, struct err *e)
{
	char id[NAME_BYTES_MAX], node[NAME_BYTES_MAX];
	const char *noun = strchr(vm, ':') ? "" : "vm ";
	int rc = submit(args, method, params, id, e);

	if (rc == 0 && !args->detach)
		rc = job_wait_collecting(args, id, node, warnings, e);
	if (rc < 0)
		return rc;
	if (args->json)
		print_job(id, warnings);
	else if (args->detach)
		(void)printf("%s%s: job started (kedge job show %s)\n", noun, vm, id);
	else
		(void)printf("%s%s: %s\n", noun, vm, done);
	return 0;
}

/* Calls run_last_job() for a command that has only one job. */
static int run_job(const struct args *args, const char *method, const struct arg *params, const char *vm,
		   const char *done, struct err *e)
{
	struct buf warnings = {0};
	int rc = run_last_job(args, method, params, vm, done, &warnings, e);

	buf_free(&warnings);
	return rc;
}

#define VM_ARGS(args)        ARG_STR("name", (args)->words[0]), ARG_STR("target", option_value(args, "--target"))
#define ENCRYPTION_ARG(args) ARG_IF((args)->encrypt || (args)->decrypt, ARG_BOOL("encrypted", (args)->encrypt))
#define ROLLBACK_ARGS(args, point)                                                               \
	POINT_ARGS(point), ARG_IF((args)->accept_data_loss, ARG_BOOL("accept_data_loss", true)), \
		ARG_IF(option_flag(args, "--instant"), ARG_BOOL("instant", true)), ARG_STR("disk", (args)->disk)

/* Backs up the command's VM, or takes a snapshot if the name @snapshot is not NULL. */
static int take_backup(const struct args *args, const char *snapshot, struct err *e)
{
	return run_job(args, "backup.run", ARGS(VM_ARGS(args), ARG_STR("snapshot", snapshot), FREEZE_ARGS(args)),
		       args->words[0], snapshot ? "snapshot created" : "backed up", e);
}

int command_backup_run(const struct args *args, struct err *e)
{
	return take_backup(args, NULL, e);
}

int command_snapshot_create(const struct args *args, struct err *e)
{
	return take_backup(args, args->words[1], e);
}

int command_backup_verify(const struct args *args, struct err *e)
{
	return run_job(args, "backup.verify", ARGS(VM_ARGS(args)), args->words[0], "all points are intact", e);
}

#define PRUNE_ARGS(args) VM_ARGS(args), ARG_BOOL("accept_data_loss", (args)->accept_data_loss)

/* Shows the points that the present retention would delete, and confirms that retention if the user agrees. */
static int shorten_retention(const struct args *args, struct err *e)
{
	struct rpc_answer plan = {0};
	char retention[CELL_BYTES];
	int rc = ask_call(args, ASK_DRY_RUN, "backup.prune", ARGS(PRUNE_ARGS(args), ARG_BOOL("shorten", true)), &plan,
			  e);

	if (rc == 0 && args->dry_run)
		rc = dry_run_report(args, plan.result, e);
	if (rc == 0 && !args->json)
		print_plan(plan.result, true);
	if (rc == 0)
		rc = confirm_on_terminal(args, args->words[0], e);
	(void)text_of(plan.result, "retention", retention, sizeof retention);
	rpc_free(&plan);
	if (rc < 0)
		return rc;
	return run_job(args, "backup.prune",
		       ARGS(PRUNE_ARGS(args), ARG_BOOL("shorten", true), ARG_STR("retention", retention)),
		       args->words[0], "retention shortened, and backups pruned", e);
}

int command_backup_prune(const struct args *args, struct err *e)
{
	if (option_flag(args, "--shorten"))
		return shorten_retention(args, e);
	return run_job(args, "backup.prune", ARGS(PRUNE_ARGS(args)), args->words[0], "backups pruned", e);
}

int command_backup_drill(const struct args *args, struct err *e)
{
	return run_job(args, "backup.drill", ARGS(VM_ARGS(args), ARG_STR("console", option_value(args, "--console"))),
		       args->words[0], "drill passed (kedge backup ls)", e);
}

/* ---- the commands that act on one restore point ---- */

/* Asks the cluster for the restore point of @vm that @at selects, and copies its description to @ret. */
static int ask_point(const struct args *args, const char *vm, const char *at, struct point *ret, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = backup_ask_points(args, vm, at, &answer, e);
	const struct msgpack_object *point = unpack_at(unpack_key(answer.result, "points"), 0);

	(void)text_of(point, "vm", ret->vm, sizeof ret->vm);
	(void)text_of(point, "target", ret->target, sizeof ret->target);
	(void)text_of(point, "repository", ret->repository, sizeof ret->repository);
	(void)text_of(point, "id", ret->id, sizeof ret->id);
	(void)text_of(point, "time", ret->time, sizeof ret->time);
	(void)text_of(point, "snapshot", ret->snapshot, sizeof ret->snapshot);
	(void)backup_skipped_text(point, ret->skipped);
	ret->is_renamed = flag_of(point, "renamed");
	rpc_free(&answer);
	return rc;
}

/* Finds the restore point of @vm that @at selects. A built-in snapshot with that name is tried first, so that using it
 * never depends on a backup target. */
static int find_point(const struct args *args, const char *vm, const char *at, struct point *ret, struct err *e)
{
	struct args builtin = *args;
	struct err ignored = {0};

	CHECK(option_set(&builtin, "--target", BACKUP_TARGET_BUILTIN));
	if (!option_value(args, "--target") && !args->cluster && strcmp(at, "latest") != 0 &&
	    ask_point(&builtin, vm, at, ret, &ignored) == 0 && strcmp(ret->snapshot, at) == 0)
		return 0;
	return ask_point(args, vm, at, ret, e);
}

int backup_find_named_point(const struct args *args, struct point *ret, struct err *e)
{
	const char *word = args->words[0], *at = strchr(word, '@');
	char vm[2 * NAME_BYTES_MAX];

	(void)snprintf(vm, sizeof vm, "%.*s", (int)strcspn(word, "@"), word);
	return find_point(args, vm, at ? at + 1 : "latest", ret, e);
}

/* Restores the point that the command's first word names: as a copy named @copy, or as the original if that is NULL. */
static int restore(const struct args *args, const char *copy, struct buf *warnings, struct err *e)
{
	struct point point;
	char done[300];
	bool is_instant = option_flag(args, "--instant"), is_stopped = copy && !is_instant;
	int rc = backup_find_named_point(args, &point, e);
	bool is_volume = rc == 0 && (args->disk || strchr(point.vm, ':'));

	if (rc < 0)
		return rc;
	if (copy && args->disk)
		(void)snprintf(done, sizeof done, "disk %.63s restored from %s as volume %.63s", args->disk, point.time,
			       copy);
	else if (copy && is_volume)
		(void)snprintf(done, sizeof done, "restored from %s as volume %.63s", point.time, copy);
	else
		(void)snprintf(done, sizeof done, "restored from %s@%s%s%.63s", point.vm, point.time,
			       is_stopped ? "; to start it: kedge vm start " : "", is_stopped ? copy : "");
	return run_last_job(args, "backup.restore",
			    ARGS(POINT_ARGS(&point), ARG_STR("as", copy), ARG_STR("disk", args->disk),
				 ARG_IF(point.is_renamed, ARG_STR("vm", point.vm)), ARG_STR("network", args->network),
				 ENCRYPTION_ARG(args),
				 ARG_IF(option_flag(args, "--ignore-policies"), ARG_BOOL("ignore_policies", true)),
				 ARG_IF(is_instant, ARG_BOOL("instant", true))),
			    copy && !is_volume ? copy : point.vm, done, warnings, e);
}

int command_restore(const struct args *args, struct err *e)
{
	struct buf warnings = {0};
	int rc = restore(args, option_value(args, "--as"), &warnings, e);

	buf_free(&warnings);
	return rc;
}

/* Clones a VM through the built-in snapshot storage, without a backup target. */
static int clone_inside(const struct args *args, struct err *e)
{
	char done[300];

	(void)snprintf(done, sizeof done, "cloned from %.63s; to start it: kedge vm start %.63s", args->words[0],
		       args->words[1]);
	return run_job(args, "backup.clone",
		       ARGS(ARG_STR("name", args->words[0]), ARG_STR("as", args->words[1]),
			    ARG_STR("network", args->network), FREEZE_ARGS(args), ENCRYPTION_ARG(args)),
		       args->words[1], done, e);
}

int command_vm_clone(const struct args *args, struct err *e)
{
	char id[NAME_BYTES_MAX], node[NAME_BYTES_MAX];
	struct buf warnings = {0};
	int rc = 0;

	if (!strchr(args->words[0], '@')) {
		if (!option_value(args, "--target") ||
		    strcmp(option_value(args, "--target"), BACKUP_TARGET_BUILTIN) == 0)
			return clone_inside(args, e);
		rc = submit(args, "backup.run", ARGS(VM_ARGS(args), FREEZE_ARGS(args)), id, e);
		if (rc == 0)
			rc = job_wait_collecting(args, id, node, &warnings, e);
	}
	if (rc == 0)
		rc = restore(args, args->words[1], &warnings, e);
	buf_free(&warnings);
	return rc;
}

int command_snapshot_rm(const struct args *args, struct err *e)
{
	const char *name = args->words[1];
	struct point point;
	int rc = find_point(args, args->words[0], name, &point, e);

	if (rc < 0)
		return rc;
	if (strcmp(point.snapshot, name) != 0 && strncmp(point.id, name, strlen(name)) != 0)
		return err_set(e, PROTO_E_NOT_FOUND, "VM '%s' has no snapshot '%s' (kedge snapshot ls %s)", point.vm,
			       name, point.vm);
	return run_job(args, "backup.forget", ARGS(POINT_ARGS(&point)), point.vm,
		       point.snapshot[0] ? "snapshot deleted" : "point deleted", e);
}

/* Performs the dry run of a rollback, in two requests. The first one checks that the restore point can be read, which
 * otherwise only the job would find out. The second one lists the effects. */
static int check_rollback(const struct args *args, const struct point *point, struct err *e)
{
	struct rpc_answer answer = {0};
	struct args plain = *args;
	char warning[CELL_BYTES];
	int rc;

	plain.previews = false;
	rc = ask_call(&plain, ASK_CHANGE, "backup.rollback",
		      ARGS(ROLLBACK_ARGS(args, point), ARG_BOOL("dry_run", true)), &answer, e);
	if (rc == 0) {
		if (*text_of(answer.result, "warning", warning, sizeof warning))
			print_warning("%s", warning);
		rc = ask_call(args, ASK_DRY_RUN, "backup.rollback", ARGS(ROLLBACK_ARGS(args, point)), &answer, e);
	}
	if (rc == 0) {
		if (!args->json && args->disk)
			(void)printf("vm %s: its disk %s would return to %s\n", point->vm, args->disk, point->time);
		else if (!args->json)
			(void)printf("vm %s: its disks would return to %s%s%s\n", point->vm, point->time,
				     point->skipped[0] ? ", except " : "", point->skipped);
		rc = dry_run_report(args, answer.result, e);
	}
	rpc_free(&answer);
	return rc;
}

int command_snapshot_rollback(const struct args *args, struct err *e)
{
	struct point point;
	char done[300];
	int rc = find_point(args, args->words[0], args->words[1], &point, e);

	if (rc < 0)
		return rc;
	(void)snprintf(done, sizeof done, "%s%.63s%srolled back to %s%s", args->disk ? "disk " : "",
		       args->disk ? args->disk : "", args->disk ? " " : "", point.time,
		       option_flag(args, "--instant") ? "; the volumes *-before-* have the previous content"
		       : args->accept_data_loss       ? ""
						      : "; the snapshot before-rollback-* has the previous content");
	if (args->dry_run)
		return check_rollback(args, &point, e);
	return run_job(args, "backup.rollback", ARGS(ROLLBACK_ARGS(args, &point)), point.vm, done, e);
}

/* ---- exports ---- */

/* Polls the export job for cli_follow(). Returns 0 once the job reports its size, which means that the export is
 * ready. */
static int poll_export(struct follow *f, struct err *e)
{
	const struct msgpack_object *job = unpack_key(f->result, "job");
	char state[16], node[NAME_BYTES_MAX];

	if (number_of(job, "total_bytes") > 0)
		return 0;
	(void)text_of(job, "state", state, sizeof state);
	if (deadline_passed() || (strcmp(state, "pending") != 0 && strcmp(state, "running") != 0))
		return job_wait(f->args, f->ctx, node, e);
	return err_set(e, PROTO_E_NOT_YET, "timed out while waiting: job %s is %s", (char *)f->ctx, state);
}

int command_backup_export(const struct args *args, struct err *e)
{
	char id[NAME_BYTES_MAX];
	struct point point;
	int rc;

	if (!args->node)
		return err_set(e, PROTO_E_INVALID, "backup export: --node NODE is missing (kedge node ls)");
	rc = backup_find_named_point(args, &point, e);
	if (rc < 0)
		return rc;
	rc = submit(args, "backup.export", ARGS(POINT_ARGS(&point), ARG_STR("node", args->node)), id, e);
	if (rc == 0)
		rc = cli_follow(&FOLLOW(args, poll_export, .method = "job.show", .params = ARGS(ARG_STR("name", id)),
					.ctx = id, .every = POLL_EVERY),
				e);
	if (rc == 0 && point.skipped[0])
		print_warning("blank, because of `backup: false`: %s", point.skipped);
	if (rc == 0 && args->json)
		(void)printf("{\"id\": \"%s\", \"socket\": \"run/backup-%s.sock\"}\n", id, id);
	else if (rc == 0)
		(void)printf("%s@%s is exported read-only on %s, as vda, vdb and so on:\n"
			     "  nbd+unix:///vda?socket=DIR/run/backup-%s.sock\n"
			     "DIR is the node's data directory. To stop: kedge job cancel %s\n",
			     point.vm, point.time, args->node, id, id);
	return rc;
}

/* SPDX-License-Identifier: Apache-2.0
 * The commands that start a backup job and follow it. */
#include "features/backup/cli/backup.h"

#include "cli/dry_run.h"
#include "cli/follow.h"
#include "cli/job.h"
#include "features/backup/kinds/backup_target.h"
#include "proto/resource/resource.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define POLL_EVERY (200 * USEC_PER_MS)

/* ---- jobs ---- */

static int submit(const struct args *args, const char *method, struct pack *p, char ret_id[NAME_BYTES_MAX],
		  struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_change(args, method, p, &answer, e);

	(void)text_of(answer.result, "id", ret_id, NAME_BYTES_MAX);
	rpc_free(&answer);
	return rc;
}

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

/* Start a job and wait for it. @vm and @done describe its success. @warnings are those of the command's earlier jobs.
 */
static int run_last_job(const struct args *args, const char *method, struct pack *p, const char *vm, const char *done,
			struct buf *warnings, struct err *e)
{
	char id[NAME_BYTES_MAX], node[NAME_BYTES_MAX];
	const char *noun = strchr(vm, ':') ? "" : "vm ";
	int rc = submit(args, method, p, id, e);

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

static int run_job(const struct args *args, const char *method, struct pack *p, const char *vm, const char *done,
		   struct err *e)
{
	struct buf warnings = {0};
	int rc = run_last_job(args, method, p, vm, done, &warnings, e);

	buf_free(&warnings);
	return rc;
}

static void pack_optional(struct pack *p, const char *key, const char *value)
{
	if (value)
		pack_kv_str(p, key, value);
}

static void begin_for_vm(const struct args *args, struct pack *p, struct buf *params)
{
	ask_begin(p, params);
	pack_kv_str(p, "name", args->words[0]);
	pack_optional(p, "target", option_value(args, "--target"));
}

static int take(const struct args *args, const char *snapshot, struct err *e)
{
	struct buf params = {0};
	struct pack p;

	begin_for_vm(args, &p, &params);
	pack_optional(&p, "snapshot", snapshot);
	pack_kv_bool(&p, "freeze", args->freeze);
	return run_job(args, "backup.run", &p, args->words[0], snapshot ? "snapshot created" : "backed up", e);
}

int command_backup_run(const struct args *args, struct err *e)
{
	return take(args, NULL, e);
}

int command_snapshot_create(const struct args *args, struct err *e)
{
	return take(args, args->words[1], e);
}

int command_backup_verify(const struct args *args, struct err *e)
{
	struct buf params = {0};
	struct pack p;

	begin_for_vm(args, &p, &params);
	return run_job(args, "backup.verify", &p, args->words[0], "all points are intact", e);
}

int command_backup_prune(const struct args *args, struct err *e)
{
	struct buf params = {0};
	struct pack p;

	begin_for_vm(args, &p, &params);
	pack_kv_bool(&p, "accept_data_loss", args->accept_data_loss);
	return run_job(args, "backup.prune", &p, args->words[0], "backups pruned", e);
}

int command_backup_drill(const struct args *args, struct err *e)
{
	struct buf params = {0};
	struct pack p;

	begin_for_vm(args, &p, &params);
	pack_optional(&p, "console", option_value(args, "--console"));
	return run_job(args, "backup.drill", &p, args->words[0], "drill passed (kedge backup ls)", e);
}

/* ---- commands about one point ---- */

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
	rpc_free(&answer);
	return rc;
}

/* A snapshot inside the cluster is found first, so that using it never depends on outside targets. */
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

void backup_begin_for_point(const struct point *point, struct pack *p, struct buf *params)
{
	ask_begin(p, params);
	pack_kv_str(p, "target", point->target);
	pack_kv_str(p, "repository", point->repository);
	pack_kv_str(p, "point", point->id);
}

static void pack_encryption(const struct args *args, struct pack *p)
{
	if (args->encrypt || args->decrypt)
		pack_kv_bool(p, "encrypted", args->encrypt);
}

static int restore(const struct args *args, const char *copy, struct buf *warnings, struct err *e)
{
	struct buf params = {0};
	struct point point;
	char done[300];
	struct pack p;
	int rc = backup_find_named_point(args, &point, e);

	if (rc < 0)
		return rc;
	if (copy && strchr(point.vm, ':'))
		(void)snprintf(done, sizeof done, "restored from %s as volume %.63s", point.time, copy);
	else
		(void)snprintf(done, sizeof done, "restored from %s@%s%s%.63s", point.vm, point.time,
			       copy ? "; to start it: kedge vm start " : "", copy ? copy : "");
	backup_begin_for_point(&point, &p, &params);
	pack_optional(&p, "as", copy);
	pack_optional(&p, "network", args->network);
	pack_encryption(args, &p);
	if (option_flag(args, "--ignore-policies"))
		pack_kv_bool(&p, "ignore_policies", true);
	return run_last_job(args, "backup.restore", &p, copy && !strchr(point.vm, ':') ? copy : point.vm, done,
			    warnings, e);
}

int command_restore(const struct args *args, struct err *e)
{
	struct buf warnings = {0};
	int rc = restore(args, option_value(args, "--as"), &warnings, e);

	buf_free(&warnings);
	return rc;
}

static int clone_inside(const struct args *args, struct err *e)
{
	struct buf params = {0};
	char done[300];
	struct pack p;

	(void)snprintf(done, sizeof done, "cloned from %.63s; to start it: kedge vm start %.63s", args->words[0],
		       args->words[1]);
	ask_begin(&p, &params);
	pack_kv_str(&p, "name", args->words[0]);
	pack_kv_str(&p, "as", args->words[1]);
	pack_optional(&p, "network", args->network);
	pack_kv_bool(&p, "freeze", args->freeze);
	pack_encryption(args, &p);
	return run_job(args, "backup.clone", &p, args->words[1], done, e);
}

/* With an outside target, the point that was just taken is the newest on it. */
int command_vm_clone(const struct args *args, struct err *e)
{
	char id[NAME_BYTES_MAX], node[NAME_BYTES_MAX];
	struct buf params = {0}, warnings = {0};
	struct pack p;
	int rc = 0;

	if (!strchr(args->words[0], '@')) {
		if (!option_value(args, "--target") ||
		    strcmp(option_value(args, "--target"), BACKUP_TARGET_BUILTIN) == 0)
			return clone_inside(args, e);
		begin_for_vm(args, &p, &params);
		pack_kv_bool(&p, "freeze", args->freeze);
		rc = submit(args, "backup.run", &p, id, e);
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
	struct buf params = {0};
	struct point point;
	struct pack p;
	int rc = find_point(args, args->words[0], name, &point, e);

	if (rc < 0)
		return rc;
	if (strcmp(point.snapshot, name) != 0 && strncmp(point.id, name, strlen(name)) != 0)
		return err_set(e, PROTO_E_NOT_FOUND, "VM '%s' has no snapshot '%s' (kedge snapshot ls %s)", point.vm,
			       name, point.vm);
	backup_begin_for_point(&point, &p, &params);
	return run_job(args, "backup.forget", &p, point.vm, point.snapshot[0] ? "snapshot deleted" : "point deleted",
		       e);
}

static void begin_rollback(const struct args *args, const struct point *point, struct pack *p, struct buf *params)
{
	backup_begin_for_point(point, p, params);
	if (args->accept_data_loss)
		pack_kv_bool(p, "accept_data_loss", true);
}

/* The first request proves that the point can be read, which the job would find out. Earlier releases have only that.
 */
static int check_rollback(const struct args *args, const struct point *point, struct err *e)
{
	struct rpc_answer answer = {0};
	struct args plain = *args;
	struct buf params = {0};
	struct pack p;
	int rc;

	plain.previews = false;
	begin_rollback(args, point, &p, &params);
	pack_kv_bool(&p, "dry_run", true);
	rc = ask_change(&plain, "backup.rollback", &p, &answer, e);
	if (rc == 0) {
		begin_rollback(args, point, &p, &params);
		rc = dry_run_ask(args, "backup.rollback", &p, &answer, e);
	}
	if (rc == 0 || rc == PROTO_E_UNKNOWN_METHOD) {
		if (!args->json)
			(void)printf("vm %s: its disks would return to %s\n", point->vm, point->time);
		rc = rc == 0 ? dry_run_report(args, answer.result, e)
			     : dry_run_report_effects(args, &(struct buf){0}, e);
	}
	rpc_free(&answer);
	return rc;
}

int command_snapshot_rollback(const struct args *args, struct err *e)
{
	struct buf params = {0};
	struct point point;
	char done[200];
	struct pack p;
	int rc = find_point(args, args->words[0], args->words[1], &point, e);

	if (rc < 0)
		return rc;
	(void)snprintf(done, sizeof done, "rolled back to %s%s", point.time,
		       args->accept_data_loss ? "" : "; the snapshot before-rollback-* has the previous content");
	if (args->dry_run)
		return check_rollback(args, &point, e);
	begin_rollback(args, &point, &p, &params);
	return run_job(args, "backup.rollback", &p, point.vm, done, e);
}

/* ---- exports ---- */

/* Ready once the job reports the size. */
static int look_at_export(struct follow *f, struct err *e)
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
	struct buf params = {0};
	struct point point;
	struct pack p;
	int rc;

	if (!args->node)
		return err_set(e, PROTO_E_INVALID, "backup export: --node NODE is missing (kedge node ls)");
	rc = backup_find_named_point(args, &point, e);
	if (rc < 0)
		return rc;
	backup_begin_for_point(&point, &p, &params);
	pack_kv_str(&p, "node", args->node);
	rc = submit(args, "backup.export", &p, id, e);
	if (rc == 0)
		rc = cli_follow(&(struct follow){args, "job.show", PARAMS({"name", id}), look_at_export, id,
						 .every = POLL_EVERY},
				e);
	if (rc == 0 && args->json)
		(void)printf("{\"id\": \"%s\", \"socket\": \"run/backup-%s.sock\"}\n", id, id);
	else if (rc == 0)
		(void)printf("%s@%s is exported read-only on %s, as vda, vdb and so on:\n"
			     "  nbd+unix:///vda?socket=DIR/run/backup-%s.sock\n"
			     "DIR is the node's data directory. To stop: kedge job cancel %s\n",
			     point.vm, point.time, args->node, id, id);
	return rc;
}

/* SPDX-License-Identifier: Apache-2.0
 * What patching requests from the control API, with the role operator in the plan's project. */
#include "features/patching/api/patching.h"

#include "features/scans/api/guest.h"
#include "base/derive.h"

#include <fnmatch.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PAUSE_MAX (15 * USEC_PER_SEC)

/* The pauses grow, because the audit trail records each request. */
static int ask_again(const struct patch_step *s)
{
	usec_t pause = (s->now - s->run->since) / 8;

	pending_call_forget(&s->run->call);
	s->run->next_request = s->now + (pause < PAUSE_MAX ? pause : PAUSE_MAX);
	return PROTO_E_NOT_YET;
}

static void submit(const struct patch_step *s, const char *method, const struct arg *args)
{
	struct principal who = {.role = NET_ROLE_OPERATOR};

	(void)name_derive(who.name, NAME_BYTES_MAX, PATCH_PLAN_KIND ":%s", s->spec->name);
	principal_restrict(&who, s->spec->project, NET_ROLE_OPERATOR);
	pending_call_start(&s->run->call, ctl_caller_as(s->api->ctl, &who), method, args);
}

/* The response stays until it is forgotten, because the step's entry may be refused. */
static int ask(const struct patch_step *s, const char *method, const struct arg *args,
	       const struct msgpack_object **ret, struct err *e)
{
	struct patch_run *r = s->run;
	int rc;

	if (!r->call.is_started && s->now >= r->next_request)
		submit(s, method, args);
	if (!r->call.is_started || r->call.is_waiting)
		return PROTO_E_NOT_YET;
	rc = pending_call_read(&r->call, ret, e);
	if (rc == 0)
		return 0;
	r->delay = *e;
	return (call_is_transient(rc) || rc == PROTO_E_NOT_YET) && strcmp(method, "vm.agent") != 0 ? ask_again(s) : rc;
}

/* ---- the guest ---- */

static int read_output(char *output, struct err *e)
{
	char *text = guest_printable(output);
	const char *word = strsep(&text, " ");

	(void)err_set(e, PROTO_E_CONFLICT, "%.200s", text ? text : "no details");
	if (strcmp(word, "ok") == 0)
		return 0;
	if (strcmp(word, "current") == 0)
		return PATCH_NOTHING;
	if (strcmp(word, "incomplete") == 0)
		return PATCH_INCOMPLETE;
	return strcmp(word, "failed") == 0 ? PROTO_E_CONFLICT : PROTO_E_NOT_YET;
}

/* No error of the agent is final: the VM may be migrating, failing over or rebooting. */
int patch_run_script(struct patch_step *s, const char *step, struct err *e)
{
	const struct msgpack_object *result = NULL;
	struct buf output = {0};
	struct patch_run *r = s->run;
	char id[24], lock_sec[24], *command;
	int rc;

	(void)snprintf(id, sizeof id, "%" PRIx64, s->status->token);
	(void)snprintf(lock_sec, sizeof lock_sec, "%u", (unsigned)(s->spec->step_timeout / USEC_PER_SEC / 4));
	command = guest_command((const char *const[]){"-c", "eval \"$0\"", patch_script, "poll", id, step,
						      s->spec->reboot, lock_sec, NULL},
				r->pid);
	rc = ask(s, "vm.agent", ARGS(ARG_STR("name", s->status->vm), ARG_STR("command", command)), &result, e);
	free(command);
	if (rc == PROTO_E_NOT_YET)
		return rc;
	if (rc == 0)
		rc = guest_read_result(result, &r->pid, &output, &r->delay);
	if (rc == PROTO_E_NOT_YET)
		return ask_again(s);
	if (rc == 0) {
		r->has_reached_guest = true;
		r->delay.code = 0;
	}
	rc = rc == 0 ? read_output((char *)output.data, e) : PROTO_E_NOT_YET;
	buf_free(&output);
	if (rc != PROTO_E_NOT_YET)
		return rc;
	r->pid = 0;
	return ask_again(s);
}

int patch_set_power(struct patch_step *s, const char *method, struct err *e)
{
	const struct msgpack_object *result;

	return ask(s, method, ARGS(ARG_STR("name", s->status->vm), ARG_SESSION(s->status->token, 1)), &result, e);
}

/* ---- snapshots ---- */

static int run_job(const struct patch_step *s, const char *method, const struct arg *args, struct err *e)
{
	const struct msgpack_object *result = NULL;
	char id[NAME_BYTES_MAX] = "";
	struct store_job job;
	int rc;

	rc = ask(s, method, ARGS(ARG_ALL(args), ARG_STR("target", BUILTIN_TARGET), ARG_SESSION(s->status->token, 1)),
		 &result, e);
	if (rc < 0)
		return rc;
	(void)unpack_str(unpack_key(result, "id"), id, sizeof id);
	if (!store_job(s->api->store, id, &job))
		return PROTO_E_NOT_YET;
	if (job.state == JOB_SUCCEEDED)
		return 0;
	if (job.state > JOB_RUNNING)
		return err_set(e, PROTO_E_CONFLICT, "%s",
			       job.state == JOB_FAILED ? job.error : "its job was cancelled");
	if (job.error[0])
		(void)err_set(&s->run->delay, PROTO_E_NOT_YET, "%s", job.error);
	return PROTO_E_NOT_YET;
}

int patch_take_snapshot(struct patch_step *s, struct err *e)
{
	return run_job(s, "backup.run",
		       ARGS(ARG_STR("name", s->status->vm), ARG_STR("snapshot", s->status->snapshot),
			    ARG_BOOL("freeze", true)),
		       e);
}

/* A snapshot that a user has named before-patch-tuesday is not one of ours. */
static bool is_wanted(const struct patch_step *s, const struct msgpack_object *point, bool is_old)
{
	char name[NAME_BYTES_MAX] = "", uuid[UUID_BYTES] = "";

	(void)unpack_str(unpack_key(point, "snapshot"), name, sizeof name);
	(void)unpack_str(unpack_key(point, "uuid"), uuid, sizeof uuid);
	return strcmp(uuid, s->vm->spec.uuid) == 0 && fnmatch(PATCH_SNAPSHOT_PREFIX "2???????T??????Z", name, 0) == 0 &&
	       (strcmp(name, s->status->snapshot) != 0) == is_old;
}

static int find_point(const struct patch_step *s, bool is_old, struct err *e)
{
	const struct msgpack_object *result = NULL, *point;
	struct patch_run *r = s->run;
	int rc;

	rc = ask(s, "backup.points", ARGS(ARG_STR("name", s->status->vm), ARG_STR("target", BUILTIN_TARGET)), &result,
		 e);
	for (size_t i = 0; rc == 0 && (point = unpack_at(unpack_key(result, "points"), i)); i++)
		if (is_wanted(s, point, is_old)) {
			(void)unpack_str(unpack_key(point, "repository"), r->repository, sizeof r->repository);
			(void)unpack_str(unpack_key(point, "id"), r->point, sizeof r->point);
			pending_call_forget(&r->call);
			return 0;
		}
	return rc < 0 ? rc : PATCH_NOTHING;
}

static int run_on_point(const struct patch_step *s, const char *method, struct err *e)
{
	return run_job(s, method, ARGS(ARG_STR("repository", s->run->repository), ARG_STR("point", s->run->point)), e);
}

int patch_find_snapshot(struct patch_step *s, struct err *e)
{
	int rc = s->run->point[0] ? 0 : find_point(s, false, e);

	return rc == PATCH_NOTHING ? err_set(e, PROTO_E_NOT_FOUND, "the snapshot was deleted or is unreachable") : rc;
}

int patch_roll_back(struct patch_step *s, struct err *e)
{
	int rc = patch_find_snapshot(s, e);

	return rc == 0 ? run_on_point(s, "backup.rollback", e) : rc;
}

int patch_discard_snapshot(struct patch_step *s, struct err *e)
{
	int rc = s->run->point[0] ? 0 : find_point(s, false, e);

	return rc == 0 ? run_on_point(s, "backup.forget", e) : rc;
}

int patch_delete_old_snapshot(struct patch_step *s, struct err *e)
{
	int rc = s->run->point[0] ? 0 : find_point(s, true, e);

	return rc == 0 ? run_on_point(s, "backup.forget", e) : rc;
}

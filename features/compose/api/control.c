/* SPDX-License-Identifier: Apache-2.0
 * Starts, stops, backs up and drills a stack. Only the stop needs a job of its own: the scheduler keeps the start
 * order, and the backups of all VMs begin in one entry. */
#include "features/compose/api/job.h"

#include "agent/api/objects/effects.h"
#include "agent/api/objects/jobs.h"
#include "agent/api/vms/pause.h"
#include "agent/api/vms/placement.h"
#include "base/codec.h"
#include "features/backup/api/backups.h"
#include "features/backup/subject.h"

#include <stdlib.h>

/* ---- starting ---- */

struct start {
	const char **names;
	size_t n;
	const char *warning;
};

static void put_started(const void *row, struct result_out *out)
{
	const struct start *s = row;

	for (size_t i = 0; i < s->n; i++)
		result_put_text(out, s->names[i]);
}

#define S struct start
static const struct result_key start_keys[] = {
	{"vms", RESULT_STRING | AS_LIST, .put = put_started, .help = "those that should run, in their order"},
	{"warning", RESULT_STRING | OR_ABSENT, FROM(warning)},
	{0},
};
#undef S
const struct result stack_start_result = {"StackStart", start_keys};

/* Returns whether the VM @target waits for the one at @i, directly or not. Only later ones can be in between. */
static bool is_awaited(const struct stack_vms *s, size_t i, const char *target, bool *awaited)
{
	for (size_t k = i + 1; k < s->n; k++)
		awaited[i] |=
			(awaited[k] || strcmp(s->v[k].name, target) == 0) && stack_vm_waits_for(&s->v[k], s->v[i].name);
	return awaited[i];
}

static int plan_start(struct api *api, const struct stack_vms *s, const char *target, bool only_paused,
		      struct change *c, struct err *e)
{
	struct vm_proposal *proposals = xcalloc(s->n, sizeof *proposals);
	struct start started = {.names = xcalloc(s->n, sizeof *started.names)};
	bool *awaited = xcalloc(s->n, sizeof *awaited);
	struct buf warning = {0};
	size_t n = 0;
	int rc;

	for (size_t i = s->n; i-- > 0;)
		awaited[i] = only_paused ? pause_is_marked(api, s->v[i].name)
					 : !target[0] || is_awaited(s, i, target, awaited);
	for (const struct stack_vm *m = s->v; m < s->v + s->n; m++) {
		struct command_vm_want want = {.run = true};

		if (!awaited[m - s->v] || (!only_paused && (stack_vm_has_completed(m) || stack_vm_is_disabled(m))) ||
		    (target[0] && m->vm->spec.run))
			continue;
		started.names[started.n++] = m->name;
		n += node_propose_start(api->node, m->name, &proposals[n]);
		text_fit(want.name, sizeof want.name, m->name);
		change_add(c, &command_vm_want_type, &want);
		pause_end(api, m->name, c);
		if (!m->vm->spec.run)
			effect_add(c->effects, EFFECT_START, "vm", m->name, "is started");
	}
	rc = n > 0 ? placement_admit(api, proposals, n, nullptr, &warning, c->effects, e) : 0;
	started.warning = (const char *)warning.data;
	result_encode(&stack_start_result, &started, &c->result);
	buf_free(&warning);
	free(awaited);
	free(started.names);
	free(proposals);
	return rc;
}

int method_stack_start(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	bool only_paused = stack_flag(params, "paused");
	char target[NAME_BYTES_MAX];
	struct stack_vms s;
	int rc = stack_members_open(api, params, VERB_OPERATE, &s, e);

	if (rc == 0 && !only_paused)
		rc = stack_check_idle(api, s.v->stack, s.v->project, PROTO_E_CONFLICT, e);
	if (rc == 0)
		rc = plan_start(api, &s, stack_text(params, "before", target), only_paused, c, e);
	stack_members_free(&s);
	return rc;
}

/* ---- stopping ---- */

static int plan_pause(struct api *api, const struct stack_vms *s, const char *vm, struct change *c, struct err *e)
{
	for (const struct stack_vm *m = s->v; m < s->v + s->n; m++)
		if (strcmp(m->name, vm) == 0) {
			pause_begin(api, m->vm, c);
			if (m->vm->spec.run)
				effect_add(c->effects, EFFECT_STOP, "vm", vm, "is shut down");
			return 0;
		}
	return err_set(e, PROTO_E_NOT_FOUND, "stack '%s' has no such VM", s->v->stack);
}

/* The job skips stopped VMs, so what a failed rollback has paused becomes stopped here. */
static int plan_stop(struct api *api, const struct stack_vms *s, struct command_job_create *job, struct change *c,
		     struct err *e)
{
	for (size_t i = s->n; i-- > 0;)
		if (s->v[i].vm->spec.run)
			effect_add(c->effects, EFFECT_STOP, "vm", s->v[i].name, "is shut down");
		else
			pause_end(api, s->v[i].name, c);
	return stack_check_disks(api, s, e) < 0 ? e->code : stack_job_create(api, job, s->v->project, nullptr, c, e);
}

int method_stack_stop(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct command_job_create job = {.kind = STACK_JOB_STOP, .summary = "shut the services down in order"};
	char vm[NAME_BYTES_MAX];
	struct stack_vms s;
	int rc = stack_members_open(api, params, VERB_OPERATE, &s, e);

	(void)stack_text(params, "name", job.object);
	if (rc == 0 && unpack_key(params, "pause"))
		rc = plan_pause(api, &s, stack_text(params, "pause", vm), c, e);
	else if (rc == 0 && !stack_job_is_repeated(api, params, job.id))
		rc = plan_stop(api, &s, &job, c, e);
	result_encode(&job_id_result, &(struct job_reference){job.id}, &c->result);
	stack_members_free(&s);
	return rc;
}

/* ---- backups ---- */

struct backup_job_row {
	char subject[NAME_BYTES_MAX], id[NAME_BYTES_MAX];
};

#define S struct backup_job_row
static const struct result_key backup_job_keys[] = {
	{"subject", RESULT_STRING, FROM(subject), .help = "a VM, or site:configuration"},
	{"id", RESULT_STRING, FROM(id), .help = "of the job"},
	{0},
};
#undef S
static const struct result backup_job_result = {"StackBackupJob", backup_job_keys};

struct stack_backup {
	struct backup_job_row *jobs;
	size_t n;
	const char *warning;
};

#define S struct stack_backup
static const struct result_key backup_keys[] = {
	{"jobs", RESULT_OBJECT | AS_LIST, EACH_BEHIND(jobs, n), .of = &backup_job_result},
	{"warning", RESULT_STRING | OR_ABSENT, FROM(warning)},
	{0},
};
#undef S
const struct result stack_backup_result = {"StackBackup", backup_keys};

/* Plans the backup @method for @subject into @c. Its job's ID follows from the request and the subject. */
static int add_backup_job(struct api *api, method_change method, const struct msgpack_object *params,
			  const char *subject, struct change *c, char ret_id[NAME_BYTES_MAX], struct err *e)
{
	uint64_t session = 0, num = 0;
	struct buf packed = {0};
	struct unpack u;
	int rc;

	(void)method_session(params, &session, &num);
	call_params(ARGS(ARG_STR("name", subject), ARG_COPY("target", unpack_key(params, "target")),
			 ARG_COPY("snapshot", unpack_key(params, "snapshot")),
			 ARG_IF(name_is_valid(subject),
				ARG_ALL(ARGS(ARG_COPY("freeze", unpack_key(params, "freeze")),
					     ARG_COPY("crash_consistent", unpack_key(params, "crash_consistent"))))),
			 ARG_SESSION(fnv64(session, subject, strlen(subject)), num)),
		    &packed);
	rc = method(api, kind_open(&u, &packed), c, e);
	jobs_derive_id(u.root, ret_id);
	c->result.len = 0;
	unpack_free(&u);
	buf_free(&packed);
	return rc;
}

static int add_backup(struct api *api, const struct msgpack_object *params, const char *subject, struct change *c,
		      struct stack_backup *b, struct err *e)
{
	int rc = add_backup_job(api, method_backup_run, params, subject, c, b->jobs[b->n].id, e);

	if (rc == 0)
		text_fit(b->jobs[b->n++].subject, NAME_BYTES_MAX, subject);
	return rc;
}

/* The configuration belongs to no project, so its job comes before any body enters one. */
static int add_configuration(struct api *api, const struct msgpack_object *params, struct change *c,
			     struct stack_backup *b, struct err *e)
{
	size_t n;
	int rc;

	for (const struct store_job *job = jobs_all(api->jobs, &n); n > 0; job++, n--)
		if (job->state <= JOB_RUNNING && strcmp(job->kind, BACKUP_JOB_TAKE) == 0 &&
		    strcmp(job->object, "site:configuration") == 0)
			return 0; /* a second one would be refused */
	rc = add_backup(api, params, "site:configuration", c, b, e);
	if (rc != PROTO_E_DENIED && rc != PROTO_E_NOT_FOUND)
		return rc;
	b->warning = "its network and secrets are not backed up, because that needs an admin";
	return 0;
}

int method_stack_backup(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct stack_vms s;
	int rc = stack_members_open(api, params, VERB_OPERATE, &s, e);
	struct stack_backup b = {.jobs = xcalloc(s.n + 1, sizeof *b.jobs)};

	if (rc == 0 && !unpack_key(params, "snapshot"))
		rc = add_configuration(api, params, c, &b, e);
	for (size_t i = 0; rc == 0 && i < s.n; i++)
		rc = add_backup(api, params, s.v[i].name, c, &b, e);
	result_encode(&stack_backup_result, &b, &c->result);
	free(b.jobs);
	stack_members_free(&s);
	return rc;
}

/* The drill of any VM in a stack is that of the stack. */
int method_stack_drill(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	char id[NAME_BYTES_MAX] = "";
	struct stack_vms s;
	int rc = stack_members_open(api, params, VERB_OPERATE, &s, e);
	size_t chosen = 0;

	while (chosen + 1 < s.n && !s.v[chosen].vm->spec.run)
		chosen++;
	for (const struct stack_vm *m = s.v; rc == 0 && m < s.v + s.n; m++)
		if (m->vm->spec.run && !stack_vm_has_points(api, m))
			rc = err_suggest(e, err_set(e, PROTO_E_NOT_FOUND, "vm '%s' has no backups", m->name),
					 "stack.backup", m->stack, " (kedge stack backup %s)", m->stack);
	if (rc == 0)
		rc = add_backup_job(api, method_backup_drill, params, s.v[chosen].name, c, id, e);
	result_encode(&job_id_result, &(struct job_reference){id}, &c->result);
	stack_members_free(&s);
	return rc;
}

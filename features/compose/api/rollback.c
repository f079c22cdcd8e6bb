/* SPDX-License-Identifier: Apache-2.0
 * Returns all VMs of a stack to one snapshot or time.
 *
 * 1. The node that was asked finds and checks the point of each VM, which reads repositories and may take long. It
 *    then repeats the request with these `points`. So a missing point is refused before anything stops.
 * 2. The leader creates a job whose spec has the points.
 * 3. The job pauses the running VMs (agent/api/vms/pause.h), rolls each VM back in a job of its own, and starts those
 *    that are still paused. The ID of each inner job follows from the outer one's, so a later attempt finds it
 *    instead of rolling back twice.
 *
 * After a failure the stack stays stopped, because its VMs may hold different times. The next rollback ends the pause.
 */
#include "features/compose/api/job.h"

#include "agent/api/apply/apply.h"
#include "agent/api/objects/effects.h"
#include "agent/api/objects/jobs.h"
#include "agent/api/requests/ctl_internal.h"
#include "agent/api/vms/pause.h"
#include "base/codec.h"
#include "features/backup/api/backups.h"
#include "features/backup/backup.h"

#include <stdio.h>
#include <stdlib.h>

#define POINT_ARGS(point)                                                                                         \
	ARG_COPY("target", unpack_key(point, "target")), ARG_COPY("repository", unpack_key(point, "repository")), \
		ARG_COPY("point", unpack_key(point, "point"))
#define CONSENT_ARG(map) ARG_BOOL("accept_data_loss", stack_flag(map, "accept_data_loss"))

/* ---- finding the points ---- */

struct search {
	struct request *request;
	struct buf vms; /* their names, of NAME_BYTES_MAX each */
	size_t next;
	bool looks_inside; /* a snapshot inside the cluster comes first, so that using it needs no outside target */
	struct buf points;
	struct pack p;
};

static void search_next(struct search *s);

static void end_search(struct search *s, int code, const struct err *e, const struct msgpack_object *result)
{
	struct buf packed = {0};

	if (code < 0) {
		ctl_fail_with(s->request, code, e->text, &e->keys);
	} else {
		unpack_copy(result, &packed);
		ctl_answer(s->request, 0, "", &packed);
	}
	buf_free(&packed);
	buf_free(&s->points);
	buf_free(&s->vms);
	free(s);
}

static void refuse(struct search *s, const struct reply *reply, const char *advice)
{
	struct err e = reply->error;

	end_search(s, err_wrap(&e, e.code, "nothing was changed%s", advice), &e, nullptr);
}

static void answered_cb(void *ctx, const struct reply *reply)
{
	end_search(ctx, reply->error.code, &reply->error, reply->result);
}

static void checked_cb(void *ctx, const struct reply *reply)
{
	struct search *s = ctx;

	if (reply->error.code) {
		refuse(s, reply, "");
		return;
	}
	s->next += NAME_BYTES_MAX;
	s->looks_inside = !unpack_key(s->request->params, "target");
	search_next(s);
}

static void found_cb(void *ctx, const struct reply *reply)
{
	const struct msgpack_object *point = unpack_at(unpack_key(reply->result, "points"), 0);
	struct search *s = ctx;
	const struct arg *address = ARGS(ARG_COPY("target", unpack_key(point, "target")),
					 ARG_COPY("repository", unpack_key(point, "repository")),
					 ARG_COPY("point", unpack_key(point, "id")));
	char at[NAME_BYTES_MAX];

	if (s->looks_inside && !(point && stack_says(point, "snapshot", stack_text(s->request->params, "at", at)))) {
		s->looks_inside = false;
		search_next(s);
	} else if (reply->error.code) {
		/* Only the point of an earlier VM shows that the name is not mistyped. */
		refuse(s, reply, s->next > 0 ? " (if the service is newer, remove it with kedge vm rm)" : "");
	} else {
		pack_map(&s->p);
		call_pack(&s->p, ARGS(ARG_STR("vm", (const char *)s->vms.data + s->next), ARG_ALL(address),
				      ARG_COPY("time", unpack_key(point, "time"))));
		pack_end(&s->p);
		call_change(ctl_caller_for(s->request), "backup.rollback",
			    ARGS(ARG_ALL(address), CONSENT_ARG(s->request->params), ARG_BOOL("dry_run", true)),
			    checked_cb, s);
	}
}

static void search_next(struct search *s)
{
	const struct msgpack_object *params = s->request->params;
	uint64_t session = 0, num = 0;

	if (s->next < s->vms.len) {
		call_send(ctl_caller_for(s->request), "backup.points",
			  ARGS(ARG_STR("name", (const char *)s->vms.data + s->next),
			       ARG_COPY("at", unpack_key(params, "at")),
			       s->looks_inside ? ARG_STR("target", BUILTIN_TARGET)
					       : ARG_COPY("target", unpack_key(params, "target"))),
			  found_cb, s);
		return;
	}
	pack_end(&s->p);
	(void)method_session(params, &session, &num);
	call_send(ctl_caller_for(s->request), s->request->method->name,
		  ARGS(ARG_COPY("name", unpack_key(params, "name")), ARG_COPY("at", unpack_key(params, "at")),
		       ARG_COPY("project", unpack_key(params, "project")), CONSENT_ARG(params),
		       ARG_PACKED("points", &s->points), ARG_SESSION(session, num)),
		  answered_cb, s);
}

/* The leader words the refusal of a stack that is missing or ambiguous. */
static void listed_cb(void *ctx, const struct reply *reply)
{
	const struct msgpack_object *stacks = unpack_key(reply->result, "stacks"), *vm;
	struct search *s = ctx;

	if (reply->error.code) {
		answered_cb(s, reply);
		return;
	}
	for (size_t i = 0; unpack_count(stacks) == 1 && (vm = unpack_at(unpack_key(unpack_at(stacks, 0), "vms"), i));
	     i++)
		buf_append(&s->vms, stack_text(vm, "name", (char[NAME_BYTES_MAX]){0}), NAME_BYTES_MAX);
	search_next(s);
}

void method_stack_find_points(struct api *api, struct request *r)
{
	struct search *s;

	if (unpack_key(r->params, "points") || stack_job_is_repeated(api, r->params, (char[NAME_BYTES_MAX]){0})) {
		ctl_answer(r, 0, "", nullptr);
		return;
	}
	s = xcalloc(1, sizeof *s);
	*s = (struct search){r, .looks_inside = !unpack_key(r->params, "target"), .p.out = &s->points};
	pack_array(&s->p);
	call_send(ctl_caller_for(r), "stack.list",
		  ARGS(ARG_COPY("name", unpack_key(r->params, "name")),
		       ARG_COPY("project", unpack_key(r->params, "project"))),
		  listed_cb, s);
}

/* ---- creating the job ---- */

/* Checks by a dry run that the caller may roll @m back to @point, and that it is a point of this VM. */
static int check_point(struct api *api, const struct stack_vm *m, const struct msgpack_object *point, struct err *e)
{
	struct buf packed = {0}, effects = {0};
	struct change trial = {.effects = &effects};
	struct command_job_create job;
	struct unpack u;
	size_t at = 0;
	int rc = 0;

	call_params(ARGS(POINT_ARGS(point), ARG_NEW_SESSION), &packed);
	(void)kind_open(&u, &packed);
	if (stack_says(point, "vm", m->name))
		rc = method_backup_rollback(api, u.root, &trial, e);
	if (rc == 0 &&
	    (!apply_next_body(&trial, &command_job_create_type, &at, &job) || strcmp(job.object, m->name) != 0))
		rc = err_set(e, PROTO_E_CONFLICT, "vm '%s' has no point in the request; repeat it without `points`",
			     m->name);
	unpack_free(&u);
	change_free(&trial);
	buf_free(&effects);
	buf_free(&packed);
	return rc;
}

static int plan_rollback(struct api *api, const struct msgpack_object *params, const struct stack_vms *s,
			 struct command_job_create *job, struct change *c, struct err *e)
{
	bool loses = stack_flag(params, "accept_data_loss");
	char text[NAME_BYTES_MAX];
	struct buf points = {0};
	struct pack p = {.out = &points};
	int rc = stack_check_disks(api, s, e);

	pack_array(&p);
	for (const struct stack_vm *m = s->v; rc == 0 && m < s->v + s->n; m++) {
		const struct msgpack_object *point = unpack_at(unpack_key(params, "points"), (size_t)(m - s->v));

		rc = check_point(api, m, point, e);
		pack_map(&p);
		call_pack(&p, ARGS(ARG_STR("vm", m->name), POINT_ARGS(point)));
		pack_end(&p);
		if (m->vm->spec.run)
			effect_add(c->effects, EFFECT_RESTART, "vm", m->name, "is shut down and started again");
		else if (pause_is_marked(api, m->name))
			effect_add(c->effects, EFFECT_START, "vm", m->name,
				   "is started; an earlier rollback has stopped it");
		effect_add(c->effects, loses ? EFFECT_ERASE : EFFECT_REPLACE, "vm", m->name,
			   "has its disks returned to %s; their content is %s",
			   text_line((char *)stack_text(point, "time", text)), loses ? "lost" : "saved first");
	}
	pack_end(&p);
	(void)snprintf(job->summary, sizeof job->summary, "to %s", text_line((char *)stack_text(params, "at", text)));
	if (rc == 0)
		rc = stack_job_create(api, job, s->v->project, ARGS(ARG_PACKED("points", &points), CONSENT_ARG(params)),
				      c, e);
	buf_free(&points);
	return rc;
}

int method_stack_rollback(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct command_job_create job = {.kind = STACK_JOB_ROLLBACK};
	struct stack_vms s;
	int rc = stack_members_open(api, params, VERB_WRITE, &s, e);

	(void)stack_text(params, "name", job.object);
	if (rc == 0 && !stack_job_is_repeated(api, params, job.id))
		rc = plan_rollback(api, params, &s, &job, c, e);
	result_encode(&job_id_result, &(struct job_reference){job.id}, &c->result);
	stack_members_free(&s);
	return rc;
}

/* ---- the job ---- */

/* Returns the session in which the job sends its request for @step to VM number @i. */
static struct arg session_of(const struct stack_job *j, const char *step, size_t i)
{
	const char *id = j->attempt->job.id;

	return ARG_SESSION(fnv64(fnv64(fnv64(FNV64_START, id, strlen(id)), step, strlen(step)), &i, sizeof i) | 1, 1);
}

/* Reads the rollback of VM number @i. PROTO_E_NOT_FOUND: it has not begun. */
static int read_inner_job(struct stack_job *j, size_t i, const struct msgpack_object **ret, struct err *e)
{
	char id[NAME_BYTES_MAX];
	struct buf session = {0};
	struct unpack u;
	int rc;

	call_params(ARGS(session_of(j, "rollback", i)), &session);
	jobs_derive_id(kind_open(&u, &session), id);
	unpack_free(&u);
	buf_free(&session);
	rc = stack_job_request(j, "job.show", ARGS(ARG_STR("name", id)), ret, e);
	*ret = unpack_key(*ret, "job");
	return rc;
}

static int await_inner_job(struct stack_job *j, size_t i, struct err *e)
{
	char error[JOB_TEXT_BYTES_MAX] = "cancelled", vm[NAME_BYTES_MAX];
	const struct msgpack_object *job;
	int rc;

	while ((rc = read_inner_job(j, i, &job, e)) == 0 &&
	       (stack_says(job, "state", "pending") || stack_says(job, "state", "running")))
		if (stack_job_rest(j, e) < 0)
			return e->code;
	if (rc < 0 || stack_says(job, "state", "succeeded"))
		return rc;
	(void)unpack_str(unpack_key(job, "error"), error, sizeof error);
	return err_set(e, PROTO_E_CONFLICT, "vm %s: %s", stack_text(job, "object", vm), error);
}

static int roll_back(struct stack_job *j, struct err *e)
{
	const struct msgpack_object *points = unpack_key(j->spec, "points"), *point, *first;
	int rc = read_inner_job(j, 0, &first, e);

	if (rc == PROTO_E_NOT_FOUND) /* else an earlier attempt has stopped the stack, and may have started it again */
		rc = stack_job_stop_vms(j, e);
	for (size_t i = 0; rc == 0 && (point = unpack_at(points, i)); i++)
		rc = stack_job_request(j, "backup.rollback",
				       ARGS(POINT_ARGS(point), CONSENT_ARG(j->spec), session_of(j, "rollback", i)),
				       nullptr, e);
	for (size_t i = 0; rc == 0 && i < unpack_count(points); i++)
		rc = await_inner_job(j, i, e);
	if (rc < 0)
		return err_wrap(e, rc, "the stack stays stopped; repeat the rollback");
	rc = stack_job_request(j, "stack.start",
			       ARGS(ARG_STR("name", j->stack), ARG_BOOL("paused", true), session_of(j, "start", 0)),
			       nullptr, e);
	return rc < 0 ? err_wrap(e, rc, "rolled back, but not started (kedge stack start %s)", j->stack) : 0;
}

static int run_rollback(struct job_attempt *a, struct err *e)
{
	return stack_job_run(a, roll_back, e);
}

const struct job_kind stack_rollback_job = {
	.name = STACK_JOB_ROLLBACK, .run = run_rollback, .only_sends_requests = true};

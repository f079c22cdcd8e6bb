/* SPDX-License-Identifier: Apache-2.0
 * Replaces the system disk of a running VM (FEATURE_PROCEDURE_JOBS).
 *
 * A guest finds its volumes by name, so they are renamed only while the VM is not placed. An apply therefore creates
 * the successor under another name, together with a job that records whether the VM is to run. Its attempt only asks
 * the leader for the next step, which follows from the store: one entry stops the VM, and another exchanges the disks,
 * starts the VM and ends the job. Whatever else ends the job starts the VM with its old disk. */
#include "agent/api/vms/system_disk.h"

#include "agent/api/requests/scope.h"
#include "agent/job/attempt.h"
#include "base/derive.h"
#include "store/database/trial.h"
#include "store/vms/rename.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

constexpr usec_t STEP_EVERY = 100 * USEC_PER_MS;

/* The job's spec. It is stored. */
struct replacement {
	char old[VOLUME_NAME_ID], image[NAME_BYTES_MAX];
	bool starts;
};

#define F(kind, field) MESSAGE_FIELD(struct replacement, kind, field)
static const struct message_field fields[] = {F(STR, old), F(STR, image), F(BOOL, starts)};
static const struct message_type replacement_type = {1, "replacement", sizeof(struct replacement), ARRAY_LEN(fields),
						     fields};

void system_disk_name_aside(const char *volume, const char *image, char ret[NAME_BYTES_MAX])
{
	(void)name_derive(ret, NAME_BYTES_MAX, "%s-%s", volume, image);
}

void system_disk_add_rename(const struct store_volume *v, const char *to, struct change *c)
{
	struct command_volume_rename body = {.version = v->version};

	memcpy(body.id, v->id, sizeof body.id);
	text_fit(body.to, sizeof body.to, to);
	change_add(c, &command_volume_rename_type, &body);
}

void system_disk_set_aside(const struct store_volume *old, struct change *c)
{
	struct command_disk detach = {0};

	CHECK(old->vm[0] && old->disk == 0);
	system_disk_name_aside(old->name, old->image, detach.volume);
	memcpy(detach.from, old->vm, sizeof detach.from);
	system_disk_add_rename(old, detach.volume, c);
	change_add(c, &command_disk_type, &detach);
}

void system_disk_add_job(const struct store_volume *old, const char *image, bool starts, struct change *c)
{
	struct replacement r = {.starts = starts};
	struct command_job_create job = {0};
	struct buf spec = {0};

	memcpy(r.old, old->id, sizeof r.old);
	text_fit(r.image, sizeof r.image, image);
	message_encode(&replacement_type, &r, &spec);
	(void)snprintf(job.id, sizeof job.id, "%010llx", (unsigned long long)(random_u64() >> 24));
	text_fit(job.kind, sizeof job.kind, system_disk_job.name);
	memcpy(job.object, old->vm, sizeof job.object);
	(void)snprintf(job.summary, sizeof job.summary, "replace %s by a disk with image %s", old->name, image);
	job.spec = (struct message_bin){spec.data, spec.len};
	change_add(c, &command_job_create_type, &job);
	buf_free(&spec);
}

static bool is_active(const struct store_job *job)
{
	return job->state <= JOB_RUNNING && strcmp(job->kind, system_disk_job.name) == 0;
}

const struct store_job *system_disk_find_job(struct api *api, const char *vm)
{
	size_t n = 0;

	for (const struct store_job *job = api->jobs ? jobs_all(api->jobs, &n) : nullptr; n > 0; job++, n--)
		if (is_active(job) && strcmp(job->object, vm) == 0)
			return job;
	return nullptr;
}

int system_disk_check_idle(struct api *api, const char *vm, struct err *e)
{
	const struct store_job *job = system_disk_find_job(api, vm);

	if (!job)
		return 0;
	return err_suggest(e, err_set(e, PROTO_E_CONFLICT, "vm '%s' is getting its new system disk; wait for that", vm),
			   "job.cancel", job->id, ", or cancel it (kedge job cancel %s)", job->id);
}

/* ---- the leader's steps ---- */

struct step {
	struct replacement spec;
	struct store_volume old;
	struct store_vm vm;
};

/* False: the old volume is no longer the system disk of a VM. That VM is found by the volume, as it may be renamed. */
static bool load(struct store *store, const struct store_job *job, struct step *ret)
{
	struct buf spec = {0};
	bool is_known;

	store_job_spec(store, job->id, &spec);
	is_known = spec.len > 0 && message_decode(&replacement_type, spec.data, spec.len, &ret->spec, nullptr) == 0;
	buf_free(&spec);
	return is_known && store_volume_by_id(store, ret->spec.old, &ret->old) && ret->old.disk == 0 &&
	       store_vm(store, ret->old.vm, &ret->vm) && !ret->vm.deleting;
}

static void add_want(const struct step *s, bool run, struct change *c)
{
	struct command_vm_want want = {.run = run};

	memcpy(want.name, s->vm.spec.name, sizeof want.name);
	if (s->vm.spec.run != run)
		change_add(c, &command_vm_want_type, &want);
}

/* Appends @part to @c unless the store would refuse it, and frees it. */
static int add_if_accepted(struct store *store, struct change *part, struct change *c, struct err *e)
{
	struct store_result r = {0};

	if (part->n_bodies > 0)
		store_try(store, part->n_bodies, &part->bodies, &r);
	if (r.code == 0 && part->n_bodies > 0) {
		buf_append(&c->bodies, part->bodies.data, part->bodies.len);
		c->n_bodies += part->n_bodies;
	}
	change_free(part);
	return r.code ? err_set(e, r.code, "%s", r.text) : 0;
}

static int add_start(struct store *store, const struct step *s, struct change *c, struct err *e)
{
	struct change start = {0};

	if (s->spec.starts)
		add_want(s, true, &start);
	return add_if_accepted(store, &start, c, e);
}

void system_disk_add_resumption(struct api *api, const struct store_job *job, struct change *c)
{
	struct step s;

	if (is_active(job) && job->attempt > 0 && load(api->store, job, &s))
		(void)add_start(api->store, &s, c, nullptr);
}

/* A job's spec cannot change, so another job takes its place. */
void system_disk_add_wish(struct api *api, const char *vm, bool run, struct change *c)
{
	const struct store_job *job = system_disk_find_job(api, vm);
	struct command_job_update cancel = {.action = JOB_CANCEL};
	char project[NAME_BYTES_MAX];
	struct step s;

	if (!job || !load(api->store, job, &s) || s.spec.starts == run)
		return;
	memcpy(cancel.id, job->id, sizeof cancel.id);
	text_fit(cancel.error, sizeof cancel.error, "another job continues it");
	change_add(c, &command_job_update_type, &cancel);
	if (store_project_of(api->store, "vm", vm, project))
		scope_enter(project, c);
	system_disk_add_job(&s.old, s.spec.image, run, c);
}

/* Returns PROTO_E_NOT_YET until it has added the exchange of the disks. */
static int add_exchange(struct store *store, const struct step *s, struct change *c, struct err *e)
{
	struct command_disk attach = {0};
	struct change exchange = {0};
	struct store_volume successor;
	char name[NAME_BYTES_MAX];

	system_disk_name_aside(s->old.name, s->spec.image, name);
	if (!store_volume(store, name, &successor) || successor.deleting || successor.vm[0] ||
	    strcmp(successor.image, s->spec.image) != 0)
		return err_set(e, PROTO_E_CONFLICT, "the new volume '%s' was removed, or is in use", name);
	if (s->vm.owner) {
		add_want(s, false, c);
		return PROTO_E_NOT_YET;
	}
	system_disk_set_aside(&s->old, &exchange);
	system_disk_add_rename(&successor, s->old.name, &exchange);
	memcpy(attach.volume, s->old.name, sizeof attach.volume);
	memcpy(attach.vm, s->old.vm, sizeof attach.vm);
	change_add(&exchange, &command_disk_type, &attach);
	return add_if_accepted(store, &exchange, c, e);
}

int method_vm_replace_disk(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct command_job_update update = {0};
	struct err failure = {0};
	uint64_t attempt = 0;
	struct store_job job;
	struct step s;

	(void)unpack_u64(unpack_key(params, "attempt"), &attempt);
	if (!unpack_str(unpack_key(params, "name"), update.id, sizeof update.id) ||
	    !store_job(api->store, update.id, &job) || !is_active(&job) || job.state != JOB_RUNNING ||
	    job.attempt != attempt)
		return err_set(e, PROTO_E_CONFLICT, "the attempt is over");
	if (!load(api->store, &job, &s))
		(void)err_set(&failure, PROTO_E_CONFLICT, "the VM was deleted, or has got another first disk");
	else if (add_exchange(api->store, &s, c, &failure) == PROTO_E_NOT_YET)
		return 0;
	else if (add_start(api->store, &s, c, &failure) < 0)
		(void)err_wrap(&failure, failure.code, "the VM stays stopped");
	update.action = failure.code ? JOB_FAIL : JOB_SUCCEED;
	update.attempt = job.attempt;
	text_fit(update.error, sizeof update.error, failure.text);
	change_add(c, &command_job_update_type, &update);
	return 0;
}

/* ---- the attempt ---- */

/* The leader's last step ends the attempt. No error of a request does, because the VM may be stopped. */
static int run(struct job_attempt *a, struct err *e)
{
	const struct job_client client = {a->gate, a->config->caller, &a->call, nullptr};
	const struct msgpack_object *result;

	while (!a->control.cancel &&
	       job_call(&client, "vm.replace_disk",
			ARGS(ARG_STR("name", a->job.id), ARG_U64("attempt", a->job.attempt), ARG_NEW_SESSION), &result,
			e) != -ECANCELED)
		(void)usleep(STEP_EVERY);
	return err_set(e, -ECANCELED, "cancelled");
}

const struct job_kind system_disk_job = {.name = "system-disk", .run = run, .only_sends_requests = true};

/* SPDX-License-Identifier: Apache-2.0
 * Removes a stack. One entry deletes its load balancers and VMs, after everything has been checked. A job then waits
 * until the guests have shut down, and deletes what they have used. */
#include "features/compose/api/job.h"

#include "agent/api/apply/spec.h"
#include "agent/api/objects/effects.h"
#include "agent/api/requests/scope.h"
#include "store/vms/protect.h"

#include <errno.h>

#define KEYS(list)      ((const struct resource_key *)(list).data)
#define KEY_COUNT(list) ((list).len / sizeof(struct resource_key))

/* Each is deleted before those that it uses. */
static const char *const kinds[] = {STACK_BALANCER_KIND, "vm", "network", "secret", "volume"};

struct removal {
	struct api *api;
	const struct principal *who;
	const char *stack;
	bool erases;
	struct buf deleted, kept; /* of struct resource_key */
	char id[NAME_BYTES_MAX], project[NAME_BYTES_MAX];
};

static bool is_data(const char *kind)
{
	return strcmp(kind, "volume") == 0 || strcmp(kind, "secret") == 0;
}

static bool has_label(const struct removal *r, const char *kind, const char *name)
{
	return strcmp(stack_read_label(r->api, kind, name, STACK_LABEL, (char[NAME_BYTES_MAX]){0}), r->stack) == 0;
}

/* Returns whether Kedge has added @volume to a container of the stack, perhaps for an earlier image. */
static bool is_root(const struct removal *r, const char *volume)
{
	const char *dot = strrchr(volume, '.');
	char vm[NAME_BYTES_MAX] = "";

	if (!dot || strncmp(dot + 1, CONTAINER_ROOT_PREFIX, strlen(CONTAINER_ROOT_PREFIX)) != 0)
		return false;
	memcpy(vm, volume, (size_t)(dot - volume));
	return has_label(r, "vm", vm);
}

/* A volume that has been attached to another VM is no longer the stack's. */
static void list_volumes(struct removal *r, struct buf *ret)
{
	size_t n;

	for (const struct store_volume *v = node_volumes(r->api->node, &n); n > 0; v++, n--) {
		const struct resource_key key = resource_key("volume", v->name);

		if (!v->deleting && (has_label(r, "volume", v->name) || is_root(r, v->name)) &&
		    (!v->vm[0] || has_label(r, "vm", v->vm)) && scope_shows(r->api, r->who, "volume", v->name))
			buf_append(ret, &key, sizeof key);
	}
}

static void list_objects(struct removal *r)
{
	r->deleted.len = r->kept.len = 0;
	for (size_t i = 0; i < ARRAY_LEN(kinds); i++) {
		struct buf *list = is_data(kinds[i]) && !r->erases ? &r->kept : &r->deleted;

		if (strcmp(kinds[i], "volume") == 0)
			list_volumes(r, list);
		else
			stack_list_objects(r->api, r->who, r->stack, kinds[i], list);
	}
}

/* ---- the method ---- */

#define S struct resource_key
static const struct result_key object_keys[] = {
	{"kind", RESULT_STRING, FROM(kind)},
	{"name", RESULT_STRING, FROM(name)},
	{0},
};
#undef S
static const struct result object_result = {"StackObject", object_keys};

struct removal_row {
	const char *id;
	const struct resource_key *deleted, *kept;
	size_t n_deleted, n_kept;
};

#define S struct removal_row
static const struct result_key removal_keys[] = {
	{"id", RESULT_STRING, FROM(id), .help = "of the job"},
	{"deleted", RESULT_OBJECT | AS_LIST, EACH_BEHIND(deleted, n_deleted), .of = &object_result},
	{"kept", RESULT_OBJECT | AS_LIST, EACH_BEHIND(kept, n_kept), .of = &object_result},
	{0},
};
#undef S
const struct result stack_removal_result = {"StackRemoval", removal_keys};

static int find_project(struct removal *r, const struct buf *list, struct err *e)
{
	for (const struct resource_key *key = KEYS(*list); key < KEYS(*list) + KEY_COUNT(*list); key++) {
		char project[NAME_BYTES_MAX];

		if (!store_project_of(r->api->store, key->kind, key->name, project))
			continue;
		if (r->project[0] && strcmp(r->project, project) != 0)
			return err_set(e, PROTO_E_INVALID,
				       "several projects have a stack '%s'; choose one with --project", r->stack);
		memcpy(r->project, project, sizeof project);
	}
	return 0;
}

/* Once the VMs are gone, only the label tells that their roots are the stack's. */
static void label_root(const struct removal *r, const char *volume, struct change *c)
{
	struct command_spec command = {.kind = "volume"};
	struct buf stored = {0}, doc = {0}, spec = {0};
	const struct msgpack_object *key, *value;
	struct pack p = {.out = &doc};
	struct unpack old, u;

	(void)store_spec(r->api->store, "volume", volume, &stored);
	(void)kind_open(&old, &stored);
	pack_map(&p);
	pack_key(&p, "labels");
	pack_map(&p);
	for (size_t i = 0; unpack_pair(unpack_key(old.root, "labels"), i, &key, &value); i++) {
		pack_copy(&p, key);
		pack_copy(&p, value);
	}
	pack_kv_str(&p, STACK_LABEL, r->stack);
	pack_end(&p);
	pack_end(&p);
	if (spec_note(&volume_kind, &stored, kind_open(&u, &doc), &spec, &(struct mistake){0}) == 0) {
		text_fit(command.name, sizeof command.name, volume);
		command.spec = (struct message_bin){spec.data, spec.len};
		change_add(c, &command_spec_type, &command);
	}
	unpack_free(&u);
	unpack_free(&old);
	buf_free(&spec);
	buf_free(&doc);
	buf_free(&stored);
}

static void label_roots(const struct removal *r, const struct buf *list, struct change *c)
{
	for (const struct resource_key *key = KEYS(*list); key < KEYS(*list) + KEY_COUNT(*list); key++)
		if (strcmp(key->kind, "volume") == 0 && !has_label(r, "volume", key->name) &&
		    scope_check(r->api, r->who, VERB_WRITE, "volume", key->name, &(struct err){0}) == 0)
			label_root(r, key->name, c);
}

static int plan_deletion(const struct removal *r, const struct resource_key *key, struct change *c, struct err *e)
{
	const struct store_vm *vm = strcmp(key->kind, "vm") == 0 ? node_find_vm(r->api->node, key->name) : nullptr;
	struct buf params = {0};
	struct unpack u;
	int rc = scope_check(r->api, r->who, VERB_DELETE, key->kind, key->name, e);

	if (rc == 0 && store_check_unprotected(r->api->store, key->kind, key->name, e) < 0)
		rc = err_wrap(e, e->code, "nothing was removed");
	effect_add(c->effects, is_data(key->kind) ? EFFECT_ERASE : EFFECT_REMOVE, key->kind, key->name, "is %s",
		   is_data(key->kind) ? "erased" : "deleted");
	if (rc < 0 || (vm ? vm->deleting : strcmp(key->kind, STACK_BALANCER_KIND) != 0))
		return rc;
	call_params(ARGS(ARG_STR("kind", key->kind), ARG_STR("name", key->name)), &params);
	rc = resource_delete(r->api, kind_open(&u, &params), c, e);
	unpack_free(&u);
	buf_free(&params);
	return rc;
}

static int plan_removal(struct removal *r, struct change *c, struct err *e)
{
	struct command_job_create job = {.kind = STACK_JOB_REMOVE};
	int rc = 0;

	if (r->deleted.len + r->kept.len == 0)
		return err_set(e, PROTO_E_NOT_FOUND, "stack '%s' not found (kedge stack ls)", r->stack);
	if (find_project(r, &r->deleted, e) < 0 || find_project(r, &r->kept, e) < 0)
		return e->code;
	label_roots(r, r->erases ? &r->deleted : &r->kept, c);
	for (size_t i = 0; rc == 0 && i < KEY_COUNT(r->deleted); i++)
		rc = plan_deletion(r, &KEYS(r->deleted)[i], c, e);
	memcpy(job.id, r->id, sizeof job.id);
	text_fit(job.object, sizeof job.object, r->stack);
	text_fit(job.summary, sizeof job.summary, r->erases ? "with its volumes and secrets" : "its data remains");
	return rc < 0 ? rc : stack_job_create(r->api, &job, r->project, ARGS(ARG_BOOL("volumes", r->erases)), c, e);
}

int method_stack_remove(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	char name[NAME_BYTES_MAX];
	struct removal r = {api, api->caller, stack_text(params, "name", name),
			    .erases = stack_flag(params, "volumes")};
	int rc = 0;

	if (!name_is_valid(name))
		return err_set(e, PROTO_E_INVALID, "'%s' is not the name of a stack", text_line(name));
	list_objects(&r);
	if (!stack_job_is_repeated(api, params, r.id))
		rc = plan_removal(&r, c, e);
	result_encode(
		&stack_removal_result,
		&(struct removal_row){r.id, KEYS(r.deleted), KEYS(r.kept), KEY_COUNT(r.deleted), KEY_COUNT(r.kept)},
		&c->result);
	buf_free(&r.deleted);
	buf_free(&r.kept);
	return rc;
}

/* ---- the job ---- */

/* Returns -EBUSY while a VM is still shutting down, and -EEXIST if one was created after the request. This node has
 * applied the entry that created the job. */
static int survey_cb(void *arg)
{
	struct removal *r = arg;

	list_objects(r);
	for (const struct resource_key *key = KEYS(r->deleted); key < KEYS(r->deleted) + KEY_COUNT(r->deleted); key++) {
		const struct store_vm *vm =
			strcmp(key->kind, "vm") == 0 ? node_find_vm(r->api->node, key->name) : nullptr;

		if (vm)
			return vm->deleting ? -EBUSY : -EEXIST;
	}
	return 0;
}

static int remove_the_rest(struct stack_job *j, struct err *e)
{
	struct removal r = {j->api, &j->who, j->stack, .erases = stack_flag(j->spec, "volumes")};
	int rc;

	while ((rc = job_on_loop(j->attempt->gate, survey_cb, &r, e)) == -EBUSY && (rc = stack_job_rest(j, e)) == 0)
		continue;
	if (rc == -EEXIST)
		rc = err_set(e, PROTO_E_CONFLICT, "the stack has got a new VM meanwhile");
	for (size_t i = 0; rc == 0 && i < KEY_COUNT(r.deleted); i++) {
		const struct resource_key *key = &KEYS(r.deleted)[i];

		rc = stack_job_request(j, "delete",
				       ARGS(ARG_STR("kind", key->kind), ARG_STR("name", key->name), ARG_NEW_SESSION),
				       nullptr, e);
		rc = rc == PROTO_E_NOT_FOUND ? 0 : rc;
	}
	buf_free(&r.deleted);
	buf_free(&r.kept);
	return rc < 0 ? err_wrap(e, rc, "the removal is incomplete, and can be repeated") : 0;
}

static int run_removal(struct job_attempt *a, struct err *e)
{
	return stack_job_run(a, remove_the_rest, e);
}

const struct job_kind stack_remove_job = {.name = STACK_JOB_REMOVE, .run = run_removal, .only_sends_requests = true};

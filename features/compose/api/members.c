/* SPDX-License-Identifier: Apache-2.0
 * Finds what belongs to a stack: its VMs in their start order, its other objects, and its jobs. */
#include "features/compose/api/stacks.h"

#include "agent/api/requests/scope.h"
#include "agent/api/vms/system_disk.h"
#include "agent/job/job.h"
#include "agent/node/placement.h"
#include "features/backup/backup.h"

#include <stdlib.h>

static int compare_cb(const void *a, const void *b)
{
	const struct stack_vm *x = a, *y = b;
	int order = strcmp(x->stack, y->stack);

	order = order ? order : strcmp(x->project, y->project);
	return order ? order : strcmp(x->name, y->name);
}

static void free_member(struct stack_vm *m)
{
	unpack_free(&m->spec);
	buf_free(&m->stored);
}

static void read_dependencies(struct stack_vm *m)
{
	static const char *const conditions[] = {"after", "after-healthy", "after-completed"};
	const struct msgpack_object *placement = unpack_key(m->spec.root, "placement");

	for (size_t i = 0; i < ARRAY_LEN(m->after); i++)
		m->n_after +=
			unpack_str(unpack_at(unpack_key(placement, conditions[i / VM_AFTER_MAX]), i % VM_AFTER_MAX),
				   m->after[m->n_after], NAME_BYTES_MAX);
}

/* Copies @m to @ret, after those that it waits for. */
static void add_in_order(const struct stack_vms *stack, struct stack_vm *m, struct stack_vms *ret)
{
	if (m->is_ordered)
		return;
	m->is_ordered = true;
	for (size_t i = 0; i < m->n_after * stack->n; i++)
		if (strcmp(stack->v[i % stack->n].name, m->after[i / stack->n]) == 0)
			add_in_order(stack, &stack->v[i % stack->n], ret);
	ret->v[ret->n++] = *m;
}

struct stack_vms stack_members_find(struct api *api, const struct principal *who, const char *only)
{
	char (*names)[NAME_BYTES_MAX] = xcalloc(VMS_MAX, sizeof *names);
	size_t n = store_vms_saying(api->store, STACK_LABEL, names, VMS_MAX);
	struct stack_vms all = {xcalloc(n + 1, sizeof *all.v), 0}, ordered = {xcalloc(n + 1, sizeof *all.v), 0};

	for (size_t i = 0; i < n; i++) {
		struct stack_vm m = {.vm = node_find_vm(api->node, names[i])};

		if (m.vm && !m.vm->deleting && (!who || scope_shows(api, who, "vm", names[i])) &&
		    store_project_of(api->store, "vm", names[i], m.project) &&
		    store_spec(api->store, "vm", names[i], &m.stored) &&
		    unpack_open(&m.spec, m.stored.data, m.stored.len) == 0 &&
		    unpack_str(unpack_key(unpack_key(m.spec.root, "labels"), STACK_LABEL), m.stack, sizeof m.stack) &&
		    (!only[0] || strcmp(m.stack, only) == 0)) {
			m.name = m.vm->spec.name;
			read_dependencies(&m);
			all.v[all.n++] = m;
		} else {
			free_member(&m);
		}
	}
	qsort(all.v, all.n, sizeof *all.v, compare_cb);
	while (ordered.n < all.n) {
		const struct stack_vms stack = stack_members_at(&all, ordered.n);

		for (size_t i = 0; i < stack.n; i++)
			add_in_order(&stack, &stack.v[i], &ordered);
	}
	free(all.v);
	free(names);
	return ordered;
}

void stack_members_free(struct stack_vms *all)
{
	for (size_t i = 0; i < all->n; i++)
		free_member(&all->v[i]);
	free(all->v);
}

struct stack_vms stack_members_at(const struct stack_vms *all, size_t first)
{
	struct stack_vms stack = {all->v + first, 1};

	while (first + stack.n < all->n && strcmp(stack.v[stack.n].stack, stack.v->stack) == 0 &&
	       strcmp(stack.v[stack.n].project, stack.v->project) == 0)
		stack.n++;
	return stack;
}

int stack_members_open(struct api *api, const struct msgpack_object *params, enum verb verb, struct stack_vms *ret,
		       struct err *e)
{
	char name[NAME_BYTES_MAX];
	int rc = 0;

	*ret = (struct stack_vms){0};
	if (!name_is_valid(stack_text(params, "name", name)))
		return err_set(e, PROTO_E_INVALID, "'%s' is not the name of a stack", text_line(name));
	*ret = stack_members_find(api, api->caller, name);
	if (ret->n == 0)
		return err_set(e, PROTO_E_NOT_FOUND, "stack '%s' not found (kedge stack ls)", name);
	if (stack_members_at(ret, 0).n < ret->n)
		return err_set(e, PROTO_E_INVALID, "several projects have a stack '%s'; choose one with --project",
			       name);
	for (size_t i = 0; rc == 0 && i < ret->n; i++)
		rc = scope_check(api, api->caller, verb, "vm", ret->v[i].name, e);
	return rc;
}

bool stack_vm_has_completed(const struct stack_vm *m)
{
	return !m->vm->spec.run && strcmp(m->vm->reason, REASON_COMPLETED) == 0;
}

bool stack_vm_is_disabled(const struct stack_vm *m)
{
	return !m->vm->spec.run && unpack_key(unpack_key(m->spec.root, "labels"), STACK_SCALE_LABEL);
}

bool stack_vm_has_points(struct api *api, const struct stack_vm *m)
{
	const struct repository_key builtin = repository_key(BUILTIN_TARGET, m->vm->spec.uuid);
	struct store_repository row;
	usec_t point = 0, drill = 0;

	store_last_backup(api->store, m->vm->spec.uuid, &point, &drill);
	return point > 0 || (store_repository(api->store, &builtin, &row) && row.points > 0);
}

bool stack_vm_waits_for(const struct stack_vm *m, const char *other)
{
	for (size_t i = 0; i < m->n_after; i++)
		if (strcmp(m->after[i], other) == 0)
			return true;
	return false;
}

const char *stack_read_label(struct api *api, const char *kind, const char *name, const char *label,
			     char ret[NAME_BYTES_MAX])
{
	struct buf stored = {0};
	struct unpack u;

	(void)store_spec(api->store, kind, name, &stored);
	(void)stack_text(unpack_key(kind_open(&u, &stored), "labels"), label, ret);
	unpack_free(&u);
	buf_free(&stored);
	return ret;
}

void stack_list_objects(struct api *api, const struct principal *who, const char *stack, const char *kind,
			struct buf *ret)
{
	char names[64][NAME_BYTES_MAX], after[NAME_BYTES_MAX] = "", label[NAME_BYTES_MAX];

	for (size_t n; (n = store_resource_names(api->store, kind, after, names, ARRAY_LEN(names))) > 0;) {
		for (size_t i = 0; i < n; i++) {
			const struct resource_key key = resource_key(kind, names[i]);

			if (strcmp(stack_read_label(api, kind, names[i], STACK_LABEL, label), stack) == 0 &&
			    scope_shows(api, who, kind, names[i]))
				buf_append(ret, &key, sizeof key);
		}
		memcpy(after, names[n - 1], sizeof after);
	}
}

const struct store_job *stack_latest_job(struct api *api, const char *stack, const char *project)
{
	char owner[NAME_BYTES_MAX];
	size_t n;
	const struct store_job *jobs = jobs_all(api->jobs, &n);

	while (n-- > 0)
		if (strncmp(jobs[n].kind, "stack-", strlen("stack-")) == 0 && strcmp(jobs[n].object, stack) == 0 &&
		    store_project_of(api->store, "job", jobs[n].id, owner) && strcmp(owner, project) == 0)
			return &jobs[n];
	return nullptr;
}

int stack_check_idle(struct api *api, const char *stack, const char *project, int code, struct err *e)
{
	const struct store_job *job = stack_latest_job(api, stack, project);

	if (!job || job->state > JOB_RUNNING)
		return 0;
	return err_suggest(e, err_set(e, code, "stack '%s' is busy with the job %s; wait for it", stack, job->kind),
			   "job.cancel", job->id, ", or cancel it (kedge job cancel %s)", job->id);
}

int stack_check_disks(struct api *api, const struct stack_vms *s, struct err *e)
{
	for (size_t i = 0; i < s->n; i++)
		if (system_disk_check_idle(api, s->v[i].name, e) < 0)
			return e->code;
	return 0;
}

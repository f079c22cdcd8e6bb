/* SPDX-License-Identifier: Apache-2.0
 * Lists the stacks. A stack is the VMs of one project that have the same label, so nothing else is stored. */
#include "agent/api/feature.h"

#include "agent/api/objects/readiness.h"
#include "agent/api/requests/scope.h"
#include "base/container_names.h"
#include "features/backup/api/feature.h"
#include "features/backup/backup.h"
#include "features/backup/partial.h"
#include "features/backup/subject.h"

#include <stdlib.h>
#include <string.h>

enum { M_VMS, M_READY };

struct stack_vm {
	char stack[NAME_BYTES_MAX], project[NAME_BYTES_MAX];
	const struct store_vm *vm;
	struct buf stored;
	struct unpack spec;
	bool is_listed;
};

struct stack_vms {
	struct stack_vm *v;
	size_t n;
};

static const char *const conditions[] = {"after", "after-healthy", "after-completed"};

static const struct param params_stack_list[] = {{"name", PARAM_STRING, .help = "only this stack"}, {0}};

static const struct metric stack_metrics[] = {
	[M_VMS] = {"kedge_stack_vms_wanted", "gauge", "VMs of the stack that should run.",
		   .labels = {"stack", "project"}},
	[M_READY] = {"kedge_stack_vms_ready", "gauge", "Those of them that run and are healthy.",
		     .labels = {"stack", "project"}},
	{0},
};

/* ---- finding ---- */

static int compare_cb(const void *a, const void *b)
{
	const struct stack_vm *x = a, *y = b;
	int order = strcmp(x->stack, y->stack);

	order = order ? order : strcmp(x->project, y->project);
	return order ? order : strcmp(x->vm->spec.name, y->vm->spec.name);
}

static void member_free(struct stack_vm *m)
{
	unpack_free(&m->spec);
	buf_free(&m->stored);
}

/* Sorted by stack. @who may be NULL, and @only empty. */
static struct stack_vms members_find(struct api *api, const struct principal *who, const char *only)
{
	char (*names)[NAME_BYTES_MAX] = xcalloc(VMS_MAX, sizeof *names);
	size_t n = store_vms_saying(api->store, STACK_LABEL, names, VMS_MAX);
	struct stack_vms all = {xcalloc(n + 1, sizeof *all.v), 0};

	for (size_t i = 0; i < n; i++) {
		struct stack_vm m = {.vm = node_find_vm(api->node, names[i])};

		if (m.vm && !m.vm->deleting && (!who || scope_shows(api, who, "vm", names[i])) &&
		    store_project_of(api->store, "vm", names[i], m.project) &&
		    store_spec(api->store, "vm", names[i], &m.stored) &&
		    unpack_open(&m.spec, m.stored.data, m.stored.len) == 0 &&
		    unpack_str(unpack_key(unpack_key(m.spec.root, "labels"), STACK_LABEL), m.stack, sizeof m.stack) &&
		    (!only[0] || strcmp(m.stack, only) == 0))
			all.v[all.n++] = m;
		else
			member_free(&m);
	}
	qsort(all.v, all.n, sizeof *all.v, compare_cb);
	free(names);
	return all;
}

static void members_free(struct stack_vms *all)
{
	for (size_t i = 0; i < all->n; i++)
		member_free(&all->v[i]);
	free(all->v);
}

/* The stack that begins at @first. */
static struct stack_vms stack_at(const struct stack_vms *all, size_t first)
{
	struct stack_vms stack = {all->v + first, 1};

	while (first + stack.n < all->n && strcmp(stack.v[stack.n].stack, stack.v->stack) == 0 &&
	       strcmp(stack.v[stack.n].project, stack.v->project) == 0)
		stack.n++;
	return stack;
}

/* ---- judging ---- */

struct tally {
	size_t wanted, ready, failed, halted, standbys;
};

static bool has_completed(const struct store_vm *vm)
{
	return !vm->spec.run && strcmp(vm->reason, REASON_COMPLETED) == 0;
}

static bool is_disabled(const struct stack_vm *m)
{
	return !m->vm->spec.run && unpack_key(unpack_key(m->spec.root, "labels"), STACK_SCALE_LABEL);
}

static struct tally tally_of(struct api *api, const struct stack_vms *stack)
{
	struct tally t = {0};

	for (const struct stack_vm *m = stack->v; m < stack->v + stack->n; m++) {
		enum readiness_state state =
			m->vm->spec.run ? readiness_of(api, &vm_ops, m->vm->spec.name).state : READINESS_PROGRESSING;

		t.wanted += m->vm->spec.run;
		t.ready += state == READINESS_READY;
		t.failed += state == READINESS_FAILED;
		t.halted += !m->vm->spec.run && !has_completed(m->vm) && !is_disabled(m);
		t.standbys += store_site_role(api->store, m->vm->spec.name) >= SITE_STANDBY;
	}
	return t;
}

static const char *state_of(const struct tally *t)
{
	if (t->standbys > 0)
		return t->wanted > 0 ? "testing" : "standby";
	if (t->wanted == 0 || t->failed > 0)
		return t->failed > 0 ? "failing" : "stopped";
	return t->ready < t->wanted ? "starting" : t->halted > 0 ? "partial" : "healthy";
}

/* ---- packing ---- */

static void pack_service(const struct msgpack_object *name, const struct msgpack_object *image, const char *vm,
			 struct pack *p)
{
	char text[sizeof((struct vm_container *)0)->image];

	pack_map(p);
	pack_kv_str(p, "name", unpack_str(name, text, sizeof text) ? text : vm);
	pack_kv_str(p, "image", unpack_str(image, text, sizeof text) ? text : NULL);
	pack_end(p);
}

static void pack_services(const struct stack_vm *m, struct pack *p)
{
	const struct msgpack_object *container = unpack_key(m->spec.root, "container"), *entry;
	const struct msgpack_object *entries = unpack_key(container, "services"), *own = unpack_key(container, "image");
	char text[sizeof((struct vm_container *)0)->image];

	pack_kv_bool(p, "reports_services",
		     unpack_str(unpack_key(container, "root"), text, sizeof text) && strcmp(text, "fresh") == 0);
	pack_key(p, "services");
	pack_array(p);
	if (unpack_count(entries) == 0)
		pack_service(unpack_key(unpack_key(m->spec.root, "labels"), STACK_SERVICE_LABEL), own, m->vm->spec.name,
			     p);
	for (size_t i = 0; (entry = unpack_at(entries, i)); i++)
		pack_service(unpack_key(entry, "name"),
			     unpack_str(unpack_key(entry, "image"), text, sizeof text) && text[0]
				     ? unpack_key(entry, "image")
				     : own,
			     m->vm->spec.name, p);
	pack_end(p);
}

static bool has_points(struct api *api, const struct store_vm *vm)
{
	const struct repository_key builtin = repository_key(BUILTIN_TARGET, vm->spec.uuid);
	struct store_repository row;
	usec_t point = 0, drill = 0;

	store_last_backup(api->store, vm->spec.uuid, &point, &drill);
	return point > 0 || (store_repository(api->store, &builtin, &row) && row.points > 0);
}

/* After those that it depends on. */
static void pack_vm(struct api *api, const struct stack_vms *stack, struct stack_vm *m, struct pack *p)
{
	const struct msgpack_object *placement = unpack_key(m->spec.root, "placement");
	char state[16], reason[REASON_BYTES_MAX], names[ARRAY_LEN(conditions) * VM_AFTER_MAX][NAME_BYTES_MAX];
	size_t n = 0;

	if (m->is_listed)
		return;
	m->is_listed = true;
	for (size_t i = 0; i < ARRAY_LEN(names); i++)
		n += unpack_str(unpack_at(unpack_key(placement, conditions[i / VM_AFTER_MAX]), i % VM_AFTER_MAX),
				names[n], NAME_BYTES_MAX);
	for (size_t i = 0; i < n * stack->n; i++)
		if (strcmp(stack->v[i % stack->n].vm->spec.name, names[i / stack->n]) == 0)
			pack_vm(api, stack, &stack->v[i % stack->n], p);
	node_vm_status(api->node, m->vm, state, reason);
	pack_map(p);
	pack_kv_str(p, "name", m->vm->spec.name);
	pack_kv_str(p, "state", state);
	pack_kv_bool(p, "run", m->vm->spec.run);
	pack_kv_bool(p, "completed", has_completed(m->vm));
	pack_kv_bool(p, "disabled", is_disabled(m));
	pack_kv_bool(p, "has_points", has_points(api, m->vm));
	readiness_pack(api, &vm_ops, m->vm->spec.name, p);
	pack_key(p, "after");
	pack_array(p);
	for (size_t i = 0; i < n; i++)
		pack_str(p, names[i]);
	pack_end(p);
	pack_services(m, p);
	pack_end(p);
}

static void pack_time(struct pack *p, const char *key, usec_t time)
{
	char text[32];

	clock_format(time, text, sizeof text);
	pack_kv_str(p, key, time && time != USEC_INFINITY ? text : NULL);
}

/* A stack is as well protected as the least protected of its VMs. Only running ones are drilled. */
static void pack_protection(struct api *api, const struct stack_vms *stack, struct pack *p)
{
	usec_t backup = USEC_INFINITY, drill = USEC_INFINITY, point = 0, passed = 0;
	char plan[NAME_BYTES_MAX] = "";
	uint64_t reserved = 0;
	bool is_planned = true, is_configured = true;

	for (const struct stack_vm *m = stack->v; m < stack->v + stack->n; m++) {
		size_t n;
		const struct store_volume *disks = node_disks(api->node, m->vm, &n);

		while (n-- > 0)
			reserved += disks[n].size;
		point = passed = 0;
		store_last_backup(api->store, m->vm->spec.uuid, &point, &passed);
		backup = point < backup ? point : backup;
		drill = passed < drill && (m->vm->spec.run || passed) ? passed : drill;
		is_configured =
			is_configured && !partial_omits(backups_plan(backup_state(api)->backups), api->store, m->vm);
		is_planned = is_planned && store_site_plan_listing(api->store, "vms", m->vm->spec.name, plan);
	}
	point = 0;
	store_last_backup(api->store, subject_of_configuration().key.uuid, &point, &passed);
	pack_kv_u64(p, "reserved_bytes", reserved);
	pack_time(p, "last_backup", backup);
	pack_time(p, "last_drill", drill);
	pack_kv_bool(p, "has_configuration_backup", point > 0 && is_configured);
	pack_kv_str(p, "recovery_plan",
		    is_planned && scope_shows(api, api->caller, SITE_PLAN_KIND, plan) ? plan : NULL);
}

static void pack_address(struct api *api, const char *stack, struct pack *p)
{
	char address[NAME_BYTES_MAX] = "";
	struct buf stored = {0};
	struct unpack u = {0};

	if (scope_shows(api, api->caller, "load-balancer", stack) &&
	    store_spec(api->store, "load-balancer", stack, &stored) && unpack_open(&u, stored.data, stored.len) == 0)
		(void)unpack_str(unpack_key(u.root, "address"), address, sizeof address);
	pack_kv_str(p, "address", address[0] ? address : NULL);
	unpack_free(&u);
	buf_free(&stored);
}

static int list_stacks(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *)
{
	char only[NAME_BYTES_MAX] = "";
	struct stack_vms all, stack;

	(void)unpack_str(unpack_key(params, "name"), only, sizeof only);
	all = members_find(api, api->caller, only);
	pack_map(out);
	pack_key(out, "stacks");
	pack_array(out);
	for (size_t first = 0; first < all.n; first += stack.n) {
		struct tally t;

		stack = stack_at(&all, first);
		t = tally_of(api, &stack);
		pack_map(out);
		pack_kv_str(out, "name", stack.v->stack);
		pack_kv_str(out, "project", stack.v->project);
		pack_kv_str(out, "state", state_of(&t));
		pack_kv_u64(out, "ready_vms", t.ready);
		pack_address(api, stack.v->stack, out);
		pack_protection(api, &stack, out);
		pack_key(out, "vms");
		pack_array(out);
		for (size_t i = 0; i < stack.n; i++)
			pack_vm(api, &stack, &stack.v[i], out);
		pack_end(out);
		pack_end(out);
	}
	pack_end(out);
	pack_end(out);
	members_free(&all);
	return 0;
}

static void collect(struct api *api, struct buf *out)
{
	struct stack_vms all = members_find(api, NULL, ""), stack;

	for (size_t first = 0; first < all.n; first += stack.n) {
		struct tally t;

		stack = stack_at(&all, first);
		t = tally_of(api, &stack);
		metric_put(out, &stack_metrics[M_VMS], stack.v->stack, stack.v->project, (double)t.wanted);
		metric_put(out, &stack_metrics[M_READY], stack.v->stack, stack.v->project, (double)t.ready);
	}
	members_free(&all);
}

/* clang-format off */
static const struct method methods[] = {
	{"stack.list", METHOD_READ, VERB_READ, "vm", params_stack_list, .is_strict = true, .read = list_stacks,
	 .scope = SCOPE_FILTERED, .summary = "List the Compose stacks and their services"},
	{0},
};
/* clang-format on */

const struct feature compose_feature[] = {{.methods = methods, .metrics = stack_metrics, .collect = collect}};

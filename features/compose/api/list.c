/* SPDX-License-Identifier: Apache-2.0
 * Shows stacks: their list, their metrics, and the inventory against which a Compose file is converted. */
#include "features/compose/api/stacks.h"

#include "agent/api/objects/readiness.h"
#include "agent/api/requests/scope.h"
#include "features/backup/api/feature.h"
#include "features/backup/backup.h"
#include "features/backup/partial.h"
#include "features/backup/subject.h"

#include <stdlib.h>

enum { M_VMS, M_READY };

const struct metric stack_metrics[] = {
	[M_VMS] = {"kedge_stack_vms_wanted", "gauge", "VMs of the stack that should run.",
		   .labels = {"stack", "project"}},
	[M_READY] = {"kedge_stack_vms_ready", "gauge", "Those of them that run and are healthy.",
		     .labels = {"stack", "project"}},
	{0},
};

/* ---- judging ---- */

struct tally {
	size_t wanted, ready, failed, halted, standbys;
};

static struct tally tally_of(struct api *api, const struct stack_vms *stack)
{
	struct tally t = {0};

	for (const struct stack_vm *m = stack->v; m < stack->v + stack->n; m++) {
		enum readiness_state state =
			m->vm->spec.run ? readiness_of(api, &vm_ops, m->name).state : READINESS_PROGRESSING;

		t.wanted += m->vm->spec.run;
		t.ready += state == READINESS_READY;
		t.failed += state == READINESS_FAILED;
		t.halted += !m->vm->spec.run && !stack_vm_has_completed(m) && !stack_vm_is_disabled(m);
		t.standbys += store_site_role(api->store, m->name) >= SITE_STANDBY;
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

void stack_collect_metrics(struct api *api, struct buf *out)
{
	struct stack_vms all = stack_members_find(api, nullptr, ""), stack;

	for (size_t first = 0; first < all.n; first += stack.n) {
		struct tally t;

		stack = stack_members_at(&all, first);
		t = tally_of(api, &stack);
		metric_put(out, &stack_metrics[M_VMS], stack.v->stack, stack.v->project, (double)t.wanted);
		metric_put(out, &stack_metrics[M_READY], stack.v->stack, stack.v->project, (double)t.ready);
	}
	stack_members_free(&all);
}

/* ---- stack.list ---- */

struct service_row {
	char name[NAME_BYTES_MAX], image[sizeof((struct vm_container *)0)->image];
};

#define S struct service_row
static const struct result_key service_keys[] = {
	{"name", RESULT_STRING, FROM(name)},
	{"image", RESULT_STRING | OR_NULL, FROM(image)},
	{0},
};
#undef S
static const struct result service_result = {"StackService", service_keys};

struct member_row {
	const struct stack_vm *m;
	char state[16];
	bool run, completed, disabled, has_points, reports_services;
	struct readiness health;
};

static void put_after(const void *row, struct result_out *out)
{
	const struct stack_vm *m = ((const struct member_row *)row)->m;

	for (size_t i = 0; i < m->n_after; i++)
		result_put_text(out, m->after[i]);
}

/* A VM without `services` runs one, which its label names. */
static void put_services(const void *row, struct result_out *out)
{
	const struct stack_vm *m = ((const struct member_row *)row)->m;
	const struct msgpack_object *container = unpack_key(m->spec.root, "container");
	const struct msgpack_object *entries = unpack_key(container, "services");

	for (size_t i = 0; i == 0 || i < unpack_count(entries); i++) {
		const struct msgpack_object *entry = unpack_at(entries, i);
		struct service_row s = {0};

		if (!unpack_str(entry ? unpack_key(entry, "name")
				      : unpack_key(unpack_key(m->spec.root, "labels"), STACK_SERVICE_LABEL),
				s.name, sizeof s.name))
			text_fit(s.name, sizeof s.name, m->name);
		if (!unpack_str(unpack_key(entry, "image"), s.image, sizeof s.image) || !s.image[0])
			(void)unpack_str(unpack_key(container, "image"), s.image, sizeof s.image);
		result_put_row(out, &s);
	}
}

#define S struct member_row
static const struct result_key member_keys[] = {
	{"name", RESULT_STRING, VIA(m, name)},
	{"state", RESULT_STRING, FROM(state)},
	{"run", RESULT_BOOLEAN, FROM(run)},
	{"completed", RESULT_BOOLEAN, FROM(completed), .help = "it is a job that has succeeded"},
	{"disabled", RESULT_BOOLEAN, FROM(disabled), .help = "it has scale: 0, and is stopped"},
	{"has_points", RESULT_BOOLEAN, FROM(has_points)},
	{"health", RESULT_OBJECT, FROM(health), .of = &readiness_result},
	{"after", RESULT_STRING | AS_LIST, .put = put_after, .help = "the VMs that it waits for"},
	{"reports_services", RESULT_BOOLEAN, FROM(reports_services), .help = "its guest reports each service's state"},
	{"services", RESULT_OBJECT | AS_LIST, .put = put_services, .of = &service_result},
	{0},
};
#undef S
static const struct result member_result = {"StackMember", member_keys};

struct stack_row {
	struct api *api;
	struct stack_vms members;
	const char *name, *project, *state;
	char address[NAME_BYTES_MAX], plan[NAME_BYTES_MAX];
	uint64_t ready, reserved;
	usec_t backup, drill;
	bool is_configured;
};

static void put_members(const void *row, struct result_out *out)
{
	const struct stack_row *s = row;

	for (const struct stack_vm *m = s->members.v; m < s->members.v + s->members.n; m++) {
		struct member_row r = {.m = m,
				       .run = m->vm->spec.run,
				       .completed = stack_vm_has_completed(m),
				       .disabled = stack_vm_is_disabled(m),
				       .has_points = stack_vm_has_points(s->api, m),
				       .reports_services =
					       stack_says(unpack_key(m->spec.root, "container"), "root", "fresh"),
				       .health = readiness_of(s->api, &vm_ops, m->name)};

		node_vm_status(s->api->node, m->vm, r.state, (char[REASON_BYTES_MAX]){0});
		result_put_row(out, &r);
	}
}

#define S struct stack_row
static const struct result_key stack_keys[] = {
	{"name", RESULT_STRING, FROM(name), COLUMN(1, "NAME")},
	{"project", RESULT_STRING, FROM(project)},
	{"state", RESULT_STRING, FROM(state), .values = "healthy|starting|partial|failing|stopped|standby|testing",
	 COLUMN(2, "STATE")},
	{"ready_vms", RESULT_INTEGER, FROM(ready), COLUMN(3, "READY", COLUMN_OWN)},
	{"address", RESULT_STRING | OR_NULL, FROM(address), COLUMN(4, "ADDRESS")},
	{"reserved_bytes", RESULT_INTEGER, FROM(reserved), COLUMN(5, "RESERVED", COLUMN_SIZE)},
	{"last_backup", RESULT_TIME | OR_NULL, FROM(backup), COLUMN(6, "BACKUP", COLUMN_OWN),
	 .help = "of the least protected VM"},
	{"last_drill", RESULT_TIME | OR_NULL, FROM(drill), COLUMN(7, "DRILL", COLUMN_OWN)},
	{"has_configuration_backup", RESULT_BOOLEAN, FROM(is_configured)},
	{"recovery_plan", RESULT_STRING | OR_NULL, FROM(plan), .help = "the one that has all its VMs"},
	{"vms", RESULT_OBJECT | AS_LIST, .put = put_members, .of = &member_result,
	 .help = "each follows those that it depends on"},
	{0},
};
#undef S
static const struct result stack_result = {"Stack", stack_keys};

/* A stack is as well protected as the least protected of its VMs. Only running ones are drilled. */
static void describe_protection(struct api *api, struct stack_row *s)
{
	usec_t backup = USEC_INFINITY, drill = USEC_INFINITY, point = 0, passed = 0;
	bool is_planned = true, is_configured = true;

	for (const struct stack_vm *m = s->members.v; m < s->members.v + s->members.n; m++) {
		size_t n;
		const struct store_volume *disks = node_disks(api->node, m->vm, &n);

		while (n-- > 0)
			s->reserved += disks[n].size;
		point = passed = 0;
		store_last_backup(api->store, m->vm->spec.uuid, &point, &passed);
		backup = point < backup ? point : backup;
		drill = passed < drill && (m->vm->spec.run || passed) ? passed : drill;
		is_configured =
			is_configured && !partial_omits(backups_plan(backup_state(api)->backups), api->store, m->vm);
		is_planned = is_planned && store_site_plan_listing(api->store, "vms", m->name, s->plan);
	}
	point = 0;
	store_last_backup(api->store, subject_of_configuration().key.uuid, &point, &passed);
	s->backup = backup;
	s->drill = drill == USEC_INFINITY ? 0 : drill;
	s->is_configured = point > 0 && is_configured;
	if (!is_planned || !scope_shows(api, api->caller, SITE_PLAN_KIND, s->plan))
		s->plan[0] = '\0';
}

static void read_address(struct api *api, const char *stack, char ret[NAME_BYTES_MAX])
{
	struct buf stored = {0};
	struct unpack u;

	if (scope_shows(api, api->caller, STACK_BALANCER_KIND, stack))
		(void)store_spec(api->store, STACK_BALANCER_KIND, stack, &stored);
	(void)stack_text(kind_open(&u, &stored), "address", ret);
	unpack_free(&u);
	buf_free(&stored);
}

struct query {
	struct api *api;
	char name[NAME_BYTES_MAX];
	char address[NAME_BYTES_MAX], directory[NAME_BYTES_MAX]; /* from here on, only for the inventory */
	char project[NAME_BYTES_MAX];
	bool exists;
};

static void put_stacks(const void *row, struct result_out *out)
{
	const struct query *q = row;
	struct stack_vms all = stack_members_find(q->api, q->api->caller, q->name);

	for (size_t first = 0; first < all.n;) {
		struct stack_row s = {q->api, stack_members_at(&all, first), .name = all.v[first].stack,
				      .project = all.v[first].project};
		const struct tally t = tally_of(q->api, &s.members);

		s.state = state_of(&t);
		s.ready = t.ready;
		read_address(q->api, s.name, s.address);
		describe_protection(q->api, &s);
		result_put_row(out, &s);
		first += s.members.n;
	}
	stack_members_free(&all);
}

static const struct result_key list_keys[] = {
	{"stacks", RESULT_OBJECT | AS_LIST, .put = put_stacks, .of = &stack_result},
	{0},
};
const struct result stack_list_result = {"StackList", list_keys};

int method_stack_list(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *)
{
	struct query q = {.api = api};

	(void)stack_text(params, "name", q.name);
	result_pack(out, &stack_list_result, &q);
	return 0;
}

/* ---- stack.inventory ---- */

static void put_definitions(const void *row, struct result_out *out)
{
	const struct query *q = row;
	struct stack_vms all = stack_members_find(q->api, q->api->caller, q->name);

	for (const struct stack_vm *m = all.v; m < all.v + all.n; m++) {
		struct pack *p = result_put_value(out);

		pack_map(p);
		call_pack(p, ARGS(ARG_STR("name", m->name), ARG_COPY("labels", unpack_key(m->spec.root, "labels")),
				  ARG_COPY("container", unpack_key(m->spec.root, "container"))));
		pack_end(p);
	}
	stack_members_free(&all);
}

/* The disks that Kedge adds to a container have no label, so the name counts. A derived name keeps its start. */
static void put_volumes(const void *row, struct result_out *out)
{
	const struct query *q = row;
	size_t n;

	for (const struct store_volume *v = node_volumes(q->api->node, &n); n > 0; v++, n--)
		if (strncmp(v->name, q->name, strnlen(q->name, 8)) == 0 && !v->deleting &&
		    scope_shows(q->api, q->api->caller, "volume", v->name))
			result_put_text(out, v->name);
}

#define S struct query
static const struct result_key inventory_keys[] = {
	{"exists", RESULT_BOOLEAN, FROM(exists), .help = "a VM, network, secret or load balancer has its label"},
	{"address", RESULT_STRING | OR_NULL, FROM(address)},
	{"project", RESULT_STRING | OR_NULL, FROM(project), .help = "of its network"},
	{"directory", RESULT_STRING | OR_NULL, FROM(directory), .help = "a hash of the path that it was imported from"},
	{"vms", RESULT_OBJECT | AS_LIST, .put = put_definitions, .help = "the name, labels and container of each"},
	{"volumes", RESULT_STRING | AS_LIST, .put = put_volumes, .help = "those whose names may be the stack's"},
	{0},
};
#undef S
const struct result stack_inventory_result = {"StackInventory", inventory_keys};

int method_stack_inventory(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	static const char *const kinds[] = {"vm", "network", "secret", STACK_BALANCER_KIND};
	char label[NAME_BYTES_MAX];
	struct buf objects = {0};
	struct query q = {.api = api};

	if (!name_is_valid(stack_text(params, "name", q.name)))
		return err_set(e, PROTO_E_INVALID, "'%s' is not the name of a stack", text_line(q.name));
	for (size_t i = 0; i < ARRAY_LEN(kinds); i++)
		stack_list_objects(api, api->caller, q.name, kinds[i], &objects);
	q.exists = objects.len > 0;
	if (strcmp(stack_read_label(api, STACK_BALANCER_KIND, q.name, STACK_LABEL, label), q.name) == 0)
		read_address(api, q.name, q.address);
	if (strcmp(stack_read_label(api, "network", q.name, STACK_LABEL, label), q.name) == 0 &&
	    scope_shows(api, api->caller, "network", q.name)) {
		(void)stack_read_label(api, "network", q.name, STACK_DIRECTORY_LABEL, q.directory);
		(void)store_project_of(api->store, "network", q.name, q.project);
	}
	result_pack(out, &stack_inventory_result, &q);
	buf_free(&objects);
	return 0;
}

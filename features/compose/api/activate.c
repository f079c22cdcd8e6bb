/* SPDX-License-Identifier: Apache-2.0
 * Completes the entry of an apply that updates a stack: the services that restart, the jobs that run again, and what
 * has left the file.
 *
 * All restarts and starts are in that one entry. The scheduler then makes each VM wait for its dependencies: a
 * migration for its database, which is ending, and the application for the migration, which is wanted again. So the
 * order needs no client and no job, and survives the loss of any node. An unchanged stack gets no command, because
 * sources and rollouts plan their documents again and again to find drift. */
#include "features/compose/api/stacks.h"

#include "agent/api/apply/apply.h"
#include "agent/api/objects/effects.h"
#include "agent/api/objects/readiness.h"
#include "agent/api/vms/pause.h"
#include "agent/node/placement.h"
#include "proto/effects.h"

#include <stdlib.h>

struct update {
	struct api *api;
	struct change *change;
	struct applying *request;
	const struct msgpack_object *changes;
	const char *stack;
	struct stack_vms members; /* before the entry */
};

/* Returns the converted document that the request has for an object of the stack, or NULL. */
static const struct msgpack_object *find_document(const struct update *u, const char *kind, const char *name)
{
	const struct msgpack_object *doc = apply_find(u->request->places.documents, kind, name);
	char stack[NAME_BYTES_MAX];

	return stack_is_converted(u->api, u->request, doc, stack) && strcmp(stack, u->stack) == 0 ? doc : nullptr;
}

static bool has_changes(const struct update *u)
{
	char kind[NAME_BYTES_MAX], name[NAME_BYTES_MAX];
	const struct msgpack_object *change;

	for (size_t i = 0; (change = unpack_at(u->changes, i)); i++)
		if (!stack_says(change, "action", "none") &&
		    find_document(u, stack_text(change, "kind", kind), stack_text(change, "name", name)))
			return true;
	return false;
}

/* ---- restarts and starts ---- */

/* Returns whether the VM @doc uses @secret; or for NULL, whether it uses one that the request changes. */
static bool uses_secret(const struct update *u, const struct msgpack_object *doc, const char *secret)
{
	struct vm_spec *spec = xcalloc(1, sizeof *spec);
	bool uses = false;

	(void)kind_read_specs(&vm_kind, doc, false, spec, &(struct mistake){0});
	for (size_t i = 0; !uses && i < spec->container.n_secrets; i++) {
		const char *name = container_secret_of(&spec->container.secrets[i]);

		uses = secret ? strcmp(name, secret) == 0
			      : stack_says(apply_find(u->changes, "secret", name), "action", "update");
	}
	free(spec);
	return uses;
}

/* A new image has its restart in the entry already. The node knows only of the changes of earlier requests. */
static bool needs_restart(const struct update *u, const struct stack_vm *m, const struct msgpack_object *doc)
{
	struct command_vm_restart planned;

	if (!m->vm->spec.run || !m->vm->owner || (unpack_key(doc, "run") && !stack_flag(doc, "run")))
		return false;
	for (size_t at = 0; apply_next_body(u->change, &command_vm_restart_type, &at, &planned);)
		if (strcmp(planned.name, m->name) == 0)
			return false;
	return stack_flag(apply_find(u->changes, "vm", m->name), "restart") || uses_secret(u, doc, nullptr) ||
	       readiness_of(u->api, &vm_ops, m->name).need == NEEDS_RESTART;
}

/* Returns whether it has restarted any. */
static bool restart_changed(const struct update *u)
{
	bool is_allowed = stack_flag(u->request->params, "restart_stacks"), has_any = false;
	struct buf waiting = {0};

	for (const struct stack_vm *m = u->members.v; m < u->members.v + u->members.n; m++) {
		const struct msgpack_object *doc = find_document(u, "vm", m->name);
		struct command_vm_restart restart = {0};

		if (!doc || !needs_restart(u, m, doc))
			continue;
		if (!is_allowed) {
			buf_printf(&waiting, "%s%s", waiting.len ? ", " : "", m->name);
			continue;
		}
		text_fit(restart.name, sizeof restart.name, m->name);
		change_add(u->change, &command_vm_restart_type, &restart);
		effect_add(&u->request->effects, EFFECT_RESTART, "vm", m->name, EFFECT_TEXT_IN_ORDER);
		has_any = true;
	}
	if (waiting.len > 0)
		effect_add(&u->request->effects, EFFECT_RESTART, "stack", u->stack,
			   "has changes that wait for a restart of %.*s", (int)waiting.len, (const char *)waiting.data);
	buf_free(&waiting);
	return has_any;
}

/* Lets the admission check at the end of the request count the VM. */
static void propose_start(const struct update *u, const char *vm)
{
	struct applying *a = u->request;

	for (size_t i = 0; i < a->n_proposals; i++)
		if (strcmp(a->proposals[i].rules.name, vm) == 0) {
			a->proposals[i].run = true;
			return;
		}
	if (!a->proposals)
		a->proposals = xcalloc(unpack_count(a->places.documents), sizeof *a->proposals);
	CHECK(a->n_proposals < unpack_count(a->places.documents));
	a->n_proposals += node_propose_start(u->api->node, vm, &a->proposals[a->n_proposals]);
}

/* Starts the jobs and the stopped services, as `docker compose up` does. A document with `run` has decided itself. */
static void start_stopped(const struct update *u)
{
	for (const struct stack_vm *m = u->members.v; m < u->members.v + u->members.n; m++) {
		const struct msgpack_object *doc = find_document(u, "vm", m->name);
		struct command_vm_want want = {.run = true};

		if (!doc || m->vm->spec.run || unpack_key(doc, "run") || stack_vm_is_disabled(m))
			continue;
		text_fit(want.name, sizeof want.name, m->name);
		change_add(u->change, &command_vm_want_type, &want);
		pause_end(u->api, m->name, u->change);
		propose_start(u, m->name);
		effect_add(&u->request->effects, EFFECT_START, "vm", m->name, "%s",
			   stack_vm_has_completed(m) ? "runs again, after the services that it depends on"
						     : "is stopped, and starts; `scale: 0` keeps it stopped");
	}
}

/* ---- what has left the file ---- */

static bool is_secret_in_use(const struct update *u, const char *secret)
{
	const struct msgpack_object *doc;

	for (size_t i = 0; (doc = unpack_at(u->request->places.documents, i)); i++)
		if (stack_says(doc, "kind", "vm") && uses_secret(u, doc, secret))
			return true;
	return false;
}

static int delete_balancer(const struct update *u, struct err *e)
{
	struct buf params = {0};
	struct unpack opened;
	int rc;

	call_params(ARGS(ARG_STR("kind", STACK_BALANCER_KIND), ARG_STR("name", u->stack)), &params);
	rc = resource_delete(u->api, kind_open(&opened, &params), u->change, e);
	effect_add(&u->request->effects, EFFECT_REMOVE, STACK_BALANCER_KIND, u->stack,
		   "is deleted, because no port is published");
	unpack_free(&opened);
	buf_free(&params);
	return rc;
}

/* Only a request with the network has the whole stack. A source prunes by its own rules. */
static int review_leftovers(const struct update *u, struct err *e)
{
	static const char *const kinds[] = {"vm", "secret", STACK_BALANCER_KIND};
	const struct msgpack_object *network = find_document(u, "network", u->stack);
	struct buf all = {0};
	int rc = 0;

	for (size_t i = 0; network && !u->request->places.deleted && i < ARRAY_LEN(kinds); i++)
		stack_list_objects(u->api, u->api->caller, u->stack, kinds[i], &all);
	for (size_t i = 0; rc == 0 && i < all.len / sizeof(struct resource_key); i++) {
		const struct resource_key *key = (const struct resource_key *)all.data + i;

		if (apply_find(u->request->places.documents, key->kind, key->name) ||
		    (strcmp(key->kind, "secret") == 0 && is_secret_in_use(u, key->name)))
			continue;
		if (strcmp(key->kind, STACK_BALANCER_KIND) == 0 && strcmp(key->name, u->stack) == 0 &&
		    stack_says(unpack_key(network, "labels"), STACK_IMPORT_LABEL, STACK_IMPORT_UNPUBLISHED))
			rc = delete_balancer(u, e);
		else
			effect_add(&u->request->effects, EFFECT_WARNING, key->kind, key->name,
				   "is not in the file, but stays: kedge delete %s %s", key->kind, key->name);
	}
	buf_free(&all);
	return rc;
}

/* ---- the hook ---- */

/* A rollback or a removal must end first. Clients and sites repeat a request that is answered with not-yet. */
static int check_updatable(const struct update *u, struct err *e)
{
	char project[NAME_BYTES_MAX];

	for (const struct stack_vm *m = u->members.v; m < u->members.v + u->members.n; m++)
		if (find_document(u, "vm", m->name) && store_site_role(u->api->store, m->name) >= SITE_LEAVING)
			return err_set(e, PROTO_E_CONFLICT,
				       "vm '%s' is a standby at this site; import the stack where it is active",
				       m->name);
	text_fit(project, sizeof project, u->members.n > 0 ? u->members.v->project : u->request->places.project);
	return stack_check_idle(u->api, u->stack, project, PROTO_E_NOT_YET, e);
}

static int activate(struct update *u, struct err *e)
{
	bool starts = has_changes(u) || stack_flag(u->request->params, "start_stacks");
	int rc;

	u->members = stack_members_find(u->api, u->api->caller, u->stack);
	starts |= restart_changed(u);
	rc = starts ? check_updatable(u, e) : 0;
	if (rc == 0 && starts)
		start_stopped(u);
	if (rc == 0)
		rc = review_leftovers(u, e);
	stack_members_free(&u->members);
	return rc;
}

int stack_activate(struct api *api, struct change *c, const struct msgpack_object *changes, struct err *e)
{
	const struct msgpack_object *doc;
	struct buf done = {0}; /* the names of the stacks */
	int rc = 0;

	for (size_t i = 0; rc == 0 && (doc = unpack_at(c->applying->places.documents, i)); i++) {
		char stack[NAME_BYTES_MAX];
		size_t at = 0;

		if (!stack_says(doc, "kind", "vm") || !stack_is_converted(api, c->applying, doc, stack))
			continue;
		while (at < done.len && strcmp((const char *)done.data + at, stack) != 0)
			at += sizeof stack;
		if (at < done.len)
			continue;
		buf_append(&done, stack, sizeof stack);
		rc = activate(&(struct update){api, c, c->applying, changes, .stack = stack}, e);
	}
	buf_free(&done);
	return rc;
}

/* SPDX-License-Identifier: Apache-2.0
 * Keeps an update of a stack from leaving data behind, so that no service starts on an empty volume unasked.
 *
 * A volume is a directory or a disk of one VM. It is left behind if that VM's document no longer mounts it, or if the
 * VM has no document while another one takes over the volume's name or the VM's service. */
#include "features/compose/api/stacks.h"

#include "agent/api/apply/apply.h"
#include "agent/api/apply/spec.h"
#include "agent/api/objects/effects.h"

#include <stdlib.h>

struct comparison {
	struct applying *request;
	char name[NAME_BYTES_MAX];
	bool has_consent;
	struct vm_spec old, next, other;
};

static bool mounts(const struct vm_container *c, const char *volume)
{
	for (struct container_use use = {0}; container_next_use(c, &use);)
		if (strcmp(use.volume, volume) == 0)
			return true;
	return false;
}

static bool runs_service(const struct vm_container *c, const char *service)
{
	for (size_t i = 0; i < c->n_services; i++)
		if (strcmp(c->services[i].name, service) == 0)
			return true;
	return false;
}

static int leave_behind(const struct comparison *x, const char *vm, const struct container_use *use, struct err *e)
{
	bool is_replaced = strcmp(vm, x->name) != 0;

	if (x->has_consent) {
		effect_add(x->request->places.effects, EFFECT_DETACH, "vm", vm,
			   is_replaced ? "keeps the data at %s, and %s starts without it"
				       : "no longer mounts the data at %s, which stays on the disk of %s",
			   use->path, x->name);
		return 0;
	}
	if (is_replaced)
		(void)err_set(e, PROTO_E_CONFLICT,
			      "vm '%s' would start without the data that vm '%s' has at %s; keep the service's name, "
			      "and convert the file against the previous documents",
			      x->name, vm, use->path);
	else
		(void)err_set(e, PROTO_E_CONFLICT,
			      "vm '%s' would no longer mount the data at %s; restore its `volumes`", vm, use->path);
	return err_needs_consent(e, PROTO_E_CONFLICT, "unmount", ", or import with --unmount");
}

static int check_predecessor(struct comparison *x, const struct stack_vm *m, struct err *e)
{
	char service[NAME_BYTES_MAX];
	bool takes_service;

	if (apply_find(x->request->places.documents, "vm", m->name))
		return 0;
	note_read(&vm_kind, m->spec.root, &x->other);
	(void)stack_text(unpack_key(m->spec.root, "labels"), STACK_SERVICE_LABEL, service);
	takes_service = runs_service(&x->next.container, service) && !runs_service(&x->old.container, service);
	for (struct container_use use = {0}; container_next_use(&x->other.container, &use);)
		if (takes_service || (mounts(&x->next.container, use.volume) && !mounts(&x->old.container, use.volume)))
			return leave_behind(x, m->name, &use, e);
	return 0;
}

int stack_check_volumes(struct api *api, struct applying *a, const char *stack, const struct msgpack_object *doc,
			struct err *e)
{
	struct comparison *x = xcalloc(1, sizeof *x);
	struct stack_vms all = stack_members_find(api, api->caller, stack);
	int rc = 0;

	x->request = a;
	x->has_consent = stack_flag(a->params, "unmount") ||
			 stack_says(unpack_key(doc, "labels"), STACK_IMPORT_LABEL, STACK_IMPORT_UNMOUNT);
	spec_of_vm(api->store, stack_text(doc, "name", x->name), &x->old);
	if (kind_read_specs(&vm_kind, doc, false, &x->next, &(struct mistake){0}) == 0) { /* else planning refuses it */
		for (struct container_use use = {0}; rc == 0 && container_next_use(&x->old.container, &use);)
			rc = mounts(&x->next.container, use.volume) ? 0 : leave_behind(x, x->name, &use, e);
		for (size_t i = 0; rc == 0 && i < all.n; i++)
			rc = check_predecessor(x, &all.v[i], e);
	}
	stack_members_free(&all);
	free(x);
	return rc;
}

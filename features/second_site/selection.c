/* SPDX-License-Identifier: Apache-2.0
 * Maintains the members that a plan selects by stack or label (S16). Each such member has a NOTE_MEMBER note. The
 * note's `number` is 1 while the other site's configuration shows the VM as active, and otherwise 0. */
#include "features/second_site/selection.h"

#include "features/backup/needs.h"

#include "base/container_names.h"

#include <stdlib.h>
#include <string.h>

#define NOTES_MAX 64 /* the most members that one log entry adds */

/* Returns true if the stacks or labels of @plan match this site's VM @vm. */
static bool selects(struct store *store, const struct recovery_plan_spec *plan, const char *vm)
{
	struct buf stored = {0};
	struct unpack u = {0};
	bool matches =
		recovery_plan_has_selector(plan) &&
		recovery_plan_selects(plan, unpack_key(definition_open_spec(store, "vm", vm, &stored, &u), "labels"));

	unpack_free(&u);
	buf_free(&stored);
	return matches;
}

static bool selection_matches(struct store *store, const struct site_plans *plans, const char *vm)
{
	for (size_t i = 0; i < plans->n; i++)
		if (selects(store, &plans->v[i], vm))
			return true;
	return false;
}

/* Loads or initializes the note that makes @vm a selected member of @plan. Returns false if a plan names the VM, or
 * another plan has selected it. */
static bool open_note(struct store *store, const struct recovery_plan_spec *plan, const char *vm, struct site_note *ret)
{
	bool is_noted = store_site_note(store, NOTE_MEMBER, vm, ret) && strcmp(ret->plan, plan->name) == 0;
	char other[NAME_BYTES_MAX];

	memcpy(ret->plan, plan->name, sizeof ret->plan);
	return store_site_plan_listing(store, "vms", vm, other) ? is_noted && strcmp(other, plan->name) == 0 : true;
}

void selection_follow_own(const struct backups_config *config, const struct recovery_plan_spec *plan, struct buf *ret)
{
	bool has_selector = recovery_plan_has_selector(plan);
	size_t n, left = NOTES_MAX;
	const struct store_vm *vms = node_vms(config->node, &n);
	struct site_note note = {0};

	while (store_site_note_next(config->store, NOTE_MEMBER, &note))
		if (strcmp(note.plan, plan->name) == 0 &&
		    (!has_selector || (!note.number && !selects(config->store, plan, note.subject))))
			site_note_delete(&note, ret);
	for (const struct store_vm *vm = vms; has_selector && left > 0 && vm < vms + n; vm++)
		if (!vm->deleting && !vm->is_export && !recovery_plan_lists(plan, vm->spec.name) &&
		    selects(config->store, plan, vm->spec.name) &&
		    store_site_role(config->store, vm->spec.name) < SITE_STANDBY &&
		    open_note(config->store, plan, vm->spec.name, &note)) {
			size_t before = ret->len;

			store_site_note_update(config->store, &note, ret);
			left -= ret->len > before;
		}
}

/* ---- VMs in the other site's configuration ---- */

/* Returns true if @item, which may be NULL, is a VM that the stacks or labels of @plan match. */
static bool is_selected(const struct recovery_plan_spec *plan, const struct rebuild_item *item)
{
	return item && survey_is_kind(item, "vm") &&
	       recovery_plan_selects(plan, unpack_key(unpack_key(item->definition.root, "vm"), "labels"));
}

/* Returns true if @plan selects the VM @item, and that VM is active at the other site. The terms are compared because a
 * lost site's configuration still shows the VMs that this site has since taken over, and perhaps deleted. */
static bool is_active_there(struct store *store, const struct recovery_plan_spec *plan, const struct rebuild_item *item)
{
	uint64_t term = 0;
	struct site_vm row;

	if (!is_selected(plan, item) || unpack_key(item->object, "standby"))
		return false;
	(void)unpack_u64(unpack_key(unpack_key(item->definition.root, "site"), "term"), &term);
	store_site_vm(store, item->key.name, &row);
	return term >= row.term || !definition_has_text(item->definition.root, "uuid", row.uuid);
}

int selection_follow_peer_cb(struct task *t, void *carry)
{
	struct store *store = t->backups->config.store;
	const struct object_sync *c = carry;
	const struct rebuild *r = &c->rebuild;
	struct site_note note;
	size_t n_active = 0;

	for (const struct rebuild_item *item = r->items; item < r->items + r->n_items; item++)
		if (n_active < RECOVERY_VMS_MAX && is_active_there(store, c->plan, item) &&
		    open_note(store, c->plan, item->key.name, &note)) {
			note.number = 1;
			store_site_note_update(store, &note, &t->effect);
			n_active++;
		}
	for (note = (struct site_note){0}; store_site_note_next(store, NOTE_MEMBER, &note);) {
		const struct rebuild_item *item = survey_find(r, resource_key("vm", note.subject));
		struct site_vm row;

		if (strcmp(note.plan, c->plan->name) != 0 || is_active_there(store, c->plan, item))
			continue;
		store_site_vm(store, note.subject, &row);
		note.number = 0;
		/* If all selected VMs are gone, the standbys may be their only copy, and stay members. */
		if (n_active > 0 && row.role == SITE_STANDBY && !row.is_own && !is_selected(c->plan, item))
			site_note_delete(&note, &t->effect);
		else
			store_site_note_update(store, &note, &t->effect);
	}
	return 0;
}

/* ---- VMs that a plan misses ---- */

/* Stores the name of the stack of @vm in @ret. Returns false if the VM is in no stack. */
static bool read_stack(struct store *store, const char *vm, char ret[NAME_BYTES_MAX])
{
	struct buf stored = {0};
	struct unpack u = {0};
	bool has = unpack_str(
		unpack_key(unpack_key(definition_open_spec(store, "vm", vm, &stored, &u), "labels"), STACK_LABEL), ret,
		NAME_BYTES_MAX);

	unpack_free(&u);
	buf_free(&stored);
	return has;
}

/* Returns true if @plan names a VM of the same stack as @vm. */
static bool names_sibling(struct store *store, const struct recovery_plan_spec *plan, const char *vm)
{
	char own[NAME_BYTES_MAX], other[NAME_BYTES_MAX];

	if (!read_stack(store, vm, own))
		return false;
	for (size_t i = 0; i < plan->n_named; i++)
		if (read_stack(store, plan->vms[i], other) && strcmp(own, other) == 0)
			return true;
	return false;
}

void selection_find_gaps(const struct backups_config *config, const struct site_plans *plans,
			 const struct recovery_plan_spec *plan, selection_visit visit, void *ctx)
{
	struct store *store = config->store;
	struct store_resource defined, row;
	size_t n;
	const struct store_vm *vms = node_vms(config->node, &n);

	if (!store_resource(store, SITE_PLAN_KIND, plan->name, &defined))
		return;
	for (const struct store_vm *vm = vms; vm < vms + n; vm++) {
		const char *name = vm->spec.name;

		if (site_plan_of(plans, name) || !store_resource(store, "vm", name, &row) ||
		    store_site_role(store, name) != SITE_ACTIVE)
			continue;
		if (selects(store, plan, name)) {
			if (plan->n_vms == RECOVERY_VMS_MAX)
				visit(ctx, name, "it has no standby, because the plan is full; split the plan");
		} else if (row.uid > defined.revision && names_sibling(store, plan, name)) {
			visit(ctx, name,
			      "it is a new service of a stack, and has no standby; list the stack in `stacks` of the "
			      "plan at both sites");
		}
	}
}

void selection_find_vms(struct store *store, const struct store_vm *vms, size_t n, bool *ret)
{
	struct site_plans plans = {0};

	(void)site_plans_refresh(&plans, store);
	for (size_t i = 0; i < n; i++)
		ret[i] = site_plan_of(&plans, vms[i].spec.name) || selection_matches(store, &plans, vms[i].spec.name);
	site_plans_free(&plans);
}

void selection_add_needs(const char *target, struct needed *needed)
{
	struct site_plans plans = {0};
	size_t n;
	const struct store_vm *vms = node_vms(needed->node, &n);

	(void)site_plans_refresh(&plans, needed->store);
	for (size_t k = 0; k < plans.n; k++) {
		const struct recovery_plan_spec *plan = &plans.v[k];

		if (strcmp(plan->target, target) != 0)
			continue;
		needed_add(needed, SITE_PLAN_KIND, plan->name);
		for (size_t i = 0; i < plan->n_sets; i++)
			needed_add(needed, BACKUP_SET_KIND, plan->sets[i]);
		for (size_t i = 0; i < plan->n_balancers; i++)
			needed_add(needed, REBUILD_BALANCER, plan->balancers[i].name);
	}
	for (size_t i = 0; i < n; i++) {
		const struct recovery_plan_spec *plan = site_plan_of(&plans, vms[i].spec.name);

		if (plan && strcmp(plan->target, target) == 0)
			needed_add_alone(needed, "vm", vms[i].spec.name);
	}
	site_plans_free(&plans);
}

/* SPDX-License-Identifier: Apache-2.0
 * Renames standbys after their VMs were renamed at the other site (S15). Replication identifies a VM by its UUID, and
 * does not wait for the renaming. */
#include "base/derive.h"
#include "features/second_site/objects.h"

#include <string.h>

#define ATTEMPTS             10 /* to rename a standby, which fails while an update has locked its disks */
#define RETRY_AFTER          (200 * USEC_PER_MS)
#define TEMPORARY_NAME_BYTES 24 /* size of a temporary name; longer names do not grow, so that disk names still fit */

struct renaming {
	size_t position; /* the index of the next VM to check in plan->vms */
	bool may_evade;
	char uuid[UUID_BYTES], from[NAME_BYTES_MAX], to[NAME_BYTES_MAX];
	bool is_replaced;
};

const struct store_vm *names_find_vm(const struct node *node, const char *uuid)
{
	size_t n;
	const struct store_vm *vms = node_vms(node, &n);

	for (size_t i = 0; i < n; i++)
		if (strcmp(vms[i].spec.uuid, uuid) == 0)
			return &vms[i];
	return NULL;
}

void names_aside(const char *name, const char *id, char *ret, size_t size)
{
	(void)name_derive(ret, size, "%s-%.8s", name, id);
}

static int rename_standby(struct task *t, const struct renaming *r)
{
	int rc, left = ATTEMPTS;

	do
		rc = task_change(t, "site.rename",
				 ARGS(ARG_STR("name", r->from), ARG_STR("to", r->to),
				      ARG_IF(r->is_replaced, ARG_BOOL("is_replaced", true))));
	while (rc == PROTO_E_CONFLICT && --left > 0 && task_sleep(t, RETRY_AFTER) == 0);
	return rc;
}

/* Returns true if the standby @vm must be renamed: its VM has another name at the other site, or another VM has
 * replaced it there. @ret gets the VM's state at that site. */
static bool needs_name(const struct backups_config *config, const char *vm, struct site_note *ret)
{
	struct site_view v;

	site_view_load(config->store, config->node, vm, &v);
	peer_state_of(config->store, &v.row, ret);
	return v.exists && v.row.role == SITE_STANDBY && !v.row.is_own &&
	       (ret->flags & NOTE_REPLACED || (ret->vm[0] && strcmp(ret->vm, vm) != 0));
}

/* Chooses the new name of the standby @vm in @r, and returns true if it can be renamed now. If the wanted name is
 * taken, a temporary one is chosen, because two VMs may have exchanged their names. */
static bool choose_new_name(const struct backups_config *config, const char *vm, struct renaming *r)
{
	struct site_note note, other;

	if (!needs_name(config, vm, &note))
		return false;
	r->is_replaced = note.flags & NOTE_REPLACED;
	text_fit(r->from, sizeof r->from, vm);
	memcpy(r->to, note.vm, sizeof r->to);
	if (r->to[0] && !node_find_vm(config->node, r->to))
		return true;
	names_aside(vm, note.subject, r->to, strlen(vm) < TEMPORARY_NAME_BYTES ? TEMPORARY_NAME_BYTES : strlen(vm) + 1);
	return r->is_replaced || (r->may_evade && needs_name(config, note.vm, &other));
}

/* Finds the plan's next standby to rename, and describes it in the struct renaming @arg. Returns CALL_YES if there is
 * one. */
static int find_next_cb(struct task *t, void *arg)
{
	const struct backups_config *config = &t->backups->config;
	const struct recovery_plan_spec *plan;
	struct site_plans plans = {0};
	struct renaming *r = arg;
	bool is_found = false;

	(void)site_plans_refresh(&plans, config->store);
	plan = site_plan_named(&plans, t->job.object);
	while (plan && !is_found && r->position < plan->n_vms)
		is_found = choose_new_name(config, plan->vms[r->position++], r);
	site_plans_free(&plans);
	return is_found ? CALL_YES : 0;
}

int names_follow(struct task *t)
{
	int rc = 0;

	for (int round = 0; round < 2 && rc == 0; round++)
		for (struct renaming r = {.may_evade = round == 0}; (rc = task_call(t, find_next_cb, &r)) == CALL_YES;)
			if (rename_standby(t, &r) < 0 && round > 0)
				task_warn(t, "VM '%s' was not renamed: %s", r.from, t->error.text);
	return rc;
}

/* Returns CALL_YES if the VM with the UUID in the struct renaming @arg is a standby that no plan lists, and stores its
 * name in `from`. */
static int find_unlisted_cb(struct task *t, void *arg)
{
	const struct backups_config *config = &t->backups->config;
	char plan[NAME_BYTES_MAX];
	struct renaming *r = arg;
	const struct store_vm *vm = names_find_vm(config->node, r->uuid);

	if (!vm || store_site_role(config->store, vm->spec.name) != SITE_STANDBY)
		return 0;
	memcpy(r->from, vm->spec.name, sizeof r->from);
	return store_site_plan_listing(config->store, "vms", r->from, plan) ? 0 : CALL_YES;
}

int names_claim(struct task *t, const char *uuid, const char *name)
{
	struct renaming r = {0};
	int rc;

	text_fit(r.uuid, sizeof r.uuid, uuid);
	text_fit(r.to, sizeof r.to, name);
	rc = task_call(t, find_unlisted_cb, &r);
	if (rc != CALL_YES)
		return rc;
	return rename_standby(t, &r) < 0 ? t->error.code : 1;
}

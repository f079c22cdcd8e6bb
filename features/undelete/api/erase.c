/* SPDX-License-Identifier: Apache-2.0
 * The method vm.erase: one entry deletes a VM, and records what eraser.c is to erase and when. */
#include "features/undelete/api/undelete.h"

#include "agent/api/objects/effects.h"
#include "agent/api/requests/scope.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define DELAY_USUAL_SEC 86400
#define DELAY_DAYS_MAX  365

struct order {
	struct api *api;
	const struct store_vm *live; /* NULL: it is gone */
	struct deleted_vm vm;        /* or what its record will be */
	struct command_vm_erasure erasure;
	size_t n_erased;
	char when[48];
};

static const struct store_vm *find_live(struct api *api, const char *name)
{
	size_t n;
	const struct store_vm *all = node_vms(api->node, &n), *found = node_find_vm(api->node, name);

	for (size_t i = 0; i < n; i++)
		if (strcmp(all[i].spec.uuid, name) == 0)
			found = &all[i];
	return found && !found->is_export && scope_shows(api, api->caller, "vm", found->spec.name) ? found : NULL;
}

static int find_subject(struct order *o, const char *name, struct err *e)
{
	int rc = deleted_find(o->api, name, &o->vm, e);
	const struct store_volume *disks;
	size_t n;

	if (rc == 0 && o->live && strcmp(o->live->spec.uuid, o->vm.spec.uuid) != 0)
		return err_set_in(e, PROTO_E_INVALID, "name",
				  "two VMs are named '%s'; specify %s for the existing one, or %s for the deleted one",
				  name, o->live->spec.uuid, o->vm.spec.uuid);
	if (rc != PROTO_E_NOT_FOUND || !o->live)
		return rc;
	o->vm = (struct deleted_vm){.spec = o->live->spec};
	(void)store_project_of(o->api->store, "vm", o->vm.spec.name, o->vm.project);
	disks = node_disks(o->api->node, o->live, &n);
	for (size_t i = 0; i < n && i < VM_DISKS_MAX; i++)
		memcpy(o->vm.disks[o->vm.n_disks++].id, disks[i].id, VOLUME_NAME_ID);
	return 0;
}

static bool lists(const struct msgpack_object *names, const char *wanted)
{
	char name[NAME_BYTES_MAX];

	for (size_t i = 0; i < unpack_count(names); i++)
		if (unpack_str(unpack_at(names, i), name, sizeof name) && strcmp(name, wanted) == 0)
			return true;
	return false;
}

static const char *why_spared(const struct order *o, const struct deleted_disk *disk, const struct store_volume *v)
{
	if (store_is_protected(o->api->store, "volume", v->name) || (v->vm[0] && !o->live))
		return "is protected or exported";
	if (o->live)
		return v->disk == VM_DETACHING_DISK ? "was removed from the VM" : NULL;
	return store_deleted_disk_was_reused(o->api->store, &o->vm, disk)
		       ? "has the data of a VM that was deleted later"
		       : NULL;
}

static int choose_volumes(struct order *o, const struct msgpack_object *names, struct buf *effects, struct err *e)
{
	struct deleted_vm other;
	struct store_volume v;
	size_t n_listed = 0;
	const char *reason;

	for (size_t i = 0; i < o->vm.n_disks; i++) {
		if (!deleted_has_volume(o->api, &o->vm, &o->vm.disks[i], &v) ||
		    (unpack_is_array(names) && !lists(names, v.name)))
			continue;
		n_listed++;
		reason = why_spared(o, &o->vm.disks[i], &v);
		if (reason) {
			effect_add(effects, EFFECT_WARNING, "volume", v.name, "%s, and remains", reason);
			continue;
		}
		memcpy(o->erasure.volumes + strlen(o->erasure.volumes), v.id, sizeof v.id);
		o->n_erased++;
		effect_add(effects, EFFECT_ERASE, "volume", v.name, "is erased %s", o->when);
		if (store_deleted_last_user(o->api->store, o->vm.project, v.id, o->vm.spec.uuid, &other))
			effect_add(effects, EFFECT_WARNING, "volume", v.name,
				   "is also a disk of the deleted VM %s (%s), which loses it", other.spec.name,
				   other.spec.uuid);
	}
	if (n_listed < unpack_count(names))
		return err_set_in(e, PROTO_E_CONFLICT, "volumes",
				  "a listed volume is not a disk of VM '%s' (kedge volume ls)", o->vm.spec.name);
	return 0;
}

/* A guest that can be undeleted needs its orderly shutdown. */
static void add_deletion(const struct order *o, struct change *c, struct buf *effects)
{
	bool is_forced = o->live->owner && !o->erasure.delay && o->n_erased > 0 && o->n_erased == o->vm.n_disks;
	struct command_vm_want kill = {.hard = true};

	memcpy(kill.name, o->vm.spec.name, sizeof kill.name);
	vm_ops.remove(kill.name, c);
	if (is_forced)
		change_add(c, &command_vm_want_type, &kill);
	effect_add(effects, EFFECT_REMOVE, "vm", kill.name, "is %sdeleted",
		   is_forced        ? "forced off and "
		   : o->live->owner ? "shut down and "
				    : "");
}

/* Whoever defines a container can read its secrets, and an undeletion defines it again. */
static void warn_of_secrets(const struct order *o, struct buf *effects)
{
	struct vm_spec *spec = xcalloc(1, sizeof *spec);

	spec_of_vm(o->api->store, o->vm.spec.name, spec);
	if ((spec->container.n_secrets > 0 || spec->container.n_files > 0) &&
	    !authorize_in(o->api->caller, VERB_USE, "secret", o->vm.project))
		effect_add(effects, EFFECT_WARNING, "vm", o->vm.spec.name,
			   "has secrets or files, so only an admin can undelete it");
	free(spec);
}

static int plan(struct order *o, const struct msgpack_object *params, struct change *c, struct buf *effects,
		struct err *e)
{
	bool is_admin = authorize(o->api->caller, VERB_ADMINISTER, "vm", NULL), with_snapshots = false;
	uint64_t seconds = DELAY_USUAL_SEC;
	char time[32];

	(void)unpack_u64(unpack_key(params, "after_sec"), &seconds);
	if (seconds > DELAY_DAYS_MAX * 86400ULL)
		return err_set_in(e, PROTO_E_INVALID, "after_sec", "the delay can be at most %d days", DELAY_DAYS_MAX);
	o->erasure.delay = seconds * USEC_PER_SEC;
	clock_format(clock_cluster() + o->erasure.delay, time, sizeof time);
	(void)snprintf(o->when, sizeof o->when, "%s%s", seconds ? "at " : "immediately", seconds ? time : "");
	if (choose_volumes(o, unpack_key(params, "volumes"), effects, e) < 0)
		return e->code;
	if (unpack_bool(unpack_key(params, "snapshots"), &with_snapshots) && with_snapshots) {
		o->erasure.snapshots = is_admin ? ERASES_ALL_SNAPSHOTS : ERASES_NAMED_SNAPSHOTS;
		effect_add(effects, EFFECT_ERASE, "vm", o->vm.spec.name, "loses its %ssnapshots in the cluster %s",
			   is_admin ? "" : "named ", o->when);
	}
	if (o->live && seconds > 0)
		warn_of_secrets(o, effects);
	if (o->live)
		add_deletion(o, c, effects);
	return 0;
}

int method_vm_erase(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct buf own = {0}, *effects = c->effects ? c->effects : &own;
	char name[NAME_BYTES_MAX] = "";
	struct order o = {.api = api};
	bool cancels = false;
	int rc;

	(void)unpack_str(unpack_key(params, "name"), name, sizeof name);
	(void)unpack_bool(unpack_key(params, "cancel"), &cancels);
	o.live = cancels ? NULL : find_live(api, name);
	rc = find_subject(&o, name, e);
	if (rc == PROTO_E_NOT_FOUND) {
		deleted_add_not_found(name, c);
		return 0;
	}
	if (rc < 0 || scope_check_in(api->caller, VERB_DELETE, "vm", o.vm.project, e) < 0 ||
	    scope_check_in(api->caller, VERB_DELETE, "volume", o.vm.project, e) < 0)
		return e->code;
	memcpy(o.erasure.name, o.vm.spec.name, sizeof o.erasure.name);
	memcpy(o.erasure.uuid, o.vm.spec.uuid, sizeof o.erasure.uuid);
	o.erasure.keeps_disks = cancels;
	rc = cancels ? 0 : plan(&o, params, c, effects, e);
	change_add(c, &command_vm_erasure_type, &o.erasure);
	result_encode(&effects_result, effects, &c->result);
	buf_free(&own);
	return rc;
}

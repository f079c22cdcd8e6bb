/* SPDX-License-Identifier: Apache-2.0
 * Keeps a new disk from silently getting the data of a deleted VM.
 *
 * A disk without `volume` is stored in the volume VM.DISK. If that exists and is unattached, it is a *leftover*, and
 * the request's `leftover_disks` decides. Without that, a VM with an image or a CD-ROM is refused a deleted VM's disk,
 * because it would seem to be freshly installed. Any other leftover is attached: an edit has detached it, or the
 * document has nothing else to boot.
 *
 * To set leftovers aside, the entry begins with their renaming, and the VM is planned on a store in which that has
 * happened. So no step of the plan can inherit the encryption, the pool or the settings of an old volume. */
#include "agent/api/apply/apply_leftovers.h"

#include "agent/api/feature.h"
#include "agent/api/requests/scope.h"
#include "base/derive.h"
#include "base/firmware_volume.h"
#include "store/database/trial.h"
#include "store/vms/deleted.h"

#include <string.h>

#define PARAM "leftover_disks"

int leftovers_read_choice(const struct msgpack_object *params, struct apply_places *places, struct err *e)
{
	static const char *const words[] = {
		[LEFTOVERS_REFUSE] = "refuse", [LEFTOVERS_REUSE] = "reuse", [LEFTOVERS_SET_ASIDE] = "set-aside"};
	char word[NAME_BYTES_MAX] = "";

	if (!unpack_key(params, PARAM))
		return 0;
	(void)unpack_str(unpack_key(params, PARAM), word, sizeof word);
	for (places->leftovers = LEFTOVERS_REFUSE; places->leftovers < ARRAY_LEN(words); places->leftovers++)
		if (strcmp(word, words[places->leftovers]) == 0)
			return 0;
	return err_set(e, PROTO_E_INVALID, "apply: " PARAM " must be refuse, reuse or set-aside");
}

static bool is_unattached(const struct store_volume *v)
{
	return !v->vm[0] && !v->deleting;
}

static bool find_last_user(struct api *api, const struct store_volume *v, struct deleted_vm *ret)
{
	char project[NAME_BYTES_MAX];

	return store_project_of(api->store, "volume", v->name, project) &&
	       store_deleted_last_user(api->store, project, v->id, "", ret);
}

/* ---- refusing ---- */

static bool installs_a_system(const struct msgpack_object *doc)
{
	const struct msgpack_object *disk;

	for (size_t i = 0; (disk = unpack_at(unpack_key(doc, "disks"), i)); i++)
		if (unpack_is_str(unpack_key(disk, "image")))
			return true;
	return unpack_count(unpack_key(doc, "cdrom")) > 0 ||
	       unpack_is_str(unpack_key(unpack_key(doc, "container"), "image"));
}

/* A commit that brings back what another one has pruned asks for that VM. One that was deleted by hand has no flags. */
static bool needs_consent(struct api *api, const struct change *c, const char *vm, const struct msgpack_object *disk,
			  const struct store_volume *v)
{
	bool is_revived = strcmp(c->revived.name, vm) == 0;
	struct deleted_vm deleted;

	if (find_last_user(api, v, &deleted))
		return !(is_revived && deleted.source_flags);
	/* The record of its VM has expired, or an earlier release has deleted that. */
	return !is_revived && v->used && unpack_is_str(unpack_key(disk, "image")) && !node_find_vm(api->node, vm);
}

static int refuse(struct api *api, const char *vm, const struct store_volume *v, struct err *e)
{
	struct deleted_vm deleted;
	bool is_recorded = find_last_user(api, v, &deleted);
	struct err_remedy remedy = {.param = PARAM, .value = "set-aside"};

	if (!is_recorded)
		return err_set(e, PROTO_E_EXISTS,
			       "volume '%s' already exists; name it in the disk's field volume to use its data, or "
			       "choose another name",
			       v->name);
	(void)err_set(e, PROTO_E_EXISTS, "volume '%s' still has the data of a deleted VM", v->name);
	return err_remedy(
		e, PROTO_E_EXISTS, &remedy,
		"; for new disks, add --leftover-disks set-aside or run `kedge volume set-aside` for each; for "
		"the old ones, add --leftover-disks reuse or run `kedge vm undelete %s`",
		vm);
}

int leftovers_check(struct api *api, const struct msgpack_object *doc, const struct change *c, struct err *e)
{
	enum leftovers choice = c->applying->places.leftovers;
	char vm[NAME_BYTES_MAX] = "", name[NAME_BYTES_MAX];
	const struct msgpack_object *disk;
	struct store_volume v;

	/* A restore or a standby has chosen its volumes by their IDs. */
	if (choice == LEFTOVERS_REUSE || api->caller->role == NET_ROLE_NODE ||
	    store_level(api->store) < FEATURE_SERVER_RULES || (choice == LEFTOVERS_USUAL && !installs_a_system(doc)))
		return 0;
	(void)unpack_str(unpack_key(doc, "name"), vm, sizeof vm);
	for (size_t i = 0; (disk = unpack_at(unpack_key(doc, "disks"), i)); i++) {
		apply_disk_volume(vm, disk, name);
		if (!unpack_is_str(unpack_key(disk, "volume")) && store_volume(api->store, name, &v) &&
		    is_unattached(&v) && (choice != LEFTOVERS_USUAL || needs_consent(api, c, vm, disk, &v)))
			return err_field(e, refuse(api, vm, &v, e), "disks.%zu.name", i);
	}
	return 0;
}

/* ---- setting aside ---- */

/* Was @v stored as @vm.DISK for a deleted VM? What is already set aside has a longer name. */
static bool is_left_by_namesake(struct api *api, const char *vm, const struct store_volume *v)
{
	char name[NAME_BYTES_MAX];
	struct deleted_vm deleted;

	if (!is_unattached(v) || strncmp(v->name, vm, strlen(vm)) != 0 || !find_last_user(api, v, &deleted))
		return false;
	for (const struct deleted_disk *d = deleted.disks; d < deleted.disks + deleted.n_disks; d++)
		if (strcmp(d->id, v->id) == 0 && name_of_disk(vm, d->name[0] ? d->name : FIRMWARE_DISK, name) &&
		    strcmp(name, v->name) == 0)
			return true;
	return false;
}

/* A new VM may get disks that its document does not list. The firmware stays with a first disk that is asked for. */
static bool is_in_the_way(struct api *api, const char *vm, const struct msgpack_object *disks,
			  const struct store_volume *v)
{
	const struct msgpack_object *disk;
	char name[NAME_BYTES_MAX];

	for (size_t i = 0; (disk = unpack_at(disks, i)); i++) {
		apply_disk_volume(vm, disk, name);
		if (strcmp(name, v->name) == 0)
			return !unpack_is_str(unpack_key(disk, "volume"));
	}
	if (name_of_disk(vm, FIRMWARE_DISK, name) && strcmp(name, v->name) == 0 &&
	    unpack_is_str(unpack_key(unpack_at(disks, 0), "volume")))
		return false;
	return !node_find_vm(api->node, vm);
}

static int add_renames(struct api *api, const struct msgpack_object *doc, struct change *renames, struct err *e)
{
	char vm[NAME_BYTES_MAX] = "";
	size_t n;

	(void)unpack_str(unpack_key(doc, "name"), vm, sizeof vm);
	for (const struct store_volume *v = node_volumes(api->node, &n); n > 0; v++, n--) {
		if (!is_left_by_namesake(api, vm, v) || !is_in_the_way(api, vm, unpack_key(doc, "disks"), v) ||
		    scope_check(api, api->caller, VERB_WRITE, "volume", v->name, &(struct err){0}) < 0)
			continue;
		FEATURES_WITH (objects.set_aside)
			if ((*f)->objects.set_aside(api, v, renames, e) < 0)
				return e->code;
	}
	return 0;
}

struct planning {
	struct api *api;
	const struct msgpack_object *doc;
	const char *where;
	struct change *change;
};

static int plan_cb(void *ctx, struct err *e)
{
	const struct planning *p = ctx;

	return apply_in_project(p->api, &vm_ops, p->doc, p->where, p->change, e);
}

int leftovers_plan_vm(struct api *api, const struct msgpack_object *doc, const char *where, struct change *c,
		      struct err *e)
{
	struct change renames = {.effects = c->applying->places.effects};
	struct planning planning = {api, doc, where, c};
	int rc = c->applying->places.leftovers == LEFTOVERS_SET_ASIDE ? add_renames(api, doc, &renames, e) : 0;

	if (rc == 0 && renames.n_bodies == 0) {
		rc = plan_cb(&planning, e);
	} else if (rc == 0) {
		buf_append(&c->bodies, renames.bodies.data, renames.bodies.len);
		c->n_bodies += renames.n_bodies;
		rc = store_suppose(api->store, renames.n_bodies, &renames.bodies, plan_cb, &planning, e);
	}
	change_free(&renames);
	return rc;
}

/* SPDX-License-Identifier: Apache-2.0
 * Chooses and packs the objects of a partial configuration.
 *
 * It has the VMs that the target's policies select, their load balancers, the other subjects and the plans of the
 * target, and all that those need. Last come the other VMs that are known on the target, without their needs: a rebuild
 * must list them, and a second site would otherwise take them for deleted. The whole configuration is packed and then
 * filtered, so an object of a new kind stays out unless something refers to it. */
#include "features/backup/partial.h"

#include "features/backup/rebuild/rebuild.h"

#include <stdlib.h>
#include <string.h>

/* ---- choosing the objects ---- */

static void add_selected_vms(const struct backup_plan *plan, uint32_t policies, struct needed *needed)
{
	size_t n;
	const struct store_vm *vms = node_vms(needed->node, &n);

	for (size_t i = 0; i < n; i++)
		if (duties_selecting(plan, needed->store, &vms[i]) & policies)
			needed_add(needed, "vm", vms[i].spec.name);
}

/* Returns whether the load balancer @name sends traffic to a needed VM. */
static bool serves_needed_vm(const struct needed *needed, const char *name)
{
	char project[NAME_BYTES_MAX], other[NAME_BYTES_MAX];
	struct buf stored = {0};
	struct unpack u = {0};
	const struct msgpack_object *spec = definition_open_spec(needed->store, REBUILD_BALANCER, name, &stored, &u);
	bool serves = false;

	(void)store_project_of(needed->store, REBUILD_BALANCER, name, project);
	for (size_t i = 0; i < needed->n && !serves; i++) {
		const struct resource_key *vm = &needed->keys[i];
		struct buf vm_stored = {0};
		struct unpack vm_u = {0};

		serves = strcmp(vm->kind, "vm") == 0 && store_project_of(needed->store, "vm", vm->name, other) &&
			 strcmp(project, other) == 0 &&
			 survey_selects(spec, definition_open_spec(needed->store, "vm", vm->name, &vm_stored, &vm_u));
		unpack_free(&vm_u);
		buf_free(&vm_stored);
	}
	unpack_free(&u);
	buf_free(&stored);
	return serves;
}

static void add_balancers(struct needed *needed)
{
	char name[1][NAME_BYTES_MAX], after[NAME_BYTES_MAX] = "";

	while (store_resource_names(needed->store, REBUILD_BALANCER, after, name, 1) > 0) {
		memcpy(after, name[0], sizeof after);
		if (serves_needed_vm(needed, after))
			needed_add(needed, REBUILD_BALANCER, after);
	}
}

/* Returns whether a rebuild from @target should return the subject @uuid: it is backed up there, or it was and has not
 * moved to another target since. */
static bool belongs_on(const struct backup_plan *plan, const char *target, const char *uuid)
{
	const struct repository_key key = repository_key(target, uuid);

	return backup_plan_duty(plan, &key) || (backup_plan_row(plan, &key)->points > 0 && !duties_cover(plan, uuid));
}

static void add_volumes_and_images(const struct backup_plan *plan, const char *target, struct needed *needed)
{
	struct store_image *images = xcalloc(IMAGES_MAX, sizeof *images);
	size_t n_images = store_images(needed->store, images, IMAGES_MAX), n;
	const struct store_volume *volumes = node_volumes(needed->node, &n);

	for (size_t i = 0; i < n; i++)
		if (subject_is_volume(needed->store, &volumes[i]) &&
		    belongs_on(plan, target, subject_of_volume(needed->store, &volumes[i]).key.uuid))
			needed_add(needed, "volume", volumes[i].name);
	for (size_t i = 0; i < n_images; i++)
		if (belongs_on(plan, target, subject_of_image(images[i].digest).key.uuid))
			needed_add(needed, "image", images[i].name);
	free(images);
}

static void add_other_vms(const struct backup_plan *plan, const char *target, struct needed *needed)
{
	size_t n;
	const struct store_vm *vms = node_vms(needed->node, &n);

	for (size_t i = 0; i < n; i++)
		if (belongs_on(plan, target, vms[i].spec.uuid))
			needed_add_alone(needed, "vm", vms[i].spec.name);
}

bool partial_find(const struct backups *b, const char *target, struct needed *ret)
{
	const struct backup_plan *plan = &b->plan;
	uint32_t policies = 0;

	CHECK(ret->n == 0); /* an object that is there alone would hide its needs */
	for (size_t i = 0; i < plan->n_policies; i++)
		policies |= (uint32_t)(strcmp(plan->policies[i].target, target) == 0) << i;
	if (policies & duties_including(plan, "configuration") || !(policies & duties_with_needs(plan)))
		return false;
	add_selected_vms(plan, policies & duties_with_needs(plan), ret);
	add_balancers(ret);
	add_volumes_and_images(plan, target, ret);
	for (size_t i = 0; i < plan->n_policies; i++)
		if (policies & 1u << i)
			needed_add(ret, BACKUP_POLICY_KIND, plan->policies[i].name);
	b->site_ops->add_needs(target, ret);
	add_other_vms(plan, target, ret);
	return true;
}

bool partial_omits(const struct backup_plan *plan, struct store *store, const struct store_vm *vm)
{
	return duties_cover(plan, subject_of_configuration().key.uuid) && !duties_including(plan, "configuration") &&
	       !(duties_selecting(plan, store, vm) & duties_with_needs(plan));
}

/* ---- packing ---- */

/* Packs the entries of the map @part of @guards that are about a needed object of @kind. */
static void pack_guards(const struct needed *needed, const struct msgpack_object *guards, const char *part,
			const char *kind, struct pack *p)
{
	const struct msgpack_object *key, *value;
	char name[NAME_BYTES_MAX];

	pack_key(p, part);
	pack_map(p);
	for (size_t i = 0; unpack_pair(unpack_key(guards, part), i, &key, &value); i++)
		if (unpack_str(key, name, sizeof name) && needed_has(needed, kind, name)) {
			pack_key(p, name);
			pack_copy(p, value);
		}
	pack_end(p);
}

static bool is_needed(const struct needed *needed, const struct msgpack_object *object)
{
	struct resource_key key;

	return unpack_str(unpack_key(object, "kind"), key.kind, sizeof key.kind) &&
	       unpack_str(unpack_key(object, "name"), key.name, sizeof key.name) &&
	       needed_has(needed, key.kind, key.name);
}

/* Packs the repositories of the needed objects. Those of others would make a rebuild wait for their targets. */
static void pack_repositories(const struct needed *needed, const struct msgpack_object *whole, struct pack *p)
{
	const struct msgpack_object *each;
	struct buf ids = {0};
	char id[UUID_BYTES];

	buf_printf(&ids, " %s ", subject_of_configuration().key.uuid);
	for (size_t i = 0; (each = unpack_at(unpack_key(whole, "objects"), i)); i++)
		if (is_needed(needed, each) && unpack_str(unpack_key(each, "uuid"), id, sizeof id))
			buf_printf(&ids, "%s ", id);
	pack_key(p, "repositories");
	pack_array(p);
	for (size_t i = 0; (each = unpack_at(unpack_key(whole, "repositories"), i)); i++)
		if (unpack_str(unpack_key(each, "uuid"), id, sizeof id) && memmem(ids.data, ids.len, id, strlen(id)))
			pack_copy(p, each);
	pack_end(p);
	buf_free(&ids);
}

static void pack_needed(const struct needed *needed, const struct msgpack_object *whole, struct pack *p)
{
	const struct msgpack_object *guards = unpack_key(whole, "guards"), *object;

	definition_copy_key(whole, "level", p);
	definition_copy_key(whole, "target", p);
	definition_copy_key(whole, "volumes", p); /* only IDs and times */
	pack_repositories(needed, whole, p);
	pack_kv_bool(p, "is_partial", true);
	pack_key(p, "guards");
	pack_map(p);
	pack_guards(needed, guards, "vm", "vm", p);
	pack_guards(needed, guards, "volume", "volume", p);
	pack_guards(needed, guards, "isolated", "vm", p);
	pack_end(p);
	pack_key(p, "objects");
	pack_array(p);
	for (size_t i = 0; (object = unpack_at(unpack_key(whole, "objects"), i)); i++)
		if (is_needed(needed, object))
			pack_copy(p, object);
	pack_end(p);
}

void partial_pack(const struct backups *b, const char *target, struct pack *p)
{
	struct needed needed = {.store = b->config.store, .node = b->config.node};
	struct buf whole = {0};
	struct pack all = {.out = &whole};
	struct unpack u;

	if (!partial_find(b, target, &needed)) {
		configuration_pack(b, target, p);
		return;
	}
	pack_map(&all);
	configuration_pack(b, target, &all);
	pack_end(&all);
	CHECK(unpack_open(&u, whole.data, whole.len) == 0);
	pack_needed(&needed, u.root, p);
	unpack_free(&u);
	buf_free(&whole);
	needed_free(&needed);
}

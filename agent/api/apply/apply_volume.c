/* SPDX-License-Identifier: Apache-2.0
 * The part of apply that is about volumes. */
#include "agent/api/apply/apply_volume.h"

#include "agent/api/apply/apply_encrypted.h"
#include "agent/api/apply/apply_image.h"
#include "agent/api/apply/apply_place.h"
#include "agent/api/apply/apply_platform.h"
#include "agent/api/apply/apply_pool.h"
#include "agent/api/apply/apply_serial.h"
#include "agent/api/vms/attachments.h"
#include "agent/api/objects/effects.h"
#include "agent/api/vms/hotplug.h"
#include "base/codec.h"
#include "base/derive.h"
#include "base/container_names.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static void add_body(struct change *c, const struct message_type *type, const void *body)
{
	message_encode(type, body, &c->bodies);
	c->n_bodies++;
}

/* ---- one volume ---- */

static void random_id(char ret[VOLUME_NAME_ID])
{
	uint8_t bytes[(VOLUME_NAME_ID - 1) / 2];

	random_bytes(bytes, sizeof bytes);
	hex_encode(bytes, sizeof bytes, ret);
}

static void add_set(const struct wanted *w, uint32_t replicas, struct change *c)
{
	struct command_volume_set body = {.replicas = replicas, .has_nodes = w->has_nodes};

	memcpy(body.name, w->name, sizeof body.name);
	memcpy(body.nodes, w->nodes, sizeof body.nodes);
	add_body(c, &command_volume_set_type, &body);
}

static int create(struct api *api, const struct wanted *w, const char *where, uint32_t beside[REPLICAS_MAX],
		  struct apply_places *places, struct change *c, struct err *e)
{
	struct command_volume_create body = {.size = w->size, .replicas = w->replicas};
	size_t n;
	int rc;

	(void)node_volumes(api->node, &n);
	if (n + ++places->created > VOLUMES_MAX)
		return err_set(e, PROTO_E_TOO_MANY, "apply: the limit of %d volumes per cluster is reached",
			       VOLUMES_MAX);
	places->preferred_nodes = c->preferred_nodes;
	rc = apply_give(places, w->name, where, e);
	if (rc == 0)
		rc = apply_check_image(api, places, w, where, e);
	if (rc == 0)
		rc = place_replicas(api, w, where, beside, places, body.nodes, e);
	if (rc < 0)
		return rc;
	memcpy(body.name, w->name, sizeof body.name);
	random_id(body.id);
	for (size_t i = 0; i < w->replicas && body.nodes[i]; i++)
		place_add_beside(beside, body.nodes[i]);
	add_body(c, &command_volume_create_type, &body);
	rc = encrypted_create(api, w, body.id, where, c, e);
	if (rc < 0)
		return rc;
	pool_create(w, c);
	apply_add_image(api, w, body.id, c);
	if (w->nodes[0])
		add_set(w, w->replicas, c);
	return apply_disk_spec(api, w->name, w->doc, where, c, e);
}

static int grow(struct api *api, const struct wanted *w, const char *where, const struct store_volume *old,
		struct apply_places *places, struct change *c, struct err *e)
{
	struct command_volume_grow body = {.size = w->size};
	uint64_t has = old->grow_to ? old->grow_to : old->size;
	char size[32], why[120];
	int rc;

	if (w->size < has) {
		size_write(has, size, sizeof size);
		(void)snprintf(why, sizeof why, "cannot shrink below its size of %s; copy the data to a smaller volume",
			       size);
		return wanted_refuse(e, where, w->name, "size", why);
	}
	if (w->size == has)
		return 0;
	if (old->filling && !store_volume_is_restoring(old))
		return wanted_refuse(e, where, w->name, "size",
				     "still initializing from its image; try again when that is complete");
	rc = place_check_room(api, w, old, w->size - has, where, places, e);
	if (rc < 0)
		return rc;
	memcpy(body.name, w->name, sizeof body.name);
	add_body(c, &command_volume_grow_type, &body);
	return 0;
}

static void predict_replicas(const struct store_volume *old, uint32_t replicas, struct buf *effects)
{
	if (replicas == 1 && old->replicas > 1)
		effect_add(effects, EFFECT_NO_FAILOVER, "volume", old->name,
			   "keeps only one replica, and cannot fail over");
}

/* A new disk that meets an unattached volume has the wrong name rather than the wrong image. */
static const char *field_of_other_image(const struct wanted *w, const struct store_volume *old)
{
	return unpack_key(w->doc, "kind") || old->vm[0] ? "image" : "name";
}

/* What can change of one that is there. */
static int change(struct api *api, const struct wanted *w, const char *where, const struct store_volume *old,
		  struct apply_places *places, struct change *c, struct err *e)
{
	uint32_t replicas = w->has_replicas ? w->replicas : old->replicas;
	int rc;

	if (old->deleting)
		return wanted_refuse(e, where, w->name, "name",
				     "deletion is in progress; try again when it is complete");
	if (w->image[0] && strcmp(w->image, old->image) != 0)
		return wanted_refuse(e, where, w->name, field_of_other_image(w, old),
				     "already exists and was not created from that image; choose another name, or omit "
				     "image to use its data");
	rc = encrypted_check_unchanged(w, old, where, e);
	if (rc == 0)
		rc = pool_change(api, w, where, old, places, c, e);
	if (rc == 0)
		rc = grow(api, w, where, old, places, c, e);
	if (rc < 0)
		return rc;
	if (!w->has_nodes && replicas < place_count_named(old->nodes))
		return wanted_refuse(
			e, where, w->name, "replicas",
			"pinned to more nodes than it would have replicas; set nodes too ([] for any node)");
	if (place_count_named(w->nodes) > replicas)
		replicas = place_count_named(w->nodes);
	rc = place_check_named(api, w, where, old, places, e);
	if (rc < 0)
		return rc;
	predict_replicas(old, replicas, places->effects);
	if (replicas != old->replicas || (w->has_nodes && memcmp(w->nodes, old->nodes, sizeof w->nodes) != 0))
		add_set(w, replicas, c);
	return apply_disk_spec(api, w->name, w->doc, where, c, e);
}

static int change_with_firmware(struct api *api, const struct wanted *w, const char *where,
				const struct store_volume *old, struct apply_places *places, struct change *c,
				struct err *e)
{
	struct store_volume firmware;
	struct wanted follower;
	int rc;

	if (old->vm[0] && old->disk == VM_FIRMWARE_DISK && w->size != old->size)
		return wanted_refuse(e, where, w->name, "size", "the size of a firmware volume cannot change");
	if (old->vm[0] && w->size > old->size && api->caller->role != NET_ROLE_NODE &&
	    store_site_role(api->store, old->vm) != SITE_ACTIVE)
		return wanted_refuse(e, where, w->name, "size",
				     "its VM is a standby; resize it at the site where it is active");
	rc = change(api, w, where, old, places, c, e);
	if (rc == 0 && apply_firmware_follows(api, old, w, &firmware, &follower))
		rc = change(api, &follower, where, &firmware, places, c, e);
	return rc;
}

int apply_volume(struct api *api, const struct msgpack_object *doc, const char *where, struct apply_places *places,
		 struct change *c, const char **ret_action, struct err *e)
{
	uint32_t beside[REPLICAS_MAX] = {0}, before = c->n_bodies;
	struct wanted w = {0};
	struct store_volume old;
	bool exists;
	int rc;

	if (!unpack_str(unpack_key(doc, "name"), w.name, sizeof w.name) || !name_is_valid(w.name))
		return wanted_refuse(e, where, "?", "name",
				     "invalid name: use at most 63 letters, digits, '.', '_' and '-'");
	rc = wanted_read(api, doc, where, &w, e);
	if (rc == 0)
		rc = pool_read(api, places, where, &w, e);
	if (rc < 0)
		return rc;
	exists = store_volume(api->store, w.name, &old);
	if (!exists && !w.has_encrypted)
		w.encrypted = encrypted_is_site_default(api->store);
	rc = exists ? change_with_firmware(api, &w, where, &old, places, c, e)
		    : create(api, &w, where, beside, places, c, e);
	if (rc == 0 && !exists) {
		struct new_volume *v = &places->new_volumes[places->n_given - 1];

		*v = (struct new_volume){.size = w.size, .replicas = w.replicas, .encrypted = w.encrypted};
		memcpy(v->nodes, beside, sizeof v->nodes);
		memcpy(v->pool, w.pool, sizeof v->pool);
	}
	*ret_action = !exists ? "create" : c->n_bodies > before ? "update" : "none";
	return rc;
}

int apply_volume_beside(struct api *api, const struct msgpack_object *doc, const char *where,
			uint32_t beside[REPLICAS_MAX], struct apply_places *places, struct change *c, struct err *e)
{
	struct wanted w = {0};
	int rc;

	(void)unpack_str(unpack_key(doc, "name"), w.name, sizeof w.name);
	rc = wanted_read(api, doc, where, &w, e);
	if (rc == 0)
		rc = pool_read(api, places, where, &w, e);
	return rc < 0 ? rc : create(api, &w, where, beside, places, c, e);
}

/* ---- the disks of a VM ---- */

size_t apply_disks_count(const struct msgpack_object *doc)
{
	return unpack_count(unpack_key(doc, "disks"));
}

void apply_renumber_disk(const struct msgpack_object *planned, const struct msgpack_object *given, struct err *e)
{
	char name[NAME_BYTES_MAX] = "", other[NAME_BYTES_MAX], *rest;
	const struct msgpack_object *disk;

	if (strncmp(e->keys.field, "disks.", strlen("disks.")) != 0)
		return;
	disk = unpack_at(unpack_key(planned, "disks"), strtoul(e->keys.field + strlen("disks."), &rest, 10));
	(void)unpack_str(unpack_key(disk, "name"), name, sizeof name);
	for (size_t i = 0; (disk = unpack_at(unpack_key(given, "disks"), i)); i++)
		if (unpack_str(unpack_key(disk, "name"), other, sizeof other) && strcmp(other, name) == 0) {
			(void)err_field(e, e->code, "disks.%zu%s", i, rest);
			return;
		}
	(void)err_field(e, e->code, "container");
}

/* A restore creates an attached volume under its former name, in the entry that defines the VM. */
static bool is_recreated(const struct api *api, const struct msgpack_object *disk)
{
	return api->caller->role == NET_ROLE_NODE && unpack_key(disk, "recreate");
}

static bool has_own_spec(const struct msgpack_object *doc)
{
	static const char *const keys[] = {"backup", "labels", "description", "active-size", "small-sectors", "serial"};

	for (size_t i = 0; i < ARRAY_LEN(keys); i++)
		if (unpack_key(doc, keys[i]))
			return true;
	return false;
}

/* Take the properties of a volume that the request creates. Returns what is wrong, or NULL. */
static const char *inherit(const struct new_volume *v, struct wanted *w)
{
	if (v->is_attached || !unpack_key(w->doc, "volume"))
		return "another document in this file creates or attaches it";
	if (w->size != v->size || (w->has_replicas && w->replicas != v->replicas) ||
	    (w->has_encrypted && w->encrypted != v->encrypted) || w->image[0] || w->has_nodes ||
	    strcmp(w->pool, v->pool) != 0 || has_own_spec(w->doc))
		return "another document in this file creates it; give the disk only name and volume";
	w->replicas = v->replicas;
	w->encrypted = v->encrypted;
	w->has_encrypted = true;
	return NULL;
}

static int inherit_if_new(const struct apply_places *places, const char *where, struct wanted *w, struct err *e)
{
	const struct new_volume *v = apply_new_volume(places, w->name);
	const char *wrong = v ? inherit(v, w) : NULL;

	return wrong ? wanted_refuse(e, where, w->name, "volume", wrong) : 0;
}

/* Returns the size for a @disk that gives none, or 0. An existing volume keeps its own, unless a new image needs more.
 */
static uint64_t find_default_size(struct api *api, const struct msgpack_object *disk, const char *volume)
{
	uint64_t step = kind_field(&disk_kind, "size")->step, needed, has;
	struct store_image image;
	char name[NAME_BYTES_MAX];
	struct store_volume old;

	if (!unpack_str(unpack_key(disk, "image"), name, sizeof name))
		return 0;
	needed = store_image(api->store, name, &image) ? image.size : 1; /* apply_check_image() reports that */
	needed = (needed + step - 1) / step * step;
	if (!store_volume(api->store, volume, &old) || old.deleting)
		return needed;
	has = old.grow_to ? old.grow_to : old.size;
	return needed > has && old.image[0] && strcmp(old.image, name) != 0 ? needed : has;
}

static int read_disk(struct api *api, const struct apply_places *places, const struct msgpack_object *disk,
		     const char *where, const char *vm, struct wanted *ret, struct err *e)
{
	char name[NAME_BYTES_MAX] = "";

	*ret = (struct wanted){0};
	if (!unpack_str(unpack_key(disk, "name"), name, sizeof name) || !name_is_valid(name) || strchr(name, '.'))
		return wanted_refuse(e, where, vm, "name", "invalid disk name: use letters, digits, '_' and '-'");
	if (!name_of_disk(vm, name, ret->name))
		return wanted_refuse(e, where, vm, "name", "the VM and disk names together exceed 62 characters");
	if (unpack_key(disk, "volume")) {
		char own[NAME_BYTES_MAX];

		memcpy(own, ret->name, sizeof own);
		if (!unpack_str(unpack_key(disk, "volume"), ret->name, sizeof ret->name) || !name_is_valid(ret->name))
			return wanted_refuse(e, where, own, "volume",
					     "volume must be the name of a volume (kedge volume ls)");
		if ((strcmp(own, ret->name) != 0 || !unpack_key(disk, "size")) && !is_recreated(api, disk) &&
		    apply_find_given(api, places, where, ret->name, &ret->size, e) < 0)
			return err_detail(e, e->code, DETAIL_REFERENCE);
	} else if (!unpack_key(disk, "size")) {
		ret->size = find_default_size(api, disk, ret->name);
	}
	if (wanted_read(api, disk, where, ret, e) < 0)
		return PROTO_E_INVALID;
	if (pool_read(api, places, where, ret, e) < 0)
		return e->code;
	return inherit_if_new(places, where, ret, e);
}

static void attach(const char *volume, const char *from, const char *vm, size_t number, struct change *c)
{
	struct command_disk body = {.disk = (uint32_t)number};

	(void)snprintf(body.volume, sizeof body.volume, "%s", volume);
	(void)snprintf(body.vm, sizeof body.vm, "%s", vm);
	(void)snprintf(body.from, sizeof body.from, "%s", from);
	add_body(c, &command_disk_type, &body);
}

static int replace_disk(struct api *api, const struct wanted *given, const char *where, const struct store_volume *old,
			uint32_t beside[REPLICAS_MAX], struct apply_places *places, struct change *c, struct err *e)
{
	struct store_volume earlier;
	struct wanted w = *given;
	int rc = apply_set_disk_aside(api, places, old, where, &w, &earlier, c, e);

	if (rc == 0)
		rc = earlier.id[0] ? change(api, &w, where, &earlier, places, c, e)
				   : create(api, &w, where, beside, places, c, e);
	if (rc == 0)
		apply_inherit_spec(api, old->name, &w, c);
	if (strcmp(w.name, old->name) == 0)
		attach(w.name, "", old->vm, 0, c);
	return rc;
}

static int apply_disk(struct api *api, const struct wanted *w, const char *where, const char *vm, size_t number,
		      uint32_t beside[REPLICAS_MAX], struct apply_places *places, struct change *c, struct err *e)
{
	struct new_volume *created = number == VM_FIRMWARE_DISK ? NULL : apply_new_volume(places, w->name);
	struct store_volume old;
	int rc;

	if (created)
		created->is_attached = true;
	if (!store_volume(api->store, w->name, &old)) {
		rc = created ? 0 : create(api, w, where, beside, places, c, e);
		if (rc == 0)
			attach(w->name, "", vm, number, c);
		return rc;
	}
	if (old.vm[0] && (strcmp(old.vm, vm) != 0 || old.disk == VM_ATTACHED_DISK))
		return apply_refuse_used(api, &old, where, e);
	if (apply_replaces_disk(places, w, number, &old))
		return replace_disk(api, w, where, &old, beside, places, c, e);
	rc = old.vm[0] ? 0 : apply_give(places, w->name, where, e);
	if (rc == 0)
		rc = change(api, w, where, &old, places, c, e);
	if (rc < 0 || (strcmp(old.vm, vm) == 0 && old.disk == number))
		return rc;
	attach(w->name, old.vm, vm, number, c);
	return hotplug_check_move(api, &old, (uint32_t)number, where, e);
}

/* Disks that the document does not name any more become volumes of nobody: nothing is lost by an edit. */
static int detach_rest(struct api *api, const char *where, const char *vm, const struct wanted *w, size_t n,
		       struct apply_places *places, struct change *c, struct err *e)
{
	size_t n_volumes;
	const struct store_volume *v = node_volumes(api->node, &n_volumes);
	int rc = 0;

	for (size_t i = 0; i < n_volumes && rc == 0; i++) {
		bool named = strcmp(v[i].vm, vm) != 0;

		for (size_t k = 0; k < n && !named; k++)
			named = strcmp(w[k].name, v[i].name) == 0;
		if (named || v[i].disk == VM_DETACHING_DISK || v[i].disk == VM_ATTACHED_DISK)
			continue;
		if (places->is_protected && store_protects_disk(api->store, &v[i]))
			return err_set(e, PROTO_E_CONFLICT, PROTECTED_DISK, vm, v[i].name);
		if (store_is_evidence(api->store, &v[i]))
			return err_set(e, PROTO_E_CONFLICT, ISOLATED_DISK, vm, v[i].name);
		if (!container_is_files_volume(v[i].name))
			effect_add(places->effects, EFFECT_DETACH, "volume", v[i].name,
				   "is detached from vm %s, and keeps its data", vm);
		if (hotplug_waits_for_guest(api, &v[i], places))
			attach(v[i].name, vm, vm, VM_DETACHING_DISK, c);
		else
			attach(v[i].name, vm, "", 0, c);
		rc = hotplug_check_move(api, &v[i], VM_DETACHING_DISK, where, e);
	}
	return rc;
}

/* Where it is; its primary first. */
static void add_nodes_of(struct api *api, const char *volume, const struct new_volume *created,
			 uint32_t ret[REPLICAS_MAX])
{
	struct store_volume v;

	for (size_t i = 0; created && i < REPLICAS_MAX; i++)
		place_add_beside(ret, created->nodes[i]);
	if (!store_volume(api->store, volume, &v))
		return;
	place_add_beside(ret, v.primary);
	for (size_t i = 0; i < v.n_members; i++)
		if (!v.members[i].leaving && !node_replica_is_kept(&v.members[i]))
			place_add_beside(ret, v.members[i].node);
}

/* The nodes of the VM's first disk that is there, the one where the VM runs before all others: it leads them. */
static void find_beside(struct api *api, const char *vm, uint32_t ret[REPLICAS_MAX])
{
	const struct store_volume *v;
	struct store_vm row;
	size_t n;

	if (!store_vm(api->store, vm, &row))
		return;
	v = node_disks(api->node, &row, &n);
	if (n == 0)
		return;
	if (row.owner)
		place_add_beside(ret, row.owner);
	add_nodes_of(api, v->name, NULL, ret);
}

static int read_disks(struct api *api, const struct apply_places *places, const struct msgpack_object *disks,
		      const char *where, const char *vm, struct wanted w[VM_DISKS_MAX], struct err *e)
{
	size_t n = unpack_count(disks);
	int rc = 0;

	if (n > VM_DISKS_MAX)
		return wanted_refuse(e, where, vm, "disks", "a VM can have at most 16 disks");
	for (size_t i = 0; i < n && rc == 0; i++) {
		rc = read_disk(api, places, unpack_at(disks, i), where, vm, &w[i], e);
		for (size_t k = 0; k < i && rc == 0; k++)
			if (strcmp(w[k].name, w[i].name) == 0)
				rc = wanted_refuse(e, where, w[i].name, "name", "duplicate disk name");
		(void)err_within(e, rc, "disks.%zu", i);
	}
	return rc;
}

/* Of the first @n @disks. A restore lists the firmware behind them, which must not become one of the guest's. */
static void record_names(struct api *api, const struct msgpack_object *disks, size_t n, const char *vm,
			 struct change *c)
{
	struct disk_name names[VM_DISKS_MAX];
	uint32_t changed;

	(void)apply_name_disks(api, disks, vm, names);
	changed = disk_names_to_record(api->store, names, n);
	for (size_t i = 0; i < n; i++) {
		struct buf status = {0};

		if (!(changed & 1U << i))
			continue;
		store_status_pack(&disk_name_type, &names[i], &status);
		attach(names[i].volume, vm, vm, VM_DISK_NUMBER(i), c); /* which gives the VM a new revision */
		add_body(c, &command_resource_own_type,
			 &(struct command_resource_own){resource_key("volume", names[i].volume),
							.status = {status.data, status.len}});
		buf_free(&status);
	}
}

/* The last of the @n disks may be the firmware volume. */
static int apply_each_disk(struct api *api, struct wanted *w, size_t n, bool has_firmware, const char *where,
			   const char *vm, struct apply_places *places, struct change *c, struct err *e)
{
	uint32_t beside[REPLICAS_MAX] = {0};
	size_t created = places->created;
	int rc = 0;

	find_beside(api, vm, beside);
	for (size_t i = 0; i < n; i++) { /* and those of what it takes up */
		add_nodes_of(api, w[i].name, apply_new_volume(places, w[i].name), beside);
		pool_settle(api, places, &w[i]);
		places->unfit |= place_lacking(api, w[i].pool);
	}
	for (size_t i = 0; i < n && rc == 0; i++) {
		bool is_firmware = has_firmware && i == n - 1;

		pool_settle(api, places, &w[i]);
		rc = apply_disk(api, &w[i], where, vm, is_firmware ? VM_FIRMWARE_DISK : VM_DISK_NUMBER(i), beside,
				places, c, e);
		rc = is_firmware ? err_field(e, rc, "firmware") : err_within(e, rc, "disks.%zu", i);
	}
	if (rc == 0 && places->created > created)
		rc = place_check_pools(api, vm, where, places, e);
	places->unfit = 0;
	return rc;
}

int apply_disks(struct api *api, const struct msgpack_object *doc, const char *where, const char *vm,
		struct apply_places *places, struct change *c, bool *ret_changed, struct err *e)
{
	const struct msgpack_object *disks = unpack_key(doc, "disks");
	uint32_t before = c->n_bodies;
	struct wanted w[VM_DISKS_MAX];
	size_t n = unpack_count(disks);
	int rc = apply_await_system_disk(api, where, vm, e) < 0 ? e->code
								: read_disks(api, places, disks, where, vm, w, e);
	int has_firmware = rc < 0 ? rc : apply_firmware_disk(api, doc, where, vm, w, &n, e);

	if (has_firmware < 0)
		return has_firmware;
	encrypted_imply(api, vm, w, n, has_firmware);
	rc = err_field(e, hotplug_check_list(api, vm, w, n, where, e), "disks");
	if (rc == 0)
		rc = apply_check_serials(api, doc, vm, where, e);
	if (rc == 0)
		rc = attachments_check_serials(api, disks, vm, where, e);
	if (rc == 0)
		rc = apply_each_disk(api, w, n, has_firmware, where, vm, places, c, e);
	if (rc == 0)
		rc = err_field(e, detach_rest(api, where, vm, w, n, places, c, e), "disks");
	if (rc == 0)
		record_names(api, disks, n - (size_t)has_firmware, vm, c);
	*ret_changed = c->n_bodies > before;
	return rc;
}

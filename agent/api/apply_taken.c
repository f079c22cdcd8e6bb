/* SPDX-License-Identifier: Apache-2.0
 * Disks that a VM gets with what is on them: people are told which, and how old it is. */
#include "agent/api/apply_volume.h"
#include "agent/api/apply_container.h"

#include "agent/api/apply_platform.h"
#include "agent/api/apply_spec.h"
#include "base/derive.h"

#include <stdio.h>
#include <string.h>

void apply_disk_volume(const char *vm, const struct msgpack_object *disk, char ret[NAME_BYTES_MAX])
{
	char name[NAME_BYTES_MAX] = "";

	if (unpack_str(unpack_key(disk, "volume"), ret, NAME_BYTES_MAX))
		return;
	(void)unpack_str(unpack_key(disk, "name"), name, sizeof name);
	(void)name_of_disk(vm, name, ret);
}

static bool is_given(const struct apply_places *places, const char *name)
{
	for (size_t i = 0; i < places->n_given; i++)
		if (strcmp(places->given[i], name) == 0)
			return true;
	return false;
}

struct new_volume *apply_new_volume(const struct apply_places *places, const char *name)
{
	for (size_t i = 0; i < places->n_given; i++)
		if (places->new_volumes[i].size && strcmp(places->given[i], name) == 0)
			return (struct new_volume *)&places->new_volumes[i];
	return NULL;
}

int apply_give(struct apply_places *places, const char name[NAME_BYTES_MAX], const char *where, struct err *e)
{
	if (is_given(places, name) || places->n_given == VOLUMES_MAX)
		return err_set(e, PROTO_E_INVALID,
			       "%s%svolume '%s': another document in this file creates or attaches it", where,
			       where[0] ? ": " : "", name);
	memcpy(places->given[places->n_given++], name, NAME_BYTES_MAX);
	return 0;
}

int apply_find_given(struct api *api, const struct apply_places *places, const char *where, const char *name,
		     uint64_t *ret_size, struct err *e)
{
	struct store_volume old;

	if (apply_check_level(api, 2, "volume", name, DISK_VOLUME, where, e) < 0)
		return e->code;
	if (apply_new_volume(places, name)) {
		*ret_size = apply_new_volume(places, name)->size;
		return 0;
	}
	if (!store_volume(api->store, name, &old))
		return err_set(e, PROTO_E_NOT_FOUND, "%s%svolume '%s' does not exist %s", where, where[0] ? ": " : "",
			       name,
			       is_given(places, name) ? "yet; apply its document first, in a separate file"
						      : "(kedge volume ls)");
	*ret_size = old.grow_to ? old.grow_to : old.size;
	return 0;
}

int apply_refuse_used(struct api *api, const struct store_volume *v, const char *where, struct err *e)
{
	struct store_vm vm;
	char why[200];

	if (strncmp(v->vm, STORE_EXPORT, strlen(STORE_EXPORT)) == 0)
		(void)snprintf(why, sizeof why, "currently exported; run `kedge volume unexport %s` first", v->name);
	else if (store_vm(api->store, v->vm, &vm) && vm.deleting)
		(void)snprintf(why, sizeof why,
			       "attached to VM '%s', which is being deleted; try again when that is complete", v->vm);
	else
		(void)snprintf(why, sizeof why, "attached to VM '%s'; detach the disk or delete that VM first", v->vm);
	return err_set(e, PROTO_E_INVALID, "%s%svolume '%s': %s", where, where[0] ? ": " : "", v->name, why);
}

int apply_check_idle(struct api *api, const struct store_volume *v, const char *where, struct err *e)
{
	struct store_node node;
	struct store_vm vm;

	if (v->vm[0] == '\0' || !store_vm(api->store, v->vm, &vm) || vm.owner == 0 || apply_is_container_root(api, v) ||
	    !store_node(api->store, vm.owner, &node))
		return 0;
	return err_set(e, PROTO_E_CONFLICT,
		       "%s%svolume '%s' is in use by VM '%s'; run `kedge vm stop %s` first, or, if %s is permanently "
		       "off, `kedge node fence-ack %s`",
		       where, where[0] ? ": " : "", v->name, v->vm, v->vm, node.name, node.name);
}

static void pack_time(struct pack *p, const char *key, uint64_t wall)
{
	char text[32];

	clock_format(wall, text, sizeof text);
	pack_kv_str(p, key, wall ? text : NULL);
}

static void tell(const char *disk, bool is_firmware, const struct store_volume *v, struct pack *p)
{
	usec_t now = clock_cluster(), last = v->used ? v->used : v->created;

	pack_map(p);
	pack_kv_str(p, "disk", disk);
	if (is_firmware)
		pack_kv_bool(p, "firmware", true);
	pack_kv_str(p, "volume", v->name);
	pack_time(p, "used", v->used);
	pack_time(p, "created", v->created);
	pack_kv_u64(p, "age_sec", now > last ? (now - last) / USEC_PER_SEC : 0);
	pack_end(p);
}

void apply_tell_taken(struct api *api, const struct msgpack_object *doc, const char *vm, struct pack *p)
{
	const struct msgpack_object *disks = unpack_key(doc, "disks");
	struct store_volume v;

	pack_key(p, "taken");
	pack_array(p);
	for (size_t i = 0; i < unpack_count(disks); i++) {
		char name[NAME_BYTES_MAX], disk[NAME_BYTES_MAX] = "";

		(void)unpack_str(unpack_key(unpack_at(disks, i), "name"), disk, sizeof disk);
		apply_disk_volume(vm, unpack_at(disks, i), name);
		if (store_volume(api->store, name, &v) && v.vm[0] == '\0')
			tell(disk, false, &v, p);
	}
	if (apply_firmware_is_reused(api, doc, vm, &v))
		tell("firmware", true, &v, p);
	pack_end(p);
}

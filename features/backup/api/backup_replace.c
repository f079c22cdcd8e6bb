/* SPDX-License-Identifier: Apache-2.0
 * Creates the volumes that replace a VM's disks in an instant rollback (R11). Each is created as DISK-before-JOB. It
 * exchanges names with the disk when the VM starts, so that the former disk ends up with that name. */
#include "features/backup/api/backups.h"

#include "agent/api/apply/apply.h"
#include "agent/api/apply/apply_place.h"
#include "agent/api/apply/apply_volume.h"
#include "agent/api/kinds.h"
#include "agent/api/objects/effects.h"
#include "agent/api/requests/scope.h"
#include "base/container_names.h"
#include "base/derive.h"
#include "features/backup/skipped.h"
#include "store/vms/protect.h"
#include "store/volumes/fetch.h"
#include "store/volumes/replacement.h"

#include <stdlib.h>
#include <string.h>

/* The placement of a VM's new disks. They all go to the same nodes, if possible those that hold its current disks. */
struct placing {
	struct apply_places places;
	uint32_t beside[REPLICAS_MAX];
};

/* Packs the names of the nodes to which @disk is pinned, as the field `nodes`. */
static void pack_pins(struct api *api, const struct store_volume *disk, struct pack *p)
{
	struct store_node node;

	pack_key(p, "nodes");
	pack_array(p);
	for (size_t i = 0; i < REPLICAS_MAX && disk->nodes[i]; i++)
		if (store_node(api->store, disk->nodes[i], &node))
			pack_str(p, node.name);
	pack_end(p);
}

/* Packs the document of the new volume @name, with the size and the settings of @disk. After the exchange of names, the
 * fields that are not in the volume's row, such as `protect`, apply to the former disk. */
static void pack_document(struct api *api, const struct store_volume *disk, const char *name, struct pack *p)
{
	struct store_node hosts[NODES_MAX];

	pack_map(p);
	pack_kv_str(p, "name", name);
	pack_kv_u64(p, "size", disk->grow_to ? disk->grow_to : disk->size);
	/* With fewer hosts than replicas, the new volume has the default number of replicas until the exchange. */
	if (disk->replicas <= store_hosts(api->store, hosts, NODES_MAX))
		pack_kv_u64(p, "replicas", disk->replicas);
	pack_kv_bool(p, "encrypted", disk->encrypted);
	pack_kv_str(p, "pool", pool_shown(disk->pool));
	if (disk->nodes[0])
		pack_pins(api, disk, p);
	if (store_is_protected(api->store, "vm", disk->vm) || store_is_protected(api->store, "volume", disk->name))
		pack_kv_bool(p, "protect", true);
	pack_end(p);
}

/* Adds the commands that create the volume @name to @c. It gets the project of @disk, and if possible its nodes. */
static int add_volume(struct api *api, const struct store_volume *disk, const char *name, struct placing *placing,
		      struct change *c, struct err *e)
{
	struct buf doc = {0};
	struct unpack u;
	int rc;

	place_add_beside(placing->beside, disk->primary);
	for (const struct store_replica *r = disk->members; r < disk->members + disk->n_members; r++)
		if (!r->leaving)
			place_add_beside(placing->beside, r->node);
	(void)store_project_of(api->store, "volume", disk->name, placing->places.project);
	scope_enter(placing->places.project, c);
	pack_document(api, disk, name, &(struct pack){.out = &doc});
	rc = apply_volume_beside(api, kind_open(&u, &doc), "the new disk", placing->beside, &placing->places, c, e);
	unpack_free(&u);
	buf_free(&doc);
	return rc;
}

/* Returns a new, empty placement, which the caller frees. */
static struct placing *begin_placing(struct api *api)
{
	struct placing *placing = xcalloc(1, sizeof *placing);

	apply_places_begin(api, &placing->places);
	return placing;
}

/* Names and creates the volume that replaces the disk replace->original, and adds @replace to @c. */
static int add_replacement(struct api *api, struct command_restore_replace *replace, struct placing *placing,
			   struct change *c, struct err *e)
{
	struct store_volume disk;

	if (!store_volume_by_id(api->store, replace->original, &disk) || disk.deleting)
		return err_set(e, PROTO_E_NOT_FOUND, "a disk of the VM was deleted");
	(void)name_derive(replace->name, sizeof replace->name, "%s-before-%s", disk.name, replace->job);
	if (add_volume(api, &disk, replace->name, placing, c, e) < 0)
		return e->code;
	change_add(c, &command_restore_replace_type, replace);
	return 0;
}

int backup_add_replacements(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct store_restoring rows[VM_DISKS_MAX];
	struct command_restore_replace replace;
	struct command_restore_fetch fetch = {0};
	struct placing *placing;
	struct message_bin rest;
	size_t used;
	int rc = 0;

	if (!unpack_bin(unpack_key(params, "replace"), &rest.p, &rest.n) ||
	    message_decode_whole(&command_restore_replace_type, rest.p, rest.n, &replace, &used) < 0)
		return err_set(e, PROTO_E_INVALID, "malformed restore request");
	if (store_restoring(api->store, replace.job, rows) > 0) /* the request was repeated */
		return method_backup_applied(api, params, &(struct pack){.out = &c->result}, e);
	memcpy(fetch.job, replace.job, sizeof fetch.job);
	placing = begin_placing(api);
	for (; rc == 0 && rest.n > 0; rest = (struct message_bin){rest.p + used, rest.n - used})
		rc = message_decode_whole(&command_restore_replace_type, rest.p, rest.n, &replace, &used) < 0
			     ? err_set(e, PROTO_E_INVALID, "malformed restore request")
			     : add_replacement(api, &replace, placing, c, e);
	place_repeat_if_awaiting(&placing->places, c);
	free(placing);
	change_add(c, &command_restore_fetch_type, &fetch);
	return rc;
}

int backup_preview_replacements(struct api *api, const struct backup_job *job, struct change *c, struct err *e)
{
	struct placing *placing = begin_placing(api);
	size_t n;
	const struct store_volume *disks = node_disks(api->node, node_find_vm(api->node, job->source.vm), &n);
	struct disk_name names[VM_DISKS_MAX];
	size_t named = store_disk_names(api->store, disks, n, names);
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < n; i++) {
		char name[NAME_BYTES_MAX];

		if (job->disk[0] ? strcmp(job->disk, i < named ? names[i].name : FIRMWARE_DISK) != 0
				 : skipped_volume(api->store, &disks[i]) || container_is_files_volume(disks[i].name))
			continue;
		(void)name_derive(name, sizeof name, "%s-before-JOB", disks[i].name);
		rc = add_volume(api, &disks[i], name, placing, c, e);
		effect_add(c->effects, EFFECT_REPLACE, "volume", disks[i].name,
			   "is replaced by a new volume, and stays as %s", name);
	}
	free(placing);
	return rc;
}

/* SPDX-License-Identifier: Apache-2.0
 * Writes the definition of a VM or a volume, which each restore point stores in addition to the disks. For a VM, it is
 * the map {version, uuid, mac, machine, site, disk_names, disk_ids, vm}, where `vm` is a document in the flat shape
 * (docs/internals/wire.md). Points outlive releases, so keys may be added, but never changed or removed. */
#include "features/backup/drill.h"
#include "store/backups/site_notes.h"
#include "store/database/unreadable.h"

#include "base/derive.h"
#include "features/backup/subject.h"
#include "store/volumes/successor.h"

#include <stdio.h>
#include <string.h>

#define VERSION_PLAIN     1
#define VERSION_ENCRYPTED 2 /* makes older releases refuse the point, not restore it unencrypted */

void definition_copy(const struct msgpack_object *map, const char *skip, struct pack *p)
{
	const struct msgpack_object *key, *value;

	for (size_t i = 0; unpack_pair(map, i, &key, &value); i++) {
		char name[NAME_BYTES_MAX], word[NAME_BYTES_MAX + 2];

		if (!unpack_str(key, name, sizeof name))
			continue;
		(void)snprintf(word, sizeof word, " %s ", name);
		if (strstr(skip, word))
			continue;
		pack_key(p, name);
		pack_copy(p, value);
	}
}

void definition_copy_key(const struct msgpack_object *map, const char *key, struct pack *p)
{
	if (!unpack_key(map, key))
		return;
	pack_key(p, key);
	pack_copy(p, unpack_key(map, key));
}

bool definition_has_text(const struct msgpack_object *map, const char *key, const char *wanted)
{
	char text[NAME_BYTES_MAX];

	return unpack_str(unpack_key(map, key), text, sizeof text) && strcmp(text, wanted) == 0;
}

const struct msgpack_object *definition_open_spec(struct store *store, const char *kind, const char *name,
						  struct buf *stored, struct unpack *u)
{
	if (store_spec(store, kind, name, stored))
		(void)store_unpack(u, stored);
	return u->root;
}

/* ---- writing ---- */

/* Packs the fields of an object's stored spec into the open map of @p. */
static void pack_stored(struct store *store, const char *kind, const char *name, struct pack *p)
{
	struct buf spec = {0};
	struct unpack u = {0};

	definition_copy(definition_open_spec(store, kind, name, &spec, &u), "", p);
	unpack_free(&u);
	buf_free(&spec);
}

/* Packs the fields of the VM's stored spec, and returns its real hardware version. The packed version is at most 3,
 * because earlier releases refuse higher ones. */
static uint64_t pack_stored_vm(struct store *store, const struct store_vm *vm, struct pack *p)
{
	struct buf stored = {0};
	struct unpack u = {0};
	const struct msgpack_object *spec = definition_open_spec(store, "vm", vm->spec.name, &stored, &u);
	uint64_t hardware = 1;

	definition_copy(spec, " hardware ", p);
	if (unpack_u64(unpack_key(spec, "hardware"), &hardware))
		pack_kv_u64(p, "hardware", hardware >= VM_HARDWARE_GENERATION ? VM_HARDWARE_ONE_SOCKET : hardware);
	unpack_free(&u);
	buf_free(&stored);
	return hardware;
}

/* Writes the disk name for @volume: DISK if the volume is named VM.DISK, and otherwise "attached-" and the position
 * @i. */
static void disk_name(const char *vm, const char *volume, size_t i, char ret[NAME_BYTES_MAX])
{
	size_t n = strlen(vm);

	if (strncmp(volume, vm, n) == 0 && volume[n] == '.' && !strchr(volume + n + 1, '.'))
		text_fit(ret, NAME_BYTES_MAX, volume + n + 1);
	else
		(void)snprintf(ret, NAME_BYTES_MAX, BACKUP_ATTACHED_DISK, i);
}

/* Packs the names of the nodes to which the volume @v is pinned, if there are any. */
static void pack_pins(struct store *store, const struct store_volume *v, struct pack *p)
{
	struct store_node node;

	if (!v->nodes[0])
		return;
	pack_key(p, "nodes");
	pack_array(p);
	for (size_t i = 0; i < REPLICAS_MAX; i++)
		if (store_node(store, v->nodes[i], &node))
			pack_str(p, node.name);
	pack_end(p);
}

static void pack_disks(const struct backups_config *config, const struct store_volume *disks, size_t n, struct pack *p)
{
	pack_key(p, "disks");
	pack_array(p);
	for (size_t i = 0; i < n; i++) {
		char name[NAME_BYTES_MAX];

		disk_name(disks[i].vm, disks[i].name, i, name);
		pack_map(p);
		pack_kv_str(p, "name", name);
		pack_kv_str(p, "volume", disks[i].name);
		pack_kv_u64(p, "size", disks[i].size);
		pack_kv_u64(p, "replicas", disks[i].replicas);
		pack_kv_str(p, "image", disks[i].image);
		if (disks[i].encrypted)
			pack_kv_bool(p, "encrypted", true);
		if (disks[i].pool[0]) /* the key `pool` would move an existing disk, or fail without that pool */
			pack_kv_str(p, "preferred_pool", disks[i].pool);
		pack_pins(config->store, &disks[i], p);
		pack_stored(config->store, "volume", disks[i].name, p);
		pack_end(p);
	}
	pack_end(p);
}

/* Packs the cloud-init file @text under @key unless it is empty, and frees @text. */
static void pack_seed(const char *key, struct buf *text, struct pack *p)
{
	if (text->len > 0) {
		pack_key(p, key);
		pack_bin(p, text->data, text->len);
	}
	buf_free(text);
}

/* Packs the key `site` for a member of a recovery plan: its term, its origin and its final point. The two sites use
 * those to decide whose data is newer (docs/internals/sites.md, S2 and S4). */
static void pack_lineage(struct store *store, const char *member, const char *uuid, struct pack *p)
{
	struct site_note note;
	struct site_vm row;

	store_site_vm(store, member, &row);
	if (strcmp(row.uuid, uuid) != 0)
		return;
	pack_key(p, "site");
	pack_map(p);
	pack_kv_u64(p, "term", row.term);
	pack_kv_str(p, "origin", row.origin);
	pack_kv_str(p, "final", row.role == SITE_LEAVING ? row.snapshot : "");
	if (row.role != SITE_ACTIVE && row.is_own)
		pack_kv_bool(p, "was_stopped",
			     store_site_note(store, NOTE_POINT, uuid, &note) && note.flags & NOTE_STOPPED);
	if (row.identity[0])
		pack_kv_str(p, "id", row.identity);
	pack_end(p);
}

/* Packs the name and the serial number of each disk. They are kept outside the VM's document, because earlier releases
 * would pass unknown keys of the document on to apply. */
static void pack_disk_names(struct store *store, const struct store_volume *disks, size_t n, struct pack *p)
{
	pack_key(p, "disk_names");
	pack_array(p);
	for (size_t i = 0; i < n; i++) {
		const struct disk_name d = store_disk_record(store, disks[i].vm, disks[i].name);

		pack_map(p);
		pack_kv_str(p, "name", d.name);
		pack_kv_str(p, "serial", d.serial);
		pack_end(p);
	}
	pack_end(p);
}

/* Packs the ID by which backups know each disk, and whether the first disk was itself restored from a backup. */
static void pack_disk_ids(struct store *store, const struct store_volume *disks, size_t n, struct pack *p)
{
	pack_key(p, "disk_ids");
	pack_array(p);
	for (size_t i = 0; i < n; i++) {
		char origin[VOLUME_NAME_ID];

		store_volume_origin(store, disks[i].id, origin);
		pack_str(p, origin);
	}
	pack_end(p);
	if (n > 0 && strcmp(disks->format, BACKUP_SOURCE_FORMAT) == 0)
		pack_kv_bool(p, "was_restored", true);
}

void definition_pack(const struct backups_config *config, const struct store_vm *vm, struct buf *ret)
{
	struct buf user_data = {0}, meta_data = {0};
	struct pack p = {.out = ret};
	char project[NAME_BYTES_MAX];
	uint64_t hardware;
	size_t n_disks;
	const struct store_volume *disks = node_disks(config->node, vm, &n_disks);

	pack_map(&p);
	pack_kv_u64(&p, "version", encrypted_vm(config->node, vm) ? VERSION_ENCRYPTED : VERSION_PLAIN);
	pack_kv_str(&p, "uuid", vm->spec.uuid);
	pack_kv_str(&p, "mac", vm->mac);
	pack_kv_str(&p, "machine", vm->spec.machine);
	pack_lineage(config->store, vm->spec.name, vm->spec.uuid, &p);
	pack_disk_names(config->store, disks, n_disks, &p);
	pack_disk_ids(config->store, disks, n_disks, &p);
	if (store_is_isolated(config->store, vm->spec.name))
		pack_kv_bool(&p, "is_isolated", true);
	pack_key(&p, "vm");
	pack_map(&p);
	pack_kv_str(&p, "kind", "vm");
	pack_kv_str(&p, "name", vm->spec.name);
	if (store_project_of(config->store, "vm", vm->spec.name, project) && strcmp(project, PROJECT_DEFAULT) != 0)
		pack_kv_str(&p, "project", project);
	pack_kv_u64(&p, "vcpus", vm->spec.vcpus);
	pack_kv_u64(&p, "memory", vm->spec.memory_bytes);
	pack_kv_bool(&p, "run", vm->spec.run);
	pack_kv_u64(&p, "priority", vm->spec.priority);
	pack_kv_str(&p, "kernel", vm->spec.kernel);
	pack_kv_str(&p, "kernel_digest", vm->kernel_digest[0] ? vm->kernel_digest : NULL);
	pack_kv_str(&p, "initrd", vm->spec.initrd);
	pack_kv_str(&p, "initrd_digest", vm->initrd_digest[0] ? vm->initrd_digest : NULL);
	pack_kv_str(&p, "cmdline", vm->spec.cmdline);
	(void)store_vm_seed(config->store, vm->spec.name, &user_data, &meta_data);
	pack_seed("user_data", &user_data, &p);
	pack_seed("meta_data", &meta_data, &p);
	hardware = pack_stored_vm(config->store, vm, &p);
	pack_disks(config, disks, n_disks, &p);
	pack_end(&p);
	hardware_pack_version(hardware, &p);
	pack_end(&p);
}

void definition_pack_volume(const struct backups_config *config, const struct store_volume *v, struct buf *ret)
{
	struct pack p = {.out = ret};
	char project[NAME_BYTES_MAX], member[NAME_BYTES_MAX], uuid[UUID_BYTES];

	site_volume_member(v->name, member);
	site_volume_uuid(config->store, v, uuid);
	pack_map(&p);
	pack_kv_u64(&p, "version", DEFINITION_VERSION);
	pack_lineage(config->store, member, uuid, &p);
	pack_key(&p, "volume");
	pack_map(&p);
	if (store_project_of(config->store, "volume", v->name, project))
		pack_kv_str(&p, "project", project);
	pack_disks(config, v, 1, &p);
	pack_end(&p);
	pack_end(&p);
}

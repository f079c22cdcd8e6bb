/* SPDX-License-Identifier: Apache-2.0
 * Packs the configuration of this cluster for its backup (docs/internals/backups.md).
 *
 * Objects are saved in their stored form, so a new kind or field needs no change here. */
#include "features/backup/rebuild/rebuild.h"
#include "store/vms/rename.h"
#include "store/backups/site_notes.h"
#include "store/volumes/rewinds.h"
#include "store/volumes/successor.h"
#include "store/vms/drill.h"

#include <stdlib.h>
#include <string.h>

/* Packs @bytes under @key unless the buffer is empty, and frees the buffer. */
static void pack_bytes(const char *key, struct buf *bytes, struct pack *p)
{
	if (bytes->len > 0) {
		pack_key(p, key);
		pack_bin(p, bytes->data, bytes->len);
	}
	buf_free(bytes);
}

/* Packs the stored spec, write-only fields or status of the object @key, if the object has that @part. */
static void pack_part(struct store *store, const struct resource_key *key, enum resource_part part, struct pack *p)
{
	static const char *const names[] = {
		[RESOURCE_SPEC] = "spec", [RESOURCE_SECRET] = "secret", [RESOURCE_STATUS] = "status"};
	struct buf bytes = {0};

	(void)store_resource_part(store, key->kind, key->name, part, &bytes);
	pack_bytes(names[part], &bytes, p);
}

/* Opens the map of the object @key, and packs its kind, name and project. The caller closes the map. */
static void begin_object(struct store *store, const struct resource_key *key, struct pack *p)
{
	char project[NAME_BYTES_MAX];

	pack_map(p);
	pack_kv_str(p, "kind", key->kind);
	pack_kv_str(p, "name", key->name);
	if (store_project_of(store, key->kind, key->name, project))
		pack_kv_str(p, "project", project);
}

/* Packs the map `directories`, from a target to the former name under which it stores the backups of a renamed VM or
 * volume. A volume that was renamed before release 0.12 may have that name only in its repository's row. */
static void pack_directories(struct store *store, char (*targets)[NAME_BYTES_MAX], size_t n, const char *name,
			     const char *uuid, struct pack *p)
{
	bool is_open = false;

	for (size_t i = 0; i < n; i++) {
		const struct repository_key key = repository_key(targets[i], uuid);
		char directory[NAME_BYTES_MAX];
		struct store_repository row;

		store_repository_directory(store, &key, directory);
		if (!directory[0] && store_repository(store, &key, &row) && strcmp(row.vm, name) != 0)
			text_fit(directory, sizeof directory, subject_bare_name(row.vm));
		if (!directory[0])
			continue;
		if (!is_open) {
			pack_key(p, "directories");
			pack_map(p);
		}
		is_open = true;
		pack_kv_str(p, targets[i], directory);
	}
	if (is_open)
		pack_end(p);
}

/* Packs where the backups of a VM, volume or image are: the name and ID of its repositories, and the targets that have
 * restore points or are scheduled to get them. */
static void pack_subject(const struct backups *b, const char *name, const char *uuid, struct pack *p)
{
	char targets[BACKUP_TARGETS_MAX][NAME_BYTES_MAX];
	size_t n = store_resource_names(b->config.store, BACKUP_TARGET_KIND, "", targets, BACKUP_TARGETS_MAX);

	pack_kv_str(p, "subject", name);
	pack_kv_str(p, "uuid", uuid);
	if (store_level(b->config.store) < FEATURE_NEWEST_POINTS) /* the previous release does not browse for them */
		pack_directories(b->config.store, targets, n, name, uuid, p);
	pack_key(p, "targets");
	pack_array(p);
	for (size_t i = 0; i < n; i++) {
		struct repository_key key = repository_key(targets[i], uuid);

		if (backup_plan_row(&b->plan, &key)->points > 0 || backup_plan_duty(&b->plan, &key))
			pack_str(p, targets[i]);
	}
	pack_end(p);
}

/* Packs all objects of @kind, except the temporary objects of drills. */
static void pack_kind(struct store *store, const char *kind, struct pack *p)
{
	struct resource_key key = resource_key(kind, "");
	char next[1][NAME_BYTES_MAX];
	struct site_note note;

	while (store_resource_names(store, kind, key.name, next, 1) > 0) {
		key = resource_key(kind, next[0]);
		if (store_is_drill(store, kind, key.name))
			continue;
		begin_object(store, &key, p);
		pack_part(store, &key, RESOURCE_SPEC, p);
		pack_part(store, &key, RESOURCE_SECRET, p);
		pack_part(store, &key, RESOURCE_STATUS, p);
		if (store_site_note(store, kind, key.name, &note) && note.flags & NOTE_COPY)
			pack_kv_bool(p, "is_copy", true);
		if (note.flags & NOTE_DORMANT)
			pack_kv_bool(p, "standby", true);
		pack_key(p, "refs");
		store_pack_references(store, &key, p);
		pack_end(p);
	}
}

/* Packs the entry of @vm: its set, its role between sites, where its data or boot files are, and its definition. */
static void pack_vm(const struct backups *b, const struct store_vm *vm, bool has_second_site, struct pack *p)
{
	struct resource_key key = resource_key("vm", vm->spec.name);
	struct store *store = b->config.store;
	struct buf definition = {0};
	struct store_resource row;
	struct site_vm site;
	size_t n_disks;

	begin_object(store, &key, p);
	if (store_resource(store, key.kind, key.name, &row) && row.owner.kind[0]) {
		pack_kv_str(p, "set", row.owner.name);
		pack_part(store, &key, RESOURCE_STATUS, p);
	}
	if (has_second_site || store_site_role(store, key.name) != SITE_ACTIVE)
		pack_kv_bool(p, "second_site", true);
	store_site_vm(store, key.name, &site);
	if (site.role != SITE_ACTIVE && !site.is_own)
		pack_kv_bool(p, "standby", true);
	(void)node_disks(b->config.node, vm, &n_disks);
	if (n_disks > 0) {
		pack_subject(b, key.name, vm->spec.uuid, p);
	} else {
		pack_kv_str(p, "kernel", vm->kernel_digest);
		pack_kv_str(p, "initrd", vm->initrd_digest);
	}
	pack_key(p, "refs");
	store_pack_references(store, &key, p);
	definition_pack(&b->config, vm, &definition);
	pack_bytes("definition", &definition, p);
	pack_end(p);
}

/* Packs all VMs, except exports, the copies of drills, and VMs that are being deleted. */
static void pack_vms(const struct backups *b, struct pack *p)
{
	size_t n;
	const struct store_vm *vms = node_vms(b->config.node, &n);
	bool *is_replicated = xcalloc(n + 1, sizeof *is_replicated);

	b->site_ops->find_vms(b->config.store, vms, n, is_replicated);
	for (size_t i = 0; i < n; i++)
		if (!vms[i].is_export && !vms[i].deleting && !store_is_drill(b->config.store, "vm", vms[i].spec.name))
			pack_vm(b, &vms[i], is_replicated[i], p);
	free(is_replicated);
}

/* Packs the volumes that are backed up on their own, rather than as disks of a VM. */
static void pack_volumes(const struct backups *b, struct pack *p)
{
	size_t n;
	const struct store_volume *volumes = node_volumes(b->config.node, &n);

	for (size_t i = 0; i < n; i++) {
		char plan[NAME_BYTES_MAX];
		struct buf definition = {0};
		struct resource_key key = resource_key("volume", volumes[i].name);
		struct backup_source source = subject_of_volume(b->config.store, &volumes[i]);

		if (!subject_is_volume(b->config.store, &volumes[i]))
			continue;
		begin_object(b->config.store, &key, p);
		if (store_site_plan_listing(b->config.store, "volumes", key.name, plan) ||
		    store_site_volume_role(b->config.store, key.name) != SITE_ACTIVE)
			pack_kv_bool(p, "second_site", true);
		pack_subject(b, source.vm, source.key.uuid, p);
		definition_pack_volume(&b->config, &volumes[i], &definition);
		pack_bytes("definition", &definition, p);
		pack_end(p);
	}
}

/* Opens the map of the image or boot file @key, and packs its @digest and where its backups are. */
static void begin_file(const struct backups *b, struct resource_key key, const char *digest, struct pack *p)
{
	struct backup_source source = subject_of_image(digest);

	begin_object(b->config.store, &key, p);
	pack_subject(b, source.vm, source.key.uuid, p);
	pack_kv_str(p, "digest", digest);
}

/* Packs all images, and then the shared boot files that are not also images. */
static void pack_files(const struct backups *b, struct pack *p)
{
	struct store_image *images = xcalloc(IMAGES_MAX, sizeof *images);
	size_t n = store_images(b->config.store, images, IMAGES_MAX);
	struct buf digests = {0};

	for (const struct store_image *image = images; image < images + n; image++) {
		begin_file(b, resource_key("image", image->name), image->digest, p);
		pack_kv_u64(p, "bytes", image->bytes);
		pack_kv_u64(p, "size", image->size);
		pack_kv_str(p, "format", image->format);
		pack_kv_u64(p, "copies", image->copies);
		if (store_image_needs_uefi(b->config.store, image->name))
			pack_kv_bool(p, "uefi", true);
		pack_end(p);
	}
	store_shared_files(b->config.store, &digests);
	for (size_t at = 0; at < digests.len; at += DIGEST_BYTES_MAX) {
		const char *digest = (const char *)digests.data + at;
		size_t i = 0;

		while (i < n && strcmp(images[i].digest, digest) != 0)
			i++;
		if (i < n)
			continue;
		begin_file(b, resource_key(REBUILD_FILE, digest), digest, p);
		pack_end(p);
	}
	buf_free(&digests);
	free(images);
}

static void pack_repository(const struct backup_plan *plan, const struct repository_key *key, struct pack *p)
{
	if (store_target_is_builtin(key->target))
		return;
	pack_map(p);
	pack_kv_str(p, "target", key->target);
	pack_kv_str(p, "uuid", key->uuid);
	pack_kv_u64(p, "newest", backup_plan_row(plan, key)->points > 0 ? backup_plan_row(plan, key)->newest : 0);
	pack_kv_bool(p, "scheduled", backup_plan_duty(plan, key) != nullptr);
	pack_end(p);
}

/* Packs the repositories that have points or are scheduled to get them, so that a rebuild notices what it cannot
 * read. */
static void pack_repositories(const struct backup_plan *plan, struct pack *p)
{
	pack_key(p, "repositories");
	pack_array(p);
	for (size_t i = 0; i < plan->n_rows; i++)
		if (plan->rows[i].points > 0)
			pack_repository(plan, &plan->rows[i].key, p);
	for (size_t i = 0; i < plan->n_duties; i++)
		if (backup_plan_row(plan, &plan->duties[i].key)->points == 0)
			pack_repository(plan, &plan->duties[i].key, p);
	pack_end(p);
}

/* Packs when each volume was created and when its user last changed, by the ID that backups know. A volume that has
 * replaced another is younger than its data, so its creation is left out. */
static void pack_volume_times(const struct backups *b, struct pack *p)
{
	size_t n;
	const struct store_volume *volumes = node_volumes(b->config.node, &n);

	pack_key(p, "volumes");
	pack_map(p);
	for (size_t i = 0; i < n; i++) {
		char origin[VOLUME_NAME_ID];

		store_volume_origin(b->config.store, volumes[i].id, origin);
		pack_key(p, origin);
		pack_map(p);
		if (strcmp(origin, volumes[i].id) == 0)
			pack_kv_u64(p, "created", volumes[i].created);
		pack_kv_u64(p, "changed", store_volume_user_changed_at(b->config.store, volumes[i].id));
		pack_end(p);
	}
	pack_end(p);
}

void configuration_pack(const struct backups *b, const char *target, struct pack *p)
{
	pack_kv_u64(p, "level", store_level(b->config.store));
	if (store_level(b->config.store) >= FEATURE_NEWEST_POINTS) {
		pack_kv_str(p, "target", target);
		pack_repositories(&b->plan, p);
		pack_volume_times(b, p);
	}
	guards_pack(b->config.store, p);
	pack_key(p, "objects");
	pack_array(p);
	for (size_t i = 0; kind_at(i); i++)
		if (kind_at(i) != &vm_kind && kind_at(i) != &volume_kind)
			pack_kind(b->config.store, kind_at(i)->name, p);
	pack_files(b, p);
	pack_vms(b, p);
	pack_volumes(b, p);
	pack_end(p);
}

/* SPDX-License-Identifier: Apache-2.0
 * Builds the definition for a restore job of a rebuild. The definition comes from the configuration's backup. The
 * restore point supplies what must match its data: the container image, the boot files and the least size of each
 * disk. */
#include "base/derive.h"
#include "features/backup/rebuild/rebuild.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

struct merge {
	const struct backup_job *job;
	const struct msgpack_object *now, *then; /* the definitions from the configuration, and from the point */
	bool has_other_image;
	struct pack p;
};

bool merge_strings_equal(const struct msgpack_object *a, const struct msgpack_object *b)
{
	char first[REASON_BYTES_MAX] = "", second[REASON_BYTES_MAX] = "";

	(void)unpack_str(a, first, sizeof first);
	(void)unpack_str(b, second, sizeof second);
	return strcmp(first, second) == 0;
}

static bool differ_in(const struct msgpack_object *a, const struct msgpack_object *b, const char *key)
{
	return !merge_strings_equal(unpack_key(a, key), unpack_key(b, key));
}

bool merge_has_other_image(const struct msgpack_object *now, const struct msgpack_object *then)
{
	return unpack_key(now, "container") && unpack_key(then, "container") &&
	       differ_in(unpack_key(now, "container"), unpack_key(then, "container"), "digest");
}

bool merge_has_other_files(const struct msgpack_object *now, const struct msgpack_object *then)
{
	return unpack_is_str(unpack_key(now, "kernel_digest")) &&
	       (differ_in(now, then, "kernel_digest") || differ_in(now, then, "initrd_digest"));
}

static const struct msgpack_object *disk_at(const struct msgpack_object *definition, size_t i)
{
	return unpack_at(unpack_key(definition_document(definition), "disks"), i);
}

/* Packs @disk, which is number @i in the job. Its size is raised to the size in the restore point, where a disk may be
 * larger if the point is newer than the configuration. */
static void pack_disk(struct merge *m, const struct msgpack_object *disk, size_t i)
{
	int position = backup_job_disk(m->job, i);
	uint64_t size = 0, saved = 0;

	(void)unpack_u64(unpack_key(disk, "size"), &size);
	if (position >= 0)
		(void)unpack_u64(unpack_key(disk_at(m->then, (size_t)position), "size"), &saved);
	pack_map(&m->p);
	definition_copy(disk, " size ", &m->p);
	pack_kv_u64(&m->p, "size", size > saved ? size : saved);
	if (m->job->disks[i] == DISK_RESTORED)
		pack_kv_bool(&m->p, "is_restored", true);
	pack_end(&m->p);
}

/* Packs a container's root disk as the restore point defines it, with a volume name that fits the VM's current name. */
static void pack_saved_root(struct merge *m)
{
	char disk[NAME_BYTES_MAX] = "", volume[NAME_BYTES_MAX];

	(void)unpack_str(unpack_key(disk_at(m->then, 0), "name"), disk, sizeof disk);
	(void)name_of_disk(m->job->source.vm, disk, volume);
	pack_map(&m->p);
	definition_copy(disk_at(m->then, 0), " volume ", &m->p);
	pack_kv_str(&m->p, "volume", volume);
	pack_end(&m->p);
}

/* Packs the fields of the VM's document @now, with the boot files and container image of @then if they differ. A VM
 * whose first disk is blank gets `run: false`. */
static void pack_document(struct merge *m, const struct msgpack_object *now, const struct msgpack_object *then)
{
	static const char *const files[] = {"kernel", "kernel_digest", "initrd", "initrd_digest", "cmdline"};
	const struct msgpack_object *image = unpack_key(m->has_other_image ? then : now, "container");
	bool runs = false;

	definition_copy(now, " kernel kernel_digest initrd initrd_digest cmdline run container disks ", &m->p);
	for (size_t i = 0; i < ARRAY_LEN(files); i++)
		definition_copy_key(merge_has_other_files(now, then) ? then : now, files[i], &m->p);
	(void)unpack_bool(unpack_key(now, "run"), &runs);
	pack_kv_bool(&m->p, "run", runs && m->job->disks[0] != DISK_BLANK);
	if (image) {
		pack_key(&m->p, "container");
		pack_map(&m->p);
		definition_copy(unpack_key(now, "container"), " image digest ", &m->p);
		definition_copy_key(image, "image", &m->p);
		definition_copy_key(image, "digest", &m->p);
		pack_end(&m->p);
	}
	pack_key(&m->p, "disks");
	pack_array(&m->p);
	if (m->has_other_image)
		pack_saved_root(m);
	for (size_t i = m->has_other_image; m->job->disks[i]; i++)
		pack_disk(m, disk_at(m->now, i), i);
	pack_end(&m->p);
}

/* Packs the merged definition of a VM. */
static void pack_vm(struct merge *m)
{
	m->has_other_image = merge_has_other_image(unpack_key(m->now, "vm"), unpack_key(m->then, "vm"));
	pack_map(&m->p);
	definition_copy(m->now, " disk_names vm ", &m->p);
	pack_key(&m->p, "disk_names");
	pack_array(&m->p);
	for (size_t i = 0; m->job->disks[i]; i++) {
		pack_map(&m->p);
		definition_copy(unpack_at(unpack_key(i == 0 && m->has_other_image ? m->then : m->now, "disk_names"), i),
				"", &m->p);
		pack_end(&m->p);
	}
	pack_end(&m->p);
	pack_key(&m->p, "vm");
	pack_map(&m->p);
	pack_document(m, unpack_key(m->now, "vm"), unpack_key(m->then, "vm"));
	pack_end(&m->p);
	pack_end(&m->p);
}

/* Packs the definition of the job's volume, if that is among the disks of m->now, which may define a VM or a volume. */
static void pack_volume_if_present(struct merge *m)
{
	char volume[NAME_BYTES_MAX], subject[NAME_BYTES_MAX];

	for (size_t i = 0; unpack_str(unpack_key(disk_at(m->now, i), "volume"), volume, sizeof volume); i++) {
		site_volume_member(volume, subject);
		if (strcmp(subject, m->job->source.vm) != 0)
			continue;
		pack_map(&m->p);
		pack_key(&m->p, "volume");
		pack_map(&m->p);
		definition_copy_key(definition_document(m->now), "project", &m->p);
		pack_key(&m->p, "disks");
		pack_array(&m->p);
		pack_disk(m, disk_at(m->now, i), 0);
		pack_end(&m->p);
		pack_end(&m->p);
		pack_end(&m->p);
		return;
	}
}

int merge_replace(struct task *t, struct buf *encoded, struct opened_point *point)
{
	unpack_free(&point->definition);
	buf_free(&point->encoded);
	point->encoded = *encoded;
	if (encoded->len == 0 || unpack_open(&point->definition, encoded->data, encoded->len) < 0)
		return err_set(&t->error, -EINVAL, "the point has no valid VM definition");
	return 0;
}

int merge_definition(struct task *t, const struct opened_point *configuration, struct opened_point *point)
{
	const struct msgpack_object *objects = unpack_key(configuration->definition.root, "objects");
	bool is_volume = site_is_volume(t->spec.source.vm);
	struct buf encoded = {0};
	struct merge m = {&t->spec, .then = point->definition.root, .p.out = &encoded};

	for (size_t i = 0; i < unpack_count(objects) && encoded.len == 0; i++) {
		const struct rebuild_item item = {.object = unpack_at(objects, i)};
		struct unpack u = {0};

		if (is_volume || definition_has_text(item.object, "uuid", t->spec.source.key.uuid))
			m.now = survey_open_part(&item, "definition", &u);
		if (u.root && is_volume)
			pack_volume_if_present(&m);
		else if (u.root)
			pack_vm(&m);
		unpack_free(&u);
	}
	/* A volume may be restored from a VM's backup. That backup's list of skipped disks numbers the VM's disks, and
	 * does not apply to the volume. */
	if (is_volume && point->show.n_points > 0)
		point->show.points[0].skipped.set = 0;
	return merge_replace(t, &encoded, point);
}

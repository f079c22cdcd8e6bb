/* SPDX-License-Identifier: Apache-2.0
 * Matches the disks of a restore point with those of a VM.
 *
 * A disk whose volume is new to the point has been exchanged, and gets the point's disk of the same name. The other
 * disks get the content of their own volume, whatever their name and position are now. A disk that is left over was
 * added later, and stays as it is. */
#include "features/backup/point_disks.h"

#include "base/container_names.h"
#include "base/derive.h"

#include <errno.h>
#include <string.h>

#define OTHERWISE "use kedge restore --as"

constexpr int NO_DISK = -1;

/* The disks of a point. */
struct saved {
	const struct msgpack_object *disks;
	const struct skipped_disks *skipped;
	struct disk_name names[VM_DISKS_MAX];
	size_t n;
};

/* The disks of a VM, and which of the point's disks each one corresponds to. */
struct present {
	const struct store_volume *disks;
	struct disk_name names[VM_DISKS_MAX];
	int sources[VM_DISKS_MAX];
	uint32_t taken; /* a bit for each position in @sources */
	size_t n;
};

static void read_saved(const struct opened_point *point, struct saved *ret)
{
	ret->disks = unpack_key(unpack_key(point->definition.root, "vm"), "disks");
	ret->skipped = point_skipped(point);
	ret->n = definition_disk_names(point->definition.root, ret->names);
}

static int find_named(const struct disk_name *names, size_t n, const char *name)
{
	for (size_t i = 0; i < n; i++)
		if (strcmp(names[i].name, name) == 0)
			return (int)i;
	return NO_DISK;
}

/* Fails because @owner has no disk @name, and lists the @n @names that it has. */
static int refuse_name(const char *owner, const char *name, const struct disk_name *names, size_t n, struct err *e)
{
	struct skipped_disks all = {};

	for (size_t i = 0; i < n; i++)
		skipped_add(&all, i, names[i].name);
	return err_set(e, -EINVAL, "%s has no disk '%s', but %s", owner, name,
		       n ? skipped_describe(&all).text : "none");
}

static int refuse_skipped(const char *name, struct err *e)
{
	return err_set(e, -EINVAL, "the point leaves out disk '%s', because of `backup: false`; choose another", name);
}

/* ---- matching ---- */

/* Returns whether the volume @v corresponds to @disk of the point: it is the volume that was backed up, or the volume
 * that a restore has created for that disk. The disk with a container's files matches any earlier version of itself,
 * because it belongs to the VM's definition and a rollback leaves it alone. */
static bool is_same_volume(const struct store_volume *v, const struct msgpack_object *disk)
{
	char name[NAME_BYTES_MAX] = "", restored[NAME_BYTES_MAX];

	(void)unpack_str(unpack_key(disk, "name"), name, sizeof name);
	(void)name_of_disk(v->vm, name, restored);
	return definition_has_text(disk, "volume", v->name) || strcmp(v->name, restored) == 0 ||
	       (container_is_files_volume(v->name) && container_is_files(name, CONTAINER_FILES_DISK));
}

/* Returns the first disk of the point that had the volume @v, among those that are not @taken. */
static int find_volume(const struct saved *saved, const struct store_volume *v, uint32_t taken)
{
	for (size_t i = 0; i < saved->n; i++)
		if (!(taken >> i & 1) && is_same_volume(v, unpack_at(saved->disks, i)))
			return (int)i;
	return NO_DISK;
}

static void pair_disk(struct present *now, size_t i, int source)
{
	if (source == NO_DISK || now->taken >> source & 1)
		return;
	CHECK(now->sources[i] == NO_DISK); /* no disk is written twice, and none of the point is read twice */
	now->sources[i] = source;
	now->taken |= 1U << source;
}

/* The firmware's volume goes only by its identity, because an ordinary disk may have its name. */
static void pair_disks(struct store *store, const struct saved *saved, struct present *now)
{
	size_t named = store_disk_names(store, now->disks, now->n, now->names);

	for (size_t i = 0; i < now->n; i++) {
		now->sources[i] = NO_DISK;
		if (i >= named)
			text_fit(now->names[i].name, NAME_BYTES_MAX, FIRMWARE_DISK);
		if (strcmp(now->names[i].name, FIRMWARE_DISK) != 0 && find_volume(saved, &now->disks[i], 0) == NO_DISK)
			pair_disk(now, i, find_named(saved->names, saved->n, now->names[i].name));
	}
	for (size_t i = 0; i < now->n; i++)
		if (now->sources[i] == NO_DISK)
			pair_disk(now, i, find_volume(saved, &now->disks[i], now->taken));
}

/* ---- checking ---- */

/* Fails if the VM lacks a disk that has content in the point. Half of a point may be inconsistent, so the user must ask
 * for that. */
static int check_all_present(const struct saved *saved, const struct present *now, struct err *e)
{
	for (size_t i = 0; i < saved->n; i++)
		if (!(now->taken >> i & 1) && !skipped_has(saved->skipped, i) &&
		    !container_is_files_volume(saved->names[i].volume))
			return err_set(
				e, -EINVAL,
				"the VM lacks disk '%s' of the point; attach volume '%s', roll back single disks "
				"with --disk, or " OTHERWISE,
				saved->names[i].name, saved->names[i].volume);
	return 0;
}

/* Fails unless the VM has the disk @name, and the point has content for it. */
static int check_chosen(const struct saved *saved, const struct present *now, const char *name, struct err *e)
{
	int i = find_named(now->names, now->n, name);

	if (i == NO_DISK)
		return refuse_name("the VM", name, now->names, now->n, e);
	if (container_is_files_volume(now->disks[i].name))
		return err_set(e, -EINVAL, "disk '%s' has the files of the VM's definition; change that instead", name);
	if (now->sources[i] == NO_DISK)
		return err_set(e, -EINVAL, "disk '%s' is not in the point; choose a later one", name);
	return skipped_has(saved->skipped, (size_t)now->sources[i]) ? refuse_skipped(name, e) : 0;
}

/* Fails unless the volume @v can receive @disk of the point. */
static int check_fit(const struct store_volume *v, const struct msgpack_object *disk, struct err *e)
{
	uint64_t size;

	if (!unpack_u64(unpack_key(disk, "size"), &size) || size > v->size)
		return err_set(e, -EINVAL, "volume '%s' is smaller than in the point; enlarge it, or " OTHERWISE,
			       v->name);
	if (encrypted_disk(disk) && !v->encrypted)
		return err_set(e, -EINVAL, "volume '%s' is not encrypted, but was in the point; " OTHERWISE, v->name);
	return 0;
}

/* Decides whether the task writes disk number @i of the VM, and records that in @match. */
static int choose_disk(struct task *t, const struct saved *saved, const struct present *now, size_t i,
		       struct disk_match *match)
{
	const char *only = t->spec.disk;
	int source = now->sources[i];

	if (container_is_files_volume(now->disks[i].name) ||
	    (only[0] && find_named(now->names, now->n, only) != (int)i))
		return 0;
	if (source == NO_DISK)
		skipped_add(&match->added, i, now->names[i].name);
	if (source == NO_DISK || skipped_has(saved->skipped, (size_t)source))
		return 0;
	if (source != (int)i && store_level(t->backups->config.store) < FEATURE_DISK_RESTORE)
		return err_set(&t->error, -EINVAL,
			       "the point has disk '%s' as disk %d; attach it there, or complete the upgrade first",
			       now->names[i].name, source + 1);
	match->written |= 1U << i;
	match->sources[i] = (uint32_t)source;
	return check_fit(&now->disks[i], unpack_at(saved->disks, (size_t)source), &t->error);
}

int point_match_disks(struct task *t, const struct opened_point *point, const struct store_volume *disks, size_t n,
		      struct disk_match *ret)
{
	struct present now = {.disks = disks, .n = n};
	struct saved saved;
	int rc;

	*ret = (struct disk_match){.skipped = *point_skipped(point)};
	if (n > VM_DISKS_MAX)
		return err_set(&t->error, -EINVAL, "disk '%s' is one too many; detach it, or " OTHERWISE,
			       disks[n - 1].name);
	read_saved(point, &saved);
	pair_disks(t->backups->config.store, &saved, &now);
	rc = t->spec.disk[0] ? check_chosen(&saved, &now, t->spec.disk, &t->error)
			     : check_all_present(&saved, &now, &t->error);
	for (size_t i = 0; rc == 0 && i < n; i++)
		rc = choose_disk(t, &saved, &now, i, ret);
	CHECK(rc < 0 || !t->spec.disk[0] || __builtin_popcount(ret->written) == 1);
	return rc;
}

void point_warn_of_unchanged(struct task *t, const struct disk_match *match)
{
	if (match->skipped.set && !t->spec.disk[0])
		task_warn(t, "not rolled back, because of `backup: false`: %s", skipped_describe(&match->skipped).text);
	if (match->added.set)
		task_warn(t, "not rolled back, because the point is older: %s", skipped_describe(&match->added).text);
}

/* ---- one disk as a volume ---- */

/* Packs the definition of a volume with @disk of the VM's @definition. It is a copy, so it is neither protected nor
 * selected by the disk's labels. */
static void pack_as_volume(const struct msgpack_object *definition, const struct msgpack_object *disk, struct pack *p)
{
	pack_map(p);
	definition_copy_key(definition, "version", p);
	pack_key(p, "volume");
	pack_map(p);
	definition_copy_key(unpack_key(definition, "vm"), "project", p);
	pack_key(p, "disks");
	pack_array(p);
	pack_map(p);
	definition_copy(disk, " protect labels ", p);
	pack_end(p);
	pack_end(p);
	pack_end(p);
	pack_end(p);
}

int point_keep_disk(struct task *t, struct opened_point *point)
{
	struct buf encoded = {};
	struct saved saved;
	int i;

	read_saved(point, &saved);
	i = find_named(saved.names, saved.n, t->spec.disk);
	if (i == NO_DISK)
		return refuse_name("the point", t->spec.disk, saved.names, saved.n, &t->error);
	if (skipped_has(saved.skipped, (size_t)i))
		return refuse_skipped(t->spec.disk, &t->error);
	pack_as_volume(point->definition.root, unpack_at(saved.disks, (size_t)i), &(struct pack){.out = &encoded});
	unpack_free(&point->definition);
	buf_free(&point->encoded);
	point->encoded = encoded;
	point->disk = (uint32_t)i;
	if (unpack_open(&point->definition, encoded.data, encoded.len) < 0)
		return err_set(&t->error, -EINVAL, "the point has no valid VM definition");
	return 0;
}

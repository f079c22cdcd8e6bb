/* SPDX-License-Identifier: Apache-2.0
 * Checks whether a VM's disks can be rolled back to a restore point. The check runs before the job is created, and
 * again in the job. */
#include "features/backup/internal.h"

#include "base/container_names.h"
#include "base/derive.h"

#include <errno.h>
#include <string.h>

#define OTHERWISE "use kedge restore --as"

/* Returns whether the volume @v corresponds to @disk of the point: it is the volume that was backed up, or the volume
 * that a restore has created for that disk. The disk with a container's files matches any earlier version of itself,
 * because it belongs to the VM's definition and a rollback leaves it alone. */
static bool is_same_disk(const struct store_volume *v, const struct msgpack_object *disk)
{
	char name[NAME_BYTES_MAX] = "", restored[NAME_BYTES_MAX];

	(void)unpack_str(unpack_key(disk, "name"), name, sizeof name);
	(void)name_of_disk(v->vm, name, restored);
	return definition_has_text(disk, "volume", v->name) || strcmp(v->name, restored) == 0 ||
	       (container_is_files_volume(v->name) && container_is_files(name, CONTAINER_FILES_DISK));
}

static bool is_in_point(const struct store_volume *v, const struct msgpack_object *disks)
{
	for (size_t i = 0; i < unpack_count(disks); i++)
		if (is_same_disk(v, unpack_at(disks, i)))
			return true;
	return false;
}

/* Checks that @v, the VM's disk number @i, can receive @disk of the point. @v is NULL if the VM has no such disk. */
static int compare_disk(const struct store_volume *v, const struct msgpack_object *disk, size_t i, struct err *e)
{
	char volume[NAME_BYTES_MAX] = "";
	uint64_t size;

	(void)unpack_str(unpack_key(disk, "volume"), volume, sizeof volume);
	if (!v || !is_same_disk(v, disk))
		return err_set(e, -EINVAL, "the point has volume '%s' as disk %zu; attach it there, or " OTHERWISE,
			       volume, i + 1);
	if (container_is_files_volume(v->name))
		return 0;
	if (!unpack_u64(unpack_key(disk, "size"), &size) || size > v->size)
		return err_set(e, -EINVAL, "volume '%s' is smaller than in the point; enlarge it, or " OTHERWISE,
			       v->name);
	if (encrypted_disk(disk) && !v->encrypted)
		return err_set(e, -EINVAL, "volume '%s' is not encrypted, but was in the point; " OTHERWISE, v->name);
	return 0;
}

/* Returns whether the rollback would overwrite the disks of an isolated VM, which are evidence, without a safety
 * snapshot. That snapshot is skipped if the caller accepts data loss. Disks that an earlier rollback has partly
 * overwritten are no longer evidence. */
static bool would_destroy_evidence(const struct task *t, const struct opened_point *point,
				   const struct store_volume *disks, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (store_volume_is_restoring(&disks[i]))
			return false;
	return t->spec.accept_loss && !(point->show.n_points > 0 && point->show.points[0].lost_bytes) &&
	       store_is_isolated(t->backups->config.store, t->spec.source.vm);
}

/* Returns -EINVAL if a failed rollback has left a disk incomplete, and the point leaves that disk out. Only a point
 * with the disk's content can complete it. */
static int check_skipped(const struct opened_point *point, const struct store_volume *disks, size_t n, struct err *e)
{
	for (size_t i = 0; i < n; i++)
		if (skipped_has(point_skipped(point), i) && store_volume_is_restoring(&disks[i]))
			return err_set(e, -EINVAL,
				       "volume '%s' is incomplete, and the point leaves it out; roll back to a "
				       "snapshot " SAFETY_PREFIX "* first",
				       disks[i].name);
	return 0;
}

int rollback_compare_cb(struct task *t, void *opened_point)
{
	const struct opened_point *point = opened_point;
	const struct msgpack_object *saved = unpack_key(unpack_key(point->definition.root, "vm"), "disks");
	const struct store_vm *vm = node_find_vm(t->backups->config.node, t->spec.source.vm);
	const struct store_volume *disks;
	size_t n;

	if (!vm || strcmp(vm->spec.uuid, t->spec.source.key.uuid) != 0)
		return err_set(&t->error, -EINVAL, "the VM was deleted");
	disks = node_disks(t->backups->config.node, vm, &n);
	if (would_destroy_evidence(t, point, disks, n))
		return err_set(
			&t->error, -EINVAL,
			"the VM is isolated, and its disks are evidence; omit --accept-data-loss, or reconnect it");
	for (size_t i = 0; i < n; i++)
		if (!is_in_point(&disks[i], saved))
			return err_set(&t->error, -EINVAL, "disk '%s' is not in the point; %s, or " OTHERWISE,
				       disks[i].name,
				       disks[i].disk == VM_FIRMWARE_DISK ? "turn off UEFI and the TPM" : "detach it");
	for (size_t i = 0; i < unpack_count(saved); i++)
		if (compare_disk(i < n ? &disks[i] : NULL, unpack_at(saved, i), i, &t->error) < 0)
			return -EINVAL;
	if (n > unpack_count(saved) || n > VM_DISKS_MAX)
		return err_set(&t->error, -EINVAL, "disk '%s' is one too many; detach it, or " OTHERWISE,
			       disks[n - 1].name);
	return check_skipped(point, disks, n, &t->error);
}

/* Reads the point, and compares it with the VM. On failure, t->error has the code and the text for the API's answer. */
static int check(struct task *t)
{
	struct opened_point point = {0};
	int rc = task_await_entry(t, t->query.index);

	if (rc == 0)
		rc = point_open(t, &point);
	if (rc == 0)
		rc = task_call(t, rollback_compare_cb, &point);
	point_close(&point);
	if (rc == -ECANCELED)
		(void)err_set(&t->error, rc, "the point could not be read in time; try again");
	if (rc < 0) {
		(void)err_wrap(&t->error, rc, "roll back VM '%s'", t->spec.source.vm);
		t->error.code = rc == -ECANCELED || rc == -EAGAIN ? PROTO_E_TIMED_OUT : PROTO_E_CONFLICT;
	}
	return rc;
}

void rollback_precheck(struct task *t)
{
	if (check(t) != -EINVAL)
		t->error = (struct err){0};
}

void rollback_dry_run(struct task *t)
{
	struct pack p = {.out = &t->answer};

	if (check(t) < 0)
		return;
	pack_map(&p);
	pack_end(&p);
}

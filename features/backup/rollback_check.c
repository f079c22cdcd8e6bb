/* SPDX-License-Identifier: Apache-2.0
 * Checks whether a VM's disks can be rolled back to a restore point. The check runs before the job is created, and
 * again in the job. */
#include "features/backup/point_disks.h"

#include "base/container_names.h"
#include "features/backup/results.h"

#include <errno.h>
#include <string.h>

/* Returns whether the rollback takes no safety snapshot because the caller accepts data loss. Disks that an earlier
 * rollback has partly overwritten get none in any case. */
static bool discards_content(const struct task *t, const struct opened_point *point, const struct store_volume *disks,
			     size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (store_volume_is_restoring(&disks[i]))
			return false;
	return t->spec.accept_loss && !(point->show.n_points > 0 && point->show.points[0].lost_bytes);
}

/* Returns -EINVAL if a failed rollback has left a disk incomplete, and this one would not write that disk. Only a point
 * with the disk's content can complete it. */
static int check_unwritten(const struct disk_match *match, const struct store_volume *disks, size_t n, struct err *e)
{
	for (size_t i = 0; i < n; i++)
		if (!(match->written >> i & 1) && store_volume_is_restoring(&disks[i]) &&
		    !container_is_files_volume(disks[i].name))
			return err_set(e, -EINVAL,
				       "volume '%s' is incomplete, and the rollback leaves it out; roll back to a "
				       "snapshot " SAFETY_PREFIX "* first",
				       disks[i].name);
	return 0;
}

/* One disk is never rolled back without a safety snapshot. If that rollback failed, no snapshot could be taken any
 * more, and the next one would overwrite the other disks unsaved. */
int rollback_compare(struct task *t, const struct opened_point *point, struct disk_match *ret)
{
	const struct store_vm *vm = node_find_vm(t->backups->config.node, t->spec.source.vm);
	const struct store_volume *disks;
	size_t n;

	if (!vm || strcmp(vm->spec.uuid, t->spec.source.key.uuid) != 0)
		return err_set(&t->error, -EINVAL, "the VM was deleted");
	disks = node_disks(t->backups->config.node, vm, &n);
	if (discards_content(t, point, disks, n) && store_is_isolated(t->backups->config.store, t->spec.source.vm))
		return err_set(
			&t->error, -EINVAL,
			"the VM is isolated, and its disks are evidence; omit --accept-data-loss, or reconnect it");
	if (discards_content(t, point, disks, n) && t->spec.disk[0])
		return err_set(&t->error, -EINVAL,
			       "--disk always saves the current content; omit --accept-data-loss, and use --instant if "
			       "the target is full or read-only");
	return point_match_disks(t, point, disks, n, ret) < 0 ? -EINVAL : check_unwritten(ret, disks, n, &t->error);
}

struct comparison {
	struct opened_point point;
	struct disk_match match;
};

static int compare_cb(struct task *t, void *arg)
{
	struct comparison *c = arg;

	return rollback_compare(t, &c->point, &c->match);
}

static int match_again_cb(struct task *t, void *arg)
{
	const struct node *node = t->backups->config.node;
	const struct store_vm *vm = node_find_vm(node, t->spec.source.vm);
	struct comparison *c = arg;
	size_t n = 0;
	const struct store_volume *disks = vm ? node_disks(node, vm, &n) : nullptr;

	return vm ? point_match_disks(t, &c->point, disks, n, &c->match) : -ENOENT;
}

void rollback_repeat_warning(struct task *t)
{
	struct comparison c = {};

	if (!t->spec.disk[0] && point_open(t, &c.point) == 0 && task_call(t, match_again_cb, &c) == 0)
		point_warn_of_unchanged(t, &c.match);
	point_close(&c.point);
}

/* Reads the point, and compares it with the VM. On failure, t->error has the code and the text for the API's answer. */
static int check(struct task *t)
{
	struct comparison c = {};
	int rc = task_await_entry(t, t->query.index);

	if (rc == 0)
		rc = point_open(t, &c.point);
	if (rc == 0)
		rc = task_call(t, compare_cb, &c);
	if (rc == 0)
		point_warn_of_unchanged(t, &c.match);
	point_close(&c.point);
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
	if (check(t) == 0)
		result_encode(&point_job_result, &(struct point_job){.warning = t->warning}, &t->answer);
}

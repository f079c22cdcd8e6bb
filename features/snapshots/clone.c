/* SPDX-License-Identifier: Apache-2.0
 * Clones a VM by taking a hidden snapshot and restoring it. Tidying (upkeep.c) deletes that snapshot once the job has
 * ended, whether or not it succeeded. */
#include "features/snapshots/builtin.h"
#include "features/backup/freezing.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

int builtin_find_point(struct task *t, const char *name)
{
	struct operation list = {.task = t, .request = {.operation = REPOSITORY_LIST, .query.named = true}};
	struct store_repository row;
	int rc = repository_row(t, &row);

	if (rc == 0 && row.points > 0)
		rc = operation_run(&list);
	for (size_t i = 0; i < list.n_points; i++) {
		if (strcmp(list.points[i].name, name) != 0)
			continue;
		memcpy(t->spec.point, list.points[i].id, sizeof t->spec.point);
		freezing_recall_warning(t, &list.points[i]);
	}
	operation_close(&list);
	return rc;
}

/* [loop] Fails with -EINVAL if the job has already begun to restore disks. It must not take a new snapshot then,
 * because all disks of the clone must come from the same snapshot. */
static int check_not_started_cb(struct task *t, void *)
{
	struct store_restoring rows[VM_DISKS_MAX];

	if (store_restoring(t->backups->config.store, t->job.id, rows) == 0)
		return 0;
	return err_set(&t->error, -EINVAL, "the point of the clone was lost; repeat the command");
}

int builtin_clone(struct task *t)
{
	char name[NAME_BYTES_MAX];
	int rc;

	(void)snprintf(name, sizeof name, "clone:%.40s", t->job.id);
	rc = builtin_find_point(t, name);
	if (rc == 0 && !t->spec.point[0]) {
		rc = task_call(t, check_not_started_cb, NULL);
		if (rc == 0)
			rc = take_point(t, name);
		memcpy(t->spec.point, t->taken, sizeof t->spec.point);
		if (rc == 0 && !t->spec.point[0]) /* take_point() only completed an earlier attempt's snapshot */
			rc = builtin_find_point(t, name);
	}
	if (rc == 0 && !t->spec.point[0])
		rc = err_set(&t->error, -EAGAIN, "the point of the clone is not listed");
	return rc < 0 ? rc : restore_run(t);
}

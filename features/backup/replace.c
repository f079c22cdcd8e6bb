/* SPDX-License-Identifier: Apache-2.0
 * A rollback with --instant (docs/internals/instant-restore.md, R11). The job creates a new volume for each disk of the
 * point, and then continues as an instant restore. The log entry that starts the VM also exchanges the new volumes for
 * the VM's disks. */
#include "features/backup/point_disks.h"

#include "store/volumes/replacement.h"

#include <errno.h>
#include <string.h>

struct selection {
	struct opened_point point;
	struct disk_match match;
	struct buf commands; /* one struct command_restore_replace for each disk, with an empty name */
};

/* Checks that the VM fits the point, and appends a command for each disk to replace. */
static int select_cb(struct task *t, void *arg)
{
	const struct node *node = t->backups->config.node;
	struct selection *s = arg;
	const struct store_volume *disks;
	size_t n;

	if (rollback_compare(t, &s->point, &s->match) < 0)
		return -EINVAL;
	disks = node_disks(node, node_find_vm(node, t->spec.source.vm), &n);
	for (size_t i = 0; i < n; i++) {
		struct command_restore_replace replace = {.attempt = t->job.attempt, .disk = s->match.sources[i]};

		if (!(s->match.written >> i & 1))
			continue;
		memcpy(replace.job, t->job.id, sizeof replace.job);
		memcpy(replace.original, disks[i].id, sizeof replace.original);
		message_encode(&command_restore_replace_type, &replace, &s->commands);
	}
	return s->commands.len > 0 ? 0 : err_set(&t->error, -EINVAL, "the point leaves out all disks; choose another");
}

/* Creates the new volumes that will replace the VM's disks. */
static int create_volumes(struct task *t)
{
	struct selection s = {0};
	int rc = point_open(t, &s.point);

	if (rc == 0)
		rc = task_call(t, select_cb, &s);
	if (rc == 0)
		point_warn_of_unchanged(t, &s.match);
	point_close(&s.point);
	if (rc == 0) {
		rc = task_change(t, "backup.define", ARGS(ARG_BIN("replace", s.commands.data, s.commands.len)));
		rc = rc < 0 && rc != -ECANCELED ? -EINVAL : rc;
	}
	buf_free(&s.commands);
	return rc;
}

enum stage { STAGE_NEW, STAGE_CREATED, STAGE_EXCHANGED };

/* Determines from the store how far the job has got, and writes the enum stage to @arg. */
static int stage_cb(struct task *t, void *arg)
{
	struct store_restoring rows[VM_DISKS_MAX];
	size_t n = store_restoring(t->backups->config.store, t->job.id, rows);

	*(enum stage *)arg = n == 0 ? STAGE_NEW : store_is_replacement(&rows[0]) ? STAGE_CREATED : STAGE_EXCHANGED;
	return 0;
}

int replace_run(struct task *t)
{
	enum stage stage = STAGE_NEW;
	int rc = task_call(t, stage_cb, &stage);

	CHECK(t->spec.instant); /* R11: otherwise restore_fill() would copy all data instead of writing the maps */
	if (rc == 0 && stage == STAGE_NEW)
		rc = create_volumes(t);
	if (rc == 0)
		rc = stage == STAGE_EXCHANGED ? instant_fetch(t) : restore_fill(t, stage == STAGE_CREATED);
	if (rc == 0 && stage != STAGE_NEW)
		rollback_repeat_warning(t);
	if (rc == -EINVAL && task_call(t, stage_cb, &stage) == 0 && stage != STAGE_EXCHANGED)
		(void)err_wrap(&t->error, rc, "the disks are unchanged");
	return rc;
}

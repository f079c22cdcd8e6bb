/* SPDX-License-Identifier: Apache-2.0
 * Saves a standby's disks in the built-in storage before a test (S7). If the update after the test fails, for example
 * because the target is lost, the disks are restored from that snapshot. Meanwhile, the `origin` of the standby's row
 * names the backup that the snapshot holds. */
#include "features/snapshots/builtin.h"
#include "features/second_site/internal.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

/* Returns true if the standby's disks hold no complete backup, and a snapshot was taken before its test. */
static bool may_revert(const struct site_vm *row)
{
	return row->role >= SITE_STANDBY && !row->is_own && !row->point[0] && row->origin[0];
}

bool sites_need_snapshot(struct store *store, const char *vm)
{
	struct site_vm row;

	store_site_vm(store, vm, &row);
	return row.request == SITE_TEST || may_revert(&row);
}

/* Points the task at the member's repository in the built-in storage. Stores in @ret_name the name of the snapshot that
 * holds the other site's backup @point. */
static void use_builtin(struct standby_sync *p, const char *point, char ret_name[NAME_BYTES_MAX])
{
	struct backup_source *source = &p->task->spec.source;

	source->key = repository_key(BUILTIN_TARGET, p->row.uuid);
	text_fit(source->cluster, sizeof source->cluster, p->task->backups->config.cluster);
	memcpy(source->vm, p->row.vm, sizeof source->vm);
	(void)snprintf(ret_name, NAME_BYTES_MAX, "test:%.40s", point);
}

int test_snapshot_take(struct standby_sync *p)
{
	char name[NAME_BYTES_MAX];
	int rc;

	CHECK(p->row.point[0] && !p->row.is_own); /* S7: the snapshot stands for a backup of the other site */
	use_builtin(p, p->row.point, name);
	rc = take_point(p->task, name);
	p->task->gen = 0;
	if (rc < 0)
		return err_wrap(&p->task->error, rc, "take the plan's test-snapshot");
	memcpy(p->row.origin, p->row.point, sizeof p->row.origin);
	return 0;
}

/* Restores the standby from the snapshot taken before its test. Does nothing if that snapshot is gone. */
static int revert(struct standby_sync *p)
{
	char name[NAME_BYTES_MAX];
	int rc;

	use_builtin(p, p->row.origin, name);
	p->task->spec.point[0] = '\0';
	rc = builtin_find_point(p->task, name);
	if (rc < 0 || !p->task->spec.point[0])
		return rc;
	point_close(&p->point);
	rc = standby_sync_open_point(p);
	if (rc < 0)
		return rc;
	memcpy(p->newest.id, p->row.origin, sizeof p->newest.id);
	p->newest.time = p->row.point_time;
	p->plan.n_networks = 0; /* map no networks: the snapshot's definition already has this site's */
	return update_standby(p);
}

int test_snapshot_fall_back(struct standby_sync *p, int rc)
{
	struct err cause = p->task->error;
	int reverted;

	if (rc >= 0 || rc == -EREMOTE || rc == -ECANCELED || !may_revert(&p->row))
		return rc;
	reverted = revert(p);
	if (reverted < 0)
		return err_wrap(&p->task->error, reverted, "%.100s; return to the test-snapshot", cause.text);
	p->task->error = cause;
	return rc;
}

/* SPDX-License-Identifier: Apache-2.0
 * Enforces a project's quota for snapshots. A snapshot's size is known only after it was taken, so the last snapshot
 * may exceed the quota. */
#include "features/snapshots/builtin.h"
#include "store/vms/protect.h"
#include "store/objects/project.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

/* Returns the snapshot quota of @project in bytes, or 0 if it has none. */
static uint64_t quota_of(struct store *store, const char *project)
{
	struct buf stored = {0};
	struct unpack u = {0};
	const struct msgpack_object *spec = definition_open_spec(store, PROJECT_KIND, project, &stored, &u);
	uint64_t bytes = 0;

	(void)unpack_u64(unpack_key(unpack_key(spec, "quota"), "snapshots"), &bytes);
	unpack_free(&u);
	buf_free(&stored);
	return bytes;
}

/* Returns the bytes that the built-in snapshots of @project take, counting one copy of each. */
static uint64_t used_by(struct store *store, const char *project)
{
	struct store_repository *rows;
	size_t n = store_repositories(store, &rows);
	uint64_t bytes = 0;

	for (size_t i = 0; i < n; i++)
		if (store_target_is_builtin(rows[i].key.target) && strcmp(rows[i].project, project) == 0)
			bytes += rows[i].stored_bytes;
	free(rows);
	return bytes;
}

/* [loop] Fails with -EINVAL if the project of the task's VM has reached its snapshot quota. An isolated VM is exempt,
 * because its snapshot is evidence of an incident. */
static int check_cb(struct task *t, void *)
{
	struct store *store = t->backups->config.store;
	char project[NAME_BYTES_MAX];
	uint64_t quota = store_project_of(store, "vm", t->spec.source.vm, project) ? quota_of(store, project) : 0;
	uint64_t used = quota ? used_by(store, project) : 0;

	if (quota == 0 || used < quota || store_is_isolated(store, t->spec.source.vm))
		return 0;
	t->is_target_full = true; /* a policy then still applies its retention, which frees space */
	return err_set(
		&t->error, -EINVAL,
		"project '%s' has reached its quota for snapshots (%llu of %llu MiB); delete some, or have it raised",
		project, (unsigned long long)(used >> 20), (unsigned long long)(quota >> 20));
}

int builtin_check_quota(struct task *t)
{
	int rc = builtin_is_snapshot(t) ? task_call(t, check_cb, NULL) : 0;

	if (rc == -EINVAL)
		repository_note(t, BACKUP_FAILED, t->error.text);
	return rc;
}

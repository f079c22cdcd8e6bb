/* SPDX-License-Identifier: Apache-2.0
 * Deletes the repositories of erased VM set members, deleted volumes and removed images, once a policy's keep-erased
 * time has passed.
 *
 * A VM's name only makes its repository a candidate. The newest point must also show that the VM was a member of the
 * set. A repository with a named snapshot is never deleted. Nor is one whose newest point was taken under a longer
 * keep-erased that has not passed, or under none (B26). */
#include "features/backup/internal.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define ROUND_EVERY         (3600 * USEC_PER_SEC)
#define CLOCK_TRUSTED_AFTER (6 * ROUND_EVERY) /* the time since the clock was last set, or kedged started */

bool backups_find_set(const struct backups *b, const struct store_repository *row, char ret[NAME_BYTES_MAX])
{
	const char *hyphen = strrchr(row->vm, '-');
	struct store_resource set;

	if (!hyphen || !hyphen[1] || hyphen[1 + strspn(hyphen + 1, "0123456789")] ||
	    store_target_is_builtin(row->key.target) || subject_exists(b->config.store, b->config.node, row))
		return false;
	(void)snprintf(ret, NAME_BYTES_MAX, "%.*s", (int)(hyphen - row->vm), row->vm);
	return store_resource(b->config.store, BACKUP_SET_KIND, ret, &set) &&
	       (!row->project[0] || strcmp(row->project, set.project) == 0);
}

struct round {
	size_t next;              /* the next row to check; a row that moves waits for the next round */
	char set[NAME_BYTES_MAX]; /* the VM set of the current candidate; "" for other subjects */
};

/* Returns whether @row may have expired: its subject is gone, and its last backup attempt is older than keep-erased.
 * Nothing expires soon after the clock was set, because the new time may be wrong. */
static bool is_candidate(const struct backups *b, const struct store_repository *row, struct round *round)
{
	usec_t keep = backup_keeps_erased(&b->plan, row->key.target), steady = clock_boottime() - b->expiry.clock_set;

	round->set[0] = '\0';
	if (!keep || clock_cluster() < row->attempted + keep || (steady < keep && steady < CLOCK_TRUSTED_AFTER))
		return false;
	if (subject_kind(row->key.uuid) == SUBJECT_IMAGE ||
	    (subject_kind(row->key.uuid) == SUBJECT_VOLUME && b->plan.level >= FEATURE_DISK_RESTORE))
		return !subject_exists(b->config.store, b->config.node, row);
	return backups_find_set(b, row, round->set);
}

/* Sets t->spec to the next candidate that may be deleted. Returns -ENOENT at the end of the round. */
static int next_cb(struct task *t, void *arg)
{
	const struct backups *b = t->backups;
	struct round *round = arg;

	while (round->next < b->plan.n_rows) {
		const struct store_repository *row = &b->plan.rows[round->next++];

		if (!is_candidate(b, row, round) || backups_check_destroy(b, "", row, NULL) < 0)
			continue;
		t->spec = (struct backup_job){.source.key = row->key};
		text_fit(t->spec.source.cluster, sizeof t->spec.source.cluster, b->config.cluster);
		memcpy(t->spec.source.vm, row->vm, sizeof row->vm);
		memcpy(t->spec.point, row->newest_point, sizeof t->spec.point);
		return 0;
	}
	return -ENOENT;
}

/* Returns -EEXIST if a volume of the point's VM still exists. A VM set may keep the disks of its deleted members. */
static int check_erased_cb(struct task *t, void *arg)
{
	const struct opened_point *point = arg;
	const struct msgpack_object *disks = unpack_key(unpack_key(point->definition.root, "vm"), "disks");
	char name[NAME_BYTES_MAX];
	struct store_volume v;

	for (size_t i = 0; i < unpack_count(disks); i++)
		if (unpack_str(unpack_key(unpack_at(disks, i), "volume"), name, sizeof name) &&
		    store_volume(t->backups->config.store, name, &v))
			return -EEXIST;
	return 0;
}

/* Returns whether the keep-erased under which the newest point of @list was taken has passed. */
static bool has_served_its_time(const struct operation *list)
{
	uint64_t keep_sec = list->n_points ? list->points[list->n_points - 1].keep_erased_sec : 0;
	usec_t now = clock_cluster();

	return keep_sec && now >= list->row.attempted && (now - list->row.attempted) / USEC_PER_SEC >= keep_sec;
}

/* Returns whether the candidate repository has expired, has no named snapshot and, with a @set, belongs to an erased
 * member of that set. */
static bool is_disposable(struct task *t, const char *set)
{
	struct operation list = {.task = t,
				 .request = {.operation = REPOSITORY_LIST, .query = {.newest = 1, .named = true}}};
	struct opened_point point;
	bool disposable = point_open(t, &point) == 0 && operation_run(&list) == 0 && has_served_its_time(&list);
	const struct msgpack_object *labels = unpack_key(unpack_key(point.definition.root, "vm"), "labels");

	for (size_t i = 0; i < list.n_points; i++)
		disposable &= !list.points[i].name[0];
	if (disposable && set[0])
		disposable =
			definition_has_text(labels, BACKUP_SET_KIND, set) && task_call(t, check_erased_cb, &point) == 0;
	operation_close(&list);
	point_close(&point);
	return disposable;
}

/* The task body: creates a destroy job for each expired repository. */
static void expire(struct task *t)
{
	struct round round = {0};
	char id[NAME_BYTES_MAX];

	while (!t->control.cancel && task_call(t, next_cb, &round) == 0)
		if ((!t->spec.point[0] || is_disposable(t, round.set)) &&
		    backup_job_start(t, BACKUP_JOB_DESTROY, &(struct backup_job){.source = t->spec.source}, id) < 0)
			return;
}

void expiry_step(struct backups *b, usec_t now)
{
	int64_t offset = (int64_t)(clock_cluster() - now);
	usec_t every = USEC_INFINITY;

	if (llabs(offset - b->expiry.clock_offset) > (int64_t)CLOCK_DIFFERS)
		b->expiry.clock_set = now;
	b->expiry.clock_offset = offset;
	for (size_t i = 0; i < b->plan.n_policies; i++)
		if (b->plan.policies[i].keep_erased && b->plan.policies[i].keep_erased < every)
			every = b->plan.policies[i].keep_erased;
	if (every == USEC_INFINITY || !node_leads(b->config.node) ||
	    now < b->expiry.began + (every < ROUND_EVERY ? every : ROUND_EVERY))
		return;
	for (const struct task *t = b->tasks; t; t = t->next)
		if (t->run == expire)
			return;
	b->expiry.began = now;
	backups_start_query(b, NULL, &(struct backup_query){.time_max = ROUND_EVERY}, expire);
}

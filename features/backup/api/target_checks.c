/* SPDX-License-Identifier: Apache-2.0
 * The standby check of backup targets, which tests whether this host could continue the backups of a failed host.
 *
 * A trial is one such test. It looks for an existing repository, which reveals an empty mount point, and then writes a
 * file. A backup runs on the primary of the disks, so every surviving host with replicas of an affected VM or volume
 * must pass. */
#include "agent/api/standby/checks.h"
#include "features/backup/api/feature.h"
#include "features/backup/internal.h"
#include "store/backups/verified.h"

#include "base/codec.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define TRIAL_TIME_MAX (60 * USEC_PER_SEC)
/* A trial retries a failed request to the target for this many seconds. */
#define PATIENCE_SEC 5

/* Returns the oldest repository on @target that has restore points, or NULL. A trial expects to find it there. */
static const struct store_repository *oldest_repository(const struct store_repository *rows, size_t n,
							const char *target)
{
	const struct store_repository *oldest = NULL;

	for (const struct store_repository *row = rows; row < rows + n; row++)
		if (row->points > 0 && strcmp(row->key.target, target) == 0 &&
		    (!oldest || row->created < oldest->created))
			oldest = row;
	return oldest;
}

/* Returns the revision of the object @name, or 0 if it does not exist. */
static uint64_t revision_of(struct api *api, const char *kind, const char *name)
{
	struct store_resource row;

	return name[0] && store_resource(api->store, kind, name, &row) ? row.revision : 0;
}

/* Copies a string @field of an object's stored spec to @ret; "" if the object or the field is missing. */
static void read_field(struct api *api, const char *kind, const char *name, const char *field, char ret[NAME_BYTES_MAX])
{
	struct buf stored = {0};
	struct unpack u = {0};

	if (!unpack_str(unpack_key(definition_open_spec(api->store, kind, name, &stored, &u), field), ret,
			NAME_BYTES_MAX))
		ret[0] = '\0';
	unpack_free(&u);
	buf_free(&stored);
}

/* Lists the targets to check: those of backup policies, because only they get backups without a user's request. A new
 * trial is due when the target or its secret changes, and when the target gets its first restore point. */
static void list_targets(struct api *api, const char *kind, struct standby_objects *all)
{
	char policies[BACKUP_POLICIES_MAX][NAME_BYTES_MAX], target[NAME_BYTES_MAX], secret[NAME_BYTES_MAX];
	size_t n = store_resource_names(api->store, BACKUP_POLICY_KIND, "", policies, BACKUP_POLICIES_MAX);

	for (size_t i = 0; i < n; i++) {
		uint64_t inputs[3];

		read_field(api, BACKUP_POLICY_KIND, policies[i], "target", target);
		inputs[0] = revision_of(api, kind, target);
		if (inputs[0] == 0)
			continue;
		read_field(api, kind, target, "secret", secret);
		inputs[1] = revision_of(api, secret_kind.name, secret);
		inputs[2] = store_target_has_points(api->store, target);
		standby_add(all, target, fnv64(FNV64_START, inputs, sizeof inputs));
	}
}

/* ---- trials: testing a target from this host ---- */

/* [loop] Reports the result of the task's trial. @arg points to its return code. */
static int end_cb(struct task *t, void *arg)
{
	char cause[sizeof t->error.text + 32];
	int rc = *(const int *)arg;

	(void)snprintf(cause, sizeof cause, "cannot use it: %s", rc == -ECANCELED ? "no response" : t->error.text);
	standby_trial_end(t->trial, rc < 0 ? REHEARSAL_FAILED : REHEARSAL_PASSED, rc < 0 ? cause : NULL);
	return 0;
}

/* [worker] Runs one operation of kedge-backup on @path, or on the task's repository if @path is NULL. */
static int run_operation(struct task *t, enum repository_operation operation, const char *path)
{
	struct operation op = {
		.task = t, .request = {.operation = operation, .patience_sec = PATIENCE_SEC}, .path = path};
	int rc = operation_run(&op);

	operation_close(&op);
	return rc;
}

/* [worker] Performs a trial: looks for the known repository, if there is one, and then writes a test file. */
static void trial_run(struct task *t)
{
	int rc = t->spec.source.key.uuid[0] ? run_operation(t, REPOSITORY_FIND, NULL) : 0;

	if (rc == 0)
		rc = run_operation(t, REPOSITORY_PROBE, "");
	if (task_call(t, end_cb, &rc) < 0)
		log_debug("backup-target %s: its check has no result, because kedged is stopping", t->query.target);
}

/* Starts the task that performs @trial. */
static void begin_trial(struct standby_trial *trial)
{
	struct backups *b = backup_state(trial->api)->backups;
	struct task *t = trial->work = xcalloc(1, sizeof *t);
	struct store_repository *rows;
	size_t n = store_repositories(trial->api->store, &rows);
	const struct store_repository *row = oldest_repository(rows, n, trial->name);

	t->run = trial_run;
	t->trial = trial;
	t->deadline = clock_boottime() + TRIAL_TIME_MAX;
	t->spec.source.key = repository_key(trial->name, "");
	if (row)
		t->spec.source = backup_source_of(trial->api->store, b->config.cluster, row);
	text_fit(t->query.target, sizeof t->query.target, trial->name);
	free(rows);
	task_start(b, t);
}

static void cancel_trial(struct standby_trial *trial)
{
	((struct task *)trial->work)->control.cancel = true;
}

/* ---- on the leader: which hosts must have passed their trial ---- */

/* Returns the hosts that could have to take over the backups of @duty if the hosts q->failed fail. That may be any
 * survivor for the configuration and for images, which the leader or any node with the image backs up. */
static node_set_t successors(const struct standby_question *q, const struct backup_duty *duty)
{
	struct subject s;

	if (!subject_find(q->api->store, q->api->node, duty->vm, duty->key.uuid, &s))
		return 0;
	if (s.n_disks == 0)
		return q->survivors;
	if (!s.disks->primary || !(q->failed & node_set_of(s.disks->primary)))
		return 0;
	return standby_with_replicas(q, s.disks, s.n_disks);
}

/* Requires a passed trial from every host that could have to take over backups to the target q->name. */
static void judge_target(const struct standby_question *q)
{
	const struct backup_plan *plan = backups_plan(backup_state(q->api)->backups);
	node_set_t needed = 0;

	if (standby_have_passed(q, q->survivors))
		return;
	for (size_t i = 0; i < plan->n_duties && needed != q->survivors; i++)
		if (strcmp(plan->duties[i].key.target, q->name) == 0)
			needed |= successors(q, &plan->duties[i]);
	standby_require_all(q, needed);
}

const struct standby_check backup_checks[] = {
	{BACKUP_TARGET_KIND, .period = 3600 * USEC_PER_SEC, .retry_max = 30 * USEC_PER_SEC, .parallel = 2,
	 .excuses_broken = true, .list = list_targets, .begin = begin_trial, .cancel = cancel_trial,
	 .judge = judge_target},
	{0},
};

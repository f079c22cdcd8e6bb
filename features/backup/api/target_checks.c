/* SPDX-License-Identifier: Apache-2.0
 * The standby check of backup targets: could this host continue the backups of a failed one?
 *
 * A trial looks for an existing repository, which reveals an empty mount point, and then writes a file. A backup runs
 * where the disks have their primary, so each survivor with replicas of an affected VM or volume must pass. */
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
#define PATIENCE_SEC   5

/* The oldest of the target's repositories that has points, or NULL. */
static const struct store_repository *landmark(const struct store_repository *rows, size_t n, const char *target)
{
	const struct store_repository *oldest = NULL;

	for (const struct store_repository *row = rows; row < rows + n; row++)
		if (row->points > 0 && strcmp(row->key.target, target) == 0 &&
		    (!oldest || row->created < oldest->created))
			oldest = row;
	return oldest;
}

static uint64_t revision_of(struct api *api, const char *kind, const char *name)
{
	struct store_resource row;

	return name[0] && store_resource(api->store, kind, name, &row) ? row.revision : 0;
}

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

/* Only the targets of policies get backups without a user's request. The first point makes another trial due. */
static void list(struct api *api, const char *kind, struct standby_objects *all)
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

/* ---- trials ---- */

static int end_cb(struct task *t, void *arg)
{
	char cause[sizeof t->error.text + 32];
	int rc = *(const int *)arg;

	(void)snprintf(cause, sizeof cause, "cannot use it: %s", rc == -ECANCELED ? "no response" : t->error.text);
	standby_trial_end(t->trial, rc < 0 ? REHEARSAL_FAILED : REHEARSAL_PASSED, rc < 0 ? cause : NULL);
	return 0;
}

static int run_operation(struct task *t, enum repository_operation operation, const char *path)
{
	struct operation op = {
		.task = t, .request = {.operation = operation, .patience_sec = PATIENCE_SEC}, .path = path};
	int rc = operation_run(&op);

	operation_close(&op);
	return rc;
}

static void trial_run(struct task *t)
{
	int rc = t->spec.source.key.uuid[0] ? run_operation(t, REPOSITORY_FIND, NULL) : 0;

	if (rc == 0)
		rc = run_operation(t, REPOSITORY_PROBE, "");
	if (task_call(t, end_cb, &rc) < 0)
		log_debug("backup-target %s: its check has no result, because kedged is stopping", t->query.target);
}

static void begin(struct standby_trial *trial)
{
	struct backups *b = backup_state(trial->api)->backups;
	struct task *t = trial->work = xcalloc(1, sizeof *t);
	struct store_repository *rows;
	size_t n = store_repositories(trial->api->store, &rows);
	const struct store_repository *row = landmark(rows, n, trial->name);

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

static void cancel(struct standby_trial *trial)
{
	((struct task *)trial->work)->control.cancel = true;
}

/* ---- the leader's answer ---- */

/* The configuration and images are backed up by whichever node leads or has them, so all survivors may be needed. */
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

static void judge(const struct standby_question *q)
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
	 .excuses_broken = true, .list = list, .begin = begin, .cancel = cancel, .judge = judge},
	{0},
};

/* SPDX-License-Identifier: Apache-2.0
 * Decides which restores from a target run now, and which wait for more urgent ones. */
#include "features/backup/restore_order.h"

#include "store/volumes/fetch.h"

#include <string.h>

#define UNDEFINED   (-2) /* the priority of a job that has not defined its VM yet */
#define NO_PRIORITY (-1) /* the priority of a volume: it neither waits for VMs nor delays them */

/* Returns whether @job is a restore from @target, or an instant rollback whose VM already depends on @target. */
static bool is_restore_from(const struct backups *b, const struct store_job *job, const char *target)
{
	return backup_job_restores(job->kind) && backup_job_has_target(job, target) &&
	       (strcmp(job->kind, BACKUP_JOB_RESTORE) == 0 || store_job_is_fetching(b->config.store, job->id));
}

/* Returns the priority of the VM that @job restores, UNDEFINED or NO_PRIORITY. If a disk is still unfilled, sets
 * @ret_node, which may be NULL, to the node that fills the next disk. */
static int64_t priority_of(const struct backups *b, const struct store_job *job, node_id_t *ret_node)
{
	struct store_restoring rows[VM_DISKS_MAX];
	size_t n = store_restoring(b->config.store, job->id, rows);
	struct store_volume v;
	struct store_vm vm;

	if (n == 0)
		return UNDEFINED;
	while (ret_node && n-- > 0)
		if (store_volume_by_id(b->config.store, rows[n].volume, &v) && v.filling)
			*ret_node = v.primary;
	return store_vm(b->config.store, rows[0].vm, &vm) ? (int64_t)vm.spec.priority : NO_PRIORITY;
}

static bool is_copy(const struct backups *b, const struct store_job *job)
{
	struct backup_job spec;

	return backup_job_load(b->config.store, job->id, &spec) && spec.name[0];
}

/* Returns whether all blocks that the instant restore @job still lacks are damaged in the backup. */
static bool has_only_damage_left(const struct backups *b, const struct store_job *job)
{
	struct store_restoring rows[VM_DISKS_MAX];
	uint64_t absent = 0, damaged = 0;
	struct engine_status s;
	struct store_volume v;

	for (size_t n = store_restoring(b->config.store, job->id, rows); n-- > 0;)
		if (store_volume_by_id(b->config.store, rows[n].volume, &v) && store_volume_is_fetching(&v) &&
		    node_volume_status(b->config.node, &v, &s)) {
			absent += s.fetch.absent;
			damaged += s.fetch.damaged;
		}
	return damaged > 0 && damaged == absent;
}

/* Returns whether @job is allowed to delay the job @waiting. The restore of a copy never delays that of an original. A
 * job that pauses after a failure, or has only damaged blocks left, does not use the link and delays nothing. */
static bool may_delay(const struct backups *b, const struct store_job *job, const struct store_job *waiting)
{
	return (job->state == JOB_RUNNING || (job->state == JOB_PENDING && !job->error[0])) &&
	       (!is_copy(b, job) || is_copy(b, waiting)) && !has_only_damage_left(b, job);
}

/* Returns whether a restore from @target with a higher @priority than @job can run. A restore that has not defined its
 * VM yet counts, because it may turn out more urgent. A restore whose node is down does not count. */
static bool is_outranked(const struct backups *b, const struct store_job *job, int64_t priority, const char *target)
{
	size_t n;
	const struct store_job *jobs = jobs_all(b->config.jobs, &n);

	for (size_t i = 0; i < n; i++) {
		node_id_t node = jobs[i].state == JOB_RUNNING ? jobs[i].node : 0;
		int64_t other;

		if (!is_restore_from(b, &jobs[i], target) || !may_delay(b, &jobs[i], job))
			continue;
		other = priority_of(b, &jobs[i], &node);
		if ((other > priority || other == UNDEFINED) && node &&
		    (node == b->config.self || net_peer_is_up(b->config.net, node)))
			return true;
	}
	return false;
}

/* A job waits if JOBS_PER_TARGET rivals run on this node, or if a more urgent restore can run. Its rivals are the
 * restores of at least its priority. For a job that has not defined its VM yet, they are the other such jobs. */
bool restore_must_wait(const struct backups *b, const struct store_job *job, const char *target)
{
	int64_t own = priority_of(b, job, NULL);
	size_t rivals = 0;

	for (const struct task *t = b->tasks; t; t = t->next)
		if (is_restore_from(b, &t->job, target) && strcmp(t->job.id, job->id) != 0 &&
		    (!t->spec.instant || t->is_copying)) {
			int64_t other = priority_of(b, &t->job, NULL);

			rivals += own == UNDEFINED ? other == UNDEFINED : other >= own;
		}
	return rivals >= JOBS_PER_TARGET ||
	       (own >= 0 && !store_target_is_builtin(target) && is_outranked(b, job, own, target));
}

bool restore_may_copy(const struct task *t)
{
	return !restore_must_wait(t->backups, &t->job, t->spec.source.key.target);
}

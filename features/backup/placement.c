/* SPDX-License-Identifier: Apache-2.0
 * Tells the job runner where and when the jobs of backups run, and gives each attempt a task.
 *
 * A job runs on the primary of the disks that it reads or fills, and otherwise on the leader. That node claims it once
 * the target has a free slot. On a node, one task at a time writes to a repository, and jobs go before the schedule. */
#include "features/backup/api/feature.h"
#include "features/backup/internal.h"
#include "features/backup/restore_order.h"
#include "store/volumes/fetch.h"

#include <string.h>

/* ---- this node's tasks ---- */

static bool is_same_key(const struct repository_key *a, const struct repository_key *b)
{
	return strcmp(a->target, b->target) == 0 && strcmp(a->uuid, b->uuid) == 0;
}

/* Counts the jobs that use @target. Exports do not count, because they never end by themselves. Rebuilds do not count:
 * their threads change spec.source, so the loop must not read it. */
static size_t count_jobs(const struct backups *b, const char *target)
{
	size_t n = 0;

	for (const struct task *t = b->tasks; t; t = t->next)
		n += t->job.id[0] && strcmp(t->job.kind, BACKUP_JOB_EXPORT) != 0 &&
		     strcmp(t->job.kind, BACKUP_JOB_REBUILD) != 0 &&
		     (t->is_writer || !backup_job_writes(t->job.kind)) && /* skips a prune that waits for a reader */
		     strcmp(t->spec.source.key.target, target) == 0;
	return n;
}

/* Returns whether a task writes to the repository @key, and tells that task that it is in the way. */
static bool has_writing_task(const struct backups *b, const struct repository_key *key)
{
	for (struct task *t = b->tasks; t; t = t->next)
		if (t->is_writer && is_same_key(&t->spec.source.key, key)) {
			t->is_awaited = true;
			return true;
		}
	return false;
}

/* Returns whether the jobs @a and @b belong to different projects. Two projects can have backups under the same
 * name. */
static bool are_of_two_projects(struct store *store, const struct store_job *a, const struct store_job *b)
{
	char first[NAME_BYTES_MAX], second[NAME_BYTES_MAX];

	return store_project_of(store, "job", a->id, first) && store_project_of(store, "job", b->id, second) &&
	       first[0] && second[0] && strcmp(first, second) != 0;
}

/* Returns whether this node has a task with the same kind, object and project as @job. That includes the task of a
 * cancelled job, whose process may still be writing to the VM's disks. */
static bool has_task_like(const struct backups *b, const struct store_job *job)
{
	for (const struct task *t = b->tasks; t; t = t->next)
		if (strcmp(t->job.kind, job->kind) == 0 && strcmp(t->job.object, job->object) == 0 &&
		    !are_of_two_projects(b->config.store, &t->job, job))
			return true;
	return false;
}

bool backups_have_writer(const struct backups *b, const struct repository_key *key)
{
	size_t n;
	const struct store_job *jobs = jobs_all(b->config.jobs, &n);
	struct backup_job spec;

	for (const struct store_job *job = jobs; job < jobs + n; job++)
		if (job->state == JOB_RUNNING && job->node == b->config.self && backup_job_writes(job->kind) &&
		    !has_task_like(b, job) && backup_job_load(b->config.store, job->id, &spec) &&
		    is_same_key(&spec.source.key, key))
			return true;
	return has_writing_task(b, key);
}

/* ---- where and when ---- */

static bool only_deletes(const struct store_job *job)
{
	return strcmp(job->kind, BACKUP_JOB_FORGET) == 0 || strcmp(job->kind, BACKUP_JOB_PRUNE) == 0 ||
	       strcmp(job->kind, BACKUP_JOB_DESTROY) == 0;
}

/* Returns the node for a @job that writes to the repository of @subject: normally the node that takes its backups. A
 * job that only deletes needs no disks, and runs there only to avoid a change of owner. If that node is down, the
 * result for such a job is 0, which means the leader. */
static node_id_t writer_of(const struct backups *b, const struct store_job *job, const struct subject *subject)
{
	node_id_t node = take_node(&b->config, subject);

	return node && node != b->config.self && only_deletes(job) && !net_peer_is_up(b->config.net, node) ? 0 : node;
}

/* Returns the node that must run @job. Returns 0 if any node could, in which case the leader runs it. */
static node_id_t node_of(const struct backups *b, const struct store_job *job, const struct backup_job *spec)
{
	struct subject subject;
	struct store_restoring rows[VM_DISKS_MAX];
	size_t n = store_restoring(b->config.store, job->id, rows);
	struct store_volume v;

	for (size_t i = 0; i < n; i++)
		if (store_volume_by_id(b->config.store, rows[i].volume, &v) &&
		    (v.filling || store_volume_is_fetching(&v)) && !v.deleting)
			return v.primary;
	if (n == 0 && backup_job_writes(job->kind) &&
	    subject_find(b->config.store, b->config.node, spec->source.vm, spec->source.key.uuid, &subject))
		return writer_of(b, job, &subject);
	return spec->node;
}

/* Returns whether the pending @job must not start yet, because it pauses after a failure or its target is busy. A guest
 * may be waiting for an instant restore, so such a job has only short pauses and ignores the target's limit. Only its
 * background copy observes that limit. */
static bool must_wait(const struct backups *b, const struct store_job *job, const struct backup_job *spec)
{
	const char *target = spec->source.key.target;
	struct store_job first = *job;

	if (spec->instant && store_job_is_fetching(b->config.store, job->id))
		first.attempt = 1;
	if (job->error[0] && !job_is_due(&first, clock_cluster()))
		return true;
	if ((spec->instant && backup_job_restores(job->kind)) || strcmp(job->kind, BACKUP_JOB_SITE) == 0)
		return false; /* the job of a plan only waits, for sync passes that have a limit of their own */
	if (strcmp(job->kind, BACKUP_JOB_RESTORE) == 0)
		return restore_must_wait(b, job, target);
	return count_jobs(b, target) >= JOBS_PER_TARGET;
}

/* ---- the runner's hooks ---- */

/* Returns the spec of @job. One that this release cannot read is empty, and its attempt reports that. */
static struct backup_job spec_of(const struct backups *b, const struct store_job *job)
{
	struct backup_job spec;

	return backup_job_load(b->config.store, job->id, &spec) ? spec : (struct backup_job){0};
}

static bool claims_job(void *api, const struct store_job *job)
{
	const struct backups *b = backup_state(api)->backups;
	const struct backup_job spec = spec_of(b, job);
	node_id_t node = node_of(b, job, &spec);

	return (node ? node == b->config.self : node_leads(b->config.node)) && !has_task_like(b, job) &&
	       !must_wait(b, job, &spec);
}

static struct job_control *begin_task(void *api, const struct store_job *job)
{
	struct backups *b = backup_state(api)->backups;
	const struct backup_job spec = spec_of(b, job);
	bool is_writer = backup_job_writes(job->kind) && !spec.instant;
	struct task *t;

	if (has_task_like(b, job) || (is_writer && has_writing_task(b, &spec.source.key)))
		return nullptr;
	t = xcalloc(1, sizeof *t);
	t->job = *job;
	t->spec = spec;
	t->is_writer = is_writer;
	t->is_managed = true;
	task_add(b, t);
	return &t->control;
}

static void end_task(struct job_control *control)
{
	struct task *t = CONTAINER_OF(control, struct task, control), **at = &t->backups->tasks;

	for (; *at != t; at = &(*at)->next)
		CHECK(*at);
	*at = t->next;
	task_free(t);
}

const struct job_placement backup_placement = {"backup.report", claims_job, begin_task, end_task};

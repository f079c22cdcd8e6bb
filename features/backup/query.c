/* SPDX-License-Identifier: Apache-2.0
 * Starts queries: tasks that answer a request, and have a deadline. */
#include "features/backup/internal.h"
#include "features/backup/snapshot_name.h"

#include <errno.h>

#define QUERY_TIME_MAX     (120 * USEC_PER_SEC)
#define DRY_RUN_TIME_MAX   (20 * USEC_PER_SEC) /* for a rollback's dry run; less than the client's timeout */
#define PRECHECK_TIME_MAX  (10 * USEC_PER_SEC) /* for a check before a job; the job checks again */
#define QUERIES_MAX        16
#define VIEWER_QUERIES_MAX 12 /* lower, to leave slots for the listings that restores need */

static size_t count_queries(const struct backups *b, task_run run)
{
	size_t n = 0;

	for (const struct task *t = b->tasks; t; t = t->next)
		n += t->run == run;
	return n;
}

static void start_query(struct backups *b, struct request *r, const struct backup_query *query,
			const struct backup_job *spec, void (*run)(struct task *t))
{
	struct task *t;

	if (b->is_closing || count_queries(b, run) >= (query->is_viewer ? VIEWER_QUERIES_MAX : QUERIES_MAX)) {
		if (r)
			b->config.answer(r, PROTO_E_TOO_MANY, "too many concurrent listings of backups: try again",
					 NULL);
		return;
	}
	t = xcalloc(1, sizeof *t);
	t->run = run;
	t->request = r;
	t->query = *query;
	t->spec = *spec;
	t->deadline = clock_boottime() + (query->time_max ? query->time_max : QUERY_TIME_MAX);
	task_start(b, t);
}

void backups_start_query(struct backups *b, struct request *r, const struct backup_query *query,
			 void (*run)(struct task *t))
{
	start_query(b, r, query, &(struct backup_job){0}, run);
}

void backups_check_rollback(struct backups *b, struct request *r, const struct backup_job *job, uint64_t index,
			    bool is_dry_run)
{
	const struct backup_query query = {.index = index,
					   .time_max = is_dry_run ? DRY_RUN_TIME_MAX : PRECHECK_TIME_MAX};

	start_query(b, r, &query, job, is_dry_run ? rollback_dry_run : rollback_precheck);
}

static void check_snapshot_name(struct task *t)
{
	if (take_find_snapshot(t, t->spec.name) == -EINVAL)
		t->error.code = PROTO_E_INVALID;
	else
		t->error = (struct err){0};
}

void backups_check_snapshot_name(struct backups *b, struct request *r, const struct backup_job *job)
{
	start_query(b, r, &(struct backup_query){.time_max = PRECHECK_TIME_MAX}, job, check_snapshot_name);
}

void backups_dry_run_deletion(struct backups *b, struct request *r, const struct backup_job *job)
{
	start_query(b, r, &(struct backup_query){0}, job, repository_dry_run);
}

void backups_query(struct backups *b, struct request *r, const struct backup_query *query)
{
	backups_start_query(b, r, query, points_run);
}

/* SPDX-License-Identifier: Apache-2.0
 * task.list: jobs and runs in one list. A run has the keys of a job, but no ID. */
#include "agent/api/objects/jobs.h"
#include "agent/api/requests/scope.h"
#include "base/date.h"
#include "features/metrics/api/feature.h"
#include "features/metrics/api/metrics.h"
#include "features/metrics/runs.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define LIMIT_USUAL 50

const struct param params_tasks[] = {
	{"limit", PARAM_INTEGER, .help = "the most tasks to return, up to 1000; the default is 50"},
	{0},
};

struct entry {
	bool is_active;
	usec_t time; /* when it ended, or else began */
	const struct msgpack_object *job;
	const struct run *run; /* instead of @job */
};

static int compare_entries(const void *a, const void *b)
{
	const struct entry *x = a, *y = b;

	if (x->is_active != y->is_active)
		return x->is_active ? -1 : 1;
	return (x->time < y->time) - (x->time > y->time);
}

static struct entry entry_of_job(const struct msgpack_object *job)
{
	struct entry entry = {.job = job};
	char text[NAME_BYTES_MAX] = "";

	(void)unpack_str(unpack_key(job, "state"), text, sizeof text);
	entry.is_active = strcmp(text, store_job_state_name(JOB_PENDING)) == 0 ||
			  strcmp(text, store_job_state_name(JOB_RUNNING)) == 0;
	if (!unpack_str(unpack_key(job, entry.is_active ? "created" : "updated"), text, sizeof text) ||
	    !date_parse_rfc3339(text, &entry.time))
		entry.time = 0;
	return entry;
}

struct run_row {
	const struct run *run;
	const char *kind, *state;
	const char *of_job; /* NULL: only a job has the key */
	char summary[2 * NAME_BYTES_MAX + 16];
	uint64_t attempt;
	uint32_t percent;
	bool has_percent, has_bytes;
	usec_t updated;
};

/* A job is copied from job.list, so this table has every key of a job. */
#define S struct run_row
static const struct result_key task_keys[] = {
	{"id", RESULT_STRING | OR_NULL, FROM(of_job), .help = "of a job", COLUMN(6, "JOB")},
	{"kind", RESULT_STRING, FROM(kind), COLUMN(2, "KIND"),
	 .help = "that of a job, `scheduled-backup`, `scheduled-snapshot` or `migration`"},
	{"object", RESULT_STRING, VIA(run, object), COLUMN(3, "OBJECT")},
	{"project", RESULT_STRING | OR_NULL, VIA(run, project)},
	{"summary", RESULT_STRING, FROM(summary), COLUMN(7, "DETAIL", COLUMN_OWN)},
	{"state", RESULT_STRING, FROM(state), .values = "pending|running|succeeded|failed|cancelled",
	 COLUMN(4, "STATE")},
	{"node", RESULT_STRING | OR_NULL, VIA(run, node), COLUMN(5, "NODE")},
	{"attempt", RESULT_INTEGER, FROM(attempt)},
	{"percent", RESULT_INTEGER, FROM(percent), WHEN(has_percent), .help = "of a running migration"},
	{"done_bytes", RESULT_INTEGER, VIA(run, done_bytes), WHEN(has_bytes)},
	{"total_bytes", RESULT_INTEGER, VIA(run, total_bytes), WHEN(has_bytes)},
	{"point_time", RESULT_TIME | OR_ABSENT, FROM(of_job)},
	{"waiting", RESULT_STRING | OR_ABSENT, FROM(of_job)},
	{"error", RESULT_STRING | OR_NULL, VIA(run, error)},
	{"warning", RESULT_STRING | OR_NULL, FROM(of_job)},
	{"result", RESULT_STRING | OR_ABSENT, FROM(of_job)},
	{"actor", RESULT_STRING | OR_NULL, FROM(of_job)},
	{"created", RESULT_TIME | OR_NULL, VIA(run, started), COLUMN(1, "STARTED", COLUMN_OWN)},
	{"updated", RESULT_TIME | OR_NULL, FROM(updated)},
	{"next_attempt", RESULT_TIME | OR_NULL | OR_ABSENT, FROM(of_job)},
	{0},
};
#undef S
static const struct result task_result = {"Task", task_keys};

struct task_list {
	uint64_t active;
};

#define S struct task_list
static const struct result_key task_list_keys[] = {
	{"active", RESULT_INTEGER, FROM(active)},
	{"tasks", RESULT_OBJECT | AS_STREAM, .of = &task_result, .help = "the running ones first, and then the newest"},
	{0},
};
#undef S
const struct result task_list_result = {"TaskList", task_list_keys};

static void pack_run(struct api *api, const struct run *run, struct pack *p)
{
	static const char *const kinds[RUN_KINDS] = {"scheduled-backup", "scheduled-snapshot", "migration"};
	const struct store_vm *vm =
		run->kind == RUN_MIGRATION && !run->ended ? node_find_vm(api->node, run->object) : NULL;
	enum job_state state = !run->ended ? JOB_RUNNING : run->has_failed ? JOB_FAILED : JOB_SUCCEEDED;
	struct run_row row = {run,
			      kinds[run->kind],
			      store_job_state_name(state),
			      .summary = "inside the cluster",
			      .attempt = (uint64_t)run->repeats + 1,
			      .updated = run->ended ? run->ended : run->started};

	if (run->kind == RUN_MIGRATION)
		(void)snprintf(row.summary, sizeof row.summary, "from %s to %s", run->node, run->target);
	else if (run->kind == RUN_BACKUP)
		(void)snprintf(row.summary, sizeof row.summary, "to %s", run->target);
	row.has_percent = vm && node_migration_status(api->node, vm, &row.percent);
	row.has_bytes = !run->ended && !row.has_percent && run->total_bytes;
	result_pack(p, &task_result, &row);
}

static void pack_entries(struct api *api, struct entry *entries, size_t n, uint64_t limit, struct pack *p)
{
	struct task_list list = {0};
	unsigned position = 0;

	qsort(entries, n, sizeof *entries, compare_entries);
	while (list.active < n && entries[list.active].is_active)
		list.active++;
	(void)result_pack_until(p, &task_list_result, &list, &position);
	for (size_t i = 0; i < n && i < limit; i++) {
		if (entries[i].run)
			pack_run(api, entries[i].run, p);
		else
			pack_copy(p, entries[i].job);
	}
	(void)result_pack_until(p, &task_list_result, &list, &position);
}

static void pack_tasks(struct api *api, const struct msgpack_object *jobs, uint64_t limit, struct pack *p)
{
	struct project_set projects;
	struct buf runs = {0};
	struct entry *entries;
	size_t n = 0;

	scope_projects(api->caller, &projects);
	metrics_list_runs(metrics_state(api)->metrics, &runs);
	entries = xcalloc(unpack_count(jobs) + runs.len / sizeof(struct run) + 1, sizeof *entries);
	for (; n < unpack_count(jobs); n++)
		entries[n] = entry_of_job(unpack_at(jobs, n));
	for (size_t i = 0; i < runs.len / sizeof(struct run); i++) {
		const struct run *run = (const struct run *)(void *)runs.data + i;

		if (project_set_has(&projects, run->project))
			entries[n++] = (struct entry){!run->ended, run->ended ? run->ended : run->started, .run = run};
	}
	pack_entries(api, entries, n, limit, p);
	free(entries);
	buf_free(&runs);
}

int method_task_list(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	uint64_t limit = LIMIT_USUAL;
	struct unpack jobs = {0};
	struct buf packed = {0};
	int rc;

	(void)unpack_u64(unpack_key(params, "limit"), &limit);
	if (limit == 0 || limit > RUNS_MAX)
		return err_set_in(e, PROTO_E_INVALID, "limit", "the limit must be from 1 to %d", RUNS_MAX);
	rc = method_job_list(api, params, &(struct pack){.out = &packed}, e);
	if (rc == 0) {
		CHECK(unpack_open(&jobs, packed.data, packed.len) == 0);
		pack_tasks(api, unpack_key(jobs.root, "jobs"), limit, out);
	}
	unpack_free(&jobs);
	buf_free(&packed);
	return rc;
}

/* SPDX-License-Identifier: Apache-2.0
 * Jobs: command formats, queries and state transitions. */
#include "store/volumes/fetch.h"
#include "store/internal.h"

#define COLUMNS "id, kind, object, actor, summary, error, state, attempt, node, created, updated"

#define F(kind, field) MESSAGE_FIELD(struct command_job_create, kind, field)
static const struct message_field create_fields[] = {F(STR, id), F(STR, kind), F(STR, object), F(STR, summary),
						     F(BIN, spec)};
const struct message_type command_job_create_type = {COMMAND_JOB_CREATE, "command_job_create",
						     sizeof(struct command_job_create), ARRAY_LEN(create_fields),
						     create_fields};
#undef F

#define F(kind, field) MESSAGE_FIELD(struct command_job_update, kind, field)
static const struct message_field update_fields[] = {F(STR, id), F(U32, action), F(U32, attempt), F(U32, node),
						     F(STR, error)};
const struct message_type command_job_update_type = {COMMAND_JOB_UPDATE, "command_job_update",
						     sizeof(struct command_job_update), ARRAY_LEN(update_fields),
						     update_fields};

static const struct {
	bool from[JOB_STATES];
	enum job_state to;
	const char *event;
} transitions[JOB_ACTIONS] = {
	[JOB_ASSIGN] = {{[JOB_PENDING] = true}, JOB_RUNNING, "started"},
	[JOB_SUCCEED] = {{[JOB_RUNNING] = true}, JOB_SUCCEEDED, "succeeded"},
	[JOB_RETRY] = {{[JOB_RUNNING] = true}, JOB_PENDING, "will be retried"},
	[JOB_FAIL] = {{[JOB_RUNNING] = true}, JOB_FAILED, "failed"},
	[JOB_CANCEL] = {{[JOB_PENDING] = true, [JOB_RUNNING] = true, [JOB_FAILED] = true}, JOB_CANCELLED, "cancelled"},
	[JOB_EXPIRE] = {.from = {[JOB_SUCCEEDED] = true, [JOB_FAILED] = true, [JOB_CANCELLED] = true}},
};

const char *store_job_state_name(enum job_state state)
{
	static const char *const names[JOB_STATES] = {"pending", "running", "succeeded", "failed", "cancelled"};

	return names[state];
}

static void read_row(sqlite3_stmt *st, struct store_job *ret)
{
	*ret = (struct store_job){.state = (enum job_state)sql_u64(st, 6),
				  .attempt = (uint32_t)sql_u64(st, 7),
				  .node = (node_id_t)sql_u64(st, 8),
				  .created = sql_u64(st, 9),
				  .updated = sql_u64(st, 10)};
	sql_str(st, 0, ret->id, sizeof ret->id);
	sql_str(st, 1, ret->kind, sizeof ret->kind);
	sql_str(st, 2, ret->object, sizeof ret->object);
	sql_str(st, 3, ret->actor, sizeof ret->actor);
	sql_str(st, 4, ret->summary, sizeof ret->summary);
	sql_str(st, 5, ret->error, sizeof ret->error);
}

size_t store_jobs(struct store *s, struct store_job **ret)
{
	sqlite3_stmt *st = sql_query(&s->q, "SELECT " COLUMNS " FROM jobs ORDER BY entry, id", "");
	size_t n = 0;

	*ret = NULL;
	while (sql_row(&s->q, st)) {
		*ret = xrealloc(*ret, (n + 1) * sizeof **ret);
		read_row(st, *ret + n++);
	}
	return n;
}

bool store_job(struct store *s, const char *id, struct store_job *ret)
{
	sqlite3_stmt *st = sql_query(&s->q, "SELECT " COLUMNS " FROM jobs WHERE id=?", "s", id);
	bool found = false;

	while (sql_row(&s->q, st)) {
		read_row(st, ret);
		found = true;
	}
	return found;
}

void store_job_spec(struct store *s, const char *id, struct buf *ret)
{
	sqlite3_stmt *st = sql_query(&s->q, "SELECT spec FROM jobs WHERE id=? AND length(spec)", "s", id);

	while (sql_row(&s->q, st))
		sql_bin(st, 0, ret);
}

/* The backups of a deleted VM stay in its project, so jobs of two projects can have the same name for two objects. */
static void check_active(struct store *s, const struct command_job_create *c, struct store_result *r)
{
	bool uses_repository = strncmp(c->kind, BACKUP_JOB_PREFIX, strlen(BACKUP_JOB_PREFIX)) == 0;
	const char *project = s->level >= FEATURE_OWNERS && uses_repository ? s->entry.project : "";
	sqlite3_stmt *st = sql_query(&s->q,
				     "SELECT count(*), min(CASE WHEN j.kind=?1 AND object=?2"
				     " AND ?4 IN ('', ifnull(o.project, ?4)) THEN id END) FROM jobs j"
				     " LEFT JOIN project_objects o ON o.kind='job' AND o.name=id WHERE state<=?3",
				     "ssus", c->kind, c->object, (uint64_t)JOB_RUNNING, project);

	while (sql_row(&s->q, st))
		if (sqlite3_column_text(st, 1)) {
			const char *id = (const char *)sqlite3_column_text(st, 1);

			store_refuse(r, PROTO_E_EXISTS, "%s of '%s' is already in progress", c->kind, c->object);
			store_suggest(r, "job.show", id, " (kedge job show %s)", id);
		} else if (sql_u64(st, 0) >= JOBS_ACTIVE_MAX) {
			store_refuse(r, PROTO_E_TOO_MANY, "the limit of %d active jobs is reached (kedge job ls)",
				     JOBS_ACTIVE_MAX);
		}
}

void store_apply_job_create(struct store *s, const struct command_job_create *c, struct store_result *r)
{
	if (s->level < FEATURE_RESOURCES || !name_is_valid(c->id) || c->spec.n > JOB_SPEC_BYTES_MAX)
		store_refuse(r, PROTO_E_INVALID, "malformed job command");
	else
		check_active(s, c, r);
	if (r->code)
		return;
	if (sql_run(&s->q, "INSERT INTO jobs(" COLUMNS ", entry, spec) VALUES(?,?,?,?,?,'',0,0,0,?,?,?,ifnull(?, x''))",
		    "sssssuuub", c->id, c->kind, c->object, s->actor, c->summary, s->wall, s->wall, s->entry.index,
		    &c->spec) < 0) {
		store_refuse(r, PROTO_E_EXISTS, "job '%s' already exists", c->id);
		return;
	}
	sql_write(&s->q,
		  "DELETE FROM jobs WHERE id IN (SELECT id FROM jobs"
		  " ORDER BY state>?, entry DESC, id LIMIT -1 OFFSET ?)",
		  "uu", (uint64_t)JOB_RUNNING, (uint64_t)JOBS_MAX);
	store_project_add_job(s, c);
	store_event_add(s, "job", c->id, "%s of %s requested by %s", c->kind, c->object, s->actor);
	store_event_assign_to_job(s, c->id, c->kind, c->object);
}

static void transition(struct store *s, struct store_job *job, const struct command_job_update *c)
{
	uint32_t action = c->action == JOB_RETRY && job->attempt >= JOB_ATTEMPTS_MAX ? JOB_FAIL : c->action;
	enum job_state to;
	const char *error;

	if (action == JOB_FAIL && store_job_is_fetching(s, c->id))
		action = JOB_RETRY;
	to = transitions[action].to;
	error = c->error[0] || to == JOB_SUCCEEDED ? c->error : job->error;
	if (action == JOB_ASSIGN) {
		job->attempt++;
		job->node = c->node;
	}
	sql_write(&s->q,
		  "UPDATE jobs SET state=?, attempt=?, node=?, error=?, updated=?,"
		  " spec=iif(?, x'', spec) WHERE id=?",
		  "uuusuus", (uint64_t)to, (uint64_t)job->attempt, (uint64_t)job->node, error, s->wall,
		  (uint64_t)(to > JOB_RUNNING), c->id);
	store_event_add(s, "job", c->id, "%s of %s %s%s%s", job->kind, job->object, transitions[action].event,
			c->error[0] ? ": " : "", c->error);
	store_event_assign_to_job(s, c->id, job->kind, job->object);
}

void store_apply_job_update(struct store *s, const struct command_job_update *c, struct store_result *r)
{
	struct store_job job;

	if (c->action >= JOB_ACTIONS || c->node > NODES_MAX)
		store_refuse(r, PROTO_E_INVALID, "malformed job command");
	else if (!store_job(s, c->id, &job))
		store_refuse(r, PROTO_E_NOT_FOUND, "job '%s' not found (kedge job ls)", c->id);
	else if (!transitions[c->action].from[job.state])
		store_refuse(r, PROTO_E_CONFLICT, "job '%s' is already in the state '%s'", c->id,
			     store_job_state_name(job.state));
	else if (c->action != JOB_CANCEL && c->attempt != job.attempt && !PLANTED(job_unfenced))
		store_refuse(r, PROTO_E_CONFLICT, "job '%s': attempt %u was superseded", c->id, c->attempt);
	else if ((c->action == JOB_CANCEL || c->action == JOB_SUCCEED) && store_job_is_fetching(s, c->id))
		store_refuse(
			r, PROTO_E_CONFLICT,
			"job '%s' restores disks that are in use; to give them up, run kedge vm erase VM --after 0",
			c->id);
	else if (c->action == JOB_EXPIRE)
		sql_write(&s->q, "DELETE FROM jobs WHERE id=?", "s", c->id);
	else
		transition(s, &job, c);
}

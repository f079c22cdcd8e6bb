/* SPDX-License-Identifier: Apache-2.0
 * Lists repositories and points, and selects the point that a user means.
 *
 * The repositories of a VM are those that this cluster has written. Only if there are none, or another cluster is asked
 * for, are the targets searched: clusters that share a target may use the same VM names. */
#include "features/backup/builtin/builtin.h"
#include "features/backup/internal.h"
#include "features/backup/kinds/backup_target.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define POINTS_SHOWN_MAX 2000 /* besides snapshots */
#define RESULT_BYTES_MAX (FRAME_BYTES_MAX - (64u << 10))
#define ID_PREFIX_MIN    8
#define WARNINGS_MAX     16

struct found_point {
	struct repository_point point;
	size_t source;
	bool is_latest; /* of its repository, by the order of commits: a clock may have been wrong */
};

struct search {
	struct task *task;
	char targets[BACKUP_TARGETS_MAX][NAME_BYTES_MAX];
	struct backup_source *sources;
	struct found_point *points;
	struct err warnings[WARNINGS_MAX];
	size_t n_targets, n_sources, n_points, n_warnings;
	bool is_incomplete; /* a failure may hide points */
	bool has_own;       /* the sources are from the store */
};

/* ---- finding ---- */

static void add_source(struct search *s, const struct backup_source *source)
{
	s->sources = xrealloc(s->sources, (s->n_sources + 1) * sizeof *s->sources);
	s->sources[s->n_sources++] = *source;
}

/* A repository with another key belongs to somebody else. */
static void warn(struct search *s, const struct operation *op)
{
	struct task *t = s->task;
	bool is_foreign = op->result.outcome == REPOSITORY_WRONG_KEY && !op->row.version;

	if (t->control.cancel)
		(void)err_set(&t->error, -EAGAIN, "the listing timed out");
	if (s->n_warnings < WARNINGS_MAX)
		(void)err_set(&s->warnings[s->n_warnings++], -EAGAIN, "backup-target '%s': %s",
			      t->spec.source.key.target, t->error.text);
	s->is_incomplete |= !is_foreign;
}

static bool is_wanted(const char *wanted, const char *name)
{
	return !wanted[0] || strcmp(wanted, name) == 0;
}

static int own_cb(struct task *t, void *arg)
{
	const struct backups_config *config = &t->backups->config;
	const struct backup_query *q = &t->query;
	struct store_repository *rows = NULL;
	size_t n = q->is_member || (q->vm[0] && !q->cluster[0]) ? store_repositories(config->store, &rows) : 0;
	struct search *s = arg;

	if (!q->is_member)
		s->n_targets =
			store_resource_names(config->store, BACKUP_TARGET_KIND, "", s->targets, BACKUP_TARGETS_MAX);
	for (size_t i = 0; i < n; i++) {
		struct backup_source source = {.key = rows[i].key};

		if (rows[i].points == 0 || !is_wanted(q->vm, rows[i].vm) || !is_wanted(q->target, source.key.target) ||
		    !project_set_has(&q->projects, rows[i].project) ||
		    strncmp(config->cluster, q->cluster, strlen(q->cluster)) != 0)
			continue;
		text_fit(source.cluster, sizeof source.cluster, config->cluster);
		memcpy(source.vm, rows[i].vm, sizeof source.vm);
		add_source(s, &source);
	}
	free(rows);
	return 0;
}

static void browse_cluster(struct search *s, const char *target, const char *cluster)
{
	struct operation op = {.task = s->task, .request.operation = REPOSITORY_BROWSE, .path = cluster};

	if (operation_run(&op) < 0)
		warn(s, &op);
	for (size_t i = 0; i < op.n_entries; i++) {
		struct backup_source source = {.key = repository_key(target, "")};
		char path[2 * sizeof op.entries[i].name];

		(void)snprintf(path, sizeof path, "%.39s/%.255s", cluster, op.entries[i].name);
		if (backup_path_parse(path, &source) && is_wanted(s->task->query.vm, source.vm))
			add_source(s, &source);
	}
	operation_close(&op);
}

static void browse_target(struct search *s, const char *target)
{
	struct operation op = {.task = s->task, .request.operation = REPOSITORY_BROWSE, .path = ""};
	const char *wanted = s->task->query.cluster;

	s->task->spec.source = (struct backup_source){.key = repository_key(target, "")};
	if (operation_run(&op) < 0)
		warn(s, &op);
	for (size_t i = 0; i < op.n_entries && !s->task->control.cancel; i++) {
		const char *cluster = op.entries[i].name;

		if (name_is_valid(cluster) && strlen(cluster) < UUID_BYTES &&
		    strncmp(cluster, wanted, strlen(wanted)) == 0)
			browse_cluster(s, target, cluster);
	}
	operation_close(&op);
}

/* It holds what a user has chosen to discard, so it is selected only by its name or ID. */
static bool is_safety_snapshot(const struct repository_point *point)
{
	return strncmp(point->name, SAFETY_PREFIX, strlen(SAFETY_PREFIX)) == 0;
}

static int read_row_cb(struct task *t, void *row)
{
	(void)store_repository(t->backups->config.store, &t->spec.source.key, row);
	return 0;
}

/* A repository can be removed with its last point, while it is being listed. */
static bool has_become_empty(const struct search *s)
{
	struct store_repository row;

	return s->has_own && task_call(s->task, read_row_cb, &row) == 0 && row.points == 0;
}

static void list_source(struct search *s, size_t source)
{
	struct operation op = {.task = s->task, .request.operation = REPOSITORY_LIST};
	bool has_later = false;

	s->task->spec.source = s->sources[source];
	if (operation_run(&op) < 0 && !has_become_empty(s))
		warn(s, &op);
	s->points = xrealloc(s->points, (s->n_points + op.n_points + 1) * sizeof *s->points);
	for (size_t i = op.n_points; i-- > 0;) {
		bool counts = !is_safety_snapshot(&op.points[i]);

		if (builtin_is_temporary(&op.points[i]))
			continue;
		s->points[s->n_points++] = (struct found_point){op.points[i], source, counts && !has_later};
		has_later |= counts;
	}
	operation_close(&op);
}

static int compare_points(const void *a, const void *b)
{
	const struct repository_point *x = a, *y = b;

	if (x->time != y->time)
		return x->time < y->time ? -1 : 1;
	return (x->number > y->number) - (x->number < y->number);
}

static void find(struct search *s)
{
	const struct backup_query *q = &s->task->query;

	s->has_own = s->n_sources > 0;
	for (size_t i = 0; !s->has_own && i < s->n_targets; i++)
		if (is_wanted(q->target, s->targets[i]))
			browse_target(s, s->targets[i]);
	for (size_t i = 0; q->vm[0] && i < s->n_sources; i++)
		list_source(s, i);
	if (s->n_points > 0)
		qsort(s->points, s->n_points, sizeof *s->points, compare_points);
}

/* ---- selecting ---- */

/* The length of @text without its "Z", if it is a date with an optional time; else 0. */
static size_t time_length(const char *text)
{
	static const char pattern[] = "0000-00-00T00:00:00.000";
	size_t n = 0;

	while (pattern[n] && (pattern[n] == '0' ? isdigit((unsigned char)text[n]) != 0 : pattern[n] == text[n]))
		n++;
	return (!text[n] || strcmp(text + n, "Z") == 0) && pattern[n] != '0' && n >= strlen("0000-00-00") ? n : 0;
}

static bool matches(const struct found_point *found, const char *at)
{
	char text[32];

	if (strcmp(at, BACKUP_LATEST) == 0)
		return found->is_latest;
	if (strlen(at) >= ID_PREFIX_MIN && strncmp(found->point.id, at, strlen(at)) == 0)
		return true;
	clock_format(found->point.time, text, sizeof text);
	return time_length(at) > 0 && strncmp(text, at, time_length(at)) <= 0 && !is_safety_snapshot(&found->point);
}

static const struct found_point *select_point(const struct search *s, const char *at)
{
	for (size_t i = s->n_points; i-- > 0;)
		if (strcmp(s->points[i].point.name, at) == 0)
			return &s->points[i];
	for (size_t i = s->n_points; i-- > 0;)
		if (matches(&s->points[i], at))
			return &s->points[i];
	return NULL;
}

static bool has_several_clusters(const struct search *s)
{
	for (size_t i = 1; i < s->n_points; i++)
		if (strcmp(s->sources[s->points[i].source].cluster, s->sources[s->points[0].source].cluster) != 0)
			return true;
	return false;
}

static bool is_ambiguous(const struct search *s, const struct found_point *chosen, const char *at)
{
	for (size_t i = 0; i < s->n_points; i++)
		if (strcmp(s->points[i].point.name, at) == 0 &&
		    strcmp(s->sources[s->points[i].source].key.target, s->sources[chosen->source].key.target) != 0)
			return true;
	return false;
}

/* An older point must never be chosen silently because the newest one could not be listed. */
static int narrow(struct search *s, struct err *e)
{
	const struct backup_query *q = &s->task->query;
	const struct found_point *chosen = select_point(s, q->at);

	if (s->is_incomplete)
		return err_set(e, PROTO_E_CONFLICT, "%s; to ignore that target, choose another with --target",
			       s->warnings[s->n_warnings - 1].text);
	if (has_several_clusters(s))
		return err_set(
			e, PROTO_E_CONFLICT,
			"several clusters have backups of VM '%s'; choose one with --cluster (kedge backup ls %s)",
			q->vm, q->vm);
	if (!chosen && s->n_points == 0)
		return err_set(e, PROTO_E_NOT_FOUND, "VM '%s' has no backups (kedge backup ls --target NAME)", q->vm);
	if (!chosen && time_length(q->at) > 0)
		return err_set(e, PROTO_E_NOT_FOUND, "VM '%s' has no point as old as %s (kedge backup ls %s)", q->vm,
			       q->at, q->vm);
	if (!chosen)
		return err_set(
			e, PROTO_E_NOT_FOUND,
			"VM '%s' has no point '%s': expected a snapshot, an ID or a UTC time (kedge backup ls %s)",
			q->vm, q->at, q->vm);
	if (is_ambiguous(s, chosen, q->at))
		return err_set(e, PROTO_E_CONFLICT,
			       "several targets have a snapshot '%s' of VM '%s'; choose one with --target", q->at,
			       q->vm);
	s->points[0] = *chosen;
	s->n_points = 1;
	return 0;
}

/* ---- answering ---- */

static void pack_source(const struct backup_source *source, struct pack *p)
{
	char path[BACKUP_PATH_BYTES];

	backup_path_format(source, path);
	pack_kv_str(p, "vm", source->vm);
	pack_kv_str(p, "target", source->key.target);
	pack_kv_str(p, "cluster", source->cluster);
	pack_kv_str(p, "repository", path);
}

static void pack_point(const struct search *s, const struct found_point *found, struct pack *p)
{
	const struct repository_point *point = &found->point;
	char text[32];

	clock_format(point->time, text, sizeof text);
	pack_map(p);
	pack_kv_str(p, "id", point->id);
	pack_kv_str(p, "time", text);
	pack_kv_str(p, "snapshot", name_is_valid(point->name) ? point->name : NULL);
	pack_kv_bool(p, "frozen", point->frozen);
	pack_kv_bool(p, "freeze_failed", point->freeze_failed);
	pack_kv_u64(p, "bytes", point->bytes);
	pack_kv_u64(p, "added_bytes", point->added_bytes);
	pack_source(&s->sources[found->source], p);
	builtin_pack_holders(s->task, &s->sources[found->source].key, p);
	pack_end(p);
}

static void pack_result(const struct search *s, struct pack *p)
{
	size_t omitted = 0;

	pack_map(p);
	pack_key(p, "points");
	pack_array(p);
	for (size_t i = 0; i < s->n_points; i++)
		if ((s->points[i].point.name[0] || i + POINTS_SHOWN_MAX >= s->n_points) &&
		    p->out->len < RESULT_BYTES_MAX)
			pack_point(s, &s->points[i], p);
		else
			omitted++;
	pack_end(p);
	pack_key(p, "repositories");
	pack_array(p);
	for (size_t i = 0; i < s->n_sources && p->out->len < RESULT_BYTES_MAX; i++) {
		pack_map(p);
		pack_source(&s->sources[i], p);
		pack_end(p);
	}
	pack_end(p);
	pack_kv_u64(p, "omitted", omitted);
	pack_key(p, "warnings");
	pack_array(p);
	for (size_t i = 0; i < s->n_warnings; i++)
		pack_str(p, s->warnings[i].text);
	pack_end(p);
	pack_end(p);
}

void points_run(struct task *t)
{
	struct search *s = xcalloc(1, sizeof *s);
	int rc;

	s->task = t;
	rc = task_call(t, own_cb, s);
	if (rc == 0)
		find(s);
	if (rc == 0 && s->n_warnings > 0 && s->n_points == 0 && (t->query.vm[0] || s->n_sources == 0))
		rc = err_set(&t->error, PROTO_E_CONFLICT, "%s", s->warnings[0].text);
	if (rc == 0 && t->query.at[0])
		rc = narrow(s, &t->error);
	if (rc == 0)
		pack_result(s, &(struct pack){.out = &t->answer});
	free(s->sources);
	free(s->points);
	free(s);
}

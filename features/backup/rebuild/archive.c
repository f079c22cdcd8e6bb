/* SPDX-License-Identifier: Apache-2.0
 * Finds the repositories of a lost cluster, and tells when a point may be hidden.
 *
 * Every target is browsed for the cluster's repositories, because a policy may have moved, and a disk's newest data may
 * be in the repository of any VM. The configuration adds what should be there: the time of each repository's newest
 * point, and whether more were scheduled. A repository is listed on first use. It has a doubt if it cannot be listed,
 * or if it lacks the recorded point. */
#include "features/backup/rebuild/archive.h"

#include "base/date.h"
#include "features/backup/internal.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PATIENCE_SEC 10 /* for a target other than the rebuild's own, which may have been lost with the site */
#define TIME_BYTES   32

/* The state of archive_open(): the targets of this cluster, and why each cannot be browsed. */
struct opening {
	struct archive *archive;
	char targets[BACKUP_TARGETS_MAX][NAME_BYTES_MAX];
	struct err errors[BACKUP_TARGETS_MAX];
	size_t n_targets;
};

static const char *own_target(const struct archive *a)
{
	return a->rebuild->request.source.key.target;
}

static bool has_key(const struct archive_repository *repository, const struct repository_key *key)
{
	return strcmp(repository->source.key.uuid, key->uuid) == 0 &&
	       strcmp(repository->source.key.target, key->target) == 0;
}

const struct rebuild_item *archive_owner(const struct archive *a, const char *uuid)
{
	const struct rebuild *r = a->rebuild;

	for (size_t i = 0; i < r->n_items; i++)
		if (definition_has_text(r->items[i].object, "uuid", uuid))
			return &r->items[i];
	return NULL;
}

void archive_name(const struct archive *a, const struct archive_repository *repository, char ret[NAME_BYTES_MAX])
{
	const struct rebuild_item *item = archive_owner(a, repository->source.key.uuid);

	if (!item || !unpack_str(unpack_key(item->object, "subject"), ret, NAME_BYTES_MAX) ||
	    !subject_name_is_valid(ret, repository->source.key.uuid))
		memcpy(ret, repository->source.vm, NAME_BYTES_MAX);
}

/* ---- doubts ---- */

void archive_raise(struct archive_doubt *doubt, const struct archive_doubt *other)
{
	if (other->until > doubt->until || (other->until == doubt->until && doubt->is_pending && !other->is_pending))
		*doubt = *other;
}

void archive_raise_unreadable(const struct archive *a, const struct archive_point *point, struct archive_doubt *doubt)
{
	struct archive_doubt unreadable = {.until = point->time};
	char name[NAME_BYTES_MAX];

	archive_name(a, point->repository, name);
	(void)snprintf(unreadable.text, sizeof unreadable.text,
		       "its newest data may be in an unreadable point of VM '%s': %.130s", name, point->error->text);
	archive_raise(doubt, &unreadable);
}

/* Returns the time that no point of @repository can be newer than. */
static usec_t latest_possible(const struct archive_repository *repository)
{
	return repository->is_scheduled || !repository->recorded ? USEC_INFINITY : repository->recorded;
}

static void doubt_unlisted(struct archive_repository *repository, const char *cause)
{
	repository->doubt.until = latest_possible(repository);
	(void)snprintf(repository->doubt.text, sizeof repository->doubt.text,
		       "its newest data may be on backup-target '%s': %.140s", repository->source.key.target, cause);
}

/* Sets the doubt of @repository, whose target this cluster does not have. */
static void doubt_undefined(const struct rebuild *r, struct archive_repository *repository)
{
	const char *name = repository->source.key.target;
	const struct rebuild_item *target = survey_find(r, resource_key(BACKUP_TARGET_KIND, name));

	doubt_unlisted(repository, "it is not defined here");
	repository->doubt.is_pending = !r->task->job.id[0] && target && target->action == REBUILD_RESTORE;
	if (repository->doubt.is_pending)
		(void)snprintf(repository->doubt.text, sizeof repository->doubt.text,
			       "not checked: its target '%s' is not defined yet, and may have a newer point", name);
}

/* ---- finding the repositories ---- */

static struct archive_repository *add_repository(struct archive *a, const struct backup_source *source)
{
	a->repositories = xrealloc(a->repositories, (a->n_repositories + 1) * sizeof *a->repositories);
	a->repositories[a->n_repositories] = (struct archive_repository){.source = *source};
	return &a->repositories[a->n_repositories++];
}

/* [loop] Reads the names of the targets, and the `as-of` of the rebuild's own, for the struct opening @arg. */
static int read_targets_cb(struct task *t, void *arg)
{
	struct store *store = t->backups->config.store;
	struct backup_target_spec own = {};
	struct opening *o = arg;
	struct buf stored = {};
	struct unpack u = {};

	o->n_targets = store_resource_names(store, BACKUP_TARGET_KIND, "", o->targets, BACKUP_TARGETS_MAX);
	note_read(&backup_target_kind,
		  definition_open_spec(store, BACKUP_TARGET_KIND, own_target(o->archive), &stored, &u), &own);
	(void)date_parse_rfc3339(own.as_of, &o->archive->as_of);
	unpack_free(&u);
	buf_free(&stored);
	return 0;
}

/* Lists the directory @path of @target into @ret, which the caller must close. */
static int browse(const struct archive *a, const char *target, const char *path, struct operation *ret)
{
	*ret = (struct operation){.task = a->rebuild->task,
				  .request = {.operation = REPOSITORY_BROWSE,
					      .lists_clusters = !path[0],
					      .patience_sec = strcmp(target, own_target(a)) == 0 ? 0 : PATIENCE_SEC},
				  .path = path};
	ret->task->spec = (struct backup_job){.source.key = repository_key(target, "")};
	return operation_run(ret);
}

/* Adds the lost cluster's repositories on @target. */
static int browse_target(struct archive *a, const char *target)
{
	const char *cluster = a->rebuild->request.source.cluster;
	bool has_cluster = false;
	struct operation op;
	int rc = browse(a, target, "", &op);

	for (size_t i = 0; i < op.n_entries; i++)
		has_cluster |= strcmp(op.entries[i].name, cluster) == 0;
	operation_close(&op);
	if (rc < 0 || !has_cluster)
		return rc;
	rc = browse(a, target, cluster, &op);
	for (size_t i = 0; rc == 0 && i < op.n_entries; i++) {
		struct backup_source source = {.key = repository_key(target, "")};
		char path[2 * sizeof op.entries[i].name];

		(void)snprintf(path, sizeof path, "%.39s/%.255s", cluster, op.entries[i].name);
		if (backup_path_parse(path, &source))
			(void)add_repository(a, &source);
	}
	operation_close(&op);
	return rc;
}

/* Returns the name in this cluster of the lost cluster's @target. The rebuild's own target may have another name. */
static const char *present_name(const struct archive *a, const char *target)
{
	return definition_has_text(a->rebuild->configuration.definition.root, "target", target) ? own_target(a)
												: target;
}

/* Browses the rebuild's own target if @is_own, and otherwise all others. */
static void browse_targets(struct opening *o, bool is_own)
{
	struct archive *a = o->archive;

	for (size_t i = 0; i < o->n_targets; i++) {
		const char *target = o->targets[i];

		if (is_own != (strcmp(target, own_target(a)) == 0) || strcmp(present_name(a, target), target) != 0)
			continue;
		if (browse_target(a, target) < 0)
			o->errors[i] = a->rebuild->task->error;
	}
}

/* Adds an entry for the recorded repository @record, which no target has shown. */
static void add_absent(const struct opening *o, const struct archive_repository *record)
{
	struct archive_repository *absent = add_repository(o->archive, &record->source);
	size_t i = 0;

	*absent = *record;
	absent->is_listed = true;
	while (i < o->n_targets && strcmp(o->targets[i], record->source.key.target) != 0)
		i++;
	if (i == o->n_targets)
		doubt_undefined(o->archive->rebuild, absent);
	else if (o->errors[i].code)
		doubt_unlisted(absent, o->errors[i].text);
}

/* Records that the subject @uuid had a repository on @target, or was to get one. */
static void expect(const struct opening *o, const struct msgpack_object *target, const struct msgpack_object *uuid,
		   usec_t newest, bool is_scheduled)
{
	struct archive_repository record = {.recorded = newest, .is_scheduled = is_scheduled};
	struct repository_key *key = &record.source.key;
	struct archive *a = o->archive;
	char name[NAME_BYTES_MAX];
	bool is_found = false;

	if (!unpack_str(target, name, sizeof name) || !unpack_str(uuid, key->uuid, sizeof key->uuid))
		return;
	text_fit(key->target, sizeof key->target, present_name(a, name));
	record.is_former = !is_scheduled && !archive_owner(a, key->uuid);
	for (struct archive_repository *found = a->repositories; found < a->repositories + a->n_repositories; found++)
		if (has_key(found, key)) {
			found->recorded = record.recorded;
			found->is_scheduled = record.is_scheduled;
			found->is_former = record.is_former;
			is_found = true;
		}
	if (!is_found)
		add_absent(o, &record);
}

/* Applies what the configuration records. That of an earlier release only names the targets of each object. */
static void read_records(const struct opening *o)
{
	const struct rebuild *r = o->archive->rebuild;
	const struct msgpack_object *records = unpack_key(r->configuration.definition.root, "repositories"), *entry;

	for (size_t i = 0; (entry = unpack_at(records, i)); i++) {
		bool is_scheduled = false;
		uint64_t newest = 0;

		(void)unpack_u64(unpack_key(entry, "newest"), &newest);
		(void)unpack_bool(unpack_key(entry, "scheduled"), &is_scheduled);
		expect(o, unpack_key(entry, "target"), unpack_key(entry, "uuid"), newest, is_scheduled);
	}
	for (const struct rebuild_item *item = r->items; !records && item < r->items + r->n_items; item++)
		for (size_t i = 0; (entry = unpack_at(unpack_key(item->object, "targets"), i)); i++)
			expect(o, entry, unpack_key(item->object, "uuid"), 0, true);
}

int archive_open(struct rebuild *r)
{
	struct opening *o = xcalloc(1, sizeof *o);
	int rc;

	CHECK(!r->archive);
	o->archive = r->archive = xcalloc(1, sizeof *r->archive);
	r->archive->rebuild = r;
	r->archive->configured = r->configuration.show.n_points > 0 ? r->configuration.show.points[0].time : 0;
	r->archive->repositories = xcalloc(1, sizeof *r->archive->repositories);
	rc = task_call(r->task, read_targets_cb, o);
	if (rc == 0) {
		browse_targets(o, true);
		browse_targets(o, false);
		read_records(o);
	}
	free(o);
	return rc < 0 ? rc : task_sleep(r->task, 0);
}

static void free_points(struct archive_point *points, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		buf_free(&points[i].disks);
		free(points[i].error);
	}
	free(points);
}

void archive_free(struct archive *a)
{
	for (size_t i = 0; a && i < a->n_repositories; i++) {
		struct archive_repository *repository = &a->repositories[i];

		free_points(repository->points, repository->n_points);
		free_points((void *)repository->older.data, repository->older.len / sizeof *repository->points);
		buf_free(&repository->numbers);
	}
	if (a)
		free(a->repositories);
	free(a);
}

/* ---- listing and reading points ---- */

constexpr uint32_t FIRST_POINTS = 64; /* only the search for a disk that has moved needs more points */

/* Returns whether the rebuild may use @point. An image ignores the requested time, because all its points are the
 * same. */
static bool is_usable(const struct archive *a, const struct archive_repository *repository,
		      const struct repository_point *point)
{
	const char *at = a->rebuild->request.name;

	if (catalog_is_temporary(point) || catalog_is_safety_snapshot(point))
		return false;
	if (subject_kind(repository->source.key.uuid) == SUBJECT_IMAGE)
		return true;
	if (a->as_of && point->time > a->as_of && strcmp(repository->source.key.target, own_target(a)) != 0)
		return false;
	return strcmp(at, BACKUP_LATEST) == 0 || catalog_is_up_to(point->time, at);
}

static int compare_newest_first(const void *a, const void *b)
{
	const struct archive_point *x = a, *y = b;

	return (x->time < y->time) - (x->time > y->time);
}

/* Returns the query for the newest points of @repository that is_usable() accepts, and for its last one. */
static struct repository_query query_of(const struct archive *a, const struct archive_repository *repository)
{
	usec_t before = catalog_end_of(a->rebuild->request.name);

	if (a->as_of && strcmp(repository->source.key.target, own_target(a)) != 0 && (!before || a->as_of < before))
		before = a->as_of + 1;
	if (!before || subject_kind(repository->source.key.uuid) == SUBJECT_IMAGE)
		return (struct repository_query){.newest = FIRST_POINTS};
	return (struct repository_query){.newest = 1, .named = true, .page = FIRST_POINTS, .before = before};
}

/* Records which points the first listing @op of @repository has, and up to which time it may lack some. */
static void note_reach(struct archive_repository *repository, const struct operation *op)
{
	usec_t earliest = USEC_INFINITY;
	size_t unnamed = 0;

	for (const struct repository_point *p = op->points; p && p < op->points + op->n_points; p++) {
		buf_append(&repository->numbers, &p->number, sizeof p->number);
		unnamed += !p->name[0];
		if (!p->name[0] && (op->request.query.page ? p->time < earliest : unnamed == 1))
			earliest = p->time;
	}
	repository->reach = unnamed >= FIRST_POINTS ? earliest : 0;
}

/* The listing of a repository's older points. */
struct older_listing {
	const struct archive *archive;
	struct archive_repository *repository;
	size_t passed; /* how many of the first listing's numbers are lower than the present one */
};

static bool add_older_cb(void *ctx, const struct repository_point *p)
{
	struct older_listing *l = ctx;
	const uint64_t *numbers = (const void *)l->repository->numbers.data;
	const size_t n = l->repository->numbers.len / sizeof *numbers;
	struct archive_point point = {.repository = l->repository, .time = p->time};

	while (l->passed < n && numbers[l->passed] < p->number)
		l->passed++;
	text_fit(point.id, sizeof point.id, p->id);
	if (l->passed < n && numbers[l->passed] != p->number && is_usable(l->archive, l->repository, p))
		buf_append(&l->repository->older, &point, sizeof point);
	return false;
}

void archive_list_older(struct archive *a, struct archive_repository *repository, usec_t after)
{
	struct operation op = {.task = a->rebuild->task,
			       .request.operation = REPOSITORY_LIST,
			       .filter = add_older_cb,
			       .filter_ctx = &(struct older_listing){.archive = a, .repository = repository}};

	if (repository->reach <= after)
		return;
	repository->reach = 0;
	op.task->spec = (struct backup_job){.source = repository->source};
	if (operation_run(&op) < 0)
		doubt_unlisted(repository, op.task->error.text);
	operation_close(&op);
}

/* Lists the newest points of @repository once. Unless a time was requested, the order of their commits counts, because
 * a clock may have been wrong. */
static void list_points(const struct archive *a, struct archive_repository *repository)
{
	struct operation op = {.task = a->rebuild->task,
			       .request = {.operation = REPOSITORY_LIST, .query = query_of(a, repository)}};

	if (repository->is_listed)
		return;
	repository->is_listed = true;
	op.task->spec = (struct backup_job){.source = repository->source};
	if (operation_run(&op) < 0 && op.result.outcome != REPOSITORY_NOT_FOUND)
		doubt_unlisted(repository, op.task->error.text);
	repository->newest = op.result.latest;
	note_reach(repository, &op);
	repository->points = xcalloc(op.n_points + 1, sizeof *repository->points);
	for (size_t i = op.n_points; i-- > 0;) {
		struct archive_point *point = &repository->points[repository->n_points];

		if (!is_usable(a, repository, &op.points[i]))
			continue;
		*point = (struct archive_point){.repository = repository, .time = op.points[i].time};
		text_fit(point->id, sizeof point->id, op.points[i].id);
		repository->n_points++;
	}
	if (op.n_points > 0 && subject_name_is_valid(op.points[op.n_points - 1].vm, repository->source.key.uuid))
		backup_source_rename(&repository->source, op.points[op.n_points - 1].vm);
	if (strcmp(a->rebuild->request.name, BACKUP_LATEST) != 0)
		qsort(repository->points, repository->n_points, sizeof *repository->points, compare_newest_first);
	operation_close(&op);
}

void archive_list(struct archive *a, struct archive_repository *repository)
{
	char time[TIME_BYTES];

	list_points(a, repository);
	if (repository->doubt.until || repository->newest >= repository->recorded)
		return;
	/* A subject can have a second repository on the target, under a former name. */
	for (struct archive_repository *other = a->repositories; other < a->repositories + a->n_repositories; other++) {
		if (!has_key(other, &repository->source.key))
			continue;
		list_points(a, other);
		if (other->newest >= repository->recorded)
			return;
	}
	clock_format(repository->recorded, time, sizeof time);
	repository->doubt.until = repository->recorded;
	(void)snprintf(repository->doubt.text, sizeof repository->doubt.text,
		       "backup-target '%s' lacks the point of %s; is the right storage mounted?",
		       repository->source.key.target, time);
}

struct archive_point *archive_choose(struct archive *a, const char *uuid, struct archive_doubt *doubt)
{
	struct archive_point *best = nullptr;

	for (struct archive_repository *found = a->repositories; found < a->repositories + a->n_repositories; found++) {
		if (strcmp(found->source.key.uuid, uuid) != 0)
			continue;
		archive_list(a, found);
		archive_raise(doubt, &found->doubt);
		if (found->n_points == 0)
			continue;
		if (found->points->error)
			archive_raise_unreadable(a, found->points, doubt);
		else if (!best || found->points->time > best->time)
			best = found->points;
		if (best && subject_kind(uuid) == SUBJECT_IMAGE) {
			*doubt = (struct archive_doubt){};
			break;
		}
	}
	return best;
}

struct chosen_point archive_chosen(const struct archive_point *point)
{
	struct chosen_point chosen = {.source = point->repository->source, .time = point->time};

	memcpy(chosen.id, point->id, sizeof chosen.id);
	return chosen;
}

int archive_read(const struct archive *a, struct archive_point *point, struct opened_point *ret)
{
	struct task *t = a->rebuild->task;
	const struct msgpack_object *ids;
	int rc;

	CHECK(!point->error);
	t->spec = (struct backup_job){.source = point->repository->source};
	memcpy(t->spec.point, point->id, sizeof t->spec.point);
	rc = point_open(t, ret);
	if (rc < 0) {
		point->error = xcalloc(1, sizeof *point->error);
		*point->error = t->error;
	}
	ids = rc < 0 || point->is_read ? nullptr : unpack_key(ret->definition.root, "disk_ids");
	for (size_t i = 0; i < unpack_count(ids) && i < VM_DISKS_MAX; i++) {
		char id[VOLUME_NAME_ID] = "";

		if (!skipped_has(point_skipped(ret), i))
			(void)unpack_str(unpack_at(ids, i), id, sizeof id);
		buf_append(&point->disks, id, sizeof id);
	}
	point->is_read = true;
	return rc;
}

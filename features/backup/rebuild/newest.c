/* SPDX-License-Identifier: Apache-2.0
 * Finds the newest copy of a disk or volume, and blocks whatever would return with older data.
 *
 * A copy is in a point of the volume itself, or in a point of any VM that had it as a disk. A VM's point must be opened
 * to learn its disks. So the points that are newer than the best copy are opened, newest first, until one has the disk.
 * The configuration records when each volume was created and when its user last changed, which limits that search:
 *
 *   what is known                                   points that are opened
 *   its user has not changed since the best copy    the newest of each VM
 *   its user has changed since                      all; for a disk, those until it joined its VM
 *   nothing                                         EARLIER_POINTS_MAX of each VM; after a find, all newer ones
 *
 * Nothing is known about the time after the configuration, so EARLIER_POINTS_MAX of those points are always opened. An
 * unreadable point of another VM is a doubt only for a disk that is known to have moved, so that one VM's damage does
 * not block all others. */
#include "features/backup/rebuild/newest.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define EARLIER_POINTS_MAX 16
#define TIME_BYTES         32

/* The search for one disk in the points of VMs. */
struct search {
	struct archive *archive;
	const char *id;
	usec_t after; /* only later points count */
	usec_t until; /* when the disk joined its VM; other VMs do not have it from then until the configuration */
	bool has_moved;
	struct newest_copy *best;
};

static int compare_newest_first(const void *a, const void *b)
{
	const struct archive_point *x = *(struct archive_point *const *)a, *y = *(struct archive_point *const *)b;

	if (x->time != y->time)
		return x->time < y->time ? 1 : -1;
	return (x->repository > y->repository) - (x->repository < y->repository);
}

/* Appends pointers to the older points of @repository that may have the disk to @ret, if @depth is unlimited. */
static void add_older(const struct search *s, struct archive_repository *repository, size_t depth, struct buf *ret)
{
	if (depth < SIZE_MAX)
		return;
	archive_list_older(s->archive, repository, s->after);
	for (size_t at = 0; at < repository->older.len; at += sizeof(struct archive_point)) {
		struct archive_point *point = (void *)(repository->older.data + at);

		if (point->time > s->after && point->time <= s->until)
			buf_append(ret, (const void *)&point, sizeof(struct archive_point *));
	}
}

/* Appends pointers to the points that may have the disk to @ret, from the newest @depth of each repository. */
static void list_candidates(const struct search *s, size_t depth, struct buf *ret)
{
	for (size_t i = 0; i < s->archive->n_repositories; i++) {
		struct archive_repository *repository = &s->archive->repositories[i];

		if (subject_kind(repository->source.key.uuid) != SUBJECT_VM ||
		    (repository->is_former && repository->recorded <= s->after))
			continue;
		archive_list(s->archive, repository);
		add_older(s, repository, depth, ret);
		if (s->has_moved && repository->doubt.until > s->after)
			archive_raise(&s->best->doubt, &repository->doubt);
		for (size_t k = 0; k < repository->n_points && (k < depth || k < EARLIER_POINTS_MAX); k++) {
			struct archive_point *point = &repository->points[k];
			bool is_unknown = point->time > s->archive->configured && k < EARLIER_POINTS_MAX;

			if (point->time > s->after && (is_unknown || (k < depth && point->time <= s->until)))
				buf_append(ret, &point, sizeof(struct archive_point *));
		}
	}
}

/* Makes @point the best copy, and returns true, if it has the disk. */
static bool try_point(struct search *s, struct archive_point *point)
{
	if (!point->is_read) {
		struct opened_point opened;

		(void)archive_read(s->archive, point, &opened);
		point_close(&opened);
	}
	if (point->error && s->has_moved && point->time <= s->until)
		archive_raise_unreadable(s->archive, point, &s->best->doubt);
	for (size_t i = 0; i < point->disks.len / VOLUME_NAME_ID; i++) {
		if (strcmp((const char *)point->disks.data + i * VOLUME_NAME_ID, s->id) != 0)
			continue;
		CHECK(point->time > s->after);
		s->best->point = point;
		s->best->position = i;
		s->after = point->time;
		return true;
	}
	return false;
}

/* Opens the candidates, newest first. Returns whether one has the disk. */
static bool search_points(struct search *s, size_t depth)
{
	struct archive_point **points;
	struct buf candidates = {};
	bool is_found = false;
	size_t n;

	list_candidates(s, depth, &candidates);
	points = (struct archive_point **)(void *)candidates.data;
	n = candidates.len / sizeof(struct archive_point *);
	if (n > 0)
		qsort((void *)points, n, sizeof(struct archive_point *), compare_newest_first);
	for (size_t i = 0; i < n && !is_found && !s->archive->rebuild->task->control.cancel; i++)
		is_found = try_point(s, points[i]);
	buf_free(&candidates);
	return is_found;
}

/* Returns the time that the configuration records under @key for the volume @id, or 0. */
static usec_t recorded_time(const struct rebuild *r, const char *id, const char *key)
{
	uint64_t time = 0;

	(void)unpack_u64(unpack_key(unpack_key(unpack_key(r->configuration.definition.root, "volumes"), id), key),
			 &time);
	return time;
}

static usec_t later(usec_t a, usec_t b)
{
	return a > b ? a : b;
}

struct newest_copy newest_find(struct archive *a, const struct wanted_disk *disk)
{
	usec_t changed = recorded_time(a->rebuild, disk->id, "changed");
	struct newest_copy best = {};
	struct search s = {a, disk->id, disk->is_in_vm_point ? disk->vm_point : 0, USEC_INFINITY, .best = &best};
	size_t depth = EARLIER_POINTS_MAX;
	const struct archive_point *own;
	char uuid[UUID_BYTES];

	(void)snprintf(uuid, sizeof uuid, BACKUP_VOLUME_ID "%s", disk->id);
	own = archive_choose(a, uuid, &best.doubt);
	if (own && own->time > s.after) {
		best.point = own;
		s.after = own->time;
	}
	s.has_moved = changed > later(s.after, disk->vm_point);
	if (s.has_moved) {
		depth = SIZE_MAX;
		s.until = disk->is_disk ? changed + CLOCK_DIFFERS : USEC_INFINITY;
	} else if (changed && s.after) {
		depth = 1;
	}
	s.has_moved |= disk->is_disk && !disk->is_in_vm_point;
	s.after = later(s.after, recorded_time(a->rebuild, disk->id, "created"));
	if (search_points(&s, depth) && depth == EARLIER_POINTS_MAX) {
		s.has_moved = true;
		(void)search_points(&s, SIZE_MAX);
	}
	return best;
}

/* ---- deciding ---- */

/* Decides the action of @item, which certainly has no point. */
static void decide_without_point(const struct rebuild *r, struct rebuild_item *item)
{
	item->has_no_point = true;
	if (!item->object)
		survey_decide(item, REBUILD_LOST, "is in no point, and returns blank");
	else if (unpack_count(unpack_key(item->object, "targets")) == 0)
		survey_decide(item, REBUILD_LOST,
			      unpack_key(item->object, "set") ? "never backed up; its set creates a new member"
							      : "never backed up");
	else if (item->stage == STAGE_DATA && strcmp(r->request.name, BACKUP_LATEST) != 0)
		survey_decide(item, REBUILD_BLOCKED, "has no point as old as the requested time");
	else
		survey_decide(item, REBUILD_BLOCKED, "has no backups on any target");
}

void newest_weigh(const struct rebuild *r, struct rebuild_item *item, const struct archive_doubt *doubt)
{
	char text[BACKUP_TEXT_BYTES_MAX], time[TIME_BYTES];

	if (doubt->until <= item->point.time || strstr(item->reason, doubt->text)) /* several disks may share a doubt */
		return;
	clock_format(item->point.time, time, sizeof time);
	if (doubt->is_pending) {
		survey_add_note(item, doubt->text);
	} else if (!item->point.id[0]) {
		survey_decide(item, r->request.accept_loss && !item->object ? REBUILD_LOST : REBUILD_BLOCKED,
			      doubt->text);
	} else if (r->request.accept_loss) {
		survey_add_note(item, doubt->text);
		task_warn(r->task, "%s %s has the data of %s: %s", item->key.kind, item->key.name, time, doubt->text);
	} else {
		(void)snprintf(text, sizeof text, "%.185s (--accept-data-loss takes the point of %.24s)", doubt->text,
			       time);
		survey_decide(item, REBUILD_BLOCKED, text);
	}
}

void newest_decide(const struct rebuild *r, struct rebuild_item *item, const struct archive_doubt *doubt)
{
	const char *target = item->point.source.key.target;
	char note[BACKUP_TEXT_BYTES_MAX];

	if (item->point.id[0] && strcmp(target, r->request.source.key.target) != 0) {
		(void)snprintf(note, sizeof note, "from backup-target '%s'", target);
		survey_add_note(item, note);
	}
	if (!item->point.id[0] && !doubt->until)
		decide_without_point(r, item);
	newest_weigh(r, item, doubt);
}

/* ---- the configuration ---- */

/* Adds an item for something that the configuration lacks. That invalidates all pointers into r->items. */
static struct rebuild_item *add_item(struct rebuild *r, struct resource_key key, enum rebuild_action action)
{
	r->items = xrealloc(r->items, (r->n_items + 1) * sizeof *r->items);
	r->items[r->n_items] = (struct rebuild_item){.key = key, .stage = STAGE_ON_DEMAND, .action = action};
	return &r->items[r->n_items++];
}

/* Returns whether @repository is of a VM or volume that the configuration does not know. */
static bool is_unconfigured(const struct rebuild *r, const struct archive_repository *repository)
{
	const char *uuid = repository->source.key.uuid;

	if (repository->is_former || archive_owner(r->archive, uuid))
		return false;
	if (subject_kind(uuid) == SUBJECT_VOLUME)
		return !unpack_key(unpack_key(r->configuration.definition.root, "volumes"),
				   uuid + strlen(BACKUP_VOLUME_ID));
	return subject_kind(uuid) == SUBJECT_VM;
}

void newest_list_later(struct rebuild *r)
{
	struct archive *a = r->archive;

	for (size_t i = 0; i < a->n_repositories && !r->request.stack[0]; i++) {
		const struct backup_source *source = &a->repositories[i].source;
		const struct archive_point *point = nullptr;
		const char *kind = subject_kind(source->key.uuid) == SUBJECT_VM ? "vm" : "volume";
		struct rebuild_item *item;

		if (is_unconfigured(r, &a->repositories[i]))
			point = archive_choose(a, source->key.uuid, &(struct archive_doubt){});
		if (!point || point->repository != &a->repositories[i] || point->time <= a->configured)
			continue;
		item = add_item(r, resource_key(kind, subject_bare_name(source->vm)), REBUILD_WITHHOLD);
		(void)snprintf(item->reason, sizeof item->reason,
			       "is newer than the configuration; use kedge restore %s", source->vm);
	}
}

static bool have_same_part(const struct msgpack_object *a, const struct msgpack_object *b, const char *key)
{
	struct message_bin x = {}, y = {};

	(void)unpack_bin(unpack_key(a, key), &x.p, &x.n);
	(void)unpack_bin(unpack_key(b, key), &y.p, &y.n);
	return x.n == y.n && (x.n == 0 || memcmp(x.p, y.p, x.n) == 0);
}

/* Returns whether two saved objects have the same definition. Their status does not count. */
static bool are_equal(const struct msgpack_object *a, const struct msgpack_object *b)
{
	return merge_strings_equal(unpack_key(a, "digest"), unpack_key(b, "digest")) && have_same_part(a, b, "spec") &&
	       have_same_part(a, b, "secret") && have_same_part(a, b, "definition");
}

/* Returns whether the configuration @later has changed, added or deleted an object that this cluster lacks. A partial
 * configuration says nothing about the objects that it leaves out. */
static bool supersedes(const struct rebuild *r, const struct msgpack_object *later)
{
	bool is_own_partial = unpack_key(r->configuration.definition.root, "is_partial"), differs = false;
	const struct msgpack_object *object;
	size_t n_missing = 0, n_matched = 0;

	for (size_t i = 0; !differs && (object = unpack_at(unpack_key(later, "objects"), i)); i++) {
		const struct rebuild_item *item;
		struct resource_key key = {};

		(void)unpack_str(unpack_key(object, "kind"), key.kind, sizeof key.kind);
		(void)unpack_str(unpack_key(object, "name"), key.name, sizeof key.name);
		item = survey_find(r, key);
		if (!item)
			differs = !is_own_partial && !survey_is_present(r, &key);
		else if (item->action == REBUILD_RESTORE)
			differs = !are_equal(item->object, object);
		n_matched += item && item->action == REBUILD_RESTORE;
	}
	for (size_t i = 0; i < r->n_items; i++)
		n_missing += r->items[i].action == REBUILD_RESTORE;
	return differs || (n_matched < n_missing && !unpack_key(later, "is_partial"));
}

/* Returns the newest point of @repository if that is a configuration on another target that supersedes the rebuild's,
 * or that is later and unreadable. */
static struct archive_point *find_successor(const struct rebuild *r, struct archive_repository *repository)
{
	const struct repository_key *key = &repository->source.key, *own = &r->request.source.key;
	struct opened_point opened;
	bool is_successor;

	if (strcmp(key->uuid, own->uuid) != 0 || strcmp(key->target, own->target) == 0)
		return nullptr;
	archive_list(r->archive, repository);
	if (repository->n_points == 0 || repository->points->time <= r->archive->configured)
		return nullptr;
	is_successor =
		archive_read(r->archive, repository->points, &opened) < 0 || supersedes(r, opened.definition.root);
	point_close(&opened);
	return is_successor ? repository->points : nullptr;
}

void newest_check_configuration(struct rebuild *r)
{
	const struct archive_point *newest = nullptr;
	struct rebuild_item *item;
	char time[TIME_BYTES];
	const char *target;

	for (size_t i = 0; i < r->archive->n_repositories && !r->request.stack[0]; i++) {
		const struct archive_point *point = find_successor(r, &r->archive->repositories[i]);

		if (point && (!newest || point->time > newest->time))
			newest = point;
	}
	if (!newest)
		return;
	target = newest->repository->source.key.target;
	item = add_item(r, resource_key("site", "configuration"),
			r->request.accept_loss ? REBUILD_RESTORE : REBUILD_BLOCKED);
	item->point.time = r->archive->configured;
	clock_format(newest->time, time, sizeof time);
	(void)snprintf(item->reason, sizeof item->reason,
		       "backup-target '%s' has a newer one, of %s; first use kedge site rebuild %s", target, time,
		       target);
}

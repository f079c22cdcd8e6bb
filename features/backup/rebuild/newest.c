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

/* Appends pointers to the points that may have the disk to @ret, from the newest @depth of each repository. */
static void list_candidates(const struct search *s, size_t depth, struct buf *ret)
{
	for (size_t i = 0; i < s->archive->n_repositories; i++) {
		struct archive_repository *repository = &s->archive->repositories[i];

		if (subject_kind(repository->source.key.uuid) != SUBJECT_VM ||
		    (repository->is_former && repository->recorded <= s->after))
			continue;
		archive_list(s->archive, repository);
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

/* Returns whether two configurations define the same objects. The status of an object does not count. */
static bool have_same_objects(const struct opened_point *a, const struct opened_point *b)
{
	const struct msgpack_object *first = unpack_key(a->definition.root, "objects");
	const struct msgpack_object *second = unpack_key(b->definition.root, "objects");
	bool is_same = unpack_count(first) == unpack_count(second);

	for (size_t i = 0; is_same && i < unpack_count(first); i++) {
		const struct msgpack_object *x = unpack_at(first, i), *y = unpack_at(second, i);

		is_same = merge_strings_equal(unpack_key(x, "name"), unpack_key(y, "name")) &&
			  merge_strings_equal(unpack_key(x, "digest"), unpack_key(y, "digest")) &&
			  have_same_part(x, y, "spec") && have_same_part(x, y, "secret") &&
			  have_same_part(x, y, "definition");
	}
	return is_same;
}

void newest_check_configuration(struct rebuild *r)
{
	struct archive_point *newest =
		archive_choose(r->archive, r->request.source.key.uuid, &(struct archive_doubt){});
	const char *target = newest ? newest->repository->source.key.target : "";
	struct rebuild_item *item;
	struct opened_point other;
	char time[TIME_BYTES];
	bool is_same;

	if (r->request.stack[0] || !newest || newest->time <= r->archive->configured ||
	    strcmp(target, r->request.source.key.target) == 0)
		return;
	is_same = archive_read(r->archive, newest, &other) == 0 && have_same_objects(&r->configuration, &other);
	point_close(&other);
	if (is_same)
		return;
	item = add_item(r, resource_key("site", "configuration"),
			r->request.accept_loss ? REBUILD_RESTORE : REBUILD_BLOCKED);
	item->point.time = r->archive->configured;
	clock_format(newest->time, time, sizeof time);
	(void)snprintf(item->reason, sizeof item->reason,
		       "backup-target '%s' has a newer one, of %s; use kedge site rebuild %s", target, time, target);
}

/* SPDX-License-Identifier: Apache-2.0
 * Finds the restore point ("point") that has the data of each disk and volume.
 *
 * The configuration and the points were saved at different times. In between, disks may have been added, detached, or
 * moved to other VMs, so they are matched by ID. A first pass opens each VM's point, maps the VM's disks to positions
 * in it, and lists the disks that it has. If a disk is missing from its own VM's point, its newest data may be in a
 * VM that was backed up again afterwards, so the disks of earlier points are listed too. A second pass looks in the
 * list for each volume and each such disk. A disk is blocked if an unreadable point is newer than the one found. */
#include "features/backup/rebuild/rebuild.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* The priority of a VM whose definition sets none. */
#define PRIORITY_USUAL 100
/* The most earlier points of one VM that are searched for a disk of which no copy has been found. */
#define EARLIER_POINTS_MAX 16

/* A disk that was found in a VM's restore point. */
struct saved_disk {
	char id[VOLUME_NAME_ID];
	/* The index of the VM in r->items, and the disk's position in the VM's point. */
	size_t item, position;
	struct chosen_point point;
	bool is_earlier; /* @point precedes the point that was chosen for that VM */
	bool is_used;    /* that VM is restored with this disk */
};

/* The state of disks_survey(): all disks that the first pass has found in restore points. */
struct search {
	struct rebuild *r;
	struct saved_disk *saved;
	size_t n_saved;
	/* Why a point could not be listed or opened, and a time that no such point is newer than, or 0. */
	struct err unread;
	usec_t unread_until;
	bool is_incomplete; /* such a point was among those that are searched for a disk without any copy */
};

static const struct msgpack_object *disks_of(const struct msgpack_object *definition)
{
	return unpack_key(definition_document(definition), "disks");
}

/* Returns whether @disk has `backup: false`. */
static bool is_skipped(const struct msgpack_object *disk)
{
	bool backup = true;

	return unpack_bool(unpack_key(disk, "backup"), &backup) && !backup;
}

/* Appends @note to the reason that the user sees for @item. */
static void add_note(struct rebuild_item *item, const char *note)
{
	size_t used = strlen(item->reason);

	(void)snprintf(item->reason + used, sizeof item->reason - used, "%s%s", used ? "; " : "", note);
}

/* ---- the first pass: VMs ---- */

/* [loop] Returns CALL_YES if this cluster has the object @key, and 0 if not. */
static int exists_cb(struct task *t, void *key)
{
	return survey_exists(t->backups->config.store, key) ? CALL_YES : 0;
}

/* Returns whether the object @name of @kind is neither in the saved configuration nor in this cluster. Stores its key
 * in @ret. The network "lan" always exists. */
static bool is_missing(const struct rebuild *r, const char *kind, const struct msgpack_object *name,
		       struct resource_key *ret)
{
	char text[PATH_BYTES_MAX];

	if (!unpack_str(name, text, sizeof text))
		return false;
	*ret = resource_key(kind, strchr(text, '=') ? strchr(text, '=') + 1 : text); /* a secret may be VARIABLE=NAME */
	return strcmp(text, "lan") != 0 && !survey_find(r, *ret) && task_call(r->task, exists_cb, ret) == 0;
}

/* Returns whether the document @vm needs a network, secret or project that the rebuilt site would lack, and stores the
 * first such key in @ret. */
static bool find_missing(const struct rebuild *r, const struct msgpack_object *vm, struct resource_key *ret)
{
	const struct msgpack_object *entry;

	for (size_t i = 0; (entry = unpack_at(unpack_key(vm, "networks"), i)); i++)
		if (is_missing(r, "network", unpack_key(entry, "network"), ret))
			return true;
	for (size_t i = 0; (entry = unpack_at(unpack_key(unpack_key(vm, "container"), "secrets"), i)); i++)
		if (is_missing(r, "secret", unpack_key(entry, "secret"), ret))
			return true;
	return is_missing(r, PROJECT_KIND, unpack_key(vm, "project"), ret);
}

/* Returns what identifies disk @i of a @definition: with @by_id its ID, and otherwise a name. That is the volume's name
 * for an attached volume, and else the disk's name, which does not change when the VM is renamed. */
static const struct msgpack_object *identity_of(const struct msgpack_object *definition, size_t i, bool by_id)
{
	const struct msgpack_object *disk = unpack_at(disks_of(definition), i);
	char attached[NAME_BYTES_MAX];

	(void)snprintf(attached, sizeof attached, BACKUP_ATTACHED_DISK, i);
	if (by_id)
		return unpack_at(unpack_key(definition, "disk_ids"), i);
	return unpack_key(disk, definition_has_text(disk, "name", attached) ? "volume" : "name");
}

/* Sets item->disks to the position of each configured disk in @saved, the definition in the restore point, or to
 * DISK_BLANK if it is not there. Returns whether any disk was found. */
static bool map_disks(struct rebuild_item *item, const struct msgpack_object *saved, bool by_id)
{
	const struct msgpack_object *now = item->definition.root;
	bool has_any = false;

	for (size_t i = 0; i < unpack_count(disks_of(now)) && i < VM_DISKS_MAX; i++) {
		item->disks[i] = DISK_BLANK;
		for (size_t k = 0; k < unpack_count(disks_of(saved)) && k < VM_DISKS_MAX; k++)
			if (merge_strings_equal(identity_of(now, i, by_id), identity_of(saved, k, by_id)))
				item->disks[i] = (char)(DISK_FIRST + k);
		has_any |= item->disks[i] != DISK_BLANK;
	}
	return has_any;
}

/* Makes the VM @item use the definition from the configuration, and maps its disks to those in @point. Disks are
 * matched by name instead of ID if an earlier release saved no IDs, or if a restore has since changed all IDs. */
static void use_configuration(struct rebuild_item *item, const struct opened_point *point)
{
	const struct msgpack_object *saved = point->definition.root;
	const struct msgpack_object *now = unpack_key(item->definition.root, "vm"), *then = unpack_key(saved, "vm");

	if (!unpack_key(saved, "disk_ids"))
		(void)map_disks(item, saved, false);
	else if (!map_disks(item, saved, true) && unpack_key(item->definition.root, "was_restored") &&
		 map_disks(item, saved, false))
		add_note(item, "its point is from before its disks were restored");
	for (size_t i = 0; item->disks[i]; i++)
		if (skipped_has(point_skipped(point), (size_t)(item->disks[i] - DISK_FIRST)) &&
		    !is_skipped(unpack_at(disks_of(item->definition.root), i)))
			item->disks[i] = DISK_BLANK;
	if (unpack_key(now, "container") && unpack_key(then, "container"))
		item->disks[0] = DISK_FIRST;
	if (merge_has_other_image(now, then))
		add_note(item, "has the container image of its point");
	else if (merge_has_other_files(now, then))
		add_note(item, "has the boot files of its point");
}

/* Sets the priority of @item from its document @vm, and raises the priority of the VM's CD-ROM images to match. */
static void set_priority(const struct rebuild *r, struct rebuild_item *item, const struct msgpack_object *vm)
{
	uint64_t priority = PRIORITY_USUAL;
	char name[NAME_BYTES_MAX];

	(void)unpack_u64(unpack_key(vm, "priority"), &priority);
	item->priority = priority + 1;
	for (size_t i = 0; unpack_str(unpack_at(unpack_key(vm, "cdrom"), i), name, sizeof name); i++) {
		struct rebuild_item *image = survey_find(r, resource_key("image", name));

		if (image && image->priority < item->priority)
			image->priority = item->priority;
	}
}

/* Chooses the definition of the VM @item, and sets its priority. The definition in @point is used if the configuration
 * has an older one or none. If it needs a missing object, the configuration's is used instead, or the VM is blocked. */
static void choose_definition(struct search *s, struct rebuild_item *item, const struct opened_point *point)
{
	const struct operation *configuration = &s->r->configuration.show;
	const struct msgpack_object *saved = point->definition.root;
	bool is_later = configuration->n_points > 0 && item->point.time > configuration->points[0].time;
	struct resource_key missing;
	bool is_incomplete = find_missing(s->r, unpack_key(saved, "vm"), &missing);

	if (item->definition.root && (!is_later || is_incomplete)) {
		use_configuration(item, point);
	} else if (is_incomplete) {
		item->action = REBUILD_BLOCKED;
		(void)snprintf(item->reason, sizeof item->reason, "its point needs %s '%s'; define that first",
			       missing.kind, missing.name);
	}
	set_priority(s->r, item, unpack_key(item->disks[0] ? item->definition.root : saved, "vm"));
}

/* Adds the disks in @point, the opened restore point @chosen of the VM @item, to s->saved. Omits unused disks that hold
 * no data because of `backup: false`. */
static void list_disks(struct search *s, const struct rebuild_item *item, const struct chosen_point *chosen,
		       const struct opened_point *point)
{
	const struct msgpack_object *saved = point->definition.root;
	struct saved_disk d = {.item = (size_t)(item - s->r->items),
			       .point = *chosen,
			       .is_earlier = strcmp(chosen->id, item->point.id) != 0};
	bool is_restored = item->action == REBUILD_RESTORE && !d.is_earlier;

	for (; d.position < VM_DISKS_MAX && unpack_str(identity_of(saved, d.position, true), d.id, sizeof d.id);
	     d.position++) {
		d.is_used = is_restored && (!item->disks[0] || strchr(item->disks, (int)(DISK_FIRST + d.position)));
		if (!d.is_used && skipped_has(point_skipped(point), d.position))
			continue;
		s->saved = xrealloc(s->saved, (s->n_saved + 1) * sizeof d);
		s->saved[s->n_saved++] = d;
	}
}

static int open_point(struct task *t, const struct chosen_point *chosen, struct opened_point *ret)
{
	t->spec = (struct backup_job){.source = chosen->source};
	memcpy(t->spec.point, chosen->id, sizeof t->spec.point);
	return point_open(t, ret);
}

/* Records that the task has failed to list or open a point of the VM @item that is no newer than @time. */
static void note_unread(struct search *s, const struct rebuild_item *item, usec_t time)
{
	if (time < s->unread_until)
		return;
	s->unread_until = time;
	(void)err_set(&s->unread, -EIO, "its newest data may be in an unreadable point of VM '%s': %s", item->key.name,
		      s->r->task->error.text);
}

/* Opens the restore point of the VM @item, chooses its definition, and lists its disks. The disks are listed even if
 * this VM is not restored, because one of them may belong to another VM now. */
static int survey_vm(struct search *s, struct rebuild_item *item)
{
	struct task *t = s->r->task;
	bool is_restored = item->action == REBUILD_RESTORE;
	struct opened_point point;
	int rc = is_restored ? 0 : survey_search_targets(s->r, item);

	if (rc < 0 && rc != PROTO_E_NOT_FOUND && rc != -EINPROGRESS)
		note_unread(s, item, UINT64_MAX);
	if (rc < 0)
		return task_sleep(t, 0);
	rc = open_point(t, &item->point, &point);
	if (rc == 0 && is_restored)
		choose_definition(s, item, &point);
	if (rc == 0)
		list_disks(s, item, &item->point, &point);
	else
		note_unread(s, item, item->point.time);
	if (rc < 0 && is_restored)
		survey_decide(item, REBUILD_BLOCKED, t->error.text);
	point_close(&point);
	return rc == -EINVAL ? 0 : rc;
}

/* ---- earlier points ---- */

/* Returns whether disk @i of the VM @item should have data, but is not in the VM's restore point. */
static bool is_absent(const struct rebuild_item *item, size_t i)
{
	return item->disks[i] == DISK_BLANK && !is_skipped(unpack_at(disks_of(item->definition.root), i));
}

/* Returns the time from which earlier points are searched for the absent disk @i of the VM @item: that of the
 * newest point that has the disk, or else of the VM's point. Returns UINT64_MAX if the disk has no ID to search for, or
 * if @only_found is set and no point has it. */
static usec_t find_disk_start(const struct search *s, const struct rebuild_item *item, size_t i, bool only_found)
{
	char id[VOLUME_NAME_ID];
	usec_t since = 0;

	if (!unpack_str(identity_of(item->definition.root, i, true), id, sizeof id))
		return UINT64_MAX;
	for (size_t k = 0; k < s->n_saved; k++)
		if (strcmp(s->saved[k].id, id) == 0 && s->saved[k].point.time > since)
			since = s->saved[k].point.time;
	if (since > 0)
		return since;
	return only_found ? UINT64_MAX : item->point.time;
}

/* Returns the earliest find_disk_start() of all absent disks, or UINT64_MAX if there is none. */
static usec_t find_search_start(const struct search *s, bool only_found)
{
	usec_t since = UINT64_MAX;

	for (const struct rebuild_item *item = s->r->items; item < s->r->items + s->r->n_items; item++)
		for (size_t i = 0; item->disks[i]; i++) {
			usec_t start = is_absent(item, i) ? find_disk_start(s, item, i, only_found) : UINT64_MAX;

			if (start < since)
				since = start;
		}
	return since;
}

/* Moves @cursor back through at most @limit points of the VM @item, to the last point before the time @since, and adds
 * their disks to s->saved. Sets cursor->time to 0 if no further point can be read. An unreadable point is recorded in
 * s->unread, because it may have the newest data of a disk. */
static int list_earlier_disks(struct search *s, const struct rebuild_item *item, struct chosen_point *cursor,
			      usec_t since, size_t limit)
{
	struct task *t = s->r->task;
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < limit && cursor->time >= since; i++) {
		struct opened_point point;

		t->query = (struct backup_query){.is_rebuild = true};
		memcpy(t->query.vm, cursor->source.vm, sizeof t->query.vm);
		rc = points_step_back(t, cursor);
		if (rc == PROTO_E_NOT_FOUND) {
			cursor->time = 0;
			return 0;
		}
		if (rc < 0)
			break;
		rc = open_point(t, cursor, &point);
		if (rc == 0)
			list_disks(s, item, cursor, &point);
		point_close(&point);
	}
	if (rc < 0) {
		note_unread(s, item, cursor->time);
		cursor->time = 0;
	}
	return task_sleep(t, 0);
}

/* Adds the disks in the earlier points of all VMs to s->saved. The first round has a limit, because a new disk is in no
 * point. The second has none: it reads every point that is newer than a copy that has been found. */
static int search_earlier_points(struct search *s)
{
	const struct rebuild *r = s->r;
	struct chosen_point *cursors = xcalloc(r->n_items + 1, sizeof *cursors);
	usec_t since = find_search_start(s, false);
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < r->n_items; i++)
		if (survey_is_kind(&r->items[i], "vm") && r->items[i].point.id[0]) {
			cursors[i] = r->items[i].point;
			rc = list_earlier_disks(s, &r->items[i], &cursors[i], since, EARLIER_POINTS_MAX);
		}
	s->is_incomplete = s->unread.code != 0;
	since = find_search_start(s, true);
	for (size_t next = 0; rc == 0 && next < r->n_items;) {
		size_t i = next++;

		if (cursors[i].time < since)
			continue;
		rc = list_earlier_disks(s, &r->items[i], &cursors[i], since, SIZE_MAX);
		since = find_search_start(s, true); /* a copy that was just found can move it either way */
		next = 0;
	}
	free(cursors);
	return rc;
}

/* ---- the second pass: volumes, and disks that their VM's restore point lacks ---- */

/* Takes the data of @volume from the disk @d in the point of @vm. If that VM is restored with the disk, the volume
 * needs no restore of its own. */
static void take_from(struct rebuild_item *volume, const struct rebuild_item *vm, const struct saved_disk *d)
{
	(void)snprintf(volume->reason, sizeof volume->reason,
		       d->is_used ? "returns as a disk of VM '%.63s'" : "from the point of VM '%.63s'", vm->key.name);
	volume->action = d->is_used ? REBUILD_KEEP : REBUILD_RESTORE;
	volume->point = d->point;
	volume->disks[0] = (char)(DISK_FIRST + d->position);
}

/* Returns whether the saved disk @d is a better source for the volume @item than its present one. Only a VM's disk,
 * which has no saved object, accepts an earlier point. */
static bool is_better_source(const struct saved_disk *d, const struct rebuild_item *item)
{
	if (item->action == REBUILD_KEEP || (d->is_earlier && item->object))
		return false;
	return d->is_used || d->point.time > item->point.time;
}

/* Chooses the restore point of the volume @item, whose ID is @id. If the volume is a disk of a restored VM, it returns
 * with that VM. Otherwise the newest point that contains the volume is used: its own, or that of any VM. */
static void survey_volume(const struct search *s, struct rebuild_item *item, const char *id)
{
	const struct operation *configuration = &s->r->configuration.show;
	char subject[NAME_BYTES_MAX];

	if (item->point.id[0] &&
	    (!item->object || (configuration->n_points > 0 && item->point.time <= configuration->points[0].time)))
		item->disks[0] = DISK_FIRST;
	for (const struct saved_disk *d = s->saved; s->n_saved > 0 && d < s->saved + s->n_saved; d++)
		if (strcmp(d->id, id) == 0 && is_better_source(d, item))
			take_from(item, &s->r->items[d->item], d);
	site_volume_member(item->key.name, subject);
	if (item->disks[0])
		backup_source_rename(&item->point.source, subject);
	else if (item->has_no_point && is_skipped(unpack_at(disks_of(item->definition.root), 0)))
		survey_decide(item, REBUILD_RESTORE, "is blank, because of `backup: false`");
}

/* Marks the volume @item, for which no point has been found, as lost. If the search was incomplete, the volume is
 * blocked instead, so that another attempt can find its data. */
static void mark_not_found(const struct search *s, struct rebuild_item *item)
{
	if (s->is_incomplete)
		survey_decide(item, s->r->request.accept_loss ? REBUILD_LOST : REBUILD_BLOCKED, s->unread.text);
	else
		survey_decide(item, REBUILD_LOST,
			      "is in no recent point of these VMs, and returns blank; kedge restore has older ones, "
			      "and those of deleted VMs");
}

/* Blocks the volume @item if it would be restored from a point that is older than an unreadable one. @own is the error
 * of listing the volume's own points, or has no code. */
static void block_if_outdated(const struct search *s, struct rebuild_item *item, const struct err *own)
{
	if (item->action != REBUILD_RESTORE || s->r->request.accept_loss)
		return;
	if (own->code)
		survey_decide(item, REBUILD_BLOCKED, own->text);
	else if (item->point.time < s->unread_until)
		survey_decide(item, REBUILD_BLOCKED, s->unread.text);
}

/* Creates the volume item @ret for a @disk that is missing from the restore point of @vm, and looks for its data. The
 * disk may have been backed up as a separate volume, or as a disk of another VM. */
static void survey_disk(const struct search *s, struct rebuild_item *vm, size_t disk, struct rebuild_item *ret)
{
	struct backup_source source = vm->point.source;
	char id[VOLUME_NAME_ID] = "";
	struct task *t = s->r->task;
	struct err own = {0};
	int rc;

	*ret = (struct rebuild_item){
		.key.kind = "volume", .stage = STAGE_DATA, .guards = vm->guards, .priority = vm->priority};
	(void)unpack_str(unpack_key(unpack_at(disks_of(vm->definition.root), disk), "volume"), ret->key.name,
			 sizeof ret->key.name);
	(void)unpack_str(identity_of(vm->definition.root, disk, true), id, sizeof id);
	site_volume_member(ret->key.name, source.vm);
	source.directory[0] = '\0';
	(void)snprintf(source.key.uuid, sizeof source.key.uuid, BACKUP_VOLUME_ID "%s", id);
	t->query = (struct backup_query){.is_rebuild = true};
	memcpy(t->query.vm, source.vm, sizeof source.vm);
	text_fit(t->query.at, sizeof t->query.at, s->r->request.name);
	rc = name_is_valid(ret->key.name) && name_is_valid(id) ? points_select(t, &source, &ret->point)
							       : PROTO_E_NOT_FOUND;
	if (rc == PROTO_E_NOT_FOUND) {
		mark_not_found(s, ret);
	} else if (rc < 0) {
		(void)err_set(&own, rc, "%s", t->error.text);
		survey_decide(ret, REBUILD_BLOCKED, own.text);
	}
	survey_volume(s, ret, id);
	block_if_outdated(s, ret, &own);
	/* REBUILD_KEEP means that the disk has moved to another VM since the configuration was saved. */
	if (ret->action == REBUILD_KEEP)
		survey_decide(vm, REBUILD_BLOCKED, "a later point gives its disk to another VM; use kedge restore");
	if (ret->action != REBUILD_LOST)
		vm->disks[disk] = DISK_RESTORED;
	else if (disk == 0)
		add_note(vm, "its first disk is lost, so it is not started");
	if (ret->action == REBUILD_RESTORE && task_call(t, exists_cb, &ret->key) == CALL_YES)
		survey_decide(ret, REBUILD_KEEP, "");
}

/* Adds a volume item for each disk that the restore point of r->items[@vm] lacks, unless it has `backup: false`. */
static void add_missing_disks(const struct search *s, size_t vm)
{
	struct rebuild *r = s->r;

	for (size_t i = 0; r->items[vm].disks[i]; i++) {
		if (!is_absent(&r->items[vm], i))
			continue;
		r->items = xrealloc(r->items, (r->n_items + 1) * sizeof *r->items);
		survey_disk(s, &r->items[vm], i, &r->items[r->n_items]);
		r->n_items++;
	}
}

/* Returns whether @item is a VM whose restore point the first pass should read: one was chosen, or the VM is not
 * restored but may have backups. */
static bool has_point(const struct rebuild_item *item)
{
	return survey_is_kind(item, "vm") &&
	       (item->point.id[0] || (item->action != REBUILD_RESTORE && item->definition.root &&
				      unpack_count(unpack_key(item->object, "targets")) > 0));
}

int disks_survey(struct rebuild *r)
{
	struct search s = {.r = r};
	size_t n = r->n_items;
	int rc = 0;

	for (struct rebuild_item *item = r->items; rc == 0 && item < r->items + n; item++)
		if (has_point(item))
			rc = survey_vm(&s, item);
		else if (item->stage == STAGE_DATA && item->action == REBUILD_RESTORE)
			set_priority(r, item, unpack_key(item->definition.root, "vm"));
	if (rc == 0)
		rc = search_earlier_points(&s);
	for (size_t i = 0; rc == 0 && i < n; i++) {
		struct rebuild_item *item = &r->items[i];
		char uuid[UUID_BYTES] = "";

		(void)unpack_str(unpack_key(item->object, "uuid"), uuid, sizeof uuid);
		if (unpack_key(item->definition.root, "volume") && (item->point.id[0] || item->has_no_point))
			survey_volume(&s, item, uuid + strlen(BACKUP_VOLUME_ID));
		else
			add_missing_disks(&s, i);
	}
	free(s.saved);
	return rc;
}

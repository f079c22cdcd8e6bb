/* SPDX-License-Identifier: Apache-2.0
 * Finds the restore point ("point") that has the data of each disk and volume.
 *
 * The configuration and the points were saved at different times. In between, disks may have been added, detached, or
 * moved to other VMs, so they are matched by ID. A first pass opens each VM's newest point, and maps the VM's disks to
 * positions in it. A second pass looks for the newest copy of each volume and each disk. A disk whose newest copy is
 * not in its VM's point is restored as a volume, which the VM then attaches. */
#include "features/backup/rebuild/newest.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* The priority of a VM whose definition sets none. */
#define PRIORITY_USUAL 100

/* A disk that returns with a VM because that VM's point defines it, whatever the configuration says. */
struct claim {
	char id[VOLUME_NAME_ID];
	size_t vm; /* the index in r->items */
	bool has_data;
};

/* The state of disks_survey(). */
struct search {
	struct rebuild *r;
	struct claim *claims;
	size_t n_claims;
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

/* ---- the first pass: VMs ---- */

/* Returns whether the object @name of @kind is neither in the saved configuration nor in this cluster. Stores its key
 * in @ret. The network "lan" always exists. */
static bool is_missing(const struct rebuild *r, const char *kind, const struct msgpack_object *name,
		       struct resource_key *ret)
{
	char text[PATH_BYTES_MAX];

	if (!unpack_str(name, text, sizeof text))
		return false;
	*ret = resource_key(kind, strchr(text, '=') ? strchr(text, '=') + 1 : text); /* a secret may be VARIABLE=NAME */
	return strcmp(text, "lan") != 0 && !survey_find(r, *ret) && !survey_is_present(r, ret);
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
		survey_add_note(item, "its point is from before its disks were restored");
	for (size_t i = 0; item->disks[i]; i++)
		if (skipped_has(point_skipped(point), (size_t)(item->disks[i] - DISK_FIRST)) &&
		    !is_skipped(unpack_at(disks_of(item->definition.root), i)))
			item->disks[i] = DISK_BLANK;
	if (unpack_key(now, "container") && unpack_key(then, "container"))
		item->disks[0] = DISK_FIRST;
	if (merge_has_other_image(now, then))
		survey_add_note(item, "has the container image of its point");
	else if (merge_has_other_files(now, then))
		survey_add_note(item, "has the boot files of its point");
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
	const struct msgpack_object *saved = point->definition.root;
	bool is_later = item->point.time > s->r->archive->configured;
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

/* Adds the disks in @point, which defines the VM @item, to s->claims. */
static void claim_disks(struct search *s, const struct rebuild_item *item, const struct opened_point *point)
{
	struct claim claim = {.vm = (size_t)(item - s->r->items)};

	for (size_t i = 0; unpack_str(identity_of(point->definition.root, i, true), claim.id, sizeof claim.id); i++) {
		claim.has_data = !skipped_has(point_skipped(point), i);
		s->claims = xrealloc(s->claims, (s->n_claims + 1) * sizeof claim);
		s->claims[s->n_claims++] = claim;
	}
}

/* Makes @point, a point of the subject of @item, the item's restore point. The repository may have a former name. */
static void use_point(const struct rebuild *r, struct rebuild_item *item, const struct archive_point *point)
{
	char subject[NAME_BYTES_MAX];

	archive_name(r->archive, point->repository, subject);
	item->point = archive_chosen(point);
	backup_source_rename(&item->point.source, subject);
}

/* Chooses the newest readable restore point of the VM @item, and its definition. */
static int survey_vm(struct search *s, struct rebuild_item *item)
{
	const struct rebuild *r = s->r;
	struct archive_doubt doubt = {};
	struct opened_point opened = {};
	struct archive_point *point;
	char uuid[UUID_BYTES] = "";

	(void)unpack_str(unpack_key(item->object, "uuid"), uuid, sizeof uuid);
	while ((point = archive_choose(r->archive, uuid, &doubt))) {
		int rc = archive_read(r->archive, point, &opened);

		if (rc == 0)
			break;
		point_close(&opened);
		/* The job waits out an outage of its own target. */
		if (rc != -EINVAL && strcmp(point->repository->source.key.target, r->request.source.key.target) == 0)
			return rc;
	}
	if (point)
		use_point(r, item, point);
	newest_decide(r, item, &doubt);
	if (point && item->action == REBUILD_RESTORE)
		choose_definition(s, item, &opened);
	if (point && item->action == REBUILD_RESTORE && !item->disks[0])
		claim_disks(s, item, &opened);
	if (point)
		point_close(&opened);
	return task_sleep(r->task, 0);
}

/* ---- the second pass: volumes and disks ---- */

/* Blocks the VM of @claim if that disk has newer data elsewhere. A point's own definition cannot be combined with a
 * disk from another point. */
static void check_claim(const struct search *s, const struct claim *claim)
{
	struct rebuild_item *vm = &s->r->items[claim->vm];
	struct wanted_disk wanted = {.vm_point = vm->point.time, .is_disk = true, .is_in_vm_point = true};
	char name[NAME_BYTES_MAX];
	struct newest_copy copy;

	if (!claim->has_data || vm->action != REBUILD_RESTORE)
		return;
	memcpy(wanted.id, claim->id, sizeof wanted.id);
	copy = newest_find(s->r->archive, &wanted);
	if (copy.point) {
		archive_name(s->r->archive, copy.point->repository, name);
		copy.doubt = (struct archive_doubt){.until = copy.point->time};
		(void)snprintf(copy.doubt.text, sizeof copy.doubt.text,
			       "one of its disks has newer data in the points of '%s'; use kedge restore", name);
	}
	newest_weigh(s->r, vm, &copy.doubt);
}

/* Returns the VM that returns with the disk @id because its point has it, or NULL. */
static const struct rebuild_item *find_claimant(const struct search *s, const char *id)
{
	for (size_t i = 0; i < s->n_claims; i++)
		if (strcmp(s->claims[i].id, id) == 0 && s->r->items[s->claims[i].vm].action == REBUILD_RESTORE)
			return &s->r->items[s->claims[i].vm];
	return nullptr;
}

/* Takes the data of the volume @item from @copy, and decides its action. The volume has the definition from the
 * configuration, unless that has none, or the volume's own point is later. */
static void use_copy(const struct rebuild *r, struct rebuild_item *item, const struct newest_copy *copy)
{
	const struct archive_point *point = copy->point;
	char name[NAME_BYTES_MAX], note[BACKUP_TEXT_BYTES_MAX];
	bool is_disk = point && subject_kind(point->repository->source.key.uuid) == SUBJECT_VM;

	if (is_disk) {
		archive_name(r->archive, point->repository, name);
		(void)snprintf(note, sizeof note, "from the point of VM '%s'", name);
		survey_add_note(item, note);
	}
	if (point)
		use_point(r, item, point);
	if (point && (!item->object || item->definition.root) &&
	    (is_disk || !item->object || point->time <= r->archive->configured)) {
		item->disks[0] = (char)(DISK_FIRST + copy->position);
		site_volume_member(item->key.name, name);
		backup_source_rename(&item->point.source, name);
	}
	newest_decide(r, item, &copy->doubt);
}

/* Chooses the restore point of the volume @item. If the volume is a disk of a restored VM, it returns with that VM. */
static void survey_volume(const struct search *s, struct rebuild_item *item)
{
	struct newest_copy copy = {};
	const struct rebuild_item *vm;
	struct wanted_disk wanted = {};
	char uuid[UUID_BYTES] = "";

	(void)unpack_str(unpack_key(item->object, "uuid"), uuid, sizeof uuid);
	text_fit(wanted.id, sizeof wanted.id, uuid + strlen(BACKUP_VOLUME_ID));
	vm = find_claimant(s, wanted.id);
	if (vm) {
		item->action = REBUILD_KEEP;
		(void)snprintf(item->reason, sizeof item->reason, "returns as a disk of VM '%.63s'", vm->key.name);
		return;
	}
	/* Only a definition from the configuration can turn a VM's disk into a volume. */
	if (item->definition.root && !is_skipped(unpack_at(disks_of(item->definition.root), 0)))
		copy = newest_find(s->r->archive, &wanted);
	else
		copy.point = archive_choose(s->r->archive, uuid, &copy.doubt);
	use_copy(s->r, item, &copy);
	if (item->has_no_point && is_skipped(unpack_at(disks_of(item->definition.root), 0)))
		survey_decide(item, REBUILD_RESTORE, "is blank, because of `backup: false`");
}

/* Adds a volume item that restores @disk of the VM r->items[@vm] from @copy. */
static void add_volume(struct rebuild *r, size_t vm, size_t disk, const struct newest_copy *copy)
{
	struct rebuild_item *volume, *owner;

	r->items = xrealloc(r->items, (r->n_items + 1) * sizeof *r->items);
	owner = &r->items[vm];
	volume = &r->items[r->n_items++];
	*volume = (struct rebuild_item){
		.key.kind = "volume", .stage = STAGE_DATA, .guards = owner->guards, .priority = owner->priority};
	(void)unpack_str(unpack_key(unpack_at(disks_of(owner->definition.root), disk), "volume"), volume->key.name,
			 sizeof volume->key.name);
	use_copy(r, volume, name_is_valid(volume->key.name) ? copy : &(struct newest_copy){});
	if (volume->action == REBUILD_RESTORE && survey_is_present(r, &volume->key))
		survey_decide(volume, REBUILD_KEEP, "");
	if (owner->has_no_point)
		return;
	owner->disks[disk] = volume->action == REBUILD_LOST ? DISK_BLANK : DISK_RESTORED;
	if (volume->action == REBUILD_LOST && disk == 0)
		survey_add_note(owner, "its first disk is lost, so it is not started");
}

/* Looks for the newest copy of @disk of the VM r->items[@index]. If the VM has no point, a copy returns as a volume. */
static void survey_disk(const struct search *s, size_t index, size_t disk)
{
	struct rebuild_item *vm = &s->r->items[index];
	struct wanted_disk wanted = {
		.vm_point = vm->point.time, .is_disk = true, .is_in_vm_point = vm->disks[disk] >= DISK_FIRST};
	struct newest_copy copy = {};

	(void)unpack_str(identity_of(vm->definition.root, disk, true), wanted.id, sizeof wanted.id);
	if (find_claimant(s, wanted.id)) {
		if (!vm->has_no_point)
			survey_decide(vm, REBUILD_BLOCKED,
				      "a later point gives its disk to another VM; use kedge restore");
		return;
	}
	if (name_is_valid(wanted.id))
		copy = newest_find(s->r->archive, &wanted);
	if (copy.point || (!wanted.is_in_vm_point && !vm->has_no_point))
		add_volume(s->r, index, disk, &copy);
	else if (wanted.is_in_vm_point)
		newest_weigh(s->r, vm, &copy.doubt);
}

/* Surveys the disks of the VM r->items[@index], if the configuration defines them. The root disk of a container
 * belongs to the image in its point. */
static void survey_disks(const struct search *s, size_t index)
{
	const struct msgpack_object *definition = s->r->items[index].definition.root;
	size_t first = unpack_key(unpack_key(definition, "vm"), "container") ? 1 : 0;

	for (size_t i = 0; i < unpack_count(disks_of(definition)) && i < VM_DISKS_MAX; i++) {
		const struct rebuild_item *vm = &s->r->items[index];

		if (is_skipped(unpack_at(disks_of(definition), i)) || (i < first && vm->disks[i] != DISK_BLANK))
			continue;
		if (vm->has_no_point || (vm->action == REBUILD_RESTORE && vm->disks[0]))
			survey_disk(s, index, i);
	}
}

/* Returns whether @item is a VM with disks or a volume, as @kind says, whose restore point is yet to be chosen. */
static bool needs_point(const struct rebuild_item *item, const char *kind)
{
	return survey_is_kind(item, kind) && item->action == REBUILD_RESTORE && unpack_key(item->object, "subject");
}

int disks_survey(struct rebuild *r)
{
	struct search s = {.r = r};
	size_t n = r->n_items;
	int rc = 0;

	for (struct rebuild_item *item = r->items; rc == 0 && item < r->items + n; item++) {
		if (item->stage == STAGE_DATA && item->action == REBUILD_RESTORE && !needs_point(item, "vm"))
			set_priority(r, item, unpack_key(item->definition.root, "vm"));
		if (needs_point(item, "vm"))
			rc = survey_vm(&s, item);
	}
	for (size_t i = 0; rc == 0 && i < s.n_claims; i++)
		check_claim(&s, &s.claims[i]);
	for (size_t i = 0; rc == 0 && i < n; i++) {
		if (needs_point(&r->items[i], "volume"))
			survey_volume(&s, &r->items[i]);
		else if (survey_is_kind(&r->items[i], "vm"))
			survey_disks(&s, i);
		rc = task_sleep(r->task, 0);
	}
	free(s.claims);
	return rc;
}

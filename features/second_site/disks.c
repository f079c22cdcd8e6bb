/* SPDX-License-Identifier: Apache-2.0
 * Chooses the volumes for the disks of a standby (S10).
 *
 * A disk keeps its current volume if that still fits. Otherwise it reuses a *leftover*, a volume that a standby has
 * detached and that nothing has used since, or it gets a new volume. If a replicated volume that does not fit has the
 * needed name, that volume is *set aside*: it is renamed, and keeps its data. */
#include "base/derive.h"
#include "features/second_site/define.h"
#include "store/vms/devices.h"
#include "store/vms/rename.h"
#include "base/container_names.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

static struct store *store_of(const struct local *local)
{
	return local->pass->task->backups->config.store;
}

bool disks_is_own(struct store *store, const struct site_vm *row, const struct store_volume *v)
{
	return row->snapshot[0] && !site_is_volume(row->vm) && v->disk != VM_FIRMWARE_DISK && skipped_volume(store, v);
}

/* ---- finding the volume for a disk ---- */

/* Returns DISK if the volume is named VM.DISK after the VM that it is attached to, and otherwise NULL. */
static const char *own_name(const struct store_volume *v)
{
	size_t n = strlen(v->vm);

	return strncmp(v->name, v->vm, n) == 0 && v->name[n] == '.' ? v->name + n + 1 : NULL;
}

/* Stores in @ret the default name, VM.DISK, of the volume for @disk. */
static void name_own_volume(const struct local *local, const struct msgpack_object *disk, char ret[NAME_BYTES_MAX])
{
	char name[NAME_BYTES_MAX] = "";

	(void)unpack_str(unpack_key(disk, "name"), name, sizeof name);
	(void)name_of_disk(local->pass->row.vm, name, ret);
}

/* Returns true if @v was called @name until it was renamed to free that name. */
static bool is_aside(const struct store_volume *v, const char *name)
{
	char aside[NAME_BYTES_MAX];

	names_aside(name, v->id, aside, sizeof aside);
	return strcmp(v->name, aside) == 0;
}

/* Returns the standby's current volume for @disk, or NULL. It is found by the name @volume, or else by the disk's name.
 * Either site may also have an attached volume as the disk attached-POSITION, which is how release 0.6 restored it. */
static const struct store_volume *find_disk(const struct local *local, const struct msgpack_object *disk,
					    const char *volume, size_t position)
{
	char name[NAME_BYTES_MAX] = "", attached[NAME_BYTES_MAX];

	(void)unpack_str(unpack_key(disk, "name"), name, sizeof name);
	(void)snprintf(attached, sizeof attached, "attached-%zu", position);
	for (size_t i = 0; i < local->n_disks; i++)
		if (strcmp(local->disks[i].name, volume) == 0 || is_aside(&local->disks[i], volume))
			return &local->disks[i];
	for (size_t i = 0; i < local->n_disks; i++)
		if (own_name(&local->disks[i]) && strcmp(own_name(&local->disks[i]), name) == 0)
			return &local->disks[i];
	if (!unpack_key(disk, "recreate") && strcmp(name, attached) == 0 && position < local->n_disks &&
	    !own_name(&local->disks[position]))
		return &local->disks[position];
	return NULL;
}

static bool is_backed_up(const struct msgpack_object *disk)
{
	bool backup = true;

	(void)unpack_bool(unpack_key(disk, "backup"), &backup);
	return backup;
}

/* Returns true if the volume @v can hold @disk. A disk that is smaller than @v is a different disk, unless the job has
 * selected an earlier backup. A volume with this site's own data (S11) fits only while the disk is left out of backups,
 * because no backup could bring that data back. */
static bool fits(const struct local *local, const struct store_volume *v, const struct msgpack_object *disk)
{
	uint64_t size = 0;

	if (!v->encrypted && encrypted_disk(disk) && local->can_encrypt && !local->pass->plan.allow_unencrypted)
		return false;
	if (local->pass->at[0])
		return true;
	if (disks_is_own(store_of(local), &local->pass->row, v))
		return !is_backed_up(disk);
	return unpack_u64(unpack_key(disk, "size"), &size) && size >= v->size;
}

/* Returns true if the leftover volume @v may become @disk. A blank standby reuses no volume, because its first update
 * assumes that all disks contain zeroes. */
static bool may_reuse(const struct local *local, const struct store_volume *v, const struct msgpack_object *disk)
{
	char own[NAME_BYTES_MAX], other[NAME_BYTES_MAX];
	const struct standby_sync *p = local->pass;
	struct store *store = store_of(local);
	struct site_note note;

	(void)store_site_note(store, NOTE_LEFTOVER, v->id, &note);
	if (store_is_protected(store, "volume", v->name) && !(note.flags & NOTE_REWOUND))
		return false;
	return store_project_of(store, "vm", p->row.vm, own) && store_project_of(store, "volume", v->name, other) &&
	       strcmp(local->project[0] ? local->project : own, other) == 0 && !p->view.row.is_blank &&
	       v->encrypted == encrypted_disk(disk) && (local->was_active || !skipped_volume(store, v)) &&
	       fits(local, v, disk);
}

/* ---- freeing the names of volumes ---- */

/* Appends to local->before the commands that rename @v to @to. An attached volume keeps its disk's name and serial
 * number. */
static void rename_volume(struct local *local, const struct store_volume *v, const char *to)
{
	const struct backups_config *config = &local->pass->task->backups->config;
	struct command_volume_rename rename = {.version = v->version};
	struct disk_name names[VM_DISKS_MAX];
	size_t n;
	const struct store_volume *disks = site_disks(config->store, config->node, v->vm, &n);

	memcpy(rename.id, v->id, sizeof rename.id);
	text_fit(rename.to, sizeof rename.to, to);
	message_encode(&command_volume_rename_type, &rename, &local->before);
	n = store_disk_names(config->store, disks, n, names);
	for (size_t i = 0; i < n; i++) {
		struct buf status = {0};

		if (strcmp(disks[i].id, v->id) != 0)
			continue;
		store_status_pack(&disk_name_type, &names[i], &status);
		message_encode(
			&command_resource_own_type,
			&(struct command_resource_own){resource_key("volume", to), .status = {status.data, status.len}},
			&local->before);
		buf_free(&status);
	}
}

/* Renames @v to NAME-ID, which frees its name and keeps its data. */
static void set_aside(struct local *local, const struct store_volume *v)
{
	char aside[NAME_BYTES_MAX];

	names_aside(v->name, v->id, aside, sizeof aside);
	rename_volume(local, v, aside);
}

/* Returns true if a standby has detached @v, and nothing has used the volume since. */
static bool is_leftover(const struct local *local, const struct store_volume *v)
{
	return !v->vm[0] && !v->deleting &&
	       store_site_note(store_of(local), NOTE_LEFTOVER, v->id, &(struct site_note){0});
}

/* Returns true if the role or the name of @v shows that a plan has filled it. Such a volume has no leftover note if an
 * earlier release has detached it, or if it was used since. */
static bool was_replicated(const struct local *local, const struct store_volume *v)
{
	const struct standby_sync *p = local->pass;
	size_t n = strlen(p->row.vm);

	return store_site_volume_role(store_of(local), v->name) == SITE_STANDBY ||
	       (p->view.exists && strcmp(v->format, BACKUP_SOURCE_FORMAT) == 0 && strncmp(v->name, p->row.vm, n) == 0 &&
		v->name[n] == '.');
}

/* Renames @v, whose name a new disk needs, if @v only holds replicated data. If @v is this site's own volume, it stays,
 * and the definition is later refused. Returns -EAGAIN if @v is being deleted, or if another standby may be about to
 * detach it. */
static int free_name(struct local *local, const struct store_volume *v)
{
	const struct standby_sync *p = local->pass;
	char plan[NAME_BYTES_MAX];
	struct site_vm row;

	if (v->deleting)
		return err_set(&p->task->error, -EAGAIN, "volume '%s' is still being deleted", v->name);
	if (!v->vm[0]) {
		if (is_leftover(local, v) ||
		    (was_replicated(local, v) && !store_site_plan_listing(store_of(local), "volumes", v->name, plan)))
			set_aside(local, v);
		return 0;
	}
	if (!define_is_sibling(p, v->vm, &row))
		return 0;
	if (strcmp(v->vm, p->row.vm) != 0 && ((v->filling && !row.error[0]) || (row.request && p->is_patient)))
		return err_set(&p->task->error, -EAGAIN, "volume '%s' is still a disk of VM '%s'", v->name, v->vm);
	set_aside(local, v);
	return 0;
}

/* Gives the renamed volume @v its original @name again, unless a volume other than a leftover now has that name. */
static void take_name_back(struct local *local, struct store_volume *v, const char *name)
{
	struct store_volume holder;

	if (store_volume(store_of(local), name, &holder)) {
		if (!is_leftover(local, &holder))
			return;
		set_aside(local, &holder);
	}
	rename_volume(local, v, name);
	text_fit(v->name, sizeof v->name, name);
}

/* Chooses the volume for @disk, which is the disk number @i, and stores it in local->chosen. If no existing volume
 * fits, it frees the name for a new one. */
static int choose_volume(struct local *local, const struct msgpack_object *disk, size_t i)
{
	struct store_volume *chosen = &local->chosen[i], holder;
	const struct store_volume *v;
	char name[NAME_BYTES_MAX];

	if (!unpack_str(unpack_key(disk, "volume"), name, sizeof name))
		name_own_volume(local, disk, name);
	v = find_disk(local, disk, name, i);
	if (v && (!local->is_update || fits(local, v, disk)))
		*chosen = *v;
	else if (!store_volume(store_of(local), name, &holder))
		return 0;
	else if (is_leftover(local, &holder) && may_reuse(local, &holder, disk))
		*chosen = holder;
	else
		return free_name(local, &holder);
	if (disks_is_own(store_of(local), &local->pass->row, chosen))
		local->bits.own_disks |= 1U << i;
	if (is_aside(chosen, name))
		take_name_back(local, chosen, name);
	return 0;
}

/* Marks the standby's volume @v as a leftover (S10), unless it was chosen for a disk of the new definition. */
static void note_if_left(struct local *local, const struct store_volume *v)
{
	struct site_note note = {NOTE_LEFTOVER, .flags = (v->disk == 0 || container_is_read_once(v->name)) &&
									 unpack_key(local->spec.root, "container")
								 ? NOTE_ROOT
								 : 0};

	for (size_t i = 0; i < VM_DISKS_MAX; i++)
		if (strcmp(local->chosen[i].id, v->id) == 0)
			return;
	note.flags |= local->pass->at[0] ? NOTE_REWOUND : 0;
	text_fit(note.subject, sizeof note.subject, v->id);
	text_fit(note.vm, sizeof note.vm, local->pass->row.uuid);
	site_note_put(&note, &local->commands);
}

int disks_choose(struct local *local)
{
	const struct msgpack_object *disks = unpack_key(local->document, "disks");
	int rc = 0;

	if (site_is_volume(local->pass->row.vm)) {
		local->chosen[0] = local->disks[0];
		return 0;
	}
	for (size_t i = 0; rc == 0 && i < unpack_count(disks); i++)
		rc = choose_volume(local, unpack_at(disks, i), i);
	for (size_t i = 0; i < local->n_disks; i++)
		note_if_left(local, &local->disks[i]);
	return rc;
}

/* ---- packing the disks of the definition ---- */

int disks_check_encryption(const struct local *local)
{
	const struct standby_sync *pass = local->pass;
	const struct msgpack_object *definition = pass->point.definition.root;
	const struct msgpack_object *disks = unpack_key(definition_document(definition), "disks");
	struct err *e = &pass->task->error;

	if (pass->plan.allow_unencrypted)
		return 0;
	if (encrypted_check_cluster(definition, local->can_encrypt, "set allow-unencrypted in the recovery plan", e) <
	    0)
		return -EINVAL;
	for (size_t i = 0; i < unpack_count(disks) && i < VM_DISKS_MAX; i++) {
		const struct store_volume *v = &local->chosen[i];

		if (v->id[0] && !v->encrypted && encrypted_disk(unpack_at(disks, i)))
			return err_set(e, -EINVAL,
				       "volume '%s' is encrypted only at its active site; set allow-unencrypted in the "
				       "recovery plan, or, if that site has the newest data, delete %s",
				       v->name,
				       site_is_volume(pass->row.vm) ? "its standby" : "the standby and its volumes");
	}
	return 0;
}

/* Returns true if @disk needs a new volume and is unencrypted at the other site. The volume must then be declared
 * unencrypted, because by default it would be encrypted like the VM's other disks. */
static bool is_new_plain_disk(const struct local *local, const struct store_volume *v,
			      const struct msgpack_object *disk)
{
	return !v && local->can_encrypt && !encrypted_disk(disk);
}

/* Packs nil for each field that @disk lacks, so that no old value stays. The format from before hardware version 5
 * cannot state `active-size` or `small-sectors`, so the standby keeps its own values of those. */
static void reset_missing(const struct local *local, const struct kind *kind, const struct msgpack_object *disk,
			  struct pack *p)
{
	bool is_early = hardware_predates_version_5(local->pass->point.definition.root);
	struct buf resets = {0};
	struct pack all = {.out = &resets};
	struct unpack u;

	pack_map(&all);
	note_reset_missing(kind, disk, &all);
	pack_end(&all);
	CHECK(unpack_open(&u, resets.data, resets.len) == 0);
	definition_copy(u.root, is_early ? " active-size small-sectors " : "", p);
	unpack_free(&u);
	buf_free(&resets);
}

/* Packs the fields of the disk number @i. An existing volume keeps its replicas and its encryption, and never
 * shrinks. */
static void pack_volume(const struct local *local, size_t i, const struct msgpack_object *disk, const struct kind *kind,
			struct pack *p)
{
	const struct store_volume *v = local->chosen[i].id[0] ? &local->chosen[i] : NULL;
	uint64_t size = 0;

	definition_copy(disk, v ? " replicas size encrypted volume recreate " : "", p);
	if (is_new_plain_disk(local, v, disk))
		pack_kv_bool(p, "encrypted", false);
	if (v && unpack_u64(unpack_key(disk, "size"), &size) && size > v->size && size > v->grow_to)
		pack_kv_u64(p, "size", size);
	else if (v)
		pack_kv_u64(p, "size", v->grow_to ? v->grow_to : v->size);
	if (!(local->bits.own_disks >> i & 1) || !is_backed_up(disk))
		reset_missing(local, kind, disk, p);
	if (!v && !unpack_key(disk, "replicas")) /* this site has fewer nodes than the disk had replicas */
		pack_kv_u64(p, "replicas", local->nodes);
}

void disks_pack_volume(const struct local *local, struct pack *p)
{
	pack_volume(local, 0, local->document, &volume_kind, p);
}

void disks_pack(const struct local *local, struct pack *p)
{
	const struct msgpack_object *disks = unpack_key(local->document, "disks");

	pack_key(p, "disks");
	pack_array(p);
	for (size_t i = 0; i < unpack_count(disks); i++) {
		const struct store_volume *v = &local->chosen[i];
		char own[NAME_BYTES_MAX];

		name_own_volume(local, unpack_at(disks, i), own);
		pack_map(p);
		pack_volume(local, i, unpack_at(disks, i), &disk_kind, p);
		if (v->id[0] && strcmp(v->name, own) != 0)
			pack_kv_str(p, "volume", v->name);
		pack_end(p);
	}
	pack_end(p);
}

/* ---- containers ---- */

/* Appends to t->effect the commands that delete the container's former root disks, unless they are protected. */
static int find_roots_cb(struct task *t, void *arg)
{
	struct store *store = t->backups->config.store;
	const struct standby_sync *p = arg;

	for (struct site_note note = {0}; store_site_note_next(store, NOTE_LEFTOVER, &note);) {
		struct command_volume_delete deletion = {0};
		struct store_volume v;

		if (!(note.flags & NOTE_ROOT) || strcmp(note.vm, p->row.uuid) != 0 ||
		    !store_volume_by_id(store, note.subject, &v) || v.deleting ||
		    store_is_protected(store, "volume", v.name))
			continue;
		memcpy(deletion.name, v.name, sizeof deletion.name);
		site_note_delete(&note, &t->effect); /* refuses the entry if the volume was used meanwhile */
		message_encode(&command_volume_delete_type, &deletion, &t->effect);
	}
	return 0;
}

void disks_delete_roots(struct standby_sync *p)
{
	if (site_commit_found(p->task, find_roots_cb, p) < 0)
		log_debug("vm %s: former root disks not deleted: %s", p->row.vm, p->task->error.text);
}

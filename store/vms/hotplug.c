/* SPDX-License-Identifier: Apache-2.0
 * Volumes that come to a running VM for an owner, and disks that leave one. Those keep their VM, with the number
 * VM_DETACHING_DISK, until no QEMU can have them open (docs/decisions/0062-disk-hot-plug.md). */
#include "base/derive.h"
#include "store/vms/attachments.h"
#include "store/internal.h"
#include "store/backups/site_notes.h"
#include "store/vms/deleted.h"

#include <stdio.h>
#include <string.h>

#define F(kind, field) MESSAGE_FIELD(struct command_disk_released, kind, field)
static const struct message_field released_fields[] = {F(STR, id), F(U64, version)};
const struct message_type command_disk_released_type = {COMMAND_DISK_RELEASED, "command_disk_released",
							sizeof(struct command_disk_released),
							ARRAY_LEN(released_fields), released_fields};

static void release(struct store *s, struct store_volume *v)
{
	store_event_add(s, "volume", v->name, "detached from VM %s", v->vm);
	sql_write(&s->q, "INSERT OR REPLACE INTO idle VALUES(?,?)", "su", v->id, s->wall);
	v->vm[0] = '\0';
	v->disk = 0;
	store_volume_put(s, v);
}

/* The version makes a late report void if the disk was added again, or its VM has changed nodes. */
void store_apply_disk_released(struct store *s, const struct command_disk_released *c, struct store_result *r)
{
	struct store_volume v;

	if (store_volume_by_id(s, c->id, &v) && v.disk == VM_DETACHING_DISK && v.version == c->version)
		release(s, &v);
	else
		store_refuse(r, PROTO_E_CONFLICT, "the volume has changed since its disk was unplugged");
}

static bool find_detaching(struct store *s, const char *vm, struct store_volume *ret)
{
	sqlite3_stmt *st = sql_query(&s->q,
				     "SELECT id FROM volumes INDEXED BY volumes_vm WHERE tenant='default' AND vm=? AND "
				     "disk=? ORDER BY name LIMIT 1",
				     "su", vm, (uint64_t)VM_DETACHING_DISK);
	char id[VOLUME_NAME_ID] = "";

	while (sql_row(&s->q, st))
		sql_str(st, 0, id, sizeof id);
	return id[0] && store_volume_by_id(s, id, ret);
}

void store_release_detaching(struct store *s, const char *vm)
{
	struct store_volume v;

	while (s->level >= FEATURE_DEVICES && find_detaching(s, vm, &v))
		release(s, &v);
}

/* ---- attachments ---- */

#undef F
#define F(field) MESSAGE_FIELD(struct command_attachment, STR, field)
static const struct message_field command_fields[] = {F(volume), F(vm), F(owner)};
const struct message_type command_attachment_type = {COMMAND_ATTACHMENT, "command_attachment",
						     sizeof(struct command_attachment), ARRAY_LEN(command_fields),
						     command_fields};

static const struct message_field record_fields[] = {MESSAGE_FIELD(struct attachment, STR, owner),
						     MESSAGE_FIELD(struct attachment, U64, entry)};
static const struct message_type record_type = {0, "attachment", sizeof(struct attachment), ARRAY_LEN(record_fields),
						record_fields};

static bool load_record(struct store *s, const char *volume, struct attachment *ret)
{
	*ret = (struct attachment){0};
	if (s->level >= FEATURE_OWNED_DISKS)
		store_status_load(s, "volume", volume, &record_type, ret);
	return ret->owner[0] != '\0';
}

bool store_attachment(struct store *s, const struct store_volume *v, struct attachment *ret)
{
	return (v->disk == VM_ATTACHED_DISK || v->disk == VM_DETACHING_DISK) && load_record(s, v->name, ret);
}

bool store_is_claim(struct store *s, const struct store_volume *v)
{
	struct attachment a;

	return s->level >= FEATURE_CLAIMS && store_attachment(s, v, &a) &&
	       strncmp(a.owner, CLAIM_OWNER_PREFIX, strlen(CLAIM_OWNER_PREFIX)) == 0;
}

/* The record outlasts the attachment, until the volume becomes the disk of a document. */
void store_forget_attachment(struct store *s, const char *volume)
{
	struct attachment old;

	if (load_record(s, volume, &old))
		sql_write(&s->q, "UPDATE resources SET status=x'' WHERE kind='volume' AND name=?", "s", volume);
}

void attachment_serial(const char *volume, char ret[DISK_SERIAL_BYTES])
{
	(void)name_derive(ret, DISK_SERIAL_BYTES, "%s", volume);
}

void attachment_tag(const struct store_volume *v, const struct attachment *a, char ret[ATTACHMENT_TAG_BYTES + 1])
{
	(void)snprintf(ret, ATTACHMENT_TAG_BYTES + 1, "%08x,", crc32c((uint32_t)a->entry, v->id, strlen(v->id)));
}

static bool has_room(struct store *s, const char *vm)
{
	sqlite3_stmt *st = sql_query(
		&s->q, "SELECT count(*) FROM volumes INDEXED BY volumes_vm WHERE tenant='default' AND vm=? AND disk=?",
		"su", vm, (uint64_t)VM_ATTACHED_DISK);
	uint64_t n = 0;

	while (sql_row(&s->q, st))
		n = sql_u64(st, 0);
	return n < VM_ATTACHED_MAX;
}

/* No revision changes, so the checks that follow other changes do not see this one. */
static bool is_same_project(struct store *s, const struct command_attachment *c)
{
	char project[NAME_BYTES_MAX], other[NAME_BYTES_MAX];

	return store_project_of(s, "volume", c->volume, project) && store_project_of(s, "vm", c->vm, other) &&
	       strcmp(project, other) == 0;
}

static void attach(struct store *s, struct store_volume *v, const struct command_attachment *c)
{
	struct attachment record = {.entry = s->entry.index};
	struct buf status = {0};

	memcpy(record.owner, c->owner, sizeof record.owner);
	store_status_pack(&record_type, &record, &status);
	sql_write(&s->q, "UPDATE resources SET status=? WHERE kind='volume' AND name=?", "bs",
		  &(struct message_bin){status.data, status.len}, v->name);
	buf_free(&status);
	sql_write(&s->q, "DELETE FROM idle WHERE volume=?", "s", v->id);
	store_deleted_volume_used(s, v->id);
	store_site_forget_leftover(s, v->id);
	memcpy(v->vm, c->vm, sizeof v->vm);
	v->disk = VM_ATTACHED_DISK;
	store_volume_put(s, v);
	store_event_add(s, "volume", v->name, "attached to VM %s for %s by %s", v->vm, c->owner, s->actor);
}

static void detach(struct store *s, struct store_volume *v, const struct store_vm *vm)
{
	if (!vm->owner) {
		release(s, v);
		return;
	}
	v->disk = VM_DETACHING_DISK;
	store_volume_put(s, v);
}

void store_apply_attachment(struct store *s, const struct command_attachment *c, struct store_result *r)
{
	struct store_volume v;
	struct store_vm vm;

	if (s->level < FEATURE_OWNED_DISKS) {
		store_refuse(r, PROTO_E_CONFLICT, "attachments require cluster feature level %d", FEATURE_OWNED_DISKS);
		return;
	}
	if (!store_volume_must_find(s, c->volume, &v, r))
		return;
	if (!store_vm(s, c->vm, &vm) || vm.is_export)
		store_refuse(r, PROTO_E_NOT_FOUND, "VM '%s' not found", c->vm);
	else if (!c->owner[0] && v.disk == VM_ATTACHED_DISK && strcmp(v.vm, c->vm) == 0)
		detach(s, &v, &vm);
	else if (c->owner[0] && !v.vm[0] && is_same_project(s, c) && has_room(s, c->vm))
		attach(s, &v, c);
	else
		store_refuse(r, PROTO_E_CONFLICT, "volume '%s' or VM '%s' has changed; try again", c->volume, c->vm);
}

/* SPDX-License-Identifier: Apache-2.0
 * Disks that leave a running VM. Such a volume keeps its VM, with the number VM_DETACHING_DISK, until no QEMU can have
 * it open (docs/decisions/0062-disk-hot-plug.md). */
#include "store/internal.h"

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

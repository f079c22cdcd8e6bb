/* SPDX-License-Identifier: Apache-2.0
 * Deleting a volume. Its name is free at once; its row stays until every node has erased its replica. */
#include "store/internal.h"
#include "store/vms/deleted.h"

#include <stdio.h>
#include <string.h>

static void forget_name(struct store *s, const struct store_volume *v)
{
	store_spec_delete(s, "volume", v->name);
	store_event_add(s, "volume", v->name, "deleted");
}

/* A volume whose name is free has no resource any more. */
static bool holds_name(struct store *s, const struct store_volume *v)
{
	return s->level < FEATURE_FREED_NAMES || store_resource(s, "volume", v->name, &(struct store_resource){0});
}

/* The nodes erase by ID, and one may be away for weeks. Until then, the row has a name that is derived from its ID. */
static void free_name(struct store *s, const struct store_volume *v)
{
	char name[NAME_BYTES_MAX];

	(void)snprintf(name, sizeof name, "%.46s.deleted-%.8s", v->name, v->id);
	if (store_volume(s, name, &(struct store_volume){0}))
		(void)snprintf(name, sizeof name, "%.22s.deleted-%.32s", v->name, v->id);
	if (sql_run(&s->q, "UPDATE volumes SET name=?, version=version+1 WHERE id=?", "ss", name, v->id) == 0)
		forget_name(s, v);
}

void store_volume_delete(struct store *s, const struct store_volume *v)
{
	sql_write(&s->q, "DELETE FROM replicas WHERE volume=?", "s", v->id);
	sql_write(&s->q, "DELETE FROM rooms WHERE volume=?", "s", v->id);
	sql_write(&s->q, "DELETE FROM growing WHERE volume=?", "s", v->id);
	sql_write(&s->q, "DELETE FROM wanted WHERE volume=?", "s", v->id);
	sql_write(&s->q, "DELETE FROM pools WHERE volume=?", "s", v->id);
	sql_write(&s->q, "DELETE FROM seals WHERE volume=?", "s", v->id);
	sql_write(&s->q, "DELETE FROM openings WHERE volume=?", "s", v->id);
	sql_write(&s->q, "DELETE FROM findings WHERE volume=?", "s", v->id);
	sql_write(&s->q, "DELETE FROM doubts WHERE volume=?", "s", v->id);
	sql_write(&s->q, "DELETE FROM idle WHERE volume=?", "s", v->id);
	sql_write(&s->q, "DELETE FROM encrypted_volumes WHERE volume=?", "s", v->id);
	sql_write(&s->q, "DELETE FROM absent WHERE volume=?", "s", v->id);
	sql_write(&s->q, "DELETE FROM rewinds WHERE volume=?", "s", v->id);
	sql_write(&s->q, "DELETE FROM restored_copies WHERE volume=?", "s", v->id);
	sql_write(&s->q, "DELETE FROM fetches WHERE volume=?", "s", v->id);
	sql_write(&s->q, "DELETE FROM adaptive_volumes WHERE volume=?", "s", v->id);
	sql_write(&s->q, "DELETE FROM key_ids WHERE volume=?", "s", v->id);
	sql_write(&s->q, "DELETE FROM origins WHERE volume=?", "s", v->id);
	sql_write(&s->q, "DELETE FROM volumes WHERE id=?", "s", v->id);
	store_deleted_volume_gone(s, v->id);
	if (holds_name(s, v))
		forget_name(s, v);
}

void store_apply_volume_delete(struct store *s, const struct command_volume_delete *c, struct store_result *r)
{
	struct store_volume v;

	if (!store_volume(s, c->name, &v)) {
		store_refuse(r, PROTO_E_NOT_FOUND, "volume '%s' not found", c->name);
		return;
	}
	if (v.vm[0]) {
		bool exported = strncmp(v.vm, STORE_EXPORT, strlen(STORE_EXPORT)) == 0;

		store_refuse(r, PROTO_E_CONFLICT, "volume '%s' is %s%s: %s first", c->name,
			     exported ? "exported" : "a disk of VM ", exported ? "" : v.vm,
			     exported ? "unexport it" : "detach the disk or delete the VM");
		return;
	}
	store_source_release(s, v.id);
	v.deleting = true;
	v.epoch++; /* whoever leads it stops */
	for (size_t i = 0; i < v.n_members; i++) {
		v.members[i].in_sync = false;
		v.members[i].leaving = true;
	}
	store_volume_put(s, &v);
	store_event_add(s, "volume", c->name, "deletion requested by %s", s->actor);
	if (v.n_members == 0) /* M22: all replicas were lost */
		store_volume_delete(s, &v);
	else if (s->level >= FEATURE_FREED_NAMES && holds_name(s, &v))
		free_name(s, &v);
}

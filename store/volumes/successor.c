/* SPDX-License-Identifier: Apache-2.0
 * Replacing a volume by a copy of it.
 *
 * The original is neither locked nor changed while it is copied, so a failure at any moment loses nothing. Instead, its
 * stamp proves at the end that nothing has used it. One entry then exchanges the names of the two rows in `volumes`,
 * and deletes the original. Everything that is stored by name, such as the resource with its spec, project, owner and
 * serial number, thereby passes to the successor; what is stored by ID is moved. What is stored elsewhere cannot be,
 * so the table `origins` keeps the ID of the original. */
#include "store/volumes/successor.h"

#include "store/internal.h"
#include "store/vms/condition.h"
#include "store/vms/protect.h"
#include "store/volumes/fetch.h"
#include "store/volumes/rewinds.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#define F(kind, field) MESSAGE_FIELD(T, kind, field)
#define TYPE(var, number, ...)                                            \
	static const struct message_field var##_fields[] = {__VA_ARGS__}; \
	const struct message_type var##_type = {number, #var, sizeof(T), ARRAY_LEN(var##_fields), var##_fields}

#define T struct command_successor_begin
TYPE(command_successor_begin, COMMAND_SUCCESSOR_BEGIN, F(STR, job), F(STR, name));
#undef T

#define T struct command_successor_end
TYPE(command_successor_end, COMMAND_SUCCESSOR_END, F(STR, job), F(STR, original), F(STR, stamp), F(U32, primary_since));
#undef T

static void translate(struct store *s, const char *query, const char *id, char ret[VOLUME_NAME_ID])
{
	sqlite3_stmt *st = sql_query(&s->q, query, "s", id);

	text_fit(ret, VOLUME_NAME_ID, id);
	while (sql_row(&s->q, st))
		sql_str(st, 0, ret, VOLUME_NAME_ID);
}

void store_volume_origin(struct store *s, const char *id, char ret[VOLUME_NAME_ID])
{
	translate(s, "SELECT origin FROM origins WHERE volume=?", id, ret);
}

void store_volume_current_id(struct store *s, const char *origin, char ret[VOLUME_NAME_ID])
{
	translate(s, "SELECT volume FROM origins WHERE origin=?", origin, ret);
}

/* Until the exchange, it is its own origin. */
bool store_volume_is_pending_successor(struct store *s, const struct store_volume *v)
{
	return v->filling &&
	       sql_number(&s->q, sql_query(&s->q, "SELECT count(*) FROM origins WHERE volume=?1 AND origin=?1", "s",
					   v->id)) > 0;
}

/* Each start of a VM draws a generation, and each release of a volume is recorded as its last use. */
void store_volume_stamp(struct store *s, const struct store_volume *v, char ret[SUCCESSOR_STAMP_BYTES])
{
	struct store_resource row = {0};
	struct store_vm vm = {0};

	(void)store_resource(s, "volume", v->name, &row);
	if (v->vm[0])
		(void)store_vm(s, v->vm, &vm);
	(void)snprintf(ret, SUCCESSOR_STAMP_BYTES, "%llu %llu %llu %llu %u", (unsigned long long)row.revision,
		       (unsigned long long)vm.gen, (unsigned long long)v->used,
		       (unsigned long long)store_volume_rewound_at(s, v->id), v->fork);
}

static size_t count_in_sync(const struct store_volume *v)
{
	size_t n = 0;

	for (const struct store_replica *r = v->members; r < v->members + v->n_members; r++)
		n += r->in_sync && !r->lost;
	return n;
}

static int check_vm(struct store *s, const char *name, struct err *e)
{
	struct store_vm vm;

	if (!store_vm(s, name, &vm))
		return 0;
	switch (store_vm_condition(s, &vm)) {
	case VM_IS_EXPORT:
	case VM_IS_DELETING:
		return err_set(e, PROTO_E_CONFLICT, "VM '%s' is being deleted", name);
	case VM_IS_ISOLATED:
	case VM_IS_ISOLATED_STANDBY:
		return err_suggest(
			e, err_set(e, PROTO_E_CONFLICT, "VM '%s' is isolated, and its disks are evidence", name),
			"vm.reconnect", name, "; run `kedge vm reconnect %s` first", name);
	case VM_IS_TEST_COPY:
	case VM_IS_STANDBY:
		return err_set(e, PROTO_E_CONFLICT, "VM '%s' is a standby, which follows its original; change that",
			       name);
	case VM_IS_RESTORING:
		return err_set(e, PROTO_E_CONFLICT,
			       "VM '%s' is being restored; try again when that is complete (kedge job ls)", name);
	case VM_IS_ORDINARY:
		break;
	}
	if (vm.owner || vm.spec.run)
		return err_suggest(e, err_set(e, PROTO_E_CONFLICT, "VM '%s' is not stopped", name), "vm.stop", name,
				   "; run `kedge vm stop %s --wait` first", name);
	return 0;
}

static int check_use(struct store *s, const struct store_volume *v, struct err *e)
{
	switch (store_volume_condition(s, v)) {
	case VOLUME_IS_DELETING:
	case VOLUME_IS_AWAITING_ERASURE:
		return err_set(e, PROTO_E_CONFLICT, "volume '%s' is going to be erased (kedge vm deleted)", v->name);
	case VOLUME_IS_EXPORTED:
		return err_suggest(e, err_set(e, PROTO_E_CONFLICT, "volume '%s' is exported", v->name),
				   "volume.unexport", v->name, "; unexport it first");
	case VOLUME_IS_DETACHING:
	case VOLUME_IS_REMOVED_DISK:
	case VOLUME_IS_ATTACHED:
	case VOLUME_IS_DISK:
	case VOLUME_IS_FREE:
		break;
	}
	if (store_site_volume_role(s, v->name) != SITE_ACTIVE)
		return err_set(e, PROTO_E_CONFLICT, "volume '%s' is a standby, which follows its original; change that",
			       v->name);
	return v->vm[0] ? check_vm(s, v->vm, e) : 0;
}

/* A replica that is out of sync may be the only other copy, a kept one may be the newest, and one that differs from the
 * primary may be the correct one. */
int store_check_replaceable(struct store *s, const struct store_volume *v, struct err *e)
{
	if (check_use(s, v, e) < 0)
		return PROTO_E_CONFLICT;
	if (v->filling || fetch_is_unfinished(v->fetch) || v->grow_to)
		return err_set(
			e, PROTO_E_CONFLICT,
			"volume '%s' is being initialized, restored or enlarged; try again when that is complete",
			v->name);
	if (v->findings.damage.undecided || v->findings.damage.unreadable)
		return err_set(e, PROTO_E_CONFLICT,
			       "volume '%s' has damaged blocks; deal with its alert in `kedge status` first", v->name);
	for (const struct store_replica *r = v->members; r < v->members + v->n_members; r++)
		if (!r->leaving && (!r->in_sync || r->lost))
			return err_set(
				e, PROTO_E_CONFLICT,
				"volume '%s' has a replica that is not in sync; try again when `kedge volume ls` "
				"shows none",
				v->name);
	return 0;
}

int store_check_successor(struct store *s, const struct command_successor_end *c, struct store_volume *ret_original,
			  struct store_volume *ret_successor, bool *ret_is_complete, struct err *e)
{
	struct store_restoring rows[VM_DISKS_MAX];
	char stamp[SUCCESSOR_STAMP_BYTES];

	if (!store_volume_by_id(s, c->original, ret_original) || ret_original->deleting ||
	    store_restoring(s, c->job, rows) != 1 || !store_volume_by_id(s, rows[0].volume, ret_successor) ||
	    ret_successor->deleting)
		return err_set(e, -EINVAL, "the volume or its copy was deleted");
	store_volume_stamp(s, ret_original, stamp);
	if (strcmp(stamp, c->stamp) != 0 || check_use(s, ret_original, e) < 0 || ret_successor->vm[0] ||
	    ret_successor->size != ret_original->size || ret_successor->grow_to)
		return err_set(e, -EINVAL, "the volume was used or changed meanwhile, and stays as it is; try again");
	if (c->primary_since && ret_successor->primary_since != c->primary_since)
		return err_set(e, -EAGAIN, "the primary of the copy has changed, and the volume stays as it is");
	*ret_is_complete = count_in_sync(ret_successor) >= ret_successor->replicas &&
			   store_check_replaceable(s, ret_original, e) == 0;
	return 0;
}

void store_apply_successor_begin(struct store *s, const struct command_successor_begin *c, struct store_result *r)
{
	struct store_resource row;
	struct store_volume v;

	if (s->level < FEATURE_ENCRYPT_NEW || !store_volume(s, c->name, &v) ||
	    !store_resource(s, "volume", v.name, &row) || row.uid != s->entry.index) {
		store_refuse(r, PROTO_E_INVALID, "only a new volume can be a successor");
		return;
	}
	store_lock_volume(s, v.id, NULL, r);
	if (r->code)
		return;
	sql_write(&s->q, "INSERT INTO restoring VALUES(?,?,0,'','',1,0)", "ss", v.id, c->job);
	sql_write(&s->q, "INSERT INTO origins VALUES(?1,?1,0)", "s", v.id);
}

/* The successor's own rows are those of its lock. */
static void move_rows(struct store *s, const char *from, const char *to)
{
	static const char *const tables[][2] = {
		{"DELETE FROM sources WHERE volume=?", "UPDATE sources SET volume=? WHERE volume=?"},
		{"DELETE FROM rewinds WHERE volume=?", "UPDATE rewinds SET volume=? WHERE volume=?"},
		{"DELETE FROM idle WHERE volume=?", "UPDATE idle SET volume=? WHERE volume=?"},
		{"DELETE FROM restored_copies WHERE volume=?", "UPDATE restored_copies SET volume=? WHERE volume=?"},
		{"DELETE FROM deleted_disks WHERE volume=?", "UPDATE deleted_disks SET volume=? WHERE volume=?"},
	};

	sql_write(&s->q, "DELETE FROM restoring WHERE volume=?", "s", to);
	for (size_t i = 0; i < ARRAY_LEN(tables); i++) {
		sql_write(&s->q, tables[i][0], "s", to);
		sql_write(&s->q, tables[i][1], "ss", to, from);
	}
}

/* No volume has an ID as its name for longer than this. */
void store_volume_exchange(struct store *s, struct store_volume *original, struct store_volume *successor)
{
	static const char rename[] = "UPDATE volumes SET name=? WHERE id=?";

	sql_write(&s->q, "UPDATE volumes SET name=':' || id WHERE id=?", "s", original->id);
	sql_write(&s->q, rename, "ss", original->name, successor->id);
	sql_write(&s->q, rename, "ss", successor->name, original->id);
	sql_write(&s->q, "UPDATE volumes SET created=? WHERE id=?", "us", original->created, successor->id);
	memcpy(successor->vm, original->vm, sizeof successor->vm);
	memcpy(successor->nodes, original->nodes, sizeof successor->nodes);
	successor->disk = original->disk;
	successor->replicas = original->replicas;
	original->vm[0] = '\0';
	original->disk = 0;
	store_volume_put(s, original);
	store_volume_put(s, successor);
	sql_write(&s->q, "UPDATE resources SET revision=? WHERE (kind='volume' AND name=?) OR (kind='vm' AND name=?)",
		  "uss", s->entry.index, original->name, successor->vm);
	store_touch_all(s);
}

/* A job takes only PROTO_E_INVALID as a final refusal of its effect. */
void store_apply_successor_end(struct store *s, const struct command_successor_end *c, struct store_result *r)
{
	struct command_volume_delete deletion = {0};
	struct store_volume original = {0}, successor = {0};
	char origin[VOLUME_NAME_ID];
	bool is_complete = false;
	struct err e = {0};

	if (s->level < FEATURE_ENCRYPT_NEW || !c->primary_since)
		store_refuse(r, PROTO_E_INVALID, "malformed command");
	else if (store_check_successor(s, c, &original, &successor, &is_complete, &e) < 0)
		store_refuse(r, PROTO_E_INVALID, "%s", e.text);
	else if (!is_complete)
		store_refuse(r, PROTO_E_INVALID,
			     "a replica is out of sync or damaged, and the volume stays as it is; try again");
	if (r->code)
		return;
	CHECK(strcmp(original.id, successor.id) != 0 && successor.filling);
	move_rows(s, original.id, successor.id);
	store_volume_origin(s, original.id, origin);
	sql_write(&s->q, "DELETE FROM origins WHERE volume=?", "s", original.id);
	sql_write(&s->q, "REPLACE INTO origins VALUES(?,?,?)", "ssu", successor.id, origin, (uint64_t)original.fork);
	store_volume_exchange(s, &original, &successor);
	store_event_add(s, "volume", original.name, "replaced by its %scopy", successor.encrypted ? "encrypted " : "");
	memcpy(deletion.name, successor.name, sizeof deletion.name);
	store_apply_volume_delete(s, &deletion, r);
	store_touch_all(s);
}

/* SPDX-License-Identifier: Apache-2.0
 * The rows of VMs in recovery plans: command formats, queries and transitions. */
#include "store/internal.h"

#include <stdio.h>
#include <string.h>

#define F(kind, field) MESSAGE_FIELD(T, kind, field)
#define TYPE(var, number, ...)                                            \
	static const struct message_field var##_fields[] = {__VA_ARGS__}; \
	const struct message_type var##_type = {number, #var, sizeof(T), ARRAY_LEN(var##_fields), var##_fields}
#define ROW_FIELDS                                                                                             \
	R(STR, vm), R(STR, uuid), R(U64, version), R(U32, role), R(U64, since), R(U64, term), R(BOOL, is_own), \
		R(BOOL, is_blank), R(BOOL, is_released), R(STR, point), R(U64, point_time), R(STR, disks),     \
		R(STR, origin), R(STR, snapshot), R(BOOL, has_diverged), R(STR, seen), R(U64, seen_term),      \
		R(STR, error), R(U64, test.time), R(U64, test.duration), R(U64, failover.time),                \
		R(U64, failover.duration)

#define T              struct site_vm
#define R(kind, field) F(kind, field)
TYPE(site_vm, 1, ROW_FIELDS);
#undef R
#undef T

#define T              struct command_site_put
#define R(kind, field) F(kind, row.field)
TYPE(command_site_put, COMMAND_SITE_PUT, F(U64, expected), F(U64, answers), F(U32, locking), F(STR, primaries),
     F(STR, mac), F(STR, machine), F(BIN, images), F(STR, event), ROW_FIELDS);
#undef T

#define T struct command_site_ask
TYPE(command_site_ask, COMMAND_SITE_ASK, F(STR, vm), F(U32, request), F(U64, serial));
#undef T

#define T struct command_site_drop
TYPE(command_site_drop, COMMAND_SITE_DROP, F(STR, vm));
#undef T

void site_disks_format(const struct store_volume *disks, size_t n, char ret[SITE_DISKS_BYTES])
{
	ret[0] = '\0';
	for (size_t i = 0, at = 0; i < n && i < VM_DISKS_MAX; i++)
		at += (size_t)snprintf(ret + at, SITE_DISKS_BYTES - at, "%s:%u ", disks[i].id, disks[i].fork);
}

void site_primaries_format(const struct store_volume *disks, size_t n, char ret[SITE_DISKS_BYTES])
{
	ret[0] = '\0';
	for (size_t i = 0, at = 0; i < n && i < VM_DISKS_MAX; i++)
		at += (size_t)snprintf(ret + at, SITE_DISKS_BYTES - at, "%s:%u ", disks[i].id, disks[i].primary_since);
}

/* ---- queries ---- */

void store_site_vm(struct store *s, const char *vm, struct site_vm *ret)
{
	sqlite3_stmt *st =
		sql_query(&s->q, "SELECT content, version, role, request, serial FROM site_vms WHERE vm=?", "s", vm);

	*ret = (struct site_vm){0};
	while (sql_row(&s->q, st)) {
		const void *content = sqlite3_column_blob(st, 0);

		if (content &&
		    message_decode(&site_vm_type, content, (size_t)sqlite3_column_bytes(st, 0), ret, NULL) < 0)
			sql_unreadable(st, 0);
		ret->version = sql_u64(st, 1);
		ret->role = (uint32_t)sql_u64(st, 2);
		ret->request = (uint32_t)sql_u64(st, 3);
		ret->serial = sql_u64(st, 4);
	}
	text_fit(ret->vm, sizeof ret->vm, vm);
}

enum site_role store_site_role(struct store *s, const char *vm)
{
	sqlite3_stmt *st = sql_query(&s->q, "SELECT role FROM site_vms WHERE vm=?", "s", vm);
	enum site_role role = SITE_ACTIVE;

	while (sql_row(&s->q, st))
		role = (enum site_role)sql_u64(st, 0);
	return role;
}

bool store_site_orphan(struct store *s, const char *after, char ret[NAME_BYTES_MAX])
{
	sqlite3_stmt *st = sql_query(
		&s->q, "SELECT vm FROM site_vms WHERE vm>? AND vm NOT IN (SELECT name FROM vms) ORDER BY 1 LIMIT 1",
		"s", after);
	char name[NAME_BYTES_MAX] = "";

	while (sql_row(&s->q, st))
		sql_str(st, 0, name, sizeof name);
	memcpy(ret, name, sizeof name);
	return name[0] != '\0';
}

struct store_stamp store_plans_stamp(struct store *s)
{
	sqlite3_stmt *st =
		sql_query(&s->q, "SELECT count(*), max(revision) FROM resources WHERE kind=?", "s", SITE_PLAN_KIND);
	struct store_stamp stamp = {0};

	while (sql_row(&s->q, st))
		stamp = (struct store_stamp){sql_u64(st, 0), sql_u64(st, 1)};
	return stamp;
}

/* ---- S1: the role ---- */

void store_site_check(struct store *s, struct store_result *r)
{
	if (r->code == 0 && s->entry.held_vm[0])
		store_refuse(r, PROTO_E_CONFLICT,
			     "VM '%s' is a standby for another site and cannot be started or changed; see kedge site "
			     "failover --help",
			     s->entry.held_vm);
}

static void watch(struct store *s, const char *vm, bool is_start, struct store_result *r)
{
	enum site_role role = store_site_role(s, vm);

	if (role == SITE_ACTIVE || (role == SITE_TESTING && is_start) || strcmp(s->entry.held_vm, vm) == 0)
		return;
	store_site_check(s, r);
	text_fit(s->entry.held_vm, sizeof s->entry.held_vm, vm);
}

void store_site_watch(struct store *s, uint32_t command, const void *body, struct store_result *r)
{
	if (s->level < FEATURE_BACKUP)
		return;
	if (command == COMMAND_VM_WANT && ((const struct command_vm_want *)body)->run)
		watch(s, ((const struct command_vm_want *)body)->name, true, r);
	if (command == COMMAND_VM_PUT)
		watch(s, ((const struct command_vm_put *)body)->name, false, r);
	if (command == COMMAND_VM_FILES)
		watch(s, ((const struct command_vm_files *)body)->vm, false, r);
	if (command == COMMAND_RESTORE_BEGIN)
		watch(s, ((const struct command_restore_begin *)body)->vm, false, r);
	if (command == COMMAND_SPEC && strcmp(((const struct command_spec *)body)->kind, "vm") == 0)
		watch(s, ((const struct command_spec *)body)->name, false, r);
	if (command == COMMAND_DISK) {
		watch(s, ((const struct command_disk *)body)->vm, false, r);
		watch(s, ((const struct command_disk *)body)->from, false, r);
	}
}

void store_site_release(struct store *s, const char *vm)
{
	sql_write(&s->q, "UPDATE site_vms SET role=?, version=? WHERE vm=?", "uus", (uint64_t)SITE_ACTIVE,
		  s->entry.index, vm);
}

/* ---- commands ---- */

static void lock_disks(struct store *s, const struct command_site_put *c, struct store_result *r)
{
	char ids[VM_DISKS_MAX][VOLUME_NAME_ID];
	size_t n = store_disks_of(s, c->row.vm, ids);
	struct unpack images = {0};

	if (c->images.n > 0 && unpack_open(&images, c->images.p, c->images.n) < 0)
		store_refuse(r, PROTO_E_INVALID, "malformed command");
	for (size_t i = 0; i < n && r->code == 0; i++)
		store_lock_volume(s, ids[i], unpack_at(images.root, i), r);
	unpack_free(&images);
}

static void unlock_disks(struct store *s, const struct command_site_put *c, struct store_result *r)
{
	char ids[VM_DISKS_MAX][VOLUME_NAME_ID], primaries[SITE_DISKS_BYTES];
	size_t n = store_disks_of(s, c->row.vm, ids);
	struct store_volume disks[VM_DISKS_MAX];

	for (size_t i = 0; i < n; i++) {
		CHECK(store_volume_by_id(s, ids[i], &disks[i]));
		sql_write(&s->q, "UPDATE sources SET filled=1 WHERE volume=?", "s", ids[i]);
	}
	site_primaries_format(disks, n, primaries);
	if (strcmp(primaries, c->primaries) != 0)
		store_refuse(r, PROTO_E_CONFLICT, "VM '%s': a primary changed during the update", c->row.vm);
}

static void change_vm(struct store *s, const struct command_site_put *c, struct store_result *r)
{
	const struct site_vm *row = &c->row;
	struct store_vm vm;

	if (c->mac[0] && sql_run(&s->q, "UPDATE vms SET uuid=?, mac=?, machine=? WHERE name=?", "ssss", row->uuid,
				 c->mac, c->machine, row->vm) < 0)
		store_refuse(r, PROTO_E_EXISTS, "VM '%s': another VM has its UUID", row->vm);
	else if (row->role == SITE_ACTIVE)
		return;
	else if (!store_vm(s, row->vm, &vm) || strcmp(vm.spec.uuid, row->uuid) != 0)
		store_refuse(r, PROTO_E_NOT_FOUND, "VM '%s' was deleted or replaced", row->vm);
	else if ((row->role != SITE_TESTING && vm.spec.run) || (c->locking == SITE_DISKS_LOCK && vm.owner))
		store_refuse(r, PROTO_E_CONFLICT, "VM '%s' is not stopped", row->vm);
	else if (c->locking == SITE_DISKS_LOCK)
		lock_disks(s, c, r);
	else if (c->locking == SITE_DISKS_UNLOCK)
		unlock_disks(s, c, r);
}

static bool add_row(struct store *s, const char *vm, bool is_valid, struct store_result *r)
{
	if (s->level < FEATURE_BACKUP || !is_valid || !name_is_valid(vm))
		store_refuse(r, PROTO_E_INVALID, "malformed command");
	else
		sql_write(&s->q, "INSERT OR IGNORE INTO site_vms(vm) VALUES(?)", "s", vm);
	return r->code == 0;
}

void store_apply_site_put(struct store *s, const struct command_site_put *c, struct store_result *r)
{
	const struct site_vm *row = &c->row;
	struct buf content = {0};
	struct site_vm old;

	if (!add_row(s, row->vm, row->role < SITE_ROLES && c->locking < SITE_LOCKINGS, r))
		return;
	store_site_vm(s, row->vm, &old);
	if (old.version != c->expected) {
		store_refuse(r, PROTO_E_CONFLICT, "VM '%s' was changed concurrently", row->vm);
		return;
	}
	if (strcmp(s->entry.held_vm, row->vm) == 0)
		s->entry.held_vm[0] = '\0';
	change_vm(s, c, r);
	message_encode(&site_vm_type, row, &content);
	sql_write(&s->q,
		  "UPDATE site_vms SET content=?, version=?, role=?, request=iif(serial=?, 0, request) WHERE vm=?",
		  "buuus", &(struct message_bin){content.data, content.len}, row->version, (uint64_t)row->role,
		  c->answers, row->vm);
	buf_free(&content);
	if (old.role != row->role) /* backup policies select only active VMs, and notice new revisions */
		sql_write(&s->q, "UPDATE resources SET revision=? WHERE kind='vm' AND name=?", "us", s->entry.index,
			  row->vm);
	if (c->event[0])
		store_event_add(s, "vm", row->vm, "%s", c->event);
}

void store_apply_site_ask(struct store *s, const struct command_site_ask *c, struct store_result *r)
{
	if (add_row(s, c->vm, c->request < SITE_REQUESTS, r))
		sql_write(&s->q, "UPDATE site_vms SET request=?, serial=? WHERE vm=?", "uus", (uint64_t)c->request,
			  c->serial, c->vm);
}

void store_apply_site_drop(struct store *s, const struct command_site_drop *c, struct store_result *r)
{
	(void)r;
	sql_write(&s->q, "DELETE FROM site_vms WHERE vm=? AND vm NOT IN (SELECT name FROM vms)", "s", c->vm);
}

/* SPDX-License-Identifier: Apache-2.0
 * The rows of backup repositories: command formats, queries and transitions. */
#include "store/volumes/fetch.h"
#include "store/internal.h"
#include "store/backups/backup_watch.h"
#include "store/backups/verified.h"
#include "store/vms/rename.h"

#include <string.h>

#define F(kind, field) MESSAGE_FIELD(T, kind, field)
#define KEY            F(STR, key.target), F(STR, key.uuid)
#define TYPE(var, number, ...)                                            \
	static const struct message_field var##_fields[] = {__VA_ARGS__}; \
	const struct message_type var##_type = {number, #var, sizeof(T), ARRAY_LEN(var##_fields), var##_fields}

#define T struct command_backup_claim
TYPE(command_backup_claim, COMMAND_BACKUP_CLAIM, KEY, F(STR, vm), F(U64, version), F(U32, node), F(U64, gen));
#undef T

#define T struct command_backup_commit
TYPE(command_backup_commit, COMMAND_BACKUP_COMMIT, KEY, F(U64, gen), F(U64, revision), F(BIN, state), F(STR, base),
     F(BIN, tokens), F(BOOL, is_full), F(U32, points), F(STR, newest_point), F(U64, newest), F(U64, stored_bytes));
#undef T

#define T struct command_backup_note
TYPE(command_backup_note, COMMAND_BACKUP_NOTE, KEY, F(U32, event), F(U64, gen), F(STR, text), F(U64, restore_time),
     F(U64, boot_time));
#undef T

#define T struct command_backup_key
TYPE(command_backup_key, COMMAND_BACKUP_KEY, F(STR, target));
#undef T

#define T struct command_backup_handoff
TYPE(command_backup_handoff, COMMAND_BACKUP_HANDOFF, F(STR, job), F(U32, attempt));
#undef T

#define T struct command_restore_begin
TYPE(command_restore_begin, COMMAND_RESTORE_BEGIN, F(STR, job), F(U32, attempt), F(STR, vm), F(BOOL, is_new),
     F(U64, gen), F(STR, volumes), F(BOOL, start), F(STR, uuid), F(STR, mac), F(STR, machine), F(BIN, images));
#undef T

#define T struct command_restore_filled
TYPE(command_restore_filled, COMMAND_RESTORE_FILLED, F(STR, job), F(U32, attempt), F(STR, volume),
     F(U32, primary_since));
#undef T

#define T struct command_restore_end
TYPE(command_restore_end, COMMAND_RESTORE_END, F(STR, job), F(BOOL, keep));
#undef T

#define SELECT_ROWS                                                                                         \
	"SELECT target, uuid, vm, version, created, node, gen, revision, base, read_fully, points, newest," \
	" stored, attempted, collected, verified, failures, needs_repair, error, damage, drill_started,"    \
	" drill_passed, drill_restore, drill_boot, newest_point, prune_failures, prune_error,"              \
	" sample_started, sampled, project FROM repositories"

/* ---- queries ---- */

struct repository_key repository_key(const char *target, const char *uuid)
{
	struct repository_key key = {0};

	text_fit(key.target, sizeof key.target, target);
	text_fit(key.uuid, sizeof key.uuid, uuid);
	return key;
}

static void read_row(sqlite3_stmt *st, struct store_repository *ret)
{
	*ret = (struct store_repository){.version = sql_u64(st, 3),
					 .created = sql_u64(st, 4),
					 .node = (node_id_t)sql_u64(st, 5),
					 .gen = sql_u64(st, 6),
					 .revision = sql_u64(st, 7),
					 .read_fully = sql_u64(st, 9),
					 .points = (uint32_t)sql_u64(st, 10),
					 .newest = sql_u64(st, 11),
					 .stored_bytes = sql_u64(st, 12),
					 .attempted = sql_u64(st, 13),
					 .collected = sql_u64(st, 14),
					 .verified = sql_u64(st, 15),
					 .failures = (uint32_t)sql_u64(st, 16),
					 .prune_failures = (uint32_t)sql_u64(st, 25),
					 .sample_started = sql_u64(st, 27),
					 .sampled = sql_u64(st, 28),
					 .needs_repair = sql_u64(st, 17) != 0,
					 .drill = {sql_u64(st, 20), sql_u64(st, 21), sql_u64(st, 22), sql_u64(st, 23)}};
	sql_str(st, 0, ret->key.target, sizeof ret->key.target);
	sql_str(st, 1, ret->key.uuid, sizeof ret->key.uuid);
	sql_str(st, 2, ret->vm, sizeof ret->vm);
	sql_str(st, 8, ret->base, sizeof ret->base);
	sql_str(st, 18, ret->error, sizeof ret->error);
	sql_str(st, 19, ret->damage, sizeof ret->damage);
	sql_str(st, 24, ret->newest_point, sizeof ret->newest_point);
	sql_str(st, 29, ret->project, sizeof ret->project);
	sql_str(st, 26, ret->prune_error, sizeof ret->prune_error);
}

bool store_repository(struct store *s, const struct repository_key *key, struct store_repository *ret)
{
	sqlite3_stmt *st = sql_query(&s->q, SELECT_ROWS " WHERE target=? AND uuid=?", "ss", key->target, key->uuid);

	*ret = (struct store_repository){.key = *key};
	while (sql_row(&s->q, st))
		read_row(st, ret);
	return ret->version != 0;
}

void store_repository_state(struct store *s, const struct repository_key *key, struct buf *ret_state,
			    struct buf *ret_tokens)
{
	sqlite3_stmt *st = sql_query(&s->q, "SELECT state, tokens FROM repositories WHERE target=? AND uuid=?", "ss",
				     key->target, key->uuid);

	while (sql_row(&s->q, st)) {
		if (sqlite3_column_bytes(st, 0) > 0)
			sql_bin(st, 0, ret_state);
		if (sqlite3_column_bytes(st, 1) > 0)
			sql_bin(st, 1, ret_tokens);
	}
}

struct store_stamp store_read_stamp(struct store *s, sqlite3_stmt *st)
{
	struct store_stamp stamp = {0};

	while (sql_row(&s->q, st))
		stamp = (struct store_stamp){sql_u64(st, 0), sql_u64(st, 1)};
	return stamp;
}

struct store_stamp store_repositories_stamp(struct store *s)
{
	return store_read_stamp(s, sql_query(&s->q, "SELECT count(*), max(version) FROM repositories", ""));
}

struct store_stamp store_policies_stamp(struct store *s)
{
	return store_read_stamp(s, sql_query(&s->q,
					     "SELECT count(*), max(revision) FROM resources WHERE kind IN ('vm', ?)",
					     "s", BACKUP_POLICY_KIND));
}

size_t store_repositories(struct store *s, struct store_repository **ret)
{
	size_t count = store_repositories_stamp(s).count, n = 0;
	sqlite3_stmt *st = sql_query(&s->q, SELECT_ROWS " ORDER BY target, uuid", "");

	*ret = xcalloc(count + 1, sizeof **ret);
	while (sql_row(&s->q, st)) {
		CHECK(n < count);
		read_row(st, *ret + n++);
	}
	return n;
}

/* Snapshots inside the cluster are lost with it, so their target does not count. */
void store_last_backup(struct store *s, const char *uuid, usec_t *ret_point, usec_t *ret_drill)
{
	sqlite3_stmt *st =
		sql_query(&s->q, "SELECT max(newest), max(drill_passed) FROM repositories WHERE uuid=? AND target<>?",
			  "ss", uuid, BUILTIN_TARGET);

	while (sql_row(&s->q, st)) {
		*ret_point = sql_u64(st, 0);
		*ret_drill = sql_u64(st, 1);
	}
}

void store_last_tokens(struct store *s, const char *uuid, struct buf *ret)
{
	sqlite3_stmt *st = sql_query(
		&s->q, "SELECT tokens FROM repositories WHERE uuid=? AND target<>? ORDER BY newest DESC LIMIT 1", "ss",
		uuid, BUILTIN_TARGET);

	while (sql_row(&s->q, st))
		if (sqlite3_column_bytes(st, 0) > 0)
			sql_bin(st, 0, ret);
}

bool store_target_is_used(struct store *s, const char *target)
{
	sqlite3_stmt *st = sql_query(&s->q, "SELECT count(*), 0 FROM repositories WHERE target=?", "s", target);

	return store_read_stamp(s, st).count > 0;
}

bool store_target_key_is_unsaved(struct store *s, const char *target)
{
	struct buf secret = {0};
	struct unpack u = {0};
	bool is_generated;

	if (store_resource_part(s, BACKUP_TARGET_KIND, target, RESOURCE_STATUS, NULL))
		return false;
	is_generated = store_resource_part(s, BACKUP_TARGET_KIND, target, RESOURCE_SECRET, &secret) &&
		       unpack_open(&u, secret.data, secret.len) == 0 && unpack_key(u.root, BACKUP_KEY_GENERATED);
	unpack_free(&u);
	buf_free(&secret);
	return is_generated;
}

/* ---- commands ---- */

static void put_row(struct store *s, const struct store_repository *row)
{
	sql_write(&s->q,
		  "UPDATE repositories SET version=?, node=?, gen=?, revision=?, base=?, read_fully=?, points=?,"
		  " newest=?, stored=?, attempted=?, collected=?, verified=?, failures=?, needs_repair=?, error=?,"
		  " damage=?, drill_started=?, drill_passed=?, drill_restore=?, drill_boot=?, newest_point=?,"
		  " prune_failures=?, prune_error=?, sample_started=?, sampled=? WHERE target=? AND uuid=?",
		  "uuuusuuuuuuuuussuuuususuuss", s->entry.index, (uint64_t)row->node, row->gen, row->revision,
		  row->base, row->read_fully, (uint64_t)row->points, row->newest, row->stored_bytes, row->attempted,
		  row->collected, row->verified, (uint64_t)row->failures, (uint64_t)row->needs_repair, row->error,
		  row->damage, row->drill.started, row->drill.passed, row->drill.restore_time, row->drill.boot_time,
		  row->newest_point, (uint64_t)row->prune_failures, row->prune_error, row->sample_started, row->sampled,
		  row->key.target, row->key.uuid);
}

static bool find_target(struct store *s, const char *name, struct store_resource *ret, struct store_result *r)
{
	if (s->level < FEATURE_BACKUP || !store_resource(s, BACKUP_TARGET_KIND, name, ret))
		store_refuse(r, PROTO_E_NOT_FOUND, "backup-target '%s' not found (kedge backup-target ls)", name);
	return r->code == 0;
}

static void insert_row(struct store *s, const struct command_backup_claim *c, struct store_repository *row,
		       struct store_result *r)
{
	if (store_repositories_stamp(s).count >= REPOSITORIES_MAX) {
		store_refuse(r, PROTO_E_TOO_MANY,
			     "the limit of %d backup repositories is reached; delete unneeded ones with `kedge "
			     "backup rm`",
			     REPOSITORIES_MAX);
		return;
	}
	sql_write(&s->q, "INSERT INTO repositories(target, uuid, vm, created) VALUES(?,?,?,?)", "sssu", c->key.target,
		  c->key.uuid, c->vm, s->wall);
	if (s->level >= FEATURE_RENAME) /* the VM may have been renamed since the backup began */
		sql_write(&s->q,
			  "UPDATE repositories SET vm=ifnull((SELECT name FROM vms WHERE uuid=?2), vm)"
			  " WHERE target=?1 AND uuid=?2",
			  "ss", c->key.target, c->key.uuid);
	row->collected = s->wall;
}

void store_apply_backup_claim(struct store *s, const struct command_backup_claim *c, struct store_result *r)
{
	struct store_repository row;
	struct store_resource target;
	bool exists = store_repository(s, &c->key, &row);

	if (!(s->level >= FEATURE_BACKUP && store_target_is_builtin(c->key.target)) &&
	    !find_target(s, c->key.target, &target, r))
		return;
	if (exists && row.gen == c->gen && row.node == c->node)
		return;
	if (row.version != c->version || c->gen <= row.gen)
		store_refuse(r, PROTO_E_CONFLICT, "the repository of VM '%s' was changed concurrently", c->vm);
	else if (!exists)
		insert_row(s, c, &row, r);
	if (r->code)
		return;
	row.node = c->node;
	row.gen = c->gen;
	row.attempted = s->wall;
	put_row(s, &row);
	if (exists)
		store_rename_catch_up(s, &row, c->vm);
	sql_write(&s->q,
		  "UPDATE repositories SET project=coalesce((SELECT r.project FROM vms v JOIN resources r"
		  " ON r.kind='vm' AND r.name=v.name WHERE v.uuid=?2), (SELECT r.project FROM volumes v"
		  " JOIN resources r ON r.kind='volume' AND r.name=v.name WHERE v.id=substr(?2, 5)),"
		  " project) WHERE target=?1 AND uuid=?2",
		  "ss", c->key.target, c->key.uuid);
}

static void refuse_deposed(struct store_result *r)
{
	store_refuse(r, PROTO_E_CONFLICT, "another node has taken over the repository, or its target was deleted");
}

void store_apply_backup_commit(struct store *s, const struct command_backup_commit *c, struct store_result *r)
{
	struct store_repository row;

	if (!store_repository(s, &c->key, &row) || row.gen != c->gen || row.revision != c->revision) {
		refuse_deposed(r);
		return;
	}
	row.revision++;
	row.points = c->points;
	memcpy(row.newest_point, c->newest_point, sizeof row.newest_point);
	row.newest = c->newest;
	row.stored_bytes = c->stored_bytes;
	if (c->base[0]) {
		memcpy(row.base, c->base, sizeof row.base);
		row.read_fully = c->is_full ? s->wall : row.read_fully;
	}
	put_row(s, &row);
	sql_write(&s->q,
		  "UPDATE repositories SET state=ifnull(?, x''), tokens=iif(?, ifnull(?, x''), tokens)"
		  " WHERE target=? AND uuid=?",
		  "bubss", &c->state, (uint64_t)(c->base[0] != '\0'), &c->tokens, c->key.target, c->key.uuid);
}

static void note_drill(struct store *s, const struct command_backup_note *c, struct store_repository *row)
{
	row->drill.passed = s->wall;
	row->drill.restore_time = c->restore_time;
	row->drill.boot_time = c->boot_time;
	store_event_add(s, "vm", row->vm, "drill passed: point %.12s from %s restored in %llu ms, booted in %llu ms",
			c->text, row->key.target, (unsigned long long)(c->restore_time / USEC_PER_MS),
			(unsigned long long)(c->boot_time / USEC_PER_MS));
	store_event_assign_to_backups(s, row);
}

static void note(struct store *s, const struct command_backup_note *c, struct store_repository *row)
{
	switch (c->event) {
	case BACKUP_SUCCEEDED:
	case BACKUP_FAILED:
		row->failures = c->event == BACKUP_FAILED ? row->failures + 1 : 0;
		row->attempted = s->wall;
		memcpy(row->error, c->text, sizeof row->error);
		break;
	case BACKUP_COLLECTED:
		row->collected = s->wall;
		row->prune_failures = 0;
		text_fit(row->prune_error, sizeof row->prune_error, s->level >= FEATURE_POINT_RETENTION ? c->text : "");
		break;
	case BACKUP_COLLECT_FAILED:
		row->prune_failures++;
		memcpy(row->prune_error, c->text, sizeof row->prune_error);
		break;
	case BACKUP_SAMPLE_STARTED:
		row->sample_started = s->wall;
		break;
	case BACKUP_SAMPLED:
		row->sampled = s->wall;
		break;
	case BACKUP_REPAIRED:
		row->needs_repair = false;
		row->read_fully = 0;
		break;
	case BACKUP_VERIFIED:
		row->verified = s->wall;
		row->damage[0] = '\0';
		break;
	case BACKUP_DAMAGED:
		row->needs_repair |= !row->damage[0] || c->gen == 0; /* the owner's repeated doubt needs only one */
		memcpy(row->damage, c->text, sizeof row->damage);
		break;
	case BACKUP_DRILL_STARTED:
		row->drill.started = s->wall;
		break;
	case BACKUP_DRILL_PASSED:
		note_drill(s, c, row);
		break;
	default:
		break;
	}
}

void store_apply_backup_note(struct store *s, const struct command_backup_note *c, struct store_result *r)
{
	struct store_repository row;

	if (!store_repository(s, &c->key, &row) || (c->event <= BACKUP_REPAIRED && c->gen != row.gen)) {
		refuse_deposed(r);
		return;
	}
	if (c->event == BACKUP_DESTROYED) {
		sql_write(&s->q, "DELETE FROM repositories WHERE target=? AND uuid=?", "ss", c->key.target,
			  c->key.uuid);
		store_watches_tidy(s);
		store_slices_tidy(s);
		if (s->level >= FEATURE_TARGET_CHANGES && c->text[0])
			store_event_add(s, "vm", row.vm, "backups on %s forgotten: %s", c->key.target, c->text);
		else
			store_event_add(s, "vm", row.vm, "backups on %s deleted", c->key.target);
		store_event_assign_to_backups(s, &row);
		return;
	}
	note(s, c, &row);
	put_row(s, &row);
}

void store_apply_backup_key(struct store *s, const struct command_backup_key *c, struct store_result *r)
{
	struct command_resource_status status = {.key = resource_key(BACKUP_TARGET_KIND, c->target)};
	struct store_resource target = {0};
	struct buf packed = {0};
	struct pack p = {.out = &packed};

	if (!find_target(s, c->target, &target, r))
		return;
	pack_map(&p);
	pack_kv_u64(&p, "key_exported", s->wall);
	pack_end(&p);
	status.uid = target.uid;
	status.status = (struct message_bin){packed.data, packed.len};
	store_apply_resource_status(s, &status, r);
	buf_free(&packed);
	store_event_add(s, BACKUP_TARGET_KIND, c->target, "key exported by %s", s->actor);
}

bool store_target_release(struct store *s, const char *target, struct store_result *r)
{
	sqlite3_stmt *st = sql_query(&s->q, "SELECT total(points), 0 FROM repositories WHERE target=?", "s", target);

	if (store_read_stamp(s, st).count > 0 && store_target_key_is_unsaved(s, target)) {
		store_refuse(r, PROTO_E_CONFLICT, "backup-target '%s' has the only copy of the key to its backups",
			     target);
		store_suggest(r, "backup.export_key", target, "; run `kedge backup key export %s` first", target);
		return false;
	}
	st = sql_query(&s->q, "SELECT count(*), 0 FROM backup_watches WHERE target=? AND held_before", "s", target);
	if (store_read_stamp(s, st).count > 0) {
		store_refuse(r, PROTO_E_CONFLICT, TARGET_ON_HOLD, target);
		return false;
	}
	if (store_target_is_fetched_from(s, target)) {
		store_refuse(r, PROTO_E_CONFLICT, TARGET_IS_FETCHED_FROM, target);
		return false;
	}
	sql_write(&s->q, "DELETE FROM repositories WHERE target=?", "s", target);
	store_watches_tidy(s);
	store_slices_tidy(s);
	return true;
}

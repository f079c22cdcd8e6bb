/* SPDX-License-Identifier: Apache-2.0
 * Applying log entries: each once, in one transaction with its index, with the same result on every node. */
#include "store/volumes/fetch.h"
#include "store/internal.h"
#include "base/shorten.h"
#include "store/volumes/absent.h"
#include "store/vms/boot_once.h"
#include "store/vms/attachments.h"
#include "store/backups/backup_watch.h"
#include "store/backups/verified.h"
#include "store/volumes/copy.h"
#include "store/backups/restore.h"
#include "store/volumes/replacement.h"
#include "store/volumes/successor.h"
#include "store/volumes/declaration.h"
#include "store/vms/failures.h"
#include "store/history/interruptions.h"
#include "store/vms/rename.h"
#include "store/vms/shutdown.h"
#include "store/backups/site_report.h"
#include "store/cluster/removal.h"
#include "store/database/trial.h"
#include "store/cluster/unreliable.h"
#include "store/vms/deleted.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define COMMIT_EVERY (100 * USEC_PER_MS)
#define COMMIT_BURST 50

void store_refuse(struct store_result *r, int code, const char *fmt, ...)
{
	va_list ap;

	CHECK(code < 0);
	r->code = code;
	r->keys = (struct err_keys){0};
	va_start(ap, fmt);
	(void)vsnprintf(r->text, sizeof r->text, fmt, ap);
	va_end(ap);
}

void store_event_add(struct store *s, const char *kind, const char *object, const char *fmt, ...)
{
	bool is_higher = s->level >= FEATURE_HIGHER_LIMITS;
	uint64_t retained = is_higher ? EVENTS_MAX : EVENTS_MAX_5;
	char all[4 * EVENT_BYTES_MAX], text[EVENT_BYTES_MAX];
	sqlite3_stmt *st;
	uint64_t id = 0;
	va_list ap;

	va_start(ap, fmt);
	(void)vsnprintf(all, sizeof all, fmt, ap);
	va_end(ap);
	if (s->level >= FEATURE_EVENT_CAUSES)
		text_shorten(text, sizeof text, all);
	else
		text_fit(text, is_higher ? sizeof text : REASON_BYTES_MAX, all);
	/* Two statements cost less than RETURNING, which builds a temporary table. */
	sql_write(&s->q, "UPDATE meta SET event_max = event_max + 1", "");
	st = sql_query(&s->q, "SELECT event_max FROM meta", "");
	while (sql_row(&s->q, st))
		id = sql_u64(st, 0);
	if (s->level >= FEATURE_RESOURCES)
		store_event_insert(s, id, kind, object, text);
	else
		sql_write(&s->q, "INSERT INTO events VALUES(?,?,?,?,?)", "uusss", id, s->wall, kind, object, text);
	if (id > retained)
		sql_write(&s->q, "DELETE FROM events WHERE id <= ?", "u", id - retained);
}

/* Every command NAME has a struct command_NAME, a command_NAME_type and a store_apply_NAME(). */
#define COMMANDS(X)          \
	X(genesis)           \
	X(node_add)          \
	X(token_add)         \
	X(vm_put)            \
	X(vm_delete)         \
	X(vm_want)           \
	X(vm_restart)        \
	X(vm_shutdown)       \
	X(vm_boot)           \
	X(vm_failed)         \
	X(vm_runs)           \
	X(vm_observed)       \
	X(interruption_note) \
	X(vm_rename)         \
	X(vm_erasure)        \
	X(vm_pruned)         \
	X(move)              \
	X(movable)           \
	X(want_movable)      \
	X(volume_create)     \
	X(volume_encrypt)    \
	X(volume_change)     \
	X(volume_report)     \
	X(volume_takeover)   \
	X(volume_member)     \
	X(volume_erased)     \
	X(volume_set)        \
	X(volume_pool)       \
	X(volume_import)     \
	X(volume_delete)     \
	X(disk)              \
	X(disk_released)     \
	X(attachment)        \
	X(export)            \
	X(node_fence)        \
	X(image_add)         \
	X(image_uefi)        \
	X(image_declaration) \
	X(image_rm)          \
	X(image_held)        \
	X(vm_files)          \
	X(volume_image)      \
	X(volume_filled)     \
	X(volume_grow)       \
	X(vm_end)            \
	X(node_engine)       \
	X(node_event)        \
	X(node_unreliable)   \
	X(node_outage)       \
	X(node_remove)       \
	X(level)             \
	X(alert)             \
	X(spec)              \
	X(vm_answers)        \
	X(node_renew)        \
	X(node_address)      \
	X(timing)            \
	X(clock)             \
	X(clock_step)        \
	X(volume_seal)       \
	X(volume_findings)   \
	X(power)             \
	X(pki)               \
	X(cert_record)       \
	X(cert_revoke)       \
	X(acme)              \
	X(snapshot_copies)   \
	X(backup_claim)      \
	X(backup_commit)     \
	X(backup_note)       \
	X(backup_watch)      \
	X(backup_slices)     \
	X(backup_key)        \
	X(backup_handoff)    \
	X(restore_begin)     \
	X(restore_filled)    \
	X(restore_fetch)     \
	X(restore_fetched)   \
	X(restore_replace)   \
	X(restore_source)    \
	X(restore_end)       \
	X(restore_unlock)    \
	X(successor_begin)   \
	X(successor_end)     \
	X(site_put)          \
	X(site_ask)          \
	X(site_report)       \
	X(site_drop)         \
	X(job_create)        \
	X(job_update)        \
	X(migration_begin)   \
	X(migration_update)  \
	X(resource_put)      \
	X(resource_delete)   \
	X(resource_expect)   \
	X(resource_status)   \
	X(resource_edit)     \
	X(volume_rename)     \
	X(resource_own)      \
	X(resource_event)    \
	X(project_enter)     \
	X(project_move)      \
	X(token_replace)     \
	X(node_replace)      \
	X(node_leave)        \
	X(node_removal)      \
	X(node_sleep)        \
	X(recover)           \
	X(node_readmit)      \
	X(principal)

#define MEMBER(name) struct command_##name name;
#define BODY_UNION               \
	union body {             \
		COMMANDS(MEMBER) \
	}
BODY_UNION;

#define APPLY(name)                                                                            \
	static void apply_##name(struct store *s, const union body *b, struct store_result *r) \
	{                                                                                      \
		store_apply_##name(s, &b->name, r);                                            \
	}
COMMANDS(APPLY)

#define ROW(name) {&command_##name##_type, apply_##name},
static const struct applier {
	const struct message_type *type;
	void (*apply)(struct store *s, const union body *b, struct store_result *r);
} appliers[] = {COMMANDS(ROW)};

const struct message_type *store_command_type(size_t i)
{
	return i < ARRAY_LEN(appliers) ? appliers[i].type : NULL;
}

static const struct applier *applier_of(uint32_t id)
{
	for (size_t i = 0; i < ARRAY_LEN(appliers); i++)
		if (appliers[i].type->id == id)
			return &appliers[i];
	return NULL;
}

/* All bodies, until one is refused. -EPROTONOSUPPORT: one is of a kind, or has a field, that only a newer release
 * knows.
 */
static int apply_bodies(struct store *s, uint32_t bodies, const uint8_t *p, size_t n, bool is_trial,
			struct store_result *r)
{
	for (uint32_t i = 0; i < bodies && r->code == 0 && !s->q.violation[0]; i++) {
		const struct applier *a = NULL;
		union body body;
		uint32_t id;
		size_t used;
		int rc = message_id(p, n, &id);

		if (rc == 0)
			a = applier_of(id);
		if (rc == 0)
			rc = a ? message_decode_whole(a->type, p, n, &body, &used) : -EPROTONOSUPPORT;
		if (rc == -EPROTONOSUPPORT)
			return rc;
		if (rc < 0) {
			store_refuse(r, PROTO_E_INVALID, "malformed command");
			return 0;
		}
		p += used;
		n -= used;
		if (s->entry.is_dry_run && !store_affects_quotas(id))
			continue;
		if (is_trial && id == COMMAND_VM_FILES)
			body.vm_files.kernel[0] = body.vm_files.initrd[0] = '\0';
		store_bounds_watch(s, id, &body);
		store_resource_prepare(s, id, &body, r);
		store_site_watch(s, id, &body, r);
		store_project_watch(s, id, &body, r);
		if (r->code == 0)
			a->apply(s, &body, r);
	}
	return 0;
}

static void begin(struct store *s)
{
	if (s->uncommitted == 0) {
		store_reads_end(s);
		CHECK(sql_run(&s->q, "BEGIN IMMEDIATE", "") == 0);
	}
	s->uncommitted++;
	s->q.violation[0] = '\0';
}

static void roll_back(struct store *s)
{
	CHECK(sql_run(&s->q, "ROLLBACK TO command", "") == 0);
	store_forget_cached(s);
}

/* The rules that hold after the last body. */
static void check_entry(struct store *s, struct store_result *r)
{
	if (s->q.violation[0])
		store_refuse(r, PROTO_E_INVALID,
			     "this change does not fit the cluster state (%s); try shorter or other names",
			     s->q.violation);
	store_resource_check_totals(s, r);
	store_resource_check_references(s, r);
	store_site_check(s, r);
	store_project_check(s, r);
	store_bounds_check(s, r);
}

static int apply_entry(struct store *s, const uint8_t *p, size_t n, struct store_result *r)
{
	struct command_head head;
	size_t used;
	int rc = message_decode_whole(&command_head_type, p, n, &head, &used);

	if (rc == -EPROTONOSUPPORT || command_level(p, n) > CLUSTER_LEVEL)
		return -EPROTONOSUPPORT;
	if (rc < 0) {
		store_refuse(r, PROTO_E_INVALID, "malformed command");
		return 0;
	}
	if (head.wall > s->wall)
		s->wall = head.wall;
	s->actor = head.actor;
	if (store_session_known(s, &head, r))
		return 0;
	CHECK(sql_run(&s->q, "SAVEPOINT command", "") == 0);
	if (s->entry.is_skipped)
		store_refuse(r, PROTO_E_INVALID, "this change crashes kedged, and an administrator has skipped it");
	rc = apply_bodies(s, head.bodies, p + used, n - used, false, r);
	if (rc < 0)
		return rc;
	check_entry(s, r);
	s->entry.took_effect = r->code == 0;
	if (r->code)
		roll_back(s);
	else
		store_project_accept(s);
	CHECK(sql_run(&s->q, "RELEASE command", "") == 0);
	store_session_answer(s, &head, r);
	store_sessions_trim(s);
	s->actor = NULL;
	return 0;
}

/* What was applied since the last commit is undone, so that closing the store leaves its file as it was. */
static void undo(struct store *s)
{
	CHECK(sql_run(&s->q, "ROLLBACK", "") == 0);
	s->uncommitted = 0;
	s->actor = NULL;
	store_touch_all(s);
	store_read_meta(s);
}

static void advance(struct store *s, uint64_t index)
{
	sql_write(&s->q, "UPDATE meta SET applied = ?, wall = ?", "uu", index, s->wall);
	s->applied = index;
	s->changes++;
	if (s->uncommitted >= STORE_COMMIT_ENTRIES)
		store_commit(s);
}

static int apply_or_skip(struct store *s, uint64_t index, const void *entry, size_t n, bool skips,
			 struct store_result *ret)
{
	int rc;

	*ret = (struct store_result){0};
	if (index <= s->applied)
		return 0; /* delivered again after a restart */
	begin(s);
	s->entry = (struct store_entry){.index = index, .is_skipped = skips};
	rc = apply_entry(s, entry, n, ret);
	free(s->entry.usage_before);
	s->entry.usage_before = NULL;
	if (rc < 0) {
		undo(s);
		return -EPROTONOSUPPORT;
	}
	advance(s, index);
	return 0;
}

int store_apply(struct store *s, uint64_t index, const void *entry, size_t n, struct store_result *ret)
{
	return apply_or_skip(s, index, entry, n, false, ret);
}

int store_skip(struct store *s, uint64_t index, const void *entry, size_t n, struct store_result *ret)
{
	return apply_or_skip(s, index, entry, n, true, ret);
}

struct store_verdict store_last_verdict(const struct store *s)
{
	return (struct store_verdict){s->applied, s->wall, s->n_sessions, s->entry.took_effect};
}

/* A refusal here means that the copy differs, which the comparison of the hashes finds. */
static void replay_entry(struct store *s, const uint8_t *p, size_t n)
{
	struct command_head head;
	size_t used;

	CHECK(message_decode_whole(&command_head_type, p, n, &head, &used) == 0);
	if (head.wall > s->wall)
		s->wall = head.wall;
	s->actor = head.actor;
	CHECK(apply_bodies(s, head.bodies, p + used, n - used, false, &(struct store_result){0}) == 0);
	store_project_accept(s);
	free(s->entry.usage_before);
	s->entry.usage_before = NULL;
	s->actor = NULL;
}

void store_replay(struct store *copy, const struct store_verdict *verdict, const void *entry, size_t n)
{
	if (verdict->index <= copy->applied)
		return;
	begin(copy);
	copy->entry = (struct store_entry){.index = verdict->index};
	if (verdict->took_effect)
		replay_entry(copy, entry, n);
	copy->wall = verdict->wall;
	copy->n_sessions = verdict->n_sessions;
	advance(copy, verdict->index);
}

void store_commit_paced(struct store *s, usec_t now)
{
	if (s->uncommitted == 0 || s->commits_paid_until > now + COMMIT_BURST * COMMIT_EVERY)
		return;
	s->commits_paid_until = (s->commits_paid_until > now ? s->commits_paid_until : now) + COMMIT_EVERY;
	store_commit(s);
}

void store_commit(struct store *s)
{
	if (s->uncommitted == 0)
		return;
	CHECK(sql_run(&s->q, "COMMIT", "") == 0);
	s->uncommitted = 0;
	store_keep_wal_short(s);
	store_reads_begin(s);
}

struct trial {
	bool only_quotas;                      /* other bodies are skipped, and other refusals dropped */
	int (*then)(void *ctx, struct err *e); /* optional: it is called before the bodies are undone */
	void *ctx;
	struct err *error;
};

/* Returns the result of @t->then. */
static int try_entry(struct store *s, uint32_t n, const struct buf *bodies, const struct trial *t,
		     struct store_result *ret)
{
	struct store_touched *touched = xcalloc(1, sizeof s->touched);
	struct store_result other = {0};
	uint8_t suspects[sizeof s->suspects];
	struct store_project *usage = NULL; /* without it, each trial would add up all VMs again */
	size_t n_usage = store_has_projects(s) ? store_projects(s, &usage) : 0;
	int rc = 0;

	*ret = (struct store_result){0};
	memcpy(touched, s->touched, sizeof s->touched);
	memcpy(suspects, &s->suspects, sizeof suspects);
	begin(s);
	s->entry = (struct store_entry){.index = s->applied + 1, .is_dry_run = t->only_quotas};
	s->actor = "";
	CHECK(sql_run(&s->q, "SAVEPOINT command", "") == 0);
	(void)apply_bodies(s, n, bodies->data, bodies->len, true, t->only_quotas ? &other : ret);
	if (!t->only_quotas)
		check_entry(s, ret);
	else if (other.code == 0)
		store_project_check_quotas(s, ret);
	free(s->entry.usage_before);
	s->entry = (struct store_entry){.index = s->applied};
	if (t->then && ret->code == 0) {
		memcpy(s->touched, touched, sizeof s->touched); /* no cache may take over the supposed rows */
		rc = t->then(t->ctx, t->error);
	}
	roll_back(s);
	CHECK(sql_run(&s->q, "RELEASE command", "") == 0);
	s->actor = NULL;
	memcpy(s->touched, touched, sizeof s->touched);
	memcpy(&s->suspects, suspects, sizeof suspects);
	s->totals.usage = usage;
	s->totals.n_usage = n_usage;
	free(touched);
	if (--s->uncommitted > 0)
		return rc;
	CHECK(sql_run(&s->q, "ROLLBACK", "") == 0);
	store_reads_begin(s);
	return rc;
}

int store_suppose(struct store *s, uint32_t n, const struct buf *bodies, int (*then)(void *ctx, struct err *e),
		  void *ctx, struct err *e)
{
	struct store_result r;
	int rc = try_entry(s, n, bodies, &(struct trial){.then = then, .ctx = ctx, .error = e}, &r);

	return r.code ? err_set(e, r.code, "%s", r.text) : rc;
}

void store_try(struct store *s, uint32_t n, const struct buf *bodies, struct store_result *ret)
{
	(void)try_entry(s, n, bodies, &(struct trial){0}, ret);
}

void store_try_quotas(struct store *s, uint32_t n, const struct buf *bodies, struct store_result *ret)
{
	(void)try_entry(s, n, bodies, &(struct trial){.only_quotas = true}, ret);
}

/* SPDX-License-Identifier: Apache-2.0
 * Client sessions: a retry after a leader's loss is answered, not applied again (Raft dissertation, section 6.3). */
#include "store/internal.h"
#include "store/database/trial.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#define ANSWER_MODIFIED (-2004) /* stored for PROTO_E_CONFLICT with DETAIL_MODIFIED */
#define TRIMS_MAX       4       /* per entry, so that what an older release has accumulated does not stall the loop */

/* Only the one that is idle for longest, and only when its room is needed: to a leader whose clock is hours ahead all
 * seem idle, and what is forgotten is a new request when it is retried. Each command of an administrator is a session,
 * so from level 2 on there are more of them, and an hour is not waited for: nobody retries for longer than a minute. */
static void expire_one(struct store *s)
{
	uint64_t idle = (s->level < 2 ? SESSION_IDLE_SEC : SESSION_RETRY_SEC) * USEC_PER_SEC;
	uint64_t before = s->wall > idle ? s->wall - idle : 0, id = 0;
	sqlite3_stmt *st =
		sql_query(&s->q, "SELECT id FROM sessions WHERE last < ? ORDER BY last, id LIMIT 1", "u", before);

	while (sql_row(&s->q, st)) {
		id = sql_u64(st, 0);
		s->n_sessions--;
	}
	sql_write(&s->q, "DELETE FROM answers WHERE session = ?", "u", id);
	sql_write(&s->q, "DELETE FROM windows WHERE session = ?", "u", id);
	sql_write(&s->q, "DELETE FROM sessions WHERE id = ?", "u", id);
}

uint64_t store_count_sessions(struct store *s)
{
	sqlite3_stmt *st = sql_query(&s->q, "SELECT count(*) FROM sessions", "");
	uint64_t n = 0;

	while (sql_row(&s->q, st))
		n = sql_u64(st, 0);
	return n;
}

static bool find(struct store *s, uint64_t id, uint64_t *ret_num_max)
{
	sqlite3_stmt *st = sql_query(&s->q, "SELECT num_max FROM sessions WHERE id = ?", "u", id);
	bool found = false;

	while (sql_row(&s->q, st)) {
		*ret_num_max = sql_u64(st, 0);
		found = true;
	}
	return found;
}

const struct err_keys *store_result_keys(const struct store_result *r)
{
	static const struct err_keys modified = {.detail = DETAIL_MODIFIED};

	return r->code == PROTO_E_CONFLICT && r->is_modified ? &modified : &r->keys;
}

int store_result_error(const struct store_result *r, struct err *e)
{
	if (r->code && e) {
		(void)err_set(e, r->code, "%s", r->text);
		e->keys = *store_result_keys(r);
	}
	return r->code;
}

void store_suggest(struct store_result *r, const char *method, const char *name, const char *fmt, ...)
{
	size_t n = strlen(r->text);
	va_list ap;

	va_start(ap, fmt);
	(void)vsnprintf(r->text + n, sizeof r->text - n, fmt, ap);
	va_end(ap);
	text_fit(r->keys.remedy.method, sizeof r->keys.remedy.method, method);
	text_fit(r->keys.remedy.name, sizeof r->keys.remedy.name, name);
	r->keys.advice_bytes = (uint32_t)(strlen(r->text) - n);
}

/* Only an answer that was stored at an earlier level has to be recognized by its text. */
static void decode_answer(const struct store *s, struct store_result *r)
{
	r->is_modified = r->code == ANSWER_MODIFIED || (s->level < FEATURE_ERROR_CODES && r->code == PROTO_E_CONFLICT &&
							strstr(r->text, " since revision "));
	if (r->is_modified)
		r->code = PROTO_E_CONFLICT;
}

bool store_session_answered(struct store *s, uint64_t session, uint64_t num, struct store_result *ret)
{
	sqlite3_stmt *st =
		sql_query(&s->q, "SELECT code, text FROM answers WHERE session = ? AND num = ?", "uu", session, num);
	bool found = false;

	while (sql_row(&s->q, st)) {
		*ret = (struct store_result){.code = sqlite3_column_int(st, 0)};
		sql_str(st, 1, ret->text, sizeof ret->text);
		decode_answer(s, ret);
		found = true;
	}
	return found;
}

bool store_session_known(struct store *s, const struct command_head *head, struct store_result *r)
{
	uint64_t num_max, max;

	if (head->session == 0)
		return false;
	if (find(s, head->session, &num_max)) {
		if (head->num > num_max)
			return false;
		if (store_session_answered(s, head->session, head->num, r))
			return true;
		store_refuse(r, PROTO_E_OLD_REQUEST, "the result of request %llu in this session has expired",
			     (unsigned long long)head->num);
		return true;
	}
	/* Only a session's first request may make it: a later one belongs to a session that has been forgotten. */
	if (head->num != 1) {
		store_refuse(r, PROTO_E_OLD_REQUEST, "unknown session; it has expired");
		return true;
	}
	max = s->level < 2 ? SESSIONS_MAX : SESSIONS_MAX_2;
	if (s->n_sessions >= max)
		expire_one(s);
	if (s->n_sessions < max)
		return false;
	store_refuse(r, PROTO_E_TOO_MANY, "all %llu sessions are in use; a session is released after %s of inactivity",
		     (unsigned long long)max, s->level < 2 ? "an hour" : "two minutes");
	return true;
}

void store_session_answer(struct store *s, const struct command_head *head, const struct store_result *r)
{
	int code = s->level >= FEATURE_ERROR_CODES && store_result_keys(r)->detail[0] ? ANSWER_MODIFIED : r->code;
	char text[ANSWER_BYTES_MAX];

	if (head->session == 0)
		return;
	s->n_sessions += head->num == 1;
	sql_write(&s->q,
		  "INSERT INTO sessions VALUES(?,?,?) ON CONFLICT(id) DO UPDATE SET last = excluded.last,"
		  " num_max = excluded.num_max",
		  "uuu", head->session, s->wall, head->num);
	text_fit(text, s->level < 2 ? REASON_BYTES_MAX : sizeof text, r->text); /* the first release has no more room */
	sql_write(&s->q, "INSERT INTO answers VALUES(?,?,?,?)", "uuus", head->session, head->num,
		  (uint64_t)(int64_t)code, text);
	if (head->num > SESSION_ANSWERS_MAX)
		sql_write(&s->q, "DELETE FROM answers WHERE session = ? AND num <= ?", "uu", head->session,
			  head->num - SESSION_ANSWERS_MAX);
	if (head->num > 1 && s->level >= FEATURE_BOUNDED_STATE)
		sql_write(&s->q, "INSERT OR REPLACE INTO windows(session) VALUES(?)", "u", head->session);
}

void store_sessions_migrate(struct store *s)
{
	sql_write(&s->q,
		  "INSERT INTO windows(session) SELECT id FROM sessions WHERE num_max NOT IN (0, 1) ORDER BY last, "
		  "id",
		  "");
}

/* P4: the session and its num_max stay, so the retry of a request whose answer is gone is refused, not applied. */
void store_sessions_trim(struct store *s)
{
	for (unsigned i = 0; i < TRIMS_MAX && s->level >= FEATURE_BOUNDED_STATE; i++) {
		sqlite3_stmt *st = sql_query(&s->q,
					     "SELECT (SELECT session FROM windows ORDER BY position LIMIT 1)"
					     " WHERE (SELECT count(*) FROM windows) > ?",
					     "u", (uint64_t)SESSION_WINDOWS_MAX);
		uint64_t id = 0;

		while (sql_row(&s->q, st))
			id = sql_u64(st, 0);
		if (id == 0)
			return;
		sql_write(&s->q,
			  "DELETE FROM answers WHERE session = ?1"
			  " AND num <> (SELECT num_max FROM sessions WHERE id = ?1)",
			  "u", id);
		sql_write(&s->q, "DELETE FROM windows WHERE session = ?", "u", id);
	}
}

/* SPDX-License-Identifier: Apache-2.0
 * What needs an administrator: told once when it begins and once when it ends, whoever leads. */
#include "store/internal.h"

static uint64_t count(struct store *s)
{
	sqlite3_stmt *st = sql_query(&s->q, "SELECT count(*) FROM alerts", "");
	uint64_t n = 0;

	while (sql_row(&s->q, st))
		n = sql_u64(st, 0);
	return n;
}

bool store_has_alert(struct store *s, const char *key)
{
	sqlite3_stmt *st = sql_query(&s->q, "SELECT 1 FROM alerts WHERE key = ?", "s", key);
	bool found = false;

	while (sql_row(&s->q, st))
		found = true;
	return found;
}

static void insert(struct store *s, const struct command_alert *c)
{
	sql_write(&s->q, "INSERT INTO alerts(key, severity, object, text, since) VALUES(?,?,?,?,?)", "sussu", c->key,
		  (uint64_t)c->severity, c->object, c->text, s->wall);
	if (s->level >= FEATURE_EVENT_IDS && c->object_kind[0])
		sql_write(&s->q, "UPDATE alerts SET object_kind=?, uid=? WHERE key=?", "sus", c->object_kind, c->uid,
			  c->key);
}

/* False: no active alert has another severity, or its severity may not fall yet. The alert keeps its start, so
 * a notification's delay does not begin again. */
static bool change_severity(struct store *s, const struct command_alert *c)
{
	sqlite3_stmt *st = sql_query(&s->q, "SELECT severity FROM alerts WHERE key=? AND severity<>?", "su", c->key,
				     (uint64_t)c->severity);
	bool found = false, is_lower = false;

	while (sql_row(&s->q, st)) {
		found = true;
		is_lower = c->severity < sql_u64(st, 0);
	}
	if (!found || (is_lower && s->level < FEATURE_CURRENT_ALERTS))
		return false;
	sql_write(&s->q, "UPDATE alerts SET severity=?, text=? WHERE key=?", "uss", (uint64_t)c->severity, c->text,
		  c->key);
	store_event_add(s, "alert", c->object, "now %s: %s", is_lower ? "a warning" : "critical", c->text);
	store_event_assign_to_alert(s, c->key);
	return true;
}

void store_apply_alert(struct store *s, const struct command_alert *c, struct store_result *r)
{
	if (!c->over && s->level >= FEATURE_ESCALATION && change_severity(s, c))
		return;
	if (store_has_alert(s, c->key) != c->over) {
		store_refuse(r, PROTO_E_CONFLICT, "the alert is %s", c->over ? "already resolved" : "already active");
		return;
	}
	if (!c->over && count(s) >= ALERTS_MAX) {
		store_refuse(r, PROTO_E_TOO_MANY, "the limit of %d alerts is reached", ALERTS_MAX);
		return;
	}
	if (!c->over)
		insert(s, c);
	store_event_add(s, "alert", c->object, "%s", c->text);
	store_event_assign_to_alert(s, c->key);
	if (c->over)
		sql_write(&s->q, "DELETE FROM alerts WHERE key = ?", "s", c->key);
}

size_t store_alerts(struct store *s, struct store_alert *ret, size_t max)
{
	sqlite3_stmt *st = sql_query(&s->q, "SELECT key, severity, object, text, since FROM alerts ORDER BY key", "");
	size_t n = 0;

	while (sql_row(&s->q, st)) {
		if (n == max)
			continue;
		sql_str(st, 0, ret[n].key, sizeof ret[n].key);
		ret[n].severity = (uint32_t)sql_u64(st, 1);
		sql_str(st, 2, ret[n].object, sizeof ret[n].object);
		sql_str(st, 3, ret[n].text, sizeof ret[n].text);
		ret[n++].since = sql_u64(st, 4);
	}
	return n;
}

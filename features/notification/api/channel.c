/* SPDX-License-Identifier: Apache-2.0
 * Keeps what a receiver knows of a set of alerts equal to that set, with retries and reminders.
 *
 * A set has a digest, which is the sum of those of its alerts. A message is due when it differs from the delivered one.
 */
#include "features/notification/api/target.h"

#include "base/backoff.h"
#include "base/codec.h"

#include <stdlib.h>
#include <string.h>

#define MESSAGE_GAP (5 * USEC_PER_SEC) /* groups the alerts of one failure */
#define RETRY_MAX   (300 * USEC_PER_SEC)

static void alerts_clear(struct notice_alerts *alerts)
{
	free(alerts->v);
	*alerts = (struct notice_alerts){0};
}

static struct notice_alert *alerts_add(struct notice_alerts *alerts)
{
	alerts->v = xrealloc(alerts->v, (alerts->n + 1) * sizeof *alerts->v);
	return &alerts->v[alerts->n++];
}

static bool has_key(const struct notice_alerts *alerts, const char *key)
{
	for (size_t i = 0; i < alerts->n; i++)
		if (strcmp(alerts->v[i].key, key) == 0)
			return true;
	return false;
}

/* Those come first. */
static bool has_critical(const struct notice_alerts *alerts)
{
	return alerts->n > 0 && alerts->v->is_critical;
}

void channel_clear(struct channel *c)
{
	alerts_clear(&c->delivered);
	alerts_clear(&c->pending);
}

void channel_sent(void *channel, const char *error)
{
	struct channel *c = channel;
	unsigned ways = 1;
	usec_t pause;

	c->delivery = NULL;
	if (error)
		c->via = relay_next(c->api, c->via, &ways);
	c->failures = error ? c->failures + 1 : 0;
	text_fit(c->error, sizeof c->error, error ? error : "");
	pause = backoff_delay(MESSAGE_GAP, RETRY_MAX, c->failures ? (c->failures - 1) / ways : 0);
	c->not_before = clock_boottime() + pause;
	if (error) {
		alerts_clear(&c->pending);
		return;
	}
	c->last_success = clock_cluster();
	c->told_critical = has_critical(&c->pending) ? c->last_success : 0;
	c->digest = c->pending_digest;
	alerts_clear(&c->delivered);
	c->delivered = c->pending;
	c->pending = (struct notice_alerts){0};
}

static uint64_t hash_text(uint64_t hash, const char *text)
{
	return fnv64(hash, text, strlen(text));
}

/* The digest includes the receiver, so a new one is told of the alerts that are already firing. */
uint64_t channel_digest_of(const struct notification_spec *to, const struct store_alert *alert)
{
	uint64_t hash = hash_text(hash_text(hash_text(alert->severity, alert->key), to->url), to->to);

	return (hash ^ hash >> 29) * 0x9e3779b97f4a7c15ULL >> 24 | 1;
}

struct notice_alert *channel_add_alert(struct notice *notice, const struct store_alert *alert)
{
	const struct alert_type *code = alert_code_of_key(alert->key);
	struct notice_alert *a;

	if (notice->n_firing++ >= NOTICE_ALERTS_MAX)
		return NULL;
	a = alerts_add(&notice->firing);
	*a = (struct notice_alert){.code = code ? code->code : "unknown",
				   .kind = code ? code->object_kind : NULL,
				   .is_critical = alert->severity == ALERT_CRITICAL,
				   .since = alert->since};
	memcpy(a->key, alert->key, sizeof a->key);
	memcpy(a->object, alert->object, sizeof a->object);
	memcpy(a->text, alert->text, sizeof a->text);
	if (code)
		alert_remedy(code, alert->object, a->remedy);
	return a;
}

bool channel_has_delivered(const struct channel *c, const char *key)
{
	return has_key(&c->delivered, key);
}

void channel_forget(struct channel *c, const char *key)
{
	size_t kept = 0;

	for (size_t i = 0; i < c->delivered.n; i++)
		if (strcmp(c->delivered.v[i].key, key) != 0)
			c->delivered.v[kept++] = c->delivered.v[i];
	c->delivered.n = kept;
}

static bool is_aftermath(const struct channel *c, const struct notice_alerts *firing)
{
	bool has_consequence = false;

	for (size_t k = 0; k < firing->n; k++) {
		const struct notice_alert *a = &firing->v[k];

		if (a->is_critical || a->cause || !has_key(&c->delivered, a->key))
			return false;
		for (size_t i = 0; i < c->delivered.n; i++)
			has_consequence |= c->delivered.v[i].cause && strcmp(c->delivered.v[i].key, a->key) == 0 &&
					   strcmp(c->delivered.v[i].cause_object, a->object) != 0;
	}
	return has_consequence;
}

void channel_prepare(struct channel *c, struct due *due)
{
	struct notice *n = &due->notice;

	CHECK(!c->delivery && !c->pending.v);
	for (size_t i = 0; i < c->delivered.n && n->firing.n == n->n_firing; i++)
		if (!has_key(&n->firing, c->delivered.v[i].key))
			*alerts_add(&n->resolved) = c->delivered.v[i];
	n->is_aftermath = n->resolved.n > 0 && is_aftermath(c, &n->firing);
	c->pending = n->firing;
	c->pending_digest = due->digest;
}

static bool needs_reminder(const struct target *t, struct channel *c, const struct notice *n)
{
	usec_t now = clock_cluster();

	if (!has_critical(&n->firing))
		c->told_critical = 0;
	else if (!c->told_critical || c->told_critical > now + t->spec.remind) /* the clock was set back */
		c->told_critical = now;
	return c->told_critical && t->spec.remind && now >= c->told_critical + t->spec.remind;
}

/* A consequence that begins after the message about its cause is not sent to people. It still counts as delivered,
 * so that the message about the end of the cause does not announce it as a new fault. */
static void adopt_consequences(struct channel *c, const struct notice_alerts *firing)
{
	for (size_t i = 0; i < firing->n && c->delivered.n < NOTICE_ALERTS_MAX; i++)
		if (firing->v[i].cause && !has_key(&c->delivered, firing->v[i].key))
			*alerts_add(&c->delivered) = firing->v[i];
}

void channel_update(struct target *t, struct channel *c, struct due due)
{
	bool is_current;

	if (!c->delivery && due.digest == 0 && !t->spec.all_clear) {
		c->digest = 0;
		alerts_clear(&c->delivered);
	}
	due.notice.is_reminder = !c->delivery && due.digest == c->digest && needs_reminder(t, c, &due.notice);
	is_current = due.digest == c->digest && !due.notice.is_reminder;
	if (!c->delivery && is_current) {
		c->failures = 0;
		c->error[0] = '\0';
		adopt_consequences(c, &due.notice.firing);
	}
	if (c->delivery || is_current || due.awaits_incident || clock_boottime() < c->not_before) {
		alerts_clear(&due.notice.firing);
		return;
	}
	channel_prepare(c, &due);
	due.notice.status = due.notice.firing.n ? NOTICE_FIRING : NOTICE_RESOLVED;
	c->delivery = relay_send(c->api, c->via, &t->spec, due.notice, channel_sent, c);
	alerts_clear(&due.notice.resolved);
}

/* SPDX-License-Identifier: Apache-2.0
 * Decides when notifications are sent.
 *
 * The leader sends a message whenever the set of due alerts differs from the set that was last delivered. A digest of
 * that set is the notification's durable status, so a new leader neither repeats a message nor omits the all-clear.
 * Without a quorum there is no leader: the lowest of the nodes that still reach each other reports that, from memory.
 * Each retry goes through the next node (relay.c).
 */
#include "features/notification/api/notifier.h"

#include "agent/api/objects/readiness.h"
#include "agent/api/kinds.h"
#include "features/notification/api/target.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define LOOK_EVERY     USEC_PER_SEC
#define ELECTION_TIME  (10 * USEC_PER_SEC)  /* a shorter time without a leader is not reported */
#define INCIDENT_EVERY (600 * USEC_PER_SEC) /* on average, after a burst of */
#define INCIDENT_BURST 10
#define FAILURES_TOLD  2

struct notifier {
	struct api *api;
	struct target *targets;
	usec_t next_look, had_leader;
	bool is_storing;
};

/* ---- the durable status ---- */

static uint64_t stored(struct api *api, const char *name, const char *key)
{
	struct buf status = {0};
	uint64_t digest = 0;
	struct unpack u;

	(void)store_resource_part(api->store, notification_kind.name, name, RESOURCE_STATUS, &status);
	(void)unpack_u64(unpack_key(kind_open(&u, &status), key), &digest);
	unpack_free(&u);
	buf_free(&status);
	return digest;
}

static void pack_number(struct pack *p, const char *key, uint64_t value)
{
	if (value)
		pack_kv_u64(p, key, value);
}

static void pack_ids(struct pack *p, const char *key, const struct incident_ids *ids)
{
	if (ids->n == 0)
		return;
	pack_key(p, key);
	pack_array(p);
	for (size_t i = 0; i < ids->n; i++)
		pack_u64(p, ids->v[i]);
	pack_end(p);
}

static void unpack_ids(const struct msgpack_object *list, struct incident_ids *ret)
{
	ret->n = 0;
	for (size_t i = 0; i < unpack_count(list) && ret->n < INCIDENT_IDS_MAX; i++)
		ret->n += unpack_u64(unpack_at(list, i), &ret->v[ret->n]);
}

/* `seen`, `waiting` and `all_open` refine `incident` and `open`, which a stored status may have alone. */
static void pack_durable(const struct target *t, struct buf *ret)
{
	const struct incident_progress *x = &t->incidents;
	struct pack p = {.out = ret};

	pack_map(&p);
	pack_kv_u64(&p, "digest", t->channels[CHANNEL_CLUSTER].digest);
	pack_number(&p, "incident", x->waiting.n ? x->waiting.v[0] - 1 : x->seen);
	pack_number(&p, "open", x->open.n ? x->open.v[x->open.n - 1] : 0);
	pack_number(&p, "seen", x->waiting.n ? x->seen : 0);
	pack_ids(&p, "waiting", &x->waiting);
	pack_ids(&p, "all_open", &x->open);
	pack_number(&p, "told_critical", t->channels[CHANNEL_CLUSTER].told_critical);
	pack_number(&p, "summary", t->channels[CHANNEL_SUMMARY].digest);
	pack_end(&p);
}

static void load_progress(const struct msgpack_object *status, struct incident_progress *ret)
{
	struct incident_progress x = {0};

	(void)unpack_u64(unpack_key(status, "incident"), &x.seen);
	(void)unpack_u64(unpack_key(status, "seen"), &x.seen);
	unpack_ids(unpack_key(status, "waiting"), &x.waiting);
	unpack_ids(unpack_key(status, "all_open"), &x.open);
	if (x.open.n == 0 && unpack_u64(unpack_key(status, "open"), x.open.v))
		x.open.n = 1;
	if (ret->seen <= x.seen)
		*ret = x;
}

static void load_status(struct api *api, struct target *t)
{
	struct channel *c = &t->channels[CHANNEL_CLUSTER];
	struct buf status = {0};
	struct unpack u;

	if (stored(api, t->spec.name, "digest") != 0) /* otherwise no all-clear is owed */
		t->leads_since = clock_boottime();
	if (c->digest != stored(api, t->spec.name, "digest"))
		c->delivered.n = 0;
	c->digest = stored(api, t->spec.name, "digest");
	c->told_critical = stored(api, t->spec.name, "told_critical");
	t->channels[CHANNEL_SUMMARY].digest = stored(api, t->spec.name, "summary");
	(void)store_resource_part(api->store, notification_kind.name, t->spec.name, RESOURCE_STATUS, &status);
	load_progress(kind_open(&u, &status), &t->incidents);
	unpack_free(&u);
	buf_free(&status);
}

static void stored_cb(void *ctx, int status, const struct store_result *result)
{
	(void)status; /* the next look compares again */
	(void)result;
	((struct notifier *)ctx)->is_storing = false;
}

static void store_status(struct notifier *n, const struct target *t)
{
	static const struct target unused;
	struct command_head head = {.wall = clock_cluster(), .actor = "leader", .bodies = 1};
	struct command_resource_status body = {.key = resource_key(notification_kind.name, t->spec.name),
					       .uid = t->uid};
	struct buf status = {0}, old = {0}, entry = {0};

	pack_durable(t, &status);
	if (!store_resource_part(n->api->store, notification_kind.name, t->spec.name, RESOURCE_STATUS, &old))
		pack_durable(&unused, &old);
	if (old.len != status.len || memcmp(old.data, status.data, old.len) != 0) {
		body.status = (struct message_bin){status.data, status.len};
		command_begin(&head, &entry);
		message_encode(&command_resource_status_type, &body, &entry);
		n->is_storing = consensus_propose(n->api->consensus, entry.data, entry.len, stored_cb, n) == 0;
	}
	buf_free(&status);
	buf_free(&old);
	buf_free(&entry);
}

/* ---- the leader's messages ---- */

static void incident_sent_cb(void *ctx, const char *error)
{
	usec_t now = clock_boottime();
	struct target *t = ctx;

	channel_sent(&t->channels[CHANNEL_INCIDENTS], error);
	if (t->carries_alerts)
		channel_sent(&t->channels[CHANNEL_CLUSTER], error);
	t->carries_alerts = false;
	if (error)
		return;
	t->incidents = t->pending_incidents;
	t->paid_until = (t->paid_until > now ? t->paid_until : now) + INCIDENT_EVERY;
}

/* For people, the message also has the alerts that would otherwise follow in one of their own. */
static void send_incident(struct overview *s, struct target *t, const struct notice_incident *m)
{
	struct channel *c = &t->channels[CHANNEL_INCIDENTS], *alerts = &t->channels[CHANNEL_CLUSTER];
	struct due due = {0};

	if (notification_is_for_people(&t->spec) && !alerts->delivery)
		due = due_alerts(s, t, &t->pending_incidents);
	t->carries_alerts = due.notice.firing.n > 0 && due.digest != alerts->digest;
	if (t->carries_alerts) {
		channel_prepare(alerts, &due);
	} else {
		free(due.notice.firing.v);
		due = (struct due){0};
	}
	due.notice.status = NOTICE_INCIDENT;
	due.notice.incident = m;
	c->delivery = relay_send(s->api, c->via, &t->spec, due.notice, incident_sent_cb, t);
	if (t->carries_alerts)
		alerts->delivery = c->delivery;
	free(due.notice.resolved.v);
}

/* Beyond the burst, warnings are collected. A critical incident does not wait for that. */
static void step_incidents(struct overview *s, struct target *t)
{
	struct channel *c = &t->channels[CHANNEL_INCIDENTS];
	usec_t now = clock_boottime(), debt = time_between(now, t->paid_until);
	struct incident_queue q = {.progress = t->incidents,
				   .created = t->uid,
				   .is_wanted = t->spec.url[0] && t->spec.incidents,
				   .is_critical_only = strcmp(t->spec.severity, "critical") == 0,
				   .wants_ends = t->spec.all_clear,
				   .is_throttled = debt > (INCIDENT_BURST - 1) * INCIDENT_EVERY,
				   .silences = &s->silences};
	struct notice_incident m;

	if (c->delivery || now < c->not_before)
		return;
	if (!incident_queue_next(s->api->store, &q, &m)) {
		t->incidents = q.progress;
		c->failures = 0;
		return;
	}
	t->pending_incidents = q.progress;
	if (debt <= (m.is_critical ? 2 : 1) * INCIDENT_BURST * INCIDENT_EVERY)
		send_incident(s, t, &m);
	else
		c->not_before = now + 10 * LOOK_EVERY;
	incident_free(&m.first);
	buf_free(&m.further);
}

static void heartbeat_sent_cb(void *ctx, const char *error)
{
	struct channel *c = ctx;
	usec_t next = c->not_before;

	channel_sent(c, error);
	if (!error || next < c->not_before)
		c->not_before = next;
}

static void send_heartbeat(struct api *api, struct target *t, size_t n_alerts)
{
	struct notice beat = {.status = NOTICE_HEARTBEAT, .n_firing = n_alerts};
	struct channel *c = &t->channels[CHANNEL_HEARTBEAT];

	if (c->delivery || clock_boottime() < c->not_before)
		return;
	c->not_before = clock_boottime() + t->spec.heartbeat_interval - LOOK_EVERY / 2;
	c->delivery = relay_send(api, c->via, &t->spec, beat, heartbeat_sent_cb, c);
}

static void lead(struct notifier *n, uint64_t term)
{
	struct overview s = overview_open(n->api);

	for (struct target *t = n->targets; t; t = t->next) {
		if (t->is_deleted)
			continue;
		if (t->term != term)
			load_status(n->api, t);
		t->term = term;
		step_incidents(&s, t);
		if (t->spec.url[0]) {
			channel_update(t, &t->channels[CHANNEL_CLUSTER], due_alerts(&s, t, &t->incidents));
			summary_step(&s, t);
		}
		if (t->spec.heartbeat[0])
			send_heartbeat(n->api, t, s.n_alerts);
		if (!n->is_storing)
			store_status(n, t);
	}
	overview_close(&s);
}

/* ---- loss of the quorum ---- */

static bool is_lowest_reachable(struct api *api)
{
	for (node_id_t node = 1; node < api->self; node++)
		if (net_peer_is_up(api->net, node))
			return false;
	return true;
}

static bool is_withheld(struct api *api, const struct store_alert *alert)
{
	struct silences all = silences_in_effect(api, alert, 1);
	const struct silence *silence = store_silence_of(&all, alert->key, alert->severity);
	bool is_in_window = silence && silence->window[0];

	free(all.v);
	return is_in_window;
}

static void report_quorum(struct notifier *n, struct target *t, usec_t lost_for)
{
	struct store_alert lost = {.severity = ALERT_CRITICAL, .since = clock_cluster() - lost_for};
	struct channel *c = &t->channels[CHANNEL_QUORUM];
	struct due due = {.notice.is_of_quorum = true};
	struct api *api = n->api;
	bool is_new = lost_for >= ELECTION_TIME && lost_for >= t->spec.delay && is_lowest_reachable(api) &&
		      !api->out_problem(api->ctx);

	alert_key(&core_alerts[ALERT_NO_QUORUM], "", lost.key);
	if (c->digest != 0 ? lost_for > 0 : is_new && !is_withheld(api, &lost)) {
		memcpy(lost.object, api->name, strlen(api->name));
		(void)snprintf(lost.text, sizeof lost.text,
			       "no quorum: this node refuses changes, and its VMs are frozen if they can fail over");
		due.digest = channel_digest_of(&t->spec, &lost);
		(void)channel_add_alert(&due.notice, &lost);
	}
	channel_update(t, c, due);
}

/* ---- the set of notifications ---- */

static struct target *find_target(const struct notifier *n, const char *name)
{
	struct target *t = n->targets;

	while (t && (t->is_deleted || strcmp(t->spec.name, name) != 0))
		t = t->next;
	return t;
}

static void target_free(struct target *t)
{
	for (size_t i = 0; i < CHANNELS; i++)
		channel_clear(&t->channels[i]);
	free(t);
}

/* True: none is in progress. */
static bool cancel_deliveries(struct target *t)
{
	bool is_idle = true;

	for (size_t i = 0; i < CHANNELS; i++) {
		relay_cancel(t->channels[i].delivery);
		is_idle &= !t->channels[i].delivery;
	}
	return is_idle;
}

/* A changed definition may be the remedy, so it is tried at once. */
static void reload(struct api *api, struct target *t, const char *name, uint64_t revision)
{
	CHECK(kind_load(api, &notification_ops, name, &t->spec));
	t->revision = revision;
	for (size_t i = 0; i < CHANNELS; i++) {
		t->channels[i].api = api;
		t->channels[i].not_before = 0;
		t->channels[i].failures = 0;
		t->channels[i].error[0] = '\0';
	}
}

static void load_targets(struct notifier *n)
{
	char names[NOTIFICATIONS_MAX][NAME_BYTES_MAX];
	size_t count = store_resource_names(n->api->store, notification_kind.name, "", names, NOTIFICATIONS_MAX);
	struct store_resource row;

	for (struct target **at = &n->targets, *t; (t = *at);) {
		t->is_deleted |=
			!store_resource(n->api->store, notification_kind.name, t->spec.name, &row) || row.uid != t->uid;
		if (t->is_deleted && cancel_deliveries(t)) {
			*at = t->next;
			target_free(t);
		} else {
			at = &t->next;
		}
	}
	for (size_t i = 0; i < count; i++) {
		struct target *t = find_target(n, names[i]);

		(void)store_resource(n->api->store, notification_kind.name, names[i], &row);
		if (!t) {
			t = xcalloc(1, sizeof *t);
			t->uid = row.uid;
			t->next = n->targets;
			n->targets = t;
		}
		if (t->revision != row.revision)
			reload(n->api, t, names[i], row.revision);
	}
}

void notifier_step(struct notifier *n)
{
	usec_t now = clock_boottime();
	struct consensus_view raft;

	notifier_test_step(n->api, false);
	if (now < n->next_look)
		return;
	n->next_look = now + LOOK_EVERY;
	consensus_view(n->api->consensus, &raft);
	if (raft.leader != 0 && node_lease_valid(n->api->node)) /* a standby never forgets its last leader */
		n->had_leader = now;
	load_targets(n);
	for (struct target *t = n->targets; t; t = t->next)
		if (!t->is_deleted && t->spec.url[0])
			report_quorum(n, t, now - n->had_leader);
	if (n->targets && node_leads(n->api->node))
		lead(n, raft.term);
}

struct notifier *notifier_new(struct api *api)
{
	struct notifier *n = xcalloc(1, sizeof *n);

	n->api = api;
	n->had_leader = clock_boottime();
	return n;
}

void notifier_close(struct notifier *n)
{
	notifier_test_step(n->api, true);
	for (struct target *t = n->targets; t; t = t->next)
		(void)cancel_deliveries(t);
}

struct notifier *notifier_free(struct notifier *n)
{
	while (n && n->targets) {
		struct target *t = n->targets;

		n->targets = t->next;
		target_free(t);
	}
	free(n);
	return NULL;
}

/* ---- status ---- */

struct status_row {
	const struct target *t; /* may be NULL */
	uint64_t digest, incident;
};

#define S struct status_row
static const struct result_key notification_status_keys[] = {
	{"firing", RESULT_BOOLEAN, FROM(digest)},
	{"last_sent", RESULT_TIME | OR_NULL, VIA(t, channels[CHANNEL_CLUSTER].last_success)},
	{"error", RESULT_STRING | OR_NULL, VIA(t, channels[CHANNEL_CLUSTER].error)},
	{"incidents_through", RESULT_INTEGER, FROM(incident), .help = "the incidents up to this ID are dealt with"},
	{"last_incident", RESULT_TIME | OR_NULL, VIA(t, channels[CHANNEL_INCIDENTS].last_success)},
	{"incident_error", RESULT_STRING | OR_NULL, VIA(t, channels[CHANNEL_INCIDENTS].error)},
	{"last_summary", RESULT_TIME | OR_NULL, VIA(t, channels[CHANNEL_SUMMARY].last_success)},
	{"summary_error", RESULT_STRING | OR_NULL, VIA(t, channels[CHANNEL_SUMMARY].error)},
	{"last_heartbeat", RESULT_TIME | OR_NULL, VIA(t, channels[CHANNEL_HEARTBEAT].last_success)},
	{"heartbeat_error", RESULT_STRING | OR_NULL, VIA(t, channels[CHANNEL_HEARTBEAT].error)},
	{0},
};
#undef S
const struct result notification_status_result = {"NotificationStatus", notification_status_keys};

void notifier_pack_status(struct api *api, const char *name, struct pack *p)
{
	const struct target *t =
		notification_state(api)->notifier ? find_target(notification_state(api)->notifier, name) : NULL;

	result_pack(p, &notification_status_result,
		    &(struct status_row){t, stored(api, name, "digest"), stored(api, name, "incident")});
}

void notifier_judge(struct api *api, const char *name, struct readiness *r)
{
	const struct target *t =
		notification_state(api)->notifier ? find_target(notification_state(api)->notifier, name) : nullptr;

	for (size_t i = 0; t && i < ARRAY_LEN(t->channels) && r->state == READINESS_READY; i++)
		if (t->channels[i].error[0])
			readiness_fail(r, NEEDS_OTHERS, "%s", t->channels[i].error);
}

/* The error is not quoted: viewers read alerts, and it may contain the URL. */
void notifier_find_alerts(struct trouble_list *l)
{
	const struct notifier *n = notification_state(l->api)->notifier;

	for (const struct target *t = n && node_leads(l->api->node) ? n->targets : NULL; t; t = t->next) {
		bool has_alerts = t->channels[CHANNEL_CLUSTER].failures >= FAILURES_TOLD ||
				  t->channels[CHANNEL_INCIDENTS].failures >= FAILURES_TOLD ||
				  t->channels[CHANNEL_SUMMARY].failures >= FAILURES_TOLD;

		if (!t->is_deleted && (has_alerts || t->channels[CHANNEL_HEARTBEAT].failures >= FAILURES_TOLD))
			(void)trouble_add(l, &notification_alerts[ALERT_NOTIFICATION_FAILING], t->spec.name,
					  "notification %s: node %s cannot deliver %s", t->spec.name, l->api->name,
					  has_alerts ? "alerts" : "the heartbeat");
	}
}

/* SPDX-License-Identifier: Apache-2.0
 * Decides when notifications are sent.
 *
 * The leader sends a message whenever the set of due alerts differs from the set that was last delivered. A digest of
 * that set is the notification's durable status, so a new leader neither repeats a message nor omits the all-clear.
 * Without a quorum there is no leader: the lowest of the nodes that still reach each other reports that, from memory.
 * Each retry goes through the next node (relay.c).
 */
#include "features/notification/api/notifier.h"

#include "agent/api/kinds.h"
#include "agent/api/troubles.h"
#include "base/backoff.h"
#include "base/codec.h"
#include "features/notification/api/feature.h"
#include "features/notification/kinds/notification.h"
#include "store/silences.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define LOOK_EVERY     USEC_PER_SEC
#define MESSAGE_GAP    (5 * USEC_PER_SEC) /* groups the alerts of one failure */
#define RETRY_MAX      (300 * USEC_PER_SEC)
#define ELECTION_TIME  (10 * USEC_PER_SEC)  /* a shorter time without a leader is not reported */
#define INCIDENT_EVERY (600 * USEC_PER_SEC) /* on average, after a burst of */
#define INCIDENT_BURST 10
#define FAILURES_TOLD  2

#define DIGEST_SILENCED 2 /* all that the receiver was told of is silenced, so its all-clear is still due */

enum channel_kind { CHANNEL_CLUSTER, CHANNEL_QUORUM, CHANNEL_HEARTBEAT, CHANNEL_INCIDENTS, CHANNELS };

/* A sequence of messages with at most one in progress. A digest of 0 stands for no alerts. For incidents, it is the
 * number of the last one. */
struct channel {
	struct api *api;
	struct sending *delivery;
	node_id_t via; /* the relay of the last success, or the next to try; 0: none */
	uint64_t digest, pending_digest;
	uint64_t open, pending_open; /* as in struct incident_queue */
	usec_t paid_until;           /* limits the rate of incidents */
	struct notice_alerts delivered, pending;
	usec_t not_before, last_success;
	unsigned failures;
	char error[256];
};

struct target {
	struct target *next;
	struct notification_spec spec;
	uint64_t uid, revision;
	uint64_t term; /* in which this node, as leader, read the durable digest */
	bool is_deleted;
	struct channel channels[CHANNELS];
};

struct notifier {
	struct api *api;
	struct target *targets;
	usec_t next_look, had_leader;
	bool is_storing;
};

/* ---- channels ---- */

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

static void sent_cb(void *ctx, const char *error)
{
	struct channel *c = ctx;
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
	c->digest = c->pending_digest;
	alerts_clear(&c->delivered);
	c->delivered = c->pending;
	c->pending = (struct notice_alerts){0};
}

static bool has_key(const struct notice_alerts *alerts, const char *key)
{
	for (size_t i = 0; i < alerts->n; i++)
		if (strcmp(alerts->v[i].key, key) == 0)
			return true;
	return false;
}

/* Make the receiver's knowledge match @due, whose list this function takes. */
static void update(struct api *api, struct target *t, struct channel *c, struct notice due, uint64_t digest)
{
	if (!c->delivery && digest == 0 && !t->spec.all_clear) {
		c->digest = 0;
		alerts_clear(&c->delivered);
	}
	if (!c->delivery && digest == c->digest) {
		c->failures = 0;
		c->error[0] = '\0';
	}
	if (c->delivery || digest == c->digest || clock_boottime() < c->not_before) {
		alerts_clear(&due.firing);
		return;
	}
	for (size_t i = 0; i < c->delivered.n && due.firing.n == due.n_firing; i++)
		if (!has_key(&due.firing, c->delivered.v[i].key))
			*alerts_add(&due.resolved) = c->delivered.v[i];
	due.status = digest ? NOTICE_FIRING : NOTICE_RESOLVED;
	c->pending = due.firing;
	c->pending_digest = digest;
	c->delivery = relay_send(api, c->via, &t->spec, due, sent_cb, c);
	alerts_clear(&due.resolved);
}

static uint64_t hash_text(uint64_t hash, const char *text)
{
	return fnv64(hash, text, strlen(text));
}

/* The digest includes the receiver, so a new one is told of the alerts that are already firing. */
static uint64_t digest_of(const struct notification_spec *to, const struct store_alert *a)
{
	uint64_t hash = hash_text(hash_text(hash_text(a->severity, a->key), to->url), to->to);

	return (hash ^ hash >> 29) * 0x9e3779b97f4a7c15ULL >> 24 | 1;
}

static void add_due(const struct notification_spec *to, const struct store_alert *from, struct notice *due,
		    uint64_t *digest)
{
	const struct alert_type *code = alert_code_of_key(from->key);
	struct notice_alert *a;

	*digest += digest_of(to, from);
	if (due->n_firing++ >= NOTICE_ALERTS_MAX)
		return;
	a = alerts_add(&due->firing);
	*a = (struct notice_alert){.code = code ? code->code : "unknown",
				   .is_critical = from->severity == ALERT_CRITICAL,
				   .since = from->since};
	memcpy(a->key, from->key, sizeof a->key);
	memcpy(a->object, from->object, sizeof a->object);
	memcpy(a->text, from->text, sizeof a->text);
	if (code)
		alert_remedy(code, from->object, a->remedy);
}

/* ---- silences ---- */

/* An alert that would be due without its silence. */
struct withheld {
	uint64_t digest;
	uint64_t revision; /* of the silence */
};

/* A silenced alert must not be reported as resolved. */
static void forget_delivered(struct channel *c, const char *key)
{
	size_t kept = 0;

	for (size_t i = 0; i < c->delivered.n; i++)
		if (strcmp(c->delivered.v[i].key, key) != 0)
			c->delivered.v[kept++] = c->delivered.v[i];
	c->delivered.n = kept;
}

/* Silencing causes no message: if the last one differs from @digest only by the latest silences, it counts as current.
 * Digests are sums, so a new leader can determine that too. Returns the digest that is due. */
static uint64_t absorb_silences(struct channel *c, uint64_t digest, const struct withheld *v, size_t n)
{
	uint64_t current = digest ? digest : DIGEST_SILENCED;

	for (size_t i = 0; i < n && !c->delivery && c->digest != current; i++) {
		uint64_t before = digest;

		for (size_t k = 0; k < n; k++)
			if (v[k].revision >= v[i].revision)
				before += v[k].digest;
		if (c->digest == before)
			c->digest = current;
	}
	return n > 0 && c->digest == current ? current : digest;
}

/* ---- the leader's messages ---- */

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

static void stored_cb(void *ctx, int status, const struct store_result *result)
{
	(void)status; /* the next look compares again */
	(void)result;
	((struct notifier *)ctx)->is_storing = false;
}

static void store_digest(struct notifier *n, const struct target *t)
{
	struct command_head head = {
		.level = FEATURE_RESOURCES, .wall = clock_cluster(), .actor = "leader", .bodies = 1};
	struct command_resource_status body = {.key = resource_key(notification_kind.name, t->spec.name),
					       .uid = t->uid};
	struct buf status = {0}, entry = {0};
	struct pack p = {.out = &status};

	pack_map(&p);
	pack_kv_u64(&p, "digest", t->channels[CHANNEL_CLUSTER].digest);
	if (t->channels[CHANNEL_INCIDENTS].digest)
		pack_kv_u64(&p, "incident", t->channels[CHANNEL_INCIDENTS].digest);
	if (t->channels[CHANNEL_INCIDENTS].open)
		pack_kv_u64(&p, "open", t->channels[CHANNEL_INCIDENTS].open);
	pack_end(&p);
	body.status = (struct message_bin){status.data, status.len};
	command_begin(&head, &entry);
	message_encode(&command_resource_status_type, &body, &entry);
	n->is_storing = consensus_propose(n->api->consensus, entry.data, entry.len, stored_cb, n) == 0;
	buf_free(&status);
	buf_free(&entry);
}

static void send_alerts(struct notifier *n, struct target *t, const struct store_alert *alerts, size_t n_alerts,
			const struct silences *silences)
{
	struct withheld *withheld = xcalloc(n_alerts + 1, sizeof *withheld);
	uint32_t lowest = strcmp(t->spec.severity, "critical") == 0 ? ALERT_CRITICAL : ALERT_WARNING;
	struct channel *c = &t->channels[CHANNEL_CLUSTER];
	struct notice due = {0};
	char own[ALERT_KEY_BYTES_MAX];
	uint64_t digest = 0;

	alert_key(&notification_alerts[ALERT_NOTIFICATION_FAILING], t->spec.name, own);
	for (uint32_t severity = ALERT_CRITICAL; severity >= lowest; severity--)
		for (const struct store_alert *a = alerts; a < alerts + n_alerts; a++) {
			const struct silence *silence;

			if (a->severity != severity || a->since + t->spec.delay > clock_cluster() ||
			    strcmp(a->key, own) == 0)
				continue;
			silence = store_silence_of(silences, a->key, severity);
			if (silence) {
				withheld[due.n_silenced++] =
					(struct withheld){digest_of(&t->spec, a), silence->revision};
				forget_delivered(c, a->key);
			} else {
				add_due(&t->spec, a, &due, &digest);
			}
		}
	update(n->api, t, c, due, absorb_silences(c, digest, withheld, due.n_silenced));
	free(withheld);
}

static void incident_sent_cb(void *ctx, const char *error)
{
	usec_t now = clock_boottime();
	struct channel *c = ctx;

	sent_cb(c, error);
	if (error)
		return;
	c->open = c->pending_open;
	c->paid_until = (c->paid_until > now ? c->paid_until : now) + INCIDENT_EVERY;
	if (c->paid_until > c->not_before + INCIDENT_BURST * INCIDENT_EVERY)
		c->not_before = c->paid_until - INCIDENT_BURST * INCIDENT_EVERY;
}

static void send_incident(struct api *api, struct target *t, const struct silences *silences)
{
	struct channel *c = &t->channels[CHANNEL_INCIDENTS];
	usec_t now = clock_boottime();
	struct incident_queue q = {.sent = c->digest,
				   .open = t->spec.all_clear ? c->open : 0,
				   .created = t->uid,
				   .is_wanted = t->spec.url[0] && t->spec.incidents &&
						strcmp(t->spec.severity, "critical") != 0,
				   .is_throttled = c->paid_until > now + (INCIDENT_BURST - 1) * INCIDENT_EVERY,
				   .silences = silences};
	struct notice_incident m;

	if (c->delivery || now < c->not_before)
		return;
	if (!incident_queue_next(api->store, &q, &m)) {
		c->digest = q.sent;
		c->failures = 0;
		return;
	}
	c->pending_digest = q.sent;
	c->pending_open = q.open;
	c->delivery = relay_send(api, c->via, &t->spec, (struct notice){.status = NOTICE_INCIDENT, .incident = &m},
				 incident_sent_cb, c);
	incident_free(&m.first);
	buf_free(&m.further);
}

static void heartbeat_sent_cb(void *ctx, const char *error)
{
	struct channel *c = ctx;
	usec_t next = c->not_before;

	sent_cb(c, error);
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

static void load_status(struct api *api, struct target *t)
{
	struct channel *c = &t->channels[CHANNEL_CLUSTER], *incidents = &t->channels[CHANNEL_INCIDENTS];

	if (c->digest != stored(api, t->spec.name, "digest"))
		alerts_clear(&c->delivered);
	c->digest = stored(api, t->spec.name, "digest");
	if (incidents->digest > stored(api, t->spec.name, "incident"))
		return;
	incidents->digest = stored(api, t->spec.name, "incident");
	incidents->open = stored(api, t->spec.name, "open");
}

static bool is_stored(struct api *api, const struct target *t)
{
	return t->channels[CHANNEL_CLUSTER].digest == stored(api, t->spec.name, "digest") &&
	       t->channels[CHANNEL_INCIDENTS].digest == stored(api, t->spec.name, "incident") &&
	       t->channels[CHANNEL_INCIDENTS].open == stored(api, t->spec.name, "open");
}

static void lead(struct notifier *n, uint64_t term)
{
	struct store_alert *alerts = xcalloc(ALERTS_MAX, sizeof *alerts);
	size_t n_alerts = store_alerts(n->api->store, alerts, ALERTS_MAX);
	struct silences silences = store_silences(n->api->store, clock_cluster());

	for (struct target *t = n->targets; t; t = t->next) {
		if (t->is_deleted)
			continue;
		if (t->term != term)
			load_status(n->api, t);
		t->term = term;
		if (t->spec.url[0])
			send_alerts(n, t, alerts, n_alerts, &silences);
		if (t->spec.heartbeat[0])
			send_heartbeat(n->api, t, n_alerts);
		send_incident(n->api, t, &silences);
		if (!n->is_storing && !is_stored(n->api, t))
			store_digest(n, t);
	}
	free(silences.v);
	free(alerts);
}

/* ---- loss of the quorum ---- */

static bool is_lowest_reachable(struct api *api)
{
	for (node_id_t node = 1; node < api->self; node++)
		if (net_peer_is_up(api->net, node))
			return false;
	return true;
}

static void report_quorum(struct notifier *n, struct target *t, usec_t lost_for)
{
	struct store_alert lost = {.severity = ALERT_CRITICAL, .since = clock_cluster() - lost_for};
	struct channel *c = &t->channels[CHANNEL_QUORUM];
	struct notice due = {.is_of_quorum = true};
	struct api *api = n->api;
	uint64_t digest = 0;
	bool is_new = lost_for >= ELECTION_TIME && lost_for >= t->spec.delay && is_lowest_reachable(api) &&
		      !api->out_problem(api->ctx);

	if (is_new || (lost_for > 0 && c->digest != 0)) {
		alert_key(&core_alerts[ALERT_NO_QUORUM], "", lost.key);
		memcpy(lost.object, api->name, strlen(api->name));
		(void)snprintf(lost.text, sizeof lost.text,
			       "no quorum: this node refuses changes, and its VMs are frozen if they can fail over");
		add_due(&t->spec, &lost, &due, &digest);
	}
	update(api, t, c, due, digest);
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
	for (size_t i = 0; i < CHANNELS; i++) {
		alerts_clear(&t->channels[i].delivered);
		alerts_clear(&t->channels[i].pending);
	}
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
	if (now < n->next_look || store_level(n->api->store) < FEATURE_RESOURCES)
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

static void pack_channel(struct pack *p, const char *time_key, const char *error_key, const struct channel *c)
{
	char time[32];

	clock_format(c->last_success, time, sizeof time);
	pack_kv_str(p, time_key, c->last_success ? time : NULL);
	pack_kv_str(p, error_key, c->error[0] ? c->error : NULL);
}

void notifier_pack_status(struct api *api, const char *name, struct pack *p)
{
	static const struct channel unused[CHANNELS];
	const struct target *t =
		notification_state(api)->notifier ? find_target(notification_state(api)->notifier, name) : NULL;
	const struct channel *channels = t ? t->channels : unused;

	pack_map(p);
	pack_kv_bool(p, "firing", stored(api, name, "digest") != 0);
	pack_channel(p, "last_sent", "error", &channels[CHANNEL_CLUSTER]);
	pack_kv_u64(p, "incidents_through", stored(api, name, "incident"));
	pack_channel(p, "last_incident", "incident_error", &channels[CHANNEL_INCIDENTS]);
	pack_channel(p, "last_heartbeat", "heartbeat_error", &channels[CHANNEL_HEARTBEAT]);
	pack_end(p);
}

/* The error is not quoted: viewers read alerts, and it may contain the URL. */
void notifier_find_alerts(struct trouble_list *l)
{
	const struct notifier *n = notification_state(l->api)->notifier;

	for (const struct target *t = n && node_leads(l->api->node) ? n->targets : NULL; t; t = t->next) {
		bool has_alerts = t->channels[CHANNEL_CLUSTER].failures >= FAILURES_TOLD ||
				  t->channels[CHANNEL_INCIDENTS].failures >= FAILURES_TOLD;

		if (!t->is_deleted && (has_alerts || t->channels[CHANNEL_HEARTBEAT].failures >= FAILURES_TOLD))
			(void)trouble_add(l, &notification_alerts[ALERT_NOTIFICATION_FAILING], t->spec.name,
					  "notification %s: node %s cannot deliver %s", t->spec.name, l->api->name,
					  has_alerts ? "alerts" : "the heartbeat");
	}
}

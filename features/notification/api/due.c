/* SPDX-License-Identifier: Apache-2.0
 * Selects the alerts that a receiver should know of, so that one cause makes one message.
 *
 * An alert is due when it has lasted for the receiver's delay, and its consequences are due with it. For people, they
 * do not count in the digest, so those that come later cause no further message. Neither does a changed text. And an
 * alert that an incident explains waits for that incident's message, which then carries it. */
#include "features/notification/api/target.h"

#include "features/guest_metrics/api/guest_metrics.h"

#include <stdlib.h>
#include <string.h>

#define RECENT          (25ULL * 3600 * USEC_PER_SEC) /* longer than any delay */
#define SAME_FAILURE    (60 * USEC_PER_SEC)
#define INCIDENT_WAIT   (75 * USEC_PER_SEC) /* a little longer than an incident can be postponed while VMs are down */
#define FINDING_OUT     (15 * USEC_PER_SEC)
#define DIGEST_SILENCED 2 /* all that the receiver was told of is silenced, so its all-clear is still due */

/* ---- the overview ---- */

struct overview overview_open(struct api *api)
{
	struct overview s = {.api = api, .alerts = xrealloc(NULL, ALERTS_MAX * sizeof *s.alerts)};

	s.n_alerts = store_alerts(api->store, s.alerts, ALERTS_MAX);
	s.silences = silences_in_effect(api, s.alerts, s.n_alerts);
	s.causes = xcalloc(s.n_alerts + 1, sizeof(const struct store_alert *));
	troubles_refresh(api, s.alerts, s.n_alerts);
	for (size_t i = 0; i < s.n_alerts; i++)
		s.causes[i] = alert_find_cause(api, &s.alerts[i], s.alerts, s.n_alerts);
	return s;
}

void overview_close(struct overview *s)
{
	free(s->alerts);
	free(s->silences.v);
	free(s->causes);
	free(s->recent);
}

size_t overview_recent(struct overview *s, const struct interruption **ret)
{
	if (!s->has_recent)
		s->n_recent =
			store_recent_interruptions(s->api->store, time_between(RECENT, s->silences.now), &s->recent);
	s->has_recent = true;
	*ret = s->recent;
	return s->n_recent;
}

static bool is_about_outage_of_vm(const struct store_alert *a)
{
	const struct alert_type *code = alert_code_of_key(a->key);

	return code == &core_alerts[ALERT_VM_NOT_RUNNING] || (code && strcmp(code->code, "vm-not-responding") == 0);
}

/* The latest unplanned interruption that @a is about, or NULL. */
static const struct interruption *find_interruption(struct overview *s, const struct store_alert *a)
{
	const struct store_vm *vm = is_about_outage_of_vm(a) ? node_find_vm(s->api->node, a->object) : NULL;
	const struct interruption *all = NULL;

	for (size_t at = vm || alert_absent_node(s->api, a) ? overview_recent(s, &all) : 0; at-- > 0;) {
		const struct interruption *i = &all[at];
		bool is_same = vm ? strcmp(i->uuid, vm->spec.uuid) == 0 && (i->end == END_OPEN || i->ended >= a->since)
				  : i->cause >= CAUSE_FROZEN && strcmp(i->from, a->object) == 0 &&
					       i->recorded + SAME_FAILURE >= a->since;

		if (is_same)
			return i->is_marked ? NULL : i;
	}
	return NULL;
}

/* A guest that is still booting after an outage has no alert yet, also if it was restarted meanwhile. */
static bool is_recovering(struct overview *s)
{
	const struct interruption *all;

	for (size_t i = 0, n = overview_recent(s, &all); i < n; i++) {
		struct guest_record guest = {0};

		if (all[i].end != END_OPEN || all[i].is_marked)
			continue;
		(void)store_guest(s->api->store, all[i].uuid, &guest);
		if (s->silences.now < all[i].recorded + BOOT_TIME_MAX || s->silences.now < guest.booted + BOOT_TIME_MAX)
			return true;
	}
	return false;
}

/* A new leader may end one alert before it has recorded that of a node that failed meanwhile. */
static bool is_finding_out(const struct target *t)
{
	return clock_boottime() - t->leads_since < FINDING_OUT;
}

/* ---- silences ---- */

/* An alert that would be due without its silence. */
struct withheld {
	uint64_t digest;
	uint64_t revision; /* of the silence */
};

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

/* ---- one receiver ---- */

struct selection {
	struct overview *overview;
	struct target *target;
	const struct incident_progress *told;
	bool is_for_people;
	bool has_young; /* an alert that will be due if it lasts */
	struct due due;
	struct withheld *withheld;
};

static bool is_young(const struct selection *x, const struct store_alert *a, usec_t age)
{
	return a->since + age > x->overview->silences.now;
}

static const struct interruption *incident_of(struct selection *x, const struct store_alert *a)
{
	const struct interruption *i =
		x->is_for_people && x->target->spec.incidents && is_young(x, a, x->target->spec.delay + INCIDENT_WAIT)
			? find_interruption(x->overview, a)
			: NULL;

	return i && i->entry > x->target->uid ? i : NULL;
}

static bool is_due_itself(struct selection *x, const struct store_alert *a)
{
	const struct interruption *i;

	if (!is_young(x, a, x->target->spec.delay) ||
	    channel_has_delivered(&x->target->channels[CHANNEL_CLUSTER], a->key))
		return true;
	i = incident_of(x, a);
	return i && incident_is_dealt_with(x->told, i->incident);
}

static void describe_object(struct api *api, struct notice_alert *a)
{
	const struct store_vm *vm = a->kind && strcmp(a->kind, "vm") == 0 ? node_find_vm(api->node, a->object) : NULL;
	const struct guest_sample *sample =
		vm && strcmp(a->code, "vm-not-responding") == 0 ? guest_metrics_sample(api, vm) : NULL;
	struct store_volume volume;

	if (a->kind && strcmp(a->kind, "volume") == 0 && store_volume(api->store, a->object, &volume))
		vm = node_find_vm(api->node, volume.vm);
	if (vm && !vm->is_export)
		memcpy(a->vm, vm->spec.name, sizeof a->vm);
	if (sample)
		memcpy(a->console, sample->console, sizeof a->console);
}

/* @cause is the alert below which @a is listed, or NULL. */
static void include(struct selection *x, const struct store_alert *a, const struct store_alert *cause)
{
	const struct silence *silence = store_silence_of(&x->overview->silences, a->key, a->severity);
	uint64_t digest = cause && x->is_for_people ? 0 : channel_digest_of(&x->target->spec, a);
	const struct interruption *i;
	struct notice_alert *listed;

	if (silence) {
		x->withheld[x->due.notice.n_silenced++] = (struct withheld){digest, silence->revision};
		channel_forget(&x->target->channels[CHANNEL_CLUSTER], a->key); /* it must not be reported as resolved */
		return;
	}
	i = incident_of(x, a);
	x->due.awaits_incident |= i && !incident_is_dealt_with(x->told, i->incident) &&
				  x->overview->silences.now < i->recorded + INCIDENT_WAIT;
	x->due.digest += digest;
	listed = channel_add_alert(&x->due.notice, a);
	x->due.notice.n_consequences += cause != NULL;
	if (listed)
		describe_object(x->overview->api, listed);
	if (listed && cause) {
		listed->cause = alert_code_of_key(cause->key)->code;
		memcpy(listed->cause_object, cause->object, sizeof listed->cause_object);
	}
}

static bool is_silenced(const struct overview *s, const struct store_alert *a)
{
	return store_silence_of(&s->silences, a->key, a->severity) != NULL;
}

static void include_all(struct selection *x, uint32_t severity, bool are_consequences)
{
	const struct overview *s = x->overview;
	char own[ALERT_KEY_BYTES_MAX];

	alert_key(&notification_alerts[ALERT_NOTIFICATION_FAILING], x->target->spec.name, own);
	for (size_t i = 0; i < s->n_alerts; i++) {
		const struct store_alert *a = &s->alerts[i];
		bool follows;

		if (a->severity != severity || (s->causes[i] != NULL) != are_consequences || strcmp(a->key, own) == 0)
			continue;
		/* A maintenance window can withhold a cause, but not an alert that began before the window. */
		follows = s->causes[i] && is_due_itself(x, s->causes[i]) &&
			  (is_silenced(s, a) || !is_silenced(s, s->causes[i]));
		if (follows || is_due_itself(x, a))
			include(x, a, follows ? s->causes[i] : NULL);
		else if (!is_silenced(s, a))
			x->has_young = true;
	}
}

struct due due_alerts(struct overview *s, struct target *t, const struct incident_progress *told)
{
	struct selection x = {.overview = s,
			      .target = t,
			      .told = told,
			      .is_for_people = notification_is_for_people(&t->spec),
			      .withheld = xcalloc(s->n_alerts + 1, sizeof *x.withheld)};
	struct channel *c = &t->channels[CHANNEL_CLUSTER];

	include_all(&x, ALERT_CRITICAL, false);
	include_all(&x, ALERT_CRITICAL, true);
	if (strcmp(t->spec.severity, "critical") != 0) {
		include_all(&x, ALERT_WARNING, false);
		include_all(&x, ALERT_WARNING, true);
	}
	x.due.digest = absorb_silences(c, x.due.digest, x.withheld, x.due.notice.n_silenced);
	if (x.due.digest == 0 && c->digest != 0 && (x.has_young || is_finding_out(t) || is_recovering(s)))
		x.due.awaits_incident = true;
	free(x.withheld);
	return x.due;
}

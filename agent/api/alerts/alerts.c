/* SPDX-License-Identifier: Apache-2.0
 * The leader compares what is wrong with the alerts that the state has: what is new and lasts becomes one, with an
 * event, and what is over ends with another. So whoever leads next repeats nothing.
 *
 * The recorded severity follows the condition. The recorded text is that of the last such event, and readers take the
 * present one from troubles_refresh(), so a text that keeps changing costs no entry in the log. */
#include "agent/api/requests/methods.h"
#include "agent/api/alerts/troubles.h"
#include "base/shorten.h"
#include "store/history/interruptions.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define LOOK_EVERY   (500 * USEC_PER_MS)
#define LASTS        (5 * USEC_PER_SEC)
#define CALM_MIN     (30 * USEC_PER_SEC)
#define CALM_MAX     (1800 * USEC_PER_SEC)
#define TOLD_AT_ONCE 16 /* in one entry */

/* Seen, and not told yet; or told, and not seen any more, or seen with another severity. */
struct difference {
	char key[ALERT_KEY_BYTES_MAX];
	bool is_lower; /* it is seen with a lower severity */
	usec_t since;
	bool seen; /* in this look */
};

struct alerts {
	struct api *api;
	usec_t next_look;
	bool telling;
	bool was_draining; /* this node, at the last look */
	struct difference *v;
	size_t n;
};

struct alerts *alerts_new(struct api *api)
{
	struct alerts *a = xcalloc(1, sizeof *a);

	a->api = api;
	return a;
}

struct alerts *alerts_free(struct alerts *a)
{
	if (a)
		free(a->v);
	free(a);
	return NULL;
}

/* How long has @key differed? */
static usec_t changed_for(struct alerts *a, const char *key, bool is_lower, usec_t now)
{
	for (size_t i = 0; i < a->n; i++)
		if (a->v[i].is_lower == is_lower && strcmp(a->v[i].key, key) == 0) {
			a->v[i].seen = true;
			return now - a->v[i].since;
		}
	a->v = xrealloc(a->v, (a->n + 1) * sizeof *a->v);
	a->v[a->n] = (struct difference){.is_lower = is_lower, .since = now, .seen = true};
	memcpy(a->v[a->n++].key, key, ALERT_KEY_BYTES_MAX);
	return 0;
}

/* What has changed back counts anew. */
static void forget_unseen(struct alerts *a)
{
	size_t left = 0;

	for (size_t i = 0; i < a->n; i++)
		if (a->v[i].seen) {
			a->v[left] = a->v[i];
			a->v[left++].seen = false;
		}
	a->n = left;
}

static const struct trouble *find(const struct trouble *v, size_t n, const char *key)
{
	for (size_t i = 0; i < n; i++)
		if (strcmp(v[i].key, key) == 0)
			return &v[i];
	return NULL;
}

static bool is_known(const struct store_alert *v, size_t n, const char *key)
{
	for (size_t i = 0; i < n; i++)
		if (strcmp(v[i].key, key) == 0)
			return true;
	return false;
}

static void add(const struct command_alert *c, struct command_head *head, struct buf *bodies)
{
	message_encode(&command_alert_type, c, bodies);
	head->bodies++;
}

static void begin(const struct trouble *t, struct command_head *head, struct buf *bodies)
{
	struct command_alert c = {.severity = t->severity, .uid = t->uid};

	memcpy(c.key, t->key, sizeof c.key);
	memcpy(c.object, t->object, sizeof c.object);
	text_shorten(c.text, sizeof c.text, t->begins ? t->begins : t->text);
	if (t->object_kind)
		text_fit(c.object_kind, sizeof c.object_kind, t->object_kind);
	add(&c, head, bodies);
}

static bool is_offline(const struct alert_type *code)
{
	return code == &core_alerts[ALERT_NODE_DOWN] || code == &core_alerts[ALERT_NODE_SHUT_DOWN];
}

/* A node that was removed is not back, and a VM that was stopped does not run again. */
static bool is_wanted(struct api *api, const struct store_alert *known)
{
	const struct alert_type *code = alert_code_of_key(known->key);
	const char *name = known->object;
	struct store_volume volume;
	struct store_vm vm;

	if (code == &core_alerts[ALERT_VM_NOT_RUNNING])
		return store_vm(api->store, name, &vm) && vm.spec.run;
	if (code == &core_alerts[ALERT_VOLUME_DEGRADED])
		return store_volume(api->store, name, &volume);
	return !is_offline(code) || method_find_node(api, name);
}

/* The object has moved to another project, or another one has its name. */
static bool is_superseded(struct api *api, const struct alert_type *code, const struct store_alert *known)
{
	char recorded[NAME_BYTES_MAX], owner[NAME_BYTES_MAX];

	alert_project(api->store, known->key, known->object, recorded);
	return code->object_kind && store_project_of(api->store, code->object_kind, known->object, owner) &&
	       strcmp(owner, recorded) != 0;
}

/* The words are those of the kind of trouble; it is not there any more to be asked. */
static void end(struct api *api, const struct store_alert *known, struct command_head *head, struct buf *bodies)
{
	const struct alert_type *code = alert_code_of_key(known->key);
	struct command_alert c = {.severity = known->severity, .over = true};
	const char *words = code && is_wanted(api, known) && !is_superseded(api, code, known) ? code->resolved : NULL;

	memcpy(c.key, known->key, sizeof c.key);
	memcpy(c.object, known->object, sizeof c.object);
	if (words) {
		text_fit(c.text, sizeof c.text, words);
	} else {
		char text[REASON_BYTES_MAX + 16];

		(void)snprintf(text, sizeof text, "resolved: %s", known->text);
		text_shorten(c.text, sizeof c.text, text);
	}
	add(&c, head, bodies);
}

/* Returns how long the severity of @known must stay lower before that is recorded: a quarter of the alert's age. A
 * value that swings around a threshold therefore causes a few messages, and then none. */
static usec_t calm_needed(const struct store_alert *known)
{
	usec_t calm = time_between(known->since, clock_cluster()) / 4;

	return calm < CALM_MIN ? CALM_MIN : calm > CALM_MAX ? CALM_MAX : calm;
}

static void follow_severity(struct alerts *a, const struct store_alert *known, const struct trouble *t, usec_t now,
			    struct command_head *head, struct buf *bodies)
{
	bool is_lower = (uint32_t)t->severity < known->severity;
	usec_t lasted;

	if ((uint32_t)t->severity == known->severity || t->is_expected ||
	    (is_lower && store_level(a->api->store) < FEATURE_CURRENT_ALERTS))
		return;
	lasted = changed_for(a, t->key, is_lower, now);
	if (is_lower ? lasted >= calm_needed(known) : lasted >= LASTS || t->at_once)
		begin(t, head, bodies);
}

static void told(void *ctx, int status, const struct store_result *result)
{
	(void)status; /* the next look compares anew */
	(void)result;
	((struct alerts *)ctx)->telling = false;
}

static void compare(struct alerts *a, usec_t now, struct command_head *head, struct buf *bodies)
{
	struct store_alert *known = xcalloc(ALERTS_MAX, sizeof *known);
	size_t n_known = store_alerts(a->api->store, known, ALERTS_MAX);
	struct trouble *v;
	size_t n = troubles_find(a->api, true, &v);

	for (size_t i = 0; i < n && head->bodies < TOLD_AT_ONCE; i++)
		if (!v[i].is_expected && !is_known(known, n_known, v[i].key) &&
		    (changed_for(a, v[i].key, false, now) >= LASTS || v[i].at_once) && !find(v, i, v[i].key))
			begin(&v[i], head, bodies);
	for (size_t i = 0; i < n_known && head->bodies < TOLD_AT_ONCE; i++) {
		const struct trouble *t = find(v, n, known[i].key);

		if (t)
			follow_severity(a, &known[i], t, now, head, bodies);
		else if (changed_for(a, known[i].key, false, now) >= LASTS ||
			 is_offline(alert_code_of_key(known[i].key)))
			end(a->api, &known[i], head, bodies);
	}
	forget_unseen(a);
	free(known);
	free(v);
}

void alerts_step(struct alerts *a)
{
	struct command_head head = {.wall = clock_cluster(), .actor = "leader"};
	struct buf bodies = {0}, entry = {0};
	usec_t now = clock_boottime();
	/* A leader that shuts down may be gone before the next regular look. */
	bool is_due = now >= a->next_look || a->was_draining != node_is_draining(a->api->node);

	if (!node_leads(a->api->node))
		a->n = 0; /* the time under another leader is not observed */
	if (a->telling || !is_due || !node_leads(a->api->node))
		return;
	a->was_draining = node_is_draining(a->api->node);
	a->next_look = now + LOOK_EVERY;
	compare(a, now, &head, &bodies);
	if (head.bodies > 0) {
		command_begin(&head, &entry);
		buf_append(&entry, bodies.data, bodies.len);
		a->telling = consensus_propose(a->api->consensus, entry.data, entry.len, told, a) == 0;
	}
	buf_free(&bodies);
	buf_free(&entry);
}

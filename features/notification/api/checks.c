/* SPDX-License-Identifier: Apache-2.0
 * The standby check of receivers: could this host deliver a message?
 *
 * A probe sends none (features/notification/worker/notify.h). Any host can relay a message, so one survivor that passes
 * is enough. Some webhooks refuse every probe, and others only those from the wrong address. A host that reaches a
 * webhook but is refused therefore passes with a remark, which counts against it only if a failed host has no remark.
 */
#include "agent/api/standby/checks.h"
#include "features/notification/api/feature.h"
#include "features/notification/worker/notify.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PERIOD       (1800 * USEC_PER_SEC)
#define REFUSALS_MAX 8 /* after which a webhook probably refuses every probe, and gets one per period */
#define LOGIN_PAUSE  (300 * USEC_PER_SEC)      /* mail servers lock an account after repeated failed logins */
#define DENIED_PAUSE (6 * 3600 * USEC_PER_SEC) /* and ban an address, which all hosts may share */

enum { NOTE_FAILURES, NOTE_REFUSALS }; /* in a row */

struct probing {
	struct notification_spec spec;
	struct sending *sending;
	enum notice_status status;
};

static uint64_t revision_of(struct api *api, const char *kind, const char *name)
{
	struct store_resource row;

	return name[0] && store_resource(api->store, kind, name, &row) ? row.revision : 0;
}

static uint64_t inputs_of(struct api *api, const struct notification_spec *spec)
{
	return revision_of(api, notification_kind.name, spec->name) + revision_of(api, secret_kind.name, spec->secret) +
	       revision_of(api, secret_kind.name, spec->oauth2.refresh_token);
}

/* A heartbeat is not checked: its receiver raises the alarm when it stops. */
static void list(struct api *api, const char *kind, struct standby_objects *all)
{
	char names[NOTIFICATIONS_MAX][NAME_BYTES_MAX];
	struct notification_spec spec;

	for (size_t i = 0, n = store_resource_names(api->store, kind, "", names, NOTIFICATIONS_MAX); i < n; i++)
		if (kind_load(api, &notification_ops, names[i], &spec) && spec.url[0])
			standby_add(all, names[i], inputs_of(api, &spec));
}

/* ---- trials ---- */

static void send_probe(struct standby_trial *t, enum notice_status status);

static void choose_pause(struct standby_trial *t, const char *error, bool is_refused)
{
	const struct notification_spec *spec = &((const struct probing *)t->work)->spec;

	t->notes[NOTE_FAILURES] = error ? t->notes[NOTE_FAILURES] + 1 : 0;
	t->notes[NOTE_REFUSALS] = is_refused ? t->notes[NOTE_REFUSALS] + 1 : 0;
	if (error && notification_is_mail(spec->url) && strstr(error, NOTIFICATION_LOGIN_REMEDY))
		t->pause = DENIED_PAUSE;
	else if (t->notes[NOTE_REFUSALS] > REFUSALS_MAX)
		t->pause = PERIOD;
	else if (t->notes[NOTE_FAILURES] > 1 && notification_is_mail(spec->url) && spec->user[0])
		t->pause = LOGIN_PAUSE;
}

/* The error is not quoted: viewers read the cause, and the error may contain the URL. */
static void probed_cb(void *ctx, const char *error)
{
	struct standby_trial *t = ctx;
	struct probing *p = t->work;
	bool is_mail = notification_is_mail(p->spec.url), is_refused = !error && p->status == NOTICE_CONTACT;
	char cause[REASON_BYTES_MAX];

	if (error && !is_mail && p->status == NOTICE_PROBE && !t->cancel) {
		send_probe(t, NOTICE_CONTACT);
		return;
	}
	choose_pause(t, error, is_refused);
	(void)snprintf(cause, sizeof cause, "%s (kedge notify test %s)",
		       !error    ? "is refused by its webhook"
		       : is_mail ? "cannot use its mail server"
				 : "cannot reach its webhook",
		       t->name);
	standby_trial_end(t, error ? REHEARSAL_FAILED : REHEARSAL_PASSED, error || is_refused ? cause : NULL);
	free(p);
}

static void send_probe(struct standby_trial *t, enum notice_status status)
{
	struct probing *p = t->work;

	p->status = status;
	p->sending = relay_send(t->api, 0, &p->spec, (struct notice){.status = status}, probed_cb, t);
}

static void begin(struct standby_trial *t)
{
	struct probing *p = t->work = xcalloc(1, sizeof *p);

	CHECK(kind_load(t->api, &notification_ops, t->name, &p->spec));
	send_probe(t, NOTICE_PROBE);
}

static void cancel(struct standby_trial *t)
{
	relay_cancel(((struct probing *)t->work)->sending);
}

/* ---- the leader's answer ---- */

static void judge(const struct standby_question *q)
{
	node_set_t admitted = 0, refused = 0;
	struct rehearsal remark = {0};
	node_id_t example = 0;

	for (node_id_t node = 1; node <= NODES_MAX; node++) {
		struct rehearsal r = {0};

		if ((q->failed | q->survivors) & node_set_of(node))
			r = node_rehearsal(q->api->node, node, q->kind, q->name, q->inputs);
		if (r.result != REHEARSAL_PASSED)
			continue;
		*(r.cause[0] ? &refused : &admitted) |= node_set_of(node);
		if (r.cause[0] && q->survivors & node_set_of(node)) {
			remark = r;
			example = node;
		}
	}
	if (!(admitted & q->failed))
		refused = 0;
	if (q->survivors & ~refused)
		standby_require_any(q, q->survivors & ~refused);
	else if (example)
		standby_refuse(q, example, remark.cause);
}

struct rehearsal notification_best_probe(struct api *api, const struct notification_spec *spec)
{
	struct rehearsal best = {0};

	for (node_id_t node = 1; node <= NODES_MAX; node++) {
		struct rehearsal r =
			node_rehearsal(api->node, node, notification_kind.name, spec->name, inputs_of(api, spec));

		if (r.result == REHEARSAL_PASSED && !r.cause[0])
			return r;
		if (r.result == REHEARSAL_PASSED || (r.result == REHEARSAL_FAILED && best.result != REHEARSAL_PASSED))
			best = r;
	}
	return best;
}

const struct standby_check notification_checks[] = {
	{"notification", .period = PERIOD, .retry_max = 30 * USEC_PER_SEC, .parallel = NOTIFICATIONS_MAX,
	 .excuses_broken = true, .list = list, .begin = begin, .cancel = cancel, .judge = judge},
	{0},
};

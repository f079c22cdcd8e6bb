/* SPDX-License-Identifier: Apache-2.0
 * Derives the problems of a plan's member from its row and from the other site's heartbeats. No check compares the
 * clocks of the two sites. */
#include "features/second_site/health.h"

#include "agent/node/risk.h"
#include "base/shorten.h"
#include "features/second_site/channel.h"
#include "features/second_site/lag.h"
#include "features/second_site/objects.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define POLICY_DELAY (2 * USEC_PER_SEC) /* time for backup policies to select a newly active VM */
#define ALERT_AFTER  (60 * USEC_PER_SEC)

/* ---- why a standby would not start ---- */

/* Returns the index of the VM @name in the scheduler's view if it is a standby, and otherwise -1. */
static ptrdiff_t find_standby(const struct backups_config *config, const char *name)
{
	const struct store_vm *vm = node_find_vm(config->node, name);
	size_t n;

	return vm && store_site_role(config->store, name) == SITE_STANDBY ? vm - node_vms(config->node, &n) : -1;
}

/* Stores in ret->of[@i] why the member number @i would not start: the forecast finds no node for it, or the chosen node
 * could not run it. @vm is the member's index in the scheduler's view. */
static void judge_standby(struct node *node, const struct scheduler_forecast *f, size_t vm, size_t i,
			  struct site_obstacles *ret)
{
	node_id_t to = scheduler_forecast_node(f, vm);
	struct promise p = {0};

	if (!to) {
		scheduler_explain(&f->view, vm, ret->of[i]);
		return;
	}
	node_judge_fate(node, vm, scheduler_takeover_fate(&f->view, &f->vms[vm], to), to, &p);
	ret->is_unverified[i] = p.answer == PROMISE_UNVERIFIED;
	if (p.answer == PROMISE_NO)
		text_shorten(ret->of[i], sizeof ret->of[i], p.cause);
}

void site_find_obstacles(const struct backups *b, const struct recovery_plan_spec *plan, struct site_obstacles *ret)
{
	ptrdiff_t standbys[RECOVERY_MEMBERS_MAX];
	struct scheduler_forecast *forecast;
	struct scheduler_view view;
	struct scheduler_vm *vms;
	size_t n = plan->n_members;
	char lack[REASON_BYTES_MAX];
	bool has_any = false;

	*ret = (struct site_obstacles){0};
	for (size_t i = 0; i < n; i++) {
		standbys[i] = find_standby(&b->config, plan->members[i]);
		has_any |= standbys[i] >= 0;
	}
	if (!has_any || !node_leads(b->config.node))
		return;
	view = *node_view_to_explain(b->config.node);
	vms = xcalloc(view.n_vms, sizeof *vms);
	view.vms = memcpy(vms, view.vms, view.n_vms * sizeof *vms);
	for (size_t i = 0; i < n; i++)
		if (standbys[i] >= 0)
			vms[standbys[i]].run = true;
	forecast = xrealloc(NULL, sizeof *forecast);
	scheduler_forecast(&view, forecast);
	failover_preview_find_obstacle(b, plan, lack);
	for (size_t i = 0; i < n; i++)
		if (standbys[i] >= 0 && lack[0])
			memcpy(ret->of[i], lack, sizeof lack);
		else if (standbys[i] >= 0)
			judge_standby(b->config.node, forecast, (size_t)standbys[i], i, ret);
	free(forecast);
	free(vms);
}

/* ---- problems at this site ---- */

/* Appends a text to h->problem. With @is_alert, the problem also raises an alert. */
static KEDGE_PRINTF(3, 4) void add_problem(struct site_health *h, bool is_alert, const char *format, ...)
{
	char text[3 * BACKUP_TEXT_BYTES_MAX];
	size_t used = (size_t)snprintf(text, sizeof text, "%s%s", h->problem, h->problem[0] ? "; " : "");
	va_list ap;

	va_start(ap, format);
	(void)vsnprintf(text + used, sizeof text - used, format, ap);
	va_end(ap);
	text_fit(h->problem, sizeof h->problem, text);
	h->is_alert |= is_alert;
}

static usec_t age_of(usec_t then)
{
	return backup_age(then, clock_cluster());
}

/* Returns true if a problem of this @duration deserves an alert: after a minute, or the plan's max-age if that is
 * shorter (H4). */
static bool is_lasting(const struct recovery_plan_spec *plan, usec_t duration)
{
	return duration >= ALERT_AFTER || duration >= plan->max_age;
}

/* Adds the problem of a member that is not a standby: no policy backs it up, or its last sync pass has failed. */
static void check_active(const struct backups *b, const struct recovery_plan_spec *plan, const struct site_view *v,
			 struct site_health *h)
{
	const struct site_vm *row = &v->row;
	struct repository_key key = repository_key(plan->target, row->uuid);

	if (v->state == SITE_IS_ACTIVE && !backup_plan_duty(&b->plan, &key) &&
	    (row->term == 0 || age_of(row->since) >= POLICY_DELAY))
		add_problem(h, true, "no backup policy copies it to target %s%s", plan->target,
			    site_is_volume(row->vm) ? "; add include: [volumes] to one" : "");
	else if (row->error[0])
		add_problem(h, true, "%s", row->error);
}

/* Returns the age of the data on the standby's disks. A backup's time is by the other site's clock, so it is compared
 * with the time in that site's heartbeats. Without heartbeats, the age counts from the backup's arrival (H4). */
static usec_t age_of_content(const struct site_vm *row, const struct site_reports *reports)
{
	usec_t now = clock_cluster(), there = now;

	if (!row->point_time || row->is_own)
		return age_of(row->since);
	if (row->deltas.current)
		return age_of(row->deltas.current);
	if (reports->heard && reports->heard <= now)
		there = reports->sent + (now - reports->heard);
	if (reports->advanced && (!reports->heard || there < row->point_time))
		return age_of(reports->advanced);
	return there > row->point_time ? there - row->point_time : 0;
}

/* Adds the problem of a standby: a stall, a failed update, or data that is older than the plan's max-age. */
static void check_standby(const struct recovery_plan_spec *plan, const struct site_view *v, struct site_health *h)
{
	const struct site_vm *row = &v->row;
	const char *error = row->error[0] ? row->error : h->reports.error;
	bool is_old = age_of_content(row, &h->reports) > plan->max_age;
	char time[32];

	clock_format(row->point_time && !row->is_own ? row->point_time : row->since, time, sizeof time);
	h->is_blocked = h->stall.is_certain || error[0];
	if (h->stall.is_certain) /* the node has its own alert, so a stall alone raises none */
		add_problem(h, is_old || error[0], "%s", h->stall.text);
	else if (v->state == SITE_IS_SYNCING && !site_is_applying(v) && error[0])
		add_problem(h, true, "cannot fail over: %s", error);
	else if (error[0])
		add_problem(h, is_old || is_lasting(plan, age_of(h->reports.failing_since)), "%s", error);
	else if (is_old && !row->is_released)
		add_problem(h, true, "%s since %s",
			    row->role == SITE_TESTING ? "a test has kept it at its point" : "it has no new point",
			    time);
}

/* Adds a lasting failure to write or read heartbeats, or a standby's failure to write receipts. On an active member,
 * `sending.error` is the sender's error instead, which the alert `site-lagging` reports. */
static void check_reporting(const struct backups *b, const struct recovery_plan_spec *plan, const struct site_view *v,
			    struct site_health *h)
{
	static const task_run directions[] = {channel_write, channel_read};

	for (size_t i = 0; i < ARRAY_LEN(directions) && !h->problem[0]; i++) {
		const struct channel *c = channel_find(b, directions[i], plan->target, plan->peer);

		if (c && c->failing_since && is_lasting(plan, clock_boottime() - c->failing_since))
			add_problem(h, true, "%s", c->error);
	}
	if (!h->problem[0] && plan->rpo && v->row.role == SITE_STANDBY && !v->row.is_own && !h->reports.heard &&
	    v->row.sending.error[0])
		add_problem(h, true, "%s", v->row.sending.error);
}

/* ---- problems at the other site ---- */

bool site_is_reporting(const struct site_reports *reports)
{
	return age_of(reports->heard) <= SITE_SILENT_PERIODS * reports->period;
}

/* Returns true if the other site has sent neither a heartbeat nor a receipt for the active member within the plan's
 * max-age. A new leader first gets a few periods to read the heartbeats. */
static bool is_silent(const struct backups *b, const struct recovery_plan_spec *plan, const struct site_view *v,
		      const struct site_reports *reports)
{
	const struct channel *c = channel_find(b, channel_read, plan->target, plan->peer);

	return c && v->state == SITE_IS_ACTIVE && !site_is_reporting(reports) &&
	       clock_boottime() - c->started > SITE_SILENT_PERIODS * c->period &&
	       age_of(reports->heard) > plan->max_age && age_of(v->row.since) > plan->max_age &&
	       age_of(v->row.sending.current) > plan->max_age;
}

/* Adds a lasting problem that the other site reports for the member, or the fact that its reports have stopped. */
static void check_peer(const struct backups *b, const struct recovery_plan_spec *plan, const struct site_view *v,
		       struct site_health *h)
{
	const struct site_reports *reports = &h->reports;
	char time[32];

	clock_format(reports->heard, time, sizeof time);
	if (!is_silent(b, plan, v, reports)) {
		if (reports->peer.problem[0] && is_lasting(plan, reports->heard - reports->troubled_since))
			add_problem(h, true, "the other site reports, about its own copy: %s", reports->peer.problem);
	} else if (reports->heard) {
		add_problem(h, true, "the other site has not reported since %s; check it and its link to the target",
			    time);
	} else {
		h->is_unconfirmed = true;
	}
}

void site_find_health(const struct backups *b, const struct recovery_plan_spec *plan, const struct site_view *v,
		      const char *obstacle, struct site_health *ret)
{
	struct site_vm stored;

	*ret = (struct site_health){0};
	store_site_vm(b->config.store, v->row.vm, &stored);
	if (strcmp(stored.uuid, v->row.uuid) == 0)
		store_site_reports(b->config.store, v->row.vm, &ret->reports);
	if (v->exists && v->row.role >= SITE_STANDBY) {
		site_find_stall(b->config.store, b->config.node, v, &ret->stall);
		check_standby(plan, v, ret);
	} else {
		check_active(b, plan, v, ret);
	}
	if (obstacle[0])
		add_problem(ret, true, "it would not start here: %s", obstacle);
	ret->is_blocked |= obstacle[0] != '\0';
	check_reporting(b, plan, v, ret);
	text_fit(ret->shared, sizeof ret->shared,
		 v->state == SITE_IS_IN_CONFLICT ? "it is active there too; see kedge site failback --help"
						 : ret->problem);
	if (!ret->is_alert)
		check_peer(b, plan, v, ret);
	if (!ret->problem[0])
		memcpy(ret->problem, ret->stall.text, sizeof ret->problem);
}

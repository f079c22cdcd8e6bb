/* SPDX-License-Identifier: Apache-2.0
 * Builds this site's heartbeats from the members' rows, and writes them to the target.
 *
 * Each heartbeat is written when its content is freshest. A site with active members writes just after the idle members
 * were marked. A site without them writes just after it has read the other site's heartbeat. */
#include "features/second_site/channel.h"
#include "features/second_site/health.h"
#include "features/second_site/lag.h"

#include <stdatomic.h>
#include <string.h>

#define ROWS_POLL (15 * USEC_PER_MS)

/* Returns how many heartbeat periods have begun since the member's last mark, or UINT64_MAX without an RPO. Idle
 * members are marked at each multiple of the period. */
static uint64_t missed_marks(const struct recovery_plan_spec *plan, const struct site_reports *reports)
{
	usec_t period = plan->rpo / HEARTBEATS_PER_RPO;

	return period ? clock_cluster() / period - reports->marked / period : UINT64_MAX;
}

/* Returns true if the member's report is about to change: an idle member's mark is due, or a standby has yet to apply a
 * delta that the other site has announced. */
static bool is_about_to_advance(struct store *store, const struct recovery_plan_spec *plan, const char *member)
{
	struct site_reports reports;
	struct site_vm row;

	store_site_reports(store, member, &reports);
	if (reports.peer.presence != SITE_HAS_ACTIVE)
		return reports.mark.is_idle && missed_marks(plan, &reports) == 1;
	store_site_vm(store, member, &row);
	return row.role == SITE_STANDBY && !reports.waited && row.deltas.chain == reports.peer.progress.chain &&
	       row.deltas.number < reports.peer.progress.number;
}

/* Returns CALL_YES if the next heartbeat of the channel @arg should wait, because a member's report is about to
 * change. */
static int is_early_cb(struct task *t, void *arg)
{
	const struct channel *c = arg;

	for (size_t i = 0; i < c->plans->n; i++) {
		const struct recovery_plan_spec *plan = &c->plans->v[i];

		for (size_t k = 0; plan->rpo && k < plan->n_members && strcmp(plan->peer, c->peer) == 0; k++) {
			if (is_about_to_advance(t->backups->config.store, plan, plan->members[k]))
				return CALL_YES;
		}
	}
	return 0;
}

/* Fills in the role and the replication progress of the member @v for a heartbeat (H2, H3). */
static void fill_report(const struct recovery_plan_spec *plan, const struct site_view *v,
			const struct site_reports *reports, struct site_report *ret)
{
	const struct site_vm *row = &v->row;

	if (v->exists && row->role <= SITE_LEAVING) {
		ret->presence = SITE_HAS_ACTIVE;
		ret->progress = reports->mark;
		ret->progress.is_idle &= missed_marks(plan, reports) == 0;
		return;
	}
	ret->presence = SITE_HAS_STANDBY;
	ret->progress = (struct site_progress){
		.term = row->term, .chain = row->deltas.chain, .number = row->deltas.number, .waited = reports->waited};
	if (v->state == SITE_IS_READY && !row->is_own)
		ret->progress.time = row->point_time;
	else if (site_is_applying(v))
		ret->progress.time = reports->instant;
}

/* Appends an entry for each member of @plan to the channel's heartbeat. */
static void add_plan(struct channel *c, const struct recovery_plan_spec *plan)
{
	const struct backups *b = c->task.backups;
	struct site_obstacles obstacles;

	site_find_obstacles(b, plan, &obstacles);
	for (size_t i = 0; i < plan->n_members; i++) {
		struct heartbeat_entry entry = {0};
		struct site_health health;
		struct site_view v;

		site_view_of(b->config.store, b->config.node, plan, i, &v);
		site_find_health(b, plan, &v, obstacles.of[i], &health);
		memcpy(entry.member, v.row.vm, sizeof entry.member);
		text_fit(entry.identity, sizeof entry.identity, v.exists ? channel_identity(&v.row) : "");
		fill_report(plan, &v, &health.reports, &entry.report);
		memcpy(entry.report.problem, health.shared, sizeof entry.report.problem);
		c->heartbeat.header.has_active |= entry.report.presence == SITE_HAS_ACTIVE;
		buf_append(&c->heartbeat.entries, &entry, sizeof entry);
	}
}

/* Builds the next heartbeat of the channel @arg. It covers the peer's plans on all targets, because two targets may be
 * the same storage. */
static int compose_cb(struct task *t, void *arg)
{
	struct channel *c = arg;
	struct heartbeat_header *header = &c->heartbeat.header;
	usec_t prompt = atomic_exchange(&c->prompt, 0);

	*header = (struct heartbeat_header){0};
	text_fit(header->from, sizeof header->from, t->backups->config.cluster);
	text_fit(header->to, sizeof header->to, c->peer);
	c->heartbeat.entries.len = 0;
	for (size_t i = 0; i < c->plans->n; i++)
		if (strcmp(c->plans->v[i].peer, c->peer) == 0)
			add_plan(c, &c->plans->v[i]);
	header->period = prompt && !header->has_active ? prompt : c->period;
	header->sent = clock_cluster();
	return channel_check(c);
}

/* Sleeps until the next heartbeat is due, and up to half a period longer for reports that are about to change.
 * @composed is the boot time at which the last heartbeat was built. */
static int await_turn(struct channel *c, usec_t composed)
{
	const struct heartbeat_header *last = &c->heartbeat.header;
	int rc = last->has_active ? channel_sleep(c, composed + c->period - last->sent % c->period, NULL)
				  : channel_sleep(c, composed + 2 * last->period, &c->prompt);
	usec_t due = clock_boottime();

	while (rc == 0 && clock_boottime() < due + c->period / 2 && task_call(&c->task, is_early_cb, c) == CALL_YES)
		rc = channel_sleep(c, clock_boottime() + ROWS_POLL, NULL);
	return rc;
}

/* Writes consecutively numbered heartbeats until an error occurs, and deletes those of earlier series (H1). */
static int write_series(struct channel *c)
{
	int rc = 0, is_untidy = 0;

	for (uint64_t number = 0; rc == 0; number = c->number + 1) {
		usec_t composed;

		rc = task_call(&c->task, compose_cb, c);
		composed = clock_boottime();
		if (rc == 0)
			rc = channel_step(c, HEARTBEAT_PUT, number);
		if (rc == 0 && (is_untidy || c->number % HEARTBEAT_RING == 0))
			rc = is_untidy = channel_step(c, HEARTBEAT_TIDY, c->number);
		if (rc >= 0)
			rc = await_turn(c, composed);
	}
	return rc;
}

void channel_write(struct task *t)
{
	channel_run(t, write_series);
}

/* SPDX-License-Identifier: Apache-2.0
 * Builds this site's heartbeats from the members' rows, and writes them to the target.
 *
 * Each heartbeat is written when its content is freshest. A site with active members writes just after the idle members
 * were marked. A site without them writes just after it has read the other site's heartbeat.
 * A change that the other site's job may be waiting for causes an extra heartbeat (H5). */
#include "features/second_site/channel.h"

#include "base/codec.h"
#include "features/second_site/handshake.h"
#include "features/second_site/health.h"
#include "features/second_site/lag.h"

#include <stdatomic.h>
#include <stdio.h>
#include <string.h>

#define ROWS_POLL (15 * USEC_PER_MS)

constexpr usec_t CHECK_EVERY = USEC_PER_SEC;
constexpr usec_t CHECK_DURING_JOB = 100 * USEC_PER_MS;
constexpr usec_t EXTRA_PERIOD_MIN = 2 * USEC_PER_SEC; /* with a shorter period, the next regular one is soon enough */

/* A series of heartbeats. */
struct series {
	struct channel *channel;
	struct heartbeat_header regular; /* of the last regular heartbeat */
	usec_t composed;                 /* the boot time at which that was built */
	uint64_t verdict;                /* the hash of what the last heartbeat has told the other site's jobs */
	bool has_job;
	uint64_t changes; /* store_changes() at the last check, which was at the boot time @checked */
	usec_t checked;
};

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
	c->heartbeat.header.lists_all &= !recovery_plan_has_selector(plan);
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
		entry.is_leaving = v.state == SITE_IS_LEAVING;
		if (health.stall.text[0])
			(void)snprintf(entry.obstacle, sizeof entry.obstacle, "cannot be updated: %.200s",
				       health.stall.text);
		else if (obstacles.of[i][0])
			(void)snprintf(entry.obstacle, sizeof entry.obstacle, "would not start there: %.200s",
				       obstacles.of[i]);
		handshake_report(b, plan->name, &entry);
		c->heartbeat.header.has_active |= entry.report.presence == SITE_HAS_ACTIVE;
		buf_append(&c->heartbeat.entries, &entry, sizeof entry);
	}
}

/* Builds the entries of the next heartbeat. They cover the peer's plans on all targets, because two targets may be the
 * same storage. Returns true if the other site's jobs would learn something new from them. */
static bool compose(struct series *s)
{
	struct channel *c = s->channel;
	struct heartbeat_header *header = &c->heartbeat.header;
	uint64_t previous = s->verdict;

	*header = (struct heartbeat_header){.sent = clock_cluster(), .lists_all = true};
	text_fit(header->from, sizeof header->from, c->task.backups->config.cluster);
	text_fit(header->to, sizeof header->to, c->peer);
	c->heartbeat.entries.len = 0;
	for (size_t i = 0; i < c->plans->n; i++)
		if (strcmp(c->plans->v[i].peer, c->peer) == 0)
			add_plan(c, &c->plans->v[i]);
	s->verdict = FNV64_START + header->lists_all;
	s->has_job = false;
	for (size_t at = 0; at < c->heartbeat.entries.len; at += sizeof(struct heartbeat_entry)) {
		const struct heartbeat_entry *x = (const void *)(c->heartbeat.entries.data + at);
		char text[4 * NAME_BYTES_MAX + 32];
		int n = snprintf(text, sizeof text, "%s %s %s %s %u%d%d%d ", x->member, x->identity, x->handover,
				 x->answered, x->report.presence, x->obstacle[0] != '\0', x->is_taking, x->is_leaving);

		s->verdict = fnv64(s->verdict, text, (size_t)n);
		s->has_job |= x->handover[0] || x->is_taking;
	}
	s->changes = store_changes(c->task.backups->config.store);
	s->checked = clock_boottime();
	return s->verdict != previous;
}

static int compose_regular_cb(struct task *, void *arg)
{
	struct series *s = arg;
	struct heartbeat_header *header = &s->channel->heartbeat.header;
	usec_t prompt = atomic_exchange(&s->channel->prompt, 0);

	(void)compose(s);
	header->period = prompt && !header->has_active ? prompt : s->channel->period;
	s->regular = *header;
	s->composed = s->checked;
	return channel_check(s->channel);
}

/* Returns CALL_YES if it has built an extra heartbeat. An obstacle can also change without the store. */
static int compose_extra_cb(struct task *t, void *arg)
{
	struct series *s = arg;
	struct heartbeat_header *header = &s->channel->heartbeat.header;
	bool may_differ = s->has_job || s->changes != store_changes(t->backups->config.store) ||
			  clock_boottime() + CHECK_EVERY >= s->checked + HEARTBEAT_CHECK_MAX;
	int rc = channel_check(s->channel);

	if (rc < 0 || !may_differ || !compose(s))
		return rc;
	header->period = s->regular.period;
	header->is_extra = true;
	return CALL_YES;
}

/* Sleeps until the next regular heartbeat is due, and returns 0, or until it has built an extra one. */
static int await_turn(struct series *s)
{
	struct channel *c = s->channel;
	const _Atomic usec_t *prompt = s->regular.has_active ? nullptr : &c->prompt;
	usec_t due =
		s->composed + (s->regular.has_active ? c->period - s->regular.sent % c->period : 2 * s->regular.period);

	for (;;) {
		usec_t check = clock_boottime() + (s->has_job ? CHECK_DURING_JOB : CHECK_EVERY);
		bool is_last = check >= due || s->regular.period <= EXTRA_PERIOD_MIN;
		int rc;

		if (!s->has_job)
			channel_rest(c, due);
		rc = channel_sleep(c, is_last ? due : check, prompt);
		if (rc < 0 || is_last || (!s->regular.has_active && c->prompt))
			return rc;
		rc = task_call(&c->task, compose_extra_cb, s);
		if (rc != 0)
			return rc;
	}
}

/* Builds the next heartbeat when it is due. A regular one waits up to half a period longer for reports that are about
 * to change. */
static int compose_next(struct series *s)
{
	struct channel *c = s->channel;
	int rc = await_turn(s);
	usec_t due = clock_boottime();

	if (rc == CALL_YES)
		return 0;
	while (rc == 0 && clock_boottime() < due + c->period / 2 && task_call(&c->task, is_early_cb, c) == CALL_YES)
		rc = channel_sleep(c, clock_boottime() + ROWS_POLL, NULL);
	return rc < 0 ? rc : task_call(&c->task, compose_regular_cb, s);
}

/* Writes consecutively numbered heartbeats until an error occurs, and deletes those of earlier series (H1). */
static int write_series(struct channel *c)
{
	struct series s = {.channel = c};
	int rc = task_call(&c->task, compose_regular_cb, &s), is_untidy = 0;

	for (uint64_t number = 0; rc == 0; number = c->number + 1) {
		rc = channel_step(c, HEARTBEAT_PUT, number);
		if (rc == 0 && (is_untidy || c->number % HEARTBEAT_RING == 0))
			rc = is_untidy = channel_step(c, HEARTBEAT_TIDY, c->number);
		if (rc >= 0)
			rc = compose_next(&s);
	}
	return rc;
}

void channel_write(struct task *t)
{
	channel_run(t, write_series);
}

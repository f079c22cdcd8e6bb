/* SPDX-License-Identifier: Apache-2.0
 * Reads the other site's heartbeats, and commits their reports.
 *
 * A read of the target costs the same whether or not it finds a heartbeat. The reader therefore learns when heartbeats
 * appear: it reads a little earlier after each success, and later after a miss. */
#include "features/second_site/channel.h"

#include <string.h>

#define RETRIES_PER_PERIOD  12
#define ADVANCE_DIVISOR     250 /* after N successful reads in a row, read N/250 of a period earlier */
#define SHIFT_RETRIES_MAX   2   /* one late heartbeat delays later reads by at most this many retries */
#define LOST_PERIODS        2
#define REPORTS_PER_MAX_AGE 4

/* The commands that commit one heartbeat's reports for the plan with the index @plan. */
struct batch {
	struct channel *channel;
	size_t plan;
	struct buf commands;
};

/* Returns true if @report must be committed. Without an RPO, an unchanged report without a problem is committed only
 * often enough to show that the other site is alive. */
static bool must_commit(const struct recovery_plan_spec *plan, const struct site_reports *known,
			const struct site_report *report)
{
	return plan->rpo || report->presence != known->peer.presence || report->problem[0] || known->peer.problem[0] ||
	       backup_age(known->heard, clock_cluster()) >= plan->max_age / REPORTS_PER_MAX_AGE;
}

/* Appends to the struct batch @arg the heartbeat's reports for the members of one plan. Returns CALL_YES after the last
 * plan. If the header's `sent` is 0, there is no heartbeat, and the stored reports are withdrawn. */
static int collect_cb(struct task *t, void *arg)
{
	struct store *store = t->backups->config.store;
	struct batch *batch = arg;
	struct channel *c = batch->channel;
	const struct heartbeat_header *header = &c->heartbeat.header;
	const struct recovery_plan_spec *plan;

	if (batch->plan >= c->plans->n)
		return CALL_YES;
	plan = &c->plans->v[batch->plan];
	if (strcmp(plan->peer, c->peer) != 0 || strcmp(plan->target, t->spec.source.key.target) != 0)
		return 0;
	for (size_t i = 0; i < plan->n_members; i++) {
		struct command_site_report command = {.sent = header->sent, .period = header->period};
		struct site_reports known;
		struct site_vm row;

		store_site_vm(store, plan->members[i], &row);
		store_site_reports(store, row.vm, &known);
		if (!row.version || known.sent == header->sent || site_plan_of(c->plans, row.vm) != plan)
			continue;
		memcpy(command.vm, row.vm, sizeof command.vm);
		memcpy(command.uuid, row.uuid, sizeof command.uuid);
		if (header->sent)
			command.report = heartbeat_find(&c->heartbeat, row.vm, channel_identity(&row));
		if (must_commit(plan, &known, &command.report))
			message_encode(&command_site_report_type, &command, &batch->commands);
	}
	return channel_check(c);
}

/* Notifies the heartbeat writer and the delta senders of a new heartbeat. The sooner they and the other site learn of
 * it, the tighter is their bound on the lag. */
static int notify_cb(struct task *t, void *arg)
{
	const struct channel *c = arg;
	struct channel *writer = channel_find(t->backups, channel_write, t->spec.source.key.target, c->peer);

	if (writer && c->heartbeat.header.has_active && !c->heartbeat.header.is_extra)
		writer->prompt = c->heartbeat.header.period;
	senders_listen(t->backups);
	return 0;
}

/* Commits the reports of c->heartbeat, with one log entry per plan. */
static int commit_reports(struct channel *c)
{
	struct batch batch = {.channel = c};
	int rc = 0;

	for (; rc == 0; batch.plan++) {
		rc = task_call(&c->task, collect_cb, &batch);
		if (rc == 0 && batch.commands.len > 0)
			rc = task_commit(&c->task, &batch.commands);
		buf_free(&batch.commands);
	}
	return rc < 0 ? rc : task_call(&c->task, notify_cb, c);
}

/* Polls for the next heartbeat from the boot time @due on. Returns 1 if it comes in time, 0 if not, or a negative
 * error.
 * @ret_delay is how long after @due the last read was scheduled. */
static int await_next(struct channel *c, usec_t due, usec_t period, usec_t *ret_delay)
{
	int rc = 0;

	for (usec_t delay = 0; rc == 0 && clock_boottime() < due + LOST_PERIODS * period;
	     delay += period / RETRIES_PER_PERIOD + delay / 4) {
		*ret_delay = delay;
		rc = channel_sleep(c, due + delay, NULL);
		if (rc == 0)
			rc = channel_step(c, HEARTBEAT_GET, c->number + 1);
	}
	return rc;
}

/* Returns the period at which to expect heartbeats: the shorter of the two sites' periods. The other site may switch to
 * this site's period at any time. */
static usec_t period_of(const struct channel *c)
{
	return c->heartbeat.header.period < c->period ? c->heartbeat.header.period : c->period;
}

/* Reads and commits consecutive heartbeats, and adjusts the time of the reads. Returns 1 when a heartbeat fails to
 * appear, or a negative error. */
static int follow_series(struct channel *c)
{
	usec_t due = clock_boottime(), shift_max = USEC_INFINITY, delay = 0;
	unsigned successes = 0;
	int rc;

	while ((rc = await_next(c, due, period_of(c), &delay)) == 1 && (rc = commit_reports(c)) == 0) {
		usec_t period = period_of(c);

		if (c->heartbeat.header.is_extra) /* the regular one is still due (H5) */
			continue;
		successes = delay ? 0 : successes + (successes < ADVANCE_DIVISOR / 2);
		due += period + (delay < shift_max ? delay : shift_max) - successes * period / ADVANCE_DIVISOR;
		shift_max = delay ? USEC_INFINITY : SHIFT_RETRIES_MAX * period / RETRIES_PER_PERIOD;
	}
	return rc < 0 ? rc : 1;
}

/* Lists the target for the newest heartbeat. If that is new, commits it and reads its successors. Returns 1 in that
 * case, 0 if there is no new heartbeat, or a negative error. */
static int read_series(struct channel *c)
{
	usec_t known = c->heartbeat.header.sent;
	int is_found = channel_step(c, HEARTBEAT_FIND, 0), rc;

	if (is_found < 0 || (is_found && c->heartbeat.header.sent == known))
		return is_found < 0 ? is_found : 0;
	if (!is_found)
		c->heartbeat.header = (struct heartbeat_header){0};
	rc = commit_reports(c);
	return rc < 0 || !is_found ? rc : follow_series(c);
}

void channel_read(struct task *t)
{
	channel_run(t, read_series);
}

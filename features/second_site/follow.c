/* SPDX-License-Identifier: Apache-2.0
 * Applies the other site's deltas to a standby, as part of a sync pass (D3 to D6).
 *
 * The next delta is fetched by its number, and update.c writes it. If there is none, the *head* object on the target
 * may name a later chain to continue with. The standby's progress reaches the other site in heartbeats, or in a
 * *receipt* object if that site has no heartbeats. */
#include "features/second_site/deltas.h"
#include "features/second_site/internal.h"
#include "store/backups/site_report.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#define POLLS_PER_PERIOD 4
#define POLLS_PER_HEAD   8
#define REFRESH_EVERY    (250 * USEC_PER_MS)
#define OVERDUE_PERIODS  3
#define IDLE_HEARTBEATS  2 /* a heartbeat's report stays valid for this many heartbeat periods */
#define OVERDUE_MIN      (2 * USEC_PER_SEC)
#define SILENT_RPOS      12                  /* RPOs without new data, after which the other site is probably down */
#define BEFORE_POINT_MAX (30 * USEC_PER_SEC) /* time limit for applying deltas that the newest backup includes */

/* The state of a sync pass while it applies deltas. */
struct follower {
	struct standby_sync *pass;
	struct operation op;
	usec_t period, confirmed;
	uint64_t serial;        /* the serial number of the job's request, or 0 */
	uint64_t chain, number; /* the last delta applied; number 0 at the start of a later chain */
	uint64_t sizes[VM_DISKS_MAX];
	size_t n_disks;
	usec_t sent;             /* the time in the other site's last heartbeat; 0: it sends none, and needs receipts */
	usec_t heard;            /* the boot time at which that heartbeat arrived */
	bool is_idle, is_behind; /* from that heartbeat. idle: no delta is due. behind: deltas are missing */
	bool is_stranger;        /* the other site sends its deltas for a different cluster */
};

/* Returns the ID of the backup on which the standby's disks are based, even while a delta is being written. */
static const char *point_of(const struct site_vm *row)
{
	return row->point[0] ? row->point : row->deltas.applying;
}

/* Returns true if the plan has an RPO, and the member is a standby on this node whose disks are based on a backup of
 * the other site. A standby that a job holds at an earlier backup gets no deltas (S8). */
static bool may_follow_deltas(const struct standby_sync *p)
{
	return p->plan.rpo && !p->at[0] && p->newest.id[0] && p->view.exists && p->row.role == SITE_STANDBY &&
	       !p->row.is_own && point_of(&p->row)[0] && p->primary == p->task->backups->config.self &&
	       !store_target_is_builtin(p->task->spec.source.key.target);
}

void follow_read_place(const struct standby_sync *p, struct repository_delta *ret)
{
	int fd = operation_file(&p->point.show, FILE_DELTAS);
	struct repository_step place = {0};
	uint8_t encoded[2 * sizeof place];
	ssize_t n = fd < 0 ? 0 : pread(fd, encoded, sizeof encoded, 0);

	/* If the file is unreadable, an impossible chain number keeps all deltas from following this backup. */
	if (fd >= 0 && (n <= 0 || message_decode(&repository_step_type, encoded, (size_t)n, &place, NULL) < 0))
		place.delta = (struct repository_delta){.chain = UINT64_MAX};
	*ret = place.delta;
}

/* Updates @f from the other site's last heartbeat. It also copies the times from the stored @row, because heartbeats
 * advance them without changing the row's version (H2). */
static void note_heartbeat(struct follower *f, const struct site_vm *row)
{
	struct standby_sync *p = f->pass;
	struct site_reports reports;

	store_site_reports(p->task->backups->config.store, row->vm, &reports);
	if (reports.sent != f->sent)
		f->heard =
			f->sent || backup_age(reports.heard, clock_cluster()) < reports.period ? clock_boottime() : 0;
	f->sent = reports.sent;
	f->is_idle = reports.peer.progress.is_idle && site_is_at(row, &reports.peer.progress) &&
		     clock_boottime() - f->heard < IDLE_HEARTBEATS * reports.period;
	f->is_behind = reports.peer.presence == SITE_HAS_ACTIVE && !site_is_at(row, &reports.peer.progress) &&
		       clock_boottime() - f->heard < IDLE_HEARTBEATS * reports.period;
	p->row.point_time = p->view.row.point_time = row->point_time;
	p->row.deltas.current = p->view.row.deltas.current = row->deltas.current;
}

/* Reloads the disk sizes and the heartbeat into the struct follower @arg. Returns CALL_YES if the disks are no longer
 * those that the row records, and -ECANCELED if the row, its request or the primary has changed. */
static int refresh_cb(struct task *t, void *arg)
{
	const struct backups_config *config = &t->backups->config;
	struct follower *f = arg;
	const struct standby_sync *p = f->pass;
	const struct store_volume *disks = site_disks(config->store, config->node, t->job.object, &f->n_disks);
	char content[SITE_DISKS_BYTES];
	struct site_vm row;

	store_site_vm(config->store, t->job.object, &row);
	if (t->control.cancel || row.version != p->view.row.version || (row.request && row.serial != f->serial) ||
	    site_node(config->store, config->node, t->job.object) != config->self)
		return task_cancelled(t);
	note_heartbeat(f, &row);
	for (size_t i = 0; i < f->n_disks; i++)
		f->sizes[i] = disks[i].size;
	site_disks_format(disks, f->n_disks, content);
	return strcmp(content, row.disks) != 0 ? CALL_YES : 0;
}

/* Returns true if the fetched deltas, which end with @delta, can be written to the standby. They must cover everything
 * that an interrupted attempt has written. Deltas for larger or other disks must wait for the backup that has the new
 * definition. */
static bool fits(const struct follower *f, const struct repository_delta *delta)
{
	const struct site_position *own = &f->pass->row.deltas;

	if (own->applying[0] && own->chain == delta->chain && f->pass->row.point_time > delta->time)
		return false;
	for (size_t i = 0; i < f->n_disks; i++) {
		uint64_t bytes = repository_delta_disk_bytes(delta, i);

		if (bytes == 0 || bytes > f->sizes[i])
			return false;
	}
	return repository_delta_disk_bytes(delta, f->n_disks) == 0 && delta->term == f->pass->row.term;
}

/* Writes the standby's position to the target as a receipt, for a site without heartbeats (H3). A failure to write it
 * is recorded in the row, and does not stop the deltas. */
static int write_receipt(struct follower *f, bool is_waiting)
{
	const struct site_vm *row = &f->pass->row;
	struct repository_step receipt = {.action = DELTA_PUT_RECEIPT,
					  .delta = {.chain = row->deltas.chain,
						    .number = row->deltas.number,
						    .term = row->term,
						    .time = row->point[0] ? row->point_time : 0,
						    .reader_time = clock_cluster(),
						    .is_waiting = is_waiting}};
	struct err failure = {0};
	int rc;

	text_fit(receipt.delta.reader, sizeof receipt.delta.reader, f->pass->task->backups->config.cluster);
	f->confirmed = clock_boottime();
	rc = operation_step(&f->op, &receipt);
	if (receipt.error[0])
		(void)err_set(&failure, -EIO, "write a receipt for the other site: %s", receipt.error);
	return rc < 0 ? rc : deltas_record(f->pass->task, 0, 0, failure.text);
}

/* Reports the standby's progress to the other site; @is_waiting says that a delta is overdue. With heartbeats, only
 * that fact is committed, because they take the position from the row (H3). Otherwise a receipt is written. */
static int confirm(struct follower *f, bool is_waiting)
{
	struct command_site_report report = {.reporter = SITE_BY_FOLLOWER};

	if (!f->sent)
		return f->is_stranger ? 0 : write_receipt(f, is_waiting);
	memcpy(report.vm, f->pass->row.vm, sizeof report.vm);
	memcpy(report.uuid, f->pass->row.uuid, sizeof report.uuid);
	return is_waiting ? task_commit_one(f->pass->task, &command_site_report_type, &report) : 0;
}

/* Fetches and applies the next deltas of the current chain. Returns 1 if it did, 0 if there is none that fits, or an
 * error. */
static int apply_next(struct follower *f)
{
	struct repository_step step = {.action = DELTA_FETCH, .delta = {.chain = f->chain, .number = f->number + 1}};
	int rc = task_call(f->pass->task, refresh_cb, f);

	if (rc != 0 || !f->chain || f->number == DELTAS_ENDED)
		return rc < 0 ? rc : 0;
	rc = operation_step(&f->op, &step);
	if (rc < 0 || !step.is_found || !fits(f, &step.delta))
		return rc;
	rc = update_by_deltas(f->pass, &f->op, f->number, &step.delta);
	if (rc < 0)
		return rc;
	f->number = step.delta.number;
	f->is_stranger = strcmp(step.delta.reader, f->pass->task->backups->config.cluster) != 0;
	rc = clock_boottime() - f->confirmed >= f->period / 2 ? confirm(f, false) : 0;
	return rc < 0 ? rc : 1;
}

/* Reads the head, which names the sender's current chain. Switches to that chain if it is later and begins at the
 * standby's backup: its first delta applies to any state since that backup (D3). Returns 1 if there is a head, 0 if
 * not, or a negative error. */
static int read_head(struct follower *f)
{
	struct repository_step head = {.action = DELTA_GET_HEAD};
	const struct site_vm *row = &f->pass->row;
	int rc = operation_step(&f->op, &head);

	if (rc < 0 || !head.is_found)
		return rc;
	f->is_stranger = strcmp(head.delta.reader, f->pass->task->backups->config.cluster) != 0;
	if (head.delta.chain > f->chain && head.delta.term == row->term &&
	    (strcmp(head.delta.newest, row->deltas.newest) == 0 || strcmp(head.delta.newest, point_of(row)) == 0)) {
		f->chain = head.delta.chain;
		f->number = 0;
	}
	return 1;
}

/* Initializes @f at the standby's position, and starts kedge-backup. The caller closes f->op, also after a failure. */
static int open_follower(struct follower *f, struct standby_sync *p, uint64_t serial)
{
	int rc;

	*f = (struct follower){.pass = p,
			       .op = {.task = p->task,
				      .request = {.operation = REPOSITORY_DELTAS, .patience_sec = DELTAS_PATIENCE_SEC}},
			       .period = p->plan.rpo / DELTAS_PER_RPO,
			       .serial = serial,
			       .chain = p->row.deltas.chain,
			       .number = p->row.deltas.number};
	rc = operation_open(&f->op);
	if (rc == 0)
		rc = operation_await_ready(&f->op);
	if (rc == 0)
		rc = task_call(p->task, refresh_cb, f);
	return rc < 0 ? rc : 0;
}

/* Calls apply_next(). If the current chain has no further delta, it tries a later chain. */
static int apply_any(struct follower *f)
{
	uint64_t chain = f->chain;
	int rc = apply_next(f);

	if (rc == 0)
		rc = read_head(f) < 0 ? f->pass->task->error.code : 0;
	return rc == 0 && f->chain != chain ? apply_next(f) : rc;
}

int follow_catch_up(struct standby_sync *p, bool stops_at_point)
{
	usec_t began = clock_cluster(), end = clock_boottime() + BEFORE_POINT_MAX;
	struct follower f;
	int rc;

	if (!may_follow_deltas(p))
		return 0;
	rc = open_follower(&f, p, p->row.request ? p->row.serial : 0);
	while (rc >= 0 && (rc = apply_any(&f)) == 1)
		if (stops_at_point ? p->row.point_time > p->newest.time || clock_boottime() > end
				   : p->row.deltas.current >= began)
			break;
	operation_close(&f.op);
	return rc < 0 ? rc : 0;
}

/* Returns true if the standby's data is so old that the other site is probably down. */
static bool is_silent(const struct standby_sync *p)
{
	return backup_age(p->row.deltas.current ? p->row.deltas.current : p->row.point_time, clock_cluster()) >
	       SILENT_RPOS * (p->plan.rpo > OVERDUE_MIN ? p->plan.rpo : OVERDUE_MIN);
}

/* Returns how long to wait for a delta before checking for a new backup. With heartbeats, it is one period longer,
 * because only the next heartbeat can say that no delta is due. */
static usec_t delta_timeout(const struct follower *f)
{
	const struct standby_sync *p = f->pass;
	usec_t overdue = (OVERDUE_PERIODS + (f->sent != 0)) * f->period;

	if (overdue < OVERDUE_MIN)
		overdue = OVERDUE_MIN;
	return is_silent(p) && p->plan.interval > overdue ? p->plan.interval : overdue;
}

/* Sleeps for @duration, but returns -ECANCELED early if the row or its request changes. A failover must not have to
 * wait for the next poll. */
static int sleep_unless_changed(struct follower *f, usec_t duration)
{
	int rc = task_sleep(f->pass->task, duration < REFRESH_EVERY ? duration : REFRESH_EVERY);

	for (usec_t rested = REFRESH_EVERY; rc == 0 && rested < duration; rested += REFRESH_EVERY)
		rc = task_call(f->pass->task, refresh_cb, f) < 0 ? -ECANCELED
								 : task_sleep(f->pass->task, REFRESH_EVERY);
	return rc;
}

/* Polls for the next delta, and applies it. Returns 1 if one has come in time or none is due. Otherwise reports the
 * delta as overdue (D6) and returns 0, or returns an error. */
static int await_next(struct follower *f)
{
	usec_t end = clock_boottime() + delta_timeout(f);
	int rc = 0;

	for (unsigned polls = 1; rc == 0 && clock_boottime() < end; polls++) {
		rc = sleep_unless_changed(f, f->period / POLLS_PER_PERIOD);
		if (rc == 0)
			rc = task_call(f->pass->task, refresh_cb, f);
		if (rc == 0 && f->is_idle)
			return 1;
		if (rc >= 0 && f->sent && !f->is_behind && is_silent(f->pass))
			rc = 0; /* do not poll: a heartbeat will show when the other site is back */
		else if (rc >= 0)
			rc = polls % POLLS_PER_HEAD ? apply_next(f) : apply_any(f);
	}
	return rc == 0 ? confirm(f, true) : rc;
}

void follow_stream(struct standby_sync *p)
{
	usec_t end = p->row.error[0] ? clock_boottime() + p->plan.interval : USEC_INFINITY;
	char newest[DIGEST_BYTES_MAX];
	struct follower f;

	if (!may_follow_deltas(p))
		return;
	memcpy(newest, p->row.deltas.newest, sizeof newest);
	if (open_follower(&f, p, 0) == 0 && (read_head(&f) == 1 || f.chain) && confirm(&f, false) == 0) {
		p->task->site->is_streaming = true;
		while (await_next(&f) == 1 && clock_boottime() < end &&
		       (strcmp(newest, p->row.deltas.newest) == 0 || strcmp(p->newest.id, p->row.deltas.newest) == 0))
			continue;
	}
	operation_close(&f.op);
}

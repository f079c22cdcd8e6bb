/* SPDX-License-Identifier: Apache-2.0
 * Sends the deltas of one active member. In each period, it marks the disks, has kedge-backup upload the sectors
 * written since the previous mark, and reads the standby's reports.
 *
 * The next mark follows the upload, so a slow link only makes the deltas larger. Any failure after a mark ends the
 * chain of deltas (D2). The next chain begins at the newest backup, its *base*. */
#include "features/second_site/sender.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define SLEEP_STEP      (20 * USEC_PER_MS)
#define RESTART_AFTER   (2 * USEC_PER_SEC)
#define DRIFT_SHARE     1000 /* the sites' clocks drift apart by less than 1/1000 of the elapsed time */
#define EXPIRES_AT_ONCE 2
#define KEPT_MIN        4
#define KEPT_DEFAULT    (2 * 86400 * USEC_PER_SEC) /* how long deltas are kept without a backup policy */
#define WAITS_MAX       2 /* after this many "overdue" reports, a sent delta counts as lost or damaged */

/* The other site's last report about the standby. */
struct standby {
	bool has_heartbeats;
	struct site_progress progress;
	usec_t clock;
	usec_t received; /* the boot time at which @clock arrived; 0: @clock is unknown */
	unsigned waits;
};

struct chain {
	struct sender *sender;
	struct operation op;
	struct repository_delta delta, stored;
	struct repository_delta head; /* the head to write; its `chain` is 0 once it is written */
	size_t n_disks;
	uint64_t revision; /* the revision of the VM's definition at the last mark */

	struct mark_request request;
	struct mark_result mark;
	bool is_begun, is_done;
	usec_t begun; /* the boot time at which the current mark began */

	bool is_idle; /* nothing was written before the current mark, so no delta was stored */
	usec_t next;  /* the boot time of the next mark */

	struct standby standby;
	/* Deltas up to @expirable may be deleted. Those up to @behind_newest may be once another backup exists. */
	uint64_t behind_newest, expirable;
};

/* ---- functions that run on the event loop ---- */

static void request_backup(struct sender *s)
{
	s->wants_point = clock_cluster();
}

static void request_repair_backup(struct sender *s)
{
	s->repairs++;
	request_backup(s);
}

static int want_repair_cb(struct task *t, void *)
{
	request_repair_backup(CONTAINER_OF(t, struct sender, task));
	return 0;
}

static int repaired_cb(struct task *t, void *)
{
	CONTAINER_OF(t, struct sender, task)->repairs = 0;
	return 0;
}

struct survey {
	struct subject subject;
	struct site_vm row;
	struct store_repository repository;
	uint32_t skipped;
	uint64_t revision;
};

/* Reads the member's row, disks and repository into @ret. Returns -ECANCELED if this sender is outdated. */
static int survey(struct sender *s, struct survey *ret)
{
	const struct backups_config *config = &s->task.backups->config;
	const struct backup_source *source = &s->task.spec.source;
	struct skipped_disks skipped = {0};
	struct store_resource resource = {0};

	*ret = (struct survey){0};
	store_site_vm(config->store, s->task.job.object, &ret->row);
	if (s->task.control.cancel || ret->row.role > SITE_LEAVING || ret->row.term != s->term ||
	    !subject_find(config->store, config->node, source->vm, source->key.uuid, &ret->subject) ||
	    take_node(config, &ret->subject) != config->self)
		return task_cancelled(&s->task);
	(void)store_repository(config->store, &source->key, &ret->repository);
	if (ret->subject.vm) {
		skipped_find(config->store, config->node, ret->subject.vm, SKIPPED_ALL, &skipped);
		(void)store_resource(config->store, "vm", source->vm, &resource);
	}
	ret->skipped = skipped.set;
	ret->revision = resource.revision;
	return 0;
}

static bool newest_is_base(const struct survey *v)
{
	return strcmp(v->repository.base, v->repository.newest_point) == 0;
}

/* Loads the base backup's mark tokens into @ret. Returns true if it has exactly the disks that deltas would have. */
static bool load_tokens(const struct task *t, const struct survey *v, struct mark_base *ret)
{
	struct buf state = {0}, tokens = {0};
	bool fits = newest_is_base(v);

	store_repository_state(t->backups->config.store, &t->spec.source.key, &state, &tokens);
	memset(ret, 0, VM_DISKS_MAX * sizeof *ret);
	take_read_tokens(&tokens, ret);
	for (size_t i = 0; i < VM_DISKS_MAX; i++)
		fits &= (ret[i].token[0] != '\0') == (i < v->subject.n_disks && !(v->skipped >> i & 1));
	buf_free(&state);
	buf_free(&tokens);
	return fits;
}

/* Waits for a backup that can be the base of a new chain, and chooses the chain's number (D1). The backup must be from
 * the current term, because a standby applies no backup of an earlier term. */
static int base_cb(struct task *t, void *arg)
{
	struct chain *c = arg;
	struct sender *s = c->sender;
	struct survey v;
	usec_t now = clock_cluster();

	if (survey(s, &v) < 0)
		return -ECANCELED;
	if (s->wants_point > now || (s->term > 0 && s->wants_point < v.row.since))
		s->wants_point = v.row.since < now ? v.row.since : now;
	if (strcmp(v.row.uuid, t->spec.source.key.uuid) != 0 || v.row.role != SITE_ACTIVE || !v.repository.points ||
	    v.repository.newest < s->wants_point)
		return CALL_AGAIN;
	if (!load_tokens(t, &v, c->request.bases[0])) {
		request_repair_backup(s);
		return newest_is_base(&v) || s->repairs == 1
			       ? CALL_AGAIN
			       : err_set(&t->error, -EAGAIN,
					 "deltas need a point without lost blocks; run kedge volume verify");
	}
	s->repairs = 0;
	c->n_disks = v.subject.n_disks;
	c->revision = v.revision;
	s->skipped = v.skipped;
	c->delta = (struct repository_delta){.chain = now > v.row.sending.chain ? now : v.row.sending.chain + 1,
					     .term = s->term};
	memcpy(c->delta.newest, v.repository.newest_point, sizeof c->delta.newest);
	memcpy(c->delta.reader, s->peer, sizeof s->peer);
	return 0;
}

/* Makes the number at @arg the running chain, in which new backups record their position. 0 ends the chain. */
static int set_chain_cb(struct task *t, void *arg)
{
	struct sender *s = CONTAINER_OF(t, struct sender, task);

	s->chain = *(const uint64_t *)arg;
	s->sent = s->marked = s->placed = 0;
	return 0;
}

static void close_views(struct mark_result *mark)
{
	for (size_t i = 0; mark->rc == 0 && i < mark->n_disks; i++)
		(void)close(mark->views[0][i].fd);
	mark->n_disks = 0;
}

/* Receives the result of a mark. If kedged is stopping, the thread has freed its chain, so the views are closed. */
static void marked_cb(void *ctx, const struct mark_result *result)
{
	struct sender *s = ctx;
	struct mark_result mark = *result;

	if (s->task.backups->is_closing) {
		close_views(&mark);
		return;
	}
	s->marked += mark.rc == 0;
	s->marking->mark = mark;
	s->marking->is_done = true;
}

/* Makes the deltas name a new backup, unless it has other disks than the chain (D3). Deltas marked before the previous
 * backup was committed are older than the new backup, and may then be deleted (D7). */
static void note_newest(struct chain *c, const struct survey *v)
{
	struct mark_base tokens[VM_DISKS_MAX];

	if (strcmp(c->delta.newest, v->repository.newest_point) == 0 ||
	    (newest_is_base(v) && !load_tokens(&c->sender->task, v, tokens)))
		return;
	memcpy(c->delta.newest, v->repository.newest_point, sizeof c->delta.newest);
	if (c->expirable < c->behind_newest)
		c->expirable = c->behind_newest;
	c->behind_newest = c->delta.number > 0 ? c->delta.number - 1 : 0;
}

/* Lets deltas expire by age, so that they do not fill the target while backups fail (D7). */
static void note_oldest(struct chain *c)
{
	const struct task *t = &c->sender->task;
	const struct backup_plan *plan = &t->backups->plan;
	usec_t max_age = backup_plan_rules(plan, backup_plan_duty(plan, &t->spec.source.key)).max_age;
	uint64_t kept = KEPT_MIN + (max_age ? 2 * max_age : KEPT_DEFAULT) / c->sender->period;

	if (c->delta.number > c->expirable + kept)
		c->expirable = c->delta.number - kept;
}

/* Starts a mark of the member's disks, and returns CALL_AGAIN. Requests a backup if the VM's definition has changed. */
static int begin_mark(struct chain *c, const struct survey *v)
{
	const struct store_vm *vm = v->subject.vm;
	struct task *t = &c->sender->task;

	CHECK(c->sender->chain == c->delta.chain); /* D3: backups count this mark as part of the same chain */
	if (vm && migration_is_active(&vm->migration) && vm->migration.state != MIGRATION_QUEUED)
		return err_set(&t->error, -EBUSY, "no deltas are sent during a live migration");
	if (v->revision != c->revision && v->row.role == SITE_ACTIVE)
		request_backup(c->sender);
	c->revision = v->revision;
	note_newest(c, v);
	note_oldest(c);
	if (vm)
		memcpy(c->request.vm, vm->spec.name, sizeof c->request.vm);
	else
		(void)snprintf(c->request.vm, sizeof c->request.vm, ":%s", v->subject.disks->id);
	c->is_begun = true;
	c->begun = clock_boottime();
	c->sender->marking = c;
	c->sender->is_urgent = false;
	core_begin_mark(t->backups->config.core, &c->request, marked_cb, c->sender);
	return CALL_AGAIN;
}

/* Marks the disks for the next delta, and waits for the result. Returns -EBUSY if no mark was taken; the chain can then
 * continue. Returns -ESTALE if the disks no longer match the chain's base. */
static int mark_cb(struct task *t, void *arg)
{
	struct chain *c = arg;
	struct survey v;
	bool fits;

	if (c->is_begun && !c->is_done)
		return CALL_AGAIN;
	if (survey(c->sender, &v) < 0)
		return -ECANCELED;
	if (v.row.sending.chain != c->delta.chain)
		return err_set(&t->error, -EAGAIN, "another node has sent deltas meanwhile");
	if (!c->is_begun)
		return begin_mark(c, &v);
	if (c->mark.rc < 0)
		return err_set(&t->error, -EBUSY, "%s", c->mark.text);
	if (c->mark.wall <= c->delta.time) /* D4: the times of a chain's deltas must rise */
		return err_set(&t->error, -EAGAIN, "the cluster's clock was set back");
	fits = c->mark.n_disks == c->n_disks && v.skipped == c->sender->skipped;
	for (size_t i = 0; fits && i < c->n_disks; i++)
		fits = !c->mark.views[0][i].is_full || (v.skipped >> i & 1);
	if (fits)
		return 0;
	request_backup(c->sender);
	return err_set(&t->error, -ESTALE, "its disks have changed, and the deltas wait for a new point");
}

/* Skips an empty delta, whose number is then reused, unless it is the first after a backup or in the chain (H2). */
static int skip_cb(struct task *, void *arg)
{
	struct chain *c = arg;

	c->is_idle = c->delta.number > c->sender->placed + 1;
	if (c->is_idle)
		c->sender->marked = --c->delta.number;
	return 0;
}

static int reports_cb(struct task *t, void *arg)
{
	store_site_reports(t->backups->config.store, t->job.object, arg);
	return 0;
}

/* Updates the struct standby @arg from the other site's last heartbeat. */
static int standby_cb(struct task *t, void *arg)
{
	const struct sender *s = CONTAINER_OF(t, struct sender, task);
	struct standby *standby = arg;
	struct site_reports reports;

	store_site_reports(t->backups->config.store, t->job.object, &reports);
	standby->has_heartbeats = reports.heard != 0;
	if (reports.peer.presence == SITE_HAS_STANDBY)
		standby->progress = reports.peer.progress;
	if (s->heard) {
		standby->clock = s->peer_time;
		standby->received = s->heard;
	}
	return 0;
}

static int row_cb(struct task *t, void *arg)
{
	store_site_vm(t->backups->config.store, t->job.object, arg);
	return 0;
}

/* ---- functions that run in the task's thread ---- */

int deltas_record(struct task *t, uint64_t chain, usec_t current, const char *error)
{
	struct command_site_put put = {0};
	struct site_sending *sending = &put.row.sending, next;
	struct buf commands = {0};
	int rc = task_call(t, row_cb, &put.row);

	next = (struct site_sending){.chain = chain ? chain : sending->chain,
				     .current = current ? current : sending->current};
	text_fit(next.error, sizeof next.error, error ? error : sending->error);
	if (rc < 0 || !put.row.version ||
	    (next.chain == sending->chain && next.current == sending->current &&
	     strcmp(next.error, sending->error) == 0))
		return rc;
	*sending = next;
	put.expected = put.row.version;
	site_put_encode(&put, &commands);
	rc = task_commit(t, &commands);
	buf_free(&commands);
	return rc;
}

/* Records the task's error in the member's row, unless the task was cancelled. */
static void record_error(struct task *t)
{
	const struct err cause = t->error;

	if (!t->control.cancel && cause.code != -ECANCELED && deltas_record(t, 0, 0, cause.text) < 0)
		log_debug("%s: error of its deltas not recorded: %s", t->job.object, t->error.text);
}

/* Updates c->standby from the receipt that a site without heartbeats writes for each member (H3). */
static int read_receipt(struct chain *c)
{
	struct repository_step step = {.action = DELTA_GET_RECEIPT, .delta = c->delta};
	const struct repository_delta *r = &step.delta;
	int rc = operation_step(&c->op, &step);

	if (rc < 0 || !step.is_found || r->reader_time == c->standby.clock)
		return rc;
	c->standby.progress = (struct site_progress){.term = r->term,
						     .chain = r->chain,
						     .number = r->number,
						     .time = r->time,
						     .waited = r->is_waiting ? r->reader_time : 0};
	c->standby.clock = r->reader_time;
	c->standby.received = clock_boottime();
	return 0;
}

/* Reads the standby's last report. Requests a backup if the standby keeps waiting for a delta that was sent (D6). */
static int read_standby(struct chain *c)
{
	const struct site_progress before = c->standby.progress, *now = &c->standby.progress;
	struct task *t = &c->sender->task;
	int rc = task_call(t, standby_cb, &c->standby);

	if (rc == 0 && !c->standby.has_heartbeats)
		rc = read_receipt(c);
	if (rc < 0)
		return rc;
	if (now->chain != before.chain || now->number != before.number)
		c->standby.waits = 0;
	if (!now->waited)
		return !before.waited && now->chain == before.chain && now->number > before.number
			       ? task_call(t, repaired_cb, NULL)
			       : 0;
	if (now->waited == before.waited || (now->chain == c->delta.chain && now->number == c->delta.number))
		return 0;
	return ++c->standby.waits == WAITS_MAX ? task_call(t, want_repair_cb, NULL) : 0;
}

/* Fills in the number, the times and the disk sizes of the next delta. `reader_time` is a lower bound for the mark's
 * time on the standby's clock, because that clock was read before its report arrived (D5). */
static void describe_delta(struct chain *c)
{
	struct repository_delta *d = &c->delta;
	usec_t elapsed = c->begun - c->standby.received;

	CHECK(c->mark.wall > d->time);        /* D4: times rise within a chain */
	CHECK(c->mark.n_disks == c->n_disks); /* D1: a chain has the disks of its base */
	d->number++;
	d->time = c->mark.wall;
	d->reader_time = c->standby.received ? c->standby.clock + elapsed - elapsed / DRIFT_SHARE : 0;
	for (size_t i = 0, at = 0; i < c->n_disks; i++)
		at += (size_t)snprintf(d->sizes + at, sizeof d->sizes - at, "%" PRIu64 " ", c->mark.disks[i].size);
}

/* Uploads the delta. With heartbeats, an empty delta is skipped unless it announces a new backup or size (H2). */
static int store_delta(struct chain *c)
{
	bool may_skip = c->standby.has_heartbeats && strcmp(c->delta.newest, c->stored.newest) == 0 &&
			strcmp(c->delta.sizes, c->stored.sizes) == 0;
	struct repository_step step = {.action = may_skip ? DELTA_SEND_CHANGES : DELTA_SEND, .delta = c->delta};
	int rc;

	CHECK(c->delta.number > c->stored.number); /* D2: a stored delta's number is never used again */
	rc = operation_step(&c->op, &step);

	if (rc == 0 && may_skip && step.delta.bytes == 0) {
		rc = task_call(&c->sender->task, skip_cb, c);
		if (rc < 0 || c->is_idle)
			return rc;
		step.action = DELTA_SEND;
		rc = operation_step(&c->op, &step);
	}
	if (rc < 0)
		return rc;
	c->stored = c->delta;
	c->sender->sent = c->delta.number;
	return 0;
}

/* Passes the views of the last mark to kedge-backup, and uploads their changes as the next delta. */
static int send_delta(struct chain *c)
{
	int rc = 0;

	describe_delta(c);
	c->request.follows = c->mark.id;
	for (size_t i = 0; rc == 0 && i < c->n_disks; i++) {
		const struct mark_view *view = &c->mark.views[0][i];
		struct repository_disk disk = {
			.is_view = true, .is_blank = c->sender->skipped >> i & 1, .bytes = c->mark.disks[i].size};

		if (!disk.is_blank)
			memcpy(c->request.bases[0][i].token, view->token, sizeof view->token);
		operation_disk_name(i, disk.name);
		rc = operation_send(&c->op, &repository_disk_type, &disk, disk.is_blank ? -1 : view->fd);
	}
	close_views(&c->mark);
	return rc < 0 ? rc : store_delta(c);
}

/* Deletes up to EXPIRES_AT_ONCE deltas that are no longer needed (D7). @expired counts the chain's deleted deltas. */
static int expire(struct chain *c, uint64_t *expired)
{
	struct repository_step step = {
		.action = DELTA_EXPIRE, .delta = {.chain = c->delta.chain, .number = c->expirable}, .is_found = true};
	int rc = 0;

	for (int i = 0; rc == 0 && step.is_found && i < EXPIRES_AT_ONCE && *expired < c->expirable; i++) {
		rc = operation_step(&c->op, &step);
		*expired += step.is_found;
	}
	return rc;
}

static void sleep_until_due(const struct sender *s, usec_t end)
{
	while (!s->task.control.cancel && !s->is_urgent && clock_boottime() < end)
		(void)usleep(SLEEP_STEP);
}

/* Commits the last mark for the next heartbeat. An idle member's next mark is set to just before a heartbeat. */
static int report_mark(struct chain *c)
{
	const struct repository_delta *d = &c->delta;
	struct command_site_report command = {
		.reporter = SITE_BY_SENDER,
		.report.progress = {d->term, d->chain, d->number, d->time, d->reader_time, .is_idle = c->is_idle}};
	usec_t now = clock_boottime(), period = c->sender->idle_period;
	struct task *t = &c->sender->task;
	struct site_reports reports;
	int rc;

	memcpy(command.vm, t->job.object, sizeof command.vm);
	memcpy(command.uuid, t->spec.source.key.uuid, sizeof command.uuid);
	rc = task_commit_one(t, &command_site_report_type, &command);
	if (rc == 0)
		rc = task_call(t, reports_cb, &reports);
	if (rc == 0 && c->is_idle)
		c->next = now + period - reports.marked % period;
	return rc;
}

static int record_success(struct chain *c)
{
	const struct standby *standby = &c->standby;
	bool has_receipt = !standby->has_heartbeats && standby->progress.term == c->delta.term;
	int rc = standby->has_heartbeats ? report_mark(c) : 0;

	return rc < 0 ? rc : deltas_record(&c->sender->task, 0, has_receipt ? standby->progress.time : 0, "");
}

/* Marks the disks and sends one delta. Returns 0 if the chain can continue, even if no mark was possible. */
static int send_next(struct chain *c)
{
	struct task *t = &c->sender->task;
	int rc = read_standby(c);

	c->is_begun = c->is_done = c->is_idle = false;
	if (rc == 0)
		rc = task_call(t, mark_cb, c);
	if (rc == 0)
		rc = send_delta(c);
	close_views(&c->mark);
	if (rc == 0 && record_success(c) < 0)
		log_debug("%s: lag not recorded: %s", t->job.object, t->error.text);
	if (rc != -EBUSY)
		return rc;
	record_error(t);
	c->sender->is_urgent = false;
	return 0;
}

/* Writes the head, which names the chain and its base, once per chain and only if @is_due. The head has a fixed name,
 * so chains that keep failing before their first delta must not overwrite it. */
static int put_head(struct chain *c, bool is_due)
{
	struct repository_step step = {.action = DELTA_PUT_HEAD, .delta = c->head};

	if (!is_due || !c->head.chain)
		return 0;
	c->head.chain = 0;
	return operation_step(&c->op, &step);
}

/* Waits for a base backup, starts kedge-backup, and commits the number of the new chain (D1). */
static int begin_chain(struct chain *c)
{
	struct task *t = &c->sender->task;
	int rc = task_call(t, base_cb, c);

	if (rc == 0)
		rc = operation_open(&c->op);
	if (rc == 0)
		rc = operation_await_ready(&c->op);
	if (rc == 0)
		rc = task_call(t, set_chain_cb, &c->delta.chain);
	if (rc == 0)
		rc = deltas_record(t, c->delta.chain, 0, NULL);
	c->head = c->delta;
	return rc;
}

/* Sends one chain of deltas until an error ends it, and records that error. @c still holds the previous chain. */
static void run_chain(struct sender *s, struct chain *c)
{
	struct task *t = &s->task;
	bool has_failed_early = c->sender && !c->stored.number;
	uint64_t expired = 0;
	int rc;

	*c = (struct chain){
		.sender = s,
		.op = {.task = t, .request = {.operation = REPOSITORY_DELTAS, .patience_sec = DELTAS_PATIENCE_SEC}},
		.request = {.n_readers = 1, .tracks_sectors = true}};
	rc = begin_chain(c);
	if (rc == 0)
		rc = put_head(c, !has_failed_early);
	while (rc == 0) {
		c->next = clock_boottime() + s->period;
		rc = send_next(c);
		if (rc == 0)
			rc = put_head(c, c->stored.number > 0);
		if (rc == 0)
			rc = expire(c, &expired);
		if (rc == 0)
			sleep_until_due(s, c->next);
	}
	operation_close(&c->op);
	if (task_call(t, set_chain_cb, &(uint64_t){0}) == 0)
		record_error(t);
}

void sender_run(struct task *t)
{
	struct chain *c = xcalloc(1, sizeof *c);

	do
		run_chain(CONTAINER_OF(t, struct sender, task), c);
	while (task_sleep(t, RESTART_AFTER) == 0);
	free(c);
}

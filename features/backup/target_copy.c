/* SPDX-License-Identifier: Apache-2.0
 * The job that copies the repositories on one target to another (B30).
 *
 * For each repository, the job claims the destination's row, and connects a sending and a receiving kedge-backup. It
 * then commits the source's state to that row, and verifies that the copy has every point of that state. A backup that
 * claims the destination ends the copy. A prune of the source can make the verification fail; the copy is then
 * repeated. Repositories without a row, such as those of a lost cluster, are copied and verified without a state.
 *
 * Nothing is deleted on either target, and only missing files are sent. So an attempt continues the previous one, and a
 * later job adds the newer points. One repository's failure does not stop the others. */
#include "features/backup/target_changes.h"

#include "store/backups/backup_watch.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

static constexpr usec_t POLL_EVERY = 20 * USEC_PER_MS;
static constexpr usec_t CHECK_OWNER_EVERY = 500 * USEC_PER_MS;
static constexpr unsigned OUTAGES_MAX = 3; /* repositories in a row that fail temporarily, and so end an attempt */

struct copy {
	struct task *task;
	char to[NAME_BYTES_MAX], cluster[UUID_BYTES];
	struct target_rows from; /* with the repositories that have no row at the end */
	size_t n_recorded;
	uint64_t done_bytes; /* of the finished repositories */
	unsigned failures, outages;
	bool may_retry;
	struct err first_error;
};

/* The copy of one repository. The task's repository is the destination. */
struct pass {
	struct copy *copy;
	bool is_recorded;
	struct task reader; /* has the source, and the sender's error and progress; it has no thread of its own */
	struct operation sender, receiver;
};

/* ---- the two processes ---- */

/* Fails for good if another operation has claimed the copy. A retry would depose that one, which may be a backup. */
static int check_owner(struct task *t)
{
	struct store_repository row;
	int rc = repository_row(t, &row);

	return rc < 0 || row.gen == t->gen ? rc
					   : err_set(&t->error, -EINVAL, "a backup or a prune has taken over the copy");
}

/* One of the two processes, while it is supervised. */
struct side {
	struct operation *op;
	usec_t heard_at;
	int rc;
};

/* Handles the messages of @side. Returns false if it hangs, or has ended without a result. */
static bool poll_side(struct side *side)
{
	if (!side->op->is_over)
		side->rc = operation_poll(side->op, &side->heard_at);
	return side->rc == 0 || side->op->is_over;
}

/* Returns the outcome of the transfer, and gives the task the error of the process that has failed first. */
static int judge_sides(struct pass *p, int sent, int received)
{
	uint32_t sender = p->sender.result.outcome;

	if (received < 0 && p->receiver.result.outcome != REPOSITORY_ABANDONED)
		return received;
	if (p->receiver.is_over && received == 0 && sender == REPOSITORY_DAMAGED)
		return 0; /* the damaged files were copied too */
	if (sent < 0)
		p->copy->task->error = p->reader.error;
	return sender == REPOSITORY_ABANDONED || (sent == 0 && received < 0) ? -EAGAIN : sent;
}

/* Supervises both processes until they have reported their results. A process that fails closes the socket, which ends
 * the other one. */
static int supervise(struct pass *p)
{
	struct task *t = p->copy->task;
	struct side sender = {&p->sender, clock_boottime(), 0}, receiver = {&p->receiver, clock_boottime(), 0};
	usec_t next_check = 0;
	int rc = 0;

	while (rc == 0 && poll_side(&sender) && poll_side(&receiver) && !(p->sender.is_over && p->receiver.is_over)) {
		t->control.done = p->copy->done_bytes + p->reader.control.done;
		if (t->control.total < t->control.done)
			t->control.total = t->control.done;
		if (p->is_recorded && clock_boottime() >= next_check) {
			next_check = clock_boottime() + CHECK_OWNER_EVERY;
			rc = check_owner(t);
		}
		if (rc == 0)
			rc = task_sleep(t, POLL_EVERY);
	}
	return rc < 0 ? rc : judge_sides(p, sender.rc, receiver.rc);
}

static int start_side(struct operation *op, int socket)
{
	int rc = operation_open(op);

	return rc < 0 ? rc : operation_send(op, &repository_start_type, &(struct repository_point){0}, socket);
}

static int transfer(struct pass *p)
{
	struct task *t = p->copy->task;
	int sockets[2], rc;

	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, sockets) < 0)
		return err_set(&t->error, -EAGAIN, "create a socket: %s", strerror(errno));
	rc = start_side(&p->sender, sockets[0]);
	if (rc < 0)
		t->error = p->reader.error;
	else
		rc = start_side(&p->receiver, sockets[1]);
	(void)close(sockets[0]);
	(void)close(sockets[1]);
	return rc < 0 ? rc : supervise(p);
}

/* ---- the destination's row ---- */

struct record {
	const struct pass *pass;
	struct buf commands;
};

/* Encodes the commands that give the destination the source's state and hold. The state of rotated disks may describe
 * another disk, so their copy gets none, and adopts its points. The base is left out: it tells the rows that a backup
 * has written from those of a copy. */
static int record_cb(struct task *t, void *arg)
{
	struct record *record = arg;
	const struct operation *sender = &record->pass->sender;
	struct command_backup_commit commit = {.key = t->spec.source.key,
					       .gen = t->gen,
					       .revision = record->pass->receiver.row.revision,
					       .points = sender->row.points,
					       .newest = sender->row.newest,
					       .stored_bytes = sender->row.stored_bytes};
	struct store_watch watch;

	if (!record->pass->copy->from.is_rotated)
		commit.state = sender->request.state;
	memcpy(commit.newest_point, sender->row.newest_point, sizeof commit.newest_point);
	message_encode(&command_backup_commit_type, &commit, &record->commands);
	store_watch_load(t->backups->config.store, &sender->row.key, &watch);
	watch.key = commit.key;
	if (watch.n_disks > 0)
		store_watch_encode(&watch, "", &record->commands);
	return 0;
}

static int record_state(const struct pass *p)
{
	struct record record = {.pass = p};
	int rc = task_call(p->copy->task, record_cb, &record);

	if (rc == 0)
		rc = task_commit(p->copy->task, &record.commands);
	buf_free(&record.commands);
	return rc;
}

/* Refuses a destination that has backups of its own, or is about to get them. A claim would stop such a backup. */
static int check_unused_cb(struct task *t, void *ret_row)
{
	struct backups *b = t->backups;
	struct store_repository *row = ret_row;

	(void)store_repository(b->config.store, &t->spec.source.key, row);
	backup_plan_refresh(&b->plan, b->config.store, b->config.node);
	if (!row->base[0] && !backup_plan_duty(&b->plan, &row->key))
		return 0;
	return err_set(&t->error, -EINVAL,
		       "%s has its own backups of it, or a policy for it; copy to a target that is unused",
		       row->key.target);
}

/* Claims the destination's row. Returns 1 instead if an earlier attempt of this job has completed the copy. */
static int claim(struct task *t)
{
	struct store_repository row;
	int rc = task_call(t, check_unused_cb, &row);

	return rc < 0 ? rc : row.sampled >= t->job.created ? 1 : repository_claim(t);
}

/* Verifies that the copy has all points with all their blobs. The sender has checked the data as it read it. */
static int verify(struct pass *p)
{
	struct task *t = p->copy->task;
	struct operation op = {.task = t, .request.operation = REPOSITORY_VERIFY};
	struct store_repository source;
	int rc = operation_run(&op);

	operation_close(&op);
	if (rc < 0 && op.result.outcome != REPOSITORY_DAMAGED)
		return rc;
	if (rc < 0 && repository_row(&p->reader, &source) == 0 && p->is_recorded &&
	    source.revision != p->sender.row.revision)
		return err_set(&t->error, -EAGAIN, "its backups were pruned during the copy");
	if (rc == 0 && p->sender.result.outcome != REPOSITORY_DAMAGED) {
		if (p->is_recorded)
			repository_note(t, BACKUP_SAMPLED, "");
		return 0;
	}
	(void)err_set(&t->error, -EINVAL,
		      "its backups on %s are damaged, and so is their copy; see `kedge backup verify`",
		      p->copy->from.target);
	if (p->is_recorded)
		repository_note(t, BACKUP_DAMAGED, t->error.text);
	return -EINVAL;
}

static int copy_repository(struct copy *c, const struct backup_source *from, bool is_recorded)
{
	struct task *t = c->task;
	struct pass *p = xcalloc(1, sizeof *p);
	struct backup_source to = *from;
	int rc;

	*p = (struct pass){
		.copy = c,
		.is_recorded = is_recorded,
		.reader = {.backups = t->backups, .builtin = t->builtin, .site = t->site, .spec.source = *from},
		.sender = {.task = &p->reader,
			   .request = {.operation = REPOSITORY_SEND, .bytes_per_sec = t->spec.bytes_per_sec},
			   .shows_progress = true},
		.receiver = {.task = t,
			     .request = {.operation = REPOSITORY_RECEIVE, .bytes_per_sec = t->spec.bytes_per_sec}}};
	text_fit(to.key.target, sizeof to.key.target, c->to);
	if (is_recorded) /* the new row has the present name in its path */
		to.directory[0] = '\0';
	rc = target_select(t, &to);
	if (rc == 0 && is_recorded)
		rc = claim(t);
	if (rc == 0)
		rc = transfer(p);
	if (rc == 0 && is_recorded)
		rc = record_state(p);
	operation_close(&p->sender);
	operation_close(&p->receiver);
	if (rc == 0)
		rc = verify(p);
	if (!is_recorded && p->sender.result.outcome == REPOSITORY_NOT_FOUND) {
		task_warn(t, "a directory of %s holds no repository, and was left out", from->vm);
		rc = 0;
	}
	free(p);
	return rc < 0 ? rc : 0;
}

/* ---- all repositories ---- */

/* Lists the directories below @path on the source, and leaves them in @ret, which the caller closes. */
static int browse(struct copy *c, const char *path, struct operation *ret)
{
	struct backup_source source = {.key = repository_key(c->from.target, "")};
	int rc;

	*ret = (struct operation){.task = c->task,
				  .request = {.operation = REPOSITORY_BROWSE, .lists_clusters = !path[0]},
				  .path = path,
				  .source = &source};
	rc = operation_run(ret);
	ret->source = nullptr;
	return rc;
}

/* Completes c->cluster, which may be the beginning of an ID, and warns of the clusters that are not copied. */
static int choose_cluster(struct copy *c)
{
	const char *wanted = c->task->spec.source.cluster, *other = nullptr;
	struct operation op;
	size_t matches = 0;
	int rc = browse(c, "", &op);

	for (size_t i = 0; i < op.n_entries; i++) {
		if (strncmp(op.entries[i].name, wanted, strlen(wanted)) != 0)
			other = op.entries[i].name;
		else if (++matches == 1)
			text_fit(c->cluster, sizeof c->cluster, op.entries[i].name);
	}
	if (rc == 0 && matches != 1)
		rc = err_set(
			&c->task->error, -EINVAL,
			"%s has backups of %s cluster %.8s; choose one with --cluster (kedge backup ls --target %s)",
			c->from.target, matches ? "more than one" : "no", wanted, c->from.target);
	if (rc == 0 && other && strcmp(c->cluster, c->task->backups->config.cluster) == 0)
		task_warn(c->task, "the backups of other clusters were not copied; for those, add --cluster %.8s",
			  other);
	operation_close(&op);
	return rc;
}

static bool has_row(const struct copy *c, const struct backup_source *source)
{
	for (const struct target_row *row = c->from.v; row < c->from.v + c->n_recorded; row++)
		if (strcmp(row->source.key.uuid, source->key.uuid) == 0 &&
		    strcmp(backup_source_directory(&row->source), backup_source_directory(source)) == 0)
			return true;
	return false;
}

/* Fills c->from with the rows of the source, and then with the other repositories that the cluster has there. */
static int find_repositories(struct copy *c)
{
	struct operation op = {0};
	int rc = choose_cluster(c);

	if (rc == 0 && strcmp(c->cluster, c->task->backups->config.cluster) == 0)
		rc = target_load_rows(c->task, &c->from);
	for (size_t i = 0; i < c->from.n; i++) /* a row without points may have yet to adopt those on the target */
		if (c->from.v[i].points > 0)
			c->from.v[c->n_recorded++] = c->from.v[i];
	c->from.n = c->n_recorded;
	if (rc == 0)
		rc = browse(c, c->cluster, &op);
	c->from.v = xrealloc(c->from.v, (c->from.n + op.n_entries + 1) * sizeof *c->from.v);
	for (size_t i = 0; i < op.n_entries; i++) {
		struct backup_source source = {.key = repository_key(c->from.target, "")};
		char path[2 * sizeof op.entries[i].name];

		(void)snprintf(path, sizeof path, "%s/%s", c->cluster, op.entries[i].name);
		if (!backup_path_parse(path, &source) || has_row(c, &source))
			continue;
		c->from.v[c->from.n] = (struct target_row){.source = source};
		text_fit(c->from.v[c->from.n++].source.directory, sizeof source.directory,
			 backup_source_directory(&source));
	}
	operation_close(&op);
	return rc;
}

static void note_outcome(struct copy *c, const struct target_row *row, int rc)
{
	c->done_bytes += row->stored_bytes;
	c->outages = rc < 0 && rc != -EINVAL ? c->outages + 1 : 0;
	c->may_retry |= c->outages > 0;
	if (rc < 0 && c->failures++ == 0) {
		c->first_error = c->task->error;
		(void)err_wrap(&c->first_error, rc, "%s", row->source.vm);
	}
}

int target_copy_run(struct task *t)
{
	struct copy c = {.task = t};
	int rc;

	text_fit(c.from.target, sizeof c.from.target, t->spec.source.vm);
	text_fit(c.to, sizeof c.to, t->spec.source.key.target);
	rc = find_repositories(&c);
	for (size_t i = 0; i < c.from.n; i++)
		t->control.total += c.from.v[i].stored_bytes;
	for (size_t i = 0; rc == 0 && i < c.from.n && c.outages < OUTAGES_MAX && !t->control.cancel; i++)
		note_outcome(&c, &c.from.v[i], copy_repository(&c, &c.from.v[i].source, i < c.n_recorded));
	free(c.from.v);
	if (rc < 0 || c.failures == 0)
		return rc;
	t->error = c.first_error;
	return err_wrap(&t->error, c.may_retry ? -EAGAIN : -EINVAL, "%u of %zu repositories have no intact copy",
			c.failures, c.from.n);
}

/* SPDX-License-Identifier: Apache-2.0
 * Starts and supervises kedge-backup, which runs one operation on one repository. The process has no access to the
 * store, so this file also commits the repository's state when the process asks for that.
 * features/backup/repository/protocol.h defines the messages. */
#include "base/helper.h"
#include "features/backup/prune_turns.h"
#include "base/date.h"
#include "features/backup/anomaly.h"
#include "features/backup/internal.h"
#include "features/backup/kinds/backup_target.h"
#include "features/backup/target_changes.h"
#include "store/database/unreadable.h"
#include "base/mask.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define POLL_MS            100
#define EXIT_POLL          (5 * USEC_PER_MS)
#define EXIT_WAIT          (5 * USEC_PER_SEC)
#define CA_BYTES_MAX       (40u << 10)
#define RESULTS_MAX        200000 /* the most points, or directory entries, that one operation may return */
#define QUERY_PATIENCE_SEC 10

void operation_disk_name(size_t i, char ret[NAME_BYTES_MAX])
{
	(void)snprintf(ret, NAME_BYTES_MAX, "vd%c", (int)('a' + i));
}

/* ---- the location ---- */

static const struct backup_source *source_of(const struct operation *op)
{
	return op->source ? op->source : &op->task->spec.source;
}

static void read_secret(struct store *store, const char *kind, const char *name, const char *field, char *ret,
			size_t size)
{
	struct buf stored = {0};
	struct unpack u = {0};

	if (store_resource_part(store, kind, name, RESOURCE_SECRET, &stored))
		(void)store_unpack(&u, &stored);
	(void)unpack_str(unpack_key(u.root, field), ret, size);
	unpack_free(&u);
	buf_free(&stored);
}

static bool load_target(struct store *store, const char *name, struct backup_target_spec *ret)
{
	struct buf spec = {0};
	struct unpack u;

	if (!store_spec_is_readable(store, BACKUP_TARGET_KIND, name) ||
	    !store_spec(store, BACKUP_TARGET_KIND, name, &spec))
		return false;
	(void)store_unpack(&u, &spec);
	note_read(&backup_target_kind, u.root, ret);
	unpack_free(&u);
	buf_free(&spec);
	return true;
}

static bool needs_ownership(const struct operation *op)
{
	return op->request.operation == REPOSITORY_BACKUP || op->request.operation == REPOSITORY_COLLECT ||
	       op->request.operation == REPOSITORY_REPAIR || op->request.operation == REPOSITORY_DESTROY;
}

static enum repository_target type_of(const struct backup_target_spec *target)
{
	if (strcmp(target->type, "s3") == 0)
		return REPOSITORY_S3;
	if (strcmp(target->type, "nfs") == 0)
		return REPOSITORY_NFS;
	if (strcmp(target->type, "smb") == 0)
		return REPOSITORY_SMB;
	return strcmp(target->type, "azure") == 0 ? REPOSITORY_AZURE : REPOSITORY_DIRECTORY;
}

/* Fills in the address, the path and the credentials of the operation's repository, from the spec of its target. Does
 * nothing for the built-in target. */
static int locate(const struct operation *op, struct repository_location *ret)
{
	const struct backups_config *config = &op->task->backups->config;
	const struct backup_source *source = source_of(op);
	struct backup_source named = *source;
	struct backup_target_spec target = {0};
	char own[BACKUP_PATH_BYTES];
	const char *path = op->path ? op->path : own;

	if (store_target_is_builtin(source->key.target))
		return 0;
	if (!load_target(config->store, source->key.target, &target))
		return err_set(&op->task->error, -EINVAL, "backup-target '%s' not found (kedge backup-target ls)",
			       source->key.target);
	if (target.as_of[0] && (needs_ownership(op) || !date_parse_rfc3339(target.as_of, &ret->as_of)))
		return err_set(&op->task->error, -EINVAL, "backup-target '%s' has as-of, and is read-only",
			       source->key.target);
	if (op->row.version) /* the path keeps the VM's name from the repository's creation */
		named = backup_source_of(config->store, config->cluster, &op->row);
	backup_path_format(&named, own);
	ret->target = type_of(&target);
	text_fit(ret->name, sizeof ret->name, source->key.target);
	target_describe_location(config, &target, &op->row, ret);
	memcpy(ret->url, target.path[0] ? target.path : target.url, sizeof ret->url);
	(void)snprintf(ret->path, sizeof ret->path, "%s%s%.300s", target.prefix, target.prefix[0] && path[0] ? "/" : "",
		       path);
	text_fit(ret->region, sizeof ret->region, target.region[0] ? target.region : "us-east-1");
	memcpy(ret->account, target.account, sizeof ret->account);
	memcpy(ret->proxy, config->settings->proxy, sizeof ret->proxy);
	memcpy(ret->no_proxy, config->settings->no_proxy, sizeof ret->no_proxy);
	read_secret(config->store, BACKUP_TARGET_KIND, source->key.target, "key", ret->password, sizeof ret->password);
	read_secret(config->store, "secret", target.secret, "value", ret->secret, sizeof ret->secret);
	/* Strip trailing whitespace from the secret, but only line breaks for SMB: a password may end with a space. */
	for (size_t n = strlen(ret->secret);
	     n > 0 && strchr(ret->target == REPOSITORY_SMB ? "\r\n" : " \t\r\n\v\f", ret->secret[n - 1]); n--)
		ret->secret[n - 1] = '\0';
	return 0;
}

struct preparation {
	struct operation *op;
	struct repository_location location;
};

/* Loads the store's row for @source, and returns false if there is none. A row with the same key but another path does
 * not count. @source is then an older repository, which the VM had under a former name before the target was defined
 * again. */
static bool load_row(const struct backups_config *config, const struct backup_source *source,
		     struct store_repository *ret)
{
	struct backup_source recorded;

	if (strcmp(source->cluster, config->cluster) != 0 || !store_repository(config->store, &source->key, ret))
		return false;
	recorded = backup_source_of(config->store, config->cluster, ret);
	if (!source->directory[0] || strcmp(source->directory, backup_source_directory(&recorded)) == 0)
		return true;
	*ret = (struct store_repository){.key = source->key};
	return false;
}

/* Returns whether the operation should use lookup files (B24). REPOSITORY_SHOW uses them only for an instant restore.
 * Before other restores it loads the index, which reveals an incomplete point early. */
static bool wants_lookup(const struct operation *op)
{
	const struct task *t = op->task;

	return !store_target_is_builtin(t->spec.source.key.target) &&
	       (op->request.operation != REPOSITORY_SHOW || t->spec.instant);
}

/* Completes the request and the location in the struct preparation @arg from the store. Returns -EAGAIN if the task has
 * lost the ownership that it needs (B9), or would delete data that an instant restore reads (R10). */
static int prepare_cb(struct task *t, void *arg)
{
	const struct backups_config *config = &t->backups->config;
	struct preparation *preparation = arg;
	struct operation *op = preparation->op;
	const struct backup_source *source = source_of(op);
	struct store_watch watch;

	if (!op->path && load_row(config, source, &op->row))
		store_repository_state(config->store, &source->key, &op->state, &op->tokens);
	if (needs_ownership(op) && op->row.gen != t->gen)
		return err_set(&t->error, -EAGAIN, "another node has taken over the repository");
	if ((op->request.operation == REPOSITORY_COLLECT || op->request.operation == REPOSITORY_DESTROY) &&
	    instant_check_pin(t->backups, &source->key, &t->error) < 0)
		return -EAGAIN;
	op->request.generation = op->copies ? t->gen : op->row.gen;
	store_watch_load(config->store, &source->key, &watch);
	op->request.held_before = watch.held_before;
	if (store_has_isolated(config->store, source->vm, source->key.uuid)) /* an isolated VM keeps all points */
		op->request.keep = (struct repository_keep){0};
	if (op->request.operation == REPOSITORY_COLLECT)
		op->request.deltas_before = t->backups->site_ops->first_chain(t->backups, source);
	if (store_level(config->store) >= FEATURE_MANY_POINTS)
		op->request.many_points = REPOSITORY_MANY_POINTS;
	op->request.wants_digests = true;
	op->request.wants_lookup = wants_lookup(op);
	op->request.shares_link = t->backups->site_ops->must_share_link(t);
	if (source->cluster[0] && strcmp(source->cluster, config->cluster) != 0)
		text_fit(op->request.reader, sizeof op->request.reader, config->cluster);
	op->request.revision = op->row.revision;
	op->request.state = (struct message_bin){op->state.data, op->state.len};
	return locate(op, &preparation->location);
}

/* ---- the process ---- */

/* Starts the kedge-backup process. It inherits no descriptors, and of the environment only KEDGE_MANAGED, which
 * indicates the service's sandbox. */
static int spawn(struct operation *op, struct err *e)
{
	const struct helper_spec spec = {.program = REPOSITORY_PROGRAM,
					 .variable = getenv("KEDGE_MANAGED") ? "KEDGE_MANAGED=1" : NULL};
	struct helper backup = {.socket = -1};
	int rc = helper_start(&spec, &backup, e);

	op->pid = backup.pid;
	op->socket = backup.socket;
	return rc;
}

/* Waits up to EXIT_WAIT for the process to exit, and returns whether it has. */
static bool await_exit(struct operation *op)
{
	for (usec_t end = clock_boottime() + EXIT_WAIT; clock_boottime() < end && !op->task->backups->is_closing;
	     (void)usleep(EXIT_POLL))
		if (helper_reap(&op->pid))
			return true;
	return false;
}

/* Closing the socket asks the process to remove its repository lock and exit. A process that survives even SIGKILL is
 * stuck in the kernel. It will execute no more code, so it can be left behind. */
void operation_close(struct operation *op)
{
	if (op->pid > 0) {
		(void)close(op->socket);
		if (!await_exit(op)) {
			helper_signal(op->pid, SIGKILL);
			(void)await_exit(op);
		}
	}
	for (size_t i = 0; i < op->n_files; i++)
		(void)close(op->files[i].fd);
	free(op->points);
	free(op->entries);
	buf_free(&op->state);
	buf_free(&op->tokens);
	*op = (struct operation){.task = op->task, .row = op->row, .result = op->result};
}

/* ---- messages ---- */

/* Sending to a process that has exited is not an error here: the next receive reads its result, which has the
 * reason. */
int operation_send(struct operation *op, const struct message_type *type, const void *message, int fd)
{
	struct buf encoded = {0};
	int rc;

	message_encode(type, message, &encoded);
	for (usec_t end = clock_boottime() + REPOSITORY_HANG_TIMEOUT;;) {
		rc = fdpass_send(op->socket, encoded.data, encoded.len, fd);
		if (rc != -EAGAIN || op->task->control.cancel || clock_boottime() >= end)
			break;
		(void)poll(&(struct pollfd){.fd = op->socket, .events = POLLOUT}, 1, POLL_MS);
	}
	buf_free(&encoded);
	if (rc == 0 || rc == -EPIPE || rc == -ECONNRESET)
		return 0;
	return err_set(&op->task->error, -EAGAIN, "send a message to " REPOSITORY_PROGRAM ": %s", strerror(-rc));
}

struct entry {
	const struct repository_commit *request;
	struct buf commands;
};

/* Checks the new point for signs of ransomware, and appends the updated record to the commands in the struct entry
 * @arg. A hold thus commits together with the point, and no prune can come in between. If the repository has points
 * from before the check was enabled, the first checked backup is judged too, because those points need the same
 * protection. */
static int watch_cb(struct task *t, void *arg)
{
	struct store *store = t->backups->config.store;
	struct entry *entry = arg;
	const struct message_bin *changes = &entry->request->changes;
	struct repository_change disks[VM_DISKS_MAX];
	size_t n = changes->n / sizeof *disks;
	struct store_watch w;

	if (!t->rules.hold_unusual || changes->n > sizeof disks)
		return 0;
	memcpy(disks, changes->p, changes->n);
	store_watch_load(store, &t->spec.source.key, &w);
	if (w.n_disks == 0 && entry->request->points > 0)
		w.n_disks = (uint32_t)n;
	if (anomaly_observe(&w, entry->request->number, t->control.point_time, disks, n))
		store_watch_encode(&w, "", &entry->commands);
	return 0;
}

/* Commits the repository state that kedge-backup has sent (B10), and tells the process whether that succeeded. */
static int commit(struct operation *op, const struct repository_commit *request)
{
	struct task *t = op->task;
	struct command_backup_commit command = {.key = t->spec.source.key,
						.gen = t->gen,
						.revision = request->revision,
						.state = request->state,
						.points = request->points,
						.newest = request->newest_time,
						.stored_bytes = request->stored_bytes};
	struct repository_answer answer = {0};
	struct entry entry = {.request = request};

	memcpy(command.newest_point, request->newest, sizeof command.newest_point);
	if (request->base[0] && op->request.operation == REPOSITORY_BACKUP) {
		memcpy(command.base, request->base, sizeof command.base);
		command.tokens = (struct message_bin){op->tokens.data, op->tokens.len};
		command.is_full = op->is_full;
	}
	message_encode(&command_backup_commit_type, &command, &entry.commands);
	if (needs_ownership(op) && request->state.n <= REPOSITORY_STATE_BYTES_MAX &&
	    (request->changes.n == 0 || task_call(t, watch_cb, &entry) == 0))
		answer.committed = task_commit(t, &entry.commands) == 0;
	buf_free(&entry.commands);
	answer.must_yield = prune_must_give_way(t);
	return operation_send(op, &repository_answer_type, &answer, -1);
}

/* Converts the result of kedge-backup to a return code: 0, -EAGAIN if a retry may help, or -EINVAL. */
static int handle_result(struct operation *op)
{
	uint32_t outcome = op->result.outcome;
	bool is_transient = outcome == REPOSITORY_RETRY || outcome == REPOSITORY_LOCKED ||
			    outcome == REPOSITORY_DEPOSED || outcome == REPOSITORY_NEEDS_FULL ||
			    outcome == REPOSITORY_NO_COPY;

	op->is_over = true;
	mask_text(op->result.error, ""); /* the message may quote an external server */
	if (outcome == REPOSITORY_OK)
		return 0;
	return err_set(&op->task->error, is_transient ? -EAGAIN : -EINVAL, "%s", op->result.error);
}

union incoming {
	struct repository_ready ready;
	struct repository_progress progress;
	struct repository_point point;
	struct repository_entry entry;
	struct repository_disk disk;
	struct repository_file file;
	struct repository_commit commit;
	struct repository_result result;
	struct repository_step step;
};

/* Returns whether the caller of @op wants @point. A check of the repository sends all points, which nobody needs. */
static bool is_wanted(const struct operation *op, const struct repository_point *point)
{
	if (op->filter)
		return op->filter(op->filter_ctx, point);
	return op->request.operation == REPOSITORY_LIST || op->request.operation == REPOSITORY_SHOW;
}

/* Stores a received point, entry, disk or file in @op. For a file, it takes ownership of @fd and sets it to -1. Returns
 * false if the message exceeds a limit, or is a file without a descriptor. */
static bool store_message(struct operation *op, uint32_t id, const union incoming *m, int *fd)
{
	if (id == REPOSITORY_POINT && !is_wanted(op, &m->point))
		return true;
	if (id == REPOSITORY_POINT && op->n_points < RESULTS_MAX) {
		op->points = xrealloc(op->points, (op->n_points + 1) * sizeof *op->points);
		op->points[op->n_points++] = m->point;
	} else if (id == REPOSITORY_ENTRY && op->n_entries < RESULTS_MAX) {
		op->entries = xrealloc(op->entries, (op->n_entries + 1) * sizeof *op->entries);
		op->entries[op->n_entries++] = m->entry;
	} else if (id == REPOSITORY_DISK && op->n_disks < ARRAY_LEN(op->disks)) {
		op->disks[op->n_disks++] = m->disk;
	} else if (id == REPOSITORY_FILE && op->n_files < ARRAY_LEN(op->files) && *fd >= 0) {
		op->files[op->n_files++] = (struct operation_file){m->file, *fd};
		*fd = -1;
	} else {
		return false;
	}
	return true;
}

static int handle(struct operation *op, uint32_t id, const union incoming *m, int *fd)
{
	switch (id) {
	case REPOSITORY_READY:
		op->ready = m->ready;
		op->is_ready = true;
		return 0;
	case REPOSITORY_PROGRESS:
		if (op->shows_progress) {
			op->task->control.done = m->progress.done;
			op->task->control.total = m->progress.total;
		}
		return 0;
	case REPOSITORY_STEP:
		if (op->step)
			*op->step = m->step;
		op->step = NULL;
		return 0;
	case REPOSITORY_COMMIT:
		return commit(op, &m->commit);
	case REPOSITORY_RESULT:
		op->result = m->result;
		return handle_result(op);
	default:
		return store_message(op, id, m, fd)
			       ? 0
			       : err_set(&op->task->error, -EINVAL, "the repository exceeds a limit");
	}
}

static int dispatch(struct operation *op, const uint8_t *p, size_t n, int *fd)
{
	static const struct message_type *const types[] = {
		&repository_ready_type,  &repository_progress_type, &repository_point_type,
		&repository_entry_type,  &repository_disk_type,     &repository_file_type,
		&repository_commit_type, &repository_result_type,   &repository_step_type};
	union incoming m;
	uint32_t id;

	for (size_t i = 0; i < ARRAY_LEN(types) && message_id(p, n, &id) == 0; i++)
		if (types[i]->id == id && message_decode(types[i], p, n, &m, NULL) == 0)
			return handle(op, id, &m, fd);
	return err_set(&op->task->error, -EAGAIN, REPOSITORY_PROGRAM " sent a malformed message");
}

/* Waits for the next message. Fails if the task is cancelled, or after REPOSITORY_HANG_TIMEOUT. A ready export has no
 * timeout, because it is silent while it has no client. */
static int await_message(const struct operation *op)
{
	bool may_idle = op->request.operation == REPOSITORY_EXPORT && op->is_ready;

	for (usec_t end = clock_boottime() + REPOSITORY_HANG_TIMEOUT; may_idle || clock_boottime() < end;) {
		if (op->task->control.cancel)
			return task_cancelled(op->task);
		if (poll(&(struct pollfd){.fd = op->socket, .events = POLLIN}, 1, POLL_MS) > 0)
			return 0;
	}
	return err_set(&op->task->error, -EAGAIN, "the target does not respond");
}

static int receive(struct operation *op)
{
	uint8_t message[REPOSITORY_MESSAGE_BYTES_MAX];
	int fd = -1, rc = await_message(op);
	size_t n = 0;

	if (rc < 0)
		return rc;
	rc = fdpass_recv_any(op->socket, message, sizeof message, &n, &fd);
	if (rc == -ECONNRESET) /* comes once, before the result, if the process exited with unread messages */
		rc = fdpass_recv_any(op->socket, message, sizeof message, &n, &fd);
	if (rc < 0)
		return rc == -EAGAIN ? 0
				     : err_set(&op->task->error, -EAGAIN, REPOSITORY_PROGRAM " exited unexpectedly");
	rc = dispatch(op, message, n, &fd);
	if (fd >= 0)
		(void)close(fd);
	return rc;
}

/* ---- running an operation ---- */

/* Creates the parent directory of all caches, and sets the path of this repository's cache in the request. */
static int make_cache(struct operation *op)
{
	const struct backup_source *source = source_of(op);
	char parent[PATH_BYTES_MAX];

	(void)snprintf(parent, sizeof parent, "%.800s/backup", op->task->backups->config.dir);
	if (!op->path)
		(void)snprintf(op->request.cache, sizeof op->request.cache, "%.810s/%s.%s.%s", parent,
			       source->key.target, source->cluster, source->key.uuid);
	return file_make_folder(parent, 0711, &op->task->error) < 0 ? -EAGAIN : 0;
}

int operation_start(struct operation *op, const struct repository_location *location)
{
	int rc = spawn(op, &op->task->error);

	if (rc == 0)
		rc = operation_send(op, &repository_request_type, &op->request, -1);
	return rc < 0 ? rc : operation_send(op, &repository_location_type, location, -1);
}

/* Starts kedge-backup for an external target. For S3 and Azure, it adds the node's extra CA certificates to
 * @location. */
static int start_external(struct operation *op, struct repository_location *location)
{
	const char *ca_file = op->task->backups->config.settings->ca_file;
	struct buf ca = {0};
	int rc = 0;

	if (ca_file[0] && (location->target == REPOSITORY_S3 || location->target == REPOSITORY_AZURE))
		rc = file_read(ca_file, CA_BYTES_MAX, &ca, &op->task->error) < 0 ? -EINVAL : 0;
	location->ca = (struct message_bin){ca.data, ca.len};
	if (rc == 0)
		rc = operation_start(op, location);
	buf_free(&ca);
	return rc;
}

int operation_open(struct operation *op)
{
	struct task *t = op->task;
	bool is_builtin = store_target_is_builtin(t->spec.source.key.target);
	struct preparation preparation = {.op = op};
	int rc = is_builtin && needs_ownership(op) ? t->backups->builtin_ops->place(t) : 0;

	preparation.location.is_awaited = t->deadline != 0;
	if (t->deadline && !op->request.patience_sec)
		op->request.patience_sec = QUERY_PATIENCE_SEC;
	if (rc == 0)
		rc = task_call(t, prepare_cb, &preparation);
	if (rc == 0)
		rc = target_check_disk(op, &preparation.location);
	if (rc == 0)
		rc = make_cache(op);
	if (rc < 0)
		return rc;
	if (!is_builtin)
		return start_external(op, &preparation.location);
	return t->backups->builtin_ops->start(op, needs_ownership(op) || op->copies ||
							  op->request.operation == REPOSITORY_SCRUB);
}

int operation_await_ready(struct operation *op)
{
	int rc = 0;

	while (rc == 0 && !op->is_ready)
		rc = op->is_over ? err_set(&op->task->error, -EAGAIN, REPOSITORY_PROGRAM " ended early") : receive(op);
	return rc;
}

int operation_step(struct operation *op, struct repository_step *step)
{
	int rc = operation_send(op, &repository_step_type, step, -1);

	op->step = step;
	while (rc == 0 && op->step)
		rc = op->is_over ? err_set(&op->task->error, -EAGAIN, REPOSITORY_PROGRAM " ended early") : receive(op);
	op->step = NULL;
	return rc;
}

int operation_poll(struct operation *op, usec_t *heard_at)
{
	int rc = 0;

	while (rc == 0 && !op->is_over && poll(&(struct pollfd){.fd = op->socket, .events = POLLIN}, 1, 0) > 0) {
		*heard_at = clock_boottime();
		rc = receive(op);
	}
	if (rc == 0 && clock_boottime() >= *heard_at + REPOSITORY_HANG_TIMEOUT)
		return err_set(&op->task->error, -EAGAIN, "the target does not respond");
	return rc;
}

int operation_finish(struct operation *op)
{
	int rc = 0;

	while (rc == 0 && !op->is_over)
		rc = receive(op);
	return rc;
}

int operation_run(struct operation *op)
{
	int rc = operation_open(op);

	return rc < 0 ? rc : operation_finish(op);
}

int operation_file(const struct operation *op, const char *name)
{
	for (size_t i = 0; i < op->n_files; i++)
		if (strcmp(op->files[i].file.name, name) == 0)
			return op->files[i].fd;
	return -1;
}

/* SPDX-License-Identifier: Apache-2.0
 * kedge-backup: receives one request, opens its directories, drops its privileges, and runs the operation. */
#include "base/confine.h"
#include "features/backup/repository/copies/copies.h"
#include "features/backup/repository/deltas/deltas.h"
#include "features/backup/repository/internal.h"
#include "features/backup/repository/transfer.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#define NICENESS     10
#define PATIENCE_SEC 60
#define CACHE_TRIES  3

/* Runs IDENTIFY, for which opening the repository is all that there is to do. */
static int identify_run(struct repository *, struct err *)
{
	return 0;
}

/* For each operation: its function, whether it runs as the owner, and whether repository_open() is called first. */
static const struct operation {
	enum repository_operation id;
	int (*run)(struct repository *r, struct err *e);
	bool is_owner, opens;
} operations[] = {
	{REPOSITORY_BACKUP, backup_run, true, true},
	{REPOSITORY_COLLECT, collect_run, true, true},
	{REPOSITORY_REPAIR, verify_run, true, true},
	{REPOSITORY_DESTROY, destroy_run, true, false},
	{REPOSITORY_LIST, list_run, false, true},
	{REPOSITORY_SHOW, show_run, false, true},
	{REPOSITORY_RESTORE, restore_run, false, true},
	{REPOSITORY_VERIFY, verify_run, false, true},
	{REPOSITORY_EXPORT, export_run, false, true},
	{REPOSITORY_PROBE, probe_run, false, false},
	{REPOSITORY_BROWSE, browse_run, false, false},
	{REPOSITORY_MIRROR, mirror_run, true, false},
	{REPOSITORY_SERVE, serve_run, false, false},
	{REPOSITORY_PROTECT, protect_run, false, false},
	{REPOSITORY_SCRUB, scrub_run, false, true},
	{REPOSITORY_COLLECT_DRY_RUN, collect_dry_run, false, true},
	{REPOSITORY_DELTAS, deltas_run, false, true},
	{REPOSITORY_ANNOUNCE, heartbeats_run, false, false},
	{REPOSITORY_LISTEN, heartbeats_run, false, false},
	{REPOSITORY_FETCH_MAP, fetch_map_run, false, true},
	{REPOSITORY_FETCH_ABSENT, fetch_absent_run, false, true},
	{REPOSITORY_FETCH_WANTED, fetch_wanted_run, false, true},
	{REPOSITORY_FIND, find_run, false, false},
	{REPOSITORY_IDENTIFY, identify_run, false, true},
	{REPOSITORY_LABEL, label_run, false, false},
	{REPOSITORY_SEND, send_run, false, true},
	{REPOSITORY_RECEIVE, receive_run, false, false},
};

/* Changes into the directory @path, and gives it to TARGET_USER. With @locks, takes a shared lock until the process
 * exits, which keeps kedged from removing the directory. -ENOENT: kedged has just removed the directory. */
static int enter_directory(const char *path, bool locks)
{
	int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC), rc;
	struct stat st;

	if (fd < 0)
		return -errno;
	if ((locks && flock(fd, LOCK_SH) < 0) || fstat(fd, &st) < 0 || fchdir(fd) < 0 ||
	    (geteuid() == 0 && fchown(fd, TARGET_USER, TARGET_USER) < 0))
		rc = -errno;
	else
		rc = st.st_nlink == 0 ? -ENOENT : 0;
	if (rc < 0 || !locks)
		(void)close(fd);
	return rc;
}

/* Creates the cache directory if needed, and changes into it. Retries if kedged removes the directory meanwhile. */
static int enter_cache(const char *path, bool locks, struct err *e)
{
	int rc = -ENOENT;

	if (path[0] != '/')
		return err_set(e, -EINVAL, "the cache directory '%s' is not an absolute path", path);
	for (int i = 0; i < CACHE_TRIES && rc == -ENOENT; i++) {
		if (file_make_folder(path, 0700, e) < 0)
			return e->code == -ENOSPC ? -ENOSPC : -EIO;
		rc = enter_directory(path, locks);
	}
	return rc < 0 ? err_set(e, -EIO, "cannot use the cache directory %s: %s", path, strerror(-rc)) : 0;
}

/* Opens the request's target. Only a first backup, a probe, LABEL, RECEIVE and ANNOUNCE may create its path. A probe
 * uses the subdirectory ".probe". */
static int open_target(struct repository *r, struct err *e)
{
	struct repository_location *l = &r->location;
	usec_t patience = (r->request.patience_sec ? r->request.patience_sec : PATIENCE_SEC) * USEC_PER_SEC;
	bool is_probe = r->request.operation == REPOSITORY_PROBE;
	bool is_first = r->request.operation == REPOSITORY_RECEIVE || r->request.operation == REPOSITORY_LABEL ||
			(r->request.operation == REPOSITORY_BACKUP &&
			 (!r->state.repository[0] || r->state.config.len > 0 || l->is_prepared));
	size_t n = strlen(l->path);

	if (l->target == REPOSITORY_COPIES)
		return copies_open(r, e);
	if (is_probe &&
	    (size_t)snprintf(l->path + n, sizeof l->path - n, "%s.probe", n ? "/" : "") >= sizeof l->path - n)
		return err_set(e, -EINVAL, "the target's path is too long");
	return target_open(&r->target, l, patience, is_probe || is_first || r->request.operation == REPOSITORY_ANNOUNCE,
			   e);
}

static int perform(const struct operation *op, struct repository *r, struct err *e)
{
	if (r->request.deltas_before)
		deltas_collect(r);
	return op->run(r, e);
}

/* Returns whether @op is time-critical, and so runs at normal CPU priority. */
static bool is_time_critical(const struct operation *op)
{
	return op->run == deltas_run || op->run == heartbeats_run || op->run == fetch_map_run ||
	       op->run == fetch_wanted_run;
}

static int run(struct repository *r, struct err *e)
{
	/* NFS keeps the right to bind low ports, because most servers accept only clients with a privileged port. */
	const struct confinement confinement = {.program = REPOSITORY_PROGRAM,
						.id = TARGET_USER,
						.keeps_directory = true,
						.binds_low_ports = r->location.target == REPOSITORY_NFS};
	const struct operation *op = operations;
	int rc;

	while (op->id != r->request.operation)
		if (++op == operations + ARRAY_LEN(operations))
			return err_set(e, -EINVAL, "unknown operation %u: upgrade this node", r->request.operation);
	confine_resources(CONFINE_OOM_JOB, is_time_critical(op) ? 0 : NICENESS, 0);
	r->is_owner = op->is_owner;
	r->result.is_untouched = op->id == REPOSITORY_RESTORE;
	rc = state_decode(&r->request.state, &r->state, e);
	if (rc == 0 && (op->opens || op->is_owner))
		rc = enter_cache(r->request.cache, op->id != REPOSITORY_DESTROY, e);
	if (rc == 0)
		rc = open_target(r, e);
	/* Browsing a directory target keeps its privileges: only root can read the directories above repositories. */
	if (rc == 0 && (op->id != REPOSITORY_BROWSE || r->location.target != REPOSITORY_DIRECTORY))
		rc = confine(&confinement, e);
	if (rc < 0)
		return rc;
	supervisor_watch(r->request.bytes_per_sec, lock_refresh_cb, lock_release_cb, r);
	rc = copies_prepare(r, e);
	if (rc == 0 && op->opens)
		rc = repository_open(r, e);
	return rc < 0 ? rc : perform(op, r, e);
}

static bool receive(const struct message_type *type, struct buf *message, void *ret)
{
	int fd;

	(void)supervisor_receive(message, &fd);
	return message_decode(type, message->data, message->len, ret, NULL) == 0;
}

int main(void)
{
	static struct repository r = {.lock.mutex = PTHREAD_MUTEX_INITIALIZER};
	static struct buf request, location;
	struct err e = {0};
	int type = 0, rc;

	if (getsockopt(STDIN_FILENO, SOL_SOCKET, SO_TYPE, &type, &(socklen_t){sizeof type}) < 0 ||
	    type != SOCK_SEQPACKET) {
		log_error(REPOSITORY_PROGRAM " is started by kedged; see `kedge backup --help`");
		return 2;
	}
	(void)signal(SIGPIPE, SIG_IGN);
	(void)signal(SIGHUP, SIG_IGN); /* `restic unlock` sends SIGHUP to test whether a lock's process exists */
	(void)umask(022);
	if (receive(&repository_request_type, &request, &r.request) &&
	    receive(&repository_location_type, &location, &r.location))
		rc = run(&r, &e);
	else
		rc = err_set(&e, -EINVAL, "invalid request");
	cache_close(r.cache);
	if (rc == 0)
		e.text[0] = '\0';
	e.code = rc;
	r.result.has_damage = copies_have_damage();
	supervisor_exit(&r.result, &e);
}

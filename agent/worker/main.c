/* SPDX-License-Identifier: Apache-2.0
 * kedge-worker: reads one request, drops its privileges, runs the request and reports the outcome. */
#include "agent/worker/internal.h"
#include "features/metrics/worker/remote_write.h"

#include <errno.h>
#include <grp.h>
#include <pwd.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#define CA_BYTES_MAX   (1u << 20)
#define MEMORY_MAX     (1u << 30) /* of each process: a compressed file chooses its own dictionary size */
#define NICENESS       10
#define PROGRESS_EVERY (500 * USEC_PER_MS)

static const struct {
	const char *name;
	int (*run)(const struct worker *w, struct err *e);
} kinds[] = {
	{WORKER_ACME, acme_run},
	{WORKER_LDAP, ldap_run},
	{WORKER_OIDC, oidc_run},
	{WORKER_MAIL, mail_run},
	{WORKER_WEBHOOK, webhook_run},
	{WORKER_IMAGE_DOWNLOAD, download_run},
	{WORKER_DECOMPRESS, decompress_run},
	{WORKER_REMOTE_WRITE, remote_write_run},
	{WORKER_SYSLOG, syslog_run},
};

static void send_report(const struct worker_report *report)
{
	struct buf message = {0};

	message_encode(&worker_report_type, report, &message);
	if (send(STDIN_FILENO, message.data, message.len, MSG_NOSIGNAL) < 0)
		_exit(1); /* kedged is gone */
	buf_free(&message);
}

void worker_progress(uint64_t done, uint64_t total)
{
	static usec_t next;

	if (clock_boottime() < next)
		return;
	next = clock_boottime() + PROGRESS_EVERY;
	send_report(&(struct worker_report){.done = done, .total = total});
}

/* The worker inherits kedged's priorities, but must yield to it and to guests. */
static void limit_resources(void)
{
	FILE *oom = fopen("/proc/self/oom_score_adj", "we");

	if (oom) {
		(void)fputs("1000", oom);
		(void)fclose(oom);
	}
	(void)setpriority(PRIO_PROCESS, 0, NICENESS);
#ifndef KEDGE_SANITIZED
	(void)setrlimit(RLIMIT_DATA, &(struct rlimit){MEMORY_MAX, MEMORY_MAX});
#endif
}

static int drop_privileges(struct err *e)
{
	const struct passwd *user = getpwnam(WORKER_PROGRAM);

	if (!user)
		user = getpwnam("nobody");
	if (!user || user->pw_uid == 0)
		return err_set(e, -EPERM, "create the unprivileged system user " WORKER_PROGRAM);
	if (geteuid() == 0 && (setgroups(0, NULL) < 0 || setgid(user->pw_gid) < 0 || setuid(user->pw_uid) < 0))
		return err_set(e, -EPERM, "switch to user %s: %s", user->pw_name, strerror(errno));
	/* A change of user clears the parent-death signal, so it is set afterwards. */
	if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) < 0 || prctl(PR_SET_DUMPABLE, 0) < 0 ||
	    prctl(PR_SET_PDEATHSIG, SIGKILL) < 0 || chdir("/") < 0)
		return err_set(e, -EPERM, "confine the worker: %s", strerror(errno));
	return 0;
}

static int run(struct worker *w, struct err *e)
{
	const char *ca_file = w->request.settings.ca_file;

	if (ca_file[0] && file_read(ca_file, CA_BYTES_MAX, &w->ca, e) < 0)
		return err_wrap(e, -EIO, "[jobs] ca-file");
	limit_resources();
	if (drop_privileges(e) < 0)
		return -EPERM;
	for (size_t i = 0; i < ARRAY_LEN(kinds); i++)
		if (strcmp(kinds[i].name, w->request.kind) == 0)
			return kinds[i].run(w, e);
	return err_set(e, -ENOTSUP, "the worker does not support '%s': upgrade this node", w->request.kind);
}

int main(void)
{
	static uint8_t message[WORKER_MESSAGE_BYTES_MAX];
	ssize_t n = recv(STDIN_FILENO, message, sizeof message, 0);
	struct worker_report report = {.outcome = WORKER_SUCCEEDED};
	struct worker w = {0};
	struct err e = {0};
	int rc;

	if (n <= 0 || message_decode(&worker_request_type, message, (size_t)n, &w.request, NULL) < 0) {
		log_error(WORKER_PROGRAM " is started by kedged; see `kedge job --help`");
		return 2;
	}
	(void)signal(SIGPIPE, SIG_IGN);
	rc = run(&w, &e);
	if (rc < 0) {
		report.outcome = rc == -EINVAL ? WORKER_FAILED : WORKER_RETRY;
		text_fit(report.error, sizeof report.error, e.text);
	}
	send_report(&report);
	buf_free(&w.ca);
	return rc < 0;
}

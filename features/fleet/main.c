/* SPDX-License-Identifier: Apache-2.0
 * kedge-fleet: serves the sites of a hub, or connects a site to its hub. It has no privileges, listens on no port, and
 * exits when kedged closes the link. */
#include "features/fleet/hub.h"
#include "features/fleet/uplink.h"

#include <errno.h>
#include <grp.h>
#include <pwd.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <unistd.h>

#define NICENESS 10

/* As kedged's child it would inherit kedged's protection from the OOM killer. */
static void limit_resources(void)
{
	FILE *oom = fopen("/proc/self/oom_score_adj", "we");
	struct rlimit files;

	if (oom) {
		(void)fputs("500", oom);
		(void)fclose(oom);
	}
	if (getrlimit(RLIMIT_NOFILE, &files) == 0)
		(void)setrlimit(RLIMIT_NOFILE, &(struct rlimit){files.rlim_max, files.rlim_max});
	(void)setpriority(PRIO_PROCESS, 0, NICENESS);
}

static int drop_privileges(struct err *e)
{
	const struct passwd *user = getpwnam(FLEET_PROGRAM);

	if (!user)
		user = getpwnam("nobody");
	if (!user || user->pw_uid == 0)
		return err_set(e, -EPERM, "create the unprivileged system user " FLEET_PROGRAM);
	if (geteuid() == 0 && (setgroups(0, NULL) < 0 || setgid(user->pw_gid) < 0 || setuid(user->pw_uid) < 0))
		return err_set(e, -EPERM, "switch to user %s: %s", user->pw_name, strerror(errno));
	if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) < 0 || prctl(PR_SET_DUMPABLE, 0) < 0 || chdir("/") < 0)
		return err_set(e, -EPERM, "confine the process: %s", strerror(errno));
	return 0;
}

int main(int argc, char **argv)
{
	struct err e = {0};

	log_setup(LOG_LEVEL_INFO, getenv("JOURNAL_STREAM") != NULL);
	if (argc < 2 || (strcmp(argv[1], "hub") != 0 && strcmp(argv[1], "site") != 0)) {
		log_error(FLEET_PROGRAM " is started by kedged; see `kedge fleet --help`");
		return 2;
	}
	(void)signal(SIGPIPE, SIG_IGN);
	limit_resources();
	if (drop_privileges(&e) < 0) {
		log_error(FLEET_PROGRAM ": %s", e.text);
		return 1;
	}
	if (strcmp(argv[1], "site") == 0)
		uplink_run();
	hub_run();
	return 0;
}

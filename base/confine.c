/* SPDX-License-Identifier: Apache-2.0
 * The helper's side of privilege separation. */
#include "base/confine.h"

#include <errno.h>
#include <grp.h>
#include <linux/capability.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

static int set_ids(uid_t uid, gid_t gid)
{
	return setgid(gid) < 0 || setuid(uid) < 0 ? -errno : 0;
}

int confine_user(uid_t uid, gid_t gid)
{
	return setgroups(0, NULL) < 0 ? -errno : set_ids(uid, gid);
}

static int leave_root(const struct confinement *c, struct err *e)
{
	const struct passwd *user;

	if (c->id && confine_user(c->id, c->id) < 0)
		return err_set(e, -EPERM, "cannot switch to user ID %u: %s", c->id, strerror(errno));
	if (c->id)
		return 0;
	user = getpwnam(c->program);
	if (!user)
		user = getpwnam("nobody");
	if (!user || user->pw_uid == 0)
		return err_set(e, -EPERM, "create the unprivileged system user %s", c->program);
	if ((c->join_groups ? c->join_groups(user) : setgroups(0, NULL)) < 0 || set_ids(user->pw_uid, user->pw_gid) < 0)
		return err_set(e, -EPERM, "switch to user %s: %s", user->pw_name, strerror(errno));
	return 0;
}

static int leave_root_but_for_ports(const struct confinement *c, struct err *e)
{
	struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
	struct __user_cap_data_struct had[_LINUX_CAPABILITY_U32S_3], kept[_LINUX_CAPABILITY_U32S_3] = {{0}};

	if (syscall(SYS_capget, &header, had) < 0 || prctl(PR_SET_KEEPCAPS, 1) < 0)
		return err_set(e, -EPERM, "confine %s: %s", c->program, strerror(errno));
	if (leave_root(c, e) < 0)
		return -EPERM;
	kept[0].permitted = had[0].permitted & 1u << CAP_NET_BIND_SERVICE;
	kept[0].effective = kept[0].permitted;
	if (syscall(SYS_capset, &header, kept) < 0 || prctl(PR_SET_KEEPCAPS, 0) < 0)
		return err_set(e, -EPERM, "confine %s: %s", c->program, strerror(errno));
	return 0;
}

/* A change of user clears the parent-death signal, so it is set afterwards. */
int confine(const struct confinement *c, struct err *e)
{
	pid_t parent = getppid();

	if (geteuid() == 0 && (c->binds_low_ports ? leave_root_but_for_ports(c, e) : leave_root(c, e)) < 0)
		return -EPERM;
	if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) < 0 || prctl(PR_SET_DUMPABLE, 0) < 0 ||
	    prctl(PR_SET_PDEATHSIG, c->death_signal) < 0 || (!c->keeps_directory && chdir("/") < 0))
		return err_set(e, -EPERM, "confine %s: %s", c->program, strerror(errno));
	if (c->death_signal && getppid() != parent)
		return err_set(e, -EPERM, "the parent of %s has exited", c->program);
	return 0;
}

void confine_resources(int oom_score, int niceness, [[maybe_unused]] size_t memory_bytes)
{
	FILE *oom = oom_score ? fopen("/proc/self/oom_score_adj", "we") : NULL;

	if (oom) {
		(void)fprintf(oom, "%d", oom_score);
		(void)fclose(oom);
	}
	if (niceness)
		(void)setpriority(PRIO_PROCESS, 0, niceness);
#ifndef KEDGE_SANITIZED
	if (memory_bytes)
		(void)setrlimit(RLIMIT_DATA, &(struct rlimit){memory_bytes, memory_bytes});
#endif
}

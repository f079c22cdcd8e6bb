/* SPDX-License-Identifier: Apache-2.0
 * How a helper gives up its privileges and its priority. Call these before starting threads. */
#ifndef KEDGE_BASE_CONFINE_H
#define KEDGE_BASE_CONFINE_H

#include "base/err.h"

#include <pwd.h>

#define CONFINE_OOM_SERVER 500  /* others depend on it, but guests matter more */
#define CONFINE_OOM_JOB    1000 /* its work is retried */

struct confinement {
	const char *program; /* also the name of its system user; without that user, it runs as nobody */
	uid_t id;            /* the user and group ID instead; 0: by name */
	int (*join_groups)(const struct passwd *user); /* as setgroups(); NULL: no supplementary groups */
	int death_signal;                              /* sent when the thread that started it exits; 0: none */
	bool keeps_directory;                          /* otherwise it changes to / */
	bool binds_low_ports;                          /* it keeps CAP_NET_BIND_SERVICE */
};

/* Leave root permanently, and forbid new privileges, tracing and core dumps. Every error is -EPERM. */
[[nodiscard]] int confine(const struct confinement *c, struct err *e);

/* Only switch from root to @uid and @gid, without supplementary groups. 0 or a negative errno. */
[[nodiscard]] int confine_user(uid_t uid, gid_t gid);

/* Yield to kedged and to guests. @memory_bytes limits each process. A value of 0 changes nothing. */
void confine_resources(int oom_score, int niceness, size_t memory_bytes);

#endif

/* SPDX-License-Identifier: Apache-2.0
 * Starting the node's other processes, unless a service manager does. */
#ifndef KEDGE_HOST_SPAWN_H
#define KEDGE_HOST_SPAWN_H

#include "base/base.h"

#define SPAWN_OPTIONS_MAX 8

/* [any] Start @program, which lies beside this one, with `--dir @dir` and @options (at most SPAWN_OPTIONS_MAX, then
 * NULL; NULL: none): detached, so that it outlives the agent. A second one of its kind ends by itself. -EACCES, -ENOENT
 * and the like: it cannot be started; -EAGAIN: no process to be had. With KEDGE_MANAGED in the environment systemd does
 * it, as soon as the last one has ended: nothing happens here. */
[[nodiscard]] int spawn_detached(const char *program, const char *dir, const char *const *options, struct err *e);

/* [any] Become @program, with the same arguments. Returns only when that cannot be. */
[[nodiscard]] int spawn_instead(const char *program, const char *dir, const char *const *options, struct err *e);

#endif

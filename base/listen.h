/* SPDX-License-Identifier: Apache-2.0
 * Listening Unix sockets. */
#ifndef KEDGE_BASE_LISTEN_H
#define KEDGE_BASE_LISTEN_H

#include "base/err.h"

/* [any] Replace @path by a socket of @type, as for socket(2). It never has more permissions than @mode, whatever the
 * umask is. Returns its descriptor, close-on-exec, or a negative errno. */
[[nodiscard]] int listen_unix(const char *path, int type, unsigned mode, int backlog, struct err *e);

#endif

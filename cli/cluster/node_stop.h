/* SPDX-License-Identifier: Apache-2.0
 * Stops the processes that belong to a data directory, which may already have been deleted. */
#ifndef KEDGE_CLI_NODE_STOP_H
#define KEDGE_CLI_NODE_STOP_H

#include "base/base.h"

/* [worker] Kill kedged, the guests, the volume engine and the guard of @dir, and wait until they have exited. */
[[nodiscard]] int node_stop(const char *dir, struct err *e);

/* [worker] Before a node is created in @dir: stop the guard and engine of a previous node, whose sockets are gone.
 * PROTO_E_CONFLICT if its kedged or guests are still running; those are killed only by `node reset`. */
[[nodiscard]] int node_stop_leftovers(const char *dir, struct err *e);

#endif

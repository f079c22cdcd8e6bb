/* SPDX-License-Identifier: Apache-2.0
 * The node as a service of systemd, which its package brings. */
#ifndef KEDGE_CLI_SERVICE_H
#define KEDGE_CLI_SERVICE_H

#include "cli/command.h"

/* [any] Does systemd start the node with the folder @dir? */
bool service_has(const char *dir);

#define SERVICE_UNIT_BYTES (NAME_BYTES_MAX + 16)
/* Whether @dir is that of one of several witnesses on this machine, and its unit. */
bool service_witness_unit(const char *dir, char ret[SERVICE_UNIT_BYTES]);

/* [any] The quote to put around @path in a suggested shell command; "" if it needs none. */
const char *service_quote(const char *path);

/* [any] The command that starts it. Returns @ret. */
const char *service_how(const char *dir, char ret[PATH_BYTES_MAX + 32]);

/* [worker] After `init` or `join`: wait until the node that @args name is up in a cluster that agrees. @ret is the
 * cluster's status; rpc_free() in any case. PROTO_E_NOT_YET: not in time. */
[[nodiscard]] int service_wait(const struct args *args, struct rpc_answer *ret, struct err *e);

#endif

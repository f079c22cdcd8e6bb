/* SPDX-License-Identifier: Apache-2.0
 * Refuses a cluster that is older than RELEASE_LOWEST. Only `status` reveals that, so a command asks for it after a
 * refusal, and before a request of which such a cluster would ignore a part. */
#ifndef KEDGE_CLI_RELEASE_H
#define KEDGE_CLI_RELEASE_H

#include "cli/command.h"

/* [worker] Returns the cluster's feature level, or a PROTO_E_*, also if that level is too low. It is asked for once. */
[[nodiscard]] int release_check(const struct args *args, struct err *e);

/* [worker] Refuses @action, which the previous release's command performs itself, in a cluster below @level. */
[[nodiscard]] int release_require(const struct args *args, int level, const char *action, struct err *e);

/* [any] Reports that the cluster is too old, and returns PROTO_E_CONFLICT. */
int release_refuse(struct err *e);

/* [worker] Returns the result @rc of a request, or release_refuse() if the age of the cluster may be its cause. */
[[nodiscard]] int release_explain(const struct args *args, int rc, struct err *e);

#endif

/* SPDX-License-Identifier: Apache-2.0
 * What remains of a deleted volume once its name is free. */
#ifndef KEDGE_CLI_ERASURE_H
#define KEDGE_CLI_ERASURE_H

#include "cli/command.h"

/* Warn of the replicas on absent nodes. With --wait, first wait until the other nodes have erased theirs. */
[[nodiscard]] int erasure_follow(const struct args *args, const char *volume, struct err *e);

#endif

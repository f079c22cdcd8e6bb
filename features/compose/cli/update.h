/* SPDX-License-Identifier: Apache-2.0
 * Imports a stack into the cluster. Errors are PROTO_E_*. */
#ifndef KEDGE_FEATURES_COMPOSE_CLI_UPDATE_H
#define KEDGE_FEATURES_COMPOSE_CLI_UPDATE_H

#include "cli/command.h"
#include "features/compose/compose.h"

/* Before compose_convert(). A stack keeps its address, unless one is given. */
[[nodiscard]] int stack_read_inventory(struct compose *c, const struct args *args, struct err *e);
/* After it. Without --restart, a terminal prompts for the restarts. */
[[nodiscard]] int stack_apply(const struct compose *c, const struct args *args, struct err *e);

#endif

/* SPDX-License-Identifier: Apache-2.0
 * `kedge import --rollout`: a Compose stack as a rollout of a fleet. */
#ifndef KEDGE_COMPOSE_CLI_ROLLOUT_H
#define KEDGE_COMPOSE_CLI_ROLLOUT_H

#include "cli/command.h"
#include "features/compose/compose.h"

/* The address to convert with. For a placeholder in a rollout, it is one that stack_to_rollout() replaces. */
const char *stack_rollout_address(const struct args *args);

/* Apply the converted @c at the hub, or write or print its documents. */
int stack_to_rollout(struct compose *c, const struct args *args, struct err *e);

#endif

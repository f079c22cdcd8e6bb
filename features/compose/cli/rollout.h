/* SPDX-License-Identifier: Apache-2.0
 * `kedge import --rollout`: a Compose stack as a rollout of a fleet. */
#ifndef KEDGE_COMPOSE_CLI_ROLLOUT_H
#define KEDGE_COMPOSE_CLI_ROLLOUT_H

#include "cli/command.h"
#include "features/compose/compose.h"

/* The address to convert with. For a placeholder in a rollout, it is one that stack_to_rollout() replaces. */
const char *stack_rollout_address(const struct args *args);

/* Before the conversion, read the rollout that it replaces, if any, so that the VMs keep their names. */
[[nodiscard]] int stack_read_rollout(struct compose *c, const struct args *args, struct buf *ret, struct err *e);

/* Apply the converted @c at the hub, or write or print its documents. The settings of @old stay. */
[[nodiscard]] int stack_to_rollout(struct compose *c, const struct args *args, const struct buf *old, struct err *e);

/* Write @text as the file @name, and the documents @secrets, if any, as a private one that git ignores. */
#define SECRETS_FILE "secrets.yaml"
[[nodiscard]] int stack_write_files(const char *directory, const char *name, const struct buf *text, json_t *secrets,
				    struct err *e);

#endif

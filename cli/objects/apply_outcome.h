/* SPDX-License-Identifier: Apache-2.0
 * The effects of a change, and the health of what it has changed. */
#ifndef KEDGE_CLI_APPLY_OUTCOME_H
#define KEDGE_CLI_APPLY_OUTCOME_H

#include "cli/command.h"

/* Print the changes and the effects in a @result of apply. */
void print_plan(const struct msgpack_object *result, bool dry_run);
/* Only its effects, except the restarts that the changes have shown. */
void print_effects(const struct msgpack_object *result);

/* Print a @result of apply with `objects`, which has the health of each. */
void print_json_with_health(const struct args *args, const struct msgpack_object *result);
/* Warn of its VMs that waiting does not help, except for what print_plan() and the wait have reported. */
void warn_of_health(const struct args *args, const struct msgpack_object *result, bool has_waited);

/* Wait until the object is ready, or waiting no longer helps. PROTO_E_CONFLICT: it needs a repair. */
int wait_until_ready(const struct args *args, const char *kind, const char *name, struct err *e);
int command_wait_ready(const struct args *args, struct err *e);

#endif

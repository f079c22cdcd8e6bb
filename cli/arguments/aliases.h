/* SPDX-License-Identifier: Apache-2.0
 * Alternative spellings of commands, and suggestions for unknown ones. */
#ifndef KEDGE_CLI_ALIASES_H
#define KEDGE_CLI_ALIASES_H

#include "cli/command.h"

#define RESIZE_HINT "use kedge vm set VM disks.DISK.size=SIZE, or kedge volume set NAME size=SIZE"

/* [any] Rewrite the first words of @args to their canonical form: "vm list" and "list vms" become "vm ls". */
void aliases_resolve(struct args *args);

/* [any] Report that the words of @args are not a command, with the equivalent or the closest match. Returns
 * PROTO_E_INVALID. */
int aliases_suggest(const struct args *args, struct err *e);

/* [any] The option of @c that @typed is probably a misspelling of, or NULL. */
const char *aliases_suggest_option(const struct command *c, const char *typed);

bool aliases_is_add(const char *verb);
bool aliases_is_rm(const char *verb);

#endif

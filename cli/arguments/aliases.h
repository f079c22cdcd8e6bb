/* SPDX-License-Identifier: Apache-2.0
 * Alternative spellings of commands, and suggestions for unknown ones. */
#ifndef KEDGE_CLI_ALIASES_H
#define KEDGE_CLI_ALIASES_H

#include "cli/command.h"

#define RESIZE_HINT "use kedge vm set VM disks.DISK.size=SIZE, or kedge volume set NAME size=SIZE"

/* A released name that was misleading. It keeps working, but only the reference shows it. */
struct former_name {
	const char *command; /* its present words */
	const char *former;  /* the former words of @command, or the former name of @option */
	const char *option;  /* NULL: the command itself was renamed */
};

/* Ends with an empty row. */
extern const struct former_name former_names[];

/* [any] Whether an option of @c has a former name. */
bool aliases_has_former_option(const struct command *c);

/* [any] Returns the present name of the option @name of @c, which is @name unless it was renamed. */
const char *aliases_present_option(const struct command *c, const char *name);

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

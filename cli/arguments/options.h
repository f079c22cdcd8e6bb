/* SPDX-License-Identifier: Apache-2.0
 * Takes the command line apart. */
#ifndef KEDGE_CLI_OPTIONS_H
#define KEDGE_CLI_OPTIONS_H

#include "cli/command.h"

/* A command line as it was typed: options may stand before, between and behind the words. */
struct line {
	bool help, json_errors;
	const char *unknown;  /* an option that no command knows */
	const char *no_value; /* one that stands last and needs a value */
	bool too_many;
};

/* Call it before any other use of options. */
void options_parse(int argc, char **argv, struct args *args, struct line *line);

/* An option of the command line that @c does not accept, or NULL. */
const char *options_refused(const struct command *c);

/* --detach is --no-wait, which overrides --wait. A command that does not list --wait waits by default, and does not
 * see that option. */
void options_settle_waiting(const struct command *c, struct args *args);

/* Does it print a table of objects? Then it accepts --csv. */
bool command_is_list(const struct command *c);

#endif

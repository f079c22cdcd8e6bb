/* SPDX-License-Identifier: Apache-2.0
 * Commands to QEMU's guest agent. */
#ifndef KEDGE_CLI_EXEC_H
#define KEDGE_CLI_EXEC_H

#include "cli/command.h"

#include <jansson.h>

struct guest {
	const char *vm;
	struct net_client *client;
};

/* The value of "return" in the response, which the caller releases. NULL: @e says why. Takes @arguments. */
json_t *ask_guest(const struct guest *g, const char *command, json_t *arguments, struct err *e);

/* Run the words of @args from the second one on, and print the output. Returns the exit code, or a negative error. */
int guest_run(const struct guest *g, const struct args *args, struct err *e);

/* As `kedge vm exec` for a container, but the words follow its entry point, and may be missing. */
int exec_entry_point(const struct args *args, struct err *e);

#endif

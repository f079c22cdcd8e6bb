/* SPDX-License-Identifier: Apache-2.0
 * Waiting for a VM set. */
#ifndef KEDGE_CLI_VM_SET_H
#define KEDGE_CLI_VM_SET_H

#include "cli/command.h"

/* Until all members are ready and updated, with progress on a terminal. Fails if the set is halted or refused. */
int vm_set_wait(const struct args *args, const char *name, struct err *e);

#endif

/* SPDX-License-Identifier: Apache-2.0
 * The commands about CD-ROM drives. */
#ifndef KEDGE_CLI_CDROM_H
#define KEDGE_CLI_CDROM_H

#include "cli/command.h"

int command_vm_insert(const struct args *args, struct err *e);
int command_vm_eject(const struct args *args, struct err *e);

#endif

/* SPDX-License-Identifier: Apache-2.0
 * The command that deletes the backups of a deleted VM. */
#ifndef KEDGE_CLI_BACKUP_RM_H
#define KEDGE_CLI_BACKUP_RM_H

#include "cli/command.h"

int command_backup_rm(const struct args *args, struct err *e);

#endif

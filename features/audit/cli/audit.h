/* SPDX-License-Identifier: Apache-2.0
 * The commands for the audit trail. */
#ifndef KEDGE_CLI_AUDIT_H
#define KEDGE_CLI_AUDIT_H

#include "cli/command.h"

int command_audit_ls(const struct args *args, struct err *e);
int command_audit_verify(const struct args *args, struct err *e);

#endif

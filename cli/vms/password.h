/* SPDX-License-Identifier: Apache-2.0
 * `kedge vm password`, and the files of SSH keys that it shares with `kedge vm create`. */
#ifndef KEDGE_CLI_PASSWORD_H
#define KEDGE_CLI_PASSWORD_H

#include "cli/command.h"

int command_vm_password(const struct args *args, struct err *e);

/* Appends each public key in the file @path to @ret, with its terminator. */
[[nodiscard]] int ssh_keys_read(const char *path, struct buf *ret, struct err *e);

#endif

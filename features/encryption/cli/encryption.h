/* SPDX-License-Identifier: Apache-2.0
 * The commands of encryption at rest. */
#ifndef KEDGE_CLI_ENCRYPTION_H
#define KEDGE_CLI_ENCRYPTION_H

#include "cli/command.h"

int command_encryption_enable(const struct args *args, struct err *e);
int command_encryption_status(const struct args *args, struct err *e);
int command_encryption_rewrap(const struct args *args, struct err *e);
int command_encryption_recovery_key(const struct args *args, struct err *e);
int command_encryption_unlock(const struct args *args, struct err *e);
int command_encryption_decrypt(const struct args *args, struct err *e);
int command_vm_encrypt(const struct args *args, struct err *e);
int command_volume_encrypt(const struct args *args, struct err *e);

/* For kedge join: give the new node in @dir a cached storage key and a recovery slot. */
int encryption_prepare_join(const char *dir, const char *recovery_public_key, struct err *e);
/* Warn unless the new node's providers have wrapped its key. Waits for that if @is_running. */
void encryption_confirm_join(const struct args *args, bool is_running);

int command_key_provider_test(const struct args *args, struct err *e);

#endif

/* SPDX-License-Identifier: Apache-2.0
 * The commands for backups, snapshots, restores and clones. */
#ifndef KEDGE_CLI_BACKUP_H
#define KEDGE_CLI_BACKUP_H

#include "cli/command.h"

/* backup.c: commands that start a job. */
int command_backup_run(const struct args *args, struct err *e);
int command_backup_verify(const struct args *args, struct err *e);
int command_backup_prune(const struct args *args, struct err *e);
int command_backup_drill(const struct args *args, struct err *e);
int command_backup_export(const struct args *args, struct err *e);
int command_restore(const struct args *args, struct err *e);
int command_snapshot_create(const struct args *args, struct err *e);
int command_snapshot_rm(const struct args *args, struct err *e);
int command_snapshot_rollback(const struct args *args, struct err *e);
int command_vm_clone(const struct args *args, struct err *e);

/* backup_show.c */
int command_backup_ls(const struct args *args, struct err *e);
int command_backup_key(const struct args *args, struct err *e);
int command_backup_target_test(const struct args *args, struct err *e);
int command_snapshot_ls(const struct args *args, struct err *e);

/* Call backup.points with --target and --cluster. @vm and @at may be NULL. */
int backup_ask_points(const struct args *args, const char *vm, const char *at, struct rpc_answer *ret, struct err *e);

int command_volume_unlock(const struct args *args, struct err *e);
int command_backup_rm(const struct args *args, struct err *e);

#endif

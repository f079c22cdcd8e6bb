/* SPDX-License-Identifier: Apache-2.0
 * The commands for backups, snapshots, restores and clones. */
#ifndef KEDGE_CLI_BACKUP_H
#define KEDGE_CLI_BACKUP_H

#include "cli/command.h"

struct point {
	char vm[NAME_BYTES_MAX], target[NAME_BYTES_MAX], repository[CELL_BYTES], id[DIGEST_BYTES_MAX], time[32];
	char snapshot[NAME_BYTES_MAX], skipped[CELL_BYTES];
	bool is_renamed; /* only its points have the VM's name */
};

/* The `skipped_disks` of @map, such as "disk video" or "disks video, scratch", or "". */
const char *backup_skipped_text(const struct msgpack_object *map, char ret[CELL_BYTES]);

/* The first word is VM or VM@POINT. */
int backup_find_named_point(const struct args *args, struct point *ret, struct err *e);
#define POINT_ARGS(point) \
	ARG_STR("target", (point)->target), ARG_STR("repository", (point)->repository), ARG_STR("point", (point)->id)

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

/* backup_target.c */
int command_backup_key(const struct args *args, struct err *e);
int command_backup_target_test(const struct args *args, struct err *e);
void backup_print_spaces(const struct args *args);
void backup_print_warnings(const struct msgpack_object *result);

/* backup_show.c */
int command_backup_ls(const struct args *args, struct err *e);
int command_snapshot_ls(const struct args *args, struct err *e);

/* Call backup.points with --target and --cluster. @vm and @at may be NULL. */
int backup_ask_points(const struct args *args, const char *vm, const char *at, struct rpc_answer *ret, struct err *e);

int command_volume_unlock(const struct args *args, struct err *e);
int command_backup_files(const struct args *args, struct err *e);
int command_backup_fetch(const struct args *args, struct err *e);
int command_site_rebuild(const struct args *args, struct err *e);
int command_snapshot_adopt(const struct args *args, struct err *e);
int command_backup_release(const struct args *args, struct err *e);
int command_backup_rm(const struct args *args, struct err *e);

#endif

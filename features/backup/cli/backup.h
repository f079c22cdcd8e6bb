/* SPDX-License-Identifier: Apache-2.0
 * The CLI commands for backups, snapshots, restores and clones. */
#ifndef KEDGE_CLI_BACKUP_H
#define KEDGE_CLI_BACKUP_H

#include "cli/command.h"

/* A restore point, as backup.points describes it. */
struct point {
	char vm[NAME_BYTES_MAX], target[NAME_BYTES_MAX], repository[CELL_BYTES], id[DIGEST_BYTES_MAX], time[32];
	char snapshot[NAME_BYTES_MAX], skipped[CELL_BYTES];
	bool is_renamed; /* another cluster's repository has a former name of the VM in its path */
};

/* Describes the `skipped_disks` of @map in @ret, as "disk video", "disks video, scratch" or "". Returns @ret. */
const char *backup_skipped_text(const struct msgpack_object *map, char ret[CELL_BYTES]);

/* Looks up the restore point that the command's first word names, as VM@POINT, or as VM for the newest point. */
int backup_find_named_point(const struct args *args, struct point *ret, struct err *e);
#define POINT_ARGS(point) \
	ARG_STR("target", (point)->target), ARG_STR("repository", (point)->repository), ARG_STR("point", (point)->id)

/* ---- backup.c: the commands that start a job ---- */
/* Runs `kedge backup run`, which backs up a VM now. */
int command_backup_run(const struct args *args, struct err *e);
/* Runs `kedge backup verify`, which reads and checks all backups of a VM. */
int command_backup_verify(const struct args *args, struct err *e);
/* Runs `kedge backup prune`, which deletes the backups that the retention no longer keeps. */
int command_backup_prune(const struct args *args, struct err *e);
/* Runs `kedge backup drill`, which tests that a VM's newest backup boots. */
int command_backup_drill(const struct args *args, struct err *e);
/* Runs `kedge backup export`, which serves a restore point over NBD. It returns when the export is ready. */
int command_backup_export(const struct args *args, struct err *e);
/* Runs `kedge restore`, which recreates a VM or a volume from a backup. */
int command_restore(const struct args *args, struct err *e);
/* Runs `kedge snapshot create`, which takes a named snapshot of a VM. */
int command_snapshot_create(const struct args *args, struct err *e);
/* Runs `kedge snapshot rm`, which deletes a snapshot by its name, or any restore point by its ID. */
int command_snapshot_rm(const struct args *args, struct err *e);
/* Runs `kedge snapshot rollback`, which returns the disks of a stopped VM to a restore point. */
int command_snapshot_rollback(const struct args *args, struct err *e);
/* Runs `kedge vm clone`, which copies a VM or one of its restore points. With a backup target and no point, it first
 * backs the VM up, and then restores the newest point on that target, which is the one just taken. */
int command_vm_clone(const struct args *args, struct err *e);

/* ---- backup_target.c: the commands and the output for backup targets ---- */
/* Runs `kedge backup key export`, which prints the encryption key of a target. */
int command_backup_key(const struct args *args, struct err *e);
/* Runs `kedge backup-target test`, which checks a target from every node. */
int command_backup_target_test(const struct args *args, struct err *e);
/* Runs `kedge backup-target reset`, which lets backups start again on blank storage. */
int command_backup_target_reset(const struct args *args, struct err *e);
/* Runs `kedge backup-target copy`, which copies all backups to another target. */
int command_backup_target_copy(const struct args *args, struct err *e);
/* Prints the free space of each target. Errors are ignored, because not every caller may read the targets. */
void backup_print_spaces(const struct args *args);
/* Prints each of the `warnings` in a method's @result. */
void backup_print_warnings(const struct msgpack_object *result);

/* ---- backup_show.c: listings ---- */
/* Runs `kedge backup ls`, which lists this cluster's backups, a VM's restore points, or a target's repositories. */
int command_backup_ls(const struct args *args, struct err *e);
/* Runs `kedge snapshot ls`, which lists the snapshots of one VM, or of all. */
int command_snapshot_ls(const struct args *args, struct err *e);

/* Sets @ret if @at could be a time, but is the name of a snapshot of @vm. @where has the options --target and
 * --cluster. */
[[nodiscard]] int backup_names_snapshot(const struct args *where, const char *vm, const char *at, bool *ret,
					struct err *e);
/* Calls backup.points with the options --target and --cluster, and prints its warnings. @vm and @at may be NULL. */
int backup_ask_points(const struct args *args, const char *vm, const char *at, struct rpc_answer *ret, struct err *e);

/* Runs `kedge volume abandon-restore`, which makes a volume usable although its restore is incomplete. */
int command_volume_unlock(const struct args *args, struct err *e);
/* Runs `kedge backup files`, which lists a directory of the guest inside a restore point. */
int command_backup_files(const struct args *args, struct err *e);
/* Runs `kedge backup fetch`, which copies one file out of a restore point. */
int command_backup_fetch(const struct args *args, struct err *e);
/* Runs `kedge site rebuild`, which recreates a lost cluster from its backups. */
int command_site_rebuild(const struct args *args, struct err *e);
/* Runs `kedge backup release`, which lets old backups expire again after an unusual backup has put them on hold. */
int command_backup_release(const struct args *args, struct err *e);
/* Run `kedge backup pause` and `kedge backup resume`, which stop and continue the schedules of policies. */
int command_backup_pause(const struct args *args, struct err *e);
int command_backup_resume(const struct args *args, struct err *e);
/* Runs `kedge backup rm`, which deletes all backups of a deleted VM from one target. */
int command_backup_rm(const struct args *args, struct err *e);

#endif

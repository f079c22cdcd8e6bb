/* SPDX-License-Identifier: Apache-2.0
 * Declares the API methods and the alerts of backups. All functions run on the event loop.
 *
 * A "point" is a restore point: one backup or snapshot. A "subject" is what is backed up: a VM, a volume, an image or
 * the cluster's configuration. A "duty" is a subject and a target that a backup policy connects. A "row" is the store's
 * record of one repository. Functions that return int return 0, or a PROTO_E_* code with its text in @e. */
#ifndef KEDGE_API_BACKUPS_H
#define KEDGE_API_BACKUPS_H

#include "agent/api/requests/methods.h"

struct backup_duty;
struct backup_job;
struct trouble_list;

extern const struct result backup_list_result, backup_key_result, backup_applied_result, backup_release_result;

/* ---- backup_jobs.c, backup_restore.c, backup_rollback.c, dry_run.c: the methods that create jobs ---- */

/* clang-format off */
#define POINT_PARAMS \
	{"target", PARAM_STRING, "the backup target", .required = true}, \
	{"repository", PARAM_STRING, "the point's repository, from backup.points", .required = true}, \
	{"point", PARAM_STRING, "the point's ID, from backup.points", .required = true}
/* clang-format on */

/* Returns whether the request sets `instant`, which starts the VM while its disks are still being restored. */
bool backup_wants_instant(const struct msgpack_object *params);
/* Reads the restore point that POINT_PARAMS name into @ret. Fails with PROTO_E_NOT_FOUND if the caller may not use the
 * point's repository. */
int backup_read_point(struct api *api, const struct msgpack_object *params, struct backup_job *ret, struct err *e);

/* Fills in @ret for the VM in the parameter `name`. Fails unless the VM exists and has disks that can be backed up. */
int backup_read_vm(struct api *api, const struct msgpack_object *params, struct backup_job *ret, struct err *e);

/* Validates the parameters of a method, and fills in @ret, the spec of the job that the method creates. */
typedef int (*job_planner)(struct api *api, const struct msgpack_object *params, struct backup_job *ret, struct err *e);
/* Adds the command that creates a job of @kind to @c, and sets the result to the job's ID. @plan fills in the job's
 * spec. A repeated request gets the ID of its existing job without new checks, because that job may have changed the
 * state since. */
int backup_create_job(struct api *api, const struct msgpack_object *params, const char *kind, job_planner plan,
		      struct change *c, struct err *e);

extern const struct param params_backup_run[], params_backup_verify[], params_backup_prune[], params_backup_drill[],
	params_backup_point[], params_backup_rollback[], params_backup_restore[], params_backup_export[];

/* Handles backup.run: creates a job that backs up a subject, or takes a snapshot of a VM. */
int method_backup_run(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
/* Handles backup.verify: creates a job that checks a repository for damage. */
int method_backup_verify(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
/* Handles backup.prune: creates a job that deletes the restore points that the retention no longer keeps. */
int method_backup_prune(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
/* Handles backup.drill: creates a job that restores a temporary copy of a VM, and tests that the copy boots. */
int method_backup_drill(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
/* Handles backup.restore: creates a job that recreates a VM or a volume from a restore point. */
int method_backup_restore(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
extern const struct param params_backup_clone[];
/* Handles backup.clone: creates a job that copies a VM through the built-in snapshot storage. */
int method_backup_clone(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
/* Checks that the restore point of a rollback fits its VM. Runs on the node that received the request, before the
 * leader handles it. The leader decides alone if the request is repeated, or invalid by this node's state. */
void method_backup_check_rollback(struct api *api, struct request *r);
/* Does what method_backup_prune() does, but needs no confirmation. Only a dry run may call it. */
int backup_try_prune(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
/* Fills in the spec of a prune, without its confirmation. */
int backup_plan_prune(struct api *api, const struct msgpack_object *params, struct backup_job *ret, struct err *e);
/* Handles the dry run of backup.prune: answers with the restore points that the prune would delete. */
void method_backup_prune_dry_run(struct api *api, struct request *r);
/* Handles the dry run of backup.forget: answers with the restore point that would be deleted. */
void method_backup_forget_dry_run(struct api *api, struct request *r);
/* Fills in the spec of a verification or a prune, for the repository that `name` and `target` select. */
int backup_plan_maintenance(struct api *api, const struct msgpack_object *params, struct backup_job *ret,
			    struct err *e);
/* Fills in the spec of a job that deletes one restore point. This cluster must own the repository, and only an admin
 * may delete a snapshot of an isolated VM. */
int backup_plan_forget(struct api *api, const struct msgpack_object *params, struct backup_job *ret, struct err *e);
/* Handles backup.rollback: creates a job that returns the disks of a stopped VM to a restore point. A dry run also
 * accepts a running VM, so that a user need not stop the VM for a rollback that would be refused. */
int method_backup_rollback(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
/* Handles backup.forget: creates a job that deletes one restore point. */
int method_backup_forget(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
/* Handles backup.export: creates a job that serves the disks of a restore point over NBD. */
int method_backup_export(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);

/* ---- backups.c: listings, the export of a target's key, shared checks, and alerts ---- */

extern const struct param params_backup_points[];

/* Handles backup.list: lists this cluster's repositories, and then the scheduled backups that have no repository yet.
 * Returns METHOD_GOES_ON if the listing must continue in the next loop iteration. */
int method_backup_list(struct api *api, const struct msgpack_object *params, struct listing *l, struct err *e);
/* Handles backup.points: lists a subject's restore points, or the repositories on the targets. */
void method_backup_points(struct api *api, struct request *r);
/* Handles backup.export_key: adds the command that records that the target's key was exported. */
int method_backup_key(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
/* Packs the result of backup.export_key, which is the key itself, after the export has been recorded. */
int method_backup_key_applied(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);

/* Copies the optional parameter @key, which must be a valid name, to @ret. Leaves @ret unchanged if @key is absent. */
int backup_read_name(const struct msgpack_object *params, const char *key, char *ret, size_t size, struct err *e);
/* Copies the optional parameter `name` to @ret. It may name any subject, such as "web" or "volume:data"
 * (features/backup/subject.h). */
int backup_read_subject(const struct msgpack_object *params, char ret[NAME_BYTES_MAX], struct err *e);

/* Fails with PROTO_E_NOT_FOUND unless the backup target @name exists. If @name is "", any target is sufficient. */
int backup_check_target(struct api *api, const char *name, struct err *e);
/* Fails if no job may read or replace the disks of @vm: it is an export, a standby, being deleted, or in an instant
 * restore. @action names the refused operation in the error message, such as "roll it back". */
int backup_check_condition(struct api *api, const struct store_vm *vm, const char *action, struct err *e);

/* Adds the alerts about backups, targets, backup policies and instant restores to @l. */
void backups_find_alerts(struct trouble_list *l);
/* Adds an alert for each VM whose file systems may still be frozen after a backup, according to a node's @info. */
void backups_find_unthawed(struct trouble_list *l, const struct peer_node_info *info);

/* ---- backup_health.c: tests of targets, and problems that put backups at risk ---- */

/* Handles backup-target.test: tests the target from every node. */
void method_backup_target_test(struct api *api, struct request *r);
/* Handles backup.probe, which is one node's part in the test of a target. */
void method_backup_probe(struct api *api, struct request *r);
/* Returns whether the backups in repository @row are at risk, and describes the worst problem in @ret. Overdue backups
 * and known damage do not count here, because they have their own alerts. @duty may be NULL. */
bool backup_find_problem(struct api *api, const struct store_repository *row, const struct backup_duty *duty,
			 struct err *ret);
/* Adds the alerts about failing or full targets, policies that match no VM, backups that are at risk or orphaned, and
 * instant restores to @l. */
void backup_health_find_alerts(struct trouble_list *l);

/* ---- backup_destroy.c: deleting a whole repository ---- */

extern const struct param params_backup_destroy[];

/* Handles backup.destroy: creates a job that erases a repository with all its restore points. */
int method_backup_destroy(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);

/* ---- backup_files.c, site_rebuild.c: reading single files from a backup, and rebuilding a site ---- */

extern const struct param params_backup_files[], params_site_rebuild_plan[], params_site_rebuild[];

/* Handles backup.files: lists a directory of the guest inside a restore point. */
void method_backup_files(struct api *api, struct request *r);
/* Handles backup.fetch: reads one chunk of a guest's file from a restore point. */
void method_backup_fetch(struct api *api, struct request *r);
/* Handles site.rebuild_plan: lists what a rebuild would do with each object of the saved configuration. */
void method_site_rebuild_plan(struct api *api, struct request *r);
/* Handles site.rebuild: creates the job that rebuilds a site, or one stack, from backups. */
int method_site_rebuild(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);

/* ---- backup_reports.c: internal methods with which nodes commit the results of their backup work ---- */

/* Handles backup.report: commits the encoded `commands` of a node as one log entry. */
int method_backup_report(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
/* Handles backup.apply: applies `documents`, in one log entry with `commands`, and without checking policies. */
int method_backup_apply(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
/* Handles backup.define: defines the VM of a restore. The VM's boot files, its definition, its isolation and the lock
 * on its disks form one log entry. So the VM never exists with unlocked disks, or without its isolation. */
int method_backup_define(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
/* Packs the result of a node's internal request: the applied log index, which that node then waits to apply too. */
int method_backup_applied(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);
/* Checks that the restored VM @name would take over no existing volume, and adds the request's `commands` to @c. With
 * @is_new, the VM must not exist either. Without this check, applying the document would update the existing VM and
 * attach the existing volumes. */
int backup_begin_definition(struct api *api, const struct msgpack_object *params, const char *name, bool is_new,
			    struct change *c, struct err *e);

/* ---- backup_replace.c: the new disks of an instant rollback (R11) ---- */

/* Handles backup.define for an instant rollback: creates a new volume for each disk that `replace` lists (R11). */
int backup_add_replacements(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
/* Plans the new volumes for the dry run of the instant rollback @job, and reports each replaced disk as an effect. */
int backup_preview_replacements(struct api *api, const struct backup_job *job, struct change *c, struct err *e);

/* ---- backup_holds.c, and the helpers of backup_destroy.c that select repositories ---- */

struct backup_source;

extern const struct param params_backup_release[];

/* Handles backup.release: ends the hold that an unusual backup has caused, so that older backups expire again. */
int method_backup_release(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
/* Reads which repositories a request means, from `name` or `repository`, and from `target`. Members of @ret that stay
 * empty match every repository. */
int backup_read_source(struct api *api, const struct msgpack_object *params, struct backup_source *ret, struct err *e);
/* Returns whether repository @row matches @wanted, which backup_read_source() has filled in. */
bool backup_source_matches(struct api *api, const struct backup_source *wanted, const struct store_repository *row);

/* ---- volume_unlock.c ---- */

extern const struct param params_volume_unlock[];

/* Handles volume.unlock: makes a volume usable although its restore is incomplete. Requires `accept_data_loss`. */
int method_volume_unlock(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);

#endif

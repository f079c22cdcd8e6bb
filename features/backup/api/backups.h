/* SPDX-License-Identifier: Apache-2.0
 * The methods and alerts of backups. Everything is [loop]. */
#ifndef KEDGE_API_BACKUPS_H
#define KEDGE_API_BACKUPS_H

#include "agent/api/requests/methods.h"

struct backup_duty;
struct backup_job;
struct trouble_list;

/* ---- backup_jobs.c: each creates a job ---- */

/* clang-format off */
#define POINT_PARAMS \
	{"target", PARAM_STRING, "the backup target", .required = true, .level = FEATURE_BACKUP}, \
	{"repository", PARAM_STRING, "the point's repository, from backup.points", .required = true}, \
	{"point", PARAM_STRING, "the point's ID, from backup.points", .required = true}
/* clang-format on */

/* Read and authorize those parameters. */
bool backup_wants_instant(const struct msgpack_object *params);
int backup_read_point(struct api *api, const struct msgpack_object *params, struct backup_job *ret, struct err *e);

typedef int (*job_planner)(struct api *api, const struct msgpack_object *params, struct backup_job *ret, struct err *e);
int backup_create_job(struct api *api, const struct msgpack_object *params, const char *kind, job_planner plan,
		      struct change *c, struct err *e);

extern const struct param params_backup_run[], params_backup_verify[], params_backup_prune[], params_backup_drill[],
	params_backup_point[], params_backup_rollback[], params_backup_restore[], params_backup_export[];

int method_backup_run(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_backup_verify(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_backup_prune(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_backup_drill(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_backup_restore(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
extern const struct param params_backup_clone[];
int method_backup_clone(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
void method_backup_check_rollback(struct api *api, struct request *r);
void method_backup_foresee_prune(struct api *api, struct request *r);
void method_backup_foresee_forget(struct api *api, struct request *r);
int backup_plan_maintenance(struct api *api, const struct msgpack_object *params, struct backup_job *ret,
			    struct err *e);
int backup_plan_forget(struct api *api, const struct msgpack_object *params, struct backup_job *ret, struct err *e);
int method_backup_rollback(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_backup_forget(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_backup_export(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);

/* ---- backups.c ---- */

extern const struct param params_backup_points[];

int method_backup_list(struct api *api, const struct msgpack_object *params, struct listing *l, struct err *e);
void method_backup_points(struct api *api, struct request *r);
int method_backup_key(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_backup_key_applied(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);

/* Read the optional parameter @key, which must be a valid name. */
int backup_read_name(const struct msgpack_object *params, const char *key, char *ret, size_t size, struct err *e);
/* The same for `name`, which may be that of any subject (features/backup/subject.h). */
int backup_read_subject(const struct msgpack_object *params, char ret[NAME_BYTES_MAX], struct err *e);

/* PROTO_E_NOT_FOUND unless the target @name exists. For "", any target will do. */
int backup_check_target(struct api *api, const char *name, struct err *e);
/* Refuse a VM whose disks no job may read or replace. @action completes the advice for a standby. */
int backup_check_condition(struct api *api, const struct store_vm *vm, const char *action, struct err *e);

void backups_find_alerts(struct trouble_list *l);
void backups_find_unthawed(struct trouble_list *l, const struct peer_node_info *info);

/* ---- backup_health.c ---- */

void method_backup_target_test(struct api *api, struct request *r);
void method_backup_probe(struct api *api, struct request *r);
/* The worst reason to doubt the points of @row, other than their age and known damage. @duty may be NULL. */
bool backup_find_problem(struct api *api, const struct store_repository *row, const struct backup_duty *duty,
			 struct err *ret);
void backup_health_find_alerts(struct trouble_list *l);

/* ---- backup_destroy.c ---- */

extern const struct param params_backup_destroy[];

int method_backup_destroy(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);

/* ---- backup_files.c, site_rebuild.c ---- */

extern const struct param params_backup_files[], params_site_rebuild_plan[], params_site_rebuild[];

void method_backup_files(struct api *api, struct request *r);
void method_backup_fetch(struct api *api, struct request *r);
void method_site_rebuild_plan(struct api *api, struct request *r);
int method_site_rebuild(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);

/* ---- snapshots.c ---- */

void snapshots_find_alerts(struct trouble_list *l);
/* A VM whose snapshots are on @node and lack copies on the set of nodes @others, or NULL. */
const char *snapshots_need_node(struct api *api, node_id_t node, uint64_t others);

/* ---- backup_reports.c: from the nodes ---- */

int method_backup_report(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_backup_apply(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_backup_define(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_backup_applied(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);
/* Check that the document of a restore takes nothing that exists, and add the commands that precede it. */
int backup_begin_definition(struct api *api, const struct msgpack_object *params, const char *name, bool is_new,
			    struct change *c, struct err *e);

/* ---- backup_replace.c ---- */

/* The part of backup.define for an instant rollback, and the same for its dry run. */
int backup_add_replacements(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int backup_foresee_replacements(struct api *api, const struct store_vm *vm, struct change *c, struct err *e);

/* ---- backup_holds.c, and what it shares with backup_destroy.c ---- */

struct backup_source;

extern const struct param params_backup_release[];

int method_backup_release(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
/* From `name` or `repository`, and `target`. Members that stay empty match every row. */
int backup_read_source(struct api *api, const struct msgpack_object *params, struct backup_source *ret, struct err *e);
bool backup_source_matches(struct api *api, const struct backup_source *wanted, const struct store_repository *row);

/* ---- snapshot_adopt.c ---- */

extern const struct param params_backup_adopt[];

int method_backup_adopt(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);

/* ---- volume_unlock.c ---- */

extern const struct param params_volume_unlock[];

int method_volume_unlock(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);

#endif

/* SPDX-License-Identifier: Apache-2.0
 * The methods and alerts of backups. Everything is [loop]. */
#ifndef KEDGE_API_BACKUPS_H
#define KEDGE_API_BACKUPS_H

#include "agent/api/methods.h"

struct trouble_list;

/* ---- backup_jobs.c: each creates a job ---- */

extern const struct param params_backup_run[], params_backup_verify[], params_backup_prune[], params_backup_drill[],
	params_backup_point[], params_backup_restore[], params_backup_export[];

int method_backup_run(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_backup_verify(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_backup_prune(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_backup_drill(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_backup_restore(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
extern const struct param params_backup_clone[];
int method_backup_clone(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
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
/* PROTO_E_NOT_FOUND unless the target @name exists. For "", any target will do. */
int backup_check_target(struct api *api, const char *name, struct err *e);

void backups_find_alerts(struct trouble_list *l);
void backups_find_unthawed(struct trouble_list *l, const struct peer_node_info *info);

/* ---- backup_destroy.c ---- */

extern const struct param params_backup_destroy[];

int method_backup_destroy(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);

/* ---- snapshots.c ---- */

void snapshots_find_alerts(struct trouble_list *l);
/* A VM whose snapshots are on @node and lack copies on the set of nodes @others, or NULL. */
const char *snapshots_need_node(struct api *api, node_id_t node, uint64_t others);

/* ---- backup_reports.c: from the nodes ---- */

int method_backup_report(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_backup_define(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_backup_applied(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);
/* Check that the document of a restore takes nothing that exists, and add the commands that precede it. */
int backup_begin_definition(struct api *api, const struct msgpack_object *params, const char *name, bool is_new,
			    struct change *c, struct err *e);

/* ---- volume_unlock.c ---- */

extern const struct param params_volume_unlock[];

int method_volume_unlock(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);

/* The rows of the method table. */
/* clang-format off */
#define BACKUP_JOB_METHOD(name, verb, how, params) \
	{"backup." #name, METHOD_CHANGE, verb, "vm", params, .is_strict = true, .scope = SCOPE_##how, \
	 .change = method_backup_##name}
#define BACKUP_METHODS \
	BACKUP_JOB_METHOD(run, VERB_OPERATE, NAMED, params_backup_run), \
	BACKUP_JOB_METHOD(verify, VERB_OPERATE, FILTERED, params_backup_verify), \
	BACKUP_JOB_METHOD(prune, VERB_ADMINISTER, CLUSTER, params_backup_prune), \
	BACKUP_JOB_METHOD(destroy, VERB_ADMINISTER, CLUSTER, params_backup_destroy), \
	BACKUP_JOB_METHOD(drill, VERB_OPERATE, FILTERED, params_backup_drill), \
	BACKUP_JOB_METHOD(restore, VERB_WRITE, FILTERED, params_backup_restore), \
	BACKUP_JOB_METHOD(clone, VERB_WRITE, NAMED, params_backup_clone), \
	BACKUP_JOB_METHOD(rollback, VERB_WRITE, FILTERED, params_backup_point), \
	BACKUP_JOB_METHOD(forget, VERB_WRITE, FILTERED, params_backup_point), \
	BACKUP_JOB_METHOD(export, VERB_ADMINISTER, CLUSTER, params_backup_export), \
	{"backup.list", METHOD_READ, VERB_READ, "vm", .is_strict = true, \
	 .list = method_backup_list, .scope = SCOPE_FILTERED}, \
	{"backup.points", METHOD_LOCAL, VERB_READ, "vm", params_backup_points, .is_strict = true, \
	 .local = method_backup_points, .scope = SCOPE_FILTERED}, \
	{"backup.export_key", METHOD_CHANGE, VERB_ADMINISTER, BACKUP_TARGET_KIND, params_name, .is_strict = true, \
	 .change = method_backup_key, .applied = method_backup_key_applied}, \
	{"volume.unlock", METHOD_CHANGE, VERB_ADMINISTER, "volume", params_volume_unlock, .is_strict = true, \
	 .change = method_volume_unlock}, \
	{"backup.report", METHOD_CHANGE, VERB_REPORT, "vm", .is_internal = true, .change = method_backup_report, \
	 .applied = method_backup_applied}, \
	{"backup.define", METHOD_DERIVED, VERB_REPORT, "vm", .is_internal = true, .change = method_backup_define, \
	 .applied = method_backup_applied}
/* clang-format on */

#endif

/* SPDX-License-Identifier: Apache-2.0
 * Checks the requests to reset a backup target or to copy its backups, and creates their jobs. */
#include "features/backup/api/target_changes.h"

#include "agent/api/kinds.h"
#include "agent/api/objects/effects.h"
#include "features/backup/api/backups.h"
#include "features/backup/api/feature.h"
#include "features/backup/target_changes.h"

#include <string.h>

const struct param params_backup_target_copy[] = {
	{"name", PARAM_STRING, .help = "the target that has the backups", .required = true},
	{"to", PARAM_STRING, .help = "the target that gets them", .required = true},
	{"cluster", PARAM_STRING, .help = "copy the backups of the cluster with this ID instead of this cluster's"},
	{"bandwidth", PARAM_INTEGER, .help = "the limit in bytes per second"},
	{0},
};

/* Loads the target that the parameter @key names. With @writes, it must not be read-only. */
static int read_target(struct api *api, const struct msgpack_object *params, const char *key, bool writes,
		       struct backup_target_spec *ret, struct err *e)
{
	char name[NAME_BYTES_MAX] = "";

	if (backup_read_name(params, key, name, sizeof name, e) < 0)
		return e->code;
	if (!kind_load(api, &backup_target_ops, name, ret))
		return err_set(e, PROTO_E_NOT_FOUND, "backup-target '%s' not found (kedge backup-target ls)", name);
	text_fit(ret->name, sizeof ret->name, name);
	if (writes && ret->as_of[0])
		return err_set(e, PROTO_E_INVALID, "backup-target '%s' has as-of, and is read-only", name);
	return 0;
}

static void name_targets(const struct api *api, const char *named, const char *changed, struct backup_job *ret)
{
	ret->source.key = repository_key(changed, "");
	text_fit(ret->source.vm, sizeof ret->source.vm, named);
	text_fit(ret->source.cluster, sizeof ret->source.cluster, api->cluster);
}

static int plan_reset(struct api *api, const struct msgpack_object *params, struct backup_job *ret, struct err *e)
{
	struct backup_target_spec target = {0};

	if (read_target(api, params, "name", true, &target, e) < 0 ||
	    (!target.rotated && target_check_reset(api->store, target.name, e) < 0))
		return e->code;
	name_targets(api, target.name, target.name, ret);
	return 0;
}

int method_backup_target_reset(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct backup_target_spec target = {0};
	int rc = backup_create_job(api, params, BACKUP_JOB_RESET, plan_reset, c, e);

	change_require_level(c, FEATURE_TARGET_CHANGES);
	if (rc == 0 && read_target(api, params, "name", true, &target, &(struct err){0}) == 0)
		effect_add(c->effects, EFFECT_WARNING, BACKUP_TARGET_KIND, target.name, "%s",
			   target.rotated ? "accepts the attached disk as one of its rotated disks"
					  : "forgets the backups that its storage lacks, and starts them again there");
	return rc;
}

static bool is_same_storage(const struct backup_target_spec *a, const struct backup_target_spec *b)
{
	return strcmp(a->path, b->path) == 0 && strcmp(a->url, b->url) == 0 && strcmp(a->prefix, b->prefix) == 0;
}

static int plan_copy(struct api *api, const struct msgpack_object *params, struct backup_job *ret, struct err *e)
{
	struct backup_target_spec from = {0}, to = {0};

	if (read_target(api, params, "name", false, &from, e) < 0 || read_target(api, params, "to", true, &to, e) < 0)
		return e->code;
	if (is_same_storage(&from, &to))
		return err_set(
			e, PROTO_E_INVALID,
			"backup-targets '%s' and '%s' have the same location; give the copy another one, or a prefix",
			from.name, to.name);
	name_targets(api, from.name, to.name, ret);
	(void)unpack_u64(unpack_key(params, "bandwidth"), &ret->bytes_per_sec);
	return backup_read_name(params, "cluster", ret->source.cluster, sizeof ret->source.cluster, e);
}

int method_backup_target_copy(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	change_require_level(c, FEATURE_TARGET_CHANGES);
	return backup_create_job(api, params, BACKUP_JOB_COPY, plan_copy, c, e);
}

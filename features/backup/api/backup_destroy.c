/* SPDX-License-Identifier: Apache-2.0
 * The method that deletes the backups of a deleted VM. */
#include "features/backup/api/backups.h"
#include "agent/api/objects/effects.h"
#include "agent/api/objects/jobs.h"
#include "agent/api/requests/scope.h"
#include "features/backup/api/feature.h"
#include "features/backup/backup.h"

#include <stdlib.h>
#include <string.h>

const struct param params_backup_destroy[] = {
	{"name", PARAM_STRING, .help = "the deleted VM; required without repository"},
	{"repository", PARAM_STRING, .help = "its repository, from backup.list"},
	{"target", PARAM_STRING, .help = "the backup target; required if several are possible"},
	{"accept_data_loss", PARAM_BOOLEAN, .help = "forget the repository if it has vanished from the target"},
	{0},
};

int backup_read_source(struct api *api, const struct msgpack_object *params, struct backup_source *ret, struct err *e)
{
	const struct msgpack_object *given = unpack_key(params, "repository");
	char path[BACKUP_PATH_BYTES];

	if (!given == !unpack_key(params, "name"))
		return err_set(e, PROTO_E_INVALID, "expected either the name of a VM or a repository");
	if (given && (!unpack_str(given, path, sizeof path) || !backup_path_parse(path, ret)))
		return err_set(e, PROTO_E_INVALID,
			       "invalid repository: expected CLUSTER/VM.UUID (kedge backup ls --json)");
	if (given && strcmp(ret->cluster, api->cluster) != 0)
		return err_set(e, PROTO_E_CONFLICT, "this cluster does not own the repository, and only reads it");
	text_fit(ret->cluster, sizeof ret->cluster, api->cluster);
	if (backup_read_subject(params, ret->vm, e) < 0 ||
	    backup_read_name(params, "target", ret->key.target, sizeof ret->key.target, e) < 0)
		return PROTO_E_INVALID;
	if (store_target_is_builtin(ret->key.target) || !ret->key.target[0])
		return 0;
	return backup_check_target(api, ret->key.target, e);
}

bool backup_source_matches(struct api *api, const struct backup_source *wanted, const struct store_repository *row)
{
	struct backup_source recorded;

	if (wanted->key.target[0] && strcmp(row->key.target, wanted->key.target) != 0)
		return false;
	if (!wanted->key.uuid[0])
		return strcmp(row->vm, wanted->vm) == 0;
	if (strcmp(row->key.uuid, wanted->key.uuid) != 0)
		return false;
	recorded = backup_source_of(api->store, api->cluster, row);
	return strcmp(backup_source_directory(&recorded), backup_source_directory(wanted)) == 0;
}

/* Selects the one repository that matches @wanted in the caller's projects, and fails if the choice is ambiguous.
 * Repositories of deleted VMs take precedence over those of an existing VM with the same name. */
static int choose_row(struct api *api, const struct backup_source *wanted, struct store_repository *ret, struct err *e)
{
	struct store_repository *rows;
	size_t n = store_repositories(api->store, &rows), deleted = 0, current = 0;
	struct project_set projects;

	scope_projects(api->caller, &projects);
	for (size_t i = 0; i < n; i++) {
		bool is_current;

		if (!backup_source_matches(api, wanted, &rows[i]) || !project_set_has(&projects, rows[i].project))
			continue;
		is_current = subject_exists(api->store, api->node, &rows[i]);
		if (!is_current || deleted == 0)
			*ret = rows[i];
		current += is_current;
		deleted += !is_current;
	}
	free(rows);
	if (deleted + current == 0)
		return err_set(e, PROTO_E_NOT_FOUND, "VM '%s' has no backups from this cluster (kedge backup ls)",
			       wanted->vm);
	if ((deleted ? deleted : current) > 1)
		return err_set(
			e, PROTO_E_INVALID,
			"VM '%s' has several repositories; choose one with --target, or give its path instead of "
			"the name (kedge backup ls --json)",
			wanted->vm);
	return 0;
}

int method_backup_destroy(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct store_repository row = {0};
	struct backup_job job = {0};
	struct store_job repeated;
	char id[NAME_BYTES_MAX];

	jobs_derive_id(params, id);
	result_encode(&job_id_result, &(struct job_reference){id}, &c->result);
	if (store_job(api->store, id, &repeated))
		return 0;
	if (backup_read_source(api, params, &job.source, e) < 0 || choose_row(api, &job.source, &row, e) < 0 ||
	    backups_check_destroy(backup_state(api)->backups, id, &row, e) < 0)
		return e->code;
	job.source = backup_source_of(api->store, api->cluster, &row);
	(void)unpack_bool(unpack_key(params, "accept_data_loss"), &job.accept_loss);
	effect_add(c->effects, EFFECT_ERASE, "backup", row.vm, "is erased from %s, with its %u points and snapshots",
		   row.key.target, row.points);
	scope_enter(row.project, c);
	backup_job_create(id, BACKUP_JOB_DESTROY, &job, &c->bodies);
	c->n_bodies++;
	return 0;
}

/* SPDX-License-Identifier: Apache-2.0
 * The methods that start backup jobs. They check what the cluster's state shows; the job checks the repository.  */
#include "features/backup/api/backups.h"

#include "agent/api/apply/apply_spec.h"
#include "agent/api/objects/jobs.h"
#include "agent/api/requests/ctl_internal.h"
#include "agent/api/requests/freeze_params.h"
#include "agent/api/requests/scope.h"
#include "features/backup/api/feature.h"
#include "features/backup/internal.h"
#include "features/backup/results.h"
#include "features/backup/snapshot_name.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* clang-format off */
#define VM_PARAMS \
	{"name", PARAM_STRING, "the VM", .required = true}, \
	{"target", PARAM_STRING, .help = "the backup target; required if several are possible. The default for a snapshot is builtin"}
/* clang-format on */

const struct param params_backup_run[] = {
	VM_PARAMS,
	{"snapshot", PARAM_STRING, .help = "a name for the point, which exempts it from retention"},
	FREEZE_PARAMS,
	{0},
};

const struct param params_backup_verify[] = {VM_PARAMS, {0}};

const struct param params_backup_drill[] = {
	VM_PARAMS,
	{"console", PARAM_STRING, .help = "text that the guest must print; the default is that of the VM's policy"},
	{0},
};

const struct param params_backup_point[] = {POINT_PARAMS, {0}};

const struct param params_backup_export[] = {
	POINT_PARAMS,
	{"node", PARAM_STRING, "the node that serves the point", .required = true},
	{0},
};

/* ---- projects and authorization ---- */

/* Returns the volume that the repository @source backs up, or NULL if that is not an existing volume. */
static const struct store_volume *find_volume(struct api *api, const struct backup_source *source)
{
	char id[VOLUME_NAME_ID];
	size_t n;
	const struct store_volume *volumes = node_volumes(api->node, &n);

	site_volume_id(api->store, source->key.uuid, id);
	for (size_t i = 0; i < n && subject_kind(source->key.uuid) == SUBJECT_VOLUME; i++)
		if (strcmp(volumes[i].id, id) == 0)
			return &volumes[i];
	return NULL;
}

/* Copies the project of @source to @ret. Returns false if this cluster has neither the subject nor its repository. */
static bool find_project(struct api *api, const struct backup_source *source, char ret[NAME_BYTES_MAX])
{
	const struct store_vm *vm = node_find_vm(api->node, source->vm);
	const struct store_volume *volume = find_volume(api, source);
	struct store_repository row;

	if (vm && strcmp(vm->spec.uuid, source->key.uuid) == 0)
		return store_project_of(api->store, "vm", source->vm, ret);
	if (volume)
		return store_project_of(api->store, "volume", volume->name, ret);
	if (strcmp(source->cluster, api->cluster) != 0 || !store_repository(api->store, &source->key, &row) ||
	    strcmp(row.vm, source->vm) != 0)
		return false;
	memcpy(ret, row.project, NAME_BYTES_MAX);
	return true;
}

static bool may_use(struct api *api, const char *project)
{
	struct project_set projects;

	scope_projects(api->caller, &projects);
	return project_set_has(&projects, project) && authorize_in(api->caller, VERB_WRITE, "vm", project);
}

/* Fails unless the caller may use the backups in @source. Another cluster's backups require a cluster-wide role. */
static int check_source(struct api *api, const struct backup_source *source, struct err *e)
{
	bool is_cluster_wide = authorize(api->caller, VERB_WRITE, "vm", NULL);
	char project[NAME_BYTES_MAX];

	if (!find_project(api, source, project)
		    ? is_cluster_wide
		    : may_use(api, project) && (is_cluster_wide || strcmp(source->cluster, api->cluster) == 0))
		return 0;
	return err_set(e, PROTO_E_NOT_FOUND, "VM '%s' has no backups that you may use here (kedge backup ls)",
		       source->directory[0] ? source->directory : source->vm);
}

/* ---- choosing the repository ---- */

static int fail_ambiguous_target(const char *vm, struct err *e)
{
	return err_set(e, PROTO_E_INVALID, "VM '%s': several backup targets are possible; choose one with --target",
		       vm);
}

/* Chooses the only target of the subject's policies, or else the cluster's only target. Fails if there are several. */
static int choose_target(struct api *api, struct backup_source *source, struct err *e)
{
	const struct backup_plan *plan = backups_plan(backup_state(api)->backups);
	char names[2][NAME_BYTES_MAX];
	size_t n = 0;

	for (size_t i = 0; i < plan->n_duties && n < ARRAY_LEN(names); i++)
		if (strcmp(plan->duties[i].key.uuid, source->key.uuid) == 0 &&
		    !store_target_is_builtin(plan->duties[i].key.target))
			memcpy(names[n++], plan->duties[i].key.target, NAME_BYTES_MAX);
	if (n == 0)
		n = store_resource_names(api->store, BACKUP_TARGET_KIND, "", names, ARRAY_LEN(names));
	if (n == 0)
		return backup_check_target(api, "", e);
	if (n != 1)
		return fail_ambiguous_target(source->vm, e);
	memcpy(source->key.target, names[0], NAME_BYTES_MAX);
	return 0;
}

static int check_target(struct api *api, const char *name, struct err *e)
{
	return !name[0] || store_target_is_builtin(name) ? 0 : backup_check_target(api, name, e);
}

static int read_names(struct api *api, const struct msgpack_object *params, struct backup_source *ret, struct err *e)
{
	text_fit(ret->cluster, sizeof ret->cluster, api->cluster);
	if (backup_read_subject(params, ret->vm, e) < 0 ||
	    backup_read_name(params, "target", ret->key.target, sizeof ret->key.target, e) < 0)
		return PROTO_E_INVALID;
	return check_target(api, ret->key.target, e);
}

/* Returns whether repository @row has the @wanted name and target, and has restore points or recorded damage. */
static bool is_candidate(const struct store_repository *row, const struct backup_source *wanted)
{
	return strcmp(row->vm, wanted->vm) == 0 && (row->points > 0 || row->damage[0]) &&
	       (!wanted->key.target[0] || strcmp(row->key.target, wanted->key.target) == 0);
}

static bool has_external_row(const struct store_repository *rows, size_t n, const struct backup_source *wanted)
{
	for (size_t i = 0; i < n; i++)
		if (is_candidate(&rows[i], wanted) && !store_target_is_builtin(rows[i].key.target))
			return true;
	return false;
}

/* Loads the repositories named @vm that the caller may use, and returns their number. The caller frees @ret. */
static size_t load_rows(struct api *api, const char *vm, struct store_repository **ret)
{
	size_t all = store_repositories(api->store, ret), n = 0;
	struct store_repository *rows = *ret;

	for (size_t i = 0; i < all; i++)
		if (strcmp(rows[i].vm, vm) == 0 && may_use(api, rows[i].project))
			rows[n++] = rows[i];
	return n;
}

/* Finds the repository that `name` and `target` select. If several VMs have had the name, the one with the newest
 * restore point wins. The built-in storage is chosen only if no backup target has a repository. */
static int find_row(struct api *api, const struct msgpack_object *params, struct backup_source *ret,
		    struct store_repository *ret_row, struct err *e)
{
	struct store_repository *rows = NULL;
	int rc = read_names(api, params, ret, e);
	size_t n = rc == 0 ? load_rows(api, ret->vm, &rows) : 0;
	bool has_outside = has_external_row(rows, n, ret);

	*ret_row = (struct store_repository){0};
	for (size_t i = 0; i < n; i++) {
		if (!is_candidate(&rows[i], ret) || (has_outside && store_target_is_builtin(rows[i].key.target)))
			continue;
		if (ret_row->version && strcmp(ret_row->key.target, rows[i].key.target) != 0)
			rc = fail_ambiguous_target(ret->vm, e);
		if (rows[i].newest >= ret_row->newest)
			*ret_row = rows[i];
	}
	free(rows);
	if (rc == 0 && !ret_row->version)
		return err_set(e, PROTO_E_NOT_FOUND, "VM '%s' has no backups from this cluster (kedge backup ls)",
			       ret->vm);
	ret->key = ret_row->key;
	return rc;
}

/* Gives a @source from another cluster the current name of its VM or volume, because its path may have a former name.
 * The name comes from a VM in this cluster with the same UUID, or else from the parameter `vm`. */
static int resolve_foreign_name(struct api *api, const struct msgpack_object *params, struct backup_source *source,
				struct err *e)
{
	char name[NAME_BYTES_MAX] = "";
	size_t n;
	const struct store_vm *vms = node_vms(api->node, &n);

	if (strcmp(source->cluster, api->cluster) == 0 || subject_kind(source->key.uuid) > SUBJECT_VOLUME)
		return 0;
	if (unpack_key(params, "vm") &&
	    !(unpack_str(unpack_key(params, "vm"), name, sizeof name) && subject_name_is_valid(name, source->key.uuid)))
		return err_set(e, PROTO_E_INVALID, "invalid vm: expected the name that backup.points returns");
	for (size_t i = 0; i < n && authorize(api->caller, VERB_WRITE, "vm", NULL); i++)
		if (strcmp(vms[i].spec.uuid, source->key.uuid) == 0)
			memcpy(name, vms[i].spec.name, sizeof name);
	if (name[0])
		backup_source_rename(source, name);
	return 0;
}

int backup_read_point(struct api *api, const struct msgpack_object *params, struct backup_job *ret, struct err *e)
{
	char path[BACKUP_PATH_BYTES];

	if (!unpack_str(unpack_key(params, "repository"), path, sizeof path) ||
	    !backup_path_parse(path, &ret->source) ||
	    !unpack_str(unpack_key(params, "point"), ret->point, sizeof ret->point) || !image_is_digest(ret->point))
		return err_set(e, PROTO_E_INVALID, "expected a repository and a point as backup.points returns them");
	if (backup_read_name(params, "target", ret->source.key.target, sizeof ret->source.key.target, e) < 0)
		return PROTO_E_INVALID;
	if (store_target_is_builtin(ret->source.key.target) && strcmp(ret->source.cluster, api->cluster) != 0)
		return err_set(e, PROTO_E_INVALID, "the built-in storage has only this cluster's snapshots");
	backup_source_resolve(api->store, api->cluster, &ret->source);
	if (resolve_foreign_name(api, params, &ret->source, e) < 0)
		return e->code;
	return check_source(api, &ret->source, e) < 0 ? e->code : check_target(api, ret->source.key.target, e);
}

/* ---- creating the job ---- */

#define S struct point_job
static const struct result_key point_job_keys[] = {
	{"id", RESULT_STRING | OR_ABSENT, FROM(id), .help = "of the job; a dry run has none"},
	{"warning", RESULT_STRING | OR_ABSENT, FROM(warning),
	 .help = "with `dry_run`, the disks that a rollback leaves alone"},
	{0},
};
#undef S
const struct result point_job_result = {"PointJobId", point_job_keys};

int backup_create_job(struct api *api, const struct msgpack_object *params, const char *kind, job_planner plan,
		      struct change *c, struct err *e)
{
	struct backup_job job = {0};
	struct store_job repeated;
	char id[NAME_BYTES_MAX], project[NAME_BYTES_MAX];
	int rc;

	CHECK(backup_job_kind(kind)); /* only such jobs have a struct backup_job as their spec */
	jobs_derive_id(params, id);
	result_encode(&job_id_result, &(struct job_reference){id}, &c->result);
	if (store_job(api->store, id, &repeated))
		return 0;
	rc = plan(api, params, &job, e);
	if (rc < 0)
		return rc;
	scope_enter(find_project(api, &job.source, project) ? project : api->caller->project, c);
	backup_job_create(id, kind, &job, &c->bodies);
	c->n_bodies++;
	return 0;
}

int backup_read_vm(struct api *api, const struct msgpack_object *params, struct backup_job *ret, struct err *e)
{
	int rc = read_names(api, params, &ret->source, e);
	const struct store_vm *vm = node_find_vm(api->node, ret->source.vm);
	size_t n_disks;

	if (rc < 0)
		return rc;
	if (!vm)
		return err_set(e, PROTO_E_NOT_FOUND, "VM '%s' not found (kedge vm ls)", ret->source.vm);
	if (backup_check_condition(api, vm, "take its snapshots, clones and backups", e) < 0)
		return e->code;
	(void)node_disks(api->node, vm, &n_disks);
	if (n_disks == 0)
		return err_set(e, PROTO_E_INVALID, "VM '%s' has no disks to back up", ret->source.vm);
	memcpy(ret->source.key.uuid, vm->spec.uuid, sizeof ret->source.key.uuid);
	return 0;
}

/* Reads and authorizes the subject of a backup. Only VMs have snapshots, and projects have only VMs and volumes. */
static int read_subject(struct api *api, const struct msgpack_object *params, struct backup_job *ret, struct err *e)
{
	struct backup_source *source = &ret->source, found = {0};
	const struct store_volume *volume;
	bool exists;

	if (read_names(api, params, source, e) < 0)
		return e->code;
	if (ret->name[0] || !strchr(source->vm, ':'))
		return scope_check(api, api->caller, VERB_OPERATE, "vm", source->vm, e) < 0
			       ? e->code
			       : backup_read_vm(api, params, ret, e);
	exists = subject_named(api->store, api->node, source->vm, &found);
	volume = exists ? find_volume(api, &found) : NULL;
	if (!exists || (volume ? !scope_shows(api, api->caller, "volume", volume->name) : scope_is_member(api->caller)))
		return err_set(e, PROTO_E_NOT_FOUND, "%s not found (kedge backup ls)", source->vm);
	memcpy(source->vm, found.vm, sizeof source->vm);
	memcpy(source->key.uuid, found.key.uuid, sizeof source->key.uuid);
	if (volume)
		return scope_check(api, api->caller, VERB_OPERATE, "volume", volume->name, e);
	if (subject_kind(source->key.uuid) == SUBJECT_CONFIGURATION) /* the configuration has all secrets */
		return authorize_or_deny(api->caller, VERB_ADMINISTER, BACKUP_TARGET_KIND, NULL, e);
	return authorize_or_deny(api->caller, VERB_OPERATE, "vm", NULL, e);
}

/* Fills in the spec of a backup or snapshot job. A snapshot goes to the built-in storage unless a target is given. */
static int plan_run(struct api *api, const struct msgpack_object *params, struct backup_job *ret, struct err *e)
{
	char *target = ret->source.key.target;

	if (backup_read_name(params, "snapshot", ret->name, sizeof ret->name, e) < 0)
		return e->code;
	if (strcmp(ret->name, BACKUP_LATEST) == 0)
		return err_set(e, PROTO_E_INVALID,
			       "'" BACKUP_LATEST "' always means the newest point; choose another name");
	if (read_subject(api, params, ret, e) < 0 ||
	    freeze_params_read(params, &ret->freeze, &ret->is_crash_consistent, e) < 0)
		return e->code;
	ret->is_restricted = !authorize(api->caller, VERB_ADMINISTER, BACKUP_TARGET_KIND, NULL);
	if (ret->name[0] && !target[0])
		text_fit(target, sizeof ret->source.key.target, BUILTIN_TARGET);
	if (!ret->name[0] && store_target_is_builtin(target))
		return err_set(e, PROTO_E_INVALID, "the built-in storage holds only snapshots (kedge snapshot create)");
	return target[0] ? 0 : choose_target(api, &ret->source, e);
}

int method_backup_run(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	return backup_create_job(api, params, unpack_key(params, "snapshot") ? BACKUP_JOB_SNAPSHOT : BACKUP_JOB_TAKE,
				 plan_run, c, e);
}

void method_backup_check_run(struct api *api, struct request *r)
{
	const struct principal *caller = api->caller;
	struct backup_job job = {0};
	struct store_repository row;
	int rc;

	api->caller = &r->who;
	rc = plan_run(api, r->params, &job, &(struct err){0});
	api->caller = caller;
	if (rc == 0 && job.name[0] && store_repository(api->store, &job.source.key, &row) && row.points > 0)
		backups_check_snapshot_name(backup_state(api)->backups, r, &job);
	else
		ctl_answer(r, 0, "", nullptr);
}

int backup_plan_maintenance(struct api *api, const struct msgpack_object *params, struct backup_job *ret, struct err *e)
{
	struct store_repository row;

	(void)unpack_bool(unpack_key(params, "accept_data_loss"), &ret->accept_loss);
	return find_row(api, params, &ret->source, &row, e);
}

int method_backup_verify(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	return backup_create_job(api, params, BACKUP_JOB_VERIFY, backup_plan_maintenance, c, e);
}

int method_backup_drill(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	const struct msgpack_object *given = unpack_key(params, "console");
	char id[NAME_BYTES_MAX], console[BACKUP_CONSOLE_BYTES_MAX] = "";
	struct backup_source source = {0};
	struct store_repository row;

	if (given && (!unpack_str(given, console, sizeof console) || text_mistake(console)))
		return err_set(e, PROTO_E_INVALID, "console must be text of at most %d bytes",
			       BACKUP_CONSOLE_BYTES_MAX - 1);
	if (find_row(api, params, &source, &row, e) < 0)
		return e->code;
	if (subject_kind(row.key.uuid) != SUBJECT_VM)
		return err_suggest(e, err_set(e, PROTO_E_INVALID, "%s cannot boot", row.vm), "backup.verify", row.vm,
				   "; use kedge backup verify");
	if (!row.newest_point[0])
		return err_suggest(e, err_set(e, PROTO_E_NOT_FOUND, "VM '%s' has no points", row.vm), "backup.run",
				   row.vm, " (kedge backup run %s)", row.vm);
	jobs_derive_id(params, id);
	result_encode(&job_id_result, &(struct job_reference){id}, &c->result);
	scope_enter(row.project, c);
	backups_begin_drill(backup_state(api)->backups, id, &row, console, &c->bodies);
	c->n_bodies += 2;
	return 0;
}

int backup_plan_forget(struct api *api, const struct msgpack_object *params, struct backup_job *ret, struct err *e)
{
	struct store_repository row;

	if (backup_read_point(api, params, ret, e) < 0)
		return e->code;
	if (strcmp(ret->source.cluster, api->cluster) != 0 || !store_repository(api->store, &ret->source.key, &row) ||
	    strcmp(row.vm, ret->source.vm) != 0)
		return err_set(e, PROTO_E_CONFLICT,
			       "this cluster does not own the point's repository, and only reads it");
	ret->is_restricted = !authorize(api->caller, VERB_ADMINISTER, BACKUP_TARGET_KIND, NULL);
	if (ret->is_restricted && store_is_isolated(api->store, row.vm) && subject_exists(api->store, api->node, &row))
		return err_set(e, PROTO_E_DENIED, "VM '%s' is isolated, so only an admin can delete its snapshots",
			       row.vm);
	return 0;
}

int method_backup_forget(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	return backup_create_job(api, params, BACKUP_JOB_FORGET, backup_plan_forget, c, e);
}

static int plan_export(struct api *api, const struct msgpack_object *params, struct backup_job *ret, struct err *e)
{
	struct store_node node;

	ret->node = method_node(api, params);
	if (!store_node(api->store, ret->node, &node) || strcmp(node.role, "witness") == 0)
		return err_set(e, PROTO_E_INVALID, "--node names an unknown node or a witness (kedge node ls)");
	return backup_read_point(api, params, ret, e);
}

int method_backup_export(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	return backup_create_job(api, params, BACKUP_JOB_EXPORT, plan_export, c, e);
}

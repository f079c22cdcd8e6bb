/* SPDX-License-Identifier: Apache-2.0
 * The method that prunes a repository. With `shorten`, it also ends the earlier retentions of its points (B26). The
 * consent to that is the retention that the dry run has returned, so a label that is lost in between deletes nothing.
 */
#include "features/backup/api/backups.h"

#include "features/backup/backup.h"
#include "store/backups/backup_watch.h"

#define UNCONFIRMED "?" /* the retention of a dry run, until its task has read the policies */

const struct param params_backup_prune[] = {
	{"name", PARAM_STRING, "the VM", .required = true},
	{"target", PARAM_STRING, .help = "the backup target; required if several are possible"},
	{"accept_data_loss", PARAM_BOOLEAN, .help = "also forget points that are missing or damaged"},
	{"shorten", PARAM_BOOLEAN, .help = "apply the policies' retention also to points that were under a longer one",
	 .level = FEATURE_POINT_RETENTION},
	{"retention", PARAM_STRING, .help = "confirms shorten: the retention that its dry run has returned",
	 .level = FEATURE_POINT_RETENTION},
	{0},
};

/* Fails if a dry run could not list all that a shorter retention would cost the repository of @job. */
static int check_may_shorten(struct api *api, const struct backup_job *job, struct err *e)
{
	struct store_watch watch;

	store_watch_load(api->store, &job->source.key, &watch);
	if (job->accept_loss)
		return err_set(e, PROTO_E_INVALID,
			       "%s: damaged points must go before the retention is shortened; use --accept-data-loss "
			       "alone first",
			       job->source.vm);
	if (watch.held_before)
		return err_suggest(
			e,
			err_set(e, PROTO_E_CONFLICT, "%s has points on hold after an unusual backup", job->source.vm),
			"backup.release", job->source.vm, "; run `kedge backup release` first");
	if (store_has_isolated(api->store, job->source.vm, job->source.key.uuid))
		return err_set(e, PROTO_E_CONFLICT, "%s is isolated, so it keeps all points; reconnect it first",
			       job->source.vm);
	return 0;
}

int backup_plan_prune(struct api *api, const struct msgpack_object *params, struct backup_job *ret, struct err *e)
{
	bool shortens = false;
	int rc = backup_plan_maintenance(api, params, ret, e);

	(void)unpack_bool(unpack_key(params, "shorten"), &shortens);
	if (rc < 0 || !shortens)
		return rc;
	text_fit(ret->retention, sizeof ret->retention, UNCONFIRMED);
	return check_may_shorten(api, ret, e);
}

static int plan_confirmed(struct api *api, const struct msgpack_object *params, struct backup_job *ret, struct err *e)
{
	int rc = backup_plan_prune(api, params, ret, e);

	if (rc < 0 || !ret->retention[0])
		return rc;
	if (!unpack_str(unpack_key(params, "retention"), ret->retention, sizeof ret->retention) || !ret->retention[0] ||
	    text_mistake(ret->retention))
		return err_set(e, PROTO_E_INVALID,
			       "%s: shorten is not confirmed; check the points that its dry run lists, and pass the "
			       "retention that it returns",
			       ret->source.vm);
	return 0;
}

int method_backup_prune(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	return backup_create_job(api, params, BACKUP_JOB_PRUNE, plan_confirmed, c, e);
}

int backup_try_prune(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	return backup_create_job(api, params, BACKUP_JOB_PRUNE, backup_plan_prune, c, e);
}

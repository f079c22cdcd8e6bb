/* SPDX-License-Identifier: Apache-2.0
 * The methods that plan and start the rebuild of a site. */
#include "features/backup/api/backups.h"

#include "agent/api/requests/ctl_internal.h"
#include "features/backup/api/feature.h"
#include "features/backup/backup.h"

#include <string.h>

#define AT_HELP     "use the last points up to this UTC time instead of the newest"
#define STACK_PARAM {"stack", PARAM_STRING, .help = "only this stack; the default cluster is then this one"}
#define ACCESS_HELP "also restore users, tokens and whatever else gives access, even if it was revoked later"
#define LOSS_HELP "finish even if some objects cannot be restored, and take older data where the newest is unavailable"

const struct param params_site_rebuild_plan[] = {
	{"target", PARAM_STRING, "the backup target", .required = true},
	{"cluster", PARAM_STRING, .help = "the beginning of the lost cluster's ID; required if several are possible"},
	{"at", PARAM_STRING, .help = AT_HELP},
	{"restore_access", PARAM_BOOLEAN, .help = ACCESS_HELP},
	{"accept_data_loss", PARAM_BOOLEAN, .help = LOSS_HELP},
	STACK_PARAM,
	{0},
};

const struct param params_site_rebuild[] = {
	POINT_PARAMS,
	{"at", PARAM_STRING, .help = AT_HELP},
	{"restore_access", PARAM_BOOLEAN, .help = ACCESS_HELP},
	{"accept_data_loss", PARAM_BOOLEAN, .help = LOSS_HELP},
	{"instant", PARAM_BOOLEAN, .help = "start the VMs at once, and restore their disks while they run"},
	STACK_PARAM,
	{0},
};

/* Copies the parameter `at`, a UTC time, to @ret, which has NAME_BYTES_MAX bytes. The default is BACKUP_LATEST. */
static int read_time(const struct msgpack_object *params, char *ret, struct err *e)
{
	const struct msgpack_object *at = unpack_key(params, "at");

	text_fit(ret, NAME_BYTES_MAX, BACKUP_LATEST);
	if (at && !(unpack_str(at, ret, NAME_BYTES_MAX) && strspn(ret, "0123456789") == 4 && ret[4] == '-'))
		return err_set(e, PROTO_E_INVALID, "at must be a UTC time, such as 2026-03-01T14:30");
	return 0;
}

void method_site_rebuild_plan(struct api *api, struct request *r)
{
	struct backup_query query = {.is_rebuild = true, .time_max = 3600 * USEC_PER_SEC};
	struct err e = {0};

	(void)unpack_bool(unpack_key(r->params, "restore_access"), &query.with_access);
	(void)unpack_bool(unpack_key(r->params, "accept_data_loss"), &query.accepts_loss);
	if (backup_read_name(r->params, "target", query.target, sizeof query.target, &e) < 0 ||
	    backup_read_name(r->params, "cluster", query.cluster, sizeof query.cluster, &e) < 0 ||
	    backup_read_name(r->params, "stack", query.stack, sizeof query.stack, &e) < 0 ||
	    read_time(r->params, query.at, &e) < 0 || backup_check_target(api, query.target, &e) < 0)
		ctl_answer(r, e.code, e.text, NULL);
	else
		backups_plan_rebuild(backup_state(api)->backups, r, &query);
}

/* Only a permanent admin of the whole cluster may start a rebuild. A hub with delegate-identity may start one that
 * withholds the objects that give access: users and tokens from a backup of its choice would outlast its delegation. */
static int check_caller(const struct principal *who, bool with_access, struct err *e)
{
	bool is_delegated = who->delegation.is_hub && who->delegation.identity;

	if (!(authorize_is_permanent(who) || is_delegated) || who->project[0])
		return err_set(
			e, PROTO_E_DENIED,
			"a rebuild can create lasting access; it requires a permanent admin of the whole cluster%s",
			who->delegation.is_hub ? ", or delegate-identity in the site's fleet link" : "");
	if (with_access && !authorize_is_permanent(who))
		return err_set(e, PROTO_E_DENIED,
			       "restoring users and tokens requires a permanent admin, not the hub: omit "
			       "--restore-access, or run the command on a node of the site");
	return 0;
}

/* Fills in the spec of a rebuild job. */
static int plan_job(struct api *api, const struct msgpack_object *params, struct backup_job *ret, struct err *e)
{
	(void)unpack_bool(unpack_key(params, "restore_access"), &ret->with_access);
	if (check_caller(api->caller, ret->with_access, e) < 0 || backup_read_point(api, params, ret, e) < 0 ||
	    backup_read_name(params, "stack", ret->stack, sizeof ret->stack, e) < 0)
		return e->code;
	if (subject_kind(ret->source.key.uuid) != SUBJECT_CONFIGURATION)
		return err_set(e, PROTO_E_INVALID, "expected a point of site:configuration, from site.rebuild_plan");
	(void)unpack_bool(unpack_key(params, "accept_data_loss"), &ret->accept_loss);
	if (backup_wants_instant(params))
		ret->instant = BACKUP_INSTANT_IF_IT_RAN;
	return read_time(params, ret->name, e);
}

int method_site_rebuild(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	return backup_create_job(api, params, BACKUP_JOB_REBUILD, plan_job, c, e);
}

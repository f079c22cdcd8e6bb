/* SPDX-License-Identifier: Apache-2.0
 * The methods and alerts of recovery plans. */
#include "features/second_site/api/sites.h"

#include "agent/api/apply/apply.h"
#include "features/backup/api/backups.h"
#include "agent/api/objects/effects.h"
#include "agent/api/objects/jobs.h"
#include "agent/api/alerts/troubles.h"
#include "agent/api/vms/system_disk.h"
#include "features/backup/api/feature.h"
#include "features/second_site/api/site_lag.h"
#include "features/second_site/api/site_objects.h"
#include "features/backup/backup.h"
#include "features/second_site/kinds/recovery_plan.h"
#include "features/second_site/handshake.h"
#include "features/second_site/health.h"
#include "features/second_site/selection.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* clang-format off */
#define PLAN_PARAM     {"name", PARAM_STRING, "the recovery plan", .required = true}
#define NO_START_PARAM {"no_start", PARAM_BOOLEAN, .help = "leave the VMs stopped"}
#define AT_PARAM       {"at", PARAM_STRING, \
			.help = "use an earlier point: the newest one up to a UTC time, a snapshot, or a point's ID"}
/* clang-format on */

const struct param params_site_plan[] = {PLAN_PARAM, {0}};

const struct param params_site_handover[] = {
	PLAN_PARAM,
	{"wait", PARAM_BOOLEAN, .help = "stop the VMs only for a failover that waits at the other site"},
	{"force", PARAM_BOOLEAN, .help = "stop the VMs although the other site reports an obstacle"},
	{0},
};

const struct param params_site_sync[] = {
	PLAN_PARAM,
	{"adopt", PARAM_STRING,
	 .help = "a secret, network or project of this site, as KIND/NAME, that is to follow the other site"},
	{0},
};

const struct param params_site_test[] = {PLAN_PARAM, NO_START_PARAM, AT_PARAM, {0}};

const struct param params_site_failover[] = {
	PLAN_PARAM,
	{"unplanned", PARAM_BOOLEAN,
	 .help = "take over without a handover, and lose the writes since the newest point"},
	{"skip_sync", PARAM_BOOLEAN, .help = "with unplanned: do not look for a newer point"},
	{"keep_local", PARAM_BOOLEAN, .help = "continue with the version that this site has written"},
	{"wait", PARAM_BOOLEAN, .help = "prepare the standbys, and wait for a handover at the other site"},
	{"peer", PARAM_STRING, .help = "the cluster ID that the plan must have as its peer"},
	{"give_way", PARAM_BOOLEAN,
	 .help = "fail back: if this site's version is in conflict, stop it first, and keep it as snapshots"},
	NO_START_PARAM,
	AT_PARAM,
	{0},
};

/* ---- alerts ---- */

/* Adds the alerts of one member of @plan. Returns true if the other site has never reported the member's standby. */
static bool find_alert(struct trouble_list *l, const struct recovery_plan_spec *plan, size_t member,
		       const char *obstacle)
{
	struct site_health health;
	struct site_view v;

	site_view_of(l->api->store, l->api->node, plan, member, &v);
	site_find_health(backup_state(l->api)->backups, plan, &v, obstacle, &health);
	if (v.state == SITE_IS_IN_CONFLICT)
		(void)trouble_add(l, &site_alerts[ALERT_SITE_CONFLICT], v.row.vm,
				  "%s %s of recovery plan %s is active here, but the other site has taken it over",
				  v.kind, v.name, plan->name);
	else if (health.is_alert)
		(void)trouble_add(l, &site_alerts[ALERT_SITE_NOT_READY], v.row.vm, "%s %s of recovery plan %s: %s",
				  v.kind, v.name, plan->name, health.problem);
	site_lag_find_alert(l, plan, &v);
	return health.is_unconfirmed;
}

struct gaps {
	struct trouble_list *list;
	const char *plan;
};

/* Raises the alert for a VM that the plan should protect, but does not. */
static void gap_cb(void *ctx, const char *vm, const char *problem)
{
	const struct gaps *gaps = ctx;

	(void)trouble_add(gaps->list, &site_alerts[ALERT_SITE_NOT_READY], vm, "vm %s is not in recovery plan %s: %s",
			  vm, gaps->plan, problem);
}

void sites_find_alerts(struct trouble_list *l)
{
	struct site_plans plans = {0};

	if (backup_state(l->api)->backups)
		(void)site_plans_refresh(&plans, l->api->store);
	for (size_t i = 0; i < plans.n; i++) {
		struct site_obstacles obstacles;
		bool is_unconfirmed = false;

		site_find_obstacles(backup_state(l->api)->backups, &plans.v[i], &obstacles);
		for (size_t k = 0; k < plans.v[i].n_members; k++)
			is_unconfirmed |= find_alert(l, &plans.v[i], k, obstacles.of[k]);
		selection_find_gaps(&backup_state(l->api)->backups->config, &plans, &plans.v[i], gap_cb,
				    &(struct gaps){l, plans.v[i].name});
		if (is_unconfirmed)
			(void)trouble_add(l, &site_alerts[ALERT_SITE_UNCONFIRMED], plans.v[i].name,
					  "recovery plan %s: the other site has never reported its standbys",
					  plans.v[i].name);
	}
	site_plans_free(&plans);
}

/* ---- creating jobs, and their dry runs ---- */

static bool takes_over(enum site_action action)
{
	return action >= SITE_FAIL_OVER && action <= SITE_KEEP_LOCAL;
}

/* Returns the description of the data that @action discards for the member @v, or NULL if it discards none. */
static const char *loss_of(const struct site_view *v, enum site_action action)
{
	if (v->state == SITE_IS_ACTIVE || action == SITE_HAND_OVER || action == SITE_END_TEST)
		return NULL;
	if (action == SITE_KEEP_LOCAL)
		return "continues without the writes of the other site";
	if (action == SITE_FAIL_OVER_UNPLANNED || action == SITE_FAIL_OVER_WITHOUT_SYNC)
		return "is taken over without the writes since its newest point";
	return v->exists && v->row.role == SITE_STANDBY
		       ? "has the disks of its standby overwritten with the other site's newest point"
		       : NULL;
}

/* Adds the data loss of @action to a dry run's @effects. For an unplanned failover, it gives the amount if that is
 * known. */
static void add_loss(const struct site_view *v, enum site_action action, struct buf *effects)
{
	bool is_unplanned = action == SITE_FAIL_OVER_UNPLANNED || action == SITE_FAIL_OVER_WITHOUT_SYNC;
	char amount[SITE_LOSS_BYTES];

	if (is_unplanned && site_loss(v, clock_cluster(), amount))
		effect_add(effects, EFFECT_ERASE, v->kind, v->name, "is taken over, and loses %s", amount);
	else if (loss_of(v, action))
		effect_add(effects, EFFECT_ERASE, v->kind, v->name, "%s", loss_of(v, action));
}

/* Returns true if @job would start the member @v, unless its state at the other site prevents that. */
static bool job_starts_member(const struct site_view *v, const struct backup_job *job)
{
	if (job->no_start || (!takes_over(job->site_action) && job->site_action != SITE_BEGIN_TEST))
		return false;
	if (v->state == SITE_IS_TESTING && site_ends_test(job))
		return true;
	return v->state != SITE_IS_ACTIVE && (!v->exists || v->is_stopped);
}

/* Adds to @effects what a job that selects an earlier backup does to the member @v. The text only repeats the selector,
 * because this method cannot list the target; clients look the backup up with backup.points. */
static void add_rewind(const struct site_view *v, const struct backup_job *job, struct buf *effects)
{
	char held[32];

	clock_format(v->row.point_time, held, sizeof held);
	if (v->state == SITE_IS_ACTIVE)
		effect_add(effects, EFFECT_WARNING, v->kind, v->name, "is already active here, and stays as it is");
	else if (job->site_action == SITE_BEGIN_TEST)
		effect_add(effects, EFFECT_ERASE, v->kind, v->name,
			   "has its standby set back to the point at %s; the end of the test needs the target to undo "
			   "that",
			   job->point);
	else
		effect_add(effects, EFFECT_ERASE, v->kind, v->name,
			   "is taken over without the writes since its point at %s%s%s", job->point,
			   v->state == SITE_IS_READY ? "; its standby is now at " : "",
			   v->state == SITE_IS_READY ? held : "");
}

static const char *condition_of_start(const struct site_view *v, const struct backup_job *job)
{
	return job->site_action == SITE_FAIL_OVER && !v->row.is_released && !job->awaits_peer
		       ? ", but only if the other site has handed it over by then"
		       : "";
}

/* Adds to a dry run's @effects whether @job would stop, overwrite or start the member @v. */
static void add_effects(struct api *api, const struct site_view *v, const struct backup_job *job, struct buf *effects)
{
	enum site_action action = (enum site_action)job->site_action;
	bool is_vm = !site_is_volume(v->row.vm);

	if (action == SITE_HAND_OVER && v->exists && v->row.role <= SITE_LEAVING)
		effect_add(effects, EFFECT_STOP, v->kind, v->name, "%sbecomes a standby",
			   is_vm ? "is shut down where it is active, and " : "");
	if (v->state == SITE_IS_TESTING && site_ends_test(job))
		effect_add(effects, EFFECT_ERASE, v->kind, v->name, "is %s, and loses what the test has written",
			   is_vm ? "stopped" : "unexported");
	if (job->point[0])
		add_rewind(v, job, effects);
	else
		add_loss(v, action, effects);
	if (is_vm && job_starts_member(v, job) &&
	    (job->point[0] || !peer_state_start_blockers(api->store, &v->row, job)))
		effect_add(effects, EFFECT_START, v->kind, v->name, "is started here%s", condition_of_start(v, job));
}

/* Returns true if @job would update the standby @v from the target. */
static bool job_updates_member(const struct site_view *v, const struct backup_job *job)
{
	if (job->site_action == SITE_HAND_OVER || job->site_action == SITE_KEEP_LOCAL)
		return false;
	if (v->state == SITE_IS_TESTING)
		return site_ends_test(job);
	if (v->state == SITE_IS_READY)
		return job->site_action != SITE_FAIL_OVER_WITHOUT_SYNC;
	return v->state == SITE_IS_SYNCING || v->state == SITE_IS_MISSING;
}

/* Adds to @effects a stall or an error that would hinder the update of the standby @v. The job is still accepted: the
 * cause may be transient, and an unplanned failover takes over the other members. */
static void add_hindrance(struct api *api, const struct site_view *v, const struct backup_job *job, struct buf *effects)
{
	bool may_skip = job->site_action == SITE_FAIL_OVER_UNPLANNED && v->state == SITE_IS_READY && !job->point[0];
	struct site_stall stall = {0};

	if (!effects || !job_updates_member(v, job))
		return;
	if (v->exists)
		site_find_stall(api->store, api->node, v, &stall);
	if (stall.is_certain)
		effect_add(effects, EFFECT_BLOCKED, v->kind, v->name, "cannot be updated: %s", stall.text);
	else if (stall.text[0])
		effect_add(effects, EFFECT_WARNING, v->kind, v->name, "is on a full disk: %s", stall.text);
	if (!stall.is_certain && v->row.error[0])
		effect_add(effects, EFFECT_WARNING, v->kind, v->name, "could not be updated at the last attempt%s: %s",
			   may_skip ? " (--skip-sync starts it as it is)" : "", v->row.error);
}

/* Adds what the other site has last reported about the member @v of a handover. The job reads a newer report. */
static void add_report(struct api *api, const struct site_view *v, const struct backup_job *job, struct buf *effects)
{
	struct site_reports reports;

	if (job->site_action != SITE_HAND_OVER || job->awaits_peer || v->state != SITE_IS_ACTIVE)
		return;
	store_site_reports(api->store, v->row.vm, &reports);
	if (reports.peer.problem[0])
		effect_add(effects, EFFECT_WARNING, v->kind, v->name,
			   "had a problem in the other site's last report: %s", reports.peer.problem);
	else if (!reports.heard)
		effect_add(effects, EFFECT_WARNING, v->kind, v->name,
			   "has no standby that the other site has reported");
}

/* Adds what a failback does to the member @v after it has handed over this site's version, or might do. */
static void add_failback(const struct site_view *v, const struct backup_job *job, bool has_conflict,
			 struct buf *effects)
{
	if (has_conflict)
		effect_add(effects, EFFECT_ERASE, v->kind, v->name,
			   "is replaced by the other site's version; a snapshot keeps this site's");
	if (has_conflict && !site_is_volume(v->row.vm) && !job->no_start)
		effect_add(effects, EFFECT_START, v->kind, v->name, "is started here");
	if (!has_conflict && v->state == SITE_IS_ACTIVE && job->site_action != SITE_FAIL_OVER_WITHOUT_SYNC)
		effect_add(effects, EFFECT_WARNING, v->kind, v->name,
			   "is active here, and is shut down and replaced if the other site's newest point shows a "
			   "takeover; to find out, run kedge site sync first");
}

static size_t count_members(struct api *api, const struct recovery_plan_spec *plan, enum site_state state)
{
	struct site_view v;
	size_t n = 0;

	for (size_t i = 0; i < plan->n_members; i++) {
		site_view_of(api->store, api->node, plan, i, &v);
		n += v.state == state;
	}
	return n;
}

/* Checks that each member's state allows the first action of @job. Collects the job's @effects for a dry run, which
 * also judges the standbys as they are; the job does that after it has prepared them. */
static int check_members(struct api *api, const struct recovery_plan_spec *plan, const struct backup_job *job,
			 struct buf *effects, struct err *e)
{
	bool has_conflict = job->gives_way && count_members(api, plan, SITE_IS_IN_CONFLICT) > 0;
	struct backup_job first = *job;

	if (has_conflict) {
		first.site_action = SITE_HAND_OVER;
		first.awaits_peer = true; /* it needs no report */
	}
	for (size_t i = 0; i < plan->n_members; i++) {
		struct site_view v;

		site_view_of(api->store, api->node, plan, i, &v);
		if (site_check_action(&v, &first, e) < 0)
			return e->code;
		if (first.site_action == SITE_HAND_OVER && !site_is_volume(v.row.vm) &&
		    system_disk_check_idle(api, v.name, e) < 0)
			return e->code;
		add_effects(api, &v, &first, effects);
		add_hindrance(api, &v, &first, effects);
		add_report(api, &v, &first, effects);
		if (job->gives_way)
			add_failback(&v, job, has_conflict, effects);
	}
	site_objects_add_effects(api, plan, &first, effects);
	if (effects && job->awaits_peer && job->site_action == SITE_FAIL_OVER &&
	    handshake_check_standbys(backup_state(api)->backups, plan, job->no_start, e) < 0)
		return err_wrap(e, e->code, "nothing was stopped at the other site");
	if (job->point[0] && count_members(api, plan, SITE_IS_ACTIVE) == plan->n_members)
		return err_set_in(e, PROTO_E_CONFLICT, "at",
				  "recovery plan '%s' is already active at this site; to return to an earlier point, "
				  "use kedge rollback or kedge restore",
				  plan->name);
	return 0;
}

/* The previous release could not run a job with several actions. Without a conflict, a failback needs only one. */
static int check_level(struct api *api, const struct recovery_plan_spec *plan, struct backup_job *job, struct err *e)
{
	if (store_level(api->store) >= FEATURE_PROCEDURE_JOBS)
		return 0;
	job->gives_way = job->gives_way && count_members(api, plan, SITE_IS_IN_CONFLICT) > 0;
	if (!job->gives_way && !job->awaits_peer)
		return 0;
	return err_set(e, PROTO_E_CONFLICT,
		       "recovery plan '%s': the steps cannot be combined during the rollback window of an upgrade; run "
		       "`kedge site handover` at each site that runs the VMs, and then `kedge site failover`",
		       plan->name);
}

static int check_plan(struct api *api, const struct msgpack_object *params, struct backup_job *job, struct buf *effects,
		      struct err *e)
{
	struct site_plans plans = {0};
	const struct recovery_plan_spec *plan;
	char peer[NAME_BYTES_MAX];
	int rc;

	(void)site_plans_refresh(&plans, api->store);
	plan = site_plan_named(&plans, job->source.vm);
	if (!plan)
		rc = err_set(e, PROTO_E_NOT_FOUND, "recovery-plan '%s' not found (kedge recovery-plan ls)",
			     job->source.vm);
	else if (unpack_str(unpack_key(params, "peer"), peer, sizeof peer) && strcmp(peer, plan->peer) != 0)
		rc = err_set_in(e, PROTO_E_INVALID, "peer",
				"the other site is cluster %s, which is not the plan's peer", peer);
	else
		rc = check_level(api, plan, job, e) < 0 ? e->code : check_members(api, plan, job, effects, e);
	site_plans_free(&plans);
	return rc;
}

/* Reads the parameter `at` into ret->point, and checks that the job's action may use an earlier backup. */
static int read_point(const struct msgpack_object *params, struct backup_job *ret, struct err *e)
{
	if (unpack_is_str(unpack_key(params, "at")) &&
	    (!unpack_str(unpack_key(params, "at"), ret->point, sizeof ret->point) || !ret->point[0]))
		return err_set_in(e, PROTO_E_INVALID, "at", "at must be a UTC time, a snapshot or a point's ID");
	if (ret->point[0] &&
	    (ret->gives_way || (ret->site_action != SITE_FAIL_OVER_UNPLANNED && ret->site_action != SITE_BEGIN_TEST)))
		return err_set_in(
			e, PROTO_E_INVALID, "at",
			"only a test, or an unplanned failover that does not skip the sync, can use an earlier point");
	return 0;
}

static bool flag(const struct msgpack_object *params, const char *key)
{
	bool value = false;

	(void)unpack_bool(unpack_key(params, key), &value);
	return value;
}

/* Returns true if the plan of @job has an active job that waits for the other site, and loads that. */
static bool find_waiting(struct api *api, const struct backup_job *job, char ret_id[NAME_BYTES_MAX],
			 struct backup_job *ret)
{
	return store_site_job(api->store, job->source.vm, ret_id) && backup_job_load(api->store, ret_id, ret) &&
	       ret->awaits_peer;
}

/* Adds the command that creates @job as @id. If the same job is waiting for the other site, @id becomes its ID instead,
 * so that an interrupted command can be repeated. An unplanned failover replaces a planned one that waits. */
static int add_job(struct api *api, const struct msgpack_object *params, struct backup_job *job,
		   char id[NAME_BYTES_MAX], struct change *c, struct err *e)
{
	struct command_job_update cancel = {.action = JOB_CANCEL};
	struct backup_job active;
	bool is_waiting = find_waiting(api, job, cancel.id, &active);

	if (is_waiting && job->awaits_peer && active.site_action == job->site_action &&
	    active.no_start == job->no_start && (active.gives_way || !job->gives_way)) {
		memcpy(id, cancel.id, NAME_BYTES_MAX);
		return 0;
	}
	if (check_plan(api, params, job, c->effects, e) < 0 ||
	    site_objects_adopt(api, unpack_key(params, "adopt"), job->source.vm, c, e) < 0)
		return e->code;
	if (is_waiting && active.site_action == SITE_FAIL_OVER && takes_over(job->site_action) &&
	    job->site_action != SITE_FAIL_OVER)
		change_add(c, &command_job_update_type, &cancel);
	if (job->awaits_peer || job->gives_way)
		change_require_level(c, FEATURE_PROCEDURE_JOBS);
	site_job_create(id, job, &c->bodies);
	c->n_bodies++;
	return 0;
}

/* Validates a request for @action, and adds the command that creates its job. A repeated request only returns the job's
 * ID, without the checks, because the job may have changed the members' state meanwhile. */
static int create_job(struct api *api, const struct msgpack_object *params, enum site_action action, struct change *c,
		      struct err *e)
{
	struct backup_job job = {.site_action = action,
				 .no_start = flag(params, "no_start"),
				 .accept_loss = flag(params, "force"),
				 .awaits_peer = flag(params, "wait"),
				 .gives_way = flag(params, "give_way")};
	char id[NAME_BYTES_MAX];

	if (job.awaits_peer && (job.accept_loss || (action != SITE_HAND_OVER && action != SITE_FAIL_OVER)))
		return err_set_in(e, PROTO_E_INVALID, "wait", "wait excludes force, unplanned and keep_local");
	if (job.gives_way && action == SITE_KEEP_LOCAL)
		return err_set_in(e, PROTO_E_INVALID, "give_way", "choose either give_way or keep_local");
	jobs_derive_id(params, id);
	if (!store_job(api->store, id, &(struct store_job){0}) &&
	    (backup_read_name(params, "name", job.source.vm, sizeof job.source.vm, e) < 0 ||
	     read_point(params, &job, e) < 0 || add_job(api, params, &job, id, c, e) < 0))
		return e->code;
	result_encode(&job_id_result, &(struct job_reference){id}, &c->result);
	return 0;
}

int method_site_handover(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	return create_job(api, params, SITE_HAND_OVER, c, e);
}

int method_site_failover(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	bool is_unplanned = flag(params, "unplanned"), skips = flag(params, "skip_sync");

	if (skips && !is_unplanned)
		return err_set(e, PROTO_E_INVALID, "only an unplanned failover can skip the sync");
	if (flag(params, "keep_local"))
		return is_unplanned
			       ? err_set(e, PROTO_E_INVALID, "choose either an unplanned failover or the local version")
			       : create_job(api, params, SITE_KEEP_LOCAL, c, e);
	if (!is_unplanned)
		return create_job(api, params, SITE_FAIL_OVER, c, e);
	return create_job(api, params, skips ? SITE_FAIL_OVER_WITHOUT_SYNC : SITE_FAIL_OVER_UNPLANNED, c, e);
}

int method_site_test(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	return create_job(api, params, SITE_BEGIN_TEST, c, e);
}

int method_site_end_test(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	return create_job(api, params, SITE_END_TEST, c, e);
}

int method_site_sync(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	return create_job(api, params, SITE_SYNC, c, e);
}

/* ---- requests from the nodes' sync passes ---- */

int method_site_define(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct command_site_put put;
	struct message_bin encoded;
	struct site_vm row;
	int rc = 0;

	if (!unpack_bin(unpack_key(params, "put"), &encoded.p, &encoded.n) ||
	    message_decode(&command_site_put_type, encoded.p, encoded.n, &put, NULL) < 0)
		return err_set(e, PROTO_E_INVALID, "malformed request");
	store_site_vm(api->store, put.row.vm, &row);
	if (row.version == put.row.version) /* a repeated request: the row is already committed */
		return method_backup_applied(api, params, &(struct pack){.out = &c->result}, e);
	c->skips_policies = true;
	(void)unpack_str(unpack_key(params, "into"), c->project, sizeof c->project);
	if (!c->applying)
		rc = backup_begin_definition(api, params, put.row.vm, put.mac[0] != '\0', c, e);
	if (rc == 0)
		rc = apply_documents(api, params, c, e);
	if (rc == 0)
		change_add(c, &command_site_put_type, &put);
	return rc;
}

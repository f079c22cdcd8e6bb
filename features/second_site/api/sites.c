/* SPDX-License-Identifier: Apache-2.0
 * The methods and alerts of recovery plans. */
#include "features/second_site/api/sites.h"

#include "agent/api/apply/apply.h"
#include "features/backup/api/backups.h"
#include "agent/api/objects/effects.h"
#include "agent/api/objects/jobs.h"
#include "agent/api/alerts/troubles.h"
#include "features/backup/api/feature.h"
#include "features/second_site/api/site_lag.h"
#include "features/second_site/api/site_objects.h"
#include "features/backup/backup.h"
#include "features/second_site/kinds/recovery_plan.h"
#include "features/second_site/health.h"
#include "features/second_site/selection.h"
#include "features/backup/skipped.h"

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
	NO_START_PARAM,
	AT_PARAM,
	{0},
};

/* ---- the members' state and alerts ---- */

static void pack_time(struct pack *p, const char *key, usec_t wall)
{
	char text[32];

	clock_format(wall, text, sizeof text);
	pack_kv_str(p, key, wall ? text : NULL);
}

/* Packs the time and the duration of the last test or failover under @key, or nil if there was none. */
static void pack_record(struct pack *p, const char *key, const struct site_record *record)
{
	pack_key(p, key);
	if (!record->time) {
		pack_nil(p);
		return;
	}
	pack_map(p);
	pack_time(p, "time", record->time);
	pack_kv_u64(p, "duration_ms", record->duration / USEC_PER_MS);
	pack_end(p);
}

/* Packs the entry of site.vms for the member with the index @member in @plan. */
static void pack_member(struct api *api, const struct recovery_plan_spec *plan, size_t member,
			const struct site_obstacles *obstacles, struct pack *p)
{
	const char *obstacle = obstacles->of[member];
	struct skipped_disks skipped;
	struct site_health health;
	enum site_state state;
	struct site_view v;

	site_view_of(api->store, api->node, plan, member, &v);
	skipped_find(api->store, api->node, node_find_vm(api->node, v.row.vm), SKIPPED_ALL, &skipped);
	site_find_health(backup_state(api)->backups, plan, &v, obstacle, &health);
	state = site_is_applying(&v) && !health.stall.text[0] ? SITE_IS_READY : v.state;
	pack_map(p);
	pack_kv_str(p, "plan", plan->name);
	pack_kv_str(p, "name", v.name);
	pack_kv_str(p, "subject", v.row.vm);
	pack_kv_str(p, "uuid", v.exists ? v.row.uuid : NULL);
	pack_kv_str(p, "state", site_state_name(state));
	pack_kv_bool(p, "blocked", state == SITE_IS_READY && health.is_blocked);
	pack_kv_bool(p, "unverified", state == SITE_IS_READY && obstacles->is_unverified[member]);
	pack_time(p, "peer_reported", health.reports.heard);
	pack_time(p, "point_time", v.exists && v.row.role >= SITE_STANDBY ? v.row.point_time : 0);
	pack_kv_bool(p, "released", v.state == SITE_IS_READY && v.row.is_released);
	pack_kv_bool(p, "handed_over", v.state == SITE_IS_READY && v.row.is_own);
	pack_kv_bool(p, "diverged", v.row.has_diverged);
	pack_kv_str(p, "snapshot", v.row.snapshot[0] ? v.row.snapshot : NULL);
	pack_kv_str(p, "problem", health.problem[0] ? health.problem : NULL);
	pack_kv_str(p, "obstacle", obstacle[0] ? obstacle : NULL);
	pack_kv_str(p, "stall", health.stall.text[0] ? health.stall.text : NULL);
	site_lag_pack(plan, &v, p);
	skipped_pack(&skipped, p);
	pack_record(p, "last_test", &v.row.test);
	pack_record(p, "last_failover", &v.row.failover);
	pack_end(p);
}

int method_site_vms(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	static const struct site_obstacles none;
	struct site_plans plans = {0};

	(void)params;
	(void)e;
	(void)site_plans_refresh(&plans, api->store);
	pack_map(out);
	pack_kv_str(out, "cluster", api->cluster);
	site_objects_pack(api, &plans, out);
	pack_key(out, "volumes");
	pack_array(out);
	for (size_t i = 0; i < plans.n; i++)
		for (size_t k = 0; k < plans.v[i].n_volumes; k++)
			pack_member(api, &plans.v[i], k, &none, out);
	pack_end(out);
	pack_key(out, "vms");
	pack_array(out);
	for (size_t i = 0; i < plans.n; i++) {
		struct site_obstacles obstacles;

		site_find_obstacles(backup_state(api)->backups, &plans.v[i], &obstacles);
		for (size_t k = plans.v[i].n_volumes; k < plans.v[i].n_members; k++)
			pack_member(api, &plans.v[i], k, &obstacles, out);
	}
	pack_end(out);
	pack_end(out);
	site_plans_free(&plans);
	return 0;
}

/* Adds the alerts of one member of @plan. Returns true if the other site has never reported the member's standby. */
static bool find_alert(struct trouble_list *l, const struct recovery_plan_spec *plan, size_t member,
		       const char *obstacle)
{
	struct site_health health;
	struct site_view v;

	site_view_of(l->api->store, l->api->node, plan, member, &v);
	site_find_health(backup_state(l->api)->backups, plan, &v, obstacle, &health);
	if (v.state == SITE_IS_IN_CONFLICT)
		(void)trouble_add(l, &backup_alerts[ALERT_SITE_CONFLICT], v.row.vm,
				  "%s %s of recovery plan %s is active here, but the other site has taken it over",
				  v.kind, v.name, plan->name);
	else if (health.is_alert)
		(void)trouble_add(l, &backup_alerts[ALERT_SITE_NOT_READY], v.row.vm, "%s %s of recovery plan %s: %s",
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

	(void)trouble_add(gaps->list, &backup_alerts[ALERT_SITE_NOT_READY], vm, "vm %s is not in recovery plan %s: %s",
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
			(void)trouble_add(l, &backup_alerts[ALERT_SITE_UNCONFIRMED], plans.v[i].name,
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
		effect_add(effects, EFFECT_START, v->kind, v->name, "is started here%s",
			   action == SITE_FAIL_OVER && !v->row.is_released
				   ? ", but only if the other site has handed it over by then"
				   : "");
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

/* Checks that the job's plan exists and that each member's state allows @job. Collects the job's @effects for a dry
 * run. */
static int check_plan(struct api *api, const struct backup_job *job, struct buf *effects, struct err *e)
{
	struct site_plans plans = {0};
	const struct recovery_plan_spec *plan;
	bool has_standby = false;
	int rc = 0;

	(void)site_plans_refresh(&plans, api->store);
	plan = site_plan_named(&plans, job->source.vm);
	if (!plan)
		rc = err_set(e, PROTO_E_NOT_FOUND, "recovery-plan '%s' not found (kedge recovery-plan ls)",
			     job->source.vm);
	for (size_t i = 0; plan && rc == 0 && i < plan->n_members; i++) {
		struct site_view v;

		site_view_of(api->store, api->node, plan, i, &v);
		rc = site_check_action(&v, job, e);
		add_effects(api, &v, job, effects);
		add_hindrance(api, &v, job, effects);
		has_standby |= v.state != SITE_IS_ACTIVE;
	}
	if (plan)
		site_objects_add_effects(api, plan, job, effects);
	site_plans_free(&plans);
	if (rc == 0 && job->point[0] && !has_standby)
		return err_set_in(e, PROTO_E_CONFLICT, "at",
				  "recovery plan '%s' is already active at this site; to return to an earlier point, "
				  "use kedge rollback or kedge restore",
				  job->source.vm);
	return rc;
}

/* Reads the parameter `at` into ret->point, and checks that the job's action may use an earlier backup. */
static int read_point(const struct msgpack_object *params, struct backup_job *ret, struct err *e)
{
	if (unpack_is_str(unpack_key(params, "at")) &&
	    (!unpack_str(unpack_key(params, "at"), ret->point, sizeof ret->point) || !ret->point[0]))
		return err_set_in(e, PROTO_E_INVALID, "at", "at must be a UTC time, a snapshot or a point's ID");
	if (ret->point[0] && ret->site_action != SITE_FAIL_OVER_UNPLANNED && ret->site_action != SITE_BEGIN_TEST)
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

/* Validates a request for @action, and adds the command that creates its job. A repeated request only returns the job's
 * ID, without the checks, because the job may have changed the members' state meanwhile. */
static int create_job(struct api *api, const struct msgpack_object *params, enum site_action action, struct change *c,
		      struct err *e)
{
	struct backup_job job = {.site_action = action, .no_start = flag(params, "no_start")};
	char id[NAME_BYTES_MAX];
	struct pack p = {.out = &c->result};
	struct store_job repeated;

	jobs_derive_id(params, id);
	pack_map(&p);
	pack_kv_str(&p, "id", id);
	pack_end(&p);
	if (store_job(api->store, id, &repeated))
		return 0;
	if (backup_read_name(params, "name", job.source.vm, sizeof job.source.vm, e) < 0 ||
	    read_point(params, &job, e) < 0 || check_plan(api, &job, c->effects, e) < 0 ||
	    site_objects_adopt(api, unpack_key(params, "adopt"), job.source.vm, c, e) < 0)
		return e->code;
	site_job_create(id, &job, &c->bodies);
	c->n_bodies++;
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

/* SPDX-License-Identifier: Apache-2.0
 * The method site.vms: the state of each plan's members, and the objects that the plans need. */
#include "features/second_site/api/sites.h"

#include "features/backup/api/feature.h"
#include "features/backup/skipped.h"
#include "features/second_site/api/site_lag.h"
#include "features/second_site/health.h"
#include "features/second_site/objects.h"

#include <string.h>

struct site_row {
	struct api *api;
	struct site_plans plans;
};

/* ---- members ---- */

struct record_row {
	usec_t time;
	uint64_t duration_ms;
};

#define S struct record_row
static const struct result_key record_keys[] = {
	{"time", RESULT_TIME, FROM(time)},
	{"duration_ms", RESULT_INTEGER, FROM(duration_ms), .help = "from the request until the member ran"},
	{0},
};
#undef S
static const struct result record_result = {"SiteRecord", record_keys};

struct member_row {
	const struct recovery_plan_spec *plan;
	struct site_view v;
	struct site_health health;
	struct site_lag lag;
	struct skipped_disks skipped;
	struct record_row test, failover;
	const char *uuid, *state, *obstacle, *loss, *delta_error;
	bool is_blocked, is_unverified, is_released, is_handed_over;
	usec_t point_time;
	uint64_t rpo_ms, lag_ms;
};

static void put_skipped(const void *row, struct result_out *out)
{
	struct skipped_disks skipped = ((const struct member_row *)row)->skipped;

	for (char *rest = skipped.names; skipped.set && rest;)
		result_put_text(out, strsep(&rest, " "));
}

#define S struct member_row
static const struct result_key member_keys[] = {
	{"plan", RESULT_STRING, VIA(plan, name)},
	{"name", RESULT_STRING, FROM(v.name)},
	{"subject", RESULT_STRING, FROM(v.row.vm), .help = "the name of its backups, such as volume:NAME"},
	{"uuid", RESULT_STRING | OR_NULL, FROM(uuid)},
	{"state", RESULT_STRING, FROM(state), .values = "active|conflict|leaving|missing|syncing|ready|testing"},
	{"blocked", RESULT_BOOLEAN, FROM(is_blocked), .help = "it is ready, but a failover would fail"},
	{"unverified", RESULT_BOOLEAN, FROM(is_unverified), .help = "its start has not been rehearsed"},
	{"peer_reported", RESULT_TIME | OR_NULL, FROM(health.reports.heard)},
	{"point_time", RESULT_TIME | OR_NULL, FROM(point_time), .help = "of a standby's data"},
	{"released", RESULT_BOOLEAN, FROM(is_released), .help = "the other site has handed it over"},
	{"handed_over", RESULT_BOOLEAN, FROM(is_handed_over), .help = "the standby has this site's own version"},
	{"diverged", RESULT_BOOLEAN, FROM(v.row.has_diverged), .help = "both sites have run it"},
	{"snapshot", RESULT_STRING | OR_NULL, FROM(v.row.snapshot), .help = "of this site's last handover"},
	{"problem", RESULT_STRING | OR_NULL, FROM(health.problem)},
	{"obstacle", RESULT_STRING | OR_NULL, FROM(obstacle), .help = "why it would not start here"},
	{"stall", RESULT_STRING | OR_NULL, FROM(health.stall.text), .help = "what holds up its updates"},
	{"rpo_ms", RESULT_INTEGER | OR_NULL, FROM(rpo_ms)},
	{"lag_ms", RESULT_INTEGER, FROM(lag_ms), KNOWN(lag.is_known)},
	{"lag_is_estimate", RESULT_BOOLEAN, FROM(lag.is_estimate)},
	{"loss", RESULT_STRING | OR_NULL, FROM(loss), .help = "what an unplanned failover would lose"},
	{"delta_error", RESULT_STRING | OR_NULL, FROM(delta_error)},
	{"skipped_disks", RESULT_STRING | AS_LIST | OR_ABSENT, .put = put_skipped, .help = "that backups leave out"},
	{"last_test", RESULT_OBJECT, FROM(test), KNOWN(test.time), .of = &record_result},
	{"last_failover", RESULT_OBJECT, FROM(failover), KNOWN(failover.time), .of = &record_result},
	{0},
};
#undef S
static const struct result member_result = {"SiteMember", member_keys};

static void put_member(struct api *api, const struct recovery_plan_spec *plan, size_t member,
		       const struct site_obstacles *obstacles, struct result_out *out)
{
	struct member_row m = {.plan = plan, .obstacle = obstacles->of[member]};
	const struct site_vm *row = &m.v.row;
	char loss[SITE_LOSS_BYTES];
	enum site_state state;

	site_view_of(api->store, api->node, plan, member, &m.v);
	skipped_find(api->store, api->node, node_find_vm(api->node, row->vm), SKIPPED_ALL, &m.skipped);
	site_find_health(backup_state(api)->backups, plan, &m.v, m.obstacle, &m.health);
	state = site_is_applying(&m.v) && !m.health.stall.text[0] ? SITE_IS_READY : m.v.state;
	m.uuid = m.v.exists ? row->uuid : nullptr;
	m.state = site_state_name(state);
	m.is_blocked = state == SITE_IS_READY && m.health.is_blocked;
	m.is_unverified = state == SITE_IS_READY && obstacles->is_unverified[member];
	m.point_time = m.v.exists && row->role >= SITE_STANDBY ? row->point_time : 0;
	m.is_released = m.v.state == SITE_IS_READY && row->is_released;
	m.is_handed_over = m.v.state == SITE_IS_READY && row->is_own;
	m.lag = site_lag(plan->rpo, &m.v, clock_cluster());
	m.lag.is_estimate &= m.lag.is_known;
	m.rpo_ms = (plan->rpo + USEC_PER_MS - 1) / USEC_PER_MS;
	m.lag_ms = (m.lag.duration + USEC_PER_MS - 1) / USEC_PER_MS;
	m.loss = site_loss(&m.v, clock_cluster(), loss);
	m.delta_error = site_lag_error(plan, &m.v);
	m.test = (struct record_row){row->test.time, row->test.duration / USEC_PER_MS};
	m.failover = (struct record_row){row->failover.time, row->failover.duration / USEC_PER_MS};
	result_put_row(out, &m);
}

static void put_volumes(const void *row, struct result_out *out)
{
	static const struct site_obstacles none;
	const struct site_row *l = row;

	for (size_t i = 0; i < l->plans.n; i++)
		for (size_t k = 0; k < l->plans.v[i].n_volumes; k++)
			put_member(l->api, &l->plans.v[i], k, &none, out);
}

static void put_vms(const void *row, struct result_out *out)
{
	const struct site_row *l = row;

	for (size_t i = 0; i < l->plans.n; i++) {
		const struct recovery_plan_spec *plan = &l->plans.v[i];
		struct site_obstacles obstacles;

		site_find_obstacles(backup_state(l->api)->backups, plan, &obstacles);
		for (size_t k = plan->n_volumes; k < plan->n_members; k++)
			put_member(l->api, plan, k, &obstacles, out);
	}
}

/* ---- objects and remarks ---- */

struct item_row {
	const char *plan;
	const struct failover_preview_item *item;
	bool wants_objects;
	struct result_out *out;
};

#define S struct item_row
static const struct result_key remark_keys[] = {
	{"plan", RESULT_STRING, FROM(plan)},
	{"kind", RESULT_STRING, VIA(item, key.kind)},
	{"name", RESULT_STRING, VIA(item, key.name)},
	{"problem", RESULT_STRING | OR_NULL, VIA(item, text)},
	{0},
};
static const struct result remark_result = {"SiteRemark", remark_keys};

static const struct result_key object_keys[] = {
	{"plan", RESULT_STRING, FROM(plan), COLUMN(1, "PLAN")},
	{"kind", RESULT_STRING, VIA(item, key.kind), COLUMN(2, "KIND")},
	{"name", RESULT_STRING, VIA(item, key.name), COLUMN(3, "NAME")},
	{"problem", RESULT_STRING | OR_NULL, VIA(item, text), COLUMN(5, "NOTE")},
	{"state", RESULT_STRING, VIA(item, state), .values = "carried|own|missing", COLUMN(4, "STATE")},
	{"blocked", RESULT_BOOLEAN, VIA(item, blocks), .help = "a planned failover would fail"},
	{0},
};
#undef S
static const struct result object_result = {"SiteObject", object_keys};

static void item_cb(void *ctx, const struct failover_preview_item *item)
{
	struct item_row *row = ctx;

	row->item = item;
	if ((item->state != nullptr) == row->wants_objects)
		result_put_row(row->out, row);
}

static void put_items(const struct site_row *l, bool wants_objects, struct result_out *out)
{
	for (size_t i = 0; i < l->plans.n; i++)
		failover_preview_list(backup_state(l->api)->backups, &l->plans.v[i], &(struct backup_job){0}, item_cb,
				      &(struct item_row){l->plans.v[i].name, nullptr, wants_objects, out});
}

static void put_objects(const void *row, struct result_out *out)
{
	put_items(row, true, out);
}

static void put_remarks(const void *row, struct result_out *out)
{
	put_items(row, false, out);
}

#define S struct site_row
static const struct result_key site_keys[] = {
	{"cluster", RESULT_STRING, VIA(api, cluster), .help = "the ID that the other site's plan needs as its peer"},
	{"objects", RESULT_OBJECT | AS_LIST, .put = put_objects, .of = &object_result, .help = "that the plans need"},
	{"remarks", RESULT_OBJECT | AS_LIST, .put = put_remarks, .of = &remark_result},
	{"volumes", RESULT_OBJECT | AS_LIST, .put = put_volumes, .of = &member_result},
	{"vms", RESULT_OBJECT | AS_LIST, .put = put_vms, .of = &member_result},
	{0},
};
#undef S
const struct result site_members_result = {"SiteMembers", site_keys};

int method_site_vms(struct api *api, const struct msgpack_object *, struct pack *out, struct err *)
{
	struct site_row l = {.api = api};

	(void)site_plans_refresh(&l.plans, api->store);
	result_pack(out, &site_members_result, &l);
	site_plans_free(&l.plans);
	return 0;
}

/* SPDX-License-Identifier: Apache-2.0
 * The methods, the alerts and the automatic actions of planning. */
#include "features/planning/api/planning.h"

#include "agent/api/requests/ctl_internal.h"
#include "agent/api/vms/holds.h"
#include "agent/api/vms/migration.h"
#include "agent/api/requests/scope.h"
#include "agent/api/alerts/troubles.h"
#include "base/date.h"
#include "features/metrics/api/feature.h"
#include "features/planning/api/feature.h"
#include "features/planning/kinds/price_list.h"
#include "features/planning/mover.h"
#include "features/planning/planning.h"
#include "proto/resource/resource.h"

#include <stdio.h>
#include <string.h>

#define DAY_SEC      86400
#define LABEL_PREFIX "label:"

const struct param params_usage[] = {
	{"month", PARAM_STRING, .help = "YYYY-MM in UTC; the default is the current month"},
	{"since", PARAM_STRING, .help = "instead of a month: the first day, YYYY-MM-DD"},
	{"before", PARAM_STRING, .help = "the day after the last one; the default is tomorrow"},
	{"by", PARAM_STRING, .help = "project, the default, or label:NAME"},
	{"target", PARAM_STRING, .help = "the availability target in percent; the default is that of the price list"},
	{0},
};

void method_capacity_forecast(struct api *api, struct request *r)
{
	planning_forecast(metrics_state(api)->metrics, r);
}

void method_balance_show(struct api *api, struct request *r)
{
	planning_balance(metrics_state(api)->metrics, r);
}

const struct param params_balance_apply[] = {
	{"cancel", PARAM_BOOLEAN, .help = "begin no further move"},
	{0},
};

int method_balance_apply(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	bool cancels = false;

	(void)unpack_bool(unpack_key(params, "cancel"), &cancels);
	if (planning_apply_moves(metrics_state(api)->metrics, !cancels, e) < 0)
		return e->code;
	pack_map(out);
	pack_end(out);
	return 0;
}

void method_advice_list(struct api *api, struct request *r)
{
	struct project_set projects;

	scope_projects(&r->who, &projects);
	planning_advise(metrics_state(api)->metrics, r, &projects);
}

/* False: @value is present and no valid date. */
static bool read_day(const struct msgpack_object *value, const char *format, uint32_t *ret)
{
	char text[16];
	uint64_t sec = unpack_str(value, text, sizeof text) ? date_parse(text, format) / USEC_PER_SEC : 0;

	if (sec < DAY_SEC)
		return !value;
	*ret = (uint32_t)(sec / DAY_SEC);
	return true;
}

static int read_period(const struct msgpack_object *params, struct usage_query *q, struct err *e)
{
	const struct msgpack_object *month = unpack_key(params, "month"), *since = unpack_key(params, "since");
	const struct msgpack_object *before = unpack_key(params, "before");
	uint32_t tomorrow = (uint32_t)(clock_cluster() / USEC_PER_SEC / DAY_SEC) + 1;

	q->end_day = tomorrow;
	if (month && (since || before))
		return err_set(e, PROTO_E_INVALID, "specify either a month, or since and before");
	if (!read_day(month, "%Y-%m", &q->first_day))
		return err_set(e, PROTO_E_INVALID, "invalid month: use YYYY-MM");
	if (!read_day(since, "%Y-%m-%d", &q->first_day) || !read_day(before, "%Y-%m-%d", &q->end_day))
		return err_set(e, PROTO_E_INVALID, "invalid date: use YYYY-MM-DD");
	if (month)
		q->end_day = planning_month_of(q->first_day + 31);
	if (q->end_day > tomorrow)
		q->end_day = tomorrow;
	if (!q->first_day)
		q->first_day = planning_month_of(q->end_day - 1);
	if (q->first_day >= q->end_day || tomorrow - q->first_day > USAGE_DAYS_MAX)
		return err_set(e, PROTO_E_INVALID, "the period must begin before its end, and within the last %d days",
			       USAGE_DAYS_MAX);
	return 0;
}

static int read_query(const struct msgpack_object *params, struct usage_query *q, struct err *e)
{
	char by[NAME_BYTES_MAX + sizeof LABEL_PREFIX - 1] = "", target[DECIMAL_BYTES_MAX] = "";

	(void)unpack_str(unpack_key(params, "by"), by, sizeof by);
	(void)unpack_str(unpack_key(params, "target"), target, sizeof target);
	if (strncmp(by, LABEL_PREFIX, strlen(LABEL_PREFIX)) == 0)
		text_fit(q->label, sizeof q->label, by + strlen(LABEL_PREFIX));
	if (unpack_key(params, "by") && !q->label[0] && strcmp(by, "project") != 0)
		return err_set(
			e, PROTO_E_INVALID,
			"usage is grouped by project or by label:NAME; for single VMs, see `kedge availability`");
	q->target = decimal_value(target);
	if (unpack_key(params, "target") && (q->target <= 0 || q->target > 100))
		return err_set(e, PROTO_E_INVALID, "the target must be a percentage such as 99.95");
	return read_period(params, q, e);
}

void method_usage_report(struct api *api, struct request *r)
{
	struct usage_query q = {0};
	struct err e = {0};

	scope_projects(&r->who, &q.projects);
	if (r->who.project[0] && !store_project_exists(api->store, r->who.project))
		text_fit(q.missing_project, sizeof q.missing_project, r->who.project);
	if (read_query(r->params, &q, &e) < 0)
		ctl_answer(r, e.code, e.text, NULL);
	else
		planning_usage(metrics_state(api)->metrics, r, &q);
}

/* The texts contain no changing figures, so that they are logged once. */
static void add_filling_pool(struct trouble_list *l, const char *pool)
{
	(void)trouble_add(l, &planning_alerts[ALERT_POOL_FILLING], pool,
			  "pool %s is expected to be 90%% full within %d days", pool, FILLING_HOURS / 24);
}

static void find_filling(struct trouble_list *l)
{
	const struct filling filling = planning_filling(metrics_state(l->api)->metrics);
	const struct pool_outlook *pool;

	if (filling.memory)
		(void)trouble_add(l, &planning_alerts[ALERT_MEMORY_FILLING], "",
				  "the VMs are expected to exceed the cluster's memory limit within %d days",
				  FILLING_HOURS / 24);
	if (filling.only_pool && !planning_pool(metrics_state(l->api)->metrics, 0))
		add_filling_pool(l, POOL_DEFAULT);
	for (size_t i = 0; (pool = planning_pool(metrics_state(l->api)->metrics, i)); i++)
		if (pool->full_in_hours >= 0)
			add_filling_pool(l, pool->name);
}

/* Where moves would help, they replace the advice to add a node. */
static void find_moves(struct trouble_list *l)
{
	struct balance_advice *advice = planning_advice(metrics_state(l->api)->metrics);
	bool is_named = false;

	if (!advice)
		return;
	for (struct trouble *t = l->v; t < l->v + l->n; t++) {
		if (t->code != &core_alerts[ALERT_FAILOVER_CAPACITY_LOW])
			continue;
		advice->is_wanted |= !advice->adds_reserve;
		if (advice->adds_reserve)
			(void)snprintf(
				t->remedy, sizeof t->remedy, "run `kedge balance --apply`, which %s by moving %s",
				advice->has_reserve ? "restores the reserve" : "adds to the reserve", advice->moves);
		is_named |= advice->adds_reserve;
	}
	if (!is_named && advice->moves[0] &&
	    clock_boottime() - advice->since >= node_policy(l->api->node)->balance_period) {
		struct trouble *t =
			trouble_add(l, &planning_alerts[ALERT_MOVES_RECOMMENDED], "", "%s",
				    advice->adds_reserve ? "moving VMs or replicas would let more VMs fail over"
							 : "members of a VM set share a node, although they need not");

		(void)snprintf(t->remedy, sizeof t->remedy, "run `kedge balance --apply`, which moves %s",
			       advice->moves);
	}
}

void planning_find_alerts(struct trouble_list *l)
{
	const struct budget_status *b;

	find_filling(l);
	find_moves(l);
	for (size_t i = 0; (b = planning_budget(metrics_state(l->api)->metrics, i)); i++)
		if (!b->has_prices)
			(void)trouble_add(l, &planning_alerts[ALERT_BUDGET_WARNING], b->name,
					  "budget %s cannot be checked without a price list", b->name);
		else if (b->spent > b->amount)
			(void)trouble_add(l, &planning_alerts[ALERT_BUDGET_EXCEEDED], b->name,
					  "budget %s: this month's cost exceeds %.2f", b->name, b->amount);
		else if (b->spent >= b->warn_at)
			(void)trouble_add(l, &planning_alerts[ALERT_BUDGET_WARNING], b->name,
					  "budget %s: this month's cost is at least %.2f of %.2f", b->name, b->warn_at,
					  b->amount);
		else if (b->selects_nothing)
			(void)trouble_add(l, &planning_alerts[ALERT_BUDGET_WARNING], b->name,
					  "budget %s: no VM or volume matches its selector", b->name);
	for (node_id_t id = 1; id <= NODES_MAX; id++) {
		const struct node_profile_spec *node = planning_is_overheating(metrics_state(l->api)->metrics, id)
							       ? node_profile(l->api->node, id)
							       : NULL;

		if (node)
			(void)trouble_add(l, &planning_alerts[ALERT_NODE_OVERHEATING], node->name,
					  "the CPU of node %s has reached %u degrees Celsius", node->name,
					  node_policy(l->api->node)->max_temperature);
	}
}

/* vm.move, with an event that gives the reason. The move of a replica needs only the event. */
int method_vm_balance(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	char vm[NAME_BYTES_MAX] = "", reason[ANSWER_BYTES_MAX] = "", text[2 * ANSWER_BYTES_MAX];
	struct command_node_event event = {0};
	const struct store_vm *row;
	bool is_replica = false;

	(void)unpack_str(unpack_key(params, "name"), vm, sizeof vm);
	(void)unpack_str(unpack_key(params, "reason"), reason, sizeof reason);
	(void)unpack_str(unpack_key(params, "to"), event.name, sizeof event.name);
	row = node_find_vm(api->node, vm);
	if (row && holds_ask(api, ACTOR_MOVE, row, "", e) != HOLD_NONE)
		return e->code;
	(void)unpack_bool(unpack_key(params, "replica"), &is_replica);
	(void)snprintf(text, sizeof text, "receives %sVM %s for balancing: %s", is_replica ? "a replica of " : "", vm,
		       reason);
	text_fit(event.text, sizeof event.text, text);
	change_add(c, &command_node_event_type, &event);
	return is_replica ? 0 : method_vm_move(api, params, c, e);
}

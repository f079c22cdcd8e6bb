/* SPDX-License-Identifier: Apache-2.0
 * Planning from measurements: forecasts, advice, usage, budgets and balancing. Everything is [loop]; the work runs on
 * the worker thread of the history. */
#ifndef KEDGE_METRICS_PLANNING_PLANNING_H
#define KEDGE_METRICS_PLANNING_PLANNING_H

#include "features/metrics/metrics.h"

#define USAGE_DAYS_MAX 400

struct api;
struct metrics;
struct request;

struct usage_query {
	uint32_t first_day, end_day; /* since 1970, in UTC; the end is exclusive */
	char label[NAME_BYTES_MAX];  /* to group by; "": by project */
	double target;               /* of availability, in percent; 0: that of the price list */
	struct project_set projects;
	char missing_project[NAME_BYTES_MAX]; /* the selected one if it does not exist; a deleted one has usage */
};

extern const struct result capacity_forecast_result, advice_list_result, usage_report_result, balance_plan_result;

/* Each @r is answered once. */
void planning_forecast(struct metrics *m, struct request *r);
void planning_advise(struct metrics *m, struct request *r, const struct project_set *projects);
void planning_usage(struct metrics *m, struct request *r, const struct usage_query *query);
/* Leader only. */
void planning_balance(struct metrics *m, struct request *r);
/* Leader only: make the recommended moves until there are none, or stop that. */
[[nodiscard]] int planning_apply_moves(struct metrics *m, bool applies, struct err *e);
/* NULL unless this node is the leader. */
struct balance_advice *planning_advice(struct metrics *m);

/* [any] The first day of the month that contains @day. */
uint32_t planning_month_of(uint32_t day);

struct budget_status {
	char name[NAME_BYTES_MAX];
	bool has_prices, selects_nothing;
	double spent, amount, warn_at;
};

/* NULL past the last. @m may be NULL, here and below. */
const struct budget_status *planning_budget(const struct metrics *m, size_t i);

#define FILLING_HOURS (21 * 24)
#define DISK_LIMIT    0.9f

/* Of a storage pool, or of a backup target. */
struct pool_outlook {
	char name[NAME_BYTES_MAX];
	uint64_t key;        /* in the history */
	float share;         /* that is used, on its fullest node */
	float full_in_hours; /* NaN: not within FILLING_HOURS, or this node is not the leader */
};

/* NULL past the last. There are none without a named pool. */
const struct pool_outlook *planning_pool(const struct metrics *m, size_t i);

/* @list appends a struct pool_outlook for each backup target whose use is known. It is called for every sample. */
void planning_watch_targets(struct metrics *m, void (*list)(struct api *api, struct buf *ret));
/* As full_in_hours. */
float planning_target_full_in(const struct metrics *m, const char *name);

/* What is expected to reach its limit within FILLING_HOURS. Nothing, unless this node is the leader. */
struct filling {
	bool memory, only_pool;
};

struct filling planning_filling(const struct metrics *m);

bool planning_is_overheating(const struct metrics *m, node_id_t node);

/* The CPUs that all VMs owned by this object are expected to keep busy: the higher of this hour's and the next hour's
 * forecast. NaN: the history is too short, or this node has not been the leader for long enough to read it. */
double planning_predicted_cpus(const struct metrics *m, const char *owner_kind, const char *owner_name);

struct planning *planning_new(void);
void planning_step(struct metrics *m, usec_t now);
void planning_receive(struct metrics *m, node_id_t from, const uint8_t *p, size_t n);
void planning_close(struct metrics *m);
void planning_free(struct planning *p);

#endif

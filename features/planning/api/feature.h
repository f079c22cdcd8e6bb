/* SPDX-License-Identifier: Apache-2.0
 * The state and the tables of planning in kedged. [loop] */
#ifndef KEDGE_FEATURES_PLANNING_API_FEATURE_H
#define KEDGE_FEATURES_PLANNING_API_FEATURE_H

#include "agent/api/feature.h"

struct planning_feature_state {
	struct planning *planning;
};

/* Indexes into planning_alerts. */
enum {
	ALERT_NODE_OVERHEATING,
	ALERT_MOVES_RECOMMENDED,
	ALERT_BUDGET_WARNING,
	ALERT_BUDGET_EXCEEDED,
	ALERT_POOL_FILLING,
	ALERT_MEMORY_FILLING
};

extern const struct feature planning_feature[];
extern const struct kind_ops price_list_ops, budget_ops;
extern const struct alert_type planning_alerts[];
extern const struct metric planning_metrics[];

void planning_collect(struct api *api, struct buf *out);

static inline struct planning_feature_state *planning_state(struct api *api)
{
	return feature_state(api, planning_feature);
}

#endif

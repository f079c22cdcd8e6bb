/* SPDX-License-Identifier: Apache-2.0
 * The state and the tables of metrics in kedged. [loop] */
#ifndef KEDGE_FEATURES_METRICS_API_FEATURE_H
#define KEDGE_FEATURES_METRICS_API_FEATURE_H

#include "agent/api/feature.h"

struct metrics_feature_state {
	struct metrics *metrics;
};

/* Indexes into metrics_alerts. */
enum { ALERT_METRICS_PUSH_FAILING, ALERT_CPU_SATURATED, ALERT_MEMORY_PRESSURE };

extern const struct feature metrics_feature[];
extern const struct kind_ops metrics_target_ops;
extern const struct alert_type metrics_alerts[];

static inline struct metrics_feature_state *metrics_state(struct api *api)
{
	return feature_state(api, metrics_feature);
}

#endif

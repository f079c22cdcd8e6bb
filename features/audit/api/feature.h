/* SPDX-License-Identifier: Apache-2.0
 * The state and the tables of the audit trail in kedged. [loop] */
#ifndef KEDGE_FEATURES_AUDIT_API_FEATURE_H
#define KEDGE_FEATURES_AUDIT_API_FEATURE_H

#include "agent/api/feature.h"

struct audit_feature_state {
	struct audit *audit;
};

/* Indexes into audit_alerts. */
enum { ALERT_LOGIN_FAILURES, ALERT_AUDIT_WRITE_FAILING, ALERT_AUDIT_FORWARD_FAILING, ALERT_AUDIT_RETENTION_SHORT };

extern const struct feature audit_feature[];
extern const struct kind_ops audit_target_ops, audit_policy_ops;
extern const struct alert_type audit_alerts[];
extern const struct metric audit_metrics[];

void audit_collect(struct api *api, struct buf *out);

static inline struct audit_feature_state *audit_state(struct api *api)
{
	return feature_state(api, audit_feature);
}

#endif

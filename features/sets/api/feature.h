/* SPDX-License-Identifier: Apache-2.0
 * The state and the tables of VM sets in kedged. [loop] */
#ifndef KEDGE_FEATURES_SETS_API_FEATURE_H
#define KEDGE_FEATURES_SETS_API_FEATURE_H

#include "agent/api/feature.h"

struct sets_feature_state {
	struct vm_sets *sets; /* created on first use */
	uint64_t sets_sought; /* store_changes() when they were last looked for */
	bool has_sets;
};

/* Indexes into sets_alerts. */
enum { ALERT_VM_SET_REFUSED, ALERT_VM_SET_HALTED, ALERT_VM_SET_DEGRADED, ALERT_VM_SET_LIMITED };

extern const struct feature sets_feature[];
extern const struct kind_ops vm_set_ops;
extern const struct alert_type sets_alerts[];
extern const struct metric sets_metrics[];

void sets_collect(struct api *api, struct buf *out);

static inline struct sets_feature_state *sets_state(struct api *api)
{
	return feature_state(api, sets_feature);
}

#endif

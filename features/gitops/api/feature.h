/* SPDX-License-Identifier: Apache-2.0
 * The state and the tables of sources in kedged. [loop] */
#ifndef KEDGE_FEATURES_GITOPS_API_FEATURE_H
#define KEDGE_FEATURES_GITOPS_API_FEATURE_H

#include "agent/api/feature.h"

struct gitops_feature_state {
	struct sources *sources; /* created on first use */
	uint64_t sources_sought; /* store_changes() when there was none */
};

/* Indexes into gitops_alerts. */
enum { ALERT_SOURCE_FAILING, ALERT_SOURCE_DRIFT };

extern const struct feature gitops_feature[];
extern const struct kind_ops source_ops;
extern const struct alert_type gitops_alerts[];
extern const struct metric gitops_metrics[];

void gitops_collect(struct api *api, struct buf *out);

static inline struct gitops_feature_state *gitops_state(struct api *api)
{
	return feature_state(api, gitops_feature);
}

/* ---- sources.c: applies resource files from git ---- */

/* Once per turn. True: there is more to do immediately. */
bool sources_step(struct api *api);
/* Cancel the fetch. Call sources_free() after the loop has ended. */
void sources_close(struct api *api);
void sources_free(struct api *api);

/* ---- source_diff.c ---- */

bool source_diff_begin(struct api *api, const struct msgpack_object *params, struct applying *a);

#endif

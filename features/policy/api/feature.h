/* SPDX-License-Identifier: Apache-2.0
 * The state and the tables of policies in kedged. [loop] */
#ifndef KEDGE_FEATURES_POLICY_API_FEATURE_H
#define KEDGE_FEATURES_POLICY_API_FEATURE_H

#include "agent/api/feature.h"

/* The leader's pass over all objects, for the policies with auto-fix. */
struct fixer {
	enum { FIXER_IDLE, FIXER_WAITING, FIXER_APPROVED } state;
	struct resource_key at; /* empty between passes */
	uint64_t revision;
	struct buf document;
	usec_t next_step;
	bool has_passed;                  /* since this node leads */
	struct err problem, last_problem; /* of this pass and of the previous one */
};

struct policy_feature_state {
	struct fixer fixer;
	struct policies *policies; /* created on first use */
};

/* Indexes into policy_alerts. */
enum { ALERT_POLICY_VIOLATED, ALERT_POLICY_FIX_BLOCKED };

extern const struct feature policy_feature[];
extern const struct kind_ops policy_ops;
extern const struct alert_type policy_alerts[];
extern const struct metric policy_metrics[];

void policy_collect(struct api *api, struct buf *out);

static inline struct policy_feature_state *policy_state(struct api *api)
{
	return feature_state(api, policy_feature);
}

/* ---- compliance.c and policies.c ---- */

/* Once per turn. */
void compliance_step(struct api *api, usec_t now);
/* After the loop has ended. */
void policies_free(struct api *api);

#endif

/* SPDX-License-Identifier: Apache-2.0
 * The state and the tables of fleets in kedged. [loop] */
#ifndef KEDGE_FEATURES_FLEET_API_FEATURE_H
#define KEDGE_FEATURES_FLEET_API_FEATURE_H

#include "agent/api/feature.h"

struct fleet_feature_state {
	struct fleet *fleet;   /* created on first use */
	uint64_t fleet_sought; /* store_changes() + 1 when its objects were last looked for */
};

/* Indexes into fleet_alerts. */
enum {
	ALERT_FLEET_ROLLOUT_STOPPED,
	ALERT_FLEET_VALUES_MISSING,
	ALERT_FLEET_ROLLOUT_BLOCKED,
	ALERT_FLEET_SITES_OFFLINE, /* from here in the order of enum fleet_trouble_type */
	ALERT_FLEET_SITES_CRITICAL,
	ALERT_FLEET_SITE_NODES_DOWN,
	ALERT_FLEET_SITE_FAILED,
	ALERT_FLEET_SITE_DRIFTED,
	ALERT_FLEET_SITE_NO_WITNESS,
	ALERT_FLEET_SITE_UNREVOKED,
	ALERT_FLEET_SITE_REPLACED,
	ALERT_FLEET_BACKUPS,
	ALERT_FLEET_FAILOVER,
	ALERT_FLEET_UPDATE,
	ALERT_FLEET_VERSION,
	ALERT_FLEET_ADDRESS,
	ALERT_FLEET_HUB_UNREACHABLE
};

extern const struct feature fleet_feature[];
extern const struct kind_ops fleet_site_ops, fleet_rollout_ops, fleet_link_ops;
extern const struct alert_type fleet_alerts[];
extern const struct metric fleet_metrics[];

void fleet_collect(struct api *api, struct buf *out);

static inline struct fleet_feature_state *fleet_state(struct api *api)
{
	return feature_state(api, fleet_feature);
}

/* ---- fleet.c: this cluster as a hub or a site ---- */

/* Once per turn. True: there is more to do immediately. */
bool fleet_step(struct api *api, struct ctl *ctl);
/* As struct net_callbacks has it. */
void fleet_accept(struct api *api, int fd, const uint8_t *hello, size_t n);
/* After ctl_free(). */
void fleet_free(struct api *api);

#endif

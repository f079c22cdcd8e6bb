/* SPDX-License-Identifier: Apache-2.0
 * The state and the tables of load balancers and VPNs in kedged. [loop] */
#ifndef KEDGE_FEATURES_BALANCER_API_FEATURE_H
#define KEDGE_FEATURES_BALANCER_API_FEATURE_H

#include "agent/api/feature.h"
#include "agent/api/standby/checks.h"

struct balancer_feature_state {
	struct services *services; /* created on first use */
	uint64_t services_sought;  /* store_changes() when they were last looked for */
	bool has_services;
};

/* Indexes into balancer_alerts. */
enum { ALERT_BALANCER_DOWN, ALERT_BALANCER_DEGRADED, ALERT_VPN_DOWN, ALERT_MANAGEMENT_DOWN };

extern const struct feature load_balancers_feature[];
extern const struct kind_ops load_balancer_ops, vpn_ops, management_ops;
extern const struct alert_type balancer_alerts[];
extern const struct standby_check service_checks[];
extern const struct metric balancer_metrics[];

/* Bring the services up to date with the store. NULL: there have never been any. */
const struct services *balancer_follow(struct api *api);

void balancer_collect(struct api *api, struct buf *out);

static inline struct balancer_feature_state *balancer_state(struct api *api)
{
	return feature_state(api, load_balancers_feature);
}

/* kinds/load_balancer.c */
bool balancers_exist(struct store *store);

/* kinds/shared_address.c: whether a load balancer, stored or requested, has @address in the segment of @network. */
bool balancer_has_address(struct api *api, const struct apply_places *places, const char *network, const char *address);

/* kinds/vpn.c: for objects.list_subnets. */
void vpn_list_subnets(struct api *api, struct buf *ret);

/* kinds/management.c: a name for messages if @address is the management address; otherwise NULL. */
const char *management_address_user(struct api *api, const struct msgpack_object *documents, const char *address);

#endif

/* SPDX-License-Identifier: Apache-2.0
 * Registers load balancers and VPNs with kedged. */
#include "features/load_balancers/api/feature.h"
#include "agent/api/vms/networks.h"
#include "features/load_balancers/api/services.h"
#include "features/load_balancers/kinds/load_balancer.h"

#include <stdlib.h>

static const struct kind_ops *const kinds[] = {&load_balancer_ops, &vpn_ops, &management_ops, NULL};

static void release(struct api *api)
{
	free(balancer_state(api)->services);
}

static void follow(struct api *api)
{
	struct balancer_feature_state *s = balancer_state(api);

	if (s->services_sought != store_changes(api->store)) {
		s->has_services = services_exist(api) || (!s->services_sought && lan_services_remain(api->dir));
		s->services_sought = store_changes(api->store);
		if (api->side == BRIDGE_CORE)
			cards_set_balancing(api->cards, balancers_exist(api->store));
	}
	if (s->has_services && !s->services)
		s->services = services_open(api);
	if (s->services)
		services_step(api);
}

const struct services *balancer_follow(struct api *api)
{
	follow(api);
	return balancer_state(api)->services;
}

static bool step(struct api *api)
{
	follow(api);
	return false;
}

static bool core_report(struct api *api, struct pack *p)
{
	if (balancer_state(api)->has_services)
		services_pack_report(api, p);
	return balancer_state(api)->has_services;
}

static void core_close(struct api *api)
{
	struct services *all = balancer_state(api)->services;

	if (all)
		all->lan = lan_services_close(all->lan);
}

static const char *address_user(struct api *api, const struct apply_places *places, const char *network,
				const char *address)
{
	if (balancer_has_address(api, places, network, address))
		return "a load balancer";
	return management_address_user(api, places->documents, address) &&
			       networks_share_addresses(api, places, network, LAN)
		       ? "the management-address"
		       : NULL;
}

const struct feature load_balancers_feature[] = {{
	.state_bytes = sizeof(struct balancer_feature_state),
	.kinds = kinds,
	.alerts = balancer_alerts,
	.find_alerts = services_find_alerts,
	.metrics = balancer_metrics,
	.collect = balancer_collect,
	.standby_checks = service_checks,
	.step = step,
	.free = release,
	.objects.address_user = address_user,
	.objects.list_subnets = vpn_list_subnets,
	.core.step = follow,
	.core.report = core_report,
	.core.close = core_close,
}};

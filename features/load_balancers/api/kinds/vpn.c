/* SPDX-License-Identifier: Apache-2.0
 * Server operations for VPNs. */
#include "agent/api/apply/apply.h"
#include "agent/api/objects/effects.h"
#include "agent/api/vms/networks.h"
#include "agent/api/vms/subnets.h"
#include "features/load_balancers/api/feature.h"
#include "features/load_balancers/api/services.h"
#include "features/load_balancers/kinds/vpn.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define VXLAN_PORT 4789

static void list_peers(const char *name, const struct vpn_spec *vpn, struct buf *ret)
{
	for (const struct vpn_peer *p = vpn->peers; p < vpn->peers + vpn->n_peers; p++)
		for (size_t i = 0; i < p->n_subnets; i++) {
			struct used_subnet used = {0};

			(void)snprintf(used.user, sizeof used.user, "peer %s of vpn %.*s", p->name, NAME_BYTES_MAX,
				       name);
			if (lan_prefix_parse(p->subnets[i].subnet, &used.subnet))
				buf_append(ret, &used, sizeof used);
		}
}

void vpn_list_subnets(struct api *api, struct buf *ret)
{
	char names[VPNS_MAX][NAME_BYTES_MAX];
	struct vpn_spec vpn;

	for (size_t i = 0, n = store_resource_names(api->store, VPN_KIND, "", names, VPNS_MAX); i < n; i++)
		if (kind_load(api, &vpn_ops, names[i], &vpn))
			list_peers(names[i], &vpn, ret);
}

/* A stored document applies again, even with such an overlap. */
static int check_other_networks(const struct plan *plan, struct mistake *m)
{
	const struct apply_managed *all;
	struct buf managed = {0};
	uint32_t first, last;
	int rc = 0;

	subnets_list_managed(plan->api, plan->places, &managed);
	all = (const void *)managed.data;
	for (size_t i = 0; i < managed.len / sizeof *all && rc == 0; i++)
		if (all[i].has_gateway && lan_subnet(all[i].subnet, &first, &last) &&
		    vpn_subnet_within(plan->spec, first, last) &&
		    !(plan->old && vpn_subnet_within(plan->old, first, last)))
			rc = mistake_in(m, NULL, "peers",
					"subnets must be the networks behind the peer, but %s is part of network '%s'",
					vpn_subnet_within(plan->spec, first, last), all[i].name);
	buf_free(&managed);
	return rc;
}

/* A wider subnet of a peer leaves the local ones out of the tunnel, but the same or a narrower one cannot. */
static void warn_of_local_subnets(const struct plan *plan)
{
	const struct used_subnet *all;
	char text[LAN_PREFIX_BYTES_MAX];
	struct buf used = {0};

	subnets_list_used(plan->api, &used);
	all = (const void *)used.data;
	for (size_t i = 0; i < used.len / sizeof *all; i++) {
		uint32_t first = lan_prefix_ipv4(&all[i].subnet);
		uint32_t last = first | (uint32_t)((uint64_t)UINT32_MAX >> all[i].subnet.bits);
		const char *hidden = all[i].is_connected ? vpn_subnet_within(plan->spec, first, last) : NULL;

		if (!hidden)
			continue;
		lan_prefix_format(&all[i].subnet, text);
		effect_add(plan->places->effects, EFFECT_WARNING, VPN_KIND, plan->name,
			   "sends %s into the tunnel, so its VMs do not reach that part of %s of %s", hidden, text,
			   all[i].user);
		break;
	}
	buf_free(&used);
}

static int validate(struct plan *plan, struct mistake *m)
{
	const struct resource_key key = resource_key(VPN_KIND, plan->name);
	unsigned long listen = strtoul(strrchr(plan->api->listen, ':') + 1, NULL, 10);
	const struct vpn_spec *vpn = plan->spec;
	struct apply_managed network;
	uint32_t first, last;
	const char *hidden;
	char port[12];

	(void)snprintf(port, sizeof port, "%u", vpn->port);
	if (!network_find_managed(plan->api, plan->places, vpn->network, &network))
		return mistake_reference(
			m, mistake_set(m, NULL, "'%s' is not a managed network (kedge network ls)", vpn->network),
			"network");
	if (!network.has_gateway || !lan_subnet(network.subnet, &first, &last))
		return mistake_in(m, NULL, "network",
				  "network '%s' has no gateway: run the VPN in its router VM, or use another network",
				  vpn->network);
	hidden = vpn_subnet_within(vpn, first, last);
	if (hidden)
		return mistake_in(m, NULL, "peers",
				  "subnets must be the networks behind the peer, but %s is part of network '%s'",
				  hidden, vpn->network);
	if (service_value_is_taken(plan->api, plan->places->documents, &key, "network", vpn->network))
		return mistake_in(m, NULL, "network", "network '%s' already has a VPN: add the peers there",
				  vpn->network);
	if (vpn->port == listen || vpn->port == listen + 1 || vpn->port == VXLAN_PORT ||
	    service_value_is_taken(plan->api, plan->places->documents, &key, "port", port))
		return mistake_in(m, NULL, "port", "managed networks or another VPN use port %s: set another port",
				  port);
	warn_of_local_subnets(plan);
	return check_other_networks(plan, m);
}

static void judge(struct api *api, const char *name, struct readiness *r)
{
	service_judge(api, VPN_KIND, name, r);
}

static void pack_status(struct api *api, const char *name, struct pack *p)
{
	service_pack_status(api, VPN_KIND, name, p);
}

/* A VPN opens a network to the outside, and a port on every node. */
const struct kind_ops vpn_ops = {
	.kind = &vpn_kind,
	.access = {.read = NET_ROLE_VIEWER, .write = NET_ROLE_ADMIN},
	.limit = VPNS_MAX,
	.gives_access = true,
	.is_planned_last = true,
	.validate = validate,
	.status = pack_status,
	.status_result = &vpn_status_result,
	.readiness = judge,
};

/* SPDX-License-Identifier: Apache-2.0
 * Server operations for load balancers. */
#include "agent/api/apply/apply.h"
#include "agent/api/apply/apply_networks.h"
#include "agent/api/apply/nic_addresses.h"
#include "agent/api/objects/field_warning.h"
#include "agent/api/vms/networks.h"
#include "agent/api/vms/subnets.h"
#include "features/load_balancers/api/feature.h"
#include "features/load_balancers/api/services.h"
#include "features/load_balancers/kinds/load_balancer.h"

#include <stdio.h>
#include <string.h>

bool balancers_exist(struct store *store)
{
	char name[1][NAME_BYTES_MAX];

	return store_resource_names(store, BALANCER_KIND, "", name, 1) > 0;
}

/* What has the address, or NULL. */
static const char *find_user(const struct plan *plan, const char *address)
{
	bool is_balancer = plan->kind == &load_balancer_kind;
	const struct resource_key key = resource_key(BALANCER_KIND, "");
	const char *network = is_balancer ? ((const struct balancer_spec *)plan->spec)->network : LAN;
	struct store_node nodes[NODES_MAX];
	char text[LAN_ADDRESS_BYTES_MAX];

	for (size_t i = 0, n = store_nodes(plan->api->store, nodes, NODES_MAX); i < n; i++) {
		lan_host(nodes[i].address, text);
		if (strcmp(text, address) == 0)
			return "a node";
	}
	if (nic_address_has_vm(plan->api, plan->places, network, address))
		return "a VM";
	if (is_balancer)
		return management_address_user(plan->api, plan->places->documents, address);
	return service_value_is_taken(plan->api, plan->places->documents, &key, "address", address) ? "a load balancer"
												    : NULL;
}

/* Warns of an @address that is in no subnet of a node's interface. It is not refused, because a restore, a second site
 * or a change of the nodes' addresses can define it before that subnet exists. */
static void warn_of_foreign_address(const struct plan *plan, const char *address)
{
	char own[LAN_PREFIX_BYTES_MAX] = "", text[ANSWER_BYTES_MAX];
	const struct used_subnet *all;
	struct lan_prefix host;
	struct buf used = {0};
	bool is_connected = false;

	if (!lan_prefix_parse(address, &host))
		return;
	subnets_list_used(plan->api, &used);
	all = (const void *)used.data;
	for (size_t i = 0; i < used.len / sizeof *all; i++) {
		if (!all[i].is_connected)
			continue;
		is_connected |= lan_prefix_contains(&all[i].subnet, &host);
		if (!own[0] && subnets_contain_node(plan->api, &all[i].subnet))
			lan_prefix_format(&all[i].subnet, own);
	}
	buf_free(&used);
	if (is_connected || !own[0])
		return;
	(void)snprintf(text, sizeof text, "cannot be served, because %s is outside the nodes' subnets, such as %s",
		       address, own);
	effect_warn_at(plan->places->effects, plan->kind->name, plan->name, "address", text);
}

int balancer_claim_address(const struct plan *plan, const char *address, struct mistake *m)
{
	const char *user = plan->old ? NULL : find_user(plan, address);

	if (!plan->old)
		warn_of_foreign_address(plan, address);
	return user ? mistake_in(m, NULL, "address", "%s has the address %s: choose another", user, address) : 0;
}

/* Where the same request may change the answer, the store decides. */
static bool may_use(const struct plan *plan, const char *network)
{
	const struct apply_places *places = plan->places;

	return !network[0] || store_project_may_use(plan->api->store, places->project, "network", network) ||
	       apply_count(places->documents, "network", network) +
			       apply_count(places->documents, PROJECT_KIND, places->project) >
		       0;
}

static int validate(struct plan *plan, struct mistake *m)
{
	const struct balancer_spec *b = plan->spec;
	struct apply_managed backends;
	struct err e = {0};
	int rc;

	if (!may_use(plan, b->network) || !may_use(plan, b->backend_network))
		return mistake_reference(m,
					 mistake_set(m, NULL, "project '%s' has no network '%s' (kedge network ls)",
						     plan->places->project,
						     may_use(plan, b->network) ? b->backend_network : b->network),
					 may_use(plan, b->network) ? "backend-network" : "network");
	if (apply_network_is_managed(plan->api, plan->places, b->network))
		return mistake_in(m, NULL, "network",
				  "the address cannot be in a managed network: name that as backend-network");
	if (network_find_managed(plan->api, plan->places, b->backend_network, &backends) && !backends.has_gateway)
		return mistake_in(m, NULL, "backend-network",
				  "network '%s' has no gateway, so the nodes cannot reach its VMs: forward the port in "
				  "its router VM, or use another network",
				  b->backend_network);
	plan->is_denied = !plan->old && apply_check_address(plan->api, plan->places, b->address, &e) < 0;
	if (plan->is_denied)
		return mistake_in(m, NULL, "address", "%s", e.text);
	rc = balancer_claim_address(plan, b->address, m);
	return rc < 0 ? rc : balancer_check_sharing(plan, m);
}

static void pack_references(const struct plan *plan, struct pack *p)
{
	shape_pack_references(plan->kind, plan->spec, p);
}

static void judge(struct api *api, const char *name, struct readiness *r)
{
	service_judge(api, BALANCER_KIND, name, r);
}

static void pack_status(struct api *api, const char *name, struct pack *p)
{
	service_pack_status(api, BALANCER_KIND, name, p);
}

const struct kind_ops load_balancer_ops = {
	.kind = &load_balancer_kind,
	.access = {.read = NET_ROLE_VIEWER,
		   .write = NET_ROLE_OPERATOR,
		   .use = NET_ROLE_OPERATOR,
		   .grants = ACCESS_OWNED},
	.limit = BALANCERS_MAX,
	.selects_vms = SELECTS_ALWAYS,
	.is_planned_last = true,
	.validate = validate,
	.references = pack_references,
	.status = pack_status,
	.status_result = &balancer_status_result,
	.readiness = judge,
};

/* SPDX-License-Identifier: Apache-2.0
 * Server operations for the management address. */
#include "features/load_balancers/kinds/management.h"
#include "agent/api/vms/networks.h"
#include "features/load_balancers/api/feature.h"
#include "features/load_balancers/api/services.h"

#include <stdio.h>

const char *management_address_user(struct api *api, const struct msgpack_object *documents, const char *address)
{
	const struct resource_key none = {.kind = MANAGEMENT_KIND};

	return service_value_is_taken(api, documents, &none, "address", address) ? "the management-address" : NULL;
}

static bool has_http_off(struct api *api, const char *node)
{
	struct buf stored = {0};
	bool is_enabled = true;
	struct unpack u;

	if (!store_spec(api->store, "web-server", node, &stored))
		(void)store_spec(api->store, "web-server", "default", &stored);
	(void)unpack_bool(unpack_key(kind_open(&u, &stored), "enabled"), &is_enabled);
	unpack_free(&u);
	buf_free(&stored);
	return !is_enabled;
}

void management_plan(struct api *api, struct service_entry *entry, struct lan_service *plan)
{
	struct store_node nodes[NODES_MAX];
	struct management_spec spec;

	CHECK(kind_load(api, &management_ops, entry->key.name, &spec));
	text_fit(plan->name, sizeof plan->name, MANAGEMENT_PLAN);
	text_fit(plan->balancer.address, sizeof plan->balancer.address, spec.address);
	plan->balancer.ports[0].port = (uint16_t)spec.port;
	(void)network_on(api->store, LAN, api->name, &plan->network);
	(void)network_on(api->store, LAN, api->name, &plan->balancer.backend_network);
	for (size_t i = 0, n = store_nodes(api->store, nodes, NODES_MAX); i < n; i++)
		entry->is_avoided[nodes[i].node] = has_http_off(api, nodes[i].name);
}

static int validate(struct plan *plan, struct mistake *m)
{
	return balancer_claim_address(plan, ((const struct management_spec *)plan->spec)->address, m);
}

static void judge(struct api *api, const char *name, struct readiness *r)
{
	service_judge(api, MANAGEMENT_KIND, name, r);
}

struct status_row {
	struct holder_row holder;
	const char *url;
};

#define S struct status_row
static const struct result_key status_keys[] = {
	{"", RESULT_KEYS, FROM(holder), .of = &service_holder_result},
	{"url", RESULT_STRING, FROM(url)},
	{0},
};
#undef S
static const struct result status_result = {"ManagementAddressStatus", status_keys};

static void pack_status(struct api *api, const char *name, struct pack *p)
{
	struct management_spec spec = {0};
	struct service_status status;
	char url[2 * NAME_BYTES_MAX];

	(void)kind_load(api, &management_ops, name, &spec);
	(void)snprintf(url, sizeof url, "https://%s:%u/", spec.dns_name[0] ? spec.dns_name : spec.address, spec.port);
	store_status_load(api->store, MANAGEMENT_KIND, name, &service_status_type, &status);
	if (!status.up && !status.error[0]) /* the holder has not confirmed it yet */
		status.holder = 0;
	result_pack(p, &status_result, &(struct status_row){service_describe_holder(api, &status), url});
}

const struct kind_ops management_ops = {
	.kind = &management_kind,
	.access = {.read = NET_ROLE_VIEWER},
	.limit = 1,
	.is_planned_last = true,
	.validate = validate,
	.status = pack_status,
	.status_result = &status_result,
	.readiness = judge,
};

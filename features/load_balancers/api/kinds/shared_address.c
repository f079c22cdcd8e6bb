/* SPDX-License-Identifier: Apache-2.0
 * Decides whether a load balancer may have the address of others, which are stored or in the same request. */
#include "agent/api/apply/apply.h"
#include "agent/api/vms/networks.h"
#include "features/load_balancers/api/feature.h"
#include "features/load_balancers/api/services.h"
#include "features/load_balancers/kinds/load_balancer.h"
#include "proto/resource/note.h"

#include <stdlib.h>
#include <string.h>

/* NULL if they have none in common. */
static const char *common_port(const struct balancer_spec *a, const struct balancer_spec *b)
{
	bool is_udp, other_is_udp;

	for (size_t i = 0; i < a->n_ports; i++)
		for (size_t k = 0; k < b->n_ports; k++)
			if (balancer_port_parse(a->ports[i].port, &is_udp) ==
				    balancer_port_parse(b->ports[k].port, &other_is_udp) &&
			    is_udp == other_is_udp)
				return a->ports[i].port;
	return NULL;
}

/* The name of one in another project is not revealed. */
static int check_pair(const struct plan *plan, const char *name, const struct balancer_spec *other, struct mistake *m)
{
	const struct balancer_spec *own = plan->spec;
	char project[NAME_BYTES_MAX];
	bool is_foreign;

	if (strcmp(name, plan->name) == 0 || strcmp(own->address, other->address) != 0)
		return 0;
	if (!store_project_of(plan->api->store, BALANCER_KIND, name, project))
		text_fit(project, sizeof project, other->project[0] ? other->project : plan->places->project);
	is_foreign = strcmp(project, plan->places->project) != 0 || strcmp(own->network, other->network) != 0;
	if (!plan->old && (is_foreign || !(own->shares_address || other->shares_address)))
		return mistake_in(m, NULL, "address", "another load balancer has the address %s: choose another%s",
				  own->address, is_foreign ? "" : ", or set shares-address");
	if (common_port(own, other))
		return mistake_in(m, NULL, "ports",
				  "load balancer '%s' already publishes port %s at %s: choose another", name,
				  common_port(own, other), own->address);
	return 0;
}

static int check_requested(const struct plan *plan, struct balancer_spec *other, struct mistake *m)
{
	const struct msgpack_object *doc;
	char kind[NAME_BYTES_MAX], name[NAME_BYTES_MAX];
	int rc = 0;

	for (size_t i = 0; rc == 0 && (doc = unpack_at(plan->places->documents, i)); i++) {
		if (!unpack_str(unpack_key(doc, "kind"), kind, sizeof kind) || strcmp(kind, BALANCER_KIND) != 0 ||
		    !unpack_str(unpack_key(doc, "name"), name, sizeof name))
			continue;
		if (!kind_load(plan->api, &load_balancer_ops, name, other))
			kind_defaults(&load_balancer_kind, other);
		note_read(&load_balancer_kind, doc, other);
		if (!unpack_str(unpack_key(doc, "project"), other->project, sizeof other->project))
			other->project[0] = '\0';
		rc = check_pair(plan, name, other, m);
	}
	return rc;
}

int balancer_check_sharing(const struct plan *plan, struct mistake *m)
{
	struct balancer_spec *other = xcalloc(1, sizeof *other);
	char names[BALANCERS_MAX][NAME_BYTES_MAX];
	size_t n = store_resource_names(plan->api->store, BALANCER_KIND, "", names, BALANCERS_MAX);
	int rc = check_requested(plan, other, m);

	for (size_t i = 0; rc == 0 && i < n; i++)
		if (apply_count(plan->places->documents, BALANCER_KIND, names[i]) == 0 &&
		    kind_load(plan->api, &load_balancer_ops, names[i], other))
			rc = check_pair(plan, names[i], other, m);
	free(other);
	return rc;
}

static bool is_at(struct api *api, const struct apply_places *places, const struct msgpack_object *balancer,
		  const char *network, const char *address)
{
	char text[NAME_BYTES_MAX], own[NAME_BYTES_MAX] = LAN;

	(void)unpack_str(unpack_key(balancer, "network"), own, sizeof own);
	return unpack_str(unpack_key(balancer, "address"), text, sizeof text) && strcmp(text, address) == 0 &&
	       networks_share_addresses(api, places, network, own);
}

bool balancer_has_address(struct api *api, const struct apply_places *places, const char *network, const char *address)
{
	char names[BALANCERS_MAX][NAME_BYTES_MAX], kind[NAME_BYTES_MAX];
	const struct msgpack_object *doc;
	bool found = false;

	for (size_t i = 0; !found && (doc = unpack_at(places->documents, i)); i++)
		found = unpack_str(unpack_key(doc, "kind"), kind, sizeof kind) && strcmp(kind, BALANCER_KIND) == 0 &&
			is_at(api, places, doc, network, address);
	for (size_t i = 0, n = store_resource_names(api->store, BALANCER_KIND, "", names, BALANCERS_MAX);
	     i < n && !found; i++) {
		struct buf stored = {0};
		struct unpack u;

		(void)store_spec(api->store, BALANCER_KIND, names[i], &stored);
		found = is_at(api, places, kind_open(&u, &stored), network, address);
		unpack_free(&u);
		buf_free(&stored);
	}
	return found;
}

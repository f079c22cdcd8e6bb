/* SPDX-License-Identifier: Apache-2.0
 * Chooses the site's time zone so that no guest's clock shifts.
 *
 * Once VMs with `clock: local` run, the leader records the zone of their nodes, which is the one that they already
 * have. If those nodes differ, any choice would shift a guest, so each keeps its own zone until somebody sets one. The
 * record follows when all hosts have been given another zone, including the one from which it was taken: the removal of
 * that node must not hand the site to one that was never set up. */
#include "features/schedules/api/guest_zone.h"

#include "agent/api/objects/controller.h"
#include "proto/resource/resource.h"

#include <stdio.h>
#include <string.h>

static constexpr usec_t LOOK_EVERY = 2 * USEC_PER_SEC;

struct search {
	struct api *api;
	node_set_t hosts;
};

static void visit_vm_cb(void *ctx, const struct resource_key *key, const struct store_resource *,
			struct message_bin spec)
{
	struct search *s = ctx;
	const struct store_vm *vm = node_find_vm(s->api->node, key->name);
	char clock[NAME_BYTES_MAX];
	struct unpack u = {};

	if (vm && vm->owner && unpack_open(&u, spec.p, spec.n) == 0 &&
	    unpack_str(unpack_key(u.root, "clock"), clock, sizeof clock) && strcmp(clock, "local") == 0)
		s->hosts |= node_set_of(vm->owner);
	unpack_free(&u);
}

static node_set_t hosts_of_local_clocks(struct api *api, struct guest_zone *g)
{
	struct search s = {.api = api};

	if (g->stamp == store_any_vm_stamp(api->store))
		return g->hosts;
	g->stamp = store_any_vm_stamp(api->store);
	store_resources_since(api->store, vm_kind.name, 0, visit_vm_cb, &s);
	return g->hosts = s.hosts;
}

/* Returns the zone that all of @nodes report, or one without a name. Describes a difference in @ret_conflict. */
static struct site_zone common_zone(struct api *api, node_set_t nodes, char ret_conflict[2 * REASON_BYTES_MAX])
{
	struct site_zone common = {};
	struct node_peer_status s;

	for (; nodes; nodes &= nodes - 1) {
		node_id_t node = (node_id_t)__builtin_ctzll(nodes) + 1;
		const struct calendar_zone *zone;

		node_peer_status(api->node, node, &s);
		zone = calendar_zone_find(s.info.time_zone);
		if (!s.lease || !zone)
			return (struct site_zone){};
		if (!common.source) {
			text_fit(common.name, sizeof common.name, s.info.time_zone);
			common.source = node;
		} else if (!calendar_zone_equal(zone, calendar_zone_find(common.name))) {
			(void)snprintf(ret_conflict, 2 * REASON_BYTES_MAX, "%s on node %s, but %s on node %s",
				       common.name, node_profile(api->node, (node_id_t)common.source)->name,
				       s.info.time_zone, node_profile(api->node, node)->name);
			return (struct site_zone){};
		}
	}
	return common;
}

/* Returns what replaces the record @old, or a zone without a name. */
static struct site_zone follow_hosts(struct api *api, const struct site_zone *old)
{
	struct store_node rows[NODES_MAX];
	char ignored[2 * REASON_BYTES_MAX];
	struct site_zone common;
	node_set_t hosts = 0;

	for (size_t i = 0, n = store_hosts(api->store, rows, NODES_MAX); i < n; i++)
		hosts |= node_set_of(rows[i].node);
	common = common_zone(api, hosts, ignored);
	return (strcmp(common.name, old->name) != 0) == ((hosts & node_set_of((node_id_t)old->source)) != 0)
		       ? common
		       : (struct site_zone){};
}

void guest_zone_step(struct api *api, struct guest_zone *g)
{
	struct site_zone zone;

	if (clock_boottime() < g->next_look)
		return;
	g->next_look = clock_boottime() + LOOK_EVERY;
	g->conflict[0] = '\0';
	if (!node_leads(api->node) || store_level(api->store) < FEATURE_GUEST_CLOCKS ||
	    node_policy(api->node)->time_zone[0])
		return;
	zone = site_zone_recorded(api->store);
	zone = zone.name[0] ? follow_hosts(api, &zone) : common_zone(api, hosts_of_local_clocks(api, g), g->conflict);
	if (zone.name[0])
		site_zone_record(api, &zone, node_profile(api->node, (node_id_t)zone.source)->name);
}

/* SPDX-License-Identifier: Apache-2.0
 * The leader assigns each service to a node (L52 to L54), and logs its health.
 *
 * Load balancers with the same address form a group, which is assigned as one service (L84). Any other service is a
 * group of one. */
#include "features/load_balancers/api/services.h"
#include "agent/node/evidence.h"
#include "agent/node/unreliable.h"
#include "features/load_balancers/api/feature.h"
#include "features/load_balancers/holder.h"
#include "features/load_balancers/kinds/management.h"

#include <stdio.h>
#include <string.h>

#define STATUS_EVERY (500 * USEC_PER_MS)

static const struct msgpack_object *report_of(struct api *api, uint64_t node, const struct resource_key *key,
					      uint64_t epoch)
{
	const struct msgpack_object *report = controller_report(api, (node_id_t)node, key->kind, key->name);
	uint64_t reported;

	return unpack_u64(unpack_key(report, "epoch"), &reported) && reported == epoch ? report : NULL;
}

const struct msgpack_object *service_report(struct api *api, const struct resource_key *key,
					    const struct service_status *status)
{
	return report_of(api, status->holder, key, status->epoch);
}

bool service_target_is(const struct msgpack_object *report, const char *target, const char *state)
{
	char text[16];

	return unpack_str(unpack_key(unpack_key(unpack_key(report, "targets"), target), "state"), text, sizeof text) &&
	       strcmp(text, state) == 0;
}

/* A string if @node cannot serve it. */
static const struct msgpack_object *error_of(struct api *api, const struct resource_key *key, node_id_t node)
{
	const struct msgpack_object *error = unpack_key(controller_report(api, node, key->kind, key->name), "error");

	return unpack_is_str(error) || strcmp(key->kind, MANAGEMENT_KIND) != 0
		       ? error
		       : controller_report(api, node, "http", "outage");
}

bool service_error_on(struct api *api, const struct resource_key *key, node_id_t node, char ret[REASON_BYTES_MAX])
{
	return unpack_str(error_of(api, key, node), ret, REASON_BYTES_MAX);
}

struct group {
	struct service_entry *members[HELD_MAX];
	size_t n, n_awake;
	struct service_entry *first; /* whose status is that of the group */
};

static bool outranks(const struct service_status *a, const struct service_status *b)
{
	return !a->holder != !b->holder ? a->holder != 0 : a->epoch > b->epoch;
}

static struct group group_of(struct services *all, const struct lan_service *plan)
{
	struct group g = {0};

	for (size_t i = 0; i < all->n; i++) {
		const struct lan_service *other = &all->plans[i];
		struct service_entry *entry = &all->entries[i];

		if (other != plan &&
		    (plan->is_vpn || other->is_vpn || strcmp(other->balancer.address, plan->balancer.address) != 0))
			continue;
		g.members[g.n++] = entry;
		g.n_awake += !entry->is_dormant;
		if (!g.first || outranks(&entry->status, &g.first->status))
			g.first = entry;
	}
	CHECK(g.first != NULL);
	return g;
}

/* The first assignment disregards pending checks, or every new service would go to the node that checks fastest. */
static void add_check(struct api *api, const struct service_entry *entry, node_id_t node, struct holder_node *ret)
{
	uint32_t result =
		node_rehearsal(api->node, node, entry->key.kind, entry->key.name, service_check_inputs(entry)).result;

	ret->has_failed_check |= result == REHEARSAL_FAILED;
	ret->is_unverified |= result == REHEARSAL_PENDING && entry->status.epoch != 0;
}

/* A node that can serve only some members is a last resort. */
static struct holder_node describe_node(struct api *api, const struct group *g, node_id_t node)
{
	const struct services *all = balancer_state(api)->services;
	size_t reports = 0, errors = 0;
	struct holder_node ret = {0};
	struct node_peer_status peer;

	for (size_t i = 0; i < g->n; i++) {
		const struct resource_key *key = &g->members[i]->key;

		if (g->members[i]->is_dormant || !controller_report(api, node, key->kind, key->name))
			continue;
		reports++;
		add_check(api, g->members[i], node, &ret);
		errors += unpack_is_str(error_of(api, key, node));
	}
	if (reports == 0)
		return ret;
	node_peer_status(api->node, node, &peer);
	ret.is_up = peer.lease;
	ret.is_draining = peer.info.draining || g->first->is_avoided[node];
	ret.is_avoided = node_avoids(api->node, node) != NULL;
	ret.is_unreliable = node_unreliable(api->node, node) != NULL;
	ret.has_error = errors == reports || (peer.info.is_stalled && g->first->is_management);
	for (size_t i = 0; i < all->n; i++)
		ret.held += all->entries[i].status.holder == node;
	if (errors > 0)
		ret.held = HELD_MAX;
	return ret;
}

static node_id_t choose(struct api *api, const struct group *g, const char **ret_reason)
{
	struct service_entry *entry = g->first;
	const struct service_status *s = &entry->status;
	struct holder_view view = {.holder = (node_id_t)s->holder};
	node_id_t next;

	for (size_t i = 0; i < g->n; i++)
		if (g->members[i] != entry)
			g->members[i]->seen_term = 0; /* its own wait begins when the others are gone */
	if (entry->seen_term != api->controllers->term || entry->seen_epoch != s->epoch) {
		entry->seen_term = api->controllers->term;
		entry->seen_epoch = s->epoch;
		entry->seen_since = clock_steady();
	}
	if (s->holder)
		view.is_free = node_is_over(api->node, view.holder); /* L52 */
	else                                                         /* L53, L54 */
		view.is_free = clock_steady() - entry->seen_since >= node_timing(api->node)->takeover ||
			       report_of(api, s->previous, &entry->key, s->epoch);
	for (node_id_t id = 1; id <= NODES_MAX; id++)
		view.nodes[id] = describe_node(api, g, id);
	next = holder_choose(&view, ret_reason);
	if (!next && entry->is_avoided[view.holder])
		*ret_reason = "HTTP is off on the node";
	return g->n_awake > 0 ? next : 0;
}

node_id_t service_successor(struct api *api, const struct lan_service *plan, node_set_t failed)
{
	const struct group g = group_of(balancer_state(api)->services, plan);
	struct holder_view view = {.is_free = true};
	const char *reason;

	for (node_id_t id = 1; id <= NODES_MAX; id++)
		if (!(failed & node_set_of(id)))
			view.nodes[id] = describe_node(api, &g, id);
	return holder_choose(&view, &reason);
}

/* A move changes all members in one entry. Otherwise, one that joins or leaves the group changes alone. */
static void assign(struct api *api, const struct group *g, struct change *c)
{
	const char *reason;
	node_id_t next = choose(api, g, &reason);
	bool moves = next != g->first->status.holder;

	for (size_t i = 0; i < g->n; i++) {
		const struct service_entry *entry = g->members[i];
		struct service_status s = entry->status;
		struct store_node node;

		s.holder = entry->is_dormant ? 0 : next;
		if (!moves && s.holder == entry->status.holder)
			continue;
		s.previous = next ? 0 : g->first->status.holder; /* only a withdrawal of all releases the address */
		s.epoch = store_applied(api->store);
		if (entry->is_management)
			s.up = 0;
		if (s.holder != entry->status.holder &&
		    store_node(api->store, (node_id_t)(s.holder ? s.holder : entry->status.holder), &node))
			controller_add_event(c, &entry->key, "%s %s: %s", s.holder ? "assigned to" : "withdrawn from",
					     node.name,
					     entry->is_dormant ? "its VMs are at another site"
					     : moves           ? reason
							       : "the node holds its address");
		controller_add_status(api, c, &entry->key, &service_status_type, &s);
	}
}

/* That of the holder; without one, that of any node if none is usable. */
static void find_error(struct api *api, const struct resource_key *key, struct service_status *s)
{
	char text[REASON_BYTES_MAX];
	struct store_node node;

	s->error[0] = '\0';
	s->is_address_taken = false;
	for (node_id_t id = NODES_MAX; id > 0; id--) {
		const struct msgpack_object *report = controller_report(api, id, key->kind, key->name);

		if (!report || (s->holder && s->holder != id))
			continue;
		s->error[0] = '\0';
		s->is_address_taken = unpack_key(report, "taken") != nullptr;
		if (!unpack_str(error_of(api, key, id), text, sizeof text) || !store_node(api->store, id, &node))
			return;
		(void)snprintf(s->error, sizeof s->error, "node %s: %s", node.name, text);
	}
}

static bool excuses_failures(const struct service_entry *entry, const struct service_status *s)
{
	return entry->has_partial_check && s->up > 0;
}

/* A member that boots or drains is not expected to pass. */
static void summarize(struct api *api, const struct service_entry *entry, const struct lan_service *plan,
		      struct service_status *s)
{
	const struct msgpack_object *report = service_report(api, &entry->key, s);
	size_t n = plan->is_vpn ? plan->vpn.n_peers : plan->balancer.n_backends;

	find_error(api, &entry->key, s);
	if (!report && !s->error[0] && !entry->is_dormant)
		return;
	s->up = entry->is_management && !s->error[0];
	s->down = 0;
	for (size_t i = 0; i < n && !s->error[0]; i++) {
		const char *name = plan->is_vpn ? plan->vpn.peers[i].name : plan->balancer.backends[i].vm;

		s->up += service_target_is(report, name, "up");
		s->down += service_target_is(report, name, "down") &&
			   (plan->is_vpn || !plan->balancer.backends[i].is_withheld);
	}
	if (excuses_failures(entry, s))
		s->down = 0;
	if (entry->n_selected > BACKENDS_MAX && !s->error[0])
		(void)snprintf(s->error, sizeof s->error,
			       "match-labels selects more than %d VMs; the others get no traffic", BACKENDS_MAX);
}

static void applied_cb(void *, int, const struct store_result *)
{
	/* The next iteration decides again. */
}

bool service_lead(struct api *api, struct service_entry *entry, const struct lan_service *plan)
{
	const struct group g = group_of(balancer_state(api)->services, plan);
	struct service_status status = entry->status;
	struct change c = {0};

	if (g.first == entry)
		assign(api, &g, &c);
	if (c.n_bodies == 0) {
		if (clock_boottime() < entry->next_status || !controller_is_informed(api) ||
		    node_failover_is_near(api->node))
			return false;
		entry->next_status = clock_boottime() + STATUS_EVERY;
		summarize(api, entry, plan, &status);
		controller_add_status(api, &c, &entry->key, &service_status_type, &status);
	}
	return controller_propose(api, &entry->key, &c, applied_cb, NULL);
}

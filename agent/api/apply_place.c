/* SPDX-License-Identifier: Apache-2.0
 * Chooses the nodes for a volume's replicas. */
#include "agent/api/apply_place.h"

#include "agent/scheduler/scheduler.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define REPORT_WAIT (4 * USEC_PER_SEC) /* for unavailable nodes, before a change that needs them is refused */

int wanted_refuse(struct err *e, const char *where, const char *name, const char *field, const char *what)
{
	return err_set_in(e, PROTO_E_INVALID, field, "%s%svolume '%s': %s", where, where[0] ? ": " : "", name, what);
}

void apply_places_begin(struct api *api, struct apply_places *ret)
{
	size_t n;
	const struct store_volume *v = node_volumes(api->node, &n);

	*ret = (struct apply_places){0};
	for (size_t i = 0; i < n; i++)
		for (size_t k = 0; k < v[i].n_members; k++)
			ret->replicas[v[i].members[k].node]++;
}

static bool is_available(const struct node_peer_status *s)
{
	return s->heard && s->lease && s->info.has_engine;
}

static bool lacks_node(struct api *api)
{
	struct store_node *nodes = xcalloc(NODES_MAX, sizeof *nodes);
	size_t n = store_hosts(api->store, nodes, NODES_MAX);
	struct node_peer_status s;
	bool lacks = false;

	for (size_t i = 0; i < n; i++) {
		node_peer_status(api->node, nodes[i].node, &s);
		lacks |= !is_available(&s) && !store_node_is_off(&nodes[i]);
	}
	free(nodes);
	return lacks;
}

bool place_awaits_node(struct api *api, usec_t *deadline)
{
	if (!lacks_node(api))
		*deadline = 0;
	else if (*deadline == 0)
		*deadline = clock_boottime() + REPORT_WAIT;
	return clock_boottime() < *deadline;
}

static int refuse_place(struct api *api, struct apply_places *places, const struct wanted *w, const char *where,
			const char *field, const char *why, struct err *e)
{
	places->awaits_node |= lacks_node(api);
	return wanted_refuse(e, where, w->name, field, why);
}

static bool can_take(struct api *api, const struct apply_places *places, node_id_t node, uint64_t size, bool *ret_full)
{
	struct node_peer_status s;
	struct store_node row;

	node_peer_status(api->node, node, &s);
	if (!is_available(&s) || s.info.disk_is_dead ||
	    (store_node(api->store, node, &row) && store_node_is_vacated(&row)))
		return false;
	s.unpromised += places->freed[node];
	*ret_full |= s.unpromised < places->bytes[node] + size;
	return s.unpromised >= places->bytes[node] + size;
}

/* The nodes that can accept a replica, those with the fewest replicas first. The nodes in @beside precede all others,
 * in their order, so that the disks of a VM share their nodes and their primary. */
static size_t rank(struct api *api, const struct apply_places *places, uint64_t size, const uint32_t *beside,
		   node_id_t *ret, bool *ret_full)
{
	struct store_node *nodes = xcalloc(NODES_MAX, sizeof *nodes);
	size_t n = store_hosts(api->store, nodes, NODES_MAX), count = 0;
	uint64_t weight[NODES_MAX];

	for (size_t i = 0; i < n; i++) {
		node_id_t node = nodes[i].node;
		uint64_t w = REPLICAS_MAX + places->replicas[node];
		struct node_peer_status status;
		size_t at = count;

		if (!can_take(api, places, node, size, ret_full))
			continue;
		node_peer_status(api->node, node, &status);
		w += (uint64_t)scheduler_host_of(&status.info) << 32; /* a VM can only run where its disks are */
		w += (uint64_t)((places->preferred_nodes & node_set_of(node)) == 0) << 30;
		w += (uint64_t)((places->vm.rules.own.avoided & node_set_of(node)) != 0) << 31;
		w += (uint64_t)((places->vm.rules.own.excluded & node_set_of(node)) != 0) << 40;
		w += (uint64_t)status.info.disk_fails << 36;
		for (size_t k = 0; k < REPLICAS_MAX; k++)
			if (beside[k] == node)
				w = k;
		for (; at > 0 && weight[at - 1] > w; at--) {
			weight[at] = weight[at - 1];
			ret[at] = ret[at - 1];
		}
		weight[at] = w;
		ret[at] = node;
		count++;
	}
	free(nodes);
	return count;
}

/* Bring forward the best allowed node of each further zone. scheduler_follow_rules() would otherwise copy the data. */
static void spread_over_zones(struct api *api, const struct scheduler_rules *rules, node_id_t *nodes, size_t n)
{
	node_set_t taken = rules->excluded;
	size_t front = 0;

	for (size_t i = 0; i < n; i++) {
		node_id_t node = nodes[i];

		if (taken & node_set_of(node))
			continue;
		taken |= node_zone(api->node, node);
		memmove(nodes + front + 1, nodes + front, (i - front) * sizeof *nodes);
		nodes[front++] = node;
	}
}

/* Named nodes come first, regardless of their load. False: @ret_why names one that cannot accept the replica. */
static bool put_named_first(struct api *api, const struct apply_places *places, const struct wanted *w,
			    node_id_t *nodes, size_t *n, char ret_why[200])
{
	for (size_t i = REPLICAS_MAX; i-- > 0;) {
		struct store_node room;
		size_t at = 0;

		while (w->nodes[i] && at < *n && nodes[at] != w->nodes[i])
			at++;
		if (w->nodes[i] && at == *n) {
			(void)snprintf(ret_why, 200, "%.40s is down or has no free space for %llu MiB" FULL,
				       store_node(api->store, w->nodes[i], &room) ? room.name : "a node",
				       (unsigned long long)((places->bytes[w->nodes[i]] + w->size) >> 20));
			return false;
		}
		for (; w->nodes[i] && at > 0; at--)
			nodes[at] = nodes[at - 1];
		if (w->nodes[i])
			nodes[0] = w->nodes[i];
	}
	return true;
}

/* A growing cluster has fewer nodes than the default replica count. The missing replicas are added as nodes join. */
static bool grows_still(struct api *api, const struct wanted *w, size_t n)
{
	struct store_node *nodes = xcalloc(NODES_MAX, sizeof *nodes);
	size_t all = store_hosts(api->store, nodes, NODES_MAX);

	free(nodes);
	return !w->has_replicas && n > 0 && n == all;
}

int place_replicas(struct api *api, const struct wanted *w, const char *where, const uint32_t *beside,
		   struct apply_places *places, uint32_t ret[REPLICAS_MAX], struct err *e)
{
	node_id_t nodes[NODES_MAX];
	char why[200];
	bool full = false;
	size_t n = rank(api, places, w->size, beside, nodes, &full);

	if (n < w->replicas && !grows_still(api, w, n)) {
		(void)snprintf(why, sizeof why,
			       "%u replicas of %llu MiB requested, but only %zu nodes are up with enough space%s",
			       w->replicas, (unsigned long long)(w->size >> 20), n,
			       full ? FULL : "; reduce replicas or add a node");
		return refuse_place(api, places, w, where, full ? "size" : "replicas", why, e);
	}
	if (places->vm.rules.own.spreads_replicas && !beside[0])
		spread_over_zones(api, &places->vm.rules.own, nodes, n);
	if (!put_named_first(api, places, w, nodes, &n, why))
		return refuse_place(api, places, w, where, "nodes", why, e);
	for (size_t i = 0; i < w->replicas && i < n; i++) {
		ret[i] = nodes[i];
		places->replicas[nodes[i]]++;
		places->bytes[nodes[i]] += w->size;
	}
	if (!places->vm.replicas[0] || place_count_named(ret) < place_count_named(places->vm.replicas))
		memcpy(places->vm.replicas, ret, sizeof places->vm.replicas);
	return 0;
}

uint32_t place_count_named(const uint32_t nodes[REPLICAS_MAX])
{
	uint32_t n = 0;

	while (n < REPLICAS_MAX && nodes[n])
		n++;
	return n;
}

int place_check_named(struct api *api, const struct wanted *w, const char *where, const struct store_volume *old,
		      struct apply_places *places, struct err *e)
{
	for (size_t i = 0; i < place_count_named(w->nodes); i++) {
		node_id_t node = w->nodes[i];
		struct store_node row;
		char why[200];
		bool full = false;

		if (store_volume_on(old, node))
			continue;
		if (can_take(api, places, node, w->size, &full)) {
			places->bytes[node] += w->size;
			continue;
		}
		(void)snprintf(why, sizeof why, "cannot place a replica on %.40s: the node %s",
			       store_node(api->store, node, &row) ? row.name : "a node",
			       full ? "has too little free space" FULL : "is down or has no volume engine");
		return refuse_place(api, places, w, where, "nodes", why, e);
	}
	return 0;
}

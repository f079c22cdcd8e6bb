/* SPDX-License-Identifier: Apache-2.0
 * Chooses the nodes for a volume's replicas.
 *
 * An absent node stands for a replica that it could take once it is back. A volume begins without such replicas, keeps
 * its wanted count, and gets them from the scheduler later. A request is refused only if no replica can be placed now,
 * or if too few nodes could take one even after all have returned. */
#include "agent/api/apply/apply_place.h"

#include "agent/api/apply/apply_primary.h"
#include "agent/api/objects/effects.h"
#include "agent/api/cluster/members.h"
#include "agent/node/risk.h"
#include "agent/node/unreliable.h"
#include "agent/scheduler/scheduler.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define REPORT_WAIT (4 * USEC_PER_SEC) /* for nodes that are starting or erasing, before planning without them */

int wanted_refuse(struct err *e, const char *where, const char *name, const char *field, const char *what)
{
	return err_set_in(e, PROTO_E_INVALID, field, "%s%svolume '%s': %s", where, where[0] ? ": " : "", name, what);
}

void apply_places_begin(struct api *api, struct apply_places *ret)
{
	size_t n;
	const struct store_volume *v = node_volumes(api->node, &n);

	*ret = (struct apply_places){0};
	primary_begin(api, ret);
	for (size_t i = 0; i < n; i++)
		for (size_t k = 0; k < v[i].n_members; k++)
			ret->replicas[v[i].members[k].node]++;
}

static bool is_available(const struct node_peer_status *s)
{
	return s->heard && s->lease && s->info.has_engine;
}

/* Is a node neither available nor known to be down, or about to free the space of a deleted volume? */
static bool is_settling(struct api *api)
{
	struct store_node *nodes = xcalloc(NODES_MAX, sizeof *nodes);
	size_t n = store_hosts(api->store, nodes, NODES_MAX), n_volumes;
	const struct store_volume *v = node_volumes(api->node, &n_volumes);
	node_set_t erasing = 0;
	struct node_peer_status s;
	bool ret = false;

	for (size_t i = 0; i < n_volumes; i++)
		for (size_t k = 0; v[i].deleting && k < v[i].n_members; k++)
			erasing |= node_set_of(v[i].members[k].node);
	for (size_t i = 0; i < n; i++) {
		node_id_t node = nodes[i].node;

		node_peer_status(api->node, node, &s);
		ret |= (!is_available(&s) || (erasing & node_set_of(node))) && !store_node_is_off(&nodes[i]) &&
		       !method_node_is_down(api, node);
	}
	free(nodes);
	return ret;
}

bool place_awaits_node(struct api *api, usec_t *deadline)
{
	if (!is_settling(api))
		*deadline = 0;
	else if (*deadline == 0)
		*deadline = clock_boottime() + REPORT_WAIT;
	return clock_boottime() < *deadline;
}

static int refuse_place(struct api *api, struct apply_places *places, const struct wanted *w, const char *where,
			const char *field, const char *why, struct err *e)
{
	places->awaits_node |= is_settling(api);
	return wanted_refuse(e, where, w->name, field, why);
}

struct place_space *place_space(struct api *api, struct apply_places *places, node_id_t node, const char *pool)
{
	struct node_pool p;

	return &places->space[node][node_pool(api->node, node, pool, &p) ? p.number : 1 + POOLS_MAX];
}

static bool has_pool(struct api *api, node_id_t node, const char *pool, struct node_pool *ret)
{
	return node_pool(api->node, node, pool, ret) &&
	       (pool[0] ? ret->report.state == POOL_OK
			: ret->report.state != POOL_DEAD && ret->report.state != POOL_UNMOUNTED);
}

node_set_t place_lacking(struct api *api, const char *pool)
{
	node_set_t lacking = 0;
	struct node_pool p;

	for (node_id_t node = 1; pool[0] && node <= NODES_MAX; node++)
		lacking |= has_pool(api, node, pool, &p) ? 0 : node_set_of(node);
	return lacking;
}

static bool can_take(struct api *api, const struct apply_places *places, node_id_t node, const struct wanted *w,
		     bool *ret_full)
{
	struct node_peer_status s;
	const struct place_space *space;
	struct store_node row;
	struct node_pool p;
	bool fits;

	node_peer_status(api->node, node, &s);
	if (!is_available(&s) || !has_pool(api, node, w->pool, &p) ||
	    (store_node(api->store, node, &row) && store_node_is_vacated(&row)))
		return false;
	space = &places->space[node][p.number];
	fits = p.unpromised + space->freed >= space->bytes + w->size;
	*ret_full |= !fits;
	return fits;
}

/* Could @node, which cannot take a replica of @w now, take one after its return or the repair of its disk? What it has
 * not reported to this leader counts in its favour. */
static bool is_absent(struct api *api, node_id_t node, const struct wanted *w)
{
	struct node_peer_status s;
	struct store_node row;
	struct node_pool p;

	if (!store_node(api->store, node, &row) || row.leaving)
		return false;
	node_peer_status(api->node, node, &s);
	if (!s.heard || !s.info.has_engine)
		return true;
	if (!node_pool(api->node, node, w->pool, &p))
		return false;
	if (!has_pool(api, node, w->pool, &p))
		return true;
	return (!is_available(&s) || store_node_is_vacated(&row)) && p.unpromised >= w->size;
}

struct absence {
	node_set_t nodes;
	size_t n, n_hosts; /* absent, and all that are not being removed */
};

static struct absence find_absent(struct api *api, const struct wanted *w)
{
	struct store_node *nodes = xcalloc(NODES_MAX, sizeof *nodes);
	size_t n = store_hosts(api->store, nodes, NODES_MAX);
	struct absence ret = {0};

	for (size_t i = 0; i < n; i++) {
		ret.n_hosts += !nodes[i].leaving;
		if (!is_absent(api, nodes[i].node, w))
			continue;
		ret.nodes |= node_set_of(nodes[i].node);
		ret.n++;
	}
	free(nodes);
	return ret;
}

/* "n2 is", or "n2 and other nodes are" */
static const char *name_absent(struct api *api, node_set_t nodes, char ret[2 * NAME_BYTES_MAX])
{
	struct store_node row = {0};

	CHECK(nodes != 0);
	(void)store_node(api->store, (node_id_t)__builtin_ctzll(nodes) + 1, &row);
	(void)snprintf(ret, 2 * NAME_BYTES_MAX, "%s %s", row.name, nodes & (nodes - 1) ? "and other nodes are" : "is");
	return ret;
}

/* How many of the first @n nodes differ from the best only in their number of replicas? */
static size_t count_equals(const uint64_t *weight, size_t n)
{
	size_t equal = 1;

	while (equal < n && weight[equal] >> 30 == weight[0] >> 30)
		equal++;
	return equal;
}

/* The nodes that can accept a replica, those with the fewest replicas first. The nodes in @beside precede all others,
 * in their order, so that the disks of a VM share their nodes and their primary. */
static size_t rank(struct api *api, const struct apply_places *places, const struct wanted *wanted,
		   const uint32_t *beside, node_id_t *ret, bool *ret_full)
{
	struct store_node *nodes = xcalloc(NODES_MAX, sizeof *nodes);
	size_t n = store_hosts(api->store, nodes, NODES_MAX), count = 0;
	uint64_t weight[NODES_MAX];

	for (size_t i = 0; i < n; i++) {
		node_id_t node = nodes[i].node;
		uint64_t w = REPLICAS_MAX + places->replicas[node];
		struct node_peer_status status;
		size_t at = count;

		if (!can_take(api, places, node, wanted, ret_full))
			continue;
		node_peer_status(api->node, node, &status);
		w += (uint64_t)scheduler_host_of(&status.info) << 32; /* a VM can only run where its disks are */
		w += (uint64_t)(node_avoids(api->node, node) != NULL) << 32;
		w += (uint64_t)((places->preferred_nodes & node_set_of(node)) == 0) << 30;
		w += (uint64_t)((places->vm.rules.own.avoided & node_set_of(node)) != 0) << 31;
		w += (uint64_t)((places->vm.rules.own.excluded & node_set_of(node)) != 0) << 40;
		w += (uint64_t)(status.info.disk_fails && !wanted->pool[0]) << 36;
		w += (uint64_t)((places->unfit & node_set_of(node)) != 0) << 41;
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
	if (count > 0 && !beside[0])
		primary_choose(api, places, ret,
			       count_equals(weight, count < wanted->replicas ? count : wanted->replicas));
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
static bool put_named_first(struct api *api, struct apply_places *places, const struct wanted *w, node_id_t *nodes,
			    size_t *n, char ret_why[200])
{
	for (size_t i = REPLICAS_MAX; i-- > 0;) {
		struct store_node room;
		size_t at = 0;

		if (!w->nodes[i] || is_absent(api, w->nodes[i], w))
			continue;
		while (at < *n && nodes[at] != w->nodes[i])
			at++;
		if (place_lacking(api, w->pool) & node_set_of(w->nodes[i])) {
			(void)snprintf(ret_why, 200, "%.63s has no usable pool '%s' (kedge pool ls)",
				       store_node(api->store, w->nodes[i], &room) ? room.name : "a node", w->pool);
			return false;
		}
		if (at == *n) {
			(void)snprintf(ret_why, 200, "%.63s is being removed or has no free space for %llu MiB" FULL,
				       store_node(api->store, w->nodes[i], &room) ? room.name : "a node",
				       (unsigned long long)((place_space(api, places, w->nodes[i], w->pool)->bytes +
							     w->size) >>
							    20));
			return false;
		}
		for (; at > 0; at--)
			nodes[at] = nodes[at - 1];
		nodes[0] = w->nodes[i];
	}
	return true;
}

/* Do @n replicas suffice until the others can be added? A growing cluster has fewer nodes than the default count. */
static bool may_begin_with(const struct absence *absent, const struct wanted *w, size_t n)
{
	return n > 0 && (n + absent->n >= w->replicas || (!w->has_replicas && n + absent->n == absent->n_hosts));
}

void place_add_beside(uint32_t ret[REPLICAS_MAX], node_id_t node)
{
	size_t n = 0;

	while (n < REPLICAS_MAX && ret[n] && ret[n] != node)
		n++;
	if (n < REPLICAS_MAX)
		ret[n] = node;
}

bool place_is_possible(struct api *api, const struct apply_places *places, const struct wanted *w)
{
	node_id_t nodes[NODES_MAX];
	size_t ranked = rank(api, places, w, (uint32_t[REPLICAS_MAX]){0}, nodes, &(bool){false}), n = 0;
	const struct absence absent = find_absent(api, w);
	node_set_t fit = 0;

	for (; n < ranked && !(places->unfit & node_set_of(nodes[n])); n++) /* they rank first */
		fit |= node_set_of(nodes[n]);
	for (size_t i = 0; i < place_count_named(w->nodes); i++)
		if (!((fit | absent.nodes) & node_set_of(w->nodes[i])))
			return false;
	return may_begin_with(&absent, w, n);
}

int place_check_pools(struct api *api, const char *vm, const char *where, struct apply_places *places, struct err *e)
{
	for (node_id_t node = 1; node <= NODES_MAX; node++)
		if (!(places->unfit & node_set_of(node)))
			return 0;
	places->awaits_node |= is_settling(api);
	return err_set_in(e, PROTO_E_INVALID, "disks",
			  "%s%svm '%s': no node has usable pools for all its disks; see kedge pool ls", where,
			  where[0] ? ": " : "", vm);
}

static bool is_default_lost_somewhere(struct api *api)
{
	struct node_pool p;

	for (node_id_t node = 1; node <= NODES_MAX; node++)
		if (!has_pool(api, node, "", &p))
			return true;
	return false;
}

/* Only @n nodes can take a replica. Returns the field to change. */
static const char *describe_shortage(struct api *api, const struct wanted *w, size_t n, bool is_full,
				     char ret[ANSWER_BYTES_MAX])
{
	const char *have = n == 1 ? "node has" : "nodes have";
	int at = snprintf(ret, ANSWER_BYTES_MAX, "%u replica%s of %llu MiB requested, but only %zu ", w->replicas,
			  w->replicas == 1 ? "" : "s", (unsigned long long)(w->size >> 20), n);

	if (w->pool[0])
		(void)snprintf(ret + at, ANSWER_BYTES_MAX - (size_t)at, "%s %s pool '%s'%s", have,
			       is_full ? "enough space in" : "a usable", w->pool,
			       is_full ? FULL : "; see kedge pool ls, and kedge pool create");
	else if (!is_full && is_default_lost_somewhere(api))
		(void)snprintf(ret + at, ANSWER_BYTES_MAX - (size_t)at, "%s a usable pool 'default'; see kedge pool ls",
			       have);
	else
		(void)snprintf(ret + at, ANSWER_BYTES_MAX - (size_t)at, "%s up with enough space%s",
			       n == 1 ? "node is" : "nodes are", is_full ? FULL : "; reduce replicas or add a node");
	return is_full ? "size" : w->pool[0] ? "pool" : "replicas";
}

static node_set_t named_set(const struct wanted *w)
{
	node_set_t set = 0;

	for (size_t i = 0; i < place_count_named(w->nodes); i++)
		set |= node_set_of(w->nodes[i]);
	return set;
}

/* True: the replica of the existing volume @w on @node is left for later. */
static bool defer(struct api *api, struct apply_places *places, const struct wanted *w, node_id_t node)
{
	char who[2 * NAME_BYTES_MAX];

	if (!is_absent(api, node, w))
		return false;
	places->awaits_node |= is_settling(api);
	effect_add(places->effects, EFFECT_WARNING, "volume", w->name,
		   "is changed only in part while %s unavailable; the rest follows automatically",
		   name_absent(api, node_set_of(node), who));
	return true;
}

int place_replicas(struct api *api, const struct wanted *w, const char *where, const uint32_t *beside,
		   struct apply_places *places, uint32_t ret[REPLICAS_MAX], struct err *e)
{
	node_id_t nodes[NODES_MAX];
	char why[ANSWER_BYTES_MAX];
	bool full = false;
	size_t n = rank(api, places, w, beside, nodes, &full), now;
	const struct absence absent = find_absent(api, w);
	node_set_t awaited = absent.nodes & named_set(w);
	char who[2 * NAME_BYTES_MAX];

	if (!may_begin_with(&absent, w, n))
		return refuse_place(api, places, w, where, describe_shortage(api, w, n, full, why), why, e);
	now = w->replicas - (size_t)__builtin_popcountll(awaited);
	now = n < now ? n : now;
	if (now == 0) {
		(void)snprintf(why, sizeof why,
			       "all its replicas are pinned, and %s unavailable; name another node, or omit nodes",
			       name_absent(api, awaited, who));
		return refuse_place(api, places, w, where, "nodes", why, e);
	}
	if (places->vm.rules.own.spreads_replicas && !beside[0])
		spread_over_zones(api, &places->vm.rules.own, nodes, n);
	if (!put_named_first(api, places, w, nodes, &n, why))
		return refuse_place(api, places, w, where, "nodes", why, e);
	if (now < w->replicas && absent.nodes) {
		places->awaits_node |= is_settling(api);
		effect_add(places->effects, EFFECT_WARNING, "volume", w->name,
			   "begins with %zu of %u replicas, because %s unavailable; the rest follows automatically",
			   now, w->replicas, name_absent(api, awaited ? awaited : absent.nodes, who));
	}
	for (size_t i = 0; i < now; i++) {
		ret[i] = nodes[i];
		places->replicas[nodes[i]]++;
		place_space(api, places, nodes[i], w->pool)->bytes += w->size;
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

		if (store_volume_on(old, node) || defer(api, places, w, node))
			continue;
		if (can_take(api, places, node, w, &full)) {
			place_space(api, places, node, w->pool)->bytes += w->size;
			continue;
		}
		(void)snprintf(why, sizeof why, "cannot place a replica on %.63s: the node %s",
			       store_node(api->store, node, &row) ? row.name : "a node",
			       full         ? "has too little free space" FULL
			       : w->pool[0] ? "is being removed or lacks the volume's pool"
					    : "is being removed");
		return refuse_place(api, places, w, where, "nodes", why, e);
	}
	return 0;
}

/* What a node has free is known only while it reports. */
static int reserve(struct api *api, const struct wanted *w, node_id_t node, uint64_t more, const char *field,
		   const char *where, struct apply_places *places, struct err *e)
{
	struct place_space *space = place_space(api, places, node, w->pool);
	struct node_peer_status s;
	struct store_node row;
	struct node_pool p;
	char why[2 * ANSWER_BYTES_MAX];

	space->bytes += more;
	node_peer_status(api->node, node, &s);
	if (!s.heard || !s.info.has_engine || !has_pool(api, node, w->pool, &p) || p.unpromised >= space->bytes)
		return 0;
	(void)snprintf(why, sizeof why, "not enough space%s%s on %s: %llu MiB free, %llu MiB more requested" FULL,
		       w->pool[0] ? " in pool " : "", w->pool, store_node(api->store, node, &row) ? row.name : "a node",
		       (unsigned long long)(p.unpromised >> 20), (unsigned long long)(space->bytes >> 20));
	return wanted_refuse(e, where, w->name, field, why);
}

/* A move that the same request begins has reserved the new size. */
int place_check_room(struct api *api, const struct wanted *w, const struct store_volume *old, uint64_t more,
		     const char *where, struct apply_places *places, struct err *e)
{
	int rc = 0;

	for (const struct store_replica *r = old->members; r < old->members + old->n_members && rc == 0; r++)
		if (strcmp(old->pool, w->pool) == 0 || strcmp(r->pool, w->pool) == 0)
			rc = reserve(api, w, r->node, more, "size", where, places, e);
	return rc;
}

/* Are other nodes named for all replicas? */
static bool is_displaced(const struct wanted *w, const struct store_volume *old, node_id_t node)
{
	const uint32_t *nodes = w->has_nodes ? w->nodes : old->nodes;
	uint32_t n = place_count_named(nodes);

	for (size_t i = 0; i < n; i++)
		if (nodes[i] == node)
			return false;
	return n >= (w->has_replicas ? w->replicas : old->replicas);
}

/* After a restore of the system disk, the engine may have found newer files there (V56). */
static bool has_arrived(struct api *api, const struct wanted *w, const struct store_volume *old, node_id_t node)
{
	struct engine_status s = {0};

	return node_replica_status(api->node, old, node, &s) && strcmp(s.pool, w->pool) == 0;
}

int place_check_move(struct api *api, const struct wanted *w, const char *where, const struct store_volume *old,
		     struct apply_places *places, struct err *e)
{
	int rc = 0;

	for (const struct store_replica *r = old->members; r < old->members + old->n_members && rc == 0; r++) {
		char why[ANSWER_BYTES_MAX];
		struct store_node row;
		struct node_pool p;

		if (r->leaving || node_replica_is_kept(r) || strcmp(r->pool, w->pool) == 0 ||
		    is_displaced(w, old, r->node) || has_arrived(api, w, old, r->node) ||
		    defer(api, places, w, r->node))
			continue;
		if (!w->pool[0] || has_pool(api, r->node, w->pool, &p)) {
			rc = reserve(api, w, r->node, w->size, "pool", where, places, e);
			continue;
		}
		(void)snprintf(why, sizeof why,
			       "%s has a replica, but no usable pool '%s'; create it there, or set nodes",
			       store_node(api->store, r->node, &row) ? row.name : "a node", w->pool);
		rc = refuse_place(api, places, w, where, "pool", why, e);
	}
	return rc;
}

/* SPDX-License-Identifier: Apache-2.0
 * Placement in storage pools among the other faults. Each node has each pool in one condition, and volumes keep wanting
 * other numbers of replicas. The leader's and the store's rules are the real ones; replicas are copied at once. */
#include "tests/sim/world.h"

#include <stdio.h>
#include <string.h>

#define TICK       (100 * USEC_PER_MS)
#define VOLUME     (1ULL << 20)
#define ROOM       (1ULL << 40)
#define CHANGE_ADD 1

enum condition { USABLE, MISSING, FULL, DEAD, FAILING, CONDITIONS };

/* Volume i is in pool i, which is usable at least on node i + 1. */
static const char *const names[] = {"", "hdd", "ssd"};

static enum condition condition_of(const struct world *w, unsigned pool, unsigned node)
{
	uint64_t bits = (w->seed * 0x9e3779b97f4a7c15ULL) >> (8 + 6 * (pool * 3 + node - 1));
	enum condition c = node == pool + 1 || bits & 1 ? USABLE : (enum condition)(1 + (bits >> 1 & 3));

	return pool > 0 || c == USABLE ? c : c == FULL ? FULL : DEAD;
}

void sim_pools_info(const struct world *w, const struct host *h, struct peer_node_info *info)
{
	if (!w->pools)
		return;
	info->overcommit = 100;
	info->disk_room = ROOM;
	info->disk_free = condition_of(w, 0, h->id) == FULL ? VOLUME - 1 : ROOM;
	info->disk_is_dead = condition_of(w, 0, h->id) == DEAD;
}

static struct host *leader_of(struct world *w)
{
	for (struct host *h = &w->hosts[1]; h <= &w->hosts[SIM_NODES]; h++)
		if (h->agent_up && !h->hung && node_leads(h->node) && !store_awaits_level(h->store))
			return h;
	return NULL;
}

static void submit(struct world *w, struct buf *bodies, uint32_t n)
{
	struct host *leader = leader_of(w);
	struct buf entry = {0};

	command_begin(&(struct command_head){.actor = "pools", .bodies = n}, &entry);
	buf_append(&entry, bodies->data, bodies->len);
	if (leader && consensus_propose(leader->consensus, entry.data, entry.len, sim_ignore, NULL) < 0)
		sim_log(w, "node %u cannot propose a change to a volume", leader->id);
	buf_free(&entry);
	buf_free(bodies);
}

static void submit_one(struct world *w, const struct message_type *type, const void *body)
{
	struct buf bodies = {0};

	message_encode(type, body, &bodies);
	submit(w, &bodies, 1);
}

static bool find_volume(const struct host *h, unsigned pool, struct store_volume *ret)
{
	char name[NAME_BYTES_MAX];

	(void)snprintf(name, sizeof name, "in-%s", pool_shown(names[pool]));
	return store_volume(h->store, name, ret);
}

/* ---- engines ---- */

static void serve(struct world *w, unsigned node, const struct store_volume *v)
{
	const struct store_replica *own = store_volume_on(v, node);
	struct command_volume_report report = {.node = node, .incarnation = 1, .room = VOLUME};
	struct command_volume_change add = {.from = node, .kind = CHANGE_ADD, .epoch = v->epoch, .incarnation = 1};
	struct command_volume_erased erased = {.node = node};

	memcpy(report.id, v->id, sizeof report.id);
	memcpy(add.id, v->id, sizeof add.id);
	memcpy(erased.id, v->id, sizeof erased.id);
	(void)snprintf(report.replica, sizeof report.replica, "%032x", node);
	if (own->leaving)
		submit_one(w, &command_volume_erased_type, &erased);
	else if (!own->reported)
		submit_one(w, &command_volume_report_type, &report);
	for (const struct store_replica *r = v->members; v->primary == node && r < v->members + v->n_members; r++) {
		add.node = r->node;
		if (r->reported && !r->in_sync && !r->leaving && w->hosts[r->node].up)
			submit_one(w, &command_volume_change_type, &add);
	}
}

static void add_pool(const struct world *w, unsigned pool, unsigned node, struct buf *ret)
{
	enum condition c = condition_of(w, pool, node);
	struct engine_pool report = {.state = c == DEAD      ? POOL_DEAD
					      : c == FAILING ? POOL_FAILING
							     : POOL_OK,
				     .total = ROOM,
				     .free = c == FULL ? VOLUME - 1 : ROOM,
				     .room = ROOM};

	text_fit(report.name, sizeof report.name, names[pool]);
	if (c != MISSING)
		message_encode(&engine_pool_type, &report, ret);
}

static void engine_turn(struct world *w, struct host *h)
{
	struct buf all = {0};

	for (unsigned pool = 0; pool < ARRAY_LEN(names); pool++) {
		struct engine_status status = {.incarnation = 1};
		struct store_volume v;

		if (!find_volume(h, pool, &v) || !store_volume_on(&v, h->id))
			continue;
		serve(w, h->id, &v);
		memcpy(status.id, v.id, sizeof status.id);
		memcpy(status.pool, v.pool, sizeof status.pool);
		message_encode(&engine_status_type, &status, &all);
	}
	for (unsigned pool = 1; pool < ARRAY_LEN(names); pool++)
		add_pool(w, pool, h->id, &all);
	node_set_volumes(h->node, all.data, all.len);
	buf_free(&all);
}

/* ---- the administrator ---- */

static void create(struct world *w, unsigned pool)
{
	struct command_volume_create c = {.size = VOLUME, .replicas = 1, .nodes = {pool + 1}};
	struct command_volume_pool place = {0};
	struct buf bodies = {0};

	(void)snprintf(c.id, sizeof c.id, "%032x", 100 + pool);
	(void)snprintf(c.name, sizeof c.name, "in-%s", pool_shown(names[pool]));
	memcpy(place.name, c.name, sizeof place.name);
	text_fit(place.pool, sizeof place.pool, pool_shown(names[pool]));
	message_encode(&command_volume_create_type, &c, &bodies);
	message_encode(&command_volume_pool_type, &place, &bodies);
	submit(w, &bodies, 2);
}

static void administer(struct world *w, const struct host *leader, unsigned pool)
{
	struct command_volume_set set = {.replicas = w->healing ? 3 : 1 + (uint32_t)sim_random(w, 3)};
	struct store_volume v;

	if (!find_volume(leader, pool, &v)) {
		create(w, pool);
		return;
	}
	memcpy(set.name, v.name, sizeof set.name);
	if (v.replicas != set.replicas && (w->healing || sim_chance(w, 50)))
		submit_one(w, &command_volume_set_type, &set);
}

/* ---- what must hold ---- */

/* V55: a replica is placed only in a usable pool with room. In the end, every such pool has one. */
static void check(struct world *w, const struct host *h, unsigned pool, bool is_end)
{
	struct store_volume v = {0};

	(void)find_volume(h, pool, &v);
	for (unsigned node = 1; node <= SIM_NODES; node++) {
		const struct store_replica *r = store_volume_on(&v, node);
		bool is_usable = condition_of(w, pool, node) == USABLE;

		if (r && (!is_usable || strcmp(r->pool, names[pool]) != 0))
			sim_violate(w, "V55", "%s has a replica in pool %s of node %u, which cannot take it", v.name,
				    pool_shown(r->pool), node);
		if (is_end && is_usable && !(r && r->in_sync))
			sim_violate(w, "V55", "after healing, pool %s of node %u has no replica in sync",
				    pool_shown(names[pool]), node);
	}
}

void sim_pools_check_end(struct world *w)
{
	for (unsigned pool = 0; w->pools && leader_of(w) && pool < ARRAY_LEN(names); pool++)
		check(w, leader_of(w), pool, true);
}

static void tick_event(struct world *w, struct event *e)
{
	const struct host *leader = leader_of(w);

	for (struct host *h = &w->hosts[1]; h <= &w->hosts[SIM_NODES]; h++)
		if (h->agent_up && !h->hung)
			engine_turn(w, h);
	for (unsigned pool = 0; leader && pool < ARRAY_LEN(names); pool++) {
		check(w, leader, pool, false);
		administer(w, leader, pool);
	}
	sim_after(w, TICK, tick_event, OWNER_WORLD, e->node);
}

void sim_pools_start(struct world *w)
{
	if (w->pools)
		sim_after(w, TICK, tick_event, OWNER_WORLD, 0);
}

/* SPDX-License-Identifier: Apache-2.0
 * Shows the pools of the nodes. The leader lists them as it uses them for placement. Each node also adds its own to
 * its report of disk health, from which any node derives metrics and forecasts. */
#include "features/disks/api/pools.h"

#include "agent/node/pools.h"
#include "features/disks/api/disks.h"
#include "features/disks/api/import.h"

#include <stdlib.h>

static uint64_t count_replicas(struct api *api, node_id_t node, const char *pool)
{
	size_t n;
	const struct store_volume *rows = node_volumes(api->node, &n);
	uint64_t count = 0;

	for (const struct store_volume *v = rows; v < rows + n; v++)
		count += store_volume_on(v, node) && replica_is_in_pool(v, store_volume_on(v, node), pool);
	return count;
}

/* What the replicas take up, and the copies of those that are moving there. */
static uint64_t count_used(struct api *api, node_id_t node, const char *pool)
{
	size_t n;
	const struct store_volume *rows = node_volumes(api->node, &n);
	uint64_t used = 0;

	for (const struct store_volume *v = rows; v < rows + n; v++) {
		const struct store_replica *r = store_volume_on(v, node);
		struct engine_status s;

		if (r && replica_is_in_pool(v, r, pool) && node_replica_status(api->node, v, node, &s))
			used += strcmp(s.pool, pool) == 0 ? s.has - s.shared : s.moved;
	}
	return used;
}

static void pack_bytes(struct pack *p, const char *key, uint64_t bytes, bool is_known)
{
	pack_key(p, key);
	if (is_known)
		pack_u64(p, bytes);
	else
		pack_nil(p);
}

/* The fields of an open map. */
static void pack_pool(struct api *api, node_id_t node, const struct node_pool *pool, bool is_current, struct pack *p)
{
	const struct engine_pool *r = &pool->report;
	bool has_size = is_current && r->room > 0;

	pack_kv_str(p, "name", pool_shown(r->name));
	pack_kv_str(p, "state", is_current ? pool_state_name(r->state) : "unknown");
	pack_bytes(p, "size_bytes", r->room, has_size);
	pack_bytes(p, "used_bytes", count_used(api, node, r->name), has_size);
	pack_bytes(p, "free_bytes", r->free < r->room ? r->free : r->room, has_size);
	pack_kv_u64(p, "reserved_bytes", pool->promised);
}

static void pack_unused(struct api *api, node_id_t node, const char *pool, struct pack *p)
{
	struct unused_files f;

	pack_key(p, "unused");
	pack_array(p);
	for (size_t cursor = 0; import_next(api, node, &cursor, &f);) {
		if (strcmp(f.pool, pool) != 0)
			continue;
		pack_map(p);
		unused_files_pack(&f, p);
		pack_end(p);
	}
	pack_end(p);
}

static int compare_names(const void *a, const void *b)
{
	return strcmp(((const struct node_pool *)a)->report.name, ((const struct node_pool *)b)->report.name);
}

static void list_node(struct api *api, const struct store_node *node, const char *name, struct pack *p)
{
	struct node_pool pools[1 + POOLS_MAX];
	struct node_peer_status s;
	size_t n = 0;

	node_peer_status(api->node, node->node, &s);
	while (n < ARRAY_LEN(pools) && node_pool_at(api->node, node->node, n, &pools[n]))
		n++;
	qsort(pools, n, sizeof *pools, compare_names);
	for (const struct node_pool *pool = pools; pool < pools + n; pool++) {
		bool is_current = s.heard && s.lease && s.info.has_engine;

		if (name && strcmp(name, pool_shown(pool->report.name)) != 0)
			continue;
		pack_map(p);
		pack_pool(api, node->node, pool, is_current, p);
		pack_kv_str(p, "node", node->name);
		pack_bytes(p, "available_bytes", pool->unpromised, is_current && pool->report.room > 0);
		pack_kv_u64(p, "replicas", count_replicas(api, node->node, pool->report.name));
		pack_unused(api, node->node, pool->report.name, p);
		pack_end(p);
	}
}

static bool exists(struct api *api, const struct store_node *nodes, size_t n, const char *name)
{
	struct node_pool pool;

	for (size_t i = 0; i < n; i++)
		if (node_pool(api->node, nodes[i].node, pool_stored(name), &pool))
			return name[0] != '\0';
	return false;
}

/* @name NULL: all. */
static int answer(struct api *api, const char *name, struct pack *out, struct err *e)
{
	struct store_node *nodes = xcalloc(NODES_MAX, sizeof *nodes);
	size_t n = store_hosts(api->store, nodes, NODES_MAX);

	if (name && !exists(api, nodes, n, name)) {
		free(nodes);
		return err_set(e, PROTO_E_NOT_FOUND, "pool '%s' not found (kedge pool ls)", name);
	}
	pack_map(out);
	pack_key(out, "pools");
	pack_array(out);
	for (size_t i = 0; i < n; i++)
		list_node(api, &nodes[i], name, out);
	pack_end(out);
	pack_end(out);
	free(nodes);
	return 0;
}

int pools_list(struct api *api, const struct msgpack_object *, struct pack *out, struct err *e)
{
	return answer(api, NULL, out, e);
}

int pools_show(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	char name[NAME_BYTES_MAX] = "";

	(void)unpack_str(unpack_key(params, "name"), name, sizeof name);
	return answer(api, name, out, e);
}

void pools_pack_own(struct api *api, struct pack *p)
{
	struct node_pool pool;
	struct unused_files f;
	uint64_t unused = 0;

	for (size_t cursor = 0; import_next(api, api->self, &cursor, &f);)
		unused += f.allocated;
	if (unused)
		pack_kv_u64(p, "unused_bytes", unused);
	if (!node_told_pool(api->node, api->self, 0))
		return;
	pack_key(p, "pools");
	pack_array(p);
	for (size_t i = 1; node_pool_at(api->node, api->self, i, &pool); i++) {
		pack_map(p);
		pack_pool(api, api->self, &pool, true, p);
		pack_kv_u64(p, "errors",
			    pool.report.identity ? error_counts_of(&disks_of(api)->own.errors, pool.report.name)
						 : pool.report.errors);
		pack_end(p);
	}
	pack_end(p);
}

void pools_visit(struct api *api, void (*visit)(void *ctx, const char *name, float share), void *ctx)
{
	for (node_id_t node = 1; node <= NODES_MAX; node++) {
		const struct msgpack_object *pools = unpack_key(disks_report(api, node), "pools"), *pool;
		char name[NAME_BYTES_MAX];
		uint64_t size, used;

		for (size_t i = 0; (pool = unpack_at(pools, i)); i++)
			if (unpack_str(unpack_key(pool, "name"), name, sizeof name) &&
			    unpack_u64(unpack_key(pool, "size_bytes"), &size) && size &&
			    unpack_u64(unpack_key(pool, "used_bytes"), &used))
				visit(ctx, name, (float)used / (float)size);
	}
}

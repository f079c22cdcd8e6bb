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

struct pool_row {
	struct api *api;
	node_id_t node;
	const struct node_pool *pool;
	const char *name, *state, *node_name;
	bool has_size;
	uint64_t used, free, replicas, errors;
};

static struct pool_row describe_pool(struct api *api, node_id_t node, const struct node_pool *pool, bool is_current)
{
	const struct engine_pool *r = &pool->report;

	return (struct pool_row){api,
				 node,
				 pool,
				 pool_shown(r->name),
				 is_current ? pool_state_name(r->state) : "unknown",
				 .has_size = is_current && r->room > 0,
				 .used = count_used(api, node, r->name),
				 .free = r->free < r->room ? r->free : r->room};
}

static void put_unused(const void *row, struct result_out *out)
{
	const struct pool_row *r = row;
	struct unused_files f;

	for (size_t cursor = 0; import_next(r->api, r->node, &cursor, &f);)
		if (strcmp(f.pool, r->pool->report.name) == 0)
			result_put_row(out, &f);
}

#define S struct pool_row
static const struct result_key space_keys[] = {
	{"name", RESULT_STRING, FROM(name), COLUMN(1, "POOL")},
	{"state", RESULT_STRING, FROM(state), .values = "checking|ok|failing|unresponsive|unmounted|dead|unknown",
	 COLUMN(3, "STATE")},
	{"size_bytes", RESULT_INTEGER, VIA(pool, report.room), KNOWN(has_size), COLUMN(4, "SIZE", COLUMN_SIZE)},
	{"used_bytes", RESULT_INTEGER, FROM(used), KNOWN(has_size), COLUMN(5, "USED", COLUMN_SIZE)},
	{"free_bytes", RESULT_INTEGER, FROM(free), KNOWN(has_size)},
	{"reserved_bytes", RESULT_INTEGER, VIA(pool, promised), .help = "the total size of its volumes",
	 COLUMN(6, "RESERVED", COLUMN_SIZE)},
	{0},
};
static const struct result space_result = {"PoolSpace", space_keys};

static const struct result_key pool_keys[] = {
	{"", RESULT_KEYS, .of = &space_result},
	{"node", RESULT_STRING, FROM(node_name), COLUMN(2, "NODE")},
	{"available_bytes", RESULT_INTEGER, VIA(pool, unpromised), KNOWN(has_size), .help = "for further volumes",
	 COLUMN(7, "AVAILABLE", COLUMN_SIZE)},
	{"replicas", RESULT_INTEGER, FROM(replicas), COLUMN(8, "REPLICAS")},
	{"unused", RESULT_OBJECT | AS_LIST, .put = put_unused, .of = &unused_files_result},
	{0},
};
static const struct result pool_result = {"Pool", pool_keys};

static const struct result_key pool_health_keys[] = {
	{"", RESULT_KEYS, .of = &space_result},
	{"errors", RESULT_INTEGER, FROM(errors)},
	{0},
};
static const struct result pool_health_result = {"PoolHealth", pool_health_keys};
#undef S

static const struct result_key pool_list_keys[] = {
	{"pools", RESULT_OBJECT | AS_STREAM, .of = &pool_result},
	{0},
};
const struct result pool_list_result = {"PoolList", pool_list_keys};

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
		struct pool_row row;

		if (name && strcmp(name, pool_shown(pool->report.name)) != 0)
			continue;
		row = describe_pool(api, node->node, pool, s.heard && s.lease && s.info.has_engine);
		row.node_name = node->name;
		row.replicas = count_replicas(api, node->node, pool->report.name);
		result_pack(p, &pool_result, &row);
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
	unsigned position = 0;

	if (name && !exists(api, nodes, n, name)) {
		free(nodes);
		return err_set(e, PROTO_E_NOT_FOUND, "pool '%s' not found (kedge pool ls)", name);
	}
	(void)result_pack_until(out, &pool_list_result, nullptr, &position);
	for (size_t i = 0; i < n; i++)
		list_node(api, &nodes[i], name, out);
	(void)result_pack_until(out, &pool_list_result, nullptr, &position);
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

struct own_pools {
	struct api *api;
	uint64_t unused;
	bool has_named;
};

static void put_named_pools(const void *own, struct result_out *out)
{
	struct api *api = ((const struct own_pools *)own)->api;
	struct node_pool pool;

	for (size_t i = 1; node_pool_at(api->node, api->self, i, &pool); i++) {
		struct pool_row row = describe_pool(api, api->self, &pool, true);

		row.errors = pool.report.identity ? error_counts_of(&disks_of(api)->own.errors, pool.report.name)
						  : pool.report.errors;
		result_put_row(out, &row);
	}
}

#define S struct own_pools
static const struct result_key own_pools_keys[] = {
	{"unused_bytes", RESULT_INTEGER | OR_ABSENT, FROM(unused), .help = "in files that no volume uses"},
	{"pools", RESULT_OBJECT | AS_LIST, .put = put_named_pools, WHEN(has_named), .of = &pool_health_result,
	 .help = "without the default one"},
	{0},
};
#undef S
const struct result own_pools_result = {"OwnPools", own_pools_keys};

void pools_put_own(struct api *api, struct result_out *out)
{
	struct own_pools own = {api, .has_named = node_told_pool(api->node, api->self, 0)};
	struct unused_files f;

	for (size_t cursor = 0; import_next(api, api->self, &cursor, &f);)
		own.unused += f.allocated;
	result_put_row(out, &own);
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

/* SPDX-License-Identifier: Apache-2.0
 * Server operations for node profiles. */
#include "agent/api/kinds.h"

static void pack_status(struct api *api, const char *name, struct pack *p)
{
	pack_map(p);
	pack_kv_bool(p, "node_exists", method_find_node(api, name) != 0);
	pack_end(p);
}

const struct kind_ops node_profile_ops = {
	.kind = &node_profile_kind,
	.access = {.read = NET_ROLE_VIEWER, .write = NET_ROLE_ADMIN, .use = NET_ROLE_ADMIN},
	.limit = 2 * NODES_MAX, /* a profile outlives its node */
	.status = pack_status,
};

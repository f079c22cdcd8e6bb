/* SPDX-License-Identifier: Apache-2.0
 * Server operations for node profiles. */
#include "agent/api/objects/controller.h"
#include "agent/api/kinds.h"
#include "agent/api/vms/placement.h"
#include "agent/node/profiles.h"

struct profile_row {
	node_id_t node;
	const struct msgpack_object *paths;
};

static void put_paths(const void *row, struct result_out *out)
{
	const struct profile_row *r = row;

	result_put_copy(out, r->paths);
}

#define S struct profile_row
static const struct result_key status_keys[] = {
	{"node_exists", RESULT_BOOLEAN, FROM(node)},
	{"paths", RESULT_OBJECT | AS_LIST, .put = put_paths, WHEN(paths),
	 .help = "with second links: peer, interface, state, in_use and is_slow"},
	{0},
};
#undef S
static const struct result status_result = {"NodeProfileStatus", status_keys};

static void pack_status(struct api *api, const char *name, struct pack *p)
{
	node_id_t node = method_find_node(api, name);

	result_pack(p, &status_result, &(struct profile_row){node, controller_report(api, node, "links", "paths")});
}

static void add_effects(struct api *api, const char *name, struct buf *effects)
{
	struct node_profile_spec empty = {0};
	struct admission a = {0};
	struct node *supposed;

	text_fit(empty.name, sizeof empty.name, name);
	supposed = node_leads(api->node) ? node_suppose_profiles(api->node, &empty, 1) : NULL;
	if (supposed)
		a.stranding = node_supposed_stranding(api->node, supposed, &(struct vm_proposal){0}, 0);
	placement_add_effect(api, &a, effects);
	node_supposed_free(supposed);
}

const struct kind_ops node_profile_ops = {
	.kind = &node_profile_kind,
	.access = {.read = NET_ROLE_VIEWER, .write = NET_ROLE_ADMIN, .use = NET_ROLE_ADMIN},
	.limit = 2 * NODES_MAX, /* a profile outlives its node */
	.status = pack_status,
	.status_result = &status_result,
	.deletion_effects = add_effects,
};

/* SPDX-License-Identifier: Apache-2.0
 * Adds the node that came with a token, possibly in the place of a dead one (docs/internals/members.md, M17 and M24).
 */
#include "agent/api/cluster/members.h"
#include "agent/api/cluster/witness.h"
#include "agent/api/feature.h"

#include <string.h>

int method_token_add(struct api *api, const struct msgpack_object *params, const struct command_token_add *token,
		     struct change *c, struct err *e)
{
	struct command_token_replace replace = {0};
	struct store_node old;

	change_add(c, &command_token_add_type, token);
	if (!unpack_key(params, "replace"))
		return 0;
	if (!unpack_str(unpack_key(params, "replace"), replace.name, sizeof replace.name) ||
	    !store_node_named(api->store, replace.name, &old))
		return err_set(e, PROTO_E_NOT_FOUND, "node '%s' not found (kedge node ls)", replace.name);
	if (strcmp(old.role, token->role) != 0)
		return err_set(e, PROTO_E_INVALID, "token: replacing '%s' requires --role %s", old.name, old.role);
	memcpy(replace.token, token->id, sizeof replace.token);
	change_add(c, &command_token_replace_type, &replace);
	return method_check_dead_node(api, &old, e);
}

/* Leases count voters by ID, so an ID stays unused until Raft has forgotten its previous node. */
static int choose_number(struct api *api, uint32_t *ret, struct err *e)
{
	struct store_cluster cluster;
	struct consensus_view raft;
	struct store_node row;
	uint64_t in_raft = 0;

	store_cluster(api->store, &cluster);
	*ret = cluster.node_max + 1;
	if (*ret <= NODES_MAX)
		return 0;
	consensus_view(api->consensus, &raft);
	for (size_t i = 0; i < raft.n_members; i++)
		in_raft |= node_set_of(raft.members[i].node);
	for (unsigned i = 0; i < NODES_MAX; i++, ++*ret)
		if (!(in_raft & node_set_of(number_node(*ret))) && !store_node(api->store, number_node(*ret), &row))
			return 0;
	return err_set(e, PROTO_E_TOO_MANY, "join: the limit of %d nodes is reached; remove one first", NODES_MAX);
}

static int replace_node(struct api *api, uint32_t number, const struct command_node_add *add, struct change *c,
			struct err *e)
{
	struct command_node_replace body = {*add};
	struct store_node old;

	if (!store_node(api->store, number_node(number), &old) || old.number != number)
		return err_set(e, PROTO_E_CONFLICT,
			       "join: the node that this token replaces was removed; create a new token");
	memcpy(body.add.name, old.name, sizeof body.add.name);
	if (body.add.zone[0] == '\0')
		memcpy(body.add.zone, old.zone, sizeof body.add.zone);
	change_add(c, &command_node_replace_type, &body);
	FEATURES_WITH (nodes.admit)
		(*f)->nodes.admit(api, &body.add, c);
	return method_check_dead_node(api, &old, e);
}

int method_node_add(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct command_node_add body = {0};
	struct command_token_add token;
	uint32_t replaced;
	int rc;

	if (!unpack_str(unpack_key(params, "name"), body.name, sizeof body.name) || !name_is_valid(body.name))
		return err_set(e, PROTO_E_INVALID,
			       "join: invalid node name: use at most %d letters, digits, '.', '_' and '-'",
			       NAME_BYTES_MAX - 1);
	if (!unpack_str(unpack_key(params, "address"), body.address, sizeof body.address))
		return err_set(e, PROTO_E_INVALID, "join: the address must be IP:PORT");
	(void)unpack_str(unpack_key(params, "zone"), body.zone, sizeof body.zone);
	if (!unpack_str(unpack_key(params, "token"), body.token, sizeof body.token) ||
	    !store_token(api->store, body.token, clock_cluster(), &token))
		return err_set(e, PROTO_E_DENIED, "join: the token is unknown, used or expired");
	memcpy(body.role, token.role, sizeof body.role);
	rc = witness_check_member_address(body.address, strcmp(body.role, "witness") == 0, e);
	if (rc < 0)
		return err_wrap(e, rc, "join");
	rc = choose_number(api, &body.node, e);
	if (rc < 0)
		return rc;
	replaced = store_token_replaces(api->store, body.token);
	if (replaced)
		return replace_node(api, replaced, &body, c, e);
	method_node_make_way(api, &body, c);
	change_add(c, &command_node_add_type, &body);
	FEATURES_WITH (nodes.admit)
		(*f)->nodes.admit(api, &body, c);
	return 0;
}

struct added {
	struct api *api;
	const struct store_node *node;
	const struct store_cluster *cluster;
};

static void put_welcome(const void *row, struct result_out *out)
{
	const struct added *a = row;

	FEATURES_WITH (nodes.pack_welcome)
		(*f)->nodes.pack_welcome(a->api, result_put_value(out));
}

#define S struct added
static const struct result_key node_added_keys[] = {
	{"node", RESULT_INTEGER, VIA(node, number)},
	{"name", RESULT_STRING, VIA(node, name)},
	{"role", RESULT_STRING, VIA(node, role)},
	{"cluster", RESULT_STRING, VIA(cluster, cluster)},
	{"cluster_name", RESULT_STRING, VIA(cluster, name)},
	{"", RESULT_KEYS, .put = put_welcome},
	{0},
};
#undef S
const struct result node_added_result = {"NodeAdded", node_added_keys};

/* By its address, because a replacement does not get the name that it asked for. */
int method_node_added(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	struct store_node nodes[NODES_MAX];
	size_t n = store_nodes(api->store, nodes, NODES_MAX);
	char address[ADDRESS_BYTES_MAX] = "";
	struct store_cluster cluster;

	(void)unpack_str(unpack_key(params, "address"), address, sizeof address);
	store_cluster(api->store, &cluster);
	for (size_t i = 0; i < n; i++) {
		if (strcmp(nodes[i].address, address) != 0)
			continue;
		result_pack(out, &node_added_result, &(struct added){api, &nodes[i], &cluster});
		return 0;
	}
	return err_set(e, PROTO_E_INTERNAL, "join: the node at %s was added but no longer exists", address);
}

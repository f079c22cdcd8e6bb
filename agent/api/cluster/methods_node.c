/* SPDX-License-Identifier: Apache-2.0
 * What an administrator says of a node: that it is off, or that it is no member any more. */
#include "agent/api/cluster/members.h"
#include "agent/api/alerts/routine.h"
#include "agent/api/cluster/witness.h"
#include "agent/node/shutdown.h"
#include "agent/node/unreliable.h"
#include "agent/power/power.h"

#include <stdlib.h>
#include <string.h>

#define MOVING_MAX (10 * USEC_PER_SEC) /* who is not taken over by then waits for something else */

node_id_t method_find_node(struct api *api, const char *name)
{
	struct store_node *nodes = xcalloc(NODES_MAX, sizeof *nodes);
	size_t n = store_nodes(api->store, nodes, NODES_MAX);
	node_id_t found = 0;

	for (size_t i = 0; i < n; i++)
		if (strcmp(nodes[i].name, name) == 0)
			found = nodes[i].node;
	free(nodes);
	return found;
}

static int get_name(const struct msgpack_object *params, char ret[NAME_BYTES_MAX], struct err *e)
{
	if (!unpack_str(unpack_key(params, "name"), ret, NAME_BYTES_MAX))
		return err_set(e, PROTO_E_INVALID, "the request needs a node name");
	return 0;
}

/* It was logged, and never began: the answer to its join was lost, or could not be written. */
static bool never_came(struct api *api, const struct store_node *node, const struct consensus_view *raft)
{
	struct node_peer_status s;

	node_peer_status(api->node, node->node, &s);
	for (size_t i = 0; i < raft->n_members; i++)
		if (raft->members[i].node == node->node && raft->members[i].role > CONSENSUS_SPARE)
			return false;
	return node->node != api->self && !s.heard && !api->was_heard(api->ctx, node->node);
}

void method_node_make_way(struct api *api, const struct command_node_add *add, struct change *c)
{
	struct store_node nodes[NODES_MAX];
	size_t n = store_nodes(api->store, nodes, NODES_MAX);
	struct consensus_view raft;

	consensus_view(api->consensus, &raft);
	for (size_t i = 0; i < n; i++) {
		struct command_node_remove body = {0};

		if ((strcmp(nodes[i].name, add->name) != 0 && strcmp(nodes[i].address, add->address) != 0) ||
		    !never_came(api, &nodes[i], &raft))
			continue;
		memcpy(body.name, nodes[i].name, sizeof body.name);
		message_encode(&command_node_remove_type, &body, &c->bodies);
		c->n_bodies++;
	}
}

int method_node_fence_ack(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct command_node_fence body = {0};
	struct node_peer_status s = {0};
	int rc = get_name(params, body.name, e);
	node_id_t node;

	if (rc < 0)
		return rc;
	node = method_find_node(api, body.name);
	if (node)
		node_peer_status(api->node, node, &s);
	if (s.lease)
		return err_set(e, PROTO_E_CONFLICT,
			       "node '%s' is up; fence-ack only applies to a node that is powered off", body.name);
	if (node && s.silent < api->timing->takeover) /* its guests run until its lease is over (P1) */
		return err_set(e, PROTO_E_CONFLICT,
			       "node '%s' was reachable a moment ago; wait a few seconds for failover, then try again "
			       "if VMs remain on it",
			       body.name);
	message_encode(&command_node_fence_type, &body, &c->bodies);
	c->n_bodies++;
	return 0;
}

/* A majority of those that vote then must be up, or nothing changes any more, this removal included. */
static bool keeps_quorum(struct api *api, node_id_t node)
{
	struct consensus_view raft;
	struct node_peer_status s;
	unsigned voters = 0, up = 0;

	consensus_view(api->consensus, &raft);
	for (size_t i = 0; i < raft.n_members; i++) {
		const struct consensus_member *m = &raft.members[i];

		if (m->role != CONSENSUS_VOTER || m->node == node)
			continue;
		node_peer_status(api->node, m->node, &s);
		voters++;
		up += m->node == api->self || s.lease;
	}
	return up > voters / 2;
}

/* A VM that is about to run elsewhere by itself; "": none. */
static void find_moving(struct api *api, node_id_t node, char ret[NAME_BYTES_MAX])
{
	struct store_vm *vms = xcalloc(VMS_MAX, sizeof *vms);
	size_t n = store_vms(api->store, vms, VMS_MAX);

	ret[0] = '\0';
	for (size_t i = 0; i < n && ret[0] == '\0'; i++)
		if (vms[i].owner == node && vms[i].movable && !vms[i].is_export)
			memcpy(ret, vms[i].spec.name, NAME_BYTES_MAX);
	free(vms);
}

int method_check_dead_node(struct api *api, const struct store_node *node, struct err *e)
{
	char vm[NAME_BYTES_MAX];
	struct node_peer_status s;

	node_peer_status(api->node, node->node, &s);
	if (node->node == api->self || s.lease || s.silent < api->timing->takeover)
		return err_set(e, PROTO_E_CONFLICT,
			       "node '%s' is up; stop kedged on it and wait until it is reported down", node->name);
	if (!keeps_quorum(api, node->node))
		return err_set(
			e, PROTO_E_CONFLICT,
			"node '%s': removing it would leave no majority of voters up; start the other nodes first",
			node->name);
	find_moving(api, node->node, vm);
	if (vm[0] && s.silent < node_takeover_wait(api->node, node->node, vm) + MOVING_MAX)
		return err_set(e, PROTO_E_CONFLICT,
			       "node '%s': VM '%s' has not failed over yet; try again in a few seconds (kedge vm ls)",
			       node->name, vm);
	return 0;
}

int method_node_remove(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct err_remedy evacuate = {.method = "node.evacuate", .param = "remove"};
	struct command_node_remove body = {0};
	int rc = get_name(params, body.name, e);
	struct store_node node;

	if (rc < 0)
		return rc;
	if (!store_node_named(api->store, body.name, &node))
		return err_set(e, PROTO_E_NOT_FOUND, "node '%s' not found (kedge node ls)", body.name);
	change_add(c, &command_node_remove_type, &body);
	if (node.leaving && method_node_is_up(api, node.node))
		return method_check_emptied_node(api, &node, e);
	rc = method_check_dead_node(api, &node, e);
	if (rc == 0 || !method_node_is_up(api, node.node) || witness_is(api, node.node))
		return rc;
	memcpy(evacuate.name, node.name, sizeof evacuate.name);
	return err_remedy(e, rc, &evacuate, ", or empty it with `kedge node remove %s`", node.name);
}

/* ---- where it is ---- */

static int get_address(struct api *api, const struct msgpack_object *params, uint64_t node, char ret[ADDRESS_BYTES_MAX],
		       struct err *e)
{
	if (!unpack_str(unpack_key(params, "address"), ret, ADDRESS_BYTES_MAX) || net_address_is_all(ret))
		ret[0] = '\0';
	return witness_check_member_address(ret, node >= 1 && node <= NODES_MAX && witness_is(api, (node_id_t)node), e);
}

/* From a node that has a link with it. */
int method_node_moved(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct command_node_address body = {0};
	struct store_node row;
	uint64_t node = 0;
	int rc;

	(void)unpack_u64(unpack_key(params, "node"), &node);
	rc = get_address(api, params, node, body.address, e);
	if (rc < 0)
		return rc;
	if (node < 1 || node > NODES_MAX || !store_node(api->store, (node_id_t)node, &row))
		return err_set(e, PROTO_E_NOT_FOUND, "node not found");
	if (strcmp(row.address, body.address) == 0)
		return 0;
	body.node = (uint32_t)node;
	message_encode(&command_node_address_type, &body, &c->bodies);
	c->n_bodies++;
	return 0;
}

/* A hint for the node that is asked, also where nobody leads. The rest follows from the link. */
int method_node_address(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	char name[NAME_BYTES_MAX], address[ADDRESS_BYTES_MAX];
	node_id_t node;
	int rc = get_name(params, name, e);

	if (rc < 0)
		return rc;
	node = method_find_node(api, name);
	if (get_address(api, params, node, address, e) < 0)
		return e->code;
	if (node == 0)
		return err_set(e, PROTO_E_NOT_FOUND, "node '%s' not found (kedge node ls)", name);
	if (!api->hint(api->ctx, node, address))
		return err_set(e, PROTO_E_CONFLICT,
			       "node '%s' is connected; to change its address, set listen in its kedge.conf", name);
	pack_map(out);
	pack_end(out);
	return 0;
}
/* ---- drain: asked again and again by whoever waits for its end ---- */

struct drain_row {
	const struct api *api;
	struct node_guests left;
	uint64_t shutdown_timeout_sec;
	bool is_recording, has_lease;
};

static void put_migrations(const void *row, struct result_out *out)
{
	result_put_row(out, ((const struct drain_row *)row)->api->migrations);
}

#define S struct drain_row
static const struct result_key node_drain_keys[] = {
	{"node", RESULT_STRING, VIA(api, name)},
	{"vms", RESULT_INTEGER, FROM(left.here), .help = "those that are still on the node; poll until it is 0"},
	{"ended", RESULT_INTEGER, FROM(left.ended),
	 .help = "those that have stopped, but are not yet placed elsewhere"},
	{"shutdown_timeout_sec", RESULT_INTEGER, FROM(shutdown_timeout_sec), .help = "the longest of its VMs"},
	{"recording", RESULT_BOOLEAN, FROM(is_recording), .help = "the cluster has not recorded the drain yet"},
	{"has_lease", RESULT_BOOLEAN, FROM(has_lease),
	 .help = "then also poll `node.show` while `departure` is pending"},
	{"", RESULT_KEYS, .put = put_migrations, .of = &migrations_drain_result},
	{0},
};
#undef S
const struct result node_drain_result = {"NodeDrain", node_drain_keys};

static int drain(struct api *api, bool draining, struct pack *out)
{
	struct drain_row row = {.api = api};

	if (node_is_draining(api->node) != draining)
		log_info("%s", draining ? "draining this node: moving its VMs away and accepting no new ones"
					: "this node accepts VMs again");
	node_drain(api->node, draining);
	node_left(api->node, &row.left);
	row.shutdown_timeout_sec = node_longest_shutdown(api->node) / USEC_PER_SEC;
	row.is_recording = routine_drain_is_unrecorded(api);
	row.has_lease = node_lease_valid(api->node);
	result_pack(out, &node_drain_result, &row);
	return 0;
}

int method_drain_deadline(const struct msgpack_object *params, uint64_t *ret_seconds, struct err *e)
{
	uint64_t seconds = 0;

	if (unpack_key(params, "deadline_sec") && (!unpack_u64(unpack_key(params, "deadline_sec"), &seconds) ||
						   seconds < 1 || seconds > MIGRATION_TIME_LIMIT_MAX / USEC_PER_SEC))
		return err_set(e, PROTO_E_INVALID, "the deadline must be from 1 s to 24 h");
	*ret_seconds = seconds;
	return 0;
}

int method_node_drain(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	uint64_t seconds = 0;

	if (method_drain_deadline(params, &seconds, e) < 0)
		return e->code;
	if (seconds)
		migrations_drain_limit(api->migrations, seconds * USEC_PER_SEC);
	power_drain_requested(api->power);
	return drain(api, true, out);
}

int method_node_undrain(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	const char *reason = power_undrain_requested(api->power);

	(void)params;
	if (reason)
		return err_set(e, PROTO_E_CONFLICT, "node %s stays drained: %s", api->name, reason);
	return drain(api, false, out);
}

int method_node_event(struct api *, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct command_node_event body = {0};

	if (!unpack_str(unpack_key(params, "name"), body.name, sizeof body.name) ||
	    !unpack_str(unpack_key(params, "text"), body.text, sizeof body.text))
		return err_set(e, PROTO_E_INVALID, "the request requires name and text");
	message_encode(&command_node_event_type, &body, &c->bodies);
	c->n_bodies++;
	return 0;
}

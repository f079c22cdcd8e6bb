/* SPDX-License-Identifier: Apache-2.0
 * The methods node.set_aside and node.take_back (V79). */
#include "agent/api/objects/effects.h"
#include "agent/api/cluster/members.h"
#include "agent/node/links.h"
#include "agent/node/unreliable.h"
#include "features/slow_parts/api/slow_parts.h"

static int find_node(struct api *api, const struct msgpack_object *params, struct store_node *ret, struct err *e)
{
	if (method_node_named(api, params, ret, e) < 0)
		return e->code;
	if (store_node_is_witness(ret))
		return err_set(e, PROTO_E_INVALID, "node '%s' is a witness, and has no replicas", ret->name);
	return 0;
}

static void add_verdict(struct change *c, node_id_t node, usec_t duration)
{
	const struct command_node_unreliable verdict = {node, UNRELIABLE_SET_ASIDE, duration,
							"its replicas are set aside"};

	change_add(c, &command_node_unreliable_type, &verdict);
}

/* The in-sync replicas of @v that remain in use without those on @nodes. */
static unsigned count_others(struct api *api, const struct store_volume *v, uint64_t nodes)
{
	unsigned count = 0;

	for (const struct store_replica *r = v->members; r < v->members + v->n_members; r++)
		count += store_replica_is_good(r) && !r->leaving && !(nodes & node_set_of(r->node)) &&
			 !method_node_is_down(api, r->node);
	return count;
}

static void describe_volume(const struct store_volume *v, const struct store_vm *vm, unsigned others,
			    const struct store_node *node, struct change *c)
{
	if (others == 0)
		effect_add(c->effects, EFFECT_WARNING, "volume", v->name,
			   "keeps using %s, because no other replica is in sync", node->name);
	else if (!vm || vm->is_export)
		effect_add(c->effects, EFFECT_WARNING, "volume", v->name, "loses the replica on %s%s", node->name,
			   v->primary == node->node ? " once another node uses it" : "");
	else if (vm->owner == node->node)
		effect_add(c->effects, EFFECT_MOVE, "vm", v->vm,
			   "migrates away if it can, and keeps using %s until then", node->name);
	if (vm && !vm->is_export && others == 1)
		effect_add(c->effects, EFFECT_NO_FAILOVER, "vm", v->vm, "cannot fail over until %s is taken back",
			   node->name);
}

static void describe_effects(struct api *api, const struct store_node *node, struct change *c)
{
	uint64_t aside = node_aside_nodes(api->node) | node_set_of(node->node);
	size_t n;
	const struct store_volume *volumes = node_volumes(api->node, &n);
	const char *told = "";

	for (const struct store_volume *v = volumes; v < volumes + n; v++) {
		const struct store_vm *vm = node_find_vm(api->node, v->vm);
		const struct store_replica *own = store_volume_on(v, node->node);
		unsigned others = count_others(api, v, aside);

		if (!own || !own->in_sync || v->deleting || (vm && vm->spec.name == told))
			continue;
		describe_volume(v, vm, others, node, c);
		told = vm && others ? vm->spec.name : told;
	}
}

static int method_set_aside(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct store_node node;

	if (find_node(api, params, &node, e) < 0)
		return e->code;
	describe_effects(api, &node, c);
	add_verdict(c, node.node, USEC_INFINITY);
	return 0;
}

static int method_take_back(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct store_node node;

	if (find_node(api, params, &node, e) < 0)
		return e->code;
	if (node_verdict(api->node, node.node, UNRELIABLE_SET_ASIDE))
		effect_add(c->effects, EFFECT_WARNING, "node", node.name,
			   "resyncs its replicas, and writes wait for them again");
	else if (node_unreliable(api->node, node.node))
		effect_add(c->effects, EFFECT_WARNING, "node", node.name, "no longer counts as unreliable");
	add_verdict(c, node.node, 0);
	return 0;
}

static const struct method methods[] = {
	{"node.set_aside", METHOD_DERIVED, VERB_ADMINISTER, "node", params_name, .is_strict = true,
	 .change = method_set_aside, .summary = "Let writes continue without the node's replicas"},
	{"node.take_back", METHOD_DERIVED, VERB_ADMINISTER, "node", params_name, .is_strict = true,
	 .change = method_take_back, .summary = "Resync and use the node's replicas again"},
	{0},
};

const struct feature slow_parts_feature[] = {{
	.methods = methods,
	.alerts = slow_parts_alerts,
	.metrics = slow_parts_metrics,
	.find_alerts = slow_parts_find_alerts,
	.collect = slow_parts_collect,
}};

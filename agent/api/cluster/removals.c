/* SPDX-License-Identifier: Apache-2.0
 * Takes the steps of a confirmed removal that need a request (docs/internals/members.md, M25).
 *
 * The leader derives the next step from the state, so any leader continues, and a node that has restarted is drained
 * again. It sends the requests that an administrator would, and their own checks apply. A node that is down is never
 * removed here: that needs the confirmation for a dead node. */
#include "agent/api/cluster/removals.h"

#include "agent/api/cluster/members.h"
#include "store/cluster/removal.h"

constexpr usec_t LOOK_EVERY = 500 * USEC_PER_MS;
constexpr usec_t RETRY_AFTER = 5 * USEC_PER_SEC;

/* The audit trail shows the steps under this name. */
static const struct principal remover = {.role = NET_ROLE_ADMIN, .name = "node:removal"};

static void called_cb(void *ctx, const struct reply *reply)
{
	struct removals *r = ctx;

	r->is_calling = false;
	if (!reply->error.code)
		return;
	log_info("removal of a node: %s; retrying", reply->error.text);
	r->next_look = clock_boottime() + RETRY_AFTER;
}

static void advance(struct api *api, struct removals *r, const struct store_node *node)
{
	enum removal_request next = method_node_removal_request(api, node);

	r->is_calling = next != REMOVAL_WAITS;
	if (next == REMOVAL_DRAINS) /* the node gives up its vote afterwards, so the quorum is no obstacle */
		call_send(ctl_caller_as(api->ctl, &remover), "node.drain",
			  ARGS(ARG_STR("node", node->name), ARG_BOOL("force", true)), called_cb, r);
	else if (next == REMOVAL_REMOVES)
		call_change(ctl_caller_as(api->ctl, &remover), "node.remove", ARGS(ARG_STR("name", node->name)),
			    called_cb, r);
}

/* Read the confirmed removals. A drain is kept only in its node's memory, so that node ends it when the removal is
 * cancelled. */
static void refresh(struct api *api, struct removals *r)
{
	uint64_t before = r->confirmed;

	r->seen_changes = store_changes(api->store);
	r->confirmed = store_removals(api->store);
	if ((before & ~r->confirmed & node_set_of(api->self)) &&
	    store_node(api->store, api->self, &(struct store_node){}))
		call_send(ctl_caller_as(api->ctl, &remover), "node.undrain", nullptr, nullptr, nullptr);
}

void removals_step(struct api *api, struct removals *r)
{
	usec_t now = clock_boottime();
	struct store_node node;

	if (r->seen_changes != store_changes(api->store))
		refresh(api, r);
	if (!r->confirmed || now < r->next_look)
		return;
	r->next_look = now + LOOK_EVERY;
	for (node_id_t id = 1; id <= NODES_MAX && !r->is_calling && node_leads(api->node); id++)
		if ((r->confirmed & node_set_of(id)) && store_node(api->store, id, &node))
			advance(api, r, &node);
}

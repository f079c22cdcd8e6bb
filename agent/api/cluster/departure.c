/* SPDX-License-Identifier: Apache-2.0
 * Puts the forecast for a node's departure into words. */
#include "agent/api/cluster/departure.h"

#include "agent/api/objects/effects.h"
#include "agent/node/departure.h"
#include "agent/node/risk.h"

#include <stdio.h>

/* @ret_text continues "node NAME". */
static enum departure describe(struct api *api, const struct store_node *node, char ret_text[ANSWER_BYTES_MAX])
{
	struct store_node survivor = {0};
	const struct departure_forecast f = node_departure(api->node, node->node);
	struct promise links = {0};

	node_judge_quorum(api->node, node_set_of(node->node), NULL, &links);
	if (f.state == DEPARTURE_SAFE && links.answer == PROMISE_NO && links.cause[0]) {
		(void)snprintf(ret_text, ANSWER_BYTES_MAX, "is needed: while it is off, %s", links.cause);
		return DEPARTURE_BLOCKED;
	}
	(void)store_node(api->store, f.survivor, &survivor);
	ret_text[0] = '\0';
	if (f.state == DEPARTURE_PENDING)
		(void)snprintf(ret_text, ANSWER_BYTES_MAX,
			       "is needed for the quorum, and gives up its vote so that %s can continue without it",
			       survivor.name);
	else if (f.state == DEPARTURE_BLOCKED)
		(void)snprintf(
			ret_text, ANSWER_BYTES_MAX,
			"is needed for the quorum, so the VMs on %s freeze while it is off; it cannot give up its vote "
			"because %s",
			survivor.name, f.reason);
	return f.state;
}

const char *departure_explain(struct api *api, const struct store_node *node, char ret_reason[ANSWER_BYTES_MAX])
{
	static const char *const names[] = {
		[DEPARTURE_SAFE] = "safe", [DEPARTURE_PENDING] = "pending", [DEPARTURE_BLOCKED] = "blocked"};

	return names[describe(api, node, ret_reason)];
}

bool departure_is_needed(struct api *api, const struct store_node *node)
{
	char text[ANSWER_BYTES_MAX];

	return node_leads(api->node) && describe(api, node, text) != DEPARTURE_SAFE;
}

bool departure_is_blocked(struct api *api, const struct store_node *node, char ret_text[ANSWER_BYTES_MAX])
{
	return describe(api, node, ret_text) == DEPARTURE_BLOCKED;
}

void departure_add_effect(struct api *api, const struct store_node *node, struct buf *effects)
{
	char text[ANSWER_BYTES_MAX];
	enum departure state = describe(api, node, text);

	if (state != DEPARTURE_SAFE)
		effect_add(effects, state == DEPARTURE_BLOCKED ? EFFECT_BLOCKED : EFFECT_WARNING, "node", node->name,
			   "%s", text);
}

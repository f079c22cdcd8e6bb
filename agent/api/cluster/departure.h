/* SPDX-License-Identifier: Apache-2.0
 * What a drain and its dry run report about the quorum (M26). Everything is [loop], on the leader. */
#ifndef KEDGE_API_DEPARTURE_H
#define KEDGE_API_DEPARTURE_H

#include "agent/api/api.h"

/* Returns "safe", "pending" or "blocked". @ret_reason continues "node NAME", and is empty if it is safe. */
const char *departure_explain(struct api *api, const struct store_node *node, char ret_reason[ANSWER_BYTES_MAX]);

/* Would another node lose the quorum if @node were powered off now? False on a node that is not the leader. */
bool departure_is_needed(struct api *api, const struct store_node *node);

void departure_add_effect(struct api *api, const struct store_node *node, struct buf *effects);
/* Does the quorum need it, although it cannot give up its vote? @ret_text continues "node NAME". */
bool departure_is_blocked(struct api *api, const struct store_node *node, char ret_text[ANSWER_BYTES_MAX]);

#endif
